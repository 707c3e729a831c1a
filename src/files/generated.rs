//! For the tests that keep the generated pages of the manual current. They fail if a page is stale, and write it
//! if `UPDATE` is set.

use std::path::{Path, PathBuf};

const END: &str = "<!-- end of the generated part -->";

fn path(page: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(page)
}

/// The whole `page` must be this text.
pub(crate) fn page(page: &str, wanted: &str) {
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(path(page), wanted).expect("the page can be written");
    }
    let found = std::fs::read_to_string(path(page)).unwrap_or_default();
    assert!(
        found == wanted,
        "{page} is out of date: UPDATE=1 cargo test --workspace --lib the_page_is writes it"
    );
}

/// The part of the page `name` that is marked as generated from `source` must be this text.
pub(crate) fn part(name: &str, source: &str, wanted: &str) {
    let begin = format!("<!-- generated from {source} -->\n");
    let found = std::fs::read_to_string(path(name)).expect("the page exists");
    let (before, rest) = found.split_once(&begin).expect("the page marks the start of the part");
    let (_, after) = rest.split_once(END).expect("the page marks the end of the part");
    page(name, &format!("{before}{begin}\n{}\n\n{END}{after}", wanted.trim()));
}
