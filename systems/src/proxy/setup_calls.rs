//! Sets the calls of an application's set-up apart: they get no faults, and do not count as the command's.
//!
//! A file says whether set-up is running, so that the plugin of a test runner can say so too, as during migrations.

use super::call_faults::Seen;
use super::call_log::CallLog;
use elenchus_core::application_call::ApplicationCall;
use elenchus_core::command_run::COMMAND;
use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::Arc;

/// The command's calls while its file is not empty.
#[derive(Clone)]
pub struct SetupCalls {
    flag: Arc<File>,
    log: CallLog,
}

impl SetupCalls {
    /// Creates the file.
    pub fn create(flag: &Path) -> io::Result<SetupCalls> {
        Ok(SetupCalls { flag: File::create(flag)?.into(), log: CallLog::default() })
    }

    /// Says whether set-up is running.
    pub fn set_running(&self, is_running: bool) -> io::Result<()> {
        self.flag.set_len(is_running.into())
    }

    /// The distinct calls so far.
    pub fn calls(&self) -> Vec<ApplicationCall> {
        self.log.calls(COMMAND)
    }

    pub(super) fn is_running(&self) -> bool {
        self.flag.metadata().is_ok_and(|flag| flag.len() > 0)
    }

    pub(super) fn count(&self, seen: &Seen) {
        self.log.count(seen);
    }
}
