package elenchus;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.InputStream;
import java.io.UncheckedIOException;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;

/** A running subcommand of {@code elenchus}. */
final class Subcommand {
  private final String name;
  private final Process process;
  private final CompletableFuture<String> messages;

  Subcommand(String name, List<String> arguments) {
    this.name = name;
    String configured = System.getenv().getOrDefault("ELENCHUS", "");
    String program = configured.isEmpty() ? "elenchus" : configured;
    List<String> command = new ArrayList<>(List.of(program, name));
    command.addAll(arguments);
    try {
      process = new ProcessBuilder(command).start();
    } catch (IOException error) {
      throw new IllegalStateException(
          "cannot run `" + program + "`; put elenchus in PATH, or set ELENCHUS to its path", error);
    }
    // A thread reads the messages as they come, so that their pipe never fills.
    messages = CompletableFuture.supplyAsync(this::readMessages, Subcommand::startDaemon);
  }

  /** Reads standard output up to the delimiter, or to its end. */
  String readUntil(char delimiter) {
    InputStream output = process.getInputStream();
    ByteArrayOutputStream text = new ByteArrayOutputStream();
    try {
      for (int next = output.read(); next >= 0 && next != delimiter; next = output.read()) {
        text.write(next);
      }
    } catch (IOException error) {
      throw new UncheckedIOException(error);
    }
    return text.toString(UTF_8);
  }

  /** Closes standard input, and waits for the exit. If the subcommand has failed, this throws its messages. */
  void finish() {
    try {
      process.getOutputStream().close();
    } catch (IOException error) {
      throw new UncheckedIOException(error);
    }
    // Unlike `waitFor`, this still waits after a timeout of JUnit has interrupted the thread.
    int code = process.onExit().join().exitValue();
    if (code != 0) {
      throw new IllegalStateException("`elenchus " + name + "` exited with code " + code + ":\n" + messages.join());
    }
  }

  private String readMessages() {
    try (InputStream errors = process.getErrorStream()) {
      return new String(errors.readAllBytes(), UTF_8).strip();
    } catch (IOException error) {
      return "cannot read its messages: " + error.getMessage();
    }
  }

  private static void startDaemon(Runnable task) {
    Thread thread = new Thread(task, "elenchus-messages");
    thread.setDaemon(true);
    thread.start();
  }
}
