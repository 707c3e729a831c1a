package elenchus;

import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;

/** A client, and the thread on which it is opened, used and closed. */
final class Connection {
  static final String NOT_OPEN = "the connection is not open";

  private final Elenchus server;
  private final ExecutorService thread = Executors.newSingleThreadExecutor();
  private Future<?> latest;
  private Client client;

  Connection(Elenchus server) {
    this.server = server;
  }

  static Map<String, Object> outcome(String kind, Object value) {
    Map<String, Object> outcome = new HashMap<>();
    outcome.put(kind, value);
    return outcome;
  }

  void submit(Request request) {
    latest = thread.submit(() -> server.respond(request, attempt(request)));
  }

  void interrupt() {
    latest.cancel(true);
  }

  CompletableFuture<Void> close() {
    CompletableFuture<Void> closed = CompletableFuture.runAsync(this::closeClient, thread);
    thread.shutdown();
    return closed;
  }

  private void closeClient() {
    try {
      if (client != null) {
        client.close();
      }
    } catch (Throwable error) {
      System.err.println("close: " + error);
    }
  }

  private Map<String, Object> attempt(Request request) {
    try {
      Map<String, Object> outcome = outcome("ok", execute(request));
      if (request.answeredBy != null) {
        outcome.put("answered_by", request.answeredBy);
      }
      return outcome;
    } catch (RefusedException refusal) {
      return outcome("refused", refusal.found);
    } catch (FailedException failure) {
      return outcome("fail", failure.getMessage());
    } catch (Throwable error) {
      // These are usually mistakes in the client.
      if (error instanceof NullPointerException || error instanceof ClassCastException || error instanceof Error) {
        error.printStackTrace();
      }
      Map<String, Object> outcome = outcome(client == null ? "fail" : "info", error.toString());
      if (client != null && client.survivesInfo()) {
        outcome.put("survives", true);
      }
      if (request.partialResult != null) {
        outcome.put("partial", request.partialResult);
      }
      return outcome;
    }
  }

  private Object execute(Request request) throws Throwable {
    if ("open".equals(request.op())) {
      client = server.opener.open(node(request, (Long) request.field("process")));
      return null;
    }
    if (client == null) {
      throw new FailedException(NOT_OPEN);
    }
    return server.methods.call(client, request);
  }

  static Node node(Request open, long process) {
    Map<String, String> addresses = new HashMap<>();
    ((Map<?, ?>) open.field("addresses")).forEach((name, address) -> addresses.put((String) name, (String) address));
    return new Node(open.text("node"), open.text("ip"), addresses, process);
  }
}
