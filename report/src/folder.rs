//! Reads a trial's folder: the input of a report.
//!
//! `history.jsonl` and `verdicts.json` are required. `plan.json` and `trial.json` only add to the report: a
//! history that another program recorded has none, and if one is corrupt, the report says so. Unknown keys
//! are shown unchanged, so that older and newer directories can be read.

use crate::cause::Cause;
use crate::escape::shorten;
use crate::secrets;
use crate::{FileError, ReportError};
use elenchus_core::format::{Recording, encoding, jsonl};
use elenchus_core::history::History;
use elenchus_core::store::{file, history_file};
use elenchus_core::verdict::{Validity, Verdict};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use std::fs::{self, File};
use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;

/// The diagram of the messages between Maelstrom nodes.
pub const MESSAGES_DIAGRAM: &str = "messages.svg";

/// The content of a trial's directory.
#[derive(Clone, Debug)]
pub struct Folder {
    /// The history.
    pub history: Arc<History>,
    /// The first line of the history.
    pub header: Header,
    /// The worst verdict.
    pub validity: Validity,
    /// The verdict of each checker.
    pub verdicts: Vec<Verdict>,
    /// `plan.json`.
    pub plan: Document,
    /// The names of its checker programs.
    pub programs: Vec<String>,
    /// `trial.json`.
    pub trial: Document,
    /// The diagram of a shrunk violation (SVG), if there is one.
    pub diagram: Option<String>,
    /// The diagram of the messages between Maelstrom nodes (SVG), if there is one.
    pub messages: Option<String>,
    /// The instances that have an output file in `logs/`.
    pub logs: Vec<String>,
    /// The web page that documents the system's guarantee.
    pub guarantee: Option<String>,
    /// What experiments have shown about the violation.
    pub cause: Option<Cause>,
    /// Problems with the files.
    pub remarks: Vec<String>,
}

/// The header of a history; all fields may be missing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Header {
    /// The trial's name.
    pub name: Option<String>,
    /// The workload.
    pub workload: Option<String>,
    /// The number of client slots.
    pub concurrency: Option<u32>,
    /// The nodes that clients connect to.
    pub nodes: Vec<String>,
    /// The instances, such as `n1/pd`; none if the cluster has no roles.
    pub instances: Vec<String>,
    /// The seed.
    pub seed: Option<String>,
    /// When it began.
    pub began: Option<String>,
}

/// A JSON object as text: its keys and values, in their order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Document {
    /// All keys except `again`.
    pub entries: Vec<(String, String)>,
    /// The command line that runs the trial again.
    pub again: Option<String>,
}

impl Document {
    /// The value of a key, if it exists and is not empty.
    pub fn entry(&self, name: &str) -> Option<String> {
        self.entries.iter().find(|(key, value)| key == name && !value.is_empty()).map(|(_, v)| v.clone())
    }
}

#[derive(Deserialize)]
struct VerdictsFile {
    version: u32,
    validity: Validity,
    verdicts: Vec<Verdict>,
}

/// The newest version of `verdicts.json` that can be read.
const VERSION_MAX: u32 = 1;

impl Folder {
    /// Reads a directory.
    pub fn read(path: &Path) -> Result<Folder, ReportError> {
        let file = path.join(file::HISTORY);
        let mut source = File::open(&file).map_err(|e| ReportError::at(&file, e))?;
        let recording = history_file::read_trial(&mut source).map_err(|e| ReportError::at(&file, e))?;
        Folder::with_history(path, recording)
    }

    /// Reads the rest of a directory whose history was read.
    pub fn with_history(path: &Path, recording: Recording) -> Result<Folder, ReportError> {
        let file = path.join(file::VERDICTS);
        let mut verdicts: VerdictsFile = read_json(&file).map_err(|e| ReportError::at(&file, e))?;
        if verdicts.version > VERSION_MAX {
            let what = FileError::Version { found: verdicts.version, newest: VERSION_MAX };
            return Err(ReportError::at(&file, what));
        }
        let mut remarks = recording.complaints;
        remarks.extend(recording.torn.map(|torn| format!("history.jsonl: {torn}")));
        let header = recording.header.map(Header::of).unwrap_or_default();
        let instances = if header.instances.is_empty() { &header.nodes } else { &header.instances };
        let [mut plan, trial] = [file::PLAN, file::TRIAL].map(|name| read_object(path, name, &mut remarks));
        let checkers = plan["checkers"].as_array().into_iter().flatten();
        let programs = checkers.filter_map(|checker| Some(checker["name"].as_str()?.to_owned())).collect();
        secrets::learn(&plan);
        secrets::hide_in_settings(&mut plan);
        // Those of earlier releases have secrets, and pictures cannot be searched once they are drawn.
        verdicts.verdicts.iter_mut().for_each(secrets::hide_in_verdict);
        Ok(Folder {
            logs: instances.iter().filter(|instance| has_output(path, instance)).cloned().collect(),
            plan: document(plan),
            programs,
            trial: document(trial),
            history: Arc::new(recording.history),
            header,
            // The file's own verdict may be more severe than those of the checkers, but never less.
            validity: verdicts.validity.max(Verdict::merge(&verdicts.verdicts)),
            verdicts: verdicts.verdicts,
            diagram: fs::read_to_string(path.join(file::DIAGRAM)).ok(),
            messages: fs::read_to_string(path.join(MESSAGES_DIAGRAM)).ok(),
            guarantee: guarantee(path),
            cause: Cause::of_trial(path),
            remarks,
        })
    }

    /// The nodes that the client slots use, in turn: those of the script, if the trial has one, or all nodes.
    pub fn slot_nodes(&self) -> Vec<String> {
        let scripted = self.plan.entry(SLOT_NODES).unwrap_or_default();
        let scripted: Vec<String> = scripted.split(", ").map(str::to_owned).collect();
        let is_whole = self.header.concurrency.is_some_and(|slots| slots as usize == scripted.len());
        if is_whole { scripted } else { self.header.nodes.clone() }
    }
}

/// The merged settings of a trial.
pub const SETTINGS: &str = "settings.toml";

/// `about.source`, if a page can safely link to it.
fn guarantee(directory: &Path) -> Option<String> {
    let text = fs::read_to_string(directory.join(SETTINGS)).ok()?;
    let settings: serde_json::Value = toml::from_str(&text).ok()?;
    // The server's guarantee says nothing about the user's own tests.
    if !settings["application"]["command"].is_null() {
        return None;
    }
    let source = settings["about"]["source"].as_str()?;
    let is_web = source.starts_with("https://") || source.starts_with("http://");
    let is_plain = source.chars().all(|c| c.is_ascii_graphic() && !"<>\"".contains(c));
    (is_web && is_plain).then(|| source.to_owned())
}

/// The entry of a plan with the nodes of a script's client slots.
const SLOT_NODES: &str = "client nodes";

impl Header {
    fn of(header: jsonl::Header) -> Header {
        let said = |text: String| (!text.is_empty()).then_some(text);
        let instances = header.extra.iter().find(|(name, _)| name == "instances");
        let instances = instances.and_then(|(_, list)| list.as_items()).unwrap_or_default();
        // `check` writes a header with the seed 0 for a history that has none.
        let is_imported = header.extra.iter().any(|(name, _)| name == "checked");
        Header {
            instances: instances.iter().filter_map(|name| Some(name.as_text()?.to_owned())).collect(),
            name: said(header.name),
            workload: said(header.workload),
            concurrency: (header.concurrency > 0).then_some(header.concurrency),
            nodes: header.nodes.into_iter().map(String::from).collect(),
            seed: (header.seed != 0 || !is_imported).then(|| header.seed.to_string()),
            began: said(header.began),
        }
    }
}

/// The path of an instance's output in a trial's directory.
pub(crate) fn output_path(instance: &str) -> String {
    format!("{}/{instance}/output.log", file::LOGS)
}

/// Whether the page can link to the instance's output. A name from a header could lead anywhere.
fn has_output(folder: &Path, instance: &str) -> bool {
    let is_plain = instance.chars().all(|c| c.is_ascii_alphanumeric() || "-_/".contains(c));
    is_plain && folder.join(output_path(instance)).is_file()
}

/// Reads an optional file; an error becomes a remark.
fn read_object(folder: &Path, name: &str, remarks: &mut Vec<String>) -> serde_json::Value {
    match read_json(&folder.join(name)) {
        Ok(object) => serde_json::Value::Object(object),
        Err(FileError::Io(error)) if error.kind() == ErrorKind::NotFound => serde_json::Value::Null,
        Err(error) => {
            remarks.push(format!("{name} could not be read: {error}"));
            serde_json::Value::Null
        }
    }
}

fn read_json<T: DeserializeOwned>(path: &Path) -> Result<T, FileError> {
    Ok(serde_json::from_slice(encoding::decode_text(fs::read(path)?)?.as_bytes())?)
}

fn document(object: serde_json::Value) -> Document {
    let mut document = Document::default();
    let serde_json::Value::Object(object) = object else { return document };
    for (key, value) in object {
        if key == "again" {
            document.again = Some(match value {
                serde_json::Value::Array(words) => words.iter().map(text).collect::<Vec<_>>().join(" "),
                other => text(&other),
            });
            continue;
        }
        if let Some(nodes) = value.get("seats").filter(|_| key == "script") {
            document.entries.push((SLOT_NODES.into(), text(nodes)));
        }
        document.entries.push((shorten(&key, 80), text(&value)));
    }
    document
}

/// A value as text: strings without quotes, lists of plain values with commas, everything else as JSON.
fn text(value: &serde_json::Value) -> String {
    use serde_json::Value;
    let whole = match value {
        Value::String(text) => text.clone(),
        Value::Null => String::new(),
        Value::Array(items) if items.iter().all(|item| !item.is_array() && !item.is_object()) => {
            let texts = Vec::from_iter(items.iter().map(text));
            let has_commas = texts.iter().any(|text| text.contains(", "));
            texts.join(if has_commas { " · " } else { ", " })
        }
        other => other.to_string(),
    };
    shorten(&whole, TEXT_CHARS_MAX)
}

const TEXT_CHARS_MAX: usize = 1_000;
