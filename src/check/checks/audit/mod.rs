//! The verdicts on the nodes themselves (`docs/reference/audit.md`), from their logs and from `audit.json`.
//!
//! | module | what it does |
//! |---|---|
//! | `wrappers` | removes prefixes, JSON and logfmt from a log's lines |
//! | `formats`, `scan` | describe what runtimes print when they fail; find that in a log |
//! | `cause`, `erlang` | reduce it, or a process's last lines, to one line and a fingerprint |
//! | `exits`, `failures` | read the exits in the history; match them with what the logs have |
//! | `children` | reads the notes that a process below the main one has died of a signal |
//! | `excuses`, `dependencies` | say whether a node stopped on purpose; whether it lacked a role that it needs |
//! | `network`, `timeline` | say whether a lost connection explains a failure; when its line was logged |
//! | `crashes`, `assertions` | the verdicts on those failures, and on the output of the Antithesis SDKs |
//! | `down_nodes` | the verdict `recovery` with the nodes that were down in the end |
//! | `steps` | the verdicts `replicas`, `members`, `restart` and `data-check` |

mod assertions;
mod cause;
mod children;
mod crashes;
mod dependencies;
pub(crate) mod down_nodes;
mod erlang;
mod excuses;
mod exits;
mod failures;
mod formats;
mod network;
mod scan;
mod steps;
#[cfg(test)]
mod tests;
mod timeline;
mod wrappers;

pub(crate) use assertions::{CHECKER as ASSERTIONS, EVENTS};
pub(crate) use steps::{DATA_CHECK, MEMBERS, REPLICAS, RESTART};

use crate::check::log_files::LogFiles;
use crate::check::outline::Outline;
use crate::check::trial::RecordedTrial;
use crate::plan::TrialSpec;
use crate::run::audit::record::Down;
use elenchus_checkers::recovery;
use elenchus_core::budget::Budget;
use elenchus_core::figure;
use elenchus_core::verdict::{Validity, Verdict};
use elenchus_secrets as secrets;
use excuses::Hardship;
use exits::Exit;
use failures::Failures;
use std::cell::OnceCell;
use std::path::Path;
use timeline::Timeline;

/// The checkers of this module. A shortage of the testbed can make any of them fail.
pub(crate) const CHECKERS: [&str; 6] =
    [steps::MEMBERS, crashes::CHECKER, ASSERTIONS, REPLICAS, RESTART, steps::DATA_CHECK];

/// Whether every failure that a verdict lets pass has an excuse. A hunt does not list such trials.
pub(crate) const EXPECTED: figure::Figure<bool> = figure::Figure::new("expected");

/// A stored trial.
struct Trial<'t> {
    folder: &'t Path,
    plan: &'t TrialSpec,
    outline: &'t Outline,
    logs: &'t LogFiles,
    budget: Budget,
    /// The figure `crashes`, which has one entry for each exit.
    crashes: Vec<serde_json::Value>,
    /// Most trials have no failure, and need none of this.
    events: OnceCell<Events>,
}

struct Events {
    exits: Vec<Exit>,
    hardships: Vec<Hardship>,
    timeline: Timeline,
}

impl<'t> Trial<'t> {
    /// `None` if there is nothing to audit, or if it is not known which faults and exits there were.
    fn of(stored: &'t RecordedTrial<'_>, earlier: &[Verdict]) -> Option<Trial<'t>> {
        let crashes = earlier.iter().find_map(|verdict| figure::CRASHES.of(verdict));
        if stored.plan.audit.is_none() && crashes.is_none() {
            return None;
        }
        Some(Trial {
            folder: stored.directory,
            plan: stored.plan,
            outline: stored.outline.as_ref()?,
            logs: stored.logs(),
            budget: Budget::new(stored.timeout, usize::MAX),
            crashes: crashes.unwrap_or_default(),
            events: OnceCell::new(),
        })
    }

    fn events(&self) -> &Events {
        self.events.get_or_init(|| Events {
            exits: Exit::all(self.outline, &self.crashes),
            hardships: Hardship::all(self.outline, self.plan),
            timeline: Timeline::of(self.outline, self.logs),
        })
    }

    fn exits(&self) -> &[Exit] {
        if self.crashes.is_empty() { &[] } else { &self.events().exits }
    }

    /// Text of a node as a sentence quotes it.
    fn quoted(&self, text: &str) -> String {
        const CHARS_MAX: usize = 400;
        let hide = |text: &str| secrets::hide_in_command(text.trim());
        let text = cause::structured_message(text, hide).unwrap_or_else(|| hide(text)).replace('`', "'");
        format!("`{}`", elenchus_report::escape::shorten(&text, CHARS_MAX))
    }

    fn trace(&self, signature: &str, source: &str, lines: &[String]) -> figure::Trace {
        let lines = lines.iter().map(|line| secrets::hide_in_command(line)).collect();
        figure::Trace { signature: signature.into(), source: source.into(), lines }
    }
}

/// The verdicts on the nodes' failures. They include the history's `crashes` and `recovery`, which saw no logs.
pub(in crate::check) struct NodeFailures {
    /// The history's `crashes` without the clean shutdowns, unless none is left or `of_logs` has that verdict.
    pub exits: Option<Verdict>,
    /// The history's `recovery`, with the nodes that were down.
    pub recovery: Option<Verdict>,
    /// `crashes` and `assertions`, if the plan has an audit.
    pub of_logs: Vec<Verdict>,
}

/// `None` if there is nothing to add to the verdicts on the history.
pub(in crate::check) fn failures(stored: &RecordedTrial<'_>, earlier: &[Verdict]) -> Option<NodeFailures> {
    let trial = Trial::of(stored, earlier)?;
    let is_audited = trial.plan.audit.is_some();
    let down = down(&trial, stored, earlier);
    if !is_audited && down.is_empty() && !trial.exits().iter().any(Exit::may_be_clean) {
        return None;
    }
    let failures = Failures::of(&trial, &down);
    let crashes = if is_audited { crashes::verdict(&trial, &failures) } else { None };
    let assertions = if is_audited { assertions::verdict(&trial) } else { None };
    let exits = match earlier.iter().find(|verdict| is_of_exits(verdict)) {
        Some(of_exits) if crashes.is_none() => crashes::without_clean_shutdowns(&trial, &failures, of_exits),
        _ => None,
    };
    let recovery = match earlier.iter().find(|verdict| verdict.checker == recovery::NAME) {
        Some(of_reads) if !down.is_empty() => Some(down_nodes::recovery(&trial, &down, &failures, of_reads)),
        of_reads => of_reads.cloned(),
    };
    Some(NodeFailures { exits, recovery, of_logs: crashes.into_iter().chain(assertions).collect() })
}

/// Whether this is the verdict on the exits in the history.
pub(in crate::check) fn is_of_exits(verdict: &Verdict) -> bool {
    figure::CRASHES.of(verdict).is_some()
}

/// The instances that were down in the end.
fn down(trial: &Trial<'_>, stored: &RecordedTrial<'_>, earlier: &[Verdict]) -> Vec<Down> {
    let has_exit = |down: &Down, is_meant: fn(&Exit) -> bool| {
        trial.exits().iter().any(|exit| exit.instance == down.instance && is_meant(exit))
    };
    let mut down = down_nodes::silent(earlier);
    down.retain(|it| has_exit(it, |exit| !exit.may_be_clean()));
    if let Some(Ok(record)) = &stored.audit {
        // A node in a crash loop may have been running when the audit looked. Any other has been started again.
        down.retain(|it| has_exit(it, |exit| exit.was_restarted));
        down.retain(|it| record.down.iter().all(|known| known.instance != it.instance));
        down.extend(record.down.iter().cloned());
    }
    down
}

/// The verdicts on what the audit did with the nodes at the end of the trial.
pub(super) fn steps(stored: &RecordedTrial<'_>, earlier: &[Verdict]) -> Vec<Verdict> {
    match (&stored.audit, Trial::of(stored, earlier)) {
        (Some(Ok(record)), Some(trial)) => steps::verdicts(&trial, record, earlier),
        // The verdict `trial` already says why a trial that ended early was not audited.
        (Some(Err(why)), _) if stored.plan.requires_audit() && stored.early_end().is_none() => {
            vec![Verdict::new("audit", Validity::Unknown, format!("the nodes were not audited: {why}"))]
        }
        _ => Vec::new(),
    }
}

/// A verdict that says what was not checked, and does not affect the result.
fn skipped(checker: &str, why: impl Into<String>) -> Verdict {
    Verdict::new(checker, Validity::Valid, why).with(figure::UNCHECKED, true)
}

/// The first few sentences, and how many others there are.
fn summary(sentences: &[String]) -> String {
    const SHOWN_MAX: usize = 3;
    match sentences.split_at_checked(SHOWN_MAX) {
        Some((shown, others @ [_, ..])) => format!("{}; and {} more", shown.join("; "), others.len()),
        _ => sentences.join("; "),
    }
}

/// One of our own expressions. They are ASCII only, which compiles and matches much faster.
/// The words of an error message that are the same in every run.
pub(crate) fn message_identity(message: &str) -> String {
    cause::stable(&cause::without_strings(message), &[])
}

fn regex(patterns: &[&str]) -> regex_automata::meta::Regex {
    let syntax = regex_automata::util::syntax::Config::new().unicode(false).utf8(false);
    regex_automata::meta::Regex::builder()
        .syntax(syntax)
        .build_many(patterns)
        .expect("the expressions are valid")
}

/// What the first group of an expression matches.
fn captured<'l>(regex: &regex_automata::meta::Regex, line: &'l str) -> Option<&'l str> {
    let mut captures = regex.create_captures();
    regex.captures(line, &mut captures);
    line.get(captures.get_group(1)?.range())
}
