//! The command that runs a test program. Errors continue a sentence that begins with the program's name.

use super::{cache, sources};
use crate::files::programs::{is_program, locate};
use elenchus_core::program::one_line;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::OnceLock;

/// A path in the repository, and the contents of that file.
type File = (&'static str, &'static [u8]);

/// The files that the executable has embedded. The starter projects among them have the libraries.
static EMBEDDED: OnceLock<&[File]> = OnceLock::new();
const PYTHON_LIBRARY: &str = "examples/starters/python/";
/// The version of Go that our library requires, as in `clients/go/go.mod`.
const GO_VERSION: &str = "1.27";
const GO_LIBRARY: &str = "examples/starters/go/internal/";
const JAVA_LIBRARY: &str = "examples/starters/java/src/";

/// Imports our library before the script's directory is searched, which may have the copy of an older version.
const PYTHON_START: &str = "import os, runpy, sys
_, sys.path[0], *sys.argv = sys.argv
import elenchus
sys.dont_write_bytecode = True
sys.path[0] = os.path.dirname(sys.argv[0])
runpy.run_path(sys.argv[0], run_name='__main__')";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Language {
    Python,
    Go,
    Java,
    /// An executable file.
    Other,
}

impl Language {
    pub fn of(path: &Path) -> Language {
        match path.extension().unwrap_or_default().to_ascii_lowercase().to_str() {
            _ if path.is_dir() => Language::Go,
            Some("py") => Language::Python,
            Some("go") => Language::Go,
            Some("java") => Language::Java,
            _ => Language::Other,
        }
    }
}

pub(crate) fn set_libraries(embedded: &'static [File]) {
    EMBEDDED.get_or_init(|| embedded);
}

/// Whether the name of a model, which is not that of a table, stands for a program.
pub(crate) fn is_program_path(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    name == "." || name.contains('/') || [".py", ".go", ".java"].iter().any(|end| name.ends_with(end))
}

/// Refuses a path that is not that of a program, without running anything.
pub(crate) fn check_path(path: &Path) -> Result<(), String> {
    let data = path.metadata().map_err(|error| format!("cannot be read: {error}"))?;
    match Language::of(path) {
        Language::Go if sources::go_package(path).is_empty() => Err("is a directory without Go files".into()),
        Language::Other if !is_program(path) => {
            Err("is not a .py, .go or .java file, and is not executable".into())
        }
        _ if !data.is_dir() && !data.is_file() => Err("is not a regular file".into()),
        _ => Ok(()),
    }
}

/// The command for the program at this absolute path. Further arguments go to the program.
pub(crate) fn command(path: &Path) -> Result<Command, String> {
    check_path(path)?;
    let directory = if path.is_dir() { path } else { path.parent().unwrap_or(path) };
    let mut command = match Language::of(path) {
        Language::Python => python(path)?,
        Language::Go => go(path, directory)?,
        Language::Java => java(path, directory)?,
        Language::Other => Command::new(path),
    };
    if command.get_current_dir().is_none() {
        command.current_dir(directory);
    }
    Ok(command)
}

/// The files of a library, below a directory named `elenchus` or as `elenchus.py`.
fn library(project: &str) -> Vec<(&'static str, &'static [u8])> {
    let embedded = EMBEDDED.get().copied().unwrap_or_default().iter();
    let files = embedded.filter_map(|(path, bytes)| Some((path.strip_prefix(project)?, *bytes)));
    files.filter(|(path, _)| path.starts_with("elenchus") && !path.ends_with("_test.go")).collect()
}

fn tool(name: &str) -> Result<Command, String> {
    match locate(name, Path::new("")) {
        Some(_) => Ok(Command::new(name)),
        None => Err(format!("needs `{name}`, which is not in PATH; install it")),
    }
}

fn python(path: &Path) -> Result<Command, String> {
    let library = cache::with_files(&library(PYTHON_LIBRARY))?;
    let text = sources::text(path).unwrap_or_default();
    let first_line = text.lines().next().and_then(|line| line.strip_prefix("#!")).unwrap_or_default();
    let words = Vec::from_iter(first_line.split_whitespace());
    let is_python = |word: &&str| word.rsplit('/').next().is_some_and(|name| name.starts_with("py"));
    let mut command = match words.iter().position(is_python) {
        Some(at) if words[at].contains('/') => Command::new(path.with_file_name(words[at])),
        Some(at) => tool(words[at])?,
        None => tool("python3")?,
    };
    // The order of a set must be the same in every process.
    command.env("PYTHONHASHSEED", "0").args(["-c", PYTHON_START]).arg(library).arg(path);
    Ok(command)
}

fn go(path: &Path, directory: &Path) -> Result<Command, String> {
    let mut command = tool("go")?;
    command.args(["run", "-buildvcs=false"]);
    if let Some(module) = sources::go_module(directory) {
        if imports_embedded_library(path) {
            command.env("GOWORK", go_workspace(module)?);
        }
        command.arg(if path.is_dir() { Path::new(".") } else { path });
        return Ok(command);
    }
    let mut own = Vec::new();
    for file in sources::go_package(path) {
        let name = file.file_name().unwrap_or_default().to_string_lossy().replace("_test.go", ".go");
        let text = sources::text(&file).ok_or("is not UTF-8 text of at most 1 MiB")?;
        // The directive gives errors and stack traces the name of the original.
        let located = format!("//line {}:1\n{}", file.display(), text.trim_start_matches('\u{feff}'));
        own.push((format!("program/{name}"), located));
    }
    let mut files: Vec<(&str, &[u8])> = library(GO_LIBRARY);
    let library_module = go_library_module();
    files.push(("go.mod", library_module.as_bytes()));
    files.extend(own.iter().map(|(name, text)| (name.as_str(), text.as_bytes())));
    command.arg("./program").current_dir(cache::with_files(&files)?).env("GOWORK", "off");
    Ok(command)
}

/// The `go.mod` file of our library.
fn go_library_module() -> String {
    format!("module elenchus/clients/go\n\ngo {GO_VERSION}\n")
}

/// Whether a program in a module imports our library, although its module does not provide that.
fn imports_embedded_library(path: &Path) -> bool {
    let mentions = |file: &Path| sources::text(file).is_some_and(|text| text.contains("elenchus/clients/go"));
    let is_provided = sources::go_module(path).is_some_and(|module| mentions(&module.join("go.mod")));
    !is_provided && sources::go_package(path).iter().any(|file| mentions(file))
}

/// A `go.work` file that joins a module and our library, so that the module need not change.
fn go_workspace(module: &Path) -> Result<PathBuf, String> {
    let declaration = sources::text(&module.join("go.mod")).unwrap_or_default();
    let declared = declaration.lines().find_map(|line| line.strip_prefix("go ")?.split_whitespace().next());
    let minor = |version: &str| version.split('.').nth(1).and_then(|minor| minor.parse::<u32>().ok());
    // A workspace must be at least as new as each of its modules.
    let version = declared.filter(|it| minor(it) >= minor(GO_VERSION)).unwrap_or(GO_VERSION);
    let library_module = go_library_module();
    let workspace = format!("go {version}\n\nuse .\nuse {module:?}\n");
    let mut files: Vec<(&str, &[u8])> = library(GO_LIBRARY);
    files.extend([("go.mod", library_module.as_bytes()), ("go.work", workspace.as_bytes())]);
    Ok(cache::with_files(&files)?.join("go.work"))
}

fn java(path: &Path, directory: &Path) -> Result<Command, String> {
    let (root, package) = sources::java_root(path);
    let library = cache::with_files(&library(JAVA_LIBRARY))?;
    let mut jars = OsString::new();
    for project in [directory, root.parent().unwrap_or(&root)] {
        jars.extend([project.join("lib/*").as_os_str(), ":".as_ref()]);
    }
    jars.push(std::env::var_os("CLASSPATH").unwrap_or_default());

    let version = format!(
        "{path:?} {library:?} {jars:?} {:?} {}",
        locate("javac", &root),
        sources::java_version(&root)
    );
    let classes = cache::directory([version.as_bytes()], |fresh| {
        let mut javac = tool("javac")?;
        javac
            .args(["-J-XX:TieredStopAtLevel=1", "-proc:none", "-encoding", "UTF-8", "-Xprefer:source", "-d"])
            .arg(fresh);
        javac.arg("-cp").arg(&jars).arg("-sourcepath").arg(joined(&library, root.as_os_str())).arg(path);
        let output =
            javac.stdin(Stdio::null()).output().map_err(|error| format!("cannot be compiled: {error}"))?;
        let errors = one_line(&String::from_utf8_lossy(&output.stderr), 600);
        match output.status.success() {
            true => Ok(()),
            false => Err(format!("does not compile with the jars in lib/ and in CLASSPATH: {errors}")),
        }
    })?;
    let class = path.file_stem().unwrap_or_default().to_string_lossy();
    let mut command = tool("java")?;
    command.args(["-XX:+UseSerialGC", "-XX:-UsePerfData", "-cp"]).arg(joined(&classes, &jars));
    command.arg(package.map_or_else(|| class.to_string(), |package| format!("{package}.{class}")));
    Ok(command)
}

/// A search path of Java.
fn joined(first: &Path, rest: &std::ffi::OsStr) -> PathBuf {
    let mut path = first.as_os_str().to_owned();
    path.extend([":".as_ref(), rest]);
    path.into()
}
