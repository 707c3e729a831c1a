//! The campaigns that pages show, whole or in part.

use super::{Block, Page};
use crate::common::Store;
use elenchus::settings::Campaign;

/// Top-level keys that show that a block is a Cargo manifest or a model's table of transitions.
const OF_OTHER_FILES: [&str; 4] = ["dependencies", "dev-dependencies", "package", "transition"];

/// Why the block is not a campaign, or unless it `is_whole`, a part of one.
fn problem(store: &Store, block: &Block, is_whole: bool) -> Option<String> {
    let table = match block.text.parse::<toml::Table>() {
        Ok(table) => table,
        Err(error) => return Some(error.to_string()),
    };
    if OF_OTHER_FILES.iter().any(|key| table.contains_key(*key)) {
        return None;
    }
    let file = store.0.join("campaign.toml");
    std::fs::write(&file, &block.text).expect("our own directory");
    let error = Campaign::read(&file).err()?.to_string();
    // Only a part may lack the keys that the rest of its file would have.
    if !is_whole && error.contains("missing field") { None } else { Some(error) }
}

#[test]
fn every_campaign_and_every_part_of_one_is_accepted() {
    let store = Store::new("documented-campaigns");
    let mut count = 0;
    let mut problems = Vec::new();
    for page in Page::all() {
        let blocks = Vec::from_iter(page.blocks.iter().filter(|block| block.language == "toml"));
        let is_built_in_steps = blocks.iter().any(|block| block.lead.contains("Append this to "));
        for block in blocks {
            count += 1;
            let is_whole = block.lead.contains("Save this as ") && !is_built_in_steps;
            problems.extend(problem(&store, block, is_whole).map(|why| format!("{}: {why}", page.name())));
        }
    }
    assert!(problems.is_empty(), "{}", problems.join("\n"));
    assert!(count > 30, "only {count} blocks were found");
}

#[test]
fn a_wrong_key_or_value_in_a_part_is_noticed() {
    let store = Store::new("wrong-campaigns");
    for text in ["nodez = 3", "[cluster]\nstart-timeout = true", "[cluster.leader]\nurl = 'x'"] {
        let block = Block { text: text.into(), ..Block::default() };
        assert!(problem(&store, &block, false).is_some(), "{text}");
    }
}
