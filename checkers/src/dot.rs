//! The dependency cycles of anomalies, in the DOT language of Graphviz.
//!
//! A node is a transaction, with a row for each operation. An edge runs between the operations that cause a
//! dependency, and has its kind (`ww`, `wr`, `rw`, `process` or `realtime`) and its key. Each cycle is a cluster
//! of one graph, because `dot -Tsvg` makes no valid picture of a file with several graphs.
//!
//! Everything comes from the [`Witness`] of an anomaly, so a stored verdict is enough. Anomalies without a cycle,
//! such as an aborted read, are not drawn.

use crate::anomaly_names::anomaly_name;
use crate::exhibits::count;
use crate::exhibits::without_middle;
use crate::transactions::witness::{self, Dependency, DependencyKind, Row, Witness};
use elenchus_core::verdict::{Anomaly, Validity, Verdict};
use std::fmt;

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
    /// The statements of each cycle's cluster.
    clusters: Vec<String>,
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
            for (position, anomaly) in verdict.anomalies.iter().enumerate() {
                let Some(witness) = Witness::of(verdict, position).filter(Witness::is_cycle) else {
                    continue;
                };
                let id =
                    |transaction: usize| format!("c{}_{}", self.clusters.len(), witness::name(transaction));
                let mut lines = vec![format!("label = <{}>", title(source, verdict, anomaly))];
                for at in 0..witness.transactions.len() {
                    lines.push(format!("{} [ label = <{}> ]", id(at), node(anomaly, &witness, at)));
                }
                lines.extend(witness.dependencies.iter().map(|dependency| edge(dependency, id)));
                self.clusters.push(lines.join("\n    "));
            }
        }
        self.cycle_count() - before
    }

    /// The number of cycles that were added.
    pub fn cycle_count(&self) -> usize {
        self.clusters.len()
    }
}

impl fmt::Display for DependencyGraph {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(HEADER)?;
        if self.clusters.is_empty() {
            writeln!(f, "    label = \"no dependency cycle to draw\"")?;
        }
        for (number, statements) in self.clusters.iter().enumerate() {
            writeln!(f, "  subgraph cluster_{number} {{\n    {statements}\n  }}")?;
        }
        writeln!(f, "}}")
    }
}

const HEADER: &str = r#"digraph anomaly {
    graph [ fontname = "Helvetica-Bold" color = "gray70" rankdir = LR ]
    node [ fontname = "Helvetica" shape = plain ]
    edge [ fontname = "Helvetica" penwidth = 1.5 ]
"#;

fn title(source: &str, verdict: &Verdict, anomaly: &Anomaly) -> String {
    let mut name = anomaly_name(&anomaly.class);
    if let Some(object) = &anomaly.key {
        name += &format!(", object {object}");
    }
    let caveat = if verdict.validity == Validity::Invalid { "" } else { "the verdict is unknown" };
    let lines = [source, &name, caveat].into_iter().filter(|line| !line.is_empty());
    lines.map(text).collect::<Vec<_>>().join("<br/>")
}

/// A table with the ports `begin`, `end`, and `op0`, `op1`… for the operations.
fn node(anomaly: &Anomaly, witness: &Witness, at: usize) -> String {
    let transaction = &witness.transactions[at];
    let cell =
        |attributes: &str, content: &str| format!(r#"<tr><td align="left" {attributes}>{content}</td></tr>"#);
    let soft = |words: &str| format!(r#"<font color="gray40">{}</font>"#, text(words));
    let row = |row: Row<'_>| match row.operation {
        Some(one) => {
            let words = format!("{} {}: {}", one.f, one.subject(), one.value);
            let content = if one.marked { text(&words) } else { soft(&words) };
            cell(&format!(r#"port="op{}""#, one.position), &content)
        }
        None => cell("", &soft(&format!("… {}", count(row.count, "operation")))),
    };
    let exhibit = &anomaly.operations[transaction.exhibit];
    let done = exhibit.done.map_or_else(|| "never".to_owned(), |done| done.to_string());
    let head =
        format!("<b>{}</b>: process {} [{}, {done}]", witness::name(at), exhibit.process, exhibit.call);
    format!(
        r#"<table border="0" cellborder="1" cellspacing="0" cellpadding="5" color="gray70">{}{}{}</table>"#,
        cell(r#"port="begin" bgcolor="gray93""#, &head),
        transaction.rows().into_iter().map(row).collect::<String>(),
        cell(r#"port="end""#, &soft(&transaction.outcome)),
    )
}

fn edge(dependency: &Dependency, id: impl Fn(usize) -> String) -> String {
    // The colours of the report.
    let (color, style) = match dependency.kind {
        DependencyKind::Ww => ("#4338a8", "solid"),
        DependencyKind::Wr => ("#0a7070", "solid"),
        DependencyKind::Rw => ("#c4121d", "solid"),
        DependencyKind::Process | DependencyKind::Realtime => ("#5a626b", "dashed"),
    };
    let [from, to] = [(dependency.from, "end"), (dependency.to, "begin")].map(|(end, whole)| {
        let port = end.operation.map_or_else(|| whole.to_owned(), |position| format!("op{position}"));
        format!("{}:{port}", id(end.transaction))
    });
    let label = text(&dependency.label());
    format!(r#"{from} -> {to} [ label = <{label}> color = "{color}" fontcolor = "{color}" style = {style} ]"#)
}

/// The most characters of a line.
const LINE_CHARS_MAX: usize = 100;

/// The content of an HTML-like label that shows this line as it is.
fn text(line: &str) -> String {
    let mut out = String::new();
    // The end of a path has its file.
    without_middle(line, LINE_CHARS_MAX).chars().for_each(|character| escape(character, &mut out));
    out
}

fn escape(character: char, out: &mut String) {
    // These are not allowed in SVG, or would change the direction of the text around them.
    let is_special =
        matches!(character, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}' | '\u{fffe}' | '\u{ffff}');
    match character {
        // Graphviz replaces `\N` with the node's name in all labels.
        '\\' => *out += r"\\",
        '&' => *out += "&amp;",
        '<' => *out += "&lt;",
        '>' => *out += "&gt;",
        '"' => *out += "&quot;",
        // Graphviz parses labels as XML, in which `]]>` is not allowed.
        ']' => *out += "&#93;",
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
        for (line, escaped) in [
            (r#"a"> ]; 0 -> 0"#, "a&quot;&gt; &#93;; 0 -&gt; 0"),
            (r"\N \l \", r"\\N \\l \\"),
            ("&lt;b> &#65;", "&amp;lt;b&gt; &amp;#65;"),
            ("a\nb\0\x1b\u{202e}\u{ffff}é", r"a\\nb\\u0000\\u001b\\u202e\\uffffé"),
        ] {
            assert_eq!(text(line), escaped);
        }
    }

    #[test]
    fn long_lines_keep_both_ends() {
        let line = text(&format!("write {} to :x", "é".repeat(100_000)));
        assert_eq!(line, format!("write {}…{} to :x", "é".repeat(44), "é".repeat(44)));
    }
}
