//! `elenchus merge`: combines the results of a campaign's shards.

use super::Ended;
use super::ci::CiArgs;
use super::{summary, sweep, usage, verdict_line};
use crate::cli::exit::Exit;
use crate::files::output::Output;
use crate::store::results::index::{self, INDEX};
use crate::store::results::junit::TestCase;
use crate::store::results::{self, Ending, Merged, ResultsError, Shard, results_in};
use clap::Args;
use std::path::PathBuf;

/// Arguments of `merge`.
#[derive(Debug, Args)]
pub struct MergeArgs {
    /// Shard directories, their results.jsonl files, or stores that contain only this campaign
    #[arg(required = true)]
    shards: Vec<PathBuf>,
    /// Where to write the HTML index
    ///
    /// [default: merged/index.html in the first shard's directory]
    #[arg(long, value_name = "FILE", value_parser = Output::INDEX.parser())]
    index: Option<PathBuf>,
    /// Print one JSON object per trial instead of a table
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    ci: CiArgs,
}

/// Combines the results. The result is `unknown` if trials are missing.
pub fn run(args: &MergeArgs) -> Ended {
    let Merged { head, mut rows, warnings } = match results::merge(&args.shards) {
        Ok(merged) => merged,
        Err(e @ ResultsError::Other { .. }) => {
            return Err(usage(format!("{e}; give only the directories of one campaign's shards")));
        }
        Err(e) => return Err(usage(e)),
    };
    warnings.iter().for_each(|warning| message!("warning: {warning}"));
    let progress_note = results::settle_progress(&mut rows);
    let files = args.shards.iter().flat_map(|path| results_in(path));
    let shards: Vec<PathBuf> = files.map(|file| index::parent(&file).to_owned()).collect();
    if args.json {
        for row in rows.values() {
            output!("{}", serde_json::to_string(row).expect("a row is plain data"));
        }
    } else if head.budget.is_some() {
        summary::print_hunt(&rows, &shards);
    } else {
        output!("{}: {} of {} trials\n", head.name, rows.len(), head.trials);
        summary::print(&rows, |_| false);
    }
    let page = match &args.index {
        Some(path) if path.is_dir() => path.join(INDEX),
        Some(path) => path.clone(),
        // Beside the shards, it would match the pattern that names them in the next merge.
        None => shards[0].join("merged").join(INDEX),
    };
    match index::write_merged(&page, &head, &rows, &shards) {
        Ok(()) if args.json => {}
        Ok(()) => output!("index: {}", page.display()),
        Err(e) => {
            message!("elenchus: cannot write {}: {e}; choose another place with --index", page.display())
        }
    }
    args.ci.write_summary(|| index::merged(&head, &rows, &shards));
    let mut cases: Vec<TestCase> = rows.values().map(|row| TestCase::of(&head.name, row)).collect();
    progress_note.iter().for_each(|note| message!("{note}"));
    let gap = sweep::gap(&head.name, &rows, Shard::WHOLE, None);
    let least = gap.as_ref().map_or(Ending::Valid, |gap| gap.end);
    cases.extend(gap);
    let mut worst = Exit::from(results::worst(rows.values()).max(least));
    let mut exit = args.ci.exit_of_series(worst, &rows);
    if rows.len() < head.trials {
        let why = match (head.budget, head.trials - rows.len()) {
            (Some(_), missing) => format!("{missing} of the hunt's shards are missing or unfinished"),
            (None, missing) => format!("{missing} trials are missing from these shards"),
        };
        message!("elenchus: {why}");
        cases.push(TestCase::unfinished(&head.name, rows.values().next().map_or(0, |row| row.seed), &why));
        // Like an interrupted campaign, a lost shard fails the job whatever --fail-on says.
        exit = exit.max(Exit::Unknown);
        worst = worst.max(Exit::Unknown);
    }
    args.ci.write_junit(&cases);
    if !args.json {
        verdict_line::print_for_trials(worst, rows.values().filter(|row| !row.is_void()).map(|row| row.end));
    }
    Ok(exit)
}
