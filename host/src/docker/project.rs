//! The containers, networks and volumes of one trial: everything that has its label, and nothing else.

use super::container::State;
use super::engine::filters;
use super::{Container, Engine, POLL, items, stream, text};
use elenchus_core::host::Ran;
use elenchus_core::outcome::Cause;
use futures_util::future::join_all;
use hyper::Method;
use serde_json::{Value, json};
use std::time::Duration;

/// The label of a project. It is the one that Compose puts on what it creates, so Compose can fill a project. A volume or
/// network that existed before lacks it.
pub const LABEL: &str = "com.docker.compose.project";
/// How often removal is attempted. A request of a killed Compose may still create something.
const ROUNDS: usize = 30;

/// What one trial has created.
#[derive(Clone, Debug)]
pub struct Project {
    /// The engine that has it.
    pub engine: Engine,
    /// The value of its label.
    pub name: String,
}

/// A container of a service.
#[derive(Clone, Debug)]
pub struct Member {
    /// Its name as a node, whether or not it is one.
    pub name: String,
    /// The name that it shares with its replicas.
    pub service: String,
    /// The container itself.
    pub container: Container,
}

impl Project {
    /// The labels that make an object part of the project.
    pub(super) fn labels(&self) -> Value {
        json!({ LABEL: self.name })
    }

    /// The query that selects the objects of the project that also pass these filters.
    pub(super) fn query(&self, mut others: Value) -> String {
        others["label"] = json!([format!("{LABEL}={}", self.name)]);
        filters(&others)
    }

    /// Its objects at this path of the API.
    pub async fn list(&self, path: &str) -> Result<Value, Cause> {
        Ok(self.engine.get(&format!("{path}?all=1&{}", self.query(json!({})))).await?)
    }

    /// The container that the engine describes like this.
    pub fn container(&self, about: &Value) -> Container {
        Container { engine: self.engine.clone(), id: text(&about["Id"]).into() }
    }

    /// Creates a container of the project, without starting it. The engine chooses a name if this one is empty.
    pub(super) async fn create(&self, name: &str, mut request: Value) -> Result<Container, Cause> {
        request["Labels"] = self.labels();
        Ok(self.container(&self.engine.post(&format!("/containers/create?name={name}"), &request).await?))
    }

    /// Runs a container without a network until it exits, and removes it.
    pub(super) async fn run_once(&self, mut request: Value, limit: Duration) -> Result<Ran, Cause> {
        request["HostConfig"]["NetworkMode"] = "none".into();
        request["HostConfig"]["LogConfig"] = json!({ "Type": "json-file" });
        request["Healthcheck"] = json!({ "Test": ["NONE"] });
        let container = self.create("", request).await?;
        let run = async {
            container.post("start", &Value::Null).await?;
            // A request to wait would be subject to the time limit of all requests.
            while container.state().await? != State::Down {
                tokio::time::sleep(POLL).await;
            }
            let code = container.inspect().await?["State"]["ExitCode"].take();
            let path = format!("/containers/{}/logs?stdout=1&stderr=1", container.id);
            let logs = self.engine.send(Method::GET, &path, Vec::new(), &[]).await?;
            let (stdout, stderr) = stream::read_output(logs.into_body()).await?;
            Ok(Ran { is_success: code == 0, ending: format!("exit status: {code}"), stdout, stderr })
        };
        let ran = tokio::time::timeout(limit, run).await;
        self.engine.delete(&format!("/containers/{}?force=1&v=1", container.id)).await?;
        ran.unwrap_or_else(|_| Err(format!("timed out after {limit:?}").into()))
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
