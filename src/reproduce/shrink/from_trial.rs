//! Writes an invalid trial out as a script, and selects the violation that a smaller script must show.

use super::trials::ScriptedRun;
use crate::check::checks::audit::down_nodes;
use crate::check::signature;
use crate::check::verdicts::{self, Verdicts};
use crate::files::{self, file};
use crate::plan::TrialSpec;
use crate::plan::script::{Script, ViolationKind};
use crate::registry::Registry;
use elenchus_checkers::consensus;
use elenchus_core::figure;
use elenchus_core::format::jsonl;
use elenchus_core::sorting::OrderBy;
use elenchus_core::verdict::Validity;
use elenchus_core::verdict::Verdict;
use std::path::Path;

/// The plan of a trial's folder, with the trial written out as a script. `keep` is the violation that must
/// stay, as `CHECKER` or `CHECKER/CLASS`; by default it is the invariant that broke first, or what the first
/// checker found. An error says why the trial cannot be shrunk.
pub fn script_of_trial(registry: &Registry, folder: &Path, keep: Option<&str>) -> Result<TrialSpec, String> {
    let mut plan = verdicts::plan(folder).map_err(|e| e.to_string())?;
    if !plan.testbed().can().replay {
        return Err("only simulated trials have a script: a seed does not reproduce a live trial".into());
    }
    plan.build = Some(crate::plan::this_build().into());
    if plan.script.is_some() {
        return Ok(plan);
    }
    let mut verdicts: Verdicts = files::read_json(&folder.join(file::VERDICTS)).map_err(|e| e.to_string())?;
    // Scripts run in memory, without a directory for a checker program. Their violations come last.
    let programs = std::mem::take(&mut plan.checkers);
    let is_program = |name: &str| programs.iter().any(|program| program.name == name);
    verdicts.verdicts.order_by_key(|verdict| is_program(&verdict.checker));
    let (violation, _) = violation(&verdicts, keep)?;
    if is_program(&violation.checker) {
        let name = violation.checker;
        return Err(format!(
            "`{name}` is an external checker; only violations found by built-in checkers can be shrunk"
        ));
    }
    let path = folder.join(file::HISTORY);
    let bytes = std::fs::read(&path).map_err(|e| format!("{}: {e}", path.display()))?;
    let recording = jsonl::read(&bytes).map_err(|e| format!("{}: {e}", path.display()))?;
    let whole = Script::recorded(&plan, &recording.history, violation)?;
    plan.nemesis.clear();
    plan.schedule.clear();
    plan.scenarios = None;
    plan.drawn = None;
    plan.nemesis_named = false;
    plan.script = Some(whole);
    plan.list_message_faults(&recording.history)?;
    if keep.is_none() {
        first_broken(registry, &mut plan)?;
    }
    Ok(plan)
}

/// If invariants were broken, selects the first one: later violations may be consequences of it.
fn first_broken(registry: &Registry, plan: &mut TrialSpec) -> Result<(), String> {
    let Some(script) = plan.script.as_ref().filter(|script| script.violation.checker == consensus::NAME)
    else {
        return Ok(());
    };
    let mut first = ScriptedRun::complete(registry, plan)?.rehearsal.first.map(str::to_owned);
    let class = first.take().unwrap_or_else(|| script.violation.class.clone());
    if let Some(script) = &mut plan.script {
        script.violation.class = class;
    }
    Ok(())
}

/// Selects the violation that must stay, with its signature if its class does not identify it.
pub(super) fn violation(
    verdicts: &Verdicts,
    wish: Option<&str>,
) -> Result<(ViolationKind, Option<String>), String> {
    let invalid = || verdicts.verdicts.iter().filter(|verdict| verdict.validity == Validity::Invalid);
    let (checker, class) = match wish {
        None => (None, None),
        Some(wish) => match wish.split_once('/') {
            Some((checker, class)) => (Some(checker), Some(class)),
            None => (Some(wish), None),
        },
    };
    let named = |name: &str| invalid().find(|verdict| verdict.checker == name);
    let verdict = match checker {
        Some(checker) => named(checker),
        None => named(consensus::NAME).or_else(|| invalid().next()),
    };
    let Some(verdict) = verdict else {
        let names: Vec<&str> = invalid().map(|verdict| verdict.checker.as_str()).collect();
        return Err(match (wish, &names[..]) {
            (_, []) => "the trial is not invalid: there is nothing to shrink".into(),
            (wish, names) => {
                format!("--keep: {} found no violation; {} did", wish.unwrap_or(""), names.join(", "))
            }
        });
    };
    let found = match figure::SIGNATURES.of(verdict) {
        Some(_) => by_signature(verdict, class),
        None => by_class(verdict, class).map(|class| (class, None)),
    };
    let (class, signature) = found.ok_or_else(|| {
        let signatures = signature::of_trial(&verdicts.verdicts).join(", ");
        format!(
            "--keep: {} found no `{}`; the trial has {signatures}",
            verdict.checker,
            class.unwrap_or_default()
        )
    })?;
    Ok((ViolationKind { checker: verdict.checker.clone(), class }, signature))
}

/// The class and the signature of the first violation that has this name.
fn by_signature(verdict: &Verdict, name: Option<&str>) -> Option<(String, Option<String>)> {
    // A node that is down may have the signature of its crash.
    let name = name
        .filter(|name| *name != down_nodes::NODE_DOWN || !verdict.figures.contains_key(down_nodes::FIGURE));
    let (signature, anomaly) = signature::separate(verdict).into_iter().find(|(signature, anomaly)| {
        name.is_none_or(|name| anomaly.class == name || signature::is_named(signature, name))
    })?;
    Some((anomaly.class.clone(), Some(signature)))
}

fn by_class(verdict: &Verdict, name: Option<&str>) -> Option<String> {
    let accepted = figure::ACCEPTED.of(verdict).unwrap_or_default();
    // Smaller trials are compared by the classes of their anomalies first.
    let classes = verdict.anomalies.iter().map(|anomaly| &anomaly.class).chain(&verdict.class);
    let mut classes = classes.filter(|class| !accepted.contains(&format!("{}/{class}", verdict.checker)));
    match name {
        Some(name) => classes.find(|class| *class == name).cloned(),
        None => Some(classes.next().cloned().unwrap_or_default()),
    }
}
