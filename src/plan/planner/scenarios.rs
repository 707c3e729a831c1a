//! Which scenarios a trial runs, and why the cluster does not support the others.

use super::fault_settings::{self, knows_leaders, leader_table};
use super::load::Load;
use super::placement::Placement;
use super::{Impossible, faults, impossible};
use crate::files::logs::Pattern;
use crate::plan::{Drawing, drawn_time};
use crate::settings::scenario::{BUILTIN, LIBRARY, ScenarioTable};
use crate::settings::{Campaign, schedule};
use elenchus_core::fault::{Fault, Target};
use elenchus_core::process::NodeId;
use elenchus_core::quantity::Span;
use elenchus_nemeses::scenario::{
    Awaited, FaultTemplate, PLACEHOLDERS, Scenario, ScenarioPlan, Step, Targets,
};
use elenchus_nemeses::{FaultKind, NemesisOptions};
use std::collections::BTreeMap;
use std::time::Duration;

/// How long a read waits at a paused or isolated node before its client sends a new one.
pub(super) const RETRY_READS: Span = Span(Duration::from_millis(250));
/// The default of `rto-min` with a growing delay. A longer one would slow the recovery from partitions.
const RTO_MIN: Span = Span(Duration::from_secs(3));
/// The most faults that `fault = "any"` chooses from.
const CHOICES_MAX: usize = 12;

/// The cluster that the scenarios are checked against.
pub(super) struct Cluster<'c> {
    pub campaign: &'c Campaign,
    pub placement: &'c Placement<'c>,
    pub load: &'c Load,
    /// The trial's other faults.
    pub drawing: Drawing<'c>,
    pub kinds: &'c [FaultKind],
    pub are_named: bool,
    pub options: &'c NemesisOptions,
}

impl Cluster<'_> {
    /// The scenarios of the trial. It is an error if one that the user named or wrote is not supported.
    pub fn scenarios(&self) -> Result<Option<ScenarioPlan>, Impossible> {
        let campaign = self.campaign;
        if !self.kinds.contains(&FaultKind::Scenarios) {
            let what = "the scenarios would be ignored, because other faults are selected: add \
                        `nemesis = \"scenarios\"` to the campaign, or use --nemesis scenarios";
            return if campaign.has_scenarios() { Err(impossible("scenarios", what)) } else { Ok(None) };
        }
        // Users choose the interval so that a failover fits well into one fault.
        let assumed = Span(self.drawing.interval.0 / 2);
        let mut plan = ScenarioPlan::new(self.drawing.failover_time.unwrap_or(assumed));
        plan.knows_failover = self.drawing.failover_time.is_some();
        for (name, (table, is_required)) in selected(campaign)? {
            let refuse = |(at, why)| Impossible {
                key: "scenario",
                what: format!("{}: {why}", name.escape_debug()),
                at: campaign.scenario.contains_key(name).then_some(at),
            };
            let mut scenario = table.to_scenario(name, &campaign.log_events).map_err(refuse)?;
            match self.complete(&mut scenario) {
                Ok(()) => plan.scenarios.push(scenario),
                Err((_, why)) if !is_required => plan.left_out.push((name.to_owned(), why)),
                Err((None, why)) => return Err(refuse((table.place(None), why))),
                Err((Some(at), why)) => {
                    return Err(refuse((table.place(Some(at)), format!("step {}: {why}", at + 1))));
                }
            }
            plan.required.extend(is_required.then(|| name.to_owned()));
        }
        if plan.scenarios.is_empty() {
            let reasons: String =
                plan.left_out.iter().map(|(name, why)| format!("\n  {name}: {why}")).collect();
            return Err(impossible("nemesis", format!("this cluster supports no scenario:{reasons}")));
        }
        Ok(Some(plan))
    }

    /// Fills in what depends on the campaign, and checks the result. An error has the index of the step, if it
    /// is about one.
    fn complete(&self, scenario: &mut Scenario) -> Result<(), (Option<usize>, String)> {
        if scenario.needs_leader() && !knows_leaders(self.campaign, self.placement.protocol, &[]) {
            let why = match self.campaign.cluster {
                Some(_) => format!("the leader is not known without {}", leader_table(self.campaign, &[])),
                None => "the system has no leader".into(),
            };
            return Err((None, why));
        }
        if scenario.nodes_min() > self.placement.nodes.len() {
            return Err((None, format!("it needs at least {} nodes", scenario.nodes_min())));
        }
        for (at, step) in scenario.steps.iter_mut().enumerate() {
            self.complete_step(step).map_err(|why| (Some(at), why))?;
        }
        scenario.check_order().map_err(|(at, why)| (Some(at), why))
    }

    fn complete_step(&self, step: &mut Step) -> Result<(), String> {
        match step {
            Step::Inject { one_of, .. } if one_of.is_empty() => *one_of = self.any_faults()?,
            Step::Inject { one_of, .. } => {
                *one_of = one_of.iter().flat_map(|template| self.on_each_instance(template)).collect();
                for FaultTemplate { fault, .. } in one_of {
                    if fault.roles.is_empty() {
                        fault.roles = faults::command_roles(self.campaign, fault);
                    }
                    self.check_fault(fault)?;
                }
            }
            Step::Wait { event: Awaited::Log { pattern, node }, .. } => {
                Pattern::check(pattern)?;
                let can = self.placement.testbed.can();
                if !can.local_processes && !can.virtual_time {
                    return Err(
                        "only the logs of local and simulated nodes can be read during a trial".into()
                    );
                }
                node.iter().try_for_each(|node| self.check_node(node))?;
            }
            Step::Wait { event: Awaited::Rejoin(node), .. } => self.check_node(node)?,
            _ => {}
        }
        Ok(())
    }

    fn check_node(&self, node: &NodeId) -> Result<(), String> {
        let known = [&self.placement.nodes[..], &self.placement.members().instances()].concat();
        if known.contains(&Targets::example(&self.placement.nodes).node(node)) {
            return Ok(());
        }
        Err(format!("unknown node `{node}`: expected a node name, or one of {}", PLACEHOLDERS.join(", ")))
    }

    /// The choices that `nodes = "any"` stands for; otherwise the fault as it is.
    fn on_each_instance(&self, template: &FaultTemplate) -> Vec<FaultTemplate> {
        let (any, roles) = (NodeId::new("any"), &template.fault.roles);
        let mut instances = self.placement.members().instances();
        instances.retain(|it| roles.is_empty() || roles.iter().any(|role| it.role() == Some(role)));
        if instances.is_empty()
            || self.placement.nodes.contains(&any)
            || template.fault.nodes() != Some(&Target::Nodes(vec![any]))
        {
            return vec![template.clone()];
        }
        let on = |instance| {
            let mut choice = template.clone();
            *choice.fault.nodes_mut()? = Target::Nodes(vec![instance]);
            Some(choice)
        };
        instances.into_iter().filter_map(on).collect()
    }

    fn check_fault(&self, template: &Fault) -> Result<(), String> {
        let nodes = &self.placement.nodes;
        let instances = self.placement.members().instances();
        let fault = Targets::example(nodes).bind(template);
        faults::check_fault(
            self.campaign,
            self.placement.system,
            self.placement.protocol,
            &fault,
            &instances,
        )?;
        schedule::check_targets(&fault, nodes, &instances, &PLACEHOLDERS)
    }

    /// The choices of `fault = "any"`: faults of the trial's other kinds, or else partitions, kills and pauses.
    fn any_faults(&self) -> Result<Vec<FaultTemplate>, String> {
        // A step has its own duration, which could exceed these bounds. A second packet fault would replace
        // that of a slow node.
        let is_free = |kind: &FaultKind| {
            let settings = self.options.of(kind);
            *kind != FaultKind::Packets && settings.max_duration.or(settings.max_skew).is_none()
        };
        let time = self.load.time_limit.0;
        let drawn = if self.kinds.iter().any(|kind| *kind != FaultKind::Scenarios && is_free(kind)) {
            self.drawing.options(self.kinds, drawn_time(self.kinds, time)).draw(self.options, self.are_named)
        } else {
            let Placement { system, protocol, nodes, .. } = self.placement;
            let is_possible = |kind: &FaultKind| {
                kind.nodes_min() <= nodes.len()
                    && faults::check_kind(self.campaign, system, protocol, kind).is_ok()
            };
            let usual = [FaultKind::Partition, FaultKind::Kill, FaultKind::Pause];
            let kinds: Vec<FaultKind> = usual.into_iter().filter(is_possible).collect();
            let options =
                fault_settings::options(self.campaign, protocol, &kinds, nodes).map_err(|why| why.what)?;
            self.drawing.options(&kinds, time).draw(&options, self.are_named)
        };
        let drawn = drawn.into_iter().map(|timed| timed.fault);
        let free = drawn.filter(|fault| fault.name().parse().is_ok_and(|kind| is_free(&kind)));
        let choices: Vec<_> = free.take(CHOICES_MAX).map(|fault| FaultTemplate::new(fault, None)).collect();
        if choices.is_empty() {
            Err("there is no fault for `any` to choose from".into())
        } else {
            Ok(choices)
        }
    }
}

/// The shortest TCP retransmission timeout between the nodes, unless it is the kernel's.
pub(super) fn rto_min(
    campaign: &Campaign,
    scenarios: Option<&ScenarioPlan>,
) -> Result<Option<Span>, Impossible> {
    let is_local = campaign.testbed().can().isolation.is_ok();
    let mut steps = scenarios.iter().flat_map(|plan| &plan.scenarios).flat_map(|it| &it.steps);
    match campaign.rto_min {
        None => Ok((is_local && steps.any(|step| step.ramp().is_some())).then_some(RTO_MIN)),
        Some(_) if !is_local => Err(impossible("rto-min", "only the routes of local nodes can be changed")),
        Some(time) if (1..=10_000).contains(&time.0.as_millis()) => Ok(Some(time)),
        Some(_) => Err(impossible("rto-min", "must be from 1ms to 10s")),
    }
}

/// The selected scenarios by name, each with whether it must hit. The campaign's own hide those of the library.
fn selected(campaign: &Campaign) -> Result<BTreeMap<&str, (&ScenarioTable, bool)>, Impossible> {
    let mut names: Vec<&str> = campaign.scenarios.iter().map(String::as_str).collect();
    if names.is_empty() {
        names.extend(campaign.scenario.keys().map(String::as_str));
    }
    let mut selected = BTreeMap::new();
    if !campaign.has_scenarios() || campaign.scenarios.iter().any(|name| name == LIBRARY) {
        selected.extend(BUILTIN.library.iter().map(|(name, table)| (name.as_str(), (table, false))));
        names.retain(|name| *name != LIBRARY);
    }
    for name in names {
        let all = campaign.scenario.iter().chain(BUILTIN.all());
        let (_, table) = all.clone().find(|(known, _)| *known == name).ok_or_else(|| {
            let known: Vec<&str> = all.map(|(name, _)| name.as_str()).collect();
            let what =
                format!("unknown scenario `{name}`: expected one of {}, or `{LIBRARY}`", known.join(", "));
            impossible("scenarios", what)
        })?;
        selected.insert(name, (table, true));
    }
    Ok(selected)
}
