//! Creates a container for each instance of a campaign that names images. The trial then installs and starts them
//! stage by stage, as it does processes.
//!
//! Each container has its own address, also if its node has several.

use super::{Created, DIRECTORY, Started, new_image, open_image, outputs};
use crate::files;
use crate::plan::TrialSpec;
use crate::run::commands::{Place, Undo};
use crate::run::compose::project;
use crate::run::context::Trial;
use crate::run::launch;
use crate::run::live::data_folder;
use elenchus_core::outcome::Cause;
use elenchus_core::system::System;
use elenchus_host::docker::{Assertions, Command, Engine, Instance, Member, NodeContainer, Project, Recipe};
use elenchus_systems::antithesis;
use elenchus_systems::described::description::{ClusterDescription, Restart};
use elenchus_systems::described::{DescribedSystem, Placement};
use std::collections::BTreeMap;
use std::rc::Rc;

impl Created {
    /// Creates the containers without starting them. They take over the users of the description.
    pub(super) async fn create_from_images(
        &mut self,
        trial: &mut Trial<'_>,
        description: &mut ClusterDescription,
    ) -> Result<Started, Cause> {
        let Trial { plan, setup, record, folder, undo, .. } = trial;
        let project = Project { engine: Engine::selected().await?, name: project::fresh_name() };
        record.wiped = Some(true);
        undo.record(Undo::of_project(&project))?;
        setup.line(&format!("creating the project {}", project.name));
        let (instances, output) = (plan.instances(), outputs(plan, folder));
        let (network, addresses) = project.private_network(instances.len()).await?;
        let (mut images, mut hosts, mut restarted) = (BTreeMap::new(), Vec::new(), Vec::new());
        for instance in &instances {
            let settings = description.settings_of(instance);
            let name = settings.image.unwrap_or_default();
            if !images.contains_key(&name) {
                images.insert(name.clone(), open_image(&project, &name).await?);
            }
            let user = settings.user.as_deref();
            let host =
                Instance::new(&project, instance.as_str(), &images[&name], user, output(instance)).await?;
            hosts.push((Rc::new(host), name));
            restarted.extend((settings.restart == Some(Restart::OnExit)).then(|| instance.clone()));
        }
        if launch::previous_isolation().is_none() {
            let images = Vec::from_iter(images.values().map(|image| image.describe())).join(", ");
            message!("containers: {} on {}, of {images}", hosts.len(), project.engine.product());
        }
        description.user = None;
        description.role.values_mut().for_each(|role| role.user = None);

        let all = || instances.iter().zip(&hosts).zip(&addresses);
        let placements = || {
            Vec::from_iter(all().map(|((instance, (host, _)), address)| Placement {
                node: instance.clone(),
                address: address.to_string(),
                host: host.clone(),
                folder: Instance::DIRECTORY.into(),
                client_log: output(instance).with_file_name("client.log"),
                output: output(instance),
            }))
        };
        let commands = DescribedSystem::from_description(description.clone(), placements())?;
        let (mut containers, mut places) = (Vec::new(), Vec::new());
        let new_image = new_image(plan, &project).await?;
        for (nth, ((instance, (host, image)), address)) in all().enumerate() {
            let spawn = commands.spawn(instance);
            let command = Command { argv: spawn.argv, env: spawn.env };
            let assertions = assertions(plan, &command);
            let mut with_variable = command.clone();
            with_variable
                .env
                .extend(assertions.iter().map(|it| (antithesis::VARIABLE.into(), it.path.clone())));
            let container = host.create(&images[image], &with_variable, (&network, *address)).await?;
            setup.line(&format!("{instance} is the container {} at {address}", container.id));
            let (name, output) = (instance.to_string(), output(instance));
            let place = Place::Container { host: project.engine.host.clone(), id: container.id.clone() };
            places.push((instance.clone(), place));
            self.outputs
                .push((Member { service: name.clone(), name, container: container.clone() }, output.clone()));
            let recipe = Recipe {
                image: images[image].clone(),
                new_image: new_image.clone(),
                own_settings: Instance::OWN_SETTINGS.into(),
                own_variables: assertions.iter().map(|_| antithesis::VARIABLE.into()).collect(),
                command,
            };
            let data = if plan.changes_files() { commands.data(instance) } else { None };
            containers.push(NodeContainer {
                instance: instance.clone(),
                container,
                addresses: vec![(network.clone(), *address)],
                output,
                assertions,
                data: data.map(|path| data_folder(plan, nth, path)),
                recipe: Some(recipe),
            });
        }
        let members = Vec::from_iter(self.outputs.iter().map(|(member, _)| member.clone()));
        let directory = folder.join(DIRECTORY);
        std::fs::create_dir_all(&directory)?;
        files::write_json(&directory.join("images.json"), &project::record(&project, &members).await?)?;
        let machines = self.attach(plan, &project, containers, Vec::new()).await?;
        Ok(Started { machines, placements: placements(), places, restarted })
    }
}

/// Where the audit finds the assertions of an instance, unless its campaign has chosen another place for them.
fn assertions(plan: &TrialSpec, command: &Command) -> Option<Assertions> {
    let has_own = command.env.iter().any(|(name, _)| name == antithesis::VARIABLE);
    let path = format!("{}/antithesis.jsonl", Instance::DIRECTORY);
    (plan.audit.is_some() && !has_own).then_some(Assertions { path, fresh_name: antithesis::fresh_name })
}
