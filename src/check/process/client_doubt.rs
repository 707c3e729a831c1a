//! Asks whether a violation rests on the client's claim that an operation had no effect.
//!
//! A client that reports a timeout as `fail` makes a correct system look wrong, because the write may still happen.

use crate::check::checks::audit::message_identity;
use crate::terminal;
use elenchus_core::budget::Budget;
use elenchus_core::checker::Checker;
use elenchus_core::event::{Index, Kind};
use elenchus_core::history::History;
use elenchus_core::process::Process;
use elenchus_core::value::Value;
use elenchus_core::verdict::{Validity, Verdict};
use std::cell::LazyCell;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

/// It needs a copy of the history, and must not cost the check its verdict.
const EVENTS_MAX: usize = 500_000;
const TIME_MAX: Duration = Duration::from_secs(5);
/// How many kinds of error are tried alone.
const ERRORS_MAX: usize = 4;

/// The failures whose errors differ only in their values.
struct Failures {
    identity: String,
    first_error: String,
    count: usize,
}

/// A function that gives the doubt about a violation, if that disappears when failures are read as indeterminate.
pub(super) fn of(
    checkers: &[Box<dyn Checker>],
    history: &History,
    budget: &Budget,
) -> impl Fn(&Verdict) -> Option<String> {
    // Most trials have no violation, and need no pass over their events.
    let failures = LazyCell::new(|| failures(history));
    let time = budget.remaining().map_or(TIME_MAX, |left| TIME_MAX.min(left / 4));
    let budget = budget.clone().within(time);
    move |violation| {
        if history.len() > EVENTS_MAX {
            return None;
        }
        let checker = checkers.iter().find(|checker| checker.name() == violation.checker)?;
        let passes = |doubted: &[Failures]| is_valid_without(&**checker, history, doubted, &budget);
        if failures.is_empty() || !passes(&failures) {
            return None;
        }
        let alone = failures.chunks(1).take(ERRORS_MAX).find(|one| failures.len() > 1 && passes(one));
        Some(sentence(alone.unwrap_or(&failures)))
    }
}

fn text(error: Option<&Value>) -> String {
    error.map_or_else(String::new, |error| error.as_text().map_or_else(|| error.to_string(), str::to_owned))
}

/// The most frequent come first. A refusal is an answer, and no failure.
fn failures(history: &History) -> Vec<Failures> {
    let mut groups: BTreeMap<String, Failures> = BTreeMap::new();
    for done in (0..history.len() as Index).filter(|done| history.kind(*done) == Kind::Fail) {
        let event = history.event_without_value(done);
        if !event.is_refusal() {
            let first_error = text(event.error);
            let identity = message_identity(&first_error);
            groups.entry(identity.clone()).or_insert(Failures { identity, first_error, count: 0 }).count += 1;
        }
    }
    let mut groups = Vec::from_iter(groups.into_values());
    groups.sort_by_key(|group| Reverse(group.count));
    groups
}

fn is_valid_without(checker: &dyn Checker, history: &History, doubted: &[Failures], budget: &Budget) -> bool {
    let clients = history.invocations().map(|call| history.process(call)).filter(|it| !it.is_nemesis());
    let mut last_process = clients.max().map_or(0, |process| process.0);
    let rewritten = history.rewritten(&mut |call, done| {
        let Some(done) = done.filter(|done| done.kind == Kind::Fail && !done.at(0).is_refusal()) else {
            return Ok(());
        };
        let identity = message_identity(&text(done.error.as_ref()));
        if doubted.iter().any(|failures| failures.identity == identity) {
            // An indeterminate operation ends its process, whose other operations must stay in one session.
            last_process += 1;
            call.process = Process(last_process);
            done.process = call.process;
            done.kind = Kind::Info;
        }
        Ok(())
    });
    let check = || rewritten.and_then(|history| checker.check(&history, budget));
    matches!(catch_unwind(AssertUnwindSafe(check)), Ok(Ok(verdict)) if verdict.validity == Validity::Valid)
}

fn sentence(doubted: &[Failures]) -> String {
    let quote = |failures: &Failures| match &*failures.first_error {
        "" => format!("{} without an error", failures.count),
        error => format!("{} with `{}`", failures.count, terminal::shortened(error)),
    };
    let quotes = Vec::from_iter(doubted.iter().take(ERRORS_MAX).map(quote)).join(", ");
    format!(
        "suspect the client first: the violation disappears if its `fail` results ({quotes}) count as indeterminate, \
         and a client may report `fail` only if the operation certainly had no effect"
    )
}
