//! `elenchus gallery`: searches for each of the known bugs with the same campaign, and tests the correct
//! build with it.

use super::Ended;
use super::{StoreArgs, broken, interrupt, usage};
use crate::campaigns::gallery::{Event, Gallery, ending, machine, results};
use crate::files::output::Output;
use crate::registry::Registry;
use crate::settings::BugName;
use crate::settings::quantity::Span;
use crate::store::results::Ending;
use crate::terminal::in_line;
use clap::Args;
use elenchus_reference::protocols::{KnownBug, Protocol, RAFT};
use serde_json::json;
use std::fs;
use std::path::PathBuf;
use tempfile::TempDir;

/// Arguments of `gallery`.
#[derive(Debug, Args)]
pub struct GalleryArgs {
    #[command(flatten)]
    store: StoreArgs,
    /// Protocol to search, or `all`
    #[arg(long, value_name = "PROTOCOL", default_value = RAFT)]
    protocol: String,
    /// Only these bugs, comma-separated
    #[arg(long, value_name = "BUGS", value_delimiter = ',')]
    bugs: Vec<BugName>,
    /// First seed
    #[arg(long, value_name = "N", default_value_t = 1)]
    seed: u64,
    /// Maximum seeds per bug
    #[arg(long, value_name = "N", default_value_t = 1000)]
    seeds: u64,
    /// Stop after N findings per bug
    #[arg(long, value_name = "N", default_value_t = 20)]
    finds: usize,
    /// Seeds for the correct build [default: as many as any bug needed]
    #[arg(long, value_name = "N")]
    correct: Option<u64>,
    /// Length of the longest trials, in virtual time
    #[arg(long, value_name = "DURATION", default_value = "60s")]
    time_limit: Span,
    /// Time limit for shrinking each bug's earliest finding; 0s skips it
    #[arg(long, value_name = "DURATION", default_value = "30s")]
    shrink: Span,
    /// Parallel trials [default: all cores]
    #[arg(long, short = 'j', value_name = "N")]
    jobs: Option<usize>,
    /// Also write the gallery's page, in Markdown
    #[arg(long, value_name = "FILE", value_parser = Output::GALLERY.parser())]
    markdown: Option<PathBuf>,
    /// Print a JSON object for each trial instead of text
    #[arg(long)]
    json: bool,
}

/// Searches for the bugs, then for violations in the correct build.
pub fn run(args: &GalleryArgs, registry: &Registry) -> Ended {
    if args.seeds == 0 || args.finds == 0 || args.jobs == Some(0) {
        return Err(usage("--seeds, --finds and --jobs: must be at least 1"));
    }
    let jobs = args.jobs.unwrap_or_else(|| std::thread::available_parallelism().map_or(1, usize::from));
    let selected = selected(args, registry).map_err(usage)?;
    let root = &args.store.store;
    elenchus_host::signals::defer();
    let scratch = match fs::create_dir_all(root).and_then(|()| TempDir::with_prefix_in("gallery-", root)) {
        Ok(scratch) => scratch,
        Err(e) => {
            return Err(usage(format!("cannot write to {}: {e}; choose another --store", root.display())));
        }
    };
    let runner = |protocol| Gallery {
        registry,
        protocol,
        folder: scratch.path(),
        first_seed: args.seed,
        seeds: args.seeds,
        finds: args.finds,
        time_limit: args.time_limit,
        shrink: args.shrink.0,
        jobs,
        on_event: if args.json { &print_json } else { &print },
    };
    selected.iter().try_for_each(|(protocol, _)| runner(protocol).validate()).map_err(usage)?;
    interrupt::exit_with(
        "interrupted: there is no table; the findings so far are listed above".into(),
        Some(scratch.path().into()),
    );
    let mut results = Vec::new();
    for (protocol, bugs) in &selected {
        if selected.len() > 1 && !args.json {
            output!("{}{}:", if results.is_empty() { "" } else { "\n" }, protocol.name);
        }
        let builds = runner(protocol).run(bugs, args.correct).map_err(broken)?;
        if !args.json {
            output!("\n{}\n{}", results::table(&builds), results::summary(&builds, args.seeds));
        }
        results.push((*protocol, builds));
    }
    if let Some(path) = &args.markdown {
        let page = results::markdown(&results, &command(args, registry), &machine());
        Output::GALLERY
            .write(path, &page)
            .map_err(|e| broken(format!("cannot write {}: {e}", path.display())))?;
    }
    let builds: Vec<_> = results.into_iter().flat_map(|(_, builds)| builds).collect();
    Ok(ending(&builds).into())
}

/// The protocols to run, each with the bugs to search for.
fn selected(
    args: &GalleryArgs,
    registry: &Registry,
) -> Result<Vec<(&'static Protocol, Vec<&'static KnownBug>)>, String> {
    let is_selected = |protocol: &&Protocol| args.protocol == "all" || protocol.name == args.protocol;
    let protocols: Vec<&Protocol> = registry.protocols().filter(is_selected).collect();
    if protocols.is_empty() {
        let known: Vec<&str> = registry.protocols().map(|protocol| protocol.name).collect();
        return Err(format!(
            "--protocol: unknown protocol `{}`; use `all` or one of {}",
            args.protocol,
            known.join(", ")
        ));
    }
    let is_unknown = |BugName(name): &&BugName| protocols.iter().all(|protocol| protocol.bug(name).is_none());
    if let Some(BugName(name)) = args.bugs.iter().find(is_unknown) {
        return Err(format!("--bugs: `{name}` is not a bug of `{}`; add `--protocol all`", args.protocol));
    }
    let with_bugs = |protocol: &'static Protocol| {
        if args.bugs.is_empty() {
            return Some((protocol, protocol.bugs.iter().collect()));
        }
        let named: Vec<_> = args.bugs.iter().filter_map(|BugName(name)| protocol.bug(name)).collect();
        (!named.is_empty()).then_some((protocol, named))
    };
    Ok(protocols.into_iter().filter_map(with_bugs).collect())
}

/// The command line that repeats the measurement.
fn command(args: &GalleryArgs, registry: &Registry) -> String {
    let GalleryArgs { protocol, seeds, finds, time_limit, shrink, .. } = args;
    let mut command =
        format!("{} gallery --protocol {protocol} --seeds {seeds} --finds {finds}", registry.program_name());
    command.extend((args.seed != 1).then(|| format!(" --seed {}", args.seed)));
    command.extend(args.correct.map(|correct| format!(" --correct {correct}")));
    command.extend(args.bugs.iter().map(|BugName(name)| format!(" --bugs {name}")));
    command + &format!(" \\\n    --time-limit {time_limit} --shrink {shrink}")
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
