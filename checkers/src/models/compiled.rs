//! Checkers that other crates create with settings of their own.
//!
//! The crate that boxes a generic checker compiles all of its code. These functions are not generic, so that it is
//! compiled here only.

use super::counter::{Counter, CounterVocabulary};
use super::register::{Register, RegisterVocabulary};
use super::table::Table;
use crate::linearizability::Linearizability;
use elenchus_core::checker::Checker;

/// The checker of registers, boxed.
#[inline(never)]
pub fn register(checker: Linearizability<Register, RegisterVocabulary>) -> Box<dyn Checker> {
    Box::new(checker)
}

/// The checker of counters, boxed.
#[inline(never)]
pub fn counter(checker: Linearizability<Counter, CounterVocabulary>) -> Box<dyn Checker> {
    Box::new(checker)
}

/// The checker of a user-defined model, boxed.
#[inline(never)]
pub fn table(checker: Linearizability<Table, Table>) -> Box<dyn Checker> {
    Box::new(checker)
}
