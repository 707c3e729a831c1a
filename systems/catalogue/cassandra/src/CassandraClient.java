import com.datastax.driver.core.Cluster;
import com.datastax.driver.core.ConsistencyLevel;
import com.datastax.driver.core.Row;
import com.datastax.driver.core.Session;
import com.datastax.driver.core.SimpleStatement;
import com.datastax.driver.core.exceptions.DriverException;
import com.datastax.driver.core.exceptions.NoHostAvailableException;
import elenchus.Client;
import elenchus.Elenchus;
import elenchus.FailedException;
import elenchus.RefusedException;
import java.net.InetSocketAddress;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;

/** Registers in Cassandra: lightweight transactions at the level SERIAL, and plain statements at any other. */
record CassandraClient(Options options, Session session) implements Client {
  /** The driver fails at once while a node is down. Its clients would use up the trial's rate. */
  private static final int DOWN_MILLIS = 500;

  public static void main(String[] arguments) {
    if (List.of(arguments).contains("--version")) {
      System.out.println("driver " + Cluster.getDriverVersion());
      return;
    }
    Map<InetSocketAddress, Coordinator> coordinators = new ConcurrentHashMap<>();
    try {
      Options options = Options.parse(arguments);
      Elenchus.serve(CassandraClient.class, node -> {
        var address = new InetSocketAddress(node.ip(), node.port());
        Coordinator coordinator = coordinators.computeIfAbsent(address, own -> new Coordinator(options, own));
        return new CassandraClient(options, coordinator.session());
      });
    } catch (IllegalArgumentException error) {
      System.err.println(error.getMessage());
      System.exit(2);
    }
  }

  @Override
  public String get(String key) throws InterruptedException {
    try {
      Row row = execute(options.level(), "SELECT value FROM %s WHERE name = ?", key);
      return row == null ? null : row.getString(0);
    } catch (DriverException error) {
      throw new FailedException(error);
    }
  }

  @Override
  public void put(String key, String value) throws InterruptedException {
    if (!options.level().isSerial()) {
      execute(options.level(), "UPDATE %s SET value = ? WHERE name = ?", value, key);
      return;
    }
    // The condition always holds, and sends the write through Paxos.
    execute(ConsistencyLevel.QUORUM, "UPDATE %s SET value = ? WHERE name = ? IF never = null", value, key);
  }

  @Override
  public boolean cas(String key, String expected, String value) throws InterruptedException {
    if (!options.level().isSerial()) {
      throw new FailedException("lightweight transactions must not be mixed with plain writes");
    }
    String statement = "UPDATE %s SET value = ? WHERE name = ? IF value = ?";
    Row result = execute(ConsistencyLevel.QUORUM, statement, value, key, expected);
    if (!result.getBool("[applied]")) {
      throw new RefusedException(result.getColumnDefinitions().contains("value") ? result.getString("value") : null);
    }
    return true;
  }

  @Override
  public void delete(String key) throws InterruptedException {
    put(key, null);
  }

  private Row execute(ConsistencyLevel level, String text, Object... values) throws InterruptedException {
    var statement = new SimpleStatement(text.formatted(options.table()), values).setConsistencyLevel(level);
    try {
      return session.execute(statement).one();
    } catch (NoHostAvailableException error) {
      Thread.sleep(DOWN_MILLIS);
      // Without an error for the node, it was not even tried.
      throw error.getErrors().isEmpty() ? new FailedException(error) : error;
    }
  }
}
