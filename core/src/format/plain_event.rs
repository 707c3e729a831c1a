//! The usual line of a log, as the fast paths of JSON lines and EDN parse it without knowing the lines before it.
//!
//! A plain event has a numbered process, no escape in its names, and any extra fields after its process, type and
//! function. The general readers take all other lines, and describe all errors.

use super::fields::unescape;
use crate::event::Kind;
use crate::history::{Draft, HistoryBuilder, ParsedDocument, ParsedPart, ParsedStep, Scalar, SimpleDraft};
use crate::process::Process;
use crate::time::Time;
use crate::value::Value;
use std::ops::Range;
use std::sync::Arc;

/// The fields of a plain event. They own nothing, so that it is quick to hand over and to drop.
#[derive(Default)]
pub(super) struct PlainEvent {
    pub index: Option<u32>,
    pub time: Option<u64>,
    pub process: Option<Process>,
    pub kind: Option<Kind>,
    /// The place of the function's name in the line.
    pub f: Option<Range<u16>>,
    pub key: Option<PlainValue>,
    pub value: Option<PlainValue>,
    pub error: Option<PlainValue>,
    /// A place in [`Contents::extra`].
    pub extra: Range<u32>,
}

/// A scalar, or its place in the [`Contents`] of its block.
#[derive(Clone, Copy)]
pub(super) enum PlainValue {
    Scalar(Scalar),
    Stored(u32),
    Steps { start: u32, end: u32 },
    Parts { start: u32, end: u32 },
}

/// What the plain events of a block refer to.
#[derive(Default)]
pub(super) struct Contents {
    pub values: Vec<Value>,
    pub steps: Vec<ParsedStep>,
    pub parts: Vec<ParsedPart>,
    /// Extra fields, each with the place of its name in its line.
    pub extra: Vec<(Range<u32>, Value)>,
}

impl Contents {
    pub fn clear(&mut self) {
        self.values.clear();
        self.steps.clear();
        self.parts.clear();
        self.extra.clear();
    }

    /// Steps and parts are not taken, and give nil.
    #[inline(always)]
    fn take(&mut self, value: PlainValue) -> Value {
        match value {
            PlainValue::Stored(at) => std::mem::replace(&mut self.values[at as usize], Value::Nil),
            PlainValue::Scalar(scalar) => scalar.value(),
            PlainValue::Steps { .. } | PlainValue::Parts { .. } => Value::Nil,
        }
    }

    /// Errors and extra fields mostly repeat, and are then dropped. The builder gets a copy, so that each thread frees
    /// what it has allocated; otherwise the two would wait for the allocator's lock.
    #[inline(never)]
    fn copy(&self, value: PlainValue) -> Value {
        match value {
            PlainValue::Stored(at) => self.values[at as usize].clone(),
            other => other.scalar().map_or(Value::Nil, Scalar::value),
        }
    }

    #[inline(never)]
    fn copy_extra(
        &self,
        place: &Range<u32>,
        line: &str,
        builder: &mut HistoryBuilder,
    ) -> Vec<(Arc<str>, Value)> {
        let copy = |(name, value): &(Range<u32>, Value)| {
            let name = &line[name.start as usize..name.end as usize];
            (builder.extra_name(unescape(name)), value.clone())
        };
        self.extra[place.start as usize..place.end as usize].iter().map(copy).collect()
    }
}

impl PlainValue {
    #[inline(always)]
    fn scalar(self) -> Option<Scalar> {
        if let PlainValue::Scalar(scalar) = self { Some(scalar) } else { None }
    }
}

impl PlainEvent {
    /// Adds the event of this line, if it is complete and has this index or none. `None` if it was not added.
    #[inline(always)]
    pub fn add_to(
        &self,
        builder: &mut HistoryBuilder,
        index: u64,
        line: &str,
        contents: &mut Contents,
    ) -> Option<()> {
        if self.index.is_some_and(|own| u64::from(own) != index) {
            return None;
        }
        let common = SimpleDraft {
            time: Time(self.time.unwrap_or(builder.len() as u64)),
            process: self.process?,
            kind: self.kind?,
            f: self.f.as_ref().map(|name| &line[name.start.into()..name.end.into()])?,
            key: None,
            value: Scalar::Nil,
        };
        self.simple(common)
            .and_then(|draft| builder.push_simple(draft))
            .or_else(|| self.add_any(common, builder, line, contents))
    }

    /// Adds the key and the value to the fields that all events have, if there is nothing else.
    #[inline(always)]
    fn simple<'l>(&self, common: SimpleDraft<'l>) -> Option<SimpleDraft<'l>> {
        if self.error.is_some() || !self.extra.is_empty() {
            return None;
        }
        let key = match self.key {
            Some(key) => Some(key.scalar()?),
            None => None,
        };
        let value = self.value.map_or(Some(Scalar::Nil), PlainValue::scalar)?;
        Some(SimpleDraft { key, value, ..common })
    }

    #[inline(always)]
    fn add_any(
        &self,
        common: SimpleDraft<'_>,
        builder: &mut HistoryBuilder,
        line: &str,
        contents: &mut Contents,
    ) -> Option<()> {
        let SimpleDraft { time, process, kind, f, .. } = common;
        let value = self.value.unwrap_or(PlainValue::Scalar(Scalar::Nil));
        let draft = Draft {
            time,
            process,
            kind,
            f,
            key: self.key.map(|key| contents.take(key)),
            value: contents.take(value),
            error: self.error.map(|error| contents.copy(error)),
            extra: if self.extra.is_empty() {
                Vec::new()
            } else {
                contents.copy_extra(&self.extra, line, builder)
            },
            steps: match value {
                PlainValue::Steps { start, end } => &mut contents.steps[start as usize..end as usize],
                _ => &mut [],
            },
        };
        if let PlainValue::Parts { start, end } = value {
            let parts = &contents.parts[start as usize..end as usize];
            return builder.push_document(draft, ParsedDocument { parts, line }).ok();
        }
        builder.push_draft(draft).ok()
    }
}
