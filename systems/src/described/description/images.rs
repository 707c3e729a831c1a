//! The key `image`: the programs of the nodes run in containers that Elenchus creates.

use super::{ClusterDescription, InvalidDescription};

/// Refuses a text that cannot be the name or the ID of an image. It becomes part of the engine's URLs.
pub fn check_image_name(name: &str) -> Result<(), &'static str> {
    let is_part = |part: &str| {
        part.starts_with(|c: char| c.is_ascii_alphanumeric())
            && part.chars().all(|c| c.is_ascii_alphanumeric() || "-_.:@".contains(c))
    };
    if name.split('/').all(is_part) { Ok(()) } else { Err("expected an image, such as `name:tag`") }
}

impl ClusterDescription {
    /// Whether its programs run in containers of the images that it names.
    pub fn has_images(&self) -> bool {
        self.image.is_some() || self.role.values().any(|role| role.image.is_some())
    }

    /// Whether its nodes are containers, whoever starts them.
    pub fn has_containers(&self) -> bool {
        self.has_images() || self.compose.is_some() || self.kubernetes.is_some()
    }

    pub(super) fn check_images(&self) -> Result<(), InvalidDescription> {
        let invalid = |key: &str, what: &str| Err(InvalidDescription { key: key.into(), what: what.into() });
        if !self.has_images() {
            return Ok(());
        }
        let others = [
            ("compose", self.compose.is_some()),
            ("kubernetes", self.kubernetes.is_some()),
            ("external", self.external),
            ("hosts", self.hosts.is_some()),
        ];
        if let Some((key, _)) = others.into_iter().find(|(_, is_set)| *is_set) {
            return invalid(key, "cannot be combined with `image` or --image: remove one of them");
        }
        for (prefix, section) in self.sections() {
            match section.image.as_deref().map(check_image_name) {
                Some(Err(why)) => return invalid(&(prefix + "image"), why),
                None if self.image.is_none() && !prefix.is_empty() => {
                    return invalid(
                        &(prefix + "image"),
                        "is missing: if one role has an image, all need one",
                    );
                }
                _ => {}
            }
            if !section.logs.is_empty() {
                return invalid(&(prefix + "logs"), "only the output of a container is kept: remove it");
            }
            if section.private_tmp.is_some() {
                return invalid(&(prefix + "private-tmp"), "every container has its own /tmp: remove it");
            }
        }
        Ok(())
    }
}
