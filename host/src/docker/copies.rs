//! Copies directories and volumes of the user into volumes of a project, with which they are removed.

use super::image::SidecarImage;
use super::{Project, text};
use crate::sidecar::copy::{FROM, TO};
use elenchus_core::outcome::Cause;
use serde_json::json;
use std::path::{Path, PathBuf};
use std::time::Duration;

const COPY_LIMIT: Duration = Duration::from_secs(10 * 60);

/// What is to be copied.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Originals {
    /// Files and directories of this machine, of which none contains another.
    pub paths: Vec<PathBuf>,
    /// Paths that do not exist, and are empty directories in the copy.
    pub missing: Vec<PathBuf>,
    /// The name or the directory of each volume; `None` if it does not exist.
    pub volumes: Vec<Option<String>>,
}

/// Where the copies are.
#[derive(Debug)]
pub struct Copies {
    /// The directory of the engine below which each copied path has the place that it has below `/`.
    pub root: PathBuf,
    /// The name of each volume's copy.
    pub volumes: Vec<String>,
}

impl Project {
    /// Makes the copies. `program` is Elenchus, which does so in a container.
    pub async fn copy(&self, originals: &Originals, program: &Path) -> Result<Copies, Cause> {
        let of_paths = format!("{}-copies", self.name);
        self.create_volume(&of_paths).await?;
        let mut mounts = vec![format!("{of_paths}:{TO}/paths")];
        mounts.extend(originals.paths.iter().map(|path| format!("{0}:{FROM}/paths{0}:ro", path.display())));

        let mut volumes = Vec::new();
        for (number, original) in originals.volumes.iter().enumerate() {
            let copy = format!("{}-copy-{number}", self.name);
            self.create_volume(&copy).await?;
            if let Some(original) = original {
                mounts.push(format!("{original}:{FROM}/{number}:ro"));
                mounts.push(format!("{copy}:{TO}/{number}"));
            }
            volumes.push(copy);
        }

        let image = SidecarImage::ensure(&self.engine, program).await?;
        let mut command = image.command(&["agent", "copy"]);
        command.extend(originals.missing.iter().map(|path| format!("{TO}/paths{}", path.display())));
        // The other way to read the originals under SELinux is to relabel them, which changes them.
        let settings = json!({ "Binds": mounts, "SecurityOpt": ["label=disable"] });
        let request =
            json!({ "Image": image.name, "Cmd": command, "WorkingDir": "/", "HostConfig": settings });
        let ran = self.run_once(request, COPY_LIMIT).await?;
        if !ran.is_success {
            return Err(String::from_utf8_lossy(&ran.stderr).trim().to_owned().into());
        }
        let about = self.engine.get(&format!("/volumes/{of_paths}")).await?;
        Ok(Copies { root: text(&about["Mountpoint"]).into(), volumes })
    }
}
