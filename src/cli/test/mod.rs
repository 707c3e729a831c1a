//! `elenchus test`: runs trials one after the other, checks each and writes its report.

mod cautions;
mod show;

use super::application::ApplicationArgs;
use super::ci::CiArgs;
use super::{PlanArgs, StoreArgs, broken, check, expected, fresh_seed, usage, verdict_line};
use crate::check::judge::Judge;
use crate::check::observers::faults::IDLE_STRICT_DISK;
use crate::check::report::index;
use crate::check::signature;
use crate::check::verdicts::Verdicts;
use crate::cli::exit::Exit;
use crate::files::lock::Running;
use crate::files::{self, Store, TrialRecord, file, utc};
use crate::plan;
use crate::plan::{CampaignPlan, TrialSpec};
use crate::preflight::setup::{Reach, Setup};
use crate::registry::Registry;
use crate::reproduce::sql;
use crate::run::launch::carry_out;
use crate::settings::{Effect, KEYS};
use crate::store::listing::StoredTrial;
use crate::store::remove::{Part, remove};
use crate::store::results::Ending;
use crate::store::results::junit::TestCase;
use crate::terminal;
pub(super) use cautions::print_cautions;
use clap::Args;
use elenchus_core::figure::{self, Caveat};
use elenchus_core::verdict::{Validity, Verdict};
pub(super) use show::{is_routine, print_left_out, print_plan, print_server, print_verdicts, untriggered};
use std::path::{Path, PathBuf};
use std::time::{Instant, SystemTime};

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
    let (store, total, is_retrying) = (args.store.store(), trials.len(), plans.len() > 1);
    let is_terse = !args.verbose && terminal::width().is_some();
    let advice = trials
        .last()
        .map_or_else(Vec::new, |(_, last)| untriggered(registry, last, total, &args.store.as_flag()));
    let mut time = utc::basic(SystemTime::now());
    let (mut worst, mut cases, mut ran) = (Exit::Valid, Vec::new(), Vec::new());
    let mut lacking_progress = 0;
    for (done, (plan, trial)) in trials.into_iter().enumerate() {
        if is_retrying && done > 0 {
            output!("\nThe bug was not triggered in trial {done} of at most {total}; trying another seed.\n");
            time = utc::basic(SystemTime::now());
        }
        let folder = match prepare(&store, plan, trial, text.as_deref(), &time) {
            Ok(folder) => folder,
            Err(why) => return usage(&why),
        };
        let if_valid = if done + 1 == total { &advice[..] } else { &[] };
        let style = if args.json { Style::Json } else { Style::Text { is_terse, if_valid } };
        let began = Instant::now();
        let (exit, error) = one(registry, trial, &folder, &args.store, style);
        let verdicts = || files::read_json::<Verdicts>(&folder.join(file::VERDICTS));
        let lacks_progress =
            exit == Exit::Unknown && verdicts().is_ok_and(|verdicts| verdicts.lacks_only_progress());
        lacking_progress += usize::from(lacks_progress);
        // Another trial may check progress, or has done so.
        let exit = if lacks_progress && lacking_progress < total { Exit::Valid } else { exit };
        cases.push(case(trial, &folder, (exit, error), began));
        ran.push(folder);
        worst = worst.max(exit);
        if exit != Exit::Valid {
            break;
        }
    }
    if args.json && worst == Exit::Valid {
        advice.iter().for_each(|line| message!("{line}"));
    } else if !args.json && total > 1 && !is_retrying {
        let last = match crate::store::results::progress_note(lacking_progress, cases.len()) {
            Some(note) if worst == Exit::Valid || lacking_progress == total => note,
            _ if worst == Exit::Valid => "all valid".into(),
            _ => "the last one was not valid".into(),
        };
        output!("\nran {} of {total} trials: {last}", cases.len());
        verdict_line::print_for_trials(worst, cases.iter().map(|case| case.end));
    } else if !args.json && !ran.last().is_some_and(|trial| trial.join(file::VERDICTS).is_file()) {
        // A trial that was checked has printed its own line.
        verdict_line::print_for_one(worst);
    }
    args.ci.write_junit(&cases);
    args.ci.write_summary(|| summary(&store, &ran, &cases));
    args.ci.exit(worst)
}

/// The result of a trial that began then, for `--junit`.
pub(super) fn case(
    trial: &TrialSpec,
    folder: &Path,
    (exit, error): (Exit, Option<String>),
    began: Instant,
) -> TestCase {
    let verdicts = files::read_json::<Verdicts>(&folder.join(file::VERDICTS));
    let verdicts = verdicts.map(|all| all.verdicts).unwrap_or_default();
    TestCase {
        name: format!("{}.{}", trial.name, trial.workload),
        seed: trial.seed.0,
        faults: None,
        end: exit.into(),
        is_skipped: false,
        why: why(folder, exit, error),
        remark: remarks(folder),
        signatures: signature::of_trial(&verdicts),
        accepted: verdicts.iter().filter_map(|verdict| figure::ACCEPTED.of(verdict)).flatten().collect(),
        seconds: began.elapsed().as_secs_f64(),
    }
}

/// The trials that ran, for `--summary`. Their results are those of the exit code and the JUnit file.
pub(super) fn summary(store: &Store, folders: &[PathBuf], cases: &[TestCase]) -> index::campaign::Campaign {
    let root = store.root().canonicalize().unwrap_or_default();
    let entry = |(folder, case): (&PathBuf, &TestCase)| index::Entry {
        status: case.end.into(),
        why: if case.end == Ending::Valid { &case.remark } else { &case.why }.clone(),
        ..StoredTrial::read(&root, folder.strip_prefix(&root).unwrap_or(folder)).entry
    };
    let trials: Vec<index::Entry> = folders.iter().zip(cases).map(entry).collect();
    let name = trials.first().map_or_else(String::new, |trial| trial.name.clone());
    index::campaign::Campaign { name, planned: trials.len(), trials, ..Default::default() }
}

/// How often the campaign is planned with a new seed. Random faults can miss a bug, so `--bug` gets several
/// attempts, unless the user or a script expects particular trials.
fn attempts(args: &TestArgs, setup: &Setup<'_>) -> usize {
    let campaign = setup.campaign();
    let is_fixed =
        campaign.seed.is_some() || campaign.test_count.is_some() || campaign.leave_running || args.json;
    if campaign.bug.is_empty() || is_fixed { 1 } else { BUG_ATTEMPTS }
}

fn lets_failure_pass(verdict: &Verdict) -> bool {
    matches!(verdict.caveat(), Some(Caveat::Warning | Caveat::Accepted))
}

/// The crashes and warnings of a trial; empty if there are none.
fn remarks(folder: &Path) -> String {
    let verdicts = files::read_json::<Verdicts>(&folder.join(file::VERDICTS));
    let verdicts = verdicts.map_or_else(|_| Vec::new(), |verdicts| verdicts.verdicts);
    let crashes = verdicts.iter().filter(|v| lets_failure_pass(v)).map(|v| v.why.clone());
    let warnings = verdicts.iter().flat_map(check::warnings).map(|warning| format!("warning: {warning}"));
    crashes.chain(warnings).collect::<Vec<_>>().join("; ")
}

/// The reasons of the decisive verdicts, and any crashes.
pub(super) fn why(folder: &Path, exit: Exit, error: Option<String>) -> String {
    match files::read_json::<Verdicts>(&folder.join(file::VERDICTS)) {
        Ok(verdicts) => {
            let is_decisive = |v: &&Verdict| v.validity == verdicts.validity || lets_failure_pass(v);
            let decided = verdicts.verdicts.iter().filter(is_decisive);
            decided.map(|v| format!("{}: {}", v.checker, v.why)).collect::<Vec<_>>().join("; ")
        }
        Err(_) => error.unwrap_or_else(|| format!("the trial ended with exit code {}", exit.code())),
    }
}

/// Creates the directory of a trial, with its plan and the campaign's text.
pub(super) fn prepare(
    store: &Store,
    plan: &CampaignPlan,
    trial: &TrialSpec,
    text: Option<&str>,
    time: &str,
) -> Result<PathBuf, String> {
    let member = (plan.trials.len() > 1).then_some(trial.seed.0);
    // A cluster that is only up has no result, and `latest` may be the very trial that it repeats.
    let create = if trial.only_stays_up() { Store::create_unlinked } else { Store::create };
    let prepared = create(store, &trial.name, time, member).and_then(|folder| {
        plan::store_plan(trial, &folder)?;
        if let Some(text) = text {
            // The file may have a secret that the command line has too.
            let mut text = text.into();
            elenchus_secrets::withhold(&mut text);
            files::write_verbatim(
                &folder.join(file::CAMPAIGN),
                text.as_str().unwrap_or_default().as_bytes(),
            )?;
        }
        Ok(folder)
    });
    let root = store.root().display();
    prepared.map_err(|e| {
        format!("cannot create the trial directory in {root}: {e}; choose another location with --store")
    })
}

/// Runs one trial, checks it and writes its report. The second result is why the trial failed, if it did.
pub(super) fn one(
    registry: &Registry,
    trial: &TrialSpec,
    folder: &Path,
    store: &StoreArgs,
    style: Style<'_>,
) -> (Exit, Option<String>) {
    let _running = Running::hold(folder);
    let ended = run_and_check(registry, trial, folder, store, style);
    crate::run::redact::data(folder);
    ended
}

fn run_and_check(
    registry: &Registry,
    trial: &TrialSpec,
    folder: &Path,
    store: &StoreArgs,
    style: Style<'_>,
) -> (Exit, Option<String>) {
    let is_text = matches!(style, Style::Text { .. });
    if is_text {
        show::print_plan(trial, folder);
    }
    let mut judge = Judge::default();
    judge.begin(folder, trial);
    let error = carry_out(registry, trial, folder).err();
    let has_history = folder.join(file::HISTORY).is_file();
    // On a terminal the error is printed once: the verdict `trial` quotes it.
    let is_quoted = |why: &&String| {
        let recorded = files::read_json::<TrialRecord>(&folder.join(file::TRIAL)).ok().and_then(|it| it.why);
        is_text && has_history && terminal::width().is_some() && recorded.is_some_and(|it| it.contains(*why))
    };
    if let Some(why) = error.as_ref().filter(|why| !is_quoted(why)) {
        message!("elenchus: {why}");
    }
    if !has_history {
        if error.is_none() {
            message!("elenchus: {} has no history to check", folder.display());
        }
        return (Exit::Broken, error);
    }
    let verdicts = match judge.trial(folder, true) {
        Ok(verdicts) => verdicts,
        Err(why) => {
            error.iter().filter(is_quoted).for_each(|why| message!("elenchus: {why}"));
            return (broken(&why), Some(why));
        }
    };
    // The user need not wait for the report.
    if let Style::Text { is_terse, .. } = style {
        show::print_verdicts(&verdicts.verdicts, is_terse);
    }
    if is_text && verdicts.validity == Validity::Invalid {
        show::print_timeline(folder);
    }
    sql::after_trial(trial, folder, &verdicts);
    if let Err(e) = judge.report(folder) {
        message!("elenchus: cannot write the report: {e}; the verdict is not affected");
    }
    if verdicts.validity == Validity::Valid {
        // The nodes' data is only useful after a violation. Failing to remove it is harmless.
        let _ = remove(folder, Part::Data);
    }
    match style {
        Style::Text { if_valid, .. } => show::print_closing(trial, folder, &verdicts, store, if_valid),
        Style::Json => show::print_json(trial, folder, &verdicts),
        Style::Quiet => {}
    }
    let exit = match (Exit::from(verdicts.validity), &error) {
        (Exit::Invalid, _) => Exit::Invalid,
        (_, Some(_)) => Exit::Broken,
        (exit, None) => exit,
    };
    (exit, error)
}
