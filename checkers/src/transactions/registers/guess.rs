//! The first guess of the order of the commits. It affects only how long a search takes.

use crate::transactions::cycles::Order;
use crate::transactions::steps::{End, Transaction};
use elenchus_core::sorting::OrderBy;
use rustc_hash::FxHashMap;

/// How a search makes its choices. Each strategy decides in seconds some histories that take the others hours.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Strategy {
    /// Moves the nodes as little as possible. It suits a log that is roughly in the order of a solution.
    Nearest,
    /// Keeps the versions in the order of the log, however far that moves their readers. It suits lagging replicas.
    Logged,
    /// Assumes that only read-only transactions ignore the order of their sessions, as stale snapshots do. So it cannot
    /// prove a violation.
    WritersInOrder,
}

impl Strategy {
    /// Those that are worth trying. Real time leaves too few choices for the others to help.
    pub fn under(order: Order) -> Vec<Strategy> {
        match order {
            Order::None => vec![Strategy::Nearest, Strategy::WritersInOrder, Strategy::Logged],
            Order::Process => vec![Strategy::Nearest, Strategy::Logged],
            Order::RealTime => vec![Strategy::Nearest],
        }
    }
}

/// A positive rank for each transaction: its place in the log. A file that lists one session after another says nothing
/// by that, so there it is how far into its session the transaction is, since sessions usually ran side by side.
pub(super) fn ranks(all: &[Transaction]) -> Vec<u32> {
    let mut ranks =
        Vec::from_iter(all.iter().map(|one| 1 + if one.end == End::Committed { one.done } else { one.call }));
    let live = Vec::from_iter((0..all.len()).filter(|own| all[*own].end != End::Aborted));
    let mut sessions: FxHashMap<u32, Vec<usize>> = FxHashMap::default();
    live.iter().for_each(|own| sessions.entry(all[*own].process).or_default().push(*own));
    let runs = live.chunk_by(|one, other| all[*one].process == all[*other].process).count();
    if runs <= (2 * sessions.len()).min(live.len() / 4) {
        let mut places = Vec::new();
        for (process, session) in &sessions {
            let share = |nth: u64| (nth << 31) / session.len() as u64;
            places
                .extend((0..).zip(session).map(|(nth, own)| (share(nth) << 32 | u64::from(*process), *own)));
        }
        places.order_by_key(|(place, _)| *place);
        (1..).zip(places).for_each(|(rank, (_, own))| ranks[own] = rank);
    }
    ranks
}

#[cfg(test)]
mod tests {
    use crate::transactions::steps::{Transactions, WRITE};
    use elenchus_core::format::sessions::SessionFormat;

    #[test]
    fn the_order_of_the_sessions_in_a_file_does_not_matter() {
        let guess = |sessions: [u32; 2]| {
            let lines =
                sessions.map(|own| String::from_iter((0..4 * own).map(|n| format!("r(0,0,{own},{n})\n"))));
            let history = SessionFormat::Plume.read(lines.concat().as_bytes()).unwrap().history;
            let all = Transactions::of(&history, WRITE).unwrap().all;
            let mut order =
                Vec::from_iter(super::ranks(&all).into_iter().zip(all.iter().map(|one| one.process)));
            order.sort_unstable();
            String::from_iter(order.iter().map(|(_, process)| process.to_string()))
        };
        assert_eq!([[1, 2], [2, 1]].map(guess), ["122122122122"; 2]);
    }
}
