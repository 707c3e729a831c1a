import static java.nio.charset.StandardCharsets.UTF_8;

import elenchus.Elenchus;
import elenchus.Elenchus.Operation;
import elenchus.Elenchus.Trial;
import elenchus.Node;
import java.io.IOException;
import java.net.URI;
import java.time.Duration;
import java.util.Collections;
import java.util.List;

/** The check of jobs.py in Java. */
final class JobCheck {
  public static void main(String[] arguments) {
    Elenchus.serveCheck(arguments, JobCheck::check);
  }

  private static List<?> get(Node node, String path) throws IOException {
    try (var body = URI.create("http://" + node.address() + path).toURL().openStream()) {
      return (List<?>) Elenchus.fromJson(new String(body.readAllBytes(), UTF_8));
    }
  }

  private static void check(Trial trial) throws Exception {
    Node node = trial.node("n1");
    List<?> left = trial.drain(() -> get(node, "/pending"), Duration.ofSeconds(2));
    List<?> effects = get(node, "/effects");
    for (Operation job : trial.operations("submit")) {
      int runs = Collections.frequency(effects, job.value());
      if (runs > 1) {
        trial.report("duplicate-effect", "job " + job.value() + " ran " + runs + " times", job);
      } else if (runs == 0 && job.ok() && !left.contains(job.value())) {
        trial.report("lost-job", "job " + job.value() + " never ran", job);
      }
    }
  }
}
