//! `elenchus test --expected`: runs every variant, and compares its verdict with the documented one.

use super::test::{Style, TestArgs};
use super::{PlanArgs, broken, fresh_seed, usage, verdict_line};
use crate::campaigns::examine::{Examined, Trial};
use crate::campaigns::expected::{self, Conditions, Outcome, compare};
use crate::campaigns::sequence;
use crate::cli::exit::Exit;
use crate::files::utc;
use crate::plan::TrialSpec;
use crate::preflight::setup::Reach;
use crate::registry::Registry;
use crate::settings::Effect;
use crate::settings::about::{Expect, Variant};
use crate::terminal::{Ending, in_line};
use serde::Serialize;
use std::ops::ControlFlow;
use std::path::PathBuf;
use std::time::SystemTime;

/// A line of the table, or of `--json`.
#[derive(Serialize)]
struct Row {
    variant: String,
    about: String,
    expect: Expect,
    outcome: Outcome,
    why: String,
    version: Option<String>,
    trials: Vec<TrialRow>,
}

#[derive(Serialize)]
struct TrialRow {
    verdict: Ending,
    folder: PathBuf,
    seed: u64,
    again: String,
}

/// Runs the variants and prints the table.
pub(super) fn run(args: &TestArgs, registry: &Registry) -> Exit {
    let variants = match variants(&args.plan, registry) {
        Ok(variants) => variants,
        Err(why) => return usage(&why),
    };
    let (mut rows, mut is_interrupted) = (Vec::new(), false);
    for (name, plan, variant, expect) in variants {
        let mut row = Row {
            variant: name,
            about: variant.about.clone(),
            expect,
            outcome: Outcome::NotRun,
            why: "interrupted".into(),
            version: None,
            trials: Vec::new(),
        };
        if !is_interrupted {
            match run_variant(args, registry, (&plan, &variant), &mut row) {
                Ok(interrupted) => is_interrupted = interrupted,
                Err(why) => row.why = why,
            }
        }
        if args.json {
            output!("{}", serde_json::json!(row));
        }
        rows.push(row);
    }
    if !args.json {
        print_table(&rows);
    }
    let exit = |row: &Row| match row.outcome {
        Outcome::AsDocumented | Outcome::NotSeen | Outcome::KnownBug => Exit::Valid,
        Outcome::NotAsDocumented => Exit::Invalid,
        Outcome::Unknown | Outcome::NotRun => Exit::Unknown,
        Outcome::Broken => Exit::Broken,
    };
    let worst = rows.iter().map(exit).max().unwrap_or(Exit::Unknown);
    let worst =
        if is_interrupted { worst.max(broken("interrupted: not all variants have run")) } else { worst };
    if !args.json {
        let meaning = match worst {
            Exit::Valid => "no variant contradicts what is documented or known.",
            Exit::Invalid => "a variant did not behave as documented.",
            _ => "not every variant could be compared with its documentation; see above.",
        };
        verdict_line::print(worst, meaning);
    }
    worst
}

/// The variants to run, each with its arguments and expectation. Mistakes are found before any trial.
fn variants(
    args: &PlanArgs,
    registry: &Registry,
) -> Result<Vec<(String, PlanArgs, Variant, Expect)>, String> {
    let first = PlanArgs { selection: args.selection.with_variant(Variant::DEFAULT), ..args.clone() };
    let setup = first.setup(registry, Reach::Hosts)?;
    let names = match args.selection.variant.as_deref().or(setup.source.chosen()) {
        Some(one) => vec![one.to_owned()],
        None => {
            setup.plan(0)?;
            [Variant::DEFAULT.to_owned()].into_iter().chain(setup.source.variants()).collect()
        }
    };
    // Arguments of the client may be no more than its login.
    let changes_subject = |key: &String| {
        Effect::of(key) == Effect::Subject
            && !["cluster.client.command", "cluster.client.statements"].contains(&&**key)
    };
    if let Some(key) = args.selection.set_keys().into_iter().find(changes_subject) {
        return Err(format!("--expected: --set changes `{key}`, so the documented verdicts do not apply"));
    }
    let is_chosen_by_file = args.selection.variant.is_none() && setup.source.chosen().is_some();
    let one = |name: String| {
        let variant = match &*name {
            Variant::DEFAULT => setup.variant().clone(),
            name => setup.source.variant(name, None).map_err(|error| error.to_string())?.1,
        };
        let changed = setup.source.changed_keys(&name);
        let subject = changed.iter().find(|key| Effect::of(key) == Effect::Subject);
        if let Some(key) = subject.filter(|_| !setup.source.has_own_expectation()) {
            return Err(format!(
                "--expected: the file changes `{key}`, so the system's documented verdicts do not apply; put the \
                 change into a `[variant.NAME]` with its own `expect`, and select that"
            ));
        }
        let table = if name == Variant::DEFAULT { "about".into() } else { format!("variant.{name}") };
        let expect = variant.expect.ok_or_else(|| {
            format!("--expected: `[{table}]` has no `expect`; add it, or name a known system with --system")
        })?;
        let mut args = args.clone();
        if !is_chosen_by_file && name != Variant::DEFAULT {
            args.selection.variant = Some(name.clone());
        }
        args.campaign.test_count = Some(variant.trials().into());
        Ok((name, args, variant, expect))
    };
    let variants = names.into_iter().map(one).collect::<Result<_, _>>()?;
    setup.check_server().map(|()| variants)
}

/// Runs the trials of a variant until one finds a violation. Returns whether the user interrupted them;
/// an error says why the variant cannot run here.
fn run_variant(
    args: &TestArgs,
    registry: &Registry,
    (plan, variant): (&PlanArgs, &Variant),
    row: &mut Row,
) -> Result<bool, String> {
    let setup = plan.setup(registry, Reach::Hosts)?;
    let plan = setup.runnable_plan(fresh_seed())?;
    let server = plan.trials[0].server.clone().unwrap_or_default();
    row.version = server.version;
    server.overrides.iter().for_each(|what| message!("{}: overrides {what}", row.variant));
    let store = args.store.store();
    let time = utc::basic(SystemTime::now());
    let trial = |(number, trial): (usize, &TrialSpec)| {
        let trial = Trial::in_store(&store, (&plan, setup.source.text()), trial, &time)?;
        message!("{}: trial {number} of {}, {}", row.variant, plan.trials.len(), trial.directory.display());
        Ok((trial, Style::Quiet))
    };
    let mut results = Vec::new();
    let mut violations = Vec::new();
    let mut is_interrupted = false;
    sequence::run(registry, (1..).zip(&plan.trials).map(trial), |_, examined| {
        let Examined { trial, row: result, verdicts, .. } = examined;
        let result = result.alone();
        let again = format!("{}{}", result.again, args.store.as_flag());
        row.trials.push(TrialRow { verdict: result.end, folder: trial.directory, seed: result.seed, again });
        violations = verdicts.map(|all| expected::violations(&all.verdicts, variant)).unwrap_or_default();
        is_interrupted = examined.is_interrupted;
        results.push(result);
        if is_interrupted || !violations.is_empty() {
            ControlFlow::Break(())
        } else {
            ControlFlow::Continue(())
        }
    })?;
    if is_interrupted {
        return Ok(true);
    }
    let matters = |key: &String| Effect::of(key) != Effect::None;
    let keys =
        setup.source.changed_keys(&row.variant).into_iter().filter(matters).map(|key| format!("`{key}`"));
    let flags = args
        .plan
        .campaign
        .given()
        .into_iter()
        .map(|(key, _)| key)
        .filter(matters)
        .chain(args.plan.selection.set_keys().iter().any(matters).then(|| "set".into()))
        .chain(args.plan.selection.compose.as_ref().map(|_| "compose".into()))
        .map(|key| format!("--{key}"));
    let conditions = Conditions {
        not_run: &server.not_run,
        changed: &Vec::from_iter(keys.chain(flags)),
        about: setup.campaign().about.as_ref(),
        version: row.version.as_deref(),
    };
    (row.outcome, row.why) = compare(variant, row.expect, (&results, &violations), &conditions);
    Ok(false)
}

fn print_table(rows: &[Row]) {
    if let Some(version) = rows.iter().find_map(|row| row.version.as_ref()) {
        output!("\nserver: {version}");
    }
    let cells = |row: &Row| {
        let verdicts =
            Vec::from_iter(row.trials.iter().map(|trial| format!("{:?}", trial.verdict).to_lowercase()));
        let found = if verdicts.is_empty() { "-".into() } else { verdicts.join(", ") };
        [
            row.variant.clone(),
            row.expect.word().into(),
            found,
            row.outcome.words().into(),
            in_line(&row.about).into(),
        ]
    };
    let head = ["variant", "expected", "found", "result", "about"].map(String::from);
    let lines: Vec<[String; 5]> = [head].into_iter().chain(rows.iter().map(cells)).collect();
    let [a, b, c, d] =
        [0, 1, 2, 3].map(|column| lines.iter().map(|line| line[column].len()).max().unwrap_or(0));
    output!();
    for [variant, expected, found, result, about] in &lines {
        output!("{}", format!("{variant:a$}  {expected:b$}  {found:c$}  {result:d$}  {about}").trim_end());
    }
    for row in rows.iter().filter(|row| !row.why.is_empty()) {
        output!("\n{}: {}", row.variant, in_line(&row.why));
        let decisive = row.trials.iter().rfind(|trial| trial.verdict != Ending::Valid).or(row.trials.last());
        if let Some(trial) = decisive {
            output!("  {}", trial.folder.display());
        }
    }
    let count = |outcome| rows.iter().filter(|row| row.outcome == outcome).count();
    let outcomes = [
        Outcome::AsDocumented,
        Outcome::NotSeen,
        Outcome::KnownBug,
        Outcome::NotAsDocumented,
        Outcome::Unknown,
        Outcome::Broken,
        Outcome::NotRun,
    ];
    let counts = outcomes.into_iter().filter(|outcome| count(*outcome) > 0);
    let counts: Vec<String> =
        counts.map(|outcome| format!("{} {}", count(outcome), outcome.words())).collect();
    output!("\n{}.", counts.join(", "));
}
