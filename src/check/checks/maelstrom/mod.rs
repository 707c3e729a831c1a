//! The verdicts that only a trial with Maelstrom nodes has, and which of all verdicts Maelstrom would overlook.
//!
//! | module | what it does |
//! |---|---|
//! | `messages` | finds the messages that explain an anomaly |
//! | `diagram` | draws them |

mod diagram;
mod messages;

pub(super) use messages::dropped_messages;

use crate::check::trial::RecordedTrial;
use crate::files::read_json;
use crate::run::testbed::maelstrom::record::{NetworkRecord, Problem, RECORD};
use crate::settings::maelstrom::MaelstromSpec;
use elenchus_checkers::{availability, evidence, faults, perf, stats};
use elenchus_core::figure::{self, Figure};
use elenchus_core::verdict::{Validity, Verdict};
use elenchus_workloads::maelstrom::{Challenge, NOTES, is_stricter};
use serde_json::{Value, json};

pub(crate) const OPERATIONS: &str = "operations";
pub(crate) const NETWORK: &str = "network";
pub(crate) const LIMITS: &str = "limits";
pub(crate) const PROTOCOL: &str = "protocol";

/// The figure of a verdict that was turned into a note; it has the result that counts with `--strict`.
pub(crate) const STRICT: Figure<Validity> = Figure::new("strict");

/// The checkers of a trial that Maelstrom does not have.
const STRICTER: [&str; 5] = [PROTOCOL, faults::NAME, evidence::NAME, availability::NAME, perf::NAME];

pub(super) fn check(trial: &RecordedTrial<'_>, earlier: &[Verdict]) -> Vec<Verdict> {
    let Some(spec) = &trial.plan.node_program else { return Vec::new() };
    let is_whole = trial.early_end().is_none();
    let stats = earlier.iter().find(|verdict| verdict.checker == stats::NAME);
    let mut verdicts = Vec::from_iter(stats.map(|stats| operations(stats, spec.availability, is_whole)));
    let record = match read_json::<NetworkRecord>(&trial.directory.join(RECORD)) {
        Ok(record) => record,
        Err(error) => {
            verdicts.push(Verdict::new(NETWORK, Validity::Unknown, error.to_string()));
            return verdicts;
        }
    };
    let invoked = stats.and_then(figure::Outcomes::of).map_or(0, figure::Outcomes::total);
    verdicts.extend([network(&record, invoked), protocol(&record)]);
    verdicts.extend(limits(spec, earlier, per_operation(record.servers.sent, invoked), is_whole));
    if let Err(error) = messages::draw(trial.directory, &record, earlier) {
        message!("elenchus: cannot draw the messages: {error}; the verdict is not affected");
    }
    verdicts
}

/// `stats` keeps only its figures: the verdict `operations` has the same reason, and decides by Maelstrom's rules.
pub(super) fn superseded_stats(trial: &RecordedTrial<'_>, verdict: &Verdict) -> Option<Verdict> {
    if verdict.checker != stats::NAME || trial.plan.node_program.is_none() {
        return None;
    }
    Some(Verdict { validity: Validity::Valid, ..verdict.clone() })
}

/// `evidence` gets a note if a whole trial has not reached its rate.
pub(super) fn missed_rate(trial: &RecordedTrial<'_>, verdict: &Verdict) -> Option<Verdict> {
    if verdict.checker != evidence::NAME || trial.plan.node_program.is_none() || trial.early_end().is_some() {
        return None;
    }
    let note = overload(verdict)?;
    Some(verdict.clone().with_figure(NOTES, json!([note])))
}

/// Whether a verdict fails a trial that Maelstrom would pass, and the user has not asked for `--strict`.
pub(in crate::check) fn overlooks(trial: &RecordedTrial<'_>, verdict: &Verdict) -> bool {
    let plan = trial.plan;
    let is_lenient = plan.node_program.as_ref().is_some_and(|spec| !spec.strict);
    if !is_lenient || verdict.validity == Validity::Valid {
        return false;
    }
    let Some(name) = trial.built_in_name(verdict) else { return false };
    let of_workload = |challenge| is_stricter(challenge, plan.consistency.level(), verdict);
    STRICTER.contains(&name) || Challenge::named(&plan.workload).is_some_and(of_workload)
}

/// A note if clients sent fewer requests than `--rate` asks for, by more than chance explains.
fn overload(evidence: &Verdict) -> Option<String> {
    let requested = figure::REQUESTED.of(evidence)? as f64;
    let sent = figure::INVOKED.of(evidence)? as f64;
    if requested - sent <= (0.1 * requested).max(3.0 * requested.sqrt()) {
        return None;
    }
    Some(format!(
        "rate: only {sent} of about {requested} requested operations were sent, because every client was waiting for \
         a reply or this machine is overloaded. Latencies and messages per operation are not those of the requested \
         rate; raise --concurrency, or use an idle machine"
    ))
}

/// The remarks of a verdict that do not count even with `--strict`.
pub(crate) fn remarks(verdict: &Verdict) -> impl Iterator<Item = &str> {
    verdict.figures.get(NOTES).and_then(Value::as_array).into_iter().flatten().filter_map(Value::as_str)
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

fn per_operation(messages: u64, operations: u64) -> Option<f64> {
    (operations > 0).then(|| messages as f64 / operations as f64)
}

/// Only figures.
fn network(record: &NetworkRecord, operations: u64) -> Verdict {
    let per_op = |sent| per_operation(sent, operations);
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
fn limits(
    spec: &MaelstromSpec,
    earlier: &[Verdict],
    msgs_per_op: Option<f64>,
    is_whole: bool,
) -> Option<Verdict> {
    let latencies = earlier.iter().find_map(|verdict| figure::STABLE_LATENCIES.of(verdict));
    let latency = |quantile: &str| latencies.as_ref()?.get(quantile)?.as_f64();
    let ms = |limit: Option<u64>| limit.map(|ms| ms as f64);
    let limits = [
        (spec.max_msgs_per_op, msgs_per_op, "messages per operation", ""),
        (ms(spec.max_median_stable_latency), latency("0.5"), "median stable latency", " ms"),
        (ms(spec.max_stable_latency), latency("1"), "maximum stable latency", " ms"),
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
            let evidence = evidence.with_figure("requested", requested).with_figure("invoked", sent);
            assert_eq!(overload(&evidence).iter().count(), notes, "{sent} of {requested}");
        }
    }
}
