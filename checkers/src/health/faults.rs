//! Whether the requested faults had an effect.
//!
//! A trial whose partition never happened says nothing about partitions. A fault counts only if it is known
//! to have had an effect and a client operation was open at that time.

use crate::exhibits::{count, without_middle};
use elenchus_core::budget::Budget;
use elenchus_core::checker::Checker;
use elenchus_core::event::{Index, Kind};
use elenchus_core::fault::{Fault, Proof};
use elenchus_core::fault_log::{self, Span};
use elenchus_core::figure;
use elenchus_core::history::{History, Malformed};
use elenchus_core::marker::Marker;
use elenchus_core::process::NodeId;
use elenchus_core::sorting::CollectMap;
use elenchus_core::verdict::{Validity, Verdict};
use serde_json::{Map, Value as Json, json};
use std::collections::BTreeMap;
use std::time::Duration;

/// How long the clients must go on after a fault has begun, for it to be expected to hit.
const TIME_TO_HIT: Duration = Duration::from_secs(1);

/// Gives `unknown` if a kind of fault that was requested by name, or a fault that was written out in the
/// campaign, never hit while an operation was open, if faults were injected and none did, or if a removed member
/// did not rejoin or a command fault was not healed.
#[derive(Clone, Debug, Default)]
pub struct Faults {
    requested: Vec<String>,
    beyond: Vec<String>,
    written: Vec<Fault>,
    serving: Vec<NodeId>,
    are_at_calls: bool,
}

/// The name of the checker.
pub const NAME: &str = "faults";

/// The name of the figure that counts faults which hit a program for which they are not suitable. If it is
/// present, no violation of that trial is proven.
pub const UNFIT_FIGURE: &str = figure::UNFIT.name();

/// The name of the figure that counts the faults that could not be healed. If it is present, the cluster cannot
/// be expected to recover.
pub const UNHEALED_FIGURE: &str = figure::UNHEALED.name();

impl Faults {
    /// A checker for a trial in which these kinds of fault (`partition`, `kill`…) were requested by name.
    pub fn new(requested: Vec<String>) -> Faults {
        Faults { requested, ..Faults::default() }
    }

    /// Adds faults that were written out in the campaign, each of which must hit once.
    pub fn with_written(self, written: impl IntoIterator<Item = Fault>) -> Faults {
        Faults { written: written.into_iter().collect(), ..self }
    }

    /// Names kinds of fault that exceed the assumptions of the system; the verdict then mentions them.
    pub fn beyond(self, beyond: Vec<String>) -> Faults {
        Faults { beyond, ..self }
    }

    /// Names the instances that clients connect to. The verdict then warns if killing all of them went unnoticed.
    #[must_use]
    pub fn with_serving(self, serving: Vec<NodeId>) -> Faults {
        Faults { serving, ..self }
    }

    /// Says whether the faults were aimed at an application's calls. Such a fault also counts before the first operation,
    /// as when it hits a worker that is starting.
    #[must_use]
    pub fn at_calls(self, are_at_calls: bool) -> Faults {
        Faults { are_at_calls, ..self }
    }

    /// A warning if all instances that take clients were dead for a while, and operations only succeeded.
    fn unnoticed_kill(&self, history: &History, spans: &[Span]) -> Option<String> {
        let kills = spans.iter().filter(|span| span.fault == "kill" && span.hit());
        let kills: Vec<(Index, Index, &[NodeId])> = kills
            .filter_map(|span| {
                Some((span.injected?.0, span.heal?.0, &span.proof_injected.as_ref()?.nodes[..]))
            })
            .collect();
        let is_unnoticed = |from: &Index| {
            // When the first of them is started again.
            let revived = |instance: &NodeId| {
                let own = kills.iter().filter(|(began, ended, nodes)| {
                    (began..ended).contains(&from) && nodes.contains(instance)
                });
                own.map(|(_, ended, _)| *ended).max()
            };
            let Some(until) = self.serving.iter().map(revived).min().flatten() else { return false };
            let mut ended = (*from..until)
                .map(|index| history.event_without_value(index))
                .filter(|event| event.kind != Kind::Invoke && !event.process.is_nemesis());
            ended.clone().any(|done| history.partner(done.index).is_some_and(|call| call > *from))
                && ended.all(|done| done.kind == Kind::Ok || done.is_refusal())
        };
        let from = kills.iter().map(|(from, ..)| *from).find(is_unnoticed)?;
        Some(format!(
            "killing every node that takes clients, at {:.2} s, disturbed no operation: the faults may not reach \
             the processes that hold the data",
            history.time(from).as_secs_f64()
        ))
    }

    fn caveat(&self) -> String {
        match self.beyond.as_slice() {
            [] => String::new(),
            kinds => format!("; beyond its assumptions: {}", kinds.join(", ")),
        }
    }
}

impl Checker for Faults {
    fn name(&self) -> &str {
        NAME
    }

    fn check(&self, history: &History, _budget: &Budget) -> Result<Verdict, Malformed> {
        let spans = fault_log::spans(history);
        let mut kinds: BTreeMap<&str, Vec<&Span>> =
            self.requested.iter().map(|kind| (kind.as_str(), vec![])).collect_map();
        for span in &spans {
            kinds.entry(&span.fault).or_default().push(span);
        }
        let has_hit = |kind: &str| kinds[kind].iter().any(|span| span.hit_while_open());
        let mut missed: Vec<String> = self
            .requested
            .iter()
            .filter(|kind| !has_hit(kind))
            .map(|kind| missed(kind, &kinds[kind.as_str()]))
            .collect();
        missed.extend(missed_written(&self.written, &spans));
        missed.extend(spans.iter().filter_map(lost_member));
        let unhealed: Vec<String> = spans.iter().filter_map(why_unhealed).collect();
        missed.extend(spans.iter().filter(|span| is_command(span)).find_map(why_unhealed));
        let failures: Vec<(&str, &str)> = spans.iter().filter_map(failed_injection).collect();
        let counts = |span: &&Span| span.hit_while_open() || self.are_at_calls && span.hit();
        let hit = spans.iter().filter(counts).count();
        let message_faults = crate::message_faults::intervals(history).len();
        if missed.is_empty() && hit == 0 && !failures.is_empty() {
            missed.push("no fault hit".into());
        } else if missed.is_empty() && hit == 0 && message_faults == 0 && had_time_to_hit(&spans, history) {
            missed.push(none_hit(&spans));
        }
        let verdict = if !missed.is_empty() {
            let why = with_unfit(missed.join("; "), &spans);
            Verdict::new(NAME, Validity::Unknown, why + &self.caveat())
        } else if message_faults > 0 {
            let (faults, more) = (count(spans.len(), "fault"), count(message_faults, "message fault"));
            let why = format!("{hit} of {faults} hit while an operation was open, plus {more}");
            Verdict::new(NAME, Validity::Valid, with_unfit(why, &spans) + &self.caveat())
        } else if spans.is_empty() {
            Verdict::new(NAME, Validity::Valid, "no faults were injected, and none were requested by name")
        } else {
            let why =
                format!("{hit} of {} hit while an operation was in flight", count(spans.len(), "fault"));
            Verdict::new(NAME, Validity::Valid, with_unfit(why, &spans) + &self.caveat())
        };
        let mut verdict = verdict;
        if let Some(why) = unhealed.first().filter(|_| missed.is_empty()) {
            verdict.why += &format!("; {why}");
        }
        if let Some((fault, error)) = failures.first() {
            verdict.why += &format!("; {} failed", count(failures.len(), "injection"));
            if !verdict.why.contains(error) {
                // A failed command can print a whole log. The history has all of it.
                const ERROR_CHARS_MAX: usize = 240;
                let error = without_middle(error, ERROR_CHARS_MAX);
                verdict.why +=
                    &format!(" ({}{fault}: {error})", if failures.len() > 1 { "first " } else { "" });
            }
            verdict = verdict.with_figure("failed", failures.len());
        }
        if let Some(warning) = self.unnoticed_kill(history, &spans) {
            verdict = verdict.with(figure::WARNINGS, vec![warning]);
        }
        let by_kind: Map<_, _> =
            kinds.iter().map(|(kind, spans)| ((*kind).to_owned(), figures(spans))).collect_map();
        let verdict = match spans.iter().filter(|span| span.was_unfit()).count() {
            0 => verdict,
            unfit => verdict.with(figure::UNFIT, unfit),
        };
        let verdict =
            if unhealed.is_empty() { verdict } else { verdict.with(figure::UNHEALED, unhealed.len()) };
        let verdict = if self.beyond.is_empty() {
            verdict
        } else {
            verdict.with(figure::BEYOND_ASSUMPTIONS, self.beyond.clone())
        };
        Ok(verdict
            .with(figure::INJECTED, spans.len())
            .with_figure("hit", hit)
            .with(figure::BY_KIND, by_kind.into()))
    }
}

/// Whether a fault began early enough that it should have hit. A trial that ends as its first fault begins is no worse than
/// one that ends a moment earlier, and chance decides between the two.
fn had_time_to_hit(spans: &[Span], history: &History) -> bool {
    let end = crate::trial::final_phase(history).map_or_else(|| history.latest_time(), |(_, time)| time);
    spans.iter().filter_map(Span::from).any(|(_, began)| began + TIME_TO_HIT <= end)
}

fn none_hit(spans: &[Span]) -> String {
    let without_effect = spans.iter().filter(|span| !span.hit()).find_map(|span| Some((span, proof(span)?)));
    let example = without_effect.map(|(span, proof)| format!(" ({}: {})", span.fault, proof.text));
    format!(
        "0 of {} hit while an operation was in flight{}: raise --time-limit or --rate, or choose others with --nemesis",
        count(spans.len(), "fault"),
        example.unwrap_or_default()
    )
}

/// The kind of a fault whose injection failed, and the error.
fn failed_injection(span: &Span) -> Option<(&str, &str)> {
    Some((&span.fault, span.injection_error()?))
}

fn is_command(span: &Span) -> bool {
    span.target.as_ref().is_none_or(Fault::is_command)
}

/// What shows whether the fault had an effect. The healing of a command says nothing about that.
fn proof(span: &Span) -> Option<&Proof> {
    if is_command(span) || failed_injection(span).is_some() {
        span.proof_injected.as_ref()
    } else {
        span.proof()
    }
}

/// Why a fault may still be in force, if the last attempt to heal it failed.
fn why_unhealed(span: &Span) -> Option<String> {
    let error = span.errors.last().filter(|_| span.healed.is_some() && span.proof_healed.is_none())?;
    Some(format!("{} could not be healed ({error})", span.fault))
}

/// Adds the reason why a fault is not suitable for the program, unless `why` contains it already.
fn with_unfit(why: String, spans: &[Span]) -> String {
    fn unfit(span: &Span) -> Option<(&str, &str)> {
        let refusal = span.injection_error().filter(|error| Marker::Unfit.marks(error));
        Some((&span.fault, refusal.or(span.unfit())?))
    }
    match spans.iter().find_map(unfit) {
        Some((fault, unfit)) if !why.contains(unfit) => format!("{why}; {fault}: {unfit}"),
        _ => why,
    }
}

/// Why a membership fault failed, if its node was removed and the last attempt to add it again did not succeed. The
/// rest of the trial then ran on a smaller cluster than was asked for.
fn lost_member(span: &Span) -> Option<String> {
    let is_lost =
        span.fault == "membership" && span.hit() && span.healed.is_some() && span.proof_healed.is_none();
    let error = span.errors.last().filter(|_| is_lost)?;
    Some(format!("a membership fault failed: the removed node did not rejoin ({error})"))
}

fn missed(kind: &str, spans: &[&Span]) -> String {
    let error = spans.iter().find_map(|span| span.errors.first());
    let no_effect = || spans.iter().filter(|span| !span.hit()).find_map(|span| proof(span));
    match (spans.len(), error.or_else(|| no_effect().map(|proof| &proof.text))) {
        (0, _) => {
            format!("{kind} was requested but never injected: the trial was too short (raise --time-limit)")
        }
        (_, Some(error)) => {
            format!("{kind} was requested but never hit while an operation was in flight ({error})")
        }
        (_, None) => format!("{kind} was requested but never hit while an operation was in flight"),
    }
}

/// The written faults without a matching fault in the log that hit; each fault of the log matches one of
/// them.
fn missed_written(written: &[Fault], spans: &[Span]) -> Vec<String> {
    if written.is_empty() {
        return Vec::new();
    }
    let logged: Vec<(&Span, Fault)> =
        spans.iter().filter_map(|span| Some((span, span.target.clone()?))).collect();
    let mut hits: Vec<&Fault> =
        logged.iter().filter(|(span, _)| span.hit_while_open()).map(|(_, fault)| fault).collect();
    let mut missed = Vec::new();
    for (number, fault) in (1..).zip(written) {
        match hits.iter().position(|hit| *hit == fault) {
            Some(at) => drop(hits.swap_remove(at)),
            None => {
                let same = || logged.iter().filter(|(_, other)| other == fault).map(|(span, _)| span);
                let no_effect = || same().filter(|span| !span.hit()).find_map(|span| proof(span));
                let error = same().find_map(|span| span.errors.first());
                let error = error.or_else(|| no_effect().map(|proof| &proof.text));
                let error = error.map(|error| format!(" ({error})")).unwrap_or_default();
                let kind = fault.name();
                missed.push(format!(
                    "fault {number} of the schedule ({kind}) never hit while an operation was in \
                     flight{error}"
                ));
            }
        }
    }
    missed
}

fn figures(spans: &[&Span]) -> Json {
    let summaries = |is_hit: bool| -> Vec<Json> {
        spans.iter().filter(|span| span.hit_while_open() == is_hit).map(|span| summary(span)).collect()
    };
    json!({ "injected": spans.len(), "hit": summaries(true), "not_hit": summaries(false) })
}

fn summary(span: &Span) -> Json {
    json!({
        "fault": span.id.0,
        "from_s": span.from().map(|(_, time)| time.as_secs_f64()),
        "until_s": span.until().map(|(_, time)| time.as_secs_f64()),
        "operations": span.operations,
        "proof": proof(span).map(|proof| proof.text.clone()),
        "errors": span.errors,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::trial::testing::{call, history};
    use elenchus_core::event::{Event, Kind};
    use elenchus_core::fault::{FaultAction, FaultId, Target};
    use elenchus_core::fault_log::{encode_healed, encode_inject, encode_injected};
    use elenchus_core::time::Time;

    /// A kill from 10 to 20 ms with this proof of effect.
    fn kill(hit: bool) -> Vec<Event> {
        let proof = Ok(Proof { nodes: vec![], links: vec![], hit, text: "process gone".into() });
        let fault = Fault::from(FaultAction::Kill { nodes: Target::Primaries });
        let entries = [
            (10, encode_inject(FaultId(1), &fault)),
            (11, encode_injected(FaultId(1), "kill", &proof)),
            (20, encode_healed(FaultId(1), "kill", &proof)),
        ];
        entries.into_iter().map(|(ms, entry)| entry.into_event(Time(ms * 1_000_000))).collect()
    }

    fn check(requested: &[&str], events: Vec<Event>) -> Verdict {
        let faults = Faults::new(requested.iter().map(|kind| (*kind).to_owned()).collect());
        faults.check(&history(events), &Budget::unlimited()).expect("a verdict")
    }

    #[test]
    fn a_fault_that_hit_while_an_operation_was_open_counts() {
        let open = call(0, "read", 5, 15, Kind::Ok);
        let verdict = check(&["kill"], kill(true).into_iter().chain(open).collect());
        assert_eq!((verdict.validity, &verdict.figures["hit"]), (Validity::Valid, &json!(1)));
        assert_eq!(Json::from(verdict.figures)["by_kind"]["kill"]["hit"][0]["proof"], "process gone");
    }

    #[test]
    fn failed_injections_are_counted() {
        let failed =
            |id| encode_injected(FaultId(id), "switch", &Err("busy".into())).into_event(Time(12_000_000));
        let events = || kill(true).into_iter().chain(call(0, "read", 5, 15, Kind::Ok));
        let why = check(&[], events().chain([failed(2), failed(3)]).collect()).why;
        assert!(why.ends_with("in flight; 2 injections failed (first switch: busy)"), "{why}");
        assert!(!check(&[], events().collect()).why.contains("failed"));

        let log = format!("exited with 1: {}no leader", "{\"level\":\"warn\"} ".repeat(50));
        let noisy = encode_injected(FaultId(2), "switch", &Err(log.into())).into_event(Time(12_000_000));
        let why = check(&[], events().chain([noisy]).collect()).why;
        assert!(why.contains("(switch: exited with 1: ") && why.ends_with("no leader)"), "{why}");
        assert!(why.len() < 400, "{why}");
    }

    #[test]
    fn a_kill_of_all_serving_nodes_that_no_operation_notices_is_a_warning() {
        let warns = |serving: usize, operations: &[(u64, u64, Kind)]| {
            let proof =
                Ok(Proof { nodes: NodeId::numbered(2), links: vec![], hit: true, text: String::new() });
            let entries = [
                (10, encode_injected(FaultId(1), "kill", &proof)),
                (20, fault_log::encode_heal(FaultId(1), "kill")),
            ];
            let faults = entries.into_iter().map(|(ms, entry)| entry.into_event(Time(ms * 1_000_000)));
            let calls = (0..)
                .zip(operations)
                .flat_map(|(process, &(from, to, kind))| call(process, "read", from, to, kind));
            let checker = Faults::new(vec![]).with_serving(NodeId::numbered(serving));
            let verdict = checker.check(&history(faults.chain(calls)), &Budget::unlimited());
            verdict.expect("a verdict").figures.contains_key("warnings")
        };
        assert!(warns(2, &[(12, 13, Kind::Ok)]));
        assert!(!warns(3, &[(12, 13, Kind::Ok)]), "n3 served it");
        assert!(!warns(2, &[(12, 13, Kind::Ok), (14, 15, Kind::Fail)]));
        assert!(!warns(2, &[(9, 11, Kind::Ok), (12, 25, Kind::Ok)]), "it waited for the restart");
    }

    #[test]
    fn an_unsuitable_fault_is_named_with_the_reason() {
        let unfit = format!("n1: {}: process 7 waits", elenchus_core::fault::UNFIT);
        let refused = encode_injected(FaultId(2), "clock", &Err(unfit.clone().into()));
        let refused = refused.into_event(Time(12_000_000));
        let open = call(0, "read", 5, 15, Kind::Ok);
        let verdict = check(&[], kill(true).into_iter().chain([refused]).chain(open).collect());
        assert!(verdict.why.contains(&format!("; clock: {unfit};")), "{}", verdict.why);
        assert!(!verdict.figures.contains_key(UNFIT_FIGURE), "it never hit");
    }

    #[test]
    fn a_member_that_does_not_rejoin_fails_its_fault() {
        let proof = || Ok(Proof { nodes: vec![], links: vec![], hit: true, text: "removed".into() });
        let fault = Fault::from(FaultAction::Membership { nodes: Target::Primaries, mode: None });
        let mut entries = vec![
            encode_inject(FaultId(1), &fault),
            encode_injected(FaultId(1), "membership", &proof()),
            encode_healed(FaultId(1), "membership", &Err("n2: not ready".into())),
        ];
        let verdict = |entries: Vec<fault_log::Entry>| {
            let events = (10..).zip(entries).map(|(ms, entry)| entry.into_event(Time(ms * 1_000_000)));
            check(&["membership"], events.chain(call(0, "read", 5, 15, Kind::Ok)).collect())
        };
        let lost = verdict(entries.clone());
        assert!(lost.validity == Validity::Unknown && lost.why.contains("n2: not ready"), "{}", lost.why);
        entries.push(encode_healed(FaultId(1), "membership", &proof()));
        assert_eq!(verdict(entries).validity, Validity::Valid, "it joined at the second attempt");
    }

    #[test]
    fn a_fault_without_an_effect_does_not_count() {
        let idle = call(0, "read", 1, 2, Kind::Ok);
        assert_eq!(
            check(&["kill"], kill(true).into_iter().chain(idle).collect()).validity,
            Validity::Unknown
        );
        let open = call(0, "read", 5, 15, Kind::Ok);
        let verdict = check(&["kill"], kill(false).into_iter().chain(open).collect());
        assert_eq!(verdict.validity, Validity::Unknown);
        assert_eq!(Json::from(verdict.figures)["by_kind"]["kill"]["not_hit"][0]["fault"], 1);
    }

    #[test]
    fn default_faults_of_which_none_hit_are_no_pass_unless_the_trial_ended_at_once() {
        let verdict = |has_hit: bool, last_ms: u64| {
            let reads = [call(0, "read", 5, 15, Kind::Ok), call(0, "read", last_ms - 1, last_ms, Kind::Ok)];
            check(&[], kill(has_hit).into_iter().chain(reads.into_iter().flatten()).collect())
        };
        let missed = verdict(false, 5_000);
        assert_eq!(missed.validity, Validity::Unknown);
        assert!(missed.why.contains("0 of 1 fault") && missed.why.contains("(kill: "), "{}", missed.why);
        assert_eq!(verdict(true, 5_000).validity, Validity::Valid);
        assert_eq!(verdict(false, 30).validity, Validity::Valid);
    }

    #[test]
    fn faults_beyond_the_assumptions_of_the_system_are_mentioned() {
        let faults = Faults::new(vec!["kill".into()]).beyond(vec!["kill".into()]);
        let events: Vec<Event> = kill(true).into_iter().chain(call(0, "read", 5, 15, Kind::Ok)).collect();
        let verdict = faults.check(&history(events), &Budget::unlimited()).expect("a verdict");
        assert!(verdict.why.ends_with("beyond its assumptions: kill"), "{}", verdict.why);
    }

    #[test]
    fn a_requested_fault_that_was_never_injected_is_named() {
        let verdict = check(&["kill", "clock"], vec![]);
        assert_eq!(verdict.validity, Validity::Unknown);
        assert!(verdict.why.contains("clock was requested but never injected"), "{}", verdict.why);
        assert_eq!(check(&[], vec![]).validity, Validity::Valid);
    }

    #[test]
    fn every_written_fault_must_hit_for_itself() {
        let leaders = || Fault::from(FaultAction::Kill { nodes: Target::Primaries });
        let no_node = || Fault::from(FaultAction::Kill { nodes: Target::Nodes(vec![]) });
        let judged = |written: Vec<Fault>| {
            let open = call(0, "read", 5, 15, Kind::Ok);
            let events: Vec<Event> = kill(true).into_iter().chain(open).collect();
            let faults = Faults::new(vec![]).with_written(written);
            faults.check(&history(events), &Budget::unlimited()).expect("a verdict")
        };
        assert_eq!(judged(vec![leaders()]).validity, Validity::Valid);
        let twice = judged(vec![leaders(), leaders()]);
        assert_eq!(twice.validity, Validity::Unknown);
        assert!(twice.why.contains("fault 2 of the schedule (kill)"), "{}", twice.why);
        assert_eq!(judged(vec![no_node()]).validity, Validity::Unknown);
    }

    #[test]
    fn a_fault_has_not_hit_if_no_request_was_sent() {
        let mut unsent = call(0, "read", 5, 25, Kind::Fail);
        let error = elenchus_core::unsent::Unsent::Starting.error("n1", "slow");
        unsent[1].error = Some(elenchus_core::value::Value::str(&error));
        for (from, until, expected) in [
            (1, 2, Validity::Unknown),
            (21, 22, Validity::Unknown),
            (1, 30, Validity::Valid),
            (12, 13, Validity::Valid),
        ] {
            let events = [&kill(true)[..], &unsent, &call(1, "read", from, until, Kind::Info)].concat();
            assert_eq!(check(&["kill"], events).validity, expected, "{from} to {until}");
        }
    }

    #[test]
    fn a_failed_injection_has_not_hit_and_a_failed_healing_is_counted() {
        let with = |at: usize, entry: fault_log::Entry| {
            let mut events = kill(true);
            events[at] = entry.into_event(events[at].time);
            check(&[], events.into_iter().chain(call(0, "read", 5, 15, Kind::Ok)).collect())
        };
        let error = Err("timed out".into());
        assert_eq!(with(1, encode_injected(FaultId(1), "kill", &error)).validity, Validity::Unknown);
        assert_eq!(with(2, encode_healed(FaultId(1), "kill", &error)).figures[UNHEALED_FIGURE], 1);
    }
}
