//! The bug report of a bundle, in Markdown.

use super::scrub::Scrubber;
use super::sources::Sources;
use crate::check::signature;
use crate::files::commands;
use crate::plan::TrialSpec;
use crate::settings::toml_text;
use crate::store::results::{self, Ending, Row};
use elenchus_core::figure;
use elenchus_core::verdict::Validity;
use elenchus_report::escape::shorten;
use elenchus_report::folder::Folder;
use elenchus_report::{Content, timeline};
use serde_json::Value;
use std::path::Path;

/// The most operations, faults and log lines in one list. An issue tracker takes about 60,000 characters.
const LINES_MAX: usize = 25;
const CHARS_MAX: usize = 1_000;

/// A document whose outside text is all in code blocks, where it cannot become a link or a mention.
struct Page<'s> {
    text: String,
    scrubber: &'s Scrubber,
}

impl Page<'_> {
    fn say(&mut self, own: &str) {
        self.text.extend([own, "\n\n"]);
    }

    /// Adds nothing if there are no lines.
    fn quote(&mut self, lead: &str, lines: impl IntoIterator<Item = String>) {
        let text = self.scrubber.text(&Vec::from_iter(lines).join("\n"));
        let indented =
            |line: &str| format!("    {}", shorten(&line.replace(char::is_control, " "), CHARS_MAX));
        if !text.is_empty() {
            self.say(lead);
            self.say(&Vec::from_iter(text.lines().map(indented)).join("\n"));
        }
    }
}

const TRACES_MAX: usize = 3;

pub(super) fn markdown(
    (plan, directory): (&TrialSpec, &Path),
    (folder, content): (&Folder, &Content),
    sources: &Sources,
    scrubber: &Scrubber,
) -> String {
    let mut page = Page { text: String::new(), scrubber };
    let (about, first) = (&sources.settings["about"], content.anomalies.first());
    let worst = Vec::from_iter(content.verdicts.iter().filter(|it| it.validity == content.validity));
    let what = match content.validity {
        Validity::Invalid => {
            let fingerprinted = worst.first().filter(|it| figure::SIGNATURES.of(it).is_some());
            let signature = fingerprinted.and_then(|it| signature::of(it).into_iter().next());
            signature
                .or(first.map(|it| it.name()))
                .or(worst.first().map(|it| format!("the {} check fails", it.checker)))
        }
        Validity::Unknown => Some("an inconclusive trial".into()),
        Validity::Valid => Some("no violation found".into()),
    };
    let subject = if plan.application.is_some() {
        format!("an application on {}", plan.name)
    } else {
        plan.name.clone()
    };
    let title = scrubber.text(&format!("{subject}: {}", what.unwrap_or_default()));
    page.say(&format!("# {}", title.replace(|c: char| !c.is_alphanumeric() && !"-():/".contains(c), " ")));
    let facts = content.facts.iter().map(|(name, value)| format!("{name}: {value}"));
    page.quote(
        "## Version and setup",
        facts.chain([format!("tested with: Elenchus {}", env!("CARGO_PKG_VERSION"))]),
    );

    let claims = ["guarantee", "source"]
        .into_iter()
        .filter_map(|key| Some(format!("{key}: {}", about[key].as_str()?)));
    let recovery =
        plan.require_recovery.then(|| "every node answers again once the faults have ended".into());
    let checked = format!(
        "the `{}` workload passes its checks; consistency model: {}",
        plan.workload, plan.consistency
    );
    let expected = match &plan.application {
        None => Vec::from_iter(claims.chain([checked]).chain(recovery)),
        Some(_) => vec![
            "the application's tests pass or report a connection error, and pass again after healing".into(),
        ],
    };
    page.quote("## Expected behaviour", expected);

    let reasons = worst
        .iter()
        .skip(1)
        .filter(|it| it.validity != Validity::Valid)
        .map(|it| format!("{}: {}", it.checker, it.why));
    let reasons = [content.why.clone()].into_iter().chain(reasons).chain(content.remarks.clone());
    page.quote("## Observed behaviour", reasons.map(|why| textwrap::fill(&scrubber.text(&why), 100)));
    let operations = first.into_iter().flat_map(|shown| {
        shown.anomaly.operations.iter().take(LINES_MAX).map(|it| {
            let node = shown.nodes.get(&it.call).map(|node| format!(" on {node}")).unwrap_or_default();
            let (from, until) =
                (seconds(it.called.0), it.ended.map_or("no answer".into(), |end| seconds(end.0)));
            format!(
                "{from} to {until}  process {}{node}: {}{}",
                it.process,
                it.text,
                if it.guilty { "  <--" } else { "" }
            )
        })
    });
    page.quote(
        "These operations show it. A process is one client, and times count from the start of the trial:",
        operations,
    );

    page.quote("The signatures of the findings:", signature::of_trial(&content.verdicts));
    for trace in content.verdicts.iter().filter_map(|it| figure::TRACES.of(it)).flatten().take(TRACES_MAX) {
        let heading = format!("{} ({})", trace.signature, trace.source);
        page.quote("The output of a failure:", [heading].into_iter().chain(trace.lines));
    }

    let events = timeline::of(folder, LINES_MAX).into_iter();
    page.quote("## Timeline", events.map(|(time, what)| format!("{time:>10}  {what}")));

    page.say("## Faults");
    let seen =
        first.and_then(|shown| crate::reproduce::shrink::seen_at(&shown.anomaly)).map_or(u64::MAX, |at| at.0);
    let faults = Vec::from_iter(content.faults.iter().filter(|fault| fault.from <= seen));
    let shown = &faults[faults.len().saturating_sub(LINES_MAX)..];
    let lead = match faults.len() {
        count if count > LINES_MAX => format!("The last {LINES_MAX} of the {count} faults until then:"),
        _ => "The faults until then, and what each did:".into(),
    };
    let lines = shown.iter().map(|it| {
        format!(
            "{} to {}  {}: {}\n    {}",
            seconds(it.from),
            seconds(it.until),
            it.fault,
            it.target,
            it.proof
        )
    });
    let call_faults = plan.call_faults().iter();
    if plan.has_call_faults() {
        page.quote("The faults at the application's calls:", call_faults.map(ToString::to_string))
    } else if faults.is_empty() {
        page.say("None until then.")
    } else {
        page.quote(&lead, lines)
    }

    page.quote("## Server configuration", configuration(&sources.settings["cluster"], "cluster"));
    let started = commands::read(directory).into_iter().take(LINES_MAX);
    page.quote(
        "Each node was started with:",
        started.map(|(node, command)| scrubber.log(&format!("{node}: {command}"))),
    );
    page.say("## How to reproduce it");
    if !sources.settings.is_null() {
        let binary = if about["program"].is_null() { "" } else { " --binary /path/to/the/server" };
        page.say(&format!("    elenchus campaign campaign/campaign.toml --count 10{binary}"));
    }
    match rate(directory) {
        Some(rate) => page.say(&rate),
        // The experiments have their own rate.
        None if content.cause.is_some() => {}
        None => page.say("This is a single trial. How often its result recurs was not measured."),
    }
    if let Some(cause) = &content.cause {
        let sentences = [std::slice::from_ref(&cause.headline), &cause.sentences, &cause.doubts].concat();
        page.quote("Repeating it with fewer faults has shown:", sentences);
    }
    page.quote("Notes on the archive:", sources.remarks.clone());

    page.say("## Logs");
    page.say("The archive has the logs in `logs/`, every operation in `history.jsonl`, and a timeline in `report/index.html`.");
    for excerpt in &content.excerpts {
        let lines = &excerpt.lines[excerpt.lines.len().saturating_sub(LINES_MAX)..];
        let place = if excerpt.around.is_some() { "around the anomaly" } else { "in the end" };
        page.quote(&format!("`{}`, {place}:", excerpt.instance), lines.iter().map(|(_, line)| line.clone()));
    }
    page.text
}

fn seconds(nanoseconds: u64) -> String {
    format!("{:.3} s", nanoseconds as f64 / 1e9)
}

/// The commands, variables and files of a cluster and its roles.
fn configuration(table: &Value, path: &str) -> Vec<String> {
    let own = table
        .as_object()
        .into_iter()
        .flatten()
        .filter(|(key, _)| ["command", "env", "files", "client"].contains(&key.as_str()));
    let roles = table["role"].as_object().into_iter().flatten();
    let roles = roles.flat_map(|(name, role)| configuration(role, &format!("{path}.role.{name}")));
    table
        .is_object()
        .then(|| format!("[{path}]\n") + toml_text::table(&format!("{path}."), own).trim())
        .into_iter()
        .chain(roles)
        .collect()
}

/// How often the campaign or hunt around the trial had the same violation.
fn rate(directory: &Path) -> Option<String> {
    let (head, rows) = results::read(directory.parent()?).ok()?;
    let own = rows.values().find(|row| directory.ends_with(row.directory()) && row.end == Ending::Invalid)?;
    let share = |counts: &dyn Fn(&&Row) -> bool| {
        let rows = rows.values().filter(counts);
        format!(
            "{} of {}",
            rows.clone().filter(|row| row.findings().contains_key(&own.signature())).count(),
            rows.count()
        )
    };
    let is_alike = |row: &&Row| {
        (&row.workload, &row.nemesis) == (&own.workload, &own.nemesis)
            && (head.budget.is_none() || row.scenarios.keys().eq(own.scenarios.keys()))
    };
    let alike =
        format!("It occurred in {} trials with this workload and these kinds of fault", share(&is_alike));
    Some(match head.budget {
        Some(_) => format!(
            "{alike}, and in {} trials of the whole hunt, each with other settings.",
            share(&|_| true)
        ),
        None => alike + ".",
    })
}
