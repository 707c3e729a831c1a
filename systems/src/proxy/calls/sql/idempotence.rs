//! Whether a statement that changes rows leaves the same data when it is repeated. No reply tells that.

use super::{identifier, is_among, writing_verbs};

/// MySQL counts rows for these too.
const SCHEMA_VERBS: [&str; 3] = ["CREATE", "ALTER", "DROP"];

pub(super) fn is_idempotent(words: &[&[u8]]) -> bool {
    let mut verbs = writing_verbs(words).peekable();
    if verbs.peek().is_none() {
        return words.first().is_some_and(|verb| is_among(verb, &SCHEMA_VERBS));
    }
    verbs.all(|at| is_idempotent_write(until(&words[at..], &[])))
}

fn is_idempotent_write(words: &[&[u8]]) -> bool {
    let Some((verb, rest)) = words.split_first() else { return false };
    let assignments = match &verb.to_ascii_uppercase()[..] {
        b"DELETE" | b"REPLACE" => return true,
        b"UPDATE" => after(rest, &["SET"]),
        b"INSERT" => after(rest, &["DO", "UPDATE", "SET"]).or(after(rest, &["KEY", "UPDATE"])),
        _ => None,
    };
    let Some(assignments) = assignments else { return false };
    let mut rest = until(assignments, &["WHERE", "FROM", "RETURNING"]);
    while !rest.is_empty() {
        let assignment = until(rest, &[","]);
        if reads_own_column(assignment) {
            return false;
        }
        rest = rest.get(assignment.len() + 1..).unwrap_or_default();
    }
    true
}

/// As `n = n + 1` does.
fn reads_own_column(assignment: &[&[u8]]) -> bool {
    let Some(equals) = assignment.iter().position(|word| *word == b"=") else { return false };
    let Some(column) = assignment[..equals].last().map(|word| identifier(word)) else { return false };
    // An upsert calls the value that it was given `excluded.n`, `new.n` or `VALUES(n)`.
    let is_given = |source: &[u8]| is_among(&identifier(source), &["EXCLUDED", "NEW", "VALUES"]);
    (equals + 1..assignment.len())
        .any(|at| identifier(assignment[at]) == column && !is_given(assignment[at - 2]))
}

/// The words after the first occurrence of these keywords.
fn after<'w>(words: &'w [&'w [u8]], keywords: &[&str]) -> Option<&'w [&'w [u8]]> {
    let is_there =
        |window: &[&[u8]]| window.iter().zip(keywords).all(|(word, keyword)| is_among(word, &[keyword]));
    let at = words.windows(keywords.len()).position(is_there)?;
    Some(&words[at + keywords.len()..])
}

/// The words up to one of `ends` outside any brackets, or up to the bracket that closes around them.
fn until<'w>(words: &'w [&'w [u8]], ends: &[&str]) -> &'w [&'w [u8]] {
    let mut depth = 0_usize;
    for (at, word) in words.iter().enumerate() {
        match *word {
            b"(" | b"[" => depth += 1,
            b")" | b"]" if depth == 0 => return &words[..at],
            b")" | b"]" => depth -= 1,
            _ if depth == 0 && is_among(word, ends) => return &words[..at],
            _ => {}
        }
    }
    words
}
