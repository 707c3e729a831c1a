//! Compares each range and each condition with the state of the log at its revision.

use super::log::Log;
use super::{Operation, Stop, Violation, words};
use elenchus_core::coordination::{Key, Op, Range, Revision};
use elenchus_core::sorting::OrderBy;
use std::collections::BTreeMap;

/// A delete that must have happened, and that no client has acknowledged.
pub(super) struct Absence<'h> {
    pub key: Key,
    /// The revision of the put that it removed, if any.
    pub version: Option<Revision>,
    /// Its revision is above `after`, and at most `by`.
    pub after: Revision,
    pub by: Revision,
    /// Whether a watch has reported it, at `by`.
    pub is_reported: bool,
    pub witness: &'h Operation,
    /// The operation that saw the key at `after`.
    pub present: Option<&'h Operation>,
}

/// One write of one key.
struct Version<'h> {
    revision: Revision,
    is_put: bool,
    /// The last revision at which it was seen, and the first at which the key was absent instead.
    present: (Revision, Option<&'h Operation>),
    absent: Option<(Revision, &'h Operation)>,
}

type Keys<'h> = BTreeMap<Key, Vec<Version<'h>>>;

/// Returns the absences that remain to be explained, by their deadlines.
pub(super) fn check<'h>(log: &Log<'h>) -> Result<Vec<Absence<'h>>, Stop<'h>> {
    let mut counts = BTreeMap::<Key, usize>::new();
    for entry in log.entries.values() {
        entry.writes().iter().for_each(|(key, _)| *counts.entry(*key).or_default() += 1);
    }
    let mut keys: Keys<'_> =
        counts.into_iter().map(|(key, count)| (key, Vec::with_capacity(count))).collect();
    for (&revision, entry) in &log.entries {
        for (key, value) in entry.writes().iter() {
            let version =
                Version { revision, is_put: value.is_some(), present: (revision, None), absent: None };
            keys.entry(*key).or_default().push(version);
        }
    }
    for answer in &log.answers {
        answer
            .revision()
            .map_or(Ok(()), |revision| check_reply(log, &mut keys, answer, revision))
            .map_err(Stop::Invalid)?;
    }
    for (&revision, entry) in &log.entries {
        let Some((write, commit)) = entry.write.zip(entry.write.and_then(|write| log.commit(write))) else {
            continue;
        };
        let (key, Some(expected)) = (commit.key(), commit.if_revision) else { continue };
        observe(keys.entry(key).or_default(), revision - 1, expected, write).map_err(|actual| {
            let what = format!(
                "applied a write at revision {revision} on condition that {}",
                words::state(key, expected)
            );
            let violation = mismatch(log, "wrong-condition", write, &what, actual);
            log.unless_guessed(key, violation.given(entry.proof()))
        })?;
    }
    let mut absences = Vec::from_iter(keys.iter().flat_map(|(key, versions)| absences(log, *key, versions)));
    absences.order_by_key(|absence| absence.by);
    Ok(absences)
}

fn check_reply<'h>(
    log: &Log<'h>,
    keys: &mut Keys<'h>,
    answer: &'h Operation,
    revision: Revision,
) -> Result<(), Violation<'h>> {
    let entries = &Vec::from_iter(answer.changes());
    let wrong = |class, what| {
        let sentence = format!("{} {what}: {}", log.checker.who(answer), log.describe(answer));
        Err(Violation::new(class, answer, revision, sentence))
    };
    let (range, current) = match &log.request(answer) {
        Op::ReadRange(range) => (*range, revision),
        Op::Commit(commit) if answer.applied_at().is_some() => {
            (commit.read.unwrap_or_default(), revision - 1)
        }
        Op::Commit(commit) => {
            let found = entries.first().map_or(0, |entry| entry.revision);
            if commit.if_revision.map_or(found != 0, |expected| expected == found) {
                return wrong("wrong-condition", "did not apply a write whose condition held");
            }
            (Range::of(commit.key()), revision)
        }
        _ => return Ok(()),
    };
    let at = range.revision.unwrap_or(current);
    if at > current {
        return wrong("wrong-range", "served a revision that it did not have yet");
    }
    if !entries.is_sorted_by(|one, next| one.key < next.key)
        || entries.iter().any(|entry| entry.value.is_none() || !(range.start..range.end).contains(&entry.key))
        || range.limit.is_some_and(|limit| entries.len() > limit as usize)
    {
        return wrong("wrong-range", "returned keys out of order, or that were not asked for");
    }
    let mut rest = entries.iter().peekable();
    for (&key, versions) in keys.range_mut(range.start..range.next_page(entries).unwrap_or(range.end)) {
        let seen = rest.next_if(|entry| entry.key == key).map_or(0, |entry| entry.revision);
        observe(versions, at, seen, answer).map_err(|actual| {
            let what = format!("answered for revision {at} that {}", words::state(key, seen));
            mismatch(log, "wrong-snapshot", answer, &what, actual)
                .given(log.entries.get(&seen).and_then(|it| it.write))
        })?;
    }
    Ok(())
}

/// Notes that the key had the put of revision `seen` at revision `at`, or was absent if that is zero. An error
/// has the revision of the write that it should have had.
fn observe<'h>(
    versions: &mut [Version<'h>],
    at: Revision,
    seen: Revision,
    by: &'h Operation,
) -> Result<(), Revision> {
    let count = versions.partition_point(|version| version.revision <= at);
    match versions[..count].last_mut() {
        None | Some(Version { is_put: false, .. }) if seen == 0 => {}
        Some(put) if seen == 0 => put.absent = put.absent.filter(|first| first.0 <= at).or(Some((at, by))),
        Some(put) if put.is_put && put.revision == seen => {
            put.present = if at > put.present.0 { (at, Some(by)) } else { put.present };
        }
        other => return Err(other.map_or(0, |version| version.revision)),
    }
    Ok(())
}

fn mismatch<'h>(
    log: &Log<'h>,
    class: &'static str,
    guilty: &'h Operation,
    what: &str,
    actual: Revision,
) -> Violation<'h> {
    let entry = log.entries.get(&actual);
    let truth = entry.map_or("the key had not been written by then".into(), |entry| {
        format!("its last write by then was {} at revision {actual}", words::writes(&entry.writes()))
    });
    let sentence = format!("{} {what}, but {truth}", log.checker.who(guilty));
    Violation::new(class, guilty, actual, sentence).given(entry.into_iter().flat_map(|entry| entry.proof()))
}

fn absences<'h>(log: &Log<'h>, key: Key, versions: &[Version<'h>]) -> Vec<Absence<'h>> {
    let (mut all, mut live) = (Vec::new(), None);
    for &Version { revision, is_put, present: (after, present), absent } in versions {
        let (version, is_reported) = if is_put { (Some(revision), false) } else { (live, true) };
        if let Some((by, witness)) = absent {
            all.push(Absence { key, version, after, by, is_reported, witness, present });
        } else if !is_put && log.entries[&revision].write.is_none() {
            let witness = log.entries[&revision].witness;
            all.push(Absence {
                key,
                version,
                after: revision - 1,
                by: revision,
                is_reported,
                witness,
                present,
            });
        }
        live = (is_put && absent.is_none()).then_some(revision);
    }
    all
}
