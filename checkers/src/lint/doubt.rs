//! Errors after which a request may have taken effect.

/// Whether the request may have taken effect in spite of this error. Errors come from many languages: `:eof`,
/// `java.net.SocketTimeoutException`, `ECONNRESET`, `ConnectionReset` and `connection reset by peer` are all
/// recognised.
pub(crate) fn leaves_doubt(error: &str) -> bool {
    let words = words(error);
    // If no connection was made, no request was sent.
    if words.starts_with(" no connection") {
        return false;
    }
    let sent = BEFORE_SENDING.iter().fold(words, |words, phrase| words.replace(phrase, " "));
    DOUBTFUL.iter().any(|phrase| sent.contains(phrase))
}

/// The words of a text in lower case, each after a blank.
fn words(text: &str) -> String {
    let (mut words, mut before) = (String::with_capacity(text.len() + 8), ' ');
    for c in text.chars() {
        if !c.is_alphanumeric() {
            before = ' ';
            continue;
        }
        if before == ' ' || before.is_lowercase() && c.is_uppercase() {
            words.push(' ');
        }
        words.extend(c.to_lowercase());
        before = c;
    }
    words
}

const BEFORE_SENDING: [&str; 3] = [" connect timeout", " connect time out", " connect timed out"];

/// A leading blank matches the beginning of a word. Refused connections are not in this list.
const DOUBTFUL: [&str; 31] = [
    "timeout",
    " time out",
    " timed out",
    "timedout",
    " deadline exceeded",
    " eof",
    " unexpectedeof",
    " end of file",
    " end of stream",
    " broken pipe",
    " epipe",
    " econnreset",
    " econnaborted",
    " connection reset",
    " connection aborted",
    " connection lost",
    " connection closed",
    " connection was closed",
    " connection is closed",
    " connection dropped",
    " connection terminated",
    " lost connection",
    " closed the connection",
    " closed by peer",
    " closed by remote",
    " closed by the remote",
    " socket closed",
    " socket is closed",
    " hang up",
    " hung up",
    " no response",
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_that_leave_the_outcome_open_are_recognised_in_any_spelling() {
        for error in [
            ":eof",
            "EOF",
            "java.io.EOFException",
            "UnexpectedEof",
            "unexpected EOF",
            "end-of-file",
            "timed-out",
            "socket.timeout: timed out",
            "ETIMEDOUT",
            "java.net.SocketTimeoutException: Read timed out",
            "context deadline exceeded",
            "DEADLINE_EXCEEDED",
            "read tcp 10.0.0.1:2379: connection reset by peer",
            "ConnectionReset",
            "[Errno 104] ECONNRESET",
            "Broken pipe (os error 32)",
            "socket hang up",
            "server closed the connection unexpectedly",
            "An existing connection was forcibly closed by the remote host",
            "Lost connection to MySQL server during query",
        ] {
            assert!(leaves_doubt(error), "{error}");
        }
    }

    #[test]
    fn errors_that_exclude_an_effect_are_not_recognised() {
        for error in [
            "",
            "connection refused",
            ":conn-not-ready",
            "ConnectTimeoutException",
            "connect timed out",
            "no connection: timeout",
            "not-found",
            "no leader",
            "typeof x is not a number",
            ":not-held",
        ] {
            assert!(!leaves_doubt(error), "{error}");
        }
    }
}
