//! `elenchus replay`: runs a simulated trial again, and compares its output byte for byte.

use super::check::Judge;
use super::interrupt;
use super::{PlanArgs, broken, usage};
use crate::check::verdicts;
use crate::cli::exit::Exit;
use crate::plan::{TrialSpec, this_build};
use crate::registry::Registry;
use crate::run::launch::carry_out;
use crate::shrink::ScriptedRun;
use crate::store::{self, file, is_trial};
use crate::terminal::in_line;
use clap::Args;
use elenchus_core::verdict::{Validity, Verdict};
use std::fs;
use std::path::{Path, PathBuf};

/// Arguments of `replay`.
#[derive(Debug, Args)]
pub struct ReplayArgs {
    /// The folder of a simulated trial, a script (`shrunk.json`), or a plan, which is run twice. A campaign
    /// or flags instead describe a trial that is run twice
    #[command(flatten)]
    plan: PlanArgs,
}

/// Runs a recorded trial again, or a new one twice.
pub fn run(args: &ReplayArgs, registry: &Registry) -> Exit {
    if let Some(path) = args.plan.file.as_ref().filter(|path| is_script(path)) {
        return run_script(path, registry);
    }
    let scratch = Scratch::new();
    interrupt::exit_with("interrupted: nothing was compared".into(), Some(scratch.0.clone()));
    let (plan, first) = match &args.plan.file {
        Some(folder) if folder.is_dir() => {
            if !is_trial(folder) {
                return usage(&format!("{} is not the folder of a trial", folder.display()));
            }
            match verdicts::plan(folder) {
                Ok(plan) => (plan, folder.clone()),
                Err(e) => return usage(&e.to_string()),
            }
        }
        other => {
            let planned = match other {
                Some(path) if path.extension().is_some_and(|extension| extension == "json") => {
                    verdicts::read_json(path).map_err(|e| e.to_string())
                }
                _ => simulated(args, registry),
            };
            match planned {
                Ok(plan) if !plan.testbed().can().replay => (plan, PathBuf::new()),
                Ok(plan) => {
                    let first = scratch.0.join("first");
                    if let Err(why) = carry_out_in(registry, &plan, &first) {
                        return broken(&why);
                    }
                    (plan, first)
                }
                Err(why) => return usage(&why),
            }
        }
    };
    if !plan.testbed().can().replay {
        return usage(&format!(
            "only simulated trials repeat byte for byte; run this one again with: {}",
            plan.again
        ));
    }
    let second = scratch.0.join("second");
    if let Err(why) = carry_out_in(registry, &plan, &second) {
        return broken(&why);
    }
    let mut compared = compare(&first, &second, &plan);
    if note_other_build(&plan) && compared.is_err() {
        message!(
            "elenchus: the stored history differs, so the plan is run twice and the new history is checked"
        );
        let third = scratch.0.join("third");
        compared = carry_out_in(registry, &plan, &third).and_then(|()| compare(&second, &third, &plan));
    }
    match compared {
        Ok(lines) => output!("identical: {lines} lines of history and traces, seed {}", plan.seed.0),
        Err(why) => return broken(&why),
    }
    match Judge::default().trial(&second) {
        Ok(verdicts) => {
            for verdict in verdicts.verdicts.iter().filter(|v| v.validity != Validity::Valid) {
                output!("{:?}  {}  {}", verdict.validity, verdict.checker, in_line(&verdict.why));
            }
            output!("{:?}", verdicts.validity);
            Exit::from(verdicts.validity)
        }
        Err(why) => broken(&why),
    }
}

/// Prints a note if another build made the plan, and returns whether it did.
fn note_other_build(plan: &TrialSpec) -> bool {
    let is_other = plan.build.as_deref() != Some(this_build());
    if is_other {
        message!(
            "elenchus: note: this plan comes from another version or build, and may run differently now"
        );
    }
    is_other
}

fn is_script(path: &Path) -> bool {
    let is_json = path.is_file() && path.extension().is_some_and(|extension| extension == "json");
    // A plan without a script is run as a trial. A file that is no plan is refused later, by the reader of
    // scripts.
    is_json && verdicts::read_json::<TrialSpec>(path).map_or(true, |plan| plan.script.is_some())
}

/// Runs a script, and reports whether it shows its violation.
fn run_script(path: &Path, registry: &Registry) -> Exit {
    let plan = match super::shrink::script(path) {
        Ok(plan) => plan,
        Err(why) => return usage(&why),
    };
    note_other_build(&plan);
    let verdicts = match ScriptedRun::complete(registry, &plan) {
        Ok(run) => run.verdicts,
        Err(why) => return broken(&why),
    };
    let violation = plan.script.as_ref().map(|script| script.violation.checker.as_str());
    let asked = |verdict: &&Verdict| {
        // Other checkers may have examined nothing, which is no reason for `unknown` here.
        Some(verdict.checker.as_str()) == violation || verdict.validity == Validity::Invalid
    };
    let answers: Vec<Verdict> = verdicts.iter().filter(asked).cloned().collect();
    for verdict in &answers {
        output!("{:?}  {}  {}", verdict.validity, verdict.checker, in_line(&verdict.why));
    }
    let validity = Verdict::merge(&answers);
    output!("{validity:?}");
    Exit::from(validity)
}

/// The one trial that the flags and the file describe, always simulated.
fn simulated(args: &ReplayArgs, registry: &Registry) -> Result<TrialSpec, String> {
    let mut one = args.plan.clone();
    one.campaign.sim = true;
    one.campaign.test_count = None;
    let (plan, _) = one.plan(registry)?;
    plan.trials.into_iter().next().ok_or_else(|| "there is no trial to run".into())
}

fn carry_out_in(registry: &Registry, plan: &TrialSpec, folder: &Path) -> Result<(), String> {
    fs::create_dir_all(folder)
        .and_then(|()| store::write_json(&folder.join(file::PLAN), plan))
        .map_err(|e| format!("{}: {e}", folder.display()))?;
    carry_out(registry, plan, folder)
}

/// Compares two runs, and returns their number of lines. An error names the first line that differs.
fn compare(first: &Path, second: &Path, plan: &TrialSpec) -> Result<usize, String> {
    let mut files = vec![PathBuf::from(file::HISTORY)];
    files.extend(plan.nodes.iter().map(|node| Path::new(file::TRACE).join(format!("{node}.jsonl"))));
    let mut lines = 0;
    for name in files {
        let read = |folder: &Path| {
            let path = folder.join(&name);
            fs::read(&path).map_err(|e| format!("{}: {e}", path.display()))
        };
        let (one, other) = (read(first)?, read(second)?);
        if one != other {
            return Err(difference(&name, &one, &other));
        }
        lines += one.iter().filter(|&&byte| byte == b'\n').count();
    }
    Ok(lines)
}

fn difference(name: &Path, one: &[u8], other: &[u8]) -> String {
    let line = |bytes: &[u8], at: usize| {
        let line = bytes.split(|&byte| byte == b'\n').nth(at).unwrap_or_default();
        String::from_utf8_lossy(line).chars().take(300).collect::<String>()
    };
    let lines = one.split(|&byte| byte == b'\n').zip(other.split(|&byte| byte == b'\n'));
    let at = lines.take_while(|(one, other)| one == other).count();
    format!(
        "{}: line {} differs\n  then: {}\n  now:  {}",
        name.display(),
        at + 1,
        line(one, at),
        line(other, at)
    )
}

/// A temporary folder, which is removed when this is dropped.
struct Scratch(PathBuf);

impl Scratch {
    fn new() -> Scratch {
        Scratch(std::env::temp_dir().join(format!("elenchus-replay-{}", std::process::id())))
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_line_that_differs_is_named() {
        let said = difference(Path::new("history.jsonl"), b"a\nb\nc\n", b"a\nb\nd\n");
        assert!(said.contains("line 3 differs") && said.contains("then: c") && said.contains("now:  d"));
        assert!(difference(Path::new("h"), b"a\n", b"a\nb\n").contains("line 2"));
    }
}
