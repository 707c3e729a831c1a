//! Reads a campaign from its sources: a known system, a file, a variant and flags.
//!
//! The tables are merged before they are deserialized. The positions in the system's entry follow
//! those in the file, so a position identifies both its file and its line.

use super::about::Variant;
use super::layers::{self, Table};
use super::running::{self, Stripped};
use super::selection::Selection;
use super::{Campaign, CampaignError, lines, old_keys};
use crate::catalogue::{self, Unpacked};
use crate::plan::Server;
use crate::planner::Impossible;
use crate::text_file;
use elenchus_systems::catalogue::Entry;
use std::path::{Path, PathBuf};
use toml::Spanned;
use toml::de::{DeTable, DeValue};

/// The texts of a campaign, parsed.
#[derive(Debug, Default)]
pub(crate) struct Source {
    /// The user's file, then the entry and the one that it builds on.
    files: Vec<File>,
    has_file: bool,
    entry: Option<Unpacked>,
    /// The entry, or else the file.
    base: Table,
    /// The file, if there is an entry too.
    overlay: Table,
    /// The tables `[variant.NAME]` of both.
    variants: Table,
    /// `variant = "NAME"` of the file.
    chosen: Option<Spanned<String>>,
    directory: PathBuf,
}

#[derive(Debug)]
struct File {
    name: PathBuf,
    /// The position of its first byte.
    offset: usize,
    /// Its text after `offset` spaces.
    padded: &'static str,
}

/// A campaign with one variant.
pub(crate) struct Merged {
    pub campaign: Campaign,
    pub variant: Variant,
    pub stripped: Stripped,
    /// Whether further nodes would be independent servers, not a cluster.
    pub is_single_server: bool,
    table: Table,
}

impl Source {
    /// Reads the file, and the entry of the system that the flag or else the file names. `is_own`
    /// says whether a user's program has added a system of that name.
    pub fn read(
        path: Option<&Path>,
        system: Option<&str>,
        is_own: &dyn Fn(&str) -> bool,
    ) -> Result<Source, CampaignError> {
        let mut source = Source { has_file: path.is_some(), ..Source::default() };
        if let Some(path) = path {
            let unreadable = |error| CampaignError::Read { path: path.into(), error };
            let text = text_file::read(path).map_err(unreadable)?;
            if text.trim().is_empty() {
                return Err(CampaignError::Empty(path.into()));
            }
            source.base = source.parse(path.into(), &text)?;
            let absolute = std::path::absolute(path).map_err(unreadable)?;
            source.directory = absolute.parent().map_or_else(PathBuf::new, Path::to_path_buf);
        }
        let system = system.or(layers::text(&source.base, "system")).filter(|name| !is_own(name));
        if let Some(entry) = system.and_then(catalogue::named) {
            source.add_entry(entry)?;
        }
        for variants in
            [source.base.remove("variant"), source.overlay.remove("variant")].into_iter().flatten()
        {
            source.add_variants(variants)?;
        }
        // A mistake in the user's own variant is reported even if another one runs.
        let own = source
            .variants
            .keys()
            .filter(|name| path.is_some() && source.file_at(name.span().start) == Some(0));
        for name in own {
            let merged = source.merge(&Selection::default().with_variant(name.get_ref()), None);
            if let Err(error @ CampaignError::Parse { .. }) = merged {
                return Err(error);
            }
        }
        Ok(source)
    }

    fn parse(&mut self, name: PathBuf, text: &str) -> Result<Table, CampaignError> {
        let offset = self.files.last().map_or(0, |file| file.padded.len() + 1);
        // Parsed tables borrow their text, and a command reads only a few campaigns.
        let padded: &str = (" ".repeat(offset) + text).leak();
        let parsed = DeTable::parse(padded).map(Spanned::into_inner);
        self.files.push(File { name: name.clone(), offset, padded });
        let mut table =
            parsed.map_err(|error| CampaignError::Parse { path: name, error: Box::new(error) })?;
        old_keys::rename(&mut table).map_err(|error| self.invalid(error))?;
        Ok(table)
    }

    fn add_entry(&mut self, entry: &'static Entry) -> Result<(), CampaignError> {
        let unpacked = Unpacked::new(entry).map_err(|error| {
            let name = entry.name;
            CampaignError::Invalid(format!(
                "cannot write the files of `{name}` to a temporary directory: {error}"
            ))
        })?;
        let mut parse =
            |entry: &Entry| self.parse(format!("the entry `{}`", entry.name).into(), entry.campaign());
        let mut table = parse(entry)?;
        if let Some(mut parent) = catalogue::parent(entry).map(parse).transpose()? {
            parent.remove("variant");
            table.remove("system");
            layers::apply(&mut parent, table, &Table::new()).map_err(|error| self.invalid(error))?;
            table = parent;
        }
        match self.has_file {
            false => self.directory = unpacked.path().into(),
            true => layers::anchor(&mut table, &unpacked.path().to_string_lossy()),
        }
        self.overlay = std::mem::replace(&mut self.base, table);
        self.overlay.remove("system");
        self.entry = Some(unpacked);
        Ok(())
    }

    fn add_variants(&mut self, value: layers::Value) -> Result<(), CampaignError> {
        let span = value.span();
        match value.into_inner() {
            DeValue::String(name) => self.chosen = Some(Spanned::new(span, name.into_owned())),
            DeValue::Table(variants) => {
                for (key, variant) in &variants {
                    let name = &**key.get_ref();
                    let is_plain = name.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c));
                    let what = match variant.get_ref().as_table() {
                        None => "must be a table",
                        Some(_) if !is_plain || !(1..=40).contains(&name.len()) => {
                            "a name must have 1 to 40 letters, digits, - and _"
                        }
                        Some(_) if name == Variant::DEFAULT => {
                            "this name is reserved for the campaign without a variant: rename it"
                        }
                        Some(keys) if keys.contains_key("system") || keys.contains_key("variant") => {
                            "cannot set `system` or `variant`"
                        }
                        Some(_) => continue,
                    };
                    return Err(self.invalid((key.span().start, format!("variant.{name}: {what}"))));
                }
                layers::merge(&mut self.variants, variants);
            }
            _ => {
                return Err(
                    self.invalid((span.start, "variant: expected a name, or tables `[variant.NAME]`".into()))
                );
            }
        }
        Ok(())
    }

    /// The text that a trial keeps: the user's file, or else the entry.
    pub fn text(&self) -> Option<&str> {
        self.files.first().map(|file| file.padded)
    }

    /// The variant that the file selects.
    pub fn chosen(&self) -> Option<&str> {
        self.chosen.as_ref().map(|name| name.get_ref().as_str())
    }

    /// The names of the variants: the entry's, then the file's, each in the order of its text.
    pub fn variants(&self) -> Vec<String> {
        let mut names: Vec<_> = self.variants.keys().collect();
        names.sort_by_key(|name| (std::cmp::Reverse(self.file_at(name.span().start)), name.span().start));
        names.into_iter().map(|name| name.get_ref().to_string()).collect()
    }

    /// The dotted keys with which the file changes a variant whose expectation is the entry's.
    pub fn changed_keys(&self, variant: &str) -> Vec<String> {
        let of_variant = self.variants.get(variant).and_then(|keys| keys.get_ref().as_table());
        let expect = of_variant.map_or(layers::get(&self.overlay, "about.expect"), |keys| keys.get("expect"));
        let is_in_file = |at: usize| self.file_at(at) == Some(0);
        if self.entry.is_none() || !self.has_file || expect.is_some_and(|it| is_in_file(it.span().start)) {
            return Vec::new();
        }
        let mut changed = Vec::new();
        let mut pending: Vec<(String, &Table)> =
            [&self.overlay].into_iter().chain(of_variant).map(|it| (String::new(), it)).collect();
        while let Some((prefix, table)) = pending.pop() {
            for (key, value) in table {
                let key = format!("{prefix}{}", key.get_ref());
                match value.get_ref() {
                    DeValue::Table(inner) if !inner.is_empty() => pending.push((key + ".", inner)),
                    _ if !is_in_file(value.span().start) => {}
                    DeValue::Array(keys) if key == "unset" => {
                        changed
                            .extend(keys.iter().filter_map(|key| Some(key.get_ref().as_str()?.to_owned())));
                    }
                    _ => changed.push(key),
                }
            }
        }
        changed
    }

    /// Whether the file has its own expectation for the campaign without a variant.
    pub fn has_own_expectation(&self) -> bool {
        layers::get(&self.overlay, "about.expect").is_some()
    }

    /// The keys of the selected variant, and what it expects.
    pub fn variant(&self, name: &str, at: Option<usize>) -> Result<(Table, Variant), CampaignError> {
        let Some(value) = self.variants.get(name) else {
            let known: Vec<String> =
                [Variant::DEFAULT.to_owned()].into_iter().chain(self.variants()).collect();
            let others = match known.len() {
                1 => "select a system with --system, or define it in [variant.NAME]".into(),
                _ => format!("expected one of {}", known.join(", ")),
            };
            let what = format!("variant: unknown variant `{name}`: {others}");
            return Err(at.map_or(CampaignError::Invalid(format!("--{what}")), |at| self.invalid((at, what))));
        };
        let variant = layers::read(value.clone()).map_err(|error| self.unparsed(error))?;
        let mut keys = value.get_ref().as_table().cloned().unwrap_or_default();
        layers::retain(&mut keys, |key| !Variant::KEYS.contains(&key));
        Ok((keys, variant))
    }

    /// The campaign with these flags. `binary` is the server's program, once it has been found.
    pub fn merge(&self, selection: &Selection, binary: Option<&str>) -> Result<Merged, CampaignError> {
        let name = selection.variant.as_deref().or(self.chosen()).filter(|name| *name != Variant::DEFAULT);
        let at = self.chosen.as_ref().filter(|_| selection.variant.is_none()).map(|name| name.span().start);
        let (mut keys, variant) = name.map(|name| self.variant(name, at)).transpose()?.unzip();
        let keys = keys.get_or_insert_default();
        let (mut table, overlay) = (self.base.clone(), self.overlay.clone());
        let is_one = |table: &Table| {
            table
                .get("nodes")
                .and_then(|nodes| nodes.get_ref().as_integer())
                .is_some_and(|n| n.as_str() == "1")
        };
        let is_single_server = self.entry.is_some()
            && is_one(&table)
            && (is_one(keys) || !keys.contains_key("nodes"))
            && layers::get(&overlay, "cluster.command").or(layers::get(&overlay, "cluster.role")).is_none();
        if let (Some(name), Some(base), false) =
            (name, layers::text(&table, "name"), keys.contains_key("name"))
        {
            // Each variant has its own directory in the store.
            let name = layers::string(format!("{base}-{name}"));
            layers::set(&mut table, "name", name);
        }
        if !table.contains_key("cluster")
            && let Some((flag, _)) = selection.flags().into_iter().find(|(flag, _)| *flag != "--variant")
        {
            let what = "needs a known system (--system; see `elenchus list`) or a campaign with `[cluster]`";
            return Err(CampaignError::Invalid(format!("{flag}: {what}")));
        }

        let mut stripped = Stripped::default();
        if (!selection.at.is_empty() || running::is_external(&overlay)) && !running::is_external(&table) {
            if let Some((at, key)) = running::server_key(keys) {
                let what = format!(
                    "the variant `{}` changes `{key}`, which is not possible on a cluster that is already running",
                    name.unwrap_or_default()
                );
                return Err(self.invalid((at, what)));
            }
            running::strip_machine(keys);
            stripped = running::strip(&mut table, layers::get(&overlay, "cluster.control").is_some());
        } else if !selection.hosts.is_empty() || layers::get(&overlay, "cluster.hosts").is_some() {
            // The hosts are the nodes, except that a single server needs only the first.
            if !is_one(if keys.contains_key("nodes") { keys } else { &table }) {
                table.remove("nodes");
                keys.remove("nodes");
            }
        }

        // Flags override the file, and the file overrides the variant that it selects.
        let keys = std::mem::take(keys);
        for layer in if selection.variant.is_some() { [overlay, keys] } else { [keys, overlay] } {
            layers::apply(&mut table, layer, &self.base).map_err(|error| self.invalid(error))?;
        }
        selection.set_nodes(&mut table);
        fill_binary(&mut table, binary.or(selection.binary.as_deref()));
        let mut campaign = Campaign::from_table(table.clone()).map_err(|error| self.unparsed(error))?;
        if let Some((flag, ..)) = selection.client().next() {
            if !running::is_external(&table) {
                let what = "only applies to a cluster that is already running: list its nodes with --at";
                return Err(CampaignError::Invalid(format!("{flag}: {what}")));
            }
            selection.set_client(&mut table);
            campaign = Campaign::from_table(table.clone()).map_err(|error| {
                CampaignError::Invalid(format!(
                    "the system's client does not support these flags: {}",
                    error.message()
                ))
            })?;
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
        campaign.selected = selection.flags();
        campaign.selected.splice(..0, self.entry.as_ref().map(|entry| ("--system", entry.name().to_owned())));
        campaign.server = campaign.about.as_ref().map(|about| Server {
            system: self.entry.as_ref().map(|entry| entry.name().to_owned()),
            variant: name.map(str::to_owned),
            summary: about.summary.clone(),
            overrides: match variant.as_ref().and_then(|variant| variant.overrides.as_ref()) {
                _ if running::is_external(&table) => Vec::new(),
                own => own.unwrap_or(&about.overrides).clone(),
            },
            files: self.entry.clone(),
            ..Server::default()
        });
        let variant =
            variant.or_else(|| Some(campaign.about.as_ref()?.default_variant())).unwrap_or_default();
        Ok(Merged { campaign, variant, stripped, is_single_server, table })
    }

    /// The message of a planner's error, with its file and line. `is_flag`: a flag has set its key.
    pub fn describe(&self, merged: &Merged, impossible: &Impossible, is_flag: bool) -> String {
        let Impossible { key, what, at } = impossible;
        let at = at.or_else(|| match *key {
            "cluster" => lines::offset(&merged.table, &format!("cluster.{what}")),
            _ => merged.table.get_key_value(*key).filter(|_| !is_flag).map(|(key, _)| key.span().start),
        });
        match (at, self.files.first()) {
            (Some(at), _) => self.invalid((at, impossible.to_string())).to_string(),
            // The file calls this table `cluster`.
            (None, Some(file)) if *key == "simulation" => format!("{}: cluster: {what}", file.name.display()),
            (None, _) => format!("--{impossible}"),
        }
    }

    fn file_at(&self, at: usize) -> Option<usize> {
        self.files.iter().position(|file| (file.offset..=file.padded.len()).contains(&at))
    }

    fn invalid(&self, (at, what): (usize, String)) -> CampaignError {
        let Some(file) = self.file_at(at).map(|index| &self.files[index]) else {
            return CampaignError::Invalid(what);
        };
        let line = file.padded.bytes().take(at).filter(|byte| *byte == b'\n').count() + 1;
        CampaignError::Invalid(format!("{}: line {line}: {what}", file.name.display()))
    }

    fn unparsed(&self, mut error: toml::de::Error) -> CampaignError {
        let index = error.span().map_or(Some(0), |span| self.file_at(span.start));
        let Some(file) = index.and_then(|index| self.files.get(index)) else {
            return CampaignError::Invalid(error.message().into());
        };
        // With the text, the error names line and column.
        error.set_input(Some(file.padded));
        CampaignError::Parse { path: file.name.clone(), error: Box::new(error) }
    }
}

/// Replaces `{binary}` and `{bindir}`. A program that has not been found is planned as its first candidate.
fn fill_binary(campaign: &mut Table, found: Option<&str>) {
    let first =
        layers::get(campaign, "about.program").and_then(|list| list.get_ref().get(0)?.get_ref().as_str());
    let Some(binary) = first.map(|first| found.unwrap_or(first).to_owned()) else { return };
    let fill = |text: &str| {
        let text = layers::fill(text, "{binary}", &binary);
        match binary.rsplit_once('/') {
            Some((directory, _)) => layers::fill(&text, "{bindir}", directory),
            None => layers::fill(&layers::fill(&text, "{bindir}/", ""), "{bindir}", "."),
        }
    };
    for key in ["cluster", "requires", "nemesis"] {
        campaign.get_mut(key).into_iter().for_each(|value| layers::map_strings(value, &fill));
    }
    let version = layers::table_mut(campaign, "about").and_then(|about| about.get_mut("version"));
    version.into_iter().for_each(|value| layers::map_strings(value, &fill));
}
