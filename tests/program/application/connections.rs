//! Which servers a command can reach, and who can reach the trial's.

use super::{ASK, Ended, Project};
use crate::common::live::{User, command, is_root, signal, turn};
use crate::common::parallel::side_by_side;
use crate::common::verdicts::expect_why;
use crate::common::{is_here, ports, skip, text};
use nix::sys::signal::Signal;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::os::unix::net::UnixListener;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

/// A server of the developer's own, which only listens.
struct OwnServer(TcpListener);

impl OwnServer {
    fn new() -> OwnServer {
        OwnServer(ports::listener())
    }

    fn port(&self) -> u16 {
        self.0.local_addr().expect("bound").port()
    }

    /// What each connection so far has sent.
    fn received(&self) -> Vec<String> {
        self.0.set_nonblocking(true).expect("a socket");
        self.0.incoming().map_while(Result::ok).map(read_all).collect()
    }
}

fn read_all(mut stream: impl Read) -> String {
    let mut bytes = Vec::new();
    // A stopped connection ends with a reset.
    let _ = stream.read_to_end(&mut bytes);
    text(&bytes)
}

fn with_redis(user: User) -> Option<Project> {
    if is_here("redis-server") { Project::new(user) } else { None }
}

impl Project {
    fn with_script(&self, words: &str, script: &str) -> Ended {
        Ended::of(self.command(&format!("{words} -- bash -c")).arg(script))
    }
}

const PING: &str = "redis-cli -u $REDIS_URL ping";

#[test]
fn the_usual_port_of_this_machine_leads_to_the_server_of_the_trial() {
    side_by_side(
        [(User::Myself, "test"), (User::Nobody, "test"), (User::Nobody, "up")],
        |(user, subcommand)| {
            let Some(project) = with_redis(user) else { return };
            let own = OwnServer::new();
            let port = own.port();
            let script = format!(
                "for host in localhost 127.0.0.2 0.0.0.0 ::1; do redis-cli -h $host -p {port} incr visits; done; \
             echo visits: $(redis-cli -u $REDIS_URL get visits)"
            );
            let words = format!("{subcommand} --system redis --set cluster.role.server.ports.client={port}");
            project.with_script(&words, &script).expect(0, &["visits: 4"]);
            assert_eq!(own.received(), [""; 0]);
        },
    );
}

#[test]
fn another_server_of_the_same_kind_gets_no_request_unless_it_is_allowed() {
    side_by_side([User::Myself, User::Nobody], |user| {
        let Some(project) = with_redis(user) else { return };
        let own = OwnServer::new();
        let address = format!("127.0.0.1:{}", own.port());
        // Bash writes each line apart, and would die of SIGPIPE once the first has been stopped.
        let flush = format!(r"(printf '*1\r\n$7\r\nFLUSHDB\r\n' >/dev/tcp/127.0.0.1/{}); {PING}", own.port());
        let key = format!("application.allow-servers={address}");

        project.with_script("hunt --system redis", &flush).expect(2, &[&key]);
        project.with_script("up --system redis", &format!("{flush}; sleep 1")).expect(0, &[&key]);
        assert_eq!(own.received(), ["", ""]);

        project.with_script(&format!("test --system redis --set {key}"), &flush).expect(0, &[&address]);
        assert_eq!(own.received(), ["*1\r\n$7\r\nFLUSHDB\r\n"]);
    });
}

#[test]
fn a_command_that_misses_its_own_data_learns_where_it_was_led() {
    let Some(project) = with_redis(User::Myself) else { return };
    let port = crate::common::free_port();
    let words = format!("test --system redis --set cluster.role.server.ports.client={port}");
    project.with_script(&words, &format!("redis-cli -p {port} get seeded | grep yes")).expect(2, &[]);
    expect_why(project.verdicts().expect("command", "unknown"), "led to the trial's new server");
}

#[test]
fn a_unix_socket_is_guarded_too() {
    let Some(project) = with_redis(User::Myself) else { return };
    let path = project.store.0.join("dev");
    let own = UnixListener::bind(&path).expect("our own directory");
    project
        .with_script("test --system redis", &format!("redis-cli -s ../dev flushall; {PING}"))
        .expect(2, &[]);
    expect_why(project.verdicts().expect("command", "unknown"), &path.to_string_lossy());
    assert_eq!(read_all(own.accept().expect("the guard has dialled it").0), "");
}

#[test]
fn the_drivers_of_sql_databases_are_stopped_before_they_log_in() {
    side_by_side([("postgres", "psql -X"), ("mysql", "mariadb")], |(system, client)| {
        if crate::systems::binary(system).is_none() {
            return;
        }
        let Some(project) = Project::new(User::Myself) else { return };
        let own = OwnServer::new();
        let port = own.port();
        let served = std::thread::spawn(move || {
            let (mut stream, _) = own.0.accept().expect("the guard dials it");
            if system == "mysql" {
                stream.write_all(b"\x4a\0\0\0\x0a8.4.0\0").expect("it is open");
            }
            read_all(stream)
        });
        let script = format!("{client} -h 127.0.0.1 --port {port} </dev/null");
        let stopped = format!("stopped a connection to 127.0.0.1:{port}");
        project.with_script(&format!("test --system {system}"), &script).expect(2, &[&stopped]);
        assert_eq!(served.join().expect("it does not panic"), "");
    });
}

#[test]
fn other_traffic_passes_as_it_would_without_a_guard_and_is_listed() {
    let Some(project) = with_redis(User::Myself) else { return };
    let other = OwnServer::new();
    let port = other.port();
    let echo = std::thread::spawn(move || {
        let (stream, _) = other.0.accept().expect("the command connects");
        std::io::copy(&mut &stream, &mut &stream).expect("it ends in order")
    });
    project.write("traffic.py", include_str!("traffic.py"));
    let closed = crate::common::free_port();
    let script = format!("python3 traffic.py {port} {closed} && {PING}");
    let ended = project.with_script("test --system redis", &script);
    ended.expect(0, &[&format!("every run repeats that: 127.0.0.1:{port}\n")]);
    assert_eq!(echo.join().expect("it does not panic"), 5_000_000);
}

#[test]
#[ignore = "slow: the gate runs it"]
fn gate_only_the_summary_of_a_hunt_lists_the_other_servers() {
    let Some(project) = with_redis(User::Myself) else { return };
    let other = OwnServer::new();
    let script = format!("echo noisy; echo mail >/dev/tcp/127.0.0.1/{}; {PING}", other.port());
    // On a busy machine, the recordings take ten seconds, and a fault must follow them.
    let hunt = project.with_script("hunt --system redis --jobs 1 --budget 40s --fail-on invalid", &script);
    hunt.expect(0, &[&format!("every run repeats that: 127.0.0.1:{}", other.port())]);
    assert!(!hunt.said.contains("\nnoisy"), "{}", hunt.said);
}

#[test]
fn tests_that_use_a_container_engine_instead_of_the_cluster_are_refused() {
    let Some(project) = with_redis(User::Myself) else { return };
    let _engine = UnixListener::bind(project.directory().join("docker.sock")).expect("our own directory");
    let uses_engine = r#"python3 -c 'from socket import *; s = socket(AF_UNIX); s.connect("docker.sock"); s.send(b"GET /_ping HTTP/1.1\r\n\r\n")'"#;
    project
        .with_script("test --system redis", uses_engine)
        .expect(2, &["as with Testcontainers", "ELENCHUS_TRIAL_DIR"]);
    let uses_both = format!("{uses_engine} && {PING}");
    project.with_script("test --system redis", &uses_both).expect(0, &[]);
}

#[test]
fn an_entry_of_allow_servers_must_be_an_address() {
    let Some(project) = Project::new(User::Myself) else { return };
    for entry in ["redis://localhost:6380", "localhost:port"] {
        project
            .test(&format!("--set application.allow-servers={entry}"), "true")
            .expect(254, &["`HOST:PORT`"]);
    }
}

/// The program as a server, which ends when this is dropped.
struct Running(Child);

impl Running {
    /// Returns the word after `before` in its output.
    fn start(mut program: Command, before: &str) -> (Running, String) {
        let mut running = Running(program.stdout(Stdio::piped()).spawn().expect("the program starts"));
        let mut lines =
            BufReader::new(running.0.stdout.as_mut().expect("a pipe")).lines().map_while(Result::ok);
        let word =
            lines.find_map(|line| Some(line.split_once(before)?.1.split([' ', '/']).next()?.to_owned()));
        (running, word.expect("it prints its address"))
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        signal(self.0.id(), Signal::SIGTERM);
        let _ = self.0.wait();
    }
}

fn as_user(id: u32, script: &str) -> String {
    let mut shell = Command::new("setpriv");
    shell.args([&format!("--reuid={id}"), &format!("--regid={id}"), "--clear-groups", "bash", "-c", script]);
    text(&shell.current_dir("/").output().expect("setpriv starts").stdout)
}

const NOBODY: u32 = 65534;
/// The account `daemon`.
const ANOTHER_USER: u32 = 1;

#[test]
fn another_user_can_use_neither_the_servers_of_a_trial_nor_its_store() {
    if !is_root() {
        return skip("root", "only root can act as two users");
    }
    let Some(project) = with_redis(User::Nobody) else { return };
    let _turn = turn();
    let (_up, port) = Running::start(project.command("up --system redis"), "export REDIS_PORT=");
    let cli = format!("redis-cli -p {port}");
    assert!(!as_user(ANOTHER_USER, &format!("{cli} incr visits")).contains('1'));
    // A socket that is closed at once has no owner any more.
    as_user(
        ANOTHER_USER,
        &format!(r"for i in {{1..50}}; do printf 'INCR visits\r\n' >/dev/tcp/127.0.0.1/{port}; done"),
    );
    std::thread::sleep(Duration::from_millis(200));
    assert_eq!(as_user(NOBODY, &format!("{cli} incr visits")), "1\n");

    let store = format!("--store={}", project.store.0.display());
    let (_serve, address) =
        Running::start(command(User::Nobody, &["serve", &store, "--listen", "0"]), "http://");
    let get = format!("curl -s --noproxy '*' -o /dev/null -w '%{{http_code}}' http://{address}/");
    assert_eq!((as_user(NOBODY, &get), as_user(ANOTHER_USER, &get)), ("200".into(), "403".into()));
}

#[test]
fn a_command_reaches_the_trial_as_any_user_and_without_waiting_for_a_reply() {
    let Some(project) = Project::new(User::Myself) else { return };
    let user = if is_root() { "setpriv --reuid=1 --regid=1 --clear-groups" } else { "" };
    let put = r#"for i in {1..50}; do echo put $i >/dev/tcp/${JOBS_URL/://}; done"#;
    let script = format!("{user} bash -c '{put}'; until [ $({ASK} count) = 50 ]; do sleep 0.1; done");
    project.with_script("test campaign.toml --set application.timeout=30s", &script).expect(0, &[]);
}
