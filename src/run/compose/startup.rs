//! Waits until the containers that Compose has started are healthy, and its one-shot services have ended.

use super::Model;
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use elenchus_host::docker::{Member, items, text};
use elenchus_host::sidecar::relay::Relay;
use elenchus_systems::described::command::one_line;
use elenchus_systems::described::description::{ClusterDescription, Ready};
use serde_json::Value;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::{Duration, Instant};
use tokio::net::TcpStream;

/// How long a service is waited for that may be a one-shot service, once nothing else is.
const GUESS_LIMIT: Duration = Duration::from_secs(10);
const POLL: Duration = Duration::from_millis(250);
/// How many characters of a container's output a message shows.
const SHOWN_MAX: usize = 400;

/// What a container must reach before the trial begins.
pub(crate) struct Goal<'m> {
    member: &'m Member,
    is_node: bool,
    /// Whether it must exit; `None`: it may be meant to.
    is_one_shot: Option<bool>,
    needs_health: bool,
    /// A text in its output.
    line: Option<String>,
    /// An address at which it accepts connections.
    listener: Option<SocketAddr>,
}

impl<'m> Goal<'m> {
    /// The goal of a container that is not a node.
    pub fn of_service(member: &'m Member, description: &ClusterDescription, model: &Model) -> Goal<'m> {
        let listed = description.compose.as_ref().and_then(|compose| compose.one_shot.as_ref());
        let may_be =
            model.services().any(|service| service.name == member.service && service.may_be_one_shot());
        let is_one_shot =
            listed.map(|listed| listed.contains(&member.service)).or((!may_be).then_some(false));
        Goal { member, is_node: false, is_one_shot, needs_health: true, line: None, listener: None }
    }

    /// The goal of a node. `address` is where clients connect to it, if they do.
    pub fn of_node(
        member: &'m Member,
        description: &ClusterDescription,
        instance: &NodeId,
        address: Option<Ipv4Addr>,
    ) -> Goal<'m> {
        let settings = description.settings_of(instance);
        let has_probe = settings.ready != Ready::Started;
        let listener = address.zip(settings.ports.get("client").copied()).filter(|_| !has_probe);
        Goal {
            member,
            is_node: true,
            is_one_shot: Some(false),
            // Some clusters are healthy only after their setup.
            needs_health: !(has_probe && description.setup.is_some()),
            line: if let Ready::Log(line) = settings.ready { Some(line) } else { None },
            listener: listener.map(SocketAddr::from),
        }
    }

    /// Whether the container is meant to run until the end of the trial.
    pub fn must_run(&self) -> bool {
        self.is_one_shot == Some(false)
    }

    /// What is missing, if anything. An error if waiting is of no use.
    async fn missing(&self, relay: Option<&Relay>) -> Result<Option<String>, Cause> {
        let Member { name, container, .. } = self.member;
        let state = &container.inspect().await?["State"];
        let health = text(&state["Health"]["Status"]);
        let missing = match text(&state["Status"]) {
            "exited" if state["ExitCode"] == 0 && !self.is_node => return Ok(None),
            "exited" | "dead" => return Err(format!("{name} {}", self.last_words(state).await).into()),
            "restarting" => format!("is restarting: it {}", self.last_words(state).await),
            "created" => "has not started".into(),
            _ if self.is_one_shot != Some(false) => "has not exited".into(),
            _ if self.needs_health && matches!(health, "starting" | "unhealthy") => {
                let last = items(&state["Health"]["Log"]).last().map(|check| text(&check["Output"]));
                format!("is not healthy: {}", one_line(last.unwrap_or("no health check has run"), SHOWN_MAX))
            }
            _ => return self.unanswered(relay).await,
        };
        Ok(Some(missing))
    }

    async fn unanswered(&self, relay: Option<&Relay>) -> Result<Option<String>, Cause> {
        if let Some(line) = &self.line
            && !self.output("all").await?.contains(line)
        {
            return Ok(Some(format!("has not written `{line}`")));
        }
        let Some(address) = self.listener else { return Ok(None) };
        let connect = async {
            match relay {
                Some(relay) => relay.connect(&NodeId::new(&self.member.name), &address.to_string()).await,
                None => TcpStream::connect(address).await,
            }
        };
        let connected = tokio::time::timeout(Duration::from_secs(2), connect).await;
        Ok((!matches!(connected, Ok(Ok(_)))).then(|| format!("accepts no connections at {address}")))
    }

    async fn last_words(&self, state: &Value) -> String {
        let output = one_line(&self.output("5").await.unwrap_or_default(), SHOWN_MAX);
        format!("exited with code {}{}{output}", state["ExitCode"], if output.is_empty() { "" } else { ": " })
    }

    async fn output(&self, tail: &str) -> Result<String, Cause> {
        let mut bytes = Vec::new();
        self.member.container.copy_output(tail, &mut bytes).await?;
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    }
}

/// Waits until all goals are reached. `log` gets a line whenever something else is awaited.
pub(crate) async fn reach(
    goals: &[Goal<'_>],
    relay: Option<&Relay>,
    mut log: impl FnMut(&str),
) -> Result<(), Cause> {
    let (mut last, mut certain_until) = (String::new(), Instant::now());
    loop {
        let mut awaited = Vec::new();
        for goal in goals {
            if let Some(missing) = goal.missing(relay).await? {
                awaited.push((goal, format!("{} {missing}", goal.member.name)));
            }
        }
        if awaited.iter().any(|(goal, _)| goal.is_one_shot.is_some()) {
            certain_until = Instant::now();
        } else if awaited.is_empty() || certain_until.elapsed() > GUESS_LIMIT {
            for (_, what) in awaited {
                message!(
                    "warning: {what}, and the trial begins without waiting for it; `one-shot` in \
                     [cluster.compose] lists the services to wait for, and may be empty"
                );
            }
            return Ok(());
        }
        let line = awaited.into_iter().map(|(_, what)| what).collect::<Vec<_>>().join("; ");
        if line != last {
            log(&line);
            last = line;
        }
        tokio::time::sleep(POLL).await;
    }
}
