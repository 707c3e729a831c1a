//! `.ci/apt` leaves no setting behind. It runs on a temporary root, with stand-ins for the system's programs.

use crate::common::{Store, expect_code, is_here, text};
use std::fs;
use std::process::{Command, Output};

const POLICY: &str = "usr/sbin/policy-rc.d";

/// Installs a package that asks the policy, enables its service, and then runs the shell command `ending`.
fn install(root: &Store, ending: &str) -> Output {
    let script = r#"
        mkdir -p bin usr/sbin etc/systemd/system/multi-user.target.wants
        touch etc/systemd/system/multi-user.target.wants/own.service
        echo 'echo "$@" > systemctl.log' > bin/systemctl
        echo '[ $1 = install ] || exit 0
            usr/sbin/policy-rc.d; echo $? > answer
            cd etc/systemd/system/*.wants; touch new.service new.timer;' "$1" > bin/apt-get
        sed -i '1i #!/bin/sh' bin/*
        chmod +x bin/*
        PATH="$PWD/bin:$PATH" DPKG_ROOT="$PWD" exec "$0" a-server"#;
    let apt = concat!(env!("CARGO_MANIFEST_DIR"), "/.ci/apt");
    Command::new("sh").args(["-ec", script, apt, ending]).current_dir(&root.0).output().expect("sh starts")
}

fn read(root: &Store, name: &str) -> String {
    fs::read_to_string(root.0.join(name)).expect(name)
}

#[test]
fn no_service_starts_and_no_policy_stays_however_the_installation_ends() {
    if !is_here("bash") {
        return;
    }
    for (ending, succeeds) in [("true", true), ("exit 100", false), ("kill $PPID", false)] {
        let root = Store::new("apt");
        let output = install(&root, ending);
        assert_eq!(output.status.success(), succeeds, "{}", text(&output.stderr));
        assert_eq!(text(&output.stdout), "installing with apt-get: a-server\n");
        assert_eq!(read(&root, "answer"), "101\n");
        assert_eq!(read(&root, "systemctl.log"), "--quiet disable new.service new.timer\n");
        assert!(!root.0.join(POLICY).exists(), "{ending}");
    }
}

#[test]
fn the_policy_of_a_killed_installation_is_harmless_and_the_owners_is_kept() {
    if !is_here("bash") {
        return;
    }
    let root = Store::new("apt-killed");
    install(&root, "kill -9 $PPID");
    expect_code(&Command::new(root.0.join(POLICY)).output().expect("it is left"), 0);
    expect_code(&install(&root, "true"), 0);
    assert!(!root.0.join(POLICY).exists());

    fs::write(root.0.join(POLICY), "exit 101").unwrap();
    expect_code(&install(&root, "true"), 0);
    assert_eq!(read(&root, POLICY), "exit 101");
}
