//! The verdicts on the nodes themselves (`docs/guides/audit.md`), from their logs and from `audit.json`.
//!
//! | module | what it does |
//! |---|---|
//! | `wrappers` | removes prefixes, JSON and logfmt from a log's lines |
//! | `formats`, `scan` | describe what runtimes print when they fail; find that in a log |
//! | `cause`, `erlang` | reduce it, or a process's last lines, to one line and a fingerprint |
//! | `exits`, `failures` | read the exits in the history; match them with what the logs have |
//! | `children` | reads the notes that a process below the main one has died of a signal |
//! | `excuses` | says whether a node stopped on purpose |
//! | `network`, `timeline` | say whether a lost connection explains a failure; when its line was logged |
//! | `crashes`, `assertions` | the verdicts on those failures, and on the output of the Antithesis SDKs |
//! | `down_nodes` | adds the nodes that were down in the end to the verdict `recovery` |
//! | `steps` | the verdicts `replicas`, `members`, `restart` and `data-check` |

mod assertions;
mod cause;
mod children;
mod crashes;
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

pub(crate) use assertions::EVENTS;
pub(crate) use steps::{REPLICAS, RESTART};

use super::log_files::LogFiles;
use crate::check::verdicts;
use crate::files::{self, file};
use crate::plan::TrialSpec;
use crate::run::audit::record::AuditRecord;
use elenchus_core::budget::Budget;
use elenchus_core::figure;
use elenchus_core::verdict::{Validity, Verdict};
use elenchus_report::secrets;
use excuses::Hardship;
use exits::Exit;
use failures::Failures;
use std::cell::OnceCell;
use std::path::Path;
use std::time::Duration;
use timeline::Timeline;

/// The checkers of this module. A shortage of the testbed can make any of them fail.
pub(crate) const CHECKERS: [&str; 6] =
    [steps::MEMBERS, crashes::CHECKER, assertions::CHECKER, REPLICAS, RESTART, steps::DATA_CHECK];

/// Whether every failure that a verdict lets pass has an excuse. A hunt does not list such trials.
pub(crate) const EXPECTED: figure::Figure<bool> = figure::Figure::new("expected");

/// A stored trial.
struct Trial<'t> {
    folder: &'t Path,
    plan: &'t TrialSpec,
    logs: LogFiles,
    budget: Budget,
    /// The figure `crashes`, which has one entry for each exit.
    crashes: Vec<serde_json::Value>,
    /// Most trials have no failure, and their histories need not be read again.
    events: OnceCell<Events>,
}

#[derive(Default)]
struct Events {
    exits: Vec<Exit>,
    hardships: Vec<Hardship>,
    timeline: Timeline,
}

impl<'t> Trial<'t> {
    fn new(folder: &'t Path, plan: &'t TrialSpec, time: Duration, verdicts: &[Verdict]) -> Trial<'t> {
        Trial {
            folder,
            plan,
            logs: LogFiles::of(folder, &plan.instances()),
            budget: Budget::new(time, usize::MAX),
            crashes: verdicts.iter().find_map(|verdict| figure::CRASHES.of(verdict)).unwrap_or_default(),
            events: OnceCell::new(),
        }
    }

    fn events(&self) -> &Events {
        self.events.get_or_init(|| {
            // The checkers have read the same file, and reported any error.
            let Ok(read) = files::read_history(&self.folder.join(file::HISTORY)) else {
                return Events::default();
            };
            Events {
                exits: Exit::all(&read.history, &self.crashes),
                hardships: Hardship::all(&read.history, self.plan),
                timeline: Timeline::of(&read.history, self.folder),
            }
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

/// Adds the audit's verdicts to those of the checkers. `time` limits the search of the logs.
pub(crate) fn review(folder: &Path, plan: &TrialSpec, time: Duration, verdicts: &mut Vec<Verdict>) {
    let mut down = down_nodes::silent(verdicts);
    let has_exits = verdicts.iter().any(|verdict| figure::CRASHES.of(verdict).is_some());
    if plan.audit.is_none() && !has_exits {
        return;
    }
    let trial = Trial::new(folder, plan, time, verdicts);
    down.retain(|it| trial.exits().iter().any(|exit| exit.instance == it.instance && !exit.may_be_clean()));
    if plan.audit.is_none() {
        if !down.is_empty() || trial.exits().iter().any(Exit::may_be_clean) {
            let failures = Failures::of(&trial, &down);
            crashes::discount_clean_shutdowns(&trial, &failures, verdicts);
            down_nodes::describe(&trial, &down, &failures, verdicts);
        }
        return;
    }
    let record = AuditRecord::read(folder);
    if let Ok(record) = &record {
        // A node in a crash loop may have been running at that moment. Any other has been started again.
        down.retain(|it| trial.exits().iter().any(|exit| exit.instance == it.instance && exit.was_restarted));
        down.retain(|it| record.down.iter().all(|known| known.instance != it.instance));
        down.extend(record.down.iter().cloned());
    }
    let failures = Failures::of(&trial, &down);
    match crashes::verdict(&trial, &failures) {
        Some(crashes) => {
            verdicts.retain(|verdict| figure::CRASHES.of(verdict).is_none());
            verdicts.push(crashes);
        }
        None => crashes::discount_clean_shutdowns(&trial, &failures, verdicts),
    }
    down_nodes::describe(&trial, &down, &failures, verdicts);
    verdicts.extend(assertions::verdict(&trial));
    match record {
        Ok(record) => steps::add(&trial, &record, verdicts),
        Err(why) if plan.requires_audit() && verdicts::cut_short(folder).is_none() => {
            verdicts.push(Verdict::new(
                "audit",
                Validity::Unknown,
                format!("the nodes were not audited: {why}"),
            ));
        }
        Err(_) => {}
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
