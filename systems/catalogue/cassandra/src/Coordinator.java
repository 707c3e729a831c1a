import com.datastax.driver.core.AtomicMonotonicTimestampGenerator;
import com.datastax.driver.core.Cluster;
import com.datastax.driver.core.ProtocolVersion;
import com.datastax.driver.core.QueryOptions;
import com.datastax.driver.core.Session;
import com.datastax.driver.core.SimpleStatement;
import com.datastax.driver.core.SocketOptions;
import com.datastax.driver.core.TimestampGenerator;
import com.datastax.driver.core.policies.ConstantReconnectionPolicy;
import com.datastax.driver.core.policies.FallthroughRetryPolicy;
import com.datastax.driver.core.policies.RoundRobinPolicy;
import com.datastax.driver.core.policies.WhiteListPolicy;
import java.net.InetSocketAddress;
import java.util.List;

/** The session with one node, which its clients share, as the driver's manual advises. It never retries. */
final class Coordinator {
  private static final TimestampGenerator CLOCK = new AtomicMonotonicTimestampGenerator();
  private static final int REQUEST_MILLIS = 3000;
  private static final int SCHEMA_MILLIS = 30_000;
  private static final int RING_MILLIS = 10_000;
  private static final int PAUSE_MILLIS = 250;

  private static volatile boolean hasTable;

  private final Options options;
  private final List<InetSocketAddress> node;
  private Session session;

  Coordinator(Options options, InetSocketAddress address) {
    this.options = options;
    node = List.of(address);
  }

  synchronized Session session() throws InterruptedException {
    if (session == null) {
      Cluster cluster = builder().build();
      try {
        session = cluster.connect();
      } catch (RuntimeException error) {
        cluster.closeAsync();
        throw error;
      }
    }
    if (!hasTable) {
      createTable();
      hasTable = true;
    }
    return session;
  }

  private Cluster.Builder builder() {
    long skew = hasTable ? 0 : options.skewMicros();
    Cluster.Builder builder = Cluster.builder()
        .addContactPointsWithPorts(node)
        .withLoadBalancingPolicy(new WhiteListPolicy(new RoundRobinPolicy(), node))
        .withRetryPolicy(FallthroughRetryPolicy.INSTANCE)
        .withReconnectionPolicy(new ConstantReconnectionPolicy(PAUSE_MILLIS))
        .withTimestampGenerator(() -> CLOCK.next() + skew)
        .withProtocolVersion(ProtocolVersion.V4)
        .withQueryOptions(new QueryOptions().setMetadataEnabled(false))
        .withSocketOptions(new SocketOptions().setReadTimeoutMillis(REQUEST_MILLIS))
        .withoutMetrics();
    if (options.given().containsKey("--user")) {
      String password = System.getenv(options.given().getOrDefault("--password-env", ""));
      builder.withCredentials(options.given().get("--user"), password == null ? "" : password);
    }
    return builder;
  }

  /** Elenchus opens its first client alone. Nodes that do not know the whole ring yet would form smaller quorums. */
  private void createTable() throws InterruptedException {
    for (int waited = 0; ringSize() < options.nodes(); waited += PAUSE_MILLIS) {
      if (waited >= RING_MILLIS) {
        throw new IllegalStateException(
            "the ring has only " + ringSize() + " of the " + options.nodes() + " nodes: list each node once");
      }
      Thread.sleep(PAUSE_MILLIS);
    }
    String replication = "{'class': 'NetworkTopologyStrategy', 'replication_factor': " + Math.min(ringSize(), 3) + "}";
    for (String change : List.of(
        "CREATE KEYSPACE IF NOT EXISTS " + options.keyspace() + " WITH replication = " + replication,
        "CREATE TABLE IF NOT EXISTS " + options.table() + " (name text PRIMARY KEY, value text, never int)")) {
      session.execute(new SimpleStatement(change).setReadTimeoutMillis(SCHEMA_MILLIS));
    }
  }

  private long ringSize() {
    return 1 + session.execute("SELECT tokens FROM system.peers").all().stream().filter(row -> !row.isNull(0)).count();
  }
}
