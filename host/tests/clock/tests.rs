//! The tests, and the programs whose clocks they change.

use crate::roles::{FIFO, ROLE};
use crate::{mimic, needs, sample};
use elenchus_core::fault::{ClockFault, UNFIT};
use elenchus_core::process::NodeId;
use elenchus_host::local::processes::{Identity, Process};
use elenchus_host::local::vdso::{ClockError, Clocks, ProbeError, probe};
use libtest_mimic::Completion;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use std::io::{BufRead, BufReader, Write};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, ExitCode, Stdio};
use std::sync::{LazyLock, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant, SystemTime};

const MS: i64 = 1_000_000;
const SECOND: i64 = 1000 * MS;

type Test = (&'static str, fn());

/// They start in this order, so the longest come first.
const TESTS: &[Test] = &[
    ("threads_that_always_read_the_clock_survive_many_patches", spinning_threads_survive),
    ("a_program_that_waits_by_the_wall_clock_is_refused", a_wait_by_the_wall_clock_is_refused),
    ("an_interrupted_sleep_goes_on_and_no_signal_is_lost", sleeps_and_signals_are_undisturbed),
    ("a_stopped_process_is_patched_and_stays_stopped", a_stopped_process_stays_stopped),
    ("a_process_that_dies_is_an_error", a_process_that_dies_is_an_error),
    ("a_clock_jump_changes_one_process_only", a_clock_jump_changes_one_process_only),
    ("all_wall_clocks_have_the_same_offset_and_other_clocks_none", all_wall_clocks_have_the_same_offset),
    ("python_reads_a_wrong_time", python_reads_a_wrong_time),
    ("a_clock_drifts_and_strobes", a_clock_drifts_and_strobes),
    ("an_offset_that_was_not_read_is_not_reported", an_unread_offset_is_not_reported),
    ("a_process_with_a_thread_in_uninterruptible_sleep_is_patched", a_sleeping_thread_is_no_obstacle),
    ("children_have_the_offset_of_their_parents", children_have_the_offset_of_their_parents),
    ("a_program_that_is_executed_later_is_patched", a_later_program_is_patched),
    ("a_later_wait_by_the_wall_clock_ends_the_fault", a_later_wait_by_the_wall_clock_ends_the_fault),
    ("etcd_writes_the_wrong_time_to_its_log", etcd_logs_the_wrong_time),
];

/// Runs the tests that the command line selects. They measure time, so only a few run at once.
pub fn run_all() -> ExitCode {
    static PROBED: LazyLock<Result<String, ProbeError>> = LazyLock::new(probe);
    let trial = |&(name, test): &Test| {
        mimic::skippable(name, move || {
            if let Err(why) = &*PROBED {
                assert!(!needs::required("ptrace"), "ELENCHUS_REQUIRE names ptrace: {why}");
                return Ok(Completion::ignored_with(why));
            }
            test();
            Ok(Completion::Completed)
        })
    };
    mimic::run(TESTS.iter().map(trial).collect(), 4)
}

/// Waits until no other test has a program with spinning threads. One such program already keeps four cores busy.
fn turn_to_spin() -> MutexGuard<'static, ()> {
    static SPINNING: Mutex<()> = Mutex::new(());
    SPINNING.lock().unwrap_or_else(PoisonError::into_inner)
}

// ---- programs and their clocks ------------------------------------------------------------------------

/// A program in a session of its own that answers questions; it is killed when this is dropped.
struct Program {
    child: Child,
    answers: BufReader<std::process::ChildStdout>,
}

impl Program {
    fn role(role: &str) -> Program {
        Program::start(Command::new(std::env::current_exe().unwrap()).env(ROLE, role))
    }

    fn start(command: &mut Command) -> Program {
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        // SAFETY: one system call between fork and exec.
        unsafe { command.pre_exec(|| nix::unistd::setsid().map(|_| ()).map_err(Into::into)) };
        let mut child = command.spawn().unwrap();
        let answers = BufReader::new(child.stdout.take().unwrap());
        Program { child, answers }
    }

    fn pid(&self) -> i32 {
        self.child.id() as i32
    }

    fn identity(&self) -> Identity {
        Process::find(self.pid()).expect("it runs").identity
    }

    fn send(&mut self, line: &str) {
        writeln!(self.child.stdin.as_mut().unwrap(), "{line}").unwrap();
    }

    fn receive(&mut self) -> i64 {
        let mut line = String::new();
        self.answers.read_line(&mut line).unwrap();
        line.trim().parse().unwrap_or_else(|_| panic!("it answered `{line}`"))
    }

    fn ask(&mut self, question: &str) -> i64 {
        self.send(question);
        self.receive()
    }

    /// How far its wall clock is ahead of that of this process, in nanoseconds.
    fn ahead(&mut self, question: &str) -> i64 {
        self.ask(question) - now()
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        // It is a child that is not reaped, so its process group is not reused.
        let _ = kill(Pid::from_raw(-self.pid()), Signal::SIGKILL);
        let _ = self.child.wait();
    }
}

fn now() -> i64 {
    SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap().as_nanos() as i64
}

/// Clock faults of a node, with a runtime to wait for them.
struct ClockFaults {
    runtime: tokio::runtime::Runtime,
    clocks: Clocks,
    node: NodeId,
}

impl ClockFaults {
    fn new() -> ClockFaults {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        ClockFaults { runtime, clocks: Clocks::default(), node: NodeId::new("n1") }
    }

    fn try_set_fault(&self, whose: Identity, fault: Option<ClockFault>) -> Result<Option<i64>, ClockError> {
        self.runtime.block_on(self.clocks.skew(&self.node, whose, fault))
    }

    #[track_caller]
    fn set_fault(&self, program: &Program, fault: ClockFault) -> Option<i64> {
        self.try_set_fault(program.identity(), Some(fault)).unwrap()
    }

    #[track_caller]
    fn jump(&self, program: &Program, seconds: i64) -> Option<i64> {
        self.set_fault(program, ClockFault::Bump { delta_ms: 1000 * seconds })
    }

    #[track_caller]
    fn clear(&self, program: &Program) {
        assert_eq!(self.try_set_fault(program.identity(), None), Ok(Some(0)));
    }

    #[track_caller]
    fn last_read(&self, program: &Program) -> Option<i64> {
        self.runtime.block_on(self.clocks.clock(&self.node, program.identity())).unwrap()
    }
}

#[track_caller]
fn assert_near(found: i64, wanted: i64, error: i64) {
    assert!((found - wanted).abs() <= error, "{found} ns is not {wanted} ± {error} ns");
}

/// How late an answer may be on a busy machine.
const DELAY_MAX: i64 = 2 * SECOND;

// ---- the tests ----------------------------------------------------------------------------------------

fn a_clock_jump_changes_one_process_only() {
    let (faults, mut one, mut other) = (ClockFaults::new(), Program::role("teller"), Program::role("teller"));
    let (began, wall) = (Instant::now(), now());
    let monotonic = one.ask("monotonic");
    assert_near(one.ahead("ask"), 0, DELAY_MAX);
    for seconds in [-60, 3600, -1] {
        faults.jump(&one, seconds);
        assert_near(one.ahead("ask"), seconds * SECOND, DELAY_MAX);
        assert_near(other.ahead("ask"), 0, DELAY_MAX);
        assert_eq!(faults.last_read(&one), Some(seconds * SECOND));
        let elapsed = began.elapsed().as_nanos() as i64;
        assert_near(now() - wall, elapsed, SECOND / 10);
        assert_near(one.ask("monotonic") - monotonic, elapsed, SECOND);
    }
    faults.clear(&one);
    assert_near(one.ahead("ask"), 0, DELAY_MAX);
    assert_eq!(faults.last_read(&one), Some(0));
}

fn all_wall_clocks_have_the_same_offset() {
    let (faults, mut program) = (ClockFaults::new(), Program::role("teller"));
    let tai = program.ahead("tai");
    let boot = program.ask("boottime");
    for seconds in [0, 1000, 0, -1_000_000_000, 0] {
        if seconds == 0 {
            faults.clear(&program);
        } else {
            faults.jump(&program, seconds);
        }
        for clock in ["ask", "std", "coarse", "day", "time"] {
            assert_near(program.ahead(clock), seconds * SECOND, DELAY_MAX);
        }
        assert_near(program.ahead("tai"), tai + seconds * SECOND, DELAY_MAX);
        assert_near(program.ask("boottime"), boot, 60 * SECOND);
        assert_eq!(program.ask("nothing"), 9, "clocks that do not exist");
    }
}

fn python_reads_a_wrong_time() {
    let script = "import sys, time\n\
                  for line in sys.stdin:\n    print(int(time.time() * 1e9) if 'ask' in line else time.monotonic_ns(), flush=True)";
    let Some(python) = needs::find("python3") else { return };
    let (faults, mut program) =
        (ClockFaults::new(), Program::start(Command::new(python).args(["-c", script])));
    assert_near(program.ahead("ask"), 0, DELAY_MAX);
    let before = program.ask("monotonic");
    faults.jump(&program, -60);
    assert_near(program.ahead("ask"), -60 * SECOND, DELAY_MAX);
    assert_near(program.ask("monotonic"), before, 60 * SECOND);
    faults.set_fault(&program, ClockFault::Drift { rate_ppm: -900_000 });
    std::thread::sleep(Duration::from_millis(300));
    let drifted = program.ahead("ask");
    assert!(drifted < -200 * MS && drifted > -10 * SECOND, "{drifted}");
    faults.clear(&program);
    assert_near(program.ahead("ask"), 0, DELAY_MAX);
}

fn a_clock_drifts_and_strobes() {
    let (faults, mut program) = (ClockFaults::new(), Program::role("teller"));
    let began = Instant::now();
    faults.set_fault(&program, ClockFault::Drift { rate_ppm: 500_000 });
    let set = Instant::now();
    std::thread::sleep(Duration::from_millis(200));
    let least = set.elapsed().as_nanos() as i64 / 2;
    program.ask("ask");
    let (last_read, most) =
        (faults.last_read(&program).expect("it was read"), began.elapsed().as_nanos() as i64 / 2);
    assert!((least..=most).contains(&last_read), "{least} {last_read} {most}");

    faults.set_fault(&program, ClockFault::Strobe { delta_ms: 5000, period_ms: 40 });
    let mut seen = [0, 0, 0];
    let eventually = Instant::now() + Duration::from_secs(5);
    while (seen[0] < 3 || seen[2] < 3) && Instant::now() < eventually {
        let ahead = program.ahead("ask");
        let kind = if ahead > 4 * SECOND { 2 } else { usize::from(ahead > SECOND / 2) };
        seen[kind] += 1;
        std::thread::sleep(Duration::from_millis(7));
    }
    assert!(seen[0] >= 3 && seen[2] >= 3 && seen[1] <= 1, "true, between, ahead: {seen:?}");
    faults.clear(&program);
    assert_near(program.ahead("ask"), 0, DELAY_MAX);
}

fn spinning_threads_survive() {
    let _turn = turn_to_spin();
    let (faults, mut program) = (ClockFaults::new(), Program::role("spinner"));
    for turn in 0..sample::size(18, 60) {
        faults.jump(&program, if turn % 2 == 0 { 7 } else { -7 });
        if turn % 3 == 0 {
            faults.clear(&program);
        }
    }
    faults.clear(&program);
    let turns = program.ask("turns");
    assert_near(program.ahead("ask"), 0, DELAY_MAX);
    let eventually = Instant::now() + Duration::from_secs(10);
    while program.ask("turns") <= turns {
        assert!(Instant::now() < eventually, "the threads make no progress");
    }
}

fn sleeps_and_signals_are_undisturbed() {
    let (faults, mut program) = (ClockFaults::new(), Program::role("sleeper"));
    program.ask("signals");
    program.send("nap");
    for turn in 0..20 {
        faults.jump(&program, 5 + turn);
        faults.clear(&program);
    }
    let napped = program.receive();
    // On processors where an interrupted sleep restarts in full it may take longer, never shorter.
    assert!(napped >= 400 * MS, "{napped}");
    if cfg!(target_arch = "x86_64") {
        assert_near(napped, 400 * MS, 2 * SECOND);
    }
    let (pid, sent) = (program.pid(), 300);
    let storm = std::thread::spawn(move || {
        for _ in 0..sent {
            // SAFETY: it queues a signal to a child of this process.
            unsafe {
                libc::sigqueue(pid, libc::SIGRTMIN(), libc::sigval { sival_ptr: std::ptr::null_mut() })
            };
            std::thread::sleep(Duration::from_micros(300));
        }
    });
    while !storm.is_finished() {
        faults.jump(&program, 5);
        faults.clear(&program);
    }
    storm.join().unwrap();
    assert_eq!(program.ask("signals"), sent);
    kill(Pid::from_raw(pid), Signal::SIGTRAP).unwrap();
    assert_eq!(program.ask("signals"), sent + 1, "its own SIGTRAP handler is still installed");
}

fn an_unread_offset_is_not_reported() {
    let (faults, mut program) = (ClockFaults::new(), Program::role("sleeper"));
    program.ask("signals");
    assert_eq!(faults.jump(&program, 60), None);
    assert_eq!(faults.last_read(&program), None);
    program.ask("monotonic");
    assert_eq!(faults.last_read(&program), None, "the monotonic clock has no fault");
    program.ask("ask");
    assert_eq!(faults.last_read(&program), Some(60 * SECOND));
    faults.jump(&program, 90);
    assert_eq!(faults.last_read(&program), None, "the new offset has not been read");
    faults.clear(&program);
}

fn a_process_that_dies_is_an_error() {
    let _turn = turn_to_spin();
    let faults = ClockFaults::new();
    let program = Program::role("teller");
    let identity = program.identity();
    drop(program);
    let error =
        faults.try_set_fault(identity, Some(ClockFault::Bump { delta_ms: 1 })).unwrap_err().to_string();
    assert!(error.contains("exited"), "{error}");
    assert_eq!(faults.try_set_fault(identity, None), Ok(Some(0)), "no process is left");
    // The pid belongs to another process now.
    let program = Program::role("teller");
    let earlier = Identity { start: program.identity().start - 1, ..program.identity() };
    assert!(faults.try_set_fault(earlier, Some(ClockFault::Bump { delta_ms: 60_000 })).is_err());
    for pause in 0..30 {
        let mut program = Program::role("spinner");
        let identity = program.identity();
        let killer = std::thread::spawn(move || {
            std::thread::sleep(Duration::from_micros(100 * pause));
            program.child.kill().unwrap();
            program.child.wait().unwrap();
        });
        let began = Instant::now();
        let _ = faults.try_set_fault(identity, Some(ClockFault::Bump { delta_ms: 1 }));
        assert!(began.elapsed() < Duration::from_secs(5));
        killer.join().unwrap();
    }
    let absurd = ClockFault::Bump { delta_ms: i64::MAX };
    assert!(matches!(faults.try_set_fault(program.identity(), Some(absurd)), Err(ClockError::OutOfRange(_))));
}

fn a_stopped_process_stays_stopped() {
    let _turn = turn_to_spin();
    let (faults, mut program) = (ClockFaults::new(), Program::role("spinner"));
    let pid = program.pid();
    let is_stopped = || {
        let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap();
        stat.rsplit_once(") ").unwrap().1.starts_with('T')
    };
    program.ask("turns");
    kill(Pid::from_raw(pid), Signal::SIGSTOP).unwrap();
    eventually("the process is stopped", is_stopped);
    assert_eq!(faults.jump(&program, 60), None, "a stopped process reads no clock");
    eventually("the process is stopped", is_stopped);
    kill(Pid::from_raw(pid), Signal::SIGCONT).unwrap();
    assert_near(program.ahead("ask"), 60 * SECOND, DELAY_MAX);
    kill(Pid::from_raw(pid), Signal::SIGSTOP).unwrap();
    eventually("the process is stopped", is_stopped);
    faults.clear(&program);
    eventually("the process is stopped", is_stopped);
    kill(Pid::from_raw(pid), Signal::SIGCONT).unwrap();
    assert_near(program.ahead("ask"), 0, DELAY_MAX);
    // A stop signal that arrives while the clock is being set still stops the process.
    for _ in 0..20 {
        let stopper = std::thread::spawn(move || kill(Pid::from_raw(pid), Signal::SIGSTOP).unwrap());
        faults.jump(&program, 5);
        faults.clear(&program);
        stopper.join().unwrap();
        eventually("the process is stopped", is_stopped);
        kill(Pid::from_raw(pid), Signal::SIGCONT).unwrap();
        assert_near(program.ahead("ask"), 0, DELAY_MAX);
    }
}

fn a_sleeping_thread_is_no_obstacle() {
    let folder = tempfile::tempdir().unwrap();
    let fifo = folder.path().join("fifo");
    nix::unistd::mkfifo(&fifo, nix::sys::stat::Mode::S_IRWXU).unwrap();
    let mut command = Command::new(std::env::current_exe().unwrap());
    let (faults, mut program) =
        (ClockFaults::new(), Program::start(command.env(ROLE, "blocked").env(FIFO, &fifo)));
    let tasks = format!("/proc/{}/task", program.pid());
    let is_sleeping = || {
        std::fs::read_dir(&tasks).unwrap().any(|task| {
            let stat = std::fs::read_to_string(task.unwrap().path().join("stat")).unwrap_or_default();
            stat.rsplit_once(") ").is_some_and(|(_, state)| state.starts_with('D'))
        })
    };
    eventually("a thread is in uninterruptible sleep", is_sleeping);
    for seconds in [-60, 60] {
        faults.jump(&program, seconds);
        assert_near(program.ahead("ask"), seconds * SECOND, DELAY_MAX);
        faults.clear(&program);
        assert_near(program.ahead("ask"), 0, DELAY_MAX);
    }
    assert!(is_sleeping() && program.ask("turns") == 0);
    faults.jump(&program, 60);
    drop(std::fs::OpenOptions::new().write(true).open(&fifo).unwrap());
    eventually("the thread goes on", || program.ask("turns") == 1);
    assert_near(program.ahead("ask"), 60 * SECOND, DELAY_MAX);
}

fn children_have_the_offset_of_their_parents() {
    let (faults, mut program) = (ClockFaults::new(), Program::role("teller"));
    program.ask("fork");
    assert_near(program.ahead("ask child"), 0, DELAY_MAX);
    faults.jump(&program, 60);
    assert_near(program.ahead("ask child"), 60 * SECOND, DELAY_MAX);
    assert_near(program.ahead("ask"), 60 * SECOND, DELAY_MAX);
    // A child that is forked while the clock is wrong inherits the offset, which is removed from both.
    program.ask("fork");
    assert_near(program.ahead("ask child"), 60 * SECOND, DELAY_MAX);
    faults.clear(&program);
    assert_near(program.ahead("ask child"), 0, DELAY_MAX);
    faults.jump(&program, -60);
    assert_near(program.ahead("ask child"), -60 * SECOND, DELAY_MAX);
    faults.clear(&program);
    assert_near(program.ahead("ask child"), 0, DELAY_MAX);
}

fn a_later_program_is_patched() {
    let (faults, mut program) = (ClockFaults::new(), Program::role("changer"));
    faults.jump(&program, 60);
    program.send("change");
    eventually("the new program has the offset", || (program.ahead("ask") - 60 * SECOND).abs() < DELAY_MAX);
    faults.clear(&program);
    assert_near(program.ahead("ask"), 0, DELAY_MAX);
    // The same behind a shell, which waits for it.
    let teller = std::env::current_exe().unwrap();
    let mut shell = Program::start(
        Command::new("/bin/sh")
            .args(["-c", "read line; \"$0\"; exit 3", teller.to_str().unwrap()])
            .env(ROLE, "teller"),
    );
    faults.jump(&shell, -60);
    shell.send("go");
    eventually("the new program has the offset", || (shell.ahead("ask") - -60 * SECOND).abs() < DELAY_MAX);
    faults.clear(&shell);
    assert_near(shell.ahead("ask"), 0, DELAY_MAX);
}

fn a_wait_by_the_wall_clock_is_refused() {
    let (faults, mut program) = (ClockFaults::new(), Program::role("teller"));
    program.ask("wait by the wall clock");
    eventually("it waits", || program.ask("turns") > 0);
    for seconds in [5, -5] {
        let refused =
            faults.try_set_fault(program.identity(), Some(ClockFault::Bump { delta_ms: 1000 * seconds }));
        let why = refused.expect_err("the kernel measures its waits on the real clock").to_string();
        assert!(why.contains(UNFIT) && why.contains("pthread_cond_timedwait"), "{why}");
        assert_near(program.ahead("ask"), 0, DELAY_MAX);
        assert_eq!(faults.last_read(&program), Some(0), "no process has read a wrong time");
        program.ask("waited");
        let mut waits = vec![];
        eventually("two waits end", || {
            waits.extend(Some(program.ask("waited")).filter(|ms| *ms >= 0));
            waits.len() == 2
        });
        // The first one may have begun before the fault was refused. If the clock had jumped all the same,
        // the second one would take 6 s, or no time at all.
        assert!((900..5_900).contains(&waits[1]), "a wait of a second took {} ms", waits[1]);
    }
    faults.clear(&program);
}

fn a_later_wait_by_the_wall_clock_ends_the_fault() {
    let (faults, mut program) = (ClockFaults::new(), Program::role("teller"));
    faults.jump(&program, 60);
    assert_near(program.ahead("ask"), 60 * SECOND, DELAY_MAX);
    program.ask("wait by the wall clock");
    eventually("its clock is right", || program.ahead("ask").abs() < DELAY_MAX);
    let last_read = faults.runtime.block_on(faults.clocks.clock(&faults.node, program.identity()));
    assert!(
        last_read.is_err_and(|why| why.to_string().contains(UNFIT)),
        "the trial must not count the fault as a hit"
    );
    faults.clear(&program);
    assert_eq!(faults.last_read(&program), Some(0));
    assert!(
        faults.try_set_fault(program.identity(), Some(ClockFault::Bump { delta_ms: 5 })).is_err(),
        "the wait is remembered"
    );
}

fn etcd_logs_the_wrong_time() {
    let Some(etcd) = needs::find("etcd") else { return };
    let folder = tempfile::tempdir().unwrap();
    let log = folder.path().join("log");
    let mut command = Command::new(etcd);
    let url = |port: u16| format!("http://127.0.0.1:{port}");
    let (client, peer) = (url(free_port()), url(free_port()));
    command.args(["--logger=zap", "--log-outputs=stderr", "--name=n1", "--data-dir=data"]);
    command.args(["--listen-client-urls", &client, "--advertise-client-urls", &client]);
    command.args(["--listen-peer-urls", &peer, "--initial-advertise-peer-urls", &peer]);
    command.args(["--initial-cluster", &format!("n1={peer}")]).current_dir(&folder);
    let etcd = Program::start(command.stderr(std::fs::File::create(&log).unwrap()));
    let written = || std::fs::read_to_string(&log).unwrap();
    eventually("etcd serves", || written().contains("serving client traffic"));
    let ahead = |what: &str| {
        let text = written();
        let line = text.lines().find(|line| line.contains(what)).unwrap_or_else(|| panic!("{what}: {text}"));
        let day = 86_400;
        (second_of_day(line) - now() / SECOND % day + day + day / 2) % day - day / 2
    };
    assert!(ahead("serving client traffic").abs() < 30);
    let faults = ClockFaults::new();
    faults.jump(&etcd, -600);
    eventually("etcd reads its clock", || faults.last_read(&etcd) == Some(-600 * SECOND));
    kill(Pid::from_raw(etcd.pid()), Signal::SIGTERM).unwrap();
    eventually("etcd logs the signal", || written().contains("received signal"));
    let offset = ahead("received signal");
    assert!((offset + 600).abs() < 30, "{offset} seconds ahead");
}

/// The time of day of a line of etcd's log, which begins with `{"level":"info","ts":"2026-11-26T22:05:46.`.
fn second_of_day(line: &str) -> i64 {
    let ts = line.split("\"ts\":\"").nth(1).unwrap_or_else(|| panic!("no time in {line}"));
    let part = |at: usize| ts[at..at + 2].parse::<i64>().unwrap();
    part(11) * 3600 + part(14) * 60 + part(17)
}

#[track_caller]
fn eventually(what: &str, mut is_so: impl FnMut() -> bool) {
    let limit = Instant::now() + Duration::from_secs(30);
    while !is_so() {
        assert!(Instant::now() < limit, "timeout: {what}");
        std::thread::sleep(Duration::from_millis(10));
    }
}

fn free_port() -> u16 {
    std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port()
}
