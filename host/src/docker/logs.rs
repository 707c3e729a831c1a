//! Keeps the output and the assertions of a node, whose containers may be replaced.

use super::Container;
use elenchus_core::outcome::Cause;
use std::cell::Cell;
use std::fs::{self, OpenOptions};
use std::io::Write;
use std::path::PathBuf;

/// How many lines are fetched at an exit, whose note quotes the last ones.
pub(super) const LAST_LINES: &str = "20";

/// The file of a container into which the Antithesis SDKs write.
pub struct Assertions {
    /// Its path in the container.
    pub path: String,
    /// A name for a copy. An SDK truncates the file at each start.
    pub fresh_name: fn() -> String,
}

pub(super) struct Logs {
    /// The file for the output, on this machine.
    output: PathBuf,
    /// How much of it is from containers that were replaced.
    earlier_bytes: Cell<u64>,
    /// Whether it is complete, so that the late notice of an exit must leave it alone.
    is_final: Cell<bool>,
    assertions: Option<Assertions>,
    /// Why assertions were lost, if they were.
    failure: Cell<Option<Cause>>,
}

impl Logs {
    pub fn new(output: PathBuf, assertions: Option<Assertions>) -> Logs {
        Logs {
            output,
            earlier_bytes: Cell::new(0),
            is_final: Cell::new(false),
            assertions,
            failure: Cell::new(None),
        }
    }

    /// Writes the output of the current container after that of the earlier ones; `tail` is a number of lines, or
    /// `all`. Returns the length of the file.
    pub async fn fetch_output(&self, container: &Container, tail: &str) -> Result<u64, Cause> {
        let mut bytes = Vec::new();
        let copied = container.copy_output(tail, &mut bytes).await;
        if !self.is_final.get() {
            self.output.parent().map_or(Ok(()), fs::create_dir_all)?;
            let mut file = OpenOptions::new().create(true).append(true).open(&self.output)?;
            file.set_len(self.earlier_bytes.get())?;
            file.write_all(&bytes)?;
        }
        copied.map(|()| self.earlier_bytes.get() + bytes.len() as u64)
    }

    /// Keeps the output of a container that is about to be replaced.
    pub async fn keep_output(&self, container: &Container) -> Result<(), Cause> {
        self.earlier_bytes.set(self.fetch_output(container, "all").await?);
        Ok(())
    }

    /// Copies the assertions of a run that has ended, if it has made any.
    pub async fn keep_assertions(&self, container: &Container) {
        let Some(Assertions { path, fresh_name }) = &self.assertions else { return };
        let kept = async {
            let Some(content) = container.read(path).await? else { return Ok(()) };
            Ok(fs::write(self.output.with_file_name(fresh_name()), content)?)
        };
        if let Err(why) = kept.await {
            self.failure.set(Some(why));
        }
    }

    /// Saves everything at the end of the trial.
    pub async fn finish(&self, container: &Container) -> Result<(), Cause> {
        self.fetch_output(container, "all").await.map_err(|why| format!("cannot save its output: {why}"))?;
        self.is_final.set(true);
        self.keep_assertions(container).await;
        self.failure.take().map_or(Ok(()), |why| Err(format!("cannot save its assertions: {why}").into()))
    }
}
