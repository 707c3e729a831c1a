//! Builds a trial's report with [`elenchus_report`], and gives that crate the statements of the SQL
//! clients.

pub use elenchus_report::*;

use elenchus_core::client::Request;
use elenchus_report::folder::Folder;
use elenchus_systems::described::client::ClientSpec;
use std::path::Path;

/// Builds `report/` in a trial's directory, and replaces an earlier report.
pub fn build(directory: &Path) -> Result<Built, ReportError> {
    build_from(directory, Folder::read(directory)?)
}

/// As [`build`], for a directory that was read.
pub(crate) fn build_from(directory: &Path, read: Folder) -> Result<Built, ReportError> {
    elenchus_report::build(directory, read, sql_script)
}

fn sql_script(client: &serde_json::Value, requests: &[Request]) -> Option<Vec<String>> {
    let client: ClientSpec = serde_json::from_value(client.clone()).ok()?;
    let (protocol, database) = client.database()?;
    (database.tables > 0).then(|| elenchus_systems::sql::script(protocol, database.tables, requests))
}

#[cfg(test)]
mod tests {
    use super::*;
    use elenchus_core::event::{Event, Kind};
    use elenchus_core::history::History;
    use elenchus_core::process::Process;
    use elenchus_core::time::Time;
    use elenchus_core::value::Value;
    use elenchus_core::verdict::Exhibit;
    use serde_json::json;

    #[test]
    fn a_transaction_is_shown_as_its_statements() {
        let step = |f: &str, value: Value| Value::vector([Value::str(f), Value::Int(7), value]);
        let event = |kind, saw| Event {
            time: Time(0),
            process: Process(3),
            kind,
            f: "txn".into(),
            key: None,
            value: Value::vector([step("r", saw), step("append", Value::Int(5))]),
            error: None,
            extra: Vec::new(),
        };
        let seen = Value::vector([Value::Int(1), Value::Int(2)]);
        let history =
            History::seal([event(Kind::Invoke, Value::Nil), event(Kind::Ok, seen)]).expect("a history");
        let exhibit: Exhibit =
            serde_json::from_value(json!({ "call": 0, "done": 1, "process": 3, "text": "", "called": 0 }))
                .expect("an operation");
        let of = |kind: &str| {
            sql::transaction(sql_script, &json!({ "kind": kind, "tables": 1 }), &history, &exhibit)
        };
        let shown = of("postgres").expect("a transaction");
        assert_eq!(
            shown[..3],
            ["-- process 3", "BEGIN;", "SELECT v FROM elenchus_0 WHERE k = '7'; -- [1 2]"]
        );
        assert!(shown[3].contains("VALUES ('7', '7', '5 ') ON CONFLICT (k) DO UPDATE"), "{shown:?}");
        assert!(
            of("mysql").is_some_and(|shown| shown[3].contains("VALUES ('7', '7', '5 ') ON DUPLICATE KEY"))
        );
        assert_eq!(of("etcd"), None);
    }
}
