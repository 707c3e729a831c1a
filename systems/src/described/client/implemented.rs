//! Completes a description with what its client implements.

use crate::described::description::{ClusterDescription, InvalidDescription, LeaderProbe};
use crate::described::template::NodeVariables;
use crate::exec::capabilities;
use crate::exec::options::{Declared, ExecOptions, login_arguments};
use elenchus_core::client::Capability;
use elenchus_core::process::NodeId;
use std::path::Path;

impl ClusterDescription {
    /// The same description with what the client adds to it, if it may add anything. `directory` is the campaign's.
    /// Errors are left to [`check`](Self::check) and [`resolved`](Self::resolved).
    pub fn with_implemented(&self, directory: &Path) -> Option<ClusterDescription> {
        if !self.client.offers(Capability::Leader) && self.program_with_auto().is_none() {
            return None;
        }
        self.check().ok()?;
        let mut completed = self.clone();
        if self.program_with_auto().is_some() {
            completed.client = self.clone().resolved(directory).ok()?.client;
        }
        completed.add_leader_probe().ok()?;
        Some(completed)
    }

    fn program_with_auto(&self) -> Option<&ExecOptions> {
        self.client.options::<ExecOptions>().filter(|it| it.capabilities.contains(&Declared::Auto))
    }

    /// Replaces the capability `auto` by those that the program has.
    pub(crate) fn find_capabilities(&mut self) -> Result<(), InvalidDescription> {
        let Some(options) = self.program_with_auto() else {
            return Ok(());
        };
        self.client.check()?;
        let instances = self.stand_ins();
        let words = options.command.iter().map(|word| self.fill(word, 0, &instances));
        let command = Vec::from_iter(words.chain(login_arguments(&self.client)));
        let found =
            capabilities::of(&command).map_err(|why| InvalidDescription::in_client("command", why))?;

        let declared = &mut self.client.options_mut::<ExecOptions>().expect("it is a program").capabilities;
        declared.retain(|word| *word != Declared::Auto && !found.contains(word));
        declared.extend(found);
        Ok(())
    }

    /// The instances of one node, that with the clients first. Nothing runs yet, so all ports are 0.
    fn stand_ins(&self) -> Vec<NodeVariables> {
        let of_roles = self.role.keys().map(|role| NodeId::new(&format!("n1/{role}")));
        let mut instances = Vec::from_iter(of_roles.chain(self.role.is_empty().then(|| NodeId::new("n1"))));
        instances.sort_by_key(|instance| !self.has_clients(instance));
        let variables = |instance: &NodeId| NodeVariables {
            node: instance.to_string(),
            index: 1,
            campaign: self.campaign.clone(),
            ip: "127.0.0.1".into(),
            dir: "/dev/null".into(),
            data: "/dev/null".into(),
            ports: self
                .settings_of(instance)
                .ports
                .into_keys()
                .chain(["client".into()])
                .map(|name| (name, 0))
                .collect(),
        };
        instances.iter().map(variables).collect()
    }

    /// Lets a client with `leader` answer the leader probe, unless the campaign has another one.
    pub(crate) fn add_leader_probe(&mut self) -> Result<(), InvalidDescription> {
        let can_answer = self.client.offers(Capability::Leader);
        let top = ("leader".to_owned(), self.role.is_empty(), &mut self.leader);
        let roles = self
            .role
            .iter_mut()
            .map(|(name, role)| (format!("role.{name}.leader"), role.clients, &mut role.leader));
        for (key, has_clients, probe) in roles.chain([top]) {
            if can_answer && has_clients {
                probe.get_or_insert_default();
            } else if probe.as_ref().is_some_and(LeaderProbe::asks_client) {
                let what =
                    "needs either `http` or `command`, or a client with the capability `leader`".into();
                return Err(InvalidDescription { key, what });
            }
        }
        Ok(())
    }
}
