//! Shuts an instance down gracefully, and records a crash or a hang.

use super::{Change, LiveCluster};
use crate::plan::operations::grace_period;
use crate::run::live::outages::Outage;
use crate::run::live::watch;
use elenchus_core::note::NoteKind;

use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use elenchus_host::local::{Status, StopRequest};
use elenchus_host::machines::NodeAction;
use elenchus_systems::described::command::UserCommand;
use std::cell::Cell;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout};

/// The field `during` of an exit.
pub(crate) const DURING_SHUTDOWN: &str = "shutdown";

const FAILED_COMMAND: &str = "its `stop` command had failed";

const PROBE_LIMIT: Duration = Duration::from_secs(3);
/// A `stop` command may fail just because the server closes its connection.
const FAILED_COMMAND_WAIT: Duration = Duration::from_secs(2);
/// The shortest wait, which lets such a failure show.
const GRACE_MIN: Duration = Duration::from_secs(3);

/// SIGILL, SIGTRAP, SIGABRT, SIGBUS, SIGFPE and SIGSEGV.
const CRASH_SIGNALS: [i32; 6] = [4, 5, 6, 7, 8, 11];
/// Those of Python, Go and Rust. The audit looks for the trace, since servers end a clean shutdown with all kinds of codes.
const PANIC_CODES: [i32; 3] = [1, 2, 101];

fn may_be_crash(status: Status) -> bool {
    match status {
        Status::Killed(signal) => CRASH_SIGNALS.contains(&signal),
        Status::Exited(code) => PANIC_CODES.contains(&code) || CRASH_SIGNALS.contains(&(code - 128)),
    }
}

impl LiveCluster {
    /// Returns what happened; an error if that has not tested the shutdown. The caller kills what is left.
    pub(super) async fn stop_gracefully(&self, instance: &NodeId) -> Result<String, Cause> {
        let _no_restart = self.restarts.begin(instance, Change::Kill).await;
        self.hung.borrow_mut().remove(instance);
        // A freeze could not be healed while the node stops.
        self.machines.act(instance, NodeAction::Thaw).await?;
        let was_ready = timeout(PROBE_LIMIT, self.is_ready(instance)).await == Ok(true);
        self.outages.process_ends(instance, Outage::Stopped(instance.clone()));
        let ending = self.request_stop(instance, was_ready).await?;
        // A server that is still starting may have no handler yet.
        if was_ready { Ok(ending) } else { Err(format!("was not ready, and {ending}").into()) }
    }

    async fn request_stop(&self, instance: &NodeId, was_ready: bool) -> Result<String, Cause> {
        let description = self.described()?.description();
        let settings = description.settings_of(instance);
        let grace = grace_period(description).max(GRACE_MIN);
        let signal = match (settings.stop_signal, self.machines.containers()) {
            (Some(signal), _) => signal,
            (None, Some(containers)) => containers.stop_signal(instance).await?,
            (None, None) => "SIGTERM".into(),
        };
        let request = StopRequest { signal, has_command: settings.stop.is_some(), grace };
        let running_servers = async || {
            let effect = self.machines.act(instance, NodeAction::ShutDown(request.clone())).await?;
            effect.affected().map(|servers| servers.count)
        };
        if self.died(instance).is_some() {
            return Err("had already exited".into());
        }
        let (sender, exit) = oneshot::channel();
        self.stopping.borrow_mut().insert(instance.clone(), sender);
        let began = Instant::now();
        if running_servers().await? == 0 {
            // It has ended by itself, which the notice of its exit is to report.
            self.stopping.borrow_mut().remove(instance);
            return Err("had already exited".into());
        }
        let has_failed = Cell::new(false);
        let refusal = async {
            if let Some(command) = settings.stop
                && let Err(why) = self.run_for(instance, &UserCommand::Argv(command), 2 * grace).await
            {
                has_failed.set(true);
                sleep(FAILED_COMMAND_WAIT).await;
                // A server that is no longer ready has heard the command, and gets its grace period.
                if !was_ready || timeout(PROBE_LIMIT, self.is_ready(instance)).await == Ok(true) {
                    return why;
                }
            }
            std::future::pending().await
        };
        let status = tokio::select! {
            biased;
            Ok(status) = exit => status,
            why = refusal => {
                self.record_kill(instance, began.elapsed(), Some(FAILED_COMMAND.into()));
                return Err(format!("was killed, because `stop` failed: {why}").into());
            }
            () = sleep(grace) => {
                let waited = began.elapsed();
                let excuse = match running_servers().await? {
                    0 => Some("only a script or a helper outlived its server".into()),
                    _ if !was_ready => Some("it was not ready".into()),
                    _ if has_failed.get() => Some(FAILED_COMMAND.into()),
                    _ => self.hang_excuse(instance, waited),
                };
                self.record_kill(instance, waited, excuse);
                return Ok(format!("still ran after {grace:?}, and was killed"));
            }
        };
        let took = began.elapsed();
        if may_be_crash(status) {
            let size = self.output_size(instance).await;
            let mut note = watch::exit_note(
                instance,
                status.to_string(),
                &self.log(instance),
                size,
                self.uptime(instance),
            );
            note.fields.push(("during", DURING_SHUTDOWN.into()));
            self.notes.add(note);
        }
        Ok(format!("{status} after {} ms", took.as_millis()))
    }

    /// Why a server that was ready may be unable to shut down.
    fn hang_excuse(&self, instance: &NodeId, waited: Duration) -> Option<String> {
        if self.had_disk_error(instance) {
            return Some("it had a disk error".into());
        }
        let was_away = |other: &&NodeId| {
            self.stopping.borrow().contains_key(other)
                || self.uptime(other).is_none_or(|uptime| uptime < waited)
        };
        let away = self.instances.iter().filter(|other| *other != instance).find(was_away)?;
        Some(format!("{away} was down or stopping"))
    }

    fn record_kill(&self, instance: &NodeId, waited: Duration, excuse: Option<String>) {
        if excuse.is_none() {
            self.hung.borrow_mut().insert(instance.clone());
        }
        let mut fields = vec![("node", instance.to_string()), ("waited-ms", waited.as_millis().to_string())];
        fields.extend(excuse.map(|excuse| ("excuse", excuse)));
        self.notes.add(NoteKind::ShutdownHang.with(fields));
    }
}
