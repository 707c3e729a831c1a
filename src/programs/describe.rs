//! Asks a test program which parts it has. That also shows, before a trial begins, whether it starts at all.

use super::process::{Process, how_to_serve};
use elenchus_core::program::Part;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

#[derive(Clone, Default)]
pub(crate) struct Parts {
    pub has_model: bool,
    /// The final operations of its generator, if it has one.
    pub generator: Option<Vec<FinalCall>>,
    pub check: Option<LiveCheck>,
    /// The files that a Python program has imported.
    pub modules: Vec<PathBuf>,
}

#[derive(Clone)]
pub(crate) struct LiveCheck {
    /// How long it may take, if it says so.
    pub timeout: Option<Duration>,
}

#[derive(Clone, Deserialize)]
pub(crate) struct FinalCall {
    pub f: String,
    #[serde(default)]
    pub value: serde_json::Value,
}

#[derive(Deserialize)]
struct Greeting {
    serves: Part,
    #[serde(default, rename = "final")]
    finals: Option<Vec<FinalCall>>,
    timeout_ms: Option<u64>,
    #[serde(default)]
    modules: Vec<PathBuf>,
}

/// The parts of the program at an absolute path. An error continues a sentence that begins with its name.
pub(crate) fn parts(path: &Path) -> Result<Parts, String> {
    /// A hunt plans thousands of trials.
    static KNOWN: Mutex<BTreeMap<PathBuf, Result<Parts, String>>> = Mutex::new(BTreeMap::new());
    let mut known = KNOWN.lock().unwrap_or_else(PoisonError::into_inner);
    known.entry(path.to_owned()).or_insert_with(|| ask(path)).clone()
}

fn ask(path: &Path) -> Result<Parts, String> {
    let mut parts = Parts::default();
    for line in
        Process::start(path, "describe")?.all_lines()?.iter().filter(|line| line.contains("\"serves\""))
    {
        let greeting: Greeting =
            serde_json::from_str(line).map_err(|error| format!("has an invalid greeting: {error}"))?;
        let is_repeated = match greeting.serves {
            Part::Model => std::mem::replace(&mut parts.has_model, true),
            Part::Generator => parts.generator.replace(greeting.finals.unwrap_or_default()).is_some(),
            Part::Check => {
                let timeout = greeting.timeout_ms.map(Duration::from_millis);
                parts.check.replace(LiveCheck { timeout }).is_some()
            }
        };
        if is_repeated {
            return Err(format!(
                "serves two of `{}`, and only the first would run; join them",
                greeting.serves.name()
            ));
        }
        parts.modules.extend(greeting.modules);
    }
    if !parts.has_model && parts.generator.is_none() && parts.check.is_none() {
        return Err(format!("serves no model, generator or check; {}", how_to_serve(Part::Model)));
    }
    Ok(parts)
}
