//! Says whether a failure is the result of a connection that a fault, a peer or a client has ended.

use super::cause::Cause;
use super::failures::Failure;
use super::timeline::Timeline;
use super::{captured, regex};
use regex_automata::meta::Regex;
use std::sync::LazyLock;

#[derive(Clone, Copy)]
enum Error {
    /// The peer is not there.
    Unreachable,
    /// A connection has ended or is silent.
    Broken,
    /// Some input ends early or cannot be parsed. It may be a file.
    Truncated,
}

const ERRORS: [(Error, &str); 3] = [
    (
        Error::Unreachable,
        r"(?i)conn(ection)? ?refused|Connect(Error|Exception)|URLError|(network is|host) unreachable|no ?route ?to ?host",
    ),
    (
        Error::Broken,
        concat!(
            r"(?i)connection ?(reset|closed|aborted)|broken ?pipe|not ?connected|RemoteDisconnected|IncompleteRead",
            r"|(Connect|Socket|Timeout|URL)\w*(Error|Exception)|TimedOut|socket\.timeout|i/o timeout",
            r"|ClosedChannel|CancelledKey|AsynchronousClose",
            // The terms of Erlang.
            r"|[{,](closed|enotconn|econnreset|epipe|timeout|nodedown|noconnection|noproc)[,}]",
        ),
    ),
    (Error::Truncated, r"(?i)(EOF|JSONDecode)\w*(Error|Exception)|Unexpected ?Eof"),
];

static ERROR: LazyLock<Regex> = LazyLock::new(|| regex(&ERRORS.map(|(_, pattern)| pattern)));
/// A client may also die of whatever a server under faults answers.
static UNAVAILABLE: LazyLock<Regex> = LazyLock::new(|| {
    regex(&[r"(?i)connect|time(d )?out|deadline|\bEOF\b|unavailable|HTTPError|end of (file|stream|input)"])
});
/// Words in the code that reads from a connection, and in the code that reads from a file.
static SOCKET: LazyLock<Regex> =
    LazyLock::new(|| regex(&[r"(?i)sock|conn|recv|receive|peer|http|rpc|respon|\brfile|urlopen|body"]));
static FILE: LazyLock<Regex> = LazyLock::new(|| {
    regex(&[concat!(
        r"File|Wal|WAL|(?i)(\b|_)(file|wal)|snap|checkpoint|journal|segment|replay|restore|recover|disk|manifest",
        r"|\bopen\(|read_(text|bytes)|\bload([^s]|s\w)|(read|parse)_?(log|state|index|config)",
    )])
});
/// The same for code that serves a connection, which its client may close at any time.
static SERVING: LazyLock<Regex> = LazyLock::new(|| {
    regex(&[
        r"(?i)processing of request|panic serving|handle|\bserve(\b|_)|[a-z_]serve\b|serveC|client|session|accept",
    ])
});
/// The path in a frame of Python says nothing about the function.
static PYTHON_FUNCTION: LazyLock<Regex> = LazyLock::new(|| regex(&[r#"^  File ".*", line \d+, in (.*)"#]));

/// `has_peers` says whether the cluster has several instances.
pub(super) fn explains(failure: &Failure<'_>, timeline: &Timeline, has_peers: bool) -> bool {
    let cause = &failure.cause;
    let error = cause.errors().find_map(|line| ERROR.search_half(&line.into()));
    let is_quiet = timeline.is_quiet(&failure.when);
    let may_be_closed = !is_quiet || code_of(cause).any(|line| SERVING.is_match(line));
    match error.map(|found| ERRORS[found.pattern().as_usize()].0) {
        Some(Error::Truncated) => may_be_closed && !reads_file(cause),
        Some(_) if failure.is_client => true,
        Some(Error::Broken) => may_be_closed,
        Some(Error::Unreachable) => timeline.follows_fault(&failure.when) || has_peers && !is_quiet,
        None => failure.is_client && UNAVAILABLE.is_match(&cause.quote),
    }
}

fn code_of(cause: &Cause) -> impl DoubleEndedIterator<Item = &str> {
    cause.lines.iter().map(|line| captured(&PYTHON_FUNCTION, line).unwrap_or(line))
}

/// Whether the innermost code that names its input names a file.
fn reads_file(cause: &Cause) -> bool {
    let names_input = |line: &&str| SOCKET.is_match(line) || FILE.is_match(line);
    let is_python = cause.lines.iter().any(|line| PYTHON_FUNCTION.is_match(line));
    let innermost =
        if is_python { code_of(cause).rfind(names_input) } else { code_of(cause).find(names_input) };
    innermost.is_some_and(|line| !SOCKET.is_match(line))
}
