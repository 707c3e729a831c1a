//! The Compose project of one trial: everything that has its label, and nothing else.

use super::engine::filters;
use super::{Container, Engine, Model, POLL, items, text};
use elenchus_core::outcome::Cause;
use futures_util::future::join_all;
use serde_json::{Value, json};

/// The label that Compose puts on what it creates. A volume or network that existed before lacks it.
pub(super) const LABEL: &str = "com.docker.compose.project";
/// How often removal is attempted. A request of a killed Compose may still create something.
const ROUNDS: usize = 30;

#[derive(Clone, Debug)]
pub(crate) struct Project {
    pub engine: Engine,
    pub name: String,
}

/// A container of a service.
#[derive(Clone, Debug)]
pub(crate) struct Member {
    /// Its name as a node, whether or not it is one.
    pub name: String,
    pub service: String,
    pub container: Container,
}

impl Project {
    pub fn fresh_name() -> String {
        format!("elenchus-{}", crate::registry::fresh_prefix())
    }

    /// Whether a project has a name like those of [`Project::fresh_name`].
    pub(super) fn is_of_trial(name: &str) -> bool {
        name.strip_prefix("elenchus-")
            .is_some_and(|id| id.len() >= 8 && id.chars().all(|c| c.is_ascii_hexdigit()))
    }

    /// The labels that make an object part of the project.
    pub(super) fn labels(&self) -> Value {
        json!({ LABEL: self.name })
    }

    /// The query that selects the objects of the project that also pass these filters.
    pub(super) fn query(&self, mut others: Value) -> String {
        others["label"] = json!([format!("{LABEL}={}", self.name)]);
        filters(&others)
    }

    pub(super) async fn list(&self, path: &str) -> Result<Value, Cause> {
        Ok(self.engine.get(&format!("{path}?all=1&{}", self.query(json!({})))).await?)
    }

    pub(super) fn container(&self, about: &Value) -> Container {
        Container { engine: self.engine.clone(), id: text(&about["Id"]).into() }
    }

    /// The containers that Compose has created, ordered by name.
    pub async fn members(&self, model: &Model) -> Result<Vec<Member>, Cause> {
        let member = |about: &Value| {
            let label = |name: &str| text(&about["Labels"][format!("com.docker.compose.{name}")]);
            let service = model.services().find(|service| service.name == label("service"))?;
            let name = service
                .nodes()
                .into_iter()
                .nth(label("container-number").parse::<usize>().ok()?.checked_sub(1)?)?;
            Some(Member { name, service: service.name.into(), container: self.container(about) })
        };
        let mut members: Vec<Member> =
            items(&self.list("/containers/json").await?).filter_map(member).collect();
        members.sort_by(|one, other| one.name.cmp(&other.name));
        Ok(members)
    }

    /// What is needed to run the same containers again.
    pub async fn record(&self, members: &[Member]) -> Result<Value, Cause> {
        let (mut containers, mut compose) = (Vec::new(), Value::Null);
        for Member { name, container, .. } in members {
            let about = container.inspect().await?;
            let image = self.engine.get(&format!("/images/{}/json", text(&about["Image"]))).await?;
            compose = about["Config"]["Labels"]["com.docker.compose.version"].clone();
            containers.push(json!({
                "name": name,
                "image": about["Config"]["Image"],
                "image-id": image["Id"],
                "digests": items(&image["RepoDigests"]).collect::<Vec<_>>(),
            }));
        }
        let Project { engine, name } = self;
        Ok(
            json!({ "version": 1, "project": name, "engine": engine.release, "compose": compose, "containers": containers }),
        )
    }

    /// Removes its containers, networks and volumes, and the images that Compose has built and named after it.
    ///
    /// `compose down --volumes` would also remove a user's volume that the file names.
    pub async fn remove(&self) -> Result<(), Cause> {
        let mut error = Cause::from("new objects keep appearing");
        for _ in 0..ROUNDS {
            let groups = self.objects().await?;
            if groups.iter().all(Vec::is_empty) {
                return Ok(());
            }
            for paths in groups {
                let results = join_all(paths.iter().map(|path| self.engine.delete(path))).await;
                error = results.into_iter().find_map(Result::err).map_or(error, Cause::from);
            }
            tokio::time::sleep(POLL).await;
        }
        Err(error)
    }

    /// The paths that delete its objects, in groups that depend only on later ones.
    async fn objects(&self) -> Result<[Vec<String>; 4], Cause> {
        let paths = |list: &Value, key: &str, path: fn(&str) -> String| -> Vec<String> {
            items(list).map(|object| path(text(&object[key]))).collect()
        };
        let built = filters(&json!({ "reference": [format!("{}*", self.name)] }));
        let images = self.engine.get(&format!("/images/json?{built}")).await?;
        let tags = items(&images).flat_map(|image| items(&image["RepoTags"])).map(text);
        Ok([
            // `v` removes anonymous volumes only.
            paths(&self.list("/containers/json").await?, "Id", |id| format!("/containers/{id}?force=1&v=1")),
            paths(&self.list("/networks").await?, "Id", |id| format!("/networks/{id}")),
            paths(&self.list("/volumes").await?["Volumes"], "Name", |name| format!("/volumes/{name}")),
            tags.filter(|tag| tag.starts_with(&self.name)).map(|tag| format!("/images/{tag}")).collect(),
        ])
    }
}
