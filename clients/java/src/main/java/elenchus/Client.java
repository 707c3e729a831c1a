package elenchus;

import java.time.Duration;
import java.util.List;

/**
 * One connection, which has its own thread. Override the requests that your system has.
 *
 * <p>Values are text, and {@code null} stands for an absent key. Send each write once: turn off the
 * driver's retries, unless it promises that they are safe.
 *
 * <p>Any exception makes a request indeterminate, except {@link FailedException} and {@link
 * RefusedException}. The thread is interrupted when Elenchus gives up on a request.
 *
 * <p>A public method that takes a {@link Request} handles any other request, and returns JSON:
 * {@code readLog} handles {@code read-log}.
 */
public interface Client {
  /** Reads a key. */
  default String get(String key) throws Exception {
    throw new UnsupportedOperationException();
  }

  /** Sets a key. */
  default void put(String key, String value) throws Exception {
    throw new UnsupportedOperationException();
  }

  /** Sets a key if it has the expected value, and returns whether it had. */
  default boolean cas(String key, String expected, String value) throws Exception {
    throw new UnsupportedOperationException();
  }

  /** Removes a key. */
  default void delete(String key) throws Exception {
    throw new UnsupportedOperationException();
  }

  /** Adds text to the end of a key's value. */
  default void append(String key, String text) throws Exception {
    throw new UnsupportedOperationException();
  }

  /** Reads this node's own copy of a key, even if it is stale. */
  default String peek(String key) throws Exception {
    throw new UnsupportedOperationException();
  }

  /**
   * Executes all steps atomically, and returns one result for each.
   *
   * @throws RefusedException if a {@code cas} fails
   */
  default List<String> txn(List<Step> steps) throws Exception {
    throw new UnsupportedOperationException();
  }

  /** Acquires a lock and keeps its lease alive. Returns the fencing token, or {@code null}. */
  default Long lock(String key, Duration ttl, Duration wait) throws Exception {
    throw new UnsupportedOperationException();
  }

  /** Releases the lock. */
  default void unlock(String key) throws Exception {
    throw new UnsupportedOperationException();
  }

  /** Returns whether this node is the leader. */
  default boolean leader() throws Exception {
    throw new UnsupportedOperationException();
  }

  /** Returns the position and a hash of this node's own copy, such as {@code 17 9f2c}. */
  default String digest() throws Exception {
    throw new UnsupportedOperationException();
  }

  /** Returns the members that this node knows. */
  default List<String> members() throws Exception {
    throw new UnsupportedOperationException();
  }

  /** Whether to keep the client after an exception. Its driver must then never mix up replies. */
  default boolean survivesInfo() {
    return false;
  }

  /** Disconnects, and stops background work such as renewing a lease. */
  default void close() throws Exception {}
}
