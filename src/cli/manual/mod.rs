//! Generates the parts of the manual that the program knows. Its tests fail if a page is stale.

mod catalogue;
mod commands;

/// Help text as Markdown, on one line. What is between backticks stays as it is.
fn prose(text: &str) -> String {
    let text = Vec::from_iter(text.split_whitespace()).join(" ");
    let parts = text.split('`').enumerate();
    let parts = parts.map(|(nth, part)| if nth % 2 == 0 { escaped(part) } else { part.to_owned() });
    Vec::from_iter(parts).join("`")
}

fn escaped(text: &str) -> String {
    let mut escaped = String::new();
    for character in text.chars() {
        if "\\<*[".contains(character) {
            escaped.push('\\');
        }
        escaped.push(character);
    }
    escaped
}

/// Names in backticks, with commas between them.
fn names<'a>(names: impl IntoIterator<Item = &'a str>) -> String {
    Vec::from_iter(names.into_iter().map(|name| format!("`{name}`"))).join(", ")
}

fn table<const N: usize>(head: [&str; N], rows: impl IntoIterator<Item = [String; N]>) -> String {
    let mut table = format!("| {} |\n|{}\n", head.join(" | "), "---|".repeat(N));
    for row in rows {
        table += &format!("| {} |\n", row.map(|cell| cell.replace('|', "\\|")).join(" | "));
    }
    table
}

/// Wraps a paragraph at the width of the manual.
fn paragraph(text: &str, first_indent: &str) -> String {
    let indent = " ".repeat(first_indent.len());
    let options = textwrap::Options::new(100)
        .initial_indent(first_indent)
        .subsequent_indent(&indent)
        .break_words(false)
        .word_splitter(textwrap::WordSplitter::NoHyphenation);
    textwrap::fill(text, options) + "\n"
}
