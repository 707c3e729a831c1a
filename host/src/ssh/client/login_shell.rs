//! Gets a script past the user's login shell, whatever its syntax, its umask and the output of its start-up files.

use crate::shell::quoted;
use std::io::{self, Write};
use tokio::io::{AsyncRead, AsyncReadExt};

/// What both streams carry just before the script's own output.
pub(super) const MARKER: &str = "\x1eelenchus\x1e";
/// It is escaped, so that a shell which traces its commands does not print the marker early.
const PRINT_MARKER: &str = r#"printf "\036elenchus\036""#;
/// How much of the output before the marker is kept for messages.
const UNMARKED_MAX: usize = 1 << 10;

/// The line that runs a script in `sh`, as root if `sudo`. Its `$1` is `$SSH_CONNECTION`, which `sudo` drops.
pub(super) fn line(script: &str, sudo: bool) -> String {
    // Servers that run as other users must reach their directories.
    let marked = format!("{PRINT_MARKER}; {PRINT_MARKER} >&2; umask 022; {script}");
    let sudo = if sudo { "sudo -n " } else { "" };
    let command = format!("exec {sudo}sh -c {} sh \"$SSH_CONNECTION\"", quoted(&marked));
    // Even in single quotes, fish interprets backslashes, and csh line feeds and `!`. Both keep octal escapes.
    let escape =
        |c: char| if "'\"\\`$%!\n".contains(c) { format!("\\{:03o}", u32::from(c)) } else { c.into() };
    format!(r#"exec sh -c 'eval "$(printf "{}")"'"#, String::from_iter(command.chars().map(escape)))
}

/// Passes on what follows the marker.
pub(super) struct AfterMarker<W> {
    /// The end of the output so far, until the marker has come.
    unmarked: Option<Vec<u8>>,
    to: W,
}

impl<W> AfterMarker<W> {
    pub fn new(to: W) -> AfterMarker<W> {
        AfterMarker { unmarked: Some(Vec::new()), to }
    }

    /// The end of the output, if it had no marker.
    pub fn unmarked(self) -> Option<Vec<u8>> {
        self.unmarked
    }
}

impl<W: Write> Write for AfterMarker<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let Some(seen) = &mut self.unmarked else { return self.to.write(bytes) };
        seen.extend_from_slice(bytes);
        match seen.windows(MARKER.len()).position(|window| window == MARKER.as_bytes()) {
            Some(at) => {
                self.to.write_all(&seen[at + MARKER.len()..])?;
                self.unmarked = None;
            }
            None => drop(seen.drain(..seen.len().saturating_sub(UNMARKED_MAX))),
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.to.flush()
    }
}

/// Reads up to the end of the marker, and no further.
pub(super) async fn skip_to_marker(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<()> {
    let mut last = [0; MARKER.len()];
    while last != MARKER.as_bytes() {
        last[0] = stream.read_u8().await?;
        last.rotate_left(1);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_scripts_own_output_is_passed_on() {
        let text = "it's \"$HOME\" `x` \\n\\\\ 100%1 ! é\nnext";
        let line = line(&format!("umask; printf %s {}", quoted(text)), false);
        assert!(!line.contains(['\n', '!']) && !line.contains(r"\\") && !line.contains(r"\'"), "{line}");
        let login = format!("umask 077; seq 1000; printf welcome; {line}");
        let printed = std::process::Command::new("sh").args(["-c", &login]).output().unwrap().stdout;
        for size in [1, 7, printed.len()] {
            let mut own = AfterMarker::new(Vec::new());
            printed.chunks(size).for_each(|chunk| own.write_all(chunk).unwrap());
            assert_eq!(String::from_utf8_lossy(&own.to), format!("0022\n{text}"));
        }
    }
}
