//! Known systems: campaigns that are embedded in the program, with their files.

use elenchus_host::scratch::Scratch;
use elenchus_systems::catalogue::{ENTRIES, Entry};
use std::collections::BTreeMap;
use std::fs::OpenOptions;
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::sync::Arc;

/// Entries with another name that users know their server by.
pub(crate) const ALSO_TESTS: [(&str, &str); 3] =
    [("redis", "valkey"), ("mysql", "mariadb"), ("postgres", "postgresql")];

/// The variants that came with their entries, and whose names were therefore never free. No row may grow.
const FIRST_VARIANTS: &[(&str, &str)] = &[
    ("cockroachdb", "bank read-committed register write-skew"),
    ("consul", "default-reads delayed-heartbeats fenced-locks locks scenarios stale-reads transactions"),
    ("etcd", "fenced-locks locks no-fsync power scenarios serializable-reads set transactions watch"),
    ("galera", "lost-update read-committed stale-reads"),
    ("mongodb", "local-reads scenarios transactions w1"),
    ("mysql", "crash lost-update read-committed read-uncommitted repeatable-read"),
    ("postgres", "non-repeatable-read read-committed read-uncommitted repeatable-read write-skew"),
    ("redis", "everysec power sentinel transactions"),
    ("tidb", "bank pessimistic read-committed register write-skew"),
    ("tikv", "clock-skew moving-leaders register"),
    ("yugabytedb", "bank read-committed repeatable-read write-skew"),
    ("zookeeper", "diff-sync fenced-locks locks plain-reads scenarios sequential transactions"),
    ("nats", "damage direct-gets kv monotonic-reads power split-brain"),
    ("patroni", "asynchronous etcd3 predicates replica-reads"),
    ("rabbitmq", "backlog ordered power transient"),
    ("s3", "counter listing"),
    ("kafka", "acks-1 idempotent late-commit log power read-uncommitted transactions-v1 unclean-election"),
    ("cassandra", "one paxos-v2 quorum set set-paxos-v2 timestamps"),
    ("seaweedfs", "listing long-pause store-crash versioned versioned-crash"),
];

/// Whether a user's table of this name extends the entry's variant. Otherwise it replaces that, since it may be older.
pub(super) fn is_extended(system: &str, variant: &str) -> bool {
    FIRST_VARIANTS
        .iter()
        .any(|(entry, names)| *entry == system && names.split(' ').any(|name| name == variant))
}

/// The known system of this name.
pub(crate) fn named(name: &str) -> Option<&'static Entry> {
    ENTRIES.iter().find(|entry| entry.name == name)
}

/// The known systems of a list with commas. `is_own` says whether a user's program has added a system of that name.
pub(super) fn listed(names: &str, is_own: &dyn Fn(&str) -> bool) -> Result<Vec<&'static Entry>, String> {
    let mut entries: Vec<&Entry> = Vec::new();
    for name in names.split(',').map(str::trim) {
        let known = if is_own(name) { None } else { named(name) };
        let Some(entry) = known else {
            let known = Vec::from_iter(ENTRIES.iter().map(|entry| entry.name));
            let others = match ALSO_TESTS.iter().find(|(_, other)| *other == name) {
                Some((entry, _)) => format!("use `{entry}`"),
                None => super::similar::expected(name, &known),
            };
            return Err(format!("only known systems can be combined, and `{name}` is not one: {others}"));
        };
        if entries.iter().any(|earlier| earlier.name == name) {
            return Err(format!("`{name}` is listed twice; a trial has one server of each system"));
        }
        entries.push(entry);
    }
    Ok(entries)
}

/// The entries that start their own servers, and so can be planned without further flags.
#[cfg(test)]
pub(crate) fn with_servers() -> impl Iterator<Item = &'static Entry> {
    ENTRIES.iter().filter(|entry| !entry.campaign().contains("\nexternal = true"))
}

/// Writes a file that must not exist yet, and its directory. A script becomes executable.
pub(crate) fn create(path: &Path, bytes: &[u8]) -> io::Result<()> {
    path.parent().map_or(Ok(()), std::fs::create_dir_all)?;
    let mode = if bytes.starts_with(b"#!") { 0o777 } else { 0o666 };
    OpenOptions::new().write(true).create_new(true).mode(mode).open(path)?.write_all(bytes)
}

/// The entry that this one builds on, with the key `system`.
pub(crate) fn parent(entry: &Entry) -> Option<&'static Entry> {
    // The key precedes all tables. Parsing those too would take a fifth of the time for planning.
    let top = entry.campaign().split("\n[").next()?;
    let table = toml::de::DeTable::parse(top).ok()?;
    named(table.get_ref().get("system")?.get_ref().as_str()?)
}

/// The `kind` of an entry's client.
pub(crate) fn client_kind(entry: &Entry) -> Option<String> {
    let table = toml::de::DeTable::parse(entry.campaign()).ok()?.into_inner();
    super::fields::CLIENT_KIND.get(&table).or_else(|| client_kind(parent(entry)?))
}

fn unpack(entry: &Entry, directory: &Path) -> io::Result<()> {
    let files = parent(entry).into_iter().chain([entry]).flat_map(|entry| entry.files.iter().copied());
    let files: BTreeMap<&str, &str> = files.collect();
    files.iter().try_for_each(|(name, text)| create(&directory.join(name), text.as_bytes()))
}

/// The files of one or more entries in a temporary directory, which is removed with the last clone.
#[derive(Clone, Debug)]
pub(crate) struct Unpacked {
    entries: Vec<&'static Entry>,
    directory: Arc<Scratch>,
}

impl Unpacked {
    pub fn new(entries: Vec<&'static Entry>) -> io::Result<Unpacked> {
        let unpacked = Unpacked { entries, directory: Arc::new(Scratch::new()?) };
        unpacked.copy_to(unpacked.path())?;
        Ok(unpacked)
    }

    pub fn copy_to(&self, directory: &Path) -> io::Result<()> {
        match self.entries[..] {
            [entry] => unpack(entry, directory),
            // Their files may have the same names.
            _ => self.entries.iter().try_for_each(|entry| unpack(entry, &directory.join(entry.name))),
        }
    }

    /// As `--system` takes it.
    pub fn name(&self) -> String {
        Vec::from_iter(self.entries.iter().map(|entry| entry.name)).join(",")
    }

    pub fn path(&self) -> &Path {
        self.directory.path()
    }
}

impl PartialEq for Unpacked {
    fn eq(&self, other: &Unpacked) -> bool {
        self.name() == other.name()
    }
}
