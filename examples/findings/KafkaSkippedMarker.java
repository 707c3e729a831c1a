import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Makes Kafka lose half of a committed transaction, with one graceful restart.
 *
 * <p>Usage: {@code java -cp 'LIBS/*' KafkaSkippedMarker.java [control]}. It runs two brokers on loopback ports 29190
 * to 29192, and exits with 1 if the transaction is torn. The control commits after the restart, not during it.
 */
final class KafkaSkippedMarker {
  private static final String TOPIC = "orders";
  private static final String SETTINGS = """
      controller.quorum.voters=1@127.0.0.1:29190
      controller.listener.names=CONTROLLER
      transaction.state.log.num.partitions=1
      transaction.state.log.replication.factor=1
      transaction.state.log.min.isr=1
      """;

  private static Path directory;

  public static void main(String[] arguments) throws Exception {
    System.setProperty("org.slf4j.simpleLogger.defaultLogLevel", "error");
    directory = Files.createTempDirectory("kafka-skipped-marker-");
    System.out.println("the brokers' data and logs are in " + directory);
    Runtime.getRuntime().addShutdownHook(
        new Thread(() -> ProcessHandle.current().children().forEach(ProcessHandle::destroyForcibly)));

    format(1, "broker,controller", "PLAINTEXT://127.0.0.1:29191,CONTROLLER://127.0.0.1:29190");
    format(2, "broker", "PLAINTEXT://127.0.0.1:29192");
    write(List.of(arguments).contains("control"));
    System.exit(read(0).equals(read(1)) ? 0 : 1);
  }

  private static void write(boolean isControl) throws Exception {
    // Broker 1 becomes the coordinator while it is alone.
    start(1);
    var producer = new KafkaProducer<>(
        client("transactional.id", "writer"), new StringSerializer(), new StringSerializer());
    producer.initTransactions();
    Process second = start(2);
    Admin admin = Admin.create(client("client.id", "admin"));
    awaitBrokers(admin, 2);
    admin.createTopics(List.of(new NewTopic(TOPIC, Map.of(0, List.of(1), 1, List.of(2))))).all().get();

    sendToBoth(producer, "committed");
    second.destroy();
    second.waitFor();
    awaitBrokers(admin, 1);
    if (!isControl) {
      producer.commitTransaction();
    }
    start(2);
    awaitBrokers(admin, 2);
    if (isControl) {
      producer.commitTransaction();
    }

    // Partition 1 never got the commit marker, so this abort applies to both transactions there.
    sendToBoth(producer, "aborted");
    producer.abortTransaction();
    sendToBoth(producer, "last");
    producer.commitTransaction();
  }

  private static void sendToBoth(KafkaProducer<String, String> producer, String message) throws Exception {
    producer.beginTransaction();
    producer.send(new ProducerRecord<>(TOPIC, 0, null, message)).get();
    producer.send(new ProducerRecord<>(TOPIC, 1, null, message)).get();
  }

  private static List<String> read(int partition) {
    var consumer = new KafkaConsumer<>(
        client("isolation.level", "read_committed"), new StringDeserializer(), new StringDeserializer());
    consumer.assign(List.of(new TopicPartition(TOPIC, partition)));
    consumer.seekToBeginning(consumer.assignment());
    List<String> messages = new ArrayList<>();
    for (int polls = 0; polls < 30 && !messages.contains("last"); polls++) {
      consumer.poll(Duration.ofSeconds(1)).forEach(next -> messages.add(next.value()));
    }
    System.out.println("partition " + partition + " has " + messages);
    return messages;
  }

  private static void awaitBrokers(Admin admin, int count) throws Exception {
    for (int tries = 0; admin.describeCluster().nodes().get().size() != count; tries++) {
      if (tries == 300) {
        throw new IllegalStateException("the cluster does not have " + count + " brokers");
      }
      Thread.sleep(200);
    }
  }

  private static Map<String, Object> client(String name, String value) {
    return new HashMap<>(Map.of("bootstrap.servers", "127.0.0.1:29191", "enable.metrics.push", false, name, value));
  }

  private static void format(int node, String roles, String listeners) throws Exception {
    String own = "node.id=%d%nprocess.roles=%s%nlisteners=%s%nlog.dirs=%s%n";
    Files.writeString(file(node, "properties"), SETTINGS + own.formatted(node, roles, listeners, file(node, "data")));
    run(node, "kafka.tools.StorageTool", "format", "-t", "c2tpcHBlZC1tYXJrZXJzIQ", "-c").waitFor();
  }

  private static Process start(int node) throws IOException {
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
