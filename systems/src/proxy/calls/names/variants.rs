//! Gives one name to the variants of a statement that differ only in a savepoint, `NULL`, `true` or `false`.
//!
//! It works on names, so it also updates the names that campaigns have saved from earlier releases.

use super::push_literal;

const CONSTANTS: [&str; 3] = ["NULL", "TRUE", "FALSE"];
/// After these words, a constant is syntax and no value, as in `IS NULL`.
const BEFORE_SYNTAX: [&str; 3] = ["IS", "NOT", "SET"];
/// The words that can precede the name of a savepoint, from the start of its statement.
const BEFORE_SAVEPOINT: [&[&str]; 9] = [
    &["SAVEPOINT"],
    &["RELEASE"],
    &["RELEASE", "SAVEPOINT"],
    &["ROLLBACK", "TO"],
    &["ROLLBACK", "TO", "SAVEPOINT"],
    &["ROLLBACK", "WORK", "TO"],
    &["ROLLBACK", "WORK", "TO", "SAVEPOINT"],
    &["ROLLBACK", "TRANSACTION", "TO"],
    &["ROLLBACK", "TRANSACTION", "TO", "SAVEPOINT"],
];

pub(super) fn merged(name: &str) -> String {
    let mut merged = String::with_capacity(name.len());
    // The words of the current statement so far.
    let mut before = Vec::new();
    let mut rest = name;
    while !rest.is_empty() {
        let (word, later) = rest.split_at(word_length(rest));
        rest = later;
        match word {
            " " | ";" => merged += word,
            _ if word == "?" || is_value(&before, word) || is_savepoint(&before, word) => {
                push_literal(&mut merged)
            }
            _ => merged += word,
        }
        match word {
            " " => {}
            ";" => before.clear(),
            _ => before.push(word),
        }
    }
    merged
}

/// The length of the quoted name, the word or the single character at the start.
fn word_length(name: &str) -> usize {
    // `#` has replaced the digits of a word.
    let is_in_word = |c: char| c.is_ascii_alphanumeric() || "_#$".contains(c);
    match name.chars().next() {
        Some(quote @ ('"' | '`')) => name[1..].find(quote).map_or(name.len(), |at| at + 2),
        Some(first) if !is_in_word(first) => first.len_utf8(),
        _ => name.find(|c| !is_in_word(c)).unwrap_or(name.len()),
    }
}

fn is_value(before: &[&str], word: &str) -> bool {
    let is_among = |words: &[&str], word: &str| words.iter().any(|other| other.eq_ignore_ascii_case(word));
    is_among(&CONSTANTS, word) && !before.last().is_some_and(|last| is_among(&BEFORE_SYNTAX, last))
}

fn is_savepoint(before: &[&str], word: &str) -> bool {
    let are_before = |words: &&[&str]| {
        words.len() == before.len() && words.iter().zip(before).all(|(a, b)| a.eq_ignore_ascii_case(b))
    };
    BEFORE_SAVEPOINT.iter().any(are_before) && !word.eq_ignore_ascii_case("SAVEPOINT")
}
