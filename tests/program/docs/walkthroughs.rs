//! Follows a page as its reader would: saves its files, runs its commands and compares their output.
//!
//! The sentence before a block says what to do with it: "Save this as FILE", "Append this to FILE" or
//! "Make this change to FILE". A `console` block has commands and their output. docs/internals/testing.md has the
//! other conventions.

use super::shell::{Ran, Shell};
use super::{Block, Page, root};
use crate::common::is_here;
use crate::common::live::alone;
use regex_automata::meta::Regex;
use std::path::Path;

/// How much of the output on a page must be printed again.
#[derive(Clone, Copy, PartialEq)]
enum Compared {
    Words,
    Verdicts,
}

/// A command of a `console` block.
struct Step {
    command: String,
    shown: String,
    /// The exit code, if `echo $?` follows.
    code: Option<i32>,
}

impl Step {
    fn all_in(block: &Block) -> Vec<Step> {
        let mut steps: Vec<Step> = Vec::new();
        let session = format!("\n{}", block.text.replace("\\\n", " "));
        for step in session.split("\n$ ").skip(1) {
            let (command, shown) = step.split_once('\n').unwrap_or((step, ""));
            match steps.last_mut() {
                Some(earlier) if command == "echo $?" => {
                    earlier.code = Some(shown.trim().parse().expect("a code"))
                }
                _ => steps.push(Step { command: command.into(), shown: shown.into(), code: None }),
            }
        }
        steps
    }

    /// The exit code that the page shows, or that its verdict line implies.
    fn expected_code(&self) -> i32 {
        let implied = match last_verdict(&self.shown) {
            Some("Invalid") => 1,
            Some("Unknown") => 2,
            Some("Broken") => 255,
            _ => 0,
        };
        self.code.unwrap_or(implied)
    }

    /// How the result differs from the page, if it does.
    fn difference(&self, ran: &Ran, compared: Compared) -> Option<String> {
        if ran.code != Some(self.expected_code()) {
            return Some(format!("the exit code is {:?}, not {}", ran.code, self.expected_code()));
        }
        let verdict = last_verdict(&self.shown);
        if verdict.is_some() && verdict != last_verdict(&ran.stdout) {
            return Some("the verdict line differs".into());
        }
        let printed = checker_lines(&ran.stdout);
        if let Some(line) = checker_lines(&self.shown).iter().find(|line| !printed.contains(line)) {
            return Some(format!("no line begins with {line:?}"));
        }
        if compared == Compared::Words && !is_shown(&self.shown, &ran.stdout) {
            return Some(format!("the page shows:\n{}", self.shown));
        }
        None
    }
}

/// The first word of the last verdict line.
fn last_verdict(output: &str) -> Option<&str> {
    let mut words = output.lines().rev().filter_map(|line| Some(line.split_once(": ")?.0));
    words.find(|word| ["Valid", "Invalid", "Unknown", "Broken"].contains(word))
}

/// The verdict and the checker of each line such as `   valid  linearizability  all 12 operations…`.
fn checker_lines(output: &str) -> Vec<(&str, &str)> {
    let mut found = Vec::new();
    for line in output.lines() {
        let Some((verdict, rest)) = line.trim_start().split_once("  ") else { continue };
        if !["valid", "INVALID", "unknown"].contains(&verdict) {
            continue;
        }
        // A terminal folds several checkers into one line, as in `valid  2 more  stats, perf (see --verbose)`.
        let folded = rest.strip_suffix(" (see --verbose)").and_then(|rest| rest.split_once(" more "));
        match folded {
            Some((_, names)) => found.extend(names.trim().split(", ").map(|checker| (verdict, checker))),
            None => found.extend(rest.split(' ').next().map(|checker| (verdict, checker))),
        }
    }
    found
}

/// Whether `output` is what a page shows. `…` stands for any text and a number for any number, and lines may
/// wrap anywhere.
fn is_shown(shown: &str, output: &str) -> bool {
    let one_line = |text: &str| text.split_whitespace().collect::<Vec<_>>().join(" ");
    let literal = |part: &str| {
        let escaped = regex_syntax::escape(part.trim());
        let numbers = Regex::new(r"[0-9]+(\\\.[0-9]+)?").unwrap();
        numbers.split(&escaped).map(|span| &escaped[span.range()]).collect::<Vec<_>>().join("[0-9.]+")
    };
    let pattern = one_line(shown).split('…').map(literal).collect::<Vec<_>>().join(".*");
    Regex::new(&format!("^{pattern}$")).expect("a pattern").is_match(&one_line(output))
}

fn edit(directory: &Path, block: &Block) {
    let file = |verb: &str| {
        let name = block.lead.split_once(verb)?.1.split_whitespace().next()?;
        Some(directory.join(name.trim_end_matches([':', ','])))
    };
    let read = |path: &Path| std::fs::read_to_string(path).expect("a file saved earlier");
    let (path, content) = if let Some(path) = file("Save this as ") {
        (path, block.text.clone())
    } else if let Some(path) = file("Append this to ") {
        (path.clone(), read(&path) + &block.text)
    } else if let Some(path) = file("Make this change to ") {
        let without = |sign: char| -> String {
            block
                .text
                .split_inclusive('\n')
                .filter(|line| !line.starts_with(sign))
                .map(|line| &line[1..])
                .collect()
        };
        assert_eq!(
            read(&path).matches(&without('+')).count(),
            1,
            "this diff does not apply:\n{}",
            block.text
        );
        (path.clone(), read(&path).replace(&without('+'), &without('-')))
    } else {
        return;
    };
    std::fs::create_dir_all(path.parent().unwrap()).expect("a writable directory");
    std::fs::write(path, content).expect("a writable directory");
}

/// Follows the page in an empty directory. Returns how many commands it ran, or the first difference.
fn follow(page: &Page, compared: Compared) -> Result<usize, String> {
    let mut shell = Shell::new();
    let mut count = 0;
    for block in page.blocks.iter().filter(|block| !block.is_exempt) {
        edit(&shell.directory(), block);
        if block.language != "console" {
            continue;
        }
        for step in Step::all_in(block) {
            let ran = shell.run(&step.command);
            if let Some(why) = step.difference(&ran, compared) {
                return Err(format!(
                    "{}: {why}\n$ {}\n{}{}",
                    page.name(),
                    step.command,
                    ran.stdout,
                    ran.stderr
                ));
            }
            count += 1;
        }
    }
    Ok(count)
}

fn follow_word_by_word(page: &str) -> usize {
    follow(&Page::read(&root().join(page)), Compared::Words).unwrap_or_else(|why| panic!("{why}"))
}

/// Follows the guides that need a Docker engine, or else all others. `ELENCHUS_GUIDES` selects some by name.
pub(crate) fn follow_guides(with_docker: bool) {
    let selection = std::env::var("ELENCHUS_GUIDES").unwrap_or_default();
    let is_selected = |page: &Page| {
        selection.is_empty() || selection.split(',').any(|name| page.path.file_stem() == Some(name.as_ref()))
    };
    let mut differences = Vec::new();
    for page in Page::guides().into_iter().filter(is_selected) {
        let needs_docker = page.needs.iter().any(|program| program == "docker");
        if needs_docker == with_docker && page.needs.iter().all(|program| is_here(program)) {
            // A hunt uses the whole machine.
            let _turn = alone();
            let result = follow(&page, Compared::Verdicts);
            println!("{}: {result:?}", page.name());
            differences.extend(result.err());
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n\n"));
}

#[test]
#[ignore = "slow: .ci/full runs it"]
fn full_only_the_guides_end_as_they_show() {
    follow_guides(false);
}

#[test]
fn every_guide_opens_with_a_command_and_its_output() {
    let has_output = |block: &Block| Step::all_in(block).iter().any(|step| !step.shown.trim().is_empty());
    let is_opening = |block: &Block| block.is_opening && block.language == "console" && has_output(block);
    let lacking = Page::guides().into_iter().filter(|page| !page.blocks.iter().any(is_opening));
    assert_eq!(Vec::from_iter(lacking.map(|page| page.name())), [""; 0]);
}

#[test]
fn a_page_with_another_verdict_or_exit_code_is_noticed() {
    let difference = |shown: &str, stdout: &str, code: i32| {
        let step = Step { command: String::new(), shown: shown.into(), code: None };
        step.difference(
            &Ran { code: Some(code), stdout: stdout.into(), stderr: String::new() },
            Compared::Verdicts,
        )
    };
    let shown = " INVALID  set  lost 3\n…\nInvalid: a violation was found.";
    assert_eq!(
        difference(shown, "   valid  stats  7\n INVALID  set  lost 5\nInvalid: a violation.", 1),
        None
    );
    assert!(difference(shown, " INVALID  set  lost 5\nInvalid: a violation.", 0).is_some());
    assert!(difference(shown, " INVALID  crashes  n1\nInvalid: a violation.", 1).is_some());
    assert!(difference("Valid: no violation found.", "Unknown: see above.", 0).is_some());
    let folded = "   valid  2 more   stats, perf (see --verbose)";
    assert_eq!(difference(folded, "   valid  stats  7\n   valid  perf  3", 0), None);
    assert!(difference(folded, "   valid  stats  7\n unknown  perf  3", 0).is_some());
}

#[test]
fn output_may_differ_only_in_numbers_and_omissions() {
    assert!(is_shown("valid  all 12 operations\n… 1.5 s", "valid all 7 operations on 2 keys in 3 s\n"));
    assert!(!is_shown("valid …", "invalid all 7 operations"));
    assert!(!is_shown("… all 12 operations", "all 12 operations but one"));
}

#[test]
#[ignore = "slow: the gate runs it"]
fn gate_only_the_tutorial_works_as_shown() {
    if is_here("python3") {
        assert_eq!(follow_word_by_word("docs/guides/tutorial.md"), 6);
    }
}

#[test]
fn the_reports_are_as_the_guide_shows_them() {
    assert_eq!(follow_word_by_word("docs/guides/reading-a-report.md"), 3);
}
