//! What the types and codes of errors mean. A type also stands for those that derive from it.

use elenchus_core::command_run::ErrorKind;
use elenchus_core::test_report::TestError;

const ASSERTIONS: &str = "AssertionError AssertionFailedError ComparisonFailure MultipleFailuresError Failed Assertion \
                          ExpectationNotMetError ExpectationFailedException";
const MISTAKES: &str = "TypeError AttributeError NameError UnboundLocalError KeyError IndexError ZeroDivisionError \
                        RecursionError ReferenceError RangeError NoMethodError NullPointerException ClassCastException \
                        IndexOutOfBoundsException ArrayIndexOutOfBoundsException ConcurrentModificationException";
/// These are about data, so they stand for no lost connection, whatever was being handled when they were raised.
const BAD_DATA: &str = "ValueError OverflowError NotImplementedError FileNotFoundError StopIteration";
/// It has the types of other SQL drivers, but no connection to lose.
const SQLITE: &str = "sqlite3.";
/// Go's name for all mistakes that its runtime finds.
const GO_MISTAKE: &str = "runtime.Error";
const TIMEOUTS: &str = "TimeoutError TimeoutException Timeout SocketTimeoutException SQLTimeoutException PoolTimeout \
                        deadlineExceededError DeadlineExceededError";
/// Those of the standard libraries, of the interfaces for SQL, and of common drivers.
const LOST_CONNECTIONS: &str = "ConnectionError EOFError IncompleteRead IncompleteReadError OperationalError InterfaceError \
                                TransportError ReadOnlyError ConnectionFailure ConnectionLoss AMQPConnectionError \
                                ConnectionClosed ConnectionForced ChannelWrongStateError ConnectionFailedError \
                                SocketClosedUnexpectedlyError MongoNetworkError SocketException ConnectException \
                                EOFException ClosedChannelException SQLRecoverableException CommunicationsException \
                                SQLTransientConnectionException SQLNonTransientConnectionException \
                                JedisConnectionException ConnectionLossException OpError ErrBadConn";
/// Errnos, the codes of Node.js's drivers, SQLSTATEs, the codes of MySQL, Redis and AMQP, and the statuses of HTTP and gRPC.
const LOST_CONNECTION_CODES: &str = "ECONNRESET ECONNREFUSED ECONNABORTED EPIPE ENOTCONN UND_ERR_SOCKET CONNECTION_CLOSED \
                                     CONNECTION_ENDED CONNECTION_DESTROYED PROTOCOL_CONNECTION_LOST ER_SERVER_SHUTDOWN \
                                     57P01 57P02 57P03 25006 1053 1290 1927 2002 2003 2006 2013 2055 LOADING READONLY \
                                     320 502 503 504 UNAVAILABLE Unavailable";
/// An errno, and a status of gRPC.
const TIMEOUT_CODES: &str = "ETIMEDOUT DeadlineExceeded";
const CONNECTION_SQLSTATE_CLASS: &str = "08";
const SQLSTATE_CHARS: usize = 5;
const MYSQL_CODE_CHARS: usize = 4;

/// `None` if neither its types, its code nor its origin tell.
pub(super) fn kind(error: &TestError) -> Option<ErrorKind> {
    let code = error.code.as_deref().unwrap_or_default();
    let is_sqlstate = code.len() == SQLSTATE_CHARS && code.starts_with(|c: char| c.is_ascii_digit());
    let is_of_mysql = code.len() == MYSQL_CODE_CHARS && code.bytes().all(|it| it.is_ascii_digit());
    let has_lost_code =
        is_among(code, LOST_CONNECTION_CODES) || is_sqlstate && code.starts_with(CONNECTION_SQLSTATE_CLASS);
    if is_one_of(error, ASSERTIONS) {
        Some(ErrorKind::Assertion)
    } else if is_one_of(error, MISTAKES) || error.types.iter().any(|name| name == GO_MISTAKE) {
        Some(ErrorKind::Programming)
    } else if is_one_of(error, TIMEOUTS) || is_among(code, TIMEOUT_CODES) {
        Some(ErrorKind::Timeout)
    } else if error.is_from_socket || error.is_injected || has_lost_code {
        Some(ErrorKind::Connection)
    } else if error.is_from_timer {
        Some(ErrorKind::Timeout)
    } else if is_sqlstate || is_of_mysql {
        // The server has answered. Drivers use one type for lost connections and for deadlocks.
        Some(ErrorKind::Other)
    } else if error.types.first().is_some_and(|name| is_among(name, BAD_DATA) || name.starts_with(SQLITE)) {
        Some(ErrorKind::Other)
    } else {
        is_one_of(error, LOST_CONNECTIONS).then_some(ErrorKind::Connection)
    }
}

/// JavaScript's `fetch` reports a failed connection as the cause of a `TypeError`.
pub(super) fn may_wrap_network_error(error: &TestError) -> bool {
    error.types == ["TypeError", "Error"]
}

fn is_one_of(error: &TestError, names: &str) -> bool {
    let unqualified = |name: &str| is_among(name.rsplit(['.', ':', '\\', '$']).next().unwrap_or(name), names);
    error.types.iter().any(|name| unqualified(name))
}

fn is_among(name: &str, names: &str) -> bool {
    names.split(' ').any(|known| known == name)
}
