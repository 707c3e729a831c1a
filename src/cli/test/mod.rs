//! `elenchus test`: runs trials one after the other, checks each and writes its report.

mod cautions;
mod show;

use super::application::ApplicationArgs;
use super::ci::CiArgs;
use super::{PlanArgs, StoreArgs, expected, fresh_seed, usage, verdict_line};
use crate::campaigns::examine::{Examined, Kept, Purpose, Trial};
use crate::campaigns::sequence;
use crate::check::observers::faults::IDLE_STRICT_DISK;
use crate::check::report::index;
use crate::cli::exit::Exit;
use crate::files::{self, Store, TrialRecord, file, utc};
use crate::plan::{CampaignPlan, TrialSpec};
use crate::preflight::setup::{Reach, Setup};
use crate::registry::Registry;
use crate::settings::{Effect, KEYS};
use crate::store::listing::StoredTrial;
use crate::store::results::junit::TestCase;
use crate::store::results::{self, Ending};
use crate::terminal;
pub(super) use cautions::print_cautions;
use clap::Args;
use elenchus_core::verdict::Validity;
pub(super) use show::{is_routine, print_left_out, print_plan, print_server, print_verdicts, untriggered};
use std::ops::ControlFlow;
use std::time::SystemTime;

/// The most seeds that `--bug` tries by itself. The help of `--bug` has this number too.
const BUG_ATTEMPTS: usize = 5;

/// Arguments of `test`.
#[derive(Debug, Args)]
pub struct TestArgs {
    #[command(flatten)]
    pub(super) plan: PlanArgs,
    #[command(flatten)]
    pub(super) store: StoreArgs,
    /// Run every variant of the system, and compare each verdict with the documented one
    #[arg(long, conflicts_with_all = KEYS.iter().filter(|key| key.effect == Effect::Subject).map(|key| &*key.name))]
    #[arg(conflicts_with_all = ["test-count", "leave-running", "junit", "summary", "verbose", "worker", "command"])]
    expected: bool,
    /// Print one JSON object per trial instead of text
    #[arg(long)]
    pub(super) json: bool,
    /// Show the result of every checker
    ///
    /// On a terminal, the statistics checkers share one line if they are valid. Output to a pipe or a file is
    /// always complete.
    #[arg(long, short = 'v')]
    verbose: bool,
    #[command(flatten)]
    ci: CiArgs,
    #[command(flatten)]
    pub(super) application: ApplicationArgs,
}

/// What is printed of a trial.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Style<'a> {
    Text {
        /// Whether valid statistics share one line.
        is_terse: bool,
        /// Lines to print before the last one, if the trial is valid.
        if_valid: &'a [String],
    },
    Json,
    Quiet,
}

/// Runs the trials.
pub fn run(args: &TestArgs, registry: &Registry) -> Exit {
    if args.expected {
        elenchus_host::signals::ignore_hangup();
        return args.ci.exit(expected::run(args, registry));
    }
    let planned = args.plan.setup(registry, Reach::Hosts).and_then(|setup| {
        let plans = (0..attempts(args, &setup)).map(|_| setup.runnable_plan(fresh_seed()));
        let plans: Vec<CampaignPlan> = plans.collect::<Result<_, _>>()?;
        let has_disks = plans.iter().flat_map(|plan| &plan.trials).any(TrialSpec::needs_disks);
        let is_strict = setup.campaign().strict_disk.is_some_and(|it| !it.is_lenient());
        if args.plan.gives("strict-disk") && is_strict && !has_disks {
            return Err(format!("{}: add one to --nemesis", IDLE_STRICT_DISK));
        }
        if !args.json {
            let has_other_levels = args.plan.gives("consistency") || args.plan.gives("session-isolation");
            show::print_subject(&setup, has_other_levels);
        }
        Ok((plans, setup.source.text().map(str::to_owned)))
    });
    let (plans, text) = match planned {
        Ok(planned) => planned,
        Err(why) => return usage(&why),
    };
    let trials: Vec<(&CampaignPlan, &TrialSpec)> =
        plans.iter().flat_map(|plan| plan.trials.iter().map(move |trial| (plan, trial))).collect();
    if !trials.iter().any(|(_, trial)| trial.leave_running) {
        // The trial ends by itself, and its verdict is useful without a terminal too.
        elenchus_host::signals::ignore_hangup();
    }
    let advice = trials
        .last()
        .map_or_else(Vec::new, |(_, last)| untriggered(registry, last, trials.len(), &args.store.as_flag()));
    let is_retrying = plans.len() > 1;
    let ended = match run_trials(args, registry, (&trials, text.as_deref()), &advice, is_retrying) {
        Ok(ended) => ended,
        Err(why) => return usage(&why),
    };
    let worst = ended.iter().map(|examined| examined.row.end.into()).max().unwrap_or(Exit::Valid);
    if args.json && worst == Exit::Valid {
        advice.iter().for_each(|line| message!("{line}"));
    } else if !args.json && trials.len() > 1 && !is_retrying {
        print_count(&ended, trials.len(), worst);
    } else if !args.json && ended.last().is_none_or(|last| last.verdicts.is_err()) {
        // A trial that was checked has printed its own line.
        verdict_line::print_for_one(worst);
    }
    publish(&args.ci, &args.store.store(), &ended);
    args.ci.exit(worst)
}

/// Runs the trials of a campaign file with this `text`, until one is not valid. The `advice` follows the last.
fn run_trials(
    args: &TestArgs,
    registry: &Registry,
    (trials, text): (&[(&CampaignPlan, &TrialSpec)], Option<&str>),
    advice: &[String],
    is_retrying: bool,
) -> Result<Vec<Examined>, String> {
    let store = args.store.store();
    let total = trials.len();
    let is_terse = !args.verbose && terminal::width().is_some();
    let mut time = utc::basic(SystemTime::now());
    let trial = |(done, (campaign, plan)): (usize, &(&CampaignPlan, &TrialSpec))| {
        if is_retrying && done > 0 {
            output!("\nThe bug was not triggered in trial {done} of at most {total}; trying another seed.\n");
            time = utc::basic(SystemTime::now());
        }
        let trial = Trial::in_store(&store, (campaign, text), plan, &time)?;
        if args.json {
            return Ok((trial, Style::Json));
        }
        print_plan(plan, &trial.directory);
        let if_valid = if done + 1 == total { advice } else { &[] };
        Ok((trial, Style::Text { is_terse, if_valid }))
    };
    let mut ended: Vec<Examined> = Vec::new();
    sequence::run(registry, trials.iter().enumerate().map(trial), |style, mut examined| {
        style.print_closing(&examined, &args.store);
        // Unless it is the last, another trial may check progress, or has done so.
        if ended.len() + 1 == total && ended.iter().all(|earlier| earlier.row.lacks_progress) {
            examined.row = examined.row.alone();
        }
        let is_valid = examined.row.end == Ending::Valid;
        ended.push(examined);
        if is_valid { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    })?;
    Ok(ended)
}

fn print_count(ended: &[Examined], total: usize, worst: Exit) {
    let lacking_progress = ended.iter().filter(|examined| examined.row.lacks_progress).count();
    let last = match results::progress_note(lacking_progress, ended.len()) {
        Some(note) if worst == Exit::Valid || lacking_progress == total => note,
        _ if worst == Exit::Valid => "all valid".into(),
        _ => "the last one was not valid".into(),
    };
    output!("\nran {} of {total} trials: {last}", ended.len());
    verdict_line::print_for_trials(worst, ended.iter().map(|examined| examined.row.end));
}

/// Writes `--junit` and `--summary` for the trials that have ended.
pub(super) fn publish(ci: &CiArgs, store: &Store, ended: &[Examined]) {
    let case = |Examined { trial, row, .. }: &Examined| TestCase::of_test(&trial.plan.name, row);
    ci.write_junit(&Vec::from_iter(ended.iter().map(case)));
    ci.write_summary(|| {
        let root = store.root().canonicalize().unwrap_or_default();
        let entry = |Examined { trial, row, .. }: &Examined| index::Entry {
            status: row.end.into(),
            why: row.account().into(),
            ..StoredTrial::read(&root, trial.directory.strip_prefix(&root).unwrap_or(&trial.directory)).entry
        };
        let trials = Vec::from_iter(ended.iter().map(entry));
        let name = trials.first().map_or_else(String::new, |trial| trial.name.clone());
        index::campaign::Campaign { name, planned: trials.len(), trials, ..Default::default() }
    });
}

/// How often the campaign is planned with a new seed. Random faults can miss a bug, so `--bug` gets several
/// attempts, unless the user or a script expects particular trials.
fn attempts(args: &TestArgs, setup: &Setup<'_>) -> usize {
    let campaign = setup.campaign();
    let is_fixed =
        campaign.seed.is_some() || campaign.test_count.is_some() || campaign.leave_running || args.json;
    if campaign.bug.is_empty() || is_fixed { 1 } else { BUG_ATTEMPTS }
}

impl Purpose for Style<'_> {
    /// The user need not wait for the report.
    fn checked(&mut self, examined: &Examined) -> Kept {
        self.print_failures(examined);
        if let (Style::Text { is_terse, .. }, Ok(verdicts)) = (*self, &examined.verdicts) {
            print_verdicts(&verdicts.verdicts, is_terse);
            if verdicts.validity == Validity::Invalid {
                show::print_timeline(&examined.trial.directory);
            }
        }
        examined.kept_for_report()
    }
}

impl Style<'_> {
    fn print_failures(self, Examined { trial, verdicts, failure, .. }: &Examined) {
        // On a terminal the error is printed once: the verdict `trial` quotes it.
        let shows_verdicts =
            matches!(self, Style::Text { .. }) && verdicts.is_ok() && terminal::width().is_some();
        let is_quoted = |why: &str| {
            let record = files::read_json::<TrialRecord>(&trial.directory.join(file::TRIAL));
            shows_verdicts
                && record.is_ok_and(|record| record.why.is_some_and(|recorded| recorded.contains(why)))
        };
        if let Some(why) = failure.as_ref().filter(|why| !is_quoted(why)) {
            message!("elenchus: {why}");
        }
        if let Err(why) = verdicts
            && Some(why) != failure.as_ref()
        {
            message!("elenchus: {why}");
        }
    }

    /// Prints what must wait for the report.
    fn print_closing(self, Examined { trial, verdicts, .. }: &Examined, store: &StoreArgs) {
        let Ok(verdicts) = verdicts else { return };
        match self {
            Style::Text { if_valid, .. } => {
                show::print_closing(&trial.plan, &trial.directory, verdicts, store, if_valid)
            }
            Style::Json => show::print_json(&trial.plan, &trial.directory, verdicts),
            Style::Quiet => {}
        }
    }
}
