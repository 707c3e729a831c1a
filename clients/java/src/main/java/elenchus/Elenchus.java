package elenchus;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;

/** Turns a {@link Client} into a client program. */
public final class Elenchus {
  /** Opens one connection. */
  @FunctionalInterface
  public interface Opener<C extends Client> {
    /** Connects to the node. */
    C open(Node node) throws Exception;
  }

  private static final long EXIT_MILLIS_MAX = 1000;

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
   * to the log.
   */
  public static <C extends Client> void serve(Class<C> type, Opener<C> opener) {
    Elenchus server = new Elenchus(opener, new Methods(type));
    System.setOut(System.err);
    server.write(Map.of("multiplex", true, "requests", server.methods.names()));
    new BufferedReader(new InputStreamReader(System.in, UTF_8)).lines().forEach(server::dispatch);
    server.closeAll();
    // A driver's shutdown hooks may wait for servers that do not answer.
    Runtime.getRuntime().halt(0);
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
