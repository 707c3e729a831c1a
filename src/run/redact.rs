//! Removes the known secrets from what nodes, clients and commands have left in a trial's directory.
//!
//! A later `check` or `report` may run without the variables and files that the secrets came from, and could then not
//! hide them. The logs are therefore redacted as soon as the trial ends, so that every check reads the same text. A mask
//! has the length of its secret, because other files have offsets into the logs.

use crate::files::logs::{Escapes, PIECE_MAX, Pattern, decompressed};
use crate::files::redaction::{ChangedMatch, Redaction};
use crate::files::{self, file};
use crate::plan::TrialSpec;
use elenchus_secrets::{self as secrets, Secrets};
use flate2::Compression;
use flate2::write::GzEncoder;
use ruzstd::encoding::CompressionLevel;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Seek};
use std::ops::Range;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

/// The files that must stay as they are: `shrink` and `heal` act on them. The history was redacted as it was written.
const KEPT: [&str; 7] =
    [file::PLAN, file::CAMPAIGN, "settings.toml", file::JOURNAL, "undo.jsonl", "hosts.json", file::HISTORY];
/// The directories with text. The others have the nodes' data, their traces, and the files of a known system.
const SEARCHED: [&str; 2] = [file::LOGS, "compose"];

/// Redacts the directory of a live trial that has ended. It can be called again.
pub(crate) fn trial(plan: &TrialSpec, folder: &Path) {
    let secrets = secrets::known();
    let events = plan.settings.log_events().map(|(_, pattern)| pattern);
    let patterns = plan.log_patterns.iter().map(String::as_str).chain(events).flat_map(Pattern::new);
    let exits = plan.audit_table().into_iter().flat_map(|table| &table.expected_exits);
    let mut redactor = Redactor {
        secrets: &secrets,
        patterns: patterns.collect(),
        expected_exits: exits.flat_map(|text| Pattern::new(text)).collect(),
        record: Redaction::read(folder).unwrap_or_default(),
    };
    let mut has_failed = false;
    let mut paths = files_in(folder, &SEARCHED);
    paths.retain(|path| !secrets.is_empty() || is_log(path));
    for path in paths {
        if let Err(error) = redactor.file(folder, &path) {
            message!("elenchus: cannot remove the secrets from {}: {error}", folder.join(path).display());
            has_failed = true;
        }
    }
    let mut record = redactor.record;
    let variables = plan.cluster.iter().flat_map(|cluster| cluster.secrets()).map(|(_, variable)| variable);
    let set = variables.filter_map(|variable| Some((variable.to_owned(), std::env::var(variable).ok()?)));
    let removed = set.chain(secrets::withheld_variables()).filter(|(_, value)| !secrets.is_ordinary(value));
    if !has_failed {
        record.variables.extend(removed.map(|(variable, _)| variable));
    }
    if let Err(error) = record.write(folder) {
        message!("elenchus: cannot write {}: {error}", Redaction::path(folder).display());
    }
}

/// Redacts the nodes' data that a trial keeps, if its command line has a secret. A mask can spoil a checksum, so this
/// must follow the checks, and other data stays as the nodes left it.
pub(crate) fn data(folder: &Path) {
    if secrets::withheld_variables().is_empty() {
        return;
    }
    let secrets = secrets::known();
    let mut redactor = Redactor {
        secrets: &secrets,
        patterns: Vec::new(),
        expected_exits: Vec::new(),
        record: Redaction::default(),
    };
    for path in files_in(folder, &[file::DATA]).into_iter().filter(|path| path.starts_with(file::DATA)) {
        if let Err(error) = redactor.file(folder, &path) {
            message!("elenchus: cannot remove the secrets from {}: {error}", folder.join(path).display());
        }
    }
}

/// Whether other programs have written this file, which is relative to the trial's directory.
fn is_log(path: &Path) -> bool {
    path.starts_with(file::LOGS) || path.extension().is_some_and(|extension| extension == "log")
}

/// The regular files to redact in a trial's directory and these below it, relative to the former. Links could lead anywhere.
fn files_in(folder: &Path, searched: &[&str]) -> Vec<PathBuf> {
    let mut found = Vec::new();
    let mut pending = vec![PathBuf::new()];
    while let Some(directory) = pending.pop() {
        for entry in folder.join(&directory).read_dir().into_iter().flatten().flatten() {
            let path = directory.join(entry.file_name());
            let Ok(kind) = entry.file_type() else { continue };
            if kind.is_dir() && searched.iter().any(|name| path.starts_with(name)) {
                pending.push(path);
            } else if kind.is_file() && !KEPT.iter().any(|name| path == Path::new(name)) {
                found.push(path);
            }
        }
    }
    found
}

struct Redactor<'r> {
    secrets: &'r Secrets,
    patterns: Vec<Pattern>,
    expected_exits: Vec<Pattern>,
    record: Redaction,
}

impl Redactor<'_> {
    fn file(&mut self, folder: &Path, name: &Path) -> io::Result<()> {
        let path = folder.join(name);
        // The checks report a file that cannot be read, and a bundle leaves it out.
        let Ok(mut text) = decompressed(&path) else { return Ok(()) };
        let secrets = self.search(name, &mut text);
        if secrets.is_empty() {
            return Ok(());
        }
        let mut file =
            File::options().read(true).write(true).custom_flags(files::OPEN_FLAGS.bits()).open(&path)?;
        let modified = file.metadata()?.modified()?;
        let mut magic = [0; 4];
        file.read_exact_at(&mut magic, 0)?;
        match magic {
            [0x1f, 0x8b, ..] => {
                let mut masked = unpacked(&path, &secrets)?;
                file.set_len(0)?;
                let mut encoder = GzEncoder::new(&mut file, Compression::fast());
                io::copy(&mut masked, &mut encoder)?;
                encoder.finish()?;
            }
            [0x28, 0xb5, 0x2f, 0xfd] | [0x50..=0x5f, 0x2a, 0x4d, 0x18] => {
                let masked = unpacked(&path, &secrets)?;
                let packed = ruzstd::encoding::compress_to_vec(masked, CompressionLevel::Fastest);
                file.set_len(0)?;
                file.write_all_at(&packed, 0)?;
            }
            _ => mask(&file, &secrets)?,
        }
        // `store prune` takes a file that is newer than the trial for the user's.
        file.set_modified(modified)
    }

    /// The offsets and lengths of the secrets in a text, as far as it can be read.
    fn search(&mut self, name: &Path, text: &mut dyn BufRead) -> Vec<(u64, usize)> {
        let mut secrets = Vec::new();
        let mut block = Vec::new();
        let mut offset = 0;
        let mut lines_before = 0;
        loop {
            block.clear();
            // A block ends with a line, unless that is very long.
            let read = text.take(PIECE_MAX as u64).read_to_end(&mut block);
            let read = read.and_then(|_| text.take(16 * PIECE_MAX as u64).read_until(b'\n', &mut block));
            let found = if is_log(name) {
                self.secrets.find_in_log(&block)
            } else {
                self.secrets.find_unmistakable(&block)
            };
            if !found.is_empty() && name.starts_with(file::LOGS) {
                self.compare(name, lines_before, &block, &found);
            }
            secrets.extend(found.iter().map(|range| (offset + range.start as u64, range.len())));
            if block.is_empty() || read.is_err() {
                return secrets;
            }
            offset += block.len() as u64;
            lines_before += memchr::memchr_iter(b'\n', &block).count() as u64;
        }
    }

    /// Records each line of a block that a pattern matches only with its secrets, or only without them.
    fn compare(&mut self, name: &Path, lines_before: u64, block: &[u8], secrets: &[Range<usize>]) {
        let mut masked = block.to_vec();
        for range in secrets {
            masked[range.clone()].copy_from_slice(secrets::mask(range.len()).as_bytes());
        }
        let matches = |pattern: &Pattern, line: &[u8]| {
            let line = String::from_utf8_lossy(line.strip_suffix(b"\r").unwrap_or(line));
            pattern.find_in_either(&Escapes::default().strip(&line), &line).is_some()
        };
        let mut start = 0;
        for (line, before) in (lines_before + 1..).zip(block.split(|byte| *byte == b'\n')) {
            let after = &masked[start..start + before.len()];
            start += before.len() + 1;
            if before == after {
                continue;
            }
            for pattern in &self.patterns {
                let matched = matches(pattern, before);
                if matched != matches(pattern, after) {
                    self.record.matches.push(ChangedMatch::new(name, line, &pattern.text, matched));
                }
            }
            for pattern in self.expected_exits.iter().filter(|pattern| !matches(pattern, after)) {
                self.record.expected_exits.extend(masked_match(pattern, before, after));
            }
        }
    }
}

/// A pattern for exactly what another one matches in a line, as that part reads with masks.
fn masked_match(pattern: &Pattern, line: &[u8], masked: &[u8]) -> Option<String> {
    let line = str::from_utf8(line).ok()?;
    let end = pattern.find(line)?;
    let starts = Vec::from_iter(line.get(..end)?.char_indices().map(|(start, _)| start));
    let matching = starts.partition_point(|start| pattern.find(&line[*start..]).is_some());
    let start = starts[matching.checked_sub(1)?];
    Some(regex_syntax::escape(str::from_utf8(&masked[start..end]).ok()?))
}

/// The text of a compressed file, with masks.
fn unpacked(path: &Path, secrets: &[(u64, usize)]) -> io::Result<impl Read + use<>> {
    let mut text = tempfile::tempfile()?;
    io::copy(&mut decompressed(path)?, &mut text)?;
    mask(&text, secrets)?;
    text.rewind()?;
    Ok(BufReader::new(text))
}

fn mask(file: &File, secrets: &[(u64, usize)]) -> io::Result<()> {
    secrets.iter().try_for_each(|(at, length)| file.write_all_at(secrets::mask(*length).as_bytes(), *at))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write;

    #[test]
    fn an_expected_exit_is_still_recognised() {
        let pattern = Pattern::new(r"no login as \w+ here").unwrap();
        let kept = masked_match(&pattern, b"1: no login as zebra here.", b"1: no login as [***] here.");
        assert_eq!(kept.unwrap(), r"no login as \[\*\*\*\] here");
    }

    #[test]
    fn a_log_keeps_its_length_its_compression_and_its_time() {
        let folder = tempfile::tempdir().unwrap();
        let secrets = Secrets::default().with(&serde_json::json!({ "password": "zebra-stripes" }));
        let text = b"up\nlogin zebra-stripes\n";
        let mut gzip = GzEncoder::new(Vec::new(), Compression::fast());
        gzip.write_all(text).unwrap();
        let zstd = ruzstd::encoding::compress_to_vec(&text[..], CompressionLevel::Fastest);
        for bytes in [text.to_vec(), gzip.finish().unwrap(), zstd] {
            let path = folder.path().join("a.log");
            std::fs::write(&path, &bytes).unwrap();
            let modified = || path.metadata().unwrap().modified().unwrap();
            let before = modified();
            let mut redactor = Redactor {
                secrets: &secrets,
                patterns: Vec::new(),
                expected_exits: Vec::new(),
                record: Redaction::default(),
            };
            redactor.file(folder.path(), "a.log".as_ref()).unwrap();
            assert_eq!(
                io::read_to_string(decompressed(&path).unwrap()).unwrap(),
                "up\nlogin [redacted***]\n"
            );
            assert_eq!(std::fs::read(&path).unwrap()[..2], bytes[..2]);
            assert_eq!(modified(), before);
        }
    }
}
