//! A store as a whole: lists, serves, heals and removes its trials, and keeps the results of campaigns.

pub(crate) mod heal;
pub(crate) mod layout;
pub(crate) mod listing;
pub(crate) mod prune;
pub(crate) mod remove;
pub(crate) mod results;
pub(crate) mod search;
pub(crate) mod serve;

pub use crate::files::{file, read_json};
