//! The commands, code and CI jobs that pages show.

use super::{Page, root};
use crate::common::{Store, is_here, needs, program_command, text};
use clap::error::ErrorKind;
use elenchus::registry::Registry;

/// The arguments of each call of `elenchus` in a line of shell code or a CI job.
fn calls(line: &str) -> Vec<Vec<String>> {
    let line = line.trim().trim_start_matches("$ ").trim_start_matches("- ").trim_start_matches("run: ");
    let line = line
        .replace("cargo run --release -- ", "elenchus ")
        .replace("cargo run --profile hunt -- ", "elenchus ");
    if !line.contains("elenchus ") {
        return Vec::new();
    }
    let words = shlex::split(&line).unwrap_or_else(|| panic!("unbalanced quotes: {line}"));
    let commands = words.split(|word| ["|", "&&", "||", ">", "2>", "<", "&"].contains(&word.as_str()));
    let commands =
        commands.map(|words| words.iter().skip_while(|word| word.contains('=') || *word == "sudo"));
    commands.filter_map(|mut words| (words.next()? == "elenchus").then(|| words.cloned().collect())).collect()
}

/// Every call in the page's code blocks and inline code, and whether it must be complete.
fn calls_in(page: &Page) -> Vec<(Vec<String>, bool)> {
    let mut found = Vec::new();
    for block in &page.blocks {
        let text = block.text.replace("\\\n", " ");
        let lines = text.lines().filter(|line| match block.language.as_str() {
            "console" => line.starts_with("$ "),
            language => ["sh", "yaml"].contains(&language),
        });
        found.extend(lines.flat_map(calls).map(|call| (call, true)));
    }
    // Prose also has synopses, such as `elenchus test [FILE]`.
    let is_literal = |code: &&String| !code.contains(|c: char| c.is_uppercase() || "[…".contains(c));
    let inline = page.inline_code.iter().filter(is_literal).flat_map(|code| calls(code));
    found.extend(inline.map(|call| (call, false)));
    found
}

/// Parses a call. A trial is also planned, which checks the names of its system, workload, faults and bugs.
fn check(cli: &clap::Command, call: &[String], is_complete: bool) -> Result<(), String> {
    let arguments = std::iter::once("elenchus").chain(call.iter().map(String::as_str));
    let matches = match cli.clone().try_get_matches_from(arguments) {
        Ok(matches) => matches,
        Err(error) => {
            let is_fragment = matches!(
                error.kind(),
                ErrorKind::MissingRequiredArgument | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand
            ) || error.to_string().contains("a value is required");
            let is_fine = !error.use_stderr() || (is_fragment && !is_complete);
            return if is_fine { Ok(()) } else { Err(error.to_string()) };
        }
    };
    if let Some(missing) =
        call.iter().find(|word| word.starts_with("examples/") && !root().join(word).exists())
    {
        return Err(format!("{missing} does not exist"));
    }
    let Some((name @ ("test" | "campaign" | "plan"), matches)) = matches.subcommand() else { return Ok(()) };
    let is_readers_file = |file: &std::path::PathBuf| !root().join(file).exists();
    let needs_readers_setup = matches.get_one("file").is_some_and(is_readers_file)
        || call.iter().any(|word| word == "--password-env" || word == "--compose");
    if needs_readers_setup
        || (!is_complete && call.len() < 3)
        || needs::lacks_zookeeper_driver(&call.join(" "))
    {
        return Ok(());
    }
    // Leave out the flags that `plan` lacks, with their values.
    let flag = |command: &str, word: &str| {
        let is_named = |arg: &&clap::Arg| {
            arg.get_long().is_some_and(|long| word == format!("--{long}"))
                || arg.get_short().is_some_and(|short| word == format!("-{short}"))
        };
        cli.find_subcommand(command).unwrap().get_arguments().find(is_named)
    };
    let (mut plan, mut words) = (program_command(), call[1..].iter());
    plan.arg("plan").current_dir(root()).env("CLASSPATH", needs::ZOOKEEPER_JAR);
    while let Some(word) = words.next() {
        match flag(name, word).filter(|_| flag("plan", word).is_none()) {
            Some(arg) if arg.get_action().takes_values() => _ = words.next(),
            Some(_) => {}
            None => _ = plan.arg(word),
        }
    }
    let output = plan.output().expect("the program starts");
    if output.status.success() { Ok(()) } else { Err(text(&output.stderr)) }
}

#[test]
fn every_command_is_accepted() {
    let cli = elenchus::cli::command(&Registry::builtin());
    for wrong in ["elenchus test --no-such-flag", "elenchus campaign --count 2 --bug no-such-bug"] {
        assert!(check(&cli, &calls(wrong)[0], true).is_err(), "{wrong}");
    }
    let (mut count, mut rejected) = (0, Vec::new());
    for page in Page::all().iter().filter(|page| page.name() != "CHANGELOG.md") {
        for (call, is_complete) in calls_in(page) {
            count += 1;
            let why = check(&cli, &call, is_complete).err();
            let why = why.filter(|why| !needs::lacks_fuse(&call.join(" "), why));
            rejected.extend(why.map(|why| format!("{}: elenchus {}\n{why}", page.name(), call.join(" "))));
        }
    }
    assert!(rejected.is_empty(), "{}", rejected.join("\n"));
    assert!(count > 100, "only {count} commands were found");
}

#[test]
fn the_rust_example_of_the_library_guide_is_a_test() {
    let test = std::fs::read_to_string(root().join("checkers/tests/checkers/recorder/readme.rs")).unwrap();
    let test = test.replace("#[should_panic = \"invalid: not linearizable\"]\n", "");
    assert!(Page::read(&root().join("docs/guides/library.md")).blocks.iter().any(|block| block.text == test));
    assert!(test.lines().count() <= 16);
}

#[test]
fn the_github_workflows_pass_actionlint() {
    if !is_here("actionlint") {
        return;
    }
    let (store, mut lint) = (Store::new("actionlint"), std::process::Command::new("actionlint"));
    let blocks = Page::all().into_iter().flat_map(|page| page.blocks);
    for (number, block) in blocks.filter(|block| block.text.contains("runs-on:")).enumerate() {
        let file = store.0.join(format!("{number}.yml"));
        std::fs::write(&file, block.text).expect("a writable directory");
        lint.arg(file);
    }
    assert!(lint.get_args().len() >= 2, "the tutorial and the CI guide each have a workflow");
    let output = lint.output().expect("actionlint starts");
    assert!(output.status.success(), "{}{}", text(&output.stdout), text(&output.stderr));
}
