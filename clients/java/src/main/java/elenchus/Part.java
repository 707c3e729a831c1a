package elenchus;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.FutureTask;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.Collectors;

/** Answers the requests for a model or a generator. docs/reference/test-programs.md has the protocol. */
abstract class Part {
  /** Ends the user's function with a message. Its own {@code catch (Exception e)} does not catch this. */
  static final class Stop extends Error {
    private static final long serialVersionUID = 1;

    Stop(String message) {
      super(message);
    }
  }

  private static final String WANTED = System.getenv().getOrDefault("ELENCHUS_PART", "");
  private static final int SECONDS_MAX = 5;
  private static final int TICKS_PER_SECOND = 4;
  private static final int FRAMES_MAX = 30;
  private static final int CAUSES_MAX = 5;

  private final PrintStream output = takeOutput();
  private final Thread worker = Thread.currentThread();
  private final AtomicInteger idleTicks = new AtomicInteger();
  private volatile boolean isBusy;
  /** The position in the request that is being worked on, or -1. */
  private volatile int at;

  static boolean isClientWanted() {
    return WANTED.isEmpty();
  }

  /** Returns whether this process is to serve the part. If Elenchus only asks for the parts, it announces it. */
  static boolean isWanted(Map<String, Object> greeting) {
    if (WANTED.equals("describe")) {
      print(System.out, "\n" + Json.write(greeting));
      Thread caller = Thread.currentThread();
      // A driver's threads would keep the process alive. The delay lets a failed `main` set the exit code.
      startDaemon(() -> {
        caller.join();
        Thread.sleep(1000);
        Runtime.getRuntime().halt(0);
        return null;
      });
    }
    return WANTED.equals(greeting.get("serves"));
  }

  /** Returns standard output, and sends whatever else is printed to the log. */
  static PrintStream takeOutput() {
    PrintStream output = System.out;
    System.setOut(System.err);
    return output;
  }

  static void print(PrintStream output, String line) {
    output.writeBytes((line + "\n").getBytes(UTF_8));
    output.flush();
  }

  /** Returns the error and its causes, with the frames of the user's own code. */
  static String trace(Throwable error) {
    StringBuilder trace = new StringBuilder(error instanceof Stop ? error.getMessage() : error.toString());
    trace.append(frames(error.getStackTrace()));
    Throwable cause = error.getCause();
    for (int count = 0; cause != null && count < CAUSES_MAX; count++) {
      trace.append("\nCaused by: ").append(cause).append(frames(cause.getStackTrace()));
      cause = cause.getCause();
    }
    return trace.toString();
  }

  private static String frames(StackTraceElement[] stack) {
    return Arrays.stream(stack)
        .filter(frame -> !frame.getClassName().startsWith("elenchus.") && !frame.getClassName().contains("$$Lambda"))
        .limit(FRAMES_MAX)
        .map(frame -> "\n  at " + frame)
        .collect(Collectors.joining());
  }

  private static void startDaemon(Callable<?> task) {
    Thread thread = new Thread(new FutureTask<>(task));
    thread.setDaemon(true);
    thread.start();
  }

  static List<?> list(Map<?, ?> fields, String name) {
    return (List<?>) fields.get(name);
  }

  /** Returns the value as it would be read back from JSON, in which an {@code Integer} becomes a {@code Long}. */
  static Object asJson(Object value, String description) {
    try {
      return Json.unmodifiable(Json.read(Json.write(value)));
    } catch (IllegalArgumentException error) {
      throw new Stop(description + " is not JSON: " + error.getMessage() + "; use maps, lists, strings and numbers");
    }
  }

  /** Returns the value of {@code ok}. */
  abstract Object answer(String op, Map<?, ?> request) throws Exception;

  /** Restarts the time limit, for the item at this position of the request. */
  final void begin(int position) {
    at = position;
    idleTicks.set(0);
  }

  /** Serves requests until standard input ends, and then exits. */
  final void run(Map<String, Object> greeting) {
    print(output, "\n" + Json.write(greeting));
    startDaemon(this::watch);
    Runtime.getRuntime().addShutdownHook(new Thread(() -> abort("it has exited")));
    BufferedReader input = new BufferedReader(new InputStreamReader(System.in, UTF_8));
    for (var lines = input.lines().iterator(); lines.hasNext(); ) {
      respond((Map<?, ?>) Json.read(lines.next()));
    }
    Runtime.getRuntime().halt(0);
  }

  private void respond(Map<?, ?> request) {
    begin(-1);
    isBusy = true;
    String response;
    try {
      response = Json.write(Connection.outcome("ok", answer((String) request.get("op"), request)));
    } catch (Throwable error) {
      response = failure(trace(error));
    }
    synchronized (this) {
      isBusy = false;
      print(output, response);
    }
  }

  private String failure(String message) {
    Map<String, Object> response = new HashMap<>();
    response.put("error", message);
    response.put("at", at < 0 ? null : at);
    return Json.write(response);
  }

  /** Counts ticks instead of reading the clock, so that a suspended process or a long GC pause is not a hang. */
  private Void watch() throws InterruptedException {
    while (true) {
      Thread.sleep(1000 / TICKS_PER_SECOND);
      if (isBusy && idleTicks.incrementAndGet() > SECONDS_MAX * TICKS_PER_SECOND) {
        abort("it did not return within " + SECONDS_MAX + " s");
      }
    }
  }

  /** Fails the current request, if any, and ends the process, because Java cannot stop a thread. */
  private synchronized void abort(String message) {
    if (isBusy) {
      print(output, failure(message + frames(worker.getStackTrace())));
      Runtime.getRuntime().halt(1);
    }
  }
}
