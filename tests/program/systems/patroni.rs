//! The entry of Patroni. The gate tests the routing of its clients in `sql`.

use super::run;
use crate::common::live::User;

#[test]
#[ignore = "slow: the full suite runs it"]
fn full_only_a_failover_loses_commits_only_in_asynchronous_mode() {
    let user = User::Myself;
    run(user, "patroni", &["--nemesis", "switchover", "--time-limit", "30s"], 0);
    for variant in ["asynchronous", "replica-reads"] {
        run(user, "patroni", &["--variant", variant, "--expected"], 0);
    }
}
