import com.datastax.driver.core.ConsistencyLevel;
import java.util.HashMap;
import java.util.Map;
import java.util.Set;

/** The client's arguments. */
record Options(Map<String, String> given) {
  private static final Set<String> NAMES =
      Set.of("--nodes", "--level", "--skew-ms", "--database", "--user", "--password-env");

  static Options parse(String[] arguments) {
    Options options = new Options(new HashMap<>());
    for (String argument : arguments) {
      String[] parts = argument.split("=", 2);
      if (parts.length < 2 || !NAMES.contains(parts[0])) {
        throw new IllegalArgumentException("the Cassandra client does not support " + argument);
      }
      options.given.put(parts[0], parts[1]);
    }
    if (!options.keyspace().matches("[a-z][a-z0-9_]*")) {
      throw new IllegalArgumentException("`database` may contain only lower-case letters, digits and _");
    }
    return options;
  }

  int nodes() {
    return given.getOrDefault("--nodes", "").split(",").length;
  }

  ConsistencyLevel level() {
    return ConsistencyLevel.valueOf(given.getOrDefault("--level", "SERIAL"));
  }

  /** How far the clock of the first node's clients is ahead. */
  long skewMicros() {
    return 1000 * Long.parseLong(given.getOrDefault("--skew-ms", "0"));
  }

  String keyspace() {
    return given.getOrDefault("--database", "elenchus");
  }

  String table() {
    return keyspace() + ".elenchus_registers";
  }
}
