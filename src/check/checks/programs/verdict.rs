//! Turns the output of a checker program into a verdict.

use super::answer::{Answer, Violation};
use super::printable;
use crate::check::job::Exhibits;
use crate::check::process::watchdog::Watchdog;
use crate::terminal::shortened;
use elenchus_core::event::Index;
use elenchus_core::figure;
use elenchus_core::verdict::{Anomaly, Validity, Verdict};
use std::collections::BTreeMap;

/// The longest reason that is kept whole, in characters.
const REASON_MAX: usize = 4000;
/// How many violations of each class are kept. All are counted.
const PER_CLASS_MAX: usize = 10;

/// The verdict in the output of the program `name`, or what is wrong with the output.
pub(super) fn of(name: &str, output: &[u8], watchdog: &mut Watchdog) -> Result<Verdict, String> {
    let answer = Answer::parse(output).map_err(|why| {
        let output = String::from_utf8_lossy(output);
        format!("its output is not a verdict ({}): {}", shortened(&why), shortened(output.trim()))
    })?;
    let Answer { verdict: validity, reason, class, operations, violations, unchecked } = answer;
    let has_own_violation = class.is_some() || operations.as_ref().is_some_and(|it| !it.is_empty());
    let own = Violation { class: class.unwrap_or_else(|| name.into()), reason: reason.clone(), operations };
    let mut violations = violations.unwrap_or_default();
    let verdict = if validity != Validity::Invalid {
        exhibits(own.operations.unwrap_or_default(), watchdog)?;
        Verdict::new(name, validity, bounded(&reason))
    } else if violations.is_empty() {
        let anomaly = anomaly(own, watchdog)?;
        invalid(name, anomaly.sentence.clone(), vec![anomaly])
    } else {
        if has_own_violation {
            violations.insert(0, own);
        }
        of_violations(name, &reason, violations, watchdog)?
    };
    Ok(match unchecked {
        Some(unchecked) if !unchecked.trim().is_empty() => with_gap(verdict, &unchecked),
        _ => verdict,
    })
}

/// A verdict in which each class is a separate finding.
fn of_violations(
    name: &str,
    reason: &str,
    violations: Vec<Violation>,
    watchdog: &mut Watchdog,
) -> Result<Verdict, String> {
    let total = violations.len();
    let mut counts: BTreeMap<String, usize> = BTreeMap::new();
    // The first of each class leads, since readers show only the first few anomalies.
    let mut anomalies = Vec::new();
    let mut repeats = Vec::new();
    let mut unshown_events = Vec::new();
    for violation in violations {
        let count = counts.entry(violation.class.clone()).or_default();
        *count += 1;
        match *count {
            1 => anomalies.push(anomaly(violation, watchdog)?),
            ..=PER_CLASS_MAX => repeats.push(anomaly(violation, watchdog)?),
            _ => unshown_events.extend(violation.operations.unwrap_or_default()),
        }
    }
    // A wrong index is a mistake of the program, wherever it is in the list.
    exhibits(unshown_events, watchdog)?;

    let classes = anomalies.iter().map(|first| format!("{} × {}", counts[&first.class], first.class));
    let mut why = format!("{} ({}", bounded(reason), Vec::from_iter(classes).join(", "));
    anomalies.extend(repeats);
    if anomalies.len() < total {
        why += &format!("; the first {PER_CLASS_MAX} of each class are kept");
    }
    why.push(')');
    Ok(invalid(name, why, anomalies).with(figure::VIOLATIONS, counts))
}

fn invalid(name: &str, why: String, anomalies: Vec<Anomaly>) -> Verdict {
    let class = anomalies.first().map(|first| first.class.clone());
    // With signatures, a hunt counts each class by itself, even if another checker has failed first.
    let signatures = anomalies.iter().map(|anomaly| format!("{name}/{}", anomaly.class)).collect();
    Verdict { class, anomalies, ..Verdict::new(name, Validity::Invalid, why) }
        .with(figure::SIGNATURES, signatures)
}

/// Adds what the program has not checked, so that the verdict cannot pass, even if its violations are accepted.
fn with_gap(mut verdict: Verdict, unchecked: &str) -> Verdict {
    let gap = format!("not checked: {}", bounded(unchecked));
    verdict.validity = verdict.validity.max(Validity::Unknown);
    verdict.why += &format!("; {gap}");
    verdict.with(figure::NOT_SEARCHED, vec![gap])
}

fn anomaly(violation: Violation, watchdog: &mut Watchdog) -> Result<Anomaly, String> {
    let Exhibits { first: operations, total } = exhibits(violation.operations.unwrap_or_default(), watchdog)?;
    let mut sentence = bounded(&violation.reason);
    if total > operations.len() {
        sentence += &format!(" (showing the first {} of {total} operations)", operations.len());
    }
    Ok(Anomaly { class: violation.class, key: None, sentence, operations, context: Vec::new() })
}

/// The operations of these events; an error if one is not the event of a client.
fn exhibits(events: Vec<Index>, watchdog: &mut Watchdog) -> Result<Exhibits, String> {
    // If the child process has reached a limit, the verdict counts without its operations.
    let shown = if events.is_empty() { None } else { watchdog.exhibits(events) };
    Ok(shown.transpose()?.unwrap_or_default())
}

/// A text of the program as a verdict quotes it.
fn bounded(text: &str) -> String {
    let mut kept: String = text.chars().take(REASON_MAX).collect();
    if kept.len() < text.len() {
        kept.push('…');
    }
    printable(&kept)
}
