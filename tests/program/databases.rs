//! The example campaigns of SQL databases: what each isolation level promises holds, and what it does not promise
//! is found.
//!
//! The tests need PostgreSQL, PgBouncer and MariaDB with Galera, and are skipped without them; `ELENCHUS_REQUIRE` makes a skip
//! a failure.

use crate::common::live::{User, command, is_root, nothing_left, turn};
use crate::common::parallel::side_by_side;
use crate::common::verdicts::Verdicts;
use crate::common::{Store, expect_code, needs, skip, text};
use std::path::Path;

/// The programs of the databases.
const POSTGRES: (&str, &str) = ("postgres", "/usr/lib/postgresql/15/bin/postgres");
const PGBOUNCER: (&str, &str) = ("pgbouncer", "/usr/sbin/pgbouncer");
const MARIADB: (&str, &str) = ("mariadb", "/usr/sbin/mariadbd");
const GALERA: (&str, &str) = ("galera", "/usr/lib/galera/libgalera_smm.so");

/// Runs a campaign of `examples/` with another text in place of `change.0`, and checks the exit code. Returns the
/// output; `None` if something is missing.
fn run(
    user: User,
    server: (&str, &str),
    campaign: &str,
    change: (&str, &str),
    more: &[&str],
    code: i32,
) -> Option<String> {
    run_and_keep(user, server, campaign, change, more, code).map(|(said, _)| said)
}

/// Runs an unchanged campaign that must find a violation, and returns its verdicts.
fn violation(server: (&str, &str), campaign: &str, more: &[&str]) -> Option<Verdicts> {
    let (_, store) = run_and_keep(User::Myself, server, campaign, SAME, more, 1)?;
    Some(Verdicts::of(&store.latest()))
}

fn run_and_keep(
    user: User,
    (needed, file): (&str, &str),
    campaign: &str,
    change: (&str, &str),
    more: &[&str],
    code: i32,
) -> Option<(String, Store)> {
    if !Path::new(file).is_file() {
        skip(needed, &format!("{file} is not there"));
        return None;
    }
    // Debian's `mariadb-server-core` has the program, but neither its user nor its other tools.
    if needed == MARIADB.0 {
        crate::systems::binary("mysql")?;
    }
    let (_turn, store) = (turn(), Store::new(needed));
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("examples").join(campaign);
    for entry in std::fs::read_dir(path.parent().expect("a folder")).expect("the example") {
        let file = entry.expect("a file").path();
        std::fs::copy(&file, store.0.join(file.file_name().expect("a name"))).expect("our own folder");
    }
    let written = std::fs::read_to_string(&path).expect("the example");
    assert!(written.contains(change.0), "{} is not in {campaign}", change.0);
    let copy = store.0.join("campaign.toml");
    std::fs::write(&copy, written.replace(change.0, change.1)).expect("our own folder");
    let arguments = ["test", copy.to_str().expect("text"), "--store", store.0.to_str().expect("text")];
    let output = command(user, &[&arguments[..], more].concat()).output().expect("the program starts");
    let said = text(&output.stdout) + &text(&output.stderr);
    if said.contains("no isolation") {
        skip("namespaces", "the kernel grants no namespaces");
        return None;
    }
    assert_eq!(output.status.code(), Some(code), "{said}");
    if let Ok(page) = std::fs::read_to_string(store.0.join("latest/report/index.html")) {
        assert!(page.contains("<dt>SQL sessions</dt>"), "the report names the level that ran");
        assert_eq!(page.contains("<li>Warning: "), said.contains("\nwarning: "), "{said}");
    }
    nothing_left(&store);
    Some((said, store))
}

/// Those of databases that cannot be installed here are planned at least.
#[test]
fn every_example_campaign_can_be_planned() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("examples");
    let files = |folder: &Path| {
        let entries = std::fs::read_dir(folder).into_iter().flatten();
        entries.map(|entry| entry.expect("a file").path()).collect::<Vec<_>>()
    };
    let campaigns = files(&folder).into_iter().flat_map(|example| files(&example)).filter(|file| {
        file.extension().is_some_and(|extension| extension == "toml") && !file.ends_with("Cargo.toml")
    });
    let mut planned = Vec::new();
    // Planning that one lists pods, so `kubernetes::refusals` does it.
    for campaign in campaigns.filter(|file| !file.ends_with("kubernetes/campaign.toml")) {
        if needs::lacks_zookeeper_driver(&campaign.to_string_lossy()) {
            continue;
        }
        let mut plan = crate::common::program_command();
        plan.arg("plan").arg(&campaign).env("CLASSPATH", needs::ZOOKEEPER_JAR);
        let output = plan.output().expect("the program starts");
        if text(&output.stderr).contains("there is no user") {
            skip("postgres", &format!("{}: {}", campaign.display(), text(&output.stderr)));
            continue;
        }
        if needs::lacks_fuse(&campaign.to_string_lossy(), &text(&output.stderr)) {
            continue;
        }
        expect_code(&output, 0);
        planned.push(campaign.parent().expect("an example").to_path_buf());
    }
    for database in ["cockroachdb", "yugabytedb", "tidb"] {
        assert!(planned.contains(&folder.join(database)), "{database}: {planned:?}");
    }
}

const SAME: (&str, &str) = ("", "");
const LIMITS: [&str; 4] = ["--time-limit", "12s", "--nemesis-interval", "2s"];

#[test]
#[ignore = "slow: the full suite runs it"]
fn full_only_serializable_transactions_of_postgresql_are_valid() {
    // The first kill of this seed is late. On a slow disk, recovery from an early one can last until the next.
    let more = [&LIMITS[..], &["--seed", "3"]].concat();
    for user in [User::Myself, User::Nobody] {
        let Some(said) = run(user, POSTGRES, "postgres/campaign.toml", SAME, &more, 0) else { return };
        assert!(said.contains("PostgreSQL 15.") && said.contains(" at SERIALIZABLE\n"), "{said}");
        assert!(!said.contains("warning"), "{said}");
        if !is_root() {
            return;
        }
    }
}

/// A trial without faults.
const SHORT: [&str; 4] = ["--time-limit", "6s", "--nemesis", "none"];

#[test]
fn a_refused_login_ends_the_trial_and_says_so() {
    let change = ("kind = ", "user = \"stranger\"\nkind = ");
    let Some(said) = run(User::Myself, POSTGRES, "postgres/campaign.toml", change, &SHORT, 255) else {
        return;
    };
    assert!(said.contains("n1: the server refused the login of user `stranger` (28000"), "{said}");
}

#[test]
#[ignore = "slow: the full suite runs it"]
fn full_only_sessions_that_are_stronger_than_the_checked_level_are_a_warning() {
    let trial = |more: &[&str]| {
        let more = [&SHORT[..], &["--consistency", "snapshot-isolation"], more].concat();
        run(User::Myself, POSTGRES, "postgres/campaign.toml", SAME, &more, 0)
    };
    let Some(said) = trial(&[]) else { return };
    assert!(said.contains("\nwarning: the sessions ran at SERIALIZABLE, which is stronger"), "{said}");
    assert!(said.contains("`--session-isolation repeatable-read`"), "{said}");
    let said =
        trial(&["--session-isolation", "repeatable-read", "--workload", "bank"]).expect("it ran before");
    assert!(said.contains(" at REPEATABLE READ\n") && !said.contains("warning"), "{said}");
    assert!(said.contains("a total of 800, as snapshot-isolation requires"), "{said}");
}

#[test]
#[ignore = "slow: the full suite runs it"]
fn full_only_postgresql_behind_pgbouncer_is_valid() {
    let more = [&SHORT[..], &["--rate", "500"]].concat();
    let said = run(User::Myself, PGBOUNCER, "pgbouncer/campaign.toml", SAME, &more, 0);
    assert!(said.is_none_or(|said| said.contains(" at SERIALIZABLE\n")));
}

#[test]
#[ignore = "slow: the gate runs it"]
fn gate_only_mariadb_is_valid_without_autocommit_and_with_chained_transactions() {
    // At SERIALIZABLE, the locks of a transaction that is left open would hide its stale reads.
    let more = [&SHORT[..], &["--workload", "register", "--session-isolation", "repeatable-read"]].concat();
    side_by_side(["autocommit = 0", "completion-type = CHAIN"], |setting| {
        let table = "[cluster.client]";
        let change = format!("[cluster.files]\n'my.cnf' = \"[mysqld]\\n{setting}\\n\"\n{table}");
        run(User::Myself, MARIADB, "mariadb/campaign.toml", (table, &change), &more, 0);
    });
}

#[test]
#[ignore = "slow: the gate runs it"]
fn gate_only_snapshots_of_postgresql_allow_write_skew() {
    let change = ("isolation = \"serializable\"", "isolation = \"repeatable-read\"");
    // Two writers of a pair must overlap. At the example's rate few do, and on a fast disk maybe none.
    let more = [&LIMITS[..], &["--workload", "write-skew", "--rate", "500", "--fail-fast"]].concat();
    let Some(said) = run(User::Myself, POSTGRES, "postgres/campaign.toml", change, &more, 1) else { return };
    assert!(said.contains("repro.sql\n  write skew (G2-item): confirmed\n"), "{said}");
}

#[test]
#[ignore = "slow: the full suite runs it"]
fn full_only_a_standby_of_postgresql_shows_stale_reads() {
    let Some(verdicts) = violation(POSTGRES, "postgres-replica/campaign.toml", &LIMITS) else { return };
    assert!(verdicts.classes().contains(&"stale-read"), "{}", verdicts.0);
}

#[test]
#[ignore = "slow: the full suite runs it"]
fn full_only_serializable_transactions_of_mariadb_are_valid_and_others_are_not() {
    run(User::Myself, MARIADB, "mariadb/campaign.toml", SAME, &LIMITS, 0);
    let change = ("isolation = \"serializable\"", "isolation = \"repeatable-read\"");
    run(User::Myself, MARIADB, "mariadb/campaign.toml", change, &LIMITS, 1);
}

#[test]
#[ignore = "slow: the full suite runs it"]
fn full_only_galera_loses_updates() {
    let Some(verdicts) = violation(GALERA, "galera/campaign.toml", &["--time-limit", "12s"]) else { return };
    let ruled_out = verdicts.expect("isolation", "invalid")["figures"]["ruled_out"].as_array();
    let breaks_cursor_stability = ruled_out.is_some_and(|levels| levels.contains(&"cursor-stability".into()));
    assert!(verdicts.classes().contains(&"lost-update") || breaks_cursor_stability, "{}", verdicts.0);
}
