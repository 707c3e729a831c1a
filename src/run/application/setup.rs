//! What comes before the workers: `application.setup`, or a stage of the hunt's snapshot.

use super::command::Extra;
use super::{Application, runners};
use crate::plan::TrialSpec;
use crate::run::Failed;
use crate::run::snapshot::{self, Prepared, Snapshot, Stage};
use crate::settings::application::{ANY_SERVER, Application as Spec};
use elenchus_core::cluster::Cluster;
use elenchus_core::command_run::COMMAND;
use std::time::Duration;

const POLL: Duration = Duration::from_millis(50);

impl Application {
    /// Runs the set-up, unless the trial has started from its result.
    pub(super) async fn set_up(&self) -> Result<(), Failed> {
        let Some(script) = &self.command.application.setup else { return Ok(()) };
        if self.snapshot.as_ref().is_some_and(Snapshot::has_setup) {
            return Ok(());
        }
        let mark =
            |is_running| self.setup_calls.set_running(is_running).map_err(|it| Failed::Setup(it.to_string()));
        mark(true)?;
        let ran = self.command.run_extra(Extra::Setup(script)).await;
        mark(false)?;
        self.requests_of_setup.set(self.gateway.requests());
        self.note_connections();
        // A stopped connection explains a failure better than the driver's error does.
        ran.map_err(|why| Failed::ApplicationSetup(self.sightings.first_stop().unwrap_or(why)))
    }

    /// Prepares a stage of the snapshot, stops the servers, and leaves word of the result in the trial's directory.
    pub(super) async fn prepare(&self, stage: Stage, plan: &TrialSpec) -> Result<(), Failed> {
        self.follow_leader();
        let loss = match stage {
            Stage::Install => None,
            Stage::Setup => {
                self.set_up().await?;
                self.state_outside_files(plan)
            }
            Stage::Migrations => self.migrate(plan).await?.or_else(|| self.state_outside_files(plan)),
        };
        let prepared = match loss {
            Some(why) => Prepared::NotInFiles(why),
            None => {
                self.stop_servers(plan).await?;
                Prepared::Done { ports: self.gateway.addresses().map(|address| address.port()).collect() }
            }
        };
        prepared.store(&self.folder).map_err(|error| Failed::Folder { path: self.folder.clone(), error })
    }

    /// Runs the command up to its first test. Returns why its result must not be kept, if it must not.
    async fn migrate(&self, plan: &TrialSpec) -> Result<Option<String>, Failed> {
        // The command will send such a call again in every trial, which must not find it done.
        let own_call =
            || self.gateway.calls(COMMAND).into_iter().find(|call| snapshot::reaches_copyable(plan, call));
        let first_own_call = async {
            while own_call().is_none() {
                tokio::time::sleep(POLL).await;
            }
        };
        tokio::select! {
            ran = self.command.run_extra(Extra::UpToFirstTest) => ran.map_err(Failed::ApplicationSetup)?,
            () = first_own_call => self.command.kill().await,
        }
        Ok(own_call().map(|_| "the command uses the database before its runner does".into()))
    }

    /// Says what the set-up has done that copies of the files would lack, if anything.
    fn state_outside_files(&self, plan: &TrialSpec) -> Option<String> {
        self.note_connections();
        if let Some(destination) = self.sightings.first_destination() {
            return Some(format!("it connects to {destination}, which is outside the trial"));
        }
        if self.command.application.allow_servers.iter().any(|server| server == ANY_SERVER) {
            return Some("`allow-servers` hides which other servers it changes".into());
        }
        if self.sightings.has_stopped_any() {
            return Some("one of its connections was stopped".into());
        }
        let lost =
            self.setup_calls.calls().into_iter().find(|call| !snapshot::is_kept_in_files(plan, call))?;
        Some(format!("a copy of the server may lack the effect of `{}`", lost.name))
    }

    async fn stop_servers(&self, plan: &TrialSpec) -> Result<(), Failed> {
        self.cluster.end_restarts();
        for instance in snapshot::copyable(plan) {
            self.cluster
                .shut_down(&instance)
                .await
                .map_err(|why| Failed::Node(format!("{instance} {why}")))?;
            // PostgreSQL empties its unlogged tables after a kill.
            if self.cluster.has_hung(&instance) {
                return Err(Failed::Node(format!("{instance} did not shut down")));
            }
        }
        Ok(())
    }
}

/// Whether the command may run the tests of a Django project.
pub(crate) fn may_run_django(application: &Spec) -> bool {
    // Any other command may be one that waits for the workers, which the stage does not start.
    let may_be_wrapper = application.worker.is_empty() && application.directory.join("manage.py").is_file();
    may_be_wrapper
        || runners::mentions(application, &["manage.py", "django", "django-admin", "pytest", "py.test"])
}
