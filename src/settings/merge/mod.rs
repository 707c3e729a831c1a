//! Merges the layers of a campaign: a known system, a variant, a file and flags, each above the one before.
//!
//! | module | what it does |
//! |---|---|
//! | `combination` | joins several known systems into one cluster |
//! | `relocation` | adapts a campaign to the testbed that its upper layers choose |
//! | `files` | merges the known system, the variant, the file and `--set` |
//! | `flags` | adds the other flags, and reads the result |
//! | `application` | lets a command replace the workload |
//! | `binary`, `command_faults` | fill in the server's program; settle which command faults are defined |

mod application;
mod binary;
mod combination;
mod command_faults;
mod files;
mod flags;
mod relocation;
#[cfg(test)]
mod tests;

pub(super) use combination::Member;

use super::about::Variant;
use super::catalogue::Unpacked;
use super::containers::{Containers, OWN_SETTINGS, images};
use super::layers::{self, Table};
use super::selection::Selection;
use super::source::Source;
use super::{Campaign, CampaignError, Document, Server, Vary, fields, running};
use files::Files;
use relocation::{LeftOut, Relocation};
use serde_json::{Map, Value};
use std::path::PathBuf;

/// A campaign with one variant and its flags.
pub(crate) struct Merged {
    pub campaign: Campaign,
    pub variant: Variant,
    pub vary: Vary,
    pub containers: Containers,
    /// Whether an orchestrator has replaced the campaign's own way to run its nodes.
    pub is_adapted: bool,
    /// The document, with the positions of its values.
    pub(super) table: Table,
    /// The dotted keys whose values are from `--set`.
    pub(super) set_keys: Vec<String>,
}

/// The variant that a flag or the file selects.
#[derive(Default)]
struct ChosenVariant<'s> {
    /// `None` for the default one.
    name: Option<&'s str>,
    /// The keys that it changes.
    keys: Table,
    about: Option<Variant>,
}

impl Source {
    /// The campaign with these flags. `binary` is the server's program, once it has been found.
    pub fn merge(
        &self,
        selection: &Selection,
        flags: &Campaign,
        binary: Option<&str>,
    ) -> Result<Merged, CampaignError> {
        self.check_combination(selection, flags)?;
        let variant = self.chosen_variant(selection)?;
        let Files { mut table, relocation, left_out, mut vary, containers } =
            self.merge_files(&variant, selection)?;
        let is_adapted = relocation == Relocation::Orchestrated;

        images::set(&mut table, &selection.image, &containers).map_err(CampaignError::Invalid)?;
        let adapted = self.adapt_to_application(&mut table, &variant, selection, flags)?;
        let flags = adapted.as_ref().map_or(flags, |adapted| &adapted.flags);
        let flags = &command_faults::rename_clashing(&mut table, flags, &mut vary);
        let has_longer_list = command_faults::define_used(&mut table, flags);
        selection.set_nodes(&mut table);
        binary::fill(&mut table, binary.or(selection.binary.as_deref()), &self.directory);
        let (mut campaign, mut inherited) = self.read_with_flags(&mut table, selection, flags)?;
        if has_longer_list {
            inherited.insert(fields::NEMESIS.to_string(), Value::Null);
        }
        self.check_node_count(&campaign, &variant)?;
        // The bundled cluster would run instead, under the name of the known system.
        if let Some(entry) = &self.entry
            && campaign.cluster.is_none()
        {
            let what =
                format!("`{}` cannot run without its `[cluster]`: unset only keys within it", entry.name());
            return Err(CampaignError::Invalid(format!("unset: {what}")));
        }

        campaign.folder = self.campaign_directory(&campaign, &table)?;
        let server = self.server(&campaign, &variant, &table).map(|server| match relocation {
            Relocation::Orchestrated => without_own_settings(server, &containers),
            _ => Server { binary: binary.map(str::to_owned), ..server },
        });
        campaign.server = with_left_out(server, left_out, &campaign);
        if let Some(sentence) = adapted.and_then(|adapted| adapted.left_out) {
            campaign.server.get_or_insert_default().dropped.push(sentence);
        }
        campaign.is_up = selection.is_up;
        let system = self.entry.iter().map(|entry| ("--system", entry.name()));
        let selected = system.chain(selection.flags()).collect();
        let keys = stored_keys(&table, &campaign, binary, relocation);
        campaign.document = Document { keys, inherited, selected, command: selection.command.clone() }.into();

        let variant =
            variant.about.or_else(|| Some(campaign.about.as_ref()?.default_variant())).unwrap_or_default();
        let mut set_keys = selection.set_keys();
        set_keys.retain(|key| flags.given().iter().all(|(flag, _)| flag != key));
        Ok(Merged { campaign, variant, vary, containers, is_adapted, table, set_keys })
    }

    fn chosen_variant<'s>(&'s self, selection: &'s Selection) -> Result<ChosenVariant<'s>, CampaignError> {
        let (name, position) = match (&selection.variant, &self.chosen) {
            (Some(name), _) => (name.as_str(), None),
            (None, Some(name)) => (name.get_ref().as_str(), Some(name.span().start)),
            (None, None) => (Variant::DEFAULT, None),
        };
        if name == Variant::DEFAULT {
            return Ok(ChosenVariant::default());
        }
        let (keys, about) = self.variant(name, position)?;
        Ok(ChosenVariant { name: Some(name), keys, about: Some(about) })
    }

    /// Refuses further nodes of a known system if they would be independent servers, not a cluster.
    fn check_node_count(
        &self,
        campaign: &Campaign,
        variant: &ChosenVariant<'_>,
    ) -> Result<(), CampaignError> {
        let Some(entry) = &self.entry else { return Ok(()) };
        let has_own_servers = fields::COMMAND.is_set(&self.overlay) || fields::ROLES.is_set(&self.overlay);
        let is_single_server = has_one_node(&self.base)
            && (has_one_node(&variant.keys) || !fields::NODES.is_set(&variant.keys))
            && !has_own_servers;
        if is_single_server && campaign.nodes.as_ref().is_some_and(|nodes| nodes.0.len() > 1) {
            return Err(CampaignError::Invalid(format!(
                "nodes: `{}` is a single server, and more nodes would not share its data; remove `nodes`, or choose \
                 a multi-node variant",
                entry.name()
            )));
        }
        Ok(())
    }

    fn campaign_directory(&self, campaign: &Campaign, table: &Table) -> Result<PathBuf, CampaignError> {
        let Some(written) = fields::DIRECTORY.value(table) else { return Ok(self.directory.clone()) };
        let directory = self.directory.join(&campaign.folder);
        if !directory.is_dir() {
            let what = format!("campaign-directory: {} is not a directory", directory.display());
            return Err(self.invalid((written.span().start, what)));
        }
        Ok(directory)
    }

    /// What the plan records about the server, if the campaign has `[about]`.
    fn server(&self, campaign: &Campaign, variant: &ChosenVariant<'_>, table: &Table) -> Option<Server> {
        let about = campaign.about.as_ref()?;
        let overrides =
            variant.about.as_ref().and_then(|own| own.overrides.as_ref()).unwrap_or(&about.overrides);
        Some(Server {
            system: self.entry.as_ref().map(Unpacked::name),
            variant: variant.name.map(str::to_owned),
            summary: about.summary.clone(),
            overrides: if running::is_external(table) { Vec::new() } else { overrides.clone() },
            files: self.entry.clone(),
            ..Server::default()
        })
    }
}

/// An orchestrator configures its servers itself, so only the overrides of the clients hold.
fn without_own_settings(mut server: Server, containers: &Containers) -> Server {
    let lost =
        Vec::from_iter(server.overrides.extract_if(.., |it| !containers.client_overrides.contains(it)));
    if !containers.configured {
        server.unconfirmed = containers.relies_on.clone();
        server.unconfirmed.retain(|setting, _| lost.iter().any(|it| it.starts_with(setting)));
    }
    server.not_run.extend(lost.iter().map(|it| format!("{OWN_SETTINGS}: {it}")));
    server
}

fn with_left_out(mut server: Option<Server>, left_out: LeftOut, campaign: &Campaign) -> Option<Server> {
    for why in left_out.stripped.not_run(campaign.nemesis.is_some() || !campaign.schedule.is_empty()) {
        server.get_or_insert_default().not_run.push(why.into());
    }
    if let Some(sentence) = left_out.sentence() {
        server.get_or_insert_default().dropped.push(sentence);
    }
    server
}

/// The document as a trial stores it, so that it gives the same campaign when it is read from elsewhere.
fn stored_keys(
    table: &Table,
    campaign: &Campaign,
    binary: Option<&str>,
    relocation: Relocation,
) -> Map<String, Value> {
    let mut keys = layers::to_json(table);
    keys.insert(fields::DIRECTORY.to_string(), campaign.folder.to_string_lossy().into());
    if let Some(Value::Object(about)) = keys.get_mut("about") {
        if relocation == Relocation::Orchestrated {
            // With these, the document would describe a server on this machine.
            about.retain(|key, _| !["program", "version", "overrides"].contains(&&**key));
        } else if let Some(binary) = binary {
            about.insert("program".into(), [binary].into());
        }
    }
    keys
}

fn has_one_node(table: &Table) -> bool {
    fields::NODES
        .value(table)
        .and_then(|nodes| nodes.get_ref().as_integer())
        .is_some_and(|n| n.as_str() == "1")
}
