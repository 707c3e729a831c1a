//! Faults at given times: the `[[schedule]]` tables of a campaign file.
//!
//! A table has a time, a duration and a [`Fault`], which may be abbreviated: `nodes = "all"`, `cut = "n1|n2,n3"`,
//! `bump = "-60s"`. It is read twice: with the file, so that errors name line and key, and when the trial is planned, since
//! only then the nodes are known. Whether the system allows a fault is the planner's question.

use super::old_keys;
use crate::settings::quantity::{Bytes, Span};
use elenchus_core::fault::{Cut, Fault, Link, Shape, Target};
use elenchus_core::process::NodeId;
use elenchus_nemeses::{Definition, FaultKind, TimedFault};
use serde::de::{self, Deserializer};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::time::Duration;
use toml::{Spanned, Table, Value};

/// One `[[schedule]]` table.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Written {
    /// When it is injected, after the start of the trial.
    pub at: Spanned<Span>,
    /// How long it lasts; by default until the end.
    #[serde(default, rename = "for")]
    pub lasts: Option<Spanned<Span>>,
    /// What it is.
    pub fault: Spanned<Words>,
}

/// A fault as it is written, whose form was checked.
#[derive(Clone, Debug, PartialEq)]
pub struct Words(Table);

/// A scheduled fault that is impossible in this trial.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refused {
    /// Where in the file, in bytes.
    pub at: usize,
    /// Why, and what to do.
    pub what: String,
}

impl Written {
    /// The name of its fault.
    pub(super) fn name(&self) -> Option<&str> {
        let (name, body) = self.fault.get_ref().0.iter().next()?;
        if name == "command" { body.get("name")?.as_str() } else { Some(name) }
    }

    /// The fault in a cluster of these nodes and instances. All faults are healed after `limit`.
    pub fn to_timed_fault(
        &self,
        nodes: &[NodeId],
        instances: &[NodeId],
        limit: Duration,
    ) -> Result<TimedFault, Refused> {
        let (at, place) = (self.at.get_ref().0, self.at.span().start);
        if at >= limit {
            let what =
                format!("it starts at {}, when the trial is over: time-limit is {}", Span(at), Span(limit));
            return Err(Refused { at: place, what });
        }
        let lasts = match &self.lasts {
            None => limit - at,
            Some(lasts) => {
                let (span, place) = (lasts.get_ref().0, lasts.span().start);
                if span.as_millis() == 0 {
                    return Err(Refused { at: place, what: "a fault must last at least 1ms".into() });
                }
                if at + span > limit {
                    let end = Span(at + span);
                    let what = format!("it ends at {end}, after the trial: time-limit is {}", Span(limit));
                    return Err(Refused { at: place, what });
                }
                span
            }
        };
        let refused = |what| Refused { at: self.fault.span().start, what };
        let fault = read(&self.fault.get_ref().0, Some(nodes)).map_err(refused)?;
        check_targets(&fault, nodes, instances, &[]).map_err(refused)?;
        Ok(TimedFault::new(millis(at), millis(lasts), fault))
    }
}

impl<'de> Deserialize<'de> for Words {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Words, D::Error> {
        let table = Table::deserialize(deserializer)?;
        read(&table, None).map_err(de::Error::custom)?;
        Ok(Words(table))
    }
}

fn millis(span: Duration) -> u64 {
    u64::try_from(span.as_millis()).unwrap_or(u64::MAX)
}

/// Refuses faults without targets, and targets that are not nodes. The error offers any `placeholders` too.
pub(crate) fn check_targets(
    fault: &Fault,
    nodes: &[NodeId],
    instances: &[NodeId],
    placeholders: &[&str],
) -> Result<(), String> {
    let named: Vec<&NodeId> = match fault.partition() {
        Some(_) if nodes.len() < 2 => {
            return Err("a partition needs at least two nodes".into());
        }
        Some((_, Cut::Links(links))) => {
            if links.is_empty() {
                return Err("the partition cuts no links".into());
            }
            if let Some(link) = links.iter().find(|link| link.from == link.to) {
                return Err(format!("{} cannot be cut off from itself", link.from));
            }
            links.iter().flat_map(|link| [&link.from, &link.to]).collect()
        }
        Some((_, Cut::Primaries { companions })) => companions.iter().collect(),
        None => match fault.nodes() {
            Some(Target::Nodes(named)) if named.is_empty() => {
                return Err("`nodes` is empty: list at least one node".into());
            }
            Some(Target::Nodes(named)) => named.iter().filter(|name| !instances.contains(name)).collect(),
            Some(Target::Primaries) | None => Vec::new(),
        },
    };
    (Definition::of(fault).check)(fault)?;
    match named.into_iter().find(|name| !nodes.contains(name)) {
        Some(unknown) if unknown.role().is_some() && instances.iter().any(|known| known.role().is_some()) => {
            Err(format!("unknown instance `{unknown}`: expected one of {}", join(instances)))
        }
        Some(unknown) if placeholders.is_empty() => {
            Err(format!("unknown node `{unknown}`: expected one of {}", join(nodes)))
        }
        Some(unknown) => Err(format!(
            "unknown node `{unknown}`: expected one of {}, or the placeholders {}",
            join(nodes),
            placeholders.join(", ")
        )),
        None => Ok(()),
    }
}

fn join(nodes: &[NodeId]) -> String {
    nodes.iter().map(NodeId::as_str).collect::<Vec<_>>().join(", ")
}

/// Reads a fault. Without `nodes` only its form is checked, and `all` and `*` mean no nodes.
pub(super) fn read(words: &Table, nodes: Option<&[NodeId]>) -> Result<Fault, String> {
    let mut entries = words.iter();
    let (Some((name, Value::Table(body))), None) = (entries.next(), entries.next()) else {
        return Err(
            "expected one fault name with its parameters, such as { kill = { nodes = [\"n1\"] } }".into()
        );
    };
    let mut body = if name == "partition" { partition(body, nodes)? } else { fault_on_nodes(body, nodes)? };
    if let Some(role @ Value::String(_)) = body.get_mut("roles") {
        *role = Value::Array(vec![role.clone()]);
    }
    // `plan.json` has a command fault as `{ command = { name = "compact" } }`.
    let name = match name.parse::<FaultKind>() {
        _ if name == "command" => name.as_str(),
        Ok(FaultKind::Command(_)) => {
            let is_known = |key: &&String| ["nodes", "roles"].contains(&key.as_str());
            if let Some(key) = body.keys().find(|key| !is_known(key)) {
                return Err(format!(
                    "`{name}` is not a built-in fault, and command faults do not take `{key}`"
                ));
            }
            body.insert("name".into(), name.as_str().into());
            "command"
        }
        known => known.map(|_| name.as_str())?,
    };
    // A `Fault` knows `mode` by its old name.
    let stored_mode = old_keys::of_mode(name);
    if let Some(old) = stored_mode
        && let Some(mode) = body.remove("mode")
        && body.insert(old.into(), mode).is_some()
    {
        return Err(old_keys::both(old, "mode"));
    }
    let whole = Table::from_iter([(name.to_owned(), Value::Table(body))]);
    // The rest of the message is an excerpt of a file that does not exist.
    Fault::deserialize(Value::Table(whole)).map_err(|error| match stored_mode {
        Some(old) => error.message().replace(&format!("`{old}`"), "`mode`"),
        None => error.message().replace("`within_ms`", "`within`"),
    })
}

fn fault_on_nodes(body: &Table, nodes: Option<&[NodeId]>) -> Result<Table, String> {
    let mut whole = Table::new();
    for (key, value) in body {
        let value = if key == "nodes" { aim(value, nodes)? } else { expand(value)? };
        whole.insert(key.clone(), value);
    }
    if whole.contains_key("roles") && !whole.contains_key("nodes") {
        whole.insert("nodes".into(), aim(&"all".into(), nodes)?);
    }
    Ok(whole)
}

/// `"all"`, `"primaries"`, a node or a list of nodes, as a [`Target`].
fn aim(value: &Value, nodes: Option<&[NodeId]>) -> Result<Value, String> {
    let names = match value {
        Value::String(word) if word == "primaries" => return Ok(value.clone()),
        Value::String(word) if word == "all" => {
            nodes.unwrap_or_default().iter().map(|node| Value::String(node.to_string())).collect()
        }
        Value::String(_) => vec![value.clone()],
        Value::Array(names) => names.clone(),
        other => return Ok(other.clone()),
    };
    if let Some(twice) = (1..names.len()).find(|&at| names[..at].contains(&names[at])) {
        return Err(format!("node `{}` is listed twice", names[twice].as_str().unwrap_or_default()));
    }
    Ok(Value::Table(Table::from_iter([("nodes".to_owned(), Value::Array(names))])))
}

/// What one text can say in place of a table: `bump = "-60s"` is `bump = { delta_ms = -60000 }`.
const BRIEF: &[(&str, Unit, &str)] = &[
    ("bump", Unit::Time, "delta_ms"),
    ("delay", Unit::Time, "ms"),
    ("slow-sync", Unit::Time, "ms"),
    ("loss", Unit::Percent, "percent"),
    ("duplicate", Unit::Percent, "percent"),
    ("corrupt", Unit::Percent, "percent"),
    ("drop-request", Unit::Percent, "percent"),
    ("drop-reply", Unit::Percent, "percent"),
    ("reset", Unit::Percent, "percent"),
    ("cpu", Unit::Percent, "percent"),
    ("memory", Unit::Size, "mib"),
];

/// Particulars that may be written as text, without their unit in the name.
const TIMES: &[(&str, &str)] = &[
    ("delta", "delta_ms"),
    ("period", "period_ms"),
    ("jitter", "jitter_ms"),
    ("time", "ms"),
    ("within", "within_ms"),
];

#[derive(Clone, Copy)]
enum Unit {
    Time,
    Percent,
    Size,
}

impl Unit {
    /// A percentage must end with `%`: `loss` is either a percentage of packets or a word for what a disk loses.
    fn may_be(self, text: &str) -> bool {
        !matches!(self, Unit::Percent) || text.ends_with('%')
    }

    /// A number as it should be written.
    fn with(self, number: i64) -> String {
        match self {
            Unit::Time => format!("{number}ms"),
            Unit::Percent => format!("{number}%"),
            Unit::Size => format!("{number}MiB"),
        }
    }

    fn read(self, text: &str) -> Result<i64, String> {
        match self {
            Unit::Time => signed(text),
            Unit::Percent => {
                let number = text.trim().strip_suffix('%').and_then(|number| number.trim().parse().ok());
                number.ok_or_else(|| format!("`{text}` is not a percentage: expected a value such as 30%"))
            }
            Unit::Size => text.parse::<Bytes>().map(|bytes| (bytes.0 >> 20) as i64),
        }
    }
}

/// Milliseconds, of a duration that may be negative.
fn signed(text: &str) -> Result<i64, String> {
    let (sign, rest) = match text.trim().strip_prefix('-') {
        Some(rest) => (-1, rest),
        None => (1, text.trim().trim_start_matches('+')),
    };
    rest.parse::<Span>().map(|span| sign * millis(span.0) as i64)
}

/// The same value without abbreviations.
fn expand(value: &Value) -> Result<Value, String> {
    let Value::Table(table) = value else { return Ok(value.clone()) };
    let mut whole = Table::new();
    for (key, value) in table {
        let brief = BRIEF.iter().find(|(word, ..)| word == key);
        let time = TIMES.iter().find(|(word, _)| word == key);
        match (value, brief, time) {
            (Value::String(text), Some((_, unit, field)), _) if unit.may_be(text) => {
                let mut inner = Table::from_iter([((*field).to_owned(), Value::Integer(unit.read(text)?))]);
                if key == "delay" {
                    inner.insert("jitter_ms".into(), Value::Integer(0));
                }
                whole.insert(key.clone(), Value::Table(inner));
            }
            (Value::Integer(number), Some((_, unit, _)), _) => {
                let like = unit.with(*number);
                return Err(format!("`{key} = {number}` has no unit: write {key} = \"{like}\""));
            }
            (Value::String(text), _, Some((_, field))) => {
                whole.insert((*field).to_owned(), Value::Integer(signed(text)?));
            }
            _ => drop(whole.insert(key.clone(), expand(value)?)),
        }
    }
    Ok(whole.into())
}

/// `cut = "n1|n2,n3"` (neither side sees the other), `"n1>n2,n3"` (what n1 sends is lost), `"primaries"`, or what
/// [`Cut`] says at length. `*` is all nodes not named.
fn partition(body: &Table, nodes: Option<&[NodeId]>) -> Result<Table, String> {
    let mut whole = body.clone();
    let (shape, cut) = match body.get("cut") {
        Some(Value::String(word)) if word == "primaries" => {
            (Shape::Primaries, Cut::Primaries { companions: Vec::new() })
        }
        Some(Value::String(sides)) => {
            let links = links(sides, nodes.unwrap_or_default())?;
            (shape(&links, nodes.unwrap_or_default()), Cut::Links(links))
        }
        Some(Value::Table(table)) => {
            let shape = if table.contains_key("primaries") { Shape::Primaries } else { Shape::OneWay };
            whole.entry("shape").or_insert(plain(&shape));
            return Ok(whole);
        }
        _ => return Err("a partition needs a `cut`, such as { cut = \"n1|n2,n3\" }".into()),
    };
    whole.insert("cut".into(), plain(&cut));
    whole.entry("shape").or_insert(plain(&shape));
    Ok(whole)
}

fn plain<T: Serialize>(value: &T) -> Value {
    Value::try_from(value).expect("faults are text, numbers and lists")
}

/// The links between sides that are written as `a,b|c|*` or, one way, as `a>b,c`.
fn links(text: &str, nodes: &[NodeId]) -> Result<Vec<Link>, String> {
    let one_way = text.contains('>');
    let sides: Vec<&str> = text.split(if one_way { '>' } else { '|' }).collect();
    let is_clear = if one_way { sides.len() == 2 && !text.contains('|') } else { sides.len() >= 2 };
    if !is_clear {
        return Err(format!("`{text}` cuts nothing: write \"n1|n2,n3\", or \"n1>n2,n3\" for a one-way cut"));
    }
    let named: Vec<NodeId> = text.split(['|', '>', ',']).map(|name| NodeId::new(name.trim())).collect();
    let rest = nodes.iter().filter(|node| !named.contains(node)).cloned();
    let side = |text: &str| -> Vec<NodeId> {
        let names = text.split(',').map(str::trim);
        names
            .flat_map(|name| if name == "*" { rest.clone().collect() } else { vec![NodeId::new(name)] })
            .collect()
    };
    let sides: Vec<Vec<NodeId>> = sides.into_iter().map(side).collect();
    let mut all = sides.iter().flatten();
    if all.any(|node| node.as_str().is_empty()) {
        return Err(format!("`{text}` has an empty node name"));
    }
    let mut links = BTreeSet::new();
    for (at, from) in sides.iter().enumerate() {
        for (other, to) in sides.iter().enumerate() {
            if at != other && (!one_way || at < other) {
                let pairs = from.iter().flat_map(|from| to.iter().map(move |to| (from.clone(), to.clone())));
                links.extend(pairs.map(|(from, to)| Link { from, to }));
            }
        }
    }
    Ok(links.into_iter().collect())
}

/// What to call a cut: one of the shapes that are drawn, or the nearest.
fn shape(links: &[Link], nodes: &[NodeId]) -> Shape {
    let cut: BTreeSet<&Link> = links.iter().collect();
    let is_mutual =
        links.iter().all(|link| cut.contains(&Link { from: link.to.clone(), to: link.from.clone() }));
    let degree = |node: &NodeId| links.iter().filter(|link| link.from == *node).count();
    if !is_mutual {
        Shape::OneWay
    } else if nodes.iter().any(|node| degree(node) + 1 == nodes.len()) && links.len() == 2 * (nodes.len() - 1)
    {
        Shape::One
    } else if nodes.iter().any(|node| degree(node) == 0) {
        Shape::Bridge
    } else {
        Shape::Halves
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use elenchus_core::fault::{ClockFault, DiskFault, Fault, FaultAction, Limit, Loss, PacketFault};

    #[derive(Debug, Deserialize)]
    struct File {
        schedule: Vec<Written>,
    }

    fn read_one(text: &str) -> Result<TimedFault, String> {
        let text = format!("[[schedule]]\n{text}\n");
        let file: File = toml::from_str(&text).map_err(|error| error.to_string())?;
        let nodes = NodeId::numbered(3);
        let refused = |refused: Refused| {
            let line =
                text[..refused.at].lines().count().max(1) + usize::from(text[..refused.at].ends_with('\n'));
            format!("line {line}: {}", refused.what)
        };
        file.schedule[0].to_timed_fault(&nodes, &[], Duration::from_secs(20)).map_err(refused)
    }

    #[track_caller]
    fn fault(text: &str) -> Fault {
        read_one(&format!("at = \"1s\"\nfault = {text}")).expect("it is well written").fault
    }

    #[track_caller]
    fn refused(text: &str, words: &[&str]) {
        let why = read_one(text).expect_err("it must be refused");
        words.iter().for_each(|word| assert!(why.contains(word), "`{word}` is missing in: {why}"));
    }

    fn pairs(fault: &Fault) -> Vec<String> {
        let FaultAction::Partition { cut: Cut::Links(links), .. } = &fault.action else {
            panic!("links were to be cut")
        };
        links.iter().map(|link| format!("{}>{}", link.from, link.to)).collect()
    }

    #[test]
    fn a_strike_lasts_as_long_as_it_says_or_until_the_end() {
        let kill = "fault = { kill = { nodes = [\"n1\"] } }";
        let brief = read_one(&format!("at = \"5s\"\nfor = \"3s\"\n{kill}")).expect("well written");
        assert_eq!((brief.at_ms, brief.lasts_ms), (5000, 3000));
        let open = read_one(&format!("at = \"5s\"\n{kill}")).expect("well written");
        assert_eq!((open.at_ms, open.lasts_ms), (5000, 15_000));
    }

    #[test]
    fn nodes_are_written_in_many_ways() {
        let nodes = |names: &[&str]| Target::Nodes(names.iter().map(|name| NodeId::new(name)).collect());
        for (text, target) in [
            ("[\"n2\", \"n3\"]", nodes(&["n2", "n3"])),
            ("\"n2\"", nodes(&["n2"])),
            ("\"all\"", nodes(&["n1", "n2", "n3"])),
            ("\"primaries\"", Target::Primaries),
            ("{ nodes = [\"n1\"] }", nodes(&["n1"])),
        ] {
            assert_eq!(
                fault(&format!("{{ pause = {{ nodes = {text} }} }}")),
                Fault::from(FaultAction::Pause { nodes: target })
            );
        }
    }

    #[test]
    fn clocks_are_set_by_durations() {
        let skew =
            |text: &str| match fault(&format!("{{ clock = {{ nodes = \"n1\", skew = {text} }} }}")).action {
                FaultAction::Clock { skew, .. } => skew,
                other => panic!("{other:?}"),
            };
        assert_eq!(skew("{ bump = \"-60s\" }"), ClockFault::Bump { delta_ms: -60_000 });
        assert_eq!(skew("{ bump = { delta_ms = 5 } }"), ClockFault::Bump { delta_ms: 5 });
        assert_eq!(
            skew("{ strobe = { delta = \"1s\", period = \"50ms\" } }"),
            ClockFault::Strobe { delta_ms: 1000, period_ms: 50 }
        );
        assert_eq!(skew("{ drift = { rate_ppm = -500000 } }"), ClockFault::Drift { rate_ppm: -500_000 });
    }

    #[test]
    fn packets_disks_and_limits_are_written_with_their_units() {
        let trouble = |text: &str| match fault(&format!(
            "{{ packets = {{ nodes = \"n1\", mode = {text} }} }}"
        ))
        .action
        {
            FaultAction::Packets { trouble, .. } => trouble,
            other => panic!("{other:?}"),
        };
        assert_eq!(trouble("{ delay = \"50ms\" }"), PacketFault::Delay { ms: 50, jitter_ms: 0 });
        let both = trouble("{ delay = { time = \"50ms\", jitter = \"5ms\" } }");
        assert_eq!(both, PacketFault::Delay { ms: 50, jitter_ms: 5 });
        assert_eq!(trouble("{ loss = \"30%\" }"), PacketFault::Loss { percent: 30 });
        let power = Fault::from(FaultAction::Power { nodes: Target::Primaries, loss: Loss::Torn });
        assert_eq!(fault("{ power = { nodes = \"primaries\", loss = \"torn\" } }"), power);
        let slow = Fault::from(FaultAction::Disk {
            nodes: Target::Primaries,
            ailment: DiskFault::SlowSync { ms: 20 },
        });
        assert_eq!(fault("{ disk = { nodes = \"primaries\", mode = { slow-sync = \"20ms\" } } }"), slow);
        let little = Fault::from(FaultAction::Resources {
            nodes: Target::Primaries,
            limit: Limit::Memory { mib: 64 },
        });
        assert_eq!(
            fault("{ resources = { nodes = \"primaries\", limit = { memory = \"64MiB\" } } }"),
            little
        );
    }

    #[test]
    fn cuts_are_written_as_sides_or_as_links() {
        let both = ["n1>n2", "n1>n3", "n2>n1", "n3>n1"];
        let one = fault("{ partition = { cut = \"n1|n2,n3\" } }");
        assert_eq!(pairs(&one), both);
        assert!(matches!(one.action, FaultAction::Partition { shape: Shape::One, .. }), "{one:?}");
        assert_eq!(pairs(&fault("{ partition = { cut = \"n1 | *\" } }")), both);
        let way = fault("{ partition = { cut = \"n1>n2,n3\" } }");
        assert_eq!(pairs(&way), ["n1>n2", "n1>n3"]);
        assert!(matches!(way.action, FaultAction::Partition { shape: Shape::OneWay, .. }));
        let bridge = fault("{ partition = { cut = \"n1|n3\" } }");
        assert!(matches!(bridge.action, FaultAction::Partition { shape: Shape::Bridge, .. }));
        assert_eq!(pairs(&fault("{ partition = { cut = \"n1|n2|n3\" } }")).len(), 6);
        let links = "{ partition = { cut = { links = [{ from = \"n1\", to = \"n2\" }] } } }";
        assert_eq!(pairs(&fault(links)), ["n1>n2"]);
        let leaders = fault("{ partition = { cut = \"primaries\" } }");
        assert!(leaders.is_at_leaders() && !one.is_at_leaders());
    }

    #[test]
    fn what_is_no_fault_is_refused_with_its_line() {
        refused(
            "at = \"1s\"\nfault = { clok = { nodes = \"n1\", skew = 1 } }",
            &["line 3", "`clok`", "`skew`"],
        );
        refused("at = \"1s\"\nfault = { kill = { node = [\"n1\"] } }", &["line 3", "node"]);
        refused("at = \"1s\"\nfault = { kill = 1 }", &["line 3", "one fault name"]);
        refused("at = \"1s\"\nfault = {}", &["line 3", "one fault name"]);
        refused(
            "at = \"1s\"\nfault = { clock = { nodes = \"n1\", skew = { bump = \"1 day\" } } }",
            &["line 3", "1 day"],
        );
        refused("at = \"1s\"\nfault = { partition = { cut = \"n1\" } }", &["line 3", "cuts nothing"]);
        refused("at = \"1s\"\nfault = { partition = { cut = \"n1||n2\" } }", &["line 3", "empty node name"]);
        refused("at = \"1s\"\nfault = { partition = {} }", &["line 3", "needs a `cut`"]);
        let packets = |trouble: &str| {
            format!("at = \"1s\"\nfault = {{ packets = {{ nodes = \"n1\", mode = {{ {trouble} }} }} }}")
        };
        refused(&packets("loss = 30"), &["line 3", "loss = \"30%\""]);
        refused(&packets("delay = 50"), &["line 3", "delay = \"50ms\""]);
        refused("at = \"soon\"\nfault = { kill = { nodes = \"all\" } }", &["line 2", "soon"]);
        refused("fault = { kill = { nodes = \"all\" } }", &["line 1", "at"]);
        refused(
            "at = \"1s\"\nfor = \"1s\"\nwhen = 1\nfault = { kill = { nodes = \"all\" } }",
            &["line 4", "when"],
        );
    }

    #[test]
    fn a_single_node_cannot_be_partitioned() {
        let [one, two] = [1, 2].map(NodeId::numbered);
        let leaders = Fault::from(FaultAction::Partition {
            shape: Shape::Primaries,
            cut: Cut::Primaries { companions: vec![] },
            manner: elenchus_core::fault::CutMode::Drop,
        });

        assert!(check_targets(&leaders, &one, &[], &[]).unwrap_err().contains("two nodes"));
        assert_eq!(check_targets(&leaders, &two, &[], &[]), Ok(()));
    }

    #[test]
    fn what_no_trial_can_have_is_refused_with_its_line() {
        refused(
            "at = \"1s\"\nfault = { kill = { nodes = [\"n1\", \"n9\"] } }",
            &["line 3", "`n9`", "n1, n2, n3"],
        );
        refused("at = \"1s\"\nfault = { kill = { nodes = [] } }", &["line 3", "`nodes` is empty"]);
        refused("at = \"1s\"\nfault = { kill = { nodes = [\"n1\", \"n1\"] } }", &["line 3", "twice"]);
        refused("at = \"1s\"\nfault = { partition = { cut = \"n1|n9\" } }", &["line 3", "`n9`"]);
        refused("at = \"1s\"\nfault = { partition = { cut = \"n1|n1\" } }", &["line 3", "itself"]);
        refused("at = \"1s\"\nfault = { partition = { cut = \"n1,n2,n3|*\" } }", &["line 3", "no link"]);
        refused(
            "at = \"1s\"\nfault = { packets = { nodes = \"n1\", mode = { loss = \"101%\" } } }",
            &["line 3", "101%"],
        );
        refused("at = \"20s\"\nfault = { kill = { nodes = \"n1\" } }", &["line 2", "the trial is over"]);
        refused("at = \"19s\"\nfor = \"2s\"\nfault = { kill = { nodes = \"n1\" } }", &["line 3", "21s"]);
        refused("at = \"19s\"\nfor = \"0s\"\nfault = { kill = { nodes = \"n1\" } }", &["line 3", "1ms"]);
    }
}
