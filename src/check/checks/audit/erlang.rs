//! Reads the crash reports of Erlang/OTP.
//!
//! Processes exit by design, for example when a call times out, so only the errors of the runtime count. One crash is
//! often reported twice, as a term and in prose, and both forms get the same identity.

use super::cause::Cause;
use super::regex;
use elenchus_report::escape::shorten;
use regex_automata::meta::Regex;
use regex_automata::{Anchored, Input};
use std::sync::LazyLock;

const QUOTE_CHARS_MAX: usize = 200;

/// Each error's name, and its two forms.
const ERRORS: [(&str, &str); 13] = [
    ("function_clause", "function_clause|no function clause"),
    ("case_clause", "case_clause|no case clause"),
    ("if_clause", "if_clause|no true branch"),
    ("try_clause", "try_clause|no try clause"),
    ("badmatch", "badmatch|no match of right hand side"),
    ("badarg", "badarg|bad argument"),
    ("badarith", "badarith|an error occurred when evaluating an arithmetic"),
    ("badkey", "badkey|bad key"),
    ("badmap", "badmap|bad map"),
    ("badrecord", "badrecord|bad record"),
    ("badfun", "badfun|bad function"),
    ("undef", r"undef\b|undefined function"),
    ("assert", "assert"),
];

/// What precedes the reason. The state of a process may have anything.
static REASON: LazyLock<Regex> = LazyLock::new(|| {
    regex(&[concat!(
        r"(Reason for termination == \*\*|exception (error|exit):|with exit value:|terminating\. Reason:",
        r"|, (error|exit):)  ?",
    )])
});
static ERROR: LazyLock<Regex> = LazyLock::new(|| regex(&ERRORS.map(|(_, forms)| forms)));
static LOCATION: LazyLock<Regex> = LazyLock::new(|| regex(&[r#"(\w+)\.erl"?\}?, ?\{?line[, ](\d+)"#]));
/// The modules of OTP that fail on behalf of their callers.
const LIBRARY: [&str; 9] =
    ["lists", "maps", "ets", "dict", "sets", "gb_trees", "queue", "proplists", "erlang"];
/// Code matches on success in order to crash on these results. A table is gone once its owner has stopped.
static FAILED_CALL: LazyLock<Regex> = LazyLock::new(|| {
    regex(&[
        r"\b(error|timeout|closed|noproc|nodedown|noconnection|shutdown|badrpc|undefined|ets|EXIT|DOWN)\b",
    ])
});

/// `None` if the process has exited for another reason.
pub(super) fn cause(lines: Vec<String>) -> Option<Cause> {
    let text = Vec::from_iter(lines.iter().flat_map(|line| line.split_whitespace())).join(" ");
    let reason = &text[REASON.find(&text)?.end()..];
    let error =
        ERROR.search_half(&Input::new(reason.trim_start_matches(['{', ' '])).anchored(Anchored::Yes))?;
    let (name, _) = ERRORS[error.pattern().as_usize()];
    let mut locations = LOCATION.captures_iter(reason).filter_map(|found| {
        let module = found.get_group(1)?;
        Some((module.start, &reason[module.range()], &reason[found.get_group(2)?.range()]))
    });
    let (offset, module, line) = locations.find(|(_, module, _)| !LIBRARY.contains(module))?;
    let details = &reason[..offset];
    let site = format!("{module}.erl:{line}");
    Some(Cause {
        class: "exception",
        identity: format!("{name}\n{module}"),
        quote: shorten(without_stack(details), QUOTE_CHARS_MAX),
        place: site.clone(),
        site,
        is_accident: false,
        is_routine: FAILED_CALL.is_match(details),
        lines,
    })
}

/// The reason in `REASON in function …` or in `{REASON,[FRAME, …`.
fn without_stack(details: &str) -> &str {
    if let Some((reason, _)) = details.split_once(" in function ") {
        return reason;
    }
    let pair = details.strip_prefix('{').and_then(|pair| pair.split_once("[{"));
    pair.map_or(details, |(reason, _)| reason.trim_end_matches([' ', ',']))
}
