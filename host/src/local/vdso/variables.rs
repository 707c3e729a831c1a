//! The variables of a patched process: the clock offset that its stub applies, and how often it was applied.
//!
//! They are written while the process runs and reads them. So there are sixteen settings, and one byte
//! selects the current one. A new setting is written to an unused place and then selected, so that no reader
//! ever waits, not even for a writer that is killed half way. Each setting counts its own reads: they
//! returned this offset and no earlier one.
//!
//! | at | is |
//! |---|---|
//! | 0 | the number of the current setting, a byte |
//! | 64 + 64 n | setting n: offset, rate, base, period, reads, last offset; 8 bytes each |

use super::offset::ClockOffset;

/// The size of all variables, in bytes.
pub const SIZE: usize = SETTINGS + COUNT * SETTING;
/// The size of the clock offset at the start of a setting, in bytes.
const OFFSET_SIZE: usize = 32;
const SETTINGS: usize = 64;
const SETTING: usize = 64;
const COUNT: usize = 16;

/// What a process has read under the current setting.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Observed {
    /// How many reads of the clock returned a wrong time.
    pub reads: u64,
    /// How far ahead the last of these was, nanoseconds; 0 if there was none.
    pub ahead_ns: i64,
}

/// A write to the variables: these bytes at this place.
pub type Write = (u64, Vec<u8>);

/// The writes, in this order, after which the offset applies.
pub fn writes(now: &[u8; SIZE], offset: &ClockOffset) -> [Write; 2] {
    let next = (current(now) + 1) % COUNT;
    let words = [offset.offset_ns, offset.rate, offset.base_ns, offset.period_ns as i64, 0, 0];
    let bytes = words.iter().flat_map(|word| word.to_le_bytes()).collect();
    [((SETTINGS + next * SETTING) as u64, bytes), (0, vec![next as u8])]
}

/// Whether this offset is the current setting.
pub fn is_current(now: &[u8; SIZE], offset: &ClockOffset) -> bool {
    writes(now, offset)[0].1[..OFFSET_SIZE] == now[setting(now)..][..OFFSET_SIZE]
}

/// What was read under the current setting.
pub fn observed(now: &[u8; SIZE]) -> Observed {
    let word = |at: usize| {
        let bytes = now[setting(now) + at..].first_chunk().expect("a setting is longer");
        i64::from_le_bytes(*bytes)
    };
    Observed { reads: word(OFFSET_SIZE) as u64, ahead_ns: word(OFFSET_SIZE + 8) }
}

fn setting(now: &[u8; SIZE]) -> usize {
    SETTINGS + current(now) * SETTING
}

/// The process may have overwritten it with anything.
fn current(now: &[u8; SIZE]) -> usize {
    usize::from(now[0]) % COUNT
}

#[cfg(test)]
mod tests {
    use super::*;

    fn apply(now: &mut [u8; SIZE], offset: &ClockOffset) {
        for (at, bytes) in writes(now, offset) {
            now[at as usize..][..bytes.len()].copy_from_slice(&bytes);
        }
    }

    #[test]
    fn a_new_offset_is_written_to_an_unused_setting_and_has_no_reads() {
        let mut now = [0; SIZE];
        assert!(is_current(&now, &ClockOffset::default()) && observed(&now) == Observed::default());
        for turn in 0..40 {
            let offset = ClockOffset { offset_ns: turn - 20, rate: -turn, base_ns: 7, period_ns: 9 };
            let [(at, bytes), _] = writes(&now, &offset);
            let read = setting(&now) as u64..(setting(&now) + SETTING) as u64;
            assert!(at + bytes.len() as u64 <= read.start || at >= read.end);
            apply(&mut now, &offset);
            assert!(is_current(&now, &offset) && !is_current(&now, &ClockOffset { rate: 5, ..offset }));
            assert_eq!(observed(&now), Observed::default());
            let at = setting(&now) + OFFSET_SIZE;
            now[at] = 3;
            now[at + 8..at + 16].copy_from_slice(&(-5_i64).to_le_bytes());
            assert_eq!(observed(&now), Observed { reads: 3, ahead_ns: -5 });
        }
    }

    #[test]
    fn overwritten_variables_cause_no_panic() {
        let mut now = [0xff; SIZE];
        let _ = observed(&now);
        apply(&mut now, &ClockOffset::default());
        assert!(is_current(&now, &ClockOffset::default()));
    }
}
