//! The `revisions` and `lease` workloads, which use a coordination service as Kubernetes and Patroni do.

mod leases;
mod observed;
mod patterns;
mod revisions;
mod revisions_end;
mod streams;

use crate::lock::LEASE_TTL;
use crate::properties::Properties;
use crate::transactions::KEY_COUNT;
use crate::{WorkloadKind, WorkloadSetup};
use elenchus_checkers::leases::Leases;
use elenchus_checkers::revisions::Revisions;
use elenchus_core::LocalFuture;
use elenchus_core::checker::Checker;
use elenchus_core::client::{Capability, Client};
use elenchus_core::coordination::{Coordination, Op, Reply, send};
use elenchus_core::generator::{Context, Generator};
use elenchus_core::outcome::Outcome;
use elenchus_core::process::{NodeId, Slot};
use elenchus_core::value::Value;
use elenchus_core::workload::{Call, Shape, Vocabulary, Workload};
use observed::Observed;
use patterns::{ALLOW_COMPACTION, Patterns, WITHOUT};
use std::time::Duration;

pub(crate) static REVISIONS: WorkloadKind<Coordinated> = WorkloadKind::new(
    "revisions",
    "transactions, ranges, compactions and lasting watches; all must agree with one order of revisions",
    |setup| Coordinated::new(setup, Mode::Revisions(Patterns::of(setup))),
)
.options(&[&KEY_COUNT, &WITHOUT, &ALLOW_COMPACTION])
.needing(Capability::Revisions)
.properties(Properties { has_many_anomalies: true, event_bytes: 1_000, ..Properties::DEFAULT });

pub(crate) static LEASE: WorkloadKind<Coordinated> = WorkloadKind::new(
    "lease",
    "grant, renew and abandon leases; their keys must last for the TTL, then vanish together",
    |setup| Coordinated::new(setup, Mode::Lease(setup.get(&LEASE_TTL).0)),
)
.options(&[&LEASE_TTL])
.needing(Capability::Lease);

/// The pause of the final phase after a request that brought it no further.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

#[derive(Clone, Copy)]
enum Mode {
    Revisions(Patterns),
    Lease(Duration),
}

pub(crate) struct Coordinated {
    mode: Mode,
    prefix: String,
    nodes: Vec<NodeId>,
    concurrency: u32,
}

impl Coordinated {
    fn new(setup: &WorkloadSetup<'_>, mode: Mode) -> Coordinated {
        // Consul drops a leading slash.
        let prefix = format!("{}/k", setup.prefix).trim_start_matches('/').into();
        Coordinated { mode, prefix, nodes: setup.nodes.to_vec(), concurrency: setup.concurrency }
    }
}

impl Vocabulary for Coordinated {
    type Op = Op;
    type Ret = Reply;

    fn encode_op(&self, op: &Op) -> Call {
        Coordination.encode_op(op)
    }
    fn encode_ret(&self, op: &Op, ret: &Reply) -> Value {
        Coordination.encode_ret(op, ret)
    }
    fn decode_op(&self, f: &str, key: Option<&Value>, value: &Value) -> Result<Op, String> {
        Coordination.decode_op(f, key, value)
    }
    fn decode_ret(&self, op: &Op, value: &Value) -> Result<Reply, String> {
        Coordination.decode_ret(op, value)
    }
}

impl Workload for Coordinated {
    fn name(&self) -> &'static str {
        if let Mode::Lease(_) = self.mode { LEASE.info().name } else { REVISIONS.info().name }
    }

    /// The recovery probe sends a `put`.
    fn needs(&self) -> &'static [Capability] {
        &[Capability::Kv]
    }

    fn call<'a>(&'a self, client: &'a mut dyn Client, op: &'a Op) -> LocalFuture<'a, Outcome<Reply>> {
        Box::pin(send(client, &self.prefix, op))
    }

    fn generator(&self, shape: &Shape) -> Box<dyn Generator<Op, Reply>> {
        match self.mode {
            Mode::Revisions(patterns) => {
                Box::new(revisions::Traffic::new(Observed::new(patterns, shape), shape.seed))
            }
            Mode::Lease(ttl) => Box::new(leases::Traffic::new(ttl, shape)),
        }
    }

    fn final_generator(&self, shape: &Shape) -> Box<dyn Generator<Op, Reply>> {
        match self.mode {
            Mode::Revisions(patterns) => Box::new(revisions_end::End::new(Observed::new(patterns, shape))),
            Mode::Lease(_) => Box::new(leases::End::new(shape)),
        }
    }

    fn writes(&self) -> Option<Vec<&'static str>> {
        Some(if let Mode::Lease(_) = self.mode { vec!["grant", "revoke"] } else { vec!["commit"] })
    }

    fn checkers(&self) -> Vec<Box<dyn Checker>> {
        match self.mode {
            Mode::Revisions(_) => vec![Box::new(Revisions::new(self.nodes.clone(), self.concurrency))],
            Mode::Lease(_) => vec![Box::new(Leases)],
        }
    }
}

/// The first free one of these slots, counted round from a random one.
fn free_slot(cx: &Context, slots: std::ops::Range<u32>, random: u64) -> Option<Slot> {
    let first = slots.start + random.checked_rem(slots.len() as u64)? as u32;
    (first..slots.end).chain(slots.start..first).map(Slot).find(|slot| cx.is_free(*slot))
}
