import java.io.IOException;
import java.io.StringReader;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.Map;
import java.util.Properties;
import java.util.stream.Stream;
import org.apache.kafka.clients.consumer.ConsumerConfig;
import org.apache.kafka.clients.producer.ProducerConfig;

/** The client's arguments, and the user's properties for TLS and SASL. */
final class Settings {
  static final String FILE_VARIABLE = "KAFKA_CLIENT_PROPERTIES";

  /** An application's file may have these, which would fence its own producers and consumers. */
  private static final String[] IDENTITIES = {"group.id", "group.instance.id", "transactional.id", "client.id"};

  final Map<String, String> topic = new HashMap<>();
  int brokers = 1;
  int replicas;
  boolean keepsLateOffsets;

  private final Properties file = new Properties();
  private final Map<String, String> driver = new HashMap<>();

  Settings(String[] arguments) throws IOException {
    String path = System.getenv(FILE_VARIABLE);
    if (path != null) {
      String text = new String(Files.readAllBytes(Path.of(path)), StandardCharsets.UTF_8);
      file.load(new StringReader(text.replace("\uFEFF", "")));
      Stream.of(IDENTITIES).forEach(file::remove);
    }
    Stream.of(arguments).forEach(this::add);
  }

  private void add(String argument) {
    String name = argument.split("=")[0];
    String value = argument.substring(argument.indexOf('=') + 1);
    boolean isOfDriver = ProducerConfig.configNames().contains(name) || ConsumerConfig.configNames().contains(name);
    if (name.equals("--brokers")) {
      brokers = value.split(",").length;
    } else if (name.equals("--replicas")) {
      replicas = Integer.parseInt(value);
    } else if (name.equals("--late-offsets")) {
      keepsLateOffsets = true;
    } else if (name.startsWith("topic.")) {
      topic.put(name.substring("topic.".length()), value);
    } else if (isOfDriver && Stream.of(IDENTITIES).noneMatch(name::equals)) {
      driver.put(name, value);
    } else {
      throw new IllegalArgumentException("unsupported setting " + name + "; for TLS and SASL, set " + FILE_VARIABLE);
    }
  }

  /** The user's file may change timeouts, but only an argument may weaken what is tested. */
  Properties merge(Map<String, ?> timeouts, Map<String, ?> tested) {
    Properties merged = new Properties();
    Stream.of(timeouts, file, tested, driver).forEach(merged::putAll);
    return merged;
  }

  boolean isIdempotent() {
    return driver.getOrDefault("acks", "all").matches("all|-1") && !"false".equals(driver.get("enable.idempotence"));
  }
}
