//! A container in which Elenchus starts a campaign's own command, as a [`Host`] for its files and install steps.
//!
//! Its working directory is a volume. Until its first start, commands run in other containers with that volume.

use super::contents::Account;
use super::{Command, Container, Image, NOT_RUNNING, Project};
use elenchus_core::LocalFuture;
use elenchus_core::host::{Host, Ran};
use elenchus_core::outcome::Cause;
use hyper::Method;
use serde_json::json;
use std::io;
use std::net::Ipv4Addr;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The path, mode and content of a file. A directory has no content.
type Entry = (PathBuf, u32, Option<Vec<u8>>);

/// The container of one instance, which may not exist yet.
pub struct Instance {
    project: Project,
    /// It has the container's name in place of its ID.
    container: Container,
    hostname: String,
    account: Account,
    /// The file for its output, on this machine.
    output: PathBuf,
}

impl Instance {
    /// The working directory.
    pub const DIRECTORY: &str = "/elenchus";
    /// The keys of the container's `Config` that do not come from its image.
    pub const OWN_SETTINGS: [&str; 4] = ["Entrypoint", "User", "WorkingDir", "Healthcheck"];

    /// The instance of this name. It runs as `user` if its image has that account.
    pub async fn new(
        project: &Project,
        name: &str,
        image: &Image,
        user: Option<&str>,
        output: PathBuf,
    ) -> Result<Instance, Cause> {
        // No node's name has a dot.
        let id = format!("{}-{}", project.name, name.replace('/', "."));
        let container = Container { engine: project.engine.clone(), id };
        let hostname = name.replace(['/', '_'], "-").chars().take(63).collect();
        Ok(Instance {
            project: project.clone(),
            container,
            hostname,
            account: image.account(user).await?,
            output,
        })
    }

    /// Creates the container, without starting it. The image's entry point and health check do not apply.
    pub async fn create(
        &self,
        image: &Image,
        command: &Command,
        (network, address): (&str, Ipv4Addr),
    ) -> Result<Container, Cause> {
        self.project.create_volume(&self.container.id).await?;
        let volume = json!({
            "Type": "volume",
            "Source": self.container.id,
            "Target": Self::DIRECTORY,
            "VolumeOptions": { "NoCopy": true },
        });
        let request = json!({
            "Image": image.name,
            "Entrypoint": image.located(command.argv.clone()).await?,
            "Env": Vec::from_iter(command.assignments()),
            "User": self.account.name,
            "WorkingDir": Self::DIRECTORY,
            "Hostname": self.hostname,
            "Healthcheck": { "Test": ["NONE"] },
            // The engine's default driver may be one that cannot return the output.
            "HostConfig": { "NetworkMode": network, "Mounts": [volume], "LogConfig": { "Type": "json-file" } },
            "NetworkingConfig": { "EndpointsConfig": { network: { "IPAMConfig": { "IPv4Address": address } } } },
        });
        self.project.create(&self.container.id, request).await?;
        Ok(self.container.clone())
    }

    /// Copies files into the container, for its user.
    async fn extract(&self, path: &Path, files: Vec<Entry>) -> Result<(), Cause> {
        let above = path.ancestors().skip(1).take_while(|it| it.starts_with(Self::DIRECTORY));
        let above = Vec::from_iter(above.map(|directory| (directory.to_owned(), 0o755, None)));
        // Podman finds the volume of a container that is down only if that is the destination itself.
        let is_into_volume = self.container.engine.is_podman && path.starts_with(Self::DIRECTORY);
        let destination = if is_into_volume { Self::DIRECTORY } else { "/" };
        let mut archive = tar::Builder::new(Vec::new());
        for (path, mode, content) in above.into_iter().rev().chain(files) {
            let relative = path.strip_prefix(destination).unwrap_or(&path);
            if relative.as_os_str().is_empty() {
                continue;
            }
            let mut header = tar::Header::new_gnu();
            header.set_entry_type(if content.is_some() {
                tar::EntryType::Regular
            } else {
                tar::EntryType::Directory
            });
            let content = content.unwrap_or_default();
            header.set_size(content.len() as u64);
            header.set_mode(mode);
            header.set_uid(self.account.uid);
            header.set_gid(self.account.gid);
            header.set_mtime(std::time::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs());
            archive.append_data(&mut header, relative, &content[..])?;
        }
        let target = format!("/containers/{}/archive?path={destination}", self.container.id);
        Ok(self.container.engine.send(Method::PUT, &target, archive.into_inner()?, &[]).await.map(drop)?)
    }
}

impl Host for Instance {
    fn run<'a>(
        &'a self,
        argv: &'a [String],
        folder: &'a Path,
        limit: Duration,
    ) -> LocalFuture<'a, Result<Ran, Cause>> {
        self.run_with_env(argv, &[], folder, limit)
    }

    fn run_with_env<'a>(
        &'a self,
        argv: &'a [String],
        env: &'a [(String, String)],
        folder: &'a Path,
        limit: Duration,
    ) -> LocalFuture<'a, Result<Ran, Cause>> {
        Box::pin(async move {
            // The probe `ready.log` searches the output, which only the engine has.
            if let [grep, .., line, file] = argv
                && grep == "grep"
                && self.output == Path::new(file)
            {
                let mut stdout = Vec::new();
                self.container.copy_output("all", &mut stdout).await?;
                let is_success = String::from_utf8_lossy(&stdout).contains(line);
                return Ok(Ran { is_success, ending: String::new(), stdout, stderr: Vec::new() });
            }
            let ran = self.container.run_with_env(argv, env, folder, limit).await;
            if !ran.as_ref().is_err_and(|why| why.0 == NOT_RUNNING) {
                return ran;
            }
            let about = self.container.inspect().await?;
            if about["State"]["Status"] != "created" {
                return ran;
            }
            let request = json!({
                "Image": about["Image"],
                "Entrypoint": argv,
                "User": self.account.name,
                "WorkingDir": Self::DIRECTORY,
                "HostConfig": { "VolumesFrom": [self.container.id] },
            });
            self.project.run_once(request, limit).await
        })
    }

    fn write<'a>(&'a self, path: &'a Path, text: &'a str) -> LocalFuture<'a, Result<(), Cause>> {
        Box::pin(self.extract(path, vec![(path.into(), 0o644, Some(text.into()))]))
    }

    fn put<'a>(&'a self, from: &'a Path, to: &'a Path) -> LocalFuture<'a, Result<(), Cause>> {
        Box::pin(async move {
            let files = read_all(from, to).map_err(|error| format!("{}: {error}", from.display()))?;
            self.extract(to, files).await
        })
    }

    fn folder<'a>(&'a self, path: &'a Path) -> LocalFuture<'a, Result<(), Cause>> {
        Box::pin(self.extract(path, vec![(path.into(), 0o700, None)]))
    }
}

/// A local file, or a directory with everything below it, under the name `to`.
fn read_all(from: &Path, to: &Path) -> io::Result<Vec<Entry>> {
    let mode = from.metadata()?.permissions().mode() & 0o777;
    if !from.is_dir() {
        return Ok(vec![(to.into(), mode, Some(std::fs::read(from)?))]);
    }
    let mut files = vec![(to.into(), mode, None)];
    for entry in std::fs::read_dir(from)? {
        let name = entry?.file_name();
        files.extend(read_all(&from.join(&name), &to.join(&name))?);
    }
    Ok(files)
}
