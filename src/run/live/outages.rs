//! Which instances are unavailable, or have just been, to the roles that need them (`depends-on`).
//!
//! The history shows when a fault was healed, but not when its instance was ready again. So the running trial decides
//! whether an exit fell into an outage, and says so in the exit's note.

use crate::plan::TrialSpec;
use elenchus_core::fault::{FaultId, Link};
use elenchus_core::process::NodeId;
use std::cell::RefCell;
use std::time::{Duration, Instant};

/// How long after an outage a process may exit because of it. It finds a broken connection only when it uses it.
pub(super) const AFTERMATH: Duration = Duration::from_secs(5);
/// How long an outage that has ended is remembered.
const KEPT: Duration = Duration::from_secs(600);

/// The field of an exit's note with the instance that was unavailable.
pub(crate) const UNAVAILABLE_FIELD: &str = "unavailable";
/// The field that says in what way, as the rest of a sentence about that instance.
pub(crate) const OUTAGE_FIELD: &str = "outage";

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Outage {
    /// The instance has ended by itself.
    Exited(NodeId),
    /// A fault or the audit has stopped it.
    Stopped(NodeId),
    /// It was started again, and is not yet ready.
    Starting(NodeId),
    Paused(NodeId),
    /// A fault of this kind acts on the running instance.
    Impaired(NodeId, String),
    /// A command fault, which may do anything to its instance.
    Command(FaultId, NodeId),
    /// The node's packets are lost or delayed.
    Packets(NodeId),
    Cut(FaultId, Vec<Link>),
}

/// An instance that another one needs, and what was wrong with it.
#[derive(Debug, PartialEq)]
pub(super) struct Unavailable {
    pub instance: NodeId,
    pub how: String,
}

#[derive(Default)]
pub(super) struct Outages {
    /// Whether any role has `after` or `depends-on`. Otherwise nothing is kept.
    is_needed: bool,
    /// In the order of their beginnings.
    recent: RefCell<Vec<Period>>,
}

struct Period {
    outage: Outage,
    began: Instant,
    ended: Option<Instant>,
}

impl Outages {
    pub fn of(plan: &TrialSpec) -> Outages {
        Outages { is_needed: plan.stages().len() > 1, ..Outages::default() }
    }

    pub fn begin(&self, outage: Outage) {
        if self.is_needed && !self.active().contains(&outage) {
            self.recent.borrow_mut().push(Period { outage, began: Instant::now(), ended: None });
        }
    }

    pub fn end(&self, has_ended: impl Fn(&Outage) -> bool) {
        let mut recent = self.recent.borrow_mut();
        recent.retain(|period| period.was_active_within(KEPT));
        for period in recent.iter_mut().filter(|period| has_ended(&period.outage)) {
            period.ended.get_or_insert_with(Instant::now);
        }
    }

    /// Begins or ends an outage.
    pub fn set(&self, outage: Outage, is_active: bool) {
        if is_active { self.begin(outage) } else { self.end(|other| *other == outage) }
    }

    /// Ends the outages that a fault with this id has caused by itself.
    pub fn healed(&self, fault: FaultId) {
        self.end(|outage| matches!(outage, Outage::Cut(id, _) | Outage::Command(id, _) if *id == fault));
    }

    /// Notes that the instance's process is gone, or about to be. `outage` says why.
    pub fn process_ends(&self, instance: &NodeId, outage: Outage) {
        self.end(|outage| matches!(outage, Outage::Starting(it) | Outage::Paused(it) if it == instance));
        self.begin(outage);
    }

    /// Notes a start. Only a restart is an outage, since the stages let no role start before those that it needs.
    pub fn process_starts(&self, instance: &NodeId, is_restart: bool) {
        self.end(|outage| matches!(outage, Outage::Exited(it) | Outage::Stopped(it) if it == instance));
        if is_restart {
            self.begin(Outage::Starting(instance.clone()));
        }
    }

    pub fn active(&self) -> Vec<Outage> {
        let recent = self.recent.borrow();
        recent.iter().filter(|period| period.ended.is_none()).map(|period| period.outage.clone()).collect()
    }

    /// Whether the instance has ended by itself within the [`AFTERMATH`], or is still down after that.
    pub fn has_just_exited(&self, instance: &NodeId) -> bool {
        let exited = Outage::Exited(instance.clone());
        self.recent
            .borrow()
            .iter()
            .any(|period| period.outage == exited && period.was_active_within(AFTERMATH))
    }

    /// One of the `needed` instances whose outage the process of `user`, which has this `uptime`, may notice now.
    pub fn find(&self, user: &NodeId, uptime: Duration, needed: &[NodeId]) -> Option<Unavailable> {
        let recent = self.recent.borrow();
        let paused = Outage::Paused(user.clone());
        let pauses = Vec::from_iter(recent.iter().filter(|period| period.outage == paused));
        // An outage that lasts is the better explanation, and so is the later of two that have ended.
        let active = recent.iter().filter(|period| period.ended.is_none());
        let ended = recent.iter().rev().filter(|period| period.is_in_aftermath(uptime, &pauses));
        active.chain(ended).find_map(|period| {
            let (instance, state) = period.outage.affects(user, needed)?;
            let verb = if period.ended.is_some() { "had just been" } else { "was" };
            Some(Unavailable { instance: instance.clone(), how: format!("{verb} {state}") })
        })
    }
}

impl Period {
    fn was_active_within(&self, time: Duration) -> bool {
        self.ended.is_none_or(|ended| ended.elapsed() <= time)
    }

    /// Whether it has ended, and a process with this `uptime` and these `pauses` may still notice it.
    fn is_in_aftermath(&self, uptime: Duration, pauses: &[&Period]) -> bool {
        let Some(ended) = self.ended else { return false };
        let mut until = ended + AFTERMATH;
        // Only a process that lived through the outage has connections that it broke.
        if uptime > ended.elapsed() {
            // TCP doubles the time between retransmissions, so the next one may take as long as the outage did.
            if matches!(self.outage, Outage::Cut(..) | Outage::Packets(_)) {
                until += ended - self.began;
            }
            // A paused process notices nothing until it resumes.
            for pause in pauses {
                if pause.began <= until {
                    until = until.max(pause.ended.unwrap_or_else(Instant::now) + AFTERMATH);
                }
            }
        }
        Instant::now() <= until
    }
}

impl Outage {
    /// One of the `needed` instances that it keeps from serving `user`, and the state of that instance.
    pub fn affects<'n>(&self, user: &NodeId, needed: &'n [NodeId]) -> Option<(&'n NodeId, String)> {
        let named = |target: &NodeId| needed.iter().find(|it| *it == target || it.node() == *target);
        // The needed instances may also need each other, as the members of a quorum do.
        let is_involved = |node: &NodeId| user.node() == *node || named(node).is_some();
        let remote = |nodes: &[&NodeId]| {
            needed.iter().find(|it| it.node() != user.node() && nodes.contains(&&it.node()))
        };
        let (instance, state) = match self {
            Outage::Exited(target) | Outage::Stopped(target) => (named(target), "down".into()),
            Outage::Starting(target) => (named(target), "restarting".into()),
            Outage::Paused(target) => (named(target), "paused".into()),
            Outage::Impaired(target, kind) => (named(target), format!("under a `{kind}` fault")),
            Outage::Command(_, target) => (named(target), "under a command fault".into()),
            Outage::Packets(target) if target.node() == user.node() => {
                (needed.iter().find(|it| it.node() != user.node()), "behind a packet fault".into())
            }
            Outage::Packets(target) => (remote(&[&target.node()]), "behind a packet fault".into()),
            Outage::Cut(_, links) => {
                let mut links = links.iter().filter(|link| is_involved(&link.from) && is_involved(&link.to));
                (links.find_map(|link| remote(&[&link.from, &link.to])), "cut off by a partition".into())
            }
        };
        Some((instance?, state))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn how(outages: &Outages) -> Option<String> {
        outages.find(&NodeId::new("n2/worker"), Duration::MAX, &[NodeId::new("n1/db")]).map(|found| found.how)
    }

    #[test]
    fn only_an_outage_between_a_role_and_its_dependency_counts() {
        let id = NodeId::new;
        let cut = |from, to| Outage::Cut(FaultId(1), vec![Link { from: id(from), to: id(to) }]);
        for (outage, counts) in [
            (Outage::Paused(id("n1/db")), true),
            (Outage::Stopped(id("n1/cache")), false),
            (Outage::Exited(id("n2/worker")), false),
            (cut("n1", "n2"), true),
            (cut("n2", "n1"), true),
            (cut("n2", "n3"), false),
            (cut("n3", "n1"), false),
            (Outage::Packets(id("n1")), true),
            (Outage::Packets(id("n2")), true),
            (Outage::Packets(id("n3")), false),
        ] {
            let outages = Outages { is_needed: true, ..Outages::default() };
            outages.begin(outage.clone());
            assert_eq!(how(&outages).is_some(), counts, "{outage:?}");
        }
    }

    #[test]
    fn an_outage_lasts_until_shortly_after_the_instance_is_ready() {
        let db = NodeId::new("n1/db");
        let outages = Outages { is_needed: true, ..Outages::default() };
        outages.process_starts(&db, false);
        assert_eq!(how(&outages), None);
        outages.process_ends(&db, Outage::Stopped(db.clone()));
        assert_eq!(how(&outages).unwrap(), "was down");
        outages.process_starts(&db, true);
        assert_eq!(how(&outages).unwrap(), "was restarting");
        outages.set(Outage::Starting(db), false);
        assert_eq!(how(&outages).unwrap(), "had just been restarting");
    }

    #[test]
    fn a_process_notices_an_outage_later_after_a_partition_or_its_own_pause() {
        let id = NodeId::new;
        let ago = |seconds| Instant::now() - Duration::from_secs(seconds);
        let period = |outage, began, ended| Period { outage, began: ago(began), ended: Some(ago(ended)) };
        let restart = || period(Outage::Starting(id("n1/db")), 20, 10);
        let cut = || period(Outage::Cut(FaultId(1), vec![Link { from: id("n1"), to: id("n2") }]), 20, 10);
        let pause = |began| period(Outage::Paused(id("n2/worker")), began, 1);
        for (case, periods, uptime, counts) in [
            ("long after a restart", vec![restart()], 30, false),
            ("paused since the restart", vec![restart(), pause(15)], 30, true),
            ("paused only long after the restart", vec![restart(), pause(3)], 30, false),
            ("after a long partition", vec![cut()], 30, true),
            ("started after that partition", vec![cut()], 8, false),
        ] {
            let outages = Outages { is_needed: true, recent: periods.into() };
            let found = outages.find(&id("n2/worker"), Duration::from_secs(uptime), &[id("n1/db")]);
            assert_eq!(found.is_some(), counts, "{case}");
        }
    }
}
