//! What a description takes from outside: files next to the campaign, and secrets.

use super::{ClusterDescription, Content, InvalidDescription, NodeSettings, Secret};
use std::collections::BTreeMap;
use std::path::Path;

impl ClusterDescription {
    /// The same description for a plan: with the contents of other files. `folder` is the folder of the
    /// campaign file.
    pub fn resolved(mut self, folder: &Path) -> Result<ClusterDescription, InvalidDescription> {
        if !self.campaign.is_empty() {
            let what = "is set automatically: leave it out".into();
            return Err(InvalidDescription { key: "campaign".into(), what });
        }
        self.campaign = folder.to_string_lossy().into_owned();
        for (name, from) in &self.upload {
            let path = folder.join(from);
            std::fs::metadata(&path).map_err(|error| InvalidDescription {
                key: format!("upload.{name}"),
                what: format!("{}: {error}", path.display()),
            })?;
        }
        for (name, content) in &mut self.files {
            if let Content::File { file } = content {
                let path = folder.join(file);
                let copy = std::fs::read_to_string(&path).map_err(|error| InvalidDescription {
                    key: format!("files.{name}"),
                    what: format!("{}: {error}", path.display()),
                })?;
                *content = Content::Copy { copy };
            }
        }
        self.client.resolve(folder)?;
        Ok(self)
    }

    /// All environment variables with secrets, each with its key.
    pub fn secrets(&self) -> Vec<(String, &str)> {
        secrets(&self.env, &self.node, self.client.secrets())
    }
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
pub(crate) fn secrets<'d>(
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
        assert!(unused.starts_with("cluster.client.tls-ca: is used only with"), "{unused}");
        let verify = |file: &str| refused(&format!(r#""tls": "verify", "tls-ca": "{file}""#), folder);
        assert!(
            verify("absent.pem").contains("systems/absent.pem: No such file"),
            "{}",
            verify("absent.pem")
        );
        assert!(verify("Cargo.toml").contains("Cargo.toml: has no certificate"), "{}", verify("Cargo.toml"));
    }
}
