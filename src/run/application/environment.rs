//! The environment variables by which an application finds the cluster.

use super::Services;
use super::protocol::TRIAL_VARIABLE;
use crate::run::compose::application::host_of;
use crate::settings::application::{Application, Variable};
use elenchus_core::random::Seed;
use elenchus_host::redirect::Redirects;
use elenchus_systems::described::gateway::Gateway;
use elenchus_systems::exec::Node;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::Path;

const LEADER_VARIABLE: &str = "ELENCHUS_LEADER";

/// How the processes of an application differ from those that the user starts.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Environment {
    /// The variables that the known system or the campaign declares.
    pub declared: BTreeMap<String, String>,
    /// Those that every cluster has.
    pub general: BTreeMap<String, String>,
    /// Those that would lead a driver elsewhere.
    pub unset: Vec<String>,
    pub redirects: Redirects,
}

impl Environment {
    pub(super) fn of(
        application: &Application,
        gateway: &Gateway,
        services: &Services,
        trial: &Path,
        seed: Seed,
    ) -> Environment {
        let mut declared = BTreeMap::new();
        let mut unset = Vec::new();
        for (name, variable) in &application.env {
            match variable {
                Variable::Text(text) => _ = declared.insert(name.clone(), gateway.fill(text)),
                Variable::IsSet(_) => unset.push(name.clone()),
                Variable::OfService { .. } => {}
            }
        }
        for (name, url) in &services.urls {
            let url = through_gateway(url, gateway);
            declared.values_mut().for_each(|text| *text = text.replace(&format!("${{{name}}}"), &url));
            declared.insert(name.clone(), url);
        }
        let mut general = of_nodes(&gateway.nodes);
        if let Some(leader) = gateway.leader.map(|address| address.to_string()) {
            declared
                .values_mut()
                .for_each(|text| *text = text.replace(&format!("${{{LEADER_VARIABLE}}}"), &leader));
            general.insert(LEADER_VARIABLE.into(), leader);
        }
        for worker in &services.workers {
            general
                .extend(worker.address.map(|address| (variable(worker.name.as_str()), address.to_string())));
        }
        general.insert(TRIAL_VARIABLE.into(), trial.to_string_lossy().into_owned());
        if let Ok(program) = std::env::current_exe() {
            general.insert("ELENCHUS".into(), program.to_string_lossy().into_owned());
            // `elenchus fault` must work in a test, even if the user has started this program by its path.
            let mut path =
                Vec::from_iter(std::env::split_paths(&std::env::var_os("PATH").unwrap_or_default()));
            path.extend(program.parent().map(Path::to_owned));
            general.extend(
                std::env::join_paths(path).ok().and_then(|it| Some(("PATH".into(), it.into_string().ok()?))),
            );
        }
        // The order of Python's sets can decide whether a bug shows, so it varies between trials and follows their seeds.
        if application.call_faults.is_some() && std::env::var_os("PYTHONHASHSEED").is_none() {
            general.insert("PYTHONHASHSEED".into(), (seed.0 as u32).to_string());
        }
        Environment { declared, general, unset, redirects: gateway.redirects.clone() }
    }

    /// Puts an item before those that a variable would have.
    pub(super) fn prepend(&mut self, name: &str, item: &str, separator: &str) {
        let is_unset = self.unset.iter().any(|unset| unset == name);
        let inherited = std::env::var(name).ok().filter(|_| !is_unset);
        let variables = if self.declared.contains_key(name) { &mut self.declared } else { &mut self.general };
        let rest = variables.remove(name).or(inherited).filter(|rest| !rest.is_empty());
        let items = Vec::from_iter([item].into_iter().chain(rest.as_deref()));
        variables.insert(name.into(), items.join(separator));
    }

    pub fn variables(&self) -> Vec<(String, String)> {
        self.general.clone().into_iter().chain(self.declared.clone()).collect()
    }

    /// Says which of the user's own variables are replaced, if any. Their values may be secrets.
    pub(crate) fn overridden(&self) -> Option<String> {
        let differs = |(name, value): &(&String, &String)| {
            std::env::var_os(name).is_some_and(|own| own != value.as_str())
        };
        let replaced = self.declared.iter().filter(differs).map(|(name, _)| name);
        let removed = self.unset.iter().filter(|name| std::env::var_os(name).is_some());
        let names = Vec::from_iter(replaced.chain(removed).map(String::as_str));
        (!names.is_empty()).then(|| {
            format!(
                "note: overriding {} from your environment, so that the trial's own cluster is used",
                names.join(", ")
            )
        })
    }
}

/// A URL with the address of a node, as it is for this gateway. Without a port it stays, and relies on the redirects.
fn through_gateway(url: &str, gateway: &Gateway) -> String {
    let replaced = || {
        let host = host_of(url)?;
        let port = url[host.end..].strip_prefix(':')?.split(|c: char| !c.is_ascii_digit()).next()?;
        let end = host.end + 1 + port.len();
        let instead = gateway.redirects.instead_of(url[host.start..end].parse().ok()?)?;
        Some(format!("{}{instead}{}", &url[..host.start], &url[end..]))
    };
    replaced().unwrap_or_else(|| url.to_owned())
}

/// The variable for a node, a port or a service.
fn variable(name: &str) -> String {
    let plain = |c: char| if c.is_ascii_alphanumeric() { c.to_ascii_uppercase() } else { '_' };
    format!("ELENCHUS_{}", String::from_iter(name.chars().map(plain)))
}

/// `ELENCHUS_NODES`, `ELENCHUS_ADDRESSES`, and for each node `ELENCHUS_N1` and `ELENCHUS_N1_PORTNAME`.
fn of_nodes(nodes: &[Node]) -> BTreeMap<String, String> {
    let mut variables = BTreeMap::new();
    for node in nodes {
        for (port, address) in &node.addresses {
            variables.insert(variable(&format!("{}_{port}", node.name)), address.clone());
        }
        let main = node.addresses.get("client").or(node.addresses.values().next());
        variables.extend(main.map(|address| (variable(&node.name), address.clone())));
    }
    let names = Vec::from_iter(nodes.iter().map(|node| node.name.as_str()));
    let addresses =
        Vec::from_iter(nodes.iter().filter_map(|node| node.addresses.get("client")).map(String::as_str));
    variables.insert(variable("nodes"), names.join(","));
    variables.insert(variable("addresses"), addresses.join(","));
    variables
}
