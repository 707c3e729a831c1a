import static java.nio.charset.StandardCharsets.UTF_8;

import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import elenchus.Elenchus;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Executors;

/** A stand-in for your server: Server IP PORT [--stale-list] [--double-reserve]. It books seats over HTTP. */
final class Server {
  private record Seat(Object guest, String status) {}

  private static final int SEATS = 6;

  private final List<String> flags;
  private final Map<Object, Map<Object, Seat>> shows = new HashMap<>();
  private final Map<Object, Object> cachedLists = new HashMap<>();
  private long nextId = 1001;

  private Server(List<String> flags) {
    this.flags = flags;
  }

  public static void main(String[] arguments) throws IOException {
    System.setProperty("sun.net.httpserver.nodelay", "true");
    HttpServer http = HttpServer.create(new InetSocketAddress(arguments[0], Integer.parseInt(arguments[1])), 64);
    http.createContext("/", new Server(List.of(arguments))::handle);
    http.setExecutor(Executors.newCachedThreadPool());
    http.start();
  }

  private void handle(HttpExchange exchange) throws IOException {
    try (exchange) {
      List<?> request = (List<?>) Elenchus.fromJson(new String(exchange.getRequestBody().readAllBytes(), UTF_8));
      Object reply = reply(exchange.getRemoteAddress(), request.get(0), request.get(1), request.get(2));
      byte[] body = Elenchus.toJson(reply).getBytes(UTF_8);
      exchange.sendResponseHeaders(200, body.length);
      exchange.getResponseBody().write(body);
    }
  }

  private synchronized Object reply(InetSocketAddress connection, Object op, Object show, Object argument) {
    Object reply = execute(op, show, argument);
    if (op.equals("reserve") && (Long) argument % 10 == 9 && flags.contains("--double-reserve")) {
      execute(op, show, argument);
    }
    boolean isCached = op.equals("list") && flags.contains("--stale-list");
    return isCached ? cachedLists.computeIfAbsent(List.of(connection, show), key -> reply) : reply;
  }

  private Object execute(Object op, Object show, Object argument) {
    Map<Object, Seat> seats = shows.computeIfAbsent(show, key -> new LinkedHashMap<>());
    if (op.equals("list")) {
      return seats.keySet().stream().map(id -> List.of(id, seats.get(id).guest, seats.get(id).status)).toList();
    }
    if (op.equals("reserve")) {
      if (seats.size() == SEATS) {
        return "sold-out";
      }
      seats.put(nextId, new Seat(argument, "held"));
      return nextId++;
    }
    Seat seat = seats.get(argument);
    if (seat == null) {
      return "unknown";
    }
    boolean isPaid = seat.status.equals("paid");
    if (op.equals("cancel")) {
      seats.remove(argument);
      return isPaid ? "refunded" : "cancelled";
    }
    seats.put(argument, new Seat(seat.guest, "paid"));
    return isPaid ? "already-paid" : "paid";
  }
}
