//! Asks whether an engine and a compose file can give a trial's faults what they need. The planner asks neither.

use crate::plan::TrialSpec;
use crate::run::compose::{block_on, known_model, project};
use crate::run::launch;
use elenchus_core::outcome::Cause;
use elenchus_host::docker::{Engine, Project, Refusal};
use elenchus_nemeses::FaultKind;
use elenchus_systems::described::description::ClusterDescription;
use serde_json::Value;
use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};

/// An error names the cause and the alternative. It is none if the engine is out of reach, which others report.
pub(crate) fn check(plan: &TrialSpec) -> Result<(), Cause> {
    let Some(description) = plan.cluster.as_ref().filter(|_| plan.testbed().is_in_docker()) else {
        return Ok(());
    };
    if plan.has_fault(FaultKind::Resources) {
        once("limits".into(), check_limits)?;
    }
    if plan.has_fault(FaultKind::Pause) || plan.has_fault(FaultKind::Resources) {
        once("cgroups".into(), check_cgroups)?;
    }
    if !plan.worker_services().is_empty() {
        once("workers".into(), check_workers)?;
    }
    if !plan.changes_files() && !plan.has_upgrade() {
        return Ok(());
    }
    let mut old_images = BTreeSet::new();
    let upgraded = plan.instances().into_iter().filter(|instance| description.upgrades(instance));
    match description.compose.as_ref().map(known_model) {
        None => old_images.extend(upgraded.filter_map(|instance| description.settings_of(&instance).image)),
        Some(Ok(model)) => {
            model.check_data(plan)?;
            let services = upgraded.filter_map(|instance| model.service_of(&instance).ok());
            old_images.extend(services.map(|service| service.key("image").to_owned()));
        }
        Some(Err(_)) => return Ok(()),
    }
    if plan.has_upgrade() {
        old_images.iter().try_for_each(|old| check_new_image(description, old))?;
    }
    if plan.needs_disks() {
        once("disks".into(), probe_disks)?;
    }
    Ok(())
}

/// Asks the engine, unless it has answered this question before. A hunt asks for every trial that it considers.
fn once(question: String, ask: impl AsyncFnOnce(Engine) -> Result<(), Cause>) -> Result<(), Cause> {
    static ANSWERS: Mutex<Vec<(String, Result<(), Cause>)>> = Mutex::new(Vec::new());
    let mut answers = ANSWERS.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some((_, answer)) = answers.iter().find(|(asked, _)| *asked == question) {
        return answer.clone();
    }
    let answer = block_on(async {
        let Ok(engine) = Engine::selected().await else { return Ok(()) };
        ask(engine).await
    });
    answers.push((question, answer.clone()));
    answer
}

fn check_new_image(description: &ClusterDescription, old: &str) -> Result<(), Cause> {
    let Some(new) = description.upgrade.as_ref().and_then(|upgrade| upgrade.image.as_ref()) else {
        return Ok(());
    };
    once(format!("upgrade {old} {new}"), async |engine| {
        let inspect = async |name: &str| engine.get(&format!("/images/{name}/json")).await;
        let new_image = inspect(new).await.map_err(|refusal: Refusal| match refusal.status {
            404 => project::missing_image(new),
            _ => refusal.message,
        })?;
        // Compose may yet build the old one.
        let Ok(old_image) = inspect(old).await else { return Ok(()) };
        let sameness = if old_image["Id"] == new_image["Id"] {
            "are the same image"
        } else if runs_the_same(&old_image, &new_image) {
            "have the same files, command and environment"
        } else {
            return Ok(());
        };
        Err(format!("{old} and {new} {sameness}, so an upgrade would change nothing").into())
    })
}

/// Whether two images differ at most in what no server sees, such as their labels.
fn runs_the_same(one: &Value, other: &Value) -> bool {
    let settings = ["Entrypoint", "Cmd", "User", "WorkingDir"];
    one["RootFS"]["Layers"].is_array()
        && one["RootFS"]["Layers"] == other["RootFS"]["Layers"]
        && settings.iter().all(|key| one["Config"][key] == other["Config"][key])
        && own_variables(one) == own_variables(other)
}

/// An image's environment without the default `PATH`, which a build adds if its base image has none.
fn own_variables(image: &Value) -> Vec<&str> {
    const DEFAULT_PATH: &str = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
    let variables = image["Config"]["Env"].as_array().into_iter().flatten().filter_map(Value::as_str);
    variables.filter(|variable| *variable != DEFAULT_PATH).collect()
}

async fn check_cgroups(engine: Engine) -> Result<(), Cause> {
    if engine.has_cgroups().await? {
        return Ok(());
    }
    let why =
        "`pause` and `resources` need cgroups, which a rootless engine has only on a machine with cgroup v2";
    Err(format!("{why}: name the other faults with --nemesis, or use a rootful engine").into())
}

async fn check_workers(engine: Engine) -> Result<(), Cause> {
    if !engine.is_rootless {
        return Ok(());
    }
    let why = "the calls of the application's services must pass through this machine, which a rootless engine prevents";
    Err(format!("{why}: give those services a profile and start them with --worker, or use a rootful engine")
        .into())
}

async fn check_limits(engine: Engine) -> Result<(), Cause> {
    if engine.is_podman {
        let why = "`resources` changes the limits of a running container, which Elenchus cannot do on Podman";
        return Err(format!("{why}: name the other faults with --nemesis, or use Docker").into());
    }
    Ok(())
}

/// Starts a disk sidecar, in a project that exists only meanwhile.
async fn probe_disks(engine: Engine) -> Result<(), Cause> {
    let project = Project { engine, name: project::fresh_name() };
    let probed = project.probe_disks(&launch::program()?).await;
    probed.map_err(|why| {
        format!(
            "`power`, `disk` and `crash-point` need a sidecar with /dev/fuse, CAP_SYS_ADMIN and the host's PID \
             namespace, which {} does not allow here ({why}); run `modprobe fuse` on its host, or use `kill` instead",
            project.engine.product()
        )
        .into()
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_label_makes_no_new_release_but_a_layer_or_a_variable_does() {
        let image = |layer: &str, config: Value| json!({ "RootFS": { "Layers": [layer] }, "Config": config });
        let old = image("a", json!({}));
        assert!(runs_the_same(&old, &image("a", json!({ "Labels": { "version": "2" } }))));
        let path = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
        assert!(runs_the_same(&old, &image("a", json!({ "Env": [path] }))));
        assert!(!runs_the_same(&old, &image("b", json!({}))));
        assert!(!runs_the_same(&old, &image("a", json!({ "Env": ["RELEASE=2"] }))));
        assert!(!runs_the_same(&json!({}), &json!({})), "an engine that lists no layers proves nothing");
    }
}
