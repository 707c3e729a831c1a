//! CockroachDB, YugabyteDB, TiDB and TiKV. Only the first can be installed from a package.

use crate::common::live::User;
use crate::common::{Store, expect_code, program_command, text};

#[test]
fn doctor_names_every_missing_program() {
    let empty = Store::new("no-programs");
    let tidb = ["pd-server", "tikv-server", "tidb-server", "curl"];
    for (system, programs) in [
        ("cockroachdb", &["cockroach"][..]),
        ("yugabytedb", &["yb-master", "yb-tserver", "yb-admin", "ysqlsh"][..]),
        ("tidb", &tidb[..]),
        ("tikv", &tidb[..]),
    ] {
        let run = |command: &str| {
            let mut program = program_command();
            program.args([command, "--system", system]).env("PATH", &empty.0);
            program.output().expect("the program starts")
        };
        expect_code(&run("plan"), 0);
        let doctor = run("doctor");
        expect_code(&doctor, 1);
        let said = text(&doctor.stdout);
        for program in programs {
            assert!(said.contains(&format!("missing: program {program}\n")), "{program}: {said}");
        }
        assert_eq!(said.contains("not run against the real server"), system != "cockroachdb", "{said}");
    }
}

#[test]
#[ignore = "slow: the full suite runs it"]
fn full_only_cockroachdb_is_as_documented() {
    if super::client_check("cockroachdb").is_some() {
        super::expected(User::Myself, "cockroachdb");
    }
}
