//! Partitions with transactions and one consumer group. A transaction runs in one step.

use elenchus_core::outcome::Outcome;
use elenchus_core::process::Process;
use elenchus_core::time::Time;
use elenchus_core::value::Value;
use elenchus_core::workload::Call;
use std::collections::BTreeMap;

/// The next offset of each partition.
type Positions = BTreeMap<Value, usize>;

#[derive(Default)]
pub struct Topics {
    /// The records of each partition; `None` if they are aborted.
    logs: BTreeMap<Value, Vec<(Time, Option<Value>)>>,
    group: Positions,
    /// The consumers outside the group.
    assigned: BTreeMap<Process, Positions>,
    /// Where consumers stop, because a transaction never ends.
    last_stable: Option<usize>,
}

impl Topics {
    /// A crash, which loses what was sent at `lost_after` or later.
    pub fn crash(&mut self, defect: &str, lost_after: Time) {
        self.logs.values_mut().for_each(|log| log.retain(|(sent, _)| *sent < lost_after));
        match defect {
            "forgotten-offsets" => self.group.values_mut().for_each(|next| *next = next.saturating_sub(20)),
            "hanging-transaction" => self.last_stable = self.logs.values().map(Vec::len).max(),
            _ => {}
        }
    }

    pub fn execute(&mut self, defect: &str, now: Time, process: Process, call: &Call) -> Outcome<Value> {
        let items = call.value.as_items().expect("a list");
        let from_start = || items.iter().map(|key| (key.clone(), 0)).collect();
        match call.f {
            "create-topics" => self.group = from_start(),
            "subscribe" => drop(self.assigned.remove(&process)),
            "seek" => drop(self.assigned.insert(process, from_start())),
            "assign" => {
                let old = self.assigned.remove(&process).unwrap_or_default();
                let position =
                    |key: &Value| old.get(key).copied().unwrap_or(self.logs.get(key).map_or(0, Vec::len));
                self.assigned.insert(process, items.iter().map(|key| (key.clone(), position(key))).collect());
            }
            _ => return Outcome::Ok(self.transact(defect, now, process, items)),
        }
        Outcome::Ok(Value::Nil)
    }

    fn transact(&mut self, defect: &str, now: Time, process: Process, steps: &[Value]) -> Value {
        let steps = Vec::from_iter(steps.iter().filter_map(Value::as_items));
        let has = |name| steps.iter().any(|step| step[0].as_text() == Some(name));
        let commits = !has("abort") && (!has("fence") || defect == "zombie-producer");
        let records = has("poll").then(|| self.poll(process, commits || defect == "offsets-survive-abort"));
        let mut results = Vec::new();
        for (number, step) in steps.iter().enumerate() {
            results.push(match step[0].as_text() {
                Some("poll") => records.clone().expect("it has polled"),
                Some("send") => {
                    let is_torn_off = defect == "late-end" && steps.len() > 1 && number == 0;
                    let is_visible = commits != is_torn_off && defect != "dropped-write";
                    let log = self.logs.entry(step[1].clone()).or_default();
                    let offset = log.len();
                    log.resize(
                        offset + 1 + usize::from(defect == "applied-twice"),
                        (now, is_visible.then(|| step[2].clone())),
                    );
                    Value::Int(offset as i64)
                }
                _ => Value::Bool(!commits),
            });
        }
        Value::vector(results)
    }

    fn poll(&mut self, process: Process, advances: bool) -> Value {
        let mut records = Vec::new();
        for (key, next) in self.assigned.get_mut(&process).unwrap_or(&mut self.group) {
            let log = self.logs.entry(key.clone()).or_default();
            let end = log.len().min(self.last_stable.unwrap_or(usize::MAX));
            let pair =
                |offset: usize| Some(Value::vector([Value::Int(offset as i64), log[offset].1.clone()?]));
            records.push((key.clone(), Value::vector((*next..end).filter_map(pair))));
            if advances {
                *next = end.max(*next);
            }
        }
        Value::Map(records.into())
    }
}
