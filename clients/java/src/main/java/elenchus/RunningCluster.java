package elenchus;

import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Deque;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentLinkedDeque;
import java.util.concurrent.atomic.AtomicBoolean;

/** A cluster that {@code elenchus up} keeps running, and that takes requests through {@code elenchus fault}. */
final class RunningCluster implements Elenchus.Cluster {
  /** A fault, known by the id that the trial has given it. */
  private final class InjectedFault implements Elenchus.Fault {
    private final String id;
    private final AtomicBoolean isHealed = new AtomicBoolean();

    private InjectedFault(String id) {
      this.id = id;
    }

    @Override
    public void heal() {
      if (!isHealed.getAndSet(true)) {
        request(List.of("heal", id));
      }
    }
  }

  private static final String TRIAL_VARIABLE = "ELENCHUS_TRIAL_DIR";
  /** Prints the environment and an empty entry, and waits for the end of its input. It ends if the tests are killed. */
  private static final List<String> HOLD_CLUSTER = List.of("sh", "-c", "env -0; printf '\\0'; read _; exit 0");
  private static final long LEADER_POLL_MILLIS = 100;

  private final Map<String, String> env;
  private final List<Node> nodes;
  /** What closing does, with the newest first, so that faults are healed before the cluster stops. */
  private final Deque<Runnable> cleanups = new ConcurrentLinkedDeque<>();

  private RunningCluster(Map<String, String> env) {
    this.env = env;
    List<?> described = (List<?>) request(List.of()).get("nodes");
    nodes = described.stream().map(node -> reachableNode((Map<?, ?>) node)).toList();
  }

  static RunningCluster start(List<String> arguments) {
    if (!System.getenv().getOrDefault(TRIAL_VARIABLE, "").isEmpty()) {
      return new RunningCluster(System.getenv());
    }
    List<String> words = new ArrayList<>(arguments);
    words.add("--");
    words.addAll(HOLD_CLUSTER);
    Subcommand up = new Subcommand("up", words);
    try {
      RunningCluster cluster = new RunningCluster(readEnvironment(up));
      cluster.cleanups.push(up::finish);
      return cluster;
    } catch (RuntimeException error) {
      // If `up` has failed, this throws its messages, which explain more than the error does.
      up.finish();
      throw error;
    }
  }

  @Override
  public Map<String, String> env() {
    return env;
  }

  @Override
  public List<Node> nodes() {
    return nodes;
  }

  @Override
  public Node leader(Duration timeout, Node... otherThan) {
    List<String> excluded = Arrays.stream(otherThan).map(Node::name).toList();
    List<Node> candidates = nodes.stream().filter(node -> !excluded.contains(node.name())).toList();
    long deadline = System.nanoTime() + timeout.toNanos();
    while (true) {
      if (!(request(List.of()).get("leaders") instanceof List<?> names)) {
        throw new IllegalStateException("the campaign has no leader probe; add `leader` to its [cluster] table");
      }
      List<Node> leaders = candidates.stream().filter(node -> names.contains(node.name())).toList();
      if (leaders.size() == 1) {
        return leaders.get(0);
      }
      if (System.nanoTime() - deadline >= 0) {
        List<String> among = candidates.stream().map(Node::name).toList();
        throw new IllegalStateException(
            "no single leader among %s after %d ms (leaders: %s); see the logs in %s"
                .formatted(among, timeout.toMillis(), names, env.get(TRIAL_VARIABLE)));
      }
      try {
        Thread.sleep(LEADER_POLL_MILLIS);
      } catch (InterruptedException interruption) {
        Thread.currentThread().interrupt();
        throw new IllegalStateException("interrupted while waiting for a leader", interruption);
      }
    }
  }

  @Override
  public Elenchus.Fault fault(Object... words) {
    List<String> texts = new ArrayList<>(List.of("--"));
    for (Object word : words) {
      texts.add(word instanceof Node node ? node.name() : word.toString());
    }
    InjectedFault fault = new InjectedFault(request(texts).get("id").toString());
    cleanups.push(fault::heal);
    return fault;
  }

  @Override
  public void close() {
    RuntimeException firstError = null;
    for (Runnable cleanup = cleanups.poll(); cleanup != null; cleanup = cleanups.poll()) {
      try {
        cleanup.run();
      } catch (RuntimeException error) {
        if (firstError == null) {
          firstError = error;
        } else {
          firstError.addSuppressed(error);
        }
      }
    }
    if (firstError != null) {
      throw firstError;
    }
  }

  /** Runs {@code elenchus fault}, and returns its JSON. */
  private Map<?, ?> request(List<String> words) {
    List<String> arguments = new ArrayList<>(List.of("--trial", env.get(TRIAL_VARIABLE), "--json"));
    arguments.addAll(words);
    Subcommand fault = new Subcommand("fault", arguments);
    String answer = fault.readUntil('\n');
    fault.finish();
    return (Map<?, ?>) Json.read(answer);
  }

  /** Reads up to the empty entry. */
  private static Map<String, String> readEnvironment(Subcommand up) {
    Map<String, String> variables = new HashMap<>();
    for (String entry = up.readUntil('\0'); !entry.isEmpty(); entry = up.readUntil('\0')) {
      String[] nameAndValue = entry.split("=", 2);
      if (nameAndValue.length == 2) {
        variables.put(nameAndValue[0], nameAndValue[1]);
      }
    }
    if (!variables.containsKey(TRIAL_VARIABLE)) {
      throw new IllegalStateException("`elenchus up` ended without starting a cluster; check its arguments");
    }
    return Map.copyOf(variables);
  }

  private static Node reachableNode(Map<?, ?> described) {
    Map<String, String> addresses = new HashMap<>();
    ((Map<?, ?>) described.get("addresses")).forEach((port, address) -> addresses.put((String) port, (String) address));
    // All forwarded ports of a node are on one host.
    String host = addresses.values().stream().findAny().map(it -> it.substring(0, it.lastIndexOf(':'))).orElse("");
    return new Node((String) described.get("node"), host, Map.copyOf(addresses), 0);
  }
}
