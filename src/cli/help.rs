//! The layout of the help. `-h` fits on one screen, `--help` lists every flag in groups, and `help` explains them.

use crate::settings::{KEYS, workloads};
use clap::{Arg, ArgAction, Command};

/// Headings, each with its flags in order. A flag that is not listed appears first, under "Options".
pub(super) type Groups = &'static [(&'static str, &'static str)];

/// This group has the options that the workloads declare.
const WORKLOAD_OPTIONS: &str = "Workload options";

/// The groups of the commands that describe a trial. Each also has the keys that are declared in it.
const TRIAL_GROUPS: Groups = &[
    ("Campaign", "budget count workloads nemeses jobs shard resume stop-at-first keep max-size"),
    ("Search", "search"),
    ("System", "variant expected binary upgrade-to set"),
    ("Workload", "setup worker"),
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
    ("Model", "model map condition initial nil-reads failed-cas negative-balances run-checkers"),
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
        common: "system nodes workload nemesis time-limit test-count seed bug sim store verbose",
        examples: &[
            ("Find a known bug in the bundled Raft cluster", "--bug stale-read"),
            (
                "Test etcd under partitions and crashes",
                "--system etcd --nemesis partition,kill --time-limit 60s",
            ),
            ("Run your own tests under crashes", "--system postgres --nemesis kill -- pytest"),
            ("Test your own system in CI", "campaign.toml --test-count 5 --junit junit.xml"),
        ],
    },
    Page {
        path: "up",
        groups: TRIAL_GROUPS,
        common: "system variant nodes setup worker set store",
        examples: &[
            ("Keep three etcd nodes running until Ctrl-C", "--system etcd"),
            ("Open a shell with the variables of a database", "--system postgres -- bash"),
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
            ("Inject one fault at each call of your tests", "--system redis -- pytest"),
            ("Hunt in your own system", "campaign.toml"),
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
        path: "retest",
        groups: TRIAL_GROUPS,
        common: "binary set store junit",
        examples: &[("Check a fix in CI", "shrunk.toml --junit junit.xml")],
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
        common: "system nodes workload nemesis json verbose",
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

/// What each example of the command with this path does, and its arguments.
#[cfg(test)]
pub(super) fn examples(path: &str) -> &'static [(&'static str, &'static str)] {
    PAGES.iter().find(|page| page.path == path).map_or(&[], |page| page.examples)
}

/// The commands by task.
pub(super) const TASKS: Groups = &[
    ("Set up", "init list doctor client plan completions"),
    ("Run trials", "test campaign hunt maelstrom merge"),
    ("Try a cluster by hand", "up fault"),
    ("Investigate a finding", "report serve shrink retest replay"),
    ("Check recordings", "check check-trace"),
    ("Study the bundled protocols", "gallery diagram"),
    ("Clean up", "heal store"),
];

/// The commands that the program's own `-h` leaves out.
const RARE_COMMANDS: [&str; 12] = [
    "fault",
    "retest",
    "replay",
    "plan",
    "report",
    "store",
    "heal",
    "merge",
    "gallery",
    "diagram",
    "check-trace",
    "completions",
];

/// The command line with its help laid out for `-h` (`is_short`) or for `--help`.
pub(super) fn arranged(root: Command, is_short: bool) -> Command {
    let program = root.get_name().to_owned();
    let root = root.mut_subcommands(|command| arrange(command, &program, "", is_short));
    if !is_short {
        return by_task(root);
    }
    root.after_help(format!("`{program} --help` lists all commands and the exit codes."))
        .disable_help_subcommand(true)
        .mut_subcommands(|command| {
            let is_hidden = command.is_hide_set() || RARE_COMMANDS.contains(&command.get_name());
            command.hide(is_hidden)
        })
}

/// Clap has no headings for commands.
fn by_task(root: Command) -> Command {
    let heading = *root.get_styles().get_header();
    let literal = *root.get_styles().get_literal();
    let mut template = String::from("{about}\n\n{usage-heading} {usage}\n");
    for (task, names) in TASKS {
        template += &format!("\n{heading}{task}:{heading:#}\n");
        for command in names.split(' ').filter_map(|name| root.find_subcommand(name)) {
            let about = command.get_about().unwrap_or_default();
            template += &format!("  {literal}{:12}{literal:#} {about}\n", command.get_name());
        }
    }
    root.help_template(format!("{template}\n{heading}Options:{heading:#}\n{{options}}{{after-help}}"))
}

/// Whether a command has a flag of campaigns only to say why it does not apply.
pub(super) fn is_refused(path: &str, flag: &str) -> bool {
    match path {
        "diagram" => flag != "output" && !super::diagram::USED.contains(&&*format!("--{flag}")),
        "hunt" => ["test-count", "leave-running", "sim", "vary", "swarm", "priorities"].contains(&flag),
        "campaign" | "replay" => ["test-count", "leave-running"].contains(&flag),
        _ => false,
    }
}

/// Makes `--help` show only the first paragraph of each flag, beside its name.
fn compact(command: Command) -> Command {
    let summarise = |arg: Arg| {
        let text = arg.get_long_help().or(arg.get_help()).unwrap_or_default().to_string();
        arg.help(text.split("\n\n").next().unwrap_or_default().to_owned())
    };
    let help = Arg::new("help").long("help").action(ArgAction::HelpShort).hide(true);
    command.mut_args(summarise).disable_help_flag(true).arg(help)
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
    let command = grouped(command, page.groups).mut_args(|arg| {
        let is_hidden = arg.is_hide_set() || arg.get_long().is_some_and(|flag| is_refused(&path, flag));
        arg.hide(is_hidden)
    });
    let style = *command.get_styles().get_header();
    let examples =
        (!examples.is_empty()).then(|| format!("{style}Examples:{style:#}{}", examples.join("\n")));
    if page.groups != TRIAL_GROUPS {
        return examples.into_iter().fold(command, Command::after_help);
    }
    let examples = examples.unwrap_or_default();
    let footer = format!("{examples}\n\n`{program} help {path}` explains each flag.");
    compact(command).after_help(footer.trim_start().to_owned()).after_long_help(examples)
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
                let is_placed = arg.is_positional() || arg.is_hide_set() || arg.get_help_heading().is_some();
                assert!(is_placed, "add {} to a group", arg.get_id());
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

    #[test]
    fn every_command_has_a_task() {
        let listed = help("", "--help");
        for command in
            command(&Registry::builtin()).get_subcommands().filter(|command| !command.is_hide_set())
        {
            assert!(listed.contains(&format!("\n  {command} ")), "add {command} to TASKS");
        }
    }

    #[test]
    fn a_command_does_not_list_the_flags_that_it_refuses() {
        for (path, flag) in
            [("diagram", "--check-memory <"), ("hunt", "--priorities <"), ("campaign", "--test-count <")]
        {
            assert!(help("test", "--help").contains(flag) && !help(path, "--help").contains(flag), "{path}");
        }
    }
}
