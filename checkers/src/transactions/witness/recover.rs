//! Recovers a witness from a verdict of release 5cf4355, which stored its operations and reasons only as text.
//!
//! An operation that cannot be identified is not guessed: its edge ends at the whole transaction.

use super::{Dependency, DependencyKind, Endpoint, Operation, Transaction, Witness, name};
use elenchus_core::verdict::Anomaly;
use serde::Deserialize;
use serde_json::Value;

/// `cycles` is the verdict's figure of that name.
pub(super) fn witness(cycles: &Value, anomaly: &Anomaly) -> Option<Witness> {
    // The transactions of a cycle begin with their names: `T1: `.
    let mut texts: Vec<(Option<usize>, usize, &str)> = Vec::new();
    for (exhibit, one) in anomaly.operations.iter().enumerate() {
        let named = one.text.strip_prefix('T').and_then(|rest| rest.split_once(": "));
        let (number, text) = named.map_or((None, &*one.text), |(number, text)| (number.parse().ok(), text));
        texts.push((number, exhibit, text));
    }
    texts.sort_unstable();
    let transactions: Vec<Transaction> =
        texts.iter().map(|(_, exhibit, text)| transaction(*exhibit, text)).collect::<Option<_>>()?;
    if texts.first()?.0.is_none() {
        return Some(Witness::new(transactions, Vec::new(), None));
    }
    let cycle = cycles.as_array()?.iter().find(|cycle| cycle["class"] == anomaly.class.as_str())?;
    let links = Vec::<[String; 3]>::deserialize(&cycle["links"]).ok()?;
    if links.len() != transactions.len() {
        return None;
    }
    let dependency = |(from, [_, _, verb]): (usize, &[String; 3])| {
        dependency(anomaly, &transactions, [from, (from + 1) % links.len()], verb)
    };
    let dependencies = links.iter().enumerate().map(dependency).collect::<Option<_>>()?;
    let caveat = anomaly.sentence.rsplit("; ").next().filter(|clause| !clause.contains(" precedes "));
    Some(Witness::new(transactions, dependencies, caveat.map(str::to_owned)))
}

/// Reads `append 1 to :x, read [1] from :y (aborted)`.
fn transaction(exhibit: usize, text: &str) -> Option<Transaction> {
    const OUTCOMES: [(&str, &str); 4] = [
        (" (aborted)", "aborted"),
        (" (in doubt)", "indeterminate"),
        (" (indeterminate)", "indeterminate"),
        ("", "committed"),
    ];
    let (mut rest, outcome) =
        OUTCOMES.iter().find_map(|(end, name)| Some((text.strip_suffix(end)?, *name)))?;
    let mut operations = Vec::new();
    while !rest.is_empty() {
        let begins_step =
            |at: &usize| [", read ", ", append ", ", write "].iter().any(|f| rest[*at..].starts_with(f));
        let end = rest.match_indices(", ").map(|(at, _)| at).find(begins_step).unwrap_or(rest.len());
        let (f, step) = rest[..end].split_once(' ')?;
        let (value, key) = step.rsplit_once(if f == "read" { " from " } else { " to " })?;
        let value = if f == "read" && outcome != "committed" { "?" } else { value };
        let [f, key, value] = [f, key, value].map(str::to_owned);
        operations.push(Operation { position: operations.len(), f, key, value, marked: false });
        rest = rest.get(end + 2..).unwrap_or_default();
    }
    Some(Transaction { exhibit, outcome: outcome.to_owned(), length: operations.len(), operations })
}

fn dependency(
    anomaly: &Anomaly,
    transactions: &[Transaction],
    [from, to]: [usize; 2],
    verb: &str,
) -> Option<Dependency> {
    let (first, second) = (name(from), name(to));
    let clause = anomaly.sentence.split_once(&format!("{first} precedes {second}, because "));
    let clause = clause.and_then(|(_, rest)| rest.split("; ").next());
    let kind = match verb {
        "is read by" => DependencyKind::Wr,
        // The release also used this verb for two writes whose order is open.
        "missed" if clause.is_none_or(|clause| clause.contains(" missed ")) => DependencyKind::Rw,
        "missed" | "overwrites" | "is overwritten by" => DependencyKind::Ww,
        "ended before" if anomaly.class.ends_with("-process") => DependencyKind::Process,
        // This is also true of two transactions of one process.
        "ended before" => DependencyKind::Realtime,
        _ => return None,
    };
    let reason = clause.map_or_else(|| format!("{first} precedes {second}"), str::to_owned);
    let is_quoted = |one: &Operation| reason.contains(&format!("`{}`", one.value));
    let has_key = |one: &Operation| {
        let mut after = reason.split("key ").skip(1).filter_map(|rest| rest.strip_prefix(&one.key));
        after.any(|rest| rest.is_empty() || rest.starts_with([' ', ',']))
    };
    let is_cause = |one: &Operation, other: &Operation| match (kind, one.f == "read", other.f == "read") {
        (DependencyKind::Ww, false, false) | (DependencyKind::Rw, true, false) => is_quoted(other),
        (DependencyKind::Wr, false, true) => {
            other.value == one.value || other.value.split(['[', ' ', ']']).any(|item| item == one.value)
        }
        _ => false,
    };
    let mut named = transactions[from].operations.iter().filter(|one| has_key(one) && is_quoted(one));
    let cause = named.find_map(|one| {
        let mut others = transactions[to].operations.iter();
        Some((one, others.find(|other| other.key == one.key && is_cause(one, other))?))
    });
    Some(Dependency {
        kind,
        key: cause.map(|(one, _)| one.key.clone()),
        phantom: false,
        from: Endpoint { transaction: from, operation: cause.map(|(one, _)| one.position) },
        to: Endpoint { transaction: to, operation: cause.map(|(_, other)| other.position) },
        reason,
    })
}
