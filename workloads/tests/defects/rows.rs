//! Serializable transactions on rows, by optimistic concurrency control, and their defects.

use elenchus_core::outcome::{Failure, Outcome};
use elenchus_core::rows::{Answers, Step};
use std::cell::RefCell;
use std::collections::BTreeMap;

/// For each key, the value of its row and the value with which it was inserted.
pub type Rows = BTreeMap<i64, (i64, i64)>;

/// The rows that a step returns; `None` if it is refused.
fn apply(rows: &mut Rows, step: &Step, defect: &str) -> Option<Vec<(i64, i64)>> {
    if let Step::Change { key, from, to } = *step {
        let old = rows.remove(&key);
        rows.extend(to.map(|to| (key, (to, old.map_or(to, |(_, first)| first)))));
        rows.extend(old.filter(|_| to.is_none() && defect == "ignored-delete").map(|old| (key, old)));
        return (old.map(|(value, _)| value) == from).then(Vec::new);
    }
    let predicate = step.predicate()?;
    let newest = rows.keys().next_back().copied().unwrap_or(0);
    let found = rows.iter().filter(|&(&key, &(value, first))| {
        if defect == "lost-index" && predicate.values.is_some() && key + 300 < newest {
            return false;
        }
        let indexed = if defect == "stale-index" { first } else { value };
        [value, indexed].into_iter().all(|value| predicate.matches(&key.into(), &value.into()))
    });
    Some(found.map(|(key, (value, _))| (*key, *value)).collect())
}

/// Runs the steps with a pause after each, and commits if they would return the same now.
pub async fn transaction(
    rows: &RefCell<Rows>,
    steps: &[Step],
    defect: &str,
    pause: impl AsyncFn(),
) -> Outcome<Answers> {
    let (mut view, mut answers) = (rows.borrow().clone(), Vec::new());
    for (at, step) in steps.iter().enumerate() {
        if defect == "no-gap-locks" {
            view = rows.borrow().clone();
            steps[..at].iter().for_each(|earlier| drop(apply(&mut view, earlier, defect)));
        }
        let Some(answer) = apply(&mut view, step, defect) else {
            return Outcome::Fail(Failure::Refused(None));
        };
        answers.push(answer);
        pause().await;
    }
    let mut next = rows.borrow().clone();
    for (step, answer) in steps.iter().zip(&answers) {
        let ignores_phantoms = ["phantom-skew", "no-gap-locks"].contains(&defect) && step.key().is_none();
        let is_same =
            |now: Vec<_>| now == *answer || ignores_phantoms && answer.iter().all(|row| now.contains(row));
        if !apply(&mut next, step, defect).is_some_and(is_same) {
            return Outcome::not_done("serialization failure");
        }
    }
    rows.replace(next);
    Outcome::Ok(answers)
}
