//! Creates a container for each instance of a campaign that names images. The trial then installs and starts them
//! stage by stage, as it does processes.
//!
//! Each container has its own address, also if its node has several.

use super::{Created, DIRECTORY, Started, outputs};
use crate::files;
use crate::run::commands::{Place, Undo};
use crate::run::compose::project;
use crate::run::context::Trial;
use crate::run::launch;
use elenchus_core::outcome::Cause;
use elenchus_core::system::System;
use elenchus_host::docker::{Engine, Instance, Member, NodeContainer, Project};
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
        let project =
            Project { engine: Engine::connect(Engine::default_host()).await?, name: project::fresh_name() };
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
                let image = project.open_image(&name).await?;
                images.insert(name.clone(), image.ok_or_else(|| project::missing_image(&name))?);
            }
            let user = settings.user.as_deref();
            let host =
                Instance::new(&project, instance.as_str(), &images[&name], user, output(instance)).await?;
            hosts.push((Rc::new(host), name));
            restarted.extend((settings.restart == Some(Restart::OnExit)).then(|| instance.clone()));
        }
        if launch::previous_isolation().is_none() {
            let short = |id: &str| id.trim_start_matches("sha256:").chars().take(12).collect::<String>();
            let images = Vec::from_iter(images.values().map(|it| format!("{} ({})", it.name, short(&it.id))));
            message!(
                "containers: {} on Docker {}, of {}",
                hosts.len(),
                project.engine.release,
                images.join(", ")
            );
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
        for ((instance, (host, image)), address) in all() {
            let container =
                host.create(&images[image], commands.spawn(instance), (&network, *address)).await?;
            setup.line(&format!("{instance} is the container {} at {address}", container.id));
            let (name, output) = (instance.to_string(), output(instance));
            let place = Place::Container { host: project.engine.host.clone(), id: container.id.clone() };
            places.push((instance.clone(), place));
            self.outputs
                .push((Member { service: name.clone(), name, container: container.clone() }, output.clone()));
            containers.push(NodeContainer { instance: instance.clone(), container, output });
        }
        let members = Vec::from_iter(self.outputs.iter().map(|(member, _)| member.clone()));
        let directory = folder.join(DIRECTORY);
        std::fs::create_dir_all(&directory)?;
        files::write_json(&directory.join("images.json"), &project::record(&project, &members).await?)?;
        let machines = self.attach(plan, &project, containers, Vec::new()).await?;
        Ok(Started { machines, placements: placements(), places, restarted })
    }
}
