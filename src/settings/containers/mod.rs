//! Runs a campaign that was written for local processes in containers.
//!
//! | module | purpose |
//! |---|---|
//! | this one | the table `[containers]`: the vendor's images, and how to recognise their servers |
//! | `images` | `--image`: the campaign's own commands run in containers |
//! | `orchestrated` | a compose file or Kubernetes says how the nodes run |
//! | `recognise`, `words` | what a container is for, by its image and command |

pub(super) mod images;
pub(super) mod orchestrated;
pub(crate) mod recognise;
pub(crate) mod words;

use super::fields;
use super::layers::{self, Table};
use super::server::Hazard;
use serde::Deserialize;
use std::collections::BTreeMap;
use toml::de::DeValue;

/// The start of a part of a campaign that is not run because an orchestrator configures the servers.
pub(crate) const OWN_SETTINGS: &str = "the entry's settings, since the containers have their own";

/// `[containers]`.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
pub(crate) struct Containers {
    server: Vec<Server>,
    /// The commands of the system's own proxies.
    proxies: Vec<String>,
    /// The commands that do one job and exit.
    jobs: Vec<String>,
    /// The programs that the scripts of each command fault run.
    pub fault_programs: BTreeMap<String, Vec<String>>,
    /// Those of `about.overrides` that the clients apply, and that therefore hold whoever starts the servers.
    pub(super) client_overrides: Vec<String>,
    /// The beginnings of those without which the system may lose data, each with what makes it do so.
    pub(super) relies_on: BTreeMap<String, Hazard>,
    /// Whether the user says that the containers have those settings.
    pub(super) configured: bool,
    /// These two are [`Layers`].
    image: Option<serde::de::IgnoredAny>,
    orchestrated: Option<serde::de::IgnoredAny>,
}

/// `[[containers.server]]`: the program of one role.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
pub(crate) struct Server {
    role: Option<String>,
    /// The repository of the vendor's image, without a registry.
    image: Option<String>,
    /// Where to get the image, if `docker pull` does not find it by that name.
    source: Option<String>,
    /// The path of the program in that image.
    pub program: Option<String>,
    /// The last words of the names of images that run it by default.
    names: Vec<String>,
    /// The commands that start it: a program, and words that must be among its arguments.
    commands: Vec<String>,
    /// The flags and variables that set the client port; the first one that does counts.
    port: Vec<String>,
    /// The flags and variables because of which clients need a login or TLS.
    login: Vec<String>,
    /// The starts of arguments and of `VARIABLE=value` with which the campaign would mislead, each with the reason.
    questions: BTreeMap<String, String>,
}

/// The keys that `[containers]` merges into its campaign.
pub(super) struct Layers {
    /// With `--image`.
    pub image: Table,
    /// With nodes that something else starts.
    pub orchestrated: Table,
}

impl Containers {
    /// Takes the table out of a campaign and of the file on top of it.
    pub(super) fn take(
        base: &mut Table,
        overlay: &mut Table,
    ) -> Result<(Containers, Layers), toml::de::Error> {
        let mut merged = Table::new();
        for layer in [base, overlay] {
            layers::merge(&mut merged, layer.remove_entry(fields::CONTAINERS.key()).into_iter().collect());
        }
        let containers = fields::CONTAINERS.value(&merged).cloned().map(layers::read).transpose()?;
        let own = Layers {
            image: fields::FOR_IMAGES.table(&merged).cloned().unwrap_or_default(),
            orchestrated: fields::FOR_ORCHESTRATORS.table(&merged).cloned().unwrap_or_default(),
        };
        Ok((containers.unwrap_or_default(), own))
    }

    /// The server of a role. A role that is not listed runs the program of the first one.
    pub fn server(&self, role: Option<&str>) -> Option<&Server> {
        self.server.iter().find(|server| server.role.as_deref() == role).or(self.server.first())
    }

    /// Whether this role runs `{binary}`. Its server is listed first.
    pub(crate) fn is_main_role(&self, role: &str) -> bool {
        self.server.first().is_some_and(|server| server.role.as_deref() == Some(role))
    }

    /// A remark about the vendor's image of a role, to end a message with.
    pub(crate) fn vendor_hint(&self, role: Option<&str>) -> String {
        match self.server(role).map(|server| (&server.image, &server.source)) {
            Some((Some(image), None)) => format!("; the vendor's image is {image}"),
            Some((Some(image), Some(source))) => format!("; the vendor's image is {image}, {source}"),
            Some((None, Some(source))) => format!("; {source}"),
            _ => String::new(),
        }
    }
}

/// Removes these keys from `[cluster]` and from its roles.
fn remove_everywhere(campaign: &mut Table, keys: &[&str]) {
    let stays = |key: &str| !keys.contains(&key);
    fields::ROLES.tables_mut(campaign).for_each(|role| layers::retain(role, stays));
    fields::CLUSTER.retain(campaign, stays);
}

/// Puts the names among the candidates for `{binary}` first. Unless an image is searched, the first one is used, and
/// the paths are those of distributions.
fn prefer_program_names(campaign: &mut Table) {
    if let Some(DeValue::Array(candidates)) = fields::PROGRAMS.value_mut(campaign).map(layers::Value::get_mut)
    {
        let is_path = |value: &layers::Value| value.get_ref().as_str().is_some_and(|it| it.contains('/'));
        let (paths, names): (Vec<_>, Vec<_>) = candidates.iter().cloned().partition(is_path);
        *candidates = names.into_iter().chain(paths).collect();
    }
}
