//! Opens the clients before each phase, so that the time they need to start is not held against the system.

use super::LiveCluster;
use super::clients::{Clients, Patience};
use crate::plan::TrialSpec;
use crate::run::Failed;
use crate::run::context::SetupLog;
use crate::run::startup::start_timeout;
use elenchus_core::note::NoteKind;
use elenchus_core::process::NodeId;
use elenchus_core::unsent::Unsent;
use elenchus_core::workload::Workload;
use elenchus_core::world::{NOT_READY_FIELD, Note};
use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// How many times as long as at first the clients may take to open again.
const REOPENING_FACTOR: u32 = 3;

pub(in crate::run) struct Readiness<W: Workload + ?Sized> {
    clients: Rc<Clients<W>>,
    patience: Patience,
    start_timeout: Duration,
    /// How long the clients took to open at first.
    opening_time: Cell<Duration>,
}

impl<W: Workload + ?Sized> Readiness<W> {
    pub(super) fn new(clients: Rc<Clients<W>>, plan: &TrialSpec) -> Readiness<W> {
        let patience = Patience::of(plan);
        Readiness { clients, patience, start_timeout: start_timeout(plan), opening_time: Cell::default() }
    }

    /// Opens the clients for the main phase. It is an error if none opens, or a program does not start in time. A client
    /// that its node has turned away tries again with each operation.
    pub async fn open_clients(&self, setup: &mut SetupLog) -> Result<(), Failed> {
        setup.line("opening the clients");
        let began = Instant::now();
        let mut results = self.clients.open(self.patience).await;
        // Programs that start together slow each other down.
        if results.iter().any(Result::is_err) {
            results = self.clients.open(self.patience).await;
        }
        self.opening_time.set(began.elapsed());
        let errors: Vec<&String> = results.iter().filter_map(|result| result.as_ref().err()).collect();
        let late = errors.iter().find(|error| Unsent::of_error(error) == Some(Unsent::Starting));
        let Some(error) = late.or(errors.first()) else { return Ok(()) };
        let why = format!("{} of {} clients did not open: {error}", errors.len(), results.len());
        setup.line(&why);
        if late.is_some() || errors.len() == results.len() { Err(Failed::Setup(why)) } else { Ok(()) }
    }

    /// Waits for the clients that have lost their connections. Their next operations report what fails here.
    pub(super) async fn reopen_clients(&self) {
        let limit = self.opening_time.get() * REOPENING_FACTOR;
        let _ = timeout(limit, self.clients.open(self.patience)).await;
    }

    /// Waits for the healed nodes, and then for the clients that have lost their connections.
    pub(super) async fn after_healing(&self, cluster: Option<&LiveCluster>) -> Note {
        let not_ready = match cluster {
            Some(cluster) => cluster.await_restarts(self.start_timeout).await,
            None => Vec::new(),
        };
        if let Some(cluster) = cluster {
            // The verdict `upgrade` reports a version that is missing.
            let _ = cluster.record_versions(&not_ready).await;
        }
        self.reopen_clients().await;
        let names: Vec<&str> = not_ready.iter().map(NodeId::as_str).collect();
        let field = (!names.is_empty()).then(|| (NOT_READY_FIELD, names.join(" ")));
        NoteKind::NodesReady.with(field.into_iter().collect())
    }
}
