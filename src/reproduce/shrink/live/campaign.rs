//! The campaign file of a candidate: the trial's settings, with other faults and another time limit.

use super::candidate::Candidate;
use super::reductions::Reduction;
use super::{old_stores, original};
use crate::files::{self, file};
use crate::plan::{CampaignPlan, SETTINGS, TrialSpec};
use crate::registry::Registry;
use crate::settings::quantity::Span;
use crate::settings::{Campaign, old_keys, toml_text};
use elenchus_core::fault::{Cut, Fault, Target};
use elenchus_core::process::NodeId;
use elenchus_workloads::custom::{CustomSpec, Model};
use serde_json::{Map, Value, json};
use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

/// The keys of a plan that are not those of the original, on purpose.
const REPLACED: &str = "name again build seed server time-limit leave-running nemesis nemesis-named \
    nemesis-options nemesis-interval drawn schedule scenarios command-faults audit failover-time soft-time-limit \
    fail-fast steps";

/// The settings that a candidate replaces, and those that have already had their effect on the plan's `cluster`.
const REMOVED: &str = "seed test-count time-limit leave-running nemesis nemesis-interval schedule scenario \
    scenarios about session-isolation sudo username ssh-private-key strict-host-key-checking failover-time \
    soft-time-limit fail-fast";
const SETTINGS_BYTES_MAX: u64 = 64 << 20;

/// The campaign of a trial, without its faults and its time limit.
pub(crate) struct Template {
    plan: TrialSpec,
    keys: Vec<(String, Value)>,
    /// The keys of the plan that the campaign cannot repeat, as for a trial of an earlier version.
    pub differences: Vec<String>,
    reductions: Vec<Reduction>,
}

impl Template {
    /// The campaign of the trial in `directory`. A table model is written into `out`, which is an absolute path.
    pub fn new(
        registry: &Registry,
        (plan, directory): (&TrialSpec, &Path),
        out: &Path,
    ) -> Result<Template, String> {
        plan.require_secrets()
            .map_err(|missing| format!("{}: {missing}", directory.join(file::PLAN).display()))?;
        let resolved = resolved_keys(plan, out)?;
        let with =
            |keys| Template { plan: plan.clone(), keys, differences: Vec::new(), reductions: Vec::new() };
        let edited =
            edited_settings(plan, directory, &resolved).map(|keys| with(keys).compared(registry, directory));
        // The plan is what ran and what the user has permitted, so it decides if the two disagree.
        match edited {
            Some(Ok(edited)) if edited.differences.is_empty() => return Ok(edited),
            // Every release with applications has stored their settings.
            Some(edited) if plan.application.is_some() => return edited,
            _ => {}
        }
        let mut reversed = with(old_stores::required_keys(registry, plan, resolved));
        reversed.keys.extend(old_stores::optional_keys(&comparable(plan), &reversed.planned(registry, &[])?));
        reversed.keys.extend(audit_keys(plan));
        reversed.compared(registry, directory)
    }

    /// Finds its differences, and the settings that it can do without.
    fn compared(mut self, registry: &Registry, directory: &Path) -> Result<Template, String> {
        let wanted = comparable(&self.plan);
        let planned = self.planned(registry, &[])?;
        let differs =
            |key: &&String| !REPLACED.split(' ').any(|it| it == *key) && wanted[*key] != planned[*key];
        let keys: BTreeSet<&String> =
            [&wanted, &planned].into_iter().flat_map(|it| it.as_object()).flat_map(Map::keys).collect();
        self.differences = keys.into_iter().filter(differs).cloned().collect();
        self.reductions = Reduction::all((&self.plan, directory), &self.keys);
        let is_possible = |name: &String| self.planned(registry, std::slice::from_ref(name)).is_ok();
        let possible = Vec::from_iter(self.reductions().into_iter().filter(is_possible));
        self.reductions.retain(|reduction| possible.contains(&reduction.name));
        Ok(self)
    }

    /// The names of the settings that a candidate can drop.
    pub(super) fn reductions(&self) -> Vec<String> {
        self.reductions.iter().map(|reduction| reduction.name.clone()).collect()
    }

    fn planned(&self, registry: &Registry, dropped: &[String]) -> Result<Value, String> {
        let candidate = Candidate::new(1_000, []).at_calls(self.plan.call_faults()).without(dropped);
        let campaign = Campaign::parse(&self.written(&candidate, |_| {})).map_err(|e| e.to_string());
        let plan =
            campaign.and_then(|it| CampaignPlan::of(registry, &it, 0, None).map_err(|e| e.to_string()));
        plan.map(|plan| comparable(&plan.trials[0]))
            .map_err(|why| format!("the trial cannot run again here: {why}"))
    }

    /// The campaign file of a candidate, without the secrets of the command line.
    pub(super) fn text(&self, candidate: &Candidate) -> String {
        self.written(candidate, elenchus_secrets::withhold)
    }

    /// The same, with this `change` to the value of each key.
    fn written(&self, candidate: &Candidate, change: fn(&mut Value)) -> String {
        let span = |ms| Span(Duration::from_millis(ms));
        // The planner refuses the definition of a command that is not used.
        let mut nemesis = json!({ "faults": "none" });
        for name in candidate.faults.iter().map(|timed| timed.fault.name()) {
            if let Some(command) = self.plan.command_faults.get(name) {
                nemesis[name] = json!(command);
            }
        }
        let nemesis = if nemesis == json!({ "faults": "none" }) { json!("none") } else { nemesis };
        let mut reduced = self.keys.clone();
        let dropped = self.reductions.iter().filter(|reduction| candidate.dropped.contains(&reduction.name));
        dropped.for_each(|reduction| reduction.apply(&mut reduced));
        match reduced.iter_mut().find(|(key, _)| key == "application") {
            Some((_, application)) if self.plan.has_call_faults() => {
                application["call-faults"] = json!(candidate.call_faults);
            }
            _ => reduced.push(("time-limit".to_owned(), json!(span(candidate.limit_ms)))),
        }
        reduced.push(("nemesis".to_owned(), nemesis));
        reduced.iter_mut().for_each(|(_, value)| change(value));
        let (tables, keys): (Vec<_>, Vec<_>) =
            reduced.iter().map(|(key, value)| (key, value)).partition(|(_, value)| value.is_object());
        let mut text = toml_text::table("", keys);
        let mut faults: Vec<_> = candidate.faults.iter().collect();
        faults.sort_by_key(|timed| timed.at_ms);
        for timed in faults {
            let (at, lasts) = (span(timed.at_ms), span(timed.lasts_ms));
            let fault = toml_text::inline(&short_form(&timed.fault, &self.plan.nodes));
            text += &format!("\n[[schedule]]\nat = \"{at}\"\nfor = \"{lasts}\"\nfault = {fault}\n");
        }
        text + &toml_text::table("", tables)
    }
}

/// A plan as JSON, without what depends on where its campaign file is.
fn comparable(plan: &TrialSpec) -> Value {
    let mut plan = plan.clone();
    plan.cluster.iter_mut().for_each(|cluster| cluster.campaign.clear());
    plan.checkers.iter_mut().for_each(|checker| checker.directory = checker.directory.components().collect());
    json!(plan)
}

/// The trial's `settings.toml`, if it has one, without its faults and with the `resolved` keys.
fn edited_settings(
    plan: &TrialSpec,
    directory: &Path,
    resolved: &Map<String, Value>,
) -> Option<Vec<(String, Value)>> {
    let text = files::read_limited(&directory.join(SETTINGS), SETTINGS_BYTES_MAX).ok()?;
    let mut keys: Map<String, Value> = toml::from_slice(&text).ok()?;
    keys.retain(|key, _| !REMOVED.split(' ').any(|it| it == key));
    keys.values_mut().for_each(elenchus_secrets::restore);
    keys.extend(resolved.clone());
    keys.extend(audit_keys(plan));
    // Scenarios change these defaults.
    keys.insert("rto-min".into(), json!(plan.rto_min));
    keys.insert("retry-reads".into(), json!(plan.retry_reads));
    Some(keys.into_iter().filter(|(_, value)| *value != json!([])).collect())
}

/// The keys that give a candidate the trial's audit. By default, its fewer faults would decide what is restarted.
fn audit_keys(plan: &TrialSpec) -> Vec<(String, Value)> {
    let Some(audit) = &plan.audit else { return Vec::new() };
    let restart = if audit.restart.is_empty() { json!(["none"]) } else { json!(audit.restart) };
    let keys = [
        ("audit", json!(true), audit.strict),
        (
            "final-restart",
            restart,
            plan.application.is_none() && plan.requires_audit() || !audit.restart.is_empty(),
        ),
        ("accept", json!(plan.accept), !plan.accept.is_empty()),
    ];
    keys.into_iter().filter(|(.., is_needed)| *is_needed).map(|(key, value, _)| (key.into(), value)).collect()
}

/// The keys that only the plan has in full: with their secrets, and with the paths and users that were found.
fn resolved_keys(plan: &TrialSpec, out: &Path) -> Result<Map<String, Value>, String> {
    let name =
        Some(format!("{}-shrunk", plan.name.trim_end_matches("-shrunk"))).filter(|name| name.len() <= 200);
    let workload = plan.custom_workload.as_ref().map(|spec| custom_workload(spec, plan, out)).transpose()?;
    let mut cluster = json!(plan.cluster);
    if let Value::Object(keys) = &mut cluster {
        keys.retain(|key, value| {
            key == "audit" || key != "campaign" && ![json!([]), json!({})].contains(value)
        });
    }
    let checkers = plan.checkers.iter().filter(|program| !program.test_program).map(|program| {
        let mut table =
            json!({ "name": program.name, "command": program.command, "timeout": program.timeout });
        if program.live {
            table["live"] = true.into();
        }
        table
    });
    let keys = [
        ("name", json!(name)),
        ("campaign-directory", json!(directory(plan, &cluster)?)),
        ("workload", workload.unwrap_or_else(|| json!(plan.application.is_none().then_some(&plan.workload)))),
        ("application", json!(plan.application)),
        ("requires", json!(plan.requires)),
        ("log-pattern", plan.log_patterns.iter().map(|pattern| json!({ "pattern": pattern })).collect()),
        ("checker", checkers.collect()),
        ("cluster", cluster),
    ];
    Ok(keys.into_iter().map(|(key, value)| (key.to_owned(), value)).collect())
}

/// The directory of the original campaign, if the trial may use files in it.
fn directory<'p>(plan: &'p TrialSpec, cluster: &Value) -> Result<Option<&'p Path>, String> {
    let text = json!([cluster, plan.command_faults, plan.application]).to_string();
    let has_paths =
        ["{campaign}", "\"upload\":", "\"control\":", "\"ssh\":"].iter().any(|it| text.contains(it));
    let of_cluster = plan.cluster.as_ref().filter(|_| has_paths).map(|cluster| Path::new(&cluster.campaign));
    let of_checker = plan.checkers.iter().find(|checker| !checker.test_program);
    match of_cluster.or(of_checker.map(|checker| &*checker.directory)) {
        Some(missing) if !missing.is_dir() => Err(format!(
            "the trial uses files in {}, which no longer exists; restore it, or correct the path in plan.json",
            missing.display()
        )),
        directory => Ok(directory),
    }
}

fn custom_workload(spec: &CustomSpec, plan: &TrialSpec, out: &Path) -> Result<Value, String> {
    let model = match &spec.model {
        None => Value::Null,
        Some(Model::BuiltIn(name)) => json!(name),
        Some(Model::Program(program)) => json!(program.path()),
        Some(Model::Table(text)) => {
            let path = out.join(if text.trim_start().starts_with('{') { "model.json" } else { "model.toml" });
            files::write_verbatim(&path, text.as_bytes())
                .map_err(|e| format!("cannot write {}: {e}", path.display()))?;
            json!(path.to_string_lossy())
        }
    };
    let mut table = json!(spec);
    (table["operation"], table["model"]) = (table["operations"].take(), model);
    // TOML has no null. Only a generator's final operations can contain one, and planning appends those again.
    if let Some(finals) = table.get_mut("final").and_then(Value::as_array_mut) {
        let is_writable = |operation: &&Value| !contains_null(&operation["value"]);
        let writable = finals.iter().take_while(is_writable).count();
        finals.truncate(writable);
    }
    let generator = table["generator"].take();
    let live_check = plan.checkers.iter().find_map(|checker| checker.test_program());
    table["program"] = live_check.map_or(generator, |path| json!(path));
    Ok(table)
}

/// Whether a list or a table has a null at any depth.
fn contains_null(value: &Value) -> bool {
    let items = value.as_array().into_iter().flatten();
    let members = value.as_object().into_iter().flat_map(Map::values);
    items.chain(members).any(|inner| inner.is_null() || contains_null(inner))
}

/// A fault as users write it.
fn short_form(fault: &Fault, nodes: &[NodeId]) -> Value {
    let mut long = json!(fault);
    let mut body =
        long.as_object_mut().and_then(|it| it.values_mut().next()).map(Value::take).unwrap_or_default();
    if let Some(old) = old_keys::of_mode(fault.name()) {
        body["mode"] = body[old].take();
    }
    // The name of a command fault becomes its key.
    body["name"] = Value::Null;
    if let Some(Target::Nodes(named)) = fault.nodes() {
        body["nodes"] = json!(named);
    }
    if let Some((_, Cut::Links(_))) = fault.partition() {
        // The roles of a random partition only served to choose its links.
        body["roles"] = Value::Null;
    }
    let list = |side: Vec<NodeId>| side.iter().map(NodeId::as_str).collect::<Vec<_>>().join(",");
    let is_plain = |node: &NodeId| !node.as_str().contains(['|', '>', ',', '*', ' ']);
    let cut = match fault.partition() {
        Some((_, Cut::Primaries { companions })) if companions.is_empty() => Some("primaries".to_owned()),
        Some((_, Cut::Links(links))) if nodes.iter().all(is_plain) => {
            let sides = nodes.first().and_then(|first| original::sides(links, first, nodes));
            sides.map(|(near, far)| format!("{}|{}", list(near), list(far)))
        }
        _ => None,
    };
    if let Some(cut) = cut {
        (body["cut"], body["shape"]) = (json!(cut), Value::Null);
    }
    json!({ fault.name(): body })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::preflight::setup::{Reach, Setup};
    use crate::settings::selection::Selection;
    use elenchus_core::fault::Shape;
    use elenchus_nemeses::TimedFault;

    /// The shape is only a label, and neither the order nor the roles of links mean anything.
    fn normal(mut timed: TimedFault) -> TimedFault {
        if let Some((shape, cut)) = timed.fault.partition_mut() {
            *shape = Shape::One;
            if let Cut::Links(links) = cut {
                links.sort();
                timed.fault.roles.clear();
            }
        }
        timed
    }

    /// Checks that the campaign of a plan, with the plan's faults as its schedule, gives the same plan: from its
    /// stored settings, and from the plan alone.
    #[track_caller]
    fn round_trip(registry: &Registry, plan: &TrialSpec) {
        let [trial, old] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        crate::plan::store_plan(plan, trial.path()).unwrap();
        let [edited, reversed] = [&trial, &old].map(|directory| {
            let template = Template::new(registry, (plan, directory.path()), old.path());
            template.unwrap_or_else(|e| panic!("{}: {e}", plan.again))
        });
        let settings = edited_settings(plan, trial.path(), &resolved_keys(plan, old.path()).unwrap());
        assert_eq!(Some(&edited.keys), settings.as_ref(), "{}: the settings were not used", plan.again);
        [edited, reversed].iter().for_each(|template| repeats(registry, plan, template));
    }

    #[track_caller]
    fn repeats(registry: &Registry, plan: &TrialSpec, template: &Template) {
        assert!(template.differences.is_empty(), "{}: {:?}", plan.again, template.differences);
        let faults = plan.drawn_faults(false).into_iter().chain(plan.schedule.clone());
        let mut candidate = Candidate::new(plan.time_limit.0.as_millis() as u64, faults);
        candidate.faults.sort_by_key(|timed| timed.at_ms);
        let text = template.text(&candidate);
        let again = CampaignPlan::of(registry, &Campaign::parse(&text).expect(&text), 1, None).expect(&text);
        let schedules = [&again.trials[0].schedule, &candidate.faults];
        let [written, wanted] = schedules.map(|it| it.iter().cloned().map(normal).collect::<Vec<_>>());
        assert_eq!(written, wanted, "{text}");
    }

    #[test]
    #[ignore = "long: plans every variant several times"]
    fn every_known_system_and_variant_is_written_back() {
        let registry = Registry::builtin();
        for entry in crate::settings::catalogue::with_servers() {
            let flags = Campaign { system: Some(entry.name.into()), ..Campaign::default() };
            let setup =
                |selection: &Selection| Setup::new(&registry, None, (&flags, selection), Reach::ThisMachine);
            for variant in
                setup(&Selection::default()).unwrap().source.variants().iter().chain([&"default".into()])
            {
                let setup = setup(&Selection::default().with_variant(variant)).unwrap();
                round_trip(&registry, &setup.plan(1).unwrap().trials[0]);
            }
        }
    }

    #[test]
    fn settings_that_contradict_the_plan_are_not_run() {
        let (registry, trial) = (Registry::builtin(), tempfile::tempdir().unwrap());
        let plan = CampaignPlan::of(&registry, &Campaign::default(), 1, None).unwrap().trials.remove(0);
        for text in ["rate = 7", "key-prefix = 'a'", "rate = 'x'", "["] {
            std::fs::write(trial.path().join(SETTINGS), text).unwrap();
            repeats(
                &registry,
                &plan,
                &Template::new(&registry, (&plan, trial.path()), trial.path()).unwrap(),
            );
        }
    }

    #[test]
    fn every_example_is_written_back() {
        let (registry, mut count) = (Registry::builtin(), 0);
        let examples = std::fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("examples")).unwrap();
        for file in examples.flatten().flat_map(|it| std::fs::read_dir(it.path())).flatten().flatten() {
            // Other files are no campaigns, and some examples need programs or users that may be missing.
            let (path, flags) = (file.path(), (&Campaign::default(), &Selection::default()));
            let setup = Setup::new(&registry, Some(&path), flags, Reach::ThisMachine);
            let Ok(plan) = setup.and_then(|setup| setup.plan(1)) else { continue };
            if !plan.trials[0].testbed().can().replay {
                round_trip(&registry, &plan.trials[0]);
                count += 1;
            }
        }
        assert!(count >= 10, "only {count} examples were planned");
    }

    #[test]
    fn every_setting_of_the_bundled_cluster_is_written_back() {
        let registry = Registry::builtin();
        for text in [
            "nemesis = 'all,connections'\ntime-limit = '200s'\nbug = ['stale-read']\ntrace = 'roles'\nvalues = 'small'",
            "protocol = 'quorum'\nquorums = [2, 2]\nnodes = ['a', 'b', 'c']\nisolation = 'proxy'\nconverges = false",
            "nemesis = 'scenarios'\nrequire-progress = true\nprogress-within = '7s'\ntolerates = 1\nok-min = '0.7%'",
            "require-recovery = true\non-crash = 'fail'\nsilence-max = '1m'\ncheck-timeout = '1s'\n\
             check-memory = '300MiB'\nlog-pattern = [{ pattern = 'a\\d' }]\nrequires = ['sh']",
            "system = 'memory'\nworkload = 'wr'\nkey-count = 3\nconsistency = 'serializable'\n\
             transaction-isolation = 'read-committed'",
        ] {
            let plan = CampaignPlan::of(&registry, &Campaign::parse(text).unwrap(), 1, None).expect(text);
            round_trip(&registry, &plan.trials[0]);
        }
    }
}
