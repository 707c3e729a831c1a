package elenchus;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Arrays;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Random;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;

/**
 * Turns a {@link Client}, a model, a generator and a live check into a test program.
 *
 * <p>Elenchus starts a separate process for each of these parts. Each {@code serve} method returns
 * at once unless its part is wanted, so one {@code main} can call several of them in any order.
 *
 * <p>Arguments and results are JSON: maps, lists, strings, booleans, {@code null} and numbers.
 * <b>An integer always arrives as a {@link Long}</b>, even if it was sent as an {@code int}, or as a
 * {@code BigInteger} if it is too large. A {@code Long} never equals an {@code Integer}, so {@code
 * result.equals(items.size())} is always false, and makes a correct system seem invalid. Compare
 * results with {@link #matches}, and keep numbers as {@code long} in states.
 */
public final class Elenchus {
  /** Opens one connection. */
  @FunctionalInterface
  public interface Opener<C extends Client> {
    /** Connects to the node. */
    C open(Node node) throws Exception;
  }

  // These types are nested, because `import elenchus.*` would make their names clash with those of drivers.

  /** The step function of a model whose states have the type {@code S}. */
  @FunctionalInterface
  public interface Model<S> {
    /**
     * Returns the next state, or {@code null} if this result is impossible. It must not change the state.
     *
     * @param result {@link Elenchus#UNKNOWN} for an indeterminate operation, and a {@link Refused} for a refused one
     */
    S step(S state, String f, Object argument, Object result) throws Exception;
  }

  /** The step function of a model in which several states can follow an operation. */
  @FunctionalInterface
  public interface NondeterministicModel<S> {
    /** Returns all states that can follow, which are none if this result is impossible. See {@link Model#step}. */
    Collection<? extends S> step(S state, String f, Object argument, Object result) throws Exception;
  }

  /** Splits a history into independent objects, in place of the recorded keys. */
  @FunctionalInterface
  public interface KeyFunction {
    /** Names the object of an operation, with any JSON value. */
    Object key(String f, Object argument) throws Exception;
  }

  /** Chooses the operations of a trial. */
  @FunctionalInterface
  public interface Generator {
    /**
     * Returns the next operation of a key.
     *
     * @param earlier the operations of the same key, oldest first, including those that still run. Its size is
     *     therefore a value that the key has not seen.
     */
    Call generate(Random random, List<Operation> earlier) throws Exception;
  }

  /** A check that runs after healing, while the nodes are up. */
  @FunctionalInterface
  public interface Check {
    /** Reports each violation to the trial. An exception makes the verdict unknown, unless there is a violation. */
    void check(Trial trial) throws Exception;
  }

  /** What a model gets as the result of a refused operation. {@code found} is the {@link RefusedException}'s. */
  public record Refused(Object found) {}

  /** An operation to send: its function, and its argument as JSON. */
  public record Call(String f, Object value) {
    /** An operation without an argument. */
    public Call(String f) {
      this(f, null);
    }
  }

  /** How an operation has ended. It is {@code INFO} as long as there is no reply. */
  public enum Outcome { OK, REFUSED, FAIL, INFO }

  /**
   * An operation of the trial.
   *
   * @param index in a generator, its position among the operations of its key; in a check, that in the history
   * @param result what it has returned, what its refusal has found, or else {@link Elenchus#UNKNOWN}
   */
  public record Operation(String f, Object key, Object value, long index, Outcome type, Object result) {
    /** Returns whether it has succeeded, and so has a result. */
    public boolean ok() {
      return type == Outcome.OK;
    }

    Operation completed(Outcome type, Object result) {
      return new Operation(f, key, value, index, type, result);
    }
  }

  /** The healed cluster, and the history so far. */
  public interface Trial {
    /** Returns the directory of the trial. */
    Path directory();

    /** Returns all nodes. */
    List<Node> nodes();

    /** Returns the node of this name, such as {@code n1}. */
    Node node(String name);

    /** Returns the operations of these functions, or all, in the order of their invocations. */
    List<Operation> operations(String... functions);

    /** Returns the key of a custom workload's operation, as its client got it. */
    String clientKey(Object key);

    /** Reports a violation. {@code name} is its class, such as {@code lost-job}. */
    void report(String name, String reason, Operation... operations);

    /** Waits for a backlog, which counts as stalled after 15 s. See {@link #drain(Callable, Duration)}. */
    default <T> T drain(Callable<T> backlog) throws Exception {
      return drain(backlog, Duration.ofSeconds(15));
    }

    /**
     * Waits until {@code backlog} returns 0 or an empty collection, for as long as it shrinks. Returns what is left.
     *
     * <p>It is the violation {@code stalled-backlog} if nothing leaves the backlog for the time {@code stalled}. If
     * it still shrinks when the check's time is nearly up, the check ends, and is unknown unless it has found a
     * violation.
     */
    <T> T drain(Callable<T> backlog, Duration stalled) throws Exception;
  }

  /**
   * A running cluster for your own tests. Its methods throw {@link IllegalStateException} if Elenchus reports an error.
   */
  public interface Cluster extends AutoCloseable {
    /**
     * Starts a cluster. The arguments are those of {@code elenchus up}, such as {@code "--system", "etcd"}.
     *
     * <p>Under {@code elenchus test -- COMMAND} or {@code elenchus up -- COMMAND}, it ignores them and attaches to
     * that cluster.
     */
    static Cluster start(String... arguments) {
      return RunningCluster.start(List.of(arguments));
    }

    /** Returns the whole environment for an application, with variables such as {@code DATABASE_URL}. */
    Map<String, String> env();

    /** Returns all nodes, with the addresses at which the tests reach them. */
    List<Node> nodes();

    /** Waits up to 30 s for a leader. See {@link #leader(Duration, Node...)}. */
    default Node leader(Node... otherThan) {
      return leader(Duration.ofSeconds(30), otherThan);
    }

    /** Waits until exactly one node says that it leads. Pass an isolated leader, which may still say so. */
    Node leader(Duration timeout, Node... otherThan);

    /**
     * Injects a fault in the words of {@code elenchus fault}, and returns once it is in force. A word may be a
     * {@link Node}. The fault lasts until it is healed or the cluster is closed.
     */
    Fault fault(Object... words);

    /** Cuts a node off from the other nodes. The tests still reach it. */
    default Fault partition(Node node) {
      return fault("partition", node);
    }

    /** Kills a node. Healing restarts it. */
    default Fault kill(Node node) {
      return fault("kill", node);
    }

    /** Pauses a node. Healing resumes it. */
    default Fault pause(Node node) {
      return fault("pause", node);
    }

    /** Heals the remaining faults as {@link Fault#heal} does, and stops the cluster unless it was only attached. */
    @Override
    void close();
  }

  /**
   * A fault that {@link Cluster#fault} has injected. As a resource, it heals itself.
   *
   * <p>{@code -Xlint:try} warns about a resource that is declared but not used. To avoid that, declare it first:
   * {@code var partition = cluster.partition(node); try (partition) { ... }}.
   */
  public interface Fault extends AutoCloseable {
    /** Heals the fault, once. Throws {@link IllegalStateException} if it never hit, or if a node does not come back. */
    void heal();

    /** Heals the fault. */
    @Override
    default void close() {
      heal();
    }
  }

  private enum Unknown { UNKNOWN }

  /** The result of an operation that got no reply. It may have had any result. */
  public static final Object UNKNOWN = Unknown.UNKNOWN;

  private static final long EXIT_MILLIS_MAX = 1000;
  private static final Duration CHECK_TIMEOUT = Duration.ofMinutes(2);

  final Opener<?> opener;
  final Methods methods;
  private final PrintStream output = System.out;
  private final Map<Object, Connection> connections = new HashMap<>();

  private Elenchus(Opener<?> opener, Methods methods) {
    this.opener = opener;
    this.methods = methods;
  }

  /**
   * Serves requests until standard input ends, and then exits. From now on, {@code System.out} goes
   * to the log. Returns at once if Elenchus wants another part of the program than its client.
   */
  public static <C extends Client> void serve(Class<C> type, Opener<C> opener) {
    if (!Part.isClientWanted()) {
      return;
    }
    Elenchus server = new Elenchus(opener, new Methods(type));
    System.setOut(System.err);
    server.write(Map.of("multiplex", true, "requests", server.methods.names()));
    new BufferedReader(new InputStreamReader(System.in, UTF_8)).lines().forEach(server::dispatch);
    server.closeAll();
    // A driver's shutdown hooks may wait for servers that do not answer.
    Runtime.getRuntime().halt(0);
  }

  /**
   * Serves a model, in which each key starts in the state {@code initial}.
   *
   * <p>States are compared by their contents, so they need no {@code equals}. They can consist of
   * strings, boxed values, enums, arrays, collections, maps, records and your own classes, whose
   * {@code transient} fields do not count. The order of a set or map counts only if it keeps one,
   * as a {@code LinkedHashMap} does. A state must not contain a cycle.
   */
  public static <S> void serveModel(S initial, Model<S> model) {
    serveModel(initial, model, null);
  }

  /** Serves a model whose independent objects are named by {@code key}. */
  public static <S> void serveModel(S initial, Model<S> model, KeyFunction key) {
    serveNondeterministicModel(initial, (state, f, argument, result) -> {
      S next = model.step(state, f, argument, result);
      return next == null ? List.of() : List.of(next);
    }, key);
  }

  /** Serves a model whose step returns several states. See {@link #serveModel(Object, Model)}. */
  public static <S> void serveNondeterministicModel(S initial, NondeterministicModel<S> model) {
    serveNondeterministicModel(initial, model, null);
  }

  /** Serves a model whose step returns several states, and whose independent objects are named by {@code key}. */
  public static <S> void serveNondeterministicModel(S initial, NondeterministicModel<S> model, KeyFunction key) {
    Objects.requireNonNull(
        initial, "the initial state must not be null, which stands for an impossible result; use Optional.empty()");
    serveModelWithInitialStates(List.of(initial), model, key);
  }

  /** Serves a model in which each key begins in any of these states. {@code key} may be null. */
  public static <S> void serveModelWithInitialStates(List<S> initial, NondeterministicModel<S> model, KeyFunction key) {
    if (initial.isEmpty()) {
      throw new IllegalArgumentException("a model needs an initial state");
    }
    Map<String, Object> greeting = Map.of("serves", "model", "keys", key != null);
    if (Part.isWanted(greeting)) {
      new ModelPart<>(List.copyOf(initial), model, key).run(greeting);
    }
  }

  /**
   * Within a step, returns what was recorded for an operation whose result is {@link #UNKNOWN}, or else null. For
   * example, a transaction whose commit timed out may have recorded its reads.
   */
  public static Object partialResult() {
    return ModelPart.partial;
  }

  /** Serves a generator. After healing, each of {@code finalCalls} is sent to every node for every key. */
  public static void serveGenerator(Generator generator, Call... finalCalls) {
    var calls = Arrays.stream(finalCalls).map(GeneratorPart::fields).toList();
    Map<String, Object> greeting = Map.of("serves", "generator", "final", calls);
    if (Part.isWanted(greeting)) {
      new GeneratorPart(generator).run(greeting);
    }
  }

  /** Serves a live check that may take two minutes. {@code arguments} are those of {@code main}. */
  public static void serveCheck(String[] arguments, Check check) {
    serveCheck(arguments, check, CHECK_TIMEOUT);
  }

  /** Serves a live check. {@code arguments} are those of {@code main}, and end with the trial's directory. */
  public static void serveCheck(String[] arguments, Check check, Duration timeout) {
    if (Part.isWanted(Map.of("serves", "check", "timeout_ms", timeout.toMillis()))) {
      LiveTrial.run(arguments, check);
    }
  }

  /**
   * Returns whether a result is {@link #UNKNOWN}, or else the same as {@code expected}, which is JSON
   * or a {@link Refused}. Numbers are compared by their values at any depth, so {@code 1} matches {@code 1L}.
   */
  public static boolean matches(Object result, Object expected) {
    if (result instanceof Refused refusal && expected instanceof Refused expectedRefusal) {
      return Json.same(refusal.found(), expectedRefusal.found());
    }
    return result == UNKNOWN || Json.same(result, expected);
  }

  /** Parses JSON, such as a server's reply. Throws a runtime exception if it is malformed. */
  public static Object fromJson(String text) {
    return Json.readAll(text);
  }

  /** Writes maps, collections, strings, booleans, numbers and {@code null} as JSON. */
  public static String toJson(Object value) {
    return Json.write(value);
  }

  private void dispatch(String line) {
    Request request;
    try {
      request = new Request((Map<?, ?>) Json.read(line));
    } catch (RuntimeException invalid) {
      System.err.println("not a request: " + line);
      return;
    }
    if ("open".equals(request.op())) {
      connections.put(request.connection(), new Connection(this));
    }
    Connection connection = connections.get(request.connection());
    if (connection == null) {
      respond(request, Map.of("fail", Connection.NOT_OPEN));
    } else if ("close".equals(request.op())) {
      connections.remove(request.connection());
      respond(request, Connection.outcome("ok", null));
      connection.interrupt();
      connection.close();
    } else {
      connection.submit(request);
    }
  }

  private void closeAll() {
    var closed = connections.values().stream().map(Connection::close);
    CompletableFuture.allOf(closed.toArray(CompletableFuture<?>[]::new))
        .completeOnTimeout(null, EXIT_MILLIS_MAX, TimeUnit.MILLISECONDS)
        .join();
  }

  void respond(Request request, Map<String, Object> outcome) {
    Map<String, Object> response = new HashMap<>(outcome);
    response.put("id", request.field("id"));
    response.put("connection", request.connection());
    try {
      write(response);
    } catch (IllegalArgumentException error) {
      respond(request, Map.of("info", "the result is not JSON: " + error.getMessage()));
    }
  }

  /** Begins a new line, in case a logger that has kept the stream is in the middle of one. */
  private void write(Map<String, Object> fields) {
    output.writeBytes(("\n" + Json.write(fields) + "\n").getBytes(UTF_8));
    output.flush();
  }
}
