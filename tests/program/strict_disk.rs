//! The strict disk, with the store of `examples/crash-bugs`.
#![cfg(target_os = "linux")]

use crate::common::live::turn;
use crate::common::needs::lacks_fuse;
use crate::common::parallel::all_at_once;
use crate::common::verdicts::Verdicts;
use crate::common::{Store, is_here};
use std::fs;

const STORE: &str = include_str!("../../examples/crash-bugs/store.py");
const POWER: &str = "{ at = '2s', for = '100ms', fault.power = { nodes = 'n1', loss = 'unsynced' } }";
const POWER_AFTER_SNAPSHOT: &str = "{ at = '1s', for = '1500ms', fault.crash-point = { nodes = 'n1', files = 'log', \
    mode = { action = 'power', after = 'truncate' } } }";
const FAILING: &str = "{ at = '500ms', for = '1s', fault.disk = { nodes = 'n1', mode = 'failing' } }";
const FAILED_SYNC: &str = "{ at = '500ms', for = '2s', fault.crash-point = { nodes = 'n1', files = 'log', \
    mode = { action = 'fail', before = 'sync' } } }";
const KILL: &str = "{ at = '2500ms', for = '200ms', fault.kill.nodes = 'n1' }";

/// Runs the store with a bug and these faults, and expects an exit code. The words are those of a violation's reason, or
/// of a refusal.
#[track_caller]
fn expect(bug: &str, faults: &[&str], is_strict: bool, code: i32, words: &str) {
    expect_of(STORE, bug, faults, &is_strict.to_string(), code, words);
}

/// The same for a changed store, and any value of `strict-disk`.
#[track_caller]
fn expect_of(program: &str, bug: &str, faults: &[&str], strictness: &str, code: i32, words: &str) {
    if !is_here("python3") {
        return;
    }
    let _turn = turn();
    let store = Store::new("strict-disk");
    let example = include_str!("../../examples/crash-bugs/campaign.toml");
    let campaign = format!("schedule = [{}]\n{example}\n[cluster.env]\nBUG = '{bug}'", faults.join(", "));
    fs::write(store.0.join("c.toml"), campaign).unwrap();
    // A power loss must follow several snapshots, even on a busy machine. A failed sync must be that of a write.
    let interval =
        if matches!(faults, [POWER | POWER_AFTER_SNAPSHOT]) { "SNAPSHOT = 10" } else { "SNAPSHOT = 10_000" };
    let program = program.replace("SNAPSHOT = 40", interval);
    fs::write(store.0.join("store.py"), program).unwrap();
    let flags = format!("--nemesis none --time-limit 3s --require-recovery --strict-disk {strictness}");
    let (ended, said) = store.run(&format!("test c.toml {flags}"));
    if lacks_fuse("the strict disk", &said) {
        return;
    }
    assert_eq!(ended, Some(code), "{said}");
    if code == 1 {
        let verdicts = Verdicts::of(&store.0.join("store/latest"));
        let mut violations = verdicts.all().iter().filter(|verdict| verdict["validity"] == "invalid");
        assert!(violations.any(|verdict| verdict["why"].to_string().contains(words)), "{said}");
    } else {
        assert!(said.contains(words), "{said}");
    }
}

#[test]
fn only_a_strict_disk_loses_a_rename_in_an_unsynced_directory() {
    let loss = "the rename to `snapshot`, whose directory was not synced";
    let strict = || expect("no-directory-sync", &[POWER_AFTER_SNAPSHOT], true, 1, loss);
    let lenient = || expect("no-directory-sync", &[POWER_AFTER_SNAPSHOT], false, 0, "");
    all_at_once(&[&strict, &lenient]);
}

/// Neither store can start again. They share the 30 s that a trial waits for recovery.
#[test]
fn a_rename_does_not_sync_its_file_and_a_failed_sync_leaves_zeroes_at_the_end_of_a_log() {
    let hidden = "ext4's defaults usually hide that, by `auto_da_alloc`";
    let empty_snapshot = || expect("no-file-sync", &[POWER], true, 1, hidden);
    let lost = "the writes to `log` whose sync failed (ext4 can lose that too)";
    let zeroes_in_the_log = || expect("no-checksum", &[FAILED_SYNC], true, 1, lost);
    all_at_once(&[&empty_snapshot, &zeroes_in_the_log]);
}

#[test]
fn a_crash_safe_store_passes() {
    all_at_once(&[&|| expect("", &[POWER], true, 0, ""), &|| expect("", &[FAILING], true, 0, "")]);
}

#[test]
fn only_the_posix_rule_loses_the_name_of_a_synced_file() {
    let program = STORE.replace(
        "            sync_path(\".\")\n        self.log",
        "            sync_path(\"snapshot\")\n        self.log",
    );
    let strict = || expect_of(&program, "", &[POWER], "true", 0, "");
    let posix = || {
        expect_of(&program, "", &[POWER], "posix", 1, "ext4, XFS and Btrfs keep the name of a synced file")
    };
    all_at_once(&[&strict, &posix]);
}

#[test]
fn sync_and_syncfs_make_names_and_mapped_pages_durable() {
    let with_mapping = r#"with open("snapshot.new", "w+b") as file:
            text = json.dumps(self.values).encode()
            file.truncate(len(text))
            self.mapping = __import__("mmap").mmap(file.fileno(), 0)
        self.mapping.write(text)"#;
    let program = STORE.replace(r#"Path("snapshot.new").write_text(json.dumps(self.values))"#, with_mapping);
    assert_ne!(program, STORE);
    let syncfs =
        program.replace("os.fsync(descriptor)", "__import__('ctypes').CDLL(None).syncfs(descriptor)");
    let sync = STORE.replace("os.fsync(self.log)", "os.sync()");
    let with_syncfs = || expect_of(&syncfs, "no-file-sync", &[POWER], "true", 0, "");
    let with_sync = || expect_of(&sync, "", &[POWER], "false", 0, "");
    all_at_once(&[&with_syncfs, &with_sync]);
}

#[test]
fn a_later_sync_does_not_save_the_writes_of_a_failed_one() {
    expect("ignored-sync-error", &[FAILING, KILL], true, 1, "the writes to `log` whose sync failed");
}

#[test]
fn the_flag_is_refused_where_it_would_have_no_effect() {
    expect("", &[KILL], true, 254, "has no effect without the fault `power`");
    let (code, said) = Store::new("strict-disk").run("test --sim --nemesis power --strict-disk true");
    assert!(code == Some(254) && said.contains("simulated nodes have no files"), "{said}");
}
