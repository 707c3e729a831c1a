#![cfg(target_arch = "x86_64")]

use super::*;
use crate::local::processes;
use crate::local::vdso::Tracee;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use std::io::{BufRead, BufReader};
use std::os::unix::fs::FileExt;
use std::process::Child;
use tokio::time::sleep;

/// `restless.c` below a shell.
struct Subject {
    shell: Child,
    pid: i32,
    node: NodeId,
    threads: Threads,
    _directory: tempfile::TempDir,
}

impl Subject {
    async fn start(flags: &str) -> Option<Subject> {
        if let Err(why) = probe() {
            assert!(!std::env::var("ELENCHUS_REQUIRE").unwrap_or_default().contains("ptrace"), "{why}");
            return None;
        }
        let directory = tempfile::tempdir().unwrap();
        std::fs::write(directory.path().join("restless.c"), include_str!("restless.c")).unwrap();
        let script = format!("cc -pthread {flags} restless.c && ./a.out; exit $?");
        let mut command = Command::new("sh");
        command.args(["-c", &script]).current_dir(&directory).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut shell = command.spawn().unwrap();
        let pid =
            BufReader::new(shell.stdout.take().unwrap()).lines().next().unwrap().unwrap().parse().unwrap();
        let node = NodeId::new("n1");
        let threads = Threads::default();
        threads.follow(&node, Process::find(shell.id() as i32).map(|shell| shell.identity));
        sleep(Duration::from_secs(1)).await;
        Some(Subject { shell, pid, node, threads, _directory: directory })
    }

    async fn inject(&self, action: Action, functions: Option<&str>) {
        let holds = Holds { action: Some(action), functions: functions.map(Into::into), ms: Some(2) };
        self.threads.set(&self.node, Some(holds)).await.unwrap();
    }

    async fn heal(&self) -> (u64, String) {
        self.threads.set(&self.node, None).await.unwrap()
    }

    /// Repeats a fault until its proof has this text.
    async fn proves(&self, action: Action, functions: Option<&str>, expected: &str) -> u64 {
        let mut proofs = Vec::new();
        for _ in 0..50 {
            self.inject(action, functions).await;
            sleep(30 * TICK).await;
            let (count, text) = self.heal().await;
            if text.contains(expected) {
                return count;
            }
            proofs.push(text);
        }
        panic!("no `{expected}` in {proofs:#?}");
    }

    fn code(&self) -> Vec<u8> {
        let mut page = vec![0; 4096];
        let start = process::entry_point(self.pid).expect("it runs") & !4095;
        std::fs::File::open(format!("/proc/{}/mem", self.pid))
            .unwrap()
            .read_exact_at(&mut page, start)
            .unwrap();
        page
    }

    fn ends_well(mut self) {
        assert_eq!(processes::status(self.pid, "TracerPid").as_deref(), Some("0"));
        assert_eq!(self.shell.wait().unwrap().code(), Some(0));
    }
}

#[tokio::test]
async fn the_proof_names_the_function_wherever_the_program_is_loaded() {
    for flags in ["-pie -fPIE", "-no-pie"] {
        let Some(subject) = Subject::start(flags).await else { return };
        assert!(subject.proves(Action::Hold, Some("send_"), "at send_signal").await > 0);
        assert_eq!(subject.proves(Action::Freeze, Some("handle"), "resume was at handle").await, 1);
        assert_eq!(subject.proves(Action::Hold, Some("typo"), "no function has `typo`").await, 0);
        subject.ends_well();
    }
}

#[tokio::test]
async fn a_filter_needs_symbols() {
    let Some(subject) = Subject::start("-s").await else { return };
    assert_eq!(subject.proves(Action::Hold, Some("work"), "with symbols").await, 0);
    subject.ends_well();
}

#[tokio::test]
async fn forks_signals_stops_and_other_tracers_leave_the_program_intact() {
    let Some(subject) = Subject::start("").await else { return };
    let code = subject.code();
    let mut rng = Seed(1).rng();
    let mut holds = 0;
    for round in 0..60 {
        subject.inject(if round % 10 == 0 { Action::Freeze } else { Action::Hold }, None).await;
        sleep(rng.duration(Duration::ZERO, 15 * TICK)).await;
        match round % 3 {
            0 => kill(Pid::from_raw(subject.pid), Signal::SIGSTOP).unwrap(),
            1 => {
                let pid = subject.pid;
                let other = thread::spawn(move || Tracee::new(pid, Instant::now() + 10 * PATIENCE).map(drop));
                other.join().unwrap().unwrap();
            }
            _ => {}
        }
        holds += subject.heal().await.0;
        kill(Pid::from_raw(subject.pid), Signal::SIGCONT).unwrap();
        assert!(subject.code() == code, "round {round} left a breakpoint");
    }
    assert!(holds > 0);
    subject.ends_well();
}

#[tokio::test]
async fn a_frozen_process_can_be_killed() {
    let Some(mut subject) = Subject::start("").await else { return };
    subject.inject(Action::Freeze, None).await;
    kill(Pid::from_raw(subject.pid), Signal::SIGKILL).unwrap();
    assert_eq!(subject.shell.wait().unwrap().code(), Some(137));
}

#[test]
fn the_go_runtime_gets_no_breakpoints() {
    for name in
        ["runtime.mallocgc", "internal/poll.(*FD).Read", "type:.eq.main.entry", "go:buildid", "x_cgo_init"]
    {
        assert!(!go::may_trap(name), "{name}");
    }
    for name in ["main.main", "go.etcd.io/raft/v3.(*raft).Step", "runtimes/a.B"] {
        assert!(go::may_trap(name) && !go::is_standard(name), "{name}");
    }
}
