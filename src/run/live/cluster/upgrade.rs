//! Switches the version of an instance, and records which one it runs.

use super::LiveCluster;
use crate::plan::operations::COMMAND_LIMIT;
use elenchus_core::LocalFuture;
use elenchus_core::cluster::{Release, Upgrades};
use elenchus_core::note::NoteKind;
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use elenchus_host::machines::NodeAction;
use elenchus_systems::described::command::{UserCommand, one_line};
use futures_util::future::join_all;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::{Instant, sleep};

const RETRY_PAUSE: Duration = Duration::from_millis(500);
const VERSION_CHARS_MAX: usize = 200;

/// Prints `same` if two programs have the same contents. A script may start whatever is beside it, so it never counts.
const COMPARE: &str = r##"old=$(command -v "$1") && new=$(command -v "$2") && [ "$(head -c 2 "$old")" != "#!" ] &&
    sum=$(cksum < "$old") && [ "$sum" = "$(cksum < "$new")" ] && echo same"##;

/// What the instances were seen to run.
#[derive(Default)]
pub(super) struct Versions {
    old: BTreeMap<NodeId, Seen>,
    /// Those that run the same server after their upgrade.
    unchanged: BTreeSet<NodeId>,
}

#[derive(Clone)]
struct Seen {
    version: String,
    /// The ID of its image, if the upgrade replaces that.
    image: Option<String>,
}

/// The ID in `NAME (ID)`. One image can have several names.
fn id_of(image: &str) -> Option<&str> {
    image.rsplit_once(" (")?.1.strip_suffix(')').filter(|id| !id.is_empty())
}

/// A version without the path and the name by which its program was started.
fn without_path(version: &str, program: &str) -> String {
    let name = program.rsplit('/').next().unwrap_or(program);
    let words =
        version.split(' ').filter(|word| !word.contains(program) && word.trim_end_matches(':') != name);
    Vec::from_iter(words).join(" ")
}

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

    async fn seen(&self, instance: &NodeId) -> Result<Seen, Cause> {
        let version = self.reported_version(instance).await?;
        let has_new_image = self.upgrade.as_ref().is_some_and(|table| table.image.is_some());
        let image = match self.machines.containers() {
            Some(containers) if has_new_image => containers.image(instance).await.ok(),
            _ => None,
        };
        Ok(Seen { version, image: image.as_deref().and_then(id_of).map(str::to_owned) })
    }

    /// The old and the new program, if the upgrade changes nothing else.
    fn only_binaries(&self) -> Option<[&str; 2]> {
        let table = self.upgrade.as_ref().filter(|table| table.image.is_none())?;
        let binaries = [self.old_binary.as_deref()?, table.binary.as_deref()?];
        let only_names_binary =
            |(old, new): &(String, String)| old.replace(binaries[0], "") == new.replace(binaries[1], "");
        table.replace.iter().all(only_names_binary).then_some(binaries)
    }

    /// What an upgraded instance has kept, if its version differs only in appearance.
    async fn kept(&self, instance: &NodeId, old: &Seen, new: &Seen) -> Option<&'static str> {
        if old.image.is_some() && old.image == new.image {
            return Some("image");
        }
        let [old_binary, new_binary] = self.only_binaries()?;
        let compare = ["sh", "-c", COMPARE, "sh", old_binary, new_binary].map(String::from);
        let compared = self.run_for(instance, &UserCommand::Argv(compare.into()), COMMAND_LIMIT).await;
        if compared.is_ok_and(|output| output.trim() == "same") {
            return Some("binary");
        }
        (without_path(&old.version, old_binary) == without_path(&new.version, new_binary))
            .then_some("version")
    }

    /// Compares what an instance runs after its upgrade with what it ran before. Returns the fields `release` and
    /// `version` of its note.
    async fn compare(&self, instance: &NodeId, new: Seen) -> Result<(&'static str, String), Cause> {
        let old = self.versions.borrow().old.get(instance).cloned();
        let noted = match old {
            _ if self.runs_replaced_binary(instance).await? => ("stale", "the old binary".into()),
            None => return Ok(("new", new.version)),
            Some(old) if old.version == new.version => ("new", new.version),
            Some(old) => match self.kept(instance, &old, &new).await {
                Some(kept) => ("same", format!("the same {kept}")),
                None => return Ok(("new", new.version)),
            },
        };
        self.versions.borrow_mut().unchanged.insert(instance.clone());
        Ok(noted)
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
            let seen = self.seen(instance).await?;
            let (release, version) = if self.installed(instance) == Some(Release::New) {
                self.compare(instance, seen).await?
            } else {
                self.versions.borrow_mut().old.insert(instance.clone(), seen.clone());
                ("old", seen.version)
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

    fn is_unchanged(&self, instance: &NodeId) -> bool {
        self.versions.borrow().unchanged.contains(instance)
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_image_is_known_by_its_id_and_not_by_its_name() {
        assert_eq!(id_of("kv:1 (3f2a)"), id_of("kv:latest (3f2a)"));
        assert_ne!(id_of("kv:latest (3f2a)"), id_of("kv:latest (77b0)"));
        assert_eq!(id_of("kv:1 ()"), None);
    }
}
