import elenchus.FailedException;
import elenchus.Request;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.ThreadLocalRandom;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.KafkaException;

/** The producers of one transactional id, one after the other. */
final class Transactions {
  /** An application works between its steps. Without a pause, all sends would share one request. */
  private static final int WORK_MILLIS_MAX = 30;

  private final Driver driver;
  private final Topics topics;
  private final String id;
  private KafkaProducer<String, String> producer;

  Transactions(Driver driver, Topics topics) {
    this.driver = driver;
    this.topics = topics;
    id = topics.group() + "." + UUID.randomUUID();
  }

  /** Returns the result of each step. */
  List<Object> run(Request request, Reader reader) throws InterruptedException {
    List<?> steps = (List<?>) request.value();
    reader.forget();
    List<Object> results;
    try {
      results = runUpToEnd(steps, reader);
    } catch (KafkaException | ExecutionException | IllegalStateException error) {
      abort(reader);
      // No commit was requested, so nothing may become visible, even if the abort has failed.
      throw new FailedException(KafkaClient.cause(error));
    }
    switch (name(steps.get(steps.size() - 1))) {
      case "abort" -> abort(reader);
      case "fence" -> results.set(results.size() - 1, isCommitRejectedAfterFencing(reader));
      default -> {
        // If the commit throws, the checker infers its outcome from the sends, and applies it to the polls.
        request.partialResult(results);
        commit();
      }
    }
    return results;
  }

  private List<Object> runUpToEnd(List<?> steps, Reader reader) throws ExecutionException, InterruptedException {
    if (producer == null) {
      start();
    }
    producer.beginTransaction();
    List<Object> results = new ArrayList<>();
    for (Object step : steps) {
      switch (name(step)) {
        case "send" -> results.add(producer.send(KafkaClient.toRecord(topics, step)));
        case "poll" -> results.add(reader.poll());
        case "commit-offsets" -> {
          reader.commitIn(producer);
          results.add(null);
        }
        default -> results.add(null);
      }
      Thread.sleep(ThreadLocalRandom.current().nextInt(WORK_MILLIS_MAX));
    }
    for (int index = 0; index < results.size(); index++) {
      if (results.get(index) instanceof Future<?> sent) {
        results.set(index, ((RecordMetadata) sent.get()).offset());
      }
    }
    return results;
  }

  private static String name(Object step) {
    return (String) ((List<?>) step).get(0);
  }

  /** This also ends the open transaction of the previous producer. */
  private void start() {
    producer = driver.producer(id);
    try {
      producer.initTransactions();
    } catch (KafkaException error) {
      close();
      throw error;
    }
  }

  private void commit() {
    try {
      producer.commitTransaction();
    } catch (RuntimeException error) {
      close();
      throw error;
    }
  }

  private void abort(Reader reader) {
    try {
      if (producer != null) {
        producer.abortTransaction();
      }
    } catch (KafkaException | IllegalStateException error) {
      close();
    }
    reader.rewind();
  }

  private boolean isCommitRejectedAfterFencing(Reader reader) {
    KafkaProducer<String, String> zombie = producer;
    try {
      start();
      zombie.commitTransaction();
      return false;
    } catch (KafkaException error) {
      if (producer == null) {
        throw new FailedException(error);
      }
      return true;
    } finally {
      zombie.close(Duration.ZERO);
      reader.rewind();
    }
  }

  void close() {
    if (producer != null) {
      producer.close(Duration.ZERO);
      producer = null;
    }
  }
}
