//! Reads and writes JSON lines: the format in which Elenchus records a trial while it runs.
//!
//! The first line is a [`Header`], every other line an event. The writer does not allocate for integers and
//! short vectors of them, since the event loop calls it between two operations. `docs/reference/formats.md` is the
//! specification.

mod plain_event;
mod read;
mod stream;

pub use read::read;
pub use stream::{Block, Stream};

pub(super) use read::read_into;

use super::fields::escape;
use super::json;
use super::text::push_u64;
use crate::event::Kind;
use crate::history::EventRef;
use crate::process::NodeId;
use crate::value::Value;

/// The version of the format that is written. All versions up to this one can be read.
pub const VERSION: u32 = 1;

/// The first line of a trial's log.
#[derive(Clone, Debug, PartialEq)]
pub struct Header {
    /// The version of the format; see [`VERSION`].
    pub version: u32,
    /// The trial's name.
    pub name: String,
    /// The workload, as `--workload` takes it.
    pub workload: String,
    /// The state of every object before the first operation.
    pub initial: Value,
    /// How many operations may be open at once.
    pub concurrency: u32,
    /// The cluster's nodes.
    pub nodes: Vec<NodeId>,
    /// The trial's seed.
    pub seed: u64,
    /// The date and time at which the trial's clock was zero: UTC, RFC 3339.
    pub began: String,
    /// All other fields of the line, in their order.
    pub extra: Vec<(String, Value)>,
}

impl Default for Header {
    fn default() -> Header {
        Header {
            version: VERSION,
            name: String::new(),
            workload: String::new(),
            initial: Value::Nil,
            concurrency: 0,
            nodes: Vec::new(),
            seed: 0,
            began: String::new(),
            extra: Vec::new(),
        }
    }
}

/// Writes the header as the first line.
pub fn write_header(out: &mut Vec<u8>, header: &Header) {
    out.extend_from_slice(b"{\"elenchus\":\"history\",\"version\":");
    push_u64(out, u64::from(header.version));
    out.extend_from_slice(b",\"name\":");
    json::write_str(&header.name, out);
    out.extend_from_slice(b",\"workload\":");
    json::write_str(&header.workload, out);
    out.extend_from_slice(b",\"initial\":");
    json::write_value(&header.initial, out);
    out.extend_from_slice(b",\"concurrency\":");
    push_u64(out, u64::from(header.concurrency));
    out.extend_from_slice(b",\"nodes\":[");
    for (i, node) in header.nodes.iter().enumerate() {
        if i > 0 {
            out.push(b',');
        }
        json::write_str(node.as_str(), out);
    }
    out.extend_from_slice(b"],\"seed\":");
    push_u64(out, header.seed);
    out.extend_from_slice(b",\"began\":");
    json::write_str(&header.began, out);
    for (name, value) in &header.extra {
        out.push(b',');
        json::write_str(name, out);
        out.push(b':');
        json::write_value(value, out);
    }
    out.extend_from_slice(b"}\n");
}

/// Writes one event as one line.
pub fn write_event(out: &mut Vec<u8>, event: &EventRef<'_>) {
    out.extend_from_slice(b"{\"index\":");
    push_u64(out, u64::from(event.index));
    out.extend_from_slice(b",\"time\":");
    push_u64(out, event.time.0);
    out.extend_from_slice(b",\"process\":");
    if event.process.is_nemesis() {
        out.extend_from_slice(b"\"nemesis\"");
    } else {
        push_u64(out, u64::from(event.process.0));
    }
    out.extend_from_slice(match event.kind {
        Kind::Invoke => b",\"type\":\"invoke\",\"f\":".as_slice(),
        Kind::Ok => b",\"type\":\"ok\",\"f\":",
        Kind::Fail => b",\"type\":\"fail\",\"f\":",
        Kind::Info => b",\"type\":\"info\",\"f\":",
    });
    json::write_str(event.f, out);
    if let Some(key) = event.key {
        out.extend_from_slice(b",\"key\":");
        json::write_value(key, out);
    }
    out.extend_from_slice(b",\"value\":");
    json::write_value(event.value, out);
    if let Some(error) = event.error {
        out.extend_from_slice(b",\"error\":");
        json::write_value(error, out);
    }
    for (name, value) in event.extra {
        out.push(b',');
        json::write_str(&escape(name), out);
        out.push(b':');
        json::write_value(value, out);
    }
    out.extend_from_slice(b"}\n");
}
