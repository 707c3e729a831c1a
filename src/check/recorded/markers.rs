//! Events of a recorded history that are no operations, and operations that only have a special name.

use elenchus_core::access::Access;
use elenchus_core::event::{Index, Kind};
use elenchus_core::history::{EventRef, History, Malformed};
use elenchus_core::mapping::{IGNORED_EVENT, MARKER_EVENT};
use elenchus_core::value::Value;
use std::collections::BTreeSet;

/// The most functions that a note names.
const NAMED_MAX: usize = 4;

/// The events that a reader has replaced with this note, each with its function.
fn replaced<'h>(history: &'h History, note: &'static str) -> impl Iterator<Item = (Index, &'h str)> {
    let is_note = move |event: &EventRef<'_>| event.kind == Kind::Info && event.f == note;
    history.nemesis_events().filter(is_note).filter_map(|event| Some((event.index, event.value.as_text()?)))
}

/// The events that a rule has left out, each with its function.
pub(super) fn ignored(history: &History) -> impl Iterator<Item = (Index, &str)> {
    replaced(history, IGNORED_EVENT)
}

/// Says which events were left out.
pub(super) fn notes(history: &History) -> Vec<String> {
    let kinds = [
        (MARKER_EVENT, "warning: skipped `info` events of clients that complete no operation"),
        (IGNORED_EVENT, "skipped the events that --map ignores"),
    ];
    let note = |(note, what)| {
        let (first, _) = replaced(history, note).next()?;
        let functions: BTreeSet<&str> = replaced(history, note).map(|(_, f)| f).collect();
        let names: Vec<String> = functions.iter().take(NAMED_MAX).map(|f| format!("`{f}`")).collect();
        let more = if functions.len() > NAMED_MAX { ", …" } else { "" };
        let count = replaced(history, note).count();
        Some(format!("{what}: {count}, from event {first} on ({}{more})", names.join(", ")))
    };
    kinds.into_iter().filter_map(note).collect()
}

/// A marker that may be the timeout of an update whose invocation was lost.
pub(super) fn lone_update(history: &History) -> Option<Index> {
    let is_update = |f: &str| match Access::of(f, &Value::Nil, None) {
        Access::Unknown => {
            history.names().iter().any(|name| &**name == f) && history.invoked_names().contains(&f)
        }
        access => access == Access::Write,
    };
    replaced(history, MARKER_EVENT).find(|(_, f)| is_update(f)).map(|(index, _)| index)
}

/// The read that a name such as `final-read` stands for.
fn final_read(f: &str) -> Option<&str> {
    let read = f.strip_prefix("final").or_else(|| f.strip_suffix("final"))?.trim_matches(['-', '_']);
    super::flags::READS.contains(&read).then_some(read)
}

/// The history with its final reads as reads that are marked as final, if it has any.
pub(super) fn with_final_reads(history: &History) -> Result<Option<History>, Malformed> {
    if history.names().iter().all(|f| final_read(f).is_none()) {
        return Ok(None);
    }
    let renamed = history.rewritten(&mut |call, done| {
        if let Some(read) = final_read(&call.f) {
            call.f = read.into();
            call.extra.retain(|(name, _)| &**name != "final?");
            call.extra.push(("final?".into(), Value::Bool(true)));
            done.into_iter().for_each(|done| done.f = call.f.clone());
        }
        Ok(())
    });
    renamed.map(Some)
}
