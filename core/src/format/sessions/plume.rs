//! Plume's text: a line `r(key,value,session,transaction)` or `w(…)` for each step.
//!
//! Every key starts as 0, which becomes nil. The transaction -1 stands for all that aborted. A `#` begins a
//! comment.

use crate::format::plain_reader::leading_number;
use crate::format::text::{ParseError, line_end};
use crate::history::{History, SessionsBuilder};
use crate::process::Process;
use crate::value::Value;
use rustc_hash::FxHashMap;

const ABORTED: i128 = -1;

pub(super) fn read(text: &[u8], notes: &mut Vec<String>) -> Result<History, Box<ParseError>> {
    let (mut builder, mut numbers) = (SessionsBuilder::default(), FxHashMap::default());
    builder.packed.steps.reserve(memchr::memchr_iter(b'(', text).count());
    let (mut at, mut last) = (0, None);
    loop {
        at = skip_space(text, at);
        let is_write = match text.get(at) {
            Some(letter @ (b'r' | b'w')) => *letter == b'w',
            Some(b'#') => {
                at = line_end(text, at);
                continue;
            }
            Some(_) => {
                return Err(ParseError::expected("`r(key,value,session,transaction)` or `w(…)`", text, at));
            }
            None => {
                if builder.remove_setup() {
                    notes.push(
                        "the file begins by writing only zeros, which is read as the initial state".into(),
                    );
                }
                return builder.seal(|_| 0).map_err(|malformed| ParseError::new(at, malformed.to_string()));
            }
        };
        let start = at;
        at += 1;
        let [key, value] = [field(text, &mut at, b'(')?, field(text, &mut at, b',')?];
        let [session, transaction] = [field(text, &mut at, b',')?, field(text, &mut at, b',')?];
        expect(text, &mut at, b')')?;
        let process = u32::try_from(session).ok().map(Process).filter(|process| !process.is_nemesis());
        let process = process.ok_or_else(|| {
            ParseError::new(start, format!("expected a session from 0 to {}", u32::MAX - 1))
        })?;
        let mut add = || {
            builder.transactions.push((process, transaction != ABORTED));
            builder.transactions.len() as u32 - 1
        };
        let number = match last {
            _ if transaction == ABORTED && !is_write => continue,
            _ if transaction == ABORTED => add(),
            Some((id, number)) if id == (process, transaction) => number,
            _ => *numbers.entry((process.0, transaction.to_le_bytes())).or_insert_with(add),
        };
        last = Some(((process, transaction), number));
        builder.push(
            number,
            is_write,
            number_value(key),
            if value == 0 { Value::Nil } else { number_value(value) },
        );
    }
}

/// Whether the first line that is no comment has a step.
pub(super) fn detect(text: &[u8]) -> bool {
    let mut at = skip_space(text, 0);
    while text.get(at) == Some(&b'#') {
        at = skip_space(text, line_end(text, at));
    }
    matches!(&text[at..], [b'r' | b'w', rest @ ..] if rest.trim_ascii_start().starts_with(b"("))
}

#[inline(always)]
fn number_value(number: i128) -> Value {
    i64::try_from(number).map_or_else(|_| Value::BigInt(number.to_string().into()), Value::Int)
}

fn skip_space(text: &[u8], at: usize) -> usize {
    text.len() - text[at..].trim_ascii_start().len()
}

#[inline(always)]
fn expect(text: &[u8], at: &mut usize, byte: u8) -> Result<(), Box<ParseError>> {
    if text.get(*at) != Some(&byte) {
        return Err(ParseError::expected(&format!("`{}`", char::from(byte)), text, *at));
    }
    *at += 1;
    Ok(())
}

#[inline(always)]
fn field(text: &[u8], at: &mut usize, before: u8) -> Result<i128, Box<ParseError>> {
    expect(text, at, before)?;
    let Some((number, digits)) = leading_number(&text[*at..]) else { return integer(text, at) };
    *at += digits;
    Ok(number.into())
}

/// An integer with up to 64 bits and a sign.
#[inline(never)]
fn integer(text: &[u8], at: &mut usize) -> Result<i128, Box<ParseError>> {
    *at += usize::from(text.get(*at) == Some(&b' '));
    let is_negative = text.get(*at) == Some(&b'-');
    *at += usize::from(is_negative);
    let (start, mut number) = (*at, 0u64);
    while let Some(digit @ b'0'..=b'9') = text.get(*at) {
        let next = number.checked_mul(10).and_then(|number| number.checked_add(u64::from(digit - b'0')));
        number = next.ok_or_else(|| ParseError::new(start, "expected an integer of at most 64 bits"))?;
        *at += 1;
    }
    if *at == start {
        return Err(ParseError::expected("an integer", text, start));
    }
    Ok(if is_negative { -i128::from(number) } else { i128::from(number) })
}
