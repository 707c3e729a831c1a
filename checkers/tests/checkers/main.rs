//! Tests of the public API. They are one executable, so that the generic checkers are compiled once.

mod common;
mod consensus;
mod every_model;
mod growing;
mod histories;
#[path = "../../../tests/common/needs.rs"]
mod needs;
mod padding;
mod recorder;
#[path = "../../../tests/common/sample.rs"]
mod sample;
mod sentences;
