//! The container of the [disk sidecar](crate::sidecar::disks), and the requests to it.

use super::container::is_engine_id;
use super::image::SidecarImage;
use super::launcher::Launcher;
use super::sidecar::{self, Attached, Sidecar};
use super::{Container, LABEL, Project, items, text};
use crate::machines::{DataFolder, NodeEffect};
use crate::sidecar::client::{LIMIT, Transport, exchange};
use crate::sidecar::disks::{LAUNCH, Request};
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use serde_json::{Value, json};
use std::path::Path;
use tokio::sync::Mutex;

/// A node, and its data directory as its container sees it.
pub(super) type NodeData<'n> = (&'n NodeId, &'n Container, &'n DataFolder);

pub(super) struct DiskSidecar {
    /// `None` once a request has failed, after which replies could belong to other requests.
    stream: Mutex<Option<Attached>>,
    image: SidecarImage,
    /// The name of the volume with this program and the launchers' socket.
    tools: String,
}

impl DiskSidecar {
    /// Starts the sidecar with the volumes of these nodes, which have not started.
    pub async fn start(
        project: &Project,
        image: &SidecarImage,
        nodes: &[NodeData<'_>],
    ) -> Result<DiskSidecar, Cause> {
        let mut mounts = Vec::new();
        let mut additions = Vec::new();
        for (number, (node, container, folder)) in nodes.iter().enumerate() {
            let (volume, inside) = own_volume(project, container, &folder.path).await?;
            if project.engine.is_podman {
                claim_volumes(project, container).await?;
            }
            let place = format!("/volumes/{number}");
            let path = Path::new(&place).join(inside).components().collect();
            mounts.push(json!({ "Type": "volume", "Source": volume, "Target": place, "VolumeOptions": { "NoCopy": true } }));
            let target = folder.path.clone();
            additions.push(Request::Add {
                node: (*node).clone(),
                folder: DataFolder { path, ..(*folder).clone() },
                target,
            });
        }
        let simulates_disks = nodes.iter().any(|(_, _, folder)| folder.ails);
        let sidecar = DiskSidecar::with_mounts(project, image, mounts, simulates_disks).await?;
        for addition in additions {
            sidecar.ask(addition).await?;
        }
        Ok(sidecar)
    }

    async fn with_mounts(
        project: &Project,
        image: &SidecarImage,
        mut mounts: Vec<Value>,
        simulates_disks: bool,
    ) -> Result<DiskSidecar, Cause> {
        let tools = format!("{}-tools", project.name);
        let mut settings = json!({});
        if simulates_disks {
            // A probe has no nodes, and no journal. So it needs no volume, and the engine removes it when its input ends.
            let is_probe = mounts.is_empty();
            if !is_probe {
                mounts.push(project.create_tools(&tools).await?);
            }
            settings = json!({
                "AutoRemove": is_probe,
                "PidMode": "host",
                "CapAdd": ["SYS_ADMIN", "SYS_CHROOT", "SYS_PTRACE"],
                "Devices": [{ "PathOnHost": "/dev/fuse", "PathInContainer": "/dev/fuse", "CgroupPermissions": "rw" }],
                "SecurityOpt": ["apparmor=unconfined", "seccomp=unconfined", "label=disable"],
            });
        }
        settings["NetworkMode"] = "none".into();
        settings["Mounts"] = mounts.into();
        let request = sidecar::request(image, &["agent", "disks"], settings);
        let container = project.create_helper(&format!("{}-disks", project.name), request).await?;
        let stream = Mutex::new(Some(sidecar::start_attached(&container).await?));
        Ok(DiskSidecar { stream, image: image.clone(), tools })
    }

    /// What lets a node's container get its simulated disk.
    pub fn launcher(&self, node: &NodeId) -> Launcher {
        Launcher::new(&self.image, &self.tools, &[&LAUNCH[..], &[node.as_str()]].concat())
    }

    /// Sends a request. The future must not be dropped.
    pub async fn ask(&self, request: Request) -> Result<NodeEffect, Cause> {
        let mut kept = self.stream.lock().await;
        let mut stream = kept.take().ok_or("the disk sidecar has failed before")?;
        let reply = tokio::time::timeout(LIMIT, exchange(&mut stream, request, Sidecar::split)).await;
        let reply = reply.unwrap_or_else(|_| Err(format!("no answer within {LIMIT:?}").into()));
        let reply = reply.map_err(|why| format!("the disk sidecar: {why}"))?;
        *kept = Some(stream);
        Ok(reply?)
    }

    /// Whether it has ended or hung, so that its nodes may have got errors that no fault has asked for.
    pub async fn has_failed(&self) -> bool {
        self.ask(Request::Ping).await.is_err()
    }
}

impl Project {
    /// Whether the engine lets a sidecar mount simulated disks. It uses a container, and then removes the project.
    pub async fn probe_disks(&self, sidecar_program: &Path) -> Result<(), Cause> {
        let image = SidecarImage::ensure(&self.engine, sidecar_program).await?;
        let sidecar = DiskSidecar::with_mounts(self, &image, Vec::new(), true).await;
        let probed = match &sidecar {
            Ok(sidecar) => sidecar.ask(Request::Probe).await.map(drop),
            Err(why) => Err(why.clone()),
        };
        // While the sidecar runs, so that the engine is not removing it too.
        self.remove().await.and(probed)
    }
}

/// Podman gives a volume to the user of the first container that starts with it, which must not be the sidecar. So this
/// starts one like the node's, but without a program.
async fn claim_volumes(project: &Project, node: &Container) -> Result<(), Cause> {
    let about = node.inspect().await?;
    let request = json!({
        "Image": about["Image"],
        "User": about["Config"]["User"],
        "Entrypoint": ["/elenchus-only-mounts-the-volumes"],
        "HostConfig": { "VolumesFrom": [about["Id"]] },
    });
    // It fails after it has got the volumes.
    let _ = project.run_once(request, LIMIT).await;
    Ok(())
}

/// The volume that holds a container's directory, and the directory's path in it.
///
/// Faults damage and delete files there. The caller has checked that the trial has created the volume, but a mistake
/// would cost the user's data.
async fn own_volume<'d>(
    project: &Project,
    container: &Container,
    directory: &'d Path,
) -> Result<(String, &'d Path), Cause> {
    let refusal = || format!("{} is not on a volume that the trial has created", directory.display());
    let about = container.inspect().await?;
    let with_rest =
        |mount| Some((mount, directory.strip_prefix(text(Value::get(mount, "Destination")?)).ok()?));
    let innermost =
        items(&about["Mounts"]).filter_map(with_rest).min_by_key(|(_, rest)| rest.as_os_str().len());
    let (mount, inside) = innermost.filter(|(mount, _)| mount["Type"] == "volume").ok_or_else(refusal)?;
    let name = text(&mount["Name"]);
    let volume = project.engine.get(&format!("/volumes/{name}")).await?;
    let is_own = volume["Labels"][LABEL] == project.name || is_engine_id(name);
    if !is_own || volume["Options"]["device"].is_string() {
        return Err(refusal().into());
    }
    Ok((name.into(), inside))
}
