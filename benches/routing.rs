//! Measures how fast messages between Maelstrom nodes are routed, and how late they arrive.
//!
//! `cargo bench --bench routing`. This program is also the node: it passes each message on to the next node of
//! a ring. Rates are per second of CPU time of Elenchus and all nodes together, which is the rate on one core.

use std::io::{BufRead, BufReader, BufWriter, Write};
use std::process::Command;
use std::time::{SystemTime, UNIX_EPOCH};
use std::{env, fs, io};

fn main() {
    if let [_, role, nodes, window] = &env::args().collect::<Vec<_>>()[..]
        && role == "node"
    {
        return node(nodes.parse().expect("a number"), window.parse().expect("a number"));
    }
    for (nodes, window, latency) in [(5, 1, 0), (5, 100, 0), (25, 10, 0), (25, 10, 100)] {
        run(nodes, window, latency);
    }
}

/// The text between a key and the next comma, quote or brace.
fn after<'l>(line: &'l str, key: &str) -> Option<&'l str> {
    line.split_once(key)?.1.split([',', '"', '}', '\n']).next()
}

/// Starts `window` messages on their way. Every 16th arrival is logged with its delay in microseconds.
fn node(nodes: usize, window: usize) {
    let (mut input, mut output) = (BufReader::new(io::stdin().lock()), BufWriter::new(io::stdout().lock()));
    let (mut line, mut address) = (String::new(), String::new());
    for count in 0.. {
        line.clear();
        if input.read_line(&mut line).expect("a line") == 0 {
            return;
        }
        let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("a clock").as_micros();
        if let Some(id) = after(&line, "\"node_id\":\"n") {
            let (client, next) = (after(&line, "\"src\":\""), id.parse::<usize>().expect("a number") + 1);
            let (client, body) = (client.expect("a sender"), r#"{"type":"init_ok","in_reply_to":1}"#);
            writeln!(output, r#"{{"src":"n{id}","dest":"{client}","body":{body}}}"#).expect("a pipe");
            address = format!(r#""src":"n{id}","dest":"n{}""#, next % nodes);
        } else if count % 16 == 0 {
            let sent: u128 = after(&line, "\"sent\":").and_then(|sent| sent.parse().ok()).expect("a time");
            io::stderr().write_all(format!("{}\n", now.saturating_sub(sent)).as_bytes()).expect("a pipe");
        }
        for _ in 0..if count == 0 { window } else { 1 } {
            writeln!(output, r#"{{{address},"body":{{"type":"ping","sent":{now}}}}}"#).expect("a pipe");
        }
        if input.buffer().is_empty() {
            output.flush().expect("a pipe");
        }
    }
}

/// The CPU seconds of all descendants that have ended.
fn cpu_time() -> f64 {
    let stat = fs::read_to_string("/proc/self/stat").expect("Linux");
    let fields = stat.rsplit(") ").next().expect("fields").split(' ');
    fields.skip(13).take(2).map(|ticks| ticks.parse::<f64>().expect("a number") / 100.0).sum()
}

fn run(nodes: usize, window: usize, latency: u64) {
    let store = env::temp_dir().join(format!("elenchus-routing-{}", std::process::id()));
    let flags = format!(
        "-w echo --rate 0 --time-limit 10 --node-count {nodes} --latency {latency} node {nodes} {window}"
    );
    let mut command = Command::new(env!("CARGO_BIN_EXE_elenchus"));
    command.args(["maelstrom", "test", "--store"]).arg(&store).args(flags.split(' '));
    let before = cpu_time();
    let output =
        command.arg("--bin").arg(env::current_exe().expect("this program")).output().expect("Elenchus");
    let (seconds, printed) = (cpu_time() - before, String::from_utf8_lossy(&output.stdout));
    let servers = printed.split_once(":servers").expect("results").1;
    let messages: f64 = after(servers, ":recv-count ").and_then(|count| count.parse().ok()).expect("a count");
    let log = |node| fs::read_to_string(store.join(format!("latest/node-logs/n{node}.log"))).expect("a log");
    let logs: String = (0..nodes).map(log).collect();
    let mut delays: Vec<u64> = logs.lines().filter_map(|line| line.parse().ok()).collect();
    delays.sort_unstable();
    println!(
        "{nodes} nodes, {window} messages in flight each, latency {latency} ms: {messages} messages, {:.0} per CPU \
         second, median delay {:.2} ms",
        messages / seconds,
        delays[delays.len() / 2] as f64 / 1000.0
    );
    #[expect(clippy::disallowed_methods, reason = "a directory of this benchmark")]
    fs::remove_dir_all(store).expect("our own directory");
}
