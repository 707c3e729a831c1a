//! Building histories, and reading and writing them in all formats, also damaged ones.

mod arbitrary;
mod damaged;
mod history;
#[path = "../../../tests/common/needs.rs"]
mod needs;
mod packed;
mod porcupine;
mod recorded;
mod round_trip;
#[path = "../../../tests/common/sample.rs"]
mod sample;
mod saved;
mod sessions;
mod stream;
