//! What all parts of a running trial share: its workload, plan, folder and records.

use super::Failed;
use super::any_workload::AnyWorkload;
use super::application::Application;
use super::audit::Servers;
use super::commands::UndoJournal;
use super::event_loop::{End, Log};
use crate::files::{self, SqlServers, TrialEnd, TrialRecord, file, utc};
use crate::plan::TrialSpec;
use elenchus_core::format::jsonl::Header;
use elenchus_core::value::Value;
use elenchus_host::sidecar::relay::Relay;
use elenchus_report::sql::log as sql_log;
use elenchus_systems::described::DescribedSystem;
use elenchus_systems::described::description::ClusterDescription;
use elenchus_systems::described::reachable::ReachableNodes;
use elenchus_systems::proxy::ConnectionProxy;
use elenchus_systems::sql::SqlConnector;
use std::cell::OnceCell;
use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

/// A trial that runs.
pub(super) struct Trial<'t> {
    pub workload: Rc<AnyWorkload>,
    /// The plan, without the faults that the testbed had to leave out.
    pub plan: TrialSpec,
    pub folder: &'t Path,
    pub record: TrialRecord,
    pub setup: SetupLog,
    /// The connector, if the system is a SQL database.
    pub sql: Option<Rc<SqlConnector>>,
    /// The proxy through which the clients connect, if the plan has the fault `connections`.
    pub proxy: Option<Rc<ConnectionProxy>>,
    /// The commands that undo the faults in force.
    pub undo: Rc<UndoJournal>,
    /// Why the main phase ended before its time limit.
    pub early_end: OnceCell<String>,
    /// What the audit examines, once it runs.
    pub servers: Option<Servers>,
    /// Where live checks find the nodes.
    pub reachable: ReachableNodes,
    /// The application, if its command is the workload.
    pub application: Option<Rc<Application>>,
}

/// How the nodes are isolated from each other, and why so.
#[derive(Clone)]
pub(super) struct Isolation {
    pub means: String,
    pub why: String,
}

impl<'t> Trial<'t> {
    /// Writes the trial's record for the first time.
    pub fn begin(
        workload: Rc<AnyWorkload>,
        plan: &TrialSpec,
        prefix: &str,
        isolation: Isolation,
        folder: &'t Path,
    ) -> Result<Trial<'t>, Failed> {
        let record = record(plan, isolation, prefix);
        let (setup, undo) = (SetupLog::new(folder), Rc::new(UndoJournal::new(folder)));
        let proxy = plan.disrupts_connections().then(|| ConnectionProxy::start(plan.stream("connections")));
        let proxy = proxy.transpose().map_err(Failed::Runtime)?.map(Rc::new);
        let trial = Trial {
            workload,
            plan: plan.clone(),
            folder,
            record,
            setup,
            sql: None,
            proxy,
            undo,
            early_end: OnceCell::new(),
            servers: None,
            reachable: ReachableNodes::default(),
            application: None,
        };
        trial.keep_record()?;
        Ok(trial)
    }

    /// The campaign's `[cluster]`, which a testbed of described nodes needs.
    pub fn description(&self) -> Result<ClusterDescription, Failed> {
        self.plan.cluster.clone().ok_or_else(|| Failed::Setup("the campaign has no [cluster] section".into()))
    }

    /// Lets clients and probes reach the nodes through this relay.
    pub(crate) fn use_relay(&mut self, relay: Relay) -> Result<(), Failed> {
        let proxy = ConnectionProxy::start(self.plan.stream("connections")).map_err(Failed::Runtime)?;
        let proxy = if self.plan.disrupts_connections() { proxy } else { proxy.without_faults() };
        self.proxy = Some(Rc::new(proxy.with_dialer(Arc::new(move |node, address| {
            let relay = relay.clone();
            Box::pin(async move { relay.connect(&node, &address).await })
        }))));
        Ok(())
    }

    /// Makes this the trial's system: its clients get the trial's proxy, and the trial its SQL connector and
    /// the addresses for its live checks.
    pub fn adopt(&mut self, mut system: DescribedSystem) -> Result<DescribedSystem, Failed> {
        // An application never opens the system's client, which would also create its tables.
        if self.plan.application.is_none() {
            if let Some(proxy) = &self.proxy {
                system = system.with_proxy(proxy).map_err(|why| Failed::Setup(why.to_string()))?;
            }
            self.sql = system.sql();
        } else if let Some(proxy) = &self.proxy {
            system = system.with_relay_of(proxy);
        }
        if self.plan.has_live_checks() {
            let reachable = system.reachable(&self.plan.nodes, self.proxy.as_deref());
            self.reachable = reachable.map_err(|why| Failed::Setup(why.to_string()))?;
        }
        Ok(system)
    }

    /// Writes the trial's record as it is now.
    pub(crate) fn keep_record(&self) -> Result<(), Failed> {
        let path = self.folder.join(file::TRIAL);
        files::write_json(&path, &self.record).map_err(|error| Failed::Folder { path, error })
    }

    /// Lets the clients of a SQL database record their statements. `began` is time 0 of the history.
    pub(crate) fn log_sql(&mut self, began: Instant) {
        let Some(sql) = &self.sql else { return };
        let file = File::create(self.folder.join(sql_log::FILE));
        if let Err(error) = file.and_then(|file| sql.start_log(file, began)) {
            self.setup.line(&format!("cannot write {}: {error}", sql_log::FILE));
        }
    }

    /// Writes what the servers of a SQL database have reported to the trial's connections.
    fn keep_sql_servers(&self) -> Result<(), Failed> {
        let Some(sql) = &self.sql else { return Ok(()) };
        sql.stop_log();
        let (path, servers) = (self.folder.join(file::SQL_SERVERS), SqlServers::new(sql.servers()));
        files::write_json(&path, &servers).map_err(|error| Failed::Folder { path, error })
    }

    /// Writes how the trial ended.
    pub fn finish(mut self, end: Result<End, Failed>) -> Result<(), Failed> {
        self.record.ended = Some(utc::extended(SystemTime::now()));
        (self.record.end, self.record.why) = match &end {
            Ok(End::Completed) => (TrialEnd::Completed, self.early_end.take()),
            Ok(End::Interrupted) => (TrialEnd::Interrupted, Some("the user interrupted the trial".into())),
            Err(failed) => (TrialEnd::Broken, Some(failed.to_string())),
        };
        log::info!("the trial has ended: {:?}", self.record.end);
        let kept = self.keep_record().and(self.keep_sql_servers());
        // The cause of a broken trial comes first: it may be the reason why the record cannot be written either.
        let end = end?;
        kept?;
        let path = self.folder.join(file::HISTORY);
        if end == End::Interrupted && !path.exists() {
            // A trial that ended before its first operation can be judged too.
            Log::create(&path, &header(&self.plan, &self.record))
                .map_err(|error| Failed::Folder { path, error })?;
        }
        Ok(())
    }
}

/// The record of a trial that begins now.
pub(super) fn record(plan: &TrialSpec, isolation: Isolation, prefix: &str) -> TrialRecord {
    // The history of a simulated trial names this time, and must be the same for the same seed.
    let began = if plan.testbed().can().virtual_time { SystemTime::UNIX_EPOCH } else { SystemTime::now() };
    TrialRecord {
        version: 1,
        isolation: isolation.means,
        isolation_why: isolation.why,
        wiped: plan.cluster.as_ref().map(|description| !description.is_unwiped()),
        prefix: prefix.into(),
        left_out: Vec::new(),
        assumptions: Vec::new(),
        began: utc::extended(began),
        ended: None,
        end: TrialEnd::Running,
        why: None,
        server_version: plan.server.as_ref().and_then(|server| server.version.clone()),
        overrides: plan.server.iter().flat_map(|server| server.overrides.clone()).collect(),
        not_run: plan.server.iter().flat_map(|server| server.left_out().cloned()).collect(),
        program: env!("CARGO_PKG_VERSION").into(),
    }
}

/// The first line of the trial's history.
pub(super) fn header(plan: &TrialSpec, record: &TrialRecord) -> Header {
    let mut extra = vec![("prefix".into(), Value::str(&record.prefix))];
    if plan.has_roles() || plan.application.is_some() {
        let instances = plan.instances().into_iter().chain(plan.application_processes());
        let instances = instances.map(|instance| Value::str(instance.as_str()));
        extra.push(("instances".into(), Value::vector(instances)));
    }
    Header {
        name: plan.name.clone(),
        workload: plan.workload.clone(),
        concurrency: plan.concurrency,
        // Readers map the slots of clients to these.
        nodes: plan.client_nodes(),
        seed: plan.seed.0,
        began: record.began.clone(),
        extra,
        ..Header::default()
    }
}

/// `setup.log`: what is done before the first operation, and after the last.
pub(super) struct SetupLog {
    path: PathBuf,
    file: Option<File>,
    began: Instant,
    last: String,
}

impl SetupLog {
    /// The log of the trial in this folder; its first line creates the file.
    pub fn new(folder: &Path) -> SetupLog {
        SetupLog { path: folder.join(file::SETUP), file: None, began: Instant::now(), last: String::new() }
    }

    /// Adds a step, which an error may quote.
    pub fn line(&mut self, text: &str) {
        self.record(text);
        text.clone_into(&mut self.last);
    }

    /// Adds a line that stays in the file.
    pub fn record(&mut self, text: &str) {
        if self.file.is_none() {
            self.file = File::create(&self.path).ok();
        }
        if let Some(file) = &mut self.file {
            // The log only explains. A trial does not fail because it cannot be written.
            let _ = writeln!(file, "{:8.3}s {text}", self.began.elapsed().as_secs_f64());
        }
    }

    /// The error of a cluster that is not ready within `limit`.
    pub fn overdue(&self, limit: Duration) -> Failed {
        Failed::Setup(self.late(limit))
    }

    /// The message of that error.
    pub fn late(&self, limit: Duration) -> String {
        let path = self.path.display();
        let last = if self.last.is_empty() { "none" } else { &self.last };
        format!("not ready after {limit:?}; last step: {last}; see {path} and the logs/ directory next to it")
    }
}
