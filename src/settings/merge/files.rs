//! Merges the known system, the variant, the user's file and `--set`.

use super::ChosenVariant;
use super::relocation::{LeftOut, Relocating, Relocation};
use crate::settings::containers::{Containers, orchestrated};
use crate::settings::layers::{self, Table};
use crate::settings::selection::Selection;
use crate::settings::source::Source;
use crate::settings::{CampaignError, Setting, Vary, fields, since};
use toml::Spanned;

/// The merged document.
pub(super) struct Files {
    pub table: Table,
    pub relocation: Relocation,
    pub left_out: LeftOut,
    pub vary: Vary,
    pub containers: Containers,
}

impl Source {
    pub(super) fn merge_files(
        &self,
        variant: &ChosenVariant<'_>,
        selection: &Selection,
    ) -> Result<Files, CampaignError> {
        let mut table = self.base.clone();
        for layer in self.take_for_version(&mut table)? {
            self.apply(&mut table, layer)?;
        }
        let mut overlay = self.overlay.clone();
        let above_overlay = self.take_for_version(&mut overlay)?;
        let mut topmost = selection.layer();
        layers::merge(&mut overlay, Table::from_iter(topmost.remove_entry(fields::CONTAINERS.key())));
        let (containers, for_containers) =
            Containers::take(&mut table, &mut overlay).map_err(|error| self.unparsed(error))?;
        self.name_after_variant(&mut table, variant);
        require_cluster(&table, selection)?;

        if let Some(file) = &selection.compose {
            fields::COMPOSE_FILE.set(&mut overlay, file);
        }
        // The user's file and flags say where the nodes are.
        let mut chosen = overlay.clone();
        layers::merge(&mut chosen, topmost.clone());
        let mut of_variant = variant.keys.clone();
        let relocating = Relocating {
            source: self,
            selection,
            chosen: &chosen,
            base: &mut table,
            variant_name: variant.name.unwrap_or_default(),
            variant: &mut of_variant,
        };
        let relocation = relocating.relocation();
        let mut left_out = relocating.adapt(relocation, for_containers)?;

        // A variant that a flag selects is above the file; one that the file selects is below it.
        let mut upper = [vec![overlay], above_overlay].concat();
        upper.insert(if selection.variant.is_some() { upper.len() } else { 0 }, of_variant);
        let mut vary = Vary::default();
        for layer in upper {
            vary.fix(&mut table, &layer);
            self.apply(&mut table, layer)?;
        }
        align_nemesis([&mut table, &mut topmost]);
        vary.fix(&mut table, &topmost);
        self.apply(&mut table, topmost)?;

        if relocation == Relocation::Orchestrated {
            orchestrated::complete_roles(&mut table);
        }
        vary.take(&mut table).map_err(|error| self.invalid(error))?;
        left_out.forget_restored(&table);
        Ok(Files { table, relocation, left_out, vary, containers })
    }

    fn apply(&self, table: &mut Table, layer: Table) -> Result<(), CampaignError> {
        layers::apply(table, layer, &self.base).map_err(|error| self.invalid(error))
    }

    /// Takes the tables `[about.since]` out of a layer, and returns those that apply to the server's version.
    fn take_for_version(&self, layer: &mut Table) -> Result<Vec<Table>, CampaignError> {
        since::take(layer, self.version.as_deref()).map_err(|error| self.invalid(error))
    }

    /// Gives each variant its own directory in the store.
    fn name_after_variant(&self, table: &mut Table, variant: &ChosenVariant<'_>) {
        let (Some(suffix), Some(base)) = (variant.name, fields::NAME.get(table)) else { return };
        if fields::NAME.is_set(&variant.keys) {
            return;
        }
        let at = self.variants.get(suffix).map_or(layers::NOWHERE, Spanned::span);
        let name = Spanned::new(at.clone(), layers::string(format!("{base}-{suffix}")));
        fields::NAME.remove(table);
        table.insert(Spanned::new(at, fields::NAME.key().into()), name);
    }
}

/// Refuses the flags that change `[cluster]` if the campaign has none.
fn require_cluster(table: &Table, selection: &Selection) -> Result<(), CampaignError> {
    let sets_servers = selection.set.iter().any(|setting| Setting::is_of_servers(&setting.path));
    let needs_cluster = |flag: &str| {
        !["--variant", "--setup", "--worker"].contains(&flag) && (flag != "--set" || sets_servers)
    };
    match selection.flags().into_iter().find(|(flag, _)| needs_cluster(flag)) {
        Some((flag, _)) if !fields::CLUSTER.is_set(table) => {
            let what =
                "needs a known system (--system; see `elenchus list systems`) or a campaign with `[cluster]`";
            Err(CampaignError::Invalid(format!("{flag}: {what}")))
        }
        _ => Ok(()),
    }
}

/// If `nemesis` is a table in one layer, makes it one in the other. Otherwise a limit for one fault would replace the
/// list of all, and a list would drop the limits.
fn align_nemesis(both: [&mut Table; 2]) {
    let has_table = |layer: &Table| fields::NEMESIS.table(layer).is_some();
    if !both.iter().any(|layer| has_table(layer)) {
        return;
    }
    for layer in both.into_iter().filter(|layer| !has_table(layer)) {
        if let Some(list) = fields::NEMESIS.remove(layer) {
            fields::FAULT_LIST.put(layer, list.into_inner());
        }
    }
}
