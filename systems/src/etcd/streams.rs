//! Watch streams. They are read only during a poll, so a client that polls rarely slows the server down.

use super::codec::encode;
use super::coordination::change;
use super::gateway::Gateway;
use super::locks::number;
use crate::http::duplex::Duplex;
use elenchus_core::coordination::{Key, Message, Open, Poll, Reply, key_name};
use elenchus_core::outcome::Outcome;
use serde_json::{Value as Json, json};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::{Instant, timeout, timeout_at};

/// A poll with a message ends after so long without another.
const LINGER: Duration = Duration::from_millis(1);

/// The streams of one client, each with the token that opened it.
#[derive(Default)]
pub(super) struct Streams(BTreeMap<u32, (Duplex, Option<String>)>);

impl Streams {
    pub async fn open(&mut self, gateway: &Gateway, prefix: &str, open: &Open) -> Outcome<Reply> {
        self.0.remove(&open.stream);
        let [key, end] = [0, Key::MAX].map(|key| encode(key_name(prefix, key)));
        let create =
            |start| json!({ "create_request": { "key": key, "range_end": end, "start_revision": start } });
        let requests = open.watches.iter().map(|start| create(start).to_string()).collect();
        match timeout(Duration::from_millis(open.wait_ms), gateway.stream("/v3/watch", requests)).await {
            Ok(Ok(stream)) if stream.0.lines.status() == 200 => {
                self.0.insert(open.stream, stream);
                Outcome::Ok(Reply::Done)
            }
            Ok(Ok((stream, _))) => Outcome::not_done(format!("status {}", stream.lines.status())),
            Ok(Err(error)) => Outcome::not_done(error.to_string()),
            Err(_) => Outcome::not_done("the stream was not confirmed in time"),
        }
    }

    pub async fn poll(&mut self, gateway: &Gateway, prefix: &str, poll: &Poll) -> Vec<Message> {
        let Some((mut stream, token)) = self.0.remove(&poll.stream) else {
            return vec![Message::Closed("the stream is not open".into())];
        };
        if poll.progress {
            stream.write(json!({ "progress_request": {} }).to_string());
        }
        let (mut messages, deadline) = (Vec::new(), Instant::now() + Duration::from_millis(poll.wait_ms));
        while messages.len() < poll.limit {
            let until = if messages.is_empty() { deadline } else { deadline.min(Instant::now() + LINGER) };
            messages.push(match timeout_at(until, stream.lines.next()).await {
                Ok(Ok(Some(line))) => message(prefix, &line).unwrap_or_else(|| {
                    // etcd 3.4 gives the same reason for an expired token as for a missing permission.
                    gateway.forget(token.clone());
                    Message::Closed(String::from_utf8_lossy(&line[..line.len().min(500)]).into())
                }),
                Ok(_) => Message::Closed("the connection was lost".into()),
                Err(_) => break,
            });
            if let Some(Message::Closed(_)) = messages.last() {
                return messages;
            }
        }
        self.0.insert(poll.stream, (stream, token));
        messages
    }
}

/// `None` for an error, and for anything else after which the stream cannot be trusted to be complete.
fn message(prefix: &str, line: &[u8]) -> Option<Message> {
    let line: Json = serde_json::from_slice(line).ok()?;
    let result = line.get("result")?;
    let revision = number(&result["header"]["revision"]);
    // etcd numbers the watches of a stream from 0, and uses -1 for all of them.
    let watch = usize::try_from(number(&result["watch_id"]).unwrap_or(0)).ok();
    Some(if result["canceled"] == true {
        Message::Compacted {
            watch: watch?,
            revision: number(&result["compact_revision"]).filter(|it| *it > 0)?,
        }
    } else if result["created"] == true {
        Message::Created { watch: watch?, revision: revision? }
    } else if let Some(watch) = watch {
        let events = result["events"].as_array().into_iter().flatten();
        let changes = events.map(|event| change(prefix, &event["kv"], event["type"] != "DELETE"));
        Message::Events { watch, changes: changes.collect::<Option<_>>()? }
    } else {
        Message::Progress(revision?)
    })
}
