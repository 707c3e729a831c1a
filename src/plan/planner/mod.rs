//! From a campaign to plans: makes every choice before anything is started.
//!
//! A plan depends on the campaign and the seed alone. What this machine or the system does not allow is refused here, with
//! the key of the campaign; only whether the kernel grants namespaces is found out when the trial starts.
//!
//! A plan has four parts. Each is complete when it is made, and depends only on the campaign and the parts before it.
//!
//! | part | what it decides | with the help of |
//! |---|---|---|
//! | `placement` | where the nodes run, and what they are | `cluster`, `protocol`, `simulation` |
//! | `load` | what the clients do, and for how long | `workload`, `custom`, `application`, `timing` |
//! | `fault_plan` | which faults are injected | `faults`, `fault_settings`, `scenarios`, `command_faults`, `control`, `swarm`, `maelstrom` |
//! | `checks` | what is checked beside the workload's guarantee | `audit`, `progress`, `log_patterns`, `checkers` |
//!
//! `long_fault` adds the fault that outlasts the bound of `progress`, and `long_trial` raises the limits of a large
//! trial. `upgrade` refuses impossible upgrades, and `unused_keys` lists the keys that the testbed has no use for.

mod application;
mod audit;
mod checkers;
mod checks;
mod cluster;
mod command_faults;
mod control;
mod custom;
mod fault_plan;
mod fault_settings;
mod faults;
mod load;
mod log_patterns;
mod long_fault;
mod long_trial;
mod maelstrom;
mod placement;
mod progress;
mod protocol;
#[cfg(test)]
mod released_tests;
mod scenarios;
mod simulation;
pub(crate) mod swarm;
mod test_program;
#[cfg(test)]
mod testbed_tests;
mod timing;
mod unused_keys;
mod upgrade;
mod workload;

pub use crate::settings::Impossible;

use crate::plan::{CampaignPlan, TrialSpec, this_build};
use crate::registry::Registry;
use crate::settings::{Campaign, Settings};
use checks::Checks;
use elenchus_core::random::Seed;
use elenchus_secrets as secrets;
use fault_plan::FaultPlan;
use load::Load;
use placement::Placement;
use std::collections::BTreeMap;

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
            secrets::name_withheld();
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

        let placement = Placement::of(registry, campaign, seed)?;
        let load = Load::of(registry, campaign, &placement)?;
        let faults = FaultPlan::of(campaign, &placement, &load, seed)?;
        let checks = Checks::of(campaign, &placement, &load, &faults)?;
        let plan = assemble(campaign, seed, placement, load, faults, checks)?;

        cluster::check_names(&plan)?;
        upgrade::check(campaign, &plan)?;
        // An application never opens the campaign's client.
        if plan.application.is_none() {
            cluster::check_proxied(&plan)?;
            workload::capable(registry, &plan)?;
        }
        Ok(long_trial::fit_to_workload(registry, campaign, plan).with_steps())
    }
}

/// Lays the parts out as `plan.json` has them.
fn assemble(
    campaign: &Campaign,
    seed: Seed,
    placement: Placement<'_>,
    load: Load,
    faults: FaultPlan,
    checks: Checks,
) -> Result<TrialSpec, Impossible> {
    let with_long_fault = long_fault::faults(&placement, &load, &faults, checks.progress.as_ref());
    Ok(TrialSpec {
        name: name(campaign, load.workload.name)?,
        seed,
        build: Some(this_build().into()),
        server: unused_keys::added_to_server(campaign),
        leave_running: campaign.leave_running,
        open_ports: campaign.open_ports,

        system: placement.system_name.clone(),
        cluster: placement.cluster().cloned(),
        node_program: placement.node_program().cloned(),
        protocol: placement.protocol.name.into(),
        quorums: placement.replicas.quorums,
        protocol_options: placement.replicas.options,
        bugs: placement.replicas.bugs,
        nodes: placement.nodes,
        isolation: placement.isolation,
        port_base: placement.port_base,
        requires: placement.requires,

        workload: load.workload.name.into(),
        custom_workload: load.custom,
        application: load.application,
        steps: Vec::new(),
        consistency: load.consistency,
        values: load.options.values,
        transactions: load.options.transactions,
        lease_ttl: load.options.lease_ttl,
        fencing: load.options.fencing,
        workload_options: load.options.others,
        key_prefix: load.key_prefix,
        concurrency: load.concurrency,
        rate: load.rate,
        timeout: load.timeout,
        time_limit: load.time_limit,
        soft_time_limit: load.soft_time_limit,
        final_limit: load.final_limit,

        nemesis: faults.kinds,
        nemesis_named: faults.are_named,
        nemesis_options: Some(faults.options),
        nemesis_interval: faults.interval,
        failover_time: faults.failover_time,
        schedule: faults.schedule,
        drawn: faults.listed.or(with_long_fault),
        scenarios: faults.scenarios,
        command_faults: faults.commands,
        message_faults: faults.of_messages,
        simulation: faults.simulation,
        quiet: faults.quiet,
        retry_reads: faults.retry_reads,
        rto_min: faults.rto_min,
        strict_disk: faults.strict_disk,

        converges: checks.converges,
        recovery_probe: checks.recovery_probe,
        durability: true,
        exercised: checks.exercised,
        progress: checks.progress,
        audit: checks.audit,
        log_patterns: checks.log_patterns,
        checkers: checks.programs,
        accept: checks.accept,
        require_recovery: campaign.require_recovery,
        on_crash: campaign.on_crash(),
        ok_min: campaign.ok_min(),
        silence_max: campaign.silence_max(),
        fail_fast: campaign.fail_fast,
        trace: campaign.trace(),

        // A workload is made from a whole plan, so `fit_to_workload` can only add what it says afterwards.
        writes: None,
        waits: false,
        compress_traces: campaign.compress_traces(),
        check_timeout: campaign.check_timeout(),
        check_memory: campaign.check_memory(),

        // Only shrinking sets these.
        script: None,
        reseeded: BTreeMap::new(),

        // The command leaves out each key without which the plan would be the same, so it cannot be known yet.
        again: String::new(),
        settings: Settings::default(),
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

#[cfg(test)]
mod tests {
    use super::*;
    use elenchus_core::host::IsolationRequest;
    use elenchus_nemeses::FaultKind;
    use elenchus_systems::described::description::ClusterDescription;
    use std::time::Duration;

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

    /// The kinds that need no further settings.
    fn plain_kinds() -> impl Iterator<Item = FaultKind> {
        FaultKind::builtin().take_while(|kind| *kind != FaultKind::Connections)
    }

    #[test]
    fn faults_that_the_table_excludes_are_refused_with_the_reason() {
        let example = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/program/hosts/etcd.toml");
        let (on_hosts, _) = Campaign::read(&example).expect("an example");
        let mut denied = 0;
        for campaign in [Campaign::default(), on_hosts] {
            for fault in plain_kinds() {
                let Err(why) = campaign.testbed().method(&fault) else { continue };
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
        let on_units = |fault: &FaultKind| (fault.definition().support)(elenchus_nemeses::Place::Units);
        for fault in plain_kinds() {
            match on_units(&fault) {
                Ok(_) => assert!(plan(fault.as_str()).is_ok(), "{fault}"),
                Err(why) => {
                    let refused = plan(fault.as_str()).expect_err("it is denied");
                    assert!(refused.key == "nemesis" && refused.what.contains(why), "{refused}");
                }
            }
        }
        let all = plan("all").expect("what can be had");
        for fault in plain_kinds().filter(|fault| on_units(fault).is_err()) {
            assert!(!all.trials[0].has_fault(fault.clone()), "{fault}");
        }
        assert!(all.trials[0].nemesis.contains(&FaultKind::Clock));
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
        assert!(all.trials[0].nemesis.contains(&FaultKind::Packets));
        assert!(!all.trials[0].nemesis.contains(&FaultKind::Power));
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
