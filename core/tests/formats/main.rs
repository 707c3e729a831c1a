//! Reading and writing histories in all formats, also damaged ones.

mod arbitrary;
mod damaged;
mod packed;
mod porcupine;
mod recorded;
mod round_trip;
mod saved;
mod sessions;
mod stream;
