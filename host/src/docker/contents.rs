//! The programs and accounts of an image. The image needs no shell: the engine reads the files of a container that
//! never starts.

use super::image::short_name;
use super::{Container, Project, items, text};
use elenchus_core::host::Ran;
use elenchus_core::outcome::Cause;
use hyper::Method;
use serde_json::{Value, json};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

/// The engine's `PATH` for an image that sets none.
const DEFAULT_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
/// The user and group `nobody`.
const NOBODY: u64 = 65_534;

/// An image that the engine has.
pub struct Image {
    /// Its name, as the user gave it.
    pub name: String,
    /// Its ID.
    pub id: String,
    pub(super) config: Value,
    project: Project,
    files: Container,
    /// The path of each program that a command has named. Podman takes a while for each directory.
    paths: RefCell<BTreeMap<String, String>>,
}

/// The user of a container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Account {
    /// As the engine takes it; empty for root.
    pub name: String,
    pub uid: u64,
    pub gid: u64,
}

impl Project {
    /// Opens an image, which adds a container to the project. `None` if the engine does not have it.
    pub async fn open_image(&self, name: &str) -> Result<Option<Image>, Cause> {
        let mut about = match self.engine.get(&format!("/images/{name}/json")).await {
            Err(refusal) if refusal.status == 404 => return Ok(None),
            about => about.map_err(|refusal| format!("the image `{name}`: {}", refusal.message))?,
        };
        let id = text(&about["Id"]).to_owned();
        let request = json!({ "Image": id, "Entrypoint": ["none"], "HostConfig": { "NetworkMode": "none" } });
        let files = self.create("", request).await?;
        Ok(Some(Image {
            name: name.into(),
            id,
            config: about["Config"].take(),
            project: self.clone(),
            files,
            paths: RefCell::default(),
        }))
    }
}

impl Image {
    /// The path of a program, if the image has it. A name is looked for in `PATH`, and next to the entry point.
    pub async fn locate(&self, program: &str) -> Result<Option<String>, Cause> {
        let path = items(&self.config["Env"]).find_map(|variable| text(variable).strip_prefix("PATH="));
        let directories = path.unwrap_or(DEFAULT_PATH).split(':').map(Path::new);
        let directories = directories.chain(Path::new(text(&self.config["Entrypoint"][0])).parent());
        let candidates: Vec<String> = match program.contains('/') {
            true => vec![program.into()],
            false => directories.map(|it| it.join(program).to_string_lossy().into_owned()).collect(),
        };
        for path in candidates.into_iter().filter(|path| path.starts_with('/')) {
            match self.files.engine.send(Method::HEAD, &self.files.archive(&path), Vec::new(), &[]).await {
                Ok(_) => return Ok(Some(path)),
                Err(refusal) if refusal.status == 0 => return Err(refusal.into()),
                Err(_) => {}
            }
        }
        Ok(None)
    }

    /// As [`Image::locate`], but a program that is not at its path is looked for by its name. The images of the roles
    /// of one system need not have the same layout.
    pub async fn locate_anywhere(&self, program: &str) -> Result<Option<String>, Cause> {
        match (self.locate(program).await?, program.strip_prefix('/').and_then(|it| it.rsplit('/').next())) {
            (None, Some(name)) => self.locate(name).await,
            (found, _) => Ok(found),
        }
    }

    /// Runs a command in a new container without a network.
    pub async fn run(&self, argv: &[String], limit: Duration) -> Result<Ran, Cause> {
        self.project.run_once(json!({ "Image": self.id, "Entrypoint": argv }), limit).await
    }

    /// The user of a program that asks for `wanted`, and so must not run as root.
    pub(super) async fn account(&self, wanted: Option<&str>) -> Result<Account, Cause> {
        let passwd = self.files.read("/etc/passwd").await?.unwrap_or_default();
        Ok(account(&String::from_utf8_lossy(&passwd), text(&self.config["User"]), wanted))
    }

    /// The same command, with the path at which the image has its program.
    pub(super) async fn located(&self, mut argv: Vec<String>) -> Result<Vec<String>, Cause> {
        let Some(program) = argv.first_mut() else { return Ok(argv) };
        if !self.paths.borrow().contains_key(program) {
            let path = self.locate_anywhere(program).await?.unwrap_or_else(|| program.clone());
            self.paths.borrow_mut().insert(program.clone(), path);
        }
        *program = self.paths.borrow()[program].clone();
        Ok(argv)
    }

    /// Its name, and the start of its ID.
    pub fn describe(&self) -> String {
        let id = self.id.trim_start_matches("sha256:");
        format!("{} ({})", short_name(&self.name), id.get(..12).unwrap_or(id))
    }
}

/// The wanted account if `/etc/passwd` has it; otherwise the image's own, or `nobody` instead of root.
fn account(passwd: &str, own: &str, wanted: Option<&str>) -> Account {
    let find = |name: &str| {
        let (user, group) = name.split_once(':').unwrap_or((name, ""));
        let listed = passwd.lines().find_map(|line| match &Vec::from_iter(line.split(':'))[..] {
            [name, _, uid, gid, ..] if [*name, *uid].contains(&user) => {
                uid.parse().ok().zip(gid.parse().ok())
            }
            _ => None,
        });
        let (uid, gid) = listed.or_else(|| Some((user.parse().ok()?, 0)))?;
        Some(Account { name: name.into(), uid, gid: group.parse().unwrap_or(gid) })
    };
    let own = find(own).unwrap_or(Account { name: own.into(), uid: 0, gid: 0 });
    match wanted.map(find) {
        Some(Some(wanted)) => wanted,
        Some(None) if own.uid == 0 => {
            Account { name: format!("{NOBODY}:{NOBODY}"), uid: NOBODY, gid: NOBODY }
        }
        _ => own,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_program_that_asks_for_a_user_never_runs_as_root() {
        let ids = |own, wanted| {
            let Account { uid, gid, .. } = account("root:x:0:0::/:\ndb:x:999:998::/:\n", own, wanted);
            (uid, gid)
        };
        assert_eq!([ids("", None), ids("db", None), ids("1001:5", None)], [(0, 0), (999, 998), (1001, 5)]);
        assert_eq!(ids("1001", Some("db")), (999, 998));
        assert_eq!([ids("1001", Some("other")), ids("root", Some("other"))], [(1001, 0), (NOBODY, NOBODY)]);
    }
}
