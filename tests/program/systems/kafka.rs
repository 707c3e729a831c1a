//! Kafka, from the jars that `ELENCHUS_KAFKA` names.

use super::from_jars;

#[test]
#[ignore = "slow: the full suite runs it"]
fn full_only_all_variants_are_as_documented() {
    from_jars("kafka", "test --expected");
}

#[test]
#[ignore = "slow: the full suite runs it"]
fn full_only_the_client_passes_its_check() {
    from_jars("kafka", "client check");
}

#[test]
#[ignore = "slow: the full suite runs it"]
fn full_only_replicas_that_were_moved_have_the_same_log() {
    let Some(said) = from_jars("kafka", "test --nemesis elect-leaders,reassign") else { return };
    assert!(said.contains("have the same digest"), "{said}");
}
