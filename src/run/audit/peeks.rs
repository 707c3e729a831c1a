//! Compares replicas by peeking at every written key on every node.
//!
//! Peeks may be stale, so they stay out of the history.

use super::record::Step;
use super::replicas::{Patience, by_value};
use super::{Auditor, Runner, Stop, list};
use crate::run::any_workload::{Opaque, Peeked};
use crate::run::event_loop::{End, stored_error};
use elenchus_checkers::convergence::CONVERGENCE_TIME_MAX;
use elenchus_core::client::{Request, Response};
use elenchus_core::generator::{Action, Context, Event, Generator, Next, What};
use elenchus_core::outcome::{Failure, Outcome};
use elenchus_core::process::{NodeId, Slot};
use elenchus_core::value::Value;
use elenchus_report::escape::shorten;
use elenchus_workloads::properties::Data;
use std::collections::BTreeMap;

const VALUE_CHARS_MAX: usize = 40;
const ABSENT: &str = "nil";

impl Auditor<'_> {
    pub(super) fn compare_peeks(&self, runner: &mut Runner<'_>) -> Result<Step, Stop> {
        let nodes = self.plan.client_nodes();
        let keys = self.trial.workload.written_keys();
        if let Some(why) = self.why_not_peek(&nodes, &keys) {
            return Ok(Step::Skipped(why.into()));
        }
        let has_lists = self.plan.workload_properties().data == Data::TransactionalLists;
        let total = keys.len();
        let mut open =
            Vec::from_iter(keys.into_iter().map(|key| Copies { key, values: vec![None; nodes.len()] }));
        let mut patience = Patience::new(runner.now());
        let mut has_data = false;
        loop {
            let mut round = Round::new(&nodes, &mut open, has_lists);
            if runner.run_unrecorded(&mut round)? == End::Interrupted {
                return Err(Stop::Interrupted);
            }
            let Round { has_changed, error, forwarded, .. } = round;
            if let Some(why) = forwarded {
                return Ok(Step::Skipped(why));
            }
            if has_changed {
                patience.saw_change(runner.now());
            }
            has_data |= open.iter().flat_map(|it| it.values.iter().flatten()).any(|value| value != ABSENT);
            open.retain(|copies| !copies.agree());
            let is_over = patience.is_over(runner.now());
            return Ok(match (open.first(), error) {
                (None, _) if !has_data => Step::Skipped("every peek found its key absent".into()),
                (None, _) => Step::Passed(format!(
                    "{} have the same value for every key ({total} compared)",
                    list(&nodes)
                )),
                // A client that predates the audit may declare peeks, and not serve them.
                (_, Some(error)) if !self.plan.requires_audit() => Step::Skipped(error),
                (_, Some(error)) if is_over => Step::Undecided(error),
                (Some(first), None) if is_over => {
                    let difference =
                        format!("{} of {total} keys, such as {}", open.len(), first.describe(&nodes));
                    match patience.has_settled(runner.now()) {
                        true => Step::Diverged(format!(
                            "for {CONVERGENCE_TIME_MAX:?} without a change, the replicas differed in {difference}"
                        )),
                        false => {
                            Step::Undecided(format!("the replicas were still catching up on {difference}"))
                        }
                    }
                }
                _ => {
                    patience.pause(runner)?;
                    continue;
                }
            });
        }
    }

    fn why_not_peek(&self, nodes: &[NodeId], keys: &[String]) -> Option<&'static str> {
        if self.plan.workload_properties().data == Data::Log {
            Some(
                "one node may have served all final reads; let the client report `answered_by`, or set `cluster.audit.digest`",
            )
        } else if nodes.len() < 2 {
            Some("clients connect to only one node; set `cluster.audit.digest` and `cluster.audit.role`")
        } else if !self.servers.has_peek {
            Some("give the client a `peek` request, or set `cluster.audit.digest`")
        } else if keys.is_empty() {
            Some("this workload writes no plain keys; set `cluster.audit.digest`")
        } else {
            (self.plan.served_nodes().len() < nodes.len())
                .then_some("a node has no client; raise --concurrency")
        }
    }
}

/// The last answer of each node for one key.
struct Copies {
    key: String,
    values: Vec<Option<String>>,
}

impl Copies {
    fn agree(&self) -> bool {
        self.values.iter().all(|value| value.is_some() && *value == self.values[0])
    }

    fn describe(&self, nodes: &[NodeId]) -> String {
        let answers =
            nodes.iter().zip(&self.values).filter_map(|(node, value)| Some((node, value.as_deref()?)));
        format!("{} ({})", self.key, by_value(answers))
    }
}

/// A short text that is equal for equal values. Replicas of a set may list its elements in different orders.
fn comparable(value: &Value, keeps_order: bool) -> String {
    let text = match value.as_text() {
        Some(text) if !keeps_order => {
            let mut elements = Vec::from_iter(text.split_whitespace());
            elements.sort_unstable();
            elements.join(" ")
        }
        _ => value.to_string(),
    };
    if text.len() <= VALUE_CHARS_MAX {
        return text;
    }
    format!("{} (SHA-1 {:.12})", shorten(&text, VALUE_CHARS_MAX), sha1_smol::Sha1::from(&text).hexdigest())
}

/// Peeks at each key once on each node.
struct Round<'r> {
    nodes: &'r [NodeId],
    keys: &'r mut [Copies],
    keeps_order: bool,
    /// The keys that each node has yet to answer.
    pending: Vec<Vec<usize>>,
    /// How many peeks in a row have failed on each node.
    failures: Vec<u32>,
    open: BTreeMap<Slot, usize>,
    has_changed: bool,
    /// Why a node was given up.
    error: Option<String>,
    /// Says so if another node gave an answer.
    forwarded: Option<String>,
}

impl<'r> Round<'r> {
    fn new(nodes: &'r [NodeId], keys: &'r mut [Copies], keeps_order: bool) -> Round<'r> {
        let pending = vec![(0..keys.len()).collect(); nodes.len()];
        let failures = vec![0; nodes.len()];
        Round {
            nodes,
            keys,
            keeps_order,
            pending,
            failures,
            open: BTreeMap::new(),
            has_changed: false,
            error: None,
            forwarded: None,
        }
    }

    fn answered(&mut self, node: usize, key: usize, value: &Value, answered_by: Option<&NodeId>) {
        if let Some(other) = answered_by.filter(|other| **other != self.nodes[node]) {
            self.forwarded = Some(format!(
                "{other} answered a peek at {}; let each node answer its own",
                self.nodes[node]
            ));
        }
        let value = Some(comparable(value, self.keeps_order));
        self.has_changed |= self.keys[key].values[node] != value;
        self.keys[key].values[node] = value;
        self.failures[node] = 0;
    }
}

impl Generator<Opaque, Opaque> for Round<'_> {
    fn next(&mut self, cx: &mut Context) -> Next<Opaque> {
        for slot in (0..cx.concurrency()).map(Slot).filter(|slot| cx.is_free(*slot)) {
            let Some(key) = self.pending[slot.0 as usize % self.nodes.len()].pop() else { continue };
            self.open.insert(slot, key);
            let peek = Request::Peek { key: self.keys[key].key.clone() };
            return Next::Invoke(slot, Action::Client(Opaque::probe(peek)));
        }
        if self.open.is_empty() { Next::Done } else { Next::Wait(None) }
    }

    fn update(&mut self, cx: &mut Context, event: &Event<Opaque, Opaque>) {
        let What::Done(_, outcome) = &event.what else { return };
        let Some(key) = self.open.remove(&event.slot) else { return };
        let node = event.slot.0 as usize % self.nodes.len();
        if let Outcome::Ok(answer) = outcome
            && let Some(Peeked { response: Response::Value(value), answered_by }) = answer.get()
        {
            return self.answered(node, key, value, answered_by.as_ref());
        }
        // Each of the node's slots may still have a connection to an earlier process.
        self.failures[node] += 1;
        if self.failures[node] <= cx.concurrency().div_ceil(self.nodes.len() as u32) {
            return self.pending[node].push(key);
        }
        let error = match outcome {
            Outcome::Fail(Failure::NotDone(cause)) | Outcome::Info(cause) => stored_error(cause),
            _ => "the answer has no value".into(),
        };
        self.error = Some(format!("peeks failed on {}: {error}", self.nodes[node]));
        self.pending[node].clear();
    }
}
