//! The key `private-tmp`: where a node's `/tmp` is, and what of the machine's stays reachable.

use super::{ClusterDescription, InvalidDescription, Secret};
use elenchus_core::process::NodeId;
use std::path::{Path, PathBuf};

impl ClusterDescription {
    /// The directory that is `/tmp` for an instance with this working directory, and the paths that
    /// must stay reachable. `None` without `private-tmp`.
    pub fn private_tmp_of(&self, instance: &NodeId, directory: &Path) -> Option<(PathBuf, Vec<PathBuf>)> {
        if !self.has_private_tmp(instance) {
            return None;
        }
        // Outside of the nodes' directories, which a role may own. No node's name begins with a dot.
        let nodes = directory.ancestors().nth(if instance.role().is_some() { 2 } else { 1 })?;
        let node = instance.node();
        let mut keep = vec![nodes.to_owned(), PathBuf::from(&self.campaign)];
        // Those of all roles, so that they see the same files.
        let roles = self.role.keys().map(|role| node.with_role(role));
        for settings in roles.chain([instance.clone()]).map(|one| self.settings_of(&one)) {
            keep.extend(settings.command.first().map(PathBuf::from));
            if let Some(Secret::Plain(path)) = settings.env.get("PATH") {
                keep.extend(std::env::split_paths(path));
            }
        }
        Some((nodes.join(".tmp").join(node.as_str()), keep))
    }

    /// Refuses `{campaign}` where it would name the very directory that `private-tmp` hides.
    pub(super) fn check_private_tmp(&self) -> Result<(), InvalidDescription> {
        if Path::new(&self.campaign) != Path::new("/tmp") {
            return Ok(());
        }
        let roles = self.role.iter().map(|(name, role)| (Some(name.as_str()), role.private_tmp));
        let private = roles.chain(self.role.is_empty().then_some((None, None)));
        let private = private.filter(|(_, own)| own.or(self.private_tmp) == Some(true));
        let mut texts = private.flat_map(|(role, _)| self.texts(role));
        // Clients run outside of the nodes.
        match texts.find(|(key, text)| text.contains("{campaign}") && !key.starts_with("client.")) {
            None => Ok(()),
            Some((key, _)) => {
                let what = "{campaign} is /tmp itself, which `private-tmp` hides: move the campaign file \
                            and its files into a directory";
                Err(InvalidDescription { key, what: what.into() })
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = r#"
        client = { kind = "etcd" }
        private-tmp = true
        role.db = { command = ["/tmp/build/db", "{campaign}/db.conf"], clients = true }
        role.pool = { command = ["pool"], private-tmp = false }
    "#;

    #[test]
    fn the_directory_belongs_to_the_node() {
        let description: ClusterDescription = toml::from_str(TEXT).unwrap();
        let description = description.resolved(Path::new("/tmp/campaign")).unwrap();
        let of = |name| description.private_tmp_of(&NodeId::new(name), &Path::new("/data").join(name));
        let (directory, keep) = of("n1/db").unwrap();
        assert_eq!(directory, Path::new("/data/.tmp/n1"));
        assert!(["/data", "/tmp/campaign", "/tmp/build/db"].iter().all(|path| keep.contains(&path.into())));
        assert_eq!(of("n1/pool"), None);
    }

    #[test]
    fn a_campaign_in_tmp_itself_cannot_name_its_directory() {
        let resolved =
            |text: &str| toml::from_str::<ClusterDescription>(text).unwrap().resolved(Path::new("/tmp"));
        assert_eq!(resolved(TEXT).unwrap_err().key, "role.db.command");
        assert!(resolved(&TEXT.replace("{campaign}", "{dir}")).is_ok());
    }
}
