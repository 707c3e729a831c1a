//! The table and the statements of the `predicate` workload.
//!
//! Trials that share a database are told apart by the column `trial`. A script has a table of its own, without it.

use super::description::Protocol;
use super::session::{Error, Session};
use elenchus_core::random::Seed;
use elenchus_core::rows::Step;

pub(super) const TABLE: &str = "elenchus_rows";

/// The statements that create the table.
pub fn create_table(protocol: Protocol, table: &str, is_shared: bool) -> Vec<String> {
    let (column, trial) = if is_shared { ("trial BIGINT, ", "trial, ") } else { ("", "") };
    let create = format!(
        "CREATE TABLE IF NOT EXISTS {table} ({column}k BIGINT, v BIGINT NOT NULL, PRIMARY KEY ({trial}k)"
    );
    match protocol {
        Protocol::Postgres => {
            vec![create + ")", format!("CREATE INDEX IF NOT EXISTS {table}_v ON {table} ({trial}v)")]
        }
        Protocol::Mysql => vec![format!("{create}, INDEX ({trial}v))")],
    }
}

/// The SQL of one step.
pub fn statement(table: &str, trial: Option<u64>, step: &Step) -> String {
    let scope = trial.map_or("WHERE".into(), |trial| format!("WHERE trial = {trial} AND"));
    match *step {
        Step::Change { key, from: None, to: Some(to) } => match trial {
            Some(trial) => format!("INSERT INTO {table} (trial, k, v) VALUES ({trial}, {key}, {to})"),
            None => format!("INSERT INTO {table} (k, v) VALUES ({key}, {to})"),
        },
        Step::Change { key, from: Some(from), to } => match to {
            Some(to) => format!("UPDATE {table} SET v = {to} {scope} k = {key} AND v = {from}"),
            None => format!("DELETE FROM {table} {scope} k = {key} AND v = {from}"),
        },
        _ => format!("SELECT k, v FROM {table} {scope} {}", step.predicate().unwrap_or_default()),
    }
}

/// The keys and values of a result, in order. Damaged text becomes a number that no client writes.
pub fn pairs(rows: &super::Rows) -> Vec<(i64, i64)> {
    let number =
        |cell: Option<&Option<String>>| cell.and_then(|text| text.as_ref()?.parse().ok()).unwrap_or(-1);
    let mut pairs: Vec<_> = rows.iter().map(|row| (number(row.first()), number(row.get(1)))).collect();
    pairs.sort_unstable();
    pairs
}

/// Executes a step in a transaction. The result is `None` if a change did not find its row.
pub(super) async fn execute(
    session: &mut impl Session,
    prefix: &str,
    step: &Step,
) -> Result<Option<Vec<(i64, i64)>>, Error> {
    let sql = statement(TABLE, Some(Seed(0).stream(prefix).0 >> 16), step);
    session.recorder().sent(&sql);
    let (rows, count) = session.query(&sql).await?;
    if step.predicate().is_none() {
        return Ok((count > 0).then(Vec::new));
    }
    let pairs = pairs(&rows);
    session
        .recorder()
        .write(None, Some(&Vec::from_iter(pairs.iter().map(|(key, value)| format!("{key} => {value}")))));
    Ok(Some(pairs))
}
