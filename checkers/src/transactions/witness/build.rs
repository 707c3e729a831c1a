//! Creates the witness of an anomaly during a check.

use super::{Case, Dependency, DependencyKind, Endpoint, Operation, Transaction, Witness, name};
use crate::transactions::Objects;
use crate::transactions::cycles::{CycleKind, Proof};
use crate::transactions::explain::{Explainer, shown_links};
use crate::transactions::finding::{Anomaly, Finding, Link, Refutation};
use crate::transactions::graph::{EITHER, Kind, NEXT, PROCESS, RW, WR, WW};
use crate::transactions::shown::UNPLACED;
use crate::transactions::steps::End;

const ONE_CASE: &str =
    "the reads do not determine the order of some writes, but every other order also has a cycle";

impl Witness {
    pub(in crate::transactions) fn of_cycle(explainer: &Explainer<'_, '_>, proof: &Proof) -> Witness {
        let links = shown_links(&proof.cycle);
        let sorted = proof.cycle.transactions();
        let transaction = |(number, _): &(u32, Kind)| {
            transaction(explainer, *number, sorted.partition_point(|other| other < number), None)
        };
        let dependency = |(at, &(from, kind)): (usize, &(u32, Kind))| {
            let next = (at + 1) % links.len();
            let to = links[next].0;
            let link = Link { kind, transactions: [from, to], steps: explainer.cause(from, to, kind) };
            dependency(explainer, &link, [at, next])
        };
        Witness::new(
            links.iter().map(transaction).collect(),
            links.iter().enumerate().map(dependency).collect(),
            caveat(proof, explainer.rows.is_some()).map(str::to_owned),
        )
    }

    pub(in crate::transactions) fn of_cases(
        explainer: &Explainer<'_, '_>,
        refutation: &Refutation,
    ) -> Witness {
        let Refutation { transactions: numbers, cases, .. } = refutation;
        let mut sorted = numbers.clone();
        sorted.sort_unstable();
        let transaction = |number: &u32| {
            transaction(explainer, *number, sorted.partition_point(|other| other < number), None)
        };
        let ends = |link: &Link| {
            link.transactions
                .map(|end| numbers.iter().position(|number| *number == end).expect("it is listed"))
        };
        let assumption = |link: &Link| explainer.assumption(link, ends(link).map(name));
        let explained = |link: &Link| {
            let [from, to] = link.transactions;
            let steps = link.steps.or_else(|| explainer.cause(from, to, link.kind));
            dependency(explainer, &Link { steps, ..*link }, ends(link))
        };
        let cases = cases.iter().map(|case| Case {
            condition: case.assumed.iter().map(assumption).collect::<Vec<_>>().join(" and "),
            dependencies: case.links.iter().map(explained).collect(),
        });
        let mut cases: Vec<Case> = cases.collect();
        let dependencies = cases.first().map(|case| case.dependencies.clone()).unwrap_or_default();
        cases.retain(|case| !case.condition.is_empty());
        let caveat = cases.first().map(|_| ONE_CASE.to_owned());
        Witness { transactions: numbers.iter().map(transaction).collect(), dependencies, caveat, cases }
            .marked()
    }

    pub(in crate::transactions) fn of_finding(explainer: &Explainer<'_, '_>, finding: &Finding) -> Witness {
        let numbers = finding.transactions(explainer.all);
        let transaction = |(at, number): (usize, &u32)| transaction(explainer, *number, at, Some(finding));
        let dependency = |link: Link| {
            let ends = link.transactions.map(|number| numbers.partition_point(|other| *other < number));
            (ends[0] != ends[1]).then(|| dependency(explainer, &link, ends))
        };
        Witness::new(
            numbers.iter().enumerate().map(transaction).collect(),
            links(explainer, finding).into_iter().filter_map(dependency).collect(),
            None,
        )
    }
}

/// What a cycle assumes beyond what the history shows.
fn caveat(proof: &Proof, has_rows: bool) -> Option<&'static str> {
    if proof.is_one_case && has_rows {
        Some(
            "a read may have missed a row before or after it matched, but every other case also has an anomaly",
        )
    } else if proof.is_one_case {
        Some(ONE_CASE)
    } else if proof.kind != CycleKind::Writes && proof.cycle.kind() == CycleKind::Writes {
        Some("this assumes that the indeterminate transactions committed, since their writes were read")
    } else {
        None
    }
}

/// The dependencies between the steps of a finding, whose order is that of [`Explainer::finding`]'s sentence.
fn links(explainer: &Explainer<'_, '_>, Finding { anomaly, steps }: &Finding) -> Vec<Link> {
    let all = explainer.all;
    let link = |kind: Kind, from: u32, to: u32| Link {
        kind,
        transactions: [from, to].map(|step| all.transaction_of(step)),
        steps: Some((from, to)),
    };
    let is_absent = |read: u32| all.steps[read as usize].value.is_nil();
    match (anomaly, &steps[..]) {
        (Anomaly::Internal, &[later, earlier, write]) if explainer.rows.is_some() => match is_absent(later) {
            true => vec![link(WR, write, earlier)],
            false if is_absent(earlier) => vec![link(RW, earlier, write), link(WR, write, later)],
            false => vec![link(WR, write, later)],
        },
        (Anomaly::AbortedRead, &[read, write]) if explainer.rows.is_some() && is_absent(read) => {
            vec![link(RW, read, write)]
        }
        (Anomaly::AbortedRead | Anomaly::IntermediateRead | Anomaly::DuplicateElements, &[read, write])
        | (Anomaly::Internal, &[read, _, write]) => vec![link(WR, write, read)],
        (Anomaly::DirtyUpdate, &[write, aborted, read]) => {
            vec![link(WW, aborted, write), link(WR, write, read)]
        }
        (Anomaly::LostUpdate, &[read, update, missed]) => {
            let version = |step: u32| explainer.shown.versions[step as usize];
            // If no read shows which write came first, both transactions had read the same version.
            let is_same_read = |step: &u32| {
                let (one, other) = (&all.steps[*step as usize], &all.steps[read as usize]);
                let is_same = match explainer.objects {
                    Objects::Lists => all.list(*step) == all.list(read),
                    Objects::Registers => one.value == other.value,
                };
                !one.is_write && one.key == other.key && is_same
            };
            let back = if version(missed) != UNPLACED && version(missed) < version(update) {
                Some(link(WW, missed, update))
            } else {
                let first = all.range(all.transaction_of(missed)).start as u32;
                (first..missed).find(is_same_read).map(|other| link(RW, other, update))
            };
            [link(RW, read, missed)].into_iter().chain(back).collect()
        }
        (Anomaly::FracturedRead | Anomaly::CausalViolation, &[read, write]) => {
            let [reader, writer] = [read, write].map(|step| all.transaction_of(step));
            let [later, earlier] = [reader, writer].map(|number| &all.all[number as usize]);
            let follows = earlier.process == later.process && earlier.done < later.call;
            let back = match explainer.cause(writer, reader, WR) {
                Some((write, read)) => Some(link(WR, write, read)),
                None => {
                    follows.then_some(Link { kind: PROCESS, transactions: [writer, reader], steps: None })
                }
            };
            [link(RW, read, write)].into_iter().chain(back).collect()
        }
        _ => Vec::new(),
    }
}

fn transaction(
    explainer: &Explainer<'_, '_>,
    number: u32,
    exhibit: usize,
    finding: Option<&Finding>,
) -> Transaction {
    let all = explainer.all;
    let end = all.all[number as usize].end;
    let operation = |(position, number): (usize, usize)| {
        let step = &all.steps[number];
        let f = match (step.is_write, explainer.objects) {
            (false, _) => "read",
            (true, Objects::Lists) => "append",
            (true, Objects::Registers) => "write",
        };
        let is_known = step.is_write || end == End::Committed;
        Operation {
            position,
            f: f.to_owned(),
            key: all.keys[step.key as usize].1.to_string(),
            value: if is_known { explainer.value(number as u32, finding) } else { "?".to_owned() },
            marked: false,
        }
    };
    let outcome = match end {
        End::Committed => "committed",
        End::InDoubt => "indeterminate",
        End::Aborted => "aborted",
    };
    let mut operations = match explainer.rows {
        Some(rows) => rows.operations(explainer, number),
        None => all.range(number).enumerate().map(operation).collect(),
    };
    explainer.marked(number, finding).into_iter().for_each(|position| operations[position].marked = true);
    Transaction { exhibit, outcome: outcome.to_owned(), length: operations.len(), operations }
}

/// `ends` are the positions of the link's transactions in the witness.
fn dependency(explainer: &Explainer<'_, '_>, link: &Link, ends: [usize; 2]) -> Dependency {
    let (all, [a, b]) = (explainer.all, link.transactions);
    let endpoint = |transaction: usize, step: Option<u32>| Endpoint {
        transaction,
        operation: step.map(|step| explainer.position(step)),
    };
    Dependency {
        kind: match link.kind {
            WW | NEXT | EITHER => DependencyKind::Ww,
            WR => DependencyKind::Wr,
            RW => DependencyKind::Rw,
            PROCESS => DependencyKind::Process,
            _ => DependencyKind::Realtime,
        },
        key: link.steps.map(|(step, _)| all.keys[all.steps[step as usize].key as usize].1.to_string()),
        phantom: explainer.rows.zip(link.steps).is_some_and(|(rows, (read, _))| rows.is_omission(all, read)),
        from: endpoint(ends[0], link.steps.map(|(from, _)| from)),
        to: endpoint(ends[1], link.steps.map(|(_, to)| to)),
        reason: explainer.reason((a, &name(ends[0])), (b, &name(ends[1])), link.kind, link.steps),
    }
}
