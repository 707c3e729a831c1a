//! The trace files of nodes, which long trials and hunts compress.

use super::file;
use elenchus_core::process::NodeId;
use flate2::Compression;
use flate2::read::MultiGzDecoder;
use flate2::write::GzEncoder;
use std::fs::{self, File};
use std::io::{self, BufReader, Read, Write};
use std::path::{Path, PathBuf};

/// Higher levels would take longer than the simulation that writes the trace.
const LEVEL: Compression = Compression::fast();

/// The trace of a node in a trial's directory.
pub(crate) fn path(trial: &Path, node: &NodeId, is_compressed: bool) -> PathBuf {
    trial.join(file::TRACE).join(format!("{node}.jsonl{}", if is_compressed { ".gz" } else { "" }))
}

/// The path without `.gz`.
pub(crate) fn uncompressed(path: &Path) -> PathBuf {
    if is_compressed(path) { path.with_extension("") } else { path.into() }
}

fn is_compressed(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == "gz")
}

pub(crate) fn open(path: &Path) -> io::Result<Box<dyn Read>> {
    let file = File::open(path)?;
    Ok(if is_compressed(path) { Box::new(MultiGzDecoder::new(file)) } else { Box::new(file) })
}

pub(crate) fn create(path: &Path) -> io::Result<Box<dyn Write>> {
    let file = File::create(path)?;
    Ok(if is_compressed(path) { Box::new(GzEncoder::new(file, LEVEL)) } else { Box::new(file) })
}

/// Compresses the trace of a live node, which could not do so itself: it may be killed after any line.
pub(crate) fn compress(trial: &Path, node: &NodeId) -> io::Result<()> {
    let [plain, compressed] = [false, true].map(|is_compressed| path(trial, node, is_compressed));
    let mut lines = BufReader::with_capacity(1 << 18, File::open(&plain)?);
    let mut encoder = GzEncoder::new(File::create_new(&compressed)?, LEVEL);
    let written = io::copy(&mut lines, &mut encoder).and_then(|_| encoder.finish()?.sync_data());
    fs::remove_file(if written.is_ok() { plain } else { compressed }).and(written)
}
