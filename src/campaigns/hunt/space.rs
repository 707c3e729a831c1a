//! The settings that a hunt may draw.
//!
//! A draw is a set of flags, so the planner decides what is possible, and each trial has a command that runs it again.

use super::crash_sweep::Offer;
use crate::plan::TrialSpec;
use crate::preflight::setup::Setup;
use crate::settings::quantity::Concurrency;
use crate::settings::selection::Selection;
use crate::settings::{Campaign, Faults, Setting, Varied, scenario, toml_text, workloads};
use crate::store::results::{Ending, Rows};
use elenchus_core::crash_point::{CRASH_POINT, PointName};
use elenchus_core::random::Seed;
use elenchus_host::local::disk::undone::STRICT_DISK;
use elenchus_nemeses::{FaultKind, FaultSettings};
use serde_json::{Map, Value, json};
use std::collections::BTreeSet;

/// Workloads that test the same guarantee with the same requests. A campaign's workload stands for those after it.
/// `long-fork` is not among them, because it forbids long forks at any isolation level.
const RELATED: [&[&str]; 2] =
    [&["register", "counter", "decide"], &["append", "wr", "write-skew", "predicate"]];
/// A campaign with more operations per second already keeps a core busy, so its rate is only lowered.
const RATE_HIGH: f64 = 500.0;

/// A campaign, and what varies in its trials.
pub(crate) struct Space<'a> {
    setup: &'a Setup<'a>,
    flags: &'a Campaign,
    selection: &'a Selection,
    /// The trial that `test` would run.
    pub base: TrialSpec,
    /// The workload comes first, because it decides which options there are.
    pub settings: Vec<Varied>,
    pub faults: Vec<FaultKind>,
    pub scenarios: Vec<String>,
    /// What a known system lists and is not possible here, each with the reason.
    pub left_out: Vec<String>,
    /// What the campaign's faults may kill. The audit restarts it even in a trial that has drawn other faults.
    final_restart: Vec<String>,
}

/// The settings of one trial.
#[derive(Clone, Default)]
pub(super) struct Choice<'s> {
    pub values: Vec<(&'s Varied, &'s Value)>,
    pub faults: Vec<FaultKind>,
    pub scenarios: Vec<String>,
    pub crash_points: Option<Offer>,
    pub requires_recovery: bool,
    pub fails_fast: bool,
    /// The keys that follow from the calibration.
    pub fitted: Vec<(&'static str, Value)>,
}

fn builtin_scenarios() -> Vec<String> {
    scenario::BUILTIN.all().map(|(name, _)| name.clone()).collect()
}

impl<'a> Space<'a> {
    /// It is an error if a value in the user's own `[vary]` is not possible.
    pub fn new(
        setup: &'a Setup<'a>,
        (flags, selection): (&'a Campaign, &'a Selection),
        base: TrialSpec,
    ) -> Result<Space<'a>, String> {
        let (settings, faults, scenarios, left_out) = Default::default();
        let mut space = Space {
            setup,
            flags,
            selection,
            base,
            settings,
            faults,
            scenarios,
            left_out,
            final_restart: Vec::new(),
        };
        let (vary, given) = (setup.vary(), Map::from_iter(flags.given()));
        let mut all = space.defaults();
        all.retain(|it| !vary.fixed.contains(&it.key()) && vary.listed.iter().all(|own| own.path != it.path));
        all.extend(vary.listed.iter().cloned());
        all.retain(|it| {
            !given.contains_key(&it.key()) && selection.set.iter().all(|set| set.path != it.path)
        });
        all.sort_by_cached_key(|it| it.key() != "workload");
        space.faults = space.base.nemesis.clone();
        let mut listed: Option<Vec<String>> = None;
        for varied in all {
            let values = space.possible(&varied)?;
            if varied.key() == "nemesis" {
                space.faults = values.iter().filter_map(|name| name.as_str()?.parse().ok()).collect();
            } else if varied.key() == "scenarios" {
                listed = Some(values.iter().filter_map(Value::as_str).map(str::to_owned).collect());
            } else if values.iter().any(|value| !value.is_null() && *value != space.base.workload) {
                space.settings.push(Varied { values, ..varied });
            }
        }
        // A system that does not sync its writes promises nothing about a failed sync either.
        let syncs = space.faults.contains(&FaultKind::Power);
        space.settings.retain(|it| it.key() != STRICT_DISK || it.at.is_some() || syncs);
        // Each trial has the upgrade then, which would keep the steps of a scenario from hitting.
        if selection.upgrade_to.is_none() {
            space.scenarios = space.tolerated_scenarios(listed.clone().unwrap_or_else(builtin_scenarios));
        }
        for name in listed.iter().flatten().filter(|name| !space.scenarios.contains(name)) {
            space.left_out.push(format!(
                "scenarios = \"{name}\": it needs other faults than this hunt's, or a leader probe"
            ));
        }
        // A value that is listed twice is left out twice.
        space.left_out.dedup();
        space.faults.retain(|kind| *kind != FaultKind::Scenarios);
        space.final_restart = space.killed_roles();
        Ok(space)
    }

    /// The roles that the drawn faults may kill; `all` in a cluster without roles.
    fn killed_roles(&self) -> Vec<String> {
        let restarted = |faults| {
            let plan = self.plan(&Choice { faults, ..Choice::default() }, self.base.seed);
            plan.ok().and_then(|plan| plan.audit).unwrap_or_default().restart
        };
        let scheduled = restarted(Vec::new());
        let drawn = self.faults.iter().flat_map(|kind| restarted(vec![kind.clone()]));
        let roles =
            drawn.filter(|it| !scheduled.contains(it)).map(|it| it.role().unwrap_or("all").to_owned());
        BTreeSet::from_iter(roles).into_iter().collect()
    }

    /// What varies in any campaign. A value that is listed twice is twice as likely.
    fn defaults(&self) -> Vec<Varied> {
        let (base, campaign) = (&self.base, self.setup.campaign());
        let related =
            RELATED.iter().flat_map(|names| names.iter().skip_while(|name| **name != base.workload));
        let factors = if base.rate > RATE_HIGH { [0.125, 0.25, 0.5, 1.0] } else { [0.5, 1.0, 2.0, 4.0] };
        let doubled = match campaign.concurrency() {
            Concurrency::Fixed(clients) => Concurrency::Fixed(2 * clients),
            Concurrency::PerNode(clients) => Concurrency::PerNode(2 * clients),
        };
        let is_bundled = base.testbed().can().protocols;
        // A command that names its peers one by one would form another cluster on further nodes.
        let scales = is_bundled && base.quorums.is_none()
            || campaign.tolerates.is_some() && json!(base.cluster).to_string().contains("{peers");
        // A client program may store only numbers.
        let stores_text = base.cluster.as_ref().map_or(is_bundled, |it| it.client.program().is_none());
        // The entry of a known system lists the strict disk if the system claims to need no more.
        let is_known = base.server.as_ref().is_some_and(|server| server.system.is_some());
        let is_disk_open =
            !is_known && campaign.strict_disk.is_none() && workloads::option(STRICT_DISK).is_none();
        let all = [
            ("workload", true, related.map(|name| json!(name)).chain([Value::Null]).collect()),
            ("nodes", scales, json!([null, 3, 5])),
            ("rate", base.rate > 0.0, json!(factors.map(|factor| factor * base.rate))),
            ("concurrency", true, json!([null, doubled])),
            ("key-count", true, json!([null, 2, 3, 20])),
            ("max-writes-per-key", true, json!([null, 4, 16])),
            // A frequent bug in one of these would hide all others.
            (
                "without",
                true,
                json!([null, "compaction", "compaction,progress", "txn-reads", "txn-reads,progress"]),
            ),
            ("value-size", stores_text, json!([null, null, null, "128", "1KiB"])),
            (STRICT_DISK, is_disk_open, json!([null, true])),
            ("nemesis", is_bundled && campaign.nemesis.is_none(), json!(self.all_faults())),
        ];
        let varied = |(key, applies, values): (&str, bool, Value)| {
            Some(Varied {
                path: vec![key.into()],
                values: values.as_array().filter(|_| applies)?.clone(),
                at: None,
            })
        };
        all.into_iter().filter_map(varied).collect()
    }

    fn all_faults(&self) -> Vec<FaultKind> {
        let flags = Campaign { nemesis: Some(Faults::All), ..self.flags.clone() };
        self.setup.replan(&flags, self.selection).map(|plan| plan.nemesis).unwrap_or_default()
    }

    /// The values of a setting with which a trial can be planned.
    fn possible(&mut self, varied: &Varied) -> Result<Vec<Value>, String> {
        let mut possible = Vec::new();
        for value in &varied.values {
            match (self.check(varied, value), varied.at) {
                (Ok(()), _) => possible.push(value.clone()),
                (Err(why), Some(at)) => match self.setup.source.place_in_file(at) {
                    Some(place) => return Err(format!("{place}: vary.{}: {value}: {why}", varied.key())),
                    None => self.left_out.push(format!("{} = {value}: {why}", varied.key())),
                },
                (Err(_), None) => {}
            }
        }
        Ok(possible)
    }

    fn check(&self, varied: &Varied, value: &Value) -> Result<(), String> {
        let plans = |choice| self.plan(&choice, self.base.seed).map(drop);
        let with = |values| plans(Choice { values, ..Choice::default() });
        let key = varied.key();
        if key == "nemesis" {
            let fault = value.as_str().ok_or("expected the name of a fault")?.parse()?;
            return plans(Choice { faults: vec![fault], ..Choice::default() });
        }
        if key == "scenarios" {
            let names = builtin_scenarios();
            let is_known = names.iter().any(|name| value == name);
            return if is_known { Ok(()) } else { Err(format!("expected one of {}", names.join(", "))) };
        }
        // These are written for their nodes.
        let testbed = self.base.testbed();
        let makes_nodes = testbed.can().local_processes || testbed == crate::plan::Testbed::Images;
        if key == "nodes" && (!self.base.schedule.is_empty() || !makes_nodes) {
            return Err("the nodes are fixed by a schedule or by their machines".into());
        }
        let workloads =
            self.settings.iter().filter(|it| it.key() == "workload" && workloads::option(&key).is_some());
        let mut workloads = workloads.flat_map(|it| it.values.iter().map(move |name| (it, name)));
        match workloads.any(|workload| with(vec![workload, (varied, value)]).is_ok()) {
            true => Ok(()),
            false => with(vec![(varied, value)]),
        }
    }

    /// The scenarios that the campaign selects. Unless it names them, also the built-in ones that need only its faults.
    fn tolerated_scenarios(&self, builtin: Vec<String>) -> Vec<String> {
        let planned = |scenarios: Vec<String>| {
            let choice = Choice { faults: vec![FaultKind::Scenarios], scenarios, ..Choice::default() };
            self.plan(&choice, self.base.seed).ok().and_then(|plan| plan.scenarios).map(|it| it.scenarios)
        };
        let mut selected = Vec::new();
        if self.base.scenarios.is_some() || self.faults.contains(&FaultKind::Scenarios) {
            selected.extend(planned(self.flags.scenarios.clone()).into_iter().flatten().map(|it| it.name));
            if ["scenarios", "scenario"].into_iter().any(|key| self.setup.campaign().sets(key)) {
                return selected;
            }
        }
        selected.retain(|name| builtin.contains(name));
        // A scenario would ignore the limits in a fault's table.
        let free: Vec<&str> =
            self.faults.iter().filter(|kind| !self.has_limits(kind)).map(FaultKind::as_str).collect();
        let builtin = builtin.into_iter().filter_map(|name| planned(vec![name])).flatten();
        let tolerated = builtin.filter(|it| it.faults().all(|fault| free.contains(&fault.name())));
        let further = Vec::from_iter(tolerated.map(|it| it.name).filter(|name| !selected.contains(name)));
        [selected, further].concat()
    }

    /// The faults, scenarios, preferred crash points and values of `[vary]` that no trial with a verdict had.
    pub fn untested(&self, rows: &Rows) -> Vec<String> {
        let decided = || rows.values().filter(|row| matches!(row.end, Ending::Valid | Ending::Invalid));
        let mut untested =
            Vec::from_iter(self.faults.iter().map(ToString::to_string).chain(self.scenarios.clone()));
        untested.retain(|name| !rows.values().any(|row| row.has_tested(name)));
        for varied in self.settings.iter().filter(|varied| varied.at.is_some()) {
            let key = varied.key();
            let positions = decided().filter_map(|row| row.drawn.get(&key)).flatten();
            let drawn = Vec::from_iter(positions.filter_map(|position| varied.values.get(*position)));
            let others = varied.values.iter().filter(|value| !value.is_null() && !drawn.contains(value));
            untested.extend(others.map(|value| format!("{key}={value}")));
        }
        let hit = Vec::from_iter(decided().flat_map(|row| row.crash_point_actions.keys()));
        let mut preferred = self.crash_point_settings().unwrap_or_default().prefer;
        preferred.retain(|name| hit.iter().all(|point| PointName::parse(point) != PointName::parse(name)));
        untested.extend(preferred);
        untested.dedup();
        untested
    }

    /// What the campaign allows crash points to do, if the hunt has that fault.
    pub(super) fn crash_point_settings(&self) -> Option<FaultSettings> {
        let kind = self.faults.iter().find(|kind| kind.as_str() == CRASH_POINT)?;
        let plan =
            self.plan(&Choice { faults: vec![kind.clone()], ..Choice::default() }, self.base.seed).ok()?;
        Some(plan.nemesis_options?.of(kind).clone())
    }

    fn has_limits(&self, kind: &FaultKind) -> bool {
        let Some(table) = self.setup.campaign().nemesis_options.get(kind) else { return false };
        let mut limits = table.settings.clone();
        limits.functions = None;
        limits.prefer.clear();
        limits != Default::default()
    }

    /// Whether the hunt may fit a key to the system, because the user has neither fixed it nor listed its values.
    pub(super) fn may_fit(&self, key: &str) -> bool {
        let vary = self.setup.vary();
        // A cluster that others use gets no longer or more frequent faults than were asked for.
        let is_guarded =
            self.base.testbed().can().shared && matches!(key, "nemesis-interval" | "failover-time");
        !is_guarded
            && !Map::from_iter(self.flags.given()).contains_key(key)
            && workloads::option(key).is_none()
            && vary.fixed.iter().all(|fixed| fixed != key)
            && vary.listed.iter().all(|listed| listed.key() != key)
    }

    /// Whether faults of this kind may follow each other before the nodes have recovered. Limits in a fault's table
    /// suggest that the system does not tolerate that, and a user's command may rely on its duration.
    pub(super) fn may_hurry(&self, kind: &FaultKind) -> bool {
        let is_known = self.base.server.as_ref().is_some_and(|server| server.system.is_some());
        let is_builtin = FaultKind::builtin().any(|builtin| builtin == *kind);
        let loses_data = *kind == FaultKind::Membership || *kind == FaultKind::Damage;
        (is_builtin || is_known) && !loses_data && !self.has_limits(kind)
    }

    pub(super) fn has_fast_tempo(&self) -> bool {
        self.may_fit("nemesis-interval") && self.faults.iter().any(|kind| self.may_hurry(kind))
    }

    /// Whether the campaign leaves it to the hunt to require recovery.
    pub fn may_require_recovery(&self) -> bool {
        !self.setup.campaign().sets("require-recovery")
    }

    /// The trial with these settings; an error if they are not possible together, or would change the guarantee.
    pub(super) fn plan(&self, choice: &Choice<'_>, seed: Seed) -> Result<TrialSpec, String> {
        let (mut keys, mut selection) = (Map::from_iter(self.flags.given()), self.selection.clone());
        keys.retain(|key, _| key != "nemesis" && key != "seed");
        for &(varied, value) in choice.values.iter().filter(|(_, value)| !value.is_null()) {
            match varied.is_server_setting() {
                true => selection.set.push(Setting { path: varied.path.clone(), value: value.clone() }),
                false => drop(keys.insert(varied.key(), value.clone())),
            }
        }
        let has_table = self.setup.campaign().nemesis_options.keys().any(|kind| kind.as_str() == CRASH_POINT);
        selection.set.extend(choice.crash_points.iter().flat_map(|offer| offer.settings(has_table)));
        keys.extend(choice.fitted.iter().map(|(key, value)| ((*key).to_owned(), value.clone())));
        let mut flags =
            Campaign::parse(&toml_text::table("", &keys)).map_err(|it| it.message().to_owned())?;
        (flags.seed, flags.scenarios) = (Some(seed.0), choice.scenarios.clone());
        // In the order that the flag gives them.
        flags.nemesis = Some(Faults::Named(choice.faults.clone()).to_string().parse()?);
        flags.fail_fast |= choice.fails_fast && !self.setup.campaign().sets("fail-fast");
        flags.require_recovery |= choice.requires_recovery;
        if self.base.audit.as_ref().is_some_and(|audit| !audit.strict) {
            flags.audit = Some(true);
        }
        flags.final_restart.extend_from_slice(&self.final_restart);
        let mut plan = self.setup.replan(&flags, &selection)?;
        plan.compress_traces |= plan.has_idle_traces() && !self.setup.campaign().sets("compress-traces");
        if plan.consistency != self.base.consistency {
            return Err(format!("`{}` cannot check {}", plan.workload, self.base.consistency));
        }
        if let Some((server, base)) = plan.server.as_mut().zip(self.base.server.as_ref()) {
            server.version.clone_from(&base.version);
        }
        Ok(plan)
    }
}
