//! Reads a history: decompresses and parses the file, and selects the requested keys.

use super::flags::{self, no_effect};
use super::{markers, suggestions, unused, zero_values};
use crate::check::job::{self, Job};
use crate::check::process::partial_results::ReportedFile;
use crate::files::file;
use elenchus_checkers::models::fit;
use elenchus_core::event::{Event, Index, Kind};
use elenchus_core::format::porcupine_json::GoHabits;
use elenchus_core::format::sessions::SessionFormat;
use elenchus_core::format::{self, Format, Recording, edn};
use elenchus_core::history::{History, Malformed};
use elenchus_core::mapping::Mapping;
use elenchus_core::plain;
use elenchus_core::store::history_file::{self, ForeignFile, HistoryError};
use elenchus_core::time::Time;
use elenchus_core::value::Value;
use flate2::read::MultiGzDecoder;
use ruzstd::decoding::errors::{FrameDecoderError, ReadFrameHeaderError};
use ruzstd::decoding::{BlockDecodingStrategy, FrameDecoder};
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::io::{self, Cursor, Read};
use std::path::Path;
use std::sync::Arc;

/// The first bytes of compressed files.
const ZSTD: [u8; 4] = [0x28, 0xb5, 0x2f, 0xfd];
const GZIP: [u8; 2] = [0x1f, 0x8b];

/// Those of xz, bzip2 and zip.
const UNSUPPORTED: [&[u8]; 3] = [b"\xfd7zX", b"BZh", b"PK\x03\x04"];
/// That of `test.jepsen`.
const JEPSEN_BINARY: &[u8] = b"JEPSEN\0";
/// How many bytes show whether a file has a [`SessionFormat`].
const DETECTED: u64 = 16 << 10;

/// The key in a header that marks the copy of a history without times, which `--report` writes.
pub(super) const UNTIMED: &str = "untimed-format";

/// The key in a header for the [`Habits`] of the file that `--report` has copied.
pub(super) const HABITS: &str = "habits";

/// The conventions of the program that wrote a file, as far as its events do not show them.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Habits {
    /// Whether it may record a read without a result as one of nil, as Knossos does in EDN.
    pub has_unknown_reads: bool,
    pub go: Option<GoHabits>,
}

impl Habits {
    /// Drops the conventions for absent values if the mapping names one.
    pub(crate) fn settle_absence(&mut self, mapping: &Mapping) {
        if mapping.names_absent() {
            self.has_unknown_reads = false;
            self.go.iter_mut().for_each(|go| go.tells_absence = true);
        }
    }
}

/// A history as it will be checked.
pub struct Input {
    /// The format of the file, unless it is one of `sessions`.
    pub format: Format,
    /// The format of a file that has sessions and no times.
    pub sessions: Option<SessionFormat>,
    /// The parsed content.
    pub recording: Recording,
    /// Notes on how the file was read, a sentence each.
    pub notes: Vec<String>,
    /// Whether the positions of events are those in the file.
    pub whole: bool,
    /// The user's mapping, which the history has been translated with.
    pub mapping: Mapping,
    pub habits: Habits,
    /// The first bytes of the file, with which suggestions are tried. `None` while one is tried.
    pub(super) beginning: Option<Arc<[u8]>>,
    /// An indeterminate update without a key, in a file whose keys are in the completions.
    keyless: Option<Index>,
}

/// Reads the file of a job. An error names the file, the position in it, and what was expected.
pub fn read(job: &Job) -> Result<Input, String> {
    let path = Path::new(&job.path);
    let (mut source, context) = unpacked(path)?;
    let mut beginning = Vec::new();
    source.by_ref().take(DETECTED).read_to_end(&mut beginning).map_err(|e| format!("{context}: {e}"))?;
    if beginning.starts_with(JEPSEN_BINARY) {
        return Err(format!(
            "{}: this is Jepsen's binary format (test.jepsen), which cannot be read; check the run's history.edn, or its \
             jepsen.log if it has none",
            path.display()
        ));
    }
    let sessions =
        job.format.as_deref().map_or_else(|| SessionFormat::detect(&beginning), SessionFormat::named);
    if let Some(format) = sessions {
        source.read_to_end(&mut beginning).map_err(|e| format!("{context}: {e}"))?;
        return of_sessions(job, format, &beginning);
    }
    let file = parse(job, &mut Cursor::new(&beginning).chain(source));
    let file = file.map_err(|error| match error {
        Unparsed::Options(why) => why,
        Unparsed::File(HistoryError::Io(e)) => format!("{context}: {e}"),
        Unparsed::File(HistoryError::Text(e)) => {
            let advice = suggestions::for_refused_file(job, &beginning);
            format!("{}: {e}{}", path.display(), advice.unwrap_or_default())
        }
    })?;
    Ok(Input { beginning: Some(beginning.into()), ..of_events(job, file)? })
}

/// Why a file was not parsed.
enum Unparsed {
    Options(String),
    File(HistoryError),
}

fn parse(job: &Job, source: &mut (dyn Read + Send)) -> Result<(ForeignFile, Mapping), Unparsed> {
    let named = |name: &String| Format::named(name).ok_or_else(|| format!("unknown format `{name}`"));
    let format = job.format.as_ref().map(named).transpose().map_err(Unparsed::Options)?;
    let mapping = flags::mapping(job).map_err(Unparsed::Options)?;
    let file = history_file::read_foreign(source, format, &mapping).map_err(Unparsed::File)?;
    Ok((file, mapping))
}

fn of_events(job: &Job, (file, mapping): (ForeignFile, Mapping)) -> Result<Input, String> {
    let ForeignFile { format, recording, habits: go } = file;
    let in_header = |key: &str| {
        let mut fields = recording.header.iter().flat_map(|header| &header.extra);
        fields.find(|(name, _)| name == key).map(|(_, value)| value)
    };
    // Its order would count as real time, which could raise a false alarm.
    if in_header(UNTIMED).is_some() {
        let why = "this copy for a report has made-up times; check the original file instead";
        return Err(format!("{}: {why}", Path::new(&job.path).display()));
    }
    let original = in_header(HABITS).and_then(|habits| plain::from_value(habits).ok());
    let mut habits = original
        .unwrap_or(Habits { has_unknown_reads: matches!(format, Format::Edn | Format::EdnLines), go });
    habits.settle_absence(&mapping);
    let notes = recording.torn.iter().chain(&recording.complaints).cloned().collect();
    let mut input = Input {
        format,
        sessions: None,
        recording,
        notes,
        whole: true,
        mapping,
        habits,
        beginning: None,
        keyless: None,
    };
    input.rename_guessed_append()?;
    input.translate(job)?;
    input.notes.extend(markers::notes(&input.recording.history));
    input.keep_keys(&job.keys)?;
    if job.nil_reads.is_none() && input.habits.has_unknown_reads && job.model_program().is_none() {
        input.notes.extend(input.ignored_reads());
    }
    Ok(input)
}

/// Reads the file with the rules of a suggestion. Of standard input, only the `beginning` is left for that.
pub(super) fn read_again(job: &Job, beginning: &[u8]) -> Option<Input> {
    let path = Path::new(&job.path);
    let file = match can_be_read_again(path) {
        true => parse(job, &mut unpacked(path).ok()?.0),
        false => parse(job, &mut &beginning[..]),
    };
    of_events(job, file.ok()?).ok()
}

pub(super) fn can_be_read_again(path: &Path) -> bool {
    path != Path::new("-") && path.is_file()
}

fn keyless_update(history: &History) -> Option<Index> {
    let is_open = |call: Index| history.partner(call).is_none_or(|done| history.kind(done) == Kind::Info);
    let is_update = |call: Index| !matches!(history.event(call).f, "read" | "get");
    let mut calls = history.has_late_keys().then(|| history.invocations())?;
    calls.find(|call| history.key_id(*call).is_none() && is_open(*call) && is_update(*call))
}

/// Reads a format that has only transactions on registers, and defines their initial values.
fn of_sessions(job: &Job, format: SessionFormat, text: &[u8]) -> Result<Input, String> {
    let unfit = [
        ("--model", job.model.as_ref().is_some_and(|model| model != "rw-register")),
        ("--initial", job.initial.is_some()),
        ("--tuples", job.tuples == Some(true)),
        ("--key", !job.keys.is_empty()),
        ("--map", !job.map.is_empty()),
    ];
    if let Some((flag, _)) = unfit.iter().find(|(_, is_given)| *is_given) {
        let name = format.name();
        return Err(format!(
            "{flag}: does not apply to the {name} format, which always has transactions on registers"
        ));
    }
    let recording = format.read(text).map_err(|e| format!("{}: {e}", Path::new(&job.path).display()))?;
    let notes = recording.complaints.clone();
    Ok(Input {
        format: Format::Jsonl,
        sessions: Some(format),
        recording,
        notes,
        whole: false,
        mapping: Mapping::default(),
        habits: Habits::default(),
        beginning: None,
        keyless: None,
    })
}

/// The position in the file of an event that the model rejects: `line 3, column 1`.
pub fn place(job: &Job, input: &Input, malformed: &Malformed) -> Option<String> {
    let path = Path::new(&job.path);
    // Standard input cannot be read again.
    let mut bytes = Vec::new();
    unpacked(Some(path).filter(|path| *path != Path::new("-"))?).ok()?.0.read_to_end(&mut bytes).ok()?;
    let (line, column) = format::locate_mapped(&bytes, input.format, malformed.index, &input.mapping)?;
    Some(format!("line {line}, column {column}"))
}

/// The content of a file, decompressed if it is compressed, and the words before an error in reading it.
pub(super) fn unpacked(path: &Path) -> Result<(Box<dyn Read + Send>, String), String> {
    let context = format!("cannot read {}", path.display());
    let unreadable = |e| format!("{context}: {e}");
    let (mut source, mut bytes) = (open(path).map_err(unreadable)?, Vec::new());
    source.by_ref().take(4).read_to_end(&mut bytes).map_err(unreadable)?;
    if bytes == ZSTD {
        source.read_to_end(&mut bytes).map_err(unreadable)?;
        let content = unzstd(&bytes).map_err(|e| format!("{}: zstd: {e}", path.display()))?;
        return Ok((Box::new(Cursor::new(content)), context));
    }
    if UNSUPPORTED.iter().any(|start| bytes.starts_with(start)) {
        return Err(format!("{context}: only gzip and zstd are supported; decompress it first"));
    }
    let is_gzip = bytes.starts_with(&GZIP);
    let source = Cursor::new(bytes).chain(source);
    Ok(match is_gzip {
        true => (Box::new(MultiGzDecoder::new(source)), format!("{}: gzip", path.display())),
        false => (Box::new(source), context),
    })
}

/// The bytes of a history; `None` if it is compressed, or a pipe, which cannot be read twice.
pub fn text_size(path: &Path) -> Option<u64> {
    let data = path.metadata().ok().filter(|data| path != Path::new("-") && data.is_file())?;
    let mut beginning = [0; 4];
    std::fs::File::open(path).ok()?.read_exact(&mut beginning).ok()?;
    (beginning != ZSTD && !beginning.starts_with(&GZIP)).then_some(data.len())
}

fn open(path: &Path) -> io::Result<Box<dyn Read + Send>> {
    if path == Path::new("-") {
        return Ok(Box::new(io::stdin()));
    }
    if path.is_dir() {
        let what = format!(
            "the directory contains neither {} nor a Jepsen history (history.edn); for a hunt or a campaign, name one of its trials",
            file::HISTORY
        );
        return Err(io::Error::other(what));
    }
    Ok(Box::new(ReportedFile::open(path)?))
}

/// Decompresses all frames of a zstd file.
fn unzstd(mut bytes: &[u8]) -> Result<Vec<u8>, String> {
    let mut content = Vec::new();
    let mut decoder = FrameDecoder::new();
    while !bytes.is_empty() {
        match decoder.init(&mut bytes) {
            Ok(()) => {}
            Err(FrameDecoderError::ReadFrameHeaderError(ReadFrameHeaderError::SkipFrame {
                length, ..
            })) => {
                bytes = bytes.get(length as usize..).ok_or("a skippable frame is truncated")?;
                continue;
            }
            Err(e) => return Err(e.to_string()),
        }
        while !decoder.is_finished() {
            let some = BlockDecodingStrategy::UptoBytes(1 << 20);
            decoder.decode_blocks(&mut bytes, some).map_err(|e| e.to_string())?;
            decoder.collect_to_writer(&mut content).map_err(|e| e.to_string())?;
        }
        decoder.collect_to_writer(&mut content).map_err(|e| e.to_string())?;
        let (expected, found) = (decoder.get_checksum_from_data(), decoder.get_calculated_checksum());
        if expected.is_some() && expected != found {
            return Err("checksum mismatch".into());
        }
    }
    Ok(content)
}

impl Input {
    /// The copy in a report has `append` where the file had function 2, which a rule may still name.
    fn rename_guessed_append(&mut self) -> Result<(), String> {
        let Some(go) = self.habits.go.as_mut().filter(|go| go.has_guessed_append) else { return Ok(()) };
        let ours = self.mapping.function("2");
        if ours != "2" {
            go.has_guessed_append = false;
            let mapping = Mapping::parse(&[format!("append={ours}")]).map_err(|error| error.to_string())?;
            let renamed =
                mapping.translate_names(&self.recording.history).map_err(|error| error.to_string())?;
            self.recording.history = renamed.into_owned();
        }
        Ok(())
    }

    /// What the user is told about the file.
    pub fn summary(&self) -> job::Read {
        job::Read {
            format: self.sessions.map_or(self.format.name(), SessionFormat::name).into(),
            notes: self.notes.clone(),
            events: self.recording.history.len(),
            bytes: 0,
        }
    }

    /// The same file with other operations at the same positions.
    pub fn with_history(&self, history: History) -> Input {
        let Recording { header, torn, .. } = &self.recording;
        Input {
            recording: Recording {
                header: header.clone(),
                history,
                torn: torn.clone(),
                complaints: Vec::new(),
            },
            notes: Vec::new(),
            mapping: self.mapping.clone(),
            habits: self.habits.clone(),
            beginning: self.beginning.clone(),
            ..*self
        }
    }

    /// The names of the functions in the clients' operations.
    pub fn functions(&self) -> BTreeSet<&str> {
        self.recording.history.invoked_names().into_iter().collect()
    }

    /// A note if reads of nil count as answers without a value, although something had been written before them.
    fn ignored_reads(&self) -> Option<String> {
        let history = &self.recording.history;
        if !self.functions().iter().all(|f| matches!(*f, "read" | "write" | "cas")) {
            return None;
        }
        // The keys that hold a value, each since the completion of a write.
        let mut written = BTreeSet::new();
        let (mut ignored, mut first) = (0, None);
        for event in history.events().filter(|event| event.kind == Kind::Ok && !event.process.is_nemesis()) {
            let key = history.key_id(event.index);
            if event.f != "read" {
                written.insert(key);
            } else if event.value.is_nil() && written.contains(&key) {
                ignored += 1;
                first = first.or(Some(event.index));
            }
        }
        let first = first?;
        Some(format!(
            "{ignored} nil reads after a write are treated as having no result, as in Jepsen (the first \
             is event {first}); use --nil-reads saw to check them"
        ))
    }

    /// What is missing that other operations may have observed: then a violation proves nothing. In a
    /// log of events only the last ones are truncated, which no other operation has observed.
    pub fn gap(&self) -> Option<String> {
        let is_torn = self.format == Format::PorcupineJson && self.recording.torn.is_some();
        let keyless = self.keyless.map(|call| {
            format!("the indeterminate operation at event {call}, whose key is unknown (add keys to the invocations),")
        });
        let history = &self.recording.history;
        let lone = || {
            markers::lone_update(history)
                .map(|at| format!("the `info` at event {at}, which has no invocation,"))
        };
        let has_no_results = || {
            let mut reads =
                history.events().filter(|event| event.kind == Kind::Ok && flags::READS.contains(&event.f));
            self.habits.go.as_ref().is_some_and(|go| go.has_empty_read)
                && reads.all(|read| read.value.is_nil())
        };
        let unexported =
            || has_no_results().then(|| format!("the empty outputs of all reads ({})", GoHabits::UNEXPORTED));
        is_torn.then(|| "the truncated operation".into()).or(keyless).or_else(lone).or_else(unexported)
    }

    /// Gives the history our names, keys and values.
    fn translate(&mut self, job: &Job) -> Result<(), String> {
        let path = Path::new(&job.path).display();
        let located = |malformed: Malformed| format!("{path}: {malformed}");
        if let Cow::Owned(history) = self.mapping.translate_names(&self.recording.history).map_err(located)? {
            self.recording.history = history;
        }
        if job.model.as_deref().is_none_or(unused::is_built_in)
            && let Some(history) = markers::with_final_reads(&self.recording.history).map_err(located)?
        {
            self.recording.history = history;
            self.notes.push("final reads are checked as reads".into());
        }
        self.keyless = keyless_update(&self.recording.history);
        self.split_tuples(job.tuples)?;
        if let Cow::Owned(history) =
            self.mapping.translate_values(&self.recording.history).map_err(located)?
        {
            self.recording.history = history;
        }
        if job.model.as_deref().is_none_or(unused::is_built_in)
            && let Some((history, note)) = zero_values::empty_results(self)
        {
            self.recording.history = history;
            self.notes.push(note);
        }
        Ok(())
    }

    /// Splits the tuples of jepsen.independent into keys and values, if the values are such tuples.
    fn split_tuples(&mut self, asked: Option<bool>) -> Result<(), String> {
        let history = &self.recording.history;
        let split = asked.unwrap_or_else(|| are_tuples(history));
        if !split {
            return Ok(());
        }
        let split = edn::split_keys(history).map_err(|malformed| malformed.to_string())?;
        let is_answered = |call: Index| split.partner(call).is_some_and(|done| split.kind(done) == Kind::Ok);
        let is_late = |call: &Index| {
            let is_pair = matches!(history.value(*call), Value::Vector(pair) if pair.len() == 2);
            !is_pair && history.key_id(*call).is_none() && split.key_id(*call).is_some() && is_answered(*call)
        };
        // Such a pair may just as well be the result.
        if let Some(call) = history.invocations().find(is_late) {
            let value = history.value(call);
            return Err(format!(
                "--tuples yes: event {call} must be invoked with [key value], found {value}"
            ));
        }
        if asked.is_none() {
            let note = "all values are [key value] pairs, so they were read as jepsen.independent tuples \
                (use --tuples no if they are not)";
            self.notes.push(note.into());
        } else if split.keys().len() == history.keys().len() {
            self.notes.push(no_effect("--tuples yes", "no keyless operation has a pair as its value"));
        }
        self.recording.history = split;
        Ok(())
    }

    /// Keeps only the events of these keys.
    fn keep_keys(&mut self, keys: &[String]) -> Result<(), String> {
        if keys.is_empty() {
            return Ok(());
        }
        let history = &self.recording.history;
        for key in keys {
            if !history.keys().iter().any(|known| is_named(known, key)) {
                let some: Vec<String> = history.keys().iter().take(10).map(ToString::to_string).collect();
                let known = match some.len() {
                    0 => "no event has a key; if the values are [key value] tuples, use --tuples yes"
                        .to_owned(),
                    _ => {
                        format!("the history has {} keys, such as {}", history.keys().len(), some.join(", "))
                    }
                };
                return Err(format!("--key: no event has the key {key}; {known}"));
            }
        }
        let asked = |event: &elenchus_core::history::EventRef<'_>| {
            let key = event.key.or_else(|| history.event(history.partner(event.index)?).key);
            key.is_some_and(|key| keys.iter().any(|name| is_named(key, name)))
        };
        let timed = history.bears_times();
        let mut events: Vec<Event> = history.events().filter(asked).map(|event| event.to_event()).collect();
        if !timed {
            // The positions served as times, and have changed.
            (0..).zip(&mut events).for_each(|(position, event)| event.time = Time(position));
        }
        self.recording.history = History::seal(events).map_err(|malformed| malformed.to_string())?;
        self.whole = false;
        self.notes.push("positions count only the events of the requested keys".into());
        Ok(())
    }
}

/// Whether `name` is this key: as EDN, or as text without quotes or a colon.
fn is_named(key: &Value, name: &str) -> bool {
    key.as_text() == Some(name) || edn::read_value(name).is_ok_and(|value| value == *key)
}

/// Whether a history without keys can only be one of tuples: the value of every invocation is a pair, and
/// some are `[key nil]` or `[key transaction]`. A plain read has no value when it is invoked, and a plain
/// transaction of two steps begins with a list.
fn are_tuples(history: &History) -> bool {
    let mut clear = 0;
    history.keys().is_empty()
        && history.packed().steps().is_empty()
        && history.invocations().all(|call| match history.uncached_value(call).as_items() {
            Some([key, value]) => {
                clear +=
                    usize::from(value.is_nil() || key.as_items().is_none() && fit::is_transaction(value));
                true
            }
            _ => false,
        })
        && clear > 0
}
