//! Enforces the order of the top-level modules: each imports only those before it.

use std::path::{Path, PathBuf};

/// The modules in the order of the data. Those in one entry may import each other.
const ORDER: [&[&str]; 13] = [
    &["terminal", "patterns"],
    &["files"],
    &["programs"],
    &["settings"],
    &["plan", "registry"],
    &["run"],
    &["preflight"],
    &["drafts"],
    &["check"],
    &["store"],
    &["reproduce"],
    &["campaigns"],
    &["cli", "lib", "main", "module_order", "output_rules"],
];

/// `ErasedWorkload` and `Site`, through which a registered workload or system takes part in a run.
const EXCEPTIONS: [(&str, &str); 2] = [("registry", "run::workload"), ("registry", "run::site")];

fn rank(module: &str) -> Option<usize> {
    ORDER.iter().position(|names| names.contains(&module))
}

/// The lines that break the order in the file with this path, which is relative to `src`. Tests may import anything.
fn violations(path: &str, text: &str) -> Vec<String> {
    let module = path.split(['/', '.']).next().unwrap_or_default();
    let own =
        rank(module).unwrap_or_else(|| panic!("{path}: move it into a module, or add `{module}` to ORDER"));
    let depth = path.trim_end_matches("/mod.rs").split('/').count();
    let to_root = "super::".repeat(depth);
    let is_allowed = |import: &str| {
        let name = import.split(|c: char| !c.is_alphanumeric() && c != '_').next().unwrap_or_default();
        rank(name).is_some_and(|rank| rank <= own)
            || EXCEPTIONS.iter().any(|(from, to)| *from == module && import.starts_with(to))
    };
    let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
    let lines = code.lines().filter(|line| !line.trim_start().starts_with("//"));
    let is_wrong = |line: &&str| line.contains(&to_root) || !line.split("crate::").skip(1).all(is_allowed);
    lines.filter(is_wrong).map(|line| format!("{path}: {}", line.trim())).collect()
}

#[test]
fn each_module_imports_only_those_before_it() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let (mut pending, mut wrong): (Vec<PathBuf>, _) = (vec![root.clone()], Vec::new());
    while let Some(path) = pending.pop() {
        let name = path.strip_prefix(&root).unwrap().to_str().unwrap();
        if path.is_dir() {
            pending.extend(path.read_dir().unwrap().map(|entry| entry.unwrap().path()));
        } else if name.ends_with(".rs") && !name.ends_with("/tests.rs") && name != "module_order.rs" {
            wrong.extend(violations(name, &std::fs::read_to_string(&path).unwrap()));
        }
    }
    assert!(wrong.is_empty(), "these import a later module, or hide which one they import: {wrong:#?}");
}

#[test]
fn a_later_module_is_found_however_it_is_imported() {
    for line in [
        "use crate::check::verdicts;",
        "let plan = crate::files::read(crate::cli::path());",
        "use crate::{check, files};",
        "use crate::results::Row;",
        "use super::super::check;",
    ] {
        assert_eq!(violations("run/phases.rs", line).len(), 1, "{line}");
    }
    assert!(violations("run/live/mod.rs", "use crate::plan::TrialSpec;\nuse super::context;").is_empty());
}
