//! The machine is the same before a trial of a known system, after it, and after `kill -9` and `heal`.

use super::binary;
use crate::common::live::{User, is_root, nothing_left, turn};
use crate::common::parallel::side_by_side;
use crate::common::{Store, program, skip, text};
use std::path::Path;
use std::process::{Command, Stdio};

/// Other tests use the machine too, so `leftovers.sh` looks at a private one.
fn leaves_nothing(user: User, system: &str) {
    if !is_root() {
        return skip("root", "only root can give a trial a machine of its own");
    }
    if binary(system).is_none() {
        return;
    }
    let _turn = turn();
    let store = Store::new("leftovers");
    let id = if matches!(user, User::Nobody) { "65534" } else { "0" };
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/program/systems/leftovers.sh");
    let mut private = Command::new("unshare");
    private.args(["--mount", "--ipc", "--pid", "--fork", "--kill-child", "--mount-proc", "bash"]).arg(script);
    let output = private.args([program(), system, id]).arg(&store.0).stdin(Stdio::null()).output();
    let output = output.expect("unshare starts");
    assert!(output.status.success(), "{system}: {}{}", text(&output.stdout), text(&output.stderr));
    nothing_left(&store);
}

#[test]
fn postgres_leaves_no_shared_memory() {
    side_by_side([User::Myself, User::Nobody], |user| leaves_nothing(user, "postgres"));
}

#[test]
#[ignore = "slow: the gate runs it"]
fn gate_only_no_known_system_leaves_anything_behind() {
    let systems = ["consul", "etcd", "galera", "mongodb", "mysql", "patroni", "redis", "zookeeper"];
    side_by_side(systems, |system| leaves_nothing(User::Myself, system));
}
