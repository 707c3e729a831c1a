//! Cassandra, from the jars that `ELENCHUS_CASSANDRA` names.

use super::from_jars;

#[test]
#[ignore = "slow: the full suite runs it"]
fn full_only_all_variants_are_as_documented() {
    from_jars("cassandra", "test --expected");
}

#[test]
#[ignore = "slow: the full suite runs it"]
fn full_only_the_client_passes_its_check() {
    from_jars("cassandra", "client check");
}

#[test]
#[ignore = "slow: the full suite runs it"]
fn full_only_maintenance_keeps_the_guarantee() {
    from_jars("cassandra", "test --nemesis flush,compact,repair");
}
