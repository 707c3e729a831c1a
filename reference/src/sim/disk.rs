//! A simulated disk: writes are volatile until a later sync has ended.
//!
//! Each file has its durable bytes and the list of changes since. When the process crashes, all changes stay,
//! since the kernel has them. When the power fails, a prefix of the changes survives or, with torn writes,
//! any part of them.

use crate::protocol::SyncId;
use elenchus_core::cluster::Lost;
use elenchus_core::fault::Loss;
use elenchus_core::random::Rng;
use std::collections::BTreeMap;

/// The unit in which a torn write is lost or kept, in bytes.
const SECTOR: usize = 64;

/// The files of one node.
#[derive(Clone, Debug, Default)]
pub struct Disk {
    files: BTreeMap<String, File>,
    syncs: BTreeMap<SyncId, PendingSync>,
}

#[derive(Clone, Debug, Default)]
struct File {
    /// The contents that the node reads.
    current: Vec<u8>,
    /// The contents that survive a power failure.
    durable: Vec<u8>,
    /// Whether the file's name survives a power failure.
    name_is_durable: bool,
    /// The changes that are not durable yet, in order.
    changes: Vec<Change>,
}

#[derive(Clone, Debug)]
enum Change {
    Write { offset: usize, bytes: Vec<u8> },
    Truncate { length: usize },
}

/// A sync in progress, and the number of the file's changes that it covers.
#[derive(Clone, Debug)]
struct PendingSync {
    file: String,
    changes: usize,
}

impl Disk {
    /// All files with the contents that the node reads.
    pub fn files(&self) -> Vec<(String, Vec<u8>)> {
        self.files.iter().map(|(name, file)| (name.clone(), file.current.clone())).collect()
    }

    /// Writes at an offset; the file grows as needed.
    pub fn write(&mut self, file: String, offset: u64, bytes: Vec<u8>) {
        self.change(file, Change::Write { offset: offset as usize, bytes });
    }

    /// Truncates a file.
    pub fn truncate(&mut self, file: String, length: u64) {
        self.change(file, Change::Truncate { length: length as usize });
    }

    fn change(&mut self, file: String, change: Change) {
        let file = self.files.entry(file).or_default();
        change.apply(&mut file.current);
        file.changes.push(change);
    }

    /// Begins a sync.
    pub fn sync(&mut self, id: SyncId, file: String) {
        let changes = self.files.get(&file).map_or(0, |file| file.changes.len());
        self.syncs.insert(id, PendingSync { file, changes });
    }

    /// Ends a sync.
    pub fn synced(&mut self, id: SyncId) {
        let Some(PendingSync { file, changes }) = self.syncs.remove(&id) else { return };
        let Some(synced) = self.files.get_mut(&file) else { return };
        synced.make_durable(changes);
        // Later syncs of the file cover only the remaining changes.
        for other in self.syncs.values_mut().filter(|other| other.file == file) {
            other.changes = other.changes.saturating_sub(changes);
        }
    }

    /// Renames a file, durably; an existing file of the new name is replaced.
    pub fn rename(&mut self, from: &str, to: String) {
        let Some(mut file) = self.files.remove(from) else { return };
        let all = file.changes.len();
        file.make_durable(all);
        self.syncs.retain(|_, sync| sync.file != from && sync.file != to);
        self.files.insert(to, file);
    }

    /// Removes a file.
    pub fn remove(&mut self, file: &str) {
        self.files.remove(file);
    }

    /// The process has ended, and its syncs with it. The kernel keeps the written data and may have made any
    /// of it durable.
    pub(crate) fn process_ended(&mut self) {
        self.syncs.clear();
    }

    /// The power fails: data that was not durable is lost.
    pub fn lose_power(&mut self, loss: Loss, rng: &mut Rng) -> Lost {
        self.syncs.clear();
        let mut lost = Lost::default();
        for file in self.files.values_mut() {
            let lost_bytes = file.lose_power(loss, rng);
            lost.bytes += lost_bytes;
            lost.files += u64::from(lost_bytes > 0);
        }
        self.files.retain(|_, file| file.name_is_durable);
        lost
    }

    /// Flips a random bit of a file. Returns a description, or `None` if all files are empty.
    pub(crate) fn flip_bit(&mut self, rng: &mut Rng) -> Option<String> {
        let (name, file) = self.pick(rng)?;
        let (at, bit) = (rng.below(file.current.len() as u64) as usize, rng.below(8));
        let mut changed = std::mem::take(&mut file.current);
        changed[at] ^= 1 << bit;
        file.replace_contents(changed);
        Some(format!("bit {bit} of byte {at} of {name} flipped"))
    }

    /// Truncates a file to a random length. Returns a description, or `None` if all files are empty.
    pub(crate) fn truncate_file(&mut self, rng: &mut Rng) -> Option<String> {
        let (name, file) = self.pick(rng)?;
        let was = file.current.len();
        let length = rng.below(was as u64) as usize;
        let mut changed = std::mem::take(&mut file.current);
        changed.truncate(length);
        file.replace_contents(changed);
        Some(format!("{name} truncated from {was} to {length} bytes"))
    }

    fn pick(&mut self, rng: &mut Rng) -> Option<(&String, &mut File)> {
        let mut some: Vec<_> = self.files.iter_mut().filter(|(_, file)| !file.current.is_empty()).collect();
        if some.is_empty() {
            return None;
        }
        let at = rng.below(some.len() as u64) as usize;
        Some(some.swap_remove(at))
    }
}

impl File {
    /// Makes the first `changes` changes durable.
    fn make_durable(&mut self, changes: usize) {
        for change in self.changes.drain(..changes.min(self.changes.len())) {
            change.apply(&mut self.durable);
        }
        self.name_is_durable = true;
    }

    fn replace_contents(&mut self, contents: Vec<u8>) {
        self.durable.clone_from(&contents);
        self.current = contents;
        self.changes.clear();
        self.name_is_durable = true;
    }

    /// Returns the number of lost bytes.
    fn lose_power(&mut self, loss: Loss, rng: &mut Rng) -> u64 {
        let before: usize = self.changes.iter().map(Change::len).sum();
        let all = self.changes.len();
        // The kernel writes data back at any time, so any prefix of the changes may have been durable
        // already.
        let whole = rng.between(0, all as u64) as usize;
        let mut volatile = self.changes.split_off(whole.min(all));
        let durable: usize = self.changes.iter().map(Change::len).sum();
        if !self.changes.is_empty() {
            let count = self.changes.len();
            self.make_durable(count);
        }
        if loss == Loss::Torn && !volatile.is_empty() {
            if rng.chance(1, 2) {
                volatile.truncate(1);
            }
            for change in volatile {
                change.apply_torn(&mut self.durable, rng);
            }
            self.name_is_durable = true;
        }
        self.changes.clear();
        self.current.clone_from(&self.durable);
        (before - durable) as u64
    }
}

impl Change {
    fn len(&self) -> usize {
        match self {
            Change::Write { bytes, .. } => bytes.len(),
            Change::Truncate { .. } => 0,
        }
    }

    fn apply(&self, contents: &mut Vec<u8>) {
        match self {
            Change::Write { offset, bytes } => {
                let end = offset + bytes.len();
                if contents.len() < end {
                    contents.resize(end, 0);
                }
                contents[*offset..end].copy_from_slice(bytes);
            }
            Change::Truncate { length } => contents.resize(*length, 0),
        }
    }

    /// Applies part of a change: some sectors of a write, or a truncation with probability 1/2.
    fn apply_torn(&self, contents: &mut Vec<u8>, rng: &mut Rng) {
        match self {
            Change::Truncate { .. } if rng.chance(1, 2) => self.apply(contents),
            Change::Truncate { .. } => {}
            Change::Write { offset, bytes } => {
                let written = rng.between(0, bytes.len() as u64) as usize;
                for (nth, sector) in bytes[..written].chunks(SECTOR).enumerate() {
                    if rng.chance(7, 8) {
                        let change = Change::Write { offset: offset + nth * SECTOR, bytes: sector.to_vec() };
                        change.apply(contents);
                    }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use elenchus_core::random::Seed;

    fn contents(disk: &Disk) -> Vec<u8> {
        disk.files().pop().map(|(_, bytes)| bytes).unwrap_or_default()
    }

    #[test]
    fn synced_data_survives_a_power_failure_and_a_prefix_of_later_writes_may_survive() {
        let mut lengths = std::collections::BTreeSet::new();
        for seed in 0..200 {
            let mut disk = Disk::default();
            disk.write("log".into(), 0, b"synced".to_vec());
            disk.sync(SyncId(1), "log".into());
            disk.write("log".into(), 6, b"one".to_vec());
            disk.synced(SyncId(1));
            disk.write("log".into(), 9, b"two".to_vec());
            let lost = disk.lose_power(Loss::Unsynced, &mut Seed(seed).rng());
            let name_is_durable = contents(&disk);
            assert!(
                b"syncedonetwo".starts_with(&name_is_durable) && name_is_durable.len() >= 6,
                "{name_is_durable:?}"
            );
            assert_eq!(lost.bytes as usize + name_is_durable.len(), 12);
            lengths.insert(name_is_durable.len());
        }
        assert_eq!(lengths, [6, 9, 12].into(), "whole writes survive or are lost, in order");
    }

    #[test]
    fn a_torn_write_survives_in_part_and_synced_data_is_unchanged() {
        let mut lengths = std::collections::BTreeSet::new();
        for seed in 0..300 {
            let mut disk = Disk::default();
            disk.write("log".into(), 0, vec![1; 100]);
            disk.sync(SyncId(1), "log".into());
            disk.synced(SyncId(1));
            disk.write("log".into(), 100, vec![2; 300]);
            disk.lose_power(Loss::Torn, &mut Seed(seed).rng());
            let name_is_durable = contents(&disk);
            assert!(name_is_durable[..100].iter().all(|&byte| byte == 1));
            lengths.insert(name_is_durable.len());
        }
        assert!(lengths.len() > 20, "{lengths:?}");
    }

    #[test]
    fn a_file_that_was_never_synced_may_disappear() {
        let gone = (0..50).filter(|seed| {
            let mut disk = Disk::default();
            disk.write("new".into(), 0, b"x".to_vec());
            disk.lose_power(Loss::Unsynced, &mut Seed(*seed).rng());
            disk.files().is_empty()
        });
        assert!((10..40).contains(&gone.count()));
    }

    #[test]
    fn a_sync_covers_only_earlier_writes() {
        let mut disk = Disk::default();
        disk.write("a".into(), 0, b"1".to_vec());
        disk.sync(SyncId(1), "a".into());
        disk.write("a".into(), 1, b"2".to_vec());
        disk.sync(SyncId(2), "a".into());
        disk.write("a".into(), 2, b"3".to_vec());
        disk.synced(SyncId(1));
        disk.synced(SyncId(2));
        assert_eq!(disk.files["a"].durable, b"12");
        assert_eq!(disk.files["a"].changes.len(), 1);
    }

    #[test]
    fn a_rename_and_the_contents_of_the_file_are_durable() {
        let mut disk = Disk::default();
        disk.write("new".into(), 0, b"whole".to_vec());
        disk.sync(SyncId(1), "new".into());
        disk.synced(SyncId(1));
        disk.rename("new", "log".into());
        disk.lose_power(Loss::Torn, &mut Seed(1).rng());
        assert_eq!(disk.files(), [("log".to_owned(), b"whole".to_vec())]);
    }

    #[test]
    fn file_damage_is_durable_and_described() {
        let mut disk = Disk::default();
        assert_eq!(disk.flip_bit(&mut Seed(1).rng()), None);
        disk.write("log".into(), 0, vec![0; 10]);
        assert!(disk.flip_bit(&mut Seed(1).rng()).unwrap().contains("log flipped"));
        assert_eq!(contents(&disk).iter().map(|byte| byte.count_ones()).sum::<u32>(), 1);
        disk.truncate_file(&mut Seed(1).rng()).unwrap();
        let cut = contents(&disk);
        assert!(cut.len() < 10);
        disk.lose_power(Loss::Unsynced, &mut Seed(1).rng());
        assert_eq!(contents(&disk), cut);
    }
}
