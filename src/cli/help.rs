//! The layout of the help. `--help` has every flag, in groups, and examples; `-h` fits on one screen.

use crate::settings::{KEYS, workloads};
use clap::{Arg, Command};

/// Headings, each with its flags in order. A flag that is not listed appears first, under "Options".
type Groups = &'static [(&'static str, &'static str)];

/// This group has the options that the workloads declare.
const WORKLOAD_OPTIONS: &str = "Workload options";

/// The groups of the commands that describe a trial. Each also has the keys that are declared in it.
const TRIAL_GROUPS: Groups = &[
    ("Campaign", "budget count workloads nemeses jobs shard resume stop-at-first keep max-size"),
    ("Search", "search"),
    ("System", "variant expected binary upgrade-to set"),
    ("Workload", ""),
    (WORKLOAD_OPTIONS, ""),
    ("Faults", ""),
    ("Trials", ""),
    ("Checks", ""),
    ("Bundled cluster", ""),
    ("Simulation", ""),
    (
        "Running cluster",
        "at route eviction client-user password-env database bucket region user-env session-token-env tls tls-ca tls-cert tls-key",
    ),
    ("Containers", "image compose"),
    ("SSH", "hosts"),
    ("Output", "store explain verbose json junit summary fail-on"),
];

const CHECK_GROUPS: Groups = &[
    ("Input", "manifest format key tuples"),
    ("Model", "model condition initial nil-reads failed-cas negative-balances run-checkers"),
    ("Limits", "timeout memory"),
    ("Output", "json evidence verdict-only report dot"),
];

const CLIENT_GROUPS: Groups = &[
    ("Client program", "node ip port capabilities"),
    ("Campaign or known system", "campaign system variant binary upgrade-to set nodes hosts image compose"),
    (
        "Running cluster",
        "at route eviction client-user password-env database bucket region user-env session-token-env tls tls-ca tls-cert tls-key",
    ),
    ("Output", "json verbose"),
];

/// The help of one command.
struct Page {
    /// The command, without the program's name.
    path: &'static str,
    groups: Groups,
    /// The flags that `-h` shows.
    common: &'static str,
    /// What each example does, and its arguments.
    examples: &'static [(&'static str, &'static str)],
}

const PAGES: &[Page] = &[
    Page {
        path: "test",
        groups: TRIAL_GROUPS,
        common: "system nodes workload rate nemesis time-limit test-count seed bug sim store verbose",
        examples: &[
            ("Find a known bug in the bundled Raft cluster", "--bug stale-read"),
            (
                "Test etcd under partitions and crashes",
                "--system etcd --nemesis partition,kill --time-limit 60s",
            ),
            ("Test your own system in CI", "campaign.toml --test-count 5 --junit junit.xml"),
        ],
    },
    Page {
        path: "campaign",
        groups: TRIAL_GROUPS,
        common: "count workloads nemeses jobs shard stop-at-first system time-limit seed sim junit",
        examples: &[
            ("Simulate 1000 trials on all cores", "--sim --nemesis all --count 1000"),
            ("Try two workloads under two faults", "--workloads register,set --nemeses kill --nemeses pause"),
            ("Test your own system in CI", "campaign.toml --count 20 --junit junit.xml"),
        ],
    },
    Page {
        path: "hunt",
        groups: TRIAL_GROUPS,
        common: "budget jobs shard system binary workload nemesis seed store junit",
        examples: &[
            ("Hunt for bugs in etcd", "--system etcd --budget 30m"),
            ("Hunt in your own system, four trials at a time", "campaign.toml --jobs 4"),
        ],
    },
    Page {
        path: "replay",
        groups: TRIAL_GROUPS,
        common: "run-checkers workload nemesis time-limit seed bug",
        examples: &[
            ("Rerun the latest simulated trial", "store/latest"),
            ("Run the script that `shrink` wrote", "store/latest/shrunk/shrunk.json"),
            ("Run a SQL trial's script on another server", "repro.sql --at 127.0.0.1:5432"),
            ("Check that a seed gives the same trial twice", "--seed 7"),
        ],
    },
    Page {
        path: "plan",
        groups: TRIAL_GROUPS,
        common: "system nodes workload nemesis time-limit seed sim explain",
        examples: &[(
            "Show which file or flag sets each value",
            "--system etcd --variant serializable-reads --explain",
        )],
    },
    Page {
        path: "doctor",
        groups: TRIAL_GROUPS,
        common: "system nodes workload nemesis json",
        examples: &[],
    },
    Page {
        path: "diagram",
        groups: TRIAL_GROUPS,
        common: "output protocol nodes workload seed",
        examples: &[],
    },
    Page {
        path: "maelstrom test",
        groups: &[],
        common: "bin workload node-count time-limit rate nemesis strict",
        examples: &[(
            "Test a broadcast node under partitions",
            "-w broadcast --bin ./node --nemesis partition",
        )],
    },
    Page { path: "gallery", groups: &[], common: "protocol bugs seeds finds jobs store", examples: &[] },
    Page { path: "merge", groups: &[], common: "index junit summary json", examples: &[] },
    Page {
        path: "check",
        groups: CHECK_GROUPS,
        common: "format key model condition initial timeout json report",
        examples: &[
            ("Check a Jepsen history, detecting its format and model", "history.edn"),
            ("Check transactions at an isolation level", "history.edn --consistency snapshot-isolation"),
            ("Name the model, and write a report", "history.jsonl --model cas-register --report out"),
        ],
    },
    Page {
        path: "client check",
        groups: CLIENT_GROUPS,
        common: "campaign system ip port capabilities json",
        examples: &[
            ("Test the client of a campaign", "--campaign campaign.toml"),
            ("Test the built-in PostgreSQL client", "--system postgres"),
            ("Test a program against a running node", "--port client=7000 -- python3 client.py"),
        ],
    },
];

/// The commands that the program's own `-h` leaves out.
const RARE_COMMANDS: [&str; 9] =
    ["plan", "report", "store", "heal", "merge", "gallery", "diagram", "check-trace", "completions"];

/// The command line with its help laid out for `-h` (`is_short`) or for `--help`.
pub(super) fn arranged(root: Command, is_short: bool) -> Command {
    let program = root.get_name().to_owned();
    let root = root.mut_subcommands(|command| arrange(command, &program, "", is_short));
    if !is_short {
        return root;
    }
    root.after_help(format!("`{program} --help` lists all commands and the exit codes."))
        .disable_help_subcommand(true)
        .mut_subcommands(|command| {
            let is_hidden = command.is_hide_set() || RARE_COMMANDS.contains(&command.get_name());
            command.hide(is_hidden)
        })
}

fn arrange(command: Command, program: &str, parents: &str, is_short: bool) -> Command {
    let path = format!("{parents}{}", command.get_name());
    let command = command.mut_subcommands(|inner| arrange(inner, program, &format!("{path} "), is_short));
    let Some(page) = PAGES.iter().find(|page| page.path == path) else { return command };
    if is_short {
        let position = |arg: &Arg| page.common.split(' ').position(|flag| arg.get_long() == Some(flag));
        let command = command.mut_args(|arg| match position(&arg) {
            Some(position) => arg.display_order(position),
            None if arg.is_positional() => arg,
            None => arg.hide(true),
        });
        return command.after_help(format!("`{program} {path} --help` lists all flags."));
    }
    let example =
        |(about, arguments): &(&str, &str)| format!("\n  # {about}\n  {program} {path} {arguments}");
    let examples: Vec<String> = page.examples.iter().map(example).collect();
    let command = grouped(command, page.groups);
    let style = *command.get_styles().get_header();
    match examples.is_empty() {
        true => command,
        false => command.after_help(format!("{style}Examples:{style:#}{}", examples.join("\n"))),
    }
}

fn grouped(mut command: Command, groups: Groups) -> Command {
    for (heading, flags) in groups {
        let flags: Vec<&str> = match *heading {
            WORKLOAD_OPTIONS => workloads::options().iter().map(|option| option.spec().name).collect(),
            _ => {
                let keys = KEYS.iter().filter(|key| key.group == *heading).map(|key| &*key.name);
                keys.chain(flags.split(' ')).collect()
            }
        };
        for (position, flag) in flags.into_iter().enumerate() {
            let found = command.get_arguments().find(|arg| arg.get_long() == Some(flag));
            if let Some(id) = found.map(|arg| arg.get_id().clone()) {
                // `mut_arg` moves the flag to the end, which puts the headings in order.
                command = command.mut_arg(id, |arg| arg.help_heading(heading).display_order(position));
            }
        }
    }
    command
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::command;
    use crate::registry::Registry;

    /// The help of a command on a terminal of 80 columns.
    fn help(path: &str, flag: &str) -> String {
        let words = ["elenchus"].into_iter().chain(path.split_whitespace()).chain([flag]);
        let command = arranged(command(&Registry::builtin()), flag == "-h").term_width(80);
        command.try_get_matches_from(words).expect_err("help is returned as an error").to_string()
    }

    #[test]
    fn short_help_fits_on_one_screen_and_all_help_is_wrapped() {
        let root = command(&Registry::builtin());
        let visible = root.get_subcommands().filter(|command| !command.is_hide_set());
        for path in visible.map(Command::get_name).chain(["", "client check", "store prune"]) {
            let (short, long) = (help(path, "-h"), help(path, "--help"));
            assert!(short.lines().count() < 24, "{short}");
            let too_wide = short.lines().chain(long.lines()).find(|line| line.chars().count() > 80);
            assert_eq!(too_wide, None, "{path}");
        }
    }

    #[test]
    fn every_flag_has_a_group() {
        let root = arranged(command(&Registry::builtin()), false);
        for name in ["test", "campaign", "check"] {
            for arg in root.find_subcommand(name).expect("a command").get_arguments() {
                assert!(arg.is_positional() || arg.get_help_heading().is_some(), "add {arg} to a group");
            }
        }
    }

    #[test]
    fn the_common_flags_exist_and_the_examples_parse() {
        for page in PAGES {
            let (short, long) = (help(page.path, "-h"), help(page.path, "--help"));
            for flag in page.common.split(' ') {
                assert!(short.contains(&format!("--{flag} ")), "--{flag}: {short}");
            }
            for (_, arguments) in page.examples {
                let line = format!("elenchus {} {arguments}", page.path);
                assert!(long.contains(&line), "`{line}` is missing or wrapped");
                let parsed = command(&Registry::builtin()).try_get_matches_from(line.split(' '));
                assert!(parsed.is_ok(), "{line}: {parsed:?}");
            }
        }
    }
}
