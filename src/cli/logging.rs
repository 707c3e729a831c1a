//! `ELENCHUS_LOG`: prints the records of the `log` crate on standard error.
//!
//! The log has no secrets because none is put into it. A record may have names, paths, counts and exit statuses, but no
//! command line, environment, URL, value or error text: any of these can hold a password. For the same reason the
//! records of other crates are dropped. Database drivers log their statements and parameters.

use crate::files::utc;
use crate::terminal;
use elenchus_core::random::Seed;
use log::{LevelFilter, Log, Metadata, Record};
use std::sync::OnceLock;
use std::time::SystemTime;

const VARIABLE: &str = "ELENCHUS_LOG";

static TRIAL: OnceLock<String> = OnceLock::new();

/// Starts the log if the environment asks for it.
pub(super) fn start() -> Result<(), String> {
    let value = std::env::var_os(VARIABLE).unwrap_or_default();
    let value = value.to_string_lossy();
    if value.trim().is_empty() {
        return Ok(());
    }
    let Ok(level) = value.trim().parse::<LevelFilter>() else {
        return Err(format!("{VARIABLE} is `{value}`; expected off, info, debug or trace"));
    };
    // A program that is built on this library may have its own logger, which then gets the records.
    if log::set_logger(&StandardError).is_ok() {
        log::set_max_level(level);
    }
    Ok(())
}

/// Marks all later records of this process, because parallel trials share standard error.
pub(super) fn set_trial(seed: Seed) {
    TRIAL.get_or_init(|| format!("[seed {}] ", seed.0));
}

struct StandardError;

impl Log for StandardError {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.target().starts_with("elenchus")
    }

    fn log(&self, record: &Record<'_>) {
        if self.enabled(record.metadata()) {
            let time = utc::extended(SystemTime::now());
            let text = record.args().to_string();
            let trial = TRIAL.get().map_or("", String::as_str);
            message!("{time} {:5} {trial}{}: {}", record.level(), record.target(), terminal::in_line(&text));
        }
    }

    fn flush(&self) {}
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_records_of_drivers_are_dropped() {
        let is_printed = |target| StandardError.enabled(&Metadata::builder().target(target).build());
        assert!(is_printed("elenchus::run") && is_printed("elenchus_host::ssh"));
        assert!(!is_printed("tokio_postgres::query"));
    }
}
