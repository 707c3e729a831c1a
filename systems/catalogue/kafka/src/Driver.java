import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.Properties;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Makes the driver's clients, which find the cluster through one broker. */
record Driver(Settings settings, String bootstrap) {
  private static final int REQUEST_MILLIS = 500;
  private static final int ADMIN_REQUEST_MILLIS = 10_000;
  private static final int CALL_MILLIS = 3000;
  private static final int SESSION_MILLIS = 6000;

  /** A name that only this trial uses: a key of the workload, as Kafka allows it. */
  static String name(String key) {
    return "elenchus." + key.replaceFirst("^elenchus/", "").replace('/', '.').replaceAll("[^A-Za-z0-9.]", "-");
  }

  /** The number in a message, or its text if it is damaged. */
  static Object message(String text) {
    return text != null && text.matches("-?[0-9]{1,18}") ? Long.valueOf(text) : String.valueOf(text);
  }

  Admin admin() {
    Properties properties = properties(Map.of("request.timeout.ms", ADMIN_REQUEST_MILLIS), Map.of());
    properties.putIfAbsent("default.api.timeout.ms", callMillis(properties, 2 * ADMIN_REQUEST_MILLIS));
    return Admin.create(properties);
  }

  /** Only an idempotent producer may retry. {@code transactionalId} may be null. */
  KafkaProducer<String, String> producer(String transactionalId) {
    Map<String, Object> tested = new HashMap<>();
    tested.put("acks", "all");
    tested.put("enable.idempotence", settings.isIdempotent());
    tested.put("retries", settings.isIdempotent() ? Integer.MAX_VALUE : 0);
    if (transactionalId != null) {
      tested.put("transactional.id", transactionalId);
      tested.put("transaction.timeout.ms", SESSION_MILLIS);
    }
    var timeouts = Map.of("request.timeout.ms", REQUEST_MILLIS, "linger.ms", 0);
    Properties properties = properties(timeouts, tested);
    properties.putIfAbsent("delivery.timeout.ms", callMillis(properties, CALL_MILLIS));
    properties.putIfAbsent("max.block.ms", callMillis(properties, CALL_MILLIS));
    // The driver's default can duplicate a message (the variant `rebootstrap`). The broker is not to blame for that.
    if (transactionalId == null) {
      properties.putIfAbsent("metadata.recovery.strategy", "none");
    }
    return new KafkaProducer<>(properties, new StringSerializer(), new StringSerializer());
  }

  /** {@code group} may be null. */
  KafkaConsumer<String, String> consumer(String group, String reset) {
    Map<String, Object> tested = new HashMap<>(Map.of(
        "isolation.level", "read_committed",
        "enable.auto.commit", false,
        "allow.auto.create.topics", false,
        "auto.offset.reset", reset));
    if (group != null) {
      tested.put("group.id", group);
    }
    var timeouts = Map.of(
        "request.timeout.ms", 2 * REQUEST_MILLIS,
        "fetch.max.wait.ms", 100,
        "max.poll.interval.ms", SESSION_MILLIS);
    Properties properties = properties(timeouts, tested);
    properties.putIfAbsent("default.api.timeout.ms", callMillis(properties, CALL_MILLIS));
    // With the protocol of KIP-848, the broker sets these.
    if (!"consumer".equalsIgnoreCase(properties.getProperty("group.protocol"))) {
      properties.putIfAbsent("session.timeout.ms", SESSION_MILLIS);
      properties.putIfAbsent("heartbeat.interval.ms", 300);
    }
    return new KafkaConsumer<>(properties, new StringDeserializer(), new StringDeserializer());
  }

  /** Gives a consumer a moment to leave its group. The successor of this method came only with 4.1. */
  @SuppressWarnings("deprecation")
  static void close(KafkaConsumer<?, ?> consumer) {
    consumer.close(Duration.ofMillis(REQUEST_MILLIS));
  }

  /** The time for a whole call, which must outlast a request whatever timeout the user has given that. */
  private static int callMillis(Properties properties, int least) {
    long request = Long.parseLong(properties.get("request.timeout.ms").toString().strip());
    return (int) Math.min(Math.max(least, 2 * request), Integer.MAX_VALUE);
  }

  private Properties properties(Map<String, ?> timeouts, Map<String, ?> tested) {
    Properties properties = settings.merge(timeouts, tested);
    properties.put("bootstrap.servers", bootstrap);
    properties.put("enable.metrics.push", false);
    properties.put("metric.reporters", "");
    properties.putIfAbsent("retry.backoff.ms", 20);
    properties.putIfAbsent("retry.backoff.max.ms", 200);
    properties.putIfAbsent("socket.connection.setup.timeout.ms", 1000);
    return properties;
  }
}
