//! Checks of a campaign's SSH hosts, all in parallel, over the same connections that a trial uses.
//!
//! No node is started, and only the helper stays there: it takes a program on the host to probe what that supports.

use super::Finding;
use super::needs::host_programs;
use crate::plan::TrialSpec;
use crate::plan::hosts::{accesses, settings, unit_names};
use crate::run::finding::SEE_THE_ERROR;
use elenchus_core::process::NodeId;
use elenchus_core::sorting::CollectMap;
use elenchus_host::agent::{Availability, LOCKED_REMEDY};
use elenchus_host::shell::quoted;
use elenchus_host::ssh::client::{Output, Purpose, SshCause, SshError, SshHost};
use elenchus_host::ssh::{ANSWER_MAX, Helper, choose_directory, examine_unit};
use elenchus_nemeses::FaultKind;
use elenchus_systems::described::description::ClusterDescription;
use futures_util::future::{join_all, try_join_all};
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// The time limit for logging in: shorter than in a trial, because a user waits for the result.
const LOGIN_MAX: Duration = Duration::from_secs(10);
/// The time limit for all checks of a host, the installation of the helper included.
const CHECKS_MAX: Duration = Duration::from_secs(180);
/// The free disk space that nodes need at least, in addition to the helper, in bytes.
const SPACE_MIN: u64 = 64 << 20;
/// How far a host's clock may differ from this machine's.
const CLOCK_OFFSET_MAX_MS: i64 = 1000;

/// Checks every host of the plan, if it has any.
pub fn examine(plan: &TrialSpec) -> Vec<Finding> {
    let Some(description) = plan.cluster.as_ref().filter(|_| plan.testbed().can().ssh) else { return vec![] };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| format!("cannot create the async runtime: {error}"));
    runtime
        .and_then(|runtime| runtime.block_on(check_all(plan, description)))
        .unwrap_or_else(|why| vec![Finding::missing("hosts", why, SEE_THE_ERROR)])
}

async fn check_all(plan: &TrialSpec, description: &ClusterDescription) -> Result<Vec<Finding>, String> {
    let ssh = description.ssh.as_ref().map(settings).unwrap_or_default();
    let hosts = accesses(description, &plan.nodes)?.into_iter().map(|access| SshHost::new(access, ssh.sudo));
    let hosts = hosts.collect::<Result<Vec<_>, _>>().map_err(|error| error.to_string())?;
    let mut found = Vec::from_iter(hosts.iter().map(|host| HostFindings { host, findings: vec![] }));
    let logins = join_all(found.iter_mut().map(async |found| {
        connection(found).await?;
        system(found).await.map(|()| found)
    }));
    let reached = Vec::from_iter(logins.await.into_iter().flatten());
    let reached_hosts = Vec::from_iter(reached.iter().map(|found| found.host.clone()));
    let helper = choose_directory(&reached_hosts, &ssh).await.and_then(|directory| Helper::new(&directory));
    let is_named = |fault: &FaultKind| plan.requires_fault(fault.clone());
    let checks = HostChecks {
        helper: helper.map_err(|error| error.to_string())?,
        sudo: ssh.sudo,
        clock: if ssh.host_clock { "host" } else { "processes" },
        named: FaultKind::builtin().filter(is_named).collect(),
        programs: plan
            .nodes
            .iter()
            .map(|node| (node.clone(), host_programs(plan, description, node)))
            .collect_map(),
        units: unit_names(description, &plan.nodes),
    };
    let ready = join_all(reached.into_iter().map(|found| checks.run(found))).await;
    let mut findings = Vec::from_iter(found.into_iter().flat_map(|found| found.findings));
    if ready.iter().flatten().count() == hosts.len() {
        let network = super::network::examine(plan, description, &hosts, &checks.helper.path).await;
        findings.extend(
            network
                .unwrap_or_else(|error| vec![Finding::missing("network", error.to_string(), SEE_THE_ERROR)]),
        );
    }
    Ok(findings)
}

/// What is checked on each host.
struct HostChecks {
    helper: Helper,
    sudo: bool,
    /// The clock that clock faults would set.
    clock: &'static str,
    /// The faults that the campaign names, and therefore needs.
    named: Vec<FaultKind>,
    /// The programs of each node.
    programs: BTreeMap<NodeId, BTreeSet<String>>,
    /// The nodes that are units of systemd.
    units: BTreeMap<NodeId, String>,
}

/// The results for one host.
struct HostFindings<'a> {
    host: &'a SshHost,
    findings: Vec<Finding>,
}

impl HostFindings<'_> {
    fn what(&self, what: &str) -> String {
        format!("{} {what}", self.host.node())
    }

    fn yes(&mut self, what: &str, how: impl Into<String>) {
        self.findings.push(Finding::yes(self.what(what), how));
    }

    fn no(&mut self, what: &str, why: impl Into<String>, lost: &str, remedy: &str) {
        self.findings.push(Finding::no(self.what(what), why, lost, remedy));
    }

    /// As [`HostFindings::no`], for something that the campaign needs.
    fn missing(&mut self, what: &str, why: impl Into<String>, remedy: &str) {
        self.findings.push(Finding::missing(self.what(what), why, remedy));
    }

    async fn run(&mut self, command: &str) -> Result<Output, Stop> {
        or_stop(self, self.host.run(Purpose::Work, command, ANSWER_MAX).await)
    }

    async fn run_as_root(&mut self, command: &str) -> Result<Output, Stop> {
        or_stop(self, self.host.run_as_root(Purpose::Work, command, ANSWER_MAX).await)
    }

    /// Records something missing that the remaining checks depend on.
    fn stop(&mut self, what: &str, why: impl ToString, remedy: &str) -> Stop {
        self.missing(what, why.to_string(), remedy);
        Stop
    }
}

/// No further checks of the host are possible; the reason is among the results.
struct Stop;

impl HostChecks {
    async fn run(&self, found: &mut HostFindings<'_>) -> Result<(), Stop> {
        let checked = tokio::time::timeout(CHECKS_MAX, self.run_until_stopped(found)).await;
        let why = format!("the checks did not finish within {CHECKS_MAX:?}");
        checked.map_err(|_| found.stop("answers", why, "check the host's load and the network"))?
    }

    /// Runs the checks until one makes the others impossible.
    async fn run_until_stopped(&self, found: &mut HostFindings<'_>) -> Result<(), Stop> {
        let is_root = self.root(found).await?;
        sha1sum(found).await?;
        self.disk_space(found).await?;
        self.helper(found).await?;
        clock(found).await?;
        // The rest runs through `sudo`.
        if self.sudo && !is_root {
            return Err(Stop);
        }
        self.programs(found).await?;
        self.faults(found).await
    }

    /// Whether commands run as root, by login or by `sudo`.
    async fn root(&self, found: &mut HostFindings<'_>) -> Result<bool, Stop> {
        let output = found.run_as_root("id -u").await?;
        let is_root = output.is_success() && output.text() == "0";
        match (is_root, self.sudo) {
            (true, true) => found.yes("root", "through `sudo -n`"),
            (true, false) => found.yes("root", "logged in as root"),
            (false, true) => {
                let why = format!("`sudo -n` does not grant root: {}", output.status_with_error());
                found.missing(
                    "root",
                    why,
                    "add a NOPASSWD rule without `requiretty` to sudoers, or log in as root without `sudo`",
                );
            }
            (false, false) => found.no(
                "root",
                format!("the SSH user has UID {}", output.text()),
                "`user` in [cluster], and the faults below that need root",
                "log in as root, or pass --sudo",
            ),
        }
        Ok(is_root)
    }

    async fn disk_space(&self, found: &mut HostFindings<'_>) -> Result<(), Stop> {
        // The folder itself may not exist yet.
        let command = format!(
            "d={}; while ! test -d \"$d\"; do d=${{d%/*}}; d=${{d:-/}}; done; df -Pk -- \"$d\" | tail -n 1",
            quoted(&self.helper.base)
        );
        let output = found.run(&command).await?;
        let has_helper = found.run(&format!("test -f {}", quoted(&self.helper.path))).await?.is_success();
        let needs = if has_helper { SPACE_MIN } else { SPACE_MIN + self.helper.size() };
        let base = &self.helper.base;
        let remedy = "free up space, or choose another directory with `folder` in [cluster.ssh]";
        match free_bytes(&output.text()) {
            Some(bytes) if bytes >= needs => found.yes("room", format!("{} MiB free in {base}", bytes >> 20)),
            Some(bytes) => {
                let why = format!(
                    "{} MiB free in {base}, but at least {} MiB are needed",
                    bytes >> 20,
                    needs >> 20
                );
                found.missing("room", why, remedy);
            }
            None => found.no(
                "room",
                format!("df: {}", output.status_with_error()),
                "the check for free space",
                "install a POSIX `df`",
            ),
        }
        Ok(())
    }

    async fn helper(&self, found: &mut HostFindings<'_>) -> Result<(), Stop> {
        let installed = self.helper.install(found.host).await;
        let was_there = installed.map_err(|error| found.stop("helper", error.cause, SEE_THE_ERROR))?;
        let how = if was_there { "is installed" } else { "was installed, and is kept for later trials" };
        found.yes("helper", format!("{} {how}", self.helper.path));
        Ok(())
    }

    async fn programs(&self, found: &mut HostFindings<'_>) -> Result<(), Stop> {
        for program in self.programs.get(found.host.node()).into_iter().flatten() {
            let command = format!("command -v -- {}", quoted(program));
            let output = found.run_as_root(&command).await?;
            let what = format!("program {program}");
            match output.is_success() {
                true => found.yes(&what, output.text()),
                false => {
                    found.missing(
                        &what,
                        "it does not exist or is not in PATH",
                        "install it, or give its full path",
                    );
                }
            }
        }
        Ok(())
    }

    /// Whether the unit can be a node, by the same check as in a trial.
    async fn unit(&self, found: &mut HostFindings<'_>, unit: &str) -> Result<(), Stop> {
        let output = examine_unit(found.host, &self.helper.path, unit).await;
        match or_stop(found, output)? {
            Availability::Yes(how) => found.yes(&format!("unit {unit}"), how),
            Availability::No(why) => found.missing(&format!("unit {unit}"), why, SEE_THE_ERROR),
        }
        Ok(())
    }

    async fn faults(&self, found: &mut HostFindings<'_>) -> Result<(), Stop> {
        let command = format!("{} agent look --clock {}", quoted(&self.helper.path), self.clock);
        let output = found.run_as_root(&command).await?;
        let answer: HelperAnswer = serde_json::from_slice(output.text().as_bytes()).map_err(|_| {
            found.stop("faults", format!("the helper failed: {}", output.status_with_error()), SEE_THE_ERROR)
        })?;
        if answer.locked {
            found.missing("lock", "another trial is using this host", LOCKED_REMEDY);
        }
        if let Some(unit) = self.units.get(found.host.node()) {
            match answer.features.get("unit") {
                Some(Availability::No(why)) => {
                    found.missing("units", why, "use a host with systemd, and log in as root")
                }
                Some(Availability::Yes(how)) => {
                    found.yes("units", how);
                    self.unit(found, unit).await?;
                }
                None => {}
            }
        }
        for fault in FaultKind::builtin() {
            let what = format!("fault {fault}");
            match answer.features.get(fault.as_str()) {
                Some(Availability::Yes(how)) => found.yes(&what, how),
                Some(Availability::No(why)) if self.named.contains(&fault) => {
                    found.missing(&what, why, fault.definition().remedy)
                }
                Some(Availability::No(why)) => {
                    let lost = format!("`{fault}` is excluded from `all`, and is an error if requested");
                    found.no(&what, why, &lost, fault.definition().remedy);
                }
                // The fault does not depend on the host.
                None => {}
            }
        }
        // The ports belong to the other trial.
        if answer.locked { Err(Stop) } else { Ok(()) }
    }
}

/// The helper's answer.
#[derive(Deserialize)]
struct HelperAnswer {
    #[serde(rename = "rights")]
    features: BTreeMap<String, Availability>,
    locked: bool,
}

/// The answer of a host; a lost connection ends the checks.
fn or_stop<T>(found: &mut HostFindings<'_>, output: Result<T, SshError>) -> Result<T, Stop> {
    output
        .map_err(|error| found.stop("answers", error.cause, "check that the host and the network are stable"))
}

async fn connection(found: &mut HostFindings<'_>) -> Result<(), Stop> {
    let Err(error) = found.host.connect(LOGIN_MAX).await else {
        let place = found.host.destination();
        let uses_program = or_stop(found, found.host.uses_program(LOGIN_MAX).await)?;
        let transport = if uses_program { "the ssh program" } else { "the built-in client" };
        found.yes("reached", format!("{place}, by {transport}, with a trusted host key"));
        return if uses_program { sessions(found).await } else { Ok(()) };
    };
    let why = format!("{}: {}", error.destination, error.cause);
    let (what, remedy) = match error.cause {
        SshCause::NotTrusted(_) => ("host key", "log in once with ssh, and verify the key"),
        SshCause::LoginFailed(_) => ("login", "check the user, key or password in [cluster.ssh]"),
        _ => ("reached", "check its address and port, its SSH server and firewalls"),
    };
    Err(found.stop(what, why, remedy))
}

/// Opens as many sessions at once as a trial does.
async fn sessions(found: &mut HostFindings<'_>) -> Result<(), Stop> {
    const SESSIONS: usize = 5;
    // A refusal by `sudo` has its own check.
    if !found.run_as_root("true").await?.is_success() {
        return Ok(());
    }
    let streams = try_join_all((0..SESSIONS).map(|_| found.host.stream("exec cat", ANSWER_MAX))).await;
    let remedy = format!("set `MaxSessions` to at least {SESSIONS} in its sshd_config");
    streams.map(drop).map_err(|error| found.stop("sessions", error.cause, &remedy))
}

async fn system(found: &mut HostFindings<'_>) -> Result<(), Stop> {
    let output = found.host.info(ANSWER_MAX).await;
    let info = or_stop(found, output)?;
    let remedy = "use Linux hosts of one architecture, and run Elenchus on that too";
    info.check_platform().map_err(|why| found.stop("system", why, remedy))?;
    found.yes("system", format!("{} on {}, hostname {}", info.system, info.architecture, info.name));
    Ok(())
}

async fn sha1sum(found: &mut HostFindings<'_>) -> Result<(), Stop> {
    let output = found.run("command -v sha1sum").await?;
    if !output.is_success() {
        return Err(found.stop("sha1sum", "it is not in PATH", "install coreutils, or busybox with sha1sum"));
    }
    found.yes("sha1sum", output.text());
    Ok(())
}

/// The offset of the host's clock from this machine's. Of three measurements the fastest is the most precise.
async fn clock(found: &mut HostFindings<'_>) -> Result<(), Stop> {
    let mut best: Option<(i64, i64)> = None;
    for _ in 0..3 {
        let before = now_ns();
        let output = found.run("date +%s%N").await?;
        let after = now_ns();
        // A `date` without nanoseconds leaves a letter.
        let Ok(host_ns) = output.text().parse::<i64>() else { break };
        let (ahead, uncertainty) = (host_ns - before.midpoint(after), (after - before) / 2);
        if best.is_none_or(|(_, least)| uncertainty < least) {
            best = Some((ahead, uncertainty));
        }
    }
    let lost = "comparing log timestamps between hosts; systems that need synchronized clocks";
    match best {
        Some((ahead, uncertainty)) => {
            let (ahead, uncertainty) = (ahead / 1_000_000, uncertainty / 1_000_000 + 1);
            let how = format!("{ahead} ms ahead of this machine's, give or take {uncertainty} ms");
            match ahead.abs() - uncertainty > CLOCK_OFFSET_MAX_MS {
                false => found.yes("clock", how),
                true => found.no("clock", how, lost, "run chrony or systemd-timesyncd on both machines"),
            }
        }
        None => found.no("clock", "its `date` does not support nanoseconds", lost, "install coreutils"),
    }
    Ok(())
}

fn now_ns() -> i64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(now.as_nanos()).unwrap_or(i64::MAX)
}

/// The free space in bytes from a line of `df -Pk`: the number before the one with `%`.
fn free_bytes(line: &str) -> Option<u64> {
    let words: Vec<&str> = line.split_whitespace().collect();
    let percent = words.iter().rposition(|word| word.ends_with('%'))?;
    let kib: u64 = words.get(percent.checked_sub(1)?)?.parse().ok()?;
    kib.checked_mul(1024)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn free_space_is_read_for_any_name_of_the_file_system() {
        assert_eq!(free_bytes("/dev/sda1 1000 400 600 40% /var"), Some(600 << 10));
        assert_eq!(free_bytes("//nas/my share 1000 400 600 40% /var tmp"), Some(600 << 10));
        for garbage in ["", "%", "40% /", "a b c d e", "x -5 40% /", "x 99999999999999999999 1% /"] {
            assert_eq!(free_bytes(garbage), None, "{garbage:?}");
        }
    }
}
