//! Which state of a cluster is in the directories of its servers.
//!
//! Only SQL servers are copied. Redis loses its scripts when it restarts and lets keys expire meanwhile, a broker loses
//! its transient queues, and the members of a cluster store each other's state. Those start anew in every trial.

use crate::plan::{Testbed, TrialSpec};
use elenchus_core::application_call::ApplicationCall;
use elenchus_core::process::NodeId;
use elenchus_host::redirect::protocol::Protocol;
use elenchus_systems::proxy::is_redis_greeting;
use std::path::Path;

/// The programs that have all their data in their directory after a graceful stop, each with the protocol of its calls.
const PROGRAMS: [(&str, &str); 3] = [("postgres", "postgres"), ("mysqld", "mysql"), ("mariadbd", "mysql")];
/// The statements whose effect a restart changes.
const VOLATILE: [&str; 3] = ["SET GLOBAL ", "SET @@GLOBAL.", "ALTER SYSTEM "];

/// The instances whose directories can take the place of their installation.
pub(crate) fn copyable(plan: &TrialSpec) -> Vec<NodeId> {
    plan.instances().into_iter().filter(|instance| protocol_of(plan, instance).is_some()).collect()
}

/// Whether this call is in the protocol of a server that is copied.
pub(in crate::run) fn reaches_copyable(plan: &TrialSpec, call: &ApplicationCall) -> bool {
    plan.instances().iter().any(|instance| protocol_of(plan, instance) == Some(&call.protocol))
}

/// Whether all effects of this call are in the directory of a server that is copied.
pub(in crate::run) fn is_kept_in_files(plan: &TrialSpec, call: &ApplicationCall) -> bool {
    let name = call.name.to_uppercase();
    if call.protocol == "redis" && name.split("; ").all(is_redis_greeting) {
        return true;
    }
    let is_volatile = VOLATILE.iter().any(|statement| name.starts_with(statement));
    reaches_copyable(plan, call) && !is_volatile && !has_other_sql_server(plan)
}

/// The protocol does not tell the calls to such a server from those to one that is copied.
fn has_other_sql_server(plan: &TrialSpec) -> bool {
    let Some(cluster) = &plan.cluster else { return false };
    let speaks_sql = |instance: &NodeId| {
        let port = cluster.settings_of(instance).ports.get("client").copied();
        matches!(Protocol::of("", port), Some(Protocol::Postgres | Protocol::MySql))
    };
    plan.instances().iter().any(|instance| protocol_of(plan, instance).is_none() && speaks_sql(instance))
}

/// `None` unless the instance can be copied.
fn protocol_of(plan: &TrialSpec, instance: &NodeId) -> Option<&'static str> {
    let cluster = plan.cluster.as_ref()?;
    // A user's own install commands may write anywhere, and `cluster.setup` would run a second time on the copy.
    let is_known = plan.server.as_ref().is_some_and(|server| server.system.is_some());
    if !is_known || cluster.setup.is_some() || plan.testbed() != Testbed::Local || plan.needs_disks() {
        return None;
    }
    let command = cluster.settings_of(instance).command;
    let program = Path::new(command.first()?).file_name()?;
    PROGRAMS.iter().find(|(name, _)| program == *name).map(|(_, protocol)| *protocol)
}
