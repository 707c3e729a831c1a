import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import javax.management.JMX;
import javax.management.ObjectName;
import javax.management.remote.JMXConnector;
import javax.management.remote.JMXConnectorFactory;
import javax.management.remote.JMXServiceURL;

/** Operator HOST:PORT flush|compact|repair: what nodetool does, also for the state of Paxos. */
final class Operator {
  /** The part of StorageServiceMBean that is needed. */
  public interface Storage {
    List<String> getNonSystemKeyspaces();

    void forceKeyspaceFlush(String keyspace, String... tables);

    void forceKeyspaceCompaction(boolean splitOutput, String keyspace, String... tables);

    int repairAsync(String keyspace, Map<String, String> options);
  }

  public static void main(String[] arguments) throws Exception {
    var url = new JMXServiceURL("service:jmx:rmi:///jndi/rmi://" + arguments[0] + "/jmxrmi");
    String[] login = Files.readString(Path.of("jmx.login")).strip().split(" ");
    try (JMXConnector connector = JMXConnectorFactory.connect(url, Map.of(JMXConnector.CREDENTIALS, login))) {
      var name = new ObjectName("org.apache.cassandra.db:type=StorageService");
      Storage storage = JMX.newMBeanProxy(connector.getMBeanServerConnection(), name, Storage.class);
      String keyspace = storage.getNonSystemKeyspaces().stream().filter(own -> !own.startsWith("system_"))
          .findFirst().orElseThrow();
      storage.forceKeyspaceFlush(keyspace);
      storage.forceKeyspaceFlush("system", "paxos");
      if (arguments[1].equals("compact")) {
        storage.forceKeyspaceCompaction(false, keyspace);
        storage.forceKeyspaceCompaction(false, "system", "paxos");
      } else if (arguments[1].equals("repair")) {
        System.out.println("started repair " + storage.repairAsync(keyspace, Map.of("incremental", "false")));
      }
    }
  }
}
