//! The entry of PostgreSQL. The gate's trials are in `databases`:
//! they run the examples that name this entry.

use super::{client_check, expected};
use crate::common::Store;
use crate::common::live::{User, turn};

#[test]
#[ignore = "slow: the full suite runs it"]
fn full_only_all_variants_are_as_documented() {
    client_check("postgres");
    expected(User::Myself, "postgres");
}

#[test]
#[ignore = "slow: the full suite runs it"]
fn full_only_single_statements_show_lost_commits() {
    if super::binary("postgres").is_none() {
        return;
    }
    let _turn = turn();
    let store = Store::new("autocommit");
    for (setting, expected) in [("on", 0), ("off", 1)] {
        let campaign = format!(
            "system = 'postgres'\nnemesis = 'kill'\nmax-txn-length = 1\ntime-limit = '10s'\n\
             cluster.client.statements = ['autocommit']\n\
             cluster.client.session = ['SET synchronous_commit = {setting}']\n"
        );
        std::fs::write(store.0.join("c.toml"), campaign).unwrap();
        let (code, said) = store.run("test c.toml");
        assert_eq!(code, Some(expected), "{said}");
    }
}

#[test]
fn a_variant_checked_at_another_level_has_no_expected_verdict() {
    let flags = "--variant repeatable-read --consistency read-committed --nemesis none --time-limit 3s";
    let Some(said) = super::trial("postgres", &Vec::from_iter(flags.split(' '))) else { return };
    assert!(said.contains("testing: REPEATABLE READ is snapshot isolation\n"), "{said}");
}
