//! `elenchus check-trace`: checks consensus traces of a trial, of etcd or of any other Raft implementation.

use super::Ended;
use super::{usage, verdict_line};
use crate::check::trace::{self, Judged};
use crate::terminal;
use clap::Args;
use elenchus_checkers::Consensus;
use elenchus_checkers::consensus::Violation;
use elenchus_core::budget::Budget;
use elenchus_core::verdict::Validity;
use serde_json::json;
use std::path::PathBuf;

/// Arguments of `check-trace`.
#[derive(Debug, Args)]
pub struct CheckTraceArgs {
    /// Trace files, a directory of them, a trial directory, or `-`
    ///
    /// Traces are JSON lines, from one or more nodes of the same cluster. `-` reads standard input.
    #[arg(required = true)]
    paths: Vec<PathBuf>,
    /// Do not report the loss of data that a node had synced
    #[arg(long)]
    forgetful_disks: bool,
    /// Print a JSON object
    #[arg(long)]
    json: bool,
}

/// Checks all files together, as the nodes of one cluster.
pub fn run(args: &CheckTraceArgs) -> Ended {
    let consensus = Consensus::new();
    let consensus = if args.forgetful_disks { consensus.with_forgetful_disks() } else { consensus };
    let judged =
        trace::files(&args.paths).and_then(|files| trace::judge(&files, consensus, &Budget::unlimited()));
    let judged = judged.map_err(usage)?;
    if args.json {
        print_json(&judged)
    } else {
        print(&judged)
    }
    Ok(judged.findings.validity().into())
}

fn print(judged: &Judged) {
    let verdict = judged.verdict();
    let word = match verdict.validity {
        Validity::Valid => "valid",
        Validity::Unknown => "unknown",
        Validity::Invalid => "INVALID",
    };
    terminal::verdict(verdict.validity, ["", word, ": "], &verdict.why);
    for Violation { class, node, term, index, sentence, .. } in &judged.findings.violations {
        let term = term.map_or(String::new(), |term| format!(", term {term}"));
        let index = index.map_or(String::new(), |index| format!(", index {index}"));
        output!("\n{class} (node {node}{term}{index}):");
        terminal::wrapped("  ", sentence);
    }
    let figures = judged.findings.examined.figures().map(|(name, figure)| format!("{name} {figure}"));
    output!();
    terminal::wrapped("checked: ", &figures.join(", "));
    if judged.torn > 0 {
        output!("incomplete lines, cut off by a crash: {}", judged.torn);
    }
    verdict_line::print_for_one(verdict.validity);
}

fn print_json(judged: &Judged) {
    let examined = serde_json::Map::from_iter(
        judged.findings.examined.figures().map(|(name, figure)| (name.to_owned(), figure.into())),
    );
    let line = json!({
        "validity": judged.findings.validity(),
        "violations": judged.findings.violations,
        "counts": judged.findings.counts,
        "examined": examined,
        "torn": judged.torn,
    });
    output!("{line}");
}
