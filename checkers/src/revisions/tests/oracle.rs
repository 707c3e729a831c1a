//! Brute force: tries every revision, and none, for each indeterminate write, and replays the result.

use super::*;
use crate::sample::seeds;
use elenchus_core::coordination::{Change, Commit, Message, Open, Poll, Range, Snapshot};
use elenchus_core::random::{Rng, Seed};
use std::collections::BTreeMap;

fn commit(operation: &Decoded) -> Option<&Commit> {
    if let Op::Commit(commit) = &operation.op { Some(commit) } else { None }
}

fn snapshot(operation: &Decoded) -> Option<&Snapshot> {
    if let Outcome::Ok(Reply::Snapshot(snapshot)) = &operation.outcome { Some(snapshot) } else { None }
}

fn applied_at(operation: &Decoded) -> Option<Revision> {
    commit(operation).and(snapshot(operation)).filter(|reply| reply.applied).map(|reply| reply.revision)
}

fn reported(operation: &Decoded) -> Option<Revision> {
    log::reported(&Operation::of(operation))
}

fn messages(operation: &Decoded) -> &[Message] {
    if let Outcome::Ok(Reply::Messages(messages)) = &operation.outcome { messages } else { &[] }
}

const KEYS: u32 = 2;

type Writes<'h> = BTreeMap<Revision, &'h Commit>;

fn events(writes: &Writes<'_>, from: Revision, to: Revision) -> Vec<Change> {
    let within = writes.iter().filter(|(revision, _)| (from..=to).contains(revision));
    within
        .flat_map(|(&revision, it)| {
            it.writes.iter().map(move |&(key, value)| Change { key, value, revision })
        })
        .collect()
}

fn read(writes: &Writes<'_>, range: Range, now: Revision) -> Option<Vec<Change>> {
    let at = Some(range.revision.unwrap_or(now)).filter(|at| *at <= now)?;
    let last =
        |key| events(writes, 0, at).into_iter().rfind(|it| it.key == key).filter(|it| it.value.is_some());
    Some((range.start..range.end).filter_map(last).take(range.limit.unwrap_or(9) as usize).collect())
}

fn version(writes: &Writes<'_>, key: u32, at: Revision) -> Revision {
    read(writes, Range::of(key), at).unwrap().first().map_or(0, |entry| entry.revision)
}

fn refuses(writes: &Writes<'_>, commit: &Commit, at: Revision) -> bool {
    let found = version(writes, commit.key(), at);
    commit.if_revision.map_or(commit.is_delete() && found == 0, |expected| expected != found)
}

fn entries(writes: &Writes<'_>, op: &Op, reply: &Snapshot) -> Option<Vec<Change>> {
    match op {
        Op::Commit(commit) if reply.applied => {
            read(writes, commit.read.unwrap_or_default(), reply.revision - 1)
        }
        Op::Commit(commit) if refuses(writes, commit, reply.revision) => {
            read(writes, Range::of(commit.key()), reply.revision)
        }
        Op::ReadRange(range) => read(writes, *range, reply.revision),
        _ => None,
    }
}

fn is_complete(writes: &Writes<'_>, messages: &[Message]) -> bool {
    let mut next = 0;
    let reached = |message: &Message| match message {
        Message::Progress(revision) => Some(*revision),
        _ => message.changes().last().map(|change| change.revision),
    };
    messages.iter().filter_map(reached).is_sorted()
        && messages.iter().all(|message| match message {
            Message::Created { revision, .. } => std::mem::replace(&mut next, revision + 1) == 0,
            Message::Progress(revision) => events(writes, next, *revision).is_empty(),
            _ => message.changes().last().is_none_or(|last| {
                events(writes, std::mem::replace(&mut next, last.revision + 1), last.revision)
                    == message.changes()
            }),
        })
}

/// Whether the history is right if its first operations write at these revisions, and the others at any.
fn explains(history: &[Decoded], chosen: &[Option<Revision>]) -> bool {
    if let Some(next) = history.get(chosen.len()) {
        let highest = history.iter().filter_map(reported).max().filter(|_| next.outcome.is_info());
        let mut choices = (1..=highest.unwrap_or(0)).map(Some).chain([applied_at(next)]);
        return choices.any(|it| {
            (it.is_none() || !chosen.contains(&it)) && explains(history, &[chosen, &[it]].concat())
        });
    }
    let writes = Writes::from_iter(history.iter().zip(chosen).filter_map(|(it, at)| at.zip(commit(it))));
    history.iter().zip(chosen).all(|(it, written)| {
        let before = written.map(|at| at - 1).or(snapshot(it).map(|reply| reply.revision));
        let mut earlier = history.iter().filter(|other| other.precedes(it)).filter_map(reported);
        before.is_none_or(|before| before >= 0 && earlier.all(|revision| revision <= before))
            && written
                .is_none_or(|at| writes[&at].if_revision.is_none() || !refuses(&writes, writes[&at], at - 1))
            && snapshot(it)
                .is_none_or(|reply| entries(&writes, &it.op, reply).as_ref() == Some(&reply.entries))
            && is_complete(&writes, messages(it))
    })
}

/// A correct history. Decoded `n` takes effect at position `100 (n + 3)`, and a watch comes last.
fn simulate(rng: &mut Rng) -> Vec<Decoded> {
    let (mut log, mut head, mut steps) = (Vec::<(Revision, Commit)>::new(), 0, Vec::new());
    for value in 0..rng.between(3, 8) as i64 {
        let (writes, key) =
            (Writes::from_iter(log.iter().map(|(at, it)| (*at, it))), rng.below(KEYS.into()) as u32);
        let revision = (head > 0 && rng.chance(1, 3)).then(|| rng.between(1, head as u64) as i64);
        let range = Range {
            start: key * rng.below(2) as u32,
            end: KEYS,
            limit: rng.chance(1, 4).then_some(1),
            revision,
        };
        let if_revision = rng.chance(1, 2).then(|| version(&writes, key, revision.unwrap_or(head)));
        let op = match rng.below(3) {
            0 => Op::Commit(Commit {
                writes: vec![(key, None)],
                if_revision: if_revision.filter(|it| *it > 0),
                read: None,
            }),
            1 => {
                let writes = (key..KEYS).map(|key| (key, Some(value))).collect();
                Op::Commit(Commit { writes, if_revision, read: rng.chance(1, 4).then_some(range) })
            }
            _ => Op::ReadRange(range),
        };
        let write = if let Op::Commit(commit) = &op { Some(commit.clone()) } else { None };
        let is_lost = write.as_ref().is_some_and(|it| rng.chance(if it.is_delete() { 3 } else { 1 }, 4));
        let write = write.filter(|it| !(refuses(&writes, it, head) || is_lost && rng.chance(1, 4)));
        head += i64::from(write.is_some()) + i64::from(rng.chance(1, 8));
        let mut reply = Snapshot { revision: head, applied: write.is_some(), entries: Vec::new() };
        reply.entries = entries(&writes, &op, &reply).unwrap_or_default();
        log.extend(write.map(|write| (head, write)));
        steps.push((op, if is_lost { Outcome::info("lost") } else { Outcome::Ok(Reply::Snapshot(reply)) }));
    }
    let (writes, watcher) = (Writes::from_iter(log.iter().map(|(at, it)| (*at, it))), steps.len() as u32);
    let [revision, end] = [0; 2].map(|_| rng.between(0, head as u64) as i64);
    let mut messages = vec![Message::Created { watch: 0, revision }];
    messages.extend(
        (revision + 1..=end).map(|at| Message::Events { watch: 0, changes: events(&writes, at, at) }),
    );
    messages.extend(rng.chance(1, 2).then_some(Message::Progress(end)));
    steps.push((Op::OpenStream(Open { stream: 0, watches: vec![0], wait_ms: 0 }), Outcome::Ok(Reply::Done)));
    steps.push((
        Op::PollStream(Poll { stream: 0, progress: true, limit: 9, wait_ms: 0 }),
        Outcome::Ok(Reply::Messages(messages)),
    ));
    let operation = |(n, (op, outcome)): (u32, (Op, Outcome<Reply>))| {
        let [early, late] = [0; 2].map(|_| if n < watcher { *rng.pick(&[0, 0, 100, 200]) } else { 0 });
        let done = if outcome.is_info() { Decoded::OPEN } else { 101 * n + 320 + late };
        let (process, call) = (Process(n.min(watcher)), 101 * n + 280 - early);
        Decoded { process, op, outcome, call, done, called: Time::ZERO, ended: None }
    };
    (0..).zip(steps).map(operation).collect()
}

fn damage(operation: &mut Decoded, rng: &mut Rng) {
    let (way, step, random) = (rng.below(6), *rng.pick(&[-1, 1]), rng.next_u64() as usize);
    let shift = |revision: &mut Revision| *revision = (*revision + step).max(0);
    match (&mut operation.outcome, &mut operation.op, way) {
        (Outcome::Ok(Reply::Messages(messages)), ..) => {
            let at = random % messages.len();
            match (&mut messages[at], way) {
                (Message::Created { revision, .. } | Message::Progress(revision), _) => shift(revision),
                (Message::Events { changes, .. }, 0 | 1) => _ = changes.pop(),
                (Message::Events { changes, .. }, 2) => {
                    changes.iter_mut().for_each(|it| shift(&mut it.revision))
                }
                _ => messages.push(messages[at].clone()),
            }
        }
        (_, Op::Commit(commit), 0) => commit.if_revision = Some(rng.between(1, 3) as i64),
        (Outcome::Ok(Reply::Snapshot(reply)), Op::Commit(it), 1)
            if it.is_delete() || it.if_revision.is_some() =>
        {
            reply.applied ^= true
        }
        (Outcome::Ok(Reply::Snapshot(reply)), _, 0..3) => _ = reply.entries.pop(),
        (Outcome::Ok(Reply::Snapshot(reply)), _, 3) => {
            reply.entries.iter_mut().take(1).for_each(|it| shift(&mut it.revision))
        }
        (Outcome::Ok(Reply::Snapshot(reply)), ..) => shift(&mut reply.revision),
        (Outcome::Info(_), _, 1) => {
            (operation.outcome, operation.done) = (Outcome::not_done("no"), operation.call + 40)
        }
        (Outcome::Info(_), ..) => operation.call += 100 * way as u32,
        _ => {}
    }
}

/// The same history, followed by correct operations on another key.
fn padded(mut history: Vec<Decoded>) -> Vec<Decoded> {
    history.extend((0..200).map(|n| Decoded {
        process: Process(99),
        op: Op::Commit(Commit { writes: vec![(KEYS, Some(n.into()))], ..Commit::default() }),
        outcome: Outcome::Ok(Reply::Snapshot(Snapshot {
            revision: (100 + n).into(),
            applied: true,
            entries: Vec::new(),
        })),
        call: 5000 + 2 * n,
        done: 5001 + 2 * n,
        called: Time::ZERO,
        ended: None,
    }));
    history
}

#[test]
fn the_checker_agrees_with_brute_force() {
    let seeds = seeds(1_000, 10_000);
    let [mut wrong, mut guessed] = [0; 2];
    for seed in seeds.clone() {
        let mut rng = Seed(seed).stream("revisions").rng();
        let mut operations = simulate(&mut rng);
        for _ in 0..seed % 4 {
            let at = rng.below(operations.len() as u64) as usize;
            damage(&mut operations[at], &mut rng);
        }
        let is_right = explains(&operations, &[]);
        assert!(is_right || seed % 4 > 0, "seed {seed}");
        let operations = if seed % 101 == 0 { padded(operations) } else { operations };
        let verdict = check(&synthetic::history(&Coordination, &operations));
        let is_guessed = verdict.why.starts_with("a condition on");
        let text = || Vec::from_iter(operations.iter().map(|it| (it.call, it.done, &it.op, &it.outcome)));
        assert!(
            is_guessed || is_right != (verdict.validity == Validity::Invalid),
            "seed {seed}: {}\n{:?}",
            verdict.why,
            text()
        );
        (wrong, guessed) = (wrong + u64::from(!is_right), guessed + u64::from(is_guessed));
    }
    let count = seeds.end - seeds.start;
    assert!(wrong > count / 8 && guessed < count / 20, "{wrong} wrong, {guessed} undecided");
}
