//! `[cluster.control]`: the commands that inject faults into an external cluster.

use super::{ClusterDescription, InvalidDescription, Ready, Secret};
use crate::described::command::UserCommand;
use elenchus_core::process::NodeId;
use elenchus_core::quantity::Span;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;

/// The commands that inject faults into an external cluster and undo them. They run on the
/// controller's machine, in the campaign's directory.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
#[non_exhaustive]
pub struct Control {
    /// Kills a node.
    pub kill: Option<UserCommand>,
    /// Starts a node that was killed.
    pub start: Option<UserCommand>,
    /// Pauses a node.
    pub pause: Option<UserCommand>,
    /// Resumes a node that was paused.
    pub resume: Option<UserCommand>,
    /// Drops what `{from}` sends to `{to}`.
    pub cut: Option<UserCommand>,
    /// Undoes `cut` for one link.
    pub reconnect: Option<UserCommand>,
    /// Moves a node's clock by `{offset}` seconds, which are `{offset-ms}` milliseconds.
    pub set_clock: Option<UserCommand>,
    /// Corrects a node's clock.
    pub reset_clock: Option<UserCommand>,
    /// Prints a node's Unix time in seconds.
    pub read_clock: Option<UserCommand>,
    /// Commands that succeed if a fault is in force.
    pub proof: ControlProofs,
    /// The time limit of each command.
    pub timeout: Option<Span>,
    /// Additional environment variables of the commands.
    pub env: BTreeMap<String, Secret>,
}

/// `[cluster.control.proof]`: commands that succeed only if a fault is in force.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
#[non_exhaustive]
pub struct ControlProofs {
    /// The node is down.
    pub kill: Option<UserCommand>,
    /// The node is paused.
    pub pause: Option<UserCommand>,
    /// The link is cut.
    pub cut: Option<UserCommand>,
}

/// A command with its key.
type Keyed<'c> = (&'static str, &'c Option<UserCommand>);

impl Control {
    /// How many commands run at the same time.
    pub const CONCURRENCY: usize = 32;

    /// The time limit of each command.
    pub fn timeout(&self) -> Duration {
        self.timeout.map_or(Duration::from_secs(10), |span| span.0)
    }

    /// How long all commands and probes of one injection or healing take at most.
    pub fn fault_timeout(&self, nodes: usize) -> Duration {
        // A fault may wait for another one, and each runs several commands per node or link.
        let rounds = 16 * nodes.div_ceil(Self::CONCURRENCY) + 6 * (nodes * nodes).div_ceil(Self::CONCURRENCY);
        (self.timeout() + Duration::from_secs(3)).saturating_mul(rounds as u32)
    }

    /// The keys that are set, with their commands.
    pub fn commands(&self) -> impl Iterator<Item = (&'static str, &UserCommand)> {
        let all = self.groups().into_iter().flat_map(|(needed, proof)| needed.into_iter().chain(proof));
        all.filter_map(|(key, command)| Some((key, command.as_ref()?)))
    }

    /// The additional placeholders of `set-clock`, with their values.
    pub fn clock_placeholders(offset_ms: i64) -> Vec<(String, String)> {
        let (sign, ms) = (if offset_ms < 0 { "-" } else { "" }, offset_ms.unsigned_abs());
        let seconds = format!("{sign}{}.{:03}", ms / 1000, ms % 1000);
        vec![("offset".into(), seconds), ("offset-ms".into(), offset_ms.to_string())]
    }

    /// For each fault, the commands that it needs and its optional proof.
    fn groups(&self) -> [(Vec<Keyed<'_>>, Option<Keyed<'_>>); 4] {
        let ControlProofs { kill, pause, cut } = &self.proof;
        let clock = [
            ("set-clock", &self.set_clock),
            ("reset-clock", &self.reset_clock),
            ("read-clock", &self.read_clock),
        ];
        [
            (vec![("kill", &self.kill), ("start", &self.start)], Some(("proof.kill", kill))),
            (vec![("pause", &self.pause), ("resume", &self.resume)], Some(("proof.pause", pause))),
            (vec![("cut", &self.cut), ("reconnect", &self.reconnect)], Some(("proof.cut", cut))),
            (clock.into(), None),
        ]
    }
}

impl ClusterDescription {
    /// The additional placeholders of a command for a link, with their values. Each end is a node with
    /// its number.
    pub fn link_placeholders(&self, from: (&NodeId, usize), to: (&NodeId, usize)) -> Vec<(String, String)> {
        let mut placeholders = Vec::new();
        for (end, (node, index)) in [("from", from), ("to", to)] {
            let (ip, _) = self.address(node.as_str()).unwrap_or_default();
            placeholders.push((end.to_owned(), node.to_string()));
            placeholders.push((format!("{end}.ip"), ip));
            placeholders.push((format!("{end}.index"), index.to_string()));
            let ports = self.ports_of(node.as_str()).into_iter();
            placeholders.extend(ports.map(|(name, port)| (format!("{end}.port.{name}"), port.to_string())));
        }
        placeholders
    }

    /// Whether `ready` needs an answer from the node itself. The kernel accepts connections for a
    /// paused one too.
    pub fn ready_needs_answer(&self) -> bool {
        matches!(self.ready, Ready::Http(_) | Ready::Command(_))
    }

    pub(super) fn check_control(&self) -> Result<(), InvalidDescription> {
        let Some(control) = &self.control else { return Ok(()) };
        let invalid = |key: &str, what: String| InvalidDescription { key: format!("control.{key}"), what };
        if !self.external {
            let what = "applies only with `external = true`; Elenchus controls the nodes that it starts";
            return Err(InvalidDescription { key: "control".into(), what: what.into() });
        }
        for (needed, proof) in control.groups() {
            let given = needed.iter().chain(&proof).find(|(_, command)| command.is_some());
            let missing = needed.iter().find(|(_, command)| command.is_none());
            if let (Some((given, _)), Some((missing, _))) = (given, missing) {
                return Err(invalid(given, format!("needs `{missing}` too: add it to [cluster.control]")));
            }
        }
        let node = NodeId::new(self.addresses.keys().next().map_or("", String::as_str));
        for (key, command) in control.commands() {
            let extra = match key {
                "cut" | "reconnect" | "proof.cut" => self.link_placeholders((&node, 1), (&node, 1)),
                "set-clock" => Control::clock_placeholders(0),
                _ => Vec::new(),
            };
            let extra: Vec<&str> = extra.iter().map(|(name, _)| name.as_str()).collect();
            command.check(&extra, |text| self.template(text)).map_err(|what| invalid(key, what))?;
            let lacks = match key {
                "cut" | "reconnect" if !command.contains("{to") => {
                    "{to} or {to.ip}, since it acts on one link"
                }
                "set-clock" if !command.contains("{offset") => "{offset} or {offset-ms}",
                _ => continue,
            };
            return Err(invalid(key, format!("must use {lacks}")));
        }
        let has_probe = self.leader.is_some() || self.ready_needs_answer();
        for (key, command, proof) in
            [("pause", &control.pause, &control.proof.pause), ("cut", &control.cut, &control.proof.cut)]
        {
            if command.is_some() && proof.is_none() && !has_probe {
                let what = format!(
                    "its effect cannot be confirmed: add `proof.{key}`, [cluster.leader], or a `ready` \
                     probe with `http` or `command`"
                );
                return Err(invalid(key, what));
            }
        }
        if !(100..=600_000).contains(&control.timeout().as_millis()) {
            return Err(invalid("timeout", "must be between 100ms and 10m".into()));
        }
        for (name, value) in &control.env {
            let key = format!("env.{name}");
            if name.is_empty() || !name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_') {
                return Err(invalid(&key, "is not a valid variable name: use letters, digits and _".into()));
            }
            if let Secret::Plain(text) = value {
                self.template(text).map_err(|error| invalid(&key, error.to_string()))?;
            }
        }
        Ok(())
    }
}
