import elenchus.Client;
import elenchus.Elenchus;
import elenchus.FailedException;
import elenchus.Node;
import elenchus.RefusedException;
import elenchus.Request;
import elenchus.Step;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.Semaphore;

/** The client that clients/transcripts describes. */
final class Fixture implements Client {
  private static final Semaphore CLOSED = new Semaphore(0);
  private static final Semaphore NEVER = new Semaphore(0);

  private final Node node;
  private final Map<String, String> values = new HashMap<>();

  Fixture(Node node) throws IOException {
    if (node.name().equals("down")) {
      throw new IOException("connection refused");
    }
    if (node.name().equals("stuck")) {
      NEVER.acquireUninterruptibly();
    }
    this.node = node;
  }

  public static void main(String[] arguments) {
    System.out.print("starting");
    Elenchus.serve(Fixture.class, Fixture::new);
  }

  @Override
  public void close() {
    CLOSED.release();
  }

  @Override
  public boolean survivesInfo() {
    return node.name().equals("survivor");
  }

  @Override
  public String get(String key) {
    return values.get(key);
  }

  @Override
  public void put(String key, String value) throws IOException {
    switch (key) {
      case "error" -> throw new IOException("timed out");
      case "panic" -> throw new AssertionError();
      case "failed" -> throw new FailedException("not sent");
      case "refused" -> throw new RefusedException("7");
      case "print" -> System.out.print(value);
      case "stuck" -> NEVER.acquireUninterruptibly();
      case "closed" -> CLOSED.acquireUninterruptibly();
      default -> values.put(key, value);
    }
  }

  @Override
  public boolean cas(String key, String expected, String value) {
    boolean matches = Objects.equals(get(key), expected);
    if (matches) {
      values.put(key, value);
    }
    return matches;
  }

  @Override
  public List<String> txn(List<Step> steps) {
    List<String> results = new ArrayList<>();
    for (Step step : steps) {
      if (step.op().equals("put")) {
        values.put(step.key(), step.value());
      }
      results.add(step.op().equals("get") ? get(step.key()) : null);
    }
    return results;
  }

  @Override
  public Long lock(String key, Duration ttl, Duration wait) {
    return ttl.minus(wait).toMillis();
  }

  @Override
  public boolean leader() {
    return true;
  }

  public Object echo(Request request) {
    return request.value();
  }

  public Object describeNode(Request request) {
    request.answeredBy("n2");
    return List.of(node.name(), node.ip(), node.port(), node.process());
  }

  public Object notJson(Request request) {
    return Double.NaN;
  }
}
