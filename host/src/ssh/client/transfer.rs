//! Files and directories in both directions, through commands: a host may lack SFTP, and start-up files that print
//! anything break it.
//!
//! A file is sent under a temporary name and renamed when it is complete, so that no other process reads half
//! of it. Uploads follow links to files. Anything that is neither a file nor a directory is left out of
//! downloads and refused in uploads.

use super::command;
use super::error::{AttemptError, Deadline, SshCause, local_error};
use super::transport::Transport;
use crate::shell::quoted;
use std::ffi::OsStr;
use std::fs;
use std::io::{self, Read, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::PermissionsExt;
use std::path::{Component, Path};

/// Writes the standard input to `$file`. A connection that breaks also ends the input, hence the check of its size.
const REPLACE: &str = r#"part=$file.part-$$
trap 'rm -f -- "$part"' EXIT
fail() { test -z "$1" || echo "$1" >&2; cat >/dev/null; exit 1; }
test ! -d "$file" || fail "it is a directory"
test -d "$(dirname -- "$file")" || fail "no such file or directory"
umask 077
cat >"$part" || fail
test $(wc -c <"$part") = $size || fail "it did not arrive whole"
chmod $mode "$part" && mv -f -- "$part" "$file""#;
/// `ENOSPC` in the C locale.
const NO_SPACE: &str = "No space left on device";

/// One transfer.
pub(super) struct Transfer<'a> {
    pub transport: &'a Transport,
    pub deadline: Deadline,
}

impl Transfer<'_> {
    pub fn send(&self, from: &Path, to: &Path) -> Result<(), AttemptError> {
        let metadata = fs::metadata(from).map_err(local(from))?;
        let mode = metadata.permissions().mode() & 0o7777;
        if metadata.is_file() {
            return self.replace(&mut fs::File::open(from).map_err(local(from))?, metadata.len(), to, mode);
        }
        if !metadata.is_dir() {
            return Err(failed(format!("{} is neither a file nor a directory", from.display())));
        }
        if fs::symlink_metadata(from).map_err(local(from))?.is_symlink() {
            return Err(failed(format!("{} is a symbolic link to a directory", from.display())));
        }
        let create = format!(r#"test -d "$file" || mkdir -m {:o} -- "$file""#, mode & 0o755);
        self.run("create the directory", to, &create, &mut io::empty(), &mut io::sink())?;
        for entry in fs::read_dir(from).map_err(local(from))? {
            let entry = entry.map_err(local(from))?;
            self.send(&entry.path(), &to.join(entry.file_name()))?;
        }
        Ok(())
    }

    /// Writes a file of `size` bytes.
    pub fn replace(&self, from: &mut dyn Read, size: u64, to: &Path, mode: u32) -> Result<(), AttemptError> {
        self.run("write", to, &format!("size={size} mode={mode:o}; {REPLACE}"), from, &mut io::sink())
    }

    pub fn fetch(&self, from: &Path, to: &Path) -> Result<(), AttemptError> {
        let list = r#"if test -d "$file"; then cd -- "$file" && find . -type d -exec printf 'd%s\0' {} + &&
            find . -type f -exec printf 'f%s\0' {} +; elif test -f "$file"; then printf f; else ls -d -- "$file" >&2; fi"#;
        let mut listing = Vec::new();
        self.run("read", from, list, &mut io::empty(), &mut listing)?;
        for (kind, name) in listing.split(|byte| *byte == 0).filter_map(<[u8]>::split_first) {
            // A path from the host must not lead out of the target directory.
            let parts = Path::new(OsStr::from_bytes(name))
                .components()
                .filter(|part| matches!(part, Component::Normal(_)));
            let [source, target] =
                [from, to].map(|root| parts.clone().fold(root.to_owned(), |path, part| path.join(part)));
            if *kind == b'd' {
                fs::create_dir_all(&target).map_err(local(&target))?;
            } else {
                let mut file = fs::File::create(&target).map_err(local(&target))?;
                self.run("read", &source, r#"cat -- "$file""#, &mut io::empty(), &mut file)?;
            }
        }
        Ok(())
    }

    /// Runs a script in which `$file` is this path.
    fn run(
        &self,
        verb: &str,
        file: &Path,
        script: &str,
        input: &mut dyn Read,
        output: &mut dyn Write,
    ) -> Result<(), AttemptError> {
        let what = format!("{verb} {}", file.display());
        let script = format!("export LC_ALL=C; file={}; {script}", quoted(&file.to_string_lossy()));
        let line = command::with_limit(&script, false, self.deadline.left());
        let ended = command::run_into(self.transport, &line, input, output, &what, self.deadline)?;
        match ended.status_with_error() {
            _ if ended.is_success() => Ok(()),
            why if why.contains(NO_SPACE) => {
                Err(AttemptError::Failed(SshCause::Full(format!("cannot {what}"))))
            }
            why => Err(failed(format!("cannot {what}: {why}"))),
        }
    }
}

fn failed(why: String) -> AttemptError {
    AttemptError::Failed(SshCause::Failed(why))
}

/// An error on this machine.
fn local(path: &Path) -> impl Fn(io::Error) -> AttemptError {
    move |error| local_error(&path.to_string_lossy(), &error)
}
