import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.admin.Admin;

/**
 * Two brokers on loopback ports 29190 to 29192, of which the first is the controller.
 *
 * <p>Run a script that uses them with {@code javac -cp 'LIBS/*' -d out *.java; java -cp 'out:LIBS/*' SCRIPT [control]}.
 */
final class LocalKafka {
  private static final String SETTINGS = """
      controller.quorum.voters=1@127.0.0.1:29190
      controller.listener.names=CONTROLLER
      transaction.state.log.num.partitions=1
      transaction.state.log.replication.factor=1
      transaction.state.log.min.isr=1
      """;

  private static Path directory;

  static void prepare() throws Exception {
    System.setProperty("org.slf4j.simpleLogger.defaultLogLevel", "error");
    directory = Files.createTempDirectory("local-kafka-");
    System.out.println("the brokers' data and logs are in " + directory);
    Runtime.getRuntime().addShutdownHook(
        new Thread(() -> ProcessHandle.current().children().forEach(ProcessHandle::destroyForcibly)));

    format(1, "broker,controller", "PLAINTEXT://127.0.0.1:29191,CONTROLLER://127.0.0.1:29190");
    format(2, "broker", "PLAINTEXT://127.0.0.1:29192");
  }

  static void awaitBrokers(Admin admin, int count) throws Exception {
    for (int tries = 0; admin.describeCluster().nodes().get().size() != count; tries++) {
      if (tries == 300) {
        throw new IllegalStateException("the cluster does not have " + count + " brokers");
      }
      Thread.sleep(200);
    }
  }

  static Map<String, Object> client(String name, String value) {
    return new HashMap<>(Map.of("bootstrap.servers", "127.0.0.1:29191", "enable.metrics.push", false, name, value));
  }

  private static void format(int node, String roles, String listeners) throws Exception {
    String own = "node.id=%d%nprocess.roles=%s%nlisteners=%s%nlog.dirs=%s%n";
    Files.writeString(file(node, "properties"), SETTINGS + own.formatted(node, roles, listeners, file(node, "data")));
    run(node, "kafka.tools.StorageTool", "format", "-t", "c2tpcHBlZC1tYXJrZXJzIQ", "-c").waitFor();
  }

  static Process start(int node) throws IOException {
    return run(node, "kafka.Kafka");
  }

  /** The last argument of the class is the node's configuration. */
  private static Process run(int node, String... arguments) throws IOException {
    List<String> command = new ArrayList<>(List.of("java", "-XX:TieredStopAtLevel=1", "-Dlog4j2.level=info"));
    command.addAll(List.of("-cp", System.getProperty("java.class.path")));
    command.addAll(List.of(arguments));
    command.add(file(node, "properties").toString());
    var log = ProcessBuilder.Redirect.appendTo(file(node, "log").toFile());
    return new ProcessBuilder(command).redirectErrorStream(true).redirectOutput(log).start();
  }

  private static Path file(int node, String extension) {
    return directory.resolve(node + "." + extension);
  }
}
