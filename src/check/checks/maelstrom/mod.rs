//! Completes the verdicts of a trial with Maelstrom nodes, and applies Maelstrom's rules to them.
//!
//! | module | what it does |
//! |---|---|
//! | `messages` | finds the messages that explain an anomaly |
//! | `diagram` | draws them |

mod diagram;
mod messages;

use crate::files::read_json;
use crate::plan::TrialSpec;
use crate::run::testbed::maelstrom::record::{NetworkRecord, Problem, RECORD};
use crate::settings::maelstrom::MaelstromSpec;
use elenchus_core::figure;
use elenchus_core::verdict::{Validity, Verdict};
use elenchus_workloads::maelstrom::{Challenge, NOTES, is_stricter};
use serde_json::{Value, json};
use std::path::Path;

pub(crate) const OPERATIONS: &str = "operations";
pub(crate) const NETWORK: &str = "network";
pub(crate) const LIMITS: &str = "limits";
const PROTOCOL: &str = "protocol";

/// The figure of a verdict that was turned into a note; it has the result that counts with `--strict`.
pub(crate) const STRICT_FIGURE: &str = "strict";

/// The checkers of a trial that Maelstrom does not have.
const STRICTER: [&str; 5] = [PROTOCOL, "faults", "evidence", "availability", "perf"];

pub(in crate::check) fn review(folder: &Path, plan: &TrialSpec, verdicts: &mut Vec<Verdict>) {
    let Some(spec) = &plan.node_program else { return };
    let is_whole = verdicts.iter().all(|verdict| verdict.checker != "trial");
    let mut invoked = 0;
    if let Some(stats) = verdicts.iter_mut().find(|verdict| verdict.checker == "stats") {
        invoked = figure::Outcomes::of(stats).map_or(0, figure::Outcomes::total);
        let operations = operations(stats, spec.availability, is_whole);
        // The new verdict has the same reason.
        stats.validity = Validity::Valid;
        verdicts.push(operations);
    }
    verdicts.iter_mut().filter(|verdict| is_whole && verdict.checker == "evidence").for_each(note_overload);
    match read_json::<NetworkRecord>(&folder.join(RECORD)) {
        Ok(record) => {
            verdicts.extend([network(&record, invoked), protocol(&record)]);
            verdicts.extend(limits(spec, verdicts, is_whole));
            if let Err(error) = messages::explain(folder, &record, verdicts) {
                message!("elenchus: cannot draw the messages: {error}; the verdict is not affected");
            }
        }
        Err(error) => verdicts.push(Verdict::new(NETWORK, Validity::Unknown, error.to_string())),
    }
    for verdict in verdicts.iter_mut().filter(|verdict| !spec.strict && verdict.validity != Validity::Valid) {
        let of_workload = |challenge| is_stricter(challenge, plan.consistency.level(), verdict);
        if STRICTER.contains(&verdict.checker.as_str())
            || Challenge::named(&plan.workload).is_some_and(of_workload)
        {
            to_note(verdict);
        }
    }
}

/// Adds a note if clients sent fewer requests than `--rate` asks for, by more than chance explains.
fn note_overload(evidence: &mut Verdict) {
    let [Some(requested), Some(sent)] =
        [figure::REQUESTED, figure::INVOKED].map(|figure| figure.of(evidence).map(|count| count as f64))
    else {
        return;
    };
    if requested - sent > (0.1 * requested).max(3.0 * requested.sqrt()) {
        let note = format!(
            "rate: only {sent} of about {requested} requested operations were sent, because every client was waiting \
             for a reply or this machine is overloaded. Latencies and messages per operation are not those of the \
             requested rate; raise --concurrency, or use an idle machine"
        );
        evidence.figures.insert(NOTES.into(), json!([note]));
    }
}

/// The remarks of a verdict that do not count even with `--strict`.
pub(crate) fn remarks(verdict: &Verdict) -> impl Iterator<Item = &str> {
    verdict.figures.get(NOTES).and_then(Value::as_array).into_iter().flatten().filter_map(Value::as_str)
}

fn to_note(verdict: &mut Verdict) {
    let why = std::mem::replace(&mut verdict.why, "see the warning, which counts only with --strict".into());
    verdict.figures.insert(figure::WARNINGS.name().into(), json!([format!("{}: {why}", verdict.checker)]));
    verdict.figures.insert(STRICT_FIGURE.into(), json!(verdict.validity));
    (verdict.validity, verdict.class, verdict.anomalies) = (Validity::Valid, None, Vec::new());
}

/// The number of operations in the figures of `stats`.
pub(crate) fn total(tally: &Value) -> u64 {
    ["ok", "fail", "info"].iter().filter_map(|outcome| tally[outcome].as_u64()).sum()
}

/// Every function must succeed at least once, and as many operations as `--availability` asks for.
pub(crate) fn operations(stats: &Verdict, availability: Option<f64>, is_whole: bool) -> Verdict {
    let Some(outcomes) = figure::Outcomes::of(stats) else {
        return Verdict::new(OPERATIONS, Validity::Unknown, stats.why.clone());
    };
    let all = outcomes.total();
    let fraction = if all == 0 { 1.0 } else { outcomes.ok as f64 / all as f64 };
    let is_available = availability.is_none_or(|least| fraction >= least);
    let (class, why) = match availability {
        _ if all > 0 && stats.validity != Validity::Valid => (Some("never-succeeded"), stats.why.clone()),
        Some(least) if !is_available => {
            let required = if least == 1.0 { "all".into() } else { format!("{}%", least * 100.0) };
            (Some("unavailable"), format!("--availability requires {required} to succeed; {}", stats.why))
        }
        _ => (None, stats.why.clone()),
    };
    let validity = match class {
        None => Validity::Valid,
        Some(_) if is_whole => Validity::Invalid,
        Some(_) => Validity::Unknown,
    };
    Verdict { class: class.map(Into::into), ..Verdict::new(OPERATIONS, validity, why) }
        .with_figure("ok_fraction", fraction)
        .with_figure("is_available", is_available)
}

/// Only figures.
fn network(record: &NetworkRecord, operations: u64) -> Verdict {
    let per_op = |sent: u64| (operations > 0).then(|| sent as f64 / operations as f64);
    let (clients, servers) = (record.clients, record.servers);
    let all = clients.sent + servers.sent;
    let mut why = format!("{all} messages, of which {} between servers", servers.sent);
    why.extend(per_op(servers.sent).map(|mean| format!(" ({mean:.2} per operation)")));
    let counts =
        |sent: u64, received: u64| json!({ "sent": sent, "received": received, "per_op": per_op(sent) });
    Verdict::new(NETWORK, Validity::Valid, why)
        .with_figure("all", counts(all, clients.received + servers.received))
        .with_figure("clients", counts(clients.sent, clients.received))
        .with_figure("servers", counts(servers.sent, servers.received))
}

/// Whether every line of the nodes could be routed.
fn protocol(record: &NetworkRecord) -> Verdict {
    let Some(class) = record.problems.keys().next() else {
        return Verdict::new(PROTOCOL, Validity::Valid, "the nodes printed only well-formed messages");
    };
    let why = record.problems.values().map(Problem::to_string).collect::<Vec<_>>().join(". ");
    Verdict { class: Some(class.clone()), ..Verdict::new(PROTOCOL, Validity::Invalid, why) }
}

/// Whether the figures are below the limits, if there are any.
fn limits(spec: &MaelstromSpec, verdicts: &[Verdict], is_whole: bool) -> Option<Verdict> {
    let figure = |name: &str, part: &str| {
        verdicts.iter().find_map(|verdict| verdict.figures.get(name)?[part].as_f64())
    };
    let ms = |limit: Option<u64>| limit.map(|ms| ms as f64);
    let limits = [
        (spec.max_msgs_per_op, figure("servers", "per_op"), "messages per operation", ""),
        (
            ms(spec.max_median_stable_latency),
            figure("stable_latencies", "0.5"),
            "median stable latency",
            " ms",
        ),
        (ms(spec.max_stable_latency), figure("stable_latencies", "1"), "maximum stable latency", " ms"),
    ];
    let compare = |(limit, measured, what, unit): (Option<f64>, Option<f64>, &str, &str)| {
        let limit = limit?;
        let Some(measured) = measured.filter(|_| is_whole) else {
            return Some((Validity::Unknown, format!("{what}: not measured")));
        };
        let (validity, not) =
            if measured < limit { (Validity::Valid, "") } else { (Validity::Invalid, "not ") };
        Some((
            validity,
            format!("{what}: {}{unit} is {not}below {limit}{unit}", (measured * 100.0).round() / 100.0),
        ))
    };
    let (validities, sentences): (Vec<_>, Vec<_>) = limits.into_iter().filter_map(compare).unzip();
    let validity = validities.into_iter().max()?;
    let class = (validity == Validity::Invalid).then(|| "limit-exceeded".into());
    Some(Verdict { class, ..Verdict::new(LIMITS, validity, sentences.join("; ")) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_that_were_never_sent_get_a_note() {
        for (requested, sent, notes) in [(2000, 1500, 1), (2000, 1900, 0), (10, 4, 0), (0, 0, 0)] {
            let evidence = Verdict::new("evidence", Validity::Valid, "");
            let mut evidence = evidence.with_figure("requested", requested).with_figure("invoked", sent);
            note_overload(&mut evidence);
            assert_eq!(remarks(&evidence).count(), notes, "{sent} of {requested}");
        }
    }
}
