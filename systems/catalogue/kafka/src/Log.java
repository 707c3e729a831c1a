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

/** The consumer of the `log` workload, which has one partition. */
final class Log {
  static final String KEY = "log-0";

  private static final Duration POLL_TIME = Duration.ofSeconds(2);

  private final TopicPartition partition;
  private final KafkaConsumer<String, String> consumer;
  private final boolean keepsLateOffsets;
  private boolean isFetchPending;

  Log(Driver driver, Topics topics) {
    partition = topics.partition(KEY);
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
    readOffset();
    Exception[] outcome = {new KafkaException("the commit was not answered")};
    consumer.commitAsync(Map.of(partition, new OffsetAndMetadata(offset)), (offsets, error) -> outcome[0] = error);
    // Without offsets, it only waits for the callback.
    consumer.commitSync(Map.of());
    if (outcome[0] != null) {
      throw outcome[0];
    }
  }

  /** After a timeout, the driver answers with the reply to the earlier call. The broker is not to blame for that. */
  Long readOffset() {
    if (isFetchPending && !keepsLateOffsets) {
      fetchOffset();
    }
    return fetchOffset();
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
