import java.util.List;
import java.util.Map;
import java.util.Optional;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewPartitionReassignment;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.common.Node;
import org.apache.kafka.common.TopicPartition;

/**
 * Makes Kafka delete a replica that the last acknowledged reassignment keeps.
 *
 * <p>{@link LocalKafka} says how to run it. It exits with 1 if the replica is gone. The control cancels the pending
 * reassignment before it replaces it.
 */
final class KafkaLostReassignment {
  private static final String TOPIC = "orders";

  public static void main(String[] arguments) throws Exception {
    LocalKafka.prepare();
    LocalKafka.start(1);
    Process second = LocalKafka.start(2);
    Admin admin = Admin.create(LocalKafka.client("client.id", "admin"));
    LocalKafka.awaitBrokers(admin, 2);
    admin.createTopics(List.of(new NewTopic(TOPIC, Map.of(0, List.of(1))))).all().get();

    // The move stays pending while its target is down.
    second.destroy();
    second.waitFor();
    reassign(admin, List.of(2));
    if (List.of(arguments).contains("control")) {
      reassign(admin, null);
    }
    List<Integer> wanted = List.of(1, 2);
    reassign(admin, wanted);

    LocalKafka.start(2);
    LocalKafka.awaitBrokers(admin, 2);
    Thread.sleep(15_000);
    var partition = admin.describeTopics(List.of(TOPIC)).allTopicNames().get().get(TOPIC).partitions().get(0);
    List<Integer> replicas = partition.replicas().stream().map(Node::id).toList();
    var pending = admin.listPartitionReassignments().reassignments().get();
    System.out.println("requested " + wanted + ", got " + replicas + "; pending: " + pending);
    System.exit(replicas.equals(wanted) ? 0 : 1);
  }

  /** Null cancels the pending reassignment. */
  private static void reassign(Admin admin, List<Integer> replicas) throws Exception {
    var target = Optional.ofNullable(replicas).map(NewPartitionReassignment::new);
    admin.alterPartitionReassignments(Map.of(new TopicPartition(TOPIC, 0), target)).all().get();
  }
}
