//! No command removes or replaces a file that Elenchus did not write.

use crate::common::{Store, expect_code, program_command};
use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

const SIM: &str = "--sim --nemesis none --time-limit 1s --rate 20 --nodes 3 --seed 1";
const HISTORY: &str = r#"{"process":0,"type":"invoke","f":"txn","value":[["append",1,1],["r",1,null]]}
{"process":0,"type":"ok","f":"txn","value":[["append",1,1],["r",1,[1]]]}
"#;

/// The content of each file below a directory, and the target of each link.
fn contents(directory: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut found = BTreeMap::new();
    for path in fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()) {
        match path.read_link() {
            Ok(target) => drop(found.insert(path, target.into_os_string().into_encoded_bytes())),
            Err(_) if path.is_dir() => found.extend(contents(&path)),
            Err(_) => drop(found.insert(path.clone(), fs::read(path).unwrap())),
        }
    }
    found
}

/// A project whose files have the names that Elenchus uses, with an invalid trial and a campaign in `store`.
fn project(name: &str) -> Store {
    let project = Store::new(name);
    let names = "notes.txt notes.txt.new plan.json index.html latest report/index.html data/n1/db .git/HEAD";
    for name in names.split(' ') {
        let path = project.0.join("mine").join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, format!("{{\"mine\": \"{name}\"}}")).unwrap();
    }
    symlink("data", project.0.join("mine/current")).unwrap();
    symlink("mine", project.0.join("to-directory")).unwrap();
    symlink("mine/notes.txt", project.0.join("to-file")).unwrap();
    fs::write(project.0.join("c.toml"), "name = 'c'\n").unwrap();
    fs::write(project.0.join("h.jsonl"), HISTORY).unwrap();
    assert_eq!(project.run(&format!("campaign c.toml {SIM} --count 1")).0, Some(0));
    let (code, said) = project.run(
        "test --sim --bug follower-read --nemesis none --time-limit 500ms --rate 200 --nodes 3 --seed 1",
    );
    assert_eq!(code, Some(1), "{said}");
    project
}

#[test]
fn every_output_flag_spares_foreign_files_links_and_the_input() {
    let project = project("outputs");
    let results = "store/c/campaign-1/results.jsonl";
    let (test, campaign) = (format!("test c.toml {SIM}"), format!("campaign c.toml {SIM} --count 1"));
    let (merge, gallery) =
        (format!("merge {results}"), "gallery --bug follower-read --seeds 1 --time-limit 1s --shrink 0s");
    let commands = [
        ("shrink store/latest --runs 2", "--out", "store/latest"),
        ("check h.jsonl", "--report --dot", "h.jsonl"),
        (&merge, "--index --junit --summary", results),
        (&test, "--store --junit --summary", "c.toml"),
        (&campaign, "--store --junit --summary", "c.toml"),
        ("diagram c.toml", "--output", "c.toml"),
        (gallery, "--markdown --store", "c.toml"),
        ("init", "--output", "c.toml"),
    ];
    // These are written again whatever the flags are.
    let is_renewed = |path: &Path| {
        ["campaign-1/index.html", "store/latest", "store/current"].iter().any(|it| path.ends_with(it))
    };
    let mut before = contents(&project.0);
    before.retain(|path, _| !is_renewed(path));
    for (command, flags, input) in commands {
        for (flag, target) in flags.split(' ').flat_map(|flag| {
            [".", "mine", "to-directory/", "mine/notes.txt", "to-file", input].map(|target| (flag, target))
        }) {
            let (code, said) = project.run(&format!("{command} {flag} {target}"));
            let after = contents(&project.0);
            let lost = before.iter().find(|(path, content)| after.get(*path) != Some(content));
            assert_eq!(lost.map(|(path, _)| path), None, "{command} {flag} {target}: {said}");
            let is_directory = project.0.join(target).is_dir();
            assert!(
                is_directory && flag != "--out" || matches!(code, Some(254 | 255)),
                "{flag} {target}: {said}"
            );
        }
    }
}

#[test]
fn an_earlier_output_is_replaced_unless_the_user_has_added_to_it() {
    let project = project("outputs-again");
    fs::create_dir(project.0.join("empty")).unwrap();
    symlink("empty", project.0.join("out")).unwrap();
    let shrink = "shrink store/latest --runs 2 --out out";
    for command in [shrink, "merge store --junit j.xml --summary s.md --index i.html", "diagram -o d.svg"] {
        for _ in 0..2 {
            let (code, said) = project.run(command);
            assert_eq!(code, Some(0), "{command}: {said}");
        }
    }
    assert!(project.0.join("out").is_symlink());
    assert_eq!(project.run("shrink out/shrunk.json --runs 2 --out empty").0, Some(254), "its own input");
    fs::write(project.0.join("out/report/mine.png"), "mine").unwrap();
    let (code, said) = project.run(shrink);
    assert!(code == Some(254) && said.contains("report/mine.png"), "{said}");

    let summary = project.0.join("mine/notes.txt");
    let mut merge = program_command();
    merge.args(["merge", "store", "--summary"]).arg(&summary).env("GITHUB_STEP_SUMMARY", &summary);
    expect_code(&merge.current_dir(&project.0).output().unwrap(), 0);
    let text = fs::read_to_string(summary).unwrap();
    assert!(text.starts_with("{\"mine\"") && text.contains("## Elenchus"), "{text}");
}

#[test]
fn a_report_is_not_written_through_a_link() {
    let project = project("report-links");
    let before = contents(&project.0.join("mine"));
    let report = project.0.join("store/latest/report");
    fs::rename(&report, project.0.join("earlier")).unwrap();
    for (link, target) in
        [("", "mine/report"), ("index.html", "mine/index.html"), ("rate.png", "mine/notes.txt")]
    {
        let link: PathBuf = report.join(link).components().collect();
        fs::create_dir_all(link.parent().unwrap()).unwrap();
        symlink(project.0.join(target), &link).unwrap();
        let (code, said) = project.run("report store/latest");
        assert!(code == Some(255) && said.contains("symbolic link"), "{said}");
        assert!(contents(&project.0.join("mine")) == before, "{target} was changed");
        fs::remove_file(link).unwrap();
    }
    assert_eq!(project.run("report store/latest").0, Some(0));
}

#[test]
fn heal_leaves_the_data_of_a_directory_that_is_no_trial() {
    let project = Store::new("heal-foreign");
    fs::create_dir_all(project.0.join("data/n1")).unwrap();
    let journal = r#"{"trial":{"version":1,"boot":"another","pids":"another","token":"t"}}"#;
    fs::write(project.0.join("journal.jsonl"), format!("{journal}\n")).unwrap();
    let (_, said) = project.run("heal .");
    assert!(said.contains("healed") && project.0.join("data/n1").exists(), "{said}");
}
