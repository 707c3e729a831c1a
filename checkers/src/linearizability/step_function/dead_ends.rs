//! The configurations from which backtracking found no linearization (Lowe 2017, section 3).

use super::backtracking::{Open, Status};
use crate::linearizability::hash_index::{HashIndex, Lookup};
use crate::linearizability::usage::vec_bytes;
use rustc_hash::{FxBuildHasher, FxHashMap};
use std::hash::BuildHasher;

/// The dead ends before each return. Most returns have none.
#[derive(Default)]
pub(super) struct DeadEnds {
    tables: Vec<Option<Box<Table>>>,
    /// The open operations of the configuration that is being looked up.
    tasks: Vec<u32>,
    pub bytes: usize,
}

struct Table {
    /// The number of each list of open operations. Many dead ends share one.
    lists: FxHashMap<Box<[u32]>, u32>,
    entries: Vec<Entry>,
    index: HashIndex,
}

#[derive(Clone, Copy)]
struct Entry {
    list: u32,
    state: u32,
    /// A bit for each explained operation among the first of the list.
    explained: u32,
}

impl Entry {
    fn hash(self) -> u64 {
        FxBuildHasher.hash_one((self.list, self.state))
    }

    /// A configuration that has explained more operations can do whatever the other can.
    fn covers(self, other: Entry) -> bool {
        self.list == other.list && self.state == other.state && other.explained & !self.explained == 0
    }
}

impl Table {
    fn bytes(&self) -> usize {
        vec_bytes(&self.entries) + self.index.bytes()
    }
}

impl DeadEnds {
    pub fn contains(&mut self, next_return: usize, state: u32, open: &[Open]) -> bool {
        let Some(Some(table)) = self.tables.get(next_return) else { return false };
        let explained = split(open, &mut self.tasks);
        let Some(&list) = table.lists.get(&self.tasks[..]) else { return false };
        let entry = Entry { list, state, explained };
        table.index.get(entry.hash(), |at| table.entries[at as usize].covers(entry)).is_some()
    }

    pub fn insert(&mut self, next_return: usize, state: u32, open: &[Open]) {
        if self.tables.len() <= next_return {
            self.tables.resize_with(next_return + 1, || None);
        }
        let table = self.tables[next_return].get_or_insert_with(|| {
            let table = Table { lists: FxHashMap::default(), entries: Vec::new(), index: HashIndex::new() };
            self.bytes += size_of::<Table>() + table.bytes();
            Box::new(table)
        });
        let explained = split(open, &mut self.tasks);
        let list = table.lists.get(&self.tasks[..]).copied().unwrap_or_else(|| {
            let list = table.lists.len() as u32;
            table.lists.insert(self.tasks[..].into(), list);
            self.bytes += 64 + size_of_val(&self.tasks[..]);
            list
        });
        let entry = Entry { list, state, explained };
        self.bytes -= table.bytes();
        match table.index.find(entry.hash(), |at| entry.covers(table.entries[at as usize])) {
            Lookup::Known(weaker) => table.entries[weaker as usize] = entry,
            Lookup::Vacant(slot) => {
                table.index.fill(slot, entry.hash(), table.entries.len() as u32);
                table.entries.push(entry);
            }
        }
        self.bytes += table.bytes();
    }
}

/// Lists the tasks, and returns the bits of the explained ones. One that gets no bit is listed twice instead.
fn split(open: &[Open], tasks: &mut Vec<u32>) -> u32 {
    let mut explained = 0;
    tasks.clear();
    for (position, operation) in (0..).zip(open) {
        tasks.push(operation.task);
        if operation.status == Status::Explained {
            match 1_u32.checked_shl(position) {
                Some(bit) => explained |= bit,
                None => tasks.push(operation.task),
            }
        }
    }
    explained
}
