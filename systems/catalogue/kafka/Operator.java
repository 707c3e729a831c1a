import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.ListTopicsOptions;
import org.apache.kafka.clients.admin.NewPartitionReassignment;
import org.apache.kafka.common.ElectionType;
import org.apache.kafka.common.TopicPartition;

/**
 * Operator BOOTSTRAP reassign|elect|replace REPLICAS: gives all partitions these replicas. `elect` also elects the
 * first, and `replace` does not cancel pending reassignments.
 */
final class Operator {
  public static void main(String[] arguments) throws ExecutionException, InterruptedException {
    System.setProperty("org.slf4j.simpleLogger.defaultLogLevel", "error");
    System.setProperty("log4j2.level", "error");
    List<Integer> replicas = Arrays.stream(arguments[2].split(",")).map(Integer::valueOf).toList();
    Admin admin = Admin.create(Map.of(
        "bootstrap.servers", arguments[0], "request.timeout.ms", 2000, "socket.connection.setup.timeout.ms", 1000));
    if (!arguments[1].equals("replace")) {
      cancelPending(admin);
    }

    Map<TopicPartition, Optional<NewPartitionReassignment>> moves = new HashMap<>();
    var names = admin.listTopics(new ListTopicsOptions().listInternal(true)).names().get();
    for (var topic : admin.describeTopics(names).allTopicNames().get().values()) {
      for (int partition = 0; partition < topic.partitions().size(); partition++) {
        moves.put(new TopicPartition(topic.name(), partition), Optional.of(new NewPartitionReassignment(replicas)));
      }
    }
    admin.alterPartitionReassignments(moves).all().get();
    System.out.println(moves.size() + " partitions move to " + replicas);

    if (arguments[1].equals("elect")) {
      var errors = admin.electLeaders(ElectionType.PREFERRED, moves.keySet()).partitions().get().values();
      var refusals = errors.stream().flatMap(Optional::stream).map(Throwable::getMessage).distinct().toList();
      long elected = errors.stream().filter(Optional::isEmpty).count();
      System.out.println(elected + " have a new leader " + refusals);
      System.exit(elected > 0 ? 0 : 1);
    }
  }

  /** Avoids the bug of the variant `lost-reassignment`. */
  private static void cancelPending(Admin admin) throws ExecutionException, InterruptedException {
    Map<TopicPartition, Optional<NewPartitionReassignment>> cancellations = new HashMap<>();
    for (var partition : admin.listPartitionReassignments().reassignments().get().keySet()) {
      cancellations.put(partition, Optional.empty());
    }
    try {
      admin.alterPartitionReassignments(cancellations).all().get();
    } catch (ExecutionException error) {
      // A reassignment may have finished meanwhile.
      System.out.println("not all were cancelled: " + error.getCause().getMessage());
    }
  }
}
