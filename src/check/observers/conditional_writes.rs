//! Notices a store whose compare-and-set has stopped working, or never did.
//!
//! A CAS that ends in an error contradicts no model, so the store would pass on its reads and plain writes. `stats`
//! does not object while one CAS has succeeded, even if that only created a key.

use elenchus_core::budget::Budget;
use elenchus_core::checker::Checker;
use elenchus_core::event::Kind;
use elenchus_core::history::{History, Malformed};
use elenchus_core::verdict::{Validity, Verdict};

const NAME: &str = "conditional-writes";
/// Fewer errors than this may come from races, or from the end of a fault.
const ERRORS_MIN: usize = 12;

/// Gives `unknown`. It exists only for a history that has such errors.
pub(super) struct ConditionalWrites(String);

impl ConditionalWrites {
    /// Counts the errors since the last CAS that replaced a value. Only those count that a client got between two
    /// successful plain writes, since the node was available then.
    pub fn of(history: &History, concurrency: u32) -> Option<ConditionalWrites> {
        // For each client, the errors since its last write, if that succeeded.
        let mut pending: Vec<Option<usize>> = vec![None; concurrency as usize];
        let (mut errors, mut last, mut has_worked) = (0, None, false);
        for at in history.invocations() {
            let (call, Some(done)) = (history.event_without_value(at), history.partner(at)) else { continue };
            let done = history.event_without_value(done);
            let client = pending.get_mut(call.process.0.checked_rem(concurrency)? as usize)?;
            match (call.f, done.kind) {
                ("write", Kind::Ok) => errors += client.replace(0).unwrap_or(0),
                ("write", _) => *client = None,
                ("cas", Kind::Ok)
                    if history.uncached_value(at).as_items()?.first().is_some_and(|from| !from.is_nil()) =>
                {
                    pending.iter_mut().flatten().for_each(|count| *count = 0);
                    (errors, has_worked) = (0, true);
                }
                ("cas", Kind::Fail | Kind::Info) if !done.is_refusal() => {
                    client.iter_mut().for_each(|count| *count += 1);
                    last = done.error.filter(|_| client.is_some()).or(last);
                }
                _ => {}
            }
        }
        let when =
            if has_worked { "since the last one that replaced a value" } else { "and none replaced a value" };
        let error = last.filter(|_| errors >= ERRORS_MIN)?;
        Some(ConditionalWrites(format!(
            "plain writes succeeded, but {errors} compare-and-sets ended in errors {when}; last error: {error}"
        )))
    }
}

impl Checker for ConditionalWrites {
    fn name(&self) -> &str {
        NAME
    }

    fn check(&self, _history: &History, _budget: &Budget) -> Result<Verdict, Malformed> {
        Ok(Verdict::new(NAME, Validity::Unknown, self.0.clone()))
    }
}
