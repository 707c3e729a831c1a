//! The images in which servers will run: finds programs and versions there.

use super::site::{ANSWER_MAX, Lookup, version_line};
use crate::plan::TrialSpec;
use crate::preflight::doctor::{Finding, needs};
use crate::run::compose::{Program, block_on, project};
use crate::run::finding::SEE_THE_ERROR;
use crate::settings::containers::Containers;
use elenchus_core::outcome::Cause;
use elenchus_host::docker::{Engine, Image, Project};
use elenchus_nemeses::FaultKind;
use elenchus_systems::described::command::UserCommand;
use elenchus_systems::described::description::{ClusterDescription, RoleNodes, check_image_name};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, PoisonError};

pub(super) struct Images {
    engine: Engine,
    /// Each role that gets faults, with its image. That of the server's program comes first.
    by_role: Vec<(Option<String>, String)>,
    /// Whether a compose file names them, so that they need no programs to start the nodes.
    is_of_compose: bool,
    /// The path of each program in each image, as far as they were looked for. A hunt asks for every trial.
    found: Mutex<BTreeMap<(String, String), Option<String>>>,
}

/// A program, the images of which one must have it, and the command fault that runs it, if one does.
type Need<'i> = (String, Vec<&'i String>, Option<&'i str>);

impl Images {
    /// The images of a cluster; an error if the engine lacks one.
    pub fn of(cluster: &ClusterDescription, containers: &Containers) -> Result<Images, Cause> {
        let is_of_compose = cluster.compose.is_some();
        let mut roles = Vec::from_iter(
            cluster.role.iter().filter(|(_, role)| !is_of_compose || role.faults != Some(false)),
        );
        roles.sort_by_key(|(name, role)| {
            (!containers.is_main_role(name), role.faults == Some(false), !role.clients)
        });
        let mut roles =
            Vec::from_iter(roles.into_iter().map(|(name, role)| (Some(name.clone()), Some(role))));
        roles.extend(cluster.role.is_empty().then_some((None, None)));
        block_on(async {
            let engine = Engine::selected().await?;
            engine.check_local().await?;
            let model = match &cluster.compose {
                Some(compose) => Some(Program::find(compose, &project::fresh_name()).await?.model().await?),
                None => None,
            };
            let mut by_role = Vec::new();
            for (name, role) in roles {
                let node = match role.and_then(|role| role.nodes.as_ref()) {
                    Some(RoleNodes::Named(nodes)) => nodes.first().cloned(),
                    _ => cluster.compose_nodes().and_then(|nodes| nodes.into_iter().next()),
                };
                let mut services = model.iter().flat_map(|model| model.services());
                let of_service =
                    services.find(|it| node.as_ref().is_some_and(|node| it.nodes().contains(node)));
                let own = role.and_then(|role| role.image.as_deref()).or(cluster.image.as_deref());
                let image = own.or(of_service.map(|it| it.key("image"))).filter(|image| !image.is_empty());
                let image = image.ok_or("a node has no image")?;
                // The planner checks this too, but runs later.
                check_image_name(image).map_err(|why| format!("`{image}`: {why}"))?;
                if engine.get(&format!("/images/{image}/json")).await.is_err_and(|it| it.status == 404) {
                    return Err(
                        (project::missing_image(image) + &containers.vendor_hint(name.as_deref())).into()
                    );
                }
                by_role.push((name, image.to_owned()));
            }
            if by_role.is_empty() {
                return Err("no role gets faults".into());
            }
            Ok(Images { engine, by_role, is_of_compose, found: Mutex::default() })
        })
    }

    /// The role whose image has the server's program.
    pub(crate) fn main_role(&self) -> Option<&str> {
        self.by_role[0].0.as_deref()
    }

    /// Looks for the first candidate that the image of that role has.
    pub fn find(&self, candidates: &[String]) -> Result<Lookup, Cause> {
        let name = &self.by_role[0].1;
        self.open(name, async |image| {
            for candidate in candidates {
                if let Some(path) = image.locate(candidate).await? {
                    return Ok(Lookup::found(path)?);
                }
            }
            Ok(Lookup::Missing(name.clone()))
        })
    }

    /// The first line with a digit that a successful command prints in that image.
    pub fn version(&self, command: &[String]) -> Option<String> {
        let ran = self.open(&self.by_role[0].1, async |image| image.run(command, ANSWER_MAX).await).ok()?;
        // A server may warn that it has no network.
        version_line(&String::from_utf8_lossy(&[ran.stdout, ran.stderr].join(&b'\n')))
            .filter(|_| ran.is_success)
    }

    /// Whether the images have the programs that a trial runs in them.
    pub fn examine(&self, trial: &TrialSpec, containers: &Containers) -> Vec<Finding> {
        let needs = self.needs(trial, containers);
        let mut found = self.found.lock().unwrap_or_else(PoisonError::into_inner);
        for name in BTreeSet::from_iter(self.by_role.iter().map(|(_, image)| image)) {
            let keys = needs.iter().filter(|(_, images, _)| images.contains(&name));
            let keys = keys.map(|(program, ..)| (name.clone(), program.clone()));
            let new = BTreeSet::from_iter(keys.filter(|key| !found.contains_key(key)));
            let is_known = new.is_empty();
            let search = async |image: &Image| {
                for key in new {
                    let path = image.locate_anywhere(&key.1).await?;
                    found.insert(key, path);
                }
                Ok(())
            };
            if let Some(Err(why)) = (!is_known).then(|| self.open(name, search)) {
                return vec![Finding::missing(format!("image {name}"), why.to_string(), SEE_THE_ERROR)];
            }
        }
        let finding = |(program, images, fault): Need<'_>| {
            let path = |image: &&String| {
                Some(format!("{} in {image}", found[&((*image).clone(), program.clone())].as_ref()?))
            };
            let what = format!("program {program}");
            let images_text = Vec::from_iter(images.iter().map(|image| image.as_str())).join(" or ");
            match (images.iter().find_map(path), fault) {
                (Some(path), _) => Finding::yes(what, path).needed(),
                (None, Some(fault)) => Finding::missing(
                    what,
                    format!("the fault `{fault}` needs {program}, which is not in the image {images_text}"),
                    "leave the fault out, or add the program to the image",
                ),
                (None, None) => Finding::missing(
                    what,
                    format!("the campaign needs {program}, which is not in the image {images_text}"),
                    "add it to the image",
                ),
            }
        };
        needs.into_iter().map(finding).chain(self.campaign_file(trial)).collect()
    }

    /// An argument of a node's command that names a file beside the campaign, which is not in its container. The program
    /// itself is also looked for by its name.
    fn campaign_file(&self, trial: &TrialSpec) -> Option<Finding> {
        let sections = trial.cluster.as_ref()?.sections();
        let mut arguments = sections.iter().flat_map(|(_, section)| section.command.iter().skip(1));
        let (_, file) = arguments.find_map(|argument| argument.split_once("{campaign}/"))?;
        let path = std::path::Path::new(&trial.cluster.as_ref()?.campaign).join(file);
        let is_in_image =
            self.open(&self.by_role[0].1, async |image| image.locate(&path.to_string_lossy()).await);
        (path.exists() && is_in_image == Ok(None)).then(|| {
            Finding::missing(
                format!("file {file}"),
                format!("the command names {{campaign}}/{file}, but the campaign's directory is not in the containers"),
                format!("add `upload = {{ \"{file}\" = \"{file}\" }}` to [cluster], and write {{dir}}/{file}"),
            )
        })
    }

    fn needs<'i>(&'i self, trial: &'i TrialSpec, containers: &Containers) -> BTreeSet<Need<'i>> {
        let mut needs = BTreeSet::new();
        let Some(cluster) = &trial.cluster else { return needs };
        let shell = || vec!["sh".to_owned()];
        for (position, (role, image)) in self.by_role.iter().enumerate() {
            let mut instances = trial.instances().into_iter();
            let Some(instance) = instances.find(|it| it.role() == role.as_deref()) else { continue };
            let settings = cluster.settings_of(&instance);
            let has_scripts =
                [&settings.wipe, &settings.install, &settings.wait].iter().any(|it| !it.is_empty())
                    || position == 0 && cluster.setup.is_some();
            // A relative path is a file of the campaign, or one that an install step makes.
            let mut programs = needs::programs_of(&settings);
            programs.retain(|program| program.starts_with('/') || !program.contains('/'));
            programs.extend(has_scripts.then(shell).into_iter().flatten());
            needs.extend(programs.into_iter().map(|program| (program, vec![image], None)));
        }
        let all = Vec::from_iter(BTreeSet::from_iter(self.by_role.iter().map(|(_, image)| image)));
        // With a compose file, these are programs of this machine.
        let required = trial.requires.iter().filter(|_| !self.is_of_compose);
        needs.extend(required.map(|program| (program.clone(), all.clone(), None)));
        // Of a fault that a user has defined, only the trial shows which programs it needs.
        for (name, fault) in &trial.command_faults {
            let mut programs = containers.fault_programs.get(name).cloned().unwrap_or_default();
            programs.extend(matches!(fault.inject, UserCommand::Shell(_)).then(shell).into_iter().flatten());
            needs.extend(programs.into_iter().map(|program| (program, all.clone(), Some(name.as_str()))));
        }
        if trial.has_fault(FaultKind::Membership) {
            let name = FaultKind::Membership.as_str();
            let programs = containers.fault_programs.get(name).cloned().unwrap_or_default();
            needs.extend(
                shell().into_iter().chain(programs).map(|program| (program, all.clone(), Some(name))),
            );
        }
        needs
    }

    /// Opens an image in a project that exists only meanwhile.
    fn open<T>(&self, name: &str, read: impl AsyncFnOnce(&Image) -> Result<T, Cause>) -> Result<T, Cause> {
        let project = Project { engine: self.engine.clone(), name: project::fresh_name() };
        block_on(async {
            let result = async {
                read(&project.open_image(name).await?.ok_or_else(|| project::missing_image(name))?).await
            };
            let result = result.await;
            project.remove().await.and(result)
        })
    }
}
