//! Sweeps the crash points: each gets a kill and a power failure, the rare ones first.
//!
//! A server passes most of its points only with certain settings or faults. So a trial of the sweep imitates an earlier one,
//! is offered the untried points of that, and takes them as they come.

use crate::settings::Setting;
use crate::store::results::crash_points::{self, Point};
use crate::store::results::{Drawn, Row, Rows};
use elenchus_core::crash_point::{Action, CRASH_POINT, PointName};
use elenchus_host::local::disk::pattern::FilePattern;
use elenchus_nemeses::FaultSettings;
use elenchus_nemeses::target::Reach;
use serde_json::json;
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// More would make a trial's command hard to read.
const POINTS_MAX: usize = 32;
/// A point that so many trials have missed needs more luck than a sweep should wait for.
const OFFERS_MAX: usize = 3;
/// The worth of a point that one trial has passed, and none was offered.
const WORTH: usize = 1_000;
/// One in so many trials belongs to the sweep.
const INTERVAL: usize = 3;
/// Fewer points than this are not worth so much of a hunt, and get the longer interval.
const POINTS_MIN: usize = 8;
const LONGER_INTERVAL: usize = 9;

/// What one trial of the sweep tries.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Offer {
    action: Action,
    points: Vec<String>,
    /// Nobody knows which node will pass a point next.
    arms_all_nodes: bool,
    /// What the trial that has passed these points had drawn.
    pub model: Drawn,
}

impl Offer {
    /// One in so many trials may take an offer like this.
    pub fn interval(&self) -> usize {
        if self.points.len() < POINTS_MIN { LONGER_INTERVAL } else { INTERVAL }
    }

    /// The flags that give it to a trial. `has_table` says whether the campaign has `[nemesis.crash-point]`.
    pub fn settings(&self, has_table: bool) -> Vec<Setting> {
        let table = if has_table { "nemesis" } else { "fault" };
        let setting =
            |key, value| Setting { path: [table, CRASH_POINT, key].map(String::from).into(), value };
        let mut settings =
            vec![setting("modes", json!([self.action])), setting("prefer", json!(self.points))];
        if self.arms_all_nodes {
            settings.push(setting("targets", json!([Reach::All])));
        }
        settings
    }
}

#[derive(Default)]
pub(super) struct CrashSweep {
    /// Those that the campaign allows.
    actions: Vec<Action>,
    may_arm_all_nodes: bool,
    files: Option<FilePattern>,
    /// How many trials were offered each point.
    offers: BTreeMap<(String, Action), usize>,
    /// The action of each running trial of the sweep.
    running: BTreeMap<usize, Action>,
}

impl CrashSweep {
    /// Stays within these settings of the fault. A user who prefers some points gets no sweep.
    pub fn new(settings: &FaultSettings) -> CrashSweep {
        let is_allowed = |action: &Action| {
            let has_mode = settings.modes.is_empty() || settings.modes.contains(&action.to_string());
            has_mode && settings.prefer.is_empty()
        };
        CrashSweep {
            actions: [Action::Kill, Action::Power].into_iter().filter(is_allowed).collect(),
            may_arm_all_nodes: settings.targets.as_ref().is_none_or(|targets| targets.contains(&Reach::All)),
            files: settings.files.as_deref().and_then(|files| FilePattern::new(files).ok()),
            ..CrashSweep::default()
        }
    }

    /// What is due next, if anything. Two trials with one action would take the same points.
    pub fn due(&self, rows: &Rows) -> Option<Offer> {
        let mut points = crash_points::all(rows);
        if let Some(files) = &self.files {
            points.retain(|point| {
                PointName::parse(point.name).is_some_and(|name| files.matches(name.path.as_ref()))
            });
        }
        let idle = self.actions.iter().filter(|action| self.running.values().all(|busy| busy != *action));
        let offers = idle.flat_map(|action| rows.values().map(|row| self.offer(*action, row, &points)));
        let (offer, worth) = offers.max_by_key(|(_, worth)| *worth)?;
        (worth > 0).then_some(offer)
    }

    /// The points of one trial that lack this action, and what they are worth together.
    fn offer(&self, action: Action, row: &Row, points: &[Point<'_>]) -> (Offer, usize) {
        let offers = |point: &Point<'_>| self.offers.get(&(point.name.into(), action)).copied().unwrap_or(0);
        let worth = |point: &&Point<'_>| WORTH.div_ceil(point.trials << offers(point));
        let is_due = |point: &&Point<'_>| {
            row.crash_points.contains_key(point.name)
                && !point.actions.contains(&action)
                && offers(point) < OFFERS_MAX
        };
        let mut due = Vec::from_iter(points.iter().filter(is_due));
        due.sort_by_key(|point| Reverse(worth(point)));
        due.truncate(POINTS_MAX);
        let offer = Offer {
            action,
            points: due.iter().map(|point| point.name.into()).collect(),
            arms_all_nodes: self.may_arm_all_nodes,
            model: row.drawn.clone(),
        };
        (offer, due.iter().map(worth).sum())
    }

    pub fn begin(&mut self, trial: usize, Offer { action, points, .. }: Offer) {
        self.running.insert(trial, action);
        for point in points {
            *self.offers.entry((point, action)).or_default() += 1;
        }
    }

    pub fn end(&mut self, trial: usize) {
        self.running.remove(&trial);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::results::Ending;

    fn row(end: Ending, passed: &[&str], hit: &[(&str, Action)]) -> Row {
        Row {
            crash_points: passed.iter().map(|name| ((*name).into(), false)).collect(),
            crash_point_actions: hit
                .iter()
                .map(|(name, action)| ((*name).into(), [*action].into()))
                .collect(),
            ..Row::example(end, &[])
        }
    }

    fn offer(action: Action, points: &[&str]) -> Offer {
        Offer {
            action,
            points: points.iter().map(|name| (*name).into()).collect(),
            arms_all_nodes: true,
            model: Drawn::new(),
        }
    }

    #[test]
    fn each_point_is_offered_with_each_action_until_a_trial_with_a_verdict_has_tried_it() {
        let rows = Rows::from([
            (0, row(Ending::Valid, &["common", "rare", "usual"], &[("usual", Action::Kill)])),
            (1, row(Ending::Unknown, &["common", "usual"], &[("common", Action::Kill)])),
        ]);
        let mut sweep = CrashSweep::new(&FaultSettings::default());
        let first = sweep.due(&rows).unwrap();
        assert_eq!(first, offer(Action::Power, &["rare", "common", "usual"]));
        sweep.begin(2, first);
        assert_eq!(sweep.due(&rows), Some(offer(Action::Kill, &["rare", "common"])));
    }

    #[test]
    fn a_point_that_never_comes_again_is_given_up() {
        let rows = Rows::from([(0, row(Ending::Valid, &["once"], &[]))]);
        let mut settings = FaultSettings::default();
        settings.modes = vec!["kill".into(), "stall".into()];
        let mut sweep = CrashSweep::new(&settings);
        for trial in 0..OFFERS_MAX {
            let due = sweep.due(&rows).unwrap();
            assert_eq!(due.action, Action::Kill);
            sweep.begin(trial, due);
            sweep.end(trial);
        }
        assert_eq!(sweep.due(&rows), None);
    }
}
