//! Gives the replicas time to converge, and compares them.

use super::record::Step;
use super::{Auditor, Runner, Stop, await_task, list};
use elenchus_checkers::convergence::CONVERGENCE_TIME_MAX;
use elenchus_core::process::NodeId;
use elenchus_core::time::Time;
use std::time::Duration;

/// How long a replica may keep catching up.
const CATCH_UP_MAX: Duration = Duration::from_secs(120);
/// The pause between two rounds grows with the wait.
const PAUSE_MIN: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(1);

impl Auditor<'_> {
    pub(super) fn compare_replicas(&self, runner: &mut Runner<'_>) -> Result<Step, Stop> {
        if !self.spec.compare {
            return Ok(Step::Skipped("the campaign has `converges = false`".into()));
        }
        if let Some(failed) = self.watched().iter().find(|it| it.cluster.had_disk_error(&it.instance)) {
            return Ok(Step::Skipped(format!(
                "{} may have stopped on purpose after a disk error",
                failed.instance
            )));
        }
        // Positions tell a lagging replica from a diverged one, so digests come first.
        let digests = self.compare_digests(runner)?;
        Ok(match digests {
            None => self.compare_peeks(runner)?,
            Some(Step::Passed(first)) => match self.compare_peeks(runner)? {
                Step::Passed(second) => Step::Passed(format!("{first}; {second}")),
                Step::Skipped(_) => Step::Passed(first),
                failure => failure,
            },
            Some(Step::Skipped(why)) => match self.compare_peeks(runner)? {
                Step::Skipped(_) => Step::Skipped(why),
                peeks => peeks,
            },
            Some(failure) => failure,
        })
    }
}

/// The time that replicas get. One whose state still changes is lagging, and gets more.
pub(super) struct Patience {
    began: Time,
    changed: Time,
}

impl Patience {
    pub fn new(now: Time) -> Patience {
        Patience { began: now, changed: now }
    }

    pub fn saw_change(&mut self, now: Time) {
        self.changed = now;
    }

    /// Whether nothing has changed for so long that nothing will.
    pub fn has_settled(&self, now: Time) -> bool {
        now.since(self.changed) >= CONVERGENCE_TIME_MAX
    }

    pub fn is_over(&self, now: Time) -> bool {
        self.has_settled(now) || now.since(self.began) >= CATCH_UP_MAX
    }

    pub fn pause(&self, runner: &mut Runner<'_>) -> Result<(), Stop> {
        let pause = (runner.now().since(self.began) / 4).clamp(PAUSE_MIN, PAUSE_MAX);
        await_task(runner, async move { tokio::time::sleep(pause).await })
    }
}

/// ``n1, n3: `17`; n2: `12` ``
pub(super) fn by_value<'a>(answers: impl IntoIterator<Item = (&'a NodeId, &'a str)>) -> String {
    let mut groups: Vec<(&str, Vec<&NodeId>)> = Vec::new();
    for (node, value) in answers {
        match groups.iter_mut().find(|(known, _)| *known == value) {
            Some((_, nodes)) => nodes.push(node),
            None => groups.push((value, vec![node])),
        }
    }
    let groups =
        groups.into_iter().map(|(value, nodes)| format!("{}: `{}`", list(nodes), value.replace('`', "'")));
    Vec::from_iter(groups).join("; ")
}
