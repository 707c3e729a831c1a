//! The key `nemesis`: which faults are drawn.
//!
//! It is a list of kinds, or a table. In a table, `[nemesis.partition]` asks for partitions and holds their options.
//! `faults` in `[nemesis]` is the list in a table: then the other tables hold options only.

use super::fault_table::{FaultTable, TableOf};
use super::scenario;
use super::schedule::Written;
use elenchus_nemeses::{FaultKind, Selection};
use serde::de::{self, Deserializer, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Serialize, Serializer};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;

/// The faults that the user asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Faults {
    /// All kinds that are possible and within the assumptions of the system.
    All,
    /// The same, and these kinds, which only their name selects.
    AllWith(Vec<FaultKind>),
    /// Exactly these.
    Named(Vec<FaultKind>),
}

/// The table of each kind of fault that has one.
pub type Options = BTreeMap<FaultKind, FaultTable>;

/// What the key `nemesis` of a file says.
#[derive(Debug)]
struct Nemesis {
    faults: Faults,
    options: Options,
}

/// A campaign file, of which only this key is read.
#[derive(Deserialize)]
struct Excerpt {
    #[serde(default, deserialize_with = "all_defined")]
    nemesis: Option<Nemesis>,
}

/// Reads the key, and checks that each name in it is built in or has its table.
fn all_defined<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Nemesis>, D::Error> {
    let nemesis = Nemesis::deserialize(deserializer)?;
    let checked = nemesis.faults.named().iter().try_for_each(|kind| check_defined(kind, &nemesis.options));
    checked.map(|()| Some(nemesis)).map_err(de::Error::custom)
}

/// Checks that a kind is built in, or defined by one of these tables.
pub(crate) fn check_defined(kind: &FaultKind, tables: &Options) -> Result<(), String> {
    if !matches!(kind, FaultKind::Command(_)) || tables.contains_key(kind) {
        return Ok(());
    }
    let known: BTreeSet<FaultKind> = FaultKind::selectable().chain(tables.keys().cloned()).collect();
    let expected =
        super::similar::expected(kind.as_str(), &Vec::from_iter(known.iter().map(FaultKind::as_str)));
    Err(format!("unknown fault `{kind}`: {expected}; to add your own, define it in [nemesis.{kind}]"))
}

/// The tables of a campaign with this schedule and these scenarios.
pub(super) fn options(
    campaign: toml::Deserializer<'_>,
    schedule: &[Written],
    scenarios: &scenario::Tables,
) -> Result<Options, toml::de::Error> {
    let Excerpt { nemesis: Some(Nemesis { faults, mut options }) } = Excerpt::deserialize(campaign)? else {
        return Ok(Options::new());
    };
    for (kind, table) in options.iter_mut().filter(|(_, table)| table.command.is_some()) {
        let is_scheduled = schedule.iter().any(|written| written.name() == Some(kind.as_str()));
        let is_in_scenario = scenarios.values().any(|scenario| scenario.injects(kind.as_str()));
        table.is_unused = !is_scheduled && !is_in_scenario && !faults.named().contains(kind);
    }
    Ok(options)
}

/// What to do about an error of the TOML parser that does not say so itself.
pub(super) fn hint(error: &toml::de::Error) -> &'static str {
    let (message, excerpt) = (error.message(), error.to_string());
    let is_double = ["duplicate key", "cannot extend"].iter().any(|words| message.contains(words));
    let is_single = ["[schedule]", "[log-pattern]", "[checker]"].iter().any(|table| excerpt.contains(table));
    if is_double && excerpt.contains("nemesis") {
        // A key has one value, so `nemesis` is either a list of faults or a table.
        "to combine a list of faults with tables such as [nemesis.kill], write `faults = […]` in [nemesis]\n"
    } else if is_single && message.contains("expected a sequence") {
        "this table can be repeated, so it needs double brackets, as in [[schedule]]\n"
    } else if excerpt.contains("restart")
        && ["wanted string", "a boolean"].iter().any(|words| message.contains(words))
    {
        "`restart` is \"on-exit\" or \"never\" in a cluster or role, and true or false in a command fault\n"
    } else {
        ""
    }
}

/// A key in `[nemesis]`.
enum Key {
    Faults,
    Kind(FaultKind),
}

impl fmt::Display for Faults {
    /// As `--nemesis` takes them.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let all = (!matches!(self, Faults::Named(_))).then_some("all");
        let words: Vec<&str> = all.into_iter().chain(self.named().iter().map(FaultKind::as_str)).collect();
        f.write_str(&if words.is_empty() { "none".into() } else { words.join(",") })
    }
}

impl Serialize for Faults {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl FromStr for Faults {
    type Err = String;

    fn from_str(text: &str) -> Result<Faults, String> {
        if text.trim() == "none" {
            return Ok(Faults::Named(Vec::new()));
        }
        let (all, names): (Vec<&str>, Vec<&str>) =
            text.split(',').map(str::trim).partition(|word| *word == "all");
        let mut kinds = names.into_iter().map(str::parse).collect::<Result<Vec<FaultKind>, _>>()?;
        kinds.sort_unstable();
        kinds.dedup();
        if all.is_empty() {
            return Ok(Faults::Named(kinds));
        }
        match kinds.iter().find(|kind| kind.definition().selection != Selection::Named) {
            Some(kind) => Err(format!(
                "`all` cannot be combined with `{kind}`, only with `scenarios`, `connections` and custom faults: list each fault instead"
            )),
            None => Ok(Faults::all_with(kinds)),
        }
    }
}

impl Faults {
    fn all_with(kinds: Vec<FaultKind>) -> Faults {
        if kinds.is_empty() { Faults::All } else { Faults::AllWith(kinds) }
    }

    /// The same and this kind.
    pub(super) fn with(&self, kind: FaultKind) -> Faults {
        let is_part_of_all = kind.definition().selection != Selection::Named;
        let kinds = Vec::from_iter(BTreeSet::from_iter(self.named().iter().cloned().chain([kind])));
        match self {
            Faults::Named(_) => Faults::Named(kinds),
            _ if is_part_of_all => self.clone(),
            _ => Faults::AllWith(kinds),
        }
    }

    /// The kinds that are asked for by name.
    pub(crate) fn named(&self) -> &[FaultKind] {
        match self {
            Faults::All => &[],
            Faults::AllWith(named) | Faults::Named(named) => named,
        }
    }

    /// The same with the kinds of these tables. An error is a table that would be ignored.
    fn with_tables(self, tables: &Options) -> Result<Faults, &FaultKind> {
        let is_all = !matches!(self, Faults::Named(_));
        let mut named = self.named().to_vec();
        for kind in tables.keys().filter(|kind| !self.named().contains(kind)) {
            match kind.definition().selection {
                Selection::Default | Selection::All if is_all => {}
                Selection::Named if is_all => named.push(kind.clone()),
                // The table defines a command for the schedule, or for `--nemesis`.
                _ if matches!(kind, FaultKind::Command(_)) => {}
                _ => return Err(kind),
            }
        }
        named.sort_unstable();
        Ok(if is_all { Faults::all_with(named) } else { self })
    }
}

impl<'de> Deserialize<'de> for Faults {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Faults, D::Error> {
        Nemesis::deserialize(deserializer).map(|nemesis| nemesis.faults)
    }
}

impl<'de> Deserialize<'de> for Nemesis {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Nemesis, D::Error> {
        deserializer.deserialize_any(NemesisVisitor)
    }
}

struct NemesisVisitor;

impl<'de> Visitor<'de> for NemesisVisitor {
    type Value = Nemesis;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("\"all\", \"none\", a list of faults, or a table of them")
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Nemesis, E> {
        let faults = text.parse().map_err(E::custom)?;
        Ok(Nemesis { faults, options: Options::new() })
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Nemesis, A::Error> {
        let mut names: Vec<String> = Vec::new();
        while let Some(name) = items.next_element()? {
            names.push(name);
        }
        match names.is_empty() {
            true => Ok(Nemesis { faults: Faults::Named(Vec::new()), options: Options::new() }),
            false => self.visit_str(&names.join(",")),
        }
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Nemesis, A::Error> {
        let (mut listed, mut options) = (None, Options::new());
        while let Some(key) = map.next_key()? {
            match key {
                Key::Faults => listed = Some(map.next_value::<Faults>()?),
                Key::Kind(kind) => drop(options.insert(kind.clone(), map.next_value_seed(TableOf(&kind))?)),
            }
        }
        let faults = match listed {
            None if options.is_empty() => {
                return Err(de::Error::custom("the table lists no faults; to run without faults, write nemesis = \"none\""));
            }
            None => Faults::Named(options.keys().cloned().collect()),
            Some(faults) => faults.with_tables(&options).map_err(|kind| {
                de::Error::custom(format!(
                    "`faults` does not include `{kind}`, so [nemesis.{kind}] would be ignored: add it, or remove the table"
                ))
            })?,
        };
        Ok(Nemesis { faults, options })
    }
}

impl<'de> Deserialize<'de> for Key {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Key, D::Error> {
        match &*String::deserialize(deserializer)? {
            "faults" => Ok(Key::Faults),
            name => name.parse().map(Key::Kind).map_err(de::Error::custom),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::Campaign;
    use elenchus_core::fault::Shape;
    use elenchus_nemeses::target::Reach;
    use elenchus_nemeses::{FaultKind, KindOptions};

    #[track_caller]
    fn read(text: &str) -> (String, Vec<(FaultKind, KindOptions)>) {
        let campaign = Campaign::parse(text).unwrap_or_else(|error| panic!("{text}: {error}"));
        let options = campaign
            .nemesis_options
            .into_iter()
            .filter_map(|(kind, table)| Some((kind, table.settings.listed()?)));
        (campaign.nemesis.expect("it asks for some").to_string(), options.collect())
    }

    #[track_caller]
    fn refused(text: &str, words: &[&str]) {
        let error = Campaign::parse(text).expect_err("it must be refused").to_string();
        words.iter().for_each(|word| assert!(error.contains(word), "`{word}` is missing in: {error}"));
    }

    #[test]
    fn a_list_names_kinds() {
        for (text, faults) in [
            ("nemesis = [\"partition\", \"kill\"]", "partition,kill"),
            ("nemesis = \"kill,partition\"", "partition,kill"),
            ("nemesis = \"all\"", "all"),
            ("nemesis = \"none\"", "none"),
            ("nemesis = []", "none"),
        ] {
            assert_eq!(read(text), (faults.to_owned(), vec![]), "{text}");
        }
    }

    #[test]
    fn a_table_asks_for_its_kind() {
        let shapes = (FaultKind::Partition, KindOptions::Shapes(vec![Shape::Halves, Shape::Primaries]));
        let targets = (FaultKind::Kill, KindOptions::Targets(vec![Reach::Minority]));
        let partition = "[nemesis.partition]\nshapes = [\"halves\", \"primaries\"]\n";
        assert_eq!(read(partition), ("partition".into(), vec![shapes.clone()]));
        let both = format!("{partition}[nemesis.kill]\ntargets = [\"minority\"]\n[nemesis.pause]\n");
        assert_eq!(read(&both), ("partition,kill,pause".into(), vec![shapes.clone(), targets.clone()]));
        let inline = "nemesis = { kill = { targets = \"minority\" }, pause = {} }";
        assert_eq!(read(inline), ("kill,pause".into(), vec![targets]));
        let listed = format!("[nemesis]\nfaults = \"all\"\n{partition}");
        assert_eq!(read(&listed), ("all".into(), vec![shapes.clone()]));
        let listed = format!("[nemesis]\nfaults = [\"partition\", \"clock\"]\n{partition}");
        assert_eq!(read(&listed), ("partition,clock".into(), vec![shapes]));
    }

    #[test]
    fn mistakes_are_refused_with_line_and_key() {
        refused(
            "nodes = 3\n[nemesis.partition]\nshapes = [\"halfs\"]",
            &["line 3", "shapes", "halfs", "halves", "majorities-ring", "one-way"],
        );
        refused(
            "[nemesis.kill]\ntargets = [\"everybody\"]",
            &["line 2", "targets", "everybody", "one", "minority", "majority", "all", "primaries"],
        );
        refused("[nemesis.kill]\nshapes = [\"one\"]", &["line 2", "shapes", "targets"]);
        refused("nodes = 3\n[nemesis.kil]", &["line 2", "`kil`", "kill", "faults"]);
        refused("[nemesis]", &["line 1", "lists no faults"]);
        refused("nemesis = 3", &["line 1", "list of faults"]);
        refused("[nemesis]\nfaults = [\"pause\"]\n[nemesis.kill]", &["`faults` does not include `kill`"]);
        refused("[nemesis]\nfaults = \"all\"\n[nemesis.damage]", &["`faults` does not include `damage`"]);
        refused("[nemesis.kill]\ntargets = \"nobody\"", &["line 2", "targets", "nobody", "minority"]);
    }

    #[test]
    fn a_list_beside_tables_is_refused_with_what_to_do() {
        for second in ["[nemesis.kill]", "[nemesis]", "[nemesis.kill]\ntargets = [\"one\"]"] {
            let error =
                Campaign::parse(&format!("nemesis = [\"kill\"]\n{second}")).expect_err("it is there twice");
            assert!(error.to_string().contains("line 2"), "{error}");
            assert!(hint(&error).contains("`faults = […]`"), "{error}");
        }
        let error = Campaign::parse("nodes = 3\nnodes = 4").expect_err("it is there twice");
        assert_eq!(hint(&error), "");
    }
}
