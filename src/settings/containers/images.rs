//! `--image`: a campaign's own commands run in containers.

use super::{Containers, prefer_program_names, remove_everywhere, role_names};
use crate::settings::layers::{self, Table, string};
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
    let of_roles = role_names(layer).into_iter().map(|role| format!("cluster.role.{role}.image"));
    of_roles.chain(["cluster.image".into()]).any(|key| layers::get(layer, &key).is_some())
}

/// Prepares a campaign for images. `own` is its `[containers.image]`.
pub(in crate::settings) fn adapt(base: &mut Table, own: Table) -> Result<(), (usize, String)> {
    // Every container has its own `/tmp`.
    remove_everywhere(base, &["private-tmp"]);
    prefer_program_names(base);
    layers::apply(base, own, &Table::new())
}

/// Writes the values of `--image` into a campaign.
pub(in crate::settings) fn set(
    campaign: &mut Table,
    images: &[RoleImage],
    containers: &Containers,
) -> Result<(), String> {
    let roles = role_names(campaign);
    for (at, image) in images.iter().enumerate() {
        if images[..at].iter().any(|earlier| earlier.role == image.role) {
            return Err(format!("--image {image}: these nodes already have an image; remove one of the two"));
        }
        match &image.role {
            // It also replaces the images that a file gives to roles.
            None => remove_everywhere(campaign, &["image"]),
            Some(role) if roles.contains(role) => {}
            Some(_) if roles.is_empty() => {
                return Err(format!("--image {image}: the cluster has no roles; pass only the image"));
            }
            Some(_) => {
                return Err(format!("--image {image}: expected one of the roles {}", roles.join(", ")));
            }
        }
    }
    let key =
        |role: Option<&String>| role.map_or("cluster.image".into(), |it| format!("cluster.role.{it}.image"));
    images.iter().for_each(|image| layers::set(campaign, &key(image.role.as_ref()), string(&image.name)));
    let has_image = |role| layers::get(campaign, &key(role)).is_some();
    match roles.iter().find(|role| !images.is_empty() && !has_image(None) && !has_image(Some(role))) {
        None => Ok(()),
        Some(role) => Err(format!(
            "--image: the role `{role}` has no image: add `--image {role}=IMAGE`{}",
            containers.vendor_hint(Some(role))
        )),
    }
}
