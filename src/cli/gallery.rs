//! `elenchus gallery`: searches for each of the known bugs with the same campaign, and tests the correct
//! build with it.

use super::{StoreArgs, broken, interrupt, usage};
use crate::campaign::BugName;
use crate::campaign::quantity::Span;
use crate::cli::exit::Exit;
use crate::registry::Registry;
use crate::results::{Ending, gallery};
use crate::store;
use crate::terminal::in_line;
use crate::trials::gallery::{Event, Gallery, ending};
use clap::Args;
use elenchus_reference::protocols::{self, KnownBug, RAFT};
use serde_json::json;
use std::path::PathBuf;

/// Arguments of `gallery`.
#[derive(Debug, Args)]
pub struct GalleryArgs {
    #[command(flatten)]
    store: StoreArgs,
    /// The protocol whose bugs are searched for
    #[arg(long, value_name = "PROTOCOL", default_value = RAFT)]
    protocol: String,
    /// Only these bugs, separated by commas; by default all
    #[arg(long, value_name = "BUGS", value_delimiter = ',')]
    bugs: Vec<BugName>,
    /// The most seeds for each bug
    #[arg(long, value_name = "N", default_value_t = 1000)]
    seeds: u64,
    /// Stop searching for a bug after so many findings
    #[arg(long, value_name = "N", default_value_t = 20)]
    finds: usize,
    /// Number of seeds for the correct build; by default as many as any bug needed
    #[arg(long, value_name = "N")]
    correct: Option<u64>,
    /// How long the clients of a trial work, in simulated time
    #[arg(long, value_name = "DURATION", default_value = "60s")]
    time_limit: Span,
    /// The most time to shrink the earliest finding of each bug; 0s: do not shrink
    #[arg(long, value_name = "DURATION", default_value = "30s")]
    shrink: Span,
    /// Number of trials at once
    #[arg(long, short = 'j', value_name = "N")]
    jobs: Option<usize>,
    /// Also write the gallery's page, in Markdown
    #[arg(long, value_name = "FILE")]
    markdown: Option<PathBuf>,
    /// Print a JSON object for each trial instead of text
    #[arg(long)]
    json: bool,
}

/// Searches for the bugs, then for violations in the correct build.
pub fn run(args: &GalleryArgs, registry: &Registry) -> Exit {
    if args.seeds == 0 || args.finds == 0 || args.jobs == Some(0) {
        return usage("--seeds, --finds and --jobs: must be at least 1");
    }
    let jobs = args.jobs.unwrap_or_else(|| std::thread::available_parallelism().map_or(1, usize::from));
    let folder = args.store.store().root().join(format!("gallery-{}", std::process::id()));
    let Some(protocol) = protocols::named(&args.protocol) else {
        let known: Vec<&str> = protocols::all().map(|protocol| protocol.name).collect();
        return usage(&format!(
            "--protocol: there is no `{}`; there are {}",
            args.protocol,
            known.join(", ")
        ));
    };
    let runner = Gallery {
        registry,
        protocol,
        folder: &folder,
        seeds: args.seeds,
        finds: args.finds,
        time_limit: args.time_limit,
        shrink: args.shrink.0,
        jobs,
        on_event: if args.json { &print_json } else { &print },
    };
    let mut bugs: Vec<&KnownBug> = protocol.bugs.iter().collect();
    if !args.bugs.is_empty() {
        bugs.clear();
        for BugName(name) in &args.bugs {
            match protocol.bug(name) {
                Some(bug) => bugs.push(bug),
                None => return usage(&format!("--bugs: `{name}` is no bug of `{}`", protocol.name)),
            }
        }
    }
    if let Err(why) = runner.validate() {
        return usage(&why);
    }
    interrupt::exit_with(
        "interrupted: there is no table; the findings so far are listed above".into(),
        Some(folder.clone()),
    );
    let builds = runner.run(&bugs, args.correct);
    if !args.json {
        output!("\n{}\n{}", gallery::table(&builds), gallery::summary(&builds, args.seeds));
    }
    if let Some(path) = &args.markdown
        && let Err(e) = store::write_whole(path, runner.page(&builds).as_bytes())
    {
        return broken(&format!("cannot write {}: {e}", path.display()));
    }
    ending(&builds, !args.bugs.is_empty()).into()
}

fn print(event: Event<'_>) {
    match event {
        Event::Trial { bug: None, row } if row.end == Ending::Invalid => {
            output!("the correct build, seed {}: {}\n  {}", row.seed, in_line(&row.why), row.again);
        }
        Event::Searched(build) => {
            let again = build.violations().next().map_or("", |row| &row.again);
            match build.first() {
                Some(first) => output!(
                    "{}: seed {first}, {} of {}{}  {again}",
                    build.name(),
                    build.violations().count(),
                    build.rows.len(),
                    build.shrunk.map_or_else(String::new, |size| format!(", shrunk to {size}"))
                ),
                None => output!("{}: not in {} seeds", build.name(), build.rows.len()),
            }
        }
        Event::Trial { .. } | Event::Shrunk { .. } => {}
    }
}

fn print_json(event: Event<'_>) {
    match event {
        Event::Trial { bug, row } => output!("{}", json!({ "bug": bug.map(|bug| bug.name), "row": row })),
        Event::Shrunk { bug, seed, size } => {
            output!("{}", json!({ "bug": bug.name, "seed": seed, "shrunk": size }))
        }
        Event::Searched(_) => {}
    }
}
