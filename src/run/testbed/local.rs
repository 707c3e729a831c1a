//! Isolated processes on this machine.

use super::nodes::Nodes;
use super::{RunningTestbed, bundled, described, runtime};
use crate::files::file;
use crate::plan::TrialSpec;
use crate::run::Failed;
use crate::run::any_workload::AnyWorkload;
use crate::run::application::{Application, Services};
use crate::run::context::{Isolation, Trial};
use crate::run::interrupt::{Stop, announce};
use crate::run::live::{LiveCluster, LiveWorld, local_disks};
use crate::run::shutdown::Collector;
use crate::run::site::{MakeSystem, Site};
use crate::run::snapshot::Snapshot;
use crate::run::startup::SystemConnector;
use elenchus_core::client::Connector;
use elenchus_core::process::NodeId;
use elenchus_core::system::System;
use elenchus_host::local::LocalTestbed;
use elenchus_host::machines::{LocalMachines, Machines};
use elenchus_systems::exec;
use elenchus_systems::proxy::ConnectionProxy;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::rc::Rc;

pub(super) struct Local {
    testbed: Option<LocalTestbed>,
    make: Option<MakeSystem>,
    isolation: Isolation,
    // Dropped in this order: the logs are complete once nothing runs any more.
    world: Option<LiveWorld<AnyWorkload>>,
    nodes: Option<Nodes>,
    logs: Option<Collector>,
}

impl Local {
    pub fn new(testbed: LocalTestbed, make: Option<MakeSystem>) -> Local {
        let isolation =
            Isolation { means: testbed.isolation.chosen.to_string(), why: testbed.isolation.why.clone() };
        Local { testbed: Some(testbed), make, isolation, world: None, nodes: None, logs: None }
    }
}

impl RunningTestbed for Local {
    fn isolation(&self) -> Isolation {
        self.isolation.clone()
    }

    fn provision(&mut self, trial: &mut Trial<'_>) -> Result<bool, Failed> {
        let testbed = self.testbed.take().expect("a trial is provisioned once");
        // Standard error, so that standard output is valid JSON with `--json`.
        if crate::run::launch::previous_isolation().is_none_or(|means| means != self.isolation.means) {
            message!("isolation: {}", testbed.isolation);
        }
        let runtime = runtime()?;
        let (system, described): (Rc<dyn System>, _) = match (self.make, &trial.plan.cluster) {
            (None, Some(description)) => {
                let system = described::system(description, &trial.plan, &testbed, trial.folder);
                let restored =
                    restore_servers(trial.folder).map_err(|error| Failed::Setup(error.to_string()))?;
                let system = Rc::new(trial.adopt(system.map_err(Failed::Setup)?.with_installed(restored))?);
                (system.clone(), Some(system))
            }
            (make, _) => {
                trial.reachable.nodes = with_client_ports(&trial.plan.nodes, &testbed);
                let system = system(make, &trial.plan, &testbed, trial.folder, trial.proxy.as_deref());
                (system.map_err(Failed::Setup)?, None)
            }
        };
        let logs = self.logs.insert(Collector::new(system.clone(), &trial.plan.instances(), trial.folder));
        trial.record.assumptions = system.assumptions().lines;
        trial.keep_record()?;
        let plan = &trial.plan;
        let LocalTestbed {
            supervisor,
            links,
            packets,
            token,
            mut interrupts,
            isolation,
            networks,
            outside,
            ..
        } = testbed;
        if let Some(rto_min) = plan.rto_min {
            packets
                .set_rto_min(rto_min.0)
                .map_err(|why| Failed::Setup(format!("cannot set rto-min: {why}")))?;
        }
        let machines: Rc<dyn Machines> = {
            let _inside = runtime.enter();
            let disks = local_disks(plan, &*system, isolation.chosen).map_err(Failed::Setup)?;
            let machines = LocalMachines::new(supervisor, links, packets, token);
            Rc::new(machines.map_err(|error| Failed::Setup(error.to_string()))?.with_disks(disks))
        };
        let output = output(trial.folder);
        let cluster = LiveCluster::new(plan, system.clone(), machines.clone(), trial.folder, output);
        let cluster = cluster.map_err(Failed::Setup)?.with_earlier_logs(logs.earlier(plan));
        let cluster = cluster.with_commands_of(described.clone());
        let between_roles =
            described.as_ref().zip(trial.proxy.as_ref()).map(|(it, proxy)| it.proxy_roles(proxy, &networks));
        let between_roles = between_roles.transpose().map_err(|why| Failed::Setup(why.to_string()))?;
        let cluster = cluster.with_redirects(between_roles.unwrap_or_default());
        let cluster = Rc::new(cluster.with_proxy(trial.proxy.clone()));
        let application = described.as_ref().zip(outside).map(|(system, outside)| {
            let _inside = runtime.enter();
            Application::new(trial, system, cluster.clone(), outside, Services::default())
        });
        let application = application.transpose().map_err(Failed::Setup)?;
        let connector: Rc<dyn Connector> = match &application {
            Some(application) => application.connector(),
            None => Rc::new(SystemConnector(system.clone())),
        };
        let workload = trial.workload.clone();
        let world =
            LiveWorld::new(runtime, workload, connector.clone(), &plan.client_nodes(), plan.concurrency);
        let is_checked = !plan.only_stays_up();
        let stop: Stop = Box::pin(async move {
            // An error means that the process which the user started is gone. That ends the trial too.
            if interrupts.next().await.is_ok() && is_checked {
                announce("");
            }
        });
        let world = self.world.insert(world);
        let logged = plan.instances().into_iter().chain(plan.application_processes());
        world.time_logs(
            logged.map(|process| (self::output(trial.folder)(&process), process)).collect(),
            trial.folder,
        );
        application.iter().for_each(|application| application.attach(world));
        trial.application = application;
        let nodes = self.nodes.insert(Nodes { system, described, connector, machines, cluster });
        nodes.start(trial, world, stop)
    }

    fn live_world(&mut self) -> Option<&mut LiveWorld<AnyWorkload>> {
        self.world.as_mut()
    }

    fn collect(&mut self, trial: &mut Trial<'_>, completed: bool) -> Result<(), Failed> {
        if let (Some(nodes), Some(world)) = (&self.nodes, &mut self.world) {
            nodes.stop(trial, world, completed);
            if let Some(logs) = &mut self.logs {
                logs.optional = nodes.cluster.assertion_files();
            }
        }
        Ok(())
    }
}

/// The instances that start from the snapshot of the trial's hunt.
fn restore_servers(trial: &Path) -> std::io::Result<BTreeSet<NodeId>> {
    Snapshot::of(trial)?.map_or(Ok(BTreeSet::new()), |snapshot| snapshot.restore_servers(trial))
}

/// The nodes of a system without a description, each of which listens on one address.
fn with_client_ports(nodes: &[NodeId], testbed: &LocalTestbed) -> Vec<exec::Node> {
    let with_port = |node: &NodeId| {
        let address = testbed.addresses.listen(node);
        let addresses = [("client".to_owned(), address.to_string())].into();
        exec::Node { name: node.to_string(), ip: address.ip().to_string(), addresses }
    };
    nodes.iter().map(with_port).collect()
}

/// Where the output of a node goes, for the trial in this folder.
pub(in crate::run) fn output(folder: &Path) -> impl Fn(&NodeId) -> PathBuf + use<> {
    let logs = folder.join(file::LOGS);
    move |node| logs.join(node.as_str()).join("output.log")
}

/// The system of a planned trial on this machine: a user's own, or the bundled cluster.
pub(in crate::run) fn system(
    make: Option<MakeSystem>,
    plan: &TrialSpec,
    testbed: &LocalTestbed,
    folder: &Path,
    proxy: Option<&ConnectionProxy>,
) -> Result<Rc<dyn System>, String> {
    if let Some(make) = make {
        return make(&Site::of(plan, &testbed.addresses, folder));
    }
    let system = bundled::system(plan, testbed, folder)?;
    Ok(Rc::new(match proxy {
        Some(proxy) => system.with_proxy(proxy).map_err(|why| why.to_string())?,
        None => system,
    }))
}
