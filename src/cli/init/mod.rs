//! `elenchus init`: writes a campaign file to start from, and the files that it needs.

mod manual;

use super::Ended;
use super::usage;
use crate::cli::embedded::File;
use crate::cli::exit::Exit;
use crate::drafts;
use crate::settings::catalogue;
use crate::settings::templates::{self, STARTERS};
use clap::Args;
use elenchus_core::outcome::Cause;
use elenchus_host::kubernetes::Kubectl;
use elenchus_systems::catalogue::{CAMPAIGN, ENTRIES};
use std::path::{Path, PathBuf};

/// Arguments of `init`.
#[derive(Debug, Args)]
pub struct InitArgs {
    /// Template: python, go, java, bundled, http, exec or a known system; or a path in examples/ or docs/
    ///
    /// `python`, `go` and `java` write a small project with a client library.
    /// `python-workload`, `go-workload` and `java-workload` write a test with its own operations and model.
    /// `http` is for a store with an HTTP API, and `exec` for your own system with a client program.
    /// `elenchus list systems` shows the known systems.
    /// The default is `bundled`.
    ///
    /// `examples` and `docs` write all examples and the manual, and a path such as `examples/image` only that part.
    name: Option<String>,
    /// Draft a campaign for this compose file; NAME is the system to test in it
    #[arg(long, value_name = "FILE")]
    compose: Option<PathBuf>,
    /// Draft a campaign for the pods of a Kubernetes namespace; NAME is the system to test in it
    #[arg(long, conflicts_with = "compose", requires_all = ["context", "namespace"])]
    kubernetes: bool,
    /// The context in your kubeconfig; the current one is never used
    #[arg(long, value_name = "NAME", requires = "kubernetes")]
    context: Option<String>,
    /// The namespace of the pods
    #[arg(long, value_name = "NAME", requires = "kubernetes")]
    namespace: Option<String>,
    /// An image of Elenchus that the cluster can pull
    #[arg(long, value_name = "IMAGE", requires = "kubernetes")]
    sidecar_image: Option<String>,
    /// Campaign file to write [default: campaign.toml]
    ///
    /// Any other files go in the same directory. For examples and docs, this is the directory to write into.
    /// Existing files are never overwritten.
    #[arg(long, short = 'o', value_name = "FILE")]
    output: Option<PathBuf>,
}

/// Writes the files, unless one of them exists.
pub fn run(args: &InitArgs, program: &str, embedded: &[File]) -> Ended {
    let is_draft = args.compose.is_some() || args.kubernetes;
    if let Some(name) = args.name.as_deref().filter(|name| manual::is_meant(name) && !is_draft) {
        return manual::write(embedded, name, args.output.as_deref().unwrap_or(Path::new("")));
    }
    let output = args.output.as_deref().unwrap_or(Path::new(CAMPAIGN));
    let directory = output.parent().unwrap_or(Path::new(""));
    let draft = drafted(args, directory).map_err(|why| usage(&why.0))?;
    let name = args.name.as_deref().unwrap_or(STARTERS[0].name);
    let starter = draft.as_deref().or(templates::named(name).map(|starter| starter.text));
    let files = match (catalogue::named(name).filter(|_| draft.is_none()), starter) {
        (Some(entry), _) => entry.files.to_vec(),
        (None, Some(text)) => vec![(CAMPAIGN, text)],
        (None, None) if LANGUAGES.contains(&name) => project(embedded, name),
        (None, None) => {
            let starters = STARTERS.map(|starter| format!("{} ({})", starter.name, starter.about));
            let known: Vec<&str> = starters
                .iter()
                .map(String::as_str)
                .chain(LANGUAGES)
                .chain(ENTRIES.iter().map(|e| e.name))
                .chain(["examples", "docs"])
                .collect();
            return Err(usage(format!("unknown template `{name}`; expected one of {}", known.join(", "))));
        }
    };
    let path = |name| if name == CAMPAIGN { output.to_owned() } else { output.with_file_name(name) };
    let files: Vec<(PathBuf, &str)> = files.into_iter().map(|(name, text)| (path(name), text)).collect();
    if files.iter().filter(|(path, _)| path.starts_with(output)).count() > 1 {
        return Err(usage(format!(
            "the template has its own {}; give the campaign another name",
            output.display()
        )));
    }
    if let Some((path, _)) = files.iter().find(|(path, _)| path.symlink_metadata().is_ok()) {
        let other = if *path == output { "another file" } else { "a file in another directory" };
        return Err(usage(format!(
            "{} exists and was not changed; choose {other} with --output",
            path.display()
        )));
    }
    for (path, text) in &files {
        catalogue::create(path, text.as_bytes())
            .map_err(|error| usage(format!("cannot write {}: {error}", path.display())))?;
    }
    let top = |(path, _): &(PathBuf, &str)| {
        path.ancestors().find(|it| it.parent() == Some(directory)).unwrap_or(path).display().to_string()
    };
    let mut written: Vec<String> = files.iter().map(top).collect();
    written.dedup();
    let next = match LANGUAGES.contains(&name) {
        true => format!("Try it with: {program} test"),
        false => format!("Edit it, then run: {program} doctor"),
    };
    output!("wrote {}. {next} {}", written.join(", "), output.display());
    Ok(Exit::Valid)
}

/// The starter projects of the languages that have a library.
const LANGUAGES: [&str; 6] = ["python", "go", "java", "python-workload", "go-workload", "java-workload"];

/// The files of a language's starter project.
fn project(embedded: &[File], language: &str) -> Vec<(&'static str, &'static str)> {
    let directory = format!("examples/starters/{language}/");
    let file = |&(path, bytes): &File| Some((path.strip_prefix(&directory)?, str::from_utf8(bytes).ok()?));
    embedded.iter().filter_map(file).collect()
}

/// The campaign for a compose file or a namespace, if one is asked for.
fn drafted(args: &InitArgs, directory: &Path) -> Result<Option<String>, Cause> {
    if let Some(file) = &args.compose {
        return drafts::compose::campaign(file, args.name.as_deref(), directory).map(Some);
    }
    let Some((context, namespace)) = args.context.clone().zip(args.namespace.clone()) else {
        return Ok(None);
    };
    let system = |name: &str| match catalogue::named(name) {
        None if name != "exec" => Err(format!(
            "unknown system `{name}`; expected exec for your own, or one from `elenchus list systems`"
        )),
        entry => Ok(entry.map(|entry| entry.name)),
    };
    let wanted = args.name.as_deref().map(system).transpose()?;
    drafts::kubernetes::campaign(&Kubectl { context, namespace }, wanted, args.sidecar_image.as_deref())
        .map(Some)
}
