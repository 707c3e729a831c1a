//! `elenchus check`: checks recorded histories and trial directories.

mod show;

use super::Ended;
use super::{broken, usage};
use crate::check::agreement::{Agreement, Checked, Summary};
use crate::check::job::{self, FailedCas, Job, NilReading};
use crate::check::process::watchdog::Answer;
use crate::check::process::worker;
use crate::check::recorded::flags;
use crate::check::recorded::manifest::{self, Row};
use crate::check::{batch, dot_file};
use crate::cli::exit::Exit;
use crate::registry::Registry;
use crate::settings::quantity::{Bytes, Span};
use clap::{Args, ValueEnum};
use elenchus_checkers::dot::DependencyGraph;
use elenchus_core::verdict::Verdict;
use show::Style;
pub use show::{print_operations, warnings};
use std::path::PathBuf;

/// Arguments of `check`.
#[derive(Debug, Args)]
pub struct CheckArgs {
    /// Histories, trial directories, or `-` for standard input
    ///
    /// Histories may be compressed with gzip or zstd.
    #[arg(required_unless_present = "manifest")]
    paths: Vec<PathBuf>,
    /// Check the histories listed in a tab-separated file
    ///
    /// The first line names the columns: file, and any of format, model, initial, consistency,
    /// negative-balances, map, verdict, anomalies and note. Paths are relative to the manifest.
    #[arg(long, value_name = "FILE.tsv")]
    manifest: Option<PathBuf>,
    /// Model to check against [default: detected]
    ///
    /// A name from `elenchus list models`, a step function (FILE.py, FILE.go, FILE.java or ./PROGRAM), or a transition
    /// table (FILE.toml or FILE.json). Required if the history fits several models that disagree.
    #[arg(long)]
    model: Option<String>,
    /// Consistency model or isolation level
    ///
    /// Linearizability (also for a bank), a weaker condition for registers, or an isolation level for transactions (see
    /// `elenchus list conditions`). Repeatable.
    #[arg(long = "condition", visible_alias = "consistency", value_name = "NAME", value_delimiter = ',')]
    conditions: Vec<String>,
    /// Initial state, as EDN
    ///
    /// Use a map to give each key its own value. [default: the model's; nil for a register]
    #[arg(long, value_name = "EDN")]
    initial: Option<String>,
    /// File format [default: detected]
    ///
    /// One of jsonl, edn, edn-lines, jepsen-log, porcupine-json, plume or dbcop.
    #[arg(long)]
    format: Option<String>,
    /// Translate the history's own names and values, such as set=write,ping=ignore,Kind=f,-1=absent
    ///
    /// Each rule is THEIRS=OURS, or F:THEIRS=OURS for one function. OURS is a function; a field (f, key, value,
    /// process, type, error, exists, …); `ignore`; or what a result or an error means (absent, failed, refused,
    /// indeterminate, ok). F:result=previous, new, size, offset, changed or token says what an update returns.
    /// Repeatable.
    #[arg(long, value_name = "RULES", allow_hyphen_values = true)]
    map: Vec<String>,
    /// Check only this key; repeatable
    ///
    /// Give the key as EDN or as plain text.
    #[arg(long = "key", value_name = "KEY")]
    keys: Vec<String>,
    /// Whether values are jepsen.independent `[key value]` tuples [default: detected]
    #[arg(long, value_enum)]
    tuples: Option<YesNo>,
    /// What an `ok` read of nil means
    #[arg(long, value_enum)]
    nil_reads: Option<NilReading>,
    /// What a failed compare-and-set means
    #[arg(long, value_enum)]
    failed_cas: Option<FailedCas>,
    /// Allow negative balances in a bank, like Jepsen's :negative-balances?
    #[arg(long)]
    negative_balances: bool,
    /// Time limit per file [default: 60s]
    ///
    /// The time to read the file does not count.
    #[arg(long, alias = "check-timeout", value_name = "DURATION")]
    timeout: Option<Span>,
    /// Memory limit, including the history [default: 2GiB plus the history]
    #[arg(long, alias = "check-memory", value_name = "BYTES")]
    memory: Option<Bytes>,
    /// Run the model and checker programs that a trial or a manifest names; only for those that you trust
    #[arg(long)]
    run_checkers: bool,
    /// Print one JSON object per file
    #[arg(long)]
    json: bool,
    /// Print counterexamples even when checking several files
    #[arg(long)]
    evidence: bool,
    /// Print only the verdict, and do not search for a counterexample
    #[arg(long, conflicts_with_all = ["evidence", "report", "dot"])]
    verdict_only: bool,
    /// Write an HTML report into this directory
    ///
    /// With several files, each gets a subdirectory.
    #[arg(long, value_name = "DIR")]
    report: Option<PathBuf>,
    /// Write the dependency cycles between transactions to this file as a Graphviz graph
    #[arg(long, value_name = "FILE")]
    dot: Option<PathBuf>,
}

/// Arguments of the hidden command `judge`.
#[derive(Debug, Default, Args)]
pub struct JudgeArgs {
    /// The only job, as JSON; without it, jobs are read from standard input
    job: Option<String>,
}

/// Yes or no.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum YesNo {
    Yes,
    No,
}

/// Checks all paths and all rows of the manifest. The worst result decides the exit code.
pub fn run(args: &CheckArgs) -> Ended {
    let rows = rows(args).map_err(usage)?;
    if let Some(path) = &args.dot
        && let Err(error) = dot_file::prepare(path, &rows, args.report.as_deref())
    {
        return Err(usage(error));
    }
    let (mut graph, mut has_verdicts) = (DependencyGraph::default(), false);
    let style = Style { json: args.json, evidence: args.evidence || rows.len() == 1 && !args.verdict_only };
    let (mut summary, mut worst) = (Summary::default(), Exit::Valid);
    let mut detected = String::new();
    batch::judge_all(&rows, |row, outcome| {
        let checked = Checked { row, outcome };
        let draw = |_| graph.add(&checked.path().to_string_lossy(), checked.verdicts());
        // Many similar files share one line.
        if let Some(now) = show::detected(&checked).filter(|now| !args.json && *now != detected) {
            let onwards = if rows.len() > 1 { " (from this file on)" } else { "" };
            message!("{}: detected: {now}{onwards}", checked.path().display());
            detected = now;
        }
        show::result(&checked, args.dot.as_ref().map(draw), style);
        summary.count(&checked);
        has_verdicts |= matches!(outcome.answer, Answer::Verdicts(_));
        worst = worst.max(exit(&checked));
        if matches!(outcome.report, Some(Err(_))) {
            worst = worst.max(Exit::Broken);
        }
    });
    // A mistyped input must not cost the user an earlier graph.
    if let Some(path) = args.dot.as_ref().filter(|_| has_verdicts) {
        match dot_file::write(path, &graph) {
            Ok(()) => show::graph(path, graph.cycle_count(), style),
            Err(error) => worst = worst.max(broken(error)),
        }
    }
    if args.manifest.is_some() {
        show::summary(&summary, style);
    } else if has_verdicts && !args.json && worst != Exit::Usage {
        // Scripts rely on getting one line for each file, unless they ask for the evidence.
        if style.evidence || rows.len() > 1 && crate::terminal::width().is_some() {
            super::verdict_line::print_for_one(worst);
        }
    }
    Ok(worst)
}

/// Runs the checker process.
pub fn judge(args: &JudgeArgs, registry: &Registry) -> Exit {
    worker::run(args.job.as_deref(), registry).map_or(Exit::Broken, |()| Exit::Valid)
}

/// The exit code for one history. If a verdict was expected, only its absence is a failure.
fn exit(checked: &Checked<'_>) -> Exit {
    match (checked.agreement(), &checked.outcome.answer) {
        (Agreement::Agrees, _) => Exit::Valid,
        // Either the program or the expectation is wrong.
        (Agreement::Disagrees, _) | (_, Answer::Broken(_)) => Exit::Broken,
        (_, Answer::Refused(_)) => Exit::Usage,
        (_, Answer::Verdicts(verdicts)) => Verdict::merge(verdicts).into(),
    }
}

/// The histories that the paths and the manifest name.
fn rows(args: &CheckArgs) -> Result<Vec<Row>, String> {
    let usual = job(args);
    flags::validate_memory(usual.memory)?;
    flags::validate(&usual)?;
    let mut named: Vec<Row> =
        args.paths.iter().map(|path| Row::of(Job { path: path.into(), ..usual.clone() })).collect();
    if let Some(manifest) = &args.manifest {
        let rows = manifest::read(manifest, &usual)?;
        for warning in flags::manifest_warnings(&usual, &rows) {
            message!("{}: {warning}", manifest.display());
        }
        named.extend(rows);
    }
    let mut rows = batch::expand(named, args.report.as_deref())?;
    // A trial stores its verdicts, and must keep their counterexamples.
    for row in
        rows.iter_mut().filter(|row| args.verdict_only && !std::path::Path::new(&row.job.path).is_dir())
    {
        row.job.evidence = false;
    }
    Ok(rows)
}

/// The options that all histories share.
fn job(args: &CheckArgs) -> Job {
    Job {
        path: "-".into(),
        format: args.format.clone(),
        model: args.model.clone(),
        conditions: args.conditions.clone(),
        initial: args.initial.clone(),
        nil_reads: args.nil_reads,
        failed_cas: args.failed_cas,
        negative_balances: args.negative_balances,
        map: args.map.clone(),
        keys: args.keys.clone(),
        tuples: args.tuples.map(|tuples| tuples == YesNo::Yes),
        timeout: args.timeout.as_ref().map_or(job::TIMEOUT, |span| span.0),
        has_timeout: args.timeout.is_some(),
        memory: args.memory.as_ref().map_or(job::MEMORY, |bytes| bytes.0),
        memory_covers_history: args.memory.is_some(),
        run_checkers: args.run_checkers,
        is_running: false,
        evidence: args.evidence || args.json || args.report.is_some(),
        report: None,
        trial: false,
        earlier: None,
    }
}
