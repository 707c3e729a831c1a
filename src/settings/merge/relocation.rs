//! Adapts a campaign that was written for one testbed to the one that the user's file and flags choose.

use super::has_one_node;
use crate::settings::containers::{Layers, images, orchestrated};
use crate::settings::layers::{self, Table};
use crate::settings::running::{self, Stripped};
use crate::settings::selection::Selection;
use crate::settings::source::Source;
use crate::settings::{CampaignError, dropped_keys, fields};
use std::collections::BTreeSet;

/// Where the upper layers move the nodes of a campaign.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Relocation {
    /// They stay where the campaign has them.
    None,
    /// A compose file or Kubernetes says how they run.
    Orchestrated,
    /// They are already running.
    Running,
    Hosts,
    Images,
}

/// What a campaign asks for, and its new testbed does not allow.
pub(super) struct LeftOut {
    pub stripped: Stripped,
    keys: BTreeSet<String>,
    reason: &'static str,
}

impl LeftOut {
    /// The upper layers may have set some of the keys again.
    pub fn forget_restored(&mut self, merged: &Table) {
        let present = dropped_keys::keys(merged);
        self.keys.retain(|key| !present.contains(key));
    }

    /// The sentence about the keys, if there are any.
    pub fn sentence(&self) -> Option<String> {
        dropped_keys::sentence(self.keys.iter().map(String::as_str), self.reason)
    }
}

/// The layers that a relocation reads and changes.
pub(super) struct Relocating<'m> {
    pub source: &'m Source,
    pub selection: &'m Selection,
    /// The user's file with `--set`.
    pub chosen: &'m Table,
    pub base: &'m mut Table,
    pub variant_name: &'m str,
    pub variant: &'m mut Table,
}

impl Relocating<'_> {
    pub fn relocation(&self) -> Relocation {
        let Relocating { selection, chosen, .. } = *self;
        let is_running = !selection.at.is_empty() || running::is_external(chosen);
        if orchestrated::is_orchestrated(chosen) && !orchestrated::is_orchestrated(self.base) {
            Relocation::Orchestrated
        } else if is_running && !running::is_external(self.base) {
            Relocation::Running
        } else if !selection.hosts.is_empty() || fields::HOSTS.is_set(chosen) {
            Relocation::Hosts
        } else if !selection.image.is_empty()
            || [&*self.base, chosen, &*self.variant].into_iter().any(images::has_images)
        {
            Relocation::Images
        } else {
            Relocation::None
        }
    }

    /// `own` has the keys that the campaign itself provides for containers.
    pub fn adapt(mut self, relocation: Relocation, own: Layers) -> Result<LeftOut, CampaignError> {
        let mut keys = dropped_keys::keys(self.base);
        keys.retain(|key| self.source.entry.is_none() || dropped_keys::is_check(key));
        let mut stripped = Stripped::default();
        let reason = match relocation {
            Relocation::None => "",
            Relocation::Orchestrated => {
                self.for_orchestrator(own.orchestrated)?;
                "the containers have their own settings and programs"
            }
            Relocation::Running => {
                stripped = self.for_running_cluster()?;
                "the cluster is already running"
            }
            Relocation::Hosts => {
                self.for_hosts();
                ""
            }
            Relocation::Images => {
                // Every container has its own `/tmp`.
                keys.retain(|key| !key.ends_with(".private-tmp"));
                self.for_images(own.image)?;
                "an image may lack the tools that the known system's commands need"
            }
        };
        let mut left_out = LeftOut { stripped, keys, reason };
        left_out.forget_restored(self.base);

        // A hunt must not compact a store that was there before.
        let is_unit = |path: &[String]| path[0] == "cluster" && path.ends_with(&["unit".into()]);
        if layers::paths(self.chosen).iter().any(|(path, _)| is_unit(path)) {
            fields::FAULT_LIBRARY.remove(self.base);
        }
        Ok(left_out)
    }

    fn for_orchestrator(&mut self, own: Table) -> Result<(), CampaignError> {
        let mut placed = self.source.layout.clone();
        layers::merge(&mut placed, self.chosen.clone());
        self.remove_known_audit_commands();
        orchestrated::adapt(self.base, own, (self.variant_name, self.variant), &placed)
            .map_err(|error| self.source.invalid(error))?;
        layers::merge(self.base, self.source.layout.clone());
        Ok(())
    }

    fn for_running_cluster(&mut self) -> Result<Stripped, CampaignError> {
        if let Some((at, key)) = running::server_key(self.variant) {
            let what = format!(
                "the variant `{}` changes `{key}`, which is not possible on a cluster that is already running",
                self.variant_name
            );
            return Err(self.source.invalid((at, what)));
        }
        if let Some(key) = self.selection.set_keys().iter().find_map(|key| running::of_servers(key)) {
            let what = "cannot be changed on a cluster that is already running";
            return Err(CampaignError::Invalid(format!("--set: `{key}` {what}")));
        }
        running::strip_machine(self.variant);
        Ok(running::strip(self.base, fields::CONTROL.is_set(self.chosen)))
    }

    /// The hosts are the nodes, except that a single server needs only the first.
    fn for_hosts(&mut self) {
        let deciding: &Table = if fields::NODES.is_set(self.variant) { self.variant } else { self.base };
        if !has_one_node(deciding) {
            fields::NODES.remove(self.base);
            fields::NODES.remove(self.variant);
        }
    }

    fn for_images(&mut self, own: Table) -> Result<(), CampaignError> {
        self.remove_known_audit_commands();
        images::adapt(self.base, own).map_err(|error| self.source.invalid(error))
    }

    /// A known system's audit needs a shell and tools that an image may lack. The user's own commands stay, and are
    /// refused where they cannot run.
    fn remove_known_audit_commands(&mut self) {
        if self.source.entry.is_some() {
            fields::AUDIT.retain(self.base, |key| !["digest", "data-check", "role"].contains(&key));
        }
    }
}
