import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.common.TopicPartition;

/** A consumer, with what its last poll returned. */
final class Reader {
  enum Mode { ASSIGNED, SUBSCRIBED, REWOUND }

  private static final Duration POLL_TIME = Duration.ofMillis(20);
  /** A rebalance takes several round trips, which advance only while every member is in a poll. */
  private static final Duration JOIN_TIME = Duration.ofSeconds(1);

  final Mode mode;
  private final Topics topics;
  private final KafkaConsumer<String, String> consumer;
  private final Map<TopicPartition, Long> firstOffsets = new HashMap<>();
  private final Map<TopicPartition, OffsetAndMetadata> nextOffsets = new HashMap<>();

  Reader(Driver driver, Topics topics, Mode mode) {
    this.mode = mode;
    this.topics = topics;
    // A reset after a truncation would look like a poll that skips or goes back.
    consumer = mode == Mode.SUBSCRIBED ? driver.consumer(topics.group(), "earliest") : driver.consumer(null, "none");
  }

  void start(List<TopicPartition> partitions) {
    if (mode == Mode.SUBSCRIBED) {
      consumer.subscribe(partitions.stream().map(TopicPartition::topic).distinct().toList(), new OnlyInPolls());
      return;
    }
    List<TopicPartition> added = new ArrayList<>(partitions);
    added.removeAll(consumer.assignment());
    consumer.assign(partitions);
    if (mode == Mode.REWOUND) {
      consumer.seekToBeginning(partitions);
    } else if (!added.isEmpty()) {
      consumer.seekToEnd(added);
    }
  }

  Map<String, List<List<Object>>> poll() {
    forget();
    Map<String, List<List<Object>>> polled = new TreeMap<>();
    for (var next : consumer.poll(consumer.assignment().isEmpty() ? JOIN_TIME : POLL_TIME)) {
      var partition = new TopicPartition(next.topic(), next.partition());
      firstOffsets.putIfAbsent(partition, next.offset());
      nextOffsets.put(partition, new OffsetAndMetadata(next.offset() + 1));
      List<Object> pair = List.of(next.offset(), Driver.message(next.value()));
      polled.computeIfAbsent(topics.key(partition), key -> new ArrayList<>()).add(pair);
    }
    if (mode == Mode.REWOUND && polled.isEmpty()) {
      // A poll is empty without a leader too, which must not count as a loss. This call fails then.
      consumer.endOffsets(consumer.assignment());
    }
    return polled;
  }

  void commit() {
    if (mode == Mode.SUBSCRIBED && !nextOffsets.isEmpty()) {
      consumer.commitAsync(Map.copyOf(nextOffsets), null);
    }
  }

  void commitIn(KafkaProducer<?, ?> transaction) {
    if (!nextOffsets.isEmpty()) {
      transaction.sendOffsetsToTransaction(Map.copyOf(nextOffsets), consumer.groupMetadata());
    }
  }

  /** An abort does not do this (KAFKA-17582). */
  void rewind() {
    firstOffsets.keySet().retainAll(consumer.assignment());
    firstOffsets.forEach(consumer::seek);
  }

  void forget() {
    firstOffsets.clear();
    nextOffsets.clear();
  }

  void close() {
    Driver.close(consumer);
  }

  /** With a listener, a rebalance waits for the next poll, and so for the end of a transaction. */
  private static final class OnlyInPolls implements ConsumerRebalanceListener {
    @Override
    public void onPartitionsRevoked(Collection<TopicPartition> partitions) {}

    @Override
    public void onPartitionsAssigned(Collection<TopicPartition> partitions) {}
  }
}
