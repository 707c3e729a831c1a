//! Makes the secrets of a plan known to this process, which then hides them in all its output.

use super::TrialSpec;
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
}
