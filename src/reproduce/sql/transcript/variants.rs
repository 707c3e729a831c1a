//! Other transcripts that may show the same anomaly.

use super::{Request, Transcript};
use elenchus_core::random::Rng;

/// The most neighbours in one attempt.
const NEIGHBOURS_MAX: u64 = 3;

impl Transcript {
    /// The transactions of the anomaly alone, as the trial sent them.
    pub fn core(&self) -> Transcript {
        let mut core = self.clone();
        core.transactions.retain(|one| !one.is_neighbour);
        // A script has only the rows that it changes.
        let keys: Vec<_> =
            core.requests().filter(|it| it.action.writes()).map(|it| it.action.key()).collect();
        let is_changed =
            |row: &Vec<Option<String>>| keys.contains(&row[0].as_ref().and_then(|key| key.parse().ok()));
        core.requests_mut().filter(|_| self.objects.is_none()).for_each(|it| it.rows.retain(is_changed));
        core
    }

    fn requests_mut(&mut self) -> impl Iterator<Item = &mut Request> {
        self.transactions.iter_mut().flat_map(|one| &mut one.requests)
    }

    /// Those transactions with a few neighbours, in an order that the database may have seen.
    pub fn drawn(&self, rng: &mut Rng) -> Transcript {
        let (core, mut drawn) = (self.core(), self.clone());
        let sent = core.requests().filter(|it| it.span.0 < u64::MAX);
        let is_shared = |it: &Request| {
            self.objects.is_none()
                || sent.clone().filter(|other| other.action.key() == it.action.key()).count() > 1
        };
        // Statements that have nothing to do with the anomaly add conflicts, which abort it.
        if rng.chance(3, 4) {
            for one in &mut drawn.transactions {
                // The first one takes the snapshot.
                let mut is_first = !one.is_neighbour && rng.chance(1, 2);
                let is_needed = |it: &Request| {
                    it.action.ends() || is_shared(it) && (it.action.writes() || !one.is_neighbour)
                };
                one.requests.retain(|it| std::mem::take(&mut is_first) || is_needed(it));
            }
            drawn.transactions.retain(|one| one.requests.len() > 1);
        }
        let mut is_kept = vec![false; drawn.transactions.iter().filter(|one| one.is_neighbour).count()];
        let most = rng.between(1, NEIGHBOURS_MAX);
        is_kept.iter_mut().take(rng.between(0, most) as usize).for_each(|is_kept| *is_kept = true);
        rng.shuffle(&mut is_kept);
        drawn.transactions.retain(|one| !one.is_neighbour || is_kept.pop() == Some(true));
        // Rows that were far apart would share a page in a small table, and with it their predicate locks.
        let is_spread = self.objects.is_some() && rng.chance(2, 3);
        // Statements that overlapped in the server may need an order that their times do not allow.
        let (first, last) =
            sent.fold((u64::MAX, 0), |(first, last), it| (it.span.0.min(first), it.span.1.max(last)));
        let slack = if rng.chance(1, 2) { last.saturating_sub(first) / 3 } else { 0 };
        for Request { action, table, span, .. } in drawn.requests_mut() {
            span.0 = span.0.saturating_add(rng.between(0, span.1 - span.0 + slack));
            *table = action.key().filter(|_| is_spread).unwrap_or(*table);
        }
        if rng.chance(3, 4) {
            drawn.transactions.iter_mut().for_each(|one| one.node = 0);
        }
        drawn
    }

    /// The transcripts that lack one transaction, request or statement, or that have one node or one table.
    pub fn simpler(&self) -> Vec<Transcript> {
        // What remains keeps its order.
        let mut fixed = self.clone();
        (0..)
            .zip(self.order())
            .for_each(|(time, (own, at))| fixed.transactions[own].requests[at].span.0 = time);
        let mut all = Vec::new();
        let mut add = |change: &dyn Fn(&mut Transcript)| {
            let mut simpler = fixed.clone();
            change(&mut simpler);
            simpler.transactions.retain(|one| one.requests.len() > 1);
            all.extend(Some(simpler).filter(|simpler| *simpler != fixed));
        };
        add(&|it| it.transactions.iter_mut().for_each(|one| one.node = 0));
        (0..self.transactions.len()).rev().for_each(|own| add(&|it| it.transactions[own].requests.clear()));
        for (own, at) in self.order() {
            let request = &self.transactions[own].requests[at];
            if !request.action.ends() {
                add(&|it| drop(it.transactions[own].requests.remove(at)));
                let kept = request.without_savepoint();
                for statements in [&kept[kept.len() - 1..], kept] {
                    add(&|it| it.transactions[own].requests[at].statements = statements.to_vec());
                }
            }
        }
        add(&|it| it.requests_mut().for_each(|request| request.table = 0));
        all
    }
}
