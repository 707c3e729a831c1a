//! Reads the layers of a campaign: a known system, a file, and their variants.
//!
//! The tables are merged before they are deserialized. The positions in the system's entry follow
//! those in the file, so a position identifies both its file and its line.

use super::about::Variant;
use super::application::ComposedApplication;
use super::catalogue::{self, Unpacked};
use super::layers::{self, Table};
use super::merge::Member;
use super::selection::Selection;
use super::{Campaign, CampaignError, fields, old_keys};
use crate::files::text_file;
use elenchus_secrets::{self as secrets, MARK, Missing};
use elenchus_systems::catalogue::Entry;
use elenchus_systems::described::description::Compose;
use std::path::{Path, PathBuf};
use toml::Spanned;
use toml::de::{DeTable, DeValue};

/// The first line of a trial's `settings.toml`.
pub(crate) const STORED_HEADER: &str = "# The merged settings of this trial, without secrets.";

/// The key of a draft that lists what its user must decide.
pub(crate) const UNDECIDED: &str = "undecided";

/// The texts of a campaign, parsed.
#[derive(Debug, Default)]
pub(crate) struct Source {
    /// The user's file, then the entry and the one that it builds on.
    files: Vec<File>,
    pub(super) has_file: bool,
    pub(super) entry: Option<Unpacked>,
    /// The systems of which that entry consists, if there are several.
    pub(super) members: Vec<Member>,
    /// Whether the file names that entry.
    pub(super) names_entry: bool,
    /// The entry, or else the file.
    pub(super) base: Table,
    /// The file, if there is an entry too.
    pub(super) overlay: Table,
    /// The nodes that were recognised in a compose file.
    pub(super) layout: Table,
    /// The application that was recognised there.
    pub(super) composed: ComposedApplication,
    /// The tables `[variant.NAME]` of both.
    pub(super) variants: Table,
    /// `variant = "NAME"` of the file.
    pub(super) chosen: Option<Spanned<String>>,
    pub(super) directory: PathBuf,
    /// The server's version, once it is known.
    pub(super) version: Option<Vec<u64>>,
}

#[derive(Debug)]
struct File {
    name: PathBuf,
    /// The position of its first byte.
    offset: usize,
    /// Its text after `offset` spaces.
    padded: &'static str,
}

impl Source {
    /// Whether some settings depend on the server's version.
    pub fn depends_on_version(&self) -> bool {
        fields::SINCE.is_set(&self.base) || fields::SINCE.is_set(&self.overlay)
    }

    /// Whether this position is in the user's file, and not in the entry.
    pub(super) fn is_in_file(&self, at: usize) -> bool {
        self.has_file && self.files.first().is_some_and(|file| at < file.padded.len())
    }

    /// Selects the settings for the version in this output of the server.
    pub fn set_version(&mut self, printed: &str) {
        self.version = super::versions::version_in(printed);
    }

    /// Reports a mistake in the settings for another version than the installed one.
    fn check_all_versions(&mut self) -> Result<(), CampaignError> {
        self.version = Some(vec![u64::MAX]);
        let merged = self.merge(&Selection::default(), &Campaign::default(), None);
        self.version = None;
        match merged {
            Err(error @ CampaignError::Parse { .. }) => Err(error),
            _ => Ok(()),
        }
    }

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
            if let Some(at) = text.find(MARK).filter(|_| text.contains(STORED_HEADER)) {
                let what = format!(
                    "a secret was left out here: replace each `{MARK}`, or use the original campaign"
                );
                return Err(source.invalid((at, what)));
            }
            Missing::check(&secrets::restored(&text))
                .map_err(|missing| CampaignError::Invalid(format!("{}: {missing}", path.display())))?;
            source.base.iter_mut().for_each(|(_, value)| layers::map_strings(value, &secrets::restored));
            source.refuse_draft()?;
            let absolute = std::path::absolute(path).map_err(unreadable)?;
            source.directory = absolute.parent().map_or_else(PathBuf::new, Path::to_path_buf);
        }
        if let Some(list) = fields::SYSTEMS.get(&source.base) {
            fields::SYSTEM.set(&mut source.base, list.join(","));
        }
        let named = fields::SYSTEM.get(&source.base);
        let system = system.or(named.as_deref()).filter(|name| !is_own(name));
        if let Some(list) = system.filter(|names| names.contains(',')) {
            let entries = catalogue::listed(list, is_own);
            source.add_members(entries.map_err(|why| CampaignError::Invalid(format!("system: {why}")))?)?;
        } else if let Some(entry) = system.and_then(catalogue::named) {
            source.add_entry(entry)?;
        }
        source.names_entry = source.entry.is_some() && named.as_deref() == system;
        let variants = [&mut source.base, &mut source.overlay].map(|layer| fields::VARIANT.remove(layer));
        for variants in variants.into_iter().flatten() {
            source.add_variants(variants)?;
        }
        if source.has_file && source.depends_on_version() {
            source.check_all_versions()?;
        }
        // A mistake in the user's own variant is reported even if another one runs.
        let own = source
            .variants
            .keys()
            .filter(|name| path.is_some() && source.file_at(name.span().start) == Some(0));
        for name in own {
            let merged =
                source.merge(&Selection::default().with_variant(name.get_ref()), &Campaign::default(), None);
            if let Err(error @ CampaignError::Parse { .. }) = merged {
                return Err(error);
            }
        }
        Ok(source)
    }

    /// Refuses a draft of `init` that still has open questions.
    fn refuse_draft(&mut self) -> Result<(), CampaignError> {
        let Some(questions) = self.base.remove(UNDECIDED) else { return Ok(()) };
        let at = questions.span().start;
        let questions: Vec<String> = layers::read(questions).map_err(|error| self.unparsed(error))?;
        if questions.is_empty() {
            return Ok(());
        }
        let list = questions.join("\n  - ");
        Err(self.invalid((
            at,
            format!("this draft has open questions; settle them, then remove `{UNDECIDED}`:\n  - {list}"),
        )))
    }

    /// A known system and a compose file, if nothing says which of its services are the nodes.
    pub fn unplaced(&self, selection: &Selection) -> Option<(&'static str, Compose)> {
        // A file that `init NAME` wrote has the system's name.
        let system = match &self.entry {
            Some(entry) => catalogue::named(&entry.name())?.name,
            None if fields::COMPOSE.is_set(&self.base) => return None,
            None => catalogue::named(&fields::NAME.get(&self.base)?)?.name,
        };
        let mut cluster = layers::to_json(&self.overlay).remove("cluster").unwrap_or_default();
        let has_nodes = |section: &serde_json::Value| !section["nodes"].is_null();
        let mut roles = cluster["role"].as_object().into_iter().flat_map(|roles| roles.values());
        if has_nodes(&cluster["compose"]) || roles.any(has_nodes) {
            return None;
        }
        let mut keys = cluster
            .get_mut("compose")
            .and_then(|it| it.as_object_mut())
            .map(std::mem::take)
            .unwrap_or_default();
        keys.extend(selection.compose.iter().map(|file| ("file".into(), file.as_str().into())));
        // A mistake in the table is reported when the campaign is read.
        let mut compose: Compose = serde_json::from_value(keys.into()).ok()?;
        for path in compose.overrides.iter_mut().chain([&mut compose.file]) {
            *path = self.directory.join(&*path);
        }
        Some((system, compose))
    }

    /// Adds keys that say which containers are the nodes. The variant and the file override them.
    pub fn set_layout(&mut self, keys: &serde_json::Value) {
        self.layout = layers::from_json(keys).as_table().cloned().unwrap_or_default();
    }

    /// Adds the services of the compose file that belong to the application.
    pub fn set_application(&mut self, composed: ComposedApplication) {
        self.composed = composed;
    }

    fn parse(&mut self, name: PathBuf, text: &str) -> Result<Table, CampaignError> {
        let offset = self.files.last().map_or(0, |file| file.padded.len() + 1);
        // Parsed tables borrow their text, and a command reads only a few campaigns.
        let padded: &str = (" ".repeat(offset) + text).leak();
        let parsed = DeTable::parse(padded).map(Spanned::into_inner);
        self.files.push(File { name: name.clone(), offset, padded });
        let mut table = parsed.map_err(|error| quoting(name, text, error))?;
        old_keys::rename(&mut table).map_err(|error| self.invalid(error))?;
        Ok(table)
    }

    fn add_entry(&mut self, entry: &'static Entry) -> Result<(), CampaignError> {
        let unpacked = unpack(vec![entry])?;
        let mut table = self.parse_entry(entry)?;
        if self.has_file {
            layers::anchor(&mut table, &unpacked.path().to_string_lossy());
        }
        self.put_below_file(table, unpacked);
        Ok(())
    }

    fn add_members(&mut self, entries: Vec<&'static Entry>) -> Result<(), CampaignError> {
        let unpacked = unpack(entries.clone())?;
        for entry in entries {
            let mut table = self.parse_entry(entry)?;
            fields::VARIANT.remove(&mut table);
            layers::anchor(&mut table, &unpacked.path().join(entry.name).to_string_lossy());
            self.members.push(Member { name: entry.name, entry: table, binary: None, version: None });
        }
        self.put_below_file(self.combined()?, unpacked);
        Ok(())
    }

    /// The campaign of an entry, above the one that it builds on.
    fn parse_entry(&mut self, entry: &Entry) -> Result<Table, CampaignError> {
        let mut parse =
            |entry: &Entry| self.parse(format!("the entry `{}`", entry.name).into(), entry.campaign());
        let mut table = parse(entry)?;
        if let Some(mut parent) = catalogue::parent(entry).map(parse).transpose()? {
            fields::VARIANT.remove(&mut parent);
            fields::SYSTEM.remove(&mut table);
            layers::apply(&mut parent, table, &Table::new()).map_err(|error| self.invalid(error))?;
            table = parent;
        }
        Ok(table)
    }

    fn put_below_file(&mut self, table: Table, unpacked: Unpacked) {
        if !self.has_file {
            self.directory = unpacked.path().into();
        }
        self.overlay = std::mem::replace(&mut self.base, table);
        fields::SYSTEM.remove(&mut self.overlay);
        self.entry = Some(unpacked);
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
                        Some(keys) if fields::SYSTEM.is_set(keys) || fields::VARIANT.is_set(keys) => {
                            "cannot set `system` or `variant`"
                        }
                        Some(_) => continue,
                    };
                    return Err(self.invalid((key.span().start, format!("variant.{name}: {what}"))));
                }
                let system = self.entry.as_ref().map(Unpacked::name).unwrap_or_default();
                layers::retain(&mut self.variants, |name| {
                    !variants.contains_key(name) || catalogue::is_extended(&system, name)
                });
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
        // No text describes several entries together, but the trial's merged settings do.
        if !self.has_file && !self.members.is_empty() {
            return None;
        }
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

    /// Whether the file has its own expectation for the campaign without a variant.
    pub fn has_own_expectation(&self) -> bool {
        fields::EXPECT.is_set(&self.overlay)
    }

    /// The keys of the selected variant, and what it expects.
    pub fn variant(&self, name: &str, at: Option<usize>) -> Result<(Table, Variant), CampaignError> {
        let Some(value) = self.variants.get(name) else {
            let known: Vec<String> =
                [Variant::DEFAULT.to_owned()].into_iter().chain(self.variants()).collect();
            let others = match known.len() {
                1 => "select a system with --system, or define it in [variant.NAME]".into(),
                _ => super::similar::expected(name, &Vec::from_iter(known.iter().map(String::as_str))),
            };
            let what = format!("variant: unknown variant `{name}`: {others}");
            return Err(at.map_or(CampaignError::Invalid(format!("--{what}")), |at| self.invalid((at, what))));
        };
        let variant = layers::read(value.clone()).map_err(|error| self.unparsed(error))?;
        let mut keys = value.get_ref().as_table().cloned().unwrap_or_default();
        layers::retain(&mut keys, |key| !Variant::KEYS.contains(&key));
        Ok((keys, variant))
    }

    pub(super) fn file_at(&self, at: usize) -> Option<usize> {
        self.files.iter().position(|file| (file.offset..=file.padded.len()).contains(&at))
    }

    /// The file and line of a position, if a file has it.
    pub(super) fn place(&self, at: usize) -> Option<String> {
        let file = &self.files[self.file_at(at)?];
        let line = file.padded.bytes().take(at).filter(|byte| *byte == b'\n').count() + 1;
        Some(format!("{}: line {line}", file.name.display()))
    }

    /// The same, if the position is in the user's file.
    pub fn place_in_file(&self, at: usize) -> Option<String> {
        self.place(at).filter(|_| self.has_file && self.file_at(at) == Some(0))
    }

    pub(super) fn invalid(&self, (at, what): (usize, String)) -> CampaignError {
        CampaignError::Invalid(self.place(at).map(|place| place + ": ").unwrap_or_default() + &what)
    }

    /// The name of the user's file, or else of the entry.
    pub(super) fn name(&self) -> Option<&Path> {
        self.files.first().map(|file| &*file.name)
    }

    pub(super) fn unparsed(&self, mut error: toml::de::Error) -> CampaignError {
        let index = error.span().map_or(Some(0), |span| self.file_at(span.start));
        let Some(file) = index.and_then(|index| self.files.get(index)) else {
            return CampaignError::Invalid(error.message().into());
        };
        // With the text, the error names line and column.
        error.set_input(Some(file.padded));
        quoting(file.name.clone(), file.padded, error)
    }
}

fn unpack(entries: Vec<&'static Entry>) -> Result<Unpacked, CampaignError> {
    let name = entries[0].name;
    Unpacked::new(entries).map_err(|error| {
        CampaignError::Invalid(format!(
            "cannot write the files of `{name}` to a temporary directory: {error}"
        ))
    })
}

/// An error that quotes a line of a file. No plan will be made from which its secrets could be learned.
fn quoting(path: PathBuf, text: &str, error: toml::de::Error) -> CampaignError {
    secrets::learn(&text.into());
    CampaignError::Parse { path, error: Box::new(error) }
}
