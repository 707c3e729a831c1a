use super::*;
use crate::check::outline::Outline;
use crate::check::signature::{FORMER, Finding, VAGUE, at_site, is_named, new, of, with_findings};
use crate::plan::{CampaignPlan, CheckerProgram};
use crate::registry::Registry;
use crate::settings::Campaign;
use Validity::{Invalid, Unknown, Valid};
use elenchus_checkers::faults::{UNFIT_FIGURE, UNHEALED_FIGURE};
use elenchus_core::fault_log::encode_note;
use elenchus_core::figure::{Caveat, NOT_SEARCHED};
use elenchus_core::note::NoteKind;
use elenchus_core::time::Time;
use serde_json::json;
use std::collections::BTreeMap;
use std::time::Duration;

/// A live trial without an audit.
fn plan() -> TrialSpec {
    let campaign = Campaign::parse("system = 'memory'").unwrap();
    CampaignPlan::of(&Registry::builtin(), &campaign, 1, None).unwrap().trials.remove(0)
}

/// Concludes a trial whose history has only these notes.
fn concluded(
    plan: &TrialSpec,
    notes: &[NoteKind],
    built_in: Vec<Verdict>,
    programs: Vec<Verdict>,
) -> Vec<Verdict> {
    let event = |kind: &NoteKind| encode_note(&kind.because(kind.name().into())).into_event(Time::ZERO);
    let history = History::seal(notes.iter().map(event)).unwrap();
    let directory = tempfile::tempdir().unwrap();
    let outline = Some(Outline::of(&history, plan));
    let stored = RecordedTrial::read(directory.path(), plan, outline, Duration::MAX).unwrap();
    trial(&stored, built_in, programs)
}

fn violation(checker: &str) -> Verdict {
    Verdict { class: Some("wrong".into()), ..Verdict::new(checker, Invalid, "it went wrong") }
}

/// The checkers whose violations these notes and this verdict `faults` excuse.
fn excused(notes: &[NoteKind], faults: Verdict) -> Vec<String> {
    let checkers = ["linearizability", "durability", "recovery", "progress", "replicas", "crashes"];
    let built_in = checkers.map(violation).into_iter().chain([faults]).collect();
    let mut verdicts = concluded(&plan(), notes, built_in, Vec::new());
    verdicts.retain(|verdict| verdict.validity == Unknown);
    for Verdict { why, .. } in &verdicts {
        assert!(why.starts_with("not proven, because ") && why.ends_with(": it went wrong"), "{why}");
    }
    verdicts.into_iter().map(|verdict| verdict.checker).collect()
}

fn faults() -> Verdict {
    Verdict::new("faults", Valid, "1 of 2 hit")
}

#[test]
fn trouble_of_the_testbed_excuses_no_wrong_answer() {
    assert_eq!(excused(&[NoteKind::Leader], faults()), [""; 0]);
    assert_eq!(excused(&[NoteKind::StalledRelay], faults()), ["progress"]);
    assert_eq!(excused(&[NoteKind::LostRelay], faults()), ["recovery", "progress"]);
    assert_eq!(excused(&[NoteKind::FailedHook], faults()), ["recovery", "progress", "replicas"]);
    assert_eq!(excused(&[NoteKind::LostHost], faults()), ["recovery", "progress", "replicas", "crashes"]);
}

#[test]
fn a_setting_that_containers_may_lack_excuses_only_data_that_its_hazard_can_lose() {
    use crate::settings::{Hazard, Server};
    let validities = |hazard: Hazard, notes: &[NoteKind]| {
        let mut plan = plan();
        plan.server = Some(Server { unconfirmed: [("a log".into(), hazard)].into(), ..Server::default() });
        let violations = ["linearizability", "recovery"].map(violation).into();
        let verdicts = concluded(&plan, notes, violations, Vec::new());
        [verdicts[0].validity, verdicts[1].validity]
    };
    assert_eq!(validities(Hazard::Restart, &[NoteKind::FinalRestart]), [Unknown, Invalid]);
    assert_eq!(validities(Hazard::Restart, &[NoteKind::Leader]), [Invalid, Invalid]);
    assert_eq!(validities(Hazard::PowerLoss, &[NoteKind::FinalRestart]), [Invalid, Invalid]);
}

#[test]
fn a_trial_that_ended_at_its_violation_is_not_advised_to_run_longer() {
    let mut plan = plan();
    plan.fail_fast = true;
    let reason = |notes: &[NoteKind]| {
        let verdicts = concluded(&plan, notes, vec![Verdict::new("faults", Unknown, "raise it")], Vec::new());
        assert_eq!(verdicts[0].validity, Unknown);
        verdicts[0].why.clone()
    };
    assert_eq!(reason(&[]), "raise it");
    assert!(reason(&[NoteKind::Violation]).starts_with("the trial ended at its first violation"));
}

#[test]
fn a_fault_that_was_not_healed_excuses_only_the_final_phase() {
    assert_eq!(excused(&[], faults().with_figure(UNHEALED_FIGURE, 1)), ["durability", "recovery"]);
}

#[test]
fn a_fault_that_does_not_fit_the_program_proves_no_violation() {
    assert_eq!(excused(&[], faults().with_figure(UNFIT_FIGURE, 1)).len(), 6);
}

#[test]
fn a_trial_without_an_outline_does_not_pass() {
    let plan = plan();
    let directory = tempfile::tempdir().unwrap();
    let stored = RecordedTrial::read(directory.path(), &plan, None, Duration::MAX).unwrap();
    assert_eq!(Verdict::merge(&trial(&stored, vec![faults()], Vec::new())), Unknown);
    assert_eq!(Verdict::merge(&concluded(&plan, &[], vec![faults()], Vec::new())), Valid);
}

#[test]
fn a_program_with_a_built_in_name_does_not_take_over_its_excuses() {
    let mut plan = plan();
    let program = json!({ "name": "restart", "command": ["true"], "directory": "/", "timeout": "1s" });
    plan.checkers.push(serde_json::from_value::<CheckerProgram>(program).unwrap());
    let both =
        concluded(&plan, &[NoteKind::LostHost], vec![violation("restart")], vec![violation("restart")]);
    let results = Vec::from_iter(both.iter().map(|verdict| (verdict.checker.as_str(), verdict.validity)));
    assert_eq!(results, [("built-in-restart", Unknown), ("restart", Invalid)]);
}

#[test]
fn a_trial_that_passes_by_acceptance_keeps_its_advice() {
    let advice = |accepted: &[&str]| {
        let mut plan = plan();
        plan.accept = accepted.iter().map(|signature| signature.to_string()).collect();
        let exercised =
            Verdict::new(exercised::NAME, Valid, "").with(figure::WARNINGS, vec!["no races".into()]);
        let verdicts = concluded(&plan, &[], vec![violation("linearizability"), exercised], Vec::new());
        (Verdict::merge(&verdicts), figure::WARNINGS.of(&verdicts[1]).is_some())
    };
    assert_eq!(advice(&[]), (Invalid, false));
    assert_eq!(advice(&["linearizability/wrong"]), (Valid, true));
}

#[test]
fn an_accepted_violation_does_not_pass_a_check_that_ran_out_of_time() {
    let mut verdicts = [violation("bank"), faults()];
    mark_unfinished(&mut verdicts);
    assert_eq!(Verdict::merge(&verdicts), Invalid);
    verdicts.iter_mut().for_each(|verdict| accept(&["bank/wrong".into()], verdict));
    assert_eq!(verdicts.map(|verdict| verdict.validity), [Unknown, Valid]);
}

#[test]
fn advice_names_the_limits_of_check() {
    let mut verdicts = [Verdict::new("x", Unknown, "(--check-timeout); raise --check-memory")];
    rename_limits(&mut verdicts);
    assert_eq!(verdicts[0].why, "(--timeout); raise --memory");
}

fn crashes(causes: &[&str]) -> Verdict {
    let finding = |cause: &&str| Finding {
        signature: new("crashes", "panic", cause),
        class: "panic".into(),
        sentence: cause.to_string(),
    };
    with_findings(Verdict::new("crashes", Validity::Valid, causes[0]), causes.iter().map(finding).collect())
}

#[test]
fn an_accepted_finding_hides_no_new_one() {
    let accepted = of(&crashes(&["old"]));
    let mut both = crashes(&["old", "new"]);
    accept(&accepted, &mut both);
    assert_eq!((of(&both), &*both.why), (of(&crashes(&["new"])), "new"));

    let mut incomplete = crashes(&["old"]).with(NOT_SEARCHED, vec!["a log is missing".into()]);
    accept(&accepted, &mut incomplete);
    assert_eq!(incomplete.validity, Validity::Unknown);

    let mut alone = crashes(&["old"]);
    accept(&accepted, &mut alone);
    assert_eq!((alone.caveat(), alone.anomalies.len()), (Some(Caveat::Accepted), 1));
}

#[test]
fn a_short_signature_accepts_only_one_bug_of_its_function() {
    let short = new("crashes", "panic", "index out of range");
    let [first, second] = ["a.go:1", "a.go:2"].map(|site| at_site(short.clone(), site));
    let left = |accepted: &String, found: &[&String], vague: Vec<String>| {
        let finding =
            |it: &&String| Finding { signature: it.to_string(), class: "panic".into(), sentence: "".into() };
        let verdict = Verdict::new("crashes", Validity::Valid, "").with(VAGUE, vague);
        let mut verdict = with_findings(verdict, found.iter().map(finding).collect());
        accept(std::slice::from_ref(accepted), &mut verdict);
        (of(&verdict), verdict.why)
    };
    assert!(left(&short, &[&first], vec![]).0.is_empty());
    assert!(left(&first, &[&first], vec![first.clone()]).0.is_empty());
    assert_eq!(left(&first, &[&first, &second], vec![]).0, [second.as_str()]);
    assert_eq!(left(&short, &[&first], vec![first.clone()]).0, [first.as_str()]);
    let (open, why) = left(&short, &[&first, &second], vec![]);
    assert!(open.len() == 2 && why.contains(&format!("{first} or {second}")), "{why}");
    assert!(
        [&first, &short, "panic"].iter().all(|name| is_named(&first, name)) && !is_named(&first, &second)
    );
}

#[test]
fn the_signature_of_an_earlier_release_accepts_a_renamed_failure() {
    let former = new("crashes", "exit", "code 2");
    let signature = new("crashes", "panic", "nil map");
    let renamed = BTreeMap::from([(signature.clone(), former.clone())]);
    let verdict = Verdict::new("crashes", Validity::Valid, "").with(FORMER, renamed);
    let mut verdict =
        with_findings(verdict, vec![Finding { signature, class: "panic".into(), sentence: "".into() }]);
    accept(&[former], &mut verdict);
    assert_eq!(verdict.validity, Validity::Valid);
}
