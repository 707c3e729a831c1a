//! A PostgreSQL server for tests, on loopback and with data of its own.

use super::{needs, ports};
use nix::sys::signal::{Signal, kill};
use nix::unistd::{Pid, Uid, User};
use std::os::unix::fs::chown;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use tempfile::TempDir;

const PROGRAMS: &str = "/usr/lib/postgresql/15/bin";

/// A server that is shut down at the end of the test.
pub struct Server {
    process: Child,
    #[allow(dead_code, reason = "the unit test of this crate only needs it to be removed")]
    pub folder: TempDir,
    pub port: u16,
}

/// A program of PostgreSQL, or one with an absolute path, as its own user where this process is root's: it refuses to run as root.
pub fn program(name: &str) -> Command {
    let path = Path::new(PROGRAMS).join(name);
    if !Uid::effective().is_root() {
        return Command::new(path);
    }
    let mut command = Command::new("setpriv");
    command.args(["--reuid=postgres", "--regid=postgres", "--clear-groups"]).arg(path);
    command
}

impl Server {
    /// `None` if PostgreSQL is not installed.
    pub fn start() -> Option<Server> {
        Server::start_with(|_| Some(Vec::new()))
    }

    /// Starts it with the arguments that `prepare` returns for the folder of its data; `None`: something is missing.
    pub fn start_with(prepare: impl FnOnce(&Path) -> Option<Vec<&str>>) -> Option<Server> {
        let programs = ["postgres", "initdb"].map(|name| Path::new(PROGRAMS).join(name));
        if !needs::has_server("postgres", &programs, "postgres") {
            return None;
        }
        let folder = TempDir::with_prefix("elenchus-pg-").expect("a temporary directory");
        if Uid::effective().is_root() {
            let user = User::from_name("postgres").expect("the list of users").expect("the server's user");
            chown(folder.path(), Some(user.uid.as_raw()), None).expect("root may do that");
        }
        let made = program("initdb")
            .args(["-U", "postgres", "-A", "trust", "--no-sync", "-D"])
            .arg(folder.path())
            .stdout(Stdio::null())
            .status();
        assert!(made.expect("initdb starts").success());
        let arguments = prepare(folder.path())?;
        let port = ports::listener().local_addr().expect("bound").port();
        let process = program("postgres")
            .arg("-D")
            .arg(folder.path())
            .args(["-h", "127.0.0.1", "-p", &port.to_string(), "-c", "unix_socket_directories="])
            .args(["-c", "fsync=off"])
            .args(arguments)
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .expect("PostgreSQL starts");
        Some(Server { process, folder, port })
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // An immediate shutdown: the server ends its processes itself.
        let _ = kill(Pid::from_raw(self.process.id() as i32), Signal::SIGQUIT);
        let _ = self.process.wait();
    }
}
