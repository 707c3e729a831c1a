import elenchus.Client;
import elenchus.Elenchus;
import elenchus.Request;
import java.io.IOException;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.RetriableException;

/** A Kafka client for the workloads `topics` and `log`, on the official driver. */
final class KafkaClient implements Client {
  private final Driver driver;
  private final Map<String, Log> logs = new HashMap<>();
  private KafkaProducer<String, String> producer;
  private Transactions transactions;
  private Reader reader;

  private KafkaClient(Driver driver) {
    this.driver = driver;
    producer = driver.producer(null);
  }

  public static void main(String[] arguments) {
    boolean isSelfTest = List.of(arguments).contains("--version");
    try {
      Settings settings = new Settings(isSelfTest ? new String[0] : arguments);
      if (isSelfTest) {
        System.out.println(KafkaProducer.class.getProtectionDomain().getCodeSource().getLocation().getPath());
        return;
      }
      Elenchus.serve(KafkaClient.class, node -> new KafkaClient(new Driver(settings, node.address())));
    } catch (IOException error) {
      System.err.println("cannot read the file in " + Settings.FILE_VARIABLE + ": " + error);
    } catch (IllegalArgumentException error) {
      System.err.println(error.getMessage());
    }
    System.exit(2);
  }

  /** The driver matches replies to requests, and some of its bugs need a producer that outlives a timeout. */
  @Override
  public boolean survivesInfo() {
    return true;
  }

  @Override
  public void close() {
    producer.close(Duration.ZERO);
    if (transactions != null) {
      transactions.close();
    }
    closeReader();
    logs.values().forEach(Log::close);
  }

  public void createTopics(Request request) throws Exception {
    Topics topics = Topics.of(request.key());
    topics.create(driver, topics.partitions(request.value()));
  }

  public void cleanUp(Request request) throws Exception {
    Topics.delete(driver, request.key());
  }

  public void assign(Request request) {
    start(request, Reader.Mode.ASSIGNED);
  }

  public void subscribe(Request request) {
    start(request, Reader.Mode.SUBSCRIBED);
  }

  public void seek(Request request) {
    start(request, Reader.Mode.REWOUND);
  }

  public Object send(Request request) throws Exception {
    return List.of(produce(toRecord(Topics.of(request.key()), ((List<?>) request.value()).get(0))));
  }

  public Object poll(Request request) {
    try {
      Object polled = reader.poll();
      reader.commit();
      return List.of(polled);
    } catch (RuntimeException error) {
      closeReader();
      throw error;
    }
  }

  public Object transact(Request request) throws InterruptedException {
    Topics topics = Topics.of(request.key());
    if (transactions == null) {
      transactions = new Transactions(driver, topics);
    }
    if (reader == null) {
      reader = new Reader(driver, topics, Reader.Mode.ASSIGNED);
    }
    return transactions.run(request, reader);
  }

  public void createLog(Request request) throws Exception {
    Topics topics = Topics.of(request.key());
    topics.create(driver, topics.partitions(List.of(Log.KEY, Log.BARRIER_KEY)));
  }

  public long appendMessage(Request request) throws Exception {
    return produce(toRecord(log(request).find(), request.value()));
  }

  public Object readLog(Request request) {
    Map<?, ?> range = (Map<?, ?>) request.value();
    return log(request).read((Long) range.get("offset"), (Long) range.get("limit"));
  }

  public void commitOffset(Request request) throws Exception {
    log(request).commit((Long) request.value());
  }

  public Long readOffset(Request request) {
    return log(request).readOffset();
  }

  static ProducerRecord<String, String> toRecord(Topics topics, Object step) {
    List<?> parts = (List<?>) step;
    return toRecord(topics.partition(parts.get(1)), parts.get(2));
  }

  private static ProducerRecord<String, String> toRecord(TopicPartition partition, Object message) {
    return new ProducerRecord<>(partition.topic(), partition.partition(), null, message.toString());
  }

  /** The driver wraps the broker's error, whose package only lengthens a report. */
  static String cause(Throwable error) {
    Throwable inner = error.getCause();
    return inner != null ? cause(inner) : error.getClass().getSimpleName() + ": " + error.getMessage();
  }

  /** No error is definite, not even NOT_LEADER_OR_FOLLOWER (KAFKA-13574). */
  private long produce(ProducerRecord<String, String> next) throws Exception {
    try {
      return producer.send(next).get().offset();
    } catch (ExecutionException | RuntimeException error) {
      if (error.getCause() instanceof RetriableException retriable) {
        throw retriable;
      }
      producer.close(Duration.ZERO);
      producer = driver.producer(null);
      throw error;
    }
  }

  /** Only one `assign` after another keeps the consumer, and with it the positions. */
  private void start(Request request, Reader.Mode mode) {
    Topics topics = Topics.of(request.key());
    if (reader == null || mode != Reader.Mode.ASSIGNED || reader.mode != mode) {
      closeReader();
      reader = new Reader(driver, topics, mode);
    }
    reader.start(topics.partitions(request.value()));
  }

  private void closeReader() {
    Reader closing = reader;
    reader = null;
    if (closing != null) {
      closing.close();
    }
  }

  private Log log(Request request) {
    return logs.computeIfAbsent(request.key(), key -> new Log(driver, Topics.of(key)));
  }
}
