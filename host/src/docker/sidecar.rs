//! The container of a node's sidecar, and the stream that is attached to it.

use super::container::State;
use super::image::SidecarImage;
use super::{Container, Project, items, stream, text};
use crate::sidecar::client::Transport;
use elenchus_core::outcome::Cause;
use hyper::Method;
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};

/// The input and the output of a container.
pub(super) type Attached = TokioIo<Upgraded>;

#[derive(Clone)]
pub(super) struct Sidecar {
    project: Project,
    image: SidecarImage,
    /// It has the container's name in place of its ID.
    container: Container,
    node: Container,
}

impl Sidecar {
    /// The sidecar of a node, with a name that no other one of the project has. Its container does not exist yet.
    pub fn new(project: &Project, image: &SidecarImage, name: &str, node: &Container) -> Sidecar {
        let container = Container { engine: project.engine.clone(), id: format!("{}-{name}", project.name) };
        Sidecar { project: project.clone(), image: image.clone(), container, node: node.clone() }
    }

    /// Creates its container, without starting it.
    pub async fn create(&self) -> Result<(), Cause> {
        let about = self.node.inspect().await?;
        let settings = &about["HostConfig"];
        // The caller has checked this too, but a mistake here would put rules into the host's firewall.
        let network = text(&settings["NetworkMode"]);
        let has_own_processes = matches!(text(&settings["PidMode"]), "" | "private");
        if network == "host" || network.starts_with("container:") || !has_own_processes {
            return Err("a node must have its own network and PID namespaces".into());
        }
        // Docker's AppArmor profile lets a process trace only those that have the same one.
        let has_own_profile = |option: &Value| text(option).starts_with("apparmor");
        let is_unconfined =
            settings["Privileged"] == true || items(&settings["SecurityOpt"]).any(has_own_profile);
        let security: &[&str] = if is_unconfined { &["apparmor=unconfined"] } else { &[] };
        let shared = format!("container:{}", text(&about["Id"]));
        let host_settings = json!({
            "NetworkMode": shared,
            "PidMode": shared,
            "CapAdd": ["NET_ADMIN", "NET_RAW", "SYS_PTRACE"],
            "SecurityOpt": security,
        });
        let request = request(&self.image, &["agent", "sidecar"], host_settings);
        self.project.create_helper(&self.container.id, request).await.map(drop)
    }

    /// Removes its container, before that of its node is replaced.
    pub async fn remove(&self) -> Result<(), Cause> {
        Ok(self.container.engine.delete(&format!("/containers/{}?force=1", self.container.id)).await?)
    }
}

/// The request for a container that runs this program with these arguments, and is controlled through its input.
pub(super) fn request(image: &SidecarImage, arguments: &[&str], mut host_settings: Value) -> Value {
    host_settings["LogConfig"] = json!({ "Type": "none" });
    json!({
        "Image": image.name,
        "Cmd": image.command(arguments),
        "OpenStdin": true,
        "StdinOnce": true,
        // It has nothing to save, and Podman waits for the stop signal to take effect even in a forced removal.
        "StopSignal": "SIGKILL",
        "HostConfig": host_settings,
    })
}

/// Starts such a container.
pub(super) async fn start_attached(container: &Container) -> Result<Attached, Cause> {
    let path = format!("/containers/{}/attach?stream=1&stdin=1&stdout=1&stderr=1", container.id);
    let headers = [("connection", "Upgrade"), ("upgrade", "tcp")];
    let response = container.engine.send(Method::POST, &path, Vec::new(), &headers).await?;
    let upgraded = container.engine.limited(&path, hyper::upgrade::on(response)).await?;
    let connection = upgraded.map_err(|error| error.to_string())?;
    container.post("start", &Value::Null).await?;
    Ok(TokioIo::new(connection))
}

impl Transport for Sidecar {
    type Stream = Attached;

    async fn start(&self) -> Result<Attached, Cause> {
        // The engine may not have noticed yet that the previous process has ended.
        self.container.kill().await?;
        start_attached(&self.container).await
    }

    async fn is_node_down(&self) -> Result<bool, Cause> {
        Ok(matches!(self.node.state().await?, State::Down | State::Restarting))
    }

    fn split(received: &mut Vec<u8>, stdout: &mut Vec<u8>, stderr: &mut Vec<u8>) {
        while let Some((number, bytes)) = stream::take_frame(received) {
            if number == stream::STDERR { stderr.extend(bytes) } else { stdout.extend(bytes) }
        }
    }
}
