//! Merges the layers of a campaign: a known system, a variant, a file and flags, each above the one before.

mod binary;
mod command_faults;

use super::about::Variant;
use super::containers::{Containers, OWN_SETTINGS, images, orchestrated};
use super::dropped_keys;
use super::layers::{self, Table};
use super::running::{self, Stripped};
use super::selection::Selection;
use super::since;
use super::source::Source;
use super::{Campaign, CampaignError, Document, Server, Setting, Vary};
use elenchus_nemeses::FaultKind;
use serde_json::{Map, Value};
use toml::Spanned;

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

/// The entry, the file and the variant, merged.
struct Files {
    table: Table,
    stripped: Stripped,
    /// The sentence about the keys that the testbed of the flags has no use for.
    dropped: Option<String>,
    vary: Vary,
    containers: Containers,
    is_adapted: bool,
}

impl Source {
    /// The campaign with these flags. `binary` is the server's program, once it has been found.
    pub fn merge(
        &self,
        selection: &Selection,
        flags: &Campaign,
        binary: Option<&str>,
    ) -> Result<Merged, CampaignError> {
        let name = selection.variant.as_deref().or(self.chosen()).filter(|name| *name != Variant::DEFAULT);
        let at = self.chosen.as_ref().filter(|_| selection.variant.is_none()).map(|name| name.span().start);
        let (keys, variant) = name.map(|name| self.variant(name, at)).transpose()?.unzip();
        let keys = keys.unwrap_or_default();
        let is_single_server = self.is_single_server(&keys);
        let Files { mut table, stripped, dropped, mut vary, containers, is_adapted } =
            self.merge_files(name, keys, selection)?;
        images::set(&mut table, &selection.image, &containers).map_err(CampaignError::Invalid)?;
        let flags = &command_faults::rename_clashing(&mut table, flags, &mut vary);
        let has_longer_list = command_faults::define_used(&mut table, flags);
        selection.set_nodes(&mut table);
        binary::fill(&mut table, binary.or(selection.binary.as_deref()), &self.directory);
        // A mistake in a file is reported even if a flag replaces it.
        let mut below = Campaign::from_table(table.clone()).map_err(|error| {
            if error.span() == Some(layers::NOWHERE) && !selection.set.is_empty() {
                // Without a text to quote, its second line names the key.
                return CampaignError::Invalid(format!(
                    "--set: {}",
                    error.to_string().trim_end().replace('\n', ", ")
                ));
            }
            self.unparsed(error)
        })?;
        if let Some((flag, ..)) = selection.client().next() {
            if !running::is_external(&table) && !orchestrated::is_orchestrated(&table) {
                let what = "only applies to a cluster that is already running, or to a compose file: add --at or --compose";
                return Err(CampaignError::Invalid(format!("{flag}: {what}")));
            }
            selection.set_client(&mut table);
            below = Campaign::from_table(table.clone()).map_err(|error| {
                CampaignError::Invalid(format!(
                    "the system's client does not support these flags: {}",
                    error.message()
                ))
            })?;
        }

        let mut inherited = self.add_flags(&mut table, &below, flags)?;
        inherited.extend(
            self.entry.iter().filter(|_| self.names_entry).map(|it| ("system".into(), it.name().into())),
        );

        inherited.extend(has_longer_list.then(|| ("nemesis".into(), Value::Null)));
        // The tables of faults belong to the file's own list, and stay in force whichever faults a flag selects.
        let mut rest = table.clone();
        rest.remove("nemesis");
        let mut campaign = Campaign::from_table(rest).map_err(|error| self.unparsed(error))?;
        campaign.nemesis = flags.nemesis.clone().or(below.nemesis);
        campaign.nemesis_options = below.nemesis_options;
        if selection.upgrade_to.is_some() {
            binary::select_upgrade(&mut campaign)?;
        }
        if let Some(entry) = self.entry.as_ref().filter(|_| is_single_server)
            && campaign.nodes.as_ref().is_some_and(|nodes| nodes.0.len() > 1)
        {
            return Err(CampaignError::Invalid(format!(
                "nodes: `{}` is a single server, and more nodes would not share its data; remove `nodes`, or choose \
                 a multi-node variant",
                entry.name()
            )));
        }
        campaign.folder = match table.get("campaign-directory") {
            None => self.directory.clone(),
            Some(value) => {
                let directory = self.directory.join(&campaign.folder);
                if !directory.is_dir() {
                    let what = format!("campaign-directory: {} is not a directory", directory.display());
                    return Err(self.invalid((value.span().start, what)));
                }
                directory
            }
        };
        campaign.server = campaign.about.as_ref().map(|about| Server {
            system: self.entry.as_ref().map(|entry| entry.name().to_owned()),
            variant: name.map(str::to_owned),
            summary: about.summary.clone(),
            overrides: match variant.as_ref().and_then(|variant| variant.overrides.as_ref()) {
                _ if running::is_external(&table) => Vec::new(),
                own => own.unwrap_or(&about.overrides).clone(),
            },
            files: self.entry.clone(),
            binary: binary.filter(|_| !is_adapted).map(str::to_owned),
            ..Server::default()
        });
        if let Some(server) = campaign.server.as_mut().filter(|_| is_adapted) {
            let lost = server.overrides.extract_if(.., |it| !containers.client_overrides.contains(it));
            server.not_run.extend(lost.map(|it| format!("{OWN_SETTINGS}: {it}")));
        }
        for why in stripped.not_run(campaign.nemesis.is_some() || !campaign.schedule.is_empty()) {
            campaign.server.get_or_insert_default().not_run.push(why.into());
        }
        if let Some(sentence) = dropped {
            campaign.server.get_or_insert_default().dropped.push(sentence);
        }
        let mut keys = layers::to_json(&table);
        keys.insert("campaign-directory".into(), campaign.folder.to_string_lossy().into());
        if let Some((binary, about)) = binary.zip(keys.get_mut("about")) {
            about["program"] = [binary].into();
        }
        if let Some(Value::Object(about)) = keys.get_mut("about").filter(|_| is_adapted) {
            // Read again, the document would describe a server on this machine.
            about.retain(|key, _| !["program", "version", "overrides"].contains(&&**key));
        }
        let system = self.entry.iter().map(|entry| ("--system", entry.name().to_owned()));
        campaign.document =
            Document { keys, inherited, selected: system.chain(selection.flags()).collect() }.into();
        let variant =
            variant.or_else(|| Some(campaign.about.as_ref()?.default_variant())).unwrap_or_default();
        let mut set_keys = selection.set_keys();
        set_keys.retain(|key| flags.given().iter().all(|(flag, _)| flag != key));
        Ok(Merged { campaign, variant, vary, containers, is_adapted, table, set_keys })
    }

    /// The entry, the file and the variant of this name, which has these keys.
    fn merge_files(
        &self,
        name: Option<&str>,
        mut keys: Table,
        selection: &Selection,
    ) -> Result<Files, CampaignError> {
        let (mut table, mut overlay) = (self.base.clone(), self.overlay.clone());
        let for_version = |layer: &mut Table| {
            since::take(layer, self.version.as_deref()).map_err(|error| self.invalid(error))
        };
        for layer in for_version(&mut table)? {
            layers::apply(&mut table, layer, &self.base).map_err(|error| self.invalid(error))?;
        }
        let above_overlay = for_version(&mut overlay)?;
        let mut topmost = selection.layer();
        layers::merge(&mut overlay, Table::from_iter(topmost.remove_entry("containers")));
        let (containers, own) =
            Containers::take(&mut table, &mut overlay).map_err(|error| self.unparsed(error))?;
        if let (Some(name), Some(base), false) =
            (name, layers::text(&table, "name"), keys.contains_key("name"))
        {
            // Each variant has its own directory in the store.
            let at = self.variants.get(name).map_or(layers::NOWHERE, Spanned::span);
            let name = Spanned::new(at.clone(), layers::string(format!("{base}-{name}")));
            table.remove("name");
            table.insert(Spanned::new(at, "name".into()), name);
        }
        let sets_servers = selection.set.iter().any(|setting| Setting::is_of_servers(&setting.path));
        let needs_cluster = |flag: &str| flag != "--variant" && (flag != "--set" || sets_servers);
        if !table.contains_key("cluster")
            && let Some((flag, _)) = selection.flags().into_iter().find(|(flag, _)| needs_cluster(flag))
        {
            let what =
                "needs a known system (--system; see `elenchus list systems`) or a campaign with `[cluster]`";
            return Err(CampaignError::Invalid(format!("{flag}: {what}")));
        }

        if let Some(file) = &selection.compose {
            layers::set(&mut overlay, "cluster.compose.file", layers::string(file));
        }
        // The user's file and flags say where the nodes are.
        let mut chosen = overlay.clone();
        layers::merge(&mut chosen, topmost.clone());
        let mut stripped = Stripped::default();
        let mut written = dropped_keys::keys(&table);
        written.retain(|key| self.entry.is_none() || dropped_keys::is_check(key));
        let mut why_dropped = "an image may lack the tools that the known system's commands need";
        let is_adapted = orchestrated::is_orchestrated(&chosen) && !orchestrated::is_orchestrated(&table);
        let has_images =
            !selection.image.is_empty() || [&table, &chosen, &keys].into_iter().any(images::has_images);
        if is_adapted {
            why_dropped = "the containers have their own settings and programs";
            let mut placed = self.layout.clone();
            layers::merge(&mut placed, chosen.clone());
            self.remove_known_audit_commands(&mut table);
            orchestrated::adapt(&mut table, own.orchestrated, (name.unwrap_or_default(), &mut keys), &placed)
                .map_err(|error| self.invalid(error))?;
            layers::merge(&mut table, self.layout.clone());
        } else if (!selection.at.is_empty() || running::is_external(&chosen)) && !running::is_external(&table)
        {
            if let Some((at, key)) = running::server_key(&keys) {
                let what = format!(
                    "the variant `{}` changes `{key}`, which is not possible on a cluster that is already running",
                    name.unwrap_or_default()
                );
                return Err(self.invalid((at, what)));
            }
            if let Some(key) = selection.set_keys().iter().find_map(|key| running::of_servers(key)) {
                let what = "cannot be changed on a cluster that is already running";
                return Err(CampaignError::Invalid(format!("--set: `{key}` {what}")));
            }
            why_dropped = "the cluster is already running";
            running::strip_machine(&mut keys);
            stripped = running::strip(&mut table, layers::get(&chosen, "cluster.control").is_some());
        } else if !selection.hosts.is_empty() || layers::get(&chosen, "cluster.hosts").is_some() {
            // The hosts are the nodes, except that a single server needs only the first.
            if !is_one(if keys.contains_key("nodes") { &keys } else { &table }) {
                table.remove("nodes");
                keys.remove("nodes");
            }
        } else if has_images {
            // Every container has its own `/tmp`.
            written.retain(|key| !key.ends_with(".private-tmp"));
            self.remove_known_audit_commands(&mut table);
            images::adapt(&mut table, own.image).map_err(|error| self.invalid(error))?;
        }

        let kept = dropped_keys::keys(&table);
        written.retain(|key| !kept.contains(key));

        // A hunt must not compact a store that was there before.
        if layers::paths(&chosen)
            .iter()
            .any(|(path, _)| path[0] == "cluster" && path.ends_with(&["unit".into()]))
        {
            table.remove("fault");
        }

        let mut vary = Vary::default();
        // A variant that a flag selects is above the file; one that the file selects is below it.
        let mut upper = [vec![overlay], above_overlay].concat();
        upper.insert(if selection.variant.is_some() { upper.len() } else { 0 }, keys);

        for layer in upper {
            vary.fix(&mut table, &layer);
            layers::apply(&mut table, layer, &self.base).map_err(|error| self.invalid(error))?;
        }
        align_nemesis([&mut table, &mut topmost]);
        vary.fix(&mut table, &topmost);
        layers::apply(&mut table, topmost, &self.base).map_err(|error| self.invalid(error))?;
        if is_adapted {
            orchestrated::complete_roles(&mut table);
        }
        vary.take(&mut table).map_err(|error| self.invalid(error))?;
        let restored = dropped_keys::keys(&table);
        written.retain(|key| !restored.contains(key));
        let dropped = dropped_keys::sentence(written.iter().map(String::as_str), why_dropped);
        Ok(Files { table, stripped, dropped, vary, containers, is_adapted })
    }

    /// A known system's audit needs a shell and tools that an image may lack. The user's own commands stay, and are
    /// refused where they cannot run.
    fn remove_known_audit_commands(&self, campaign: &mut Table) {
        if self.entry.is_some() {
            for key in ["digest", "data-check", "role"] {
                layers::remove(campaign, &format!("cluster.audit.{key}"));
            }
        }
    }

    /// Adds the flags to the table, which says `below`. Returns the values that need no flag. Null marks a key whose
    /// flag is needed whatever its value, because it has removed something.
    fn add_flags(
        &self,
        table: &mut Table,
        below: &Campaign,
        flags: &Campaign,
    ) -> Result<Map<String, Value>, CampaignError> {
        let before: Vec<String> = table.keys().map(ToString::to_string).collect();
        let is_table = |key| table.get(key).is_some_and(|value| value.get_ref().is_table());
        let mut layer = Table::new();
        for (key, value) in flags.given() {
            let key = match &*key {
                // The entry has become the campaign's `[cluster]`.
                "system" if self.entry.is_some() => continue,
                "workload" if is_table("workload") && value == elenchus_workloads::custom::NAME => continue,
                "nemesis" if is_table("nemesis") => "nemesis.faults",
                key => key,
            };
            layers::set(&mut layer, key, layers::from_json(&value));
        }
        // `--nemesis` without `scenarios` switches off those of the file.
        if flags.nemesis.as_ref().is_some_and(|faults| !faults.named().contains(&FaultKind::Scenarios)) {
            layers::retain(table, |key| key != "scenarios" && key != "scenario");
        }
        layers::apply(table, layer, &Table::new()).map_err(|error| self.invalid(error))?;
        let mut inherited = Map::from_iter(below.given());
        if below.custom_workload.is_some() || before.iter().any(|key| !table.contains_key(&**key)) {
            let removing = flags.given().into_iter().filter(|(key, _)| key == "workload" || key == "nemesis");
            inherited.extend(removing.map(|(key, _)| (key, Value::Null)));
        }
        Ok(inherited)
    }

    /// Whether further nodes would be independent servers, not a cluster, with the variant that has these keys.
    fn is_single_server(&self, keys: &Table) -> bool {
        is_one(&self.base)
            && (is_one(keys) || !keys.contains_key("nodes"))
            && ["cluster.command", "cluster.role"].iter().all(|key| layers::get(&self.overlay, key).is_none())
    }
}

/// If `nemesis` is a table in one layer, makes it one in the other. Otherwise a limit for one fault would replace the
/// list of all, and a list would drop the limits.
fn align_nemesis(both: [&mut Table; 2]) {
    let has_table = |layer: &Table| layer.get("nemesis").is_some_and(|value| value.get_ref().is_table());
    if !both.iter().any(|layer| has_table(layer)) {
        return;
    }
    for layer in both.into_iter().filter(|layer| !has_table(layer)) {
        if let Some(list) = layer.remove("nemesis") {
            layers::set(layer, "nemesis.faults", list.into_inner());
        }
    }
}

fn is_one(table: &Table) -> bool {
    table.get("nodes").and_then(|nodes| nodes.get_ref().as_integer()).is_some_and(|n| n.as_str() == "1")
}

#[cfg(test)]
mod tests;
