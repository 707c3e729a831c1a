//! Says what a pass means: how often the situations that expose bugs occurred in a trial.
//!
//! The verdict is always `valid`. If the workload exists to provoke something that never happened,
//! it has a warning that names the setting to change.

mod counts;
#[cfg(test)]
mod tests;

use crate::exhibits::count;
use counts::Counts;
use elenchus_core::budget::Budget;
use elenchus_core::checker::Checker;
use elenchus_core::event::Kind;
use elenchus_core::fault_log::{self, Noted};
use elenchus_core::fault_traits::Trait;
use elenchus_core::figure;
use elenchus_core::generator::OptionalRequest;
use elenchus_core::history::{History, Malformed};
use elenchus_core::note::NoteKind;
use elenchus_core::verdict::{Validity, Verdict};

/// The checker's name in verdicts.
pub const NAME: &str = "exercised";

/// The checker, with what the workload is meant to provoke.
#[derive(Clone, Debug, Default)]
pub struct Exercised {
    /// The functions that the workload declares as writes.
    pub writes: Option<Vec<String>>,
    /// Whether keys 2n and 2n + 1 are read together, so that writes to both race.
    pub has_pairs: bool,
    /// Whether writes should race, and conditions be refused.
    pub expects_races: bool,
    /// Whether keys should be deleted.
    pub expects_deletes: bool,
    /// Whether reads should return what was written before a fault.
    pub expects_read_back: bool,
    /// Whether another node can take over from the leader.
    pub expects_failover: bool,
}

impl Exercised {
    fn warnings(&self, counts: &Counts, notes: &[Noted]) -> Vec<String> {
        let left_out = notes.iter().filter(|note| note.is(NoteKind::LeftOut));
        let left_out: Vec<_> =
            left_out.filter_map(|note| note.field("request").zip(note.field("error"))).collect();
        let lacks_delete = left_out.iter().any(|(request, _)| *request == OptionalRequest::Delete.name());
        let missed = [
            (
                self.expects_races && counts.racing == 0,
                "no two writes to one key overlapped; raise --concurrency, --rate or --time-limit",
            ),
            (
                self.expects_races && counts.has_cas && counts.refused == 0,
                "no compare-and-set was refused, so conditions were not tested; raise --time-limit or --rate",
            ),
            (
                self.expects_deletes && counts.has_cas && !lacks_delete && counts.deletes == 0,
                "no key was deleted; raise --time-limit or --rate",
            ),
            (
                self.expects_read_back && counts.has_faults && counts.read_back == 0,
                "no acknowledged write was read back after a fault, so data loss was not tested; raise \
                 --time-limit or --nemesis-interval, or schedule the faults later",
            ),
        ];
        let left_out = left_out.iter().map(|(request, error)| {
            format!(
                "the trial ran without `{request}`, because trying it failed: {}",
                crate::trial::quoted(error)
            )
        });
        left_out.chain(missed.into_iter().filter(|(is, _)| *is).map(|(_, text)| text.into())).collect()
    }
}

/// How often the leader of any group changed; `None` if the cluster reports no leaders.
fn leader_changes(notes: &[Noted]) -> Option<usize> {
    let (mut leaders, mut changes) = (std::collections::BTreeMap::new(), 0);
    for note in notes.iter().filter(|note| note.is(NoteKind::Leader)) {
        let (group, node) = ((note.field("role"), note.field("range")), note.field("node"));
        changes += usize::from(leaders.insert(group, node).is_some_and(|before| before != node));
    }
    (!leaders.is_empty()).then_some(changes)
}

/// A warning if faults aimed at the leader of a cluster in which it never changed.
fn missed_failover(history: &History) -> Option<String> {
    let deposes = |span: &&fault_log::Span| {
        Trait::Abrupt.is_of(&span.fault)
            && span.hit()
            && span.target.as_ref().is_some_and(|fault| fault.is_at_leaders())
    };
    let faults = fault_log::spans(history).iter().filter(deposes).count();
    let advice = "so no failover was tested; raise --nemesis-interval or --failover-time";
    (faults > 0)
        .then(|| format!("{} hit the leader, but it was never replaced, {advice}", count(faults, "fault")))
}

/// A warning for a trial without faults. A client that cannot decode damaged data reports it as indeterminate.
fn unexplained_errors(history: &History) -> Option<String> {
    const ONE_IN: usize = 50;
    let completions = || history.invocations().filter_map(|call| history.partner(call));
    let indeterminate = completions().filter(|done| history.kind(*done) == Kind::Info).count();
    (indeterminate * ONE_IN > completions().count()).then(|| {
        format!(
            "{} ended indeterminate without any fault, and may hide a violation; see `stats`",
            count(indeterminate, "operation")
        )
    })
}

impl Checker for Exercised {
    fn name(&self) -> &str {
        NAME
    }

    fn check(&self, history: &History, _budget: &Budget) -> Result<Verdict, Malformed> {
        let (counts, notes) = (Counts::of(history, self), fault_log::notes(history));
        let leader_changes = leader_changes(&notes);
        let racing = if counts.racing == 0 && counts.has_unknown_access {
            "racing writes not counted (the operations' names do not say which write)".to_owned()
        } else {
            count(counts.racing, "racing write")
        };
        let parts = [
            Some(racing),
            (counts.has_cas || counts.refused > 0).then(|| count(counts.refused, "refused condition")),
            (self.expects_deletes && counts.has_cas || counts.deletes > 0)
                .then(|| count(counts.deletes, "delete")),
            match counts.has_faults {
                true if counts.read_back == 0 && !self.expects_read_back => None,
                true => Some(format!("{} read back after a fault", count(counts.read_back, "write"))),
                false => Some("no faults".into()),
            },
            leader_changes.map(|changes| count(changes, "leader change")),
        ];
        let why = parts.into_iter().flatten().collect::<Vec<_>>().join(", ");
        let verdict = Verdict::new(NAME, Validity::Valid, why)
            .with_figure("racing_writes", counts.racing)
            .with_figure("refused_conditions", counts.refused)
            .with_figure("deletes", counts.deletes)
            .with_figure("writes_read_back", counts.read_back)
            .with_figure("leader_changes", leader_changes);
        let mut warnings = self.warnings(&counts, &notes);
        if self.expects_races && !counts.has_faults {
            warnings.extend(unexplained_errors(history));
        }
        if self.expects_failover && leader_changes == Some(0) {
            warnings.extend(missed_failover(history));
        }
        Ok(if warnings.is_empty() { verdict } else { verdict.with(figure::WARNINGS, warnings) })
    }
}
