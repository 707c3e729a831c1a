import java.time.Duration;
import java.util.ArrayList;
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
 * <p>{@link LocalKafka} says how to run it. It exits with 1 if the transaction is torn.
 * The control commits after the restart, not during it.
 */
final class KafkaSkippedMarker {
  private static final String TOPIC = "orders";

  public static void main(String[] arguments) throws Exception {
    LocalKafka.prepare();
    write(List.of(arguments).contains("control"));
    System.exit(read(0).equals(read(1)) ? 0 : 1);
  }

  private static void write(boolean isControl) throws Exception {
    // Broker 1 becomes the coordinator while it is alone.
    LocalKafka.start(1);
    var producer = new KafkaProducer<>(
        LocalKafka.client("transactional.id", "writer"), new StringSerializer(), new StringSerializer());
    producer.initTransactions();
    Process second = LocalKafka.start(2);
    Admin admin = Admin.create(LocalKafka.client("client.id", "admin"));
    LocalKafka.awaitBrokers(admin, 2);
    admin.createTopics(List.of(new NewTopic(TOPIC, Map.of(0, List.of(1), 1, List.of(2))))).all().get();

    sendToBoth(producer, "committed");
    second.destroy();
    second.waitFor();
    LocalKafka.awaitBrokers(admin, 1);
    if (!isControl) {
      producer.commitTransaction();
    }
    LocalKafka.start(2);
    LocalKafka.awaitBrokers(admin, 2);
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
        LocalKafka.client("isolation.level", "read_committed"), new StringDeserializer(), new StringDeserializer());
    consumer.assign(List.of(new TopicPartition(TOPIC, partition)));
    consumer.seekToBeginning(consumer.assignment());
    List<String> messages = new ArrayList<>();
    for (int polls = 0; polls < 30 && !messages.contains("last"); polls++) {
      consumer.poll(Duration.ofSeconds(1)).forEach(next -> messages.add(next.value()));
    }
    System.out.println("partition " + partition + " has " + messages);
    return messages;
  }
}
