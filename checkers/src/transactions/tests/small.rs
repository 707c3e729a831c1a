//! Small histories of lists, and what isolation levels allow by their definitions: every possible execution
//! is tried.

use super::super::Objects;
use super::super::cycles::Order;
use super::super::levels::{Excluded, Level};
use elenchus_core::event::{Event, Kind};
use elenchus_core::history::History;
use elenchus_core::process::Process;
use elenchus_core::time::Time;
use elenchus_core::value::Value;
use std::collections::BTreeMap;

/// A step on a key. What a read of a register saw is a list of at most one value.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Step {
    Append(usize, i64),
    Read(usize, Vec<i64>),
}

/// A transaction with the positions of its events.
#[derive(Clone, Debug)]
pub struct Small {
    pub process: u32,
    pub call: usize,
    pub done: usize,
    pub end: Kind,
    pub steps: Vec<Step>,
}

/// The events of these transactions.
pub fn history(transactions: &[Small], objects: Objects) -> History {
    let mut events: Vec<(usize, Event)> = Vec::new();
    for one in transactions {
        let steps = |is_known: bool| {
            let step = |step: &Step| match step {
                Step::Append(key, element) => [
                    Value::keyword(if objects == Objects::Lists { "append" } else { "w" }),
                    Value::Int(*key as i64),
                    Value::Int(*element),
                ],
                Step::Read(key, list) => {
                    let list = match objects {
                        _ if !is_known => Value::Nil,
                        Objects::Lists => Value::vector(list.iter().map(|n| Value::Int(*n))),
                        Objects::Registers => list.first().map_or(Value::Nil, |n| Value::Int(*n)),
                    };
                    [Value::keyword("r"), Value::Int(*key as i64), list]
                }
            };
            Value::vector(one.steps.iter().map(|one| Value::vector(step(one))))
        };
        for (at, kind) in [(one.call, Kind::Invoke), (one.done, one.end)] {
            let value = steps(kind == Kind::Ok);
            let event = Event {
                time: Time(at as u64),
                process: Process(one.process),
                kind,
                f: "txn".into(),
                key: None,
                value,
                error: None,
                extra: vec![],
            };
            events.push((at, event));
        }
    }
    events.sort_by_key(|(at, _)| *at);
    History::seal(events.into_iter().map(|(_, event)| event)).expect("a history")
}

pub fn precedes(a: &Small, b: &Small, order: Order) -> bool {
    let ended = a.end != Kind::Info && a.done < b.call;
    match order {
        Order::None => false,
        Order::Process => ended && a.process == b.process,
        Order::RealTime => ended,
    }
}

/// All choices of the indeterminate transactions that have happened, with the committed ones.
fn worlds(transactions: &[Small]) -> Vec<Vec<&Small>> {
    let committed: Vec<&Small> = transactions.iter().filter(|one| one.end == Kind::Ok).collect();
    let doubt: Vec<&Small> = transactions.iter().filter(|one| one.end == Kind::Info).collect();
    let chosen =
        |set: usize| doubt.iter().enumerate().filter(move |(i, _)| set >> i & 1 == 1).map(|(_, one)| *one);
    (0..1 << doubt.len()).map(|set| committed.iter().copied().chain(chosen(set)).collect()).collect()
}

type Lists = BTreeMap<usize, Vec<i64>>;

fn write(lists: &mut Lists, key: usize, element: i64, objects: Objects) {
    let list = lists.entry(key).or_default();
    if objects == Objects::Registers {
        list.clear();
    }
    list.push(element);
}

/// The lists after a transaction that works on these, if its answers are right.
fn execute(one: &Small, lists: &Lists, objects: Objects) -> Option<Lists> {
    let mut lists = lists.clone();
    for step in &one.steps {
        match step {
            Step::Append(key, element) => write(&mut lists, *key, *element, objects),
            Step::Read(key, seen) => {
                if one.end == Kind::Ok && lists.get(key).map_or(&[][..], |list| list) != &seen[..] {
                    return None;
                }
            }
        }
    }
    Some(lists)
}

/// Whether one after the other explains all answers.
fn is_serializable(transactions: &[Small], objects: Objects, order: Order) -> bool {
    fn next(left: &[&Small], lists: &Lists, objects: Objects, order: Order) -> bool {
        left.is_empty()
            || (0..left.len()).any(|at| {
                let one = left[at];
                let mut rest = left.to_vec();
                rest.remove(at);
                !rest.iter().any(|other| precedes(other, one, order))
                    && execute(one, lists, objects).is_some_and(|lists| next(&rest, &lists, objects, order))
            })
    }
    worlds(transactions).iter().any(|world| next(world, &Lists::new(), objects, order))
}

/// Whether snapshots explain all answers. If the level keeps updates, of two that overlap and write one key only the first
/// commits.
fn has_snapshots(transactions: &[Small], objects: Objects, level: &Level) -> bool {
    #[derive(Clone)]
    struct Open<'s> {
        one: &'s Small,
        /// For each key how often it had been written.
        versions: BTreeMap<usize, usize>,
    }
    #[derive(Clone, Default)]
    struct State {
        lists: Lists,
        /// What was read of each list. A snapshot with appends of its own may be no prefix of the final list.
        reads: Vec<(usize, Vec<i64>)>,
        versions: BTreeMap<usize, usize>,
    }
    fn next<'s>(
        left: &[&'s Small],
        open: &[Open<'s>],
        state: &State,
        objects: Objects,
        level: &Level,
    ) -> bool {
        if left.is_empty() && open.is_empty() {
            let list = |key: &usize| state.lists.get(key).map_or(&[][..], |list| list);
            return state.reads.iter().all(|(key, read)| list(key).starts_with(read));
        }
        let begins = (0..left.len()).any(|at| {
            let one = left[at];
            let mut rest = left.to_vec();
            rest.remove(at);
            let waits = rest.iter().copied().chain(open.iter().map(|open| open.one));
            if waits.clone().any(|other| precedes(other, one, level.order))
                || execute(one, &state.lists, objects).is_none()
            {
                return false;
            }
            let mut open = open.to_vec();
            open.push(Open { one, versions: state.versions.clone() });
            next(&rest, &open, state, objects, level)
        });
        begins
            || (0..open.len()).any(|at| {
                let mut rest = open.to_vec();
                let Open { one, versions } = rest.remove(at);
                let mut state = state.clone();
                for step in &one.steps {
                    if let Step::Append(key, element) = step {
                        if level.keeps_updates && state.versions.get(key) != versions.get(key) {
                            return false;
                        }
                        write(&mut state.lists, *key, *element, objects);
                    }
                }
                for step in &one.steps {
                    match step {
                        Step::Append(key, _) => *state.versions.entry(*key).or_default() += 1,
                        Step::Read(key, list) if objects == Objects::Lists && one.end == Kind::Ok => {
                            state.reads.push((*key, list.clone()));
                        }
                        Step::Read(..) => {}
                    }
                }
                next(left, &rest, &state, objects, level)
            })
    }
    worlds(transactions).iter().any(|world| next(world, &[], &State::default(), objects, level))
}

/// What the definitions by version orders need: for each key an order of all that was appended.
struct Versions<'s> {
    world: &'s [&'s Small],
    lists: Lists,
    objects: Objects,
}

fn appended(one: &Small) -> impl Iterator<Item = (usize, i64)> + '_ {
    one.steps.iter().filter_map(|step| match step {
        Step::Append(key, element) => Some((*key, *element)),
        Step::Read(..) => None,
    })
}

/// Whether some version order satisfies a condition.
fn some_order(transactions: &[Small], objects: Objects, holds: impl Fn(&Versions<'_>) -> bool) -> bool {
    fn permuted(items: &[i64]) -> Vec<Vec<i64>> {
        if items.is_empty() {
            return vec![vec![]];
        }
        let mut all = Vec::new();
        for at in 0..items.len() {
            let mut rest = items.to_vec();
            let first = rest.remove(at);
            all.extend(permuted(&rest).into_iter().map(|mut order| {
                order.insert(0, first);
                order
            }));
        }
        all
    }
    worlds(transactions).iter().any(|world| {
        let mut elements = Lists::new();
        world
            .iter()
            .flat_map(|one| appended(one))
            .for_each(|(key, n)| elements.entry(key).or_default().push(n));
        let mut orders = vec![Lists::new()];
        for (key, items) in &elements {
            let permuted = permuted(items);
            orders = orders
                .iter()
                .flat_map(|lists| {
                    permuted.iter().map(|order| {
                        let mut lists = lists.clone();
                        lists.insert(*key, order.clone());
                        lists
                    })
                })
                .collect();
        }
        // What one transaction appends stays in its order.
        let keeps_own_order = |lists: &Lists| {
            world.iter().all(|one| {
                lists.iter().all(|(key, list)| {
                    let own = appended(one).filter(|(other, _)| other == key);
                    own.map(|(_, element)| list.iter().position(|other| *other == element)).is_sorted()
                })
            })
        };
        orders.into_iter().filter(keeps_own_order).any(|lists| holds(&Versions { world, lists, objects }))
    })
}

impl Versions<'_> {
    fn list(&self, key: usize) -> &[i64] {
        self.lists.get(&key).map_or(&[], |list| list)
    }

    fn writer(&self, key: usize, element: i64) -> usize {
        self.world
            .iter()
            .position(|one| appended(one).any(|it| it == (key, element)))
            .expect("it was appended")
    }

    /// The versions that a read had seen: of a register all up to its value.
    fn seen(&self, key: usize, list: &[i64]) -> Vec<i64> {
        let position = |value: &i64| self.list(key).iter().position(|other| other == value);
        match (self.objects, list) {
            (Objects::Registers, [value]) => {
                position(value).map_or(vec![*value], |at| self.list(key)[..=at].to_vec())
            }
            _ => list.to_vec(),
        }
    }

    /// Each read of a committed transaction: its number, key, list, and what it had appended to the key before.
    fn reads(&self) -> impl Iterator<Item = (usize, usize, Vec<i64>, Vec<i64>)> + '_ {
        self.world.iter().enumerate().filter(|(_, one)| one.end == Kind::Ok).flat_map(move |(number, one)| {
            one.steps.iter().enumerate().filter_map(move |(at, step)| match step {
                Step::Read(key, list) => {
                    let before = one.steps[..at].iter().filter_map(|step| match step {
                        Step::Append(other, element) if other == key => Some(*element),
                        _ => None,
                    });
                    Some((number, *key, self.seen(*key, list), before.collect()))
                }
                Step::Append(..) => None,
            })
        })
    }

    /// No read is of another order, of an intermediate version, or of the future.
    fn are_reads_committed(&self) -> bool {
        self.reads().all(|(number, key, list, own)| {
            if !self.list(key).starts_with(&list) {
                return false;
            }
            let before = list.strip_suffix(&own[..]).unwrap_or(&list);
            let is_last = before.last().is_none_or(|last| {
                let writer = self.writer(key, *last);
                let mut last_of = appended(self.world[writer]).filter(|(other, _)| *other == key);
                writer == number || last_of.next_back_element() == Some(*last)
            });
            let sees_future = appended(self.world[number])
                .filter(|(other, element)| *other == key && !own.contains(element))
                .any(|(_, element)| list.contains(&element));
            // A transaction sees what it wrote.
            list.ends_with(&own) && is_last && !sees_future
        })
    }

    fn writes_order(&self) -> Vec<(usize, usize)> {
        let pairs = |(key, list): (&usize, &Vec<i64>)| {
            list.windows(2)
                .map(|pair| (self.writer(*key, pair[0]), self.writer(*key, pair[1])))
                .collect::<Vec<_>>()
        };
        self.lists.iter().flat_map(pairs).filter(|(a, b)| a != b).collect()
    }

    fn read_from(&self) -> Vec<(usize, usize)> {
        let from = |(number, key, list, own): (usize, usize, Vec<i64>, Vec<i64>)| {
            let before = match list.strip_suffix(&own[..]) {
                // Its own value hides what the register held before.
                Some(_) if self.objects == Objects::Registers && !own.is_empty() => return None,
                before => before.unwrap_or(&list),
            };
            before.last().map(|last| (self.writer(key, *last), number))
        };
        self.reads().filter_map(from).filter(|(a, b)| a != b).collect()
    }

    /// Whether a read misses a transaction that an earlier read of the same transaction read from.
    fn has_vanished_writer(&self) -> bool {
        let mut observed = Vec::new();
        self.reads().any(|(reader, key, list, own)| {
            let mut missed = self.list(key)[list.len()..].iter().map(|element| self.writer(key, *element));
            let has_vanished = missed.any(|writer| observed.contains(&(reader, writer)));
            if self.objects == Objects::Lists || own.is_empty() {
                observed
                    .extend(list.iter().nth_back(own.len()).map(|last| (reader, self.writer(key, *last))));
            }
            has_vanished
        })
    }

    fn dependencies(&self) -> Vec<(usize, usize)> {
        [self.writes_order(), self.read_from()].concat()
    }

    /// Each reader with each other transaction that wrote a later version than it read.
    fn missed(&self) -> Vec<(usize, usize)> {
        let later = |(number, key, list, _): (usize, usize, Vec<i64>, Vec<i64>)| {
            self.list(key)[list.len()..].iter().map(move |element| (number, self.writer(key, *element)))
        };
        self.reads().flat_map(later).filter(|(a, b)| a != b).collect()
    }

    /// Whether each write directly follows the version that it is based on: the first one that its transaction read of a
    /// list, or the last one of a register.
    fn keeps_updates(&self) -> bool {
        self.world.iter().enumerate().all(|(number, one)| {
            appended(one).all(|(key, _)| {
                let reads = reads_before_write(one, key);
                let read = if self.objects == Objects::Lists { reads.first() } else { reads.last() };
                read.is_none_or(|read| self.writer(key, self.list(key)[self.seen(key, read).len()]) == number)
            })
        })
    }

    fn ordered(&self, order: Order) -> Vec<(usize, usize)> {
        let all = 0..self.world.len();
        all.clone()
            .flat_map(|a| all.clone().map(move |b| (a, b)))
            .filter(|(a, b)| precedes(self.world[*a], self.world[*b], order))
            .collect()
    }

    fn closure(&self, pairs: &[(usize, usize)]) -> Vec<Vec<bool>> {
        let n = self.world.len();
        let mut reaches = vec![vec![false; n]; n];
        pairs.iter().for_each(|(a, b)| reaches[*a][*b] = true);
        for middle in 0..n {
            for from in 0..n {
                for to in 0..n {
                    reaches[from][to] |= reaches[from][middle] && reaches[middle][to];
                }
            }
        }
        reaches
    }

    fn is_acyclic(&self, pairs: &[(usize, usize)]) -> bool {
        self.closure(pairs).iter().enumerate().all(|(n, reaches)| !reaches[n])
    }
}

trait LastElement {
    fn next_back_element(&mut self) -> Option<i64>;
}

impl<I: Iterator<Item = (usize, i64)>> LastElement for I {
    fn next_back_element(&mut self) -> Option<i64> {
        self.last().map(|(_, element)| element)
    }
}

/// Whether a history satisfies a level.
pub fn satisfies(transactions: &[Small], objects: Objects, level: &Level) -> bool {
    let committed_and = |holds: &dyn Fn(&Versions<'_>) -> bool| {
        some_order(transactions, objects, |versions| {
            versions.are_reads_committed() && versions.is_acyclic(&versions.dependencies()) && holds(versions)
        })
    };
    match level.cycles {
        Excluded::Writes => is_read_uncommitted(transactions, objects, level.order),
        Excluded::Information if level.keeps_updates => committed_and(&|versions| versions.keeps_updates()),
        Excluded::Information => is_read_committed(transactions, objects, level.order),
        Excluded::Fractured if !level.is_internal => {
            committed_and(&|versions| !versions.has_vanished_writer())
        }
        Excluded::Fractured => committed_and(&|versions| {
            let read_from = versions.read_from();
            versions.world.iter().all(|one| one.end != Kind::Ok || is_internal(one, objects))
                && versions
                    .missed()
                    .into_iter()
                    .all(|(reader, writer)| !read_from.contains(&(writer, reader)))
        }),
        Excluded::Uncausal => is_causal(transactions, objects),
        Excluded::Single => committed_and(&|versions| {
            let reaches = versions.closure(&versions.dependencies());
            versions.missed().into_iter().all(|(reader, writer)| !reaches[writer][reader])
        }),
        Excluded::Nonadjacent => has_snapshots(transactions, objects, level),
        Excluded::Any if level.is_internal => is_serializable(transactions, objects, level.order),
        Excluded::Any => committed_and(&|versions| {
            versions.is_acyclic(&[versions.dependencies(), versions.missed()].concat())
        }),
    }
}

/// The reads of a key by which a transaction saw other transactions before its first write to the key.
fn reads_before_write(one: &Small, key: usize) -> Vec<&[i64]> {
    let first = one.steps.iter().position(|step| matches!(step, Step::Append(other, _) if *other == key));
    let is_own = |element: &i64| appended(one).any(|it| it == (key, *element));
    let reads = one.steps[..first.unwrap_or(0)].iter().filter_map(|step| match step {
        Step::Read(other, list) if *other == key && !list.iter().any(is_own) => Some(&list[..]),
        _ => None,
    });
    reads.filter(|_| one.end == Kind::Ok).collect()
}

/// Read uncommitted: no G0. Reads of lists show the order of the appends that committed, and a write to a register
/// follows the version that its transaction had read.
fn is_read_uncommitted(transactions: &[Small], objects: Objects, order: Order) -> bool {
    some_order(transactions, objects, |versions| {
        let mut pairs = [versions.writes_order(), versions.ordered(order)].concat();
        let is_committed = |key: usize, element: &i64| versions.list(key).contains(element);
        if objects == Objects::Lists {
            let fits = |(_, key, mut list, _): (usize, usize, Vec<i64>, Vec<i64>)| {
                list.retain(|element| is_committed(key, element));
                versions.list(key).starts_with(&list)
            };
            return versions.reads().all(fits) && versions.is_acyclic(&pairs);
        }
        for (number, one) in versions.world.iter().enumerate() {
            for (key, _) in appended(one) {
                let read = reads_before_write(one, key).pop().and_then(<[i64]>::first);
                let read = read.filter(|value| is_committed(key, value));
                pairs.extend(read.map(|value| (versions.writer(key, *value), number)));
            }
        }
        versions.is_acyclic(&pairs)
    })
}

/// Read committed by Adya's definition: no G0 and no G1.
fn is_read_committed(transactions: &[Small], objects: Objects, order: Order) -> bool {
    some_order(transactions, objects, |versions| {
        versions.are_reads_committed() && {
            let pairs = [versions.writes_order(), versions.read_from(), versions.ordered(order)].concat();
            versions.is_acyclic(&pairs)
        }
    })
}

/// Causal consistency: no read misses a write that had happened before (Biswas & Enea 2019, for lists).
fn is_causal(transactions: &[Small], objects: Objects) -> bool {
    some_order(transactions, objects, |versions| {
        if !versions.are_reads_committed() {
            return false;
        }
        let before = [versions.read_from(), versions.ordered(Order::Process)].concat();
        let happened = versions.closure(&before);
        let sees_all = |(number, key, list, own): (usize, usize, Vec<i64>, Vec<i64>)| {
            let missing = &versions.list(key)[list.len().min(versions.list(key).len())..];
            let has_own = list.ends_with(&own);
            has_own && missing.iter().all(|element| !happened[versions.writer(key, *element)][number])
        };
        let is_stable =
            versions.world.iter().filter(|one| one.end == Kind::Ok).all(|one| is_internal(one, objects));
        let pairs = [before, versions.writes_order()].concat();
        versions.is_acyclic(&pairs) && is_stable && versions.reads().all(sees_all)
    })
}

/// Whether all reads of a transaction fit one state and its own appends.
fn is_internal(one: &Small, objects: Objects) -> bool {
    let mut known: BTreeMap<usize, Vec<i64>> = BTreeMap::new();
    let mut own = Lists::new();
    one.steps.iter().all(|step| match step {
        Step::Append(key, element) => {
            write(&mut own, *key, *element, objects);
            true
        }
        Step::Read(key, list) => {
            let own = own.get(key).map_or(&[][..], |own| own);
            if objects == Objects::Registers && !own.is_empty() {
                return list == own;
            }
            list.strip_suffix(own)
                .is_some_and(|before| known.entry(*key).or_insert_with(|| before.to_vec()) == before)
        }
    })
}
