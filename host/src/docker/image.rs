//! The image of the sidecars: this program with its loader and libraries, imported without a registry.
//!
//! All of them are in one directory, and the loader is run by its path, so they also work in another image.
//! Importing takes seconds, so the image stays for later trials, until another build of Elenchus replaces it.

use super::engine::{LIMIT, filters};
use super::{Engine, items, stream, text};
use crate::lock::lock;
use crate::sidecar::disks::TOOLS;
use elenchus_core::outcome::Cause;
use hyper::Method;
use serde_json::json;
use std::fs::File;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

const REPOSITORY: &str = "elenchus-sidecar";
/// The file name of this program in the image.
const PROGRAM: &str = "elenchus";

/// The image, and how to run this program in it.
#[derive(Clone)]
pub(super) struct SidecarImage {
    pub name: String,
    /// The words that run this program.
    program: Vec<String>,
}

impl SidecarImage {
    /// The command that runs this program with these arguments.
    pub fn command(&self, arguments: &[&str]) -> Vec<String> {
        self.program.iter().cloned().chain(arguments.iter().map(|word| (*word).to_owned())).collect()
    }

    /// Imports the image, unless the engine has it.
    pub(crate) async fn ensure(engine: &Engine, program: &Path) -> Result<SidecarImage, Cause> {
        let libraries = libraries(program).await?;
        let build = program.metadata()?;
        let tag = format!("{}-{:x}-{:x}", env!("CARGO_PKG_VERSION"), build.mtime(), build.len());
        let image = SidecarImage { name: format!("{REPOSITORY}:{tag}"), program: invocation(&libraries) };
        let _only_importer = lock(program, || ()).await?;
        let known =
            engine.get(&format!("/images/json?{}", filters(&json!({ "reference": [REPOSITORY] })))).await?;
        let tags = items(&known).flat_map(|image| items(&image["RepoTags"]));
        let known = Vec::from_iter(tags.map(text).map(short_name));
        if known.contains(&image.name.as_str()) {
            return Ok(image);
        }
        for outdated in known.iter().filter(|name| name.split(':').next() == Some(REPOSITORY)) {
            // The engine refuses this while a trial of that build runs.
            let _ = engine.delete(&format!("/images/{outdated}")).await;
        }
        // Podman ignores the parameter `tag`.
        let path = format!("/images/create?fromSrc=-&repo={}", image.name);
        let mut progress =
            engine.send(Method::POST, &path, archive(program, &libraries)?, &[]).await?.into_body();
        let mut said = Vec::new();
        let late = |_| format!("cannot import {}: no progress within {LIMIT:?}", image.name);
        while let Some(bytes) =
            tokio::time::timeout(LIMIT, stream::next_bytes(&mut progress)).await.map_err(late)??
        {
            said.extend_from_slice(&bytes);
        }
        match engine.get(&format!("/images/{}/json", image.name)).await {
            Ok(_) => Ok(image),
            Err(_) => {
                Err(format!("cannot import {}: {}", image.name, String::from_utf8_lossy(&said).trim()).into())
            }
        }
    }
}

/// The name of a local image without the registry that Podman puts before it.
pub(super) fn short_name(name: &str) -> &str {
    ["docker.io/library/", "localhost/"].iter().find_map(|start| name.strip_prefix(start)).unwrap_or(name)
}

/// The path of a file of this machine in the image.
fn in_image(file: &Path) -> String {
    format!("{TOOLS}/{}", file.file_name().unwrap_or_default().display())
}

/// The words that run the program in the image: through its loader, unless it is static.
fn invocation(libraries: &[PathBuf]) -> Vec<String> {
    let is_loader =
        |path: &&PathBuf| path.file_name().is_some_and(|name| name.as_bytes().starts_with(b"ld-"));
    let loader = libraries.iter().find(is_loader);
    let through_loader = loader.map(|loader| [in_image(loader), "--library-path".into(), TOOLS.into()]);
    through_loader.into_iter().flatten().chain([in_image(Path::new(PROGRAM))]).collect()
}

/// The loader and the libraries of a program, as `ldd` finds them. A static program prints its version instead.
async fn libraries(program: &Path) -> io::Result<Vec<PathBuf>> {
    let mut command = tokio::process::Command::new(program);
    let output = command.arg("--version").env("LD_TRACE_LOADED_OBJECTS", "1").output().await?;
    let path = |line: &str| {
        let path = line.rsplit_once(" (")?.0.rsplit("=> ").next()?.trim();
        path.starts_with('/').then(|| std::path::absolute(path).ok())?
    };
    Ok(String::from_utf8_lossy(&output.stdout).lines().filter_map(path).collect())
}

fn archive(program: &Path, libraries: &[PathBuf]) -> io::Result<Vec<u8>> {
    let mut archive = tar::Builder::new(Vec::new());
    let libraries = libraries.iter().map(|path| (path.as_path(), path.as_path()));
    for (from, to) in libraries.chain([(program, Path::new(PROGRAM))]) {
        let (file, mut header) = (File::open(from)?, tar::Header::new_gnu());
        header.set_size(file.metadata()?.len());
        header.set_mode(0o755);
        archive.append_data(&mut header, in_image(to).trim_start_matches('/'), file)?;
    }
    archive.into_inner()
}
