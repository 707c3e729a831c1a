//! Prints a trial: what is tested, the verdicts, and where the report is.

use super::cautions::print_cautions;
use crate::check::signature;
use crate::check::verdicts::Verdicts;
use crate::cli::{StoreArgs, check, verdict_line};
use crate::files::file;
use crate::plan::TrialSpec;
use crate::plan::steps::Mode;
use crate::preflight::setup::{Setup, status};
use crate::registry::Registry;
use crate::reproduce::sql::{REPRO, Repro};
use crate::terminal;
use elenchus_checkers::{availability, evidence, exercised, perf, stats};
use elenchus_core::command_run::COMMAND;
use elenchus_core::figure;
use elenchus_core::figure::Caveat;
use elenchus_core::store::sql_sessions;
use elenchus_core::verdict::{Validity, Verdict};
use elenchus_report::folder::Folder;
use elenchus_report::timeline;
use std::path::Path;

/// The checkers that only report numbers when they are valid.
const STATISTICS: [&str; 5] = [stats::NAME, evidence::NAME, availability::NAME, perf::NAME, exercised::NAME];

/// Prints what a campaign with `[about]` or a variant tests. Its expected verdict does not apply to other levels.
pub(super) fn print_subject(setup: &Setup<'_>, has_other_levels: bool) {
    let (campaign, variant) = (setup.campaign(), setup.variant());
    // What a variant expects is about its workload.
    if !variant.about.is_empty() && campaign.application.as_ref().is_none_or(|it| it.command.is_empty()) {
        let expect = if has_other_levels { None } else { variant.expect };
        let expected = expect.map(|expect| format!(" (expected: {})", expect.word()));
        terminal::wrapped("testing: ", &format!("{}{}", variant.about, expected.unwrap_or_default()));
    }
    let system = campaign.server.as_ref().and_then(|server| server.system.as_ref());
    let is_untested = campaign.about.as_ref().is_some_and(|about| about.tested.is_empty());
    if let Some(system) = system
        && is_untested
        && setup.source.members().is_empty()
    {
        output!("note: the known system `{system}` was {} before it was released", status::UNTESTED);
    }
    setup.version_note().iter().for_each(|note| terminal::wrapped("note: ", note));
}

/// Prints the server's version, its overridden settings, and what a running cluster does not allow.
pub(in crate::cli) fn print_server(trial: &TrialSpec) {
    let Some(server) = &trial.server else { return };
    server.version.iter().for_each(|version| output!("server: {version}"));
    server.overrides.iter().for_each(|what| terminal::wrapped("overrides: ", what));
    server.left_out().for_each(|what| terminal::wrapped("not run: ", what));
}

/// Prints the scenarios that the cluster does not support.
pub(in crate::cli) fn print_left_out(trial: &TrialSpec) {
    for (name, why) in trial.scenarios.iter().flat_map(|plan| &plan.left_out) {
        terminal::wrapped("left out: ", &format!("scenario {name}: {why}"));
    }
}

pub(in crate::cli) fn print_plan(trial: &TrialSpec, folder: &Path) {
    let mut faults: Vec<String> = trial.nemesis.iter().map(ToString::to_string).collect();
    faults.extend(match trial.schedule.len() {
        0 => None,
        1 => Some("1 scheduled fault".to_owned()),
        many => Some(format!("{many} scheduled faults")),
    });
    let call_faults = trial.call_faults().iter();
    faults.extend(
        call_faults.map(|fault| format!("{} at `{}`", fault.action.name(), terminal::in_line(&fault.call))),
    );
    let faults = if faults.is_empty() { "no faults".into() } else { faults.join(" + ") };
    let load = match trial.application_mode() {
        None if trial.concurrency == 1 => format!("1 client, {}", length(trial)),
        None => format!("{} clients, {}", trial.concurrency, length(trial)),
        Some(Mode::RandomFaults) => format!("repeated for {}", length(trial)),
        Some(Mode::Record | Mode::CallFaults(_)) => "one run and its repetition".to_owned(),
        Some(Mode::Once | Mode::StayUp) => "one run".to_owned(),
    };
    let systems = Vec::from_iter(trial.cluster.iter().flat_map(|cluster| cluster.systems()));
    let servers = match systems[..] {
        [] => format!("{} × {}", trial.nodes.len(), trial.system_name()),
        _ => systems.join(" and "),
    };
    let summary = format!("{} on {servers}: {load}, {faults}, seed {}", trial.workload, trial.seed.0);
    terminal::wrapped("", &summary);
    print_server(trial);
    print_cautions(trial);
    print_left_out(trial);
    if let Some(cluster) = trial.cluster.as_ref().filter(|_| trial.has_roles()) {
        let instances = trial.instances();
        let role = |name| {
            format!("{} × {name}", instances.iter().filter(|instance| instance.role() == Some(name)).count())
        };
        output!("roles: {}", cluster.role_names().into_iter().map(role).collect::<Vec<_>>().join(", "));
    }
    if !trial.has_default_protocol() {
        let mut parts = vec![trial.protocol.clone()];
        parts.extend(trial.quorums.map(|sizes| {
            format!(
                "quorums of {} (phase 1, or reads) and {} (phase 2, or writes)",
                sizes.promises, sizes.accepts
            )
        }));
        parts.extend_from_slice(&trial.protocol_options);
        output!("protocol: {}", parts.join(", "));
    }
    if !trial.bugs.is_empty() {
        output!("bugs enabled: {}", trial.bugs.join(", "));
    }
    output!("{}", folder.display());
}

/// Prints the verdicts, the warnings and the first counterexamples.
pub(in crate::cli) fn print_verdicts(verdicts: &[Verdict], is_terse: bool) {
    output!();
    // What a trial exercised says what its pass means, and is of no interest otherwise.
    let has_passed = Verdict::merge(verdicts) == Validity::Valid;
    let is_folded = |it: &&Verdict| is_routine(it) && !(has_passed && it.checker == exercised::NAME);
    let (folded, shown): (Vec<&Verdict>, Vec<&Verdict>) =
        verdicts.iter().partition(|verdict| is_terse && is_folded(verdict));
    for verdict in shown {
        let why = sql_sessions::summary(verdict).unwrap_or_else(|| verdict.why.clone());
        print_line(verdict.validity, verdict.caveat(), &verdict.checker, &why);
    }
    if !folded.is_empty() {
        let names: Vec<&str> = folded.iter().map(|verdict| verdict.checker.as_str()).collect();
        let text = format!("{} (see --verbose)", names.join(", "));
        print_line(Validity::Valid, None, &format!("{} more", names.len()), &text);
    }
    for warning in verdicts.iter().flat_map(check::warnings) {
        output!();
        terminal::wrapped("warning: ", warning);
    }
    print_counterexamples(verdicts);
    let signatures = signature::of_trial(verdicts);
    if !signatures.is_empty() {
        output!();
        terminal::wrapped("signature: ", &signatures.join(", "));
    }
}

/// Prints the first few anomalies, and one of each class that a checker program has listed.
fn print_counterexamples(verdicts: &[Verdict]) {
    const SHOWN_MAX: usize = 3;
    let mut shown = 0;
    for verdict in verdicts {
        for (position, anomaly) in verdict.anomalies.iter().enumerate() {
            let is_quoted = verdict.why.contains(&anomaly.sentence);
            let is_new = !is_quoted || !anomaly.operations.is_empty();
            if !is_new || shown >= SHOWN_MAX && !verdict.leads_class(position) {
                continue;
            }
            shown += 1;
            output!();
            let class = terminal::in_line(&anomaly.class);
            if is_quoted {
                output!("counterexample ({class}):");
            } else if verdict.leads_class(0) {
                // The sentences of a program need not name their classes.
                terminal::wrapped(&format!("{class}: "), &anomaly.sentence);
            } else {
                terminal::wrapped("", &anomaly.sentence);
            }
            check::print_operations(verdict, anomaly);
        }
    }
}

/// Prints what led up to the violation, and where the guarantee is documented.
pub(super) fn print_timeline(directory: &Path) {
    const LINES_MAX: usize = 12;
    /// This process reads the history once more, and without a memory limit.
    const HISTORY_BYTES_MAX: u64 = 256 << 20;
    if !directory.join(file::HISTORY).metadata().is_ok_and(|history| history.len() <= HISTORY_BYTES_MAX) {
        return;
    }
    let Ok(folder) = Folder::read(directory) else { return };
    output!("\ntimeline:");
    for (time, what) in timeline::of(&folder, LINES_MAX) {
        terminal::wrapped(&format!("{time:>12}  "), &terminal::in_line(&what));
    }
    folder.guarantee.iter().for_each(|url| output!("\nguarantee: {url}"));
}

/// Whether the terse form may leave out this verdict's reason.
pub(in crate::cli) fn is_routine(verdict: &Verdict) -> bool {
    verdict.validity == Validity::Valid && STATISTICS.contains(&verdict.checker.as_str())
}

fn print_line(validity: Validity, caveat: Option<Caveat>, checker: &str, why: &str) {
    let word = match validity {
        Validity::Valid => "valid",
        Validity::Unknown => "unknown",
        Validity::Invalid => "INVALID",
    };
    let (style, word) = caveat.map_or((validity, word), |caveat| (Validity::Unknown, caveat.word()));
    terminal::verdict(style, [&" ".repeat(8 - word.len()), word, &format!("  {checker:16} ")], why);
}

/// Prints the path of the report. The last line names the verdict, for people and for `grep`.
pub(super) fn print_closing(
    trial: &TrialSpec,
    folder: &Path,
    verdicts: &Verdicts,
    store: &StoreArgs,
    if_valid: &[String],
) {
    let validity = verdicts.validity;
    let has = |caveat| verdicts.verdicts.iter().any(|verdict| verdict.caveat() == Some(caveat));
    output!("\n{}", folder.join(file::REPORT).join("index.html").display());
    if let Some(Repro { anomaly, status }) = Repro::read(folder) {
        output!("{}", folder.join(REPRO).display());
        terminal::wrapped("  ", &format!("{anomaly}: {status}"));
    }
    if validity == Validity::Valid {
        if_valid.iter().for_each(|line| output!("{line}"));
    } else {
        // Flags must precede a command. A `--` in quotes belongs to a worker.
        let mut separators = trial.again.match_indices(" -- ").map(|(at, _)| at);
        let separator = separators.find(|at| shlex::split(&trial.again[..*at]).is_some());
        let (flags, command) = trial.again.split_at(separator.unwrap_or(trial.again.len()));
        terminal::command("run it again:", &format!("{flags}{}{command}", store.as_flag()));
    }
    let has_failed_runs = verdicts
        .verdicts
        .iter()
        .any(|verdict| verdict.checker == COMMAND && figure::WARNINGS.of(verdict).is_some());
    match validity {
        Validity::Valid if has(Caveat::Accepted) => {
            verdict_line::print(validity, "no new violation found; see the accepted ones above.");
        }
        Validity::Valid if has(Caveat::Warning) || has_failed_runs => {
            verdict_line::print(validity, "no violation found. See the warning above.");
        }
        _ => verdict_line::print_for_one(validity),
    }
}

/// What to tell the user if all `count` trials like this one are valid. Empty unless a bug is enabled.
pub(in crate::cli) fn untriggered(
    registry: &Registry,
    trial: &TrialSpec,
    count: usize,
    store_flag: &str,
) -> Vec<String> {
    if trial.bugs.is_empty() {
        return Vec::new();
    }
    let trials = if count == 1 { "this trial".into() } else { format!("{count} trials") };
    let unseeded = trial.again.replace(&format!(" --seed {}", trial.seed.0), "");
    let protocol =
        if trial.has_default_protocol() { String::new() } else { format!(" --protocol {}", trial.protocol) };
    let (program, bugs) = (registry.program_name(), trial.bugs.join(","));
    vec![
        format!("The bug was not triggered in {trials}. Try more seeds:"),
        format!("  {unseeded} --test-count {}{store_flag}", (count * 4).max(20)),
        "or search for it in simulation, with more kinds of fault:".into(),
        format!("  {program} gallery{protocol} --bugs {bugs} --finds 1{store_flag}"),
    ]
}

pub(super) fn print_json(trial: &TrialSpec, folder: &Path, verdicts: &Verdicts) {
    let mut line = serde_json::json!({
        "folder": folder,
        "seed": trial.seed.0,
        "again": trial.again,
        "validity": verdicts.validity,
        "verdicts": verdicts.verdicts,
        "signatures": signature::of_trial(&verdicts.verdicts),
    });
    if let Some(server) = &trial.server {
        line["server"] = serde_json::json!(server);
    }
    if let Some(Repro { anomaly, status }) = Repro::read(folder) {
        let (status, why) = status.split_once(": ").unwrap_or((&status, ""));
        line["repro"] = serde_json::json!({ "file": folder.join(REPRO), "anomaly": anomaly, "status": status, "why": why });
    }
    output!("{line}");
}

fn length(trial: &TrialSpec) -> String {
    match trial.soft_time_limit.filter(|soft| soft.0 < trial.time_limit.0) {
        Some(soft) => format!("{soft} to {}", trial.time_limit),
        None => trial.time_limit.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_valid_statistics_are_folded() {
        let folded = |checker, validity, why| is_routine(&Verdict::new(checker, validity, why));
        assert!(folded("stats", Validity::Valid, "5 operations"));
        assert!(!folded("stats", Validity::Unknown, "no write succeeded"));
        assert!(!folded("perf", Validity::Invalid, "slow"));
        assert!(!folded("crashes", Validity::Valid, "n2 exited"));
    }
}
