//! Checks of what a campaign needs on this machine: programs, variables, users, addresses, faults.

use super::{Finding, machine};
use crate::files::programs::{expand_path, is_program, locate};
use crate::plan::planner::Impossible;
use crate::plan::{Testbed, TrialSpec};
use crate::run::finding::SEE_THE_ERROR;
use crate::settings::Campaign;
use elenchus_core::host::IsolationRequest;
use elenchus_core::process::NodeId;
use elenchus_host::local::vdso;
use elenchus_nemeses::FaultKind;
use elenchus_systems::described::description::Content;
use elenchus_systems::described::description::{ClusterDescription, Ready, RoleDescription, Secret};
use std::collections::BTreeSet;
use std::fs::File;
use std::io::Read;
use std::net::{TcpStream, ToSocketAddrs};
use std::path::Path;
use std::time::Duration;

/// The time limit for connecting to a node that Elenchus does not start.
const CONNECT_MAX: Duration = Duration::from_secs(1);

/// Whether the campaign can be planned here. This includes its templates, faults, ports and users.
pub fn plan(planned: &Result<TrialSpec, Impossible>) -> Finding {
    let what = "the campaign";
    match planned {
        Ok(plan) => {
            let nodes = plan.nodes.len();
            Finding::yes(
                what,
                format!("{} on {nodes} × {}, and all templates are valid", plan.workload, plan.system_name()),
            )
        }
        Err(why) => Finding::missing(what, why.to_string(), SEE_THE_ERROR),
    }
}

/// Whether the nodes can be isolated as the campaign needs it, given the checks of the machine.
pub fn isolation(campaign: &Campaign, machine: &[Finding]) -> Option<Finding> {
    let described = campaign.cluster.is_some() && campaign.testbed().can().local_processes;
    if !described && campaign.isolation != Some(IsolationRequest::Namespaces) {
        return None;
    }
    let what = "a network for each node";
    Some(match machine::has_namespaces(machine) {
        true => Finding::yes(what, "using namespaces").needed(),
        false => {
            let why = "the kernel does not allow namespaces, either as root or in a user namespace";
            Finding::missing(what, why, "see the namespace checks above")
        }
    })
}

/// The programs that the description of a cluster runs on this machine.
pub(crate) fn programs(description: &ClusterDescription, testbed: Testbed, folder: &Path) -> Vec<Finding> {
    // Programs of nodes on SSH hosts are checked there. Those of containers are in their images.
    let is_elsewhere =
        testbed.can().ssh || matches!(testbed, Testbed::Compose | Testbed::Images | Testbed::Kubernetes);
    let sections = if is_elsewhere { Vec::new() } else { description.sections() };
    let nodes = sections.iter().flat_map(|(_, section)| programs_of(section));
    let client = description.client.requires().into_iter().filter(|program| !is_created_by_trial(program));
    let programs: BTreeSet<String> = nodes.chain(client.map(str::to_owned)).collect();
    programs.into_iter().map(|program| self::program(&program, folder)).collect()
}

/// What the description of a cluster names.
pub fn cluster(description: &ClusterDescription, testbed: Testbed, folder: &Path) -> Vec<Finding> {
    let mut findings = programs(description, testbed, folder);
    findings.extend(missing_files(description, folder));
    findings.extend(description.secrets().into_iter().map(|(key, variable)| secret(&key, variable)));
    findings.extend(description.addresses.iter().map(|(node, address)| connection(node, address)));
    findings
}

/// Whether the programs of `requires` are installed on this machine. On SSH hosts and in images they are checked
/// there.
pub fn required(plan: &TrialSpec) -> Vec<Finding> {
    if plan.testbed().can().ssh || plan.testbed() == Testbed::Images {
        return Vec::new();
    }
    // The scripts of a node find programs in the `PATH` that the campaign gives it.
    let sections = plan.cluster.iter().flat_map(|cluster| {
        cluster.sections().into_iter().filter_map(|(_, section)| match section.env.get("PATH")? {
            Secret::Plain(path) => Some(path.replace("{campaign}", &cluster.campaign)),
            Secret::Env { env } => std::env::var(env).ok(),
        })
    });
    let node_paths: Vec<String> = sections.collect();
    let check = |name: &String| {
        let mut paths =
            node_paths.iter().flat_map(std::env::split_paths).map(|directory| directory.join(name));
        match paths.find(|path| is_program(path)) {
            Some(path) => Finding::yes(format!("program {name}"), path.display().to_string()).needed(),
            None => program(name, Path::new("")),
        }
    };
    plan.requires.iter().map(check).collect()
}

/// The checker programs. The planner has refused those that are missing.
pub fn checkers(plan: &TrialSpec) -> impl Iterator<Item = Finding> {
    plan.checkers
        .iter()
        .map(|checker| Finding::yes(format!("checker {}", checker.name), checker.command.join(" ")).needed())
}

/// What a trial of this cluster needs and `doctor` cannot see.
pub fn unchecked(description: &ClusterDescription, testbed: Testbed, has_requires: bool) -> Vec<String> {
    let mut keys = Vec::new();
    for (prefix, section) in description.sections() {
        let (commands, [ready, leader, stop]) = commands(&section);
        let is_script = |command: Option<&Vec<String>>| command.is_some_and(|command| is_opaque(command));
        let scripts = [
            ("command", commands.into_iter().any(|command| is_opaque(command))),
            ("wipe", !section.wipe.is_empty()),
            ("install", !section.install.is_empty()),
            ("wait", !section.wait.is_empty()),
            ("setup", prefix.is_empty() && description.setup.is_some()),
            ("ready", is_script(ready)),
            ("leader", is_script(leader)),
            ("stop", is_script(stop)),
            ("membership", prefix.is_empty() && description.membership.is_some()),
            ("control", description.control.is_some()),
        ];
        keys.extend(scripts.iter().filter(|(_, is_set)| *is_set).map(|(key, _)| format!("`{prefix}{key}`")));
    }
    let mut unchecked = Vec::new();
    if !keys.is_empty() {
        let hint = if has_requires {
            ", except those in `requires`"
        } else {
            "; list them in `requires = [\"PROGRAM\", …]`"
        };
        unchecked.push(format!("the programs that the scripts in {} run{hint}", keys.join(", ")));
    }
    if testbed == Testbed::External || description.client.program().is_some() {
        unchecked.push("whether the client connects and works; `elenchus client check` tests that".into());
    }
    unchecked
}

/// Whether a command runs other programs than its first word: it is a script, or starts with an interpreter or a wrapper.
fn is_opaque(command: &[String]) -> bool {
    const RUNNERS: [&str; 14] = [
        "sh", "bash", "dash", "zsh", "env", "nice", "sudo", "timeout", "taskset", "python", "perl", "ruby",
        "node", "java",
    ];
    let Some(program) = command.first() else { return false };
    let name = program
        .rsplit('/')
        .next()
        .unwrap_or(program)
        .trim_end_matches(|c: char| c.is_ascii_digit() || c == '.');
    let is_script = || {
        let mut start = [0; 2];
        let file = locate(program, Path::new("")).and_then(|path| File::open(path).ok());
        file.is_some_and(|mut file| file.read_exact(&mut start).is_ok()) && start == *b"#!"
    };
    program.contains('{') || RUNNERS.contains(&name) || is_script()
}

/// Whether the clock fault is limited because the nodes' program can wait until a time of the wall clock.
pub fn clock(description: &ClusterDescription, folder: &Path) -> Vec<Finding> {
    description.sections().iter().filter_map(|(_, section)| clock_of(section, folder)).collect()
}

fn clock_of(section: &RoleDescription, folder: &Path) -> Option<Finding> {
    let name = section.command.first().filter(|program| !is_created_by_trial(program))?;
    let calls = vdso::wall_clock_waits(&locate(name, folder)?);
    let why = format!(
        "it may wait for an absolute wall-clock time ({}). If it does so in a trial, its clock is not \
         changed and the fault has no effect (docs/reference/fault-details.md)",
        calls.join(", ")
    );
    (!calls.is_empty()).then(|| Finding::yes(format!("clock of {name}"), why))
}

/// Corrects the machine's result for the fault `membership`, which needs commands from the campaign.
pub fn membership(description: &ClusterDescription, findings: &mut [Finding]) {
    let what = format!("fault {}", FaultKind::Membership);
    let finding = findings.iter_mut().find(|finding| finding.what == what && finding.ok);
    if let (Some(finding), None) = (finding, &description.membership) {
        let lost =
            format!("`{}` is excluded from `all`, and is an error if requested", FaultKind::Membership);
        let remedy = "add the commands to `[cluster.membership]` (docs/reference/nodes.md#membership)";
        *finding = Finding::no(what, "the campaign has no `cluster.membership`", lost, remedy);
    }
}

/// The programs that the host of this node needs, each once.
pub(crate) fn host_programs(
    plan: &TrialSpec,
    description: &ClusterDescription,
    node: &NodeId,
) -> BTreeSet<String> {
    let instances = plan.instances().into_iter().filter(|instance| instance.node() == *node);
    let own = instances.flat_map(|instance| {
        // The command for this node is already in `command`.
        let mut settings = description.settings_of(&instance);
        settings.node.clear();
        programs_of(&settings)
    });
    let tools = ["systemctl", "journalctl"].into_iter().filter(|_| description.has_units());
    own.chain(tools.map(str::to_owned)).chain(plan.requires.clone()).collect()
}

/// The programs of a role or a cluster. Programs whose name is a placeholder are created by the trial.
pub(crate) fn programs_of(section: &RoleDescription) -> Vec<String> {
    let (commands, others) = commands(section);
    let programs =
        commands.into_iter().chain(others.into_iter().flatten()).filter_map(|command| command.first());
    programs.filter(|program| !is_created_by_trial(program)).cloned().collect()
}

/// The commands that start its processes, and those of `ready`, `leader` and `stop`.
fn commands(section: &RoleDescription) -> (Vec<&Vec<String>>, [Option<&Vec<String>>; 3]) {
    let own = section.node.values().filter_map(|own| own.command.as_ref());
    let ready = if let Ready::Command(command) = &section.ready { Some(command) } else { None };
    let leader = section.leader.as_ref().and_then(|leader| leader.command.as_ref());
    (own.chain([&section.command]).collect(), [ready, leader, section.stop.as_ref()])
}

/// Files next to the campaign that the client's command names, if they are missing.
fn missing_files<'d>(
    description: &'d ClusterDescription,
    folder: &'d Path,
) -> impl Iterator<Item = Finding> + 'd {
    let command = description.client.program().map_or(&[][..], |program| program.command);
    let files = command.iter().skip(1).filter_map(|word| word.strip_prefix("{campaign}/"));
    let missing = files.filter(|file| !file.contains('{') && !folder.join(file).exists());
    missing.map(|file| {
        let why =
            format!("{} does not exist, but the client's command refers to it", folder.join(file).display());
        Finding::missing(format!("file {file}"), why, "create it, or fix its name")
    })
}

fn is_created_by_trial(program: &str) -> bool {
    program.contains('{') && !program.starts_with("{campaign}")
}

fn program(name: &str, folder: &Path) -> Finding {
    let what = format!("program {name}");
    match locate(name, folder) {
        Some(path) => Finding::yes(what, path.display().to_string()).needed(),
        None if name.contains('/') => {
            let path = expand_path(name, folder);
            let why = format!("{} is not executable by this user", path.display());
            Finding::missing(what, why, "install it, or fix its path")
        }
        None => Finding::missing(what, "it is not in PATH", "install it, or give its full path"),
    }
}

fn secret(key: &str, variable: &str) -> Finding {
    let what = format!("variable {variable}");
    match std::env::var(variable) {
        Ok(_) => Finding::yes(what, format!("set, for {key}")).needed(),
        Err(_) => {
            let why = format!("{key} needs it, but it is not set or is not valid UTF-8");
            Finding::missing(what, why, format!("export {variable}=…"))
        }
    }
}

fn connection(node: &str, address: &str) -> Finding {
    let what = format!("{node} at {address}");
    let connected = address.to_socket_addrs().and_then(|mut all| {
        let first = all.next().ok_or_else(|| std::io::Error::other("it has no address"))?;
        TcpStream::connect_timeout(&first, CONNECT_MAX)
    });
    match connected {
        Ok(_) => Finding::yes(what, "it accepts connections").needed(),
        Err(error) => {
            let remedy = "start it, or fix its address";
            Finding::missing(what, error.to_string(), remedy)
        }
    }
}

/// The configuration files that seem to have placeholders, although they are copied unchanged.
pub(crate) fn unfilled(description: &ClusterDescription, folder: &Path) -> Vec<String> {
    let remark = |(name, content): (String, Content)| {
        let text = match content {
            Content::File { file } => std::fs::read_to_string(folder.join(file)).ok()?,
            Content::Copy { copy } => copy,
            Content::Text(_) => return None,
        };
        // Shells and Python have their own use for braces.
        let text = text.replace("${", "");
        let starts = ["{node}", "{index}", "{ip}", "{bind}", "{dir}", "{data}", "{port.", "{peers"];
        let found = starts.into_iter().find(|start| text.contains(start) && !name.ends_with(".py"))?;
        Some(format!(
            "`{found}` in {name}, which `file` copies unchanged; to fill it, write the text into `files`"
        ))
    };
    description.sections().into_iter().flat_map(|(_, section)| section.files).filter_map(remark).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn programs_are_found_by_name_and_by_path() {
        assert!(program("sh", Path::new("/")).ok);
        assert!(program("/bin/sh", Path::new("/")).ok);
        assert!(program("{campaign}/sh", Path::new("/bin")).ok);
        assert!(!program("elenchus-no-such-program", Path::new("/")).ok);
        assert!(!program("/etc/passwd", Path::new("/")).ok, "it cannot be run");
        assert!(is_created_by_trial("{dir}/server") && !is_created_by_trial("{campaign}/server"));
    }

    #[test]
    fn a_node_that_accepts_no_connections_is_named() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
        let address = listener.local_addr().expect("bound").to_string();
        assert!(connection("n1", &address).ok);
        // A dropped listener lives on while another test forks. Nothing ever listens on a client's port.
        let client = std::net::TcpStream::connect(&address).expect("it listens");
        let closed = connection("n1", &client.local_addr().expect("bound").to_string());
        assert!(!closed.ok && closed.needed && closed.what.contains("n1"), "{closed:?}");
    }
}
