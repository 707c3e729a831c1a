//! The command that repeats a trial.

use crate::campaign::{BugName, Campaign, workloads};
use elenchus_core::random::Seed;
use elenchus_host::shell::quoted;
use elenchus_workloads::AnyOption;

/// Whether these flags set this key.
pub(crate) fn has_flag(flags: &Campaign, key: &str) -> bool {
    flag_keys(flags).iter().any(|set| set == key)
}

/// The keys that these flags set, and `seed`.
pub(crate) fn flag_keys(flags: &Campaign) -> Vec<String> {
    again("", flags, Seed(0), None)
        .split(' ')
        .filter_map(|word| Some(word.strip_prefix("--")?.into()))
        .collect()
}

/// The command that runs this one trial again.
pub(super) fn again(program: &str, campaign: &Campaign, seed: Seed, file: Option<&str>) -> String {
    let mut words = vec![program.to_owned(), "test".to_owned()];
    words.extend(file.map(quoted));
    words.extend(campaign.selected.iter().flat_map(|(flag, value)| [(*flag).to_owned(), quoted(value)]));
    let mut flag = |name: &str, value: Option<String>| {
        if let Some(value) = value {
            words.extend([format!("--{name}"), quoted(&value)]);
        }
    };
    flag("name", campaign.name.clone());
    flag("system", campaign.system.clone());
    flag("workload", campaign.workload.clone());
    flag("consistency", campaign.consistency.as_ref().map(ToString::to_string));
    let given = |option: &'static dyn AnyOption| {
        Some((option.spec(), campaign.workload_options.0.get(option.spec().name)?))
    };
    let (valued, switches): (Vec<_>, Vec<_>) =
        workloads::options().into_iter().filter_map(given).partition(|(spec, _)| spec.value_name.is_some());
    for (spec, value) in valued {
        flag(spec.name, Some(value.as_str().map_or_else(|| value.to_string(), str::to_owned)));
    }
    flag("transaction-isolation", campaign.transaction_isolation.map(|given| given.word().to_owned()));
    let word = |level| serde_json::json!(level).as_str().map(str::to_owned);
    flag("session-isolation", campaign.session_isolation.and_then(word));
    flag("nodes", campaign.nodes.as_ref().map(|n| n.0.join(",")));
    flag("concurrency", campaign.concurrency.map(|c| c.to_string()));
    flag("rate", campaign.rate.map(|r| r.to_string()));
    flag("time-limit", campaign.time_limit.map(|s| s.to_string()));
    flag("timeout", campaign.timeout.map(|s| s.to_string()));
    flag("nemesis", campaign.nemesis.as_ref().map(ToString::to_string));
    flag("scenarios", Some(campaign.scenarios.join(",")).filter(|names| !names.is_empty()));
    flag("nemesis-interval", campaign.nemesis_interval.map(|s| s.to_string()));
    flag("isolation", campaign.isolation.map(|i| i.to_string()));
    flag("port-base", campaign.port_base.map(|p| p.to_string()));
    flag("protocol", campaign.protocol.clone());
    flag("quorums", campaign.quorums.map(|sizes| sizes.to_string()));
    flag("protocol-options", Some(campaign.protocol_options.join(",")).filter(|options| !options.is_empty()));
    for BugName(bug) in &campaign.bug {
        flag("bug", Some(bug.clone()));
    }
    flag("trace", campaign.trace.map(|level| level.word().to_owned()));
    flag("ssh-private-key", campaign.ssh_private_key.as_ref().map(|key| key.display().to_string()));
    flag("username", campaign.username.clone());
    flag("strict-host-key-checking", campaign.strict_host_key_checking.map(|s| s.word().to_owned()));
    flag("check-timeout", campaign.check_timeout.map(|s| s.to_string()));
    flag("check-memory", campaign.check_memory.map(|b| b.to_string()));
    flag("on-crash", campaign.on_crash.map(|on_crash| on_crash.word().to_owned()));
    flag("converges", campaign.converges.map(|converges| converges.to_string()));
    flag("ok-min", campaign.ok_min.map(|share| share.to_string()));
    flag("silence-max", campaign.silence_max.map(|span| span.to_string()));
    flag("tolerates", campaign.tolerates.map(|tolerates| tolerates.to_string()));
    flag("progress-within", campaign.progress_within.map(|span| span.to_string()));
    flag("key-prefix", campaign.key_prefix.clone());
    flag("priorities", campaign.priorities.map(|depth| depth.to_string()));
    flag("seed", Some(seed.0.to_string()));
    if campaign.sim {
        words.push("--sim".into());
    }
    if campaign.vary {
        words.push("--vary".into());
    }
    if campaign.swarm {
        words.push("--swarm".into());
    }
    words.extend(switches.iter().map(|(spec, _)| format!("--{}", spec.name)));
    if campaign.require_recovery {
        words.push("--require-recovery".into());
    }
    if campaign.require_progress {
        words.push("--require-progress".into());
    }
    words.join(" ")
}
