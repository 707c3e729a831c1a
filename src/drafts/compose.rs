//! Drafts a campaign for a compose file, for `elenchus init --compose`.

use crate::preflight::layout::{self, Layout, Wanted};
use crate::settings::source::UNDECIDED;
use crate::settings::{catalogue, templates, toml_text};
use elenchus_core::outcome::Cause;
use elenchus_systems::catalogue::ENTRIES;
use elenchus_systems::described::description::Compose;
use serde_json::{Value, json};
use std::path::Path;

/// The variable that selects the profiles of a compose file.
const PROFILES: &str = "COMPOSE_PROFILES";

/// The text of a campaign file in this directory. `name` is a known system, or a template for another one.
pub(crate) fn campaign(file: &Path, name: Option<&str>, directory: &Path) -> Result<String, Cause> {
    let system = name.and_then(catalogue::named).map(|entry| entry.name);
    let is_own =
        name.is_some_and(|name| name != templates::STARTERS[0].name && templates::named(name).is_some());
    if let Some(name) = name.filter(|_| system.is_none() && !is_own) {
        let known = Vec::from_iter(ENTRIES.iter().map(|entry| entry.name)).join(", ");
        return Err(format!(
            "--compose: unknown system `{name}`; expected exec for your own, or one of {known}"
        )
        .into());
    }
    let absolute = file.canonicalize().map_err(|error| format!("{}: {error}", file.display()))?;
    let compose: Compose = serde_json::from_value(json!({ "file": absolute.to_str() }))
        .map_err(|_| "the path is not valid UTF-8")?;
    let (model, profiles) = layout::read(&compose)?;
    model.warnings().iter().for_each(|warning| message!("warning: {warning}"));
    let unnamed = if is_own { Wanted::Own } else { Wanted::Any };
    let mut layout = Layout::of(&model, system.map_or(unnamed, Wanted::Known));
    ask_about_client(&mut layout);
    layout.questions.iter().for_each(|question| message!("undecided: {question}"));
    let directory = Path::new(".").join(directory).canonicalize().unwrap_or_default();
    let mut keys = layout.keys();
    keys["cluster"]["compose"]["file"] = json!(absolute.strip_prefix(directory).unwrap_or(&absolute));
    if let Ok(active) = std::env::var(PROFILES) {
        keys["cluster"]["compose"]["env"][PROFILES] = active.into();
    }
    Ok(text(&layout, keys, &profiles))
}

fn ask_about_client(layout: &mut Layout) {
    if layout.system.is_none() {
        let question = "no known system was recognised: set `client` and `ports.client` in [cluster] (docs/guides/clients.md)";
        layout.questions.push(question.into());
    } else if !layout.login.is_empty() {
        layout.questions.push(format!(
            "the nodes have {}: set the login or TLS in [cluster.client] (docs/guides/clients.md)",
            Vec::from_iter(layout.login.iter().copied()).join(", ")
        ));
    }
}

fn text(layout: &Layout, mut keys: Value, profiles: &[String]) -> String {
    let line = |key: &str, value: &Value| toml_text::table("cluster.", [(&key.to_owned(), value)]);
    let comment = |text: String| toml_text::comments(&[text]);
    let mut text =
        String::from("# Drafted by `elenchus init --compose`; docs/guides/compose.md explains the keys.\n\n");
    if !layout.questions.is_empty() {
        let questions = layout.questions.iter().map(|it| format!("    {},\n", toml_text::inline(&json!(it))));
        text += &format!(
            "# No trial starts until you have settled these and removed the key.\n{UNDECIDED} = [\n"
        );
        text += &(String::from_iter(questions) + "]\n\n");
    }
    match layout.system {
        Some(system) => {
            text += &format!(
                "# The client, the workload, the faults and the probes are those of this entry.\nsystem = \"{system}\"\n"
            )
        }
        None => {
            text += "workload = \"register\"\ntime-limit = \"30s\"\n";
            if keys["nemesis"].is_null() {
                keys["nemesis"] = json!(["partition", "kill", "pause"]);
            }
        }
    }
    text += &line("nemesis", &keys["nemesis"]);
    let cluster = &keys["cluster"];
    if layout.system.is_none() {
        text += "\n[cluster]\n# ports = { client = PORT }   # inside the container\n\
                 # client = { kind = \"exec\", command = [\"{campaign}/client\"] }\n";
    } else if !cluster["ports"].is_null() {
        text += &format!("\n[cluster]\n{}", line("ports", &cluster["ports"]));
    }

    text += "\n[cluster.compose]\n";
    for key in ["file", "nodes", "client-ports", "one-shot", "env"] {
        text += &line(key, &cluster["compose"][key]);
    }
    if !profiles.is_empty() {
        text += &comment(format!(
            "Other services run if `env.{PROFILES}` has their profile: {}",
            profiles.join(", ")
        ));
    }
    if !layout.others.is_empty() {
        text += &comment(format!("These run too, but get no faults: {}", layout.others.join(", ")));
    }
    if !layout.proxies.is_empty() {
        let first = if let [only] = &layout.proxies[..] { only } else { "SERVICE" };
        text += &comment(format!(
            "Clients connect to the nodes, and bypass these proxies: {}",
            layout.proxies.join(", ")
        ));
        text += "# To go through one, list the nodes in a role under [cluster.role], and add:\n";
        text += &comment(format!(
            "balancer = {{ nodes = [\"{first}\"], clients = true, faults = false, ports.client = PORT }}"
        ));
    }
    if let Some(roles) = cluster["role"].as_object() {
        text += "\n[cluster.role]\n";
        text.extend(roles.iter().map(|(name, role)| format!("{name} = {}\n", toml_text::inline(role))));
    }
    text
}
