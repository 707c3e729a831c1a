//! The campaign of a trial and the files that it uses, as one directory that works on another machine.

use super::used::{Used, is_allowed};
use super::{files_in, text_of};
use crate::campaigns::identity::replaced;
use crate::files::programs;
use crate::plan::{SETTINGS, TrialSpec};
use crate::settings::source::STORED_HEADER;
use crate::settings::toml_text;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// Files in these directories are installed, and their paths say nothing about the user.
const INSTALLED: [&str; 6] = ["/usr", "/bin", "/sbin", "/lib", "/etc", "/dev"];
/// A file with one of these in its name may consist of nothing but a secret.
const SECRET_NAMES: [&str; 10] =
    ["kubeconfig", "userlist", "pass", "secret", "token", "credential", ".env", ".key", "keyfile", "netrc"];

#[derive(Default)]
pub(super) struct Sources {
    /// The trial's settings; null if it was stored without them.
    pub settings: Value,
    /// The text of each file, by its path in the directory.
    pub files: BTreeMap<PathBuf, String>,
    /// The local directories that the files are from.
    pub roots: Vec<PathBuf>,
    /// The files that it lacks, each with the reason.
    pub left_out: BTreeMap<PathBuf, String>,
    pub remarks: Vec<String>,
}

impl Sources {
    pub fn of(plan: &TrialSpec, directory: &Path) -> Sources {
        let text = text_of(&directory.join(SETTINGS)).unwrap_or_default();
        let (mut sources, mut settings) = (Sources::default(), toml::from_str(&text).unwrap_or(Value::Null));
        let Some(Value::String(own)) =
            settings.as_object_mut().and_then(|it| it.remove("campaign-directory"))
        else {
            sources.remarks.push(format!("campaign: left out: the trial has no {SETTINGS}"));
            return sources;
        };
        let (system, binary) =
            (directory.join("system"), plan.server.as_ref().and_then(|it| it.binary.clone()));
        files_in(&system, "".as_ref()).iter().for_each(|name| sources.add(&system.join(name), name));
        // The way to log in to hosts is the user's own.
        settings.get_mut("cluster").and_then(Value::as_object_mut).map(|cluster| cluster.remove("ssh"));
        let Used { files: used, directories, .. } = Used::by(&settings, Path::new(&own));
        for name in directories.iter().filter(|it| !it.starts_with(directory)).filter_map(|it| it.file_name())
        {
            sources
                .remarks
                .push(format!("{}/: only the files that commands name are packed", name.display()));
        }
        let bindir = binary.as_deref().and_then(|binary| Path::new(binary).parent());
        let elsewhere =
            used.iter().filter(|path| !path.starts_with(&own) && text.contains(&*path.to_string_lossy()));
        let elsewhere =
            elsewhere.filter_map(|path| path.parent()).filter(|it| !is_installed(it) && Some(*it) != bindir);
        sources.roots.extend([system, own.clone().into()]);
        sources.roots.extend(Path::new(&own).canonicalize().into_iter().chain(elsewhere.map(Path::to_owned)));
        sources.roots.retain(|root| root.parent().is_some());
        let modified = |path: &Path| path.metadata().and_then(|data| data.modified()).ok();
        let began = modified(&directory.join(SETTINGS));
        for path in used.iter().filter(|path| !path.starts_with(directory)) {
            if let Some(name) = sources.roots.iter().find_map(|root| path.strip_prefix(root).ok()) {
                if !is_allowed(path) {
                    sources.leave_out(name, "it is no script or configuration file");
                    continue;
                }
                if modified(path) > began {
                    sources
                        .remarks
                        .push(format!("campaign/{}: modified since the trial began", name.display()));
                }
                sources.add(path, name);
            } else if !is_installed(path) && !is_in_path(path) && path.parent() != bindir {
                let name = path.file_name().unwrap_or_default().display();
                sources.remarks.push(format!("{name}: left out: it is outside the campaign's directory"));
            }
        }
        let mut names = Vec::from_iter(sources.roots.iter().map(|root| (root.clone(), "{campaign}")));
        if let Some((binary, bindir)) = binary.as_ref().zip(bindir).filter(|(_, it)| it.is_absolute()) {
            names.insert(0, (binary.into(), "{binary}"));
            names.push((bindir.into(), "{bindir}"));
        }
        make_portable(&mut settings, false, &names);
        if let Some(binary) = binary.as_deref().map(Path::new) {
            let program = if is_installed(binary) { Some(binary) } else { binary.file_name().map(Path::new) };
            settings["about"]["program"] = json!([program]);
        }
        let keys = toml_text::table("", settings.as_object().into_iter().flatten());
        sources.files.insert("campaign.toml".into(), format!("{STORED_HEADER}\n{keys}"));
        Sources { settings, ..sources }
    }

    /// Adds a file that the user asks for, or the files of such a directory.
    pub fn include(&mut self, path: &Path) -> Result<(), String> {
        let refusal = |why: String| format!("--include {}: {why}", path.display());
        let path = path.canonicalize().map_err(|why| refusal(why.to_string()))?;
        let below_root = self.roots.iter().find_map(|root| path.strip_prefix(root).ok());
        let name = below_root.unwrap_or(path.file_name().unwrap_or_default().as_ref());
        if path.is_dir() {
            files_in(&path, "".as_ref()).iter().for_each(|file| self.add(&path.join(file), &name.join(file)));
            return Ok(());
        }
        self.read(&path, name).map_err(refusal)
    }

    fn add(&mut self, path: &Path, name: &Path) {
        if suggests_secret(name) {
            self.leave_out(name, "its name suggests a secret");
        } else if name.to_string_lossy().split('/').any(|part| part.starts_with('.')) {
            self.leave_out(name, "it is hidden");
        } else if let Err(why) = self.read(path, name) {
            self.leave_out(name, &why);
        }
    }

    fn read(&mut self, path: &Path, name: &Path) -> Result<(), String> {
        if !path.is_file() {
            return Err("it is not a regular file".into());
        }
        let text = text_of(path).map_err(|why| why.to_string())?;
        if *self.files.entry(name.into()).or_insert(text.clone()) != text {
            return Err("another file has that name".into());
        }
        self.left_out.remove(name);
        Ok(())
    }

    fn leave_out(&mut self, name: &Path, why: &str) {
        self.left_out.insert(name.into(), why.into());
    }
}

pub(super) fn suggests_secret(name: &Path) -> bool {
    let lower = name.to_string_lossy().to_lowercase();
    SECRET_NAMES.iter().any(|word| lower.contains(word))
}

pub(super) fn is_installed(path: &Path) -> bool {
    INSTALLED.iter().any(|directory| path.starts_with(directory))
}

/// Whether it is a program that commands find by name, such as the Python of pyenv or conda.
fn is_in_path(path: &Path) -> bool {
    let found = path.file_name().and_then(|name| programs::locate(name.to_str()?, Path::new("")));
    found.is_some_and(|found| found.canonicalize().is_ok_and(|found| found == path))
}

/// Puts placeholders for local paths. Keys that take only a path have none, and are relative to the campaign.
fn make_portable(value: &mut Value, is_path: bool, names: &[(PathBuf, &str)]) {
    match value {
        Value::String(text) => {
            for (path, name) in names {
                *text = replaced(
                    text,
                    &path.to_string_lossy(),
                    if is_path && *name == "{campaign}" { "." } else { name },
                );
            }
        }
        Value::Array(items) => items.iter_mut().for_each(|item| make_portable(item, is_path, names)),
        Value::Object(entries) => {
            for (key, item) in entries {
                let takes_path = ["file", "upload", "compose"].contains(&&**key) || key.starts_with("tls-");
                make_portable(item, is_path || takes_path, names);
            }
        }
        _ => {}
    }
}
