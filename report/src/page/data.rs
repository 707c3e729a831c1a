//! The operations as data for the script: a stream of numbers, and their texts.
//!
//! The stream has for each drawn operation, in the order of calls: nanoseconds since the previous call,
//! events of the log since the previous call, a byte of flags (outcome in bits 0–1, role in bits 2–3, bit 4
//! if it has an end), nanoseconds until its end (if it has one), process, lane, function, key plus one (zero:
//! no key). Numbers are LEB128; the stream is base64. That takes about twelve bytes for each operation,
//! without its text.

use crate::content::Content;
use crate::escape::{json_for_script, shorten};
use base64::prelude::{BASE64_STANDARD, Engine};
use elenchus_core::note::NoteKind;
use maud::{Markup, PreEscaped, html};
use serde_json::json;

/// The elements with the data.
pub fn render(content: &Content) -> Markup {
    let (stream, keys) = encode(content);
    let bands: Vec<_> = content
        .faults
        .iter()
        .filter(|fault| fault.until > fault.from)
        .map(|fault| {
            let (kind, target) =
                (shorten(&fault.fault, NAME_CHARS_MAX), shorten(&fault.target, NAME_CHARS_MAX));
            json!([kind, fault.from, fault.until, target, fault.hit])
        })
        .collect();
    let leaders: Vec<_> = content
        .leaders
        .iter()
        .map(|l| json!([l.time, shorten(&l.node, NAME_CHARS_MAX), shorten(&l.term, NAME_CHARS_MAX)]))
        .collect();
    let versions = content.events.iter().filter(|event| event.is(NoteKind::Version));
    let versions =
        Vec::from_iter(versions.map(|event| json!([event.time, shorten(&event.text, NAME_CHARS_MAX)])));
    let functions: Vec<String> =
        content.operations.functions.iter().map(|name| shorten(name, NAME_CHARS_MAX)).collect();
    let lanes: Vec<String> = (0..content.operations.lanes).map(|lane| content.lane_name(lane)).collect();
    let anomalies: Vec<Vec<u32>> = content
        .anomalies
        .iter()
        .map(|shown| shown.anomaly.operations.iter().take(CALLS_MAX).map(|exhibit| exhibit.call).collect())
        .collect();
    let series = &content.series;
    let data = json!({
        "end": content.end,
        "total": content.operations.count,
        "count": content.drawn.len(),
        "functions": functions,
        "keys": keys,
        "lanes": lanes,
        "concurrency": content.concurrency,
        "nodes": content.nodes,
        "bands": bands,
        "leaders": leaders,
        "versions": versions,
        "anomalies": anomalies,
        "series": { "step": series.step, "ended": series.ended, "latency": series.latency, "open": series.open },
        "texts": content.texts,
    });
    html! {
        script type="application/json" id="data" { (PreEscaped(json_for_script(&data.to_string()))) }
        script type="text/plain" id="stream" { (BASE64_STANDARD.encode(&stream)) }
    }
}

/// The most operations of an anomaly that the timeline can select.
const CALLS_MAX: usize = 1_000;
/// The longest name. Invisible characters in names are replaced.
const NAME_CHARS_MAX: usize = 80;

/// The stream, and the names of the keys that occur in it.
fn encode(content: &Content) -> (Vec<u8>, Vec<String>) {
    let operations = &content.operations;
    let mut stream = Vec::with_capacity(content.drawn.len() * 14);
    let mut keys: Vec<String> = Vec::new();
    let mut renumbered: Vec<Option<u32>> = vec![None; operations.key_count()];
    let (mut time, mut index) = (0u64, 0u32);
    for op in &content.drawn {
        // The times of a recorded history may decrease; those of the stream must not.
        let called = op.called.max(time);
        push(&mut stream, called - time);
        push(&mut stream, u64::from(op.call - index));
        (time, index) = (called, op.call);
        let took = op.took();
        stream.push(op.outcome as u8 | (op.role as u8) << 2 | u8::from(took.is_some()) << 4);
        took.into_iter().for_each(|took| push(&mut stream, took));
        push(&mut stream, u64::from(op.process));
        push(&mut stream, u64::from(op.lane));
        push(&mut stream, u64::from(op.f));
        let key = op.key.map_or(0, |key| {
            *renumbered[key as usize].get_or_insert_with(|| {
                keys.push(operations.key_text(key));
                keys.len() as u32
            })
        });
        push(&mut stream, u64::from(key));
    }
    (stream, keys)
}

/// Unsigned LEB128.
fn push(stream: &mut Vec<u8>, mut n: u64) {
    while n >= 0x80 {
        stream.push(n as u8 | 0x80);
        n >>= 7;
    }
    stream.push(n as u8);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_leb128() {
        let mut stream = Vec::new();
        [0, 127, 128, 624_485].into_iter().for_each(|n| push(&mut stream, n));
        assert_eq!(stream, [0, 0x7f, 0x80, 0x01, 0xe5, 0x8e, 0x26]);
    }
}
