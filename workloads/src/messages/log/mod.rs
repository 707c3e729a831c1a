//! A replicated log with one consumer group.
//!
//! | operation | invocation | completion |
//! |---|---|---|
//! | `append-message` | a message | its offset |
//! | `read-log` | `{offset, limit, local}` | `[[offset message]…]` |
//! | `commit-offset` | an offset | the same |
//! | `read-offset` | | an offset, or nil |
//!
//! | module | checks |
//! |---|---|
//! | `rules` | what appends and reads show of any log; `kafka` uses it too |
//! | `replicas` | the final reads of each node, for losses and divergence |
//! | `offsets` | committed offsets |

mod generator;
pub(crate) mod offset_map;
mod offsets;
mod replicas;
pub(crate) mod rules;

pub(super) use generator::{FinalReads, Traffic};

use crate::WorkloadSetup;
use crate::recorded::{Findings, Op, Recorded, count, json};
use elenchus_core::client::Capability;
use elenchus_core::figure;
use elenchus_core::history::History;

use elenchus_core::value::Value;
use elenchus_core::verdict::Verdict;
use rules::{Key, Step};
use std::collections::BTreeMap;
use std::time::Duration;

pub(super) const APPEND: &str = "append-message";
pub(super) const READ: &str = "read-log";
pub(super) const COMMIT_OFFSET: &str = "commit-offset";
pub(super) const READ_OFFSET: &str = "read-offset";
pub(super) const FUNCTIONS: [&str; 4] = [APPEND, READ, COMMIT_OFFSET, READ_OFFSET];

#[derive(Clone, Copy)]
pub(super) struct Settings {
    has_offsets: bool,
    /// Whether a replica that stops catching up is a violation.
    requires_recovery: bool,
}

impl Settings {
    pub fn of_file(history: &History) -> Settings {
        Settings { has_offsets: history.invoked_names().contains(&READ_OFFSET), requires_recovery: false }
    }

    pub fn of(setup: &WorkloadSetup<'_>) -> Settings {
        Settings {
            has_offsets: setup.offered.contains(&Capability::Offsets),
            requires_recovery: setup.requires_recovery,
        }
    }
}

/// The offset that a read asks for.
pub(super) fn asked(read: &Value) -> Option<i64> {
    crate::maelstrom::field(read, "offset")?.as_int()
}

fn steps<'h>(op: &Op<'h>) -> Option<Step<'h>> {
    let (key, answer) = (Key::Only, op.ok().map(|done| done.value));
    match op.call.f {
        APPEND => Some(Step::Append {
            key,
            message: op.call.value,
            offset: answer.and_then(Value::as_int),
            record: None,
        }),
        READ => Some(Step::Read { key, from: asked(op.call.value), pairs: answer? }),
        _ => None,
    }
}

/// The final reads go to the replicas, so they pass a log that gives its consumers nothing.
fn check_consumers(recorded: &Recorded<'_>) -> Result<(), String> {
    /// Fewer reads may all have been early.
    const READS_MIN: usize = 20;
    /// A replica that is silent for less time may only be lagging.
    const LAG_MAX: Duration = Duration::from_secs(1);
    let reads = Vec::from_iter(recorded.ops.iter().filter(|op| op.call.f == READ && !op.is_final));
    let has_message =
        |read: &&Op<'_>| read.ok().is_some_and(|done| rules::messages(done.value).next().is_some());
    let is_silent = |reads: &[&Op<'_>]| reads.len() >= READS_MIN && !reads.iter().any(has_message);
    let mut answered: BTreeMap<String, Vec<&Op<'_>>> = BTreeMap::new();
    for read in reads.iter().filter(|read| read.ok().is_some()) {
        answered.entry(recorded.node(read).to_string()).or_default().push(read);
    }
    let outlasts_lag =
        |reads: &[&Op<'_>]| reads[reads.len() - 1].call.time.since(reads[0].call.time) > LAG_MAX;
    let place = match answered.iter().find(|(_, reads)| is_silent(reads) && outlasts_lag(reads)) {
        Some((node, _)) => format!(" on {node}"),
        None if is_silent(&reads) => String::new(),
        None => return Ok(()),
    };
    Err(format!("no read{place} returned a message before the final phase, so consumers were not checked"))
}

/// The log of another harness passes if every acknowledged message was read, and no process ends by denying one.
fn check_all_read(recorded: &Recorded<'_>, log: &rules::Log<'_, '_>) -> Result<String, String> {
    const ADVICE: &str =
        "end the history with reads from offset 0 up to an empty one, and mark them `final?`";
    let acknowledged = Vec::from_iter(log.messages.iter().filter(|message| message.acknowledged.is_some()));
    let Some(end) = acknowledged.iter().filter_map(|message| Some(message.seen?.0)).max() else {
        return Err("no append succeeded, so nothing was checked".into());
    };
    if let Some(unread) = acknowledged.iter().find(|message| message.read.is_none()) {
        return Err(format!("no read returned message {}, so it may be lost; {ADVICE}", json(unread.value)));
    }
    let is_answer = |op: &&Op<'_>| op.call.f == READ && (op.ok().is_some() || op.was_refused());
    let denies = |op: &Op<'_>| {
        op.ok().is_none_or(|done| super::items(done.value).is_empty() && asked(op.call.value) <= Some(end))
    };
    let answers = || recorded.ops.iter().filter(is_answer);
    let last_reads: BTreeMap<_, _> =
        answers().filter(|op| op.is_final).map(|op| (op.call.process, op)).collect();
    if let Some(read) = last_reads.into_values().chain(answers().next_back()).find(|read| denies(read)) {
        let process = read.call.process;
        return Err(format!(
            "the last read of process {process} ended before offset {end}, so messages may be lost; {ADVICE}"
        ));
    }
    Ok(format!("all {} acknowledged messages were read, in one order", acknowledged.len()))
}

pub(super) fn check(name: &str, recorded: &Recorded<'_>, settings: Settings, timeout: Duration) -> Verdict {
    let mut findings = Findings::new(recorded);
    let logs = rules::collect(&mut findings, steps);
    let Some(log) = logs.get(&Key::Only) else {
        return findings.headline(name, Err("no message was appended, so nothing was checked".into()));
    };
    log.messages.iter().for_each(|message| rules::check_origin(&mut findings, log, message));
    rules::check_unknown(&mut findings, log);
    for op in &recorded.ops {
        let Some(Step::Read { from, pairs, .. }) = steps(op) else { continue };
        rules::check_start(&mut findings, log, op, from, pairs);
        let offsets = || rules::messages(pairs).map(|(offset, _)| (offset, op));
        offsets()
            .zip(offsets().skip(1))
            .for_each(|(before, next)| rules::check_next(&mut findings, log, before, next));
    }
    rules::check_append_order(&mut findings, log);
    let offsets: Result<String, String> = match offsets::check(&mut findings) {
        _ if !settings.has_offsets => Ok("the client has no committed offsets".into()),
        0 => {
            Err("no `read-offset` followed an acknowledged commit, so committed offsets were not checked"
                .into())
        }
        reads => Ok(format!("the committed offset never went back in {}", count(reads, "read"))),
    };
    let (whole, losses) = replicas::check(&mut findings, log, settings, timeout);
    let whole = if recorded.may_end_anywhere { check_all_read(recorded, log) } else { whole };
    let whole = whole.and_then(|whole| check_consumers(recorded).map(|()| whole));
    losses
        .add_to(findings.headline(name, whole.and_then(|whole| Ok(format!("{whole}; {}", offsets?)))))
        .with(figure::COMPARED_REPLICAS, replicas::has_own_answers(recorded))
}
