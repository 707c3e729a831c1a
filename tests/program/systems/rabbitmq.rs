//! RabbitMQ, with the Python client of its entry.

use super::{client_check, run};
use crate::common::live::User;
use crate::common::skip;

/// The checks `hang-up` and `silence` break the connection in the middle of a write.
#[test]
#[ignore = "slow: the full suite runs it"]
fn full_only_a_write_that_is_cut_is_indeterminate() {
    let Some(said) = client_check("rabbitmq") else { return };
    for check in ["hang-up", "silence"] {
        assert!(said.lines().any(|line| line.contains(check) && line.contains("info: ")), "{said}");
    }
}

/// Debian's 3.10.8 can hang at startup after a partition (rabbitmq-server#5442), which makes a trial `unknown`.
#[test]
#[ignore = "slow: the full suite runs it"]
fn full_only_all_variants_are_as_documented() {
    let Ok(binary) = std::env::var("ELENCHUS_RABBITMQ") else {
        return skip("rabbitmq", "ELENCHUS_RABBITMQ does not name a current server; see .ci/server");
    };
    run(User::Myself, "rabbitmq", &["--expected", "--binary", &binary], 0);
}
