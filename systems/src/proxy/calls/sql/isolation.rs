//! The isolation level that a statement of PostgreSQL sets.

use super::is_among;

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(in super::super) enum Isolation {
    #[default]
    ReadCommitted,
    RepeatableRead,
    Serializable,
}

#[derive(Clone, Copy)]
pub(in super::super) enum Scope {
    Transaction,
    Session,
}

pub(super) fn set_by(words: &[&[u8]]) -> Option<(Scope, Isolation)> {
    let has = |keywords: &[&str]| words.iter().any(|word| is_among(word, keywords));
    let verb = words.first()?;
    if is_among(verb, &["DISCARD", "RESET"]) && has(&["ALL", "default_transaction_isolation"]) {
        return Some((Scope::Session, Isolation::default()));
    }
    if !is_among(verb, &["BEGIN", "START", "SET"]) {
        return None;
    }
    let scope = if has(&["CHARACTERISTICS", "default_transaction_isolation"]) {
        Scope::Session
    } else {
        Scope::Transaction
    };
    if !has(&["ISOLATION", "transaction_isolation", "default_transaction_isolation"]) {
        return None;
    }
    let level = if has(&["SERIALIZABLE", "'serializable'"]) {
        Isolation::Serializable
    } else if has(&["REPEATABLE", "'repeatable read'"]) {
        Isolation::RepeatableRead
    } else {
        Isolation::ReadCommitted
    };
    Some((scope, level))
}
