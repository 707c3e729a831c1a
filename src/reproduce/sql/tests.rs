use super::guard;
use super::plain::text;
use super::render::Target;
use super::runner::Status;
use super::script::{Script, serial_orders, shown};
use super::witness::{Model, Op, Transaction, Witness};
use elenchus_checkers::transactions::{Objects, named};
use elenchus_systems::sql::description::Protocol;

fn target(protocol: Protocol) -> Target {
    Target {
        protocol,
        server: "DB 1\nDROP TABLE users;".into(),
        isolation: Some("REPEATABLE READ"),
        session: Vec::new(),
        has_secrets: false,
        table: "t".into(),
        engine: "InnoDB".into(),
    }
}

/// A witness from statements in their order: `1r7=3,4` is a read of key 7 by process 1, `1w7=5` a write, `1c` a commit.
/// Process 0 has the final reads.
fn witness(class: &str, objects: Objects, statements: &str) -> Witness {
    let mut all: Vec<Transaction> = Vec::new();
    for (time, statement) in (0..).zip(statements.split(' ')) {
        let process: u32 = statement[..1].parse().unwrap();
        while all.len() <= process as usize {
            all.push(Transaction {
                process: all.len() as u32,
                node: 0,
                ops: Vec::new(),
                commits: true,
                end: 0,
            });
        }
        let transaction = &mut all[process as usize];
        let Some((key, values)) = statement[2..].split_once('=') else {
            transaction.end = time;
            continue;
        };
        let values: Vec<i64> = values.split_terminator(',').map(|value| value.parse().unwrap()).collect();
        let key = key.parse().unwrap();
        let op = if statement.contains('w') { Op::write(key, values[0]) } else { Op::read(key, values) };
        transaction.ops.push(Op { time, ..op });
    }
    Witness {
        class: class.into(),
        model: Model::Isolation(objects, named("strict-serializable").unwrap()),
        final_reads: all.remove(0).ops,
        transactions: all,
        balances: Default::default(),
    }
    .projected()
}

fn write_skew() -> Witness {
    witness("G2-item", Objects::Registers, "1r7=40 1r8= 2r8= 2r7=40 3r7=40 2w7=41 1w8=9 3c 1c 2c 0r7= 0r8=")
}

#[test]
fn a_script_has_only_what_the_anomaly_needs() {
    let expected = "\
-- Anomaly: write skew (G2-item)
-- Forbidden by: strict-serializable
-- Server: DB 1 DROP TABLE users; at REPEATABLE READ
-- Client: postgres
-- Status: confirmed
--
--                          T1 reads x   T2 reads y
-- Observed                 '0'          '0'
-- Expected if T1 then T2   '0'          '2'
-- Expected if T2 then T1   '1'          '0'
--
-- To run this file: elenchus replay repro.sql
-- By hand: open 2 psql terminals, and type each line into the one that its comment
-- names. The lines without a name go into T1.

DROP TABLE IF EXISTS t;
CREATE TABLE t (k VARCHAR(8) PRIMARY KEY, v TEXT NOT NULL);
INSERT INTO t (k, v) VALUES ('x', '0'), ('y', '0');

BEGIN ISOLATION LEVEL REPEATABLE READ; -- T1
SELECT v FROM t WHERE k = 'x';         -- T1. Shows '0'
BEGIN ISOLATION LEVEL REPEATABLE READ; -- T2
SELECT v FROM t WHERE k = 'y';         -- T2. Shows '0'
UPDATE t SET v = '1' WHERE k = 'x';    -- T2
UPDATE t SET v = '2' WHERE k = 'y';    -- T1
COMMIT;                                -- T1
COMMIT;                                -- T2

DROP TABLE t;
";
    let minimal = write_skew().minimal();
    assert_eq!(text(&target(Protocol::Postgres), &minimal, &Status::Confirmed, &[]), expected);
}

#[test]
fn a_script_can_be_read_back() {
    let mut lost_update = witness("lost-update", Objects::Lists, "1r7=3 2w7=4 1w7=5 2c 1c 0r7=3,4,5");
    lost_update.transactions[1].node = 2;
    assert!(lost_update.shows_anomaly());
    assert_eq!(lost_update.minimal(), lost_update, "the final read shows the order of the appends");
    for protocol in [Protocol::Postgres, Protocol::Mysql] {
        let text = text(&target(protocol), &lost_update, &Status::Confirmed, &[(4, 5)]);
        let script = Script::parse(&text, protocol).unwrap();
        assert_eq!(script.steps.last().unwrap().shows, Some(vec![Some("0,1,2".into())]), "{text}");
        assert_eq!((script.nodes.into_iter().collect::<Vec<_>>(), script.cleanup.len()), (vec![(2, 2)], 1));
        assert!(text.contains(". BLOCKS") && text.contains(". This unblocks T"), "{text}");
    }
}

#[test]
fn interleavings_keep_the_anomaly_and_begin_with_those_that_a_database_allows() {
    // The read was sent after the commit, but overtook it.
    let overtaken = witness("G2-item", Objects::Registers, "1r1= 1w2=1 1c 2r2= 2w1=1 2c");
    assert_eq!(overtaken.interleavings().next().unwrap().order(), [0, 0, 1, 0, 1, 1]);
    let stale = witness("G-single-item-realtime", Objects::Registers, "1w1=1 1c 2r1= 2c");
    assert_eq!(stale.interleavings().map(|one| one.order()).collect::<Vec<_>>(), [[0, 0, 1, 1]]);
    assert!(!witness("G2-item", Objects::Registers, "1r1= 1w2=1 1c 2r2=1 2w1=1 2c").shows_anomaly());
}

#[test]
fn a_serial_order_keeps_transactions_that_do_not_overlap_in_their_order() {
    assert_eq!(serial_orders(&[(1, 4), (2, 3), (5, 6)], 9), [[0, 1, 2], [1, 0, 2]]);
    assert_eq!(serial_orders(&[(1, 9); 5], 7).len(), 7);
}

#[test]
fn an_edited_script_is_read_like_sql() {
    let text = "/* mine; */ create table \"a;b\" (v text default $x$;$x$);\n\
        begin; set transaction isolation level  repeatable read; --t1 shows the bug\n\n\
        select ';--', E'\\';' -- why\n  from t;  -- T1: still shows 1 => 'it''s', NULL, as before\n\
        rollback to savepoint a; -- T1\n\
        abort; -- T1\n\
        select 2; -- either. Shows no rows\n\
        drop table t;";
    let mut script = Script::parse(text, Protocol::Postgres).unwrap();
    assert!(script.set_isolation("SERIALIZABLE"));
    let steps: Vec<_> = script.steps.iter().map(|step| (step.line, &*step.sql)).collect();
    assert_eq!(script.setup[0].sql, "create table \"a;b\" (v text default $x$;$x$)");
    assert_eq!(steps[1], (2, "SET TRANSACTION ISOLATION LEVEL SERIALIZABLE"));
    assert_eq!(steps[2], (5, "select ';--', E'\\';' \n  from t"));
    assert_eq!(script.steps[2].shows, Some(vec![Some("1".into()), Some("it's".into()), None]));
    assert_eq!(script.transactions, [vec![0, 1, 2, 3, 4], vec![5]]);
}

#[test]
fn mistakes_in_a_script_name_their_line() {
    for (text, expected) in [
        ("", "no statement has a session"),
        ("SELECT 1; -- T1", "no statement has a result"),
        ("SELECT 1 -- T1\nSELECT 2; -- T2", "line 1: expected `;`"),
        ("SELECT 1; -- T1\nSELECT 2;\nSELECT 3; -- T1", "line 2: this statement has no session"),
        ("SELECT 1; -- T1\n\nDROP TABLE\nt", "line 3: this statement does not end"),
        ("\nSELECT 'é\\'; -- T1", "line 2: a quote"),
        ("SELECT 1; # T10", "line 1: the sessions are T1 to T9"),
        ("SELECT 1; -- T1. Shows ‘0’", "line 1: expected a result"),
        ("BEGIN; -- T2\nSELECT 1; -- T2. Shows 1", "line 1: this transaction of T2 has no COMMIT"),
        ("SELECT 1; -- T2. Shows 1\nCOMMIT; -- T2", "line 2: T2 has no BEGIN"),
        ("-- Nodes: T1 on node 0\nSELECT 1; -- T1. Shows 1", "expected a line such as"),
        ("SELECT v FROM t; -- T1. Shows 1\nUPDATE t SET v = 2; -- T1", "the script has no setup"),
    ] {
        let why = Script::parse(text, Protocol::Mysql).unwrap_err();
        assert!(why.starts_with(expected), "{text}: {why}");
    }
}

/// The object that the guard finds in a statement, on a database with `orders`, `v`, `archive.log` and `refund()`.
fn guarded(statement: &str, protocol: Protocol) -> Result<(), String> {
    let object = |schema: Option<&str>, name: &str, kind: &str| guard::Object {
        schema: schema.map(Into::into),
        name: name.into(),
        kind: kind.into(),
    };
    let existing = [
        object(None, "orders", "table"),
        object(None, "v", "table"),
        object(None, &"n".repeat(63), "table"),
        object(None, "level", "table"),
        object(None, "order lines", "table"),
        object(Some("archive"), "log", "table"),
        object(None, "refund", "routine"),
        object(None, "public", "schema"),
    ];
    let text = format!("{statement};\nSELECT 1; -- T1. Shows 1");
    guard::check(&Script::parse(&text, protocol).unwrap(), &existing)
}

#[test]
fn a_script_may_read_what_the_database_has_but_not_change_it() {
    for statement in [
        "DROP TABLE IF EXISTS mine, Orders",
        "CREATE TABLE IF NOT EXISTS public.orders (k int)",
        "CREATE TABLE mine (k int REFERENCES orders)",
        "CREATE TABLE mine () INHERITS (orders)",
        "CREATE VIEW mine AS SELECT * FROM orders",
        "CREATE INDEX ON orders (k)",
        "TRUNCATE \"order lines\"",
        "INSERT INTO orders(k) VALUES (1)",
        "UPDATE mine JOIN other ON mine.k = other.k, orders SET paid = 1",
        "WITH gone AS (DELETE FROM archive.log RETURNING k) SELECT * FROM gone",
        "EXPLAIN ANALYZE DELETE FROM orders",
        "SELECT refund(7)",
        "SELECT setval(pg_get_serial_sequence('orders', 'id'), 1)",
        "SELECT nextval(pg_get_serial_sequence('public.orders', 'id'))",
        "CREATE TABLE mine (LIKE orders INCLUDING ALL)",
        &format!("DROP TABLE IF EXISTS {}_tmp", "n".repeat(63)),
        "DO $x$BEGIN DELETE FROM orders; END$x$",
        "DO $$BEGIN EXECUTE 'DROP TABLE ord' || 'ers'; END$$",
        "DROP SCHEMA public CASCADE",
        "DROP OWNED BY me",
        "DROP EXTENSION hstore CASCADE",
    ] {
        let why = guarded(statement, Protocol::Postgres).expect_err(statement);
        assert!(why.starts_with("nothing was run: line 1 "), "{why}");
    }
    for statement in ["/*!40000 DROP TABLE `orders` */", "RENAME TABLE orders TO mine", "EXECUTE prepared"] {
        assert!(guarded(statement, Protocol::Mysql).is_err(), "{statement}");
    }
    for statement in [
        "CREATE TABLE public.mine (orders int, v text DEFAULT 'orders')",
        "CREATE TABLE mine (LIKE orders)",
        "CREATE TABLE log AS SELECT * FROM orders",
        "INSERT INTO mine (v) SELECT v FROM orders ON CONFLICT (k) DO UPDATE SET v = 1",
        "UPDATE mine SET v = v + 1 WHERE k IN (SELECT k FROM orders FOR UPDATE)",
        "SET SESSION TRANSACTION ISOLATION LEVEL SERIALIZABLE",
        "DROP TABLE public.mine /* not orders */",
    ] {
        assert_eq!(guarded(statement, Protocol::Postgres), Ok(()), "{statement}");
    }
}

#[test]
fn a_result_is_read_or_rejected() {
    let parse = |end: &str| {
        Script::parse(
            &format!("CREATE TABLE t (v int);\nSELECT 1; -- T1. Shows 1\nSELECT v FROM t; {end}"),
            Protocol::Postgres,
        )
    };
    let shows = |end| parse(end).unwrap().steps[1].shows.as_deref().map(shown);
    assert_eq!(shows("-- T2. Returns: 1.50, -3. This unblocks T1").as_deref(), Some("'1.50', '-3'"));
    assert_eq!(shows("-- T2 still returns nothing").as_deref(), Some("no rows"));
    assert_eq!(shows("-- T2. BLOCKS until T1's commit"), None);
    for end in [
        "-- T2. Gives 8",
        "-- T2 => 'a'",
        "-- T2. shows eight",
        "-- T2. Shows 1 | 8",
        "-- Shows 8",
        "-- T2\n-- Shows 8",
        "-- T2\n-- T2. Shows 8",
    ] {
        assert!(parse(end).expect_err(end).starts_with("line "), "{end}");
    }
}

#[test]
fn the_order_of_rows_counts_only_with_order_by() {
    let differs = |query: &str| {
        let text = format!("CREATE TABLE t (v int);\n{query}; -- T1. Shows 1 => 9, 2 => 8");
        let rows = [["2", "8"], ["1", "9"]].map(|row| row.map(|value| Some(value.into())).to_vec()).to_vec();
        Script::parse(&text, Protocol::Postgres).unwrap().steps[0].differs(&rows).is_some()
    };
    assert!(!differs("SELECT k, rank() OVER (ORDER BY v) FROM t WHERE v <> 'order by'"));
    assert!(differs("SELECT k, v FROM t order\nby k"));
}
