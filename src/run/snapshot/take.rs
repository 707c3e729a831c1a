//! Moves the result of a stage into the snapshot, unless another trial could not use it.

use super::{Prepared, Snapshot, Stage, copyable, server_of_trial};
use crate::files;
use crate::plan::TrialSpec;
use crate::run::application::workspace;
use elenchus_host::local::outside::kept_changes;
use memchr::memmem;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

/// PostgreSQL writes its command line there whenever it starts.
const REWRITTEN: &str = "postmaster.opts";
/// What a test runner writes for itself before its first test.
const OF_RUNNERS: [&str; 3] = ["__pycache__", ".pytest_cache", ".coverage"];
/// `DB_TYPE_HEAP` in the header of MariaDB's `.frm` files.
const MEMORY_ENGINE: u8 = 6;
/// A file is searched in pieces of this size, which overlap by more than any path.
const PIECE_BYTES: u64 = 4 << 20;
const OVERLAP_BYTES: usize = 8 << 10;

/// Why a stage is not in the snapshot.
#[derive(Debug, thiserror::Error)]
pub(crate) enum NotTaken {
    /// The trials of the hunt will fail alike, and say why.
    #[error("it did not succeed")]
    Failed,
    #[error("{0}")]
    Unsound(String),
    #[error("its files cannot be read: {0}")]
    Unreadable(#[from] io::Error),
}

/// What a stage has left in its trial, and other trials can use.
pub(crate) struct Yield {
    stage: Stage,
    changes: Vec<PathBuf>,
}

impl Snapshot {
    /// Examines what the stage has left in this trial.
    pub fn inspect(&self, stage: Stage, plan: &TrialSpec, trial: &Path) -> Result<Yield, NotTaken> {
        let ports = match files::read_json(&Prepared::path(trial)) {
            Ok(Prepared::Done { ports }) => ports,
            Ok(Prepared::NotInFiles(why)) => return Err(NotTaken::Unsound(why)),
            Err(_) => return Err(NotTaken::Failed),
        };
        // Tables are full of numbers, so only one in an address counts there.
        let in_addresses = ports.iter().flat_map(|port| [format!(":{port}"), format!("={port}")]).collect();
        let in_data = Ties { trial, ports: in_addresses };
        for instance in copyable(plan) {
            in_data.refuse_in_server(&server_of_trial(trial, &instance))?;
        }
        let in_files = Ties { trial, ports: ports.iter().map(u16::to_string).collect() };
        let changes = match stage {
            Stage::Install => Vec::new(),
            Stage::Setup => in_files.free_changes()?,
            Stage::Migrations => self.refuse_new_files(trial).map(|()| Vec::new())?,
        };
        Ok(Yield { stage, changes })
    }

    /// Moves that into the snapshot. After an error, the snapshot is of no use.
    pub fn take(
        &mut self,
        Yield { stage, changes }: Yield,
        plan: &TrialSpec,
        trial: &Path,
    ) -> io::Result<()> {
        for instance in copyable(plan) {
            let of_trial = server_of_trial(trial, &instance);
            // The earlier directory is removed with the trial.
            if self.contents.instances.contains(&instance) {
                move_to(
                    &self.server(&instance),
                    &workspace::directory(trial).join("earlier").join(instance.as_str()),
                )?;
            }
            move_to(&of_trial, &self.server(&instance))?;
            self.contents.instances.insert(instance);
        }
        for part in changes {
            move_to(&workspace::changes(trial).join(&part), &self.changes().join(&part))?;
            self.contents.changes.push(part);
        }
        self.contents.has_setup |= stage == Stage::Setup;
        self.contents.has_data |= stage > Stage::Install;
        self.store()
    }

    /// The command runs again in every trial, so its files are not kept. Those that a migration wrote would be missing.
    fn refuse_new_files(&self, trial: &Path) -> Result<(), NotTaken> {
        let changes = workspace::changes(trial);
        // Where the changes are not kept, they cannot be examined either.
        for part in kept_changes(&changes)?.unwrap_or_default() {
            for path in files_below(&changes.join(&part))? {
                let relative = path.strip_prefix(&changes).unwrap_or(&path);
                let own = path.symlink_metadata()?;
                let earlier = self.changes().join(relative).symlink_metadata();
                let is_of_setup = earlier.is_ok_and(|earlier| earlier.modified().ok() == own.modified().ok());
                let is_of_runner = relative.iter().any(|name| OF_RUNNERS.iter().any(|known| name == *known));
                let is_log = path.extension().is_some_and(|extension| extension == "log");
                if own.is_file() && own.len() > 0 && !is_of_setup && !is_of_runner && !is_log {
                    return Err(NotTaken::Unsound(format!(
                        "the command writes {} before its first test",
                        name(&path)
                    )));
                }
            }
        }
        Ok(())
    }
}

/// What is different in every trial.
struct Ties<'t> {
    trial: &'t Path,
    /// The texts that name one of its ports.
    ports: Vec<String>,
}

impl Ties<'_> {
    fn refuse_in_server(&self, directory: &Path) -> Result<(), NotTaken> {
        for path in files_below(directory)?.into_iter().filter(|path| !path.ends_with(REWRITTEN)) {
            // All copies would share its target, as with a tablespace.
            if path.is_symlink() {
                return Err(NotTaken::Unsound(format!("the server's data has the link {}", name(&path))));
            }
            if defines_memory_table(&path)? {
                return Err(NotTaken::Unsound(format!("{} defines a `MEMORY` table", name(&path))));
            }
            if self.is_named_in(&path)? {
                return Err(NotTaken::Unsound(
                    "the server's data names a port or the directory of its trial".into(),
                ));
            }
        }
        Ok(())
    }

    /// The parts of the application's changes, if none of them has a tie.
    fn free_changes(&self) -> Result<Vec<PathBuf>, NotTaken> {
        let changes = workspace::changes(self.trial);
        let Some(parts) = kept_changes(&changes)? else {
            return Err(NotTaken::Unsound(
                "the store's file system cannot keep the files that it changes".into(),
            ));
        };
        for part in &parts {
            for path in files_below(&changes.join(part))? {
                if self.is_named_in(&path)? {
                    return Err(NotTaken::Unsound(format!(
                        "{} names a port or the directory of its trial",
                        name(&path)
                    )));
                }
            }
        }
        Ok(parts)
    }

    fn is_named_in(&self, path: &Path) -> io::Result<bool> {
        let kind = path.symlink_metadata()?.file_type();
        if kind.is_symlink() {
            return Ok(fs::read_link(path)?.starts_with(self.trial));
        }
        if !kind.is_file() {
            return Ok(false);
        }
        let file = File::open(path)?;
        let mut piece = Vec::new();
        while (&file).take(PIECE_BYTES).read_to_end(&mut piece)? > 0 {
            let has_directory = memmem::find(&piece, self.trial.as_os_str().as_encoded_bytes()).is_some();
            if has_directory || self.ports.iter().any(|port| has_whole_number(&piece, port)) {
                return Ok(true);
            }
            piece.drain(..piece.len().saturating_sub(OVERLAP_BYTES));
        }
        Ok(false)
    }
}

/// Whether this file of MariaDB or MySQL describes a table that a restart empties.
fn defines_memory_table(path: &Path) -> io::Result<bool> {
    Ok(match path.extension().and_then(OsStr::to_str) {
        Some("frm") => matches!(fs::read(path)?[..], [0xfe, 0x01, _version, MEMORY_ENGINE, ..]),
        Some("sdi") => memmem::find(&fs::read(path)?, br#""engine":"MEMORY""#).is_some(),
        _ => false,
    })
}

/// Whether the bytes have this text, other than as part of a longer number.
fn has_whole_number(bytes: &[u8], text: &str) -> bool {
    let is_digit_at = |position: usize| bytes.get(position).is_some_and(u8::is_ascii_digit);
    memmem::find_iter(bytes, text).any(|start| {
        let begins_earlier = start > 0 && is_digit_at(start) && is_digit_at(start - 1);
        !begins_earlier && !is_digit_at(start + text.len())
    })
}

/// Everything but directories. It follows no link.
fn files_below(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            found.extend(files_below(&entry.path())?);
        } else {
            found.push(entry.path());
        }
    }
    Ok(found)
}

fn move_to(from: &Path, to: &Path) -> io::Result<()> {
    to.parent().map_or(Ok(()), fs::create_dir_all)?;
    fs::rename(from, to)
}

fn name(path: &Path) -> String {
    format!("`{}`", path.file_name().unwrap_or_default().display())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_is_not_found_in_a_longer_number() {
        assert!(has_whole_number(b"PORT=40123\n", "40123") && has_whole_number(b"127.0.0.1:40123", ":40123"));
        assert!(!has_whole_number(b"140123 401234", "40123"));
    }
}
