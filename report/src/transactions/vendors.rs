//! SQL isolation levels that have another name in the literature.

use super::levels::Levels;
use elenchus_core::figure;
use elenchus_core::store::sql_sessions;
use elenchus_core::verdict::Verdict;

/// A level of some databases.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VendorLevel {
    /// The databases, as their versions begin.
    pub products: &'static [&'static str],
    /// Their name for it.
    pub name: &'static str,
    /// The level of the literature that it provides.
    pub level: &'static str,
    /// How it differs from what its name suggests.
    pub difference: &'static str,
}

/// The levels that are known to differ.
pub const VENDOR_LEVELS: [VendorLevel; 5] = [
    VendorLevel {
        products: &["PostgreSQL", "YugabyteDB", "TiDB"],
        name: "REPEATABLE READ",
        level: "snapshot-isolation",
        difference: "It allows write skew, which `repeatable-read` forbids.",
    },
    VendorLevel {
        products: &["MySQL", "MariaDB"],
        name: "REPEATABLE READ",
        level: "read-committed",
        difference: "Reads use a snapshot but writes use the latest version, so it shows lost updates, which \
                     `repeatable-read` and `snapshot-isolation` forbid. MariaDB prevents them if \
                     `innodb_snapshot_isolation` is on.",
    },
    VendorLevel {
        products: &["PostgreSQL"],
        name: "READ UNCOMMITTED",
        level: "read-committed",
        difference: "It never shows uncommitted writes.",
    },
    VendorLevel {
        products: &["Oracle"],
        name: "SERIALIZABLE",
        level: "snapshot-isolation",
        difference: "It allows write skew, which `serializable` forbids.",
    },
    VendorLevel {
        products: &["SQL Server"],
        name: "SNAPSHOT",
        level: "snapshot-isolation",
        difference: "Only the name differs.",
    },
];

/// A note for each such level that the sessions of a trial ran at. If the database is not known, a note on the
/// name that is confused most often.
pub fn notes(verdicts: &[Verdict], levels: &Levels) -> Vec<String> {
    let sessions = verdicts.iter().find(|verdict| verdict.checker == sql_sessions::CHECKER);
    let Some(serde_json::Value::Array(servers)) =
        sessions.and_then(|verdict| figure::SQL_SERVERS.of(verdict))
    else {
        let is_ambiguous = levels.requested.iter().any(|level| level.name == "repeatable-read");
        let note = "`repeatable-read` is the level of the literature, which forbids write skew. In most SQL \
                    databases, REPEATABLE READ is another level.";
        return is_ambiguous.then(|| note.to_owned()).into_iter().collect();
    };
    let note = |VendorLevel { products, name, level, difference }: &VendorLevel| {
        let version = servers.iter().find_map(|server| {
            let (version, ran) = (server["version"].as_str()?, server["isolation"].as_str()?);
            let is_product = products.iter().any(|product| version.starts_with(product));
            (is_product && ran.replace('-', " ").eq_ignore_ascii_case(name)).then_some(version)
        })?;
        Some(format!(
            "The sessions ran at {name}. In {version}, that provides what the literature calls `{level}`. \
             {difference}"
        ))
    };
    VENDOR_LEVELS.iter().filter_map(note).collect()
}
