//! A generator that is the user's program (`docs/reference/test-programs.md`).

use super::Function;
use elenchus_core::outcome::{Failure, Outcome};
use elenchus_core::plain::from_json;
use elenchus_core::program::{self, Connection, Part, TestProgram, Trouble, write_json};
use elenchus_core::random::Rng;
use elenchus_core::value::Value;
use serde::Deserialize;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// How long one operation may take. The libraries report a hanging generator sooner, with its traceback.
const TIME_MAX: Duration = Duration::from_secs(8);
const FUNCTIONS_MAX: usize = 100;
/// Every language can hold smaller seeds exactly.
const SEED_END: u64 = 1 << 53;

pub(super) struct ProgramGenerator {
    program: Arc<dyn TestProgram>,
    connection: Result<Box<dyn Connection>, String>,
    /// What has happened since the last request; the outcomes are JSON.
    completed: Vec<String>,
    retired: Vec<i64>,
    functions: BTreeSet<&'static str>,
}

#[derive(Deserialize)]
struct Generated {
    f: Function,
    #[serde(default)]
    value: serde_json::Value,
}

impl ProgramGenerator {
    pub fn start(program: Arc<dyn TestProgram>) -> ProgramGenerator {
        let connection = program.start(Part::Generator);
        ProgramGenerator {
            program,
            connection,
            completed: Vec::new(),
            retired: Vec::new(),
            functions: BTreeSet::new(),
        }
    }

    /// The function and the argument of the key's next operation.
    pub fn next(&mut self, key: i64, rng: &mut Rng) -> Result<(&'static str, Value), String> {
        self.ask(key, rng.below(SEED_END))
            .map_err(|how| format!("the generator {} {how}", self.program.name()))
    }

    fn ask(&mut self, key: i64, seed: u64) -> Result<(&'static str, Value), String> {
        let connection = self.connection.as_mut().map_err(|how| how.clone())?;
        let completed = std::mem::take(&mut self.completed).join(",");
        let retired = std::mem::take(&mut self.retired);
        let request = format!(
            r#"{{"op":"next","key":{key},"seed":{seed},"completed":[{completed}],"retired":{retired:?}}}"#
        );
        let generated: Generated =
            program::ask(&mut **connection, &request, TIME_MAX).map_err(|trouble| match trouble {
                Trouble::Error { message, .. } => format!("failed: {message}"),
                Trouble::Silent => format!("did not answer within {} s", TIME_MAX.as_secs()),
                Trouble::Gone(how) => how,
            })?;
        let f = generated.f.name();
        self.functions.insert(f);
        if self.functions.len() > FUNCTIONS_MAX {
            return Err(format!(
                "has used more than {FUNCTIONS_MAX} functions, such as `{f}`; put values into the argument"
            ));
        }
        Ok((f, from_json(generated.value)))
    }

    /// Notes the outcome of the key's operation with this number.
    pub fn complete(&mut self, key: i64, number: u32, outcome: &Outcome<Value>) {
        let (kind, result) = match outcome {
            Outcome::Ok(result) => ("ok", Some(result)),
            Outcome::Fail(Failure::Refused(found)) => {
                ("refused", found.as_ref().or(Some(&Value::Bool(true))))
            }
            Outcome::Fail(Failure::NotDone(_)) => ("fail", None),
            Outcome::Info(_) => ("info", None),
        };
        let mut json = format!(r#"{{"key":{key},"number":{number},"type":"{kind}""#);
        if let Some(result) = result {
            json.push_str(r#","result":"#);
            write_json(result, &mut json);
        }
        json.push('}');
        self.completed.push(json);
    }

    pub fn retire(&mut self, key: i64) {
        self.retired.push(key);
    }
}
