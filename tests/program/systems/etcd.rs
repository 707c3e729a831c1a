//! The entry of etcd. The gate's trials are in `described` and `power`:
//! they run the examples that name this entry.

use super::{client_check, expected, run};
use crate::common::live::User;

#[test]
#[ignore = "slow: the full suite runs it"]
fn full_only_all_variants_are_as_documented() {
    client_check("etcd");
    expected(User::Myself, "etcd");
}

#[test]
#[ignore = "slow: the full suite runs it"]
fn full_only_a_forced_snapshot_counts_only_if_one_is_installed() {
    for (entries, code) in [(10, 0), (100_000, 2)] {
        let setting = format!("cluster.env.ETCD_SNAPSHOT_COUNT='{entries}'");
        let flags = [
            "--nemesis",
            "scenarios",
            "--scenarios",
            "forced-snapshot",
            "--time-limit",
            "45s",
            "--set",
            &setting,
        ];
        run(User::Myself, "etcd", &flags, code);
    }
}
