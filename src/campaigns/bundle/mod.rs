//! Packs a trial into one archive that its vendor can read and run.
//!
//! | module | what it does |
//! |---|---|
//! | `issue` | writes the bug report |
//! | `sources` | collects the campaign and its files, for use on another machine |
//! | `used` | finds those files |
//! | `damaged` | finds the data files of the failure |
//! | `scrub` | removes secrets and local paths |
//!
//! Apart from those data files, only text is packed, because nothing else can be redacted.

mod damaged;
mod issue;
mod scrub;
mod sources;
mod used;

use crate::check::verdicts;
use crate::files::file;
use crate::files::logs::decompressed;
use crate::run::live_checks;
use elenchus_report::folder::Folder;
use elenchus_report::{Content, log_lines};
use elenchus_secrets::{self as secrets, Syntax};
use flate2::Compression;
use flate2::write::GzEncoder;
use scrub::Scrubber;
use sources::Sources;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

/// The largest file that is packed.
const BYTES_MAX: u64 = 256 << 20;
const PRIVATE_KEY: &str = "PRIVATE KEY-----";
/// The files of the trial besides its logs.
const RECORDS: [&str; 5] =
    [file::HISTORY, file::VERDICTS, live_checks::record::FILE, "report/index.html", "repro.sql"];

/// An archive that was written.
pub(crate) struct Bundle {
    pub path: PathBuf,
    /// Every file in it.
    pub packed: Vec<PathBuf>,
    /// What it lacks, has in a changed form or has not redacted, each with the reason.
    pub remarks: Vec<String>,
}

/// Packs the trial in `directory`, which has its report, and the `included` files. An existing file is never replaced.
pub(crate) fn write(directory: &Path, output: Option<&Path>, included: &[PathBuf]) -> Result<Bundle, String> {
    let directory = &directory.canonicalize().map_err(|why| format!("{}: {why}", directory.display()))?;
    let plan = verdicts::plan(directory)
        .map_err(|why| format!("only a trial that Elenchus ran can be bundled: {why}"))?;
    let name = format!("{}-{}", plan.name.replace(|c: char| !c.is_alphanumeric(), "-"), plan.seed.0);
    let path = output.map_or_else(|| format!("{name}.tar.gz").into(), Path::to_owned);
    if path.symlink_metadata().is_ok() {
        return Err(format!("{} exists: remove it, or choose another file with --output", path.display()));
    }
    let mut sources = Sources::of(&plan, directory);
    included.iter().try_for_each(|path| sources.include(path))?;
    for (name, why) in &sources.left_out {
        sources.remarks.push(format!("campaign/{}: left out: {why}", name.display()));
    }
    let scrubber = Scrubber::new(&plan, directory, &sources)?;
    if plan.cluster.is_some() && plan.server.as_ref().is_none_or(|server| server.version.is_none()) {
        sources
            .remarks
            .push("the server's version is unknown: add it to ISSUE.md, or set `about.version`".into());
    }
    let folder = Folder::read(directory).map_err(|why| why.to_string())?;
    let mut content = Content::of(&folder);
    content.excerpts = log_lines::excerpts(&content, directory);

    let mut packed = Vec::new();
    let mut pack = || -> io::Result<()> {
        let unfinished = tempfile::NamedTempFile::new_in(std::path::absolute(&path)?.with_file_name(""))?;
        let mut archive = tar::Builder::new(GzEncoder::new(unfinished, Compression::default()));
        let mut add = |path: &Path, bytes: &[u8]| {
            packed.push(path.to_owned());
            let mut header = tar::Header::new_gnu();
            header.set_size(bytes.len() as u64);
            header.set_mode(if bytes.starts_with(b"#!") { 0o755 } else { 0o644 });
            header.set_mtime(UNIX_EPOCH.elapsed().unwrap_or_default().as_secs());
            archive.append_data(&mut header, Path::new(&name).join(path), bytes)
        };
        for (path, text) in &sources.files {
            let clean = scrubber.source(path, text);
            if clean != *text || secrets::has_mark(&clean) {
                sources
                    .remarks
                    .push(format!("campaign/{}: a secret or local path was replaced", path.display()));
            }
            add(&Path::new("campaign").join(path), clean.as_bytes())?;
        }
        for path in
            RECORDS.into_iter().chain([file::LOGS]).flat_map(|name| files_in(directory, name.as_ref()))
        {
            let is_compressed = path.extension().is_some_and(|it| it == "gz" || it == "zst");
            let name = if is_compressed { path.with_extension("txt") } else { path.clone() };
            match text_of(&directory.join(&path)) {
                Ok(text) if path.starts_with(file::LOGS) => add(&name, scrubber.log(&text).as_bytes())?,
                Ok(text) => add(&name, scrubber.record(&path, &text).as_bytes())?,
                Err(why) => sources.remarks.push(format!("{}: left out: {why}", path.display())),
            }
        }
        for path in damaged::find(&plan, directory, &content) {
            let remark = match damaged::read(directory, &path, &scrubber) {
                Ok(bytes) => {
                    add(&path, &bytes)?;
                    "a fault or a failure names it; packed as it was at the end of the trial, and not redacted".into()
                }
                Err(why) => format!("left out: {why}"),
            };
            sources.remarks.push(format!("{}: {remark}", path.display()));
        }
        let issue = issue::markdown((&plan, directory), (&folder, &content), &sources, &scrubber);
        add("ISSUE.md".as_ref(), secrets::hide_as(Syntax::Code, &issue).as_bytes())?;
        Ok(archive.into_inner()?.finish()?.persist_noclobber(&path).map(drop)?)
    };
    pack().map_err(|why| format!("cannot write {}: {why}", path.display()))?;
    Ok(Bundle { path, packed, remarks: sources.remarks })
}

/// The regular files at or below `path`, which is relative to `root`. Links could lead anywhere.
fn files_in(root: &Path, path: &Path) -> Vec<PathBuf> {
    match root.join(path).symlink_metadata() {
        Ok(data) if data.is_file() => vec![path.into()],
        Ok(data) if data.is_dir() => {
            let entries = root.join(path).read_dir().into_iter().flatten().flatten();
            entries.flat_map(|entry| files_in(root, &path.join(entry.file_name()))).collect()
        }
        _ => Vec::new(),
    }
}

/// The text of a file, unless it must not be shared.
fn text_of(path: &Path) -> io::Result<String> {
    let mut bytes = Vec::new();
    decompressed(path)?.take(BYTES_MAX + 1).read_to_end(&mut bytes)?;
    let text = String::from_utf8_lossy(&bytes);
    Err(io::Error::other(if bytes.len() as u64 > BYTES_MAX {
        "it is larger than 256 MiB"
    } else if bytes.iter().take(1 << 10).any(|byte| *byte == 0) {
        "it is not text"
    } else if text.contains(PRIVATE_KEY) {
        "it has a private key"
    } else {
        return Ok(text.into_owned());
    }))
}
