//! Statistics of the operations for each function and each node: outcomes and latencies.

use crate::operations::{Op, Outcome};
use crate::series::QUANTILES;
use elenchus_checkers::perf::quantiles;

/// The operations of one function, of one node, or all.
#[derive(Clone, Debug, PartialEq)]
pub struct Row {
    /// The name of the function or node.
    pub name: String,
    /// The number of invocations.
    pub count: u64,
    /// The numbers of operations with the outcomes ok, fail and info, and without a completion.
    pub ended: [u64; 4],
    /// Latency of the operations with the outcome ok, in nanoseconds: median, 95 %, 99 %, slowest.
    pub latency: Option<[u64; 4]>,
}

/// One row for each name. `group` returns the position of an operation's name, or none if the operation does
/// not count.
pub fn rows(
    operations: impl Iterator<Item = Op>,
    names: &[String],
    group: impl Fn(&Op) -> Option<usize>,
) -> Vec<Row> {
    let mut rows: Vec<Row> =
        names.iter().map(|name| Row { name: name.clone(), count: 0, ended: [0; 4], latency: None }).collect();
    let mut took: Vec<Vec<u64>> = vec![Vec::new(); names.len()];
    for op in operations {
        let Some(at) = group(&op).filter(|&at| at < rows.len()) else { continue };
        rows[at].count += 1;
        rows[at].ended[op.outcome as usize] += 1;
        if op.outcome == Outcome::Ok {
            took[at].extend(op.took());
        }
    }
    for (row, mut took) in rows.iter_mut().zip(took) {
        row.latency = quantiles(&mut took, QUANTILES);
    }
    rows
}
