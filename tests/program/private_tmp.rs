//! `private-tmp` on this machine. The same campaign runs on SSH hosts in `hosts/instances.rs`.

use crate::common::live::{User, command, nothing_left, turn};
use crate::common::parallel::side_by_side;
use crate::common::{Store, events, expect_code, is_here, skip, text};
use std::fs;
use std::path::{Path, PathBuf};

/// Writes the campaign and its files into `directory`. Its nodes must not see the directory `secret`.
pub fn write_campaign(directory: &Path, secret: &str, edit: impl Fn(String) -> String) -> PathBuf {
    let campaign = include_str!("private_tmp.toml").replace("/tmp/SECRET", secret);
    let path = directory.join("campaign.toml");
    fs::write(&path, edit(campaign)).expect("a writable directory");
    let store = include_str!("../../examples/http-store/store.py");
    fs::write(directory.join("store.py"), store).expect("a writable directory");
    path
}

/// Checks that each instance has its own logs and saw its own node's files, and that the crashes are named.
#[track_caller]
pub fn expect_separate_instances(trial: &Path) {
    let exits: Vec<_> = events(trial).into_iter().filter(|event| event["f"] == "exit").collect();
    assert_eq!(exits.len(), 2, "{exits:?}");
    for node in ["n1", "n2"] {
        let log = |name: &str| {
            let path = trial.join("logs").join(node).join(name);
            fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
        };
        assert_eq!(log("store/output.log").matches(&format!("store of {node}\n")).count(), 1);
        assert!(log("sidecar/output.log").starts_with(&format!("sidecar of {node}\n")));
        assert_eq!(log("sidecar/greeting"), format!("sidecar of {node}\n"));
        assert_eq!(log("sidecar/owner"), format!("{node}\n"));
        let exit = exits.iter().find(|exit| exit["value"]["node"] == format!("{node}/sidecar"));
        assert_eq!(exit.expect("the crash is named")["value"]["status"], "exited with code 7");
    }
}

#[test]
fn each_node_has_its_own_tmp_with_and_without_root() {
    if !is_here("python3") {
        return;
    }
    side_by_side([User::Myself, User::Nobody], |user| {
        let (_turn, store, files) = (turn(), Store::new("private-tmp"), Store::new("campaign"));
        let secret = tempfile::tempdir_in("/tmp").expect("a temporary directory");
        // The nodes read it through the campaign's directory, which is below /tmp like the store.
        let in_place = |text: String| text.replace("python3 store.py", "python3 {campaign}/store.py");
        let campaign = write_campaign(&files.0, secret.path().to_str().expect("text"), in_place);
        let mut command = command(user, &["test", "--nemesis", "none", "--time-limit", "1s", "--store"]);
        command.arg(&store.0).arg(campaign);
        let output = command.output().expect("the program starts");
        if text(&output.stderr).contains("no isolation") {
            return skip("namespaces", "the kernel grants no namespaces");
        }
        expect_code(&output, 0);
        expect_separate_instances(&store.latest());
        nothing_left(&store);
    });
}
