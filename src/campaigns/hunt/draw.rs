//! Draws the settings of one trial.
//!
//! A trial has few kinds of fault, so that it has many of each (Groce et al., "Swarm Testing", ISSTA 2012).

use super::calibration::Calibration;
use super::crash_sweep::Offer;
use super::picker::{Picker, WORKLOAD};
use super::space::{Choice, Space};
use super::tempo::{self, Tempo};
use crate::plan::TrialSpec;
use crate::settings::Varied;
use crate::settings::quantity::Span;
use crate::store::results::{Drawn, Rows};
use elenchus_core::crash_point::CRASH_POINT;
use elenchus_core::random::Seed;
use elenchus_host::local::disk::undone::STRICT_DISK;
use elenchus_nemeses::{FaultKind, Selection, target::Reach};
use serde_json::{Value, json};
use std::time::Duration;

/// The keys of [`Drawn`] that are not settings.
const FAULTS: &str = "nemesis";
const SCENARIOS: &str = "scenarios";
const TEMPO: &str = "tempo";
/// The most kinds of fault, or scenarios, in one trial.
const KINDS_MAX: u64 = 3;
/// How often settings are drawn for a scenario that needs more nodes or a higher rate.
const ATTEMPTS: usize = 4;
/// These show the failover after a crash and after a timeout, and a node that catches up.
const CALIBRATING: [&str; 2] = ["dead-leader", "isolate-leaders"];
/// The soft time limit of the calibration, and the range of the hard one, which ends the wait for a failover.
const CALIBRATION_MIN: Duration = Duration::from_secs(5);
const CALIBRATION_SECONDS: [u64; 2] = [20, 150];

/// A trial and what was drawn for it.
pub(super) type Trial = (TrialSpec, Drawn);

/// How the hunt so far restricts a trial.
#[derive(Default)]
pub(super) struct Steering {
    /// The kinds of fault that it does not draw.
    pub avoided: Vec<String>,
    /// Whether it goes on after a violation.
    pub runs_to_end: bool,
    /// Whether it has a single kind of fault, and ends soon after that has hit, because all other jobs wait for it.
    pub is_brief: bool,
}

/// The first trial of a hunt: the campaign's own settings at the highest rate, with failovers if its faults allow.
pub(super) fn calibration(
    space: &Space<'_>,
    seed: Seed,
    budget: Duration,
    steering: &Steering,
) -> Result<Trial, String> {
    let rows = Rows::new();
    let mut draft = Draft::new(space, seed, steering, Picker::new(seed, &rows, &[]))?;
    for varied in space.settings.iter().filter(|varied| varied.key() != STRICT_DISK) {
        let usual = match &*varied.key() {
            "rate" => json!(varied.values.iter().filter_map(Value::as_f64).reduce(f64::max)),
            WORKLOAD => json!(space.base.workload),
            "nodes" => json!(space.base.nodes.len()),
            _ => Value::Null,
        };
        let is_usual =
            |value: &Value| *value == usual || value.is_number() && value.as_f64() == usual.as_f64();
        draft.pick_setting(varied, |value| value.is_null() || is_usual(value));
    }
    let weights = space.scenarios.iter().map(|name| u64::from(CALIBRATING.contains(&&**name)));
    draft.pick(SCENARIOS, weights.collect(), KINDS_MAX, Draft::add_scenario);
    if draft.choice.scenarios.is_empty() {
        return trial(space, seed, &rows, &[], steering);
    }
    let [shortest, longest] = CALIBRATION_SECONDS;
    let limit = Duration::from_secs((budget.as_secs() / 4).clamp(shortest, longest));
    draft.set_length(CALIBRATION_MIN, limit);
    draft.finish()
}

/// Any later trial, given the finished and the running ones.
pub(super) fn trial(
    space: &Space<'_>,
    seed: Seed,
    rows: &Rows,
    running: &[&Drawn],
    steering: &Steering,
) -> Result<Trial, String> {
    let mut picker = picker_with_workload(space, seed, rows, running);
    let aim = Aim::draw(space, &mut picker, rows.len() + running.len());
    let is_covering = aim.is_covering(space, &picker);
    let mut draft = Draft::new(space, seed, steering, picker)?;
    draft.pick_settings(aim, is_covering, rows);
    match aim {
        Aim::NoFaults => {}
        Aim::Faults(_) if steering.is_brief => draft.pick_faults(1),
        Aim::Faults(count) => draft.pick_faults(count),
        Aim::Scenario(position) => {
            for _ in 0..ATTEMPTS {
                if draft.add_scenario(position) {
                    draft.picker.record(SCENARIOS, position);
                    break;
                }
                draft = Draft::new(space, seed, steering, draft.picker)?;
                draft.pick_settings(aim, false, rows);
            }
            draft.pick_further_scenarios();
        }
    }
    draft.fit_times();
    draft.finish()
}

/// A trial of the sweep of crash points; `None` if the hunt cannot draw that fault.
pub(super) fn sweeping(
    space: &Space<'_>,
    seed: Seed,
    rows: &Rows,
    running: &[&Drawn],
    (steering, offer): (&Steering, &Offer),
) -> Result<Option<Trial>, String> {
    let Some(position) = space.faults.iter().position(|kind| kind.as_str() == CRASH_POINT) else {
        return Ok(None);
    };
    let mut draft = Draft::new(space, seed, steering, picker_with_workload(space, seed, rows, running))?;
    draft.model.clone_from(&offer.model);
    draft.pick_settings(Aim::Faults(1), true, rows);
    let aimed = draft.changed(|choice| {
        choice.faults.push(space.faults[position].clone());
        choice.crash_points = Some(offer.clone());
    });
    if !draft.adopt(aimed) {
        return Ok(None);
    }
    draft.picker.record(FAULTS, position);
    // A node passes some points only when it restarts, catches up or takes over.
    let imitated = offer.model.get(FAULTS).cloned().unwrap_or_default();
    let weights = (0..space.faults.len()).map(|position| u64::from(imitated.contains(&position)));
    // Any other would leave time for only a few points.
    let add_quick =
        |draft: &mut Draft<'_>, at: usize| space.may_hurry(&space.faults[at]) && draft.add_fault(at);
    if !draft.pick(FAULTS, weights.collect(), 1, add_quick) || draft.picker.rng.chance(1, 2) {
        draft.pick(FAULTS, draft.picker.covering_weights(FAULTS, &space.faults), 1, add_quick);
    }
    draft.fit_times();
    draft.finish().map(Some)
}

fn picker_with_workload<'r>(
    space: &Space<'_>,
    seed: Seed,
    rows: &'r Rows,
    running: &'r [&'r Drawn],
) -> Picker<'r> {
    let mut picker = Picker::new(seed, rows, running);
    if let Some(workloads) = space.settings.iter().find(|varied| varied.key() == WORKLOAD) {
        picker.choose_workload(&workloads.values);
    }
    picker
}

/// What a trial is for. Other faults keep the steps of a scenario from hitting, so it has one or the other, or neither.
#[derive(Clone, Copy)]
enum Aim {
    NoFaults,
    /// So many kinds of random fault.
    Faults(u64),
    /// The scenario at this position, and others that fit beside it.
    Scenario(usize),
}

impl Aim {
    /// Whether it is about something that has not hit yet.
    fn is_covering(self, space: &Space<'_>, picker: &Picker<'_>) -> bool {
        match self {
            Aim::NoFaults => false,
            Aim::Faults(_) => !picker.uncovered(FAULTS, &space.faults).is_empty(),
            Aim::Scenario(position) => picker.uncovered(SCENARIOS, &space.scenarios).contains(&position),
        }
    }

    fn draw(space: &Space<'_>, picker: &mut Picker<'_>, earlier_trials: usize) -> Aim {
        let Space { faults, scenarios, .. } = space;
        // The limits are for what no draw allows.
        if earlier_trials <= faults.len() && !picker.uncovered(FAULTS, faults).is_empty() {
            return Aim::Faults(KINDS_MAX);
        }
        let is_early = earlier_trials <= faults.len() + scenarios.len();
        if !is_early && picker.rng.chance(1, 12) {
            return Aim::NoFaults;
        }
        let lacks_scenarios = is_early && !picker.uncovered(SCENARIOS, scenarios).is_empty();
        let wants_scenario = faults.is_empty() || picker.rng.chance(if lacks_scenarios { 4 } else { 3 }, 6);
        let mut weights = picker.covering_weights(SCENARIOS, scenarios);
        match picker.take(&mut weights).filter(|_| wants_scenario) {
            Some(position) => Aim::Scenario(position),
            None => Aim::Faults(*picker.rng.pick(&[1, 2, KINDS_MAX, KINDS_MAX])),
        }
    }
}

/// A trial while it is drawn. Each change is kept only if it can still be planned.
struct Draft<'d> {
    space: &'d Space<'d>,
    seed: Seed,
    steering: &'d Steering,
    picker: Picker<'d>,
    choice: Choice<'d>,
    plan: TrialSpec,
    tempo: Tempo,
    measured: Calibration,
    /// What an earlier trial has drawn, whose server settings it repeats.
    model: Drawn,
}

impl<'d> Draft<'d> {
    fn new(
        space: &'d Space<'d>,
        seed: Seed,
        steering: &'d Steering,
        picker: Picker<'d>,
    ) -> Result<Draft<'d>, String> {
        let choice = Choice::default();
        let plan = space.plan(&choice, seed)?;
        Ok(Draft {
            space,
            seed,
            steering,
            picker,
            choice,
            plan,
            tempo: Tempo::Steady,
            measured: Calibration::default(),
            model: Drawn::new(),
        })
    }

    /// Draws everything but the faults. Covering has the fast tempo, so that it is over soon.
    fn pick_settings(&mut self, aim: Aim, is_covering: bool, rows: &Rows) {
        self.picker.drawn.clear();
        self.pick_tempo(is_covering);
        let is_fast = self.tempo == Tempo::Fast;
        let workload = self.picker.workload.first().copied();
        for varied in self.space.settings.iter().filter(|varied| varied.key() != STRICT_DISK) {
            let imitated = self.imitated(varied);
            self.pick_setting(varied, |value| match &*varied.key() {
                _ if imitated.is_some() => imitated == Some(value),
                WORKLOAD => workload.is_none_or(|at| varied.values[at] == *value),
                // A stale node can only answer requests that have waited, but clients that give up reach the new leader.
                "timeout" if matches!(aim, Aim::Scenario(_)) => true,
                "rate" | "timeout" if is_fast => is_in_lower_half(varied, value),
                _ => true,
            });
        }
        self.calibrate(rows);
    }

    /// The value that it takes over from its model.
    fn imitated(&self, varied: &'d Varied) -> Option<&'d Value> {
        if !varied.is_server_setting() {
            return None;
        }
        varied.values.get(*self.model.get(&varied.key())?.first()?)
    }

    fn changed(&self, change: impl FnOnce(&mut Choice<'d>)) -> Option<(Choice<'d>, TrialSpec)> {
        let mut choice = self.choice.clone();
        change(&mut choice);
        let plan = self.space.plan(&choice, self.seed).ok().filter(can_hit)?;
        Some((choice, plan))
    }

    fn adopt(&mut self, changed: Option<(Choice<'d>, TrialSpec)>) -> bool {
        let Some((choice, plan)) = changed else { return false };
        self.choice = choice;
        self.plan = plan;
        true
    }

    /// Sets a key, unless the user has.
    fn fit(&mut self, key: &'static str, value: Value) -> bool {
        self.space.may_fit(key) && self.adopt(self.changed(|choice| choice.fitted.push((key, value))))
    }

    /// Offers positions until `add` has taken `count` of them, or none is left. Returns whether it took any.
    fn pick(
        &mut self,
        key: &str,
        mut weights: Vec<u64>,
        count: u64,
        add: impl Fn(&mut Self, usize) -> bool,
    ) -> bool {
        let mut taken = 0;
        while taken < count
            && let Some(position) = self.picker.take(&mut weights)
        {
            if add(self, position) {
                self.picker.record(key, position);
                taken += 1;
            }
        }
        taken > 0
    }

    fn pick_tempo(&mut self, is_covering: bool) {
        if !self.space.has_fast_tempo() {
            return;
        }
        self.pick(TEMPO, self.picker.weights(TEMPO, Tempo::DRAWN.len()), 1, |draft, position| {
            draft.tempo = Tempo::DRAWN[position];
            draft.tempo == Tempo::Fast || !is_covering
        });
    }

    /// Draws one of the preferred values, or else any.
    fn pick_setting(&mut self, varied: &'d Varied, is_preferred: impl Fn(&Value) -> bool) {
        let key = varied.key();
        let weights = self.picker.weights(&key, varied.values.len());
        let add = |draft: &mut Self, position: usize| {
            draft.adopt(draft.changed(|choice| choice.values.push((varied, &varied.values[position]))))
        };
        if !self
            .pick(&key, weights.clone(), 1, |draft, at| is_preferred(&varied.values[at]) && add(draft, at))
        {
            self.pick(&key, weights, 1, add);
        }
    }

    fn calibrate(&mut self, rows: &Rows) {
        let mut of_server = self.picker.drawn.clone();
        of_server
            .retain(|key, _| self.space.settings.iter().any(|it| it.is_server_setting() && it.key() == *key));
        self.measured = Calibration::of(rows, &self.plan.workload, &of_server).unwrap_or_default();
        let rate = self.measured.sustainable(self.plan.rate);
        if rate < self.plan.rate {
            self.fit("rate", json!(rate));
        }
        if let Some(failover) = self.measured.failover.filter(|_| self.plan.failover_time.is_none()) {
            self.fit("failover-time", json!(Span(failover)));
        }
    }

    fn pick_faults(&mut self, count: u64) {
        self.pick(FAULTS, self.picker.covering_weights(FAULTS, &self.space.faults), count, Self::add_fault);
    }

    /// If no scenario fits at all, the trial gets random faults.
    fn pick_further_scenarios(&mut self) {
        let weights = self.picker.covering_weights(SCENARIOS, &self.space.scenarios);
        self.pick(SCENARIOS, weights, KINDS_MAX - self.choice.scenarios.len() as u64, Self::add_scenario);
        if self.choice.scenarios.is_empty() {
            self.pick_faults(KINDS_MAX);
        }
    }

    fn add_fault(&mut self, position: usize) -> bool {
        let kind = &self.space.faults[position];
        !self.choice.faults.contains(kind)
            && !self.is_avoided(kind.as_str())
            && self.adopt(self.changed(|choice| choice.faults.push(kind.clone())))
    }

    fn add_scenario(&mut self, position: usize) -> bool {
        let name = &self.space.scenarios[position];
        if self.choice.scenarios.contains(name) {
            return false;
        }
        let changed = self.changed(|choice| {
            choice.faults = vec![FaultKind::Scenarios];
            choice.scenarios.push(name.clone());
        });
        let is_avoided = |plan: &TrialSpec| plan.scenario_faults().any(|fault| self.is_avoided(fault.name()));
        self.adopt(changed.filter(|(_, plan)| self.has_room_for(name, plan) && !is_avoided(plan)))
    }

    fn is_avoided(&self, kind: &str) -> bool {
        self.steering.avoided.iter().any(|avoided| avoided == kind)
    }

    /// Whether a scenario may be added, which would give this plan.
    fn has_room_for(&self, scenario: &str, plan: &TrialSpec) -> bool {
        let length = tempo::scenarios_length(plan, &self.measured);
        let may_grow = self.space.may_fit("time-limit");
        let limit = if may_grow { tempo::scenarios_length_max(plan) } else { plan.time_limit.0 };
        if self.choice.scenarios.is_empty() {
            // The scenarios that the campaign names or writes always run. So does any if there are no random faults,
            // or the trial would pass without a fault.
            let mut required = self.space.base.scenarios.iter().flat_map(|base| &base.required);
            return length <= limit || self.space.faults.is_empty() || required.any(|name| name == scenario);
        }
        // A growing delay needs a retransmission timeout that would slow down the others.
        let mut steps = plan.scenarios.iter().flat_map(|it| &it.scenarios).flat_map(|it| &it.steps);
        may_grow && length <= limit && steps.all(|step| step.ramp().is_none())
    }

    /// It follows the faults, because only some have a simulated disk.
    fn pick_disk(&mut self) {
        let varied = self.space.settings.iter().find(|varied| varied.key() == STRICT_DISK);
        if !self.plan.needs_disks() && !self.plan.strict_disk.is_lenient() {
            self.adopt(self.changed(|choice| choice.fitted.push((STRICT_DISK, json!(false)))));
        } else if let Some(varied) = varied.filter(|_| self.plan.needs_disks()) {
            self.pick_setting(varied, |_| true);
        }
    }

    fn fit_times(&mut self) {
        if self.choice.faults.is_empty() {
            return;
        }
        if self.choice.scenarios.is_empty() {
            let may_hurry = self.choice.faults.iter().all(|kind| self.space.may_hurry(kind));
            let tempo = if may_hurry { self.tempo } else { Tempo::Steady };
            self.fit("nemesis-interval", json!(Span(tempo.interval(&self.plan, &self.measured))));
        }
        let length = self.tempo.length(&self.plan, &self.measured);
        let scenarios = tempo::scenarios_length(&self.plan, &self.measured);
        let soft = if self.steering.is_brief { length.min(CALIBRATION_MIN) } else { length };
        self.set_length(soft, 2 * (length + scenarios));
    }

    /// The trial ends after `soft` if all has hit, and otherwise after `hard`.
    fn set_length(&mut self, soft: Duration, hard: Duration) {
        let own = self.plan.time_limit.0;
        let has_soft_limit = self.plan.soft_time_limit.is_some()
            || self.space.may_fit("time-limit") && self.fit("soft-time-limit", json!(Span(soft)));
        let limit = if has_soft_limit { hard } else { hard / 2 };
        self.fit("time-limit", json!(Span(limit.max(own))));
    }

    fn finish(mut self) -> Result<Trial, String> {
        self.pick_disk();
        let Draft { space, seed, mut choice, plan, .. } = self;
        // Of several anomalies, the frequent ones come first. An accepted one must not end the trial.
        choice.fails_fast = plan.testbed().can().fail_fast.is_ok()
            && !plan.testbed().can().virtual_time
            && !plan.workload_properties().has_many_anomalies
            && plan.accept.is_empty()
            && !self.steering.runs_to_end;
        let mut plan = space.plan(&choice, seed)?;
        // A node may refuse to start with damaged files.
        let mut beyond =
            FaultKind::builtin().filter(|it| it.definition().selection == Selection::BeyondAssumptions);
        if space.may_require_recovery() && !beyond.any(|kind| plan.has_fault(kind)) {
            plan = space.plan(&Choice { requires_recovery: true, ..choice }, seed).unwrap_or(plan);
        }
        Ok((plan, self.picker.drawn))
    }
}

/// Whether a number or a duration is among the smaller ones of its list.
fn is_in_lower_half(varied: &Varied, value: &Value) -> bool {
    let size = |value: &Value| {
        value.as_f64().or_else(|| Some(value.as_str()?.parse::<Span>().ok()?.0.as_secs_f64()))
    };
    let smaller = varied.values.iter().filter(|other| size(other) < size(value)).count();
    2 * smaller < varied.values.len()
}

/// A single node gets no packets from others, and a command for leaders alone usually hands over to another node.
fn can_hit(plan: &TrialSpec) -> bool {
    let needs_peers = |kind: &FaultKind| {
        let targets = plan.nemesis_options.as_ref().and_then(|options| options.of(kind).targets.as_deref());
        let is_command = FaultKind::builtin().all(|builtin| builtin != *kind);
        *kind == FaultKind::Packets || is_command && targets == Some(&[Reach::Primaries])
    };
    plan.nodes.len() > 1 || !plan.nemesis.iter().any(needs_peers)
}
