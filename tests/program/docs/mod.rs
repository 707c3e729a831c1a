//! The manual is tested like code: its links resolve, its commands are accepted, and its walkthroughs
//! print what they show.

mod campaigns;
mod commands;
mod links;
mod shell;
mod site;
pub(crate) mod walkthroughs;

use pulldown_cmark::{CodeBlockKind, Event, Options, Parser, Tag, TagEnd};
use std::path::{Path, PathBuf};

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// The project's files with one of these extensions.
fn files(directory: &Path, extensions: &[&str]) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(directory).expect("a directory") {
        let path = entry.expect("an entry").path();
        let name = path.file_name().expect("a name").to_string_lossy();
        // Released sources are frozen, and a store has a `latest` link.
        let is_output = name == "target" || path.join("latest").is_symlink();
        if name.starts_with('.') || is_output || path.ends_with("tests/released") {
            continue;
        }
        if path.is_dir() {
            found.extend(files(&path, extensions));
        } else if extensions.iter().any(|extension| path.extension() == Some(extension.as_ref())) {
            found.push(path);
        }
    }
    found
}

/// A fenced code block.
#[derive(Debug, Default)]
struct Block {
    language: String,
    text: String,
    /// The paragraph before it, on one line.
    lead: String,
    /// Whether it comes before the first section of its page.
    is_opening: bool,
    /// Whether `<!-- not run: REASON -->` precedes it.
    is_exempt: bool,
}

/// What the tests need of a Markdown file.
#[derive(Debug, Default)]
struct Page {
    path: PathBuf,
    anchors: Vec<String>,
    links: Vec<String>,
    blocks: Vec<Block>,
    inline_code: Vec<String>,
    /// The programs in `<!-- needs: … -->`, without which its commands cannot run.
    needs: Vec<String>,
}

/// The rest of an HTML comment that begins with this label.
fn comment<'h>(html: &'h str, label: &str) -> Option<&'h str> {
    let text = html.trim().strip_prefix("<!--")?.trim_end_matches("-->");
    text.trim().strip_prefix(label)
}

impl Page {
    fn all() -> Vec<Page> {
        files(root(), &["md"]).iter().map(|path| Page::read(path)).collect()
    }

    fn guides() -> Vec<Page> {
        let mut guides = files(&root().join("docs/guides"), &["md"]);
        guides.sort();
        guides.iter().map(|path| Page::read(path)).collect()
    }

    fn read(path: &Path) -> Page {
        let source = std::fs::read_to_string(path).expect("a page");
        let mut page = Page { path: path.to_owned(), ..Page::default() };
        let (mut text, mut lead, mut language) = (String::new(), String::new(), String::new());
        let mut is_exempt = false;
        for event in Parser::new_ext(&source, Options::ENABLE_TABLES) {
            match event {
                Event::Start(Tag::Heading { .. } | Tag::Paragraph) => text.clear(),
                Event::Start(Tag::CodeBlock(kind)) => {
                    text.clear();
                    language = match kind {
                        CodeBlockKind::Fenced(language) => language.to_string(),
                        CodeBlockKind::Indented => String::new(),
                    };
                }
                Event::Start(Tag::Link { dest_url, .. } | Tag::Image { dest_url, .. }) => {
                    page.links.push(dest_url.to_string());
                }
                Event::Html(html) => {
                    is_exempt |= comment(&html, "not run: ").is_some();
                    let needs = comment(&html, "needs: ").unwrap_or_default();
                    page.needs.extend(needs.split_whitespace().map(str::to_owned));
                }
                Event::Text(part) => text.push_str(&part),
                Event::SoftBreak => text.push(' '),
                Event::Code(code) => {
                    text.push_str(&code);
                    page.inline_code.push(code.to_string());
                }
                Event::End(TagEnd::Paragraph) => lead = text.clone(),
                Event::End(TagEnd::Heading(_)) => page.add_anchor(&text),
                Event::End(TagEnd::CodeBlock) => page.blocks.push(Block {
                    language: language.clone(),
                    text: text.clone(),
                    lead: std::mem::take(&mut lead),
                    is_opening: page.anchors.len() <= 1,
                    is_exempt: std::mem::take(&mut is_exempt),
                }),
                _ => {}
            }
        }
        page
    }

    /// Adds the anchor that GitHub gives this heading.
    fn add_anchor(&mut self, heading: &str) {
        let mut base = heading.to_lowercase().replace(' ', "-");
        base.retain(|c| c.is_alphanumeric() || "-_".contains(c));
        let mut names = std::iter::once(base.clone()).chain((1..).map(|n| format!("{base}-{n}")));
        let unused = names.find(|name| !self.anchors.contains(name));
        self.anchors.extend(unused);
    }

    fn name(&self) -> String {
        self.path.strip_prefix(root()).expect("in the project").display().to_string()
    }
}
