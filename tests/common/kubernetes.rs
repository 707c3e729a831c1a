//! A real one-node Kubernetes in private namespaces, which `tests/kubernetes.sh` starts and stops.

use super::live::{Turn, alone, is_root};
use super::{in_path, program, skip, text};
use std::ffi::OsStr;
use std::fs;
use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// The only context in the cluster's kubeconfig.
pub const CONTEXT: &str = "test";

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/kubernetes.sh");
const PROGRAMS: &str = "kubectl kubelet kube-apiserver kube-controller-manager kube-scheduler kube-proxy etcd \
    coredns containerd ctr runc busybox ip iptables openssl tini strip";

/// Stands before the real `kubectl` in PATH. The stream of a sidecar stays whole.
const LOSSY_KUBECTL: &str = r#"#!/bin/sh
case "$*" in *' agent pod '*) ;; *' exec '*'--stdin '*)
    losses=$(cat "$0.losses")
    if [ "$losses" -gt 0 ]; then echo $((losses - 1)) >"$0.losses"; exec </dev/null; fi
esac
PATH=${PATH#*"${0%/*}":} exec kubectl "$@"
"#;

/// A running cluster. It is stopped and deleted when this is dropped.
pub struct Kubernetes {
    directory: PathBuf,
    _turn: Turn,
}

impl Kubernetes {
    /// Starts a cluster, or prints that the caller's test is skipped.
    #[track_caller]
    pub fn up() -> Option<Kubernetes> {
        if let Some(why) = obstacle() {
            skip("kubernetes", &why);
            return None;
        }
        let turn = alone();
        let directory = succeed(Command::new(SCRIPT).arg("up"));
        Some(Kubernetes { directory: directory.trim_end().into(), _turn: turn })
    }

    /// A directory that is deleted with the cluster. It has the `kubeconfig`, and the servers' logs in `log/`.
    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// Imports an image, such as `localhost/etcd:1`, with busybox and these programs. `elenchus` stands for the
    /// program under test.
    #[track_caller]
    pub fn image(&self, name: &str, programs: &[&str]) {
        let mut import = Command::new(SCRIPT);
        import.arg("image").arg(&self.directory).arg(name);
        for &name in programs {
            if name == "elenchus" {
                let stripped = self.directory.join(name);
                succeed(Command::new("strip").arg("-o").arg(&stripped).arg(program()));
                import.arg(stripped);
            } else {
                import.arg(name);
            }
        }
        succeed(&mut import);
    }

    /// A command that runs beside the cluster, with `kubectl` and DNS set up. The program is a child of the process
    /// that is spawned, and runs in the cluster's PID namespace.
    pub fn exec(&self, program: impl AsRef<OsStr>) -> Command {
        let path = format!("{}/bin:{}", self.directory.display(), std::env::var("PATH").expect("a PATH"));
        let mut command = Command::new(SCRIPT);
        command.arg("exec").arg(&self.directory).arg(program).env("PATH", path);
        command
    }

    /// Makes the next calls of `kubectl exec --stdin` lose their input, as they can on a busy node.
    pub fn lose_inputs(&self, count: usize) {
        let bin = self.directory.join("bin");
        fs::create_dir_all(&bin).expect("a writable directory");
        fs::write(bin.join("kubectl.losses"), count.to_string()).expect("a writable directory");
        fs::write(bin.join("kubectl"), LOSSY_KUBECTL).expect("a writable directory");
        fs::set_permissions(bin.join("kubectl"), fs::Permissions::from_mode(0o755)).expect("our own file");
    }

    /// Runs `kubectl`, which must succeed, and returns its output.
    #[track_caller]
    pub fn kubectl(&self, arguments: &[&str]) -> String {
        succeed(self.exec("kubectl").args(arguments))
    }

    /// Runs `kubectl` with this text as its input, as for `apply -f -`.
    #[track_caller]
    pub fn kubectl_with(&self, arguments: &[&str], input: &str) -> String {
        let mut file = tempfile::NamedTempFile::new().expect("a temporary file");
        file.write_all(input.as_bytes()).expect("a writable file");
        succeed(self.exec("kubectl").args(arguments).stdin(file.reopen().expect("a readable file")))
    }
}

impl Drop for Kubernetes {
    fn drop(&mut self) {
        let down = Command::new(SCRIPT).arg("down").arg(&self.directory).stdin(Stdio::null()).status();
        let is_down = down.is_ok_and(|status| status.success());
        assert!(is_down || std::thread::panicking(), "cannot stop {}", self.directory.display());
    }
}

/// Why no cluster can run here.
fn obstacle() -> Option<String> {
    let plugins = std::env::var_os("CNI_PATH").map_or_else(|| "/usr/lib/cni".into(), PathBuf::from);
    if let Some(missing) = PROGRAMS.split_whitespace().find(|program| in_path(program).is_none()) {
        Some(format!("{missing} is not in PATH"))
    } else if !plugins.join("bridge").exists() {
        Some(format!("the CNI plugins are not in {}", plugins.display()))
    } else if !is_root() {
        Some("the Kubernetes cluster needs root".into())
    } else if Path::new("/sys/fs/cgroup/cgroup.controllers").exists() {
        Some("the Kubernetes cluster needs cgroup v1".into())
    } else {
        None
    }
}

/// Runs a command that must succeed, and returns its standard output.
#[track_caller]
pub fn succeed(command: &mut Command) -> String {
    let output = command.output().unwrap_or_else(|error| panic!("{command:?}: {error}"));
    assert!(output.status.success(), "{command:?}: {}{}", text(&output.stdout), text(&output.stderr));
    text(&output.stdout)
}
