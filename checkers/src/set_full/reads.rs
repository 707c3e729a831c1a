//! The reads of one set. Elements are small numbers, so that the reads are scanned in full only twice.

use super::SetOperation;
use super::element::Element;
use crate::linearizability::Spent;
use crate::models::set::{SetOp, SetRet};
use elenchus_core::budget::Budget;
use elenchus_core::event::Index;
use elenchus_core::outcome::Outcome;
use elenchus_core::value::Value;
use rustc_hash::FxHashMap;
use std::collections::BTreeSet;

/// A read that succeeded, with the numbers of its elements in ascending order.
struct Read<'h> {
    operation: &'h SetOperation,
    elements: Vec<u32>,
    twice: Vec<u32>,
}

/// The reads of one set that succeeded, in the order of their calls.
pub(super) struct Reads<'h> {
    reads: Vec<Read<'h>>,
    numbers: FxHashMap<&'h Value, u32>,
    /// The elements by number, in the order of first occurrence.
    values: Vec<&'h Value>,
    /// The number of initial elements; these come first.
    initial: usize,
}

impl<'h> Reads<'h> {
    /// The reads of a set that contains `initial` at first. The error is the limit that was reached.
    pub(super) fn new(
        initial: &'h BTreeSet<Value>,
        operations: &[&'h SetOperation],
        budget: &Budget,
    ) -> Result<Reads<'h>, Spent> {
        let mut bytes = 0;
        let mut all = Reads {
            reads: Vec::new(),
            numbers: FxHashMap::default(),
            values: Vec::new(),
            initial: initial.len(),
        };
        for element in initial {
            all.intern(element);
        }
        for operation in operations {
            match (&operation.op, &operation.outcome) {
                (SetOp::Add { element, .. }, _) => {
                    all.intern(element);
                }
                (SetOp::Read { .. }, Outcome::Ok(SetRet::Elements(elements))) => {
                    bytes += elements.len() * size_of::<u32>() + size_of::<Read<'_>>();
                    if budget.is_over() {
                        return Err(Spent::Time);
                    }
                    if bytes > budget.memory_max {
                        return Err(Spent::Memory);
                    }
                    let read = all.read(operation, elements);
                    all.reads.push(read);
                }
                (SetOp::Read { .. }, _) => {}
            }
        }
        Ok(all)
    }

    pub(super) fn len(&self) -> usize {
        self.reads.len()
    }

    pub(super) fn last_call(&self) -> Option<Index> {
        self.reads.last().map(|read| read.operation.call)
    }

    /// Every element that was added or read, with the operations that concern it.
    pub(super) fn elements(&self, operations: &[&'h SetOperation]) -> Vec<Element<'h>> {
        let values = self.values.iter().enumerate();
        let mut elements: Vec<Element<'h>> =
            values.map(|(intern, value)| new_element(value, intern < self.initial)).collect();
        for operation in operations {
            if let SetOp::Add { element, .. } = &operation.op {
                self.record_add(&mut elements[self.numbers[element] as usize], operation);
            }
        }
        for read in &self.reads {
            for intern in &read.elements {
                record_read(&mut elements[*intern as usize], read.operation);
            }
            for intern in &read.twice {
                elements[*intern as usize].twice_in.get_or_insert(read.operation);
            }
        }
        let mut seen_after = vec![0; elements.len()];
        for read in &self.reads {
            for intern in &read.elements {
                let known = elements[*intern as usize].known_before(read.operation.call);
                seen_after[*intern as usize] += usize::from(known);
            }
        }
        for (intern, element) in elements.iter_mut().enumerate() {
            // Reads are in the order of their calls.
            let first = self.reads.partition_point(|read| !element.known_before(read.operation.call));
            element.followed = first < self.reads.len();
            if seen_after[intern] < self.reads.len() - first {
                element.missing_from = self.last_missing(intern as u32, first);
            }
        }
        elements
    }

    fn last_missing(&self, intern: u32, first: usize) -> Option<&'h SetOperation> {
        let missing = |read: &&Read<'h>| read.elements.binary_search(&intern).is_err();
        self.reads[first..].iter().rev().find(missing).map(|read| read.operation)
    }

    fn record_add(&self, element: &mut Element<'h>, add: &'h SetOperation) {
        match &add.outcome {
            Outcome::Fail(_) => {
                element.failed_add.get_or_insert(add);
            }
            Outcome::Info(_) => element.adds.push(add),
            Outcome::Ok(_) => {
                element.adds.push(add);
                mark_known(element, add);
            }
        }
    }

    fn intern(&mut self, value: &'h Value) -> u32 {
        *self.numbers.entry(value).or_insert_with(|| {
            self.values.push(value);
            self.values.len() as u32 - 1
        })
    }

    fn read(&mut self, operation: &'h SetOperation, elements: &'h [Value]) -> Read<'h> {
        let mut numbers: Vec<u32> = elements.iter().map(|element| self.intern(element)).collect();
        numbers.sort_unstable();
        let mut twice: Vec<u32> =
            numbers.windows(2).filter(|pair| pair[0] == pair[1]).map(|pair| pair[0]).collect();
        twice.dedup();
        numbers.dedup();
        Read { operation, elements: numbers, twice }
    }
}

fn new_element(value: &Value, initial: bool) -> Element<'_> {
    Element {
        value,
        initial,
        adds: Vec::new(),
        failed_add: None,
        known_by: None,
        missing_from: None,
        last_seen: None,
        first_seen: None,
        twice_in: None,
        followed: false,
    }
}

/// Records that a read contains the element. Reads must be given in the order of their calls.
fn record_read<'h>(element: &mut Element<'h>, read: &'h SetOperation) {
    element.last_seen = Some(read);
    if element.first_seen.is_none_or(|first| read.done < first.done) {
        element.first_seen = Some(read);
    }
    mark_known(element, read);
}

/// Records that the element was known when `by` returned, unless it was known earlier.
fn mark_known<'h>(element: &mut Element<'h>, by: &'h SetOperation) {
    if element.known_by.is_none_or(|sooner| by.done < sooner.done) {
        element.known_by = Some(by);
    }
}
