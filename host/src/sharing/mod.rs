//! Finds out whether some processes change anything on this machine that a second copy of them would change too.
//!
//! Their network and their process IDs are private anyway. That leaves files, Unix sockets and System V IPC.

#[cfg(target_os = "linux")]
mod calls;
#[cfg(target_os = "linux")]
mod paths;

use std::path::PathBuf;

/// What processes were seen to share.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Sharing {
    /// The kernel or the trial did not allow it.
    #[default]
    Unobserved,
    /// They have changed only their own directories.
    Nothing,
    /// What one of them did first, such as "python3 writes to /var/tmp/db".
    Something(String),
}

/// Runs `body` in a new thread, and observes the processes that it starts. They may use their `own` directories.
///
/// A process can have only one seccomp listener, so they cannot install another.
#[cfg(target_os = "linux")]
pub fn watch<T: Send>(own: &[PathBuf], body: impl FnOnce() -> T + Send) -> (T, Sharing) {
    use std::cell::OnceCell;
    use std::os::fd::AsFd;

    let Ok((ended, running)) = std::io::pipe() else { return (body(), Sharing::Unobserved) };
    let (sender, receiver) = std::sync::mpsc::channel();
    std::thread::scope(|scope| {
        let thread = scope.spawn(move || {
            let _running = running;
            let _ = sender.send(calls::intercept());
            body()
        });
        let mut sharing = Sharing::Unobserved;
        if let Ok(Ok(listener)) = receiver.recv() {
            let first = OnceCell::new();
            listener.observe_until(ended.as_fd(), |call| {
                if first.get().is_none()
                    && let Some(what) = calls::shared(call, own)
                {
                    first.get_or_init(|| what);
                }
            });
            sharing = first.into_inner().map_or(Sharing::Nothing, Sharing::Something);
        }
        (thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)), sharing)
    })
}

/// Only Linux can observe them.
#[cfg(not(target_os = "linux"))]
pub fn watch<T: Send>(_own: &[PathBuf], body: impl FnOnce() -> T + Send) -> (T, Sharing) {
    (body(), Sharing::Unobserved)
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;
    use std::process::Command;

    #[test]
    fn only_a_change_outside_their_own_directory_is_shared() {
        let scratch = tempfile::tempdir().unwrap();
        let root = scratch.path().canonicalize().unwrap();
        let own = root.join("own");
        std::fs::create_dir(&own).unwrap();
        std::fs::write(root.join("old"), "").unwrap();
        let watched = |script: &str| {
            let run = || Command::new("sh").args(["-ec", script]).current_dir(&own).status().unwrap();
            let (status, sharing) = watch(std::slice::from_ref(&own), run);
            assert!(status.success(), "{script}");
            sharing
        };
        let harmless =
            "cat ../old; echo > a; mv a b; rm b; mkdir -p $PWD/c/d; echo > /dev/null; mkdir ../__pycache__";
        assert_eq!(watched(harmless), Sharing::Nothing);
        assert_eq!(watched("mkdir ../go-build ../go-build123"), Sharing::Nothing);
        for (script, name) in [
            ("echo >> ../old", "old"),
            ("ln -s ../old link; echo > link", "old"),
            ("echo > a; mv a ../moved", "moved"),
            ("mkdir ../lock", "lock"),
            ("mkdir ../go-builder", "go-builder"),
            ("cd ..; rm old", "old"),
        ] {
            let Sharing::Something(what) = watched(script) else { panic!("{script} was not noticed") };
            assert!(what.ends_with(root.join(name).to_str().unwrap()), "{script}: {what}");
        }
    }
}
