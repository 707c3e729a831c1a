//! `--image`: a campaign's own commands run in containers.

use super::{Containers, prefer_program_names, remove_everywhere};
use crate::settings::fields::role::{IMAGE, PRIVATE_TMP};
use crate::settings::fields::{CLUSTER, ROLES};
use crate::settings::layers::{self, Table};
use elenchus_systems::described::description::check_image_name;
use std::fmt;
use std::str::FromStr;

/// A value of `--image`.
#[derive(Clone, Debug)]
pub(crate) struct RoleImage {
    /// `None`: every role that has no image of its own.
    role: Option<String>,
    name: String,
}

impl FromStr for RoleImage {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<RoleImage, Self::Err> {
        let (role, name) = text.split_once('=').map_or((None, text), |(role, name)| (Some(role), name));
        check_image_name(name).map(|()| RoleImage { role: role.map(Into::into), name: name.into() })
    }
}

impl fmt::Display for RoleImage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.role.iter().try_for_each(|role| write!(f, "{role}="))?;
        f.write_str(&self.name)
    }
}

/// Whether a layer gives any node an image.
pub(in crate::settings) fn has_images(layer: &Table) -> bool {
    has_image(layer, None) || ROLES.names(layer).iter().any(|role| has_image(layer, Some(role)))
}

/// Whether this role, or else `[cluster]` itself, names an image.
fn has_image(layer: &Table, role: Option<&str>) -> bool {
    let section = role.map_or(CLUSTER.table(layer), |role| ROLES.entry(layer, role));
    section.is_some_and(|section| IMAGE.is_set(section))
}

/// Prepares a campaign for images. `own` is its `[containers.image]`.
pub(in crate::settings) fn adapt(base: &mut Table, own: Table) -> Result<(), (usize, String)> {
    // Every container has its own `/tmp`.
    remove_everywhere(base, &[PRIVATE_TMP.key()]);
    prefer_program_names(base);
    layers::apply(base, own, &Table::new())
}

/// Writes the values of `--image` into a campaign.
pub(in crate::settings) fn set(
    campaign: &mut Table,
    images: &[RoleImage],
    containers: &Containers,
) -> Result<(), String> {
    let roles = ROLES.names(campaign);
    for (at, image) in images.iter().enumerate() {
        if images[..at].iter().any(|earlier| earlier.role == image.role) {
            return Err(format!("--image {image}: these nodes already have an image; remove one of the two"));
        }
        match &image.role {
            // It also replaces the images that a file gives to roles.
            None => remove_everywhere(campaign, &[IMAGE.key()]),
            Some(role) if roles.contains(role) => {}
            Some(_) if roles.is_empty() => {
                return Err(format!("--image {image}: the cluster has no roles; pass only the image"));
            }
            Some(_) => {
                return Err(format!("--image {image}: expected one of the roles {}", roles.join(", ")));
            }
        }
    }
    for image in images {
        let section = match &image.role {
            Some(role) => ROLES.entry_mut(campaign, role),
            None => CLUSTER.table_mut(campaign),
        };
        section.into_iter().for_each(|section| IMAGE.set(section, &image.name));
    }
    if images.is_empty() || has_image(campaign, None) {
        return Ok(());
    }
    match roles.iter().find(|role| !has_image(campaign, Some(role))) {
        None => Ok(()),
        Some(role) => Err(format!(
            "--image: the role `{role}` has no image: add `--image {role}=IMAGE`{}",
            containers.vendor_hint(Some(role))
        )),
    }
}
