//! Keeps the stream to the sidecar of a pod open, whichever pod has the node's name.

use super::kubectl::last_line;
use super::machines::Cluster;
use super::member::Member;
use super::{REPORT_LIMIT, RETRY, Relay, until, within};
use crate::sidecar::client::Transport;
use crate::sidecar::tunnel::Tunnel;
use crate::sidecar::{Hello, NETWORK, PROTOCOL};
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use std::io;
use std::rc::Rc;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, BufReader, DuplexStream};
use tokio::process::Child;

/// How long a sidecar may take to answer in a container that runs.
const HELLO_LIMIT: Duration = Duration::from_secs(30);

/// The way to the network faults of a pod.
pub(super) struct Network {
    pub relay: Relay,
    pub node: NodeId,
}

impl Transport for Network {
    type Stream = DuplexStream;

    async fn start(&self) -> Result<DuplexStream, Cause> {
        Ok(open(self.relay.tunnel(&self.node), NETWORK).await?)
    }

    async fn is_node_down(&self) -> Result<bool, Cause> {
        Ok(self.relay.tunnel(&self.node).is_none())
    }
}

/// Connects to a socket inside a pod.
pub(super) async fn open(tunnel: Option<Tunnel>, address: &str) -> io::Result<DuplexStream> {
    let channel =
        tunnel.ok_or_else(|| io::Error::other("its sidecar is not connected"))?.open(address).await?;
    let (near, far) = tokio::io::duplex(1 << 16);
    tokio::spawn(channel.forward(far));
    Ok(near)
}

impl Cluster {
    /// Connects to the member's pod again and again, until the trial ends.
    pub(crate) async fn stay_connected(self: Rc<Self>, member: Rc<Member>) {
        let (sidecars, mut failures) = (&self.settings.sidecars, 0);
        loop {
            let uid = until(|| {
                let pod = member.pod.borrow();
                (pod.is_alive() && !pod.addresses().is_empty()).then(|| pod.uid().to_owned())
            })
            .await;
            let container =
                sidecars.ensure(&member.node.container.kubectl, &member.pod, &sidecars.of_pod()).await;
            let (why, may_retry) = match &container {
                Err(why) => (why.clone(), false),
                // The container of an earlier trial may have just ended.
                Ok(container) => match self.connect(&member, container).await {
                    Err(why) => (why, failures < 2),
                    Ok((_kubectl, carry)) => (self.serve(&member, carry).await, false),
                },
            };
            let is_gone = || member.pod.borrow().uid() != uid || !member.pod.borrow().is_alive();
            if within(if may_retry { RETRY } else { REPORT_LIMIT }, is_gone).await {
                failures = 0;
            } else if may_retry {
                failures += 1;
                // Until the kubelet reports its end, the same container would be chosen again.
                let has_ended = || container.iter().all(|name| member.pod.borrow().running(name).is_none());
                within(REPORT_LIMIT, has_ended).await;
            } else {
                self.note_failure(format!("the sidecar of {}: {why}", member.node.instance));
            }
        }
    }

    /// Restores the network faults of a pod whose tunnel has just opened, and returns why that has ended.
    async fn serve(&self, member: &Member, carry: impl Future<Output = io::Error>) -> Cause {
        let carry = async {
            let uid = member.pod.borrow().uid().to_owned();
            let why = tokio::select! {
                why = carry => why,
                () = until(|| (member.pod.borrow().uid() != uid).then_some(())) => io::ErrorKind::NotFound.into(),
            };
            self.relay.close(&member.node.instance.node());
            why
        };
        let restore = async {
            member.faults.end(async { Ok(()) }).await?;
            self.faults.update_all(|node| node.is_named(&member.node.instance)).await
        };
        let restore = async { restore.await.unwrap_or_else(|why| self.note_failure(why.to_string())) };
        format!("its stream ended: {}", tokio::join!(carry, restore).0).into()
    }

    /// Starts the sidecar, and opens the relay. Returns `kubectl`, and the future that carries the tunnel.
    async fn connect(
        &self,
        member: &Member,
        container: &str,
    ) -> Result<(Child, impl Future<Output = io::Error> + use<>), Cause> {
        let (settings, of) = (&self.settings, &member.node.container);
        let (container, lease) =
            (format!("--container={container}"), format!("--lease={}ms", settings.lease.as_millis()));
        let exec =
            ["exec", &of.pod, &container, "--quiet", "--stdin", "--", "elenchus", "agent", "pod", &lease];
        let mut kubectl = of.kubectl.spawn(&exec)?;
        let (input, output) = kubectl.stdin.take().zip(kubectl.stdout.take()).expect("they are pipes");
        let (mut output, mut line) = (BufReader::new(output), String::new());
        let silent = |_| format!("no answer within {HELLO_LIMIT:?}");
        tokio::time::timeout(HELLO_LIMIT, (&mut output).take(1 << 12).read_line(&mut line))
            .await
            .map_err(silent)??;
        if line.is_empty() {
            return Err(last_line(&kubectl.wait_with_output().await?.stderr).into());
        }
        let hello = serde_json::from_str(&line).ok().filter(|hello: &Hello| hello.protocol == PROTOCOL);
        let image = &settings.sidecars.image;
        let hello =
            hello.ok_or_else(|| format!("the image {image} has another version of Elenchus: rebuild it"))?;
        let address = *member.pod.borrow().addresses().first().ok_or("the pod was deleted")?;
        let (tunnel, carry) = Tunnel::new(tokio::io::join(output, input), settings.lease, |_, _| {});
        self.relay.open(member.node.instance.node(), hello.host, tunnel, address);
        Ok((kubectl, carry))
    }
}
