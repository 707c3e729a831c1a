//! The verdicts `shutdown` and `upgrade`.

use crate::check::outline::Outline;
use crate::check::signature::{self, Finding};
use crate::check::trial::RecordedTrial;
use crate::plan::TrialSpec;
use elenchus_core::fault_log::{Noted, Span};
use elenchus_core::fault_traits::Trait;
use elenchus_core::figure::{FIRST_NS, WARNINGS};
use elenchus_core::note::NoteKind;
use elenchus_core::process::NodeId;
use elenchus_core::verdict::{Validity, Verdict};
use elenchus_nemeses::{FaultKind, upgrade};
use std::collections::BTreeSet;
use std::time::Duration;

pub(in crate::check) const SHUTDOWN: &str = "shutdown";

/// `None` if every instance stopped in time.
pub(super) fn shutdown(trial: &RecordedTrial<'_>) -> Option<Verdict> {
    if !trial.plan.has_trait(Trait::Audited) {
        return None;
    }
    let outline = trial.outline.as_ref()?;
    let hang = outline.noted(NoteKind::ShutdownHang).min_by_key(|hang| excuse(hang, outline).is_some())?;
    let what = format!(
        "{} still ran {} s after it was asked to shut down, and was killed",
        hang.field("node")?,
        waited(hang).as_secs()
    );
    if let Some(excuse) = excuse(hang, outline) {
        let why = format!("{what}, which is no violation because {excuse}");
        return Some(Verdict::new(SHUTDOWN, Validity::Valid, &why).with(WARNINGS, vec![why]));
    }
    let sentence =
        format!("{what}; the cluster was healthy. If that is intended, set `stop-timeout` or `stop-signal`");
    let verdict = Verdict::new(SHUTDOWN, Validity::Invalid, &sentence).with(FIRST_NS, hang.time.0);
    let finding = Finding { signature: format!("{SHUTDOWN}/hang"), class: "hang".into(), sentence };
    Some(signature::with_findings(verdict, vec![finding]))
}

fn waited(hang: &Noted) -> Duration {
    Duration::from_millis(hang.field("waited-ms").and_then(|ms| ms.parse().ok()).unwrap_or(0))
}

fn excuse<'n>(hang: &'n Noted, outline: &Outline) -> Option<&'n str> {
    let overlaps = |span: &&Span| {
        let has_lasted = span.fault == FaultKind::Damage.as_str() || span.proof_healed.is_none();
        span.inject.is_some_and(|(index, _)| index < hang.index)
            && (has_lasted || span.healed.is_none_or(|(_, time)| time + waited(hang) > hang.time))
    };
    // One of them has asked for the shutdown.
    let has_other_fault = outline.spans().filter(overlaps).count() > 1;
    hang.field("excuse").or(has_other_fault.then_some("another fault was active"))
}

/// `None` if the plan has no upgrade.
pub(super) fn upgrade(trial: &RecordedTrial<'_>) -> Option<Verdict> {
    if !trial.plan.has_upgrade() {
        return None;
    }
    Some(match upgraded(trial.plan, trial.outline.as_ref()?) {
        Ok(what) => Verdict::new(upgrade::NAME, Validity::Valid, what),
        Err(why) => Verdict::new(upgrade::NAME, Validity::Unknown, why),
    })
}

/// What the versions show; an error if that is not a whole upgrade.
fn upgraded(plan: &TrialSpec, outline: &Outline) -> Result<String, String> {
    let upgrades = Vec::from_iter(outline.faults.iter().filter(|fault| fault.fault == upgrade::NAME));
    let is_rollback = |fault: &&Span| fault.target.as_ref().is_some_and(upgrade::is_rollback);
    let is_rolled_back = upgrades.iter().all(is_rollback);
    let last = upgrades.last().ok_or("the trial ended before the upgrade")?;
    if last.proof_healed.is_none() {
        return Err(format!(
            "the upgrade did not finish ({})",
            last.errors.last().map_or("the trial ended", |it| it)
        ));
    }
    let mut planned = plan.drawn_faults(false).into_iter().map(|timed| timed.fault);
    if is_rolled_back && planned.any(|it| it.name() == upgrade::NAME && !upgrade::is_rollback(&it)) {
        return Err("the trial ended after the rollback, before the upgrade: raise --time-limit".into());
    }
    let mut instances = plan.instances();
    instances.retain(|instance| plan.cluster.iter().any(|cluster| cluster.upgrades(instance)));
    if is_rolled_back {
        instances.retain(|instance| last.proof().is_some_and(|proof| proof.nodes.contains(instance)));
    }
    let changes: BTreeSet<String> =
        instances.iter().map(|instance| change(instance, outline)).collect::<Result<_, _>>()?;
    let names = Vec::from_iter(instances.iter().map(NodeId::as_str)).join(", ");
    let back = if is_rolled_back { ", and back" } else { "" };
    Ok(format!("{names} went {}{back}", Vec::from_iter(changes).join(", or ")))
}

fn change(instance: &NodeId, outline: &Outline) -> Result<String, String> {
    let version = |release: &str| {
        let mut own =
            outline.noted(NoteKind::Version).filter(|note| note.field("node") == Some(instance.as_str()));
        let version =
            own.rfind(|note| note.field("release") == Some(release)).and_then(|note| note.field("version"));
        version.ok_or_else(|| format!("{instance} never reported its {release} version"))
    };
    if version("stale").is_ok() {
        return Err(format!(
            "{instance} still ran the old binary after its upgrade: start it by `{{binary}}`"
        ));
    }
    if let Ok(kept) = version("same") {
        return Err(format!("{instance} ran {kept} before and after its upgrade, so nothing was upgraded"));
    }
    match (version("old")?, version("new")?) {
        (old, new) if old == new => Err(format!(
            "{instance} reported `{old}` before and after its upgrade; `cluster.upgrade.version` must tell the two apart"
        )),
        (old, new) => Ok(format!("from `{old}` to `{new}`")),
    }
}
