//! `repro.sql` and its replay, against real servers. The tests are skipped without them.

#[allow(dead_code, reason = "it is shared with the tests of the clients")]
#[path = "../../systems/tests/clients/postgres/server.rs"]
pub mod server;

use crate::common::live::{nothing_left, turn};
use crate::common::{Store, skip, text};
use crate::common::{needs, ports};
use crate::systems::binary;
use std::fs;

/// As many transactions as possible, so that some overlap.
pub const BUSY: &str = "--nemesis none --rate 0 --time-limit 1s --concurrency 10";

/// With the default timeout, one deadlock would stall such a trial until its end.
pub fn busy_server() -> Option<server::Server> {
    server::Server::start_with(|_| Some(vec!["-c", "deadlock_timeout=20ms"]))
}

#[track_caller]
pub fn run(store: &Store, words: &str, code: i32, expected: &str) -> String {
    let (exit, said) = store.run(words);
    assert!(exit == Some(code) && said.contains(expected), "{words}: {exit:?}\n{said}");
    said
}

/// The latest trial's script, which must be confirmed and short.
#[track_caller]
fn confirmed(store: &Store) -> String {
    let script = fs::read_to_string(store.0.join("store/latest/repro.sql")).expect("a script");
    let lines: Vec<&str> = script.lines().collect();
    let begin = lines.iter().position(|line| line.starts_with("BEGIN")).expect("a transaction");
    let commit = lines.iter().rposition(|line| line.starts_with("COMMIT")).expect("a commit");
    assert!(lines.contains(&"-- Status: confirmed") && commit - begin < 12, "{script}");
    script
}

fn report(store: &Store) -> String {
    fs::read_to_string(store.0.join("store/latest/report/index.html")).expect("a report")
}

#[test]
fn a_running_postgresql_confirms_anomalies_and_keeps_no_table_of_the_script() {
    let Some(server) = busy_server() else { return };
    let (_turn, store, port) = (turn(), Store::new("repro"), server.port.to_string());
    let campaign = format!(
        "[cluster]\nexternal = true\naddresses = {{ n1 = '127.0.0.1:{port}' }}\n\
         ready = {{ tcp = '{{ip}}:{{port.client}}' }}\n\
         client = {{ kind = 'postgres', password = 'hunter2', session = [\"SET my.password = 'hunter2'\"] }}"
    );
    fs::write(store.0.join("pg.toml"), campaign).expect("our own directory");
    let test = format!("test pg.toml {BUSY} --consistency serializable --session-isolation");
    run(&store, &format!("{test} repeatable-read -w write-skew"), 1, "write skew (G2-item): confirmed");
    let script = confirmed(&store);
    assert!(!script.contains("hunter2"), "{script}");
    assert!(report(&store).contains("write skew (G2-item): <b>confirmed</b>"));
    run(&store, "replay store/latest", 1, "\nconfirmed: the results");
    run(
        &store,
        "replay store/latest --session-isolation serializable",
        0,
        "\nnot reproduced: the database aborted",
    );
    run(&store, "replay store/latest --seed 1", 254, "takes only");

    let edited = |text: &str, code, expected| {
        let text = format!("\u{feff}{}", text.replace('\n', "\r\n"));
        let bytes: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        fs::write(store.0.join("edited.sql"), bytes).expect("our own directory");
        run(&store, &format!("replay edited.sql --at 127.0.0.1:{port}"), code, expected);
    };
    edited(&script.to_lowercase(), 1, "\nconfirmed: ");
    edited(&script.replace("REPEATABLE READ", "SERIALIZABLE"), 0, "(40001: ");
    // The reads still return what the script says, but that is no anomaly.
    edited(&script.replacen("UPDATE", "-- UPDATE", 1), 0, "but the serial order");
    edited(&script.replacen("Shows '0'", "Shows '7'", 1), 2, "shows '0' instead of '7'");
    edited(&script.replacen("UPDATE", "UPDAET", 1), 2, "\nnot checked: line ");

    fs::remove_file(store.0.join("store/latest/repro.sql")).expect("it was read");
    run(&store, "replay store/latest", 1, "wrote ");
    confirmed(&store);

    run(&store, &format!("{test} read-committed -w bank"), 1, "wrong total: confirmed");
    confirmed(&store);
    let page = report(&store);
    assert!(page.contains("BEGIN ISOLATION LEVEL READ COMMITTED; ") && page.contains(" WHERE i = '"));

    let blocking = "CREATE TABLE t (v int); INSERT INTO t VALUES (0);\n\
        BEGIN; -- T1\nBEGIN; -- T2\nSELECT v FROM t; -- T2. Shows 0\nUPDATE t SET v = 1; -- T1\n\
        UPDATE t SET v = 2; -- T2\nCOMMIT; -- T2\nCOMMIT; -- T1\nSELECT v FROM t; -- T1. Shows 2\nDROP TABLE t;";
    edited(
        &format!("-- Client: postgres\n{blocking}"),
        1,
        "-- T2. BLOCKS\nCOMMIT;             -- T1. This unblocks T2\n",
    );

    // The serial runs return other results, but only because they begin with other rows.
    let counting = "-- Client: postgres\nCREATE TABLE IF NOT EXISTS mine AS SELECT 0 AS v;\n\
        SELECT v FROM mine; -- T1. Shows 0\nUPDATE mine SET v = v + 1; -- T1\nSELECT 1;";
    edited(counting, 2, "the setup does not restore the rows");

    let psql = |query: &str| {
        let output = server::program("psql")
            .args(["-h", "127.0.0.1", "-U", "postgres", "-p", &port, "-XAtc", query])
            .output();
        text(&output.expect("psql starts").stdout)
    };
    psql("CREATE TABLE kept AS SELECT 41 AS v");
    let with = |setup: &str, steps: &str| format!("-- Client: postgres\n{setup}\n{steps}\nDROP TABLE t;");
    let read = "SELECT v FROM kept; -- T1. Shows 41";
    for setup in
        ["DROP TABLE IF EXISTS kept; CREATE TABLE t (v int);", "CREATE TABLE t (v int); DELETE FROM kept;"]
    {
        edited(&with(setup, read), 2, "line 2 could change the table `kept`");
    }
    edited(&with("CREATE TABLE t (v int); CREATE TABLE u (v int); SELEC;", read), 2, "the setup failed");

    let table =
        "CREATE TABLE t (id serial, at timestamp DEFAULT now(), v int); INSERT INTO t (v) VALUES (0);";
    let both = |level: &str, steps: &str| {
        let begin = format!("BEGIN ISOLATION LEVEL {level};");
        with(table, &format!("{begin} -- T1\n{begin} -- T2\nSELECT 1; -- T1. Shows 1\n{steps}"))
    };
    let commits = "COMMIT; -- T1\nCOMMIT; -- T2";
    // Each inserts the number of rows that it sees, so only the table shows the anomaly.
    let insert = "INSERT INTO t (v) SELECT count(*) FROM t;";
    let counted = format!("{insert} -- T1\n{insert} -- T2\n{commits}");
    edited(&both("REPEATABLE READ", &counted), 1, "the final rows of `t`");
    // T1 must come first, but T2 draws the first number.
    let copy = "INSERT INTO u VALUES (nextval('t_id_seq'), SESSION);";
    let (first, second) = (copy.replace("SESSION", "1"), copy.replace("SESSION", "2"));
    let steps = format!(
        "{second} -- T2\nSELECT v FROM t; -- T1. Shows 0\n{first} -- T1\nUPDATE t SET v = 1; -- T2\n{commits}"
    );
    let setup = format!("{table} CREATE TABLE u (id int, v int);");
    let copied = both("SERIALIZABLE", &steps).replacen(table, &setup, 1) + " DROP TABLE u;";
    edited(&copied, 2, "numbers from a sequence");
    edited(&both("SERIALIZABLE", &counted), 0, "(40001: ");
    let insert = |v, session| format!("INSERT INTO t (v) VALUES ({v}); -- T{session}\n");
    let all = "SELECT v FROM t; -- T1. Shows 0, 1, 2, 3";
    let disjoint = format!("{}{}{}{commits}\n{all}", insert(3, 2), insert(2, 1), insert(1, 2));
    edited(&both("SERIALIZABLE", &disjoint), 0, "but the serial order");
    // T1 deletes a row that its first query did not find, and T2 is aborted afterwards.
    let late = "SELECT 1 FROM t; -- T2\nSELECT 1 FROM t WHERE v = 5; -- T1\nUPDATE t SET v = 5; -- T3\n\
        DELETE FROM t WHERE v = 5; -- T1\nCOMMIT; -- T1\nUPDATE t SET v = 6; -- T2\nCOMMIT; -- T2";
    edited(
        &both("REPEATABLE READ", late).replacen("REPEATABLE READ", "READ COMMITTED", 1),
        1,
        "the row count of line",
    );

    let query =
        "SELECT string_agg(tablename, ' ' ORDER BY tablename) FROM pg_tables WHERE schemaname = 'public'";
    assert_eq!(psql(query) + &psql("TABLE kept"), "elenchus_0 elenchus_1 elenchus_2 kept\n41\n");

    run(&store, &format!("{test} repeatable-read -w predicate"), 1, "with a phantom (G2): confirmed");
    assert!(confirmed(&store).contains(" BETWEEN ") && report(&store).contains("rw, phantom "));
    run(&store, "replay store/latest --session-isolation serializable", 0, "(40001: ");

    // In Hermitage's style: no setup, no cleanup, and results in prose or in part.
    let phantom = "begin isolation level read committed; -- T1\nselect * from test; -- T1. Shows 2 => 20\n\
        insert into test values (7, 70); -- T2\nselect * from test where id > 2; -- T1. Returns it\ncommit; -- T1\n";
    edited(&format!("-- Client: postgres\n{phantom}"), 1, "\nconfirmed: ");
    let case = format!("It does not prevent phantoms:\n\n```sql\n{phantom}```\n\n");
    let page = case.clone() + &case.replace("read committed", "repeatable read");
    fs::write(store.0.join("postgres.md"), page).expect("our own directory");
    run(
        &store,
        &format!("replay postgres.md --at 127.0.0.1:{port}"),
        1,
        "the same results]\n\n1 of 2 scripts",
    );

    drop(server);
    run(&store, "replay store/latest", 255, "not checked: cannot connect");
}

#[test]
#[ignore = "slow: the full suite runs it"]
fn full_only_mariadb_is_started_again_to_confirm_a_lost_update() {
    let Some(_) = binary("mysql") else { return };
    let (_turn, store) = (turn(), Store::new("repro"));
    let (exit, said) = store.run(&format!("test --system mysql --variant lost-update -w wr {BUSY}"));
    if said.contains("no isolation") {
        return skip("namespaces", "the kernel grants no namespaces");
    }
    assert!(exit == Some(1) && said.contains("lost update: confirmed"), "{said}");
    confirmed(&store);
    assert!(report(&store).contains("\nCOMMIT AND NO CHAIN NO RELEASE;"));
    run(&store, "replay store/latest/repro.sql --session-isolation serializable", 0, "\nnot reproduced: ");
    nothing_left(&store);
}
