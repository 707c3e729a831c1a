//! All runs: the index of a campaign, `serve` and `store prune`.

#[path = "../../common/devtools.rs"]
pub(crate) mod devtools;
mod index;
mod pages;
mod prune;
mod serve;

use crate::common::live::signal;
use crate::common::{Store, program_command, text};
use nix::sys::signal::Signal;
use serde_json::json;
use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};
use std::time::{Duration, Instant};
use tempfile::NamedTempFile;

/// Text that must stay text in HTML and in Markdown.
const HOSTILE: &str =
    "</pre></script><img src=x onerror=\"window.hacked=1\"><!-- ' | ` [a](//b) **c** \u{202e}\0\n\n# d";

/// A short simulated campaign whose trials are valid.
const QUIET: &str = "campaign --sim --nemesis none --time-limit 2s --rate 20 --seed 1 --jobs 1";

#[track_caller]
fn write(path: impl AsRef<Path>, content: impl AsRef<[u8]>) {
    fs::create_dir_all(path.as_ref().parent().unwrap()).unwrap();
    fs::write(path, content).unwrap();
}

/// Writes a trial that ended on this day of January 2020, with `text` as its name, workload, class and reason.
fn trial(store: &Store, path: &str, validity: &str, day: u32, text: &str) -> PathBuf {
    let (directory, time) = (store.0.join("store").join(path), format!("2020-01-{day:02}T00:00:00.000Z"));
    let faults = json!({ "by_kind": { text: { "hit": [{}] }, "pause": { "hit": [] } } });
    let verdicts = json!([
        { "checker": text, "validity": validity, "class": text, "why": text, "anomalies": [{ "class": "milder" }] },
        { "checker": "faults", "validity": "valid", "why": "", "figures": faults },
    ]);
    for (name, content) in [
        ("plan.json", json!({ "name": text, "workload": text, "seed": day, "again": text })),
        ("trial.json", json!({ "began": time, "ended": time, "end": "completed" })),
        ("verdicts.json", json!({ "version": 1, "validity": validity, "verdicts": verdicts })),
    ] {
        write(directory.join(name), content.to_string());
    }
    directory
}

/// Writes the results of a campaign with two trials of each verdict and `text` in every field.
fn campaign(store: &Store, path: &str, text: &str) {
    let mut lines =
        vec![json!({ "version": 1, "name": text, "program": "0.1.0", "first": text, "trials": 12 })];
    for (trial, end) in
        ["invalid", "unknown", "broken", "valid", "valid", "valid"].repeat(2).iter().enumerate()
    {
        let found = Vec::from_iter((trial % 6 < 2).then(|| json!({ "checker": text, "class": text })));
        lines.push(json!({
            "trial": trial, "workload": text, "nemesis": text, "seed": trial, "end": end, "found": found,
            "why": text, "operations": 1, "ok": 1, "hit": [text], "ms": 1, "again": text,
        }));
    }
    let lines: Vec<String> = lines.iter().map(|line| format!("{line}\n")).collect();
    write(store.0.join("store").join(path).join("results.jsonl"), lines.concat());
}

/// The links of a page to other files. They must be relative, and their targets must exist.
#[track_caller]
fn links(page: &Path) -> Vec<String> {
    let html = fs::read_to_string(page).unwrap();
    let all =
        html.split("<a ").skip(1).map(|tag| tag.split("href=\"").nth(1).unwrap().split('"').next().unwrap());
    let links: Vec<String> = all.filter(|href| !href.starts_with('#')).map(str::to_owned).collect();
    for link in &links {
        assert!(!link.starts_with('/') && page.with_file_name(link).is_file(), "dead link: {link}");
    }
    links
}

#[track_caller]
pub fn wait_until(what: &str, mut is_so: impl FnMut() -> bool) {
    let began = Instant::now();
    while !is_so() {
        assert!(began.elapsed() < Duration::from_secs(120), "{what}: not within two minutes");
        std::thread::sleep(Duration::from_millis(50));
    }
}

/// The program, which is killed at the end of the test, and the file with its standard error.
pub struct Process(Child, NamedTempFile);

impl Process {
    pub fn start(store: &Store, words: &str) -> Process {
        let (mut command, errors) = (program_command(), NamedTempFile::new().unwrap());
        command.args(words.split_whitespace()).current_dir(&store.0);
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(errors.reopen().unwrap());
        Process(command.spawn().unwrap(), errors)
    }

    pub fn end(&mut self, with: Signal) -> Option<i32> {
        signal(self.0.id(), with);
        wait_until("the end of the program", || self.0.try_wait().unwrap().is_some());
        self.0.wait().unwrap().code()
    }

    pub fn errors(&self) -> String {
        text(&fs::read(self.1.path()).unwrap())
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Starts a live trial in which `n3` is paused until the test ends it. Returns its address in the server.
fn start_live_trial(store: &Store, server: &Server) -> (Process, String) {
    let schedule = "[[schedule]]\nat = \"200ms\"\nfor = \"200s\"\nfault = { pause = { nodes = [\"n3\"] } }\n";
    write(store.0.join("live.toml"), format!("nodes = 3\nrate = 50\ntime-limit = \"300s\"\n{schedule}"));
    let process = Process::start(store, "test live.toml");
    wait_until("a running trial", || server.page("/").contains(">live view</a>"));
    let (root, trial) = (store.0.join("store").canonicalize().unwrap(), store.0.join("store/current"));
    (process, trial.canonicalize().unwrap().strip_prefix(root).unwrap().display().to_string())
}

/// `elenchus serve` on a free port of loopback.
pub struct Server {
    _process: Process,
    address: String,
}

/// The status, the headers in lower case, and the body of a response.
type Response = (u16, String, Vec<u8>);

impl Server {
    pub fn start(store: &Store) -> Server {
        fs::create_dir_all(store.0.join("store")).unwrap();
        let (mut process, mut line) =
            (Process::start(store, "serve --listen 0 --allow-host ci.test"), String::new());
        BufReader::new(process.0.stdout.as_mut().unwrap()).read_line(&mut line).unwrap();
        let address = line.split('/').nth(2).unwrap_or_else(|| panic!("no address: {line}")).to_owned();
        assert!(address.starts_with("127.0.0.1:"), "{line}");
        Server { _process: process, address }
    }

    /// Sends a request whose path is not normalised. HTTP/1.0 has no chunks to decode.
    fn request(&self, method: &str, path: &str, headers: &str) -> Response {
        let (mut stream, mut bytes) = (TcpStream::connect(&self.address).unwrap(), Vec::new());
        stream.set_read_timeout(Some(Duration::from_secs(120))).unwrap();
        stream.write_all(format!("{method} {path} HTTP/1.0\r\n{headers}\r\n").as_bytes()).unwrap();
        stream.read_to_end(&mut bytes).unwrap();
        let body = bytes.split_off(bytes.windows(4).position(|end| end == b"\r\n\r\n").unwrap() + 4);
        let head = text(&bytes).to_lowercase();
        (head[9..12].parse().unwrap(), head, body)
    }

    fn get(&self, path: &str) -> Response {
        self.request("GET", path, "Host: localhost\r\n")
    }

    #[track_caller]
    pub fn page(&self, path: &str) -> String {
        let (status, _, body) = self.get(path);
        assert_eq!(status, 200, "{path}: {}", text(&body));
        text(&body)
    }
}
