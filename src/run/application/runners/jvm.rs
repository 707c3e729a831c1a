//! Builds the plugin for the JVM with the user's JDK, and returns the options that load it.
//!
//! The binary embeds only the plugin's sources. They need Java 25; with an older JDK there is no plugin.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};
use std::process::{self, Command, Stdio};
use std::sync::{Mutex, PoisonError};
use std::{env, fs};

/// The only class that an older JVM loads, so it is compiled for Java 8.
const ENTRY: &str = "Agent.java";

/// A Gradle daemon would outlive its trial, and the build cache would replay results without running any test.
const GRADLE_OPTIONS: &str = "-Dorg.gradle.daemon=false -Dorg.gradle.caching=false";

/// Makes parallel trials wait for one build. Other processes build their own copy, and the last rename wins.
static BUILD: Mutex<()> = Mutex::new(());

/// Returns the text to append to `JAVA_TOOL_OPTIONS`, or `None` if the plugin cannot be built or loaded.
///
/// The sources are in `plugins/java`. The jar is built once, and kept in `cache`.
pub(super) fn options(plugins: &Path, cache: &Path) -> Option<String> {
    let jdk = jdk_programs()?;
    let sources = sources(&plugins.join("java"))?;
    let name = format!("agent-{:016x}.jar", fingerprint(&jdk, &sources)?);
    let jar = std::path::absolute(cache).ok()?.join(&name);
    // The JVM cannot escape these characters, and exits if it does not find the jar.
    let path = jar.to_str()?;
    if path.contains(['"', '=', ':']) {
        return None;
    }
    let _guard = BUILD.lock().unwrap_or_else(PoisonError::into_inner);
    if !jar.exists() {
        let classes = plugins.join("java-classes");
        compile(&jdk, &sources, &classes)?;
        package(&jdk, &classes, cache, &name)?;
    }
    Some(format!("\"-javaagent:{path}\" {GRADLE_OPTIONS}"))
}

/// Returns the `bin` directory of the JDK that Maven and Gradle would choose.
fn jdk_programs() -> Option<PathBuf> {
    let javac = match env::var_os("JAVA_HOME") {
        Some(home) if !home.is_empty() => Path::new(&home).join("bin/javac"),
        _ => env::split_paths(&env::var_os("PATH")?).map(|bin| bin.join("javac")).find(|it| it.is_file())?,
    };
    Some(javac.canonicalize().ok()?.parent()?.to_owned())
}

fn sources(directory: &Path) -> Option<Vec<PathBuf>> {
    let mut sources: Vec<_> = fs::read_dir(directory).ok()?.flatten().map(|entry| entry.path()).collect();
    sources.retain(|path| path.extension().is_some_and(|extension| extension == "java"));
    sources.sort();
    Some(sources)
}

fn fingerprint(jdk: &Path, sources: &[PathBuf]) -> Option<u64> {
    let mut hasher = DefaultHasher::new();
    jdk.hash(&mut hasher);
    for source in sources {
        fs::read(source).ok()?.hash(&mut hasher);
    }
    Some(hasher.finish())
}

fn compile(jdk: &Path, sources: &[PathBuf], classes: &Path) -> Option<()> {
    let (entry, others): (Vec<_>, Vec<_>) = sources.iter().partition(|source| source.ends_with(ENTRY));
    for (release, sources) in [("25", others), ("8", entry)] {
        let mut javac = Command::new(jdk.join("javac"));
        run(javac.args(["-proc:none", "--release", release, "-d"]).arg(classes).args(sources))?;
    }
    Some(())
}

/// Creates the jar `name` in `cache` atomically.
fn package(jdk: &Path, classes: &Path, cache: &Path, name: &str) -> Option<()> {
    // The JDK's sockets call the plugin, so its classes must be on the boot class path.
    let manifest = classes.with_extension("mf");
    fs::write(&manifest, format!("Premain-Class: elenchus.agent.Agent\nBoot-Class-Path: {name}\n")).ok()?;
    fs::create_dir_all(cache).ok()?;
    let partial = cache.join(format!("{name}.{}", process::id()));
    let mut jar = Command::new(jdk.join("jar"));
    run(jar.arg("cfm").arg(&partial).arg(manifest).arg("-C").arg(classes).arg("."))?;
    fs::rename(partial, cache.join(name)).ok()
}

fn run(command: &mut Command) -> Option<()> {
    let status = command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).status().ok()?;
    status.success().then_some(())
}
