//! Makes the open choices so that a level is likely to hold. A wrong guess only costs time.

use super::versions::{Choice, Reads, Side, Versions};
use crate::transactions::graph::{Edge, RW, WW};
use crate::transactions::levels::{Excluded, Level};
use crate::transactions::registers::dag::Dag;
use crate::transactions::registers::work::Work;
use crate::transactions::steps::Transactions;
use crate::transactions::time;
use elenchus_core::budget::Budget;

/// How much work the graph may take for each of its edges, before the remaining choices go by time alone.
const EDGE_WORK: usize = 1_000;

/// The assumed sides, and for each other choice the side that the times suggest, unless that closes a cycle.
pub(super) fn sides(
    all: &Transactions<'_>,
    versions: &Versions<'_, '_>,
    assumed: &[Option<Side>],
    level: &Level,
) -> Vec<Option<Side>> {
    let counts = |read: u32| {
        level.cycles > Excluded::Information && Reads::under(level).include(versions.is_omission(read))
    };
    // Each side comes with how doubtful it is.
    let by_time = |(choice, assumed): (&Choice, &Option<Side>)| {
        let [reader, entry, exit] =
            [choice.read, choice.entry, choice.exit].map(|step| &all.all[versions.owner(step) as usize]);
        match *assumed {
            Some(side) => (side, 0),
            None if !counts(choice.read) || reader.done < exit.call => (Side::Before, 1),
            None if entry.done < reader.call => (Side::After, 2),
            None => (Side::Before, 3),
        }
    };
    let mut sides: Vec<(Side, u8)> = versions.choices.iter().zip(assumed).map(by_time).collect();
    let causes = versions.causes.iter().map(|(cause, _)| *cause).filter(|it| it.2 != RW || counts(it.0));
    if let Some(mut graph) = Graph::new(all, causes.map(|cause| versions.edge(cause)).collect(), level) {
        let work = Work::new(&Budget::unlimited(), EDGE_WORK * (versions.causes.len() + sides.len()));
        for turn in 0..=3 {
            for (choice, (side, _)) in versions.choices.iter().zip(&mut sides).filter(|(_, it)| it.1 == turn)
            {
                let mut fits = |side| graph.insert(versions.edge(choice.cause(side)), &work);
                if counts(choice.read)
                    && work.spend(0).is_ok()
                    && !fits(*side)
                    && turn > 0
                    && fits(side.opposite())
                {
                    *side = side.opposite();
                }
            }
        }
    }
    sides.into_iter().map(|(side, _)| Some(side)).collect()
}

/// The order of starts and commits. Without snapshots, both are one node.
struct Graph {
    dag: Dag<()>,
    layout: Layout,
}

#[derive(Clone, Copy)]
struct Layout {
    transactions: u32,
    /// What is added to the number of a transaction to give the node of its commit.
    commits: u32,
    keeps_updates: bool,
}

impl Layout {
    fn ends(self, Edge { from, to, kind }: Edge) -> (u32, u32, ()) {
        let commit = |node: u32| if node < self.transactions { node + self.commits } else { node };
        match kind {
            RW => (from, commit(to), ()),
            WW if !self.keeps_updates => (commit(from), commit(to), ()),
            _ => (commit(from), to, ()),
        }
    }
}

impl Graph {
    /// `None` if the edges have a cycle already.
    fn new(all: &Transactions<'_>, mut edges: Vec<Edge>, level: &Level) -> Option<Graph> {
        let transactions = all.all.len() as u32;
        let nodes = time::connect(&all.all, level.order, transactions, &mut edges);
        let commits = if level.cycles == Excluded::Any { 0 } else { nodes };
        let layout = Layout { transactions, commits, keeps_updates: level.keeps_updates };
        let mut edges: Vec<_> = edges.into_iter().map(|edge| layout.ends(edge)).collect();
        let mut ranks: Vec<u32> = all.all.iter().map(|one| one.call).collect();
        ranks.resize(nodes as usize, 0);
        if commits > 0 {
            edges.extend((0..transactions).map(|own| (own, own + commits, ())));
            ranks.extend_from_within(..transactions as usize);
        }
        Some(Graph {
            dag: Dag::new(&ranks, &edges, &Work::new(&Budget::unlimited(), usize::MAX)).ok()?,
            layout,
        })
    }

    fn insert(&mut self, edge: Edge, work: &Work) -> bool {
        let (from, to, ()) = self.layout.ends(edge);
        self.dag.insert(from, to, (), work)
    }
}
