//! Checks that fencing tokens increase. They make a lock safe for a resource that checks them, even if two
//! clients believe that they hold the lock.
//!
//! A grant that returned before another acquire was called has a smaller token than the grant of that
//! acquire, and no two grants have the same token. Nothing else is required: if a lock is held twice, the
//! tokens must still show which grant came later.

use super::vocabulary::{GuardedOp, GuardedRet, without_answered_reads};
use crate::models::lock::{Action, LockRet};
use elenchus_core::budget::Budget;
use elenchus_core::checker::Checker;
use elenchus_core::event::Index;
use elenchus_core::history::{History, Malformed};
use elenchus_core::operation::Operation;
use elenchus_core::outcome::Outcome;
use elenchus_core::sorting::OrderBy;
use elenchus_core::value::Value;
use elenchus_core::verdict::{Anomaly, Exhibit, Validity, Verdict};
use std::collections::BTreeMap;

/// The checker.
#[derive(Clone, Copy, Debug, Default)]
pub struct FencingTokens;

const NAME: &str = "fencing-tokens";

type Guarded = Operation<GuardedOp, GuardedRet>;

impl Checker for FencingTokens {
    fn name(&self) -> &str {
        NAME
    }

    fn check(&self, history: &History, _budget: &Budget) -> Result<Verdict, Malformed> {
        let operations = without_answered_reads(history)?;
        let mut by_lock: BTreeMap<&Value, Vec<(i64, &Guarded)>> = BTreeMap::new();
        let mut without_token = 0_usize;
        for operation in operations.iter().filter(|operation| is_grant(operation)) {
            match token(operation) {
                Some(token) => by_lock.entry(operation.op.key()).or_default().push((token, operation)),
                None => without_token += 1,
            }
        }
        let grants = by_lock.values().map(Vec::len).sum::<usize>();
        let violation = by_lock.iter().find_map(|(lock, grants)| anomaly(lock, grants));
        let verdict = match violation {
            Some(anomaly) => {
                let mut verdict = Verdict::new(NAME, Validity::Invalid, anomaly.sentence.clone());
                verdict.class = Some(anomaly.class.clone());
                verdict.anomalies = vec![anomaly];
                verdict
            }
            None if grants == 0 => {
                Verdict::new(NAME, Validity::Unknown, "no grant has a token, so nothing was checked")
            }
            None => {
                let why = format!("the tokens of {grants} grants are unique and increasing");
                Verdict::new(NAME, Validity::Valid, why)
            }
        };
        Ok(verdict.with_figure("grants", grants).with_figure("grants_without_token", without_token))
    }
}

fn is_grant(operation: &Guarded) -> bool {
    matches!(&operation.op, GuardedOp::Lock(op) if op.action == Action::Acquire) && operation.outcome.is_ok()
}

fn token(operation: &Guarded) -> Option<i64> {
    match operation.outcome {
        Outcome::Ok(GuardedRet::Lock(LockRet::Fence(token))) => Some(token),
        _ => None,
    }
}

/// The first grant of a lock, in the order of the returns, whose token contradicts an earlier one.
fn anomaly(lock: &Value, grants: &[(i64, &Guarded)]) -> Option<Anomaly> {
    let mut ended: Vec<(i64, &Guarded)> = grants.to_vec();
    ended.order_by_key(|(_, operation)| operation.done);
    let mut given: BTreeMap<i64, &Guarded> = BTreeMap::new();
    // The largest token so far, at the return of each grant.
    let mut largest: Vec<(Index, i64, &Guarded)> = Vec::new();
    for (token, operation) in ended {
        if let Some(other) = given.insert(token, operation) {
            let [one, two] = [other, operation].map(process_and_span);
            let sentence =
                format!("two grants of lock {lock} have the same token {token}: to {one} and to {two}");
            return Some(shown("token-repeated", lock, sentence, [(token, other), (token, operation)]));
        }
        let before = largest.partition_point(|(done, ..)| *done < operation.call);
        if let Some(&(_, earlier, other)) = before.checked_sub(1).map(|at| &largest[at])
            && earlier > token
        {
            let [one, two] = [other, operation].map(process_and_span);
            let sentence = format!(
                "the token of lock {lock} did not increase: {one} acquired it with {earlier}, and then \
                 {two} with {token}"
            );
            return Some(shown(
                "token-went-backwards",
                lock,
                sentence,
                [(earlier, other), (token, operation)],
            ));
        }
        let top =
            largest.last().filter(|(_, top, _)| *top > token).map_or((token, operation), |l| (l.1, l.2));
        largest.push((operation.done, top.0, top.1));
    }
    None
}

fn process_and_span(operation: &Guarded) -> String {
    format!("process {} ({}–{})", operation.process, operation.call, operation.done)
}

fn shown(class: &str, lock: &Value, sentence: String, grants: [(i64, &Guarded); 2]) -> Anomaly {
    let mut operations =
        grants.map(|(token, operation)| Exhibit::of(operation, format!("acquire (token {token})"))).to_vec();
    operations[1].guilty = true;
    operations.order_by_key(|exhibit| exhibit.call);
    Anomaly { class: class.into(), key: Some(lock.to_string()), sentence, operations, context: Vec::new() }
}

#[cfg(test)]
mod tests {
    use super::super::notation::history;
    use super::*;

    fn judge(lines: &[&str]) -> Verdict {
        FencingTokens.check(&history(lines), &Budget::unlimited()).expect("it can be judged")
    }

    #[test]
    fn concurrent_grants_may_have_tokens_in_any_order() {
        let verdict = judge(&[
            "0 invoke acquire",
            "1 invoke acquire",
            "0 ok acquire 9",
            "1 ok acquire 5",
            "2 invoke acquire",
            "2 ok acquire 10",
        ]);
        assert_eq!(verdict.validity, Validity::Valid, "{}", verdict.why);
    }

    #[test]
    fn a_token_below_an_earlier_one_is_found() {
        // The largest earlier token is not the latest one.
        let verdict = judge(&[
            "0 invoke acquire",
            "1 invoke acquire",
            "0 ok acquire 9",
            "1 ok acquire 5",
            "2 invoke acquire",
            "2 ok acquire 7",
        ]);
        assert_eq!(verdict.class.as_deref(), Some("token-went-backwards"), "{}", verdict.why);
        assert!(
            verdict.why.contains("process 0 (0–2)") && verdict.why.contains("process 2"),
            "{}",
            verdict.why
        );
    }

    #[test]
    fn a_token_given_twice_is_found() {
        let verdict = judge(&["0 invoke acquire", "1 invoke acquire", "0 ok acquire 9", "1 ok acquire 9"]);
        assert_eq!(verdict.class.as_deref(), Some("token-repeated"), "{}", verdict.why);
    }

    #[test]
    fn a_history_without_tokens_is_unknown() {
        let verdict = judge(&["0 invoke acquire", "0 ok acquire"]);
        assert_eq!(verdict.validity, Validity::Unknown, "{}", verdict.why);
    }
}
