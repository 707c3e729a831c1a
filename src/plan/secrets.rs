//! The secrets of a plan: this process hides them in all its output, and stores none of its command line.

use super::TrialSpec;
use elenchus_secrets::Missing;
use serde_json::{Value, json};
use std::sync::{Mutex, PoisonError};

impl TrialSpec {
    /// The planner calls this, and so does whatever reads a stored plan.
    pub(crate) fn learn_secrets(&self) {
        // A hunt plans hundreds of trials of the same cluster.
        static SEARCHED: Mutex<Value> = Mutex::new(Value::Null);
        let has_programs = self.cluster.is_some() || self.node_program.is_some() || !self.checkers.is_empty();
        if !has_programs {
            return;
        }
        let settings = json!({
            "name": self.name,
            "workload": self.workload,
            "nodes": self.nodes,
            "nemesis": self.nemesis,
            "cluster": self.cluster,
            "application": self.application,
            "command-faults": self.command_faults,
            "checkers": self.checkers,
            "node-program": self.node_program,
        });
        let mut searched = SEARCHED.lock().unwrap_or_else(PoisonError::into_inner);
        if *searched != settings {
            elenchus_secrets::learn(&settings);
            *searched = settings;
        }
    }

    /// The text of its `plan.json`.
    pub(crate) fn stored_text(&self) -> serde_json::Result<String> {
        let whole = serde_json::to_value(self)?;
        let mut stored = whole.clone();
        elenchus_secrets::withhold(&mut stored);
        // A value has its keys sorted, and the plan's own order reads better.
        let text = if stored == whole {
            serde_json::to_string_pretty(self)
        } else {
            serde_json::to_string_pretty(&stored)
        };
        Ok(text? + "\n")
    }

    /// An error if it was stored without a secret that the user has not given again. It cannot run then.
    pub(crate) fn require_secrets(&self) -> Result<(), Missing> {
        Missing::check(&json!(self).to_string())
    }

    /// The same for the parts that decide a verdict. Most plans can be checked without their secrets.
    pub(crate) fn require_secrets_of_checks(&self) -> Result<(), Missing> {
        Missing::check(&json!([self.log_patterns, self.audit_table(), self.checkers]).to_string())
    }
}
