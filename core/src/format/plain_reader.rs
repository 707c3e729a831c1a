//! What the fast paths of JSON lines and EDN share to parse a [`PlainEvent`].

use super::fields::NAMES;
use super::plain_event::{Contents, PlainEvent, PlainValue};
use super::text::line_end;
use crate::event::Kind;
use crate::history::{ParsedPart, ParsedStep, Scalar, StepFunction};
use crate::process::Process;
use crate::value::Value;
use std::ops::Range;

/// The deepest nesting of the values that are parsed into parts. Kafka's records are at depth 5.
const PARTS_DEPTH_MAX: usize = 8;

/// A reader of one line. Its text continues with the next lines until it needs [`PlainReader::general_value`], since
/// nothing else skips a line feed. So most lines are not searched for their end.
pub(super) trait PlainReader {
    const NIL: &'static [u8];
    /// How a read, a write and an append begin.
    const STEPS: [&'static [u8]; 3];
    /// How Kafka's sends and polls begin.
    const KAFKA_STEPS: [&'static [u8]; 2];
    /// Whether the functions of steps are keywords, and not strings.
    const HAS_KEYWORDS: bool;

    fn line(&self) -> &[u8];

    fn rest(&self) -> &[u8];

    fn position(&mut self) -> &mut usize;

    /// Skips what separates two items.
    fn separator(&mut self) -> Option<()>;

    /// Reads a keyword, and returns the place of its name.
    fn plain_keyword(&mut self) -> Option<Range<u32>>;

    /// Reads the name of a field, with what separates it from its value, and returns its place.
    fn field_name(&mut self) -> Option<Range<u32>>;

    /// Reads a key of a map, with what separates it from its value.
    fn key_part(&mut self, parts: &mut Vec<ParsedPart>, depth: usize) -> Option<()>;

    /// Any value on this line, inside of `depth` collections.
    fn general_value(&mut self, depth: usize) -> Option<Value>;

    #[inline(always)]
    fn is_at_line_end(&self) -> bool {
        matches!(self.rest().first(), None | Some(b'\n'))
    }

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

    /// Reads nil, a boolean or a natural number, if one is next.
    #[inline(always)]
    fn scalar(&mut self) -> Option<Scalar> {
        let start = *self.position();
        let scalar = match self.rest().first()? {
            b'0'..=b'9' => self.natural().and_then(|number| number.try_into().ok()).map(Scalar::Int),
            b't' => self.eat(b"true").then_some(Scalar::True),
            b'f' => self.eat(b"false").then_some(Scalar::False),
            _ => self.eat(Self::NIL).then_some(Scalar::Nil),
        };
        if scalar.is_some() && matches!(self.rest().first(), Some(b',' | b' ' | b'}' | b']')) {
            return scalar;
        }
        *self.position() = start;
        None
    }

    #[inline(always)]
    fn value_at(&mut self, depth: usize) -> Option<Value> {
        self.scalar().map(Scalar::value).or_else(|| self.general_value(depth))
    }

    /// The key or the error of an event.
    #[inline(always)]
    fn plain_value(&mut self, contents: &mut Contents) -> Option<PlainValue> {
        self.scalar().map(PlainValue::Scalar).or_else(|| self.stored_value(contents).map(PlainValue::Stored))
    }

    #[inline(never)]
    fn stored_value(&mut self, contents: &mut Contents) -> Option<u32> {
        let at = contents.values.len().try_into().ok()?;
        contents.values.push(self.general_value(0)?);
        Some(at)
    }

    /// The value of an event, which may be a transaction.
    #[inline(always)]
    fn event_value(&mut self, contents: &mut Contents) -> Option<PlainValue> {
        if self.rest().starts_with(b"[[") {
            let start = *self.position();
            if let Some(transaction) = self.transaction(contents) {
                return Some(transaction);
            }
            *self.position() = start;
        }
        self.plain_value(contents)
    }

    #[inline(always)]
    fn transaction(&mut self, contents: &mut Contents) -> Option<PlainValue> {
        if Self::KAFKA_STEPS.iter().any(|step| self.rest()[1..].starts_with(step)) {
            let start = contents.parts.len().try_into().ok()?;
            self.vector_parts(&mut contents.parts, 0)?;
            return Some(PlainValue::Parts { start, end: contents.parts.len().try_into().ok()? });
        }
        let start = contents.steps.len().try_into().ok()?;
        self.steps(&mut contents.steps)?;
        Some(PlainValue::Steps { start, end: contents.steps.len().try_into().ok()? })
    }

    /// Reads the name and the value of an extra field.
    #[inline(never)]
    fn extra_field(&mut self, event: &mut PlainEvent, contents: &mut Contents) -> Option<()> {
        // Otherwise the line may be a header, or have these fields in a form that is not plain.
        if event.process.is_none() || event.kind.is_none() || event.f.is_none() {
            return None;
        }
        let place = self.field_name()?;
        let name = &self.line()[place.start as usize..place.end as usize];
        if NAMES.iter().any(|known| known.as_bytes() == name) {
            return None;
        }
        let count = event.extra.len() as u32;
        contents.extra.push((place, self.value_at(0)?));
        let end = u32::try_from(contents.extra.len()).ok()?;
        event.extra = end - 1 - count..end;
        Some(())
    }

    /// Reads a string without escapes, and returns the place of its text.
    #[inline(always)]
    fn plain_string(&mut self) -> Option<Range<u32>> {
        self.eat(b"\"").then_some(())?;
        let start = *self.position();
        let end = start + plain_length(self.rest())?;
        *self.position() = end;
        self.eat(b"\"").then_some(start.try_into().ok()?..end.try_into().ok()?)
    }

    /// Appends the parts of a value. The caller must find a separator or a bracket after it, or else it was misread.
    #[inline(always)]
    fn parts(&mut self, parts: &mut Vec<ParsedPart>, depth: usize) -> Option<()> {
        let part = match self.rest().first()? {
            b'0'..=b'9' => ParsedPart::Int(self.natural()?.try_into().ok()?),
            b'[' => match self.pair() {
                Some(pair) => pair,
                None => return self.vector_parts(parts, depth),
            },
            b'{' => return self.map_parts(parts, depth),
            b':' => ParsedPart::Keyword(self.plain_keyword()?),
            b'"' => ParsedPart::Str(self.plain_string()?),
            _ => match self.scalar()? {
                Scalar::True => ParsedPart::Bool(true),
                Scalar::False => ParsedPart::Bool(false),
                _ => ParsedPart::Nil,
            },
        };
        parts.push(part);
        Some(())
    }

    /// Reads a vector of two natural numbers, if one is next.
    #[inline(always)]
    fn pair(&mut self) -> Option<ParsedPart> {
        let text = self.rest().get(1..).filter(|text| text.first().is_some_and(u8::is_ascii_digit))?;
        let (first, digits) = leading_number(text)?;
        let start = *self.position();
        *self.position() += 1 + digits;
        if self.separator().is_some()
            && let Some(second) = self.natural()
            && let (Ok(first), Ok(second)) = (first.try_into(), second.try_into())
            && self.eat(b"]")
        {
            return Some(ParsedPart::Pair(first, second));
        }
        *self.position() = start;
        None
    }

    #[inline(never)]
    fn vector_parts(&mut self, parts: &mut Vec<ParsedPart>, depth: usize) -> Option<()> {
        self.collection_parts(parts, depth, b"]", ParsedPart::Vector, |reader, parts| {
            reader.parts(parts, depth + 1)
        })
    }

    #[inline(never)]
    fn map_parts(&mut self, parts: &mut Vec<ParsedPart>, depth: usize) -> Option<()> {
        self.collection_parts(parts, depth, b"}", ParsedPart::Map, |reader, parts| {
            reader.key_part(parts, depth + 1)?;
            reader.parts(parts, depth + 1)
        })
    }

    /// Appends the parts of the collection that begins here: its `head`, and what `item` reads of each item.
    #[inline(always)]
    fn collection_parts(
        &mut self,
        parts: &mut Vec<ParsedPart>,
        depth: usize,
        close: &[u8],
        head: fn(u32) -> ParsedPart,
        item: impl Fn(&mut Self, &mut Vec<ParsedPart>) -> Option<()>,
    ) -> Option<()> {
        if depth > PARTS_DEPTH_MAX {
            return None;
        }
        *self.position() += 1;
        let head_at = parts.len();
        parts.push(ParsedPart::Nil);
        let mut length = 0;
        while !self.eat(close) {
            if length > 0 {
                self.separator()?;
            }
            item(self, parts)?;
            length += 1;
        }
        parts[head_at] = head(length);
        Some(())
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
            let key = self.value_at(2)?;
            self.separator()?;
            let value = self.value_at(2)?;
            self.eat(b"]").then_some(())?;
            all.push(ParsedStep { function, is_keyword: Self::HAS_KEYWORDS, key, value });
            if self.eat(b"]") {
                return Some(());
            }
            self.separator()?;
        }
    }
}

/// The position of the first quote, escape or control character.
#[inline(always)]
fn plain_length(text: &[u8]) -> Option<usize> {
    const BYTES: u64 = u64::MAX / 0xff;
    // A borrow only affects the bytes after the first one that is below the limit.
    let below = |word: u64, limit: u8| word.wrapping_sub(BYTES * u64::from(limit)) & !word & (BYTES * 0x80);
    let equal = |word: u64, byte: u8| below(word ^ (BYTES * u64::from(byte)), 1);
    let ends = |word: u64| u128::from(equal(word, b'"') | equal(word, b'\\') | below(word, b' '));
    // Names come in random order, so the end of a loop over their bytes is mostly mispredicted.
    if let Some(first) = text.first_chunk() {
        let first = u128::from_le_bytes(*first);
        let marks = ends(first as u64) | ends((first >> 64) as u64) << 64;
        if marks != 0 {
            return Some(marks.trailing_zeros() as usize / 8);
        }
    }
    text.iter().position(|byte| matches!(byte, b'"' | b'\\' | ..b' '))
}

/// A text up to the end of the line that contains this position, unless it was cut there already.
pub(super) fn cut_at_line_end(text: &[u8], at: usize) -> &[u8] {
    if text.ends_with(b"\n") { &text[..line_end(text, at)] } else { text }
}

/// The place of a function's name as an event stores it.
#[inline(always)]
pub(super) fn short_place(place: Range<u32>) -> Option<Range<u16>> {
    Some(place.start.try_into().ok()?..place.end.try_into().ok()?)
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
