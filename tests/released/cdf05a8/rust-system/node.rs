//! The store: JSON lines over TCP. The first node holds all keys, and the others forward requests
//! to it.
//!
//! The first node acknowledges a write once it is synced to the log. Reads wait for the writer's
//! lock, so they never return a value that a crash could lose. The bug: without a log, all keys are
//! lost when the node is killed.

use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::fs::{File, OpenOptions};
use std::io::{self, BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::process::ExitCode;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

/// How long the first node may take to answer another node.
const ANSWER_MAX: Duration = Duration::from_secs(2);

/// Runs a node until it is killed. Arguments: the address to listen on, the address of the first node (`-`:
/// this is the first node), the path of the log (`-`: none).
pub fn run(arguments: &[String]) -> ExitCode {
    let [listen, first, log] = arguments else {
        eprintln!("usage: LISTEN FIRST LOG");
        return ExitCode::from(254);
    };
    match serve(listen, first, log) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{listen}: {error}");
            ExitCode::FAILURE
        }
    }
}

fn serve(listen: &str, first: &str, log: &str) -> io::Result<()> {
    let role = Arc::new(match first {
        "-" => Role::First(Mutex::new(Store::open(log)?)),
        first => Role::Other(first.to_owned()),
    });
    for stream in TcpListener::bind(listen)?.incoming() {
        let (stream, role) = (stream?, role.clone());
        // Closing the connection tells the client about the error.
        std::thread::spawn(move || drop(serve_connection(stream, &role)));
    }
    Ok(())
}

enum Role {
    First(Mutex<Store>),
    Other(String),
}

/// Answers the requests of one connection, one after the other.
fn serve_connection(stream: TcpStream, role: &Role) -> io::Result<()> {
    let mut answers = stream.try_clone()?;
    let mut connection = None;
    for line in BufReader::new(stream).lines() {
        let line = line?;
        let request: Value = serde_json::from_str(&line)?;
        let answer = match role {
            _ if request["op"] == "role" => json!({ "leads": matches!(role, Role::First(_)) }),
            Role::First(store) => store.lock().unwrap_or_else(PoisonError::into_inner).execute(&request)?,
            Role::Other(first) => forward(first, &mut connection, &line)?,
        };
        answers.write_all(format!("{answer}\n").as_bytes())?;
    }
    Ok(())
}

/// Forwards a request to the first node. After an error it is unknown whether the node executed it.
fn forward(first: &str, connection: &mut Option<BufReader<TcpStream>>, line: &str) -> io::Result<Value> {
    let stream = match connection {
        Some(stream) => stream,
        None => match connect(first) {
            Ok(stream) => connection.insert(BufReader::new(stream)),
            Err(error) => return Ok(json!({ "not-done": format!("the first node: {error}") })),
        },
    };
    stream.get_mut().write_all(format!("{line}\n").as_bytes())?;
    let mut answer = String::new();
    match stream.read_line(&mut answer)? {
        0 => Err(io::ErrorKind::UnexpectedEof.into()),
        _ => Ok(serde_json::from_str(&answer)?),
    }
}

fn connect(first: &str) -> io::Result<TcpStream> {
    let address = first.parse().map_err(io::Error::other)?;
    let stream = TcpStream::connect_timeout(&address, ANSWER_MAX)?;
    stream.set_read_timeout(Some(ANSWER_MAX))?;
    Ok(stream)
}

/// All keys, and the log from which they are restored.
struct Store {
    keys: BTreeMap<String, Value>,
    log: Option<File>,
}

impl Store {
    fn open(log: &str) -> io::Result<Store> {
        if log == "-" {
            return Ok(Store { keys: BTreeMap::new(), log: None });
        }
        let text = std::fs::read_to_string(log).or_else(|error| match error.kind() {
            io::ErrorKind::NotFound => Ok(String::new()),
            _ => Err(error),
        })?;
        // An unterminated last line was never acknowledged. Remove it, or the next line would be
        // appended to it.
        let whole = text.rfind('\n').map_or(0, |end| end + 1);
        let mut keys = BTreeMap::new();
        for line in text[..whole].lines() {
            let (key, value): (String, Value) = serde_json::from_str(line)?;
            keys.insert(key, value);
        }
        let file = OpenOptions::new().create(true).append(true).open(log)?;
        file.set_len(whole as u64)?;
        Ok(Store { keys, log: Some(file) })
    }

    /// Executes a request. After an error the log may be damaged, and the request is not answered.
    fn execute(&mut self, request: &Value) -> io::Result<Value> {
        let key = request["key"].as_str().unwrap_or_default();
        let now = self.keys.get(key).cloned().unwrap_or(Value::Null);
        let next = match request["op"].as_str() {
            Some("get") => return Ok(json!({ "value": now })),
            Some("cas") if now != request["from"] => return Ok(json!({ "refused": now })),
            Some("put") => request["value"].clone(),
            Some("cas") => request["to"].clone(),
            Some("append") => {
                json!(format!("{}{}", now.as_str().unwrap_or(""), request["text"].as_str().unwrap_or("")))
            }
            Some("delete") => Value::Null,
            _ => return Ok(json!({ "not-done": "an unknown request" })),
        };
        if let Some(log) = &mut self.log {
            log.write_all(format!("{}\n", json!([key, next])).as_bytes())?;
            log.sync_data()?;
        }
        self.keys.insert(key.to_owned(), next);
        Ok(json!({}))
    }
}
