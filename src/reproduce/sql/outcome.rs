//! What is compared between the runs of a script: the results that it lists, row counts, and the final tables.

use super::runner::Sent;
use super::script::Script;
use super::words::words;
use elenchus_core::sorting::CollectMap;
use elenchus_systems::sql::Rows;
use elenchus_systems::sql::description::Protocol;
use std::collections::{BTreeMap, BTreeSet};

/// Longer words are no names.
const NAME_BYTES_MAX: usize = 256;

/// The sorted rows of the script's tables, by their names in lower case.
pub(super) type Tables = BTreeMap<String, Rows>;

/// The outcome of the transactions that the database did not abort. The keys are the positions of steps.
#[derive(Debug, PartialEq)]
pub(super) struct Outcome {
    shown: BTreeMap<usize, Rows>,
    counts: BTreeMap<usize, u64>,
    tables: Tables,
}

impl Outcome {
    /// The outcome of a run of the script's transactions, in any order.
    pub fn of(script: &Script, run: &[Sent], tables: Tables) -> Outcome {
        let (mut shown, mut counts) = (BTreeMap::new(), BTreeMap::new());
        let sent: BTreeMap<usize, &Sent> = run.iter().map(|sent| (sent.step, sent)).collect_map();
        for steps in completed(script, run) {
            // A database owes no serial order to a transaction that rolls back.
            let commits = !steps.iter().any(|at| script.steps[*at].rolls_back());
            for (&at, step) in steps.iter().map(|at| (at, &script.steps[*at])) {
                let is_compared = step.shows.is_some() || commits && step.is_always_compared;
                shown.extend(is_compared.then(|| (at, step.comparable(sent[&at].rows.clone()))));
                // The rows of `EXPLAIN` or `pg_locks` depend on the other sessions in any case.
                let is_dml = ["SELECT", "WITH", "INSERT", "REPLACE", "UPDATE", "DELETE", "MERGE"]
                    .iter()
                    .any(|word| step.is(word));
                let words = words(&step.sql, script.protocol);
                let is_own = words.iter().any(|word| tables.contains_key(&word.text));
                if commits && is_dml && (is_own || !step.is("SELECT")) {
                    counts.insert(at, sent[&at].count);
                }
            }
        }
        Outcome { shown, counts, tables }
    }

    /// Whether the results that the script lists are the same in both.
    pub(crate) fn shows_the_same(&self, other: &Outcome) -> bool {
        self.shown == other.shown
    }

    /// Whether the final tables may hold copies of generated numbers. Sequences are not transactional, so those differ
    /// between correct runs.
    pub(crate) fn may_copy_sequences(&self, script: &Script) -> bool {
        let names = script.names();
        let has = |words: &str| words.split(' ').any(|word| names.contains(word));
        has("currval lastval last_insert_id")
            || self.tables.len() > 1 && has("serial smallserial bigserial identity auto_increment nextval")
    }

    /// Whether nothing but the final tables differs.
    pub(crate) fn has_the_same_answers(&self, other: &Outcome) -> bool {
        self.shown == other.shown && self.counts == other.counts
    }

    /// The first row count or table that is another one in a serial run.
    pub fn difference(&self, serial: &Outcome, script: &Script) -> Option<String> {
        let count = self.counts.iter().find(|(at, count)| serial.counts.get(at) != Some(count));
        let count =
            count.map(|(at, count)| format!("the row count of line {}, {count}", script.steps[*at].line));
        let table = self.tables.iter().find(|(name, rows)| serial.tables.get(*name) != Some(rows));
        count.or(table.map(|(name, _)| format!("the final rows of `{name}`")))
    }
}

/// The steps of the transactions that ran to their end.
pub(super) fn completed<'s>(script: &'s Script, run: &[Sent]) -> Vec<&'s Vec<usize>> {
    let succeeded =
        |at: &usize| run.iter().any(|sent| sent.step == *at && sent.is_answered() && sent.error.is_none());
    script.transactions.iter().filter(|steps| steps.iter().all(succeeded)).collect()
}

/// The query for the columns of the tables with these lower-case names. It returns the table's name, its quoted name
/// with the schema, and the quoted column; or `1` for generated values and times, which differ between correct runs.
pub(super) fn columns(protocol: Protocol, names: &BTreeSet<String>) -> String {
    let names =
        names.iter().filter(|name| !name.contains(['\'', '\\', '\0']) && name.len() <= NAME_BYTES_MAX);
    let names = names.map(|name| format!(", '{name}'")).collect::<String>();
    let (quoted, is_generated): (fn(&str) -> String, _) = match protocol {
        Protocol::Postgres => (|name| format!("quote_ident({name})"), "is_identity = 'YES'"),
        Protocol::Mysql => {
            (|name| format!("concat('`', replace({name}, '`', '``'), '`')"), "extra LIKE '%auto_increment%'")
        }
    };
    format!(
        "SELECT lower(table_name), concat({}, '.', {}), \
         CASE WHEN {is_generated} OR column_default LIKE '%(%' OR data_type LIKE '%timestamp%' \
         OR data_type IN ('datetime', 'uuid') THEN '1' ELSE {} END \
         FROM information_schema.columns JOIN information_schema.tables USING (table_schema, table_name) \
         WHERE table_type = 'BASE TABLE' AND lower(table_name) IN (''{names}) ORDER BY ordinal_position",
        quoted("table_schema"),
        quoted("table_name"),
        quoted("column_name"),
    )
}
