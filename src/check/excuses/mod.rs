//! Reasons not to blame the system for a violation.
//!
//! An excuse has a reason and the guarantees that it covers. `conclude` makes each violation that it covers `unknown`.
//! No excuse makes a trial pass.
//!
//! | module | what is to blame instead |
//! |---|---|
//! | `faults` | a fault that does not fit the program, or that was not healed |
//! | `testbed` | a lost host or relay, a failed hook, or Kubernetes |
//! | `client` | a client that could not have shown a recovery |
//! | `shortage` | too little disk space, or too few open files |
//! | `unseen_syncs` | a simulated disk that cannot see every sync |
//! | `settings` | containers that may lack a setting of a known system |

pub(super) mod client;
mod faults;
mod settings;
pub(super) mod shortage;
mod testbed;
mod unseen_syncs;

use super::checks::{audit, log_patterns, operations};
use super::remarks::seen_at;
use super::trial::RecordedTrial;
use elenchus_checkers::{convergence, durability, progress, recovery};
use elenchus_core::event::Index;
use elenchus_core::verdict::{Validity, Verdict};

/// Looks for excuses. It gets the verdicts as the earlier excuses have left them.
type Search = fn(&RecordedTrial<'_>, &[Verdict]) -> Vec<Excuse>;

/// A violation gets the first excuse that covers it, so the more certain ones come first.
pub(super) const ALL: &[Search] = &[
    faults::excuses,
    testbed::noted,
    client::excuses,
    shortage::excuses,
    unseen_syncs::excuses,
    testbed::pods,
    settings::excuses,
];

pub(super) struct Excuse {
    /// Completes "not proven, because …".
    pub reason: String,
    scope: Scope,
}

/// The violations that an excuse covers.
enum Scope {
    Everything,
    Guarantees(&'static [Guarantee]),
    /// Those of liveness that rest only on requests that failed.
    FailedRequests,
    /// Those that became visible after this event.
    After(Index),
    /// The same, but only those that lost data can explain.
    DataAfter(Index),
}

/// What a verdict is about, as far as excuses tell verdicts apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Guarantee {
    /// The healed cluster answers.
    Recovery,
    /// A quorum answers during faults.
    Progress,
    /// All nodes answer alike in the end.
    Convergence,
    /// The final reads have all acknowledged writes.
    Durability,
    /// The cluster answers after the audit's restart.
    Restart,
    /// The replicas have the same data.
    Replicas,
    /// No node crashes, hangs, damages its files or logs an error.
    NodeHealth,
    /// The answers themselves are right, or whatever a checker program finds in the trial's files.
    Correctness,
}

/// The guarantees that need the nodes to keep working. No trouble of the testbed excuses a wrong answer.
const LIVENESS: &[Guarantee] = &[
    Guarantee::Recovery,
    Guarantee::Progress,
    Guarantee::Convergence,
    Guarantee::Restart,
    Guarantee::Replicas,
    Guarantee::NodeHealth,
];

/// The guarantees that need the nodes to keep their data.
const DATA: &[Guarantee] = &[
    Guarantee::Correctness,
    Guarantee::Durability,
    Guarantee::Convergence,
    Guarantee::Replicas,
    Guarantee::Restart,
];

impl Guarantee {
    fn of(verdict: &Verdict, trial: &RecordedTrial<'_>) -> Guarantee {
        match trial.built_in_name(verdict) {
            Some(recovery::NAME | elenchus_core::command_run::COMMAND) => Guarantee::Recovery,
            Some(progress::NAME) => Guarantee::Progress,
            Some(convergence::NAME) => Guarantee::Convergence,
            Some(durability::NAME) => Guarantee::Durability,
            Some(audit::RESTART) => Guarantee::Restart,
            Some(audit::REPLICAS) => Guarantee::Replicas,
            Some(log_patterns::CHECKER | operations::SHUTDOWN) => Guarantee::NodeHealth,
            Some(name) if audit::CHECKERS.contains(&name) => Guarantee::NodeHealth,
            // It may report work that the healed nodes have not finished.
            None if trial.is_of_live_check(verdict) => Guarantee::Recovery,
            _ => Guarantee::Correctness,
        }
    }
}

impl Excuse {
    fn new(reason: impl Into<String>, scope: Scope) -> Excuse {
        Excuse { reason: reason.into(), scope }
    }

    pub fn covers(&self, verdict: &Verdict, trial: &RecordedTrial<'_>) -> bool {
        self.scope.covers(verdict, trial)
    }
}

impl Scope {
    fn covers(&self, verdict: &Verdict, trial: &RecordedTrial<'_>) -> bool {
        if verdict.validity != Validity::Invalid {
            return false;
        }
        let guarantee = Guarantee::of(verdict, trial);
        match self {
            Scope::Everything => true,
            Scope::Guarantees(covered) => covered.contains(&guarantee),
            Scope::FailedRequests => {
                LIVENESS.contains(&guarantee) && verdict.class.as_deref() == Some(recovery::CLASS)
            }
            // A live check saw its violations at the end, however early their operations were.
            Scope::After(_) if trial.is_of_live_check(verdict) => true,
            Scope::After(event) => *event < seen_at(verdict),
            Scope::DataAfter(event) => DATA.contains(&guarantee) && *event < seen_at(verdict),
        }
    }
}
