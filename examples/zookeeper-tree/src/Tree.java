import static elenchus.Elenchus.UNKNOWN;
import static elenchus.Elenchus.matches;
import static java.nio.charset.StandardCharsets.UTF_8;
import static org.apache.zookeeper.ZooDefs.Ids.OPEN_ACL_UNSAFE;

import elenchus.*;
import elenchus.Elenchus.*;
import java.io.IOException;
import java.util.*;
import java.util.concurrent.*;
import org.apache.zookeeper.*;
import org.apache.zookeeper.data.Stat;

/**
 * A whole test of ZooKeeper's tree: its model, its generator and its client. Each key is one tree.
 *
 * <pre>
 * create  "root/n7-"                  returns "root/n7-0000000002"
 * set     [path, version, data]       returns the new version
 * delete  [path, version]
 * multi   [[f, argument], ...]        returns the result of each write
 * get     path                        returns [version, data]
 * list    path                        returns the children, in the order of their sequence numbers
 * </pre>
 */
final class Tree implements Client {
  static final String ROOT = "root";
  static final long ANY_VERSION = -1;
  static final int SIZE_MAX = 6;

  public static void main(String[] arguments) {
    Elenchus.serveModel(Map.of(ROOT, Znode.NEW), Tree::step);
    Elenchus.serveGenerator(Tree::generate, new Call("list", ROOT));
    Elenchus.serve(Tree.class, Tree::new);
  }

  /** A create, set or delete, alone or in a multi. */
  record Write(String f, String path, long version, String data) {
    static Write parse(String f, Object argument) {
      if (argument instanceof List<?> fields) {
        String data = f.equals("set") ? (String) fields.get(2) : "";
        return new Write(f, (String) fields.get(0), (Long) fields.get(1), data);
      }
      return new Write(f, (String) argument, ANY_VERSION, "");
    }

    static List<Write> parseAll(String f, Object argument) {
      if (!f.equals("multi")) {
        return List.of(parse(f, argument));
      }
      var pairs = ((List<?>) argument).stream().map(pair -> (List<?>) pair);
      return pairs.map(pair -> parse((String) pair.get(0), pair.get(1))).toList();
    }

    String parent() {
      return path.substring(0, path.lastIndexOf('/'));
    }
  }

  // The model

  /** {@code children} are in the order of their creation. {@code sequence} is the last number that one got. */
  record Znode(long version, String data, List<String> children, long sequence) {
    static final Znode NEW = new Znode(0, "", List.of(), -1);
  }

  /**
   * Returns {@code n7} for {@code root/n7-0000000002}. The model knows a znode by this unique prefix,
   * because it cannot know the number after an indeterminate create: ZooKeeper only promises that it grows.
   */
  static String id(String path) {
    String name = path.substring(path.lastIndexOf('/') + 1);
    return name.contains("-") ? name.substring(0, name.indexOf('-')) : name;
  }

  static long sequence(String path) {
    return Long.parseLong(path.substring(path.lastIndexOf('-') + 1));
  }

  /** Returns the next tree, or null if this result is impossible. */
  static Map<String, Znode> step(Map<String, Znode> tree, String f, Object argument, Object result) {
    if (f.equals("get") || f.equals("list")) {
      return canRead(tree.get(id((String) argument)), f, result) ? tree : null;
    }
    var next = new HashMap<>(tree);
    List<Write> writes = Write.parseAll(f, argument);
    for (int index = 0; index < writes.size(); index++) {
      List<String> errors = errors(next, writes.get(index));
      if (!errors.isEmpty()) {
        // The first error also undoes the earlier writes of a multi.
        return errors.stream().anyMatch(error -> matches(result, new Refused(error))) ? tree : null;
      }
      if (!apply(next, writes.get(index), resultOf(f, result, index))) {
        return null;
      }
    }
    return result instanceof Refused ? null : next;
  }

  static Object resultOf(String f, Object result, int index) {
    if (result instanceof Refused) {
      return UNKNOWN;
    }
    return f.equals("multi") && result instanceof List<?> results ? results.get(index) : result;
  }

  static boolean canRead(Znode znode, String f, Object result) {
    if (znode == null) {
      return matches(result, new Refused("no-node"));
    }
    if (f.equals("list") && result instanceof List<?> names) {
      return names.stream().map(name -> id((String) name)).toList().equals(znode.children);
    }
    return matches(result, List.of(znode.version, znode.data));
  }

  /** Returns every error that applies, since ZooKeeper does not document which one comes first. */
  static List<String> errors(Map<String, Znode> tree, Write write) {
    Znode znode = tree.get(id(write.f.equals("create") ? write.parent() : write.path));
    if (znode == null) {
      return List.of("no-node");
    }
    var errors = new ArrayList<String>();
    if (write.version != ANY_VERSION && write.version != znode.version) {
      errors.add("bad-version");
    }
    if (write.f.equals("delete") && !znode.children.isEmpty()) {
      errors.add("not-empty");
    }
    return errors;
  }

  /** Changes the tree, and returns whether the write can have this result. */
  static boolean apply(Map<String, Znode> tree, Write write, Object result) {
    String id = id(write.path);
    if (write.f.equals("set")) {
      Znode old = tree.get(id);
      tree.put(id, new Znode(old.version + 1, write.data, old.children, old.sequence));
      return matches(result, old.version + 1);
    }
    Znode parent = tree.get(id(write.parent()));
    var children = new ArrayList<>(parent.children);
    long sequence = parent.sequence;
    if (write.f.equals("delete")) {
      tree.remove(id);
      children.remove(id);
    } else {
      tree.put(id, Znode.NEW);
      children.add(id);
      if (result instanceof String path && path.startsWith(write.path) && sequence(path) > sequence) {
        sequence = sequence(path);
      } else if (result != UNKNOWN) {
        return false;
      }
    }
    tree.put(id(write.parent()), new Znode(parent.version, parent.data, children, sequence));
    return true;
  }

  // The generator

  /** Chooses the next operation, on a path and with a version that earlier replies have shown. */
  static Call generate(Random random, List<Operation> earlier) {
    SortedMap<String, Long> versions = versions(earlier);
    String unique = "n" + earlier.size();
    return switch (random.nextInt(8)) {
      case 0 -> new Call("get", choose(random, versions.keySet()));
      case 1 -> new Call("list", choose(random, versions.keySet()));
      case 2 -> new Call("list", ROOT);
      case 3 -> {
        Call first = write(random, versions, unique + "a");
        Call second = write(random, versions, unique + "b");
        yield new Call("multi", List.of(List.of(first.f(), first.value()), List.of(second.f(), second.value())));
      }
      default -> write(random, versions, unique);
    };
  }

  static Call write(Random random, SortedMap<String, Long> versions, String unique) {
    String path = choose(random, versions.keySet());
    long version = random.nextInt(4) == 0 ? ANY_VERSION : versions.get(path);
    return switch (choose(random, List.of("set", "delete", versions.size() < SIZE_MAX ? "create" : "delete"))) {
      case "set" -> new Call("set", List.of(path, version, unique));
      case "delete" -> path.equals(ROOT) ? create(ROOT, unique) : new Call("delete", List.of(path, version));
      default -> create(path, unique);
    };
  }

  /** Keeps the tree at most two levels below its root, so that paths stay readable. */
  static Call create(String parent, String unique) {
    return new Call("create", (parent.split("/").length > 2 ? ROOT : parent) + "/" + unique + "-");
  }

  /** Guesses each znode's version. Concurrent operations make some guesses wrong, which tests the errors. */
  static SortedMap<String, Long> versions(List<Operation> earlier) {
    var versions = new TreeMap<>(Map.of(ROOT, 0L));
    for (Operation op : earlier) {
      if (!op.ok()) {
        continue;
      }
      if (op.f().equals("get")) {
        versions.put((String) op.value(), (Long) ((List<?>) op.result()).get(0));
      } else if (op.f().equals("list")) {
        String parent = op.value() + "/";
        var children = ((List<?>) op.result()).stream().map(name -> parent + name).toList();
        versions.keySet().removeIf(path -> path.startsWith(parent) && children.stream().noneMatch(path::startsWith));
        children.forEach(path -> versions.putIfAbsent(path, 0L));
      } else {
        List<Write> writes = Write.parseAll(op.f(), op.value());
        for (int index = 0; index < writes.size(); index++) {
          Object result = resultOf(op.f(), op.result(), index);
          switch (writes.get(index).f) {
            case "create" -> versions.put((String) result, 0L);
            case "set" -> versions.put(writes.get(index).path, (Long) result);
            default -> versions.remove(writes.get(index).path);
          }
        }
      }
    }
    return versions;
  }

  static String choose(Random random, Collection<String> choices) {
    return List.copyOf(choices).get(random.nextInt(choices.size()));
  }

  // The client

  private final ZooKeeper driver;
  private final Set<String> knownKeys = new HashSet<>();

  /** Waits for a session. Without one, every operation on a node that is down would be indeterminate. */
  Tree(Node node) throws Exception {
    var connected = new CountDownLatch(1);
    driver = new ZooKeeper(node.address(), 4000, event -> connected.countDown());
    try {
      if (!connected.await(2, TimeUnit.SECONDS)) {
        throw new IOException("the server has not granted a session within 2 s");
      }
    } catch (IOException | InterruptedException error) {
      driver.close();
      throw error;
    }
  }

  @Override
  public void close() throws InterruptedException {
    driver.close();
  }

  public Object create(Request request) throws Exception {
    String prefix = prefix(request);
    String path = prefix + request.value();
    return send(() -> driver.create(path, new byte[0], OPEN_ACL_UNSAFE, CreateMode.PERSISTENT_SEQUENTIAL))
        .substring(prefix.length());
  }

  public Object set(Request request) throws Exception {
    Write write = Write.parse("set", request.value());
    String path = prefix(request) + write.path;
    return send(() -> driver.setData(path, write.data.getBytes(UTF_8), (int) write.version)).getVersion();
  }

  public Object delete(Request request) throws Exception {
    Write write = Write.parse("delete", request.value());
    String path = prefix(request) + write.path;
    return send(() -> {
      driver.delete(path, (int) write.version);
      return null;
    });
  }

  public Object multi(Request request) throws Exception {
    String prefix = prefix(request);
    var ops = new ArrayList<Op>();
    for (Write write : Write.parseAll("multi", request.value())) {
      String path = prefix + write.path;
      ops.add(switch (write.f) {
        case "create" -> Op.create(path, new byte[0], OPEN_ACL_UNSAFE, CreateMode.PERSISTENT_SEQUENTIAL);
        case "set" -> Op.setData(path, write.data.getBytes(UTF_8), (int) write.version);
        default -> Op.delete(path, (int) write.version);
      });
    }
    var results = new ArrayList<Object>();
    for (OpResult result : send(() -> driver.multi(ops))) {
      if (result instanceof OpResult.CreateResult created) {
        results.add(created.getPath().substring(prefix.length()));
      } else {
        results.add(result instanceof OpResult.SetDataResult set ? set.getStat().getVersion() : null);
      }
    }
    return results;
  }

  public Object get(Request request) throws Exception {
    String path = prefix(request) + request.value();
    catchUp();
    Stat stat = new Stat();
    byte[] data = send(() -> driver.getData(path, false, stat));
    return List.of(stat.getVersion(), new String(data, UTF_8));
  }

  public Object list(Request request) throws Exception {
    String path = prefix(request) + request.value();
    catchUp();
    return send(() -> driver.getChildren(path, false)).stream().sorted(Comparator.comparing(Tree::sequence)).toList();
  }

  /**
   * Makes the next read linearizable. Only a write proves that the server is up to date: {@code sync} needs
   * no quorum, so a leader that has been replaced can still answer it.
   */
  private void catchUp() throws Exception {
    if (!Boolean.getBoolean("plain-reads")) {
      driver.setData("/", new byte[0], (int) ANY_VERSION);
    }
  }

  /** Returns what precedes the paths of this key, and creates its root if need be. */
  private String prefix(Request request) throws Exception {
    String prefix = "/" + request.key().replace('/', ':') + ":";
    if (!knownKeys.contains(prefix)) {
      try {
        driver.create(prefix + ROOT, new byte[0], OPEN_ACL_UNSAFE, CreateMode.PERSISTENT);
      } catch (KeeperException.NodeExistsException exists) {
        // Another client was first.
      }
      knownKeys.add(prefix);
    }
    return prefix;
  }

  /** A quorum orders a refused write like any other. The remaining errors leave the operation indeterminate. */
  private static <T> T send(Callable<T> call) throws Exception {
    try {
      return call.call();
    } catch (KeeperException error) {
      throw switch (error.code()) {
        case NONODE -> new RefusedException("no-node");
        case BADVERSION -> new RefusedException("bad-version");
        case NOTEMPTY -> new RefusedException("not-empty");
        default -> error;
      };
    }
  }
}
