//! Connects clients to the containers of a rootless engine, to which this machine has no route.
//!
//! One further container joins their networks, and carries the connections over its standard streams.

use super::image::SidecarImage;
use super::sidecar::{self, Attached};
use super::{Container, NodeContainer, Project, stream};
use crate::sidecar::relay::Relay;
use crate::sidecar::tunnel::Tunnel;
use elenchus_core::outcome::Cause;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::sync::oneshot;

/// After this long a silence, the controller closes the relay.
const LEASE: Duration = Duration::from_secs(10);
const BUFFER_BYTES: usize = 64 << 10;

/// The relay of a project. It ends when the project is removed.
pub struct ContainerRelay {
    /// The clients' way to the nodes.
    pub relay: Relay,
    has_ended: Arc<AtomicBool>,
}

impl ContainerRelay {
    /// Starts it for these nodes. `program` is this program.
    pub async fn start(
        project: &Project,
        nodes: &[NodeContainer],
        program: &Path,
    ) -> Result<ContainerRelay, Cause> {
        let container =
            create(project, nodes, &SidecarImage::ensure(&project.engine, program).await?).await?;
        let has_ended = Arc::new(AtomicBool::new(false));
        let ending = has_ended.clone();
        let (sender, opened) = oneshot::channel();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        // The trial's own runtime stands still between its steps, which the other end would take for its death.
        std::thread::spawn(move || {
            runtime.block_on(carry(&container, sender));
            ending.store(true, Ordering::Relaxed);
        });
        let tunnel = opened.await.map_err(|_| "the relay has not started")??;
        let relay = Relay::default();
        for node in nodes {
            let (_, address) = node.addresses[0];
            relay.open(node.instance.node(), address.to_string(), tunnel.clone(), address.into());
        }
        Ok(ContainerRelay { relay, has_ended })
    }

    /// Whether it has broken, so that clients have failed through no fault of the system.
    pub fn has_ended(&self) -> bool {
        self.has_ended.load(Ordering::Relaxed)
    }
}

/// Creates its container, on each network on which clients reach a node.
async fn create(
    project: &Project,
    nodes: &[NodeContainer],
    image: &SidecarImage,
) -> Result<Container, Cause> {
    let endpoint = async |network: &str| {
        // The earlier spare addresses are for the commands that run beside each node.
        let address = project.spare_address(network, nodes.len()).await?;
        Ok::<Value, Cause>(json!({ "IPAMConfig": { "IPv4Address": address } }))
    };
    let mut networks = BTreeSet::from_iter(nodes.iter().map(|node| node.addresses[0].0.as_str()));
    let first = networks.pop_first().ok_or("the trial has no node")?;
    let mut request = sidecar::request(image, &["agent", "relay"], json!({ "NetworkMode": first }));
    request["NetworkingConfig"] = json!({ "EndpointsConfig": { first: endpoint(first).await? } });
    let container = project.create_helper(&format!("{}-relay", project.name), request).await?;
    for network in networks {
        let request = json!({ "Container": container.id, "EndpointConfig": endpoint(network).await? });
        project.engine.post(&format!("/networks/{network}/connect"), &request).await?;
    }
    Ok(container)
}

/// Starts the container, sends its tunnel, and keeps that open for as long as possible.
async fn carry(container: &Container, opened: oneshot::Sender<Result<Tunnel, Cause>>) {
    let attached = match sidecar::start_attached(container).await {
        Ok(attached) => attached,
        Err(why) => return drop(opened.send(Err(format!("cannot start the relay: {why}").into()))),
    };
    let (near, far) = tokio::io::duplex(BUFFER_BYTES);
    let (tunnel, carried) = Tunnel::new(near, LEASE, |_, _| {});
    // Nobody waits for it if the user has ended the trial.
    let _ = opened.send(Ok(tunnel));
    tokio::select! {
        _ = carried => {}
        _ = unframe(attached, far) => {}
    }
}

/// Copies in both directions, and takes the container's standard output out of the engine's frames.
async fn unframe(attached: Attached, plain: DuplexStream) -> io::Result<()> {
    let (mut frames, mut input) = tokio::io::split(attached);
    let (mut requests, mut replies) = tokio::io::split(plain);
    let output = async {
        let mut received = Vec::with_capacity(BUFFER_BYTES);
        while frames.read_buf(&mut received).await? > 0 {
            while let Some((number, bytes)) = stream::take_frame(&mut received) {
                if number != stream::STDERR {
                    replies.write_all(&bytes).await?;
                }
            }
        }
        Ok(())
    };
    tokio::select! {
        ended = output => ended,
        ended = tokio::io::copy(&mut requests, &mut input) => ended.map(drop),
    }
}
