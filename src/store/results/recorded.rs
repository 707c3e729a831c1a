//! The calls of a sweep's recordings, side by side. Comparing them shows which parts of a name are random.

use elenchus_core::application_call::{ApplicationCall, OTHER_CALLS, Occurrence, Sender};
use elenchus_core::call_fault::{ANY, Reply};
use elenchus_systems::proxy::is_named;
use std::collections::{BTreeMap, BTreeSet};

const SEPARATORS: [char; 3] = [' ', ':', '/'];
/// How the name of an SQL transaction's end begins.
const COMMIT: &str = "COMMIT";

/// One call in each recording; `None` where it did not occur.
pub(crate) type Sightings = Vec<Option<ApplicationCall>>;

/// A caller and a name.
type Key<'c> = (&'c str, &'c str);

/// The calls in the order in which they were first seen. Those that differ only in random parts are one.
pub(super) fn compared(recordings: &[&[ApplicationCall]]) -> Vec<Sightings> {
    let patterns = patterns(recordings);
    let mut positions = BTreeMap::new();
    let mut all: Vec<Sightings> = Vec::new();
    for (recording, calls) in recordings.iter().enumerate() {
        for call in calls.iter().filter(|call| call.name != OTHER_CALLS) {
            let fits =
                |(caller, pattern): &&(&str, String)| *caller == call.caller && is_named(pattern, &call.name);
            let name = patterns.iter().find(fits).map_or(&call.name, |(_, pattern)| pattern);
            let position = *positions.entry((&call.caller, &call.server, name)).or_insert_with(|| {
                all.push(vec![None; recordings.len()]);
                all.len() - 1
            });
            add(all[position][recording].get_or_insert_with(|| named_like(call, name)), call);
        }
    }
    all
}

/// A message of the recordings as it was in another run, whose `calls` these are.
pub(super) fn find(
    calls: &[ApplicationCall],
    call: &ApplicationCall,
    sender: &Sender,
    message: &Occurrence,
) -> Option<Occurrence> {
    let is_pattern = call.name.contains(ANY);
    let has_name =
        |it: &ApplicationCall| it.name == call.name || is_pattern && is_named(&call.name, &it.name);
    let mut sum = ApplicationCall::default();
    calls
        .iter()
        .filter(|it| it.caller == call.caller && it.server == call.server && has_name(it))
        .for_each(|it| add(&mut sum, it));
    let same = sum.senders.into_iter().find(|it| (it.role, &it.path) == (sender.role, &sender.path))?;
    same.firsts.into_iter().find(|first| first.is_like(message))
}

/// Adds the commits that only rehearsals have made. A runner may roll each test back unless it is selected.
pub(super) fn add_commits<'c>(
    all: &mut Vec<Sightings>,
    rehearsed: impl Iterator<Item = &'c ApplicationCall>,
) {
    let known = BTreeSet::from_iter(all.iter().flatten().flatten().map(|call| (&call.caller, &call.name)));
    let mut commits = BTreeMap::new();
    for call in rehearsed.filter(|it| it.name.starts_with(COMMIT) && !known.contains(&(&it.caller, &it.name)))
    {
        let sum = commits
            .entry((&call.caller, &call.server, &call.name))
            .or_insert_with(|| named_like(call, &call.name));
        add(sum, call);
    }
    all.extend(commits.into_values().map(|call| vec![Some(call)]));
}

/// A call without occurrences.
fn named_like(call: &ApplicationCall, name: &str) -> ApplicationCall {
    ApplicationCall {
        caller: call.caller.clone(),
        server: call.server.clone(),
        protocol: call.protocol.clone(),
        name: name.into(),
        detail: call.detail.clone(),
        is_of_startup: true,
        ..ApplicationCall::default()
    }
}

/// Adds a call whose occurrences follow those of the `sum`.
fn add(sum: &mut ApplicationCall, call: &ApplicationCall) {
    let is_first = sum.senders.is_empty();
    for sender in &call.senders {
        if is_first || sum.senders.iter().all(|it| (it.role, &it.path) != (sender.role, &sender.path)) {
            let later = |first: &Occurrence| Occurrence {
                nth: first.nth + sum.messages(first.reply),
                in_test: first.in_test.clone().filter(|_| is_first),
                ..first.clone()
            };
            let mut sender = sender.clone();
            sender.firsts = sender.firsts.iter().map(later).collect();
            sum.senders.push(sender);
        }
    }
    if call.senders.is_empty() {
        sum.senders.push(unknown_sender(call));
    }
    sum.requests += call.requests;
    sum.values += call.values;
    sum.empty += call.empty;
    sum.errors += call.errors;
    sum.pushes += call.pushes;
    sum.is_of_startup &= call.is_of_startup;
}

/// That of a call which an earlier release has recorded.
fn unknown_sender(call: &ApplicationCall) -> Sender {
    let kinds = [None].into_iter().chain(Reply::ALL.map(Some)).filter(|kind| call.messages(*kind) > 0);
    let firsts = kinds.map(|reply| Occurrence { reply, nth: 1, ..Occurrence::default() }).collect();
    Sender { firsts, ..Sender::default() }
}

/// The names with random parts, each with its caller.
fn patterns<'c>(recordings: &[&'c [ApplicationCall]]) -> Vec<(&'c str, String)> {
    let [one, other, ..] = recordings else { return Vec::new() };
    let keys = |calls: &'c [ApplicationCall]| {
        BTreeSet::<Key<'c>>::from_iter(calls.iter().map(|call| (call.caller.as_str(), call.name.as_str())))
    };
    let (one, other) = (keys(one), keys(other));
    let only_in_other = Vec::from_iter(other.difference(&one));
    let mut patterns: Vec<(&str, String)> = Vec::new();
    let mut refused = Vec::new();
    for &(caller, name) in one.difference(&other) {
        if patterns.iter().chain(&refused).any(|(own, pattern)| *own == caller && is_named(pattern, name)) {
            continue;
        }
        let alike = only_in_other.iter().filter(|it| it.0 == caller).filter_map(|it| generalised(name, it.1));
        let Some(pattern) = alike.min_by_key(|pattern| pattern.matches(ANY).count()) else { continue };
        // A fault at the pattern could hit that call instead, and the random one would pass for tested.
        let is_fixed =
            |it: &Key<'_>| it.0 == caller && is_named(&pattern, it.1) && !has_id_for(&pattern, it.1);
        if one.intersection(&other).any(is_fixed) { &mut refused } else { &mut patterns }
            .push((caller, pattern));
    }
    patterns
}

/// The pattern of two names that have the same first word, and differ in at most half of their parts.
fn generalised(one: &str, other: &str) -> Option<String> {
    if !one.matches(SEPARATORS).eq(other.matches(SEPARATORS)) {
        return None;
    }
    let pairs = one.split(SEPARATORS).zip(other.split(SEPARATORS));
    let parts = Vec::from_iter(pairs.map(|(own, other)| if own == other { own } else { ANY }));
    let random = parts.iter().filter(|part| **part == ANY).count();
    let separators = one.matches(SEPARATORS).chain([""]);
    let pattern = parts.iter().zip(separators).flat_map(|(part, separator)| [*part, separator]);
    (parts[0] != ANY && 2 * random <= parts.len()).then(|| pattern.collect())
}

/// Whether a name has an id in each random part of a pattern. Some random tokens look like ids, and others do not.
fn has_id_for(pattern: &str, name: &str) -> bool {
    pattern
        .split(SEPARATORS)
        .zip(name.split(SEPARATORS))
        .all(|(wanted, part)| wanted != ANY || part.contains('#'))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each name, with its requests in both recordings.
    fn compare(one: &[&str], other: &[&str]) -> Vec<String> {
        let call =
            |name: &&str| ApplicationCall { name: (*name).into(), requests: 1, ..ApplicationCall::default() };
        let [one, other] = [one, other].map(|names| Vec::from_iter(names.iter().map(call)));
        let line = |sightings: Sightings| {
            let counts =
                Vec::from_iter(sightings.iter().map(|call| call.as_ref().map_or(0, |call| call.requests)));
            format!("{} {counts:?}", sightings.iter().flatten().next().unwrap().name)
        };
        compared(&[&one, &other]).into_iter().map(line).collect()
    }

    #[test]
    fn names_that_differ_between_the_recordings_in_one_part_are_one_call() {
        assert_eq!(
            compare(
                &["PING", "INCR credit:abc", "INCR credit:#", "INCR credit:de"],
                &["PING", "INCR credit:#", "INCR credit:xy"]
            ),
            ["PING [1, 1]", "INCR credit:<any> [3, 2]"]
        );
    }

    #[test]
    fn a_pattern_swallows_no_other_call() {
        assert_eq!(compare(&["GET a"], &["SET a"]), ["GET a [1, 0]", "SET a [0, 1]"]);
        assert_eq!(
            compare(&["SET total", "SET abc"], &["SET total", "SET xyz"]),
            ["SET total [1, 1]", "SET abc [1, 0]", "SET xyz [0, 1]"]
        );
    }
}
