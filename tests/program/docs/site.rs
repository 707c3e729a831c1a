//! The site that mdBook builds from the manual, as files and in a browser.

use super::{files, root};
use crate::common::{is_here, text};
use crate::runs::devtools::Browser;
use regex_automata::meta::Regex;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Words that users search for, each with a page that must be among the first results.
const SEARCHES: [(&str, &str); 4] = [
    ("flaky", "concepts/faq.html"),
    ("timeout", "concepts/faq.html"),
    ("Docker", "guides/compose.html"),
    ("false positive", "guides/is-it-real.html"),
];
const FIRST_RESULTS: usize = 10;

/// The width of a small phone, in CSS pixels.
const NARROW: u32 = 375;

fn assert_links_resolve(pages: &[PathBuf]) {
    let relative = Regex::new(r##"(?:href|src)="([^"#:]+)["#]"##).unwrap();
    for page in pages {
        let html = std::fs::read_to_string(page).unwrap();
        for link in relative.captures_iter(&html).filter_map(|found| found.get_group(1)) {
            let target = page.with_file_name(&html[link.range()]);
            assert!(target.is_file(), "{page:?}: {target:?}");
        }
    }
}

fn assert_searches_succeed(browser: &mut Browser, site: &Path) {
    for (words, page) in SEARCHES {
        browser.open(&format!("file://{}/index.html?search={}", site.display(), words.replace(' ', "%20")));
        let results = "[...document.querySelectorAll('[id$=searchresults] a')].map(link => link.href)";
        browser.wait_for(&format!("{results}.length"));
        let found = browser.eval(&format!("{results}.slice(0, {FIRST_RESULTS})")).to_string();
        assert!(found.contains(page), "{words}: {found}");
    }
}

fn assert_fits_a_phone(browser: &mut Browser, site: &Path) {
    browser.emulate(NARROW, false);
    for page in ["index", "docs/concepts/how-it-works", "docs/guides/first-trial", "docs/reference/campaign"]
    {
        browser.open(&format!("file://{}/{page}.html", site.display()));
        let overflow =
            browser.eval("(main => main.scrollWidth - main.clientWidth)(document.querySelector('main'))");
        assert_eq!(overflow, 0, "{page} is wider than the screen");
    }
}

#[test]
fn the_site_has_no_broken_link_fits_a_phone_and_can_be_searched() {
    if !is_here("mdbook") {
        return;
    }
    let built = Command::new(root().join("packaging/site")).output().unwrap();
    assert!(built.status.success(), "{}", text(&built.stderr));
    let site = root().join("target/site");
    let pages = files(&site.join("docs"), &["html"]);
    assert!(pages.len() > 50, "{pages:?}");
    assert_links_resolve(&pages);
    if is_here("chromium") {
        let mut browser = Browser::start();
        assert_searches_succeed(&mut browser, &site);
        assert_fits_a_phone(&mut browser, &site);
    }
}
