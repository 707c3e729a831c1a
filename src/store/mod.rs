//! A store as a whole: lists, serves, heals and removes its trials, and keeps the results of campaigns.

pub(crate) mod heal;
mod layout;
pub(crate) mod listing;
pub(crate) mod prune;
pub(crate) mod remove;
pub mod results;
pub mod search;
pub(crate) mod serve;

pub use crate::files::{
    Store, TrialEnd, TrialRecord, file, is_trial, read_json, utc, write_verbatim as write_whole,
    write_verbatim_json as write_json,
};
