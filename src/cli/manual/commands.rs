//! Writes every command and flag into `docs/reference/commands.md`.

use super::{names, paragraph, prose, table};
use crate::cli::{PlanArgs, command, help};
use crate::files::generated;
use crate::registry::Registry;
use clap::builder::PossibleValue;
use clap::{Arg, Args, Command};

const SHARED: &str = "Flags that describe a trial";

fn is_listed(arg: &&Arg) -> bool {
    !arg.is_hide_set() && !["help", "version"].contains(&arg.get_id().as_str())
}

/// For example `-j, --jobs N`.
fn synopsis(arg: &Arg) -> String {
    let value = arg
        .get_value_names()
        .map_or_else(|| arg.get_id().as_str().to_uppercase(), |names| names[0].to_string());
    let Some(long) = arg.get_long() else {
        return if arg.is_last_set() { format!("-- {value}…") } else { value };
    };
    let short = arg.get_short().map(|short| format!("-{short}, ")).unwrap_or_default();
    if arg.get_action().takes_values() {
        format!("{short}--{long} {value}")
    } else {
        format!("{short}--{long}")
    }
}

/// Each paragraph of a help text as a sentence.
fn sentences(help: &str) -> Vec<String> {
    let sentence = |text: &str| {
        let text = match text.split_once("[default: ") {
            Some((before, default)) if default.ends_with(']') => {
                let before = before.trim_end().trim_end_matches('.');
                let stop = if before.is_empty() { "" } else { ". " };
                format!("{before}{stop}Default: {}", default.trim_end_matches(']'))
            }
            _ => text.to_owned(),
        };
        format!("{}.", prose(&text).trim_end_matches('.'))
    };
    help.split("\n\n").map(str::trim).filter(|text| !text.is_empty()).map(sentence).collect()
}

/// A possible value, with its help in parentheses.
fn choice(value: &PossibleValue) -> String {
    let name = value.get_name();
    let Some(help) = value.get_help().map(|help| prose(&help.to_string())) else {
        return format!("`{name}`");
    };
    format!("`{name}` ({})", help.trim_end_matches('.'))
}

fn item(arg: &Arg) -> String {
    let mut text = sentences(&arg.get_long_help().or(arg.get_help()).unwrap_or_default().to_string());
    if arg.get_action().takes_values() {
        let values =
            Vec::from_iter(arg.get_possible_values().iter().filter(|value| !value.is_hide_set()).map(choice));
        if !values.is_empty() {
            text.push(format!("Values: {}.", values.join(", ")));
        }
        let defaults = Vec::from_iter(arg.get_default_values().iter().filter_map(|value| value.to_str()));
        if !defaults.is_empty() {
            text.push(format!("Default: {}.", names(defaults)));
        }
    }
    paragraph(&format!("`{}`: {}", synopsis(arg), text.join(" ")), "- ")
}

/// The section of the command with this `path`, and those of its subcommands.
fn section(path: &str, command: &Command, shared: &[&str]) -> String {
    let about = command.get_long_about().or(command.get_about()).unwrap_or_default().to_string();
    let mut text = format!("\n## `{path}`\n");
    for sentence in sentences(&about) {
        text += &format!("\n{}", paragraph(&sentence, ""));
    }
    let example = |(about, arguments): &(&str, &str)| format!("# {about}\nelenchus {path} {arguments}\n");
    let examples = String::from_iter(help::examples(path).iter().map(example));
    if !examples.is_empty() {
        text += &format!("\n```sh\n{examples}```\n");
    }
    let has = |id: &&str| command.get_arguments().any(|arg| arg.get_id() == id);
    let describes_trial = shared.iter().all(has);
    let is_own =
        |arg: &&Arg| arg.is_positional() || !describes_trial || !shared.contains(&arg.get_id().as_str());
    let mut items = String::from_iter(command.get_arguments().filter(is_listed).filter(is_own).map(item));
    if describes_trial {
        items += &shared_flags_of(command, shared);
    }
    if !items.is_empty() {
        text += &format!("\n{items}");
    }
    for inner in command.get_subcommands().filter(|inner| !inner.is_hide_set()) {
        text += &section(&format!("{path} {}", inner.get_name()), inner, shared);
    }
    text
}

/// Says which of the shared flags a command takes, by the shorter list.
fn shared_flags_of(command: &Command, shared: &[&str]) -> String {
    let flags = command.get_arguments().filter(|arg| shared.contains(&arg.get_id().as_str()));
    let flags = flags.filter_map(Arg::get_long);
    let (refused, taken): (Vec<&str>, Vec<&str>) =
        flags.partition(|flag| help::is_refused(command.get_name(), flag));
    let list = |flags: &[&str]| Vec::from_iter(flags.iter().map(|flag| format!("`--{flag}`"))).join(", ");
    let link = format!("[{}](#{})", SHARED.to_lowercase(), SHARED.to_lowercase().replace(' ', "-"));
    let sentence = if refused.is_empty() {
        format!("The {link}.")
    } else if refused.len() < taken.len() {
        format!("The {link}, except {}.", list(&refused))
    } else {
        format!("Of the {link}, only {}.", list(&taken))
    };
    paragraph(&sentence, "- ")
}

fn shared_section(test: &Command, shared: &[&str]) -> String {
    let is_shared = |arg: &&Arg| !arg.is_positional() && shared.contains(&arg.get_id().as_str());
    let flags = Vec::from_iter(test.get_arguments().filter(is_listed).filter(is_shared));
    let mut text = format!("\n## {SHARED}\n\nMost of these flags are also [campaign keys](campaign.md).\n");
    for group in flags.chunk_by(|one, next| one.get_help_heading() == next.get_help_heading()) {
        text += &format!("\n### {}\n\n", group[0].get_help_heading().expect("every flag has a group"));
        text.extend(group.iter().copied().map(item));
    }
    text
}

#[test]
fn the_page_is_what_the_help_says() {
    let root = help::arranged(command(&Registry::builtin()), false);
    let trial = PlanArgs::augment_args(Command::new("trial"));
    let shared = Vec::from_iter(trial.get_arguments().map(|arg| arg.get_id().as_str()));
    let named = |name: &str| root.find_subcommand(name).expect("a command");
    let mut rows = Vec::new();
    let mut sections = String::new();
    for (task, commands) in help::TASKS {
        for (position, name) in commands.split(' ').enumerate() {
            let task = if position == 0 { *task } else { "" };
            let about = named(name).get_about().unwrap_or_default().to_string();
            rows.push([task.to_owned(), format!("[`{name}`](#{name})"), prose(&about)]);
            sections += &section(name, named(name), &shared);
        }
    }
    let text = table(["task", "command", "what it does"], rows)
        + &sections
        + &shared_section(named("test"), &shared);
    generated::part("docs/reference/commands.md", "the help", &text);
}
