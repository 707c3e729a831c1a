//! `elenchus replay` for a SQL script, or for the trial that has one.

use super::ReplayArgs;
use crate::check::{report, verdicts};
use crate::cli::Ended;
use crate::cli::exit::Exit;
use crate::cli::{broken, fresh_seed, usage};
use crate::files::{file, text_file};
use crate::plan::TrialSpec;
use crate::preflight::setup::{Reach, Setup};
use crate::registry::Registry;
use crate::reproduce::sql::runner::{Runner, Sent, Status};
use crate::reproduce::sql::script::{self, Script, client_name, shown};
use crate::reproduce::sql::{self, Draft, REPRO, Repro, database, hermitage};
use crate::settings::Campaign;
use crate::terminal;
use elenchus_core::verdict::Validity;
use elenchus_report::sql::header_field;
use elenchus_systems::sql::description::Protocol;
use std::path::Path;

/// Whether the path is a SQL script, or the directory of a trial that can have one.
pub(super) fn applies(path: &Path) -> bool {
    match path.is_dir() {
        true => path.join(REPRO).is_file() || verdicts::plan(path).is_ok_and(|plan| sql::applies(&plan)),
        false => {
            path.extension().is_some_and(|extension| extension.eq_ignore_ascii_case("sql")) || is_page(path)
        }
    }
}

/// Whether the path is a page of Hermitage.
fn is_page(path: &Path) -> bool {
    !path.is_dir() && path.extension().is_some_and(|extension| extension.eq_ignore_ascii_case("md"))
}

/// Runs the script.
pub(super) fn run(args: &ReplayArgs, path: &Path, registry: &Registry) -> Ended {
    let is_elsewhere = is_elsewhere(args).map_err(usage)?;
    if path.is_dir() {
        derive(registry, path, is_elsewhere)?;
    }
    let file = if path.is_dir() { path.join(REPRO) } else { path.to_owned() };
    let (text, plan, protocol) = prepare(args, &file, is_elsewhere, registry).map_err(usage)?;
    let refuse = |why: &str| usage(format!("{}: {why}", file.display()));
    if is_page(path) {
        return match hermitage::cases(&text, protocol) {
            cases if cases.is_empty() => {
                Err(refuse("no code block has a statement with a session, such as `-- T1`"))
            }
            _ if args.plan.campaign.session_isolation.is_some() => {
                Err(refuse("--session-isolation: a page sets its own levels"))
            }
            cases => super::page::run(registry, &plan, &cases),
        };
    }
    let script = script(args, &text, &plan, protocol).map_err(|why| refuse(&why))?;
    if plan.testbed().can().starts_nodes {
        message!("starting {} × {}", plan.nodes.len(), plan.system_name());
    }
    let ran = database::with(registry, &plan, async |sql, stop| {
        Runner::with(sql, stop, async |runner| (runner.version.clone(), runner.check(&script).await)).await
    });
    let (version, checked) = ran.and_then(|ran| ran).map_err(|why| broken(format!("not checked: {why}")))?;
    output!("server: {}\n", terminal::in_line(&version));
    let (run, status) = checked.unwrap_or_else(|why| (Vec::new(), Status::NotChecked(why)));
    print_run(&script, &run);
    let validity = match status {
        Status::Confirmed | Status::ConfirmedBy(_) => Validity::Invalid,
        Status::NotReproduced(_) => Validity::Valid,
        Status::OtherResults(_) | Status::NotChecked(_) => Validity::Unknown,
    };
    // The name is only a comment, which an edit may have outdated.
    let name = header_field(&text, "Anomaly").map(|name| format!("; the script calls this {name}"));
    let confirmed =
        format!("the results are the script's, and no serial order gives them{}", name.unwrap_or_default());
    let (word, why) = status.parts();
    terminal::verdict(validity, ["", word, ": "], why.unwrap_or(&confirmed));
    let mut queries = script.steps.iter().filter(|step| step.is("SELECT") && validity == Validity::Valid);
    if let Some(query) = queries.find(|step| step.shows.is_none() && !step.is_always_compared) {
        message!(
            "note: the rows of line {} were not compared; list them, as in `-- T1. Shows '0'`",
            query.line
        );
    }
    Ok(validity.into())
}

/// The text of the script, the plan of its database, and its protocol.
fn prepare(
    args: &ReplayArgs,
    file: &Path,
    is_elsewhere: bool,
    registry: &Registry,
) -> Result<(String, TrialSpec, Protocol), String> {
    let folder = file.parent().unwrap_or(Path::new(""));
    let at = |why: &dyn std::fmt::Display| format!("{}: {why}", file.display());
    let metadata = std::fs::metadata(file).map_err(|error| at(&error))?;
    if !metadata.is_file() || metadata.len() > script::BYTES_MAX {
        return Err(at(&"expected a file of at most 1 MiB"));
    }
    let text = text_file::read(file).map_err(|error| at(&error))?;
    let client = header_field(&text, "Client")
        .or(file.file_stem().and_then(|stem| stem.to_str()).filter(|_| is_page(file)));
    let named =
        [Protocol::Postgres, Protocol::Mysql].into_iter().map(client_name).find(|name| client == Some(name));
    let plan = match !is_elsewhere && folder.join(file::PLAN).is_file() {
        true => verdicts::plan(folder).map_err(|error| error.to_string())?,
        false => {
            let unnamed = || {
                at(&"no line `-- Client: postgres` or `-- Client: mysql`; name the database with --system")
            };
            known_system(args, args.plan.campaign.system.as_deref().or(named).ok_or_else(unnamed)?, registry)?
        }
    };
    let database = plan.cluster.as_ref().and_then(|cluster| cluster.client.database());
    let (protocol, _) = database.ok_or_else(|| format!("{} is not a SQL database", plan.system_name()))?;
    if let Some(named) = named.filter(|named| *named != client_name(protocol)) {
        return Err(at(&format!(
            "the script is for the client `{named}`, but {} uses `{}`",
            plan.system_name(),
            client_name(protocol)
        )));
    }
    Ok((text, plan, protocol))
}

/// The statements of a script, at the level that the flags ask for.
fn script(args: &ReplayArgs, text: &str, plan: &TrialSpec, protocol: Protocol) -> Result<Script, String> {
    let mut script = Script::parse(text, protocol)?;
    if let Some(isolation) = args.plan.campaign.session_isolation {
        let level =
            isolation.sql().ok_or("--session-isolation: name a level, or remove it from the script")?;
        if !script.set_isolation(level) {
            return Err(
                "--session-isolation: no session sets an ISOLATION LEVEL that could be replaced".into()
            );
        }
    }
    let nodes = plan.client_nodes().len();
    if let Some((session, node)) = script.nodes.iter().find(|(_, node)| **node >= nodes) {
        let advice = "pass more addresses with --at, or change the line `-- Nodes:`";
        return Err(format!("T{session} runs on node {}, but the cluster has {nodes}; {advice}", node + 1));
    }
    Ok(script)
}

/// Whether the flags name a database other than the trial's. An error if one of them would have no effect.
fn is_elsewhere(args: &ReplayArgs) -> Result<bool, String> {
    let (flags, selection) = (&args.plan.campaign, &args.plan.selection);
    let places = ["--at", "--binary", "--compose", "--hosts", "--image", "--variant"];
    let is_elsewhere =
        flags.system.is_some() || selection.flags().iter().any(|(flag, _)| places.contains(flag));
    let set = selection.set_keys().into_iter().filter(|key| !key.starts_with("cluster."));
    let given: Vec<String> = flags.given().into_iter().map(|(key, _)| key).chain(set).collect();
    let of_cluster =
        "system nodes isolation port-base sudo username ssh-private-key strict-host-key-checking";
    let mut others = given.iter().filter(|key| *key != "session-isolation");
    if others.clone().any(|key| of_cluster.split(' ').all(|it| it != key)) || args.run_checkers {
        return Err(
            "a SQL script takes only --session-isolation and the flags that choose its database, such as \
                    --system, --at and --password-env"
                .into(),
        );
    }
    if !is_elsewhere && (others.next().is_some() || !selection.flags().is_empty()) {
        return Err("the flags for the nodes and the login need --at or --system".into());
    }
    Ok(is_elsewhere)
}

/// Writes the script of a trial that has none, or that could not run it. An edited one is kept.
fn derive(registry: &Registry, folder: &Path, is_elsewhere: bool) -> Result<(), Exit> {
    let not_checked = || {
        Repro::read(folder)
            .map(|repro| repro.status)
            .filter(|status| status.starts_with(elenchus_report::sql::NOT_CHECKED))
    };
    let exists = folder.join(REPRO).exists();
    let plan = verdicts::plan(folder).ok().filter(|_| !exists || not_checked().is_some());
    let Some(plan) = plan else { return Ok(()) };
    let draft = match Draft::of(&plan, folder) {
        Ok(draft) if draft.is_pending(folder) => draft,
        Err(why) if !exists => {
            let folder = folder.display();
            return Err(usage(format!("{folder} has no {REPRO}: {why}; run it again with `{}`", plan.again)));
        }
        _ => return Ok(()),
    };
    // The file's status is about the trial's own database.
    let written = match is_elsewhere {
        true => draft.save(folder, "it has not run on the trial's database"),
        false => draft.confirm(registry, &plan, folder),
    };
    written.map_err(broken)?;
    message!("wrote {}", folder.join(REPRO).display());
    if let Err(error) = report::build(folder) {
        message!("elenchus: cannot write the report: {error}");
    }
    not_checked().filter(|_| !is_elsewhere).map_or(Ok(()), |status| Err(broken(&status)))
}

/// The known system that the flags describe. Nothing of the trial applies: its password is not for another server.
fn known_system(args: &ReplayArgs, system: &str, registry: &Registry) -> Result<TrialSpec, String> {
    let flags = Campaign {
        system: Some(system.into()),
        session_isolation: None,
        nemesis: "none".parse().ok(),
        ..args.plan.campaign.clone()
    };
    let setup = Setup::new(registry, None, (&flags, &args.plan.selection), Reach::Hosts)?;
    Ok(setup.runnable_plan(fresh_seed())?.trials.remove(0))
}

/// Prints the steps in the order in which they were sent, each with what happened.
fn print_run(script: &Script, run: &[Sent]) {
    let sql = |sent: &Sent| format!("{};", terminal::in_line(&script.steps[sent.step].sql));
    let width =
        run.iter().map(|sent| sql(sent).chars().count()).filter(|width| *width <= 72).max().unwrap_or(0);
    for sent in run {
        let step = &script.steps[sent.step];
        let mut notes = vec![format!("T{}", step.session)];
        notes.extend(sent.is_blocked.then(|| "BLOCKS".into()));
        let unblocked = run.iter().filter(|other| other.unblocked_by == Some(sent.step));
        notes.extend(unblocked.map(|other| format!("This unblocks T{}", script.steps[other.step].session)));
        if let Some(error) = &sent.error {
            notes.push(format!("Fails with {}", error.split(';').next().unwrap_or(error)));
        } else if sent.is_answered() && (step.shows.is_some() || !sent.rows.is_empty()) {
            let differs = step.differs(&sent.rows);
            let instead = differs.map(|expected| format!(" instead of {}", shown(expected)));
            notes.push(format!(
                "Shows {}{}",
                terminal::shortened(&shown(&sent.rows.concat())),
                instead.unwrap_or_default()
            ));
        } else if sent.is_answered()
            && sent.count != 1
            && ["INSERT", "UPDATE", "DELETE"].iter().any(|word| step.is(word))
        {
            notes.push(format!("Changes {} rows", sent.count));
        }
        output!("{:width$} -- {}", sql(sent), terminal::in_line(&notes.join(". ")));
    }
    if !run.is_empty() {
        output!();
    }
}
