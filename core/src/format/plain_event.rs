//! What the fast paths of JSON lines and EDN share. They parse the usual line of a log without knowing the lines before
//! it.
//!
//! A plain event has a numbered process, no extra field and no escape in its names. The general readers take all other
//! lines, and describe all errors.

use crate::event::Kind;
use crate::history::{Draft, HistoryBuilder, ParsedStep, StepFunction};
use crate::process::Process;
use crate::time::Time;
use crate::value::Value;
use std::ops::Range;

/// The fields of a plain event. They are small, so that it is copied without a call.
#[derive(Default)]
pub(super) struct PlainEvent {
    pub index: Option<u32>,
    pub time: Option<u64>,
    pub process: Option<Process>,
    pub kind: Option<Kind>,
    /// The place of the function's name in the line.
    pub f: Option<Range<u16>>,
    pub key: Option<Value>,
    pub value: Option<Value>,
    /// The place of a transaction's steps among those of the block. They replace its value.
    pub steps: Range<u32>,
    pub error: Option<Value>,
}

impl PlainEvent {
    /// Adds the event of this line, if it is complete and has this index or none. `None` if it was not added.
    #[inline(always)]
    pub fn add_to(
        self,
        builder: &mut HistoryBuilder,
        index: u64,
        line: &str,
        steps: &mut [ParsedStep],
    ) -> Option<()> {
        self.index.is_none_or(|own| u64::from(own) == index).then_some(())?;
        let draft = Draft {
            time: Time(self.time.unwrap_or(builder.len() as u64)),
            process: self.process?,
            kind: self.kind?,
            f: self.f.map(|name| &line[name.start.into()..name.end.into()])?,
            key: self.key,
            value: self.value.unwrap_or(Value::Nil),
            steps: &mut steps[self.steps.start as usize..self.steps.end as usize],
            error: self.error,
            extra: Vec::new(),
        };
        builder.push_draft(draft).ok()
    }
}

/// A reader of one line.
pub(super) trait PlainReader {
    const NIL: &'static [u8];
    /// How a read, a write and an append begin.
    const STEPS: [&'static [u8]; 3];
    /// Whether the functions of steps are keywords, and not strings.
    const HAS_KEYWORDS: bool;

    fn rest(&self) -> &[u8];

    fn position(&mut self) -> &mut usize;

    /// Skips what separates two items.
    fn separator(&mut self) -> Option<()>;

    /// Any value, inside of `depth` collections.
    fn general_value(&mut self, depth: usize) -> Option<Value>;

    /// Skips this text if it is next.
    #[inline(always)]
    fn eat(&mut self, text: &[u8]) -> bool {
        let is_next = self.rest().starts_with(text);
        if is_next {
            *self.position() += text.len();
        }
        is_next
    }

    #[inline(always)]
    fn natural(&mut self) -> Option<u64> {
        let (number, digits) = leading_number(self.rest())?;
        *self.position() += digits;
        Some(number)
    }

    #[inline(always)]
    fn process(&mut self) -> Option<Process> {
        u32::try_from(self.natural()?).ok().map(Process).filter(|process| !process.is_nemesis())
    }

    #[inline(always)]
    fn kind(&mut self) -> Option<Kind> {
        if self.eat(b"invoke") {
            Some(Kind::Invoke)
        } else if self.eat(b"ok") {
            Some(Kind::Ok)
        } else if self.eat(b"fail") {
            Some(Kind::Fail)
        } else {
            self.eat(b"info").then_some(Kind::Info)
        }
    }

    #[inline(always)]
    fn plain_value(&mut self, depth: usize) -> Option<Value> {
        let start = *self.position();
        let plain = if self.eat(Self::NIL) {
            Some(Value::Nil)
        } else if let Some(number) = self.natural() {
            number.try_into().ok().map(Value::Int)
        } else if self.eat(b"true") {
            Some(Value::Bool(true))
        } else {
            self.eat(b"false").then_some(Value::Bool(false))
        };
        if plain.is_some() && matches!(self.rest().first(), Some(b',' | b' ' | b'}' | b']')) {
            return plain;
        }
        *self.position() = start;
        self.general_value(depth)
    }

    /// The value of an event. If that is a transaction, it is nil, and the steps are appended to `all` at `own`.
    #[inline(always)]
    fn event_value(&mut self, all: &mut Vec<ParsedStep>, own: &mut Range<u32>) -> Option<Value> {
        let (start, first) = (*self.position(), all.len());
        if self.rest().starts_with(b"[[") {
            if self.steps(all).is_some() {
                *own = first.try_into().ok()?..all.len().try_into().ok()?;
                return Some(Value::Nil);
            }
            *self.position() = start;
        }
        self.plain_value(0)
    }

    #[inline(never)]
    fn steps(&mut self, all: &mut Vec<ParsedStep>) -> Option<()> {
        self.eat(b"[");
        loop {
            let function = if self.eat(Self::STEPS[0]) {
                StepFunction::Read
            } else if self.eat(Self::STEPS[1]) {
                StepFunction::Write
            } else {
                self.eat(Self::STEPS[2]).then_some(StepFunction::Append)?
            };
            self.separator()?;
            let key = self.plain_value(2)?;
            self.separator()?;
            let value = self.plain_value(2)?;
            self.eat(b"]").then_some(())?;
            all.push(ParsedStep { function, is_keyword: Self::HAS_KEYWORDS, key, value });
            if self.eat(b"]") {
                return Some(());
            }
            self.separator()?;
        }
    }
}

/// The number that a text begins with, and its length. It has at most 19 digits, and no leading zero.
#[inline(always)]
pub(super) fn leading_number(rest: &[u8]) -> Option<(u64, usize)> {
    let (mut number, mut digits) = (0u64, 0);
    // Eight digits at once, without a branch for each.
    const BYTES: u64 = u64::MAX / 0xff;
    const POWERS: [u64; 9] = [1, 10, 100, 1_000, 10_000, 100_000, 1_000_000, 10_000_000, 100_000_000];
    while let Some(word) = rest[digits..].first_chunk() {
        let word = u64::from_le_bytes(*word) ^ (BYTES * 0x30);
        // A byte is no digit if it is 10 or more. A carry only affects the bytes after such a one.
        let count = ((word.wrapping_add(BYTES * 0x76) | word) & (BYTES * 0x80)).trailing_zeros() / 8;
        let word = word.unbounded_shl(64 - 8 * count);
        let word = (word * 10 + (word >> 8)) & 0x00ff_00ff_00ff_00ff;
        let word = (word * 100 + (word >> 16)) & 0x0000_ffff_0000_ffff;
        let word = (word * 10_000 + (word >> 32)) & 0xffff_ffff;
        number = number.wrapping_mul(POWERS[count as usize]).wrapping_add(word);
        digits += count as usize;
        if count < 8 {
            break;
        }
    }
    while let Some(digit @ b'0'..=b'9') = rest.get(digits) {
        (number, digits) = (number.wrapping_mul(10).wrapping_add(u64::from(digit - b'0')), digits + 1);
    }
    (digits == 1 || (2..=19).contains(&digits) && rest[0] != b'0').then_some((number, digits))
}
