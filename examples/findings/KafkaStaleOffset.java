import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.UUID;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.TimeoutException;
import org.apache.kafka.common.serialization.StringDeserializer;

/**
 * Makes {@code KafkaConsumer.committed} miss the consumer's own commit, on a healthy broker.
 *
 * <p>Usage: {@code java -cp 'LIBS/*' KafkaStaleOffset.java HOST:PORT [control] [consumer]}. It creates a topic and a
 * group, deletes them, and exits with 1 if the offset is stale. The control has no timeout, and "consumer" selects
 * that group protocol.
 */
final class KafkaStaleOffset {
  public static void main(String[] arguments) throws Exception {
    System.setProperty("org.slf4j.simpleLogger.defaultLogLevel", "error");
    List<String> words = List.of(arguments);
    String name = "stale-offset-" + UUID.randomUUID();
    Map<String, Object> settings = Map.of(
        "bootstrap.servers", words.get(0),
        "group.id", name,
        "group.protocol", words.contains("consumer") ? "consumer" : "classic",
        "enable.auto.commit", false,
        "enable.metrics.push", false);

    long offset;
    try (Admin admin = Admin.create(settings);
        var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
      admin.createTopics(List.of(new NewTopic(name, 1, (short) 1))).all().get();
      offset = commitAndRead(consumer, new TopicPartition(name, 0), words.contains("control"));
      admin.deleteConsumerGroups(List.of(name)).all().get();
      admin.deleteTopics(List.of(name)).all().get();
    }
    System.out.println("after commitSync(2), committed() returned " + offset);
    System.exit(offset == 2 ? 0 : 1);
  }

  private static long commitAndRead(KafkaConsumer<?, ?> consumer, TopicPartition partition, boolean isControl) {
    consumer.commitSync(Map.of(partition, new OffsetAndMetadata(1)));
    try {
      consumer.committed(Set.of(partition), isControl ? Duration.ofSeconds(30) : Duration.ZERO);
    } catch (TimeoutException expected) {
      System.out.println("the first committed() timed out");
    }
    consumer.commitSync(Map.of(partition, new OffsetAndMetadata(2)));
    return consumer.committed(Set.of(partition)).get(partition).offset();
  }
}
