import static java.nio.charset.StandardCharsets.UTF_8;

import elenchus.Client;
import elenchus.Elenchus;
import elenchus.Elenchus.Call;
import elenchus.Elenchus.Operation;
import elenchus.Elenchus.Refused;
import elenchus.Elenchus.Trial;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Random;
import java.util.Set;
import java.util.concurrent.Executors;
import java.util.concurrent.Semaphore;
import java.util.concurrent.atomic.AtomicLong;
import java.util.stream.Collectors;

/**
 * Tests the model, the generator and the live check through their protocol. {@code java Parts} runs
 * the tests, which start this class again as the test program. They write JSON with single quotes.
 */
final class Parts implements Client {
  /** A class without {@code equals} and {@code toString}. */
  private static final class Box {
    private Object item;

    Box(Object item) {
      this.item = item;
    }
  }

  private record Row(int[] cells) {}

  public static void main(String[] arguments) throws Exception {
    if (System.getenv("ELENCHUS_PART") == null) {
      describeListsThePartsAndEnds();
      statesAreComparedByContents();
      stepsGetResultsAndRefusals();
      faultsOfAModelAreErrors();
      generatorSeesEarlierReplies();
      checkReportsViolations();
      numbersMatchByValue();
      return;
    }
    // Like a driver's thread, this one would keep the process alive.
    Executors.newSingleThreadExecutor().execute(() -> {});
    Elenchus.serve(Parts.class, node -> new Parts());
    Elenchus.serveCheck(arguments, Parts::check);
    Elenchus.serveGenerator(Parts::generate, new Call("list"));
    Elenchus.serveNondeterministicModel(new Box(0), Parts::step, (f, argument) -> f.length());
  }

  private static List<Box> step(Box state, String f, Object argument, Object result) {
    System.out.print("this goes to the log");
    switch (f) {
      case "mutate" -> state.item = 1;
      case "mutate-argument" -> ((List<?>) argument).clear();
      case "throw" -> throw new IllegalStateException("broken");
      case "hang" -> new Semaphore(0).acquireUninterruptibly();
      case "exit" -> System.exit(3);
      case "either" -> {
        return List.of(state, new Box(1));
      }
      case "read" -> {
        return Elenchus.matches(result, 0) || Elenchus.matches(result, new Refused(7)) ? List.of(state) : List.of();
      }
      default -> {
        return List.of(new Box(item(f)));
      }
    }
    return List.of(state);
  }

  private static Object item(String name) {
    return switch (name) {
      case "row" -> new Row(new int[] {1, 2});
      // These two keys have the same hash.
      case "map" -> Map.of("Aa", Optional.of(1), "BB", Optional.of(1));
      case "hash-map" -> new HashMap<>(Map.of("BB", Optional.of(1), "Aa", Optional.of(1)));
      case "ordered" -> new LinkedHashSet<>(List.of(1, 2));
      case "reversed" -> new LinkedHashSet<>(List.of(2, 1));
      case "one-box" -> Set.of(new Box(1));
      case "two-boxes" -> Set.of(new Box(1), new Box(1));
      case "cycle" -> {
        Box box = new Box(null);
        box.item = List.of(box, box);
        yield box;
      }
      default -> new AtomicLong();
    };
  }

  private static Call generate(Random random, List<Operation> earlier) {
    return new Call("seen", earlier.stream().map(op -> op.index() + " " + op.type() + " " + op.result()).toList());
  }

  private static void check(Trial trial) throws Exception {
    List<Operation> pending = new ArrayList<>(trial.operations("put"));
    trial.drain(() -> {
      pending.remove(0);
      return pending;
    });
    String results = trial.operations().stream().map(op -> op.type() + " " + op.result()).toList().toString();
    trial.report("seen", trial.node("n1").port() + " " + trial.clientKey(3) + " " + results);
    trial.drain(() -> trial.operations("get"), Duration.ofMillis(100));
    AtomicLong left = new AtomicLong(1_000_000);
    trial.drain(left::decrementAndGet);
  }

  private static void describeListsThePartsAndEnds() throws Exception {
    expect(run("describe", ""), "[{'serves':'check','timeout_ms':120000},"
        + "{'serves':'generator','final':[{'f':'list','value':null}]},{'serves':'model','keys':true}]");
  }

  private static void statesAreComparedByContents() throws Exception {
    List<Object> responses = run("model",
        define("row", "map", "hash-map", "ordered", "reversed", "one-box", "two-boxes") + """
        {'op':'step','states':[0,1,0,0,0,0,0,0],'operations':[0,0,1,2,3,4,5,6]}
        {'op':'show','states':[1],'operations':[0]}
        {'op':'reset'}
        """ + define("two-boxes") + "{'op':'step','states':[0],'operations':[0]}");
    expect(responses.get(2), "{'ok':[1,1,2,2,3,4,5,6]}");
    expect(responses.get(3), "{'ok':{'states':['Box[item=Row[cells=[1, 2]]]'],'operations':[null]}}");
    expect(responses.get(6), "{'ok':[1]}");
  }

  private static void stepsGetResultsAndRefusals() throws Exception {
    List<Object> responses = run("model", """
        {'op':'define','operations':[{'f':'read','type':'ok','result':0},{'f':'read','type':'ok','result':null}]}
        {'op':'define','operations':[{'f':'read','type':'refused','result':7},{'f':'read','type':'refused','result':0}]}
        {'op':'define','operations':[{'f':'read','type':'info'},{'f':'either','type':'info'}]}
        {'op':'step','states':[0,0,0,0,0,0],'operations':[0,1,2,3,4,5]}
        {'op':'keys','operations':[0,5]}
        """);
    expect(responses.subList(4, 6), "[{'ok':[0,null,0,null,0,[0,1]]},{'ok':[4,6]}]");
  }

  private static void faultsOfAModelAreErrors() throws Exception {
    expectError("mutate", "`step` has changed its state");
    expectError("mutate-argument", "UnsupportedOperationException");
    expectError("throw", "IllegalStateException: broken\n  at Parts.step(");
    expectError("cycle", "contains itself");
    expectError("atomic", "a state cannot contain a java.util.concurrent.atomic.AtomicLong");
    expectError("exit", "it has exited", "Parts.step(");
    expectError("hang", "it did not return within 5 s", "Parts.step(");
  }

  private static void generatorSeesEarlierReplies() throws Exception {
    List<Object> responses = run("generator", """
        {'op':'next','key':0,'seed':1,'completed':[],'retired':[]}
        {'op':'next','key':0,'seed':2,'completed':[],'retired':[]}
        {'op':'next','key':0,'seed':3,'completed':[{'key':0,'number':1,'type':'ok','result':5}],'retired':[]}
        {'op':'next','key':1,'seed':4,'completed':[{'key':0,'number':0,'type':'fail'}],'retired':[0]}
        """);
    expect(responses.get(3), "{'ok':{'f':'seen','value':['0 INFO UNKNOWN','1 OK 5']}}");
    expect(responses.get(4), "{'ok':{'f':'seen','value':[]}}");
  }

  private static void checkReportsViolations() throws Exception {
    Path directory = Files.createTempDirectory("elenchus-parts");
    Path history = Files.writeString(directory.resolve("history.jsonl"), """
        {'index':0,'process':0,'type':'invoke','f':'put','key':3,'value':1}
        {'index':1,'process':'nemesis','type':'info','f':'kill'}
        {'index':2,'process':0,'type':'fail','f':'put','error':['refused',9]}
        {'index':3,'process':0,'type':'invoke','f':'get','key':3}
        {'index':4,'process':1,'type':'invoke','f':'put','key':3,'value':2}
        {'index':5,'process':0,'type':'ok','f':'get','value':8}
        {'index':6,'pro""".replace('\'', '"'));
    String node = "{'node':'n1','ip':'127.0.0.1','addresses':{'client':'127.0.0.1:70'}}";
    List<Object> printed = run("check", "{'prefix':'p','timeout_ms':20000,'nodes':[" + node + "]}", directory);
    Files.delete(history);
    Files.delete(directory);

    Map<?, ?> answer = (Map<?, ?>) printed.get(0);
    String seen = "70 p/3 [REFUSED 9, OK 8, INFO UNKNOWN]";
    expect(answer.get("verdict"), "'invalid'");
    expect(answer.get("reason"), "'" + seen + "'");
    expect(answer.get("violations"), "[{'class':'seen','reason':'" + seen + "','operations':[]},{'operations':[3],"
        + "'class':'stalled-backlog','reason':'the backlog has not shrunk for 0.1 s, and has 1 left'}]");
    expectText(answer.get("unchecked"), "the backlog was still draining");
  }

  private static void numbersMatchByValue() {
    Object result = Elenchus.fromJson("{\"1\": [2, 3.0]}\n");
    expect(Elenchus.matches(result, Map.of(1, List.of(2, 3))), "true");
    expect(Elenchus.matches(result, Map.of(1, List.of(2, "3"))), "false");
    expect(Elenchus.matches(Long.MAX_VALUE, Long.MAX_VALUE - 1), "false");
  }

  private static String define(String... functions) {
    return List.of(functions).stream()
        .map(f -> "{'f':'" + f + "','value':[1],'type':'ok','result':0}")
        .collect(Collectors.joining(",", "{'op':'define','operations':[", "]}\n"));
  }

  /** Returns each line that the part prints, beginning with its greeting. */
  private static List<Object> run(String part, String input, Path... arguments) throws Exception {
    String java = Path.of(System.getProperty("java.home"), "bin", "java").toString();
    ProcessBuilder builder = new ProcessBuilder(java, "-cp", System.getProperty("java.class.path"), "Parts");
    List.of(arguments).forEach(argument -> builder.command().add(argument.toString()));
    builder.environment().put("ELENCHUS_PART", part);
    Process process = builder.redirectError(ProcessBuilder.Redirect.DISCARD).start();
    try (var requests = process.getOutputStream()) {
      requests.write(input.replace('\'', '"').getBytes(UTF_8));
    }
    String output = new String(process.getInputStream().readAllBytes(), UTF_8);
    return output.lines().filter(line -> !line.isEmpty()).map(Elenchus::fromJson).toList();
  }

  private static void expectError(String f, String... texts) throws Exception {
    List<Object> responses = run("model", define("read", f) + "{'op':'step','states':[0,0],'operations':[0,1]}");
    Map<?, ?> response = (Map<?, ?>) responses.get(2);
    expect(response.get("at"), "1");
    expectText(response.get("error"), texts);
  }

  private static void expect(Object actual, String json) {
    if (!Elenchus.fromJson(json.replace('\'', '"')).equals(actual)) {
      throw new AssertionError("expected " + json + ", but got " + Elenchus.toJson(actual));
    }
  }

  private static void expectText(Object actual, String... texts) {
    if (!List.of(texts).stream().allMatch(String.valueOf(actual)::contains)) {
      throw new AssertionError("expected " + List.of(texts) + " in " + actual);
    }
  }
}
