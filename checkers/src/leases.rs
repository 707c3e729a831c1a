//! Checks that the keys of a lease last for its TTL, vanish together, and stay gone.
//!
//! A server starts the TTL at some time after the request was sent, so it counts from the invocation. A read
//! proves an absence only by its completion. Only keys count as evidence: none of the servers promises that "lease
//! not found" is linearizable.

use crate::exhibits::{count, span};
use crate::revisions::{Decoded as Operation, anomaly, invalid};
use crate::trial::final_phase;
use elenchus_core::budget::Budget;
use elenchus_core::checker::Checker;
use elenchus_core::coordination::{Coordination, Granted, Key, Op, Reply};
use elenchus_core::fault_log;
use elenchus_core::history::{History, Malformed};
use elenchus_core::outcome::Outcome;
use elenchus_core::time::Time;
use elenchus_core::verdict::{Anomaly, Validity, Verdict};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The checker's name in verdicts.
pub const NAME: &str = "lease";
/// The server's clock may run faster than ours by one part in so many.
const DRIFT: u32 = 100;

/// A new leader may start a TTL afresh. A lease is overdue this long after twice its TTL.
const EXPIRY_GRACE: Duration = Duration::from_secs(30);
/// Requests over a network take longer than this.
const LATENCY_MIN: Duration = Duration::from_micros(100);

/// The checker of the `lease` workload.
pub struct Leases;

/// The operations on one lease, each list in the order of its calls.
#[derive(Default)]
struct Life<'h> {
    /// The acknowledged grant and renewals, with their TTLs.
    promises: Vec<(&'h Operation, Duration)>,
    /// When the last grant or renewal that did not fail was sent.
    extended: Time,
    /// The revocations that did not fail.
    revocations: Vec<&'h Operation>,
    /// The reads that found all keys, none, and anything else.
    present: Vec<&'h Operation>,
    absent: Vec<&'h Operation>,
    partial: Vec<&'h Operation>,
}

fn earliest<'h>(operations: impl Iterator<Item = &'h Operation>) -> Option<&'h Operation> {
    operations.min_by_key(|operation| operation.done)
}

impl<'h> Life<'h> {
    /// The first operation that shows the keys to have existed.
    fn birth(&self) -> Option<&'h Operation> {
        earliest(self.promises.iter().map(|(promise, _)| promise).chain(&self.present).copied())
    }

    /// The first read that shows them to have vanished.
    fn death(&self) -> Option<&'h Operation> {
        let birth = self.birth()?;
        earliest(self.absent.iter().copied().filter(|read| birth.precedes(read)))
    }

    /// The same, unless a revocation may be the cause.
    fn expiry(&self) -> Option<&'h Operation> {
        self.death().filter(|death| self.revocations.iter().all(|revocation| death.precedes(revocation)))
    }

    fn check_keys(&self, keys: &[Key]) -> Option<Anomaly> {
        if let Some(read) = self.partial.first() {
            let sentence =
                format!("one read found only a part of the keys {keys:?}, which have the same lease");
            return Some(anomaly("partial-expiry", sentence, read, Vec::from_iter(self.birth())));
        }
        let end = earliest(self.revocations.iter().copied().chain(self.death()))?;
        let renewals = self.promises.iter().map(|(promise, _)| promise);
        let late = self.present.iter().chain(renewals).find(|it| end.precedes(it))?;
        let how = if matches!(end.op, Op::Revoke(_)) {
            "a confirmed revocation"
        } else {
            "a read had found them gone"
        };
        let (class, sentence) = match late.op {
            Op::Renew(_) => {
                ("renewal-after-expiry", format!("the lease of the keys {keys:?} was renewed after {how}"))
            }
            _ => ("keys-outlive-lease", format!("the keys {keys:?} existed after {how}")),
        };
        Some(anomaly(class, sentence, late, self.birth().into_iter().chain([end]).collect()))
    }

    fn check_ttl(&self, keys: &[Key]) -> Option<Anomaly> {
        let read = self.expiry()?;
        let age = |promise: &Operation| read.ended.map_or(Duration::MAX, |gone| gone.since(promise.called));
        let mut broken = self.promises.iter().filter(|(promise, ttl)| age(promise) < *ttl - *ttl / DRIFT);
        let &(promise, ttl) =
            broken.clone().rfind(|(promise, _)| promise.precedes(read)).or_else(|| broken.next())?;
        let proof = self.birth().into_iter().chain([promise]).collect();
        let what = if matches!(promise.op, Op::Grant(_)) { "grant" } else { "renewal" };
        let sentence = format!(
            "the keys {keys:?} were gone {} after a {what} of their lease was sent, which the server confirmed with a TTL of {}",
            span(age(promise)),
            span(ttl)
        );
        Some(anomaly("early-expiry", sentence, read, proof))
    }

    /// Whether the keys were still there long after they should have expired, and were never seen to.
    fn is_overdue(&self) -> bool {
        let ttl = self.promises.iter().map(|(_, ttl)| *ttl).max();
        let age = self.present.last().map(|read| read.called.since(self.extended));
        self.death().is_none() && age.zip(ttl).is_some_and(|(age, ttl)| age > 2 * ttl + EXPIRY_GRACE)
    }

    /// Whether it was seen to expire within a hundredth of its TTL; `None` if it was not seen to expire.
    fn is_fleeting(&self) -> Option<bool> {
        let (_, ttl) = self.promises.last()?;
        Some(self.expiry()?.ended?.since(self.extended) < *ttl / 100)
    }

    fn overlaps(&self, (from, until): (Time, Time)) -> bool {
        self.promises.first().is_some_and(|(grant, _)| grant.called <= until)
            && self.death().and_then(|death| death.ended).is_none_or(|gone| from <= gone)
    }
}

fn lives(operations: &[Operation]) -> Result<BTreeMap<&[Key], Life<'_>>, Malformed> {
    let (mut lives, mut used) = (BTreeMap::<&[Key], Life<'_>>::new(), BTreeSet::new());
    for operation in operations {
        let malformed = |what: &str| Malformed { index: operation.call, what: format!("expected {what}") };
        let (Op::Grant(lease) | Op::Renew(lease) | Op::Revoke(lease) | Op::ReadLease(lease)) = &operation.op
        else {
            return Err(malformed("grant, renew, revoke or read-lease"));
        };
        if matches!(operation.op, Op::Grant(_)) {
            if lease.keys.is_empty() || !lease.keys.iter().all(|key| used.insert(*key)) {
                return Err(malformed("one or more keys that no other grant has"));
            }
            lives.insert(&lease.keys, Life::default());
        }
        let life = lives.get_mut(&lease.keys[..]).ok_or_else(|| malformed("the keys of an earlier grant"))?;
        if matches!(operation.op, Op::Grant(_) | Op::Renew(_))
            && !matches!(operation.outcome, Outcome::Fail(_))
        {
            life.extended = operation.called;
        }
        match &operation.outcome {
            Outcome::Ok(Reply::Granted(Granted { ttl_ms, .. }) | Reply::Renewed(ttl_ms)) if *ttl_ms > 0 => {
                life.promises.push((operation, Duration::from_millis(*ttl_ms)));
            }
            Outcome::Ok(Reply::Keys(found)) => match lease.keys.iter().all(|key| found.contains(key)) {
                true => life.present.push(operation),
                false if found.is_empty() => life.absent.push(operation),
                false => life.partial.push(operation),
            },
            Outcome::Ok(_) | Outcome::Info(_) if matches!(operation.op, Op::Revoke(_)) => {
                life.revocations.push(operation)
            }
            _ => {}
        }
    }
    Ok(lives)
}

/// Why the times of a history cannot be compared with TTLs, if so.
fn unusable_times(
    history: &History,
    operations: &[Operation],
    lives: &BTreeMap<&[Key], Life<'_>>,
) -> Option<&'static str> {
    if !history.bears_times() || operations.iter().any(|it| it.ended.is_some_and(|ended| ended < it.called)) {
        return Some("some events have no time, so TTLs were not checked");
    }
    let latencies = Vec::from_iter(operations.iter().filter_map(|it| Some(it.ended?.since(it.called))));
    let fleeting = Vec::from_iter(lives.values().filter_map(Life::is_fleeting));
    let are_instant = 2 * latencies.iter().filter(|it| **it < LATENCY_MIN).count() > latencies.len();
    let are_fleeting = 2 * fleeting.iter().filter(|it| **it).count() > fleeting.len();
    (final_phase(history).is_none() && are_instant && are_fleeting)
        .then_some("the times do not seem to be nanoseconds, so TTLs were not checked")
}

/// When clocks may have been wrong: from the start of each injection until its healing had succeeded.
fn clock_faults(history: &History) -> Vec<(Time, Time)> {
    let interval = |fault: fault_log::Span| {
        let healed = fault.proof_healed.and(fault.healed);
        (fault.inject.map_or(Time::ZERO, |mark| mark.1), healed.map_or(Time::MAX, |mark| mark.1))
    };
    fault_log::spans(history).into_iter().filter(|fault| fault.fault == "clock").map(interval).collect()
}

impl Checker for Leases {
    fn name(&self) -> &str {
        NAME
    }

    fn check(&self, history: &History, _budget: &Budget) -> Result<Verdict, Malformed> {
        let operations = history.operations(&Coordination)?;
        let (lives, clock_faults) = (lives(&operations)?, clock_faults(history));
        let unusable_times = unusable_times(history, &operations, &lives);
        let overdue = lives.values().filter(|life| life.is_overdue()).count();
        let mut anomalies: Vec<Anomaly> = Vec::new();
        let [mut granted, mut renewals, mut expired, mut excused, mut remaining] = [0; 5];
        for (keys, life) in &lives {
            let is_excused = clock_faults.iter().any(|fault| life.overlaps(*fault));
            let found = life
                .check_keys(keys)
                .or_else(|| life.check_ttl(keys).filter(|_| !is_excused && unusable_times.is_none()));
            anomalies.extend(found.filter(|new| anomalies.iter().all(|old| old.class != new.class)));
            if !life.promises.is_empty() {
                granted += 1;
                excused += usize::from(is_excused);
                remaining += usize::from(life.death().is_none());
                renewals += if is_excused { 0 } else { life.promises.len() - 1 };
                expired += usize::from(!is_excused && life.expiry().is_some() && !life.present.is_empty());
            }
        }
        let doubts = [
            (unusable_times.is_some(), unusable_times.unwrap_or_default().into()),
            (granted == 0, crate::vacuity::no_update("grant")),
            (
                renewals == 0,
                "no renewal was checked: none succeeded, or the history is short beside the TTL".into(),
            ),
            (
                expired == 0,
                "no `read-lease` found the keys of a lease that another then found expired".into(),
            ),
            (
                remaining > 0 && final_phase(history).is_some(),
                format!("{} had not been seen to expire when the trial ended", count(remaining, "lease")),
            ),
            (overdue > 0, format!("{} far outlived the TTL, and may never expire", count(overdue, "lease"))),
        ];
        let mut kept = format!(
            "{} with {} lasted as promised, and {expired} expired",
            count(granted, "lease"),
            count(renewals, "renewal")
        );
        kept.extend(
            (remaining > 0).then(|| format!("; {remaining} had not been seen to end, which is not checked")),
        );
        let doubt = doubts.into_iter().find(|(applies, _)| *applies);
        let (validity, mut why) = doubt.map_or((Validity::Valid, kept), |(_, why)| (Validity::Unknown, why));
        why.extend(
            (excused > 0)
                .then(|| format!("; the TTLs of {excused} were not checked because of clock faults")),
        );
        let verdict = invalid(NAME, anomalies).unwrap_or_else(|| Verdict::new(NAME, validity, why));
        let figures =
            [("leases", granted), ("renewals", renewals), ("expired", expired), ("excused", excused)];
        Ok(figures.into_iter().fold(verdict, |verdict, (name, figure)| verdict.with_figure(name, figure)))
    }
}
