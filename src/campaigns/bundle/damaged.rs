//! Finds the data files that a fault has damaged, or that a failed node complains about.

use super::scrub::Scrubber;
use super::sources::suggests_secret;
use super::{BYTES_MAX, PRIVATE_KEY, files_in};
use crate::check::checks::audit;
use crate::files::{file, read_limited};
use crate::plan::TrialSpec;
use elenchus_checkers::{crashes, recovery};
use elenchus_core::figure;
use elenchus_core::verdict::Validity;
use elenchus_nemeses::FaultKind;
use elenchus_report::Content;
use std::path::{Path, PathBuf};

const FILES_MAX: usize = 8;

/// Their paths in the trial's directory. Only local nodes leave their data there.
pub(super) fn find(plan: &TrialSpec, directory: &Path, content: &Content) -> Vec<PathBuf> {
    let reports = reports(content);
    let mut found = Vec::new();
    for instance in plan.instances() {
        // Beside `{data}` are the node's configuration and keys.
        let mut data = Path::new(file::DATA).join(instance.as_str());
        data.extend(plan.cluster.as_ref().map(|_| file::DATA));
        let own = reports.iter().filter(|report| {
            words(report).any(|word| word == instance.as_str() || word.starts_with(&format!("{instance}/")))
        });
        let names = Vec::from_iter(own.flat_map(|report| words(report)).map(Path::new));
        let is_named = |path: &PathBuf| names.iter().any(|name| name.ends_with(path) || path.ends_with(name));
        found.extend(files_in(directory, &data).into_iter().filter(is_named));
    }
    found.truncate(FILES_MAX);
    found
}

/// The texts that name a node, and perhaps its file.
fn reports(content: &Content) -> Vec<String> {
    let damages = content.faults.iter().filter(|fault| fault.fault == FaultKind::Damage.as_str());
    let mut reports = Vec::from_iter(damages.map(|fault| format!("{} {}", fault.target, fault.proof)));
    for verdict in content
        .verdicts
        .iter()
        .filter(|verdict| verdict.validity != Validity::Valid || verdict.caveat().is_some())
    {
        let traces = figure::TRACES.of(verdict).into_iter().flatten();
        reports.extend(
            traces.map(|trace| {
                format!("{} {}", trace.source.trim_start_matches("logs/"), trace.lines.join(" "))
            }),
        );
        reports.extend(QUOTING.contains(&&*verdict.checker).then(|| verdict.why.clone()));
    }
    reports
}

/// The checkers whose reasons quote the output of a node.
const QUOTING: [&str; 3] = [crashes::NAME, recovery::NAME, audit::RESTART];

fn words(text: &str) -> impl Iterator<Item = &str> {
    let words = text.split(|c: char| c.is_whitespace() || "\"'`:;,=|\\()[]".contains(c));
    words.map(|word| word.trim_end_matches('.')).filter(|word| !word.is_empty())
}

/// The unchanged content of such a file, unless it must not be shared.
pub(super) fn read(directory: &Path, path: &Path, scrubber: &Scrubber) -> Result<Vec<u8>, String> {
    if suggests_secret(path) {
        return Err("its name suggests a secret".into());
    }
    let bytes = read_limited(&directory.join(path), BYTES_MAX).map_err(|why| why.to_string())?;
    let text = String::from_utf8_lossy(&bytes);
    scrubber.check(&text)?;
    if text.contains(PRIVATE_KEY) {
        return Err("it has a secret".into());
    }
    Ok(bytes)
}
