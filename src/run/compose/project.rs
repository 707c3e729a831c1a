//! The project that Compose creates for a trial: its name, and its containers.

use super::Model;
use elenchus_core::outcome::Cause;
use elenchus_host::docker::{Member, Project, items, text};
use serde_json::{Value, json};

pub(crate) fn fresh_name() -> String {
    format!("elenchus-{}", crate::registry::fresh_prefix())
}

/// Whether a project has a name like those of [`fresh_name`].
pub(super) fn is_of_trial(name: &str) -> bool {
    name.strip_prefix("elenchus-")
        .is_some_and(|id| id.len() >= 8 && id.chars().all(|c| c.is_ascii_hexdigit()))
}

/// The error for an image that the engine does not have.
pub(crate) fn missing_image(name: &str) -> String {
    format!(
        "the Docker engine has no image {name}, and Elenchus never pulls one: run `docker pull {name}`, or build it"
    )
}

/// The containers that Compose has created, ordered by name.
pub(crate) async fn members(project: &Project, model: &Model) -> Result<Vec<Member>, Cause> {
    let member = |about: &Value| {
        let label = |name: &str| text(&about["Labels"][format!("com.docker.compose.{name}")]);
        let service = model.services().find(|service| service.name == label("service"))?;
        let name = service
            .nodes()
            .into_iter()
            .nth(label("container-number").parse::<usize>().ok()?.checked_sub(1)?)?;
        Some(Member { name, service: service.name.into(), container: project.container(about) })
    };
    let mut members: Vec<Member> =
        items(&project.list("/containers/json").await?).filter_map(member).collect();
    members.sort_by(|one, other| one.name.cmp(&other.name));
    Ok(members)
}

/// What is needed to run the same containers again.
pub(crate) async fn record(project: &Project, members: &[Member]) -> Result<Value, Cause> {
    let (mut containers, mut compose) = (Vec::new(), Value::Null);
    for Member { name, container, .. } in members {
        let about = container.inspect().await?;
        let image = project.engine.get(&format!("/images/{}/json", text(&about["Image"]))).await?;
        compose = about["Config"]["Labels"]["com.docker.compose.version"].clone();
        containers.push(json!({
            "name": name,
            "image": about["Config"]["Image"],
            "image-id": image["Id"],
            "digests": items(&image["RepoDigests"]).collect::<Vec<_>>(),
        }));
    }
    let Project { engine, name } = project;
    Ok(
        json!({ "version": 1, "project": name, "engine": engine.release, "compose": compose, "containers": containers }),
    )
}
