//! What a description takes from outside: files next to the campaign, and secrets.

use super::{ClusterDescription, Content, InvalidDescription, NodeSettings, Secret};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

impl ClusterDescription {
    /// The same description for a plan: with the contents of other files. `folder` is the directory of the
    /// campaign file.
    pub fn resolved(mut self, folder: &Path) -> Result<ClusterDescription, InvalidDescription> {
        if !self.campaign.is_empty() {
            let what = "is set automatically: remove it".into();
            return Err(InvalidDescription { key: "campaign".into(), what });
        }
        self.campaign = folder.to_string_lossy().into_owned();
        resolve_files("", &self.upload, &mut self.files, folder)?;
        for (name, role) in &mut self.role {
            resolve_files(&format!("role.{name}."), &role.upload, &mut role.files, folder)?;
        }
        self.compose.iter_mut().try_for_each(|compose| compose.resolve(folder))?;
        self.client.resolve(folder)?;
        self.find_capabilities()?;
        self.add_leader_probe()?;
        self.check_private_tmp()?;
        Ok(self)
    }

    /// All environment variables with secrets, each with its key.
    pub fn secrets(&self) -> Vec<(String, &str)> {
        let mut all = secrets(&self.env, &self.node, self.client.secrets());
        for (name, role) in &self.role {
            let own = secrets(&role.env, &role.node, Vec::new()).into_iter();
            all.extend(own.map(|(key, variable)| (format!("role.{name}.{key}"), variable)));
        }
        for (name, secret) in self.control.iter().flat_map(|control| &control.env) {
            if let Secret::Env { env } = secret {
                all.push((format!("control.env.{name}"), env));
            }
        }
        all
    }
}

/// Checks that the uploads exist, and reads the files that are copied. `prefix` is that of their keys.
fn resolve_files(
    prefix: &str,
    upload: &BTreeMap<String, PathBuf>,
    files: &mut BTreeMap<String, Content>,
    folder: &Path,
) -> Result<(), InvalidDescription> {
    for (name, from) in upload {
        let path = folder.join(from);
        std::fs::metadata(&path).map_err(|error| InvalidDescription {
            key: format!("{prefix}upload.{name}"),
            what: format!("{}: {error}", path.display()),
        })?;
    }
    for (name, content) in files {
        if let Content::File { file } = content {
            let path = folder.join(file);
            let copy = std::fs::read_to_string(&path).map_err(|error| InvalidDescription {
                key: format!("{prefix}files.{name}"),
                what: format!("{}: {error}", path.display()),
            })?;
            *content = Content::Copy { copy };
        }
    }
    Ok(())
}

impl Secret {
    /// Its value; `fill` replaces the placeholders of a text.
    pub(crate) fn value(&self, fill: impl FnOnce(&str) -> String) -> String {
        match self {
            Secret::Plain(text) => fill(text),
            // A variable that is not set is refused when the trial is planned.
            Secret::Env { env } => std::env::var(env).unwrap_or_default(),
        }
    }
}

/// The environment variables that hold the secrets of these settings, each with its key.
fn secrets<'d>(
    env: &'d BTreeMap<String, Secret>,
    node: &'d BTreeMap<String, NodeSettings>,
    client: Vec<(String, &'d Secret)>,
) -> Vec<(String, &'d str)> {
    let common = env.iter().map(|(name, secret)| (format!("env.{name}"), secret));
    let own = node.iter().flat_map(|(node, own)| {
        own.env.iter().map(move |(name, secret)| (format!("node.{node}.env.{name}"), secret))
    });
    let client = client.into_iter().map(|(key, secret)| (format!("client.{key}"), secret));
    let all = common.chain(own).chain(client).filter_map(|(key, secret)| match secret {
        Secret::Env { env } => Some((key, env.as_str())),
        Secret::Plain(_) => None,
    });
    all.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn certificates_that_cannot_be_used_are_refused_before_a_trial() {
        let refused = |keys: &str, folder: &Path| {
            let text = format!(
                r#"{{ "command": ["db"], "ports": {{ "client": 1 }}, "client": {{ "kind": "mysql", {keys} }} }}"#
            );
            let description: ClusterDescription = serde_json::from_str(&text).expect("keys");
            let checked = description.check().and_then(|()| description.resolved(folder).map(drop));
            checked.expect_err("the certificates are of no use").to_string()
        };
        let folder = Path::new(env!("CARGO_MANIFEST_DIR"));
        let unused = refused(r#""tls": "require", "tls-ca": "ca.pem""#, folder);
        assert!(unused.starts_with("cluster.client.tls-ca: applies only with"), "{unused}");
        let verify = |file: &str| refused(&format!(r#""tls": "verify", "tls-ca": "{file}""#), folder);
        assert!(
            verify("absent.pem").contains("systems/absent.pem: No such file"),
            "{}",
            verify("absent.pem")
        );
        assert!(
            verify("Cargo.toml").contains("Cargo.toml: contains no PEM certificate"),
            "{}",
            verify("Cargo.toml")
        );
    }
}
