//! What the trials of a campaign found and reached, taken together.

use super::Found;
use super::{Ending, Row, Rows, UNNAMED};
use elenchus_checkers::recovery;
use std::collections::{BTreeMap, BTreeSet};

impl Row {
    /// What trials with the same cause probably share: their first checker that objected, and its class.
    pub(crate) fn signature(&self) -> String {
        let end = format!("{:?}", self.end).to_lowercase();
        match self.found.first() {
            None => end,
            Some(found) if self.end != Ending::Invalid && found.signature.is_none() => {
                format!("{end}: {}", found.checker)
            }
            Some(found) => self.signature_of(found),
        }
    }

    /// Whether this fault or scenario hit, in a trial with a verdict.
    pub(crate) fn has_tested(&self, name: &str) -> bool {
        let has_hit = self.hit.iter().any(|kind| kind == name) || self.scenarios.get(name) == Some(&true);
        has_hit && matches!(self.end, Ending::Valid | Ending::Invalid)
    }

    fn signature_of(&self, found: &Found) -> String {
        match &found.signature {
            Some(signature) => signature.clone(),
            // The results of earlier releases have no fingerprints.
            None if self.has_node_down && found.checker == recovery::NAME => "recovery/node-down".into(),
            None if found.class == UNNAMED => found.checker.clone(),
            None => format!("{}/{}", found.checker, found.class),
        }
    }

    /// The family of the violation that has this signature here.
    pub(crate) fn family_of(&self, signature: &str) -> Option<&str> {
        self.found.iter().find(|found| found.signature.as_deref() == Some(signature))?.family.as_deref()
    }

    /// Whether the violation that has this signature here belongs to that family.
    pub(crate) fn is_of_family(&self, signature: &str, family: Option<&str>) -> bool {
        family.is_some() && self.family_of(signature) == family
    }

    /// The signature of each separate violation.
    pub(crate) fn signatures(&self) -> BTreeSet<String> {
        self.findings().into_keys().collect()
    }

    /// Whether another run of its trial has shown the same. Timing may decide how a retried write fails its test.
    pub(crate) fn recurs_in(&self, again: &Row) -> bool {
        let is_related = |own: &String| {
            let family = self.family_of(own);
            again.signatures().iter().any(|other| other == own || again.is_of_family(other, family))
        };
        again.end == Ending::Invalid && self.signatures().iter().any(is_related)
    }

    /// The signature and the reason of each separate violation. Most trials have one.
    pub(crate) fn findings(&self) -> BTreeMap<String, &str> {
        let separate = self.found.iter().filter_map(|it| Some((self.signature_of(it), it.why.as_deref()?)));
        // A crash must not hide what a later checker has found.
        let other = self.found.iter().find(|it| it.why.is_none() && self.end == Ending::Invalid);
        let whole = [self.signature()].into_iter().chain(other.map(|it| self.signature_of(it)));
        whole.map(|signature| (signature, &*self.why)).chain(separate).collect()
    }
}

/// The trials with this result, by signature.
pub(crate) fn grouped(rows: &Rows, end: Ending) -> BTreeMap<String, Vec<&Row>> {
    let mut groups: BTreeMap<String, Vec<&Row>> = BTreeMap::new();
    for row in rows.values().filter(|row| row.end == end && !row.is_void()) {
        row.findings().into_keys().for_each(|signature| groups.entry(signature).or_default().push(row));
    }
    groups
}

/// Lines that say in how many trials each scenario hit and each log event occurred, and which never did.
pub(crate) fn reached(rows: &Rows) -> Vec<String> {
    let lines = |of: fn(&Row) -> &BTreeMap<String, bool>, labels: [&str; 2]| {
        let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
        for (name, is_reached) in rows.values().flat_map(of) {
            *counts.entry(name).or_default() += usize::from(*is_reached);
        }
        let mut lists = [Vec::new(), Vec::new()];
        for (name, count) in counts {
            match count {
                0 => lists[1].push(name.to_owned()),
                _ => lists[0].push(format!("{name} {count}")),
            }
        }
        let lists = labels.into_iter().zip(lists).filter(|(_, list)| !list.is_empty());
        Vec::from_iter(lists.map(|(label, list)| format!("{label}: {}", list.join(", "))))
    };
    let scenarios = ["trials that each scenario hit", "scenarios that ran but never hit"];
    let events = ["trials that reached each log event", "log events never reached"];
    [
        super::crash_points::summary(rows),
        lines(|row| &row.scenarios, scenarios),
        lines(|row| &row.events, events),
        accepted(rows),
        never_audited(rows),
    ]
    .concat()
}

/// In how many trials each known finding occurred, by signature.
pub(super) fn accepted_counts(rows: &Rows) -> BTreeMap<String, usize> {
    let mut counts = BTreeMap::new();
    for signature in rows.values().flat_map(|row| &row.accepted) {
        *counts.entry(signature.clone()).or_default() += 1;
    }
    counts
}

/// A line for each known finding that occurred.
pub(crate) fn accepted(rows: &Rows) -> Vec<String> {
    accepted_counts(rows)
        .iter()
        .map(|(signature, count)| format!("accepted: {signature} in {count} of {} trials", rows.len()))
        .collect()
}

/// A line for each check of the audit that every trial has skipped.
fn never_audited(rows: &Rows) -> Vec<String> {
    let mut checks: BTreeMap<&str, Option<&str>> = BTreeMap::new();
    for (checker, skipped) in rows.values().flat_map(|row| &row.audited) {
        let reason = checks.entry(checker).or_insert(skipped.as_deref());
        *reason = reason.filter(|_| skipped.is_some());
    }
    checks.into_iter().filter_map(|(checker, why)| Some(format!("skipped: {checker}: {}", why?))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_failure_is_a_recurrence_only_if_both_follow_the_same_retry() {
        let of_family = |signature: &str, family: Option<&str>| {
            let mut row = Row::example(Ending::Invalid, &[signature]);
            row.found[0].signature = Some(signature.into());
            row.found[0].family = family.map(Into::into);
            row
        };
        let recurs = |own, other| {
            of_family("command/false-error-00000001", own)
                .recurs_in(&of_family("command/assertion-00000002", other))
        };
        assert!(recurs(Some("resent by command"), Some("resent by command")));
        assert!(!recurs(Some("resent by command"), None));
        assert!(!recurs(None, None));
    }
}
