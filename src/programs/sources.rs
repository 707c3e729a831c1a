//! The source files of a test program, and the copy of them that a plan keeps.

use super::cache;
use super::language::Language;
use elenchus_core::program::StoredProgram;
use std::collections::{BTreeMap, VecDeque};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

/// The largest copy. Every plan has one.
const BYTES_MAX: u64 = 1 << 20;
/// The most directory entries that are looked at. A program may lie in a home directory.
const ENTRIES_MAX: usize = 5_000;

/// A copy of the program at this absolute path. `modules` are the files that a Python program has imported.
pub(crate) fn copy(path: &Path, modules: &[PathBuf]) -> StoredProgram {
    let directory = if path.is_dir() { path } else { path.parent().unwrap_or(path) };
    let own = if path.is_dir() { go_package(path) } else { vec![path.to_owned()] };
    let (root, others) = match (Language::of(path), go_module(directory)) {
        (Language::Python, _) => {
            let is_installed = |file: &Path| file.iter().any(|part| part == "site-packages");
            let is_local = |file: &&PathBuf| file.starts_with(directory) && !is_installed(file);
            let mut files = Vec::from_iter(modules.iter().filter(is_local).cloned());
            files.extend(mentioned_modules(path, directory));
            (directory.to_owned(), files)
        }
        (Language::Go, Some(module)) => {
            let is_source = |name: &str| is_go_source(name) || name == "go.mod" || name == "go.sum";
            (module.to_owned(), files_below(module, &is_source).unwrap_or_default())
        }
        (Language::Java, _) => {
            let (root, _) = java_root(path);
            let mut files = files_below(&root, &|name| name.ends_with(".java")).unwrap_or_default();
            files.retain(|file| !file.starts_with(root.join("elenchus")));
            (root, files)
        }
        (Language::Go | Language::Other, _) => (directory.to_owned(), Vec::new()),
    };
    let size: u64 = others.iter().filter_map(|file| file.metadata().ok()).map(|data| data.len()).sum();
    let others = if size <= BYTES_MAX { others } else { Vec::new() };
    let relative = |file: &Path| file.strip_prefix(&root).unwrap_or(file).to_string_lossy().into_owned();
    let sources = own.iter().chain(&others).filter_map(|file| Some((relative(file), text(file)?)));
    StoredProgram { entry: relative(path), sources: BTreeMap::from_iter(sources), root }
}

/// The modules beside a Python file that its import statements name. Those inside a function are not loaded yet.
fn mentioned_modules(path: &Path, directory: &Path) -> Vec<PathBuf> {
    let source = text(path).unwrap_or_default();
    let imported = source.lines().filter_map(|line| {
        let statement = line.trim_start();
        let rest = statement.strip_prefix("import ").or(statement.strip_prefix("from "))?;
        rest.split([' ', ',', ';']).next().filter(|name| *name != "elenchus")
    });
    let files = imported.map(|name| directory.join(name.trim_start_matches('.').replace('.', "/") + ".py"));
    files.filter(|file| file.starts_with(directory) && file.is_file()).collect()
}

/// Where a stored program can be run. The original is preferred, since it has its data files and jars beside it.
pub(super) fn restore(stored: &StoredProgram) -> Result<PathBuf, String> {
    let is_unchanged =
        |(name, source): (&String, &String)| text(&stored.root.join(name)).as_ref() == Some(source);
    if stored.sources.iter().all(is_unchanged) {
        return Ok(stored.path());
    }
    let files =
        Vec::from_iter(stored.sources.iter().map(|(name, source)| (name.as_str(), source.as_bytes())));
    let path = cache::with_files(&files)?.join(&stored.entry);
    if Language::of(&path) == Language::Other && stored.sources.contains_key(&stored.entry) {
        let executable = std::fs::Permissions::from_mode(0o700);
        std::fs::set_permissions(&path, executable)
            .map_err(|error| format!("cannot be restored: {error}"))?;
    }
    Ok(path)
}

/// The text of a file, unless it is large or binary.
pub(super) fn text(path: &Path) -> Option<String> {
    let is_small = path.metadata().is_ok_and(|data| data.is_file() && data.len() <= BYTES_MAX);
    if is_small { std::fs::read_to_string(path).ok() } else { None }
}

/// The directory of the Go module that a directory belongs to.
pub(super) fn go_module(directory: &Path) -> Option<&Path> {
    directory.ancestors().find(|ancestor| ancestor.join("go.mod").is_file())
}

/// The file itself, or the Go files of a directory.
pub(super) fn go_package(path: &Path) -> Vec<PathBuf> {
    let Ok(entries) = path.read_dir() else { return vec![path.to_owned()] };
    let mut files = Vec::from_iter(entries.flatten().map(|entry| entry.path()));
    files.retain(|file| is_go_source(&file.to_string_lossy()));
    files.sort();
    files
}

fn is_go_source(name: &str) -> bool {
    name.ends_with(".go") && !name.ends_with("_test.go")
}

/// The directory in which the packages of a Java file begin, and the file's own package.
pub(super) fn java_root(path: &Path) -> (PathBuf, Option<String>) {
    let source = text(path).unwrap_or_default();
    let declared =
        source.lines().find_map(|line| Some(line.trim().strip_prefix("package ")?.split_once(';')?.0));
    let package = declared.map(|name| name.trim().to_owned());
    let directory = path.parent().unwrap_or(path);
    let below = PathBuf::from_iter(package.iter().flat_map(|name| name.split('.')));
    let depth = if directory.ends_with(&below) { below.iter().count() } else { 0 };
    (directory.ancestors().nth(depth).unwrap_or(directory).to_owned(), package)
}

/// Text that changes whenever a Java file below the directory does.
pub(super) fn java_version(root: &Path) -> String {
    let Some(files) = files_below(root, &|name| name.ends_with(".java")) else {
        // Too much to look at, so each process compiles for itself.
        return format!("process {} at {:?}", std::process::id(), std::time::SystemTime::now());
    };
    let version = |file: &PathBuf| {
        let data = file.metadata().ok();
        format!("{file:?} {:?}\n", data.map(|data| (data.len(), data.modified().ok())))
    };
    files.iter().map(version).collect()
}

/// The files with such names, in sorted order; `None` if the directory is too large. Hidden directories and stores of
/// trials are left out.
fn files_below(root: &Path, is_wanted: &dyn Fn(&str) -> bool) -> Option<Vec<PathBuf>> {
    let mut files = Vec::new();
    let mut directories = VecDeque::from([root.to_owned()]);
    let mut entries_left = ENTRIES_MAX;
    while let Some(directory) = directories.pop_front() {
        for entry in directory.read_dir().into_iter().flatten().flatten() {
            entries_left = entries_left.checked_sub(1)?;
            let path = entry.path();
            let name = entry.file_name().to_string_lossy().into_owned();
            if !path.is_dir() {
                files.extend(is_wanted(&name).then_some(path));
            } else if !name.starts_with('.') && !is_store(&path) {
                directories.push_back(path);
            }
        }
    }
    files.sort();
    Some(files)
}

fn is_store(directory: &Path) -> bool {
    directory.join("latest").is_symlink() || crate::files::is_trial(directory)
}
