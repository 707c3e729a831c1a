import java.time.Duration;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.GroupIdNotFoundException;
import org.apache.kafka.common.errors.GroupNotEmptyException;
import org.apache.kafka.common.errors.TopicExistsException;

/** The topics of one workload, whose names begin with that of its consumer group. */
record Topics(String group) {
  private static final int TRIES = 100;
  private static final int PAUSE_MILLIS = 250;
  private static final Duration START_MAX = Duration.ofSeconds(20);

  static Topics of(String key) {
    return new Topics(Driver.name(key));
  }

  /** Takes a key such as {@code a-0}. */
  TopicPartition partition(Object key) {
    String[] parts = key.toString().split("-");
    return new TopicPartition(group + "." + parts[0], Integer.parseInt(parts[1]));
  }

  List<TopicPartition> partitions(Object keys) {
    return ((List<?>) keys).stream().map(this::partition).toList();
  }

  String key(TopicPartition partition) {
    return partition.toString().substring(group.length() + 1);
  }

  /** Creates the topics, and waits for their leaders and the group's coordinator. */
  void create(Driver driver, Collection<TopicPartition> partitions) throws ExecutionException, InterruptedException {
    Map<String, Integer> sizes = new HashMap<>();
    partitions.forEach(partition -> sizes.merge(partition.topic(), 1, Integer::sum));
    try (Admin admin = driver.admin()) {
      int replicas = replicas(admin, driver.settings());
      Map<String, String> config = new HashMap<>(Map.of(
          "cleanup.policy", "delete",
          "retention.ms", "-1",
          "retention.bytes", "-1",
          "min.insync.replicas", replicas > 1 ? "2" : "1"));
      config.putAll(driver.settings().topic);
      for (var size : sizes.entrySet()) {
        createUnlessExists(admin, new NewTopic(size.getKey(), size.getValue(), (short) replicas).configs(config));
      }
    }
    try (var consumer = driver.consumer(group, "none")) {
      consumer.endOffsets(partitions, START_MAX);
      consumer.committed(Set.copyOf(partitions), START_MAX);
    }
  }

  /** Each listed broker gets a replica. A single address may stand for a whole cluster. */
  private static int replicas(Admin admin, Settings settings) throws ExecutionException, InterruptedException {
    int known = admin.describeCluster().nodes().get().size();
    for (int tries = 0; known < settings.brokers && tries < TRIES; tries++) {
      Thread.sleep(PAUSE_MILLIS);
      known = admin.describeCluster().nodes().get().size();
    }
    return settings.replicas > 0 ? settings.replicas : Math.max(settings.brokers, Math.min(known, 3));
  }

  private static void createUnlessExists(Admin admin, NewTopic topic) throws ExecutionException, InterruptedException {
    try {
      admin.createTopics(List.of(topic)).all().get();
    } catch (ExecutionException error) {
      if (!(error.getCause() instanceof TopicExistsException)) {
        throw error;
      }
    }
  }

  /** Deletes the topics and groups of all keys with this prefix, which is unique to a trial. */
  static void delete(Driver driver, String prefix) throws ExecutionException, InterruptedException {
    try (Admin admin = driver.admin()) {
      Set<String> all = admin.listTopics().names().get();
      List<String> own = all.stream().filter(name -> name.startsWith(Driver.name(prefix))).toList();
      admin.deleteTopics(own).all().get();
      for (String topic : own) {
        deleteGroup(admin, topic.substring(0, topic.lastIndexOf('.')));
      }
    }
  }

  /** Consumers that no longer poll leave their group after a few seconds. */
  private static void deleteGroup(Admin admin, String group) throws ExecutionException, InterruptedException {
    for (int tries = 0; ; tries++) {
      try {
        admin.deleteConsumerGroups(List.of(group)).all().get();
        return;
      } catch (ExecutionException error) {
        if (error.getCause() instanceof GroupIdNotFoundException) {
          return;
        }
        if (!(error.getCause() instanceof GroupNotEmptyException) || tries == TRIES) {
          throw error;
        }
        Thread.sleep(PAUSE_MILLIS);
      }
    }
  }
}
