//! The helper: this program's copy on the hosts. It is sent once, under a name with its hash.

use super::{ANSWER_MAX, HostsError, UPLOAD_MAX};
use crate::shell::quoted;
use crate::ssh::client::{Purpose, SshCause, SshError, SshHost};
use std::path::{Path, PathBuf};

/// The helper, and the program that it is a copy of.
#[derive(Clone)]
pub struct Helper {
    /// The directory of Elenchus on a host.
    pub base: String,
    /// Its path on a host.
    pub path: String,
    program: PathBuf,
}

impl Helper {
    /// The helper in this directory of the hosts.
    pub fn new(base: &str) -> Result<Helper, HostsError> {
        let program = std::env::current_exe().map_err(HostsError::Program)?;
        let mut sha1 = sha1_smol::Sha1::new();
        sha1.update(&std::fs::read(&program).map_err(HostsError::Program)?);
        let path = format!("{base}/bin/elenchus-{}", short(&sha1.hexdigest()));
        Ok(Helper { base: base.into(), path, program })
    }

    /// Its size in bytes.
    pub fn size(&self) -> u64 {
        self.program.metadata().map_or(0, |metadata| metadata.len())
    }

    /// Sends it unless the host has it, and checks that it runs there. Returns whether the host had it.
    pub async fn install(&self, host: &SshHost) -> Result<bool, SshError> {
        let (base, path) = (quoted(&self.base), quoted(&self.path));
        // Root runs this file, so no other user may be able to replace it.
        let command = format!(
            "mkdir -p -- {base} && {{ test -O {base} || {{ echo {base} belongs to another user: set \
             another directory in cluster.ssh.folder >&2; exit 1; }}; }} && mkdir -p -- {base}/bin && \
             {{ test ! -x {path} || sha1sum < {path}; }}"
        );
        let output = host.run(Purpose::Work, &command, ANSWER_MAX).await?;
        host.expect(&output, "create the helper's directory")?;
        let is_installed = !output.text().is_empty() && self.path.ends_with(short(&output.text()));
        if !is_installed {
            host.upload(&self.program, Path::new(&self.path), UPLOAD_MAX).await?;
        }
        // An installed helper is tried too: an earlier attempt may have left one that cannot run.
        let output = host.run(Purpose::Work, &format!("{path} --version"), ANSWER_MAX).await?;
        if !output.is_success()
            && let Some(cause) = why_it_cannot_run(&String::from_utf8_lossy(&output.stderr))
        {
            let why = format!("this binary cannot run on the host ({}): {cause}", output.status_with_error());
            return Err(host.error(SshCause::Failed(why)));
        }
        host.expect(&output, "run the helper")?;
        Ok(is_installed)
    }
}

/// The cause and the remedy, if this is a complaint of the host's dynamic loader or shell.
fn why_it_cannot_run(stderr: &str) -> Option<&'static str> {
    let mentions = |words: &[&str]| words.iter().any(|word| stderr.contains(word));
    if mentions(&["GLIBC_"]) {
        Some(
            "it was built for a newer glibc; use the binary from `packaging/build`, which needs only glibc 2.28",
        )
    } else if mentions(&["libssl.so", "libcrypto.so"]) {
        Some(
            "it needs this machine's version of OpenSSL; use `cargo run --release` or `cargo install`, \
             which link OpenSSL statically",
        )
    } else if mentions(&["shared librar"]) {
        Some("the host lacks that library; install it, or use the binary from `packaging/build`")
    } else if mentions(&["not found", "No such file"]) {
        // The helper exists, so the missing file is its ELF interpreter.
        Some(
            "the host lacks its dynamic loader; use a host with glibc, and the binary from `packaging/build`",
        )
    } else if mentions(&["Permission denied"]) {
        Some("its directory may be mounted noexec; set another one in cluster.ssh.folder")
    } else {
        None
    }
}

/// The beginning of a hash, which is enough for a name.
fn short(hash: &str) -> &str {
    hash.get(..16).unwrap_or(hash)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_complaint_of_the_loader_gets_its_own_cause() {
        for (stderr, cause) in [
            ("e: error while loading shared libraries: libssl.so.3: No such file or directory", "OpenSSL"),
            ("e: /lib64/libcrypto.so.3: version `OPENSSL_3.2.0' not found (required by e)", "OpenSSL"),
            ("e: /lib64/libc.so.6: version `GLIBC_2.34' not found (required by e)", "newer glibc"),
            ("e: error while loading shared libraries: libz.so.1: No such file or directory", "that library"),
            ("sh: /var/tmp/e: not found", "dynamic loader"),
            ("sh: 1: /var/tmp/e: Permission denied", "noexec"),
        ] {
            assert!(why_it_cannot_run(stderr).is_some_and(|why| why.contains(cause)), "{stderr}");
        }
        assert_eq!(why_it_cannot_run("Segmentation fault"), None);
    }
}
