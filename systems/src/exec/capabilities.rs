//! Finds the capabilities of a program, from the requests that its greeting lists.

use super::options::Declared;
use super::protocol::Greeting;
use crate::described::command::beginning;
use elenchus_host::bounded::{self, Buffer, Streams};
use elenchus_host::process_group::ProcessGroup;
use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::os::fd::OwnedFd;
use std::process::{Command, Stdio};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

/// Each capability, with the requests that it needs. The others promise more than a request, and must be declared.
const IMPLIED: &[(&str, &[&str])] = &[
    ("kv", &["get", "put", "cas"]),
    ("read-write", &["get", "put"]),
    ("append", &["append"]),
    ("peek", &["peek"]),
    ("txn", &["txn"]),
    ("lock", &["lock", "unlock"]),
    ("watch", &["publish", "watch"]),
    ("revisions", &["commit", "read-range"]),
    ("compaction", &["compact"]),
    ("streams", &["open-stream", "poll-stream"]),
    ("lease", &["grant", "renew", "revoke", "read-lease"]),
    ("queue", &["create-queue", "publish", "receive", "acknowledge", "release"]),
    ("log", &["create-log", "append-message", "read-log"]),
    ("offsets", &["commit-offset", "read-offset"]),
    ("topics", &["create-topics", "send", "poll", "assign", "subscribe", "seek"]),
    ("topic-transactions", &["transact"]),
    ("clean-up", &["clean-up"]),
    ("leader", &["leader"]),
    ("digest", &["digest"]),
    ("members", &["members"]),
];

/// The first run may have to download and compile a driver.
const GREETING_MAX: Duration = Duration::from_secs(300);
/// The most bytes of its output that are read, and the most lines that an error shows.
const OUTPUT_MAX: usize = 1 << 20;
const SHOWN_LINES_MAX: usize = 15;
const LINE_CHARS_MAX: usize = 300;

type Answer = Result<Vec<Declared>, String>;

/// The answer of each command. A hunt plans thousands of trials.
static KNOWN: Mutex<BTreeMap<Vec<String>, Answer>> = Mutex::new(BTreeMap::new());

/// Runs the program without requests.
pub(crate) fn of(command: &[String]) -> Answer {
    let mut known = KNOWN.lock().unwrap_or_else(PoisonError::into_inner);
    known.entry(command.to_vec()).or_insert_with(|| ask(command)).clone()
}

/// The names of a program's capabilities.
pub fn names_of(command: &[String]) -> Result<Vec<String>, String> {
    Ok(of(command)?.into_iter().map(String::from).collect())
}

/// The requests that a capability stands for.
pub fn requests_of(capability: &str) -> &'static [&'static str] {
    IMPLIED.iter().find(|(name, _)| *name == capability).map_or(&[], |(_, requests)| requests)
}

fn ask(command: &[String]) -> Answer {
    let (output, ending) = run(command).map_err(|error| format!("cannot run {}: {error}", command[0]))?;
    if let Some(greeting) = output.lines().find_map(Greeting::of) {
        return Ok(implied_by(&greeting.requests));
    }
    let shown = |line: &str| beginning(&line.replace(char::is_control, " "), LINE_CHARS_MAX);
    let lines = Vec::from_iter(output.lines().map(shown));
    let details = match &lines[lines.len().saturating_sub(SHOWN_LINES_MAX)..] {
        [] => "call `serve` of a client library, or list the capabilities".to_owned(),
        last => format!("it printed:\n  {}", last.join("\n  ")),
    };
    Err(format!("the client did not say what it implements ({ending}); {details}"))
}

fn implied_by(requests: &[String]) -> Vec<Declared> {
    let is_implemented = |needed: &&str| requests.iter().any(|request| request == needed);
    let implied = IMPLIED.iter().filter(|(_, needed)| needed.iter().all(is_implemented));
    // `read-write` means that there is no `cas`.
    let names =
        implied.map(|(name, _)| *name).filter(|name| *name != "read-write" || !is_implemented(&"cas"));
    names.map(|name| name.to_owned().try_into().expect("it is a capability")).collect()
}

/// Returns the output, and how the program ended.
fn run(command: &[String]) -> io::Result<(String, String)> {
    // One pipe keeps the lines of both outputs in their order.
    let (merged, its_end) = io::pipe()?;
    let mut program = Command::new(&command[0]);
    program.args(&command[1..]).stdin(Stdio::null()).stdout(its_end.try_clone()?).stderr(its_end);
    let group = ProcessGroup::new()?;
    let mut child = group.spawn(&mut program)?;
    child.stdout = Some(OwnedFd::from(merged).into());
    let mut output = Buffer::head(OUTPUT_MAX);
    let streams = Streams { input: &mut io::empty(), outputs: [&mut output, &mut io::sink()] };
    let ending = match bounded::wait(child, streams, GREETING_MAX, None) {
        Ok(status) => status.to_string(),
        Err(error) if !matches!(error.kind(), ErrorKind::TimedOut | ErrorKind::WriteZero) => {
            return Err(error);
        }
        Err(_) => "it did not exit at the end of its input".to_owned(),
    };
    group.kill_descendants();
    Ok((output.into_text(), ending))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(requests: &str) -> Vec<String> {
        implied_by(&Vec::from_iter(requests.split(' ').map(String::from)))
            .into_iter()
            .map(String::from)
            .collect()
    }

    #[test]
    fn a_capability_needs_all_its_requests() {
        assert_eq!(names("get put lock publish helper"), ["read-write"]);
        assert_eq!(names("get put cas leader"), ["kv", "leader"]);
        for (name, needed) in IMPLIED {
            assert_eq!(names(&needed.join(" ")), [*name]);
        }
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn no_descendant_of_the_program_survives() {
        let pids = tempfile::NamedTempFile::new().unwrap();
        let script = r#"sleep 60 & echo $! > "$0"; setsid sh -c 'sleep 60 & echo $! >> "$0"' "$0""#;
        run(&["sh", "-c", script, pids.path().to_str().unwrap()].map(String::from)).unwrap();
        let pids = std::fs::read_to_string(pids).unwrap();
        assert_eq!(pids.lines().count(), 2);
        for pid in pids.lines() {
            // A process that has ended has no command line, even before it is reaped.
            assert_eq!(std::fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default(), b"");
        }
    }

    #[test]
    fn the_error_of_a_program_is_shown() {
        let error = of(&["sh", "-c", "echo no such driver >&2; exit 3"].map(String::from)).unwrap_err();
        assert!(error.contains("exit status: 3") && error.ends_with("no such driver"), "{error}");
    }
}
