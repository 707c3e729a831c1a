//! The dependency cycles of anomalies, in the DOT language of Graphviz.
//!
//! A node is a transaction with its steps. An edge leads to the transaction that must take effect later, and
//! has the kind of the dependency (`ww`, `wr`, `rw`, `process` or `realtime`) and its key. Each cycle is a
//! cluster of one graph, because `dot -Tsvg` makes no valid picture of a file with several graphs.
//!
//! Everything comes from the anomalies of a verdict and its figure `cycles`, so a stored verdict is enough.
//! Anomalies that a few operations prove without a cycle, such as an aborted read, are not drawn.

use crate::anomaly_names::anomaly_name;
use elenchus_core::verdict::{Anomaly, Exhibit, Validity, Verdict};
use petgraph::dot::{Config, Dot};
use petgraph::graph::{DiGraph, EdgeReference, NodeIndex};
use petgraph::visit::NodeFiltered;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;

/// The cycles of any number of verdicts. It is displayed as DOT.
///
/// ```
/// use elenchus_checkers::dot::DependencyGraph;
/// # let verdicts = [];
///
/// let mut graph = DependencyGraph::default();
/// if graph.add("history.edn", &verdicts) > 0 {
///     println!("{graph}");
/// }
/// ```
#[derive(Clone, Debug, Default)]
pub struct DependencyGraph {
    /// The weights are lists of DOT attributes.
    graph: DiGraph<String, String>,
    clusters: Vec<Cluster>,
}

/// The part of the graph that shows one anomaly.
#[derive(Clone, Debug)]
struct Cluster {
    label: String,
    nodes: Range<usize>,
}

/// An entry of the figure `cycles`.
#[derive(Deserialize)]
struct Cycle {
    class: String,
    /// From, to, and a verb.
    links: Vec<[String; 3]>,
    /// One for each link; older verdicts have none.
    #[serde(default)]
    dependencies: Vec<Dependency>,
}

#[derive(Clone, Deserialize)]
struct Dependency {
    kind: String,
    key: Option<String>,
}

/// The cycles of these verdicts as DOT; `None` if they have none.
pub fn render(verdicts: &[Verdict]) -> Option<String> {
    let mut graph = DependencyGraph::default();
    (graph.add("", verdicts) > 0).then(|| graph.to_string())
}

impl DependencyGraph {
    /// Adds the cycles of these verdicts, and returns their number. `source` names the history in their titles,
    /// and may be empty.
    pub fn add(&mut self, source: &str, verdicts: &[Verdict]) -> usize {
        let before = self.cycle_count();
        for verdict in verdicts {
            let Some(Ok(cycles)) = verdict.figures.get("cycles").map(Vec::<Cycle>::deserialize) else {
                continue;
            };
            // The cycles are in the order of their anomalies. A class alone does not identify one.
            let mut anomalies = verdict.anomalies.iter();
            for cycle in &cycles {
                if let Some(anomaly) = anomalies.find(|anomaly| cycle.belongs_to(anomaly)) {
                    self.add_cycle(title(source, verdict, anomaly), anomaly, cycle);
                }
            }
        }
        self.cycle_count() - before
    }

    /// The number of cycles that were added.
    pub fn cycle_count(&self) -> usize {
        self.clusters.len()
    }

    fn add_cycle(&mut self, label: String, anomaly: &Anomaly, cycle: &Cycle) {
        let (first, transactions) = (self.graph.node_count(), transactions(anomaly));
        let mut nodes = BTreeMap::new();
        for (at, [from, to, _]) in cycle.links.iter().enumerate() {
            let [from, to] = [from, to].map(|name| {
                let add = || self.graph.add_node(node(name, transactions[name.as_str()]));
                *nodes.entry(name).or_insert_with(add)
            });
            self.graph.add_edge(from, to, edge(&cycle.dependency(at)));
        }
        self.clusters.push(Cluster { label, nodes: first..self.graph.node_count() });
    }
}

impl fmt::Display for DependencyGraph {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // petgraph escapes neither HTML entities nor control characters, so the labels are among the attributes.
        const CONFIG: [Config; 3] = [Config::GraphContentOnly, Config::NodeNoLabel, Config::EdgeNoLabel];
        f.write_str(HEADER)?;
        if self.clusters.is_empty() {
            writeln!(f, "    label = \"no dependency cycle to draw\"")?;
        }
        for (number, Cluster { label, nodes }) in self.clusters.iter().enumerate() {
            let part = NodeFiltered::from_fn(&self.graph, |node: NodeIndex| nodes.contains(&node.index()));
            let edge = |_, edge: EdgeReference<'_, String>| edge.weight().clone();
            let node = |_, (_, attributes): (NodeIndex, &String)| attributes.clone();
            let content = Dot::with_attr_getters(&part, &CONFIG, &edge, &node);
            writeln!(f, "  subgraph cluster_{number} {{\n    label = {label}\n{content}  }}")?;
        }
        writeln!(f, "}}")
    }
}

const HEADER: &str = r#"digraph anomaly {
    graph [ fontname = "Helvetica-Bold" color = "gray70" ]
    node [ fontname = "Helvetica" shape = box style = rounded margin = "0.2,0.1" ]
    edge [ fontname = "Helvetica" ]
"#;

impl Cycle {
    fn belongs_to(&self, anomaly: &Anomaly) -> bool {
        let transactions = transactions(anomaly);
        let mut names = self.links.iter().flat_map(|[from, to, _]| [from, to]);
        self.class == anomaly.class && names.all(|name| transactions.contains_key(name.as_str()))
    }

    /// The dependency of a link. In an older verdict its kind follows from the verb, and its key is not known.
    fn dependency(&self, link: usize) -> Dependency {
        self.dependencies.get(link).cloned().unwrap_or_else(|| {
            let kind = match self.links[link][2].as_str() {
                "is overwritten by" => "ww",
                "is read by" => "wr",
                "missed" => "rw",
                "ended before" if self.class.ends_with("-process") => "process",
                // This is also true of two transactions of one process.
                "ended before" => "realtime",
                verb => verb,
            };
            Dependency { kind: kind.into(), key: None }
        })
    }
}

/// The transactions of a cycle by their names, with their steps. The text of each is `T1: steps`.
fn transactions(anomaly: &Anomaly) -> BTreeMap<&str, (&Exhibit, &str)> {
    let named = anomaly.operations.iter().filter_map(|exhibit| {
        let (name, steps) = exhibit.text.split_once(": ")?;
        Some((name, (exhibit, steps)))
    });
    named.collect()
}

fn title(source: &str, verdict: &Verdict, anomaly: &Anomaly) -> String {
    let mut name = anomaly_name(&anomaly.class);
    if let Some(object) = &anomaly.key {
        name += &format!(", object {object}");
    }
    let caveat = if verdict.validity == Validity::Invalid { "" } else { "the verdict is unknown" };
    label([source, &name, caveat].into_iter().filter(|line| !line.is_empty()))
}

fn node(name: &str, (exhibit, steps): (&Exhibit, &str)) -> String {
    let Exhibit { process, call, done, .. } = exhibit;
    let done = done.map_or_else(|| "never".to_owned(), |done| done.to_string());
    let head = format!("{name}: process {process} [{call}, {done}]");
    // The commas stay, because they may be part of a value.
    let steps = steps.split_inclusive(", ").map(|step| step.strip_suffix(' ').unwrap_or(step));
    format!("label = {} ", label(std::iter::once(head.as_str()).chain(steps)))
}

fn edge(Dependency { kind, key }: &Dependency) -> String {
    let (color, style) = match kind.as_str() {
        "ww" => ("black", "solid"),
        "wr" => ("blue3", "solid"),
        "rw" => ("red3", "solid"),
        _ => ("gray35", "dashed"),
    };
    let text = key.as_ref().map_or_else(|| format!(" {kind} "), |key| format!(" {kind}, key {key} "));
    format!("label = {} color = {color} fontcolor = {color} style = {style} ", label([text.as_str()]))
}

/// The most characters of a line, and the most lines of a label.
const LINE_CHARS_MAX: usize = 100;
const LINES_MAX: usize = 40;

/// A quoted DOT string that shows these lines as they are, aligned to the left.
fn label<'t>(lines: impl IntoIterator<Item = &'t str>) -> String {
    let (mut lines, mut out) = (lines.into_iter(), String::from('"'));
    for line in lines.by_ref().take(LINES_MAX) {
        shortened(line).chars().for_each(|character| escape(character, &mut out));
        out += "\\l";
    }
    match lines.count() {
        0 => out + "\"",
        more => format!("{out}… and {more} more\\l\""),
    }
}

/// A line without its middle, if it is too long. The end of a step has its key, and that of a path its file.
fn shortened(line: &str) -> String {
    let (count, half) = (line.chars().count(), LINE_CHARS_MAX / 2);
    if count <= LINE_CHARS_MAX {
        return line.into();
    }
    line.chars().take(half).chain(['…']).chain(line.chars().skip(count - half)).collect()
}

fn escape(character: char, out: &mut String) {
    // These are not allowed in SVG, or would change the direction of the text around them.
    let is_special =
        matches!(character, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}' | '\u{fffe}' | '\u{ffff}');
    match character {
        '"' | '\\' => out.extend(['\\', character]),
        // Graphviz decodes HTML entities in all labels.
        '&' => *out += "&amp;",
        '\n' => *out += r"\\n",
        _ if is_special || character.is_control() => *out += &format!(r"\\u{:04x}", u32::from(character)),
        _ => out.push(character),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recorded_text_stays_text() {
        for (text, quoted) in [
            (r#"a"]; 0 -> 0 ["#, r#""a\"]; 0 -> 0 [\l""#),
            (r"\N \l \", r#""\\N \\l \\\l""#),
            ("&lt;b> &#65;", r#""&amp;lt;b> &amp;#65;\l""#),
            ("a\nb\0\x1b\u{202e}\u{ffff}é", r#""a\\nb\\u0000\\u001b\\u202e\\uffffé\l""#),
        ] {
            assert_eq!(label([text]), quoted);
        }
    }

    #[test]
    fn long_lines_keep_both_ends_and_long_labels_count_the_rest() {
        let line = label([format!("write {} to :x", "é".repeat(100_000)).as_str()]);
        assert_eq!(line, format!("\"write {}…{} to :x\\l\"", "é".repeat(44), "é".repeat(44)));
        assert_eq!(label(["a"; 45]), format!("\"{}… and 5 more\\l\"", "a\\l".repeat(40)));
    }
}
