import static elenchus.Elenchus.UNKNOWN;
import static elenchus.Elenchus.matches;

import elenchus.*;
import elenchus.Elenchus.*;
import java.io.IOException;
import java.net.ConnectException;
import java.net.URI;
import java.net.http.*;
import java.time.Duration;
import java.util.*;

/** A whole test of a seat-booking service: its model, its generator and its client. Each key is one show. */
record Seats(URI uri, HttpClient http) implements Client {
  static final int SEATS = 6;

  /** The id is null until a reply reveals it. Integers arrive as {@code Long}, which never equals an Integer. */
  record Booking(Long id, String status) {}

  public static void main(String[] arguments) {
    Elenchus.serveModel(Map.of(), Seats::step);
    Elenchus.serveGenerator(Seats::generate, new Call("list"));
    // HttpURLConnection would silently send a POST again after a lost reply. HttpClient does not.
    Elenchus.serve(Seats.class, node -> new Seats(
        URI.create("http://" + node.address()), HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).build()));
  }

  /** Returns the next state, which has each guest's booking, or null if this result is impossible. */
  static Map<Long, Booking> step(Map<Long, Booking> state, String f, Object argument, Object result) {
    var next = new HashMap<>(state);
    if (f.equals("reserve")) {
      if (state.size() == SEATS) {
        return matches(result, "sold-out") ? state : null;
      }
      Long id = result instanceof Long number ? number : null;
      next.put((Long) argument, new Booking(id, "held"));
      return result == UNKNOWN || id != null && guestOf(state, id) == null ? next : null;
    }
    if (f.equals("list")) {
      var seen = new HashMap<Long, Booking>();
      for (Object row : (List<?>) result) {
        List<?> fields = (List<?>) row;
        Long id = (Long) fields.get(0);
        Long guest = (Long) fields.get(1);
        seen.put(guest, new Booking(id, (String) fields.get(2)));
        next.computeIfPresent(guest, (same, known) -> known.id == null ? new Booking(id, known.status) : known);
      }
      return seen.equals(next) && ((List<?>) result).size() == state.size() ? next : null;
    }
    Long guest = guestOf(state, (Long) argument);
    if (guest == null) {
      return matches(result, "unknown") ? state : null;
    }
    boolean isPaid = next.remove(guest).status.equals("paid");
    if (f.equals("pay")) {
      next.put(guest, new Booking((Long) argument, "paid"));
      return matches(result, isPaid ? "already-paid" : "paid") ? next : null;
    }
    return matches(result, isPaid ? "refunded" : "cancelled") ? next : null;
  }

  static Long guestOf(Map<Long, Booking> state, Long id) {
    return state.keySet().stream().filter(guest -> id.equals(state.get(guest).id)).findAny().orElse(null);
  }

  /** Chooses the next operation. {@code pay} and {@code cancel} use an id that {@code reserve} has returned. */
  static Call generate(Random random, List<Operation> earlier) {
    var ids = earlier.stream().filter(op -> op.f().equals("reserve") && op.result() instanceof Long).toList();
    String f = List.of("reserve", "list", "pay", "cancel").get(random.nextInt(ids.isEmpty() ? 2 : 4));
    return switch (f) {
      case "reserve" -> new Call(f, earlier.size());
      case "list" -> new Call(f);
      default -> new Call(f, ids.get(random.nextInt(Math.max(0, ids.size() - SEATS), ids.size())).result());
    };
  }

  public Object reserve(Request request) throws Exception {
    return post(request);
  }

  public Object pay(Request request) throws Exception {
    return post(request);
  }

  public Object cancel(Request request) throws Exception {
    return post(request);
  }

  public Object list(Request request) throws Exception {
    return post(request);
  }

  private Object post(Request request) throws Exception {
    String json = Elenchus.toJson(Arrays.asList(request.field("op"), request.key(), request.value()));
    var post = HttpRequest.newBuilder(uri).POST(HttpRequest.BodyPublishers.ofString(json));
    try {
      var response = http.send(post.timeout(Duration.ofSeconds(3)).build(), HttpResponse.BodyHandlers.ofString());
      if (response.statusCode() != 200) {
        throw new IOException(response.body()); // This makes the operation indeterminate.
      }
      return Elenchus.fromJson(response.body());
    } catch (ConnectException notSent) {
      throw new FailedException(notSent);
    }
  }
}
