//! The containers, networks and volumes of one trial: everything that has its label, and nothing else.

use super::container::State;
use super::engine::filters;
use super::image::short_name;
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
/// The label of a container that uses the namespaces or the volumes of another. It has to be removed first.
const HELPER_LABEL: &str = "elenchus.helper";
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
        request["Labels"][LABEL] = self.name.as_str().into();
        Ok(self.container(&self.engine.post(&format!("/containers/create?name={name}"), &request).await?))
    }

    /// The same for a container that depends on others.
    pub(super) async fn create_helper(&self, name: &str, mut request: Value) -> Result<Container, Cause> {
        request["Labels"][HELPER_LABEL] = "true".into();
        self.create(name, request).await
    }

    /// Creates a volume of the project. Podman would not label one that it creates for a container.
    pub(super) async fn create_volume(&self, name: &str) -> Result<(), Cause> {
        self.engine.post("/volumes/create", &json!({ "Name": name, "Labels": self.labels() })).await?;
        Ok(())
    }

    /// Runs a container without a network until it exits, and removes it.
    pub(super) async fn run_once(&self, mut request: Value, limit: Duration) -> Result<Ran, Cause> {
        request["HostConfig"]["NetworkMode"] = "none".into();
        Ok(self.run_for_code(request, limit).await?.1)
    }

    /// The same on the network that the request names. It returns the exit code too.
    pub(super) async fn run_for_code(
        &self,
        mut request: Value,
        limit: Duration,
    ) -> Result<(i64, Ran), Cause> {
        request["HostConfig"]["LogConfig"] = json!({ "Type": "json-file" });
        request["Healthcheck"] = json!({ "Test": ["NONE"] });
        let container = self.create_helper("", request).await?;
        let run = async {
            container.post("start", &Value::Null).await?;
            // A request to wait would be subject to the time limit of all requests.
            while container.state().await? != State::Down {
                tokio::time::sleep(POLL).await;
            }
            let code = container.inspect().await?["State"]["ExitCode"].as_i64().unwrap_or(-1);
            let path = format!("/containers/{}/logs?stdout=1&stderr=1", container.id);
            let logs = self.engine.send(Method::GET, &path, Vec::new(), &[]).await?;
            let (stdout, stderr) = stream::read_output(logs.into_body()).await?;
            Ok((code, Ran { is_success: code == 0, ending: format!("exit status: {code}"), stdout, stderr }))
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
    async fn objects(&self) -> Result<[Vec<String>; 5], Cause> {
        let paths = |list: &Value, key: &str, path: fn(&str) -> String| -> Vec<String> {
            items(list).map(|object| path(text(&object[key]))).collect()
        };
        let built = filters(&json!({ "reference": [format!("{}*", self.name)] }));
        let images = self.engine.get(&format!("/images/json?{built}")).await?;
        let tags = items(&images).flat_map(|image| items(&image["RepoTags"])).map(text);
        let containers = self.list("/containers/json").await?;
        let (helpers, others): (Vec<Value>, Vec<Value>) =
            items(&containers).cloned().partition(|it| it["Labels"][HELPER_LABEL].is_string());
        // `v` removes anonymous volumes only. Podman would otherwise wait for a graceful stop.
        let removal = |id: &str| format!("/containers/{id}?force=1&v=1&timeout=0");
        Ok([
            paths(&helpers.into(), "Id", removal),
            paths(&others.into(), "Id", removal),
            paths(&self.list("/networks").await?, "Id", |id| format!("/networks/{id}")),
            paths(&self.list("/volumes").await?["Volumes"], "Name", |name| format!("/volumes/{name}")),
            tags.filter(|tag| short_name(tag).starts_with(&self.name))
                .map(|tag| format!("/images/{tag}"))
                .collect(),
        ])
    }
}
