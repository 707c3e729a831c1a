//! A test node: this executable, started by the supervisor, which carries out commands that it receives over
//! TCP.
//!
//! Commands, one on each line: `ping`, `dial ADDRESS` (a new connection to another node, and an answer),
//! `dial-patiently ADDRESS` (the same with a long timeout, where no timeout is expected),
//! `send-word ADDRESS WORD` (over a connection that stays open), `is-open ADDRESS` (whether that connection
//! is), `resets` (how many connections from others were reset), `note WORD`, `notes`, `daemon` (leaves a
//! detached grandchild), `fork FILE` (a child in a session of its own, which counts in that file),
//! `spawn-many` (starts children in sessions of their own, without end), `allocate MIB` (of memory), `getenv
//! NAME`, `time`, `exit CODE`; and those of [`traffic`].

use crate::traffic;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::time::{Duration, SystemTime};

/// The environment variable that makes this executable a test node.
pub const ROLE: &str = "ELENCHUS_TOY";
/// The environment variable that contains the address to listen on.
pub const LISTEN: &str = "ELENCHUS_TOY_LISTEN";

/// The environment variable that contains the file of a counter.
pub const FILE: &str = "ELENCHUS_TOY_FILE";

static NOTES: Mutex<Vec<String>> = Mutex::new(vec![]);
static ALLOCATED: Mutex<Vec<Vec<u8>>> = Mutex::new(vec![]);
static RESETS: AtomicUsize = AtomicUsize::new(0);
static CONNECTIONS: Mutex<BTreeMap<SocketAddr, TcpStream>> = Mutex::new(BTreeMap::new());

/// Plays the role that the environment names.
pub fn play(role: &str) -> ! {
    match role {
        "node" => serve(),
        // It exits at once, so that the sleeper is an orphan.
        "forker" => {
            let mut sleeper = Command::new("/proc/self/exe");
            sleeper.env(ROLE, "sleeper").process_group(0);
            sleeper.spawn().expect("the sleeper starts");
            std::process::exit(0)
        }
        "counter" => count(),
        "spawner" => spawn_many(),
        // Like `pg_ctl start`: the node has a session of its own, and its parent exits.
        "launcher" => {
            let mut node = Command::new("/proc/self/exe");
            node.env(ROLE, "node");
            // SAFETY: one system call between fork and exec.
            unsafe { node.pre_exec(|| nix::unistd::setsid().map(|_| ()).map_err(Into::into)) };
            node.spawn().expect("the node starts");
            std::process::exit(0)
        }
        "sleeper" => loop {
            // It ends with the trial.
            std::thread::sleep(Duration::from_secs(60));
        },
        other => panic!("no such role: {other}"),
    }
}

/// The count is the length of the file. A file that is rewritten is empty between truncation and write, and a
/// reader would see the count fall.
fn count() -> ! {
    let path = std::env::var(FILE).expect("a file for the counter");
    let mut file = File::options().create(true).append(true).open(path).expect("a file of this test");
    loop {
        file.write_all(b".").expect("a file of this test");
        std::thread::sleep(Duration::from_millis(5));
    }
}

/// Starts a child every 2 ms, for some seconds at most. Prints a line once the first one exists.
fn spawn_many() -> ! {
    for turn in 0..2_000 {
        // SAFETY: this process has a single thread.
        if let Ok(nix::unistd::ForkResult::Child) = unsafe { nix::unistd::fork() } {
            let _ = nix::unistd::setsid();
            break;
        }
        if turn == 0 {
            println!();
        }
        std::thread::sleep(Duration::from_millis(2));
    }
    // Only a limit: the trial kills the process long before.
    std::thread::sleep(Duration::from_secs(60));
    std::process::exit(0)
}

fn serve() -> ! {
    let address = std::env::var(LISTEN).expect("an address to listen on").parse().expect("an address");
    traffic::receive_datagrams(address);
    let listener = TcpListener::bind(address).expect("a free address");
    loop {
        let (stream, _) = listener.accept().expect("a connection");
        std::thread::spawn(move || handle_connection(stream));
    }
}

fn handle_connection(stream: TcpStream) {
    let mut writer = stream.try_clone().expect("a second descriptor");
    let mut lines = BufReader::new(stream);
    let mut line = String::new();
    loop {
        match lines.read_line(&mut line) {
            Ok(0) => return,
            Ok(_) => {}
            Err(_) => {
                RESETS.fetch_add(1, SeqCst);
                return;
            }
        }
        let answer = line.trim_end();
        if let Some(kib) = answer.strip_prefix("stream ") {
            return traffic::receive_stream(lines, kib.parse().expect("a number"), writer);
        }
        if let Some(answer) = carry_out(answer)
            // One write: a separate newline would wait for a delayed acknowledgement, and prolong each round trip.
            && writer.write_all(format!("{answer}\n").as_bytes()).is_err()
        {
            return;
        }
        line.clear();
    }
}

fn carry_out(line: &str) -> Option<String> {
    let words: Vec<&str> = line.split(' ').collect();
    if let Some(answer) = traffic::carry_out(&words) {
        return Some(answer);
    }
    let answer = match words[..] {
        ["ping"] => "pong".into(),
        ["dial", address] => dial(address, Duration::from_millis(400)),
        ["dial-patiently", address] => dial(address, Duration::from_secs(10)),
        ["send-word", address, word] => {
            send_word(address, word).map_or_else(|error| format!("cut: {error}"), |()| "sent".into())
        }
        ["is-open", address] => is_open(address).to_string(),
        ["resets"] => RESETS.load(SeqCst).to_string(),
        ["note", word] => {
            NOTES.lock().unwrap().push(word.into());
            return None;
        }
        ["notes"] => NOTES.lock().unwrap().join(","),
        ["daemon"] => {
            let mut forker = Command::new("/proc/self/exe");
            forker.env(ROLE, "forker");
            // SAFETY: one system call between fork and exec.
            unsafe { forker.pre_exec(|| nix::unistd::setsid().map(|_| ()).map_err(Into::into)) };
            forker.status().expect("the forker ends");
            "started".into()
        }
        ["fork", file] => {
            let mut counter = Command::new("/proc/self/exe");
            counter.env(ROLE, "counter").env(FILE, file);
            // SAFETY: one system call between fork and exec.
            unsafe { counter.pre_exec(|| nix::unistd::setsid().map(|_| ()).map_err(Into::into)) };
            let mut counter = counter.spawn().expect("the counter starts");
            std::thread::spawn(move || counter.wait());
            "forked".into()
        }
        ["allocate", mib] => {
            let mib: usize = mib.parse().expect("a number");
            ALLOCATED.lock().unwrap().push(vec![1; mib << 20]);
            "allocated".into()
        }
        ["spawn-many"] => {
            let mut spawner = Command::new("/proc/self/exe");
            let mut spawner = spawner.env(ROLE, "spawner").stdout(Stdio::piped()).spawn().expect("it starts");
            spawner.stdout.take().expect("a pipe").read_exact(&mut [0]).expect("it starts a child");
            std::thread::spawn(move || spawner.wait());
            "spawning".into()
        }
        ["time"] => {
            let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).expect("after 1970");
            since.as_secs().to_string()
        }
        ["getenv", name] => std::env::var(name).unwrap_or_default(),
        ["exit", code] => std::process::exit(code.parse().expect("a number")),
        _ => format!("unknown command `{line}`"),
    };
    Some(answer)
}

fn dial(address: &str, limit: Duration) -> String {
    ping(address, limit).map_or_else(|error| format!("cut: {error}"), |()| "reached".into())
}

fn ping(address: &str, limit: Duration) -> std::io::Result<()> {
    let mut stream = TcpStream::connect_timeout(&address.parse().expect("an address"), limit)?;
    stream.set_read_timeout(Some(limit))?;
    stream.write_all(b"ping\n")?;
    stream.read_exact(&mut [0; 5])
}

fn send_word(address: &str, word: &str) -> std::io::Result<()> {
    let address: SocketAddr = address.parse().expect("an address");
    let mut connections = CONNECTIONS.lock().unwrap();
    if let std::collections::btree_map::Entry::Vacant(vacant) = connections.entry(address) {
        vacant.insert(TcpStream::connect_timeout(&address, Duration::from_secs(20))?);
    }
    let stream = connections.get_mut(&address).expect("it was just connected");
    writeln!(stream, "note {word}")
}

/// Whether the connection to this address is still open; no data is ever received on it.
fn is_open(address: &str) -> bool {
    let connections = CONNECTIONS.lock().unwrap();
    let stream = &connections[&address.parse().expect("an address")];
    stream.set_nonblocking(true).expect("a socket");
    let end = stream.peek(&mut [0]);
    stream.set_nonblocking(false).expect("a socket");
    end.is_err_and(|error| error.kind() == std::io::ErrorKind::WouldBlock)
}
