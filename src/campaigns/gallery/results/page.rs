//! The gallery as a Markdown page: a summary, the method, and the results of each protocol.

use super::{BuildResult, COLUMN_NAMES};
use crate::reproduce::shrink::Size;
use crate::store::results::Ending;
use elenchus_reference::protocols::Protocol;
use textwrap::{Options, WordSplitter};

const INTRODUCTION: &str = "\
The bundled protocols contain bugs that `--bug NAME` enables. Some reproduce a mistake that a real system made, others \
break a rule from the protocol's paper. The gallery measures how well Elenchus finds \
them: one campaign searches for every bug, and is not tuned to any of them. The same campaign then runs on the \
correct build, where any violation would be a false alarm or a bug in the bundled protocol.";

/// How the trials are drawn; see `Gallery::plan`.
const CAMPAIGN: &str = "\
Each trial is `elenchus test --sim --vary --swarm --nemesis all,scenarios --require-progress`, with consecutive \
seeds; protocols other than Raft add `--require-recovery`. Trials rotate through the `register`, `set`, `bank` and \
`append` workloads; a protocol without transactions uses its default workload. `--vary` draws the \
[simulation settings](simulator.md#varying-the-settings) from the seed, and \
[`--swarm`](search.md#swarm-testing) a subset of the faults. Cluster size, length and rate follow the sequence of a \
swarm campaign. `--require-progress` makes a [stalled quorum](progress.md) a violation.";

const LEGEND: &str = "\
| column | meaning |
|---|---|
| first seed | seeds tried until the first violation |
| found in | seeds that showed a violation; the search stops after `--finds` of them |
| shrunk to | faults / operations / nodes left by `elenchus shrink`, for the earliest violation |
| reported as | the most frequent anomaly classes, with their counts |";

/// The page. `command` repeats the measurement, and `machine` says where it ran.
pub fn markdown(results: &[(&Protocol, Vec<BuildResult>)], command: &str, machine: &str) -> String {
    let mut blocks = vec![
        "# Bug gallery".to_owned(),
        "```sh\nelenchus test --sim --bug follower-read    # one trial with a bug enabled\n\
         elenchus list follower-read                # what it breaks, its trigger and its source\n\
         elenchus gallery --protocol zab            # search for every bug of one protocol\n```"
            .to_owned(),
        wrapped(INTRODUCTION),
        table(
            &["protocol", "bugs found", "within 100 seeds", "correct trials", "invalid", "unknown", "broken"],
            results.iter().map(|(protocol, builds)| totals(protocol, builds)),
        ),
        "## Method".to_owned(),
        wrapped(&format!("This page is generated. It was measured on {machine} with:")),
        format!("```sh\n{command} --markdown docs/reference/gallery.md\n```"),
        wrapped(CAMPAIGN),
        LEGEND.to_owned(),
    ];
    for (protocol, builds) in results {
        let bugs = || builds.iter().filter(|build| build.bug.is_some());
        let columns = [&COLUMN_NAMES[..3], &["shrunk to", "reported as"]].concat();
        blocks.extend([format!("## {}", protocol.name), table(&columns, bugs().map(row))]);
    }
    blocks.join("\n\n") + "\n"
}

fn totals(protocol: &Protocol, builds: &[BuildResult]) -> Vec<String> {
    let (bugs, correct): (Vec<_>, Vec<_>) = builds.iter().partition(|build| build.bug.is_some());
    let found = || bugs.iter().filter_map(|build| build.first());
    let ended = |end| correct.iter().map(|build| build.count(end)).sum::<usize>().to_string();
    vec![
        format!("[{0}](#{0})", protocol.name),
        format!("{} of {}", found().count(), bugs.len()),
        found().filter(|first| *first <= 100).count().to_string(),
        correct.iter().map(|build| build.rows.len()).sum::<usize>().to_string(),
        ended(Ending::Invalid),
        ended(Ending::Unknown),
        ended(Ending::Broken),
    ]
}

fn row(build: &BuildResult) -> Vec<String> {
    let [name, first, found, ..] = build.cells();
    let size = |Size { faults, operations, nodes }| format!("{faults} / {operations} / {nodes}");
    let shrunk = build.shrunk.map_or_else(|| "-".into(), size);
    let classes = build.classes().into_iter().take(3).map(|(class, count)| format!("`{class}` ({count})"));
    let classes = classes.collect::<Vec<_>>().join(", ");
    vec![name, first, found, shrunk, classes]
}

fn table(columns: &[&str], rows: impl Iterator<Item = Vec<String>>) -> String {
    let head = format!("| {} |\n|{}", columns.join(" | "), "---|".repeat(columns.len()));
    rows.fold(head, |table, cells| format!("{table}\n| {} |", cells.join(" | ")))
}

fn wrapped(text: &str) -> String {
    let options = Options::new(100).break_words(false).word_splitter(WordSplitter::NoHyphenation);
    textwrap::fill(text, options)
}
