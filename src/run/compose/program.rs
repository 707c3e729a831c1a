//! Runs Compose: the plugin of `docker` if there is one, otherwise `docker-compose`.

use super::copies::Redirection;
use super::model::Service;
use super::{Model, project};
use crate::files::programs::locate;
use elenchus_core::outcome::Cause;
use elenchus_host::docker::{Project, items, selected_host};
use elenchus_host::signals::end_with_caller;
use elenchus_systems::described::description::Compose;
use serde_json::{Map, Value, json};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;
use tokio::process::Command;
use tokio::time::timeout;

/// How many lines at the end of its output an error shows.
const LINES_SHOWN: usize = 6;
/// The time limit of a command that only reads files.
const ANSWER_LIMIT: Duration = Duration::from_secs(60);
/// The time limit of any command, which may build images.
const RUN_LIMIT: Duration = Duration::from_secs(3_600);

/// Compose, for one project.
pub(crate) struct Program<'c> {
    /// The command.
    pub words: &'static [&'static str],
    compose: &'c Compose,
    project: String,
    /// The trial's own file, which is merged last.
    own_file: Option<PathBuf>,
}

impl<'c> Program<'c> {
    pub async fn find(compose: &'c Compose, project: &str) -> Result<Program<'c>, Cause> {
        let mut plugin = Command::new("docker");
        let plugin = plugin.args(["compose", "version"]).stdin(Stdio::null()).kill_on_drop(true).output();
        let plugin = timeout(ANSWER_LIMIT, plugin).await;
        let plugin =
            plugin.map_err(|_| format!("`docker compose version` did not end within {ANSWER_LIMIT:?}"))?;
        let words: &[&str] = if plugin.is_ok_and(|output| output.status.success()) {
            &["docker", "compose"]
        } else if locate("docker-compose", Path::new("")).is_some() {
            &["docker-compose"]
        } else {
            return Err(
                "neither `docker compose` nor `docker-compose` was found: install Docker Compose".into()
            );
        };
        Ok(Program { words, compose, project: project.into(), own_file: None })
    }

    /// The services of the files, merged and with the values of their variables.
    pub async fn model(&self) -> Result<Model, Cause> {
        let mut model = Model::parse(&self.config().await?, &self.project)?.with_profiles(&self.profiles());
        model.write_through.clone_from(&self.compose.write_through);
        model.directory = self.compose.file.with_file_name("");
        // The containers may print what they get from the file, its variables and `env_file`.
        let services =
            model.services().map(|service| json!([service.keys["environment"], service.keys["command"]]));
        elenchus_secrets::learn(&services.collect());
        Ok(model)
    }

    /// The same as text.
    pub(super) async fn config(&self) -> Result<String, Cause> {
        let config = timeout(ANSWER_LIMIT, self.run(&["config"])).await;
        config
            .map_err(|_| format!("`{} config` did not end within {ANSWER_LIMIT:?}", self.words.join(" ")))?
    }

    /// The profiles that the files define. Compose is too old for profiles if it cannot list them.
    pub async fn defined_profiles(&self) -> Vec<String> {
        let listed = timeout(ANSWER_LIMIT, self.run(&["config", "--profiles"])).await;
        listed.ok().and_then(Result::ok).unwrap_or_default().split_whitespace().map(Into::into).collect()
    }

    /// The value of `COMPOSE_PROFILES`, from wherever Compose takes it.
    pub fn profiles(&self) -> String {
        const NAME: &str = "COMPOSE_PROFILES";
        let from_file = || {
            let text = std::fs::read_to_string(self.compose.file.with_file_name(".env")).ok()?;
            let mut settings = text.lines().rev().filter_map(|line| line.split_once('='));
            let (_, value) = settings.find(|(name, _)| name.split_whitespace().last() == Some(NAME))?;
            Some(value.split(" #").next()?.replace(['"', '\''], ""))
        };
        let given = self.compose.env.get(NAME).cloned().or_else(|| std::env::var(NAME).ok());
        given.or_else(from_file).unwrap_or_default()
    }

    /// Creates the containers without starting them. `own_file` is a path for the trial's changes to the services,
    /// which include the keys that `added` returns, and the mounts of the `copies`.
    pub async fn create(
        &mut self,
        model: &Model,
        project: &Project,
        own_file: &Path,
        copies: Option<&Redirection<'_>>,
        added: impl Fn(Service<'_>) -> Value,
    ) -> Result<(), Cause> {
        let own_file = self.own_file.insert(std::path::absolute(own_file)?).clone();
        let write = |services: &Map<String, Value>| {
            let volumes = copies.map_or(json!({}), Redirection::volumes);
            let file = json!({ "services": services, "volumes": volumes });
            // Compose would take the `$` of a path for a variable.
            let written = std::fs::write(&own_file, file.to_string().replace('$', "$$"));
            written.map_err(|error| format!("{}: {error}", own_file.display()))
        };
        let changes = |service: Service<'_>| {
            let mut keys = added(service);
            let mut mounts = copies.map(|copies| copies.mounts(service)).unwrap_or_default();
            if !mounts.is_empty() {
                mounts.extend(items(&keys["volumes"]).cloned());
                keys["volumes"] = mounts.into();
            }
            // Only some versions have the flag `--pull`.
            if service.key("pull_policy") != "build" {
                keys["pull_policy"] = "never".into();
            }
            (service.name.to_owned(), keys)
        };
        let mut services = model.services().map(changes).collect();
        write(&services)?;
        self.run(&["up", "--no-start"]).await?;

        // Compose v1 ignores `service:NAME` unless that service runs, so it is given the container instead.
        let (members, mut again) = (project::members(project, model).await?, Vec::new());
        for service in model.services().filter(|_| model.is_of_v1()) {
            for key in ["network_mode", "pid", "ipc"] {
                let name = service.key(key).strip_prefix("service:");
                let Some(owner) = members.iter().find(|member| Some(&*member.service) == name) else {
                    continue;
                };
                services[service.name][key] = format!("container:{}", owner.container.id).into();
                if service.keys["depends_on"][&owner.service].is_null() {
                    services[service.name]["depends_on"][&owner.service] =
                        json!({ "condition": "service_started" });
                }
                again.push(service.name);
            }
        }
        if !again.is_empty() {
            write(&services)?;
            self.run(&[&["up", "--no-start", "--no-deps"], &again[..]].concat()).await?;
        }
        Ok(())
    }

    /// Runs a command of Compose, and returns its standard output.
    pub async fn run(&self, arguments: &[&str]) -> Result<String, Cause> {
        let mut command = Command::new(self.words[0]);
        command.args(&self.words[1..]).args(["-p", &self.project]);
        for file in self.compose.files().chain(&self.own_file) {
            command.arg("-f").arg(file);
        }
        // Compose must use the same engine, even if the campaign sets one of these variables.
        command.envs(&self.compose.env).env("DOCKER_HOST", selected_host()?).env_remove("DOCKER_CONTEXT");
        command.args(arguments).stdin(Stdio::null()).kill_on_drop(true);
        // Otherwise it could create containers after `elenchus heal` has removed the others.
        end_with_caller(command.as_std_mut());
        let name = [self.words, arguments].concat().join(" ");
        let output = timeout(RUN_LIMIT, command.output()).await;
        let output = output.map_err(|_| format!("`{name}` did not end within {RUN_LIMIT:?}"))?;
        let output = output.map_err(|error| format!("cannot run `{name}`: {error}"))?;
        if output.status.success() {
            return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
        }
        let said = String::from_utf8_lossy(&output.stderr);
        let lines: Vec<&str> = said.lines().map(str::trim).filter(|line| !line.is_empty()).collect();
        let last = lines[lines.len().saturating_sub(LINES_SHOWN)..].join("\n  ");
        let is_taken =
            ["already in use", "already allocated", "overlaps"].iter().any(|text| said.contains(text));
        let hint = if is_taken { IN_USE } else { "" };
        Err(format!("`{name}` failed for {}:\n  {last}{hint}", self.compose.file.display()).into())
    }
}

const IN_USE: &str = "\nremove the containers that use this name, port or subnet: your own with \
                      `docker compose down`, those of a killed trial with `elenchus heal`";
