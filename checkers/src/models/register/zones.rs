//! Registers in which every value is set once: an exact answer in time n log n.
//!
//! A read determines its write, and a cas the operation before it, so the operations form *chains*: a write,
//! the reads of its value, the cas from that value, the reads of the new one, and so on. In every
//! linearization the operations of a chain are consecutive. Let `f` be the first return in a chain and `s`
//! its last call. If `f < s` the register holds the values of the chain from `f` to `s` (a forward zone);
//! otherwise the chain fits into any point between `s` and `f` (a backward zone). The history is linearizable
//! if and only if each chain is in order within itself, no two forward zones overlap, and no backward zone
//! lies inside a forward one (Gibbons & Korach 1997, section 4, for completed operations; Golab, Li & Shah
//! 2011 call them zones).
//!
//! Operations that break this rule contradict each other, regardless of when all others took effect: two
//! operations out of order in a chain, or the first return and the last call of each of two chains.
//!
//! If a value is set twice, the search has to decide.

use super::chains::{Chain, ChainError, Chains};
use super::{Register, refused_cas};
use crate::linearizability::{NEVER, Position, Shortcut, Task};

/// Whether the operations on one register are linearizable; `None` if only the search can decide.
pub(super) fn shortcut(register: &Register, tasks: &[Task<'_, Register>]) -> Option<Shortcut> {
    let mut chains = match Chains::new(register, tasks) {
        Ok(chains) => chains,
        Err(ChainError::Ambiguous) => return None,
        Err(ChainError::Impossible(id)) => return Some(Shortcut::Refuted(vec![id])),
    };
    match chains.link().and_then(|()| Zones::new(&chains)) {
        Err(contradiction) => Some(Shortcut::Refuted(contradiction.operations(tasks, &chains))),
        Ok(_) if chains.refused.is_empty() => Some(Shortcut::Linearizable),
        Ok(zones) => match refused_cas::place(&mut chains, zones) {
            refused_cas::Placement::Possible => Some(Shortcut::Linearizable),
            refused_cas::Placement::Unknown => None,
            refused_cas::Placement::Impossible(operations) => {
                Some(Shortcut::Refuted(operations.map_or_else(Vec::new, |c| c.operations(tasks, &chains))))
            }
        },
    }
}

/// Whether these chains are certainly linearizable. An error shows that they are not, even without the refused cas.
pub(super) fn accepts(chains: &mut Chains<'_>) -> Result<bool, Contradiction> {
    let zones = chains.link().and_then(|()| Zones::new(chains))?;
    Ok(chains.refused.is_empty()
        || matches!(refused_cas::place(chains, zones), refused_cas::Placement::Possible))
}

/// Operations that contradict each other, each given by the position of its call or its return.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Contradiction {
    pub ends: Vec<Position>,
}

impl Contradiction {
    pub(super) fn of(ends: impl IntoIterator<Item = Position>) -> Contradiction {
        Contradiction { ends: ends.into_iter().collect() }
    }

    /// The ids of these operations.
    fn operations(&self, tasks: &[Task<'_, Register>], chains: &Chains<'_>) -> Vec<u32> {
        let has = |end: Position| end != 0 && end != NEVER && self.ends.contains(&end);
        let concerned =
            tasks.iter().filter(|task| has(task.call) || has(task.done) || chains.might_set(task));
        concerned.map(|task| task.id).collect()
    }
}

/// Chains that fit together.
#[derive(Default)]
pub(super) struct Zones {
    /// Ordered by time; no two overlap.
    pub forward: Vec<Chain>,
    /// None lies inside a forward one.
    pub backward: Vec<Chain>,
}

impl Zones {
    /// Sorts the chains into zones. An error holds operations of two chains that do not fit together.
    pub(super) fn new(chains: &Chains<'_>) -> Result<Zones, Contradiction> {
        let mut zones = Zones::default();
        chains.for_each(|chain| match chain {
            // The initial value, which was not seen.
            Chain { last_call: 0, .. } => {}
            chain if chain.is_forward() => zones.forward.push(chain),
            chain => zones.backward.push(chain),
        })?;
        zones.forward.sort_by_key(|chain| chain.first_return);
        let overlap = zones.forward.windows(2).find(|pair| pair[1].first_return < pair[0].last_call);
        if let Some(pair) = overlap {
            return Err(chains.conflict(&pair[0], &pair[1]));
        }
        let mut near = 0;
        let inside = zones.backward.iter().filter_map(|chain| {
            let around = zones.around(chain.last_call, &mut near)?;
            (chain.first_return < around.last_call).then_some((chain, around))
        });
        match inside.min_by_key(|(chain, _)| chain.first_return) {
            Some((chain, around)) => Err(chains.conflict(around, chain)),
            None => Ok(zones),
        }
    }

    /// The last forward zone that begins before `at`. `near` is the result of the previous call: chains are
    /// almost ordered by time, so the zone is usually a few steps away.
    pub(super) fn around(&self, at: Position, near: &mut usize) -> Option<&Chain> {
        let begins_before = |i: usize| self.forward.get(i).is_some_and(|zone| zone.first_return < at);
        let mut steps = 0;
        while steps < 8 && begins_before(*near) {
            *near += 1;
            steps += 1;
        }
        while steps < 8 && *near > 0 && !begins_before(*near - 1) {
            *near -= 1;
            steps += 1;
        }
        if steps == 8 {
            *near = self.forward.partition_point(|zone| zone.first_return < at);
        }
        near.checked_sub(1).map(|i| &self.forward[i])
    }
}
