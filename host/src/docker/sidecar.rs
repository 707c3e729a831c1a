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

pub(super) struct Sidecar {
    container: Container,
    node: Container,
}

impl Sidecar {
    /// Creates its container, without starting it.
    pub async fn create(project: &Project, image: &SidecarImage, node: &Container) -> Result<Sidecar, Cause> {
        let settings = &node.inspect().await?["HostConfig"];
        // The caller has checked this too, but a mistake here would put rules into the host's firewall.
        let network = text(&settings["NetworkMode"]);
        if network == "host" || network.starts_with("container:") || !text(&settings["PidMode"]).is_empty() {
            return Err("a node must have its own network and PID namespaces".into());
        }
        // Docker's AppArmor profile lets a process trace only those that have the same one.
        let has_own_profile = |option: &Value| text(option).starts_with("apparmor");
        let is_unconfined =
            settings["Privileged"] == true || items(&settings["SecurityOpt"]).any(has_own_profile);
        let security: &[&str] = if is_unconfined { &["apparmor=unconfined"] } else { &[] };
        let shared = format!("container:{}", node.id);
        let request = json!({
            "Image": image.name,
            "Cmd": [SidecarImage::PROGRAM, "agent", "sidecar"],
            "Env": [format!("LD_LIBRARY_PATH={}", image.search_path)],
            "OpenStdin": true,
            "StdinOnce": true,
            "HostConfig": {
                "NetworkMode": shared,
                "PidMode": shared,
                "CapAdd": ["NET_ADMIN", "NET_RAW", "SYS_PTRACE"],
                "SecurityOpt": security,
                "LogConfig": { "Type": "none" },
            },
        });
        let container =
            project.create(&format!("{}-sidecar-{}", project.name, node.short_id()), request).await?;
        Ok(Sidecar { container, node: node.clone() })
    }
}

impl Transport for Sidecar {
    type Stream = TokioIo<Upgraded>;

    async fn start(&self) -> Result<Self::Stream, Cause> {
        // The engine may not have noticed yet that the previous process has ended.
        self.container.kill().await?;
        let path = format!("/containers/{}/attach?stream=1&stdin=1&stdout=1&stderr=1", self.container.id);
        let headers = [("connection", "Upgrade"), ("upgrade", "tcp")];
        let response = self.container.engine.send(Method::POST, &path, Vec::new(), &headers).await?;
        let upgraded = self.container.engine.limited(&path, hyper::upgrade::on(response)).await?;
        let connection = upgraded.map_err(|error| error.to_string())?;
        self.container.post("start", &Value::Null).await?;
        Ok(TokioIo::new(connection))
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
