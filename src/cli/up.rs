//! `elenchus up`: starts a cluster, and keeps it until Ctrl-C or the end of a command.

use super::application::ApplicationArgs;
use super::exit::Exit;
use super::{Ended, PlanArgs, StoreArgs, broken, fault, fresh_seed, test, usage};
use crate::campaigns::examine::Trial;
use crate::files::lock::Running;
use crate::files::programs::locate;
use crate::files::{self, file, utc};
use crate::plan::{SETTINGS, TrialSpec};
use crate::preflight::setup::Reach;
use crate::registry::Registry;
use crate::run::application::protocol::{self, Environment, Request, Status};
use crate::run::launch::{self, carry_out};
use crate::store::remove::{Part, remove};
use crate::terminal;
use clap::{Arg, Args};
use elenchus_host::shell::quoted;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime};

const POLL: Duration = Duration::from_millis(10);

/// Arguments of `up`.
#[derive(Debug, Args)]
#[command(mut_args(with_stored_trial))]
pub struct UpArgs {
    #[command(flatten)]
    plan: PlanArgs,
    #[command(flatten)]
    store: StoreArgs,
    #[command(flatten)]
    application: ApplicationArgs,
}

/// Unlike `mut_arg`, this keeps the file before the command.
fn with_stored_trial(arg: Arg) -> Arg {
    if arg.get_id() == "file" {
        arg.help("Campaign file (TOML), or the directory of a stored trial")
    } else {
        arg
    }
}

pub fn run(args: UpArgs, registry: &Registry) -> Ended {
    let UpArgs { mut plan, store, application: ApplicationArgs { setup, worker, command } } = args;
    plan.selection.is_up = true;
    plan.selection.setup = setup;
    plan.selection.workers = worker;
    plan.file = plan.file.map(campaign_file).transpose().map_err(usage)?;
    if let Some(program) = command.first().filter(|program| locate(program, Path::new(".")).is_none()) {
        return Err(usage(format!("`{program}` is not an executable file, or is not in PATH")));
    }
    let setup = plan.setup(registry, Reach::Hosts).map_err(usage)?;
    let campaign = setup.runnable_plan(fresh_seed()).map_err(usage)?;
    let trial = &campaign.trials[0];
    let time = utc::basic(SystemTime::now());
    let mut stored =
        Trial::in_store(&store.store(), (&campaign, setup.source.text()), trial, &time).map_err(usage)?;
    stored.prepare().map_err(usage)?;
    let folder = stored.directory;
    let running = Running::hold(&folder);

    let has_ended = AtomicBool::new(false);
    let (carried_out, code) = std::thread::scope(|scope| {
        let attended = scope.spawn(|| attend(trial, &folder, &command, &has_ended));
        let carried_out = carry_out(registry, trial, &folder);
        has_ended.store(true, Ordering::Relaxed);
        (carried_out, attended.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
    });
    drop(running);
    carried_out.map_err(broken)?;
    // Failing to remove it is harmless.
    let _ = remove(&folder, Part::Data);
    match code.map_err(broken)? {
        0 => Ok(Exit::Valid),
        code => std::process::exit(code),
    }
}

/// The file itself, or the merged settings of a stored trial.
fn campaign_file(path: PathBuf) -> Result<PathBuf, String> {
    if !files::is_trial(&path) {
        return Ok(path);
    }
    let stored =
        [SETTINGS, file::CAMPAIGN].map(|name| path.join(name)).into_iter().find(|file| file.is_file());
    stored.ok_or_else(|| {
        format!("{} has no {SETTINGS}; give the trial's campaign or --system instead", path.display())
    })
}

/// Waits until the cluster is ready, and then shows it or runs the command. Returns the exit code.
fn attend(
    trial: &TrialSpec,
    folder: &Path,
    command: &[String],
    has_ended: &AtomicBool,
) -> Result<i32, String> {
    /// That of a shell's command after Ctrl-C.
    const INTERRUPTED: i32 = 130;
    while !protocol::is_listening(folder) {
        if has_ended.load(Ordering::Relaxed) {
            return Ok(if command.is_empty() { 0 } else { INTERRUPTED });
        }
        std::thread::sleep(POLL);
    }
    let environment: Environment = protocol::ask(folder, &Request::Environment)?;
    if command.is_empty() {
        return describe(trial, folder, &environment).map(|()| 0);
    }
    message!(
        "the cluster is up until the command ends; its logs are in {}",
        folder.join(file::LOGS).display()
    );
    let code = start(command, &environment).and_then(|keeper| wait(keeper, has_ended));
    // It may have ended already.
    let _ = protocol::ask::<()>(folder, &Request::Stop);
    code.map_err(|error| format!("cannot run the command: {error}"))
}

fn describe(trial: &TrialSpec, folder: &Path, environment: &Environment) -> Result<(), String> {
    let status: Status = protocol::ask(folder, &Request::Status)?;
    test::print_server(trial);
    output!();
    fault::print_nodes(&status);
    output!();
    let general = environment.general.iter().filter(|(name, _)| name.starts_with("ELENCHUS_"));
    for (name, value) in environment.declared.iter().chain(general) {
        output!("{}", export(folder, name, value));
    }
    output!("\nlogs:");
    for process in trial.instances_and_workers() {
        output!("  {}", folder.join(file::LOGS).join(process.as_str()).join("output.log").display());
    }
    output!("\nThe cluster is up. Inject faults with `elenchus fault`, and press Ctrl-C to stop it.");
    Ok(())
}

/// A line for a shell. The terminal must not show a secret, so such a line asks the trial for the value.
fn export(folder: &Path, name: &str, value: &str) -> String {
    let plain = format!("export {name}={}", quoted(value));
    if terminal::shown(&plain) == plain {
        return plain;
    }
    let program = std::env::current_exe().unwrap_or_else(|_| "elenchus".into());
    let [program, folder] = [&*program, folder].map(Path::to_string_lossy);
    format!("export {name}=\"$({} variable {} {})\"", quoted(&program), quoted(&folder), quoted(name))
}

/// Arguments of the hidden command `variable`.
#[derive(Debug, Args)]
pub struct VariableArgs {
    /// Directory of a running trial
    folder: PathBuf,
    /// Name of the variable
    name: String,
}

/// Prints the value for an [`export`]. Only the trial's own user gets an answer.
pub fn print_variable(args: &VariableArgs) -> Ended {
    let environment: Environment = protocol::ask(&args.folder, &Request::Environment).map_err(usage)?;
    let value = environment.declared.get(&args.name).or(environment.general.get(&args.name));
    terminal::secret(value.ok_or_else(|| usage(format!("the trial has no variable {}", args.name)))?);
    Ok(Exit::Valid)
}

/// Starts the command below a keeper, which ends its processes even if this one is killed.
fn start(command: &[String], environment: &Environment) -> std::io::Result<Child> {
    let mut keeper = Command::new(launch::program()?);
    keeper.args(["agent", "keep", "--parent", &std::process::id().to_string()]);
    keeper.arg("--redirects").arg(serde_json::to_string(&environment.redirects)?).arg("--").args(command);
    for name in &environment.unset {
        keeper.env_remove(name);
    }
    keeper.envs(environment.variables()).spawn()
}

/// Waits for the command, and ends it if the cluster stops first.
fn wait(mut keeper: Child, has_ended: &AtomicBool) -> std::io::Result<i32> {
    while keeper.try_wait()?.is_none() {
        if has_ended.load(Ordering::Relaxed) {
            kill(Pid::from_raw(keeper.id() as i32), Signal::SIGTERM)?;
            break;
        }
        std::thread::sleep(POLL);
    }
    Ok(keeper.wait()?.code().unwrap_or(Exit::Broken.code().into()))
}
