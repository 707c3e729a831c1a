//! Enforces that all output passes through the writers that remove secrets: `terminal`, `files::write_whole`,
//! `files::write_json`, `files::append_json` and `files::output`.

use std::path::{Path, PathBuf};

/// The ways around those writers.
const RAW: [&str; 14] = [
    "fs::write(",
    "fs::copy(",
    "File::create",
    ".create(true)",
    ".create_new(true)",
    ".append(true)",
    "NamedTempFile",
    "write_verbatim",
    "print!(",
    "println!(",
    "stdout().lock()",
    "stderr().lock()",
    "stdout().write",
    "stderr().write",
];

/// The reasons for using one, each with the files that have it.
const ALLOWED: [(&str, &str); 8] = [
    ("these are the writers", "src/terminal/mod.rs src/files/mod.rs src/files/output.rs report/src/lib.rs"),
    (
        "it removes the secrets itself, from a history, a picture or an archive",
        "src/run/event_loop/log.rs src/check/recorded/page.rs report/src/pictures/canvas.rs src/campaigns/bundle/mod.rs",
    ),
    (
        "a campaign or a plan must run again, with the secrets that the user's file has; it withholds the others",
        "src/plan/stored.rs src/campaigns/examine.rs src/reproduce/replay.rs src/reproduce/shrink/output.rs \
         src/reproduce/shrink/live/campaign.rs src/reproduce/shrink/live/mod.rs src/reproduce/shrink/live/runs.rs \
         src/reproduce/shrink/live/experiment.rs \
         src/reproduce/sql/database.rs src/run/commands/journal.rs src/run/compose/program.rs src/settings/catalogue.rs \
         src/programs/cache.rs",
    ),
    (
        "`run::redact` removes the secrets when the trial ends",
        "src/run/context.rs src/run/live/watch.rs src/run/shutdown.rs src/run/testbed/maelstrom/network.rs \
         src/run/testbed/maelstrom/nodes.rs src/run/application/output.rs",
    ),
    (
        "it has only numbers, the traces of bundled nodes, or a history that is free of secrets",
        "src/store/search/coverage_log.rs src/files/traces.rs src/cli/maelstrom/results.rs",
    ),
    (
        "it opens a file only to test or lock it, or for `append_json`",
        "src/check/dot_file.rs src/files/lock.rs src/store/results/mod.rs",
    ),
    (
        "it writes our own plugins, and the names of tests, which are removed when the trial ends",
        "src/run/application/runners/plugins.rs src/run/application/runners/go.rs src/run/application/runners/jvm.rs",
    ),
    (
        "only another process of this program or a test reads it",
        "src/check/process/worker.rs src/files/generated.rs src/run/snapshot/mod.rs",
    ),
];

/// The lines of a file that write in a raw way. Tests may.
fn raw_writes(text: &str) -> Vec<&str> {
    let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
    let lines = code.lines().map(str::trim).filter(|line| !line.starts_with("//"));
    lines.filter(|line| RAW.iter().any(|raw| line.contains(raw))).collect()
}

#[test]
fn only_the_listed_files_write_without_removing_secrets() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut pending: Vec<PathBuf> = vec![root.join("src"), root.join("report/src"), root.join("secrets/src")];
    let mut unused = Vec::from_iter(ALLOWED.iter().flat_map(|(_, files)| files.split_whitespace()));
    let mut wrong = Vec::new();
    while let Some(path) = pending.pop() {
        let name = path.strip_prefix(root).unwrap().to_str().unwrap();
        if path.is_dir() {
            pending.extend(path.read_dir().unwrap().map(|entry| entry.unwrap().path()));
        } else if name.ends_with(".rs") && !name.contains("tests") && name != "src/output_rules.rs" {
            let text = std::fs::read_to_string(&path).unwrap();
            let lines = raw_writes(&text);
            match unused.iter().position(|allowed| *allowed == name) {
                Some(at) if !lines.is_empty() => drop(unused.remove(at)),
                _ => wrong.extend(lines.iter().map(|line| format!("{name}: {line}"))),
            }
        }
    }
    assert!(wrong.is_empty(), "use a writer that removes secrets, or add the file to ALLOWED: {wrong:#?}");
    assert!(unused.is_empty(), "remove these from ALLOWED: {unused:?}");
}

#[test]
fn a_raw_write_is_found() {
    for line in
        ["std::fs::write(path, text)?;", "eprintln!(\"{why}\");", "let file = File::create_new(path)?;"]
    {
        assert_eq!(raw_writes(line), [line]);
    }
    assert!(raw_writes("files::write_whole(path, text)?;\n// Not fs::write(path).").is_empty());
}
