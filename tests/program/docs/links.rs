//! Links between pages, and references to pages in messages and comments.

use super::{Page, files, root};
use crate::common::Store;
use regex_automata::meta::Regex;
use std::path::Path;

/// Why `link`, relative to `directory`, does not resolve.
fn problem(pages: &[Page], directory: &Path, link: &str) -> Option<&'static str> {
    let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
    let Ok(target) = directory.join(file).canonicalize() else { return Some("no such file") };
    let page = pages.iter().find(|page| page.path.canonicalize().is_ok_and(|path| path == target));
    let has_anchor = || page.is_some_and(|page| page.anchors.iter().any(|name| name == anchor));
    (!anchor.is_empty() && !has_anchor()).then_some("no such heading")
}

#[test]
fn every_link_resolves() {
    let pages = Page::all();
    assert_eq!(problem(&pages, root(), "README.md#nowhere"), Some("no such heading"));
    let mut broken = Vec::new();
    for page in &pages {
        let (directory, own) = (page.path.parent().unwrap(), page.path.file_name().unwrap().display());
        for link in page.links.iter().filter(|link| !link.contains("://")) {
            let full = if link.starts_with('#') { format!("{own}{link}") } else { link.clone() };
            let problem = problem(&pages, directory, &full);
            broken.extend(problem.map(|why| format!("{}: {link}: {why}", page.name())));
        }
    }
    assert!(broken.is_empty(), "{}", broken.join("\n"));
}

#[test]
fn the_installed_manual_links_only_to_installed_files() {
    let store = Store::new("installed-links");
    for command in ["init docs", "init examples"] {
        assert_eq!(store.run(command).0, Some(0));
    }
    let pages: Vec<Page> = files(&store.0, &["md"]).iter().map(|path| Page::read(path)).collect();
    assert!(pages.len() > 30, "{} pages", pages.len());
    for page in &pages {
        for link in page.links.iter().filter(|link| !link.contains("://") && !link.starts_with('#')) {
            assert_eq!(problem(&pages, page.path.parent().unwrap(), link), None, "{:?}: {link}", page.path);
        }
    }
}

#[test]
fn every_page_that_the_sources_name_exists() {
    let (pages, mut broken) = (Page::all(), Vec::new());
    let reference = Regex::new(r"\bdocs/[A-Za-z/-]+\.md(#[a-z0-9_-]+)?").unwrap();
    for file in files(root(), &["rs", "toml", "py", "sh", "md"]) {
        let text = std::fs::read_to_string(&file).expect("text");
        for link in reference.find_iter(&text).map(|found| &text[found.range()]) {
            let problem = problem(&pages, root(), link);
            broken.extend(problem.map(|why| format!("{}: {link}: {why}", file.display())));
        }
    }
    assert!(broken.is_empty(), "{}", broken.join("\n"));
}

#[test]
fn the_index_lists_every_page() {
    let index = Page::read(&root().join("docs/README.md"));
    for page in Page::all().iter().filter(|page| page.path != index.path) {
        if let Some(name) = page.name().strip_prefix("docs/") {
            assert!(index.links.iter().any(|link| link == name), "docs/README.md does not link to {name}");
        }
    }
}
