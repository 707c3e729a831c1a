//! The entry of MySQL or MariaDB, whichever is installed. The gate's trials are in `databases`:
//! they run the examples that name this entry.

use super::{binary, client_check, expected};
use crate::common::live::User;

#[test]
#[ignore = "slow: the full suite runs it"]
fn full_only_all_variants_are_as_documented() {
    client_check("mysql");
    expected(User::Myself, "mysql");
}

#[test]
#[ignore = "slow: .ci/full runs it"]
fn full_only_the_index_is_replaced_under_load() {
    if !crate::common::is_here("mariadb") {
        return;
    }
    let _turn = crate::common::live::turn();
    for workload in ["append", "predicate"] {
        let words = format!("test --system mysql --workload {workload} --nemesis reindex --time-limit 10s");
        let (code, said) = crate::common::Store::new("reindex").run(&words);
        assert_eq!(code, Some(0), "{said}");
    }
}

#[test]
#[ignore = "slow: .ci/full runs it"]
fn full_only_the_path_of_the_store_may_be_longer_than_that_of_a_socket() {
    let _turn = crate::common::live::turn();
    let long_name = "d".repeat(110);
    for system in ["mysql", "galera"].into_iter().filter(|system| binary(system).is_some()) {
        let words = format!("test --system {system} --time-limit 5s --store {long_name}");
        let (code, said) = crate::common::Store::new("long-path").run(&words);
        assert_eq!(code, Some(0), "{said}");
    }
}
