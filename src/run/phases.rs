//! What happens in a trial: a main phase with operations and faults, then, with all faults healed, the last operations,
//! the recovery probe, the live checks and the audit.

use super::any_workload::{AnyWorkload, Opaque};
use super::audit::Auditor;
use super::context::{Trial, header};
use super::event_loop::{Alarm, End, Limits, Log, ReadRetries, Runner, Silent};
use super::final_operations::FinalOperations;
use super::probe::Probed;
use super::progress::Progress;
use super::script_generator::ScriptGenerator;
use super::{Failed, application, live_checks, probe};
use crate::files::file;
use crate::plan::TrialSpec;
use crate::plan::script::Script;
use elenchus_core::generator::{Boxed, Compose, Context, Event, Generator, Next, sleep};
use elenchus_core::note::NoteKind;
use elenchus_core::workload::Shape;
use elenchus_core::world::{Note, World};
use elenchus_host::local::IsolationMode;
use std::time::Duration;

/// Carries out both phases and writes the history.
pub(super) fn drive(trial: &Trial<'_>, world: &mut dyn World<Opaque, Opaque>) -> Result<End, Failed> {
    let path = trial.folder.join(file::HISTORY);
    let log = Log::create(&path, &header(&trial.plan, &trial.record));
    let log = log.map_err(|error| Failed::Folder { path, error })?;
    let log = if trial.plan.testbed().can().virtual_time { log.in_blocks() } else { log.without_secrets() };
    if let Some(application) = &trial.application {
        return application::drive(trial, application, log, world);
    }
    match &trial.plan.script {
        None => drive_drawn(trial, log, world),
        Some(script) => drive_scripted(&*trial.workload, &trial.plan, script, log, world),
    }
}

/// Operations and faults are drawn while the trial runs.
fn drive_drawn(trial: &Trial<'_>, log: Log, world: &mut dyn World<Opaque, Opaque>) -> Result<End, Failed> {
    let Trial { workload, plan, .. } = trial;
    let shape = shape(plan);
    let mut progress =
        Progress::new(plan.testbed().can().virtual_time, (plan.time_limit.0, plan.final_limit.0));
    let mut runner = Runner::new(&**workload, world, &mut progress, log, plan.concurrency, limits(plan))
        .seeded(plan.stream("slots"))
        .with_writes(plan.writes.clone())
        .with_read_retries(read_retries(plan))
        .with_alarm(Alarm::new(trial))
        .with_faults(plan.fault_schedule(trial.record.isolation == IsolationMode::Proxy.to_string()));
    let optional = workload.optional_requests();
    if plan.testbed().can().virtual_time {
        // The bundled nodes serve them, and a script of this trial could not repeat a test of that.
        optional.iter().for_each(|request| runner.allow(*request));
    } else if probe::try_optional(&mut runner, optional, &trial.record.prefix)? == End::Interrupted {
        return Ok(End::Interrupted);
    }
    let main = main_generator(trial, &shape);
    let end = drive_to_end(&mut runner, main, &**workload, plan, &trial.record.prefix, Some(trial))?;
    let lost_host = runner.lost_host.take();
    drop(runner);
    progress.finish();
    if let Some(why) = workload.failure() {
        trial.early_end.get_or_init(|| why);
    }
    let Some(why) = lost_host else { return Ok(end) };
    trial.early_end.get_or_init(|| format!("the trial stopped, because {why}"));
    Ok(End::Completed)
}

/// Runs the main phase, heals all faults, and runs the last operations of the workload, the recovery probe, the live checks
/// and the audit. A script has no `trial`, and so neither of the last two.
fn drive_to_end(
    runner: &mut Runner<'_, AnyWorkload>,
    main: Boxed<Opaque, Opaque>,
    workload: &AnyWorkload,
    plan: &TrialSpec,
    prefix: &str,
    trial: Option<&Trial<'_>>,
) -> Result<End, Failed> {
    let auditor = trial.and_then(Auditor::of);
    let final_operations = || FinalOperations::new(workload, plan, &shape(plan));
    let mut last = final_operations();
    let mut reread = auditor.as_ref().is_some_and(Auditor::rereads).then(final_operations);
    let observers = [&mut last].into_iter().chain(&mut reread).collect();
    let end = runner.run(&mut Observed { active: main, observers })?;
    log::info!("healing all faults");
    runner.heal_all()?;
    if end == End::Interrupted {
        return Ok(end);
    }
    runner.note(&final_phase())?;
    if let Some(auditor) = &auditor {
        auditor.revive(runner)?;
    }
    runner.await_readiness()?;
    log::info!("sending the final operations");
    let began = runner.now();
    if last.run(runner)? == End::Interrupted {
        return Ok(End::Interrupted);
    }
    let probed = if plan.recovery_probe {
        log::debug!("checking that the nodes accept writes again");
        probe::run(runner, workload.probe_write(), &plan.served_nodes(), prefix, began)?
    } else {
        Probed::Passed
    };
    let has_recovered = match probed {
        Probed::Interrupted => return Ok(End::Interrupted),
        Probed::Failed(_) => false,
        Probed::Passed => last.is_finished,
    };
    if let Some(trial) = trial
        && live_checks::run(trial, runner)? == End::Interrupted
    {
        return Ok(End::Interrupted);
    }
    auditor.map_or(Ok(End::Completed), |auditor| auditor.run(runner, has_recovered, reread))
}

/// Each operation and each fault happens at the time that the script gives. A trial that is interrupted ends at once.
pub(super) fn drive_scripted(
    workload: &AnyWorkload,
    plan: &TrialSpec,
    script: &Script,
    log: Log,
    world: &mut dyn World<Opaque, Opaque>,
) -> Result<End, Failed> {
    let (mut main, last) = ScriptGenerator::phases(script, workload).map_err(Failed::Setup)?;
    let mut silent = Silent;
    let mut runner = Runner::new(workload, world, &mut silent, log, plan.concurrency, limits(plan))
        .with_writes(plan.writes.clone())
        .with_read_retries(read_retries(plan));
    if script.ends_with_workload() {
        // A simulated cluster starts empty, so its keys have no prefix.
        return drive_to_end(&mut runner, Box::new(main), workload, plan, "", None);
    }
    let end = runner.run(&mut main)?;
    if end == End::Interrupted {
        return Ok(end);
    }
    runner.heal_all()?;
    let Some(mut last) = last else { return Ok(end) };
    runner.note(&final_phase())?;
    Ok(runner.run(&mut last)?)
}

fn shape(plan: &TrialSpec) -> Shape {
    Shape {
        seed: plan.stream("clients"),
        concurrency: plan.concurrency,
        nodes: plan.client_nodes().len() as u32,
    }
}

fn limits(plan: &TrialSpec) -> Limits {
    Limits { operation: plan.timeout.0, fault: plan.fault_timeout() }
}

fn read_retries(plan: &TrialSpec) -> Option<ReadRetries> {
    let after = plan.retry_reads?.0;
    let nodes = plan.script.as_ref().map_or_else(|| plan.client_nodes(), |script| script.slot_nodes.clone());
    Some(ReadRetries::new(after, &plan.nodes, nodes.into_iter().cycle().take(plan.concurrency as usize)))
}

/// Marks in the history where the last operations begin.
pub(super) fn final_phase() -> Note {
    NoteKind::Phase.with(vec![("phase", "final".into())])
}

/// Operations at the planned rate.
fn main_generator(trial: &Trial<'_>, shape: &Shape) -> Boxed<Opaque, Opaque> {
    let plan = &trial.plan;
    let limit = plan.time_limit.0;
    let work = trial.workload.generator(shape);
    if plan.rate > 0.0 {
        let mean = Duration::from_secs_f64(1.0 / plan.rate);
        work.stagger(mean, plan.stream("rate")).time_limit(limit).clients().boxed()
    } else if plan.testbed().can().idles_without_rate {
        sleep(limit).boxed()
    } else {
        work.time_limit(limit).clients().boxed()
    }
}

/// A generator, and the final operations, which see all events for later use.
struct Observed<'f> {
    active: Boxed<Opaque, Opaque>,
    observers: Vec<&'f mut FinalOperations>,
}

impl Generator<Opaque, Opaque> for Observed<'_> {
    fn next(&mut self, cx: &mut Context) -> Next<Opaque> {
        self.active.next(cx)
    }

    fn update(&mut self, cx: &mut Context, event: &Event<Opaque, Opaque>) {
        self.active.update(cx, event);
        self.observers.iter_mut().for_each(|observer| observer.observe(cx, event));
    }
}

#[cfg(test)]
mod tests;
