//! Finds the files that a campaign names, and the scripts that those load.
//!
//! A file too many may be a leak, so a directory counts for nothing by itself. The user can add what is missed.

use super::text_of;
use crate::campaigns::identity::{replaced, words};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

const SCRIPTS: &str = "py sh bash js mjs cjs ts rb pl lua php go rs java clj exs";
const CONFIGURATION: &str = "toml yaml yml conf cfg cnf ini properties xml hcl";
/// The keys whose texts are prose, or name what a trial writes or deletes.
const NO_INPUTS: [&str; 7] = ["about", "assumptions", "logs", "wipe", "name", "log-pattern", "log-events"];
/// The keys whose relative paths begin in the campaign's directory.
const RELATIVE: [&str; 4] = ["file", "upload", "compose", "checker"];
/// How a line begins or what it calls if it loads other code.
const IMPORTS: [&str; 6] = ["import", "from", "require", "require_relative", "use", "mod"];

#[derive(Default)]
pub(super) struct Used {
    pub files: BTreeSet<PathBuf>,
    /// The directories that commands name, and in which they may look for files.
    pub directories: BTreeSet<PathBuf>,
    campaign: PathBuf,
    /// The other words of the commands.
    names: BTreeSet<String>,
    /// The source of each upload, by its name in a node's directory.
    uploads: BTreeMap<String, PathBuf>,
}

impl Used {
    /// What these settings use, if `{campaign}` is this directory.
    pub fn by(settings: &Value, campaign: &Path) -> Used {
        let mut used = Used { campaign: campaign.into(), ..Used::default() };
        used.search(settings, false);
        for name in used.names.clone() {
            let in_node = Path::new(name.trim_start_matches("{dir}/").trim_start_matches("./"));
            let uploaded =
                used.uploads.iter().filter_map(|(to, from)| Some(from.join(in_node.strip_prefix(to).ok()?)));
            let beside = used.directories.iter().map(|directory| directory.join(&name));
            Vec::from_iter(uploaded.chain(beside)).iter().for_each(|path| used.add(path));
        }
        used
    }

    fn search(&mut self, value: &Value, is_relative: bool) {
        match value {
            Value::String(text) => self.search_command(&[text], is_relative),
            Value::Array(items) if items.iter().all(Value::is_string) => {
                self.search_command(&Vec::from_iter(items.iter().filter_map(Value::as_str)), is_relative);
            }
            Value::Array(items) => items.iter().for_each(|item| self.search(item, is_relative)),
            Value::Object(entries) => {
                for (to, from) in value["upload"].as_object().into_iter().flatten() {
                    self.uploads.extend(from.as_str().map(|from| (to.clone(), self.campaign.join(from))));
                }
                for (key, item) in entries.iter().filter(|(key, _)| !NO_INPUTS.contains(&key.as_str())) {
                    self.search(item, is_relative || RELATIVE.contains(&key.as_str()));
                }
            }
            _ => {}
        }
    }

    fn search_command(&mut self, arguments: &[&str], is_relative: bool) {
        let campaign = self.campaign.to_string_lossy().into_owned();
        let words = words(&replaced(&arguments.join(" "), &campaign, "{campaign}"));
        for pair in words.windows(2).filter(|pair| pair[0] == "-m") {
            let module = pair[1].replace('.', "/");
            self.names
                .extend([".py", "/__init__.py", "/__main__.py"].map(|ending| format!("{module}{ending}")));
        }
        // An argument may be one path with spaces.
        for word in words.iter().map(String::as_str).chain(arguments.iter().copied()) {
            let path = PathBuf::from(word.replace("{campaign}", &campaign));
            self.names.extend(path.is_relative().then(|| word.to_owned()));
            if path.is_relative() && !is_relative {
                continue;
            }
            let path = self.campaign.join(path);
            if path.is_dir() && path.starts_with(&self.campaign) {
                self.directories.extend(path.canonicalize());
            }
            self.add(&path);
        }
    }

    fn add(&mut self, path: &Path) {
        let Some(path) = path.canonicalize().ok().filter(|path| path.is_file()) else { return };
        if self.files.insert(path.clone()) && is_script(&path) {
            loaded_by(&path).iter().filter(|path| is_script(path)).for_each(|path| self.add(path));
        }
    }
}

/// The paths of the code that a script may load or run.
fn loaded_by(script: &Path) -> Vec<PathBuf> {
    let text = text_of(script).unwrap_or_default();
    let directory = script.parent().unwrap_or(script);
    let first_line = text.lines().next().unwrap_or_default();
    let is_shell =
        has_extension(script, "sh bash") || first_line.starts_with("#!") && first_line.contains("sh");
    let extension = script.extension().unwrap_or("py".as_ref());
    let mut paths = Vec::new();
    for line in text.lines() {
        let mut words = words(line.split(" #").next().unwrap_or(line));
        if is_shell {
            // `$DIR/common.sh`
            let rests = words.iter().filter_map(|word| Some(word.split_once('/')?.1));
            paths.extend(rests.chain(words.iter().map(String::as_str)).map(|name| directory.join(name)));
        } else if words.first().is_some_and(|first| IMPORTS.contains(&first.as_str()))
            || line.contains("require(")
        {
            if let [from, package, _import, names @ ..] = &words[..]
                && from == "from"
            {
                words =
                    names.iter().map(|name| format!("{package}.{name}")).chain([package.clone()]).collect();
            }
            for word in words {
                let module = directory.join(word.trim_start_matches(['.', '/']).replace('.', "/"));
                paths.extend([
                    directory.join(word),
                    module.with_extension(extension),
                    module.join("__init__.py"),
                ]);
            }
        }
    }
    paths
}

fn has_extension(path: &Path, list: &str) -> bool {
    path.extension().is_some_and(|extension| list.split(' ').any(|listed| extension == listed))
}

fn is_script(path: &Path) -> bool {
    path.is_file() && (has_extension(path, SCRIPTS) || crate::files::programs::has_shebang(path))
}

/// Whether it is of a kind that is packed without being asked for. Any other file may be data.
pub(super) fn is_allowed(path: &Path) -> bool {
    is_script(path) || has_extension(path, CONFIGURATION)
}
