//! Puts this program before the entry point of a container, whose image does not have it.

use super::Project;
use super::engine::LIMIT;
use super::image::SidecarImage;
use crate::sidecar::disks::TOOLS;
use elenchus_core::outcome::Cause;
use serde_json::{Value, json};

/// What a container needs for that.
#[derive(Clone)]
pub(super) struct Launcher {
    /// The words before its entry point.
    pub command: Vec<String>,
    pub mount: Value,
}

impl Launcher {
    /// Runs this program with these arguments, from a volume of [`Project::create_tools`].
    pub fn new(image: &SidecarImage, volume: &str, arguments: &[&str]) -> Launcher {
        let mount = json!({
            "Type": "volume",
            "Source": volume,
            "Target": TOOLS,
            "ReadOnly": true,
            "VolumeOptions": { "NoCopy": true },
        });
        Launcher { command: image.command(arguments), mount }
    }

    /// The same from a volume of its own.
    pub async fn create(
        project: &Project,
        image: &SidecarImage,
        arguments: &[&str],
    ) -> Result<Launcher, Cause> {
        let volume = format!("{}-launcher", project.name);
        let mount = project.create_tools(&volume).await?;
        let request = json!({ "Image": image.name, "Cmd": image.command(&["--version"]), "HostConfig": { "Mounts": [mount] } });
        project.run_once(request, LIMIT).await?;
        Ok(Launcher::new(image, &volume, arguments))
    }
}

impl Project {
    /// Creates a volume for this program. The engine fills it when a container of the sidecars' image starts with the
    /// returned mount.
    pub(super) async fn create_tools(&self, volume: &str) -> Result<Value, Cause> {
        self.create_volume(volume).await?;
        Ok(json!({ "Type": "volume", "Source": volume, "Target": TOOLS }))
    }
}
