//! Tests of the public API. They are one executable, so that the generic checkers are compiled once.

mod common;
mod consensus;
mod every_model;
mod growing;
mod histories;
mod padding;
mod recorder;
mod sentences;
