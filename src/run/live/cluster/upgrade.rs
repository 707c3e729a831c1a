//! Switches the version of an instance, and records which one it runs.

use super::LiveCluster;
use crate::plan::operations::COMMAND_LIMIT;
use elenchus_core::LocalFuture;
use elenchus_core::cluster::{Release, Upgrades};
use elenchus_core::note::NoteKind;
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use elenchus_host::machines::NodeAction;
use elenchus_systems::described::command::one_line;
use futures_util::future::join_all;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const RETRY_PAUSE: Duration = Duration::from_millis(500);
const VERSION_CHARS_MAX: usize = 200;

impl LiveCluster {
    fn upgraded_instances(&self) -> impl Iterator<Item = &NodeId> {
        self.instances.iter().filter(|instance| self.upgrade.is_some() && self.installed(instance).is_some())
    }

    /// The version command may only ask the file, which a start script need not use.
    async fn runs_replaced_binary(&self, instance: &NodeId) -> Result<bool, Cause> {
        let has_new_binary =
            self.upgrade.as_ref().is_some_and(|table| table.binary.is_some() && table.image.is_none());
        let Some(old) = self.old_binary.as_ref().filter(|_| has_new_binary) else { return Ok(false) };
        Ok(self.machines.act(instance, NodeAction::CountRunning(old.into())).await?.affected()?.count > 0)
    }

    /// What the campaign's command prints, or else the image of the instance's container.
    async fn reported_version(&self, instance: &NodeId) -> Result<String, Cause> {
        let Some(command) = self.upgrade.as_ref().and_then(|table| table.version.as_ref()) else {
            return self.machines.containers().ok_or("no version command")?.image(instance).await;
        };
        let failed = |why: Cause| format!("`cluster.upgrade.version` failed on {instance}: {why}");
        let output = self.run_for(instance, command, COMMAND_LIMIT).await.map_err(failed)?;
        let line = output.lines().find(|line| line.contains(|c: char| c.is_ascii_digit()));
        let line = line.ok_or_else(|| failed("its standard output has no digit".into()))?;
        Ok(one_line(line, VERSION_CHARS_MAX))
    }

    /// Records the version of each instance that the trial upgrades, except on these nodes.
    pub(in crate::run) async fn record_versions(&self, except: &[NodeId]) -> Result<(), Cause> {
        let instances = self.upgraded_instances().filter(|instance| !except.contains(&instance.node()));
        let versions = join_all(instances.map(|instance| self.version(instance))).await;
        versions.into_iter().try_for_each(|version| version.map(drop))
    }
}

impl Upgrades for LiveCluster {
    fn installed(&self, instance: &NodeId) -> Option<Release> {
        self.described.as_ref()?.release(instance)
    }

    fn announce(&self, instance: &NodeId, release: Release) {
        self.machines.containers().inspect(|containers| containers.announce(instance, release));
    }

    fn install(&self, instance: &NodeId, release: Release) {
        self.described.iter().for_each(|system| system.set_release(instance, release));
        self.machines.containers().inspect(|containers| containers.install(instance, release));
    }

    fn version<'a>(&'a self, instance: &'a NodeId) -> LocalFuture<'a, Result<String, Cause>> {
        Box::pin(async move {
            let reported = self.reported_version(instance).await?;
            let (release, version) = match self.installed(instance) {
                Some(Release::New) if self.runs_replaced_binary(instance).await? => {
                    ("stale", "the old binary".into())
                }
                Some(Release::New) => ("new", reported),
                _ => ("old", reported),
            };
            let fields = vec![
                ("node", instance.to_string()),
                ("version", version.clone()),
                ("release", release.into()),
            ];
            self.notes.add(NoteKind::Version.with(fields));
            Ok(version)
        })
    }

    /// The instances take turns, since another fault may hold any of them.
    fn finalize(&self) -> LocalFuture<'_, Result<(), Cause>> {
        Box::pin(async move {
            let Some(command) = self.upgrade.as_ref().and_then(|table| table.finalize.as_ref()) else {
                return Ok(());
            };
            let began = Instant::now();
            for instance in Vec::from_iter(self.upgraded_instances()).into_iter().cycle() {
                match self.run_for(instance, command, COMMAND_LIMIT).await {
                    Ok(_) => break,
                    Err(_) if began.elapsed() < COMMAND_LIMIT / 2 => sleep(RETRY_PAUSE).await,
                    Err(why) => {
                        return Err(format!("`cluster.upgrade.finalize` failed on {instance}: {why}").into());
                    }
                }
            }
            Ok(())
        })
    }
}
