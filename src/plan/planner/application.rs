//! The application of a trial, and whether it can be run.

use super::placement::Placement;
use super::{Impossible, faults, impossible};
use crate::files::programs::locate;
use crate::plan::application::can_fail_over;
use crate::plan::{NAME_RULE, Testbed, is_name};
use crate::settings::Campaign;
use crate::settings::application::{
    ANY_SERVER, Application, Variable, Worker, WorkerCommand, is_workload_key,
};
use elenchus_core::application_call::LOCAL_HTTP;
use elenchus_core::call_fault::{Action, CallFault};
use elenchus_core::command_run::COMMAND;
use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};

/// The words that mean something else as the target of a fault, or in the logs.
const RESERVED_NAMES: [&str; 4] = [COMMAND, "all", "leader", "primaries"];

fn refuse(what: impl Into<String>) -> Impossible {
    impossible("application", what)
}

/// The campaign's application, unless it has a workload instead.
pub(super) fn spec(
    campaign: &Campaign,
    placement: &Placement<'_>,
) -> Result<Option<Application>, Impossible> {
    let mut application = campaign.application.clone().unwrap_or_default();
    if application.command.is_empty() && !campaign.is_up {
        if application.call_faults.is_some() {
            return Err(refuse(
                "call-faults: they need a command to test: add `-- COMMAND`, or `application.command`",
            ));
        }
        return Ok(None);
    }
    if !placement.testbed.runs_applications() {
        return Err(refuse(
            "a command and `elenchus up` need processes or containers that Elenchus starts on this machine, and not \
             SSH hosts, pods or a running cluster",
        ));
    }
    refuse_idle_keys(campaign)?;
    application.directory = directory(&application, campaign)?;
    application.env = with_references(&application.env);
    check_variables(&application, placement)?;
    for server in &application.allow_servers {
        check_server(server).map_err(|why| refuse(format!("allow-servers: {why}")))?;
    }
    for kind in &application.on_demand {
        faults::check_kind(campaign, placement.system, placement.protocol, kind)
            .map_err(|why| refuse(format!("on-demand: {why}")))?;
    }

    let folder = std::path::absolute(campaign.folder.join(".")).unwrap_or_default();
    let fill = |word: &mut String| *word = word.replace("{campaign}", &folder.to_string_lossy());
    application.command.iter_mut().chain(&mut application.setup).for_each(fill);
    if !campaign.is_up {
        check_program(&application.command, &application.directory).map_err(refuse)?;
    }
    for (name, worker) in &mut application.worker {
        match &mut worker.command {
            Some(WorkerCommand::Shell(script)) => fill(script),
            Some(WorkerCommand::Words(words)) => words.iter_mut().for_each(fill),
            None => {}
        }
        check_worker_name(name, placement)
            .and_then(|()| check_worker(worker, &application.directory, placement.testbed))
            .map_err(|why| refuse(format!("worker `{name}`: {why}")))?;
    }
    check_call_faults(&application, campaign, placement).map_err(refuse)?;
    Ok(Some(application))
}

fn check_call_faults(
    application: &Application,
    campaign: &Campaign,
    placement: &Placement<'_>,
) -> Result<(), String> {
    let Some(faults) = &application.call_faults else {
        let is_idle = application.repeatable.is_some()
            || application.patience.is_some()
            || application.tests_min.is_some();
        return if is_idle {
            Err("`repeatable`, `tests-min` and `patience` apply only to `call-faults`".into())
        } else {
            Ok(())
        };
    };
    if campaign.is_up {
        return Err("call-faults: they need a command to test; use `elenchus test`".into());
    }
    if has_drawn_faults(campaign) || !campaign.schedule.is_empty() || !campaign.scenarios.is_empty() {
        return Err("call-faults: other faults would hide their effects; remove `nemesis`, `scenarios` and `schedule`".into());
    }
    let mut servers = Vec::from_iter(placement.cluster().into_iter().flat_map(|cluster| cluster.systems()));
    servers.push(LOCAL_HTTP);
    for CallFault { action, caller, server, test, reply, nth, .. } in faults {
        let why = if caller != COMMAND && !application.worker.contains_key(caller) {
            format!("the caller `{caller}` is neither `{COMMAND}` nor a worker")
        } else if caller == COMMAND && *action == Action::KillCaller {
            "only a worker can be killed; name it with `caller`".into()
        } else if caller != COMMAND && test.is_some() {
            "only the command's calls belong to a test; remove `test`".into()
        } else if let Some(server) = server
            && !servers.contains(&server.as_str())
        {
            format!("there is no server `{server}`: remove `server`, or use `{}`", servers.join("` or `"))
        } else if server.as_deref() == Some(LOCAL_HTTP) && action.stops_server() {
            format!("`{}` cannot stop an HTTP service that the application has started itself", action.name())
        } else if reply.is_some() && action.is_at_request() {
            format!("`{}` happens at a request; remove `reply`", action.name())
        } else if *action == Action::Failover && !can_fail_over(placement.nodes.len(), placement.cluster()) {
            "`failover` needs several nodes of a single system, and `cluster.leader`".into()
        } else if *nth == 0 {
            "`nth` counts from 1".into()
        } else {
            continue;
        };
        return Err(format!("call-faults: {why}"));
    }
    Ok(())
}

fn has_drawn_faults(campaign: &Campaign) -> bool {
    campaign.nemesis.as_ref().is_some_and(|faults| *faults != crate::settings::Faults::Named(Vec::new()))
}

/// Refuses the keys and flags that would have no effect.
fn refuse_idle_keys(campaign: &Campaign) -> Result<(), Impossible> {
    let given = campaign.given().into_iter().map(|(key, _)| key);
    let tables = campaign.custom_workload.as_ref().map(|_| "workload".to_owned());
    if let Some(key) = given.chain(tables).find(|key| is_workload_key(key)) {
        let advice = match key.as_str() {
            "timeout" => "to limit each run of the command, set `application.timeout`",
            "leave-running" => "use `elenchus up`",
            _ => "remove it",
        };
        return Err(refuse(format!("`{key}` applies only to the workloads of Elenchus itself: {advice}")));
    }
    if campaign.is_up
        && (has_drawn_faults(campaign) || !campaign.schedule.is_empty() || !campaign.checker.is_empty())
    {
        return Err(refuse(
            "`up` injects and checks nothing by itself: use `elenchus fault`, or `elenchus test -- COMMAND`",
        ));
    }
    Ok(())
}

fn directory(application: &Application, campaign: &Campaign) -> Result<PathBuf, Impossible> {
    let is_current = application.directory.as_os_str().is_empty();
    let written = if is_current { PathBuf::from(".") } else { campaign.folder.join(&application.directory) };
    match std::path::absolute(&written) {
        Ok(path) if path.is_dir() && path.to_str().is_some() => Ok(path),
        _ => Err(refuse(format!("{} is not a directory with a name in UTF-8", written.display()))),
    }
}

/// Replaces each `${NAME}` with the text of that variable.
fn with_references(variables: &BTreeMap<String, Variable>) -> BTreeMap<String, Variable> {
    let mut resolved = variables.clone();
    for (name, referred) in variables {
        for variable in resolved.values_mut() {
            if let (Variable::Text(text), Variable::Text(referred)) = (variable, referred) {
                *text = text.replace(&format!("${{{name}}}"), referred);
            }
        }
    }
    resolved
}

fn check_variables(application: &Application, placement: &Placement<'_>) -> Result<(), Impossible> {
    let Some(cluster) = placement.cluster() else { return Ok(()) };
    for (name, variable) in &application.env {
        let checked = match variable {
            _ if name.is_empty() || !name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_') => {
                Err("the name may only contain letters, digits and _".into())
            }
            Variable::IsSet(true) => Err("expected a string in quotes, or false to unset it".into()),
            Variable::OfService { .. } if cluster.compose.is_none() => {
                Err("only a compose file has services".into())
            }
            Variable::IsSet(false) | Variable::OfService { .. } => Ok(()),
            Variable::Text(text) => cluster.template(text).map(drop).map_err(|error| error.to_string()),
        };
        checked.map_err(|why| refuse(format!("env.{name}: {why}")))?;
    }
    Ok(())
}

fn check_server(server: &str) -> Result<(), String> {
    let is_host =
        |host: &str| !host.is_empty() && host.chars().all(|c| c.is_alphanumeric() || "-_.".contains(c));
    let has_port =
        server.rsplit_once(':').is_some_and(|(host, port)| is_host(host) && port.parse::<u16>().is_ok());
    let is_address = server.parse::<IpAddr>().is_ok() || server.parse::<SocketAddr>().is_ok();
    let is_port = server.parse::<u16>().is_ok();
    if !is_port
        && (server == ANY_SERVER || server.starts_with('/') || is_host(server) || has_port || is_address)
    {
        return Ok(());
    }
    // A URL may have a password, so the entry is not quoted.
    Err("each entry must be `HOST:PORT`, `HOST`, the absolute path of a Unix socket, or `*`".into())
}

fn check_worker_name(name: &str, placement: &Placement<'_>) -> Result<(), String> {
    let is_node = placement.nodes.iter().any(|node| node.as_str() == name);
    let is_role = placement.cluster().is_some_and(|cluster| cluster.role.contains_key(name));
    if !is_name(name) {
        Err(format!("use {NAME_RULE} for its name"))
    } else if is_node || is_role || RESERVED_NAMES.contains(&name) {
        Err("a node, a role or a keyword has this name; choose another in [application.worker.NAME]".into())
    } else {
        Ok(())
    }
}

fn check_worker(worker: &Worker, directory: &Path, testbed: Testbed) -> Result<(), String> {
    match &worker.command {
        Some(command) => check_program(&command.words(), directory),
        None if testbed != Testbed::Compose => Err("`command` is missing".into()),
        None if worker.ready.is_some() => {
            Err("a service is ready when its `healthcheck` passes: use that instead of `ready`".into())
        }
        None => Ok(()),
    }
}

fn check_program(command: &[String], directory: &Path) -> Result<(), String> {
    let program = command.first().ok_or("the command is empty")?;
    let is_path = program.contains('/');
    let path = if is_path { directory.join(program) } else { program.into() };
    match locate(&path.to_string_lossy(), directory) {
        Some(_) => Ok(()),
        None if program.contains([' ', '=']) => {
            Err(format!("`{program}` is not a program; for a shell command, use sh -c '…'"))
        }
        None if is_path => Err(format!("{} is not an executable file", path.display())),
        None => Err(format!("the program `{program}` is not in PATH; install it, or give its full path")),
    }
}
