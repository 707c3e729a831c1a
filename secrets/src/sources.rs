//! Collects the values of secrets: those that settings have, and those in the variables and files that they name.

use super::decode::without_percent;
use super::has_mark;
use super::recognise::{self, NAME, is_harmless, is_secret_name, may_have_name};
use super::search::is_ordinary;
use base64::prelude::{BASE64_STANDARD, Engine};
use regex_automata::meta::Regex;
use serde_json::Value;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use std::{env, fs};

/// The keys of a plan whose values a report must show, even if a password is the same word.
const PUBLIC: [&str; 8] = ["name", "kind", "user", "database", "workload", "system", "nodes", "nemesis"];
/// A shorter part of a secret may be a piece of a password that has a comma, which other text has by chance.
const PART_CHARS_MIN: usize = 8;
/// A larger file is data, and no configuration.
const FILE_BYTES_MAX: u64 = 64 << 10;
/// In these languages, a value without quotes is an expression and no secret.
const CODE: [&str; 9] = ["py", "js", "mjs", "ts", "rb", "go", "rs", "java", "clj"];

/// The endings of the configuration files that are searched if a command or a variable names them.
const CONFIGURATION: [&str; 9] = ["conf", "cfg", "cnf", "ini", "properties", "env", "toml", "yaml", "yml"];

/// A flag or key that says where a secret is: the first pattern names a variable, and the second a file.
static REFERENCES: LazyLock<Regex> = LazyLock::new(|| {
    let value = r#"["']?[ =:]+["']?([^ \t\r\n"',;]+)"#;
    let variable = format!(r"{NAME}[-_.](?i-u:env){value}");
    let file = format!(r"(?:{NAME}[-_.]?(?i-u:file|path)|(?i-u:tls-key|key[-_]?file)){value}");
    Regex::new_many(&[variable, file]).expect("the expressions are valid")
});

/// The values of secrets.
#[derive(Clone, Debug, Default)]
pub(super) struct Found {
    pub secrets: BTreeSet<String>,
    /// See [`PUBLIC`].
    pub public: BTreeSet<String>,
}

impl Found {
    pub fn includes(&self, other: &Found) -> bool {
        self.secrets.is_superset(&other.secrets) && self.public.is_superset(&other.public)
    }

    pub fn union(&self, mut other: Found) -> Found {
        other.secrets.extend(self.secrets.iter().cloned());
        other.public.extend(self.public.iter().cloned());
        other
    }

    /// Adds a secret, and the parts of it that a server may quote alone.
    pub fn add(&mut self, secret: &str) {
        let secret = secret.trim();
        if secret.contains('\n') {
            // Logs are read by lines. The first and last line of a key are the same in all keys.
            let lines = secret.lines().filter(|line| !line.trim_start().starts_with(['#', '-', '[']));
            return lines.for_each(|line| self.add(line));
        }
        if secret.is_empty() || has_mark(secret) || !self.secrets.insert(secret.into()) {
            return;
        }
        self.add_recognised(secret);
        self.add_parts(secret);
        self.secrets.extend(without_percent(secret));
        let token = match secret.split_once(' ') {
            Some((_scheme, token)) if !is_ordinary(token) => token,
            _ => secret,
        };
        self.secrets.insert(token.into());
        let login = BASE64_STANDARD.decode(token).ok().and_then(|bytes| String::from_utf8(bytes).ok());
        if let Some((_user, password)) = login.as_ref().and_then(|login| login.split_once(':')) {
            self.secrets.extend((!password.is_empty()).then(|| password.into()));
        }
    }

    /// Adds the items of a list, the password of `USER:PASSWORD`, and the secrets in a JSON object.
    fn add_parts(&mut self, secret: &str) {
        if let Ok(object @ Value::Object(_)) = serde_json::from_str(secret) {
            return recognise::all_in(&object).iter().for_each(|secret| self.add(secret));
        }
        // The other parts of a URL or of a connection string are no secrets.
        if secret.contains("://") || !recognise::find_in_setting(secret).is_empty() {
            return;
        }
        let items = secret.split([',', ';']).map(|item| item.trim_matches([' ', '"', '\'', '[', ']']));
        let parts =
            items.flat_map(|item| [item, item.split_once(':').map_or(item, |(_user, password)| password)]);
        let long = parts.filter(|part| part.len() >= PART_CHARS_MIN && !is_ordinary(part));
        self.secrets.extend(long.map(str::to_owned));
    }

    /// Adds the secrets in a command or in a configuration file. Returns whether it has any.
    fn add_recognised(&mut self, text: &str) -> bool {
        let ranges = recognise::find_in_setting(text);
        ranges.iter().for_each(|range| self.add(&text[range.clone()]));
        !ranges.is_empty()
    }

    /// Adds the content of a file that is there to hold a secret: as a setting, as `USER:PASSWORD`, or alone.
    fn add_file(&mut self, text: &str) {
        if self.add_recognised(text) {
            return;
        }
        self.add(text);
        let logins = text.lines().filter(|line| !line.contains(' '));
        logins.filter_map(|line| line.rsplit_once(':')).for_each(|(_, password)| self.add(password));
    }
}

/// The variables with names such as `API_TOKEN`. Nodes, clients and commands inherit them.
pub(super) fn inherited() -> Found {
    let mut found = Found::default();
    for (name, value) in env::vars_os() {
        let (Some(name), Some(value)) = (name.to_str(), value.to_str()) else { continue };
        // Cargo sets this for `cargo run`, where searching the manifest takes longer than a short command.
        if name == "CARGO_MANIFEST_PATH" {
            continue;
        }
        if name.strip_suffix("_FILE").is_some_and(is_secret_name) {
            read(value.as_ref()).iter().for_each(|text| found.add_file(text));
        } else if may_have_name(name) && !is_place(value) && !is_harmless(name, value) && is_secret_name(name)
        {
            found.add(value);
        } else if let Some(text) = read_configuration(value.as_ref()) {
            found.add_recognised(&text);
        } else if value.contains('@') {
            recognise::find_anywhere(value).into_iter().for_each(|range| found.add(&value[range]));
        }
    }
    // They may have nothing to do with the trial, and must not cost it a word.
    found.secrets.retain(|secret| !is_ordinary(secret));
    found
}

/// The secrets of a plan, of a part of one, or of a command line.
pub(super) fn in_settings(settings: &Value) -> Found {
    let mut walk = Walk {
        found: Found::default(),
        cluster: settings["cluster"].to_string(),
        directory: settings["cluster"]["campaign"].as_str().unwrap_or(".").into(),
        secret_files: BTreeSet::new(),
        node_files: Vec::new(),
    };
    recognise::all_in(settings).iter().for_each(|secret| walk.found.add(secret));
    walk.value("", settings);
    walk.finish()
}

struct Walk {
    found: Found,
    /// The description of the cluster as text.
    cluster: String,
    /// The campaign's directory.
    directory: PathBuf,
    /// The names of the files that a flag or key says to hold a secret.
    secret_files: BTreeSet<PathBuf>,
    /// The names and contents of `files` and `upload`.
    node_files: Vec<(PathBuf, String)>,
}

impl Walk {
    fn value(&mut self, key: &str, value: &Value) {
        match value {
            Value::Object(entries) => {
                if let Some(variable) = value["env"].as_str() {
                    self.variable(key, variable);
                }
                for (name, item) in entries {
                    self.node_file(key, name, item);
                    self.value(name, item);
                }
            }
            Value::Array(items) => {
                // A flag and its value are two words of a command.
                self.references(&Vec::from_iter(items.iter().filter_map(Value::as_str)).join(" "));
                items.iter().for_each(|item| self.value(key, item));
            }
            Value::String(text) if PUBLIC.contains(&key) => drop(self.found.public.insert(text.clone())),
            Value::String(text) => {
                self.references(&format!("{key}={text}"));
                self.configuration_files(text);
            }
            _ => {}
        }
    }

    /// `KEY = { env = "VARIABLE" }`. Whatever the names, the value is a secret unless it is plainly a setting.
    fn variable(&mut self, key: &str, variable: &str) {
        let Ok(value) = env::var(variable) else { return };
        self.references(&format!("{key}={value}"));
        let is_number = !value.contains(char::is_alphabetic);
        let is_setting = is_number || is_place(&value) || self.cluster.contains(&value);
        let is_named = is_secret_name(key) || is_secret_name(variable);
        if (is_named || !is_setting) && !is_harmless(key, &value) {
            self.found.add(&value);
        }
    }

    /// Follows `--password-env NAME`, `TOKEN_FILE=PATH` and their like.
    fn references(&mut self, text: &str) {
        let lower = text.to_ascii_lowercase();
        if !may_have_name(text) || !["env", "file", "path", "tls-key"].iter().any(|it| lower.contains(it)) {
            return;
        }
        for reference in REFERENCES.captures_iter(text) {
            let Some(target) = reference.get_group(1).map(|span| &text[span.range()]) else { continue };
            if reference.pattern().is_some_and(|pattern| pattern.as_usize() == 0) {
                env::var(target).iter().for_each(|secret| self.found.add(secret));
                continue;
            }
            let path = self.directory.join(target.trim_start_matches("{campaign}/"));
            read(&path).iter().for_each(|text| self.found.add_file(text));
            self.secret_files.extend(path.file_name().map(PathBuf::from));
        }
    }

    /// Searches the files in the campaign's directory that a command names.
    fn configuration_files(&mut self, text: &str) {
        for rest in text.split("{campaign}/").skip(1) {
            let name = rest.split([' ', '\t', '\n', '"', '\'', ';']).next().unwrap_or_default();
            if let Some(text) = read_configuration(&self.directory.join(name)) {
                self.found.add_recognised(&text);
            }
        }
    }

    fn node_file(&mut self, table: &str, name: &str, entry: &Value) {
        let text = match table {
            "files" => entry.as_str().or(entry["copy"].as_str()).map(str::to_owned),
            "upload" => entry.as_str().and_then(|path| read(&self.directory.join(path))),
            _ => None,
        };
        self.node_files.extend(text.map(|text| (name.into(), text)));
    }

    fn finish(mut self) -> Found {
        for (path, text) in &self.node_files {
            let is_code =
                path.extension().is_some_and(|extension| CODE.iter().any(|code| extension == *code));
            let is_referred_to = self.secret_files.iter().any(|name| path.ends_with(name));
            let is_one_word = !text.trim().contains(char::is_whitespace);
            let is_named = path.file_stem().is_some_and(|stem| is_secret_name(&stem.to_string_lossy()));
            if is_referred_to || is_named && is_one_word {
                self.found.add_file(text);
            } else if !is_code {
                self.found.add_recognised(text);
            }
        }
        self.found
    }
}

/// Whether a value is a path on this machine, or a list that begins with one.
fn is_place(value: &str) -> bool {
    let first = Path::new(value.split(':').next().unwrap_or_default());
    let is_in_directory = first.parent().is_some_and(|parent| parent != Path::new("/") && parent.is_dir());
    value == "localhost" || first.is_absolute() && (first.exists() || is_in_directory)
}

fn read_configuration(path: &Path) -> Option<String> {
    let name = path.file_name()?.to_str()?;
    let (_, ending) = name.rsplit_once('.')?;
    if CONFIGURATION.contains(&ending) { read(path) } else { None }
}

/// The content of a small text file. Opening a FIFO would block.
fn read(path: &Path) -> Option<String> {
    path.metadata().ok().filter(|data| data.is_file() && data.len() <= FILE_BYTES_MAX)?;
    fs::read_to_string(path).ok()
}
