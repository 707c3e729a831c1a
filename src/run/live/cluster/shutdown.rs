//! Shuts an instance down gracefully, and records a crash or a hang.

use super::{Change, LiveCluster};
use crate::plan::operations::grace_period;
use crate::run::live::watch;

use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use elenchus_core::world::Note;
use elenchus_host::local::Status;
use elenchus_host::machines::NodeAction;
use elenchus_systems::described::command::UserCommand;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout};

/// The note about an instance that outlasted its grace period. It has the fields `node` and `waited-ms`, and `excuse`
/// unless the instance was ready and all others ran.
pub(crate) const HANG_NOTE: &str = "shutdown-hang";
/// The field `during` of an exit.
pub(crate) const DURING_SHUTDOWN: &str = "shutdown";

const PROBE_LIMIT: Duration = Duration::from_secs(1);
/// A `stop` command may fail just because the server closes its connection.
const FAILED_REQUEST_WAIT: Duration = Duration::from_secs(2);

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
    pub(super) async fn stop_gracefully(&self, instance: &NodeId) -> Result<String, Cause> {
        let grace = grace_period(self.described()?.description());
        let _no_restart = self.restarts.begin(instance, Change::Kill).await;
        // A freeze could not be healed while the node stops.
        self.machines.act(instance, NodeAction::Thaw).await?;
        let was_ready = matches!(timeout(PROBE_LIMIT, self.probe(instance)).await, Ok(Ok(())));
        if self.died(instance).is_some() {
            return Err("had already exited".into());
        }
        let (sender, exit) = oneshot::channel();
        self.stopping.borrow_mut().insert(instance.clone(), sender);
        let began = Instant::now();
        let refusal = async {
            let Err(why) = self.request_stop(instance, 2 * grace).await else {
                return std::future::pending().await;
            };
            sleep(FAILED_REQUEST_WAIT).await;
            why
        };
        let status = tokio::select! {
            biased;
            Ok(status) = exit => status,
            why = refusal => return Err(why),
            () = sleep(grace.max(FAILED_REQUEST_WAIT + PROBE_LIMIT)) => {
                self.record_hang(instance, began.elapsed(), was_ready);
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

    async fn request_stop(&self, instance: &NodeId, limit: Duration) -> Result<(), Cause> {
        let settings = self.described()?.description().settings_of(instance);
        if let Some(command) = settings.stop {
            let ran = self.run_for(instance, &UserCommand::Argv(command), limit).await;
            return ran.map(drop).map_err(|why| format!("killed, because `stop` failed: {why}").into());
        }
        let signal = NodeAction::Signal(settings.stop_signal.unwrap_or_else(|| "SIGTERM".into()));
        match self.machines.act(instance, signal).await?.affected()?.count {
            0 => Err("had already exited".into()),
            _ => Ok(()),
        }
    }

    fn record_hang(&self, instance: &NodeId, waited: Duration, was_ready: bool) {
        let was_away = |other: &&NodeId| {
            self.stopping.borrow().contains_key(other)
                || self.uptime(other).is_none_or(|uptime| uptime < waited)
        };
        let excuse = if !was_ready {
            Some("it was not ready".to_owned())
        } else if self.had_disk_error(instance) {
            Some("it had a disk error".to_owned())
        } else {
            self.instances
                .iter()
                .filter(|other| *other != instance)
                .find(was_away)
                .map(|other| format!("{other} was down or stopping"))
        };
        let mut fields = vec![("node", instance.to_string()), ("waited-ms", waited.as_millis().to_string())];
        fields.extend(excuse.map(|excuse| ("excuse", excuse)));
        self.notes.add(Note { f: HANG_NOTE, fields });
    }
}
