//! From a campaign to plans: makes every choice before anything is started.
//!
//! A plan depends on the campaign and the seed alone. What this machine or the system does not allow is refused here, with
//! the key of the campaign; only whether the kernel grants namespaces is found out when the trial starts.
//!
//! | module | what it decides |
//! |---|---|
//! | `cluster` | nodes, hosts, isolation, and whether the described cluster is possible |
//! | `faults` | which faults are injected |
//! | `fault_settings` | their shapes, targets, roles and bounds |
//! | `scenarios` | which scenarios run, and which are left out |
//! | `command_faults` | the commands of the faults that the campaign defines |
//! | `control` | which standard faults the commands of an external cluster allow |
//! | `log_patterns` | whether the log patterns are valid, and there are logs to search |
//! | `protocol` | the protocol of the bundled cluster, its quorums and bugs |
//! | `custom`, `checkers` | the workload that the campaign describes, and its checker programs |
//! | `audit` | how strict the audit is, which nodes it restarts, and which findings are accepted |
//! | `progress` | whether progress is checked, and with which bound |
//! | `long_fault` | the fault that outlasts that bound |
//! | `long_trial` | the defaults that grow with the time limit |
//! | `timing` | the failover time and the soft time limit |
//! | `unused_keys` | which keys the testbed has no use for |
//! | `simulation` | the simulated network |
//! | `swarm` | the subset of the faults that a seed enables, and the sizes of a series of such trials |

mod audit;
mod checkers;
mod cluster;
mod command_faults;
mod control;
mod custom;
mod fault_settings;
mod faults;
mod log_patterns;
mod long_fault;
mod long_trial;
mod progress;
mod protocol;
mod scenarios;
mod simulation;
pub(crate) mod swarm;
#[cfg(test)]
mod testbed_tests;
mod timing;
mod unused_keys;
mod upgrade;
mod workload;

pub use crate::settings::Impossible;

use crate::plan::{CampaignPlan, Testbed, TransactionShape, TrialSpec, lease_ttl, this_build};
use crate::registry::{self, Registry, SystemEntry};
use crate::settings::quantity::Span;
use crate::settings::{Campaign, Settings, Values};
use elenchus_checkers::convergence::CONVERGENCE_TIME_MAX;
use elenchus_core::host::IsolationRequest;
use elenchus_core::process::NodeId;
use elenchus_core::random::Seed;
use elenchus_nemeses::FaultName;
use elenchus_reference::protocols::Protocol;
use elenchus_secrets as secrets;
use std::collections::BTreeMap;
use std::time::Duration;

fn impossible(key: &'static str, what: impl Into<String>) -> Impossible {
    Impossible { key, what: what.into(), at: None }
}

impl CampaignPlan {
    /// Makes every choice. `seed` is used where the campaign names none; `file` is how the user named the
    /// campaign file, for the command that runs a trial again.
    pub fn of(
        registry: &Registry,
        campaign: &Campaign,
        seed: u64,
        file: Option<&str>,
    ) -> Result<CampaignPlan, Impossible> {
        let campaign = &*campaign.with_implemented();
        registry.check_names(campaign)?;
        let first = Seed(campaign.seed.unwrap_or(seed));
        let count = campaign.test_count();
        if count == 0 {
            return Err(impossible("test-count", "must be at least 1"));
        }
        let (mut trials, mut needless) = (Vec::new(), Vec::new());
        for i in 0..count {
            // The first trial has the seed itself, so that `--seed` can repeat each of them.
            let seed = if i == 0 { first } else { Seed(first.nth(u64::from(i)).0 >> 12) };
            let sized =
                (campaign.swarm && count > 1).then(|| swarm::sized(campaign, i.into(), swarm::LONGEST));
            let campaign = sized.as_ref().unwrap_or(campaign);
            let mut trial = TrialSpec::of(registry, campaign, seed)?;
            trial.settings = Settings::of(campaign, seed.0);
            // With these two, the defaults depend on the seed.
            if i == 0 && !campaign.vary && !campaign.swarm {
                needless = at_defaults(registry, campaign, &trial);
            }
            trial.again = trial.settings.command(registry.program_name(), file, &needless);
            trial.learn_secrets();
            if trial.cluster.is_some() {
                trial.again = secrets::hide_in_command(&trial.again);
            }
            trials.push(trial);
        }
        Ok(CampaignPlan { version: 1, trials })
    }
}

/// The keys of a campaign without which it has the same trial.
fn at_defaults(registry: &Registry, campaign: &Campaign, trial: &TrialSpec) -> Vec<String> {
    let (mut shortest, mut needless) = (campaign.clone(), Vec::new());
    for key in trial.settings.replacing_defaults() {
        let shorter = shortest.without(key);
        if TrialSpec::of(registry, &shorter, trial.seed).as_ref() == Ok(trial) {
            shortest = shorter;
            needless.push(key.to_owned());
        }
    }
    needless
}

impl TrialSpec {
    fn of(registry: &Registry, asked: &Campaign, seed: Seed) -> Result<TrialSpec, Impossible> {
        let varied = asked.vary.then(|| simulation::varied(asked, seed)).transpose()?;
        let campaign = varied.as_ref().unwrap_or(asked);
        let shadowing = campaign.system.as_deref().and_then(|name| registry.shadowing(name));
        let renamed = shadowing.map(|name| Campaign { system: Some(name), ..campaign.clone() });
        let campaign = renamed.as_ref().unwrap_or(campaign);
        let system = system(registry, campaign)?;
        let protocol = protocol::chosen(registry, campaign)?;
        let workload = workload::chosen(registry, campaign, protocol)?;
        (campaign.testbed().can().admit)(campaign)?;
        if campaign.fail_fast {
            campaign.testbed().can().fail_fast.map_err(|why| impossible("fail-fast", why))?;
        }
        workload::check(campaign, &workload)?;
        let nodes = cluster::nodes(campaign, protocol)?;
        let (nemesis, nemesis_named) = faults::kinds(campaign, system, protocol, nodes.len())?;
        let nemesis_options = Some(fault_settings::options(campaign, protocol, &nemesis, &nodes)?);
        // The long fault of `require-progress` does not fit into the usual default.
        let longer = campaign.require_progress.then_some(Span(Duration::from_secs(30)));
        let time_limit = campaign.time_limit.or(longer).unwrap_or_else(|| campaign.time_limit());
        if time_limit.0 < Duration::from_millis(100) {
            return Err(impossible("time-limit", "a trial must last at least 100ms"));
        }
        let options = workload::options(registry, campaign, &workload)?;
        let consistency = workload::consistency(campaign, &workload)?;
        let custom_workload = custom::spec(campaign)?;
        // The user says whether the answers of a custom workload can be compared, unless they must agree eventually.
        let is_comparable =
            custom_workload.as_ref().is_none_or(|spec| spec.is_eventual(consistency.chosen()));
        contradictions(campaign)?;
        let schedule = faults::written(campaign, system, protocol, &nodes, time_limit.0)?;
        let mut plan = TrialSpec {
            name: name(campaign, workload.name)?,
            system: renamed.as_ref().and_then(|own| own.system.clone()).unwrap_or_else(|| system.name.into()),
            consistency,
            // `set_options` fills these in.
            values: Values::Unique,
            transactions: TransactionShape {
                isolation: campaign.transaction_isolation(),
                ..TransactionShape::default()
            },
            lease_ttl: lease_ttl(),
            fencing: false,
            workload_options: BTreeMap::new(),
            concurrency: concurrency(campaign, &nodes)?,
            rate: rate(campaign, system, protocol)?,
            timeout: campaign.timeout(),
            // Nodes that answer differently are read again until 30 s have passed.
            final_limit: Span(CONVERGENCE_TIME_MAX + Duration::from_secs(5)),
            nemesis_interval: interval(campaign)?,
            isolation: cluster::isolation(campaign),
            port_base: port_base(campaign, nodes.len())?,
            protocol: protocol.name.into(),
            quorums: protocol::quorums(registry, campaign, protocol)?,
            protocol_options: protocol::options(campaign, protocol)?,
            bugs: protocol::bugs(registry, campaign, protocol)?,
            simulation: simulation::simulation(campaign)?,
            trace: campaign.trace(),
            cluster: cluster::described(campaign, &nodes)?,
            node_program: None,
            server: unused_keys::added_to_server(campaign),
            requires: cluster::requires(campaign)?,
            log_patterns: log_patterns::chosen(campaign)?,
            // A custom workload has no known write; its final phase tries every operation instead.
            recovery_probe: custom_workload.is_none(),
            durability: true,
            exercised: true,
            writes: None,
            fail_fast: campaign.fail_fast,
            compress_traces: campaign.compress_traces(),
            require_recovery: campaign.require_recovery,
            progress: None,
            on_crash: campaign.on_crash(),
            audit: None,
            accept: audit::accepted(campaign)?,
            converges: campaign.converges.unwrap_or(campaign.converges() && is_comparable),
            ok_min: campaign.ok_min(),
            silence_max: campaign.silence_max(),
            waits: false,
            leave_running: campaign.leave_running,
            check_timeout: campaign.check_timeout(),
            check_memory: campaign.check_memory(),
            again: String::new(),
            settings: Settings::default(),
            build: Some(this_build().into()),
            workload: workload.name.into(),
            custom_workload,
            checkers: Vec::new(),
            nodes,
            time_limit,
            nemesis,
            nemesis_options,
            nemesis_named,
            schedule,
            command_faults: BTreeMap::new(),
            scenarios: None,
            retry_reads: None,
            rto_min: None,
            failover_time: timing::failover_time(campaign)?,
            soft_time_limit: timing::soft_time_limit(campaign)?,
            strict_disk: faults::strict_disk(campaign)?,
            key_prefix: key_prefix(campaign)?,
            drawn: None,
            script: None,
            message_faults: None,
            quiet: None,
            seed,
            reseeded: BTreeMap::new(),
        };
        plan.set_options(options);
        custom::complete(campaign, &mut plan);
        workload::complete(registry, &workload, &mut plan)?;
        (campaign.testbed().can().complete)(campaign, &mut plan);
        plan.scenarios = scenarios::Cluster { campaign, system, protocol, plan: &plan }.scenarios()?;
        plan.retry_reads = retry_reads(campaign)?.or(plan.scenarios.as_ref().map(|_| scenarios::RETRY_READS));
        plan.rto_min = scenarios::rto_min(campaign, &plan)?;
        plan.quiet = simulation::quiet(campaign, &plan);
        if campaign.swarm {
            swarm::enable_subset(&mut plan)?;
        }
        let kills = || faults::check_kind(campaign, system, protocol, &FaultName::Kill.into());
        plan.command_faults = command_faults::used(campaign, &plan, kills)?;
        plan.audit = audit::spec(campaign, &plan, kills)?;
        if let Some(cluster) = plan.cluster.as_ref().filter(|_| plan.disrupts_connections()) {
            cluster
                .client
                .check_proxied()
                .map_err(|why| impossible("cluster", format!("{}: {}", why.key, why.what)))?;
        }
        protocol::check(protocol, &plan)?;
        upgrade::check(campaign, &plan)?;
        plan.progress = progress::spec(campaign, protocol, &plan)?;
        plan.drawn = long_fault::faults(&plan).or(plan.drawn.take());
        cluster::check_names(&plan)?;
        workload::capable(registry, &plan)?;
        plan.checkers = checkers::programs(campaign, &plan)?;
        if let Some(workload) = registry.workload_of(&plan, "") {
            plan.waits = workload.waits();
            plan.writes = workload.writes().map(|writes| writes.into_iter().map(str::to_owned).collect());
        }
        long_trial::scale(campaign, &mut plan);
        Ok(plan)
    }
}

/// Refuses options that would have no effect.
fn contradictions(campaign: &Campaign) -> Result<(), Impossible> {
    let can = campaign.testbed().can();
    // The ports of a described cluster are refused below.
    let has_port_base = campaign.port_base.is_some() && campaign.cluster.is_none();
    for (key, is_given, possible) in [
        ("isolation", campaign.isolation.is_some(), can.isolation),
        ("port-base", has_port_base, can.isolation),
        ("leave-running", campaign.leave_running, can.leave_running),
        ("transaction-isolation", campaign.transaction_isolation.is_some(), can.transaction_isolation),
        ("trace", campaign.trace.is_some(), can.trace),
        ("compress-traces", campaign.compress_traces.is_some() && !can.protocols, can.trace),
    ] {
        if is_given {
            possible.map_err(|why| impossible(key, why))?;
        }
    }
    let mut sections = campaign.cluster.iter().flat_map(|cluster| cluster.sections());
    let runs_hooks = matches!(campaign.testbed(), Testbed::Local | Testbed::Hosts);
    if !runs_hooks && sections.any(|(_, section)| !section.after_restart.is_empty()) {
        return Err(impossible(
            "cluster",
            "after-restart: only local nodes and those on SSH hosts support it",
        ));
    }
    let is_sql = campaign.cluster.as_ref().is_some_and(|cluster| cluster.client.database().is_some());
    if campaign.session_isolation.is_some() && !is_sql {
        let kinds = elenchus_systems::described::client::kinds().iter().filter(|kind| kind.is_sql());
        let names = kinds.map(|kind| format!("`{}`", kind.name)).collect::<Vec<_>>().join(" and ");
        let what = format!(
            "only the {names} clients have SQL sessions; use `--consistency` to select the level to check"
        );
        return Err(impossible("session-isolation", what));
    }
    if campaign.isolation == Some(IsolationRequest::Proxy) && campaign.cluster.is_some() {
        let what = "a described cluster needs namespaces, because each node has its own address";
        return Err(impossible("isolation", what));
    }
    if campaign.port_base.is_some() && campaign.cluster.is_some() {
        return Err(impossible("port-base", "a described cluster sets its ports in `cluster.ports`"));
    }
    if campaign.port_base.is_some() && campaign.isolation == Some(IsolationRequest::Namespaces) {
        return Err(impossible(
            "port-base",
            "has no effect with namespaces, where each node has its own address",
        ));
    }
    Ok(())
}

fn system<'r>(registry: &'r Registry, campaign: &Campaign) -> Result<&'r SystemEntry, Impossible> {
    let system = match (campaign.sim, campaign.system.as_deref()) {
        (true, None | Some("bundled" | registry::SIMULATED)) => Some(registry::SIMULATED),
        (true, Some(name)) => {
            return Err(impossible(
                "sim",
                format!("the system `{name}` cannot be simulated: remove `sim` or `system`"),
            ));
        }
        (false, name) => name,
    };
    let name = match (&campaign.cluster, system) {
        (Some(_), None) => registry::DESCRIBED,
        (Some(_), Some(registry::SIMULATED)) => {
            let what = "only the bundled cluster can be simulated, not the one that `[cluster]` describes";
            return Err(impossible("sim", what));
        }
        (Some(_), Some(name)) if name != registry::DESCRIBED => {
            let what = format!("`{name}` and `[cluster]` each select a system: remove one of them");
            return Err(impossible("system", what));
        }
        (None, Some(registry::DESCRIBED)) => {
            return Err(impossible("system", "this system needs a campaign file with a `[cluster]` table"));
        }
        (_, name) => name.unwrap_or("bundled"),
    };
    registry.planned_system(name).ok_or_else(|| {
        let mut known: Vec<&str> = registry.systems().iter().map(|entry| entry.name).collect();
        known.extend(registry.known_systems().map(|entry| entry.name));
        let is_about = |entry: &&str| crate::settings::catalogue::ALSO_TESTS.contains(&(*entry, name));
        let others = match known.iter().copied().find(is_about) {
            Some(entry) => format!("use `{entry}` to test it, with --binary if needed"),
            None => format!("expected one of {}", known.join(", ")),
        };
        impossible("system", format!("unknown system `{name}`: {others}"))
    })
}

fn name(campaign: &Campaign, workload: &str) -> Result<String, Impossible> {
    let name = campaign.name.clone().unwrap_or_else(|| workload.into());
    // Word characters include combining marks, which many scripts need.
    let is_allowed = |c: char| regex_syntax::is_word_character(c) || "-. ".contains(c);
    if name.is_empty() || name.starts_with(['.', ' ']) || name.len() > 200 || !name.chars().all(is_allowed) {
        let what = format!(
            "`{name}` is not a valid name: use up to 200 bytes of letters, digits, spaces, `-`, `_` and `.`, \
             and do not start with a space or a dot"
        );
        return Err(impossible("name", what));
    }
    Ok(name)
}

fn concurrency(campaign: &Campaign, nodes: &[NodeId]) -> Result<u32, Impossible> {
    let nodes =
        campaign.cluster.as_ref().map_or(nodes.len(), |cluster| cluster.client_nodes(nodes).len()) as u32;
    let concurrency = campaign.concurrency().of(nodes);
    if concurrency > 10_000 {
        return Err(impossible(
            "concurrency",
            format!("{concurrency} concurrent operations are too many: the maximum is 10000"),
        ));
    }
    Ok(concurrency)
}

fn rate(campaign: &Campaign, system: &SystemEntry, protocol: &Protocol) -> Result<f64, Impossible> {
    let rate = campaign.rate.unwrap_or(system.rate.min(protocol.rate));
    if rate.is_finite() && (0.0..=10_000_000.0).contains(&rate) {
        Ok(rate)
    } else {
        Err(impossible(
            "rate",
            format!("{rate} is out of range: use up to 10000000 operations per second, or 0 for no limit"),
        ))
    }
}

fn interval(campaign: &Campaign) -> Result<Span, Impossible> {
    let interval = campaign.nemesis_interval();
    if interval.0 < Duration::from_millis(10) {
        return Err(impossible("nemesis-interval", "must be at least 10ms"));
    }
    Ok(interval)
}

fn retry_reads(campaign: &Campaign) -> Result<Option<Span>, Impossible> {
    match campaign.retry_reads {
        Some(after) if after.0 < Duration::from_millis(10) => {
            Err(impossible("retry-reads", "must be at least 10ms"))
        }
        after => Ok(after),
    }
}

/// Only on a cluster that others use must the keys be under one prefix by default.
fn key_prefix(campaign: &Campaign) -> Result<Option<String>, Impossible> {
    let Some(prefix) = &campaign.key_prefix else {
        return Ok(campaign.testbed().can().shared.then(|| "elenchus/".into()));
    };
    campaign.testbed().can().key_prefix.map_err(|why| impossible("key-prefix", why))?;
    // Keys become parts of URLs and paths.
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-_.:/".contains(c);
    let is_path = !prefix.starts_with('/')
        && !prefix.contains("//")
        && !prefix.split('/').any(|part| part == "." || part == "..");
    if prefix.len() > 100 || !prefix.chars().all(is_allowed) || !is_path {
        let what = "use up to 100 letters, digits and `-_.:/`, as in `team/elenchus/`, without a leading `/` or an empty, `.` or `..` part";
        return Err(impossible("key-prefix", what));
    }
    Ok(Some(prefix.clone()))
}

fn port_base(campaign: &Campaign, nodes: usize) -> Result<Option<u16>, Impossible> {
    let Some(base) = campaign.port_base else { return Ok(None) };
    let end = usize::from(base) + nodes;
    if base < 1024 || end > 65_536 {
        return Err(impossible(
            "port-base",
            format!("the ports of {nodes} nodes, starting at {base}, must be between 1024 and 65535"),
        ));
    }
    for port in base..=(end - 1) as u16 {
        // The port is released at once.
        std::net::TcpListener::bind(("127.0.0.1", port))
            .map_err(|e| impossible("port-base", format!("port {port} cannot be used: {e}")))?;
    }
    Ok(Some(base))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::support;
    use elenchus_systems::described::description::ClusterDescription;

    #[test]
    fn an_empty_campaign_has_the_documented_defaults() {
        let plan = CampaignPlan::of(&Registry::builtin(), &Campaign::default(), 7, None)
            .expect("the default can be planned");
        let trial = &plan.trials[0];
        assert_eq!(
            (trial.nodes.len(), trial.workload.as_str(), trial.system.as_str()),
            (5, "register", "bundled")
        );
        assert_eq!(trial.nemesis.len(), 4);
        assert_eq!(trial.time_limit.0, Duration::from_secs(20));
        assert_eq!(trial.again, "elenchus test --seed 7");
    }

    #[test]
    fn the_same_campaign_and_seed_give_the_same_plan_byte_for_byte() {
        let campaign = Campaign { test_count: Some(3), ..Campaign::default() };
        let text = |seed| {
            serde_json::to_string(
                &CampaignPlan::of(&Registry::builtin(), &campaign, seed, None).expect("plannable"),
            )
            .expect("json")
        };
        assert_eq!(text(1), text(1));
        assert_ne!(text(1), text(2));
    }

    #[test]
    fn the_bank_accepts_only_levels_that_keep_its_total() {
        let plan = |level: &str| {
            let campaign =
                Campaign::parse(&format!("workload = 'bank'\nconsistency = '{level}'")).expect("valid");
            CampaignPlan::of(&Registry::builtin(), &campaign, 1, None)
        };
        for level in ["snapshot-isolation", "repeatable-read", "serializable", "strict-serializable"] {
            assert!(plan(level).is_ok(), "{level}");
        }
        for level in ["read-committed", "cursor-stability", "read-atomic", "causal", "strong-read-committed"]
        {
            let why = plan(level).expect_err(level).what;
            assert!(why.contains(&format!("`bank` cannot check {level}")), "{why}");
        }
    }

    #[test]
    fn impossible_faults_are_refused_by_name() {
        let campaign =
            Campaign { system: Some("memory".into()), nemesis: "kill".parse().ok(), ..Campaign::default() };
        let refused =
            CampaignPlan::of(&Registry::builtin(), &campaign, 1, None).expect_err("memory cannot be killed");
        assert!(refused.key == "nemesis" && refused.what.contains("kill"), "{refused}");
    }

    #[test]
    fn a_workload_that_the_clients_do_not_support_is_refused() {
        let campaign = Campaign { workload: Some("lock".into()), ..Campaign::default() };
        let refused = CampaignPlan::of(&Registry::builtin(), &campaign, 1, None)
            .expect_err("the bundled cluster has no locks");
        assert!(refused.key == "workload" && refused.what.contains("supports lock;"), "{refused}");
        let memory = |fencing| {
            let text = format!("system = 'memory'\nworkload = 'lock'\nfencing = {fencing}");
            let campaign = Campaign::parse(&text).expect("valid");
            CampaignPlan::of(&Registry::builtin(), &campaign, 1, None)
        };
        assert!(memory(false).is_ok() && memory(true).is_ok());
    }

    #[test]
    fn options_without_effect_are_refused() {
        let refused = |text: &str| {
            let campaign = Campaign::parse(text).expect("valid");
            CampaignPlan::of(&Registry::builtin(), &campaign, 1, None)
                .expect_err("it would be ignored")
                .to_string()
        };
        let set = |option: &str| refused(&format!("workload = 'set'\n{option}"));
        assert_eq!(set("fencing = true"), "fencing: only the workload `lock` has this option, not `set`");
        assert_eq!(
            set("max-writes-per-key = 3"),
            "max-writes-per-key: only the workloads `append`, `wr`, `kafka`, `txn-list-append` and \
             `txn-rw-register` have this option, not `set`"
        );
        assert!(set("lease-ttl = '2s'").starts_with("lease-ttl: "));
        assert!(set("consistency = 'sequential'").starts_with("consistency: "));
        assert_eq!(
            refused("workload = 'wr'\nkey-count = 0"),
            "key-count: it must be at least 1 and at most 1000000"
        );
    }

    #[test]
    fn faults_that_the_table_excludes_are_refused_with_the_reason() {
        let example = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/program/hosts/etcd.toml");
        let (on_hosts, _) = Campaign::read(&example).expect("an example");
        let mut denied = 0;
        for campaign in [Campaign::default(), on_hosts] {
            for fault in FaultName::ALL {
                let Err(why) = campaign.testbed().method(&fault.into()) else { continue };
                let campaign = Campaign { nemesis: fault.as_str().parse().ok(), ..campaign.clone() };
                let refused =
                    CampaignPlan::of(&Registry::builtin(), &campaign, 1, None).expect_err("it is denied");
                assert!(refused.key == "nemesis" && refused.what.contains(why), "{refused}");
                denied += 1;
            }
        }
        assert!(denied > 0, "the bundled cluster's members are fixed, for one");
    }

    #[test]
    fn faults_that_exclude_systemd_units_are_refused_and_not_part_of_all() {
        let text = "[cluster]\nunit = \"db@{index}\"\nhosts = [\"h1\", \"h2\", \"h3\"]\n\
                    ports = { client = 1 }\nclient = { kind = \"etcd\" }";
        let file = tempfile::NamedTempFile::new().expect("a temporary file");
        std::fs::write(&file, text).expect("room for a file");
        let (units, _) = Campaign::read(file.path()).expect("a campaign");
        let plan = |nemesis: &str| {
            let campaign = Campaign { nemesis: nemesis.parse().ok(), ..units.clone() };
            CampaignPlan::of(&Registry::builtin(), &campaign, 1, None)
        };
        for fault in FaultName::ALL {
            match support::of_units(fault) {
                Ok(()) => assert!(plan(fault.as_str()).is_ok(), "{fault}"),
                Err(why) => {
                    let refused = plan(fault.as_str()).expect_err("it is denied");
                    assert!(refused.key == "nemesis" && refused.what.contains(why), "{refused}");
                }
            }
        }
        let all = plan("all").expect("what can be had");
        for fault in FaultName::ALL.into_iter().filter(|fault| support::of_units(*fault).is_err()) {
            assert!(!all.trials[0].has_fault(fault), "{fault}");
        }
        assert!(all.trials[0].nemesis.contains(&FaultName::Clock.into()));
        assert!(all.trials[0].cluster.as_ref().is_some_and(ClusterDescription::is_unwiped));
    }

    #[test]
    fn a_proxy_allows_only_faults_of_streams() {
        let plan = |nemesis: &str| {
            let isolation = Some(IsolationRequest::Proxy);
            let campaign = Campaign { isolation, nemesis: nemesis.parse().ok(), ..Campaign::default() };
            CampaignPlan::of(&Registry::builtin(), &campaign, 1, None)
        };
        let all = plan("all").expect("what can be had");
        assert!(all.trials[0].nemesis.contains(&FaultName::Packets.into()));
        assert!(!all.trials[0].nemesis.contains(&FaultName::Power.into()));
        assert_eq!(plan("kill,power").expect_err("it takes mounts").key, "nemesis");
        for (trouble, can) in [
            ("delay = \"9ms\"", true),
            ("rate = { kbit = 64 }", true),
            ("loss = \"9%\"", false),
            ("corrupt = \"9%\"", false),
        ] {
            let strike =
                format!("at = \"1s\"\nfault = {{ packets = {{ nodes = \"n1\", mode = {{ {trouble} }} }} }}");
            let text = format!("isolation = \"proxy\"\n[[schedule]]\n{strike}\n");
            let campaign = Campaign::parse(&text).expect(trouble);
            let planned = CampaignPlan::of(&Registry::builtin(), &campaign, 1, None);
            let why = planned.err().map(|refused| format!("{}: {}", refused.key, refused.what));
            assert_eq!(why.is_none(), can, "{trouble}: {why:?}");
            assert!(why.is_none_or(|why| why.contains("schedule") && why.contains("byte streams")));
        }
    }

    #[test]
    fn the_keys_of_an_external_cluster_have_a_fixed_prefix() {
        let prefix = |text: &str| {
            let plan =
                CampaignPlan::of(&Registry::builtin(), &Campaign::parse(text).expect("valid"), 1, None);
            plan.map(|mut plan| plan.trials.remove(0).key_prefix).map_err(|why| why.key)
        };
        let external =
            "[cluster]\nexternal = true\naddresses = { n1 = '127.0.0.1:1' }\nclient = { kind = 'etcd' }";
        assert_eq!((prefix(""), prefix(external)), (Ok(None), Ok(Some("elenchus/".into()))));
        assert_eq!(prefix(&format!("key-prefix = 'qa:'\n{external}")), Ok(Some("qa:".into())));
        for text in ["key-prefix = 'a/../'", "key-prefix = 'a b'", "key-prefix = 'a'\nsim = true"] {
            assert_eq!(prefix(text), Err("key-prefix"), "{text}");
        }
    }

    #[test]
    fn a_port_in_use_is_refused_before_anything_starts() {
        let taken = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
        let port = taken.local_addr().expect("bound").port();
        let campaign = Campaign { port_base: Some(port), nodes: "1".parse().ok(), ..Campaign::default() };
        let refused =
            CampaignPlan::of(&Registry::builtin(), &campaign, 1, None).expect_err("the port is taken");
        assert!(refused.key == "port-base" && refused.what.contains(&port.to_string()), "{refused}");
    }
}
