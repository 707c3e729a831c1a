//! Finds the engine that the `docker` command would use.

use super::text;
use elenchus_core::outcome::Cause;
use serde_json::Value;
use std::fs;
use std::path::{Path, PathBuf};

const DEFAULT_CONTEXT: &str = "default";
const DEFAULT_HOST: &str = "unix:///var/run/docker.sock";

/// Its address, in the form of `DOCKER_HOST`. That variable comes first, then `DOCKER_CONTEXT`, and then the context
/// that `docker context use` has chosen.
pub fn selected_host() -> Result<String, Cause> {
    match variable("DOCKER_HOST") {
        Some(host) => Ok(host),
        None => host_of(&selected_context().unwrap_or_default(), &configuration()),
    }
}

/// The context that chooses the engine, unless that is the default one.
pub(super) fn selected_context() -> Option<String> {
    if variable("DOCKER_HOST").is_some() {
        return None;
    }
    let context = variable("DOCKER_CONTEXT").unwrap_or_else(|| current_context(&configuration()));
    Some(context).filter(|name| !name.is_empty() && name != DEFAULT_CONTEXT)
}

fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

/// The directory with the settings of the `docker` command.
fn configuration() -> PathBuf {
    let in_home = || std::env::home_dir().unwrap_or_default().join(".docker");
    variable("DOCKER_CONFIG").map_or_else(in_home, PathBuf::from)
}

/// `docker` also ignores a file that it cannot read.
fn read_json(path: &Path) -> Value {
    serde_json::from_slice(&fs::read(path).unwrap_or_default()).unwrap_or_default()
}

fn current_context(directory: &Path) -> String {
    text(&read_json(&directory.join("config.json"))["currentContext"]).into()
}

fn host_of(context: &str, directory: &Path) -> Result<String, Cause> {
    if context.is_empty() || context == DEFAULT_CONTEXT {
        return Ok(DEFAULT_HOST.into());
    }
    let contexts = directory.join("contexts");
    for entry in fs::read_dir(contexts.join("meta")).into_iter().flatten().flatten() {
        let about = read_json(&entry.path().join("meta.json"));
        if about["Name"] != context {
            continue;
        }
        if contexts.join("tls").join(entry.file_name()).join("docker").exists() {
            return Err(format!(
                "the Docker context `{context}` uses TLS, which Elenchus does not support: choose a local engine \
                 with `docker context use`"
            )
            .into());
        }
        return Ok(text(&about["Endpoints"]["docker"]["Host"]).into());
    }
    let place = contexts.display();
    Err(format!(
        "the Docker context `{context}` is not in {place}: choose one that `docker context ls` lists"
    )
    .into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_chosen_context_decides_and_is_never_replaced_by_the_default() {
        let directory = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| {
            let path = directory.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        };
        let host = || host_of(&current_context(directory.path()), directory.path());
        assert_eq!(host().unwrap(), DEFAULT_HOST);
        write("config.json", r#"{"currentContext": "other"}"#);
        assert!(host().unwrap_err().0.contains("`other` is not in"));
        write(
            "contexts/meta/ab/meta.json",
            r#"{"Name": "other", "Endpoints": {"docker": {"Host": "unix:///o"}}}"#,
        );
        assert_eq!(host().unwrap(), "unix:///o");
        write("contexts/tls/ab/docker/ca.pem", "");
        assert!(host().unwrap_err().0.contains("uses TLS"));
    }
}
