//! The strict tree: which names and bytes survive.

use super::Strictness;
use super::tests::ownership;
use super::tree::{NewEntry, ROOT, SyncKind, Tree};
use super::undone::OnExt4;
use elenchus_core::fault::Loss;
use elenchus_core::random::{Rng, Seed};
use nix::errno::Errno;
use nix::fcntl::RenameFlags;
use nix::sys::stat::SFlag;
use nix::unistd::UnlinkatFlags;
use std::collections::BTreeMap;
use std::ffi::OsStr;
use tempfile::TempDir;

/// The type and the contents of each path.
type Listing = BTreeMap<String, (SFlag, Vec<u8>)>;

fn strict_tree() -> (Tree, TempDir) {
    tree_with(Strictness::Linux)
}

fn tree_with(strictness: Strictness) -> (Tree, TempDir) {
    let directory = tempfile::tempdir().unwrap();
    let mut tree = Tree::open(directory.path()).unwrap();
    tree.set_strictness(strictness);
    (tree, directory)
}

/// Every entry with its path, parents first.
fn walk(tree: &mut Tree) -> Vec<(String, u64, SFlag)> {
    let mut all = vec![(String::new(), ROOT, SFlag::S_IFDIR)];
    let mut next = 0;
    while let Some((path, inode, kind)) = all.get(next).cloned() {
        next += 1;
        if kind != SFlag::S_IFDIR {
            continue;
        }
        for entry in tree.list(inode).unwrap() {
            let found = tree.look_up(inode, &entry.name).unwrap();
            all.push((format!("{path}/{}", entry.name.to_string_lossy()), found.st_ino, entry.kind));
        }
    }
    all
}

fn directories(tree: &mut Tree) -> Vec<u64> {
    walk(tree).into_iter().filter(|(.., kind)| *kind == SFlag::S_IFDIR).map(|(_, inode, _)| inode).collect()
}

fn listing(tree: &mut Tree) -> Listing {
    let all = walk(tree).into_iter();
    all.map(|(path, inode, kind)| (path, (kind, tree.read(inode, 0, 100).unwrap_or_default()))).collect()
}

fn top_level(mut listing: Listing) -> Listing {
    listing.retain(|path, _| path.matches('/').count() == 1);
    listing
}

/// Tries a random change to names. Many fail, which must leave no trace.
fn change(tree: &mut Tree, rng: &mut Rng) {
    let directories = directories(tree);
    let [from, to] = [(); 2].map(|()| (*rng.pick(&directories), OsStr::new(*rng.pick(&["a", "b", "c"]))));
    let others = [
        NewEntry::Folder,
        NewEntry::Folder,
        NewEntry::Link("x".as_ref()),
        NewEntry::Special(SFlag::S_IFIFO, 0),
    ];
    let ownership = super::tree::Ownership { mode: 0o755, ..ownership() };
    match rng.below(9) {
        0 | 1 => {
            let Ok(file) = tree.make(to.0, to.1, NewEntry::File, ownership) else { return };
            tree.write(file.st_ino, 0, &rng.next_u64().to_le_bytes()).unwrap();
            tree.sync(file.st_ino).unwrap();
        }
        2 => _ = tree.make(to.0, to.1, *rng.pick(&others), ownership),
        3 => _ = tree.remove(to.0, to.1, UnlinkatFlags::NoRemoveDir),
        4 => _ = tree.remove(to.0, to.1, UnlinkatFlags::RemoveDir),
        5 => _ = tree.look_up(from.0, from.1).and_then(|file| tree.link(file.st_ino, to.0, to.1)),
        6 => _ = tree.rename(from, to, RenameFlags::RENAME_EXCHANGE, true),
        _ => _ = tree.rename(from, to, RenameFlags::empty(), true),
    }
}

#[test]
fn names_return_to_the_last_sync_of_all_directories() {
    let mut losses = 0;
    for seed in 0..100 {
        let (mut tree, _directory) = tree_with(Strictness::Posix);
        let mut rng = Seed(seed).rng();
        (0..30).for_each(|_| change(&mut tree, &mut rng));
        directories(&mut tree).into_iter().for_each(|inode| tree.sync(inode).unwrap());
        let synced = listing(&mut tree);
        (0..40).for_each(|_| change(&mut tree, &mut rng));
        losses += usize::from(listing(&mut tree) != synced);
        tree.lose(Loss::Unsynced).unwrap();
        assert_eq!(listing(&mut tree), synced, "seed {seed}");
    }
    assert!(losses > 90, "{losses}");
}

#[test]
fn a_directory_returns_to_a_state_that_it_had_since_its_own_sync() {
    for seed in 0..200 {
        let (mut tree, _directory) = tree_with([Strictness::Linux, Strictness::Posix][seed as usize % 2]);
        let mut rng = Seed(seed).rng();
        let mut allowed = vec![Listing::new()];
        for _ in 0..60 {
            change(&mut tree, &mut rng);
            if rng.chance(1, 8) {
                let synced = *rng.pick(&directories(&mut tree));
                tree.sync(synced).unwrap();
                allowed.retain(|_| synced != ROOT);
            }
            allowed.push(top_level(listing(&mut tree)));
        }
        if rng.chance(1, 2) {
            tree.write_back_some(&mut rng).unwrap();
        }
        tree.lose(Loss::Unsynced).unwrap();
        assert!(allowed.contains(&top_level(listing(&mut tree))), "seed {seed}");
    }
}

fn write(tree: &mut Tree, name: &str, bytes: &[u8]) -> u64 {
    let file = tree.make(ROOT, name.as_ref(), NewEntry::File, ownership()).unwrap().st_ino;
    tree.write(file, 0, bytes).unwrap();
    file
}

#[test]
fn a_replacement_needs_a_sync_of_its_file_and_of_its_directory() {
    let replace = |syncs_file: bool, syncs_directory: bool| {
        let (mut tree, _directory) = strict_tree();
        write(&mut tree, "state", b"old");
        tree.sync_all().unwrap();
        let new = write(&mut tree, "new", b"new");
        syncs_file.then(|| tree.sync(new).unwrap());
        tree.rename((ROOT, "new".as_ref()), (ROOT, "state".as_ref()), RenameFlags::empty(), true).unwrap();
        syncs_directory.then(|| tree.sync(ROOT).unwrap());
        tree.lose(Loss::Unsynced).unwrap();
        (listing(&mut tree)["/state"].1.clone(), tree.take_undone().first().map(|undone| undone.on_ext4))
    };
    assert_eq!(replace(true, true), (b"new".into(), None));
    assert_eq!(replace(true, false).0, b"old");
    assert_eq!(replace(false, true), (vec![], Some(OnExt4::WrittenOut)));
}

#[test]
fn a_sync_of_a_file_keeps_its_path_except_under_the_posix_rule() {
    let after_power_loss = |strictness| {
        let (mut tree, _directory) = tree_with(strictness);
        let ownership = super::tree::Ownership { mode: 0o755, ..ownership() };
        let outer = tree.make(ROOT, "a".as_ref(), NewEntry::Folder, ownership).unwrap().st_ino;
        let inner = tree.make(outer, "b".as_ref(), NewEntry::Folder, ownership).unwrap().st_ino;
        let file = tree.make(inner, "new".as_ref(), NewEntry::File, ownership).unwrap().st_ino;
        tree.sync(file).unwrap();
        tree.rename((inner, "new".as_ref()), (inner, "log".as_ref()), RenameFlags::empty(), true).unwrap();
        tree.rename((ROOT, "a".as_ref()), (ROOT, "c".as_ref()), RenameFlags::empty(), true).unwrap();
        assert!(!tree.is_synced(file));
        tree.sync(file).unwrap();
        tree.remove(inner, "log".as_ref(), UnlinkatFlags::NoRemoveDir).unwrap();
        tree.lose(Loss::Unsynced).unwrap();
        let is_beyond_linux = tree.take_undone().iter().any(|undone| undone.on_ext4 == OnExt4::Kept);
        (Vec::from_iter(listing(&mut tree).into_keys()).join(" "), is_beyond_linux)
    };
    assert_eq!(after_power_loss(Strictness::Linux), (" /c /c/b /c/b/log".into(), false));
    assert_eq!(after_power_loss(Strictness::Posix), (String::new(), true));
}

#[test]
fn an_fdatasync_covers_a_rename_unless_it_only_overwrites() {
    let keeps_rename = |kind, length: Option<u64>, offset| {
        let (mut tree, _directory) = strict_tree();
        let file = write(&mut tree, "new", b"old");
        length.inspect(|length| tree.truncate(file, *length).unwrap());
        tree.sync_as(file, SyncKind::Data).unwrap();
        tree.rename((ROOT, "new".as_ref()), (ROOT, "db".as_ref()), RenameFlags::empty(), true).unwrap();
        tree.write(file, offset, b"new").unwrap();
        tree.sync_as(file, kind).unwrap();
        tree.lose(Loss::Unsynced).unwrap();
        listing(&mut tree).contains_key("/db")
    };
    assert!(!keeps_rename(SyncKind::Data, None, 0));
    assert!(keeps_rename(SyncKind::Full, None, 0));
    assert!(keeps_rename(SyncKind::Data, None, 3), "an append");
    assert!(keeps_rename(SyncKind::Data, Some(1 << 20), 1 << 19), "a write to preallocated space");
}

#[test]
fn a_disk_that_cannot_see_syncfs_says_so_at_a_power_loss() {
    let (mut tree, _directory) = strict_tree();
    tree.miss_whole_syncs();
    tree.lose(Loss::Torn).unwrap();
    assert_eq!(tree.take_undone()[0].on_ext4, OnExt4::Unknown);

    let (mut usual, _directory) = strict_tree();
    usual.set_strictness(super::Strictness::default());
    usual.lose(Loss::Unsynced).unwrap();
    assert_eq!(usual.take_undone(), []);
    usual.miss_whole_syncs();
    usual.lose(Loss::Unsynced).unwrap();
    assert_eq!(usual.take_undone()[0].on_ext4, OnExt4::Unknown);
}

#[test]
fn a_failed_sync_drops_its_pages_and_tells_each_open_descriptor_once() {
    let (mut tree, _directory) = strict_tree();
    let file = write(&mut tree, "log", b"kept");
    tree.sync_all().unwrap();
    let [failing, other] = [(); 2].map(|()| tree.open_handle());
    tree.write(file, 2, b"lost").unwrap();
    tree.fail_sync(file, failing).unwrap();
    let later = tree.open_handle();
    let reports = [failing, other, other, later].map(|handle| tree.report_failed_sync(file, handle));
    assert_eq!(reports, [Ok(()), Err(Errno::EIO), Ok(()), Ok(())]);
    tree.sync(file).unwrap();
    assert_eq!(tree.read(file, 0, 100).unwrap(), b"kept\0\0");
}

#[test]
fn beyond_the_limit_the_oldest_names_become_durable() {
    let (mut tree, _directory) = strict_tree();
    for number in 0..258 {
        let file = write(&mut tree, &number.to_string(), b"");
        tree.forget(file, 1);
    }
    tree.lose(Loss::Unsynced).unwrap();
    assert_eq!(Vec::from_iter(listing(&mut tree).into_keys()), ["", "/0", "/1"]);
}
