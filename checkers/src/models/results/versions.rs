//! Tells the counts that a counter's updates return from the versions that they might return instead.

use elenchus_core::event::{Index, Kind};
use elenchus_core::history::History;
use std::collections::HashMap;

/// An update of a counter that returned a number.
struct Update {
    result: i128,
    amount: i128,
}

/// Whether the results grow like versions, and do not follow the amounts as counts would.
pub(super) fn may_be_versions(history: &History, initial: i64) -> bool {
    let Some(by_key) = growing_results(history) else { return false };
    by_key.into_values().any(|updates| !follow_amounts(updates, i128::from(initial)))
}

/// The updates of each key. `None` if a result is not above every one that was returned before its invocation.
fn growing_results(history: &History) -> Option<HashMap<Option<u32>, Vec<Update>>> {
    let mut by_key: HashMap<Option<u32>, Vec<Update>> = HashMap::new();
    let mut highest: HashMap<Option<u32>, i64> = HashMap::new();
    let mut floors: HashMap<Index, Option<i64>> = HashMap::new();
    for index in 0..history.len() as Index {
        let event = history.event_without_value(index);
        if event.process.is_nemesis() || event.f == "read" {
            continue;
        }
        if event.kind == Kind::Invoke {
            floors.insert(index, highest.get(&history.key_id(index)).copied());
        }
        let Some(call) = history.partner(index).filter(|_| event.kind == Kind::Ok) else { continue };
        let Some(result) = history.value(index).as_int() else { continue };
        if Some(result) <= floors.remove(&call).flatten() {
            return None;
        }
        let key = history.key_id(call);
        highest.entry(key).and_modify(|high| *high = result.max(*high)).or_insert(result);
        let size = i128::from(history.value(call).as_int().unwrap_or(1));
        let amount = if event.f.starts_with("dec") { -size } else { size };
        by_key.entry(key).or_default().push(Update { result: result.into(), amount });
    }
    Some(by_key)
}

/// Whether a result repeats, or the steps between the results are mostly the amounts.
fn follow_amounts(mut updates: Vec<Update>, initial: i128) -> bool {
    updates.sort_by_key(|update| update.result);
    if updates.windows(2).any(|pair| pair[0].result == pair[1].result) {
        return true;
    }
    // Versions grow by 1 as well, so such steps only show where the counts begin.
    let telling = updates.iter().filter(|update| update.amount != 1).count();
    if telling == 0 {
        return (initial..=initial + 1).contains(&updates[0].result);
    }
    let fits = |at: usize| {
        let Update { result, amount } = updates[at];
        let before = at.checked_sub(1).map_or(initial, |earlier| updates[earlier].result);
        let after = updates.get(at + 1).map(|later| later.result);
        amount != 1 && (result - amount == before || Some(result + amount) == after)
    };
    2 * (0..updates.len()).filter(|at| fits(*at)).count() >= telling
}
