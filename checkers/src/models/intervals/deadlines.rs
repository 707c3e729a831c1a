//! Matches unknown removals with values.
//!
//! An unknown removal may have removed any one value that no other operation removed, at any time after its
//! call. An earlier call is never worse. So if each value has a *deadline*, the last slot in which it may
//! still be inside, all deadlines can be met if and only if the earliest call meets the earliest deadline,
//! the second call the second deadline, and so on (Hall's theorem for nested intervals; Glover 1967).

use super::slots::Slot;

/// The time by which a value must have been removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::models) struct Deadline {
    /// The last slot in which the unknown removal of the value can have been called.
    pub slot: Slot,
    /// The index of the value's interval.
    pub interval: u32,
    /// What causes the deadline, as numbered by the caller.
    pub cause: u32,
}

/// No deadline.
pub(in crate::models) const NONE: Slot = Slot::MAX;

/// Sorts the deadlines and matches each value with the call of an unknown removal; values without a deadline
/// may get none. `unknown_removals` is sorted. If a deadline is missed, the error is the number of deadlines
/// that cannot all be met.
pub(in crate::models) fn assign(
    deadlines: &mut [Deadline],
    unknown_removals: &[Slot],
) -> Result<Vec<(u32, Slot)>, usize> {
    deadlines.sort_unstable();
    let mut assigned = Vec::with_capacity(deadlines.len().min(unknown_removals.len()));
    for (i, deadline) in deadlines.iter().enumerate() {
        match unknown_removals.get(i) {
            Some(call) if *call <= deadline.slot => assigned.push((deadline.interval, *call)),
            None if deadline.slot == NONE => break,
            _ => return Err(i + 1),
        }
    }
    Ok(assigned)
}

/// The minimum of the values at all keys above a given one (a Fenwick tree).
pub(in crate::models) struct SuffixMin {
    least: Vec<(Slot, u32)>,
}

impl SuffixMin {
    /// For keys up to `end`.
    pub fn new(end: Slot) -> SuffixMin {
        SuffixMin { least: vec![(NONE, u32::MAX); end as usize + 2] }
    }

    /// Inserts a value at a key.
    pub fn lower(&mut self, key: Slot, value: (Slot, u32)) {
        let mut at = self.least.len() - 1 - key as usize;
        while at < self.least.len() {
            self.least[at] = self.least[at].min(value);
            at += at.isolate_lowest_one();
        }
    }

    /// The minimum of the values at keys above this one.
    pub fn after(&self, key: Slot) -> (Slot, u32) {
        let mut at = (self.least.len() - 1).saturating_sub(key as usize + 1);
        let mut least = (NONE, u32::MAX);
        while at > 0 {
            least = least.min(self.least[at]);
            at -= at.isolate_lowest_one();
        }
        least
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(slots: &[Slot]) -> Vec<Deadline> {
        slots.iter().zip(0..).map(|(slot, interval)| Deadline { slot: *slot, interval, cause: 0 }).collect()
    }

    #[test]
    fn the_earliest_call_goes_to_the_earliest_deadline() {
        assert_eq!(assign(&mut of(&[9, 4]), &[3, 8]), Ok(vec![(1, 3), (0, 8)]));
        assert_eq!(assign(&mut of(&[NONE, 4]), &[3]), Ok(vec![(1, 3)]));
    }

    #[test]
    fn too_few_or_too_late_is_missed() {
        assert_eq!(assign(&mut of(&[9, 4]), &[3]), Err(2));
        assert_eq!(assign(&mut of(&[9, 4]), &[5, 6]), Err(1));
        assert_eq!(assign(&mut of(&[9, 4, 7]), &[2, 8, 8]), Err(2));
    }
}
