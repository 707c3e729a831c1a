import static java.nio.charset.StandardCharsets.UTF_8;

import elenchus.*;
import org.apache.zookeeper.*;

/** ZooKeeper through its official driver. */
record Znodes(ZooKeeper driver) implements Client {
  public static void main(String[] arguments) {
    Elenchus.serve(Znodes.class, node -> new Znodes(new ZooKeeper(node.address(), 4000, e -> {})));
  }

  @Override
  public void close() throws InterruptedException {
    driver.close();
  }

  @Override
  public String get(String key) throws Exception {
    if (!Boolean.getBoolean("stale-reads")) {
      put(key + "-barrier", ""); // Only a write proves that the server is up to date.
    }
    boolean exists = driver.exists(path(key), false) != null;
    return exists ? new String(driver.getData(path(key), false, null), UTF_8) : null;
  }

  @Override
  public void put(String key, String value) throws Exception {
    byte[] data = value.getBytes(UTF_8);
    try {
      driver.create(path(key), data, ZooDefs.Ids.OPEN_ACL_UNSAFE, CreateMode.PERSISTENT);
    } catch (KeeperException.NodeExistsException exists) {
      driver.setData(path(key), data, -1);
    }
  }

  private static String path(String key) {
    return "/" + key.replace('/', ':');
  }
}
