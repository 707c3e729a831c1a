//! Finds the files and programs that a plan's commands use, and reads their checksums.
//!
//! Commands are shell text, so this is a guess: every word that names a file counts, also in the scripts that are
//! found. A file too many only makes a campaign start afresh.

use super::short;
use crate::files::programs::locate;
use crate::plan::{Testbed, TrialSpec};
use elenchus_core::sorting::OrderBy;
use serde_json::Value;
use sha1_smol::Sha1;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

/// The most files that are read, and the largest that is searched for the names of others.
const FILES_MAX: usize = 10_000;
const SCRIPT_BYTES_MAX: u64 = 256 << 10;

/// Keys whose texts are prose, or name what a trial writes.
const NO_INPUTS: [&str; 6] = ["assumptions", "summary", "overrides", "logs", "not-run", "version"];
/// What belongs to the machine, or changes while it runs.
const VOLATILE: &str =
    "/proc /sys /dev /run /var/run /var/log /etc/hosts /etc/hostname /etc/resolv.conf /etc/passwd";
const VOLATILE_ENDINGS: [&str; 5] = [".log", ".out", ".pid", "/.git", "/__pycache__"];
/// Words that precede a program.
const WRAPPERS: &str =
    "! bash command do elif else env exec if nice nohup setsid sh sudo then time timeout until while";
/// Programs that differ between machines, and are not what is tested.
const UTILITIES: &str = "awk basename cat chmod chown cp cut date dir dirname echo expr false find grep head id kill \
    ln ls mkdir mv printf ps pwd readlink rm rmdir sed seq sleep sort tail tee test touch tr true uname wc which xargs";
/// The extensions of source code and libraries.
const CODE: &str = "py sh js mjs cjs ts rb pl lua php go rs java clj exs class jar beam dll so";
/// Programs that read sources which no command names.
const BUILD_TOOLS: &str = "cargo dotnet go gradle lein make mix mvn npm npx sbt";

/// The files that have been found so far.
pub(super) struct Files {
    /// Directories whose paths differ between machines, each with its placeholder.
    roots: BTreeMap<&'static str, String>,
    binary: Option<String>,
    store: PathBuf,
    is_remote: bool,
    /// The texts that have been searched, without their paths. Most are the same in every trial.
    portable: BTreeMap<String, String>,
    programs: BTreeSet<String>,
    read: BTreeSet<PathBuf>,
    sums: BTreeMap<String, BTreeSet<String>>,
    /// Why there may be more.
    pub unseen: Option<&'static str>,
}

impl Files {
    pub fn new(first: &TrialSpec, store: &Path) -> Files {
        let mut files = Files {
            roots: BTreeMap::new(),
            binary: first.server.as_ref().and_then(|server| server.binary.clone()),
            store: store.canonicalize().unwrap_or_default(),
            is_remote: first.testbed().can().ssh || first.testbed() == Testbed::Images,
            portable: BTreeMap::new(),
            programs: BTreeSet::new(),
            read: BTreeSet::new(),
            sums: BTreeMap::new(),
            unseen: None,
        };
        let of_cluster = first.cluster.as_ref().map(|cluster| Path::new(&cluster.campaign));
        if let Some(directory) = of_cluster.or(first.checkers.first().map(|checker| &*checker.directory)) {
            files.add_root(directory, "{campaign}");
        }
        files
    }

    pub fn add_root(&mut self, directory: &Path, placeholder: &'static str) {
        let directory: PathBuf = directory.components().collect();
        if directory.parent().is_some() {
            self.roots.insert(placeholder, directory.to_string_lossy().into_owned());
        }
    }

    /// Each workload and nemesis has its own temporary copy of a known system's files.
    pub fn set_system(&mut self, trial: &TrialSpec) {
        if let Some(system) = trial.server.as_ref().and_then(|server| server.files.as_ref()) {
            self.add_root(system.path(), "{system}");
        }
    }

    /// Reads the files that the value of this key names, and removes the machine's paths from it.
    pub fn make_portable(&mut self, key: &str, value: &mut Value) {
        match value {
            Value::String(text) => {
                if !self.portable.contains_key(text) {
                    let portable = self.search(key, text);
                    self.portable.insert(text.clone(), portable);
                }
                *text = self.portable[text].clone();
            }
            Value::Array(items) => {
                if !NO_INPUTS.contains(&key) {
                    let words: Vec<&str> = items.iter().filter_map(Value::as_str).collect();
                    self.add_programs(&words.join(if key == "requires" { "\n" } else { " " }));
                }
                items.iter_mut().for_each(|item| self.make_portable(key, item));
            }
            Value::Object(entries) => {
                // The keys of `upload` are the user's names.
                let of = |own| if key == "upload" { key } else { own };
                entries.iter_mut().for_each(|(own, value)| self.make_portable(of(own), value));
            }
            _ => {}
        }
    }

    /// The programs and absolute paths that the commands name, for asking SSH hosts.
    pub fn remote_names(&self) -> Vec<String> {
        self.programs.iter().chain(&self.binary).cloned().collect()
    }

    /// A checksum for each name of a file or directory.
    pub fn checksums(self) -> impl Iterator<Item = (String, String)> {
        self.sums.into_iter().map(|(name, sums)| (name, short(&Sha1::from(Vec::from_iter(sums).concat()))))
    }

    /// Reads the files that a text of the plan names, and returns it without the machine's paths.
    fn search(&mut self, key: &str, text: &str) -> String {
        let is_input = !NO_INPUTS.contains(&key);
        let mut roots = Vec::from_iter(self.roots.clone());
        roots.order_by_key(|(_, root)| std::cmp::Reverse(root.len()));
        let mut text = roots.iter().fold(text.to_owned(), |text, (name, root)| replaced(&text, root, name));
        let base = PathBuf::from(self.roots.get("{campaign}").map_or("/nonexistent", String::as_str));
        let expand = |word: &str| {
            base.join(roots.iter().fold(word.to_owned(), |it, (name, root)| it.replace(name, root)))
        };
        if is_input && text.contains(' ') {
            self.add_programs(&text);
        }
        // An argument may be one path with spaces.
        let whole = Some(text.clone()).filter(|whole| whole.contains(' ') && expand(whole).exists());
        for word in whole.map_or_else(|| words(&text), |whole| vec![whole]) {
            let (path, is_absolute) = (expand(word.trim_end_matches('*')), word.starts_with('/'));
            let is_server = self.binary.as_deref().is_some_and(|binary| path == Path::new(binary));
            let name = if is_server { "the server".into() } else { file_name(&path) };
            let is_own = key == "upload" || self.is_below_root(&path) && word.contains('/');
            if is_absolute && self.is_remote && key != "upload" {
                self.programs.extend((is_input && !is_volatile(&path)).then(|| word.clone()));
            } else if is_input && (path.is_file() || is_own || word.ends_with("/*")) {
                self.add(&path, &name);
            }
            if is_server || is_absolute && (path.is_file() || key == "upload") {
                text = replaced(&text, &word, &name);
            }
        }
        let bindir = self.binary.as_deref().and_then(|binary| binary.rsplit_once('/'));
        let text = bindir.iter().fold(text, |text, (bindir, _)| replaced(&text, bindir, "{bindir}"));
        // Without a file, the campaign's directory is that of the known system.
        text.replace("{system}", "{campaign}")
    }

    fn is_below_root(&self, path: &Path) -> bool {
        let real = |path: &Path| path.canonicalize().unwrap_or_default();
        let (path, roots) = (real(path), self.roots.values().map(|root| real(Path::new(root))));
        roots.clone().any(|root| path.starts_with(root)) && roots.clone().all(|root| root != path)
    }

    /// Reads the programs in `PATH` that a script starts.
    fn add_programs(&mut self, script: &str) {
        let commands = without_comments(script).flat_map(|line| line.split([';', '&', '|', '(', '`']));
        for command in commands {
            let is_prefix = |word: &&str| {
                is_in(WRAPPERS, word)
                    || word.contains('=')
                    || word.starts_with(|c: char| c == '-' || c.is_ascii_digit())
            };
            self.add_module(command);
            let word = command.split_whitespace().find(|word| !is_prefix(word)).unwrap_or_default();
            let program = word.trim_matches(['\'', '"', ')']);
            let is_name =
                !program.is_empty() && program.chars().all(|c| c.is_alphanumeric() || "-_.+".contains(c));
            if !is_name || is_in(UTILITIES, program) || !self.programs.insert(program.into()) {
                continue;
            }
            if is_in(BUILD_TOOLS, program) {
                self.unseen = Some("a command builds a program");
            }
            locate(program, Path::new("")).into_iter().for_each(|path| self.add(&path, program));
        }
    }

    /// Reads the module of `python -m NAME`, if it is in the campaign's directory.
    fn add_module(&mut self, command: &str) {
        let mut words = command.split_whitespace().skip_while(|word| *word != "-m");
        let package = words.nth(1).and_then(|module| module.split('.').next()).filter(|it| !it.is_empty());
        if let Some((package, root)) =
            package.zip(self.roots.get("{campaign}")).filter(|_| command.contains("python"))
        {
            let path = Path::new(root).join(package);
            self.add(&path.with_extension("py"), package);
            if ["__init__.py", "__main__.py"].iter().any(|name| path.join(name).is_file()) {
                self.add(&path, package);
            }
        }
    }

    /// Reads a file or a directory, if it exists, under this name.
    fn add(&mut self, path: &Path, name: &str) {
        let Ok(real) = path.canonicalize() else { return };
        let own = file_name(path);
        let is_tool = real.is_file()
            && real.parent().is_some_and(|it| it.ends_with("bin"))
            && (is_in(UTILITIES, &own) || is_in(WRAPPERS, &own));
        if is_tool || is_volatile(path) || real == self.store || !self.read.insert(real.clone()) {
            return;
        }
        if self.read.len() > FILES_MAX {
            self.unseen = Some("the campaign uses more than 10,000 files");
        } else if real.is_dir() {
            let mut entries =
                Vec::from_iter(fs::read_dir(&real).into_iter().flatten().flatten().map(|it| it.path()));
            entries.sort();
            entries.iter().for_each(|entry| self.add(entry, name));
        } else if real.is_file() {
            let sum = checksum(&real).unwrap_or_else(|error| error.kind().to_string());
            let place = if name == own || name == "the server" { "" } else { &own };
            self.sums.entry(name.into()).or_default().insert(format!("{place} {sum}"));
            self.follow(&real);
        }
    }

    /// Reads what a script or a configuration file names: files and modules beside it, and programs.
    fn follow(&mut self, script: &Path) {
        let is_small = script.metadata().is_ok_and(|data| data.len() <= SCRIPT_BYTES_MAX);
        let Some(text) = is_small.then(|| fs::read_to_string(script).ok()).flatten() else { return };
        let (directory, extension) =
            (script.parent().unwrap_or(script), script.extension().unwrap_or_default());
        if extension == "sh"
            || text.lines().next().is_some_and(|it| it.starts_with("#!") && it.contains("sh"))
        {
            self.add_programs(&text);
        }
        // `from lib import codec, wire`
        let imports =
            text.lines().filter_map(|line| line.trim().strip_prefix("from ")?.split_once(" import "));
        let imports = imports
            .flat_map(|(from, names)| words(names).into_iter().map(move |name| format!("{from}.{name}")));
        for word in BTreeSet::from_iter(words(&text).into_iter().chain(imports)) {
            // `$DIR/common.sh`, `import lib.codec`
            let beside = word.split_once('/').map(|(_, rest)| rest).filter(|rest| !rest.is_empty());
            let named = [Some(&*word), beside].into_iter().flatten().filter(|it| it.contains(['.', '/']));
            let module = directory.join(word.trim_start_matches(['.', '/']).replace('.', "/"));
            let modules = [module.with_extension(extension), module.join("__init__.py")];
            let modules = modules.into_iter().filter(|_| !extension.is_empty());
            for path in named.map(|it| directory.join(it)).chain(modules).filter(|path| path.is_file()) {
                self.add(&path, &file_name(&path));
            }
        }
    }
}

/// Whether source code or a program below `directory` was modified after `time`.
pub(in crate::campaigns) fn has_newer_program(directory: &Path, time: SystemTime) -> bool {
    let mut pending = vec![directory.to_owned()];
    for _ in 0..FILES_MAX {
        let Some(directory) = pending.pop() else { break };
        for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
            let path = entry.path();
            let Ok(data) = entry.metadata() else { continue };
            let is_code = is_in(CODE, &path.extension().unwrap_or_default().to_string_lossy());
            if data.is_dir() && !is_volatile(&path) && !crate::files::is_trial(&path) {
                pending.push(path);
            } else if data.is_file()
                && (is_code || data.mode() & 0o111 != 0)
                && data.modified().is_ok_and(|at| at > time)
            {
                return true;
            }
        }
    }
    false
}

/// The words of a text that may be paths, except those that output is redirected to.
pub(in crate::campaigns) fn words(text: &str) -> Vec<String> {
    let mut found = Vec::new();
    for line in without_comments(text) {
        let mut is_output = false;
        for piece in line.split_inclusive(|c| !is_in_path(c)) {
            let word = piece.trim_end_matches(|c| !is_in_path(c));
            found.extend((!word.is_empty() && !is_output).then(|| word.to_owned()));
            is_output = piece.ends_with('>') || is_output && word.is_empty();
        }
    }
    found
}

fn without_comments(text: &str) -> impl Iterator<Item = &str> {
    text.lines().filter(|line| !line.trim_start().starts_with('#') || line.starts_with("#!"))
}

fn is_in_path(c: char) -> bool {
    c.is_alphanumeric() || "-_./+@~{}*".contains(c)
}

/// Replaces a path where it is a whole word, or the start of a longer path.
pub(in crate::campaigns) fn replaced(text: &str, path: &str, placeholder: &str) -> String {
    let (mut result, mut done) = (String::new(), 0);
    for (at, _) in text.match_indices(path).filter(|_| !path.is_empty()) {
        let is_joined = text[..at].ends_with(is_in_path)
            || text[at + path.len()..].starts_with(|c| c != '/' && is_in_path(c));
        if !is_joined {
            result.extend([&text[done..at], placeholder]);
            done = at + path.len();
        }
    }
    result + &text[done..]
}

fn is_in(list: &str, word: &str) -> bool {
    list.split_whitespace().any(|listed| listed == word)
}

fn is_volatile(path: &Path) -> bool {
    VOLATILE.split(' ').any(|start| path.starts_with(start))
        || VOLATILE_ENDINGS.iter().any(|ending| path.to_string_lossy().ends_with(ending))
}

fn file_name(path: &Path) -> String {
    path.file_name().unwrap_or_default().to_string_lossy().into_owned()
}

fn checksum(path: &Path) -> io::Result<String> {
    let (mut file, mut sum, mut buffer) = (File::open(path)?, Sha1::new(), vec![0; 1 << 16]);
    loop {
        match file.read(&mut buffer)? {
            0 => return Ok(sum.hexdigest()),
            length => sum.update(&buffer[..length]),
        }
    }
}
