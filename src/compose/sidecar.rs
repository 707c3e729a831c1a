//! The controller's side of [`elenchus_host::sidecar`]: its container, and the connection to it.

use super::engine::LIMIT;
use super::image::SidecarImage;
use super::{Container, Project, items, stream, text};
use elenchus_core::outcome::Cause;
use elenchus_host::sidecar::{Reply, Request};
use hyper::Method;
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// The sidecar of one node. It ends with the node, whose namespaces are new after each start.
pub(super) struct Sidecar {
    container: Container,
    connection: Option<TokioIo<Upgraded>>,
}

impl Sidecar {
    /// Creates its container, without starting it.
    pub async fn create(project: &Project, image: &SidecarImage, node: &Container) -> Result<Sidecar, Cause> {
        let settings = &node.inspect().await?["HostConfig"];
        // The model has said so too, but a mistake here would put rules into the host's firewall.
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
            "Labels": project.labels(),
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
        let path = format!("/containers/create?name={}-sidecar-{}", project.name, node.short_id());
        Ok(Sidecar {
            container: project.container(&project.engine.post(&path, &request).await?),
            connection: None,
        })
    }

    pub fn is_connected(&self) -> bool {
        self.connection.is_some()
    }

    /// Notes that it has ended with its node.
    pub fn disconnect(&mut self) {
        self.connection = None;
    }

    /// Sends a request, after starting the sidecar if necessary. The future must not be dropped.
    pub async fn ask(&mut self, request: &Request) -> Result<Reply, Cause> {
        let reply = tokio::time::timeout(LIMIT, self.exchange(request)).await;
        reply.map_err(|_| format!("no answer within {LIMIT:?}"))?
    }

    async fn exchange(&mut self, request: &Request) -> Result<Reply, Cause> {
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => self.start().await?,
        };
        connection.write_all(format!("{}\n", json!(request)).as_bytes()).await?;
        let (mut received, mut line, mut errors) = (Vec::new(), Vec::new(), Vec::new());
        while !line.ends_with(b"\n") {
            match stream::take_frame(&mut received) {
                Some((stream::STDERR, bytes)) => errors.extend(bytes),
                Some((_, bytes)) => line.extend(bytes),
                None if connection.read_buf(&mut received).await? > 0 => {}
                None => {
                    return Err(format!("it has exited: {}", String::from_utf8_lossy(&errors).trim()).into());
                }
            }
        }
        let reply = serde_json::from_slice(&line).map_err(|error| error.to_string())?;
        self.connection = Some(connection);
        Ok(reply)
    }

    async fn start(&self) -> Result<TokioIo<Upgraded>, Cause> {
        // The engine may not have noticed yet that the previous process has ended.
        self.container.kill().await?;
        let path = format!("/containers/{}/attach?stream=1&stdin=1&stdout=1&stderr=1", self.container.id);
        let headers = [("connection", "Upgrade"), ("upgrade", "tcp")];
        let response = self.container.engine.send(Method::POST, &path, Vec::new(), &headers).await?;
        let connection = hyper::upgrade::on(response).await.map_err(|error| error.to_string())?;
        self.container.post("start", &Value::Null).await?;
        Ok(TokioIo::new(connection))
    }
}
