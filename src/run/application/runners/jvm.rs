//! Builds the plugin for the JVM with the user's JDK, and returns the options that load it.
//!
//! The binary embeds only the plugin's sources. They need Java 25; with an older JDK there is no plugin.

use crate::files::programs::in_path;
use crate::programs::cache;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

/// The only class that an older JVM loads, so it is compiled for Java 8.
const ENTRY: &str = "Agent.java";
const JAR: &str = "agent.jar";

/// A Gradle daemon would outlive its trial, and the build cache would replay results without running any test.
const GRADLE_OPTIONS: &str = "-Dorg.gradle.daemon=false -Dorg.gradle.caching=false";

/// Returns the text to add to `JAVA_TOOL_OPTIONS`, or `None` if the plugin cannot be built or loaded.
///
/// The sources are in `plugins/java`. The jar is built once for each JDK.
pub(super) fn options(plugins: &Path) -> Option<String> {
    let jdk = jdk_programs()?;
    let mut sources =
        Vec::from_iter(fs::read_dir(plugins.join("java")).ok()?.flatten().map(|entry| entry.path()));
    sources.sort();
    let contents: Vec<Vec<u8>> = sources.iter().map(fs::read).collect::<Result<_, _>>().ok()?;
    let inputs = contents.iter().map(Vec::as_slice).chain([jdk.as_os_str().as_encoded_bytes()]);
    let jar = cache::directory(inputs, |fresh| build(&jdk, &sources, fresh)).ok()?.join(JAR);
    // The JVM cannot escape these characters, and exits if it does not find the jar.
    let path = jar.to_str().filter(|path| !path.contains(['"', '=', ':']))?;
    Some(format!("\"-javaagent:{path}\" {GRADLE_OPTIONS}"))
}

/// Returns the `bin` directory of the JDK that Maven and Gradle would choose.
fn jdk_programs() -> Option<PathBuf> {
    let javac = match env::var_os("JAVA_HOME") {
        Some(home) if !home.is_empty() => Path::new(&home).join("bin/javac"),
        _ => in_path("javac")?,
    };
    Some(javac.canonicalize().ok()?.parent()?.to_owned())
}

fn build(jdk: &Path, sources: &[PathBuf], directory: &Path) -> Result<(), String> {
    let classes = directory.join("classes");
    let (entry, others): (Vec<_>, Vec<_>) = sources.iter().partition(|source| source.ends_with(ENTRY));
    for (release, sources) in [("25", others), ("8", entry)] {
        let mut javac = Command::new(jdk.join("javac"));
        run(javac.args(["-proc:none", "--release", release, "-d"]).arg(&classes).args(sources))?;
    }
    // The JDK's sockets call the plugin, so its classes must be on the boot class path.
    let manifest = directory.join("manifest");
    fs::write(&manifest, format!("Premain-Class: elenchus.agent.Agent\nBoot-Class-Path: {JAR}\n"))
        .map_err(|error| error.to_string())?;
    let mut jar = Command::new(jdk.join("jar"));
    run(jar.arg("cfm").arg(directory.join(JAR)).arg(manifest).arg("-C").arg(classes).arg("."))
}

fn run(command: &mut Command) -> Result<(), String> {
    let status = command.output().map_err(|error| error.to_string())?.status;
    if status.success() { Ok(()) } else { Err(status.to_string()) }
}
