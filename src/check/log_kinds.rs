//! The kinds of line in the logs of a trial's nodes, by which failing runs are told from passing ones.

use super::checks::audit::message_identity;
use super::log_files::{LogFile, LogFiles, LogKind};
use crate::files;
use elenchus_core::process::NodeId;
use elenchus_core::time::Time;
use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read};
use std::path::Path;

const BYTES_MAX: u64 = 16 << 20;
const KINDS_MAX: usize = 2_000;

/// A hash of the words of a line, without its numbers, names and quoted values.
pub(crate) type Kind = u32;

/// The first line of a kind.
pub(crate) struct Line {
    pub instance: NodeId,
    /// The time by which it had been written, if that is known.
    pub time: Option<Time>,
    /// Where it ends in its file.
    pub offset: u64,
    pub text: String,
}

/// `None` if the logs are incomplete or too large, because a kind would then only seem to be absent.
pub(crate) fn of(trial: &Path, instances: &[NodeId]) -> Option<BTreeMap<Kind, Line>> {
    let logs = LogFiles::of(trial, instances);
    let mut kinds = BTreeMap::new();
    for log in logs.files.iter().filter(|log| log.is_of(&log.instance)) {
        add(trial, &logs, log, &mut kinds)?;
    }
    logs.gaps.is_empty().then_some(kinds)
}

fn add(trial: &Path, logs: &LogFiles, log: &LogFile, kinds: &mut BTreeMap<Kind, Line>) -> Option<()> {
    let file = files::open_regular(&trial.join(&log.path)).ok()?;
    let has_sizes = log.kind == LogKind::Output;
    let sizes =
        Vec::from_iter(logs.sizes.iter().filter(|(_, name, _)| has_sizes && name == log.instance.as_str()));
    let mut offset = 0;
    for bytes in BufReader::new(file.take(BYTES_MAX)).split(b'\n') {
        let bytes = bytes.ok()?;
        offset += bytes.len() as u64 + 1;
        if offset >= BYTES_MAX || kinds.len() >= KINDS_MAX {
            return None;
        }
        let text = String::from_utf8_lossy(&bytes);
        let Some(kind) = kind(&text) else { continue };
        let time =
            sizes.get(sizes.partition_point(|(.., size)| *size < offset)).map(|(time, ..)| Time(*time));
        let is_earlier = |known: &Line| time.zip(known.time).is_some_and(|(own, other)| own < other);
        if kinds.get(&kind).is_none_or(is_earlier) {
            kinds.insert(
                kind,
                Line { instance: log.instance.clone(), time, offset, text: text.trim().into() },
            );
        }
    }
    Some(())
}

/// `None` if it has no words.
fn kind(line: &str) -> Option<Kind> {
    let words = message_identity(&message(line).unwrap_or_else(|| line.into()));
    let [a, b, c, d, ..] = sha1_smol::Sha1::from(&words).digest().bytes();
    (!words.is_empty()).then_some(u32::from_be_bytes([a, b, c, d]))
}

/// The message of a structured line, in JSON or logfmt. Its quotes would make it a value.
fn message(line: &str) -> Option<String> {
    let starts = [r#""msg":""#, r#""message":""#, r#""@message":""#, r#"msg=""#, r#"] [""#];
    let (_, rest) = starts.iter().find_map(|start| line.split_once(start))?;
    rest.split('"').next().map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_of_one_kind_if_only_their_values_differ() {
        assert_eq!(kind("2027/01/05 skipping entry 7 of n2"), kind("2027/01/06 skipping entry 812 of n3"));
        assert_ne!(kind("skipping entry 7"), kind("loading entry 7"));
        assert_ne!(kind(r#"{"level":"info","msg":"skipping"}"#), kind(r#"{"level":"info","msg":"loading"}"#));
        assert_eq!(kind("  0x1f 12"), None);
    }
}
