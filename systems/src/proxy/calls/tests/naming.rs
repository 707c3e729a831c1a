//! The names of statements, and the names by which a campaign may mean them.

use super::super::sql::Dialect;
use super::super::{is_named, names};

#[test]
fn statements_lose_their_values_and_comments() {
    for (dialect, sql, name) in [
        (Dialect::Postgres, "ALTER ROLE a PASSWORD 'it''s hunter'", "ALTER ROLE a PASSWORD ?"),
        (Dialect::Postgres, r"SELECT 'a\', 'hunter', E'\'hunter'", "SELECT ?"),
        (Dialect::Postgres, "DO $x$ hunter $$ $x$ -- hunter", "DO ?"),
        (
            Dialect::Postgres,
            "/* hunter */ SELECT\n  \"a\" FROM t_20270105 WHERE b IN (1, 2.5,3)",
            "SELECT \"a\" FROM t_# WHERE b IN (?)",
        ),
        (Dialect::Postgres, "SELECT 'hunter", "SELECT ?"),
        (Dialect::Mysql, r#"SET a = 'x\'hunter', b = "hunter" # hunter"#, "SET a = ?, b = ?"),
        (Dialect::Mysql, " ", "an empty statement"),
    ] {
        assert_eq!(names::statement(sql.as_bytes(), dialect), name);
    }
    let long = |end: &str| {
        names::statement(format!("SELECT {} FROM {end}", "a, ".repeat(50)).as_bytes(), Dialect::Postgres)
    };
    assert_ne!(long("orders"), long("users"));
}

#[test]
fn savepoints_and_constants_make_no_new_names() {
    for (sql, name) in [
        (r#"SAVEPOINT "s140737_x7";"#, "SAVEPOINT ?;"),
        ("release savepoint sa_savepoint_2", "release savepoint ?"),
        ("ROLLBACK TO first; RELEASE first", "ROLLBACK TO ?; RELEASE ?"),
        ("SELECT savepoint FROM games", "SELECT savepoint FROM games"),
        ("INSERT INTO t VALUES (1, NULL, true, 'a')", "INSERT INTO t VALUES (?)"),
        (
            r#"UPDATE t SET "null" = false WHERE a IS NOT NULL"#,
            r#"UPDATE t SET "null" = ? WHERE a IS NOT NULL"#,
        ),
    ] {
        assert_eq!(names::statement(sql.as_bytes(), Dialect::Postgres), name);
    }
}

#[test]
fn a_campaign_may_give_an_older_name_or_leave_a_part_open() {
    for (wanted, name, is_meant) in [
        ("GET a", "GET a", true),
        ("GET a", "GET ab", false),
        ("INSERT INTO t VALUES (?, NULL, ?)", "INSERT INTO t VALUES (?)", true),
        ("INSERT INTO t VALUES (NULL)", "INSERT INTO u VALUES (?)", false),
        (
            r##"COMMIT after RELEASE SAVEPOINT "#_x7" (empty)"##,
            "COMMIT after RELEASE SAVEPOINT ? (empty)",
            true,
        ),
        ("UPDATE t SET a = NULL, b = ?, lo~1a2b", "UPDATE t SET a = ?, b = ?, long~3c4d", true),
        ("UPDATE t SET a = ?, b = ?, long~1a2b", "UPDATE t SET a = ?, b = ?, long~3c4d", false),
        ("INCR job:<any>:tries", "INCR job:x-#_y:tries", true),
        ("INCR job:<any>", "INCR job:", false),
        ("INCR job:<any>", "INCR job:a:b", false),
        ("GET /<any>", "GET /a/b", false),
        ("<any> a<any>a", "SET aaaa", true),
        ("UPDATE <any> SET a = NULL", "UPDATE t SET a = ?", true),
        ("é\"<any>~", "é?", false),
    ] {
        assert_eq!(is_named(wanted, name), is_meant, "{wanted} and {name}");
    }
}
