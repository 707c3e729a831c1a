import elenchus.FailedException;
import elenchus.RefusedException;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.function.Supplier;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;

/** The consumer of the `log` workload, whose messages are in one partition. */
final class Log {
  static final String KEY = "log-0";
  /** An empty partition, whose committed offset nobody reads. */
  static final String BARRIER_KEY = "log-1";

  private static final Duration POLL_TIME = Duration.ofSeconds(2);

  private final TopicPartition partition;
  private final TopicPartition barrier;
  private final KafkaConsumer<String, String> consumer;
  private final boolean keepsLateOffsets;
  private boolean isFetchPending;

  Log(Driver driver, Topics topics) {
    partition = topics.partition(KEY);
    barrier = topics.partition(BARRIER_KEY);
    keepsLateOffsets = driver.settings().keepsLateOffsets;
    consumer = driver.consumer(topics.group(), "none");
  }

  /** Returns the partition, if it exists. A producer would wait for it, or have it created. */
  TopicPartition find() {
    if (reading(() -> consumer.partitionsFor(partition.topic())).isEmpty()) {
      throw new RefusedException("not-found");
    }
    consumer.assign(Set.of(partition));
    return partition;
  }

  List<List<Object>> read(long offset, long limit) {
    if (offset >= reading(() -> consumer.endOffsets(Set.of(find()))).get(partition)) {
      return List.of();
    }
    // If the broker has deleted messages, the checker must see the gap.
    long first = reading(() -> consumer.beginningOffsets(Set.of(partition))).get(partition);
    consumer.seek(partition, Math.max(offset, first));
    var records = reading(() -> consumer.poll(POLL_TIME)).records(partition);
    if (records.isEmpty()) {
      throw new FailedException("the leader has more messages, but did not deliver them");
    }
    return records.stream().limit(limit).map(next -> List.of(next.offset(), Driver.message(next.value()))).toList();
  }

  /** Unlike commitSync, this sends the request only once. A late copy would undo later commits. */
  void commit(long offset) throws Exception {
    fetchOffset();
    Exception[] outcome = {new KafkaException("the commit was not answered")};
    consumer.commitAsync(Map.of(partition, new OffsetAndMetadata(offset)), (offsets, error) -> outcome[0] = error);
    // Without offsets, it only waits for the callback.
    consumer.commitSync(Map.of());
    if (outcome[0] != null) {
      throw outcome[0];
    }
  }

  Long readOffset() {
    if (keepsLateOffsets) {
      return fetchOffset();
    }
    // After a timeout, the driver answers with the reply to the earlier call. The broker is not to blame for that.
    if (isFetchPending) {
      fetchOffset();
    }
    confirmCoordinator();
    return fetchOffset();
  }

  /**
   * A deposed coordinator still answers from its cache, but cannot acknowledge a commit:
   * https://kafka.apache.org/documentation/#impl_offsettracking
   */
  private void confirmCoordinator() {
    find();
    try {
      consumer.commitSync(Map.of(barrier, new OffsetAndMetadata(0)));
    } catch (KafkaException error) {
      throw new FailedException(error);
    }
  }

  private Long fetchOffset() {
    isFetchPending = true;
    OffsetAndMetadata committed = reading(() -> consumer.committed(Set.of(find()))).get(partition);
    isFetchPending = false;
    return committed == null ? null : committed.offset();
  }

  void close() {
    Driver.close(consumer);
  }

  private static <T> T reading(Supplier<T> read) {
    try {
      return read.get();
    } catch (KafkaException error) {
      throw new FailedException(error);
    }
  }
}
