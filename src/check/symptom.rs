//! Which violations can be symptoms of one bug, and what each is called in a sentence.

use super::checks::audit::{ASSERTIONS, DATA_CHECK, MEMBERS, REPLICAS, RESTART};
use elenchus_checkers::{convergence, durability, linearizability, progress, recovery, set_full};
use elenchus_core::command_run::COMMAND;

/// Who sees that data is wrong or missing. One loss can show in either place, and in several classes there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WrongData {
    AtClients,
    InReplicas,
}

pub(crate) fn checker(signature: &str) -> &str {
    signature.split_once('/').map_or(signature, |(checker, _)| checker)
}

/// `None` for other violations.
pub(crate) fn wrong_data(signature: &str) -> Option<WrongData> {
    match checker(signature) {
        linearizability::NAME | durability::NAME | set_full::NAME => Some(WrongData::AtClients),
        REPLICAS | convergence::NAME => Some(WrongData::InReplicas),
        _ => None,
    }
}

/// Whether two violations are reported by one checker, or show wrong data in the same place.
pub(crate) fn is_in_same_place(one: &str, other: &str) -> bool {
    checker(one) == checker(other) || wrong_data(one).is_some() && wrong_data(one) == wrong_data(other)
}

/// Whether a violation may only follow from another one, as an outage follows from a crash.
pub(crate) fn is_aftermath(signature: &str) -> bool {
    [recovery::NAME, progress::NAME, RESTART, DATA_CHECK].contains(&checker(signature))
}

/// Whether `other` can be a symptom of the same bug as `own`, if they occur together. Two crashes never are, since their
/// fingerprints tell their causes apart. `is_node_down` says whether a node could not start again.
pub(crate) fn may_accompany(own: &str, other: &str, is_node_down: bool) -> bool {
    use elenchus_checkers::{consensus, transactions};
    match (checker(own), checker(other)) {
        // Damaged files that do no harm are a bug of their own.
        (_, DATA_CHECK) => is_node_down,
        _ if is_aftermath(other) => true,
        (consensus::NAME, consensus::NAME) | (transactions::NAME, transactions::NAME) => true,
        (consensus::NAME, _) => wrong_data(other).is_some(),
        _ => wrong_data(own).is_some() && wrong_data(other).is_some(),
    }
}

/// Whether a violation may only follow from an `other` one of its trial, unless it proves to have its own cause. The list
/// of members is replicated state too, so it can differ whenever a node's state is known to be wrong.
pub(crate) fn may_follow_from(signature: &str, other: &str) -> bool {
    let shows_wrong_state = wrong_data(other) == Some(WrongData::InReplicas) || checker(other) == ASSERTIONS;
    checker(signature) == MEMBERS && shows_wrong_state
}

/// Whether a test has failed in its run with a call fault. These classes only say what the proxy saw before that.
pub(crate) fn is_test_failure(signature: &str) -> bool {
    const CLASSES: [&str; 4] =
        ["command/assertion", "command/duplicate-write", "command/false-error", "command/foreign-reply"];
    CLASSES.iter().any(|class| super::signature::is_named(signature, class))
}

/// What goes wrong, as a clause. The first signature decides, unless another shows that writes were lost.
pub(crate) fn clause(signatures: &[String]) -> String {
    let first = signatures.first().map_or("", String::as_str);
    let has_loss = signatures.iter().any(|it| [durability::NAME, set_full::NAME].contains(&checker(it)));
    let clause = match checker(first) {
        _ if has_loss && wrong_data(first).is_some() => "Acknowledged writes are lost",
        linearizability::NAME => "Clients get stale or impossible values",
        REPLICAS | convergence::NAME => "Replicas diverge",
        COMMAND if is_test_failure(first) => "A test fails",
        "crashes" if first.starts_with("crashes/data-race") => "A node has a data race",
        "crashes" => "A node crashes",
        ASSERTIONS => "An assertion fails",
        "shutdown" => "A node does not shut down",
        MEMBERS => "Nodes disagree about the members",
        "isolation" => "Transactions are not isolated",
        DATA_CHECK => "A node's files are damaged",
        recovery::NAME | RESTART => "The cluster does not recover",
        progress::NAME => "The cluster stalls",
        other => {
            return match first.split_once('/') {
                Some((_, class)) => format!("The check `{other}` reports `{class}`"),
                None => format!("The check `{other}` fails"),
            };
        }
    };
    clause.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_and_replicas_are_different_places() {
        assert!(is_in_same_place("linearizability/stale-read", "durability/lost-write"));
        assert!(is_in_same_place("members/diverged-members", "members/other"));
        assert!(!is_in_same_place("linearizability/stale-read", "replicas/diverged"));
        assert!(!is_in_same_place("members/diverged-members", "crashes/exit"));
    }

    #[test]
    fn two_crashes_stay_apart_and_the_forms_of_one_loss_do_not() {
        assert!(may_accompany("linearizability/stale-read", "replicas/diverged", false));
        assert!(may_accompany("crashes/exit-00000001", "data-check/damaged-data-00000002", true));
        assert!(!may_accompany("crashes/exit-00000001", "data-check/damaged-data-00000002", false));
        assert!(!may_accompany("crashes/panic-00000001", "crashes/panic-00000002", true));
        assert!(!may_accompany("crashes/panic-00000001", "shutdown/hang", false));
        assert!(!may_accompany("crashes/panic-00000001", "linearizability/stale-read", false));
    }
}
