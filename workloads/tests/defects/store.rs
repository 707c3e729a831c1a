//! A linearizable store in virtual time, with one switchable defect. `defects.tsv` describes each name.
//!
//! All addresses share one state. A request takes 0.1 to 0.5 ms each way, and one step of a defect
//! that is not atomic as long again.

use crate::broker::Broker;
use crate::coordination::Coordinator;
use crate::rows;
use crate::topics::Topics;
use elenchus_core::LocalFuture;
use elenchus_core::client::{Client, Request, Response};
use elenchus_core::coordination::serve;
use elenchus_core::outcome::{Failure, Outcome};
use elenchus_core::process::{Process, Slot};
use elenchus_core::random::Rng;
use elenchus_core::time::Time;
use elenchus_core::value::Value;
use elenchus_core::watch::{Change, End, Seen};
use elenchus_core::workload::{Call, Shape};
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::task::Poll;
use std::time::Duration;

const MS: Duration = Duration::from_millis(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    Constant,
    /// In 1 of 100 operations.
    Rare,
    /// For 200 ms after each restart.
    AfterFault,
}

#[derive(Clone, Copy, Debug)]
pub struct Defect {
    pub name: &'static str,
    pub form: Form,
}

#[derive(Clone)]
struct Version {
    /// When it takes effect, which a defect may put into the future.
    at: Time,
    value: Value,
    slot: Slot,
    /// The text that it appended.
    appended: Option<String>,
}

#[derive(Default)]
struct State {
    keys: BTreeMap<String, Vec<Version>>,
    changes: Vec<(Time, Change)>,
    locks: BTreeMap<String, Process>,
    token: i64,
    last_read: Option<Value>,
    absent: BTreeMap<(u32, String), Time>,
    down: Option<u32>,
    /// How often each node was killed.
    kills: BTreeMap<u32, u32>,
    restarted: Option<Time>,
}

pub struct Store {
    nodes: u32,
    now: Cell<Time>,
    wakes: Vec<Cell<Time>>,
    rng: RefCell<Rng>,
    defect: Cell<Option<Defect>>,
    state: RefCell<State>,
    coordinator: RefCell<Coordinator>,
    rows: RefCell<rows::Rows>,
    broker: RefCell<Broker>,
    topics: RefCell<Topics>,
}

impl Store {
    pub fn new(shape: &Shape) -> Store {
        let (now, defect, state) = (Cell::new(Time::ZERO), Cell::new(None), RefCell::default());
        let wakes = vec![now.clone(); shape.concurrency as usize];
        Store {
            nodes: shape.nodes,
            now,
            wakes,
            rng: shape.seed.stream("store").rng().into(),
            defect,
            state,
            rows: RefCell::default(),
            broker: RefCell::default(),
            topics: RefCell::default(),
            coordinator: Coordinator::new(shape.seed).into(),
        }
    }

    pub fn switch_on(&self, defect: Option<Defect>) {
        self.defect.set(defect);
    }

    pub fn now(&self) -> Time {
        self.now.get()
    }

    pub fn advance(&self, to: Time) {
        self.now.set(to.max(self.now()));
    }

    pub fn wake_of(&self, slot: Slot) -> Time {
        self.wakes[slot.0 as usize].get()
    }

    /// Ends the session of a client.
    pub fn close(&self, process: Process) {
        self.state.borrow_mut().locks.retain(|_, holder| *holder != process);
        self.broker.borrow_mut().requeue(|(holder, _)| *holder == process);
    }

    /// Kills a node, or restarts the one that is down. With three addresses, a kill is a failover.
    pub fn set_down(&self, node: Option<u32>) {
        let (state, now) = (&mut *self.state.borrow_mut(), self.now());
        state.down = node;
        let Some(node) = node else { return state.restarted = Some(now) };
        *state.kills.entry(node).or_default() += 1;
        let name = self.defect.get().map_or("", |defect| defect.name);
        self.coordinator.borrow_mut().crash(name);
        self.rows.borrow_mut().retain(|_, _| name != "amnesia");
        let lost_after = match name {
            "amnesia" => Time::ZERO,
            "late-sync" => now - 1000 * MS,
            "ack-before-sync" => now - 10 * MS,
            _ => Time::MAX,
        };
        self.broker.borrow_mut().crash(name, node, now, lost_after);
        self.topics.borrow_mut().crash(name, lost_after);
        state.changes.retain(|(at, _)| *at < lost_after);
        state.token *= i64::from(name != "token-reset");
        for versions in state.keys.values_mut() {
            versions.retain(|version| version.at < lost_after);
            match name {
                "new-keys-unsynced" if versions.first().is_some_and(|first| first.at > now - 1000 * MS) => {
                    versions.clear()
                }
                "resurrection" => versions.retain(|version| !version.value.is_nil()),
                "replayed-log" => {
                    let recent = versions.iter().filter(|version| version.at > now - 50 * MS);
                    let again: String = recent.filter_map(|version| version.appended.clone()).collect();
                    versions.last_mut().into_iter().for_each(|last| last.value = joined(&last.value, &again));
                }
                _ => {}
            }
        }
    }
}

fn joined(value: &Value, text: &str) -> Value {
    Value::str(&format!("{}{text}", value.as_text().unwrap_or_default()))
}

pub struct Connection<'s> {
    store: &'s Store,
    slot: Slot,
    process: Process,
    /// The defect of the current request, or "".
    defect: &'static str,
}

type Answer = Result<Response, Failure<Response>>;

fn refused(saw: Value) -> Answer {
    Err(Failure::Refused(Some(Response::Value(saw))))
}

impl<'s> Connection<'s> {
    pub fn new(store: &'s Store, slot: Slot, process: Process) -> Connection<'s> {
        Connection { store, slot, process, defect: "" }
    }

    fn node(&self) -> u32 {
        self.slot.0 % self.store.nodes
    }

    async fn sleep(&self, time: Duration) {
        let until = self.store.now() + time;
        self.store.wakes[self.slot.0 as usize].set(until);
        std::future::poll_fn(|_| if self.store.now() >= until { Poll::Ready(()) } else { Poll::Pending })
            .await;
    }

    async fn hop(&self) {
        let time = self.store.rng.borrow_mut().duration(MS / 10, MS / 2);
        self.sleep(time).await;
    }

    fn stored_key<'k>(&self, key: &'k str) -> &'k str {
        if self.defect == "colliding-keys" { &key[..key.len() - 1] } else { key }
    }

    /// The latest version that is in effect and `is_visible`, or the one `back` before it.
    fn version(&self, key: &str, back: usize, is_visible: impl Fn(&Version) -> bool) -> Option<Version> {
        let (state, now) = (self.store.state.borrow(), self.store.now());
        let versions = state.keys.get(self.stored_key(key))?.iter().rev();
        versions.filter(|version| version.at <= now && is_visible(version)).nth(back).cloned()
    }

    fn value(&self, key: &str, back: usize) -> Value {
        self.version(key, back, |_| true).map_or(Value::Nil, |version| version.value)
    }

    fn insert(&self, key: &str, version: Version) {
        let state = &mut self.store.state.borrow_mut();
        let versions = state.keys.entry(self.stored_key(key).into()).or_default();
        versions.insert(versions.partition_point(|other| other.at <= version.at), version);
    }

    fn write(&self, key: &str, value: Value, appended: Option<String>) {
        let now = self.store.now();
        let skew = |slot: Slot| slot.0 % 3 * 5 * MS;
        let is_dropped = |last: Version| match self.defect {
            "tombstone-wins" => last.value.is_nil() && last.at > now - 50 * MS,
            "skewed-timestamps" => last.at + skew(last.slot) > now + skew(self.slot),
            _ => false,
        };
        if self.defect == "dropped-write" || self.version(key, 0, |_| true).is_some_and(is_dropped) {
            return;
        }
        let at = if self.defect == "ack-before-apply" { now + 2 * MS } else { now };
        let version = Version { at, value, slot: self.slot, appended };
        if self.defect == "late-retry" {
            self.insert(key, Version { at: now + 50 * MS, ..version.clone() });
        }
        self.insert(key, version);
    }

    fn get(&self, key: &str) -> Value {
        let (now, current) = (self.store.now(), self.value(key, 0));
        let visible =
            |is: &dyn Fn(&Version) -> bool| self.version(key, 0, is).map_or(Value::Nil, |it| it.value);
        let last_read = self.store.state.borrow_mut().last_read.replace(current.clone());
        match self.defect {
            "lagging-reads" => visible(&|version| version.at <= now - 5 * MS),
            "long-fork" => {
                visible(&|version| version.slot.0 % 2 == self.slot.0 % 2 || version.at <= now - 3 * MS)
            }
            "previous-version" => self.value(key, 1),
            "crossed-answers" => last_read.unwrap_or(current),
            "torn-value" => match (self.value(key, 1), &current) {
                (Value::Str(old), Value::Str(new)) => Value::str(&format!("{}{}", &old[..32], &new[32..])),
                _ => current,
            },
            "cached-absence" => {
                let (state, entry) = (&mut self.store.state.borrow_mut(), (self.node(), key.to_owned()));
                if state.absent.get(&entry).is_some_and(|until| now < *until) {
                    return Value::Nil;
                }
                state.absent.extend(current.is_nil().then_some((entry, now + 100 * MS)));
                current
            }
            _ => current,
        }
    }

    fn holds(&self, key: &str, from: &Value) -> Result<(), Value> {
        let found = self.value(key, 0);
        let is_excused = match self.defect {
            "blind-cas" => true,
            "create-overwrites" => from.is_nil(),
            "cas-creates" => found.is_nil(),
            "stale-condition" => !from.is_nil() && self.value(key, 1) == *from,
            "cas-sees-deleted" => found.is_nil() && self.value(key, 1) == *from,
            _ => false,
        };
        if found == *from || is_excused { Ok(()) } else { Err(found) }
    }

    async fn on_key(&self, request: &Request) -> Answer {
        match request {
            Request::Get { key } => return Ok(Response::Value(self.get(key))),
            Request::Put { key, value } => self.write(key, value.clone(), None),
            Request::Delete { .. } if self.defect == "ignored-delete" => {}
            Request::Delete { key } => self.write(key, Value::Nil, None),
            Request::Cas { key, from, to } => {
                let holds = self.holds(key, from);
                if self.defect == "split-cas" || self.defect == "split-create" && from.is_nil() {
                    self.hop().await;
                }
                if holds.is_ok() || self.defect == "refusal-writes" {
                    self.write(key, to.clone(), None);
                }
                return holds.map_or_else(refused, |()| Ok(Response::Done));
            }
            Request::Append { key, text } => {
                let old = self.value(key, 0);
                if self.defect == "split-append" {
                    self.hop().await;
                }
                let new = match self.defect {
                    "applied-twice" => joined(&old, &text.repeat(2)),
                    "reordered-append" => joined(&Value::str(text), old.as_text().unwrap_or_default()),
                    _ => joined(&old, text),
                };
                self.write(key, new, Some(text.clone()));
            }
            other => panic!("no workload sends {other:?} here"),
        }
        Ok(Response::Done)
    }

    async fn transaction(&self, requests: &[Request]) -> Answer {
        if ["lost-update", "write-skew", "skew-on-new-keys"].contains(&self.defect) {
            return self.on_snapshot(requests).await;
        }
        for request in requests.iter().filter(|_| self.defect != "no-rollback") {
            if let Request::Cas { key, from, .. } = request {
                self.holds(key, from).map_err(|_| Failure::Refused(None))?;
            }
        }
        let writes: Vec<&Request> = requests.iter().filter(|it| !matches!(it, Request::Get { .. })).collect();
        let lost = writes.last().filter(|_| self.defect == "partial-commit" && writes.len() > 1);
        let mut answers = Vec::new();
        for request in requests {
            let is_lost = lost.is_some_and(|lost| std::ptr::eq(*lost, request));
            answers.push(if is_lost { Response::Done } else { self.on_key(request).await? });
            if self.defect == "no-isolation" {
                self.hop().await;
            }
        }
        Ok(Response::Txn(answers))
    }

    /// Runs a transaction on a snapshot, and commits it later unless it notices a conflict.
    async fn on_snapshot(&self, requests: &[Request]) -> Answer {
        // For each key, its value in the snapshot and in the transaction.
        let mut keys: BTreeMap<&str, (Value, Value)> = BTreeMap::new();
        let mut answers = Vec::new();
        for request in requests {
            let (Request::Get { key } | Request::Put { key, .. } | Request::Append { key, .. }) = request
            else {
                panic!("no row sends {request:?} to a snapshot");
            };
            let (_, own) = keys.entry(key).or_insert_with(|| (self.value(key, 0), self.value(key, 0)));
            match request {
                Request::Put { value, .. } => *own = value.clone(),
                Request::Append { text, .. } => *own = joined(own, text),
                _ => {}
            }
            answers.push(if let Request::Get { .. } = request {
                Response::Value(own.clone())
            } else {
                Response::Done
            });
        }
        self.hop().await;
        let is_checked = |before: &Value, own: &Value| match self.defect {
            "lost-update" => false,
            "write-skew" => before != own,
            _ => before != own || !before.is_nil(),
        };
        if keys.iter().any(|(key, (before, own))| is_checked(before, own) && self.value(key, 0) != *before) {
            return Err(Failure::NotDone("serialization failure".into()));
        }
        for (key, (_, own)) in keys.into_iter().filter(|(_, (before, own))| before != own) {
            self.write(key, own, None);
        }
        Ok(Response::Txn(answers))
    }

    async fn lock(&self, key: &str, wait: Duration) -> Answer {
        let until = self.store.now() + wait;
        let is_held =
            || self.store.state.borrow().locks.get(key).is_some_and(|holder| *holder != self.process);
        while is_held() && self.defect != "double-grant" {
            if self.store.now() >= until {
                return Err(Failure::NotDone("the lock is held".into()));
            }
            self.sleep(5 * MS).await;
        }
        let state = &mut self.store.state.borrow_mut();
        state.locks.insert(key.into(), self.process);
        state.token += 1;
        Ok(Response::Granted(Some(state.token)))
    }

    async fn watch(&self, from: i64, changes_max: usize, time_max: Duration) -> Answer {
        let skipped = from as usize - 1;
        if self.store.state.borrow().changes.len() < skipped + changes_max {
            self.sleep(time_max).await;
        }
        let state = self.store.state.borrow();
        let found = state.changes.iter().skip(skipped).take(changes_max).map(|(_, change)| change.clone());
        let mut changes: Vec<Change> = found.collect();
        let next = from + changes.len() as i64;
        match self.defect {
            "skipped-event" if !changes.is_empty() => drop(changes.remove(0)),
            "repeated-event" => changes.extend(changes.last().cloned()),
            _ => {}
        }
        Ok(Response::Seen(Seen { changes, next, end: End::Complete }))
    }

    async fn execute(&self, request: &Request) -> Answer {
        match request {
            Request::Txn(requests) => self.transaction(requests).await,
            Request::Lock { key, wait, .. } => self.lock(key, *wait).await,
            Request::Unlock { .. } => {
                self.store.close(self.process);
                Ok(Response::Done)
            }
            Request::Publish { key, value } => {
                let changes = &mut self.store.state.borrow_mut().changes;
                let revision = changes.len() as i64 + 1;
                changes.push((
                    self.store.now(),
                    Change { revision, key: Value::str(key), value: value.clone() },
                ));
                Ok(Response::Revision(Some(revision)))
            }
            Request::Watch { from, changes_max, time_max, .. } => {
                self.watch(*from, *changes_max, *time_max).await
            }
            request => self.on_key(request).await,
        }
    }
}

impl Client for Connection<'_> {
    fn call<'a>(&'a mut self, request: &'a Request) -> LocalFuture<'a, Outcome<Response>> {
        let is_unlock = matches!(request, Request::Unlock { .. });
        Box::pin(self.exchange(is_unlock, async |this| match this.execute(request).await {
            Ok(_) if this.defect == "failure-writes" => Outcome::not_done("aborted"),
            answer => answer.map_or_else(Outcome::Fail, Outcome::Ok),
        }))
    }

    fn call_custom<'a>(&'a mut self, call: &'a Call) -> LocalFuture<'a, Outcome<Value>> {
        Box::pin(self.exchange(false, async |this| {
            let (store, client) = (this.store, this.process.0.into());
            if matches!(call.key.as_ref().and_then(Value::as_text), Some("p/queue" | "p/log")) {
                return store.broker.borrow_mut().execute(
                    this.defect,
                    store.now(),
                    (this.node(), this.process),
                    call,
                );
            }
            if call.key == Some(Value::str("p/topics")) {
                return store.topics.borrow_mut().execute(this.defect, store.now(), this.process, call);
            }
            if call.f == "rows" {
                let pause = async || this.hop().await;
                return elenchus_core::rows::serve(call, async |_, steps| {
                    rows::transaction(&store.rows, steps, this.defect, pause).await
                })
                .await;
            }
            serve(call, async |_, op| {
                store.coordinator.borrow_mut().execute(this.defect, store.now(), client, op)
            })
            .await
        }))
    }
}

impl Connection<'_> {
    async fn exchange<R>(
        &mut self,
        is_unlock: bool,
        execute: impl AsyncFnOnce(&mut Self) -> Outcome<R>,
    ) -> Outcome<R> {
        let (store, node) = (self.store, self.node());
        let kills = || store.state.borrow().kills.get(&node).copied();
        let (is_down, before) = (store.state.borrow().down == Some(node), kills());
        self.hop().await;
        if is_down {
            // The session of a client that cannot unlock ends, and so does its lock.
            return if is_unlock {
                Outcome::info("connection lost")
            } else {
                Outcome::not_done("connection refused")
            };
        }
        let strikes = |defect: &Defect| match defect.form {
            Form::Constant => true,
            Form::Rare => store.rng.borrow_mut().chance(1, 100),
            Form::AfterFault => store.state.borrow().restarted.is_some_and(|at| store.now() < at + 200 * MS),
        };
        self.defect = store.defect.get().filter(strikes).map_or("", |defect| defect.name);
        let answer = if kills() == before { Some(execute(self).await) } else { None };
        self.hop().await;
        answer.filter(|_| kills() == before).unwrap_or_else(|| Outcome::info("connection reset"))
    }
}
