//! A small trace keeps its verdict among many harmless lines, so that no limit on the number of lines, nodes,
//! terms, entries or instances can hide a violation. `ELENCHUS_SEEDS=0..10000` tries more paddings.

use super::parse;
use elenchus_checkers::consensus::Consensus;
use elenchus_core::random::{Rng, Seed};
use elenchus_core::trace::{EntryMark, Line, Node, Quorum, Role, TraceMessage, name};

/// The nodes, terms and indices of the padding lie above this, those of the small traces below.
const FRESH: u64 = 10_000;

/// Asserts that every padded version of the trace has violations of exactly these classes.
#[track_caller]
pub fn assert_classes(classes: &[&str], texts: &[String]) {
    let lines: Vec<Line> = texts.iter().map(|text| parse(text)).collect();
    let stream = Seed(0).stream(&texts.concat());
    for seed in crate::sample::seeds(4, 16) {
        let mut rng = stream.nth(seed).rng();
        let steps = if seed % 256 == 0 { 2_000 } else { 25 };
        let per_gap = steps / (lines.len() as u64 + 1);
        // Half of the paddings have one kind of step only, to reach large counts of it.
        let kind = rng.chance(1, 2).then(|| rng.below(KINDS));
        let mut padding = Padding { checker: Consensus::new(), rng, kind, steps: 0, entries: 0 };
        for gap in 0..=lines.len() {
            for _ in 0..padding.rng.between(0, 2 * per_gap) {
                padding.step(&lines, gap);
            }
            lines.get(gap).into_iter().for_each(|line| padding.checker.observe(line));
        }
        let findings = padding.checker.finish();
        let found: Vec<&str> = findings.counts.keys().copied().collect();
        assert_eq!(found, classes, "seed {seed}: {:#?}\n{}", findings.violations, texts.join("\n"));
    }
}

const KINDS: u64 = 10;

struct Padding {
    checker: Consensus,
    rng: Rng,
    kind: Option<u64>,
    steps: u64,
    /// The length of the log that the padding has committed.
    entries: u64,
}

impl Padding {
    /// Adds a harmless step before the line `gap` of the trace.
    fn step(&mut self, trace: &[Line], gap: usize) {
        self.steps += 1;
        let fresh = FRESH + self.steps;
        let (stranger, member) = (Node::Number(fresh), self.rng.pick(trace).node.clone());
        let about = |name: &'static str, node: &Node| Line {
            term: Some(fresh),
            index: Some(fresh),
            digest: Some(fresh),
            ..Line::new(name, node.clone())
        };
        let counted = |name, of: u64| {
            let quorum = Quorum { nodes: (1..=of).map(Node::Number).collect(), of };
            Line { quorum: Some(Box::new(quorum)), ..about(name, &member) }
        };
        let message = || Some(Box::new(TraceMessage::new(member.clone(), stranger.clone())));
        let lines = match self.kind.unwrap_or_else(|| self.rng.below(KINDS)) {
            0 => vec![
                Line::new("Tick", member.clone()),
                Line { message: message(), ..Line::new(name::SEND_MESSAGE, member.clone()) },
            ],
            // A heartbeat that repeats the state of the line before.
            1 => trace[..gap]
                .last()
                .filter(|last| last.role.is_some())
                .map(|last| Line {
                    role: last.role,
                    term: last.term,
                    vote: last.vote.clone(),
                    commit: last.commit,
                    log: last.log,
                    message: Some(Box::new(TraceMessage::new(last.node.clone(), stranger))),
                    ..Line::new(name::SEND_APPEND_ENTRIES_REQUEST, last.node.clone())
                })
                .into_iter()
                .collect(),
            // Another node, which leads another term.
            2 => vec![
                Line { boot: Some(1), ..Line::new(name::INIT_STATE, stranger.clone()) },
                about(name::BECOME_CANDIDATE, &stranger),
                Line { role: Some(Role::Leader), ..about(name::BECOME_LEADER, &stranger) },
            ],
            // Two nodes commit the same further entries.
            3 => {
                let (first, count) = (FRESH + self.entries, self.rng.between(1, 20));
                self.entries += count;
                let append = |node: &str| Line {
                    term: Some(fresh),
                    commit: Some(first + count - 1),
                    first: Some(first),
                    entries: vec![EntryMark { term: fresh, digest: Some(fresh) }; count as usize],
                    ..Line::new(name::APPEND, Node::named(node))
                };
                vec![append("left"), append("right")]
            }
            4 => vec![Line { term: None, ..about(name::STATE, &member) }, about(name::STATE, &stranger)],
            5 => {
                let of = self.rng.between(3, 6);
                let accept = about(name::ACCEPT, &member);
                vec![
                    about(name::PROMISE, &member),
                    counted(name::PROPOSE, of),
                    accept,
                    counted(name::CHOOSE, of),
                ]
            }
            6 => {
                vec![about(name::DELIVER, &Node::named("left")), about(name::DELIVER, &Node::named("right"))]
            }
            7 => vec![counted(name::PREPARED, 4), counted(name::COMMITTED, 4)],
            8 => vec![
                Line { term: None, ..about(name::COORDINATE, &member) },
                counted(name::READ_QUORUM, 4),
                counted(name::WRITE_QUORUM, 4),
            ],
            // Another range, with its leader and a transaction.
            _ => [name::BECOME_LEADER, name::SERVE, name::COMMIT_TRANSACTION]
                .map(|name| Line {
                    group: Some(fresh as u32),
                    keys: Some(Box::new(0..fresh)),
                    ..about(name, &member)
                })
                .into(),
        };
        lines.iter().for_each(|line| self.checker.observe(line));
    }
}
