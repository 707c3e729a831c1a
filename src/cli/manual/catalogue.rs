//! Writes the known systems, the workloads with their options, and the models into the reference.

use super::{names, paragraph, prose, table};
use crate::files::generated;
use crate::registry::Registry;
use crate::settings::Campaign;
use crate::settings::selection::Selection;
use crate::settings::source::Source;
use elenchus_checkers::models::catalogue::CATALOGUE;
use elenchus_systems::catalogue::ENTRIES;
use elenchus_workloads::{AnyOption, WorkloadInfo};

const SOURCE: &str = "src/cli/manual/catalogue.rs";

/// The section of a known system. It does not depend on what is installed.
fn system(name: &'static str) -> String {
    let source = Source::read(None, Some(name), &|_| false).expect("a known system");
    let flags = Campaign { system: Some(name.into()), ..Campaign::default() };
    let merged = |selection: &Selection| source.merge(selection, &flags, None).expect("it merges");
    let campaign = merged(&Selection::default()).campaign;
    let about = campaign.about.expect("a known system has `[about]`");
    let tested = match &about.tested[..] {
        [] => "none; it was never run against the real server".to_owned(),
        versions => versions.join(", "),
    };
    let programs = about.program.iter().chain(&campaign.requires);
    let facts = [
        ("Guarantee", format!("{} ([source]({}))", prose(&about.guarantee), about.source)),
        ("Versions tested", tested),
        ("Programs that Elenchus looks for", names(programs.map(String::as_str))),
        ("To install it", prose(&about.install_hints())),
        ("Default workload", names(campaign.workload.as_deref())),
        ("Settings that differ from the server's defaults", prose(&about.overrides.join("; "))),
    ];
    let mut text = format!("\n## {name}\n\n{}\n", paragraph(&format!("{}.", prose(&about.summary)), ""));
    for (label, fact) in facts.iter().filter(|(_, fact)| !fact.is_empty()) {
        text += &paragraph(&format!("**{label}:** {fact}"), "- ");
    }
    let row = |name: String| {
        let variant = merged(&Selection::default().with_variant(&name)).variant;
        let expected = variant.expect.map_or("", |expect| expect.word());
        let known_bug = if variant.known_bug.is_some() { ", but for a known bug" } else { "" };
        [format!("`{name}`"), prose(&variant.about), format!("{expected}{known_bug}")]
    };
    if !source.variants().is_empty() {
        text += "\n";
        text += &table(["variant", "what it tests", "expected"], source.variants().into_iter().map(row));
    }
    text
}

#[test]
fn the_page_is_what_the_known_systems_declare() {
    let links = Vec::from_iter(ENTRIES.iter().map(|entry| format!("[`{0}`](#{0})", entry.name)));
    let sections = String::from_iter(ENTRIES.iter().map(|entry| system(entry.name)));
    generated::part("docs/reference/systems.md", SOURCE, &(paragraph(&links.join(", "), "") + &sections));
}

fn workload_row(workload: WorkloadInfo) -> [String; 3] {
    let option = |option: &&dyn AnyOption| match workload.default_of(*option) {
        own if own == option.default() => format!("`{}`", option.spec().name),
        own => format!("`{}` (default {own})", option.spec().name),
    };
    let options = Vec::from_iter(workload.options.iter().map(option)).join(", ");
    [format!("`{}`", workload.name), prose(workload.about), options]
}

#[test]
fn the_page_is_what_the_workloads_declare() {
    let rows = Vec::from_iter(Registry::builtin().workload_infos().map(workload_row));
    generated::part(
        "docs/reference/workloads.md",
        SOURCE,
        &table(["workload", "what it does", "options"], rows),
    );
}

#[test]
fn the_page_is_what_the_models_declare() {
    let rows = CATALOGUE.iter().map(|model| {
        [format!("`{}`", model.name), prose(model.about), names(model.functions.iter().copied())]
    });
    generated::part("docs/reference/models.md", SOURCE, &table(["model", "what it is", "functions"], rows));
}
