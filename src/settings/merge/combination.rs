//! Joins several known systems into one cluster, for an application that uses them all.
//!
//! Each system gets its own node, which has the system's name, and its programs become roles. A fault on a node therefore
//! affects one system, and the result is a campaign that a user could have written.

use super::binary;
use crate::settings::layers::{self, Table};
use crate::settings::selection::Selection;
use crate::settings::source::Source;
use crate::settings::{Campaign, CampaignError, fields, since, versions};
use elenchus_core::quantity::Span;
use elenchus_systems::described::description::START_TIMEOUT;
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;
use std::time::Duration;

/// The keys of `[cluster]` that describe the whole cluster. All others describe its programs.
const OF_CLUSTER: [&str; 7] =
    ["role", "client", "membership", "setup", "audit", "assumptions", "start-timeout"];
/// The top-level keys that apply to a command too. The first system decides them.
const OF_FIRST: [&str; 2] = ["time-limit", "nemesis-interval"];
/// The flags and keys that would have to say which system they mean.
const AMBIGUOUS_FLAGS: [&str; 6] = ["--binary", "--upgrade-to", "--hosts", "--at", "--compose", "--image"];
const AMBIGUOUS_KEYS: [&str; 7] = [
    "nodes",
    "cluster.upgrade",
    "cluster.hosts",
    "cluster.external",
    "cluster.compose",
    "cluster.kubernetes",
    "cluster.image",
];

/// One of several known systems.
#[derive(Debug)]
pub(in crate::settings) struct Member {
    pub name: &'static str,
    /// Its campaign, without the variants.
    pub entry: Table,
    /// Its program, once that has been found, and the version that it has printed.
    pub binary: Option<String>,
    pub version: Option<String>,
}

/// What a member adds to the cluster.
struct Part {
    system: &'static str,
    nodes: Vec<String>,
    roles: Map<String, Value>,
    client_port: Value,
    /// The variables of the application, whose placeholders refer to this system.
    variables: Map<String, Value>,
    /// The member's whole campaign.
    campaign: Value,
}

impl Source {
    /// The names of its known systems, if it has several.
    pub fn members(&self) -> Vec<&'static str> {
        self.members.iter().map(|member| member.name).collect()
    }

    /// Puts the program of one of those into the campaign, with the settings for its version.
    pub fn set_program(
        &mut self,
        system: &str,
        binary: Option<String>,
        version: Option<String>,
    ) -> Result<(), CampaignError> {
        if let Some(member) = self.members.iter_mut().find(|member| member.name == system) {
            member.binary = binary;
            member.version = version;
        }
        self.base = self.combined()?;
        Ok(())
    }

    /// The campaign of all members together.
    pub(in crate::settings) fn combined(&self) -> Result<Table, CampaignError> {
        let mut parts = Vec::new();
        for member in &self.members {
            parts.push(Part::of(member.name, self.fitted(member)?));
        }
        check_pairs(&parts).map_err(|why| CampaignError::Invalid(format!("system: {why}")))?;
        Ok(layers::from_json(&campaign(&parts)).as_table().cloned().unwrap_or_default())
    }

    /// The campaign of a member, for the program that is installed.
    fn fitted(&self, member: &Member) -> Result<Value, CampaignError> {
        let mut table = member.entry.clone();
        let version = member.version.as_deref().and_then(versions::version_in);
        for layer in since::take(&mut table, version.as_deref()).map_err(|error| self.invalid(error))? {
            layers::apply(&mut table, layer, &member.entry).map_err(|error| self.invalid(error))?;
        }
        binary::fill(&mut table, member.binary.as_deref(), &self.directory);
        Ok(layers::to_json(&table).into())
    }

    /// Refuses what has a meaning only for a single system.
    pub(super) fn check_combination(
        &self,
        selection: &Selection,
        flags: &Campaign,
    ) -> Result<(), CampaignError> {
        if self.members.is_empty() {
            return Ok(());
        }
        let layers = [self.overlay.clone(), selection.layer()];
        let has_command = layers.iter().any(|layer| fields::APPLICATION_COMMAND.is_set(layer));
        if !has_command && selection.command.is_empty() && !selection.is_up {
            return Err(CampaignError::Invalid(
                "system: a workload tests one system at a time; name only one, or add your application as `-- COMMAND`"
                    .into(),
            ));
        }
        let variant = selection.variant.as_deref().or(self.chosen());
        let is_of_system = |name: &str| name != "default" && !self.variants.contains_key(name);
        let mut given = Vec::from_iter(selection.flags().into_iter().map(|(flag, _)| flag));
        given.retain(|flag| AMBIGUOUS_FLAGS.contains(flag));
        given.extend(flags.nodes.is_some().then_some("--nodes"));
        given.extend(variant.is_some_and(is_of_system).then_some("variant"));
        let is_set = |key: &&str| layers.iter().any(|layer| layers::get(layer, key).is_some());
        given.extend(AMBIGUOUS_KEYS.into_iter().filter(is_set));
        let Some(ambiguous) = given.first() else { return Ok(()) };
        Err(CampaignError::Invalid(format!(
            "{ambiguous}: applies only to a single system. Several run on this machine, each from its installed program \
             and on as few nodes as it needs; to change one, set the keys of its role, as in `cluster.role.NAME.command`"
        )))
    }
}

impl Part {
    fn of(system: &'static str, campaign: Value) -> Part {
        let nodes = match campaign["about"]["nodes-min"].as_u64() {
            Some(count @ 2..) => (1..=count).map(|number| format!("{system}{number}")).collect(),
            _ => vec![system.to_owned()],
        };
        let roles = roles(system, &campaign["cluster"], &nodes);
        let serving = roles.iter().find(|(_, role)| role["clients"] == true);
        let client_port = serving.map_or(Value::Null, |(_, role)| role["ports"]["client"].clone());
        let serving_role = serving.map_or(system, |(name, _)| name);
        let mut variables = members_of(&campaign["application"]["env"]);
        for variable in variables.values_mut() {
            // Otherwise the placeholders would be those of the first system.
            if let Value::String(text) = variable
                && text.replace("${", "").contains('{')
            {
                *text = format!("{{first.{serving_role}:{text}}}");
            }
        }
        Part { system, nodes, roles, client_port, variables, campaign }
    }

    fn is_external(&self) -> bool {
        self.campaign["cluster"]["external"] == true
    }

    fn start_timeout(&self) -> Duration {
        let written = serde_json::from_value::<Span>(self.campaign["cluster"]["start-timeout"].clone());
        written.map_or(START_TIMEOUT, |span| span.0)
    }
}

/// The programs of a system as roles on these nodes. A system without roles gets one of its own name.
fn roles(system: &str, cluster: &Value, nodes: &[String]) -> Map<String, Value> {
    let mut shared = members_of(cluster);
    shared.retain(|key, _| !OF_CLUSTER.contains(&key.as_str()));
    let mut roles = members_of(&cluster["role"]);
    if roles.is_empty() {
        roles.insert(system.into(), json!({ "clients": true }));
    }
    for role in roles.values_mut() {
        let count = role["nodes"].as_u64().map_or(nodes.len(), |count| nodes.len().min(count as usize));
        let mut keys = shared.clone();
        add_own_keys(&mut keys, members_of(role));
        keys.insert("system".into(), system.into());
        keys.insert("nodes".into(), json!(nodes[..count]));
        // A single server has no election, and must not pass for the leader of another system.
        if nodes.len() == 1 {
            keys.remove("leader");
        }
        // The cluster has one `setup`, but each role has a `wait`, which runs at the same point.
        if role["clients"] == true && cluster["setup"].is_object() {
            keys.insert(
                "wait".into(),
                [items_of(&role["wait"]), items_of(&cluster["setup"]["run"])].concat().into(),
            );
        }
        *role = keys.into();
    }
    roles
}

/// Adds the keys of a role to those that all roles share. Its `env` and `files` extend theirs.
fn add_own_keys(shared: &mut Map<String, Value>, own: Map<String, Value>) {
    for (key, value) in own {
        match (shared.get_mut(&key), value) {
            (Some(Value::Object(below)), Value::Object(above)) => below.extend(above),
            (_, value) => _ = shared.insert(key, value),
        }
    }
}

/// Says why two of these systems cannot be in one cluster, if that is so.
fn check_pairs(parts: &[Part]) -> Result<(), String> {
    if let Some(part) = parts.iter().find(|part| part.is_external()) {
        return Err(format!(
            "`{}` stands for a running server, so it cannot be started beside others",
            part.system
        ));
    }
    for (position, one) in parts.iter().enumerate() {
        for other in &parts[position + 1..] {
            let why = if one.client_port == other.client_port {
                format!("both would replace `localhost:{}`", one.client_port)
            } else if let Some(role) = one.roles.keys().find(|role| other.roles.contains_key(*role)) {
                format!("both run `{role}`")
            } else if one.nodes.len() > 1 && other.nodes.len() > 1 {
                "both need several nodes, and a trial has only one leader".to_owned()
            } else {
                continue;
            };
            return Err(format!("`{}` and `{}` cannot be combined: {why}", one.system, other.system));
        }
    }
    Ok(())
}

fn campaign(parts: &[Part]) -> Value {
    let all_items = |pointer: &str| {
        let mut all = Vec::new();
        for item in parts.iter().filter_map(|part| part.campaign.pointer(pointer)).flat_map(items_of) {
            if !all.contains(&item) {
                all.push(item);
            }
        }
        all
    };
    let systems = Vec::from_iter(parts.iter().map(|part| part.system));
    let summaries =
        Vec::from_iter(parts.iter().filter_map(|part| part.campaign["about"]["summary"].as_str()));
    let mut overrides = Vec::new();
    for part in parts {
        let own = items_of(&part.campaign["about"]["overrides"]);
        overrides.extend(own.iter().filter_map(Value::as_str).map(|what| format!("{}: {what}", part.system)));
    }
    let mut campaign = json!({
        "name": systems.join("-"),
        "nodes": Vec::from_iter(parts.iter().flat_map(|part| &part.nodes)),
        "requires": all_items("/requires"),
        "log-pattern": all_items("/log-pattern"),
        "about": { "summary": summaries.join("; "), "overrides": overrides },
        "cluster": {
            "role": Map::from_iter(parts.iter().flat_map(|part| part.roles.clone())),
            // Their install steps run one after the other.
            "start-timeout": Span(parts.iter().map(Part::start_timeout).sum()),
            "assumptions": all_items("/cluster/assumptions"),
            "audit": { "expected-exits": all_items("/cluster/audit/expected-exits") },
        },
        "application": { "env": variables(parts) },
    });
    for key in OF_FIRST {
        if let Some(value) = parts.iter().find_map(|part| part.campaign.get(key)) {
            campaign[key] = value.clone();
        }
    }
    campaign
}

/// If two systems set a variable, the first one wins. The other keeps its value in the variables that refer to it, so
/// that `MYSQL_URL` leads to MySQL even if `DATABASE_URL` leads to PostgreSQL.
fn variables(parts: &[Part]) -> BTreeMap<String, Value> {
    let mut all = BTreeMap::new();
    for part in parts {
        let (lost, kept): (Vec<_>, Vec<_>) =
            part.variables.clone().into_iter().partition(|(name, _)| all.contains_key(name));
        for (name, mut variable) in kept {
            for (referred, value) in &lost {
                if let (Value::String(text), Value::String(value)) = (&mut variable, value) {
                    *text = text.replace(&format!("${{{referred}}}"), value);
                }
            }
            all.insert(name, variable);
        }
    }
    all
}

fn members_of(table: &Value) -> Map<String, Value> {
    table.as_object().cloned().unwrap_or_default()
}

fn items_of(list: &Value) -> Vec<Value> {
    list.as_array().cloned().unwrap_or_default()
}
