use super::*;
use crate::campaigns::examine::Keep;
use crate::check::verdicts::Verdicts;
use crate::files::{self, file};
use crate::plan::CampaignPlan;
use crate::registry::Registry;
use crate::settings::Campaign;
use Ending::{Invalid, Unknown, Valid};
use elenchus_core::verdict::{Validity, Verdict};

const STALL: &str = "progress/stall";

/// A run of the trial with this number in `campaign`, which writes `log`. With a violation it is invalid.
fn run(campaign: &Path, number: usize, violation: Option<&str>, log: &str) -> Examined {
    let plan =
        CampaignPlan::of(&Registry::builtin(), &Campaign::default(), 1, None).unwrap().trials.remove(0);
    let mut trial = Trial::numbered(number, plan, campaign, Keep::Bad);
    trial.prepare().unwrap();
    fs::write(trial.directory.join(file::SETUP), log).unwrap();
    let validity = if violation.is_some() { Validity::Invalid } else { Validity::Valid };
    let verdicts = Verdicts::of(vec![Verdict::new("progress", validity, "it stalled")]);
    files::write_json(&trial.directory.join(file::VERDICTS), &verdicts).unwrap();
    let row = Row { trial: number, ..Row::example(validity.into(), violation.as_slice()) };
    let neighbours = if log == "first" { Neighbours::Busy } else { Neighbours::None };
    Examined {
        trial,
        row,
        verdicts: Ok(verdicts),
        failure: None,
        is_interrupted: false,
        neighbours,
        is_doubted: false,
    }
}

fn doubt(_: &(), examined: &Examined) -> Option<Method> {
    Method::against_neighbours(examined, [].iter())
}

fn suspects(campaign: &Path, violations: &[&str]) -> Suspects<()> {
    let mut suspects = Suspects::default();
    for (number, violation) in violations.iter().enumerate() {
        let first = run(campaign, number, Some(violation), "first");
        assert!(suspects.admit((), first, &doubt).is_empty());
    }
    suspects
}

/// Repeats the next suspect, which then shows this violation.
fn repeat(suspects: &mut Suspects<()>, campaign: &Path, violation: Option<&str>) -> Vec<Examined> {
    let (trial, (), repetition) = suspects.take_to_run_alone().unwrap().repeat();
    let again = run(campaign, trial.number, violation, "second");
    suspects.settle((), repetition, again, &doubt).into_iter().map(|(_, examined)| examined).collect()
}

fn stored(examined: &Examined) -> Ending {
    files::read_json::<Verdicts>(&examined.trial.directory.join(file::VERDICTS)).unwrap().validity.into()
}

#[test]
fn only_what_slowness_explains_is_run_again() {
    for (found, expected) in [
        (&[STALL][..], true),
        (&[STALL, "recovery/no-recovery"], true),
        (&["linearizability/stale-read", "recovery/no-recovery"], false),
    ] {
        assert_eq!(may_be_load(&Row::example(Invalid, found)), expected, "{found:?}");
    }
    assert!(!may_be_load(&Row { has_node_down: true, ..Row::example(Invalid, &["recovery/no-recovery"]) }));
    assert!(!may_be_load(&Row::example(Valid, &[])));
}

#[test]
fn the_row_and_the_directory_agree_whatever_the_repetition_shows() {
    for (alone, end, kept) in
        [(None, Unknown, "first"), (Some(STALL), Invalid, "first"), (Some("set/lost"), Invalid, "second")]
    {
        let campaign = tempfile::tempdir().unwrap();
        let settled = repeat(&mut suspects(campaign.path(), &[STALL]), campaign.path(), alone);
        let [examined] = &settled[..] else { panic!("one trial has one result") };
        assert_eq!([examined.row.end, stored(examined)], [end; 2], "{alone:?}");
        assert_eq!(fs::read_to_string(examined.trial.directory.join(file::SETUP)).unwrap(), kept);
        assert_eq!(fs::read_dir(campaign.path()).unwrap().count(), 1);
    }
}

#[test]
fn one_repetition_confirms_all_suspects_with_its_signature_and_no_others() {
    let campaign = tempfile::tempdir().unwrap();
    let mut suspects = suspects(campaign.path(), &[STALL, STALL, STALL, "recovery/no-recovery"]);
    let mut ends = |alone| Vec::from_iter(repeat(&mut suspects, campaign.path(), alone).iter().map(stored));
    assert_eq!(ends(None), [Unknown]);
    assert_eq!(ends(Some(STALL)), [Invalid; 2]);
    let [((), left)] = &suspects.give_up()[..] else { panic!("the other signature is left") };
    assert_eq!([left.row.end, stored(left)], [Unknown; 2]);
    assert!(left.row.is_unconfirmed);
}
