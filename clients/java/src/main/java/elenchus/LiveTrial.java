package elenchus;

import static java.nio.charset.StandardCharsets.UTF_8;

import elenchus.Elenchus.Operation;
import elenchus.Elenchus.Outcome;
import java.io.IOException;
import java.io.PrintStream;
import java.math.BigDecimal;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.Collections;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.stream.Collectors;

/** Runs a live check, and collects its violations. */
final class LiveTrial implements Elenchus.Trial {
  private record Violation(String name, String reason, List<Operation> operations) {
    Map<String, Object> fields() {
      List<Long> indexes = operations.stream().limit(OPERATIONS_MAX).map(Operation::index).toList();
      return Map.of("class", name, "reason", reason, "operations", indexes);
    }
  }

  /** What a backlog had at one moment. The user's function may return the same collection each time. */
  private record Backlog(long size, Set<String> texts, List<Operation> operations) {
    static Backlog of(Object left) {
      if (left instanceof Number count) {
        return new Backlog(count.longValue(), Set.of(), List.of());
      }
      if (left instanceof Collection<?> items) {
        return new Backlog(
            items.size(),
            items.stream().map(String::valueOf).collect(Collectors.toSet()),
            items.stream().filter(Operation.class::isInstance).map(Operation.class::cast).toList());
      }
      throw new Part.Stop("the backlog is " + left + "; return a number or a collection");
    }

    boolean hasShrunkSince(Backlog before) {
      return size < before.size || !texts.containsAll(before.texts);
    }
  }

  private static final int VIOLATIONS_PER_CLASS = 20;
  private static final int OPERATIONS_MAX = 100;
  private static final long POLL_MILLIS = 200;

  private final Path directory;
  private final List<Node> nodes;
  private final String prefix;
  private final long deadline;
  private final List<Operation> history;
  private final List<Violation> violations;

  private LiveTrial(Path directory, Map<?, ?> cluster, List<Violation> violations) throws IOException {
    this.directory = directory;
    this.violations = violations;
    List<?> described = cluster.get("nodes") instanceof List<?> list ? list : List.of();
    nodes = described.stream().map(node -> Connection.node(new Request((Map<?, ?>) node), 0)).toList();
    prefix = cluster.get("prefix") instanceof String text ? text : "";
    long timeoutMillis = cluster.get("timeout_ms") instanceof Long millis ? millis : 0;
    // The timeout includes the program's start-up, and a check needs some time after its last wait.
    long startupMillis = cluster.get("started_ms") instanceof Long millis ? System.currentTimeMillis() - millis : 0;
    deadline = System.nanoTime() + Duration.ofMillis(timeoutMillis * 4 / 5 - startupMillis).toNanos();
    history = readHistory(directory.resolve("history.jsonl"));
  }

  /** Prints the answer of a checker program, and exits. */
  static void run(String[] arguments, Elenchus.Check check) {
    PrintStream output = Part.takeOutput();
    List<Violation> violations = Collections.synchronizedList(new ArrayList<>());
    String unchecked = null;
    try {
      if (arguments.length == 0) {
        throw new Part.Stop("the check got no trial directory; pass the arguments of `main` to `serveCheck`");
      }
      String input = new String(System.in.readAllBytes(), UTF_8);
      Map<?, ?> cluster = input.isBlank() ? Map.of() : (Map<?, ?>) Json.read(input);
      check.check(new LiveTrial(Path.of(arguments[arguments.length - 1]), cluster, violations));
    } catch (Throwable error) {
      unchecked = Part.trace(error);
    }
    Part.print(output, Json.write(answer(List.copyOf(violations), unchecked)));
    Runtime.getRuntime().halt(0);
  }

  @Override
  public Path directory() {
    return directory;
  }

  @Override
  public List<Node> nodes() {
    return nodes;
  }

  @Override
  public Node node(String name) {
    return nodes.stream()
        .filter(node -> node.name().equals(name))
        .findFirst()
        .orElseThrow(() -> new IllegalArgumentException("the trial has no node `" + name + "`"));
  }

  @Override
  public List<Operation> operations(String... functions) {
    List<String> wanted = List.of(functions);
    if (wanted.isEmpty()) {
      return List.copyOf(history);
    }
    List<Operation> operations = history.stream().filter(operation -> wanted.contains(operation.f())).toList();
    if (operations.isEmpty()) {
      throw new Part.Stop(
          "the history has no operation named " + String.join(" or ", wanted) + ", so nothing can be checked");
    }
    return operations;
  }

  @Override
  public String clientKey(Object key) {
    return prefix + "/" + key;
  }

  @Override
  public void report(String name, String reason, Operation... operations) {
    violations.add(new Violation(String.valueOf(name), String.valueOf(reason), List.of(operations)));
  }

  @Override
  public <T> T drain(Callable<T> backlog, Duration stalled) throws Exception {
    T left = backlog.call();
    Backlog latest = Backlog.of(left);
    long shrunkAt = System.nanoTime();
    while (latest.size > 0) {
      long now = System.nanoTime();
      if (now - shrunkAt >= stalled.toNanos()) {
        String seconds = BigDecimal.valueOf(stalled.toMillis(), 3).stripTrailingZeros().toPlainString();
        String reason = "the backlog has not shrunk for " + seconds + " s, and has " + latest.size + " left";
        violations.add(new Violation("stalled-backlog", reason, latest.operations));
        break;
      }
      if (now - deadline >= 0) {
        throw new Part.Stop("the backlog was still draining, with " + latest.size + " left; raise the check's timeout");
      }
      Thread.sleep(Math.min(POLL_MILLIS, stalled.toMillis() / 4));
      Backlog before = latest;
      left = backlog.call();
      latest = Backlog.of(left);
      if (latest.hasShrunkSince(before)) {
        shrunkAt = System.nanoTime();
      }
    }
    return left;
  }

  private static List<Operation> readHistory(Path path) throws IOException {
    List<Operation> operations = new ArrayList<>();
    Map<Long, Integer> running = new HashMap<>();
    String text = new String(Files.readAllBytes(path), UTF_8);
    // The trial may be writing the last line.
    for (String line : text.substring(0, text.lastIndexOf('\n') + 1).lines().toList()) {
      Map<?, ?> event = (Map<?, ?>) Json.read(line);
      if (!(event.get("process") instanceof Long process)) {
        continue;
      }
      if ("invoke".equals(event.get("type"))) {
        running.put(process, operations.size());
        operations.add(invoked(event));
      } else {
        int position = running.remove(process);
        operations.set(position, completed(operations.get(position), event));
      }
    }
    return operations;
  }

  private static Operation invoked(Map<?, ?> event) {
    String f = (String) event.get("f");
    long index = (Long) event.get("index");
    return new Operation(f, event.get("key"), event.get("value"), index, Outcome.INFO, Elenchus.UNKNOWN);
  }

  private static Operation completed(Operation operation, Map<?, ?> event) {
    Outcome type = Outcome.valueOf(((String) event.get("type")).toUpperCase(Locale.ROOT));
    List<?> error = event.get("error") instanceof List<?> list ? list : List.of();
    if (type == Outcome.FAIL && !error.isEmpty() && "refused".equals(error.get(0))) {
      return operation.completed(Outcome.REFUSED, error.size() > 1 ? error.get(1) : true);
    }
    return operation.completed(type, type == Outcome.OK ? event.get("value") : Elenchus.UNKNOWN);
  }

  private static Map<String, Object> answer(List<Violation> violations, String unchecked) {
    if (violations.isEmpty()) {
      return unchecked == null
          ? Map.of("verdict", "valid", "reason", "the check found no violation")
          : Map.of("verdict", "unknown", "reason", unchecked);
    }
    Map<String, List<Violation>> classes =
        violations.stream().collect(Collectors.groupingBy(Violation::name, LinkedHashMap::new, Collectors.toList()));
    List<Object> shown = new ArrayList<>();
    for (List<Violation> some : classes.values()) {
      some.stream().limit(VIOLATIONS_PER_CLASS).forEach(violation -> shown.add(violation.fields()));
    }
    String reason = violations.get(0).reason;
    if (shown.size() < violations.size()) {
      reason += "; " + violations.size() + " violations were found, and some are listed";
    }
    Map<String, Object> answer = new HashMap<>();
    answer.put("verdict", "invalid");
    answer.put("reason", reason);
    answer.put("violations", shown);
    if (unchecked != null) {
      answer.put("unchecked", unchecked);
    }
    return answer;
  }
}
