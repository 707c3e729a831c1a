//! `elenchus maelstrom`: Maelstrom's command line, output and exit codes.
//!
//! | module | what it does |
//! |---|---|
//! | `args` | turns the flags of `test` into a plan |
//! | `results` | writes the files that Maelstrom writes |

mod args;
mod results;

use super::Ended;
use super::exit::Exit;
use super::test::{self, Style};
use super::{StoreArgs, broken, check, fresh_seed, serve, usage};
use crate::campaigns::examine::{Examined, Trial};
use crate::campaigns::sequence;
use crate::check::checks::maelstrom::{PROTOCOL, STRICT, remarks};
use crate::check::judge::Judge;
use crate::check::verdicts::{self, Verdicts};
use crate::files::{file, link_latest, utc};
use crate::plan::TrialSpec;
use crate::registry::Registry;
use crate::settings::maelstrom::SYSTEM;
use crate::terminal;
use args::TestArgs;
use clap::{Args, Subcommand};
use elenchus_core::verdict::{Validity, Verdict};
use elenchus_workloads::maelstrom::{Challenge, REPLIES};
use std::ffi::OsString;
use std::net::{IpAddr, SocketAddr};
use std::ops::ControlFlow;
use std::path::Path;
use std::time::SystemTime;

#[derive(Debug, Subcommand)]
pub enum MaelstromCommand {
    /// Run a workload against your nodes, and check the history
    ///
    /// Takes the flags of `maelstrom test`. The exit code follows Maelstrom's rules: 0 valid, 1 invalid, 2 unknown,
    /// 254 bad arguments, 255 a node crashed. What only the stricter checks of Elenchus find is a note, unless
    /// --strict is given.
    Test(Box<TestArgs>),
    /// Browse the results in a web browser
    Serve(ServeArgs),
    /// Check the latest test again
    Analyze(StoreArgs),
}

#[derive(Debug, Args)]
pub struct ServeArgs {
    /// IP address to listen on
    #[arg(long, short = 'b', value_name = "IP", default_value = "127.0.0.1")]
    host: IpAddr,
    /// Port to listen on
    #[arg(long, short = 'p', default_value_t = 8080)]
    port: u16,
    #[command(flatten)]
    store: StoreArgs,
}

/// The arguments with the command `maelstrom` inserted, if the program was started under that name.
pub(super) fn through_link(registry: &Registry, mut arguments: Vec<OsString>) -> Vec<OsString> {
    let is_link = arguments
        .first()
        .and_then(|program| Path::new(program).file_name())
        .is_some_and(|name| name == SYSTEM);
    // A copy of the program under that name starts its own child processes so too.
    let is_internal = arguments.get(1).is_some_and(|word| word == "trial" || word == "judge");
    if is_link && !is_internal && registry.program_name() != SYSTEM {
        arguments.insert(1, SYSTEM.into());
    }
    arguments
}

/// `words` is the command line after `maelstrom`.
pub fn run(command: MaelstromCommand, words: &[OsString], registry: &Registry) -> Ended {
    match command {
        MaelstromCommand::Test(args) => run_tests(&args, words, registry),
        MaelstromCommand::Serve(ServeArgs { host, port, store }) => {
            // Maelstrom also serves before the first test. An error is reported when the store is opened.
            let _ = std::fs::create_dir_all(&store.store);
            serve::run(&serve::ServeArgs {
                store,
                listen: SocketAddr::new(host, port),
                allow_host: Vec::new(),
            })
        }
        MaelstromCommand::Analyze(store) => analyze(&store),
    }
}

fn run_tests(args: &TestArgs, words: &[OsString], registry: &Registry) -> Ended {
    let plan = args.plan(registry, words, fresh_seed()).map_err(usage)?;
    args.remarks(registry, &plan.trials[0]).iter().for_each(|remark| message!("note: {remark}"));
    let time = utc::basic(SystemTime::now());
    let store = args.store.store();
    let trial = |spec: &TrialSpec| {
        let trial = Trial::in_store(&store, (&plan, None), spec, &time)?;
        // Scripts also read `store/WORKLOAD/latest`.
        if let Err(error) = link_latest(&store.campaign_directory(&spec.name), &trial.directory) {
            message!("elenchus: cannot link to {}: {error}", trial.directory.display());
        }
        test::print_plan(spec, &trial.directory);
        Ok((trial, Style::Quiet))
    };
    let mut exit = Exit::Valid;
    let ran = sequence::run(registry, plan.trials.iter().map(trial), |_, examined| {
        exit = match examined {
            Examined { trial, verdicts: Ok(verdicts), failure: None, .. } => {
                conclude(&trial.plan, &trial.directory, &verdicts)
            }
            // As in Maelstrom, a trial with a crash has no verdict.
            _ => Exit::Broken,
        };
        if exit == Exit::Valid { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    });
    ran.map(|()| exit).map_err(usage)
}

fn analyze(store: &StoreArgs) -> Ended {
    let folder = store.store.join("latest");
    let Some(trial) = verdicts::plan(&folder).ok().filter(|plan| plan.node_program.is_some()) else {
        let folder = folder.display();
        return Err(usage(format!(
            "{folder} is not a test of `elenchus maelstrom`; try `elenchus check {folder}`"
        )));
    };
    let verdicts = Judge::default().trial(&folder, false).map_err(broken)?;
    Ok(conclude(&trial, &folder, &verdicts))
}

/// Writes Maelstrom's files, and prints its map of results, the verdicts, and its last line.
fn conclude(trial: &TrialSpec, folder: &Path, verdicts: &Verdicts) -> Exit {
    let last_line = match verdicts.validity {
        Validity::Valid => "Everything looks good! ヽ(‘ー`)ノ",
        Validity::Invalid => "Analysis invalid! (ﾉಥ益ಥ）ﾉ ┻━┻",
        Validity::Unknown => "Errors occurred during analysis, but no anomalies found. ಠ~ಠ",
    };
    let map = results::render(verdicts);
    if let Err(error) = results::write(trial, folder, &map, last_line) {
        message!(
            "elenchus: cannot write Maelstrom's files in {}: {error}; the verdict is not affected",
            folder.display()
        );
    }
    output!();
    map.lines().for_each(|line| output!("{}", terminal::shortened(line)));
    let (mut notes, others): (Vec<&Verdict>, Vec<_>) =
        verdicts.verdicts.iter().partition(|verdict| STRICT.of(verdict).is_some());
    // Beside a failure, most notes only repeat it. These two can explain it.
    let explains = |note: &Verdict| {
        note.checker == PROTOCOL
            || note.checker == REPLIES && Challenge::named(&trial.workload) != Some(Challenge::Echo)
    };
    notes.retain(|note| verdicts.validity == Validity::Valid || explains(note));
    let shown = others.into_iter().filter(|verdict| !test::is_routine(verdict));
    test::print_verdicts(&shown.cloned().collect::<Vec<_>>(), false);
    for note in notes.iter().flat_map(|verdict| check::warnings(verdict)) {
        output!();
        terminal::wrapped("note: ", note);
    }
    if !notes.is_empty() {
        output!("\nNotes do not change the exit code, unless --strict is given.");
    }
    for remark in verdicts.verdicts.iter().flat_map(remarks) {
        output!();
        terminal::wrapped("note: ", remark);
    }
    output!("\n{}", folder.join(file::REPORT).join("index.html").display());
    if verdicts.validity != Validity::Valid {
        terminal::command("run it again:", &trial.again);
    }
    output!("\n{last_line}");
    verdicts.validity.into()
}
