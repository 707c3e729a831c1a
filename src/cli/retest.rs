//! `elenchus retest`: runs a reduced campaign often enough to say whether its bug is fixed.

use super::ci::CiArgs;
use super::exit::Exit;
use super::test::{self, Style};
use super::{Ended, PlanArgs, StoreArgs, fresh_seed, usage, verdict_line};
use crate::check::report::cause::Rate;
use crate::check::{signature, symptom};
use crate::files::{file, utc};
use crate::preflight::setup::{Reach, Setup};
use crate::registry::Registry;
use crate::reproduce::shrink::live::RESULT;
use crate::settings::Campaign;
use crate::settings::measured::{CHECKS_OF_CLUSTER, checksum};
use crate::settings::selection::Selection;
use crate::store::results::index::INDEX;
use crate::store::results::junit::TestCase;
use crate::terminal::{self, Ending};
use clap::Args;
use std::path::{Path, PathBuf};
use std::time::{Instant, SystemTime};

/// It runs until a bug that is still there would have passed all trials at most so often…
const CHANCE_MAX: f64 = 0.01;
/// …and gives up after so many trials without a verdict.
const UNDECIDED_MAX: usize = 3;

/// Arguments of `retest`.
#[derive(Debug, Args)]
pub struct RetestArgs {
    /// The shrunk.toml of a finding, or the directory of its trial
    #[arg(value_name = "PATH")]
    path: PathBuf,
    #[command(flatten)]
    selection: Selection,
    #[command(flatten)]
    store: StoreArgs,
    #[command(flatten)]
    ci: CiArgs,
}

/// Which campaign the rate was measured with.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Measured {
    ThisOne,
    Another,
    /// The file is from an earlier release, or was written by hand.
    NotRecorded,
}

impl Measured {
    fn of(setup: &Setup<'_>, selection: &Selection) -> Measured {
        let is_check = |key: &String| CHECKS_OF_CLUSTER.contains(&key.as_str());
        if selection.set.iter().any(|set| set.path.get(1).is_some_and(is_check)) {
            return Measured::Another;
        }
        match setup.campaign().about.as_ref().and_then(|about| about.checksum.clone()) {
            None => Measured::NotRecorded,
            recorded if recorded == setup.source.text().and_then(checksum) => Measured::ThisOne,
            Some(_) => Measured::Another,
        }
    }
}

/// Runs trials until one fails, or enough have passed.
pub fn run(args: &RetestArgs, registry: &Registry) -> Ended {
    if let Some(set) = args.selection.set.iter().find(|set| set.path[0] != "cluster") {
        return Err(usage(format!(
            "--set {}: the measured rate holds only for the campaign as it is",
            set.path[0]
        )));
    }
    let file = campaign_file(&args.path);
    let plan = PlanArgs {
        file: Some(file.clone()),
        campaign: Campaign::default(),
        selection: args.selection.clone(),
    };
    let setup = plan.setup(registry, Reach::Hosts).map_err(usage)?;
    let rate = measured_rate(&file, &setup).map_err(usage)?;
    let needed = (1..).find(|passes| chance(rate, *passes) <= CHANCE_MAX).expect("the chance falls to zero");
    let measured = Measured::of(&setup, &args.selection);
    if measured == Measured::Another {
        output!(
            "it occurred in {} of {} runs, but the campaign was edited since",
            rate.reproduced,
            rate.runs
        );
    } else {
        output!("it occurred in {} of {} runs, so {needed} trials must pass", rate.reproduced, rate.runs);
    }
    elenchus_host::signals::ignore_hangup();
    let mut cases: Vec<TestCase> = Vec::new();
    let mut directories = Vec::new();
    let mut undecided = 0;
    let exit = loop {
        let (exit, case, directory) = trial(args, &setup, registry).map_err(usage)?;
        let why = match exit {
            Exit::Valid if case.remark.is_empty() => "no violation found",
            Exit::Valid => &case.remark,
            _ => &case.why,
        };
        let word = format!("{:?}", case.end);
        terminal::verdict(case.end, ["", &word, " "], &format!("seed {}: {why}", case.seed));
        undecided += usize::from(exit == Exit::Unknown);
        let is_skipped = exit == Exit::Unknown && undecided < UNDECIDED_MAX;
        if !is_skipped {
            cases.push(case);
            directories.push(directory);
        }
        if exit != Exit::Valid && !is_skipped || cases.len() == needed {
            break exit;
        }
    };
    let (exit, meaning) = conclusion(exit, measured, chance(rate, needed), cases.len());
    if let Some(last) = cases.last_mut().filter(|last| last.end == Ending::Valid && exit == Exit::Unknown) {
        // The JUnit file and the summary must not pass either.
        last.end = Ending::Unknown;
        last.why.clone_from(&meaning);
    }
    print_conclusion(exit, &meaning, &directories);
    args.ci.write_junit(&cases);
    args.ci.write_summary(|| test::summary(&args.store.store(), &directories, &cases));
    Ok(args.ci.exit(exit))
}

/// A trial, or the output directory of `shrink`, stands for its reduced campaign.
fn campaign_file(path: &Path) -> PathBuf {
    match path.join(RESULT) {
        result if result.is_file() => result,
        _ if path.is_dir() => path.join(file::SHRUNK).join(RESULT),
        _ => path.into(),
    }
}

fn measured_rate(file: &Path, setup: &Setup<'_>) -> Result<Rate, String> {
    let campaign = setup.campaign();
    if campaign.test_count.is_some() || campaign.seed.is_some() || campaign.leave_running {
        return Err("`retest` chooses its own trials; remove `test-count`, `seed` and `leave-running`".into());
    }
    let file = file.display();
    match campaign.about.as_ref().and_then(|about| about.reproduced.zip(about.runs)) {
        Some((reproduced, runs)) if (1..=runs).contains(&reproduced) => {
            Ok(Rate { reproduced: reproduced.into(), runs: runs.into() })
        }
        Some(_) => Err(format!("{file}: `about.reproduced` must be from 1 to `about.runs`")),
        None => Err(format!(
            "{file} does not say how often its violation occurs; give the {RESULT} that a hunt or `shrink` has written"
        )),
    }
}

/// The probability of so many passes in a row if nothing has changed. The rate is only an estimate, so this averages over
/// all rates that fit its runs (Laplace's rule of succession).
fn chance(Rate { reproduced, runs }: Rate, passes: usize) -> f64 {
    (0..passes)
        .map(|earlier| (runs - reproduced + 1 + earlier) as f64 / (runs + 2 + earlier) as f64)
        .product()
}

fn trial(
    args: &RetestArgs,
    setup: &Setup<'_>,
    registry: &Registry,
) -> Result<(Exit, TestCase, PathBuf), String> {
    let plan = setup.runnable_plan(fresh_seed())?;
    let trial = &plan.trials[0];
    let directory = test::prepare(
        &args.store.store(),
        &plan,
        trial,
        setup.source.text(),
        &utc::basic(SystemTime::now()),
    )?;
    let began = Instant::now();
    let (exit, error) = test::one(registry, trial, &directory, &args.store, Style::Quiet);
    let mut case = test::case(trial, &directory, (exit, error), began);
    let finding = setup.campaign().about.as_ref().and_then(|about| about.finding.as_deref());
    let Some(found) = case.accepted.iter().find(|accepted| may_be(finding, accepted)).cloned() else {
        return Ok((exit, case, directory));
    };
    case.end = Ending::Invalid;
    case.why = format!("`{found}` occurred, and accepting it does not fix it");
    case.accepted.retain(|accepted| *accepted != found);
    case.signatures.push(found);
    Ok((Exit::Invalid, case, directory))
}

/// Whether a violation may be the finding, in this or another form. If the file does not name its finding, any may.
fn may_be(finding: Option<&str>, violation: &str) -> bool {
    let Some(finding) = finding else { return true };
    if signature::has_fingerprint(finding) && signature::has_fingerprint(violation) {
        // The site of a crash moves when its code is edited.
        return signature::short(finding) == signature::short(violation);
    }
    let shows_wrong_data = |signature| symptom::wrong_data(signature).is_some();
    symptom::is_in_same_place(finding, violation) || shows_wrong_data(finding) && shows_wrong_data(violation)
}

/// The result after the last trial has ended with `exit`, and what it means.
fn conclusion(exit: Exit, measured: Measured, chance: f64, trials: usize) -> (Exit, String) {
    let passed = format!("{trials} trials in a row passed");
    let by_chance = format!("which has a chance of {:.1}% with the bug still there", chance * 100.0);
    match (exit, measured) {
        (Exit::Valid, Measured::ThisOne) => (exit, format!("{passed}, {by_chance}.")),
        (Exit::Valid, Measured::NotRecorded) => (
            exit,
            format!("{passed}, {by_chance}, provided that `[about]` has the rate of this very campaign."),
        ),
        (Exit::Valid, Measured::Another) => {
            let remedy =
                "undo the edit, or run `elenchus shrink` on a trial in which the edited campaign fails";
            (
                Exit::Unknown,
                format!("{passed}, but the edited faults, load or checks may miss the bug; {remedy}."),
            )
        }
        (Exit::Invalid, _) => (exit, "the campaign still finds a violation.".into()),
        _ => (exit, "too few trials had a verdict; see above.".into()),
    }
}

fn print_conclusion(exit: Exit, meaning: &str, directories: &[PathBuf]) {
    let report = directories.last().map(|last| last.join(file::REPORT).join(INDEX));
    output!();
    if let Some(report) = report.filter(|report| report.is_file()) {
        output!("{}", report.display());
    }
    verdict_line::print(exit, meaning);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_accepted_violation_counts_unless_it_is_another_bug() {
        let crash = Some("crashes/panic-1a2b3c4d0001");
        assert!(may_be(crash, "crashes/panic-1a2b3c4d0002") && may_be(None, "shutdown/hang"));
        assert!(may_be(Some("linearizability/stale-read"), "durability/lost-write"));
        assert!(!may_be(crash, "crashes/panic-99999999") && !may_be(crash, "linearizability/stale-read"));
    }

    #[test]
    fn a_rarer_bug_needs_more_passes() {
        let needed =
            |reproduced, runs| (1..).find(|passes| chance(Rate { reproduced, runs }, *passes) <= CHANCE_MAX);
        assert_eq!([needed(5, 5), needed(2, 3), needed(1, 5)], [Some(4), Some(11), Some(50)]);
    }
}
