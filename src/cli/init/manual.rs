//! The examples and the manual, which the binary carries so that it needs no checkout.

use crate::cli::embedded::File;
use crate::cli::exit::Exit;
use crate::cli::{Ended, usage};
use crate::settings::catalogue;
use std::fs;
use std::path::{Path, PathBuf};

/// Whether `name` is a path in the repository, rather than a template.
pub fn is_meant(name: &str) -> bool {
    ["examples", "docs"].iter().any(|root| Path::new(name.trim_start_matches("./")).starts_with(root))
}

/// The files at or below `name`. A file of an example comes with its directory, and with the files that it uses.
fn files(embedded: &[File], name: &str) -> Vec<File> {
    let name = Path::new(name.split('#').next().unwrap_or(name));
    let is_in_example = name.starts_with("examples") && name.components().count() > 2;
    let is_known = embedded.iter().any(|(path, _)| Path::new(path) == name);
    let root = name.parent().filter(|_| is_in_example && is_known).unwrap_or(name);
    let is_below = |path: &str| Path::new(path).starts_with(root);
    let campaigns = embedded.iter().filter(|(path, _)| is_below(path) && path.ends_with(".toml"));
    let campaigns: String = campaigns.map(|(_, bytes)| String::from_utf8_lossy(bytes)).collect();
    let is_used =
        |path: &str| path.strip_prefix("examples/").is_some_and(|it| campaigns.contains(&format!("../{it}")));
    embedded.iter().copied().filter(|(path, _)| is_below(path) || is_used(path)).collect()
}

/// Writes them under their own paths in `directory`, unless one of them exists with other content.
pub fn write(embedded: &[File], name: &str, directory: &Path) -> Ended {
    let name = name.trim_start_matches("./");
    let files: Vec<(PathBuf, &[u8])> =
        files(embedded, name).iter().map(|(path, it)| (directory.join(path), *it)).collect();
    if files.is_empty() {
        return Err(usage(format!(
            "this binary has no `{name}`; `init examples` and `init docs` write all that it has. The examples \
             that are Rust crates need a clone of the repository"
        )));
    }
    let (present, missing): (Vec<_>, Vec<_>) =
        files.iter().partition(|(path, _)| path.symlink_metadata().is_ok());
    let is_same = |path: &Path, bytes: &[u8]| {
        path.metadata().is_ok_and(|it| it.len() == bytes.len() as u64)
            && fs::read(path).is_ok_and(|it| it == bytes)
    };
    if let Some((path, _)) = present.iter().find(|(path, bytes)| !is_same(path, bytes)) {
        let path = path.display();
        return Err(usage(format!(
            "{path} exists and was not changed; choose another directory with --output"
        )));
    }
    for (path, bytes) in &missing {
        catalogue::create(path, bytes)
            .map_err(|error| usage(format!("cannot write {}: {error}", path.display())))?;
    }
    let place = directory.join(name);
    match missing.len() {
        0 => output!("{} is up to date", place.display()),
        1 => output!("wrote {}", missing[0].0.display()),
        count => output!("wrote {} ({count} files)", place.display()),
    }
    Ok(Exit::Valid)
}
