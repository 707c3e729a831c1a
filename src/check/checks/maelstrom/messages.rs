//! Searches the message log for what explains an anomaly. It is read line by line, since it can be large.

use super::diagram::{self, Shown};
use crate::check::trial::RecordedTrial;
use crate::files::{self, open_regular};
use crate::run::testbed::maelstrom::record::{DELIVERED, LoggedMessage, MESSAGES, NetworkRecord, RECORD};
use elenchus_core::figure;
use elenchus_core::sorting::OrderBy;
use elenchus_core::time::Time;
use elenchus_core::verdict::{Anomaly, Exhibit, Validity, Verdict};
use elenchus_report::folder::MESSAGES_DIAGRAM;
use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader};
use std::path::Path;

/// The most messages in a diagram.
const SHOWN_MAX: usize = 100;
/// The most links that a sentence lists.
const LINKS_MAX: usize = 4;

/// Passes each message to `visit`, until that returns `false`.
fn read(folder: &Path, mut visit: impl FnMut(&LoggedMessage<&str>) -> bool) -> io::Result<()> {
    let (mut file, mut line) = (BufReader::new(open_regular(&folder.join(MESSAGES))?), String::new());
    while file.read_line(&mut line)? > 0 {
        if LoggedMessage::parse(line.trim_end()).is_some_and(|message| !visit(&message)) {
            break;
        }
        line.clear();
    }
    Ok(())
}

/// The element of a set that the verdict's first anomaly is about.
fn element(verdict: &Verdict) -> Option<String> {
    if verdict.anomalies.first()?.class == "unexpected-value" {
        return None;
    }
    figure::ELEMENT.of(verdict).map(|element| element.to_string())
}

/// Whether a body has this number as a whole word, other than as the id of a message.
fn mentions(body: &str, number: &str) -> bool {
    let is_part = |c: char| c.is_alphanumeric() || "._-".contains(c);
    body.match_indices(number).any(|(at, _)| {
        let (before, after) = (&body[..at], &body[at + number.len()..]);
        let key = before.trim_end_matches([' ', ':', '"']);
        let is_id = key.ends_with("msg_id") || key.ends_with("in_reply_to");
        !before.ends_with(is_part) && !after.starts_with(is_part) && !is_id
    })
}

/// A verdict about a missing value, with where the messages that contain it were dropped.
pub(in crate::check::checks) fn dropped_messages(
    trial: &RecordedTrial<'_>,
    verdict: &Verdict,
) -> Option<Verdict> {
    let element = element(verdict)?;
    // Other trials lack these files. If a Maelstrom trial's are unreadable, `check` has said so.
    let record = files::read_json(&trial.directory.join(RECORD)).ok()?;
    let drops = drops(trial.directory, &record, &element).ok()?;
    let mut anomalies = verdict.anomalies.clone();
    let sentence = format!("{}; {drops}", anomalies[0].sentence);
    let why = verdict.why.replacen(&anomalies[0].sentence, &sentence, 1);
    anomalies[0].sentence = sentence;
    Some(Verdict { why, anomalies, ..verdict.clone() })
}

/// Draws the messages around the first anomaly.
pub(super) fn draw(folder: &Path, record: &NetworkRecord, verdicts: &[Verdict]) -> io::Result<()> {
    let has_operations =
        |verdict: &&Verdict| verdict.anomalies.first().is_some_and(|one| !one.operations.is_empty());
    let focus = verdicts.iter().filter(|verdict| verdict.validity == Validity::Invalid).find(has_operations);
    let (shown, subject) = match focus.map(|verdict| (&verdict.anomalies[0], element(verdict))) {
        Some((anomaly, element)) => {
            let subject = match &element {
                Some(element) => format!("those that contain the value {element}"),
                None => format!("those around the anomaly ({})", anomaly.class),
            };
            (around(folder, record, anomaly, element.as_deref())?, subject)
        }
        None => {
            let mut first = Vec::new();
            read(folder, |message| {
                first.push(Shown { message: message.to_owned(), is_evidence: false });
                first.len() < SHOWN_MAX
            })?;
            (first, "the first ones".into())
        }
    };
    let all = record.clients.sent + record.servers.sent;
    let cut = if record.is_log_truncated { ", up to its size limit" } else { "" };
    let title = format!("{} of {all} messages: {subject}. {MESSAGES} has all{cut}.", shown.len());
    files::write_whole(&folder.join(MESSAGES_DIAGRAM), diagram::render(&title, &shown).as_bytes())
}

fn drops(folder: &Path, record: &NetworkRecord, element: &str) -> io::Result<String> {
    // For each link and reason: when it happened first, and how often.
    let mut links: BTreeMap<[String; 3], (Time, usize)> = BTreeMap::new();
    read(folder, |message| {
        if message.fate != DELIVERED && mentions(message.body, element) {
            let link = [message.from, message.to, message.fate].map(str::to_owned);
            links.entry(link).or_insert((message.ended, 0)).1 += 1;
        }
        true
    })?;
    let mut links: Vec<_> = links.into_iter().collect();
    links.order_by_key(|(_, (first, _))| *first);
    let describe = |([from, to, fate], (first, count)): &([String; 3], (Time, usize))| {
        let again = if *count > 1 { format!(", {count} times") } else { String::new() };
        format!("{from} → {to} at {first} ({fate}{again})")
    };
    let mut listed: Vec<String> = links.iter().take(LINKS_MAX).map(describe).collect();
    listed
        .extend((links.len() > LINKS_MAX).then(|| format!("and on {} more links", links.len() - LINKS_MAX)));
    Ok(match listed.is_empty() {
        true if record.is_log_truncated => "the message log is incomplete".into(),
        true => "the network dropped no message that contains it".into(),
        false => format!("messages that contain it were dropped: {}", listed.join(", ")),
    })
}

/// The messages of the anomaly's operations, and then those that contain `element`, or else the nearest in time.
fn around(
    folder: &Path,
    record: &NetworkRecord,
    anomaly: &Anomaly,
    element: Option<&str>,
) -> io::Result<Vec<Shown>> {
    let interval = |exhibit: &Exhibit| (exhibit.called, exhibit.ended.unwrap_or(exhibit.called));
    let distance = |exhibit: &Exhibit, at: Time| {
        let (from, until) = interval(exhibit);
        from.since(at).max(at.since(until)).as_nanos() as u64
    };
    let began = anomaly.operations.iter().map(|exhibit| exhibit.called).min().unwrap_or_default();
    // The best so far, by their rank and position.
    let (mut best, mut position, mut dropped) = (BTreeMap::new(), 0_u64, 0);
    read(folder, |message| {
        let is_evidence = anomaly.operations.iter().any(|exhibit| {
            let client = record.client_names.get(&exhibit.process).map(String::as_str);
            distance(exhibit, message.sent) == 0 && [Some(message.from), Some(message.to)].contains(&client)
        });
        let rank = match element {
            _ if is_evidence => 0,
            Some(element) if message.sent < began || !mentions(message.body, element) => return true,
            Some(_) if diagram::is_client(message.from) || diagram::is_client(message.to) => return true,
            Some(_) if message.fate != DELIVERED && dropped < SHOWN_MAX / 2 => {
                dropped += 1;
                1
            }
            Some(_) => 2,
            None => 1 + anomaly.operations.iter().map(|one| distance(one, message.sent)).min().unwrap_or(0),
        };
        position += 1;
        if best.len() < SHOWN_MAX || best.last_key_value().is_some_and(|((worst, _), _)| rank < *worst) {
            best.insert((rank, position), Shown { message: message.to_owned(), is_evidence });
        }
        if best.len() > SHOWN_MAX {
            best.pop_last();
        }
        true
    })?;
    Ok(best.into_values().collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_is_mentioned_only_as_a_whole_number() {
        for body in [r#"{"message": 7}"#, r#"{"all":[17,7],"msg_id":7}"#, r#"{"seen":{"7":true}}"#] {
            assert!(mentions(body, "7"), "{body}");
        }
        for body in [r#"{"msg_id": 7,"in_reply_to":7}"#, r#"{"from":"n7","all":[17,70,-7,0.7]}"#] {
            assert!(!mentions(body, "7"), "{body}");
        }
    }
}
