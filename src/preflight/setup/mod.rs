//! From a file, a known system and flags to a campaign that names the installed program.

mod images;
mod members;
mod self_test;
mod site;
pub(crate) mod status;
#[cfg(test)]
mod tests;

pub(crate) use self_test::self_test;
pub(crate) use site::checksums_on_hosts;

use crate::plan::{CampaignPlan, Testbed, TrialSpec};
use crate::preflight::doctor::{Finding, needs};
use crate::preflight::layout;
use crate::registry::Registry;
use crate::run::finding::SEE_THE_ERROR;
use crate::settings::about::{About, Variant};
use crate::settings::application::ComposedApplication;
use crate::settings::selection::Selection;
use crate::settings::source::Source;
use crate::settings::{Campaign, Impossible, Merged, Vary, workloads};
use images::Images;
use members::Members;
use site::{Lookup, Site};
use std::cell::OnceCell;
use std::path::Path;

/// Whether a command may log in to SSH hosts, and look into images.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reach {
    ThisMachine,
    Hosts,
}

/// A campaign with its flags applied, and what was found where its servers run.
pub(crate) struct Setup<'a> {
    registry: &'a Registry,
    file: Option<&'a Path>,
    flags: &'a Campaign,
    reach: Reach,
    pub source: Source,
    merged: Merged,
    /// Where the servers run, if the campaign has `[about]` and starts them.
    site: Option<Site>,
    /// The images of the servers, instead of a site.
    images: Option<Images>,
    /// The server's program, if it was found.
    binary: Option<String>,
    /// What was found instead if there are several known systems.
    members: Members,
    /// Why the server's program cannot be used.
    problem: Option<Finding>,
    /// What the server's version command prints. It may have to start a JVM.
    version: OnceCell<Option<String>>,
}

/// The services that belong to the campaign's application, if it has both that and a compose file.
fn composed_application(campaign: &Campaign) -> Result<Option<ComposedApplication>, String> {
    let has_command =
        campaign.application.as_ref().is_some_and(|application| !application.command.is_empty());
    let Some(cluster) = &campaign.cluster else { return Ok(None) };
    let (Some(mut compose), true) = (cluster.compose.clone(), has_command || campaign.is_up) else {
        return Ok(None);
    };
    for path in compose.overrides.iter_mut().chain([&mut compose.file]) {
        *path = campaign.folder.join(&*path);
    }
    let (model, _) = layout::read(&compose).map_err(|why| why.to_string())?;
    Ok(Some(layout::application::of(&model, cluster)))
}

impl<'a> Setup<'a> {
    pub fn new(
        registry: &'a Registry,
        file: Option<&'a Path>,
        (flags, selection): (&'a Campaign, &Selection),
        reach: Reach,
    ) -> Result<Setup<'a>, String> {
        let is_own = |name: &str| registry.find_system(name).is_some();
        let mut source =
            Source::read(file, flags.system.as_deref(), &is_own).map_err(|error| error.to_string())?;
        if let Some((system, compose)) = source.unplaced(selection) {
            source.set_layout(&layout::of_system(&compose, system).map_err(|why| why.to_string())?);
        }
        let members = Members::find(registry, &mut source)?;
        let mut merged = source.merge(selection, flags, None).map_err(|error| error.to_string())?;
        if let Some(application) = composed_application(&merged.campaign)? {
            source.set_application(application);
            merged = source.merge(selection, flags, None).map_err(|error| error.to_string())?;
        }
        let (site, images, binary) = Default::default();
        let mut setup = Setup {
            registry,
            file,
            flags,
            reach,
            source,
            merged,
            site,
            images,
            binary,
            problem: members.problem.clone(),
            members,
            version: OnceCell::new(),
        };
        let about = setup.campaign().about.clone().unwrap_or_default();
        let lacks_program = selection.binary.is_some() && about.program.is_empty();
        if (lacks_program || setup.has_unused_new_binary()) && about.runs.is_some() {
            return Err("this reduced campaign names that program only by its path, so no flag can replace it; build the \
                        new version at the same path, or change every occurrence of that path in the file"
                .into());
        }
        if lacks_program {
            return Err("--binary: the campaign has no `program` in `[about]` to replace".into());
        }
        if about.program.is_empty() && setup.has_unused_new_binary() {
            return Err(
                "an upgrade to another binary needs `program` in `[about]`, and `{binary}` in the command"
                    .into(),
            );
        }
        if let Err(error) = setup.campaign().testbed().check_platform() {
            // The campaign can still be planned.
            setup.problem = Some(Finding::missing("Linux", error.why, error.remedy));
            return Ok(setup);
        }
        if let Some(Err(why)) = setup.merged.campaign.cluster.as_mut().map(super::kubernetes::select) {
            return Err(why.to_string());
        }
        let can = setup.campaign().testbed().can();
        if setup.is_program_only_for_client(selection) {
            if let Err(why) = setup.find_server(&Site::Here, &about, selection) {
                setup.problem = Some(Finding::missing(SERVER, why, ""));
            }
            return Ok(setup);
        }
        if selection.binary.is_some() && !can.starts_nodes {
            return Err("--binary: the cluster is already running".into());
        }
        if setup.merged.is_adapted || setup.campaign().testbed() == Testbed::Images {
            let is_in_docker = setup.campaign().testbed().is_in_docker();
            if let Some(Err(why)) =
                (is_in_docker && reach == Reach::Hosts).then(|| setup.search_images(&about, selection))
            {
                setup.problem = Some(Finding::missing(SERVER, why, ""));
            }
            return Ok(setup);
        }
        if setup.campaign().about.is_none() || setup.campaign().cluster.is_none() || !can.starts_nodes {
            return Ok(setup);
        }
        let site = match (can.ssh, reach) {
            (false, _) => Some(Site::Here),
            // A host that cannot be reached is reported by the trial or by `doctor`, as without `[about]`.
            (true, Reach::Hosts) => setup.plan(0).ok().and_then(|plan| Site::hosts(&plan.trials[0])),
            (true, Reach::ThisMachine) => None,
        };
        let found = site.as_ref().map_or(Ok(()), |site| setup.find_server(site, &about, selection));
        setup.site = site;
        if let Err(why) = found.and_then(|()| setup.fit_version(selection)).and_then(|()| setup.fit_users()) {
            setup.problem = Some(Finding::missing(SERVER, why, ""));
        }
        Ok(setup)
    }

    /// Whether the servers are already running, but the client takes its driver from a release of theirs.
    fn is_program_only_for_client(&self, selection: &Selection) -> bool {
        const DIRECTORY: &str = "/the-directory-of-the-program";
        let has_program = self.campaign().about.as_ref().is_some_and(|about| !about.program.is_empty());
        if !has_program || self.campaign().testbed() != Testbed::External {
            return false;
        }
        let merged = self.source.merge(selection, self.flags, Some(&format!("{DIRECTORY}/program")));
        let cluster = merged.ok().and_then(|merged| merged.campaign.cluster);
        cluster.is_some_and(|cluster| {
            cluster.client.templates().iter().any(|(_, text)| text.contains(DIRECTORY))
        })
    }

    /// Looks for the program in the image of the main role, and puts it into the campaign.
    fn search_images(&mut self, about: &About, selection: &Selection) -> Result<(), String> {
        let Some(cluster) = &self.campaign().cluster else { return Ok(()) };
        // The trial reports what is wrong with a compose file, and Compose may yet build its images.
        let is_optional = self.merged.is_adapted;
        let containers = &self.merged.containers;
        let images = match Images::of(cluster, containers) {
            Ok(images) => images,
            Err(_) if is_optional => return Ok(()),
            Err(why) => return Err(why.to_string()),
        };
        let of_vendor = containers.server(images.main_role()).and_then(|server| server.program.clone());
        let mut candidates =
            Vec::from_iter(about.program.iter().filter(|it| !it.contains('*')).cloned().chain(of_vendor));
        if let Some(binary) = &selection.binary {
            candidates = vec![binary.clone()];
        }
        match images.find(&candidates).map_err(|why| why.to_string())? {
            Lookup::Found(binary) => self.use_binary(binary, selection)?,
            Lookup::Missing(_) if candidates.is_empty() || is_optional && selection.binary.is_none() => {}
            Lookup::Missing(image) => {
                let why = format!("{} was not found in the image {image}", candidates.join(" or "));
                let remedy = format!(
                    "pass its path there with --binary{}",
                    containers.vendor_hint(images.main_role())
                );
                self.problem = Some(Finding::missing(SERVER, why, remedy));
            }
        }
        // With a compose file, `--binary` is for the entry's commands, and need not be the program that runs.
        if is_optional && selection.binary.is_some() {
            self.merged.campaign.about.iter_mut().for_each(|about| about.version.clear());
        }
        self.images = Some(images);
        if is_optional { Ok(()) } else { self.fit_version(selection) }
    }

    fn use_binary(&mut self, binary: String, selection: &Selection) -> Result<(), String> {
        self.merged = self.source.merge(selection, self.flags, Some(&binary)).map_err(|it| it.to_string())?;
        self.binary = Some(binary);
        Ok(())
    }

    /// Adds the campaign's settings for the server's version, if it has any.
    fn fit_version(&mut self, selection: &Selection) -> Result<(), String> {
        if !self.source.depends_on_version() {
            return Ok(());
        }
        if self.campaign().about.as_ref().is_none_or(|about| about.version.is_empty())
            && self.campaign().server.as_ref().is_none_or(|it| it.system.is_none())
        {
            return Err(
                "about.since: add the command that prints the server's version, as `about.version`".into()
            );
        }
        let Some(version) = self.version() else { return Ok(()) };
        self.source.set_version(&version);
        self.merged = self.source.merge(selection, self.flags, self.binary()).map_err(|it| it.to_string())?;
        Ok(())
    }

    /// Looks for the program, and puts it into the campaign.
    fn find_server(&mut self, site: &Site, about: &About, selection: &Selection) -> Result<(), String> {
        let directory = &self.campaign().folder;
        let beside_file = |name: &String| match name.contains('/') {
            true => {
                directory.join(name.replace("{campaign}", &directory.to_string_lossy())).display().to_string()
            }
            false => name.clone(),
        };
        let candidates: Vec<String> = selection
            .binary
            .clone()
            .map_or_else(|| about.program.iter().map(beside_file).collect(), |one| vec![one]);
        let inside = selection.binary.iter().flat_map(|directory| in_release(directory, &about.program));
        let searched = Vec::from_iter(candidates.iter().cloned().chain(inside));
        match (!searched.is_empty()).then(|| site.find(&searched)).transpose()? {
            Some(Lookup::Found(binary)) => {
                self.use_binary(binary.clone(), selection)?;
                if self.executes(&binary) {
                    site.check_executable(&binary)?;
                }
                self.find_new_binary(site, self.executes(&binary))?;
            }
            Some(Lookup::Missing(machines)) => {
                let is_directory = selection.binary.iter().any(|path| Path::new(path).is_dir());
                let inside = if is_directory { "the server in " } else { "" };
                let why = format!("{inside}{} was not found on {machines}", candidates.join(" or "));
                let remedy = match selection.binary {
                    Some(_) => {
                        "--binary takes the path of the server's executable, or of a directory that has it"
                            .to_owned()
                    }
                    None => about.remedy() + OR_BINARY,
                };
                self.problem = Some(Finding::missing(SERVER, why, remedy));
            }
            None => {}
        }
        Ok(())
    }

    /// The program that the nodes are upgraded to.
    fn new_binary(&self) -> Option<&String> {
        self.campaign().cluster.as_ref()?.upgrade.as_ref()?.binary.as_ref()
    }

    /// A campaign that was merged before has its replacements, and needs no `{binary}` any more.
    fn has_unused_new_binary(&self) -> bool {
        let Some(binary) = self.new_binary() else { return false };
        let mut pairs = self.campaign().cluster.iter().flat_map(|it| &it.upgrade).flat_map(|it| &it.replace);
        // A command may use only `{bindir}`.
        let directory = binary.rsplit_once('/').map_or(binary.as_str(), |(directory, _)| directory);
        !pairs.any(|(_, new)| new.contains(directory))
    }

    fn find_new_binary(&self, site: &Site, is_executed: bool) -> Result<(), String> {
        let Some(new) = self.new_binary() else { return Ok(()) };
        Lookup::found(new.clone())?;
        match site.find(std::slice::from_ref(new))? {
            Lookup::Missing(machines) => {
                Err(format!("cannot upgrade to {new}: there is no such file on {machines}"))
            }
            Lookup::Found(_) if is_executed => site.check_executable(new),
            Lookup::Found(_) => Ok(()),
        }
    }

    /// Replaces the campaign's users by those that can run its servers.
    fn fit_users(&mut self) -> Result<(), String> {
        let (Some(site), Some(cluster)) = (&self.site, &mut self.merged.campaign.cluster) else {
            return Ok(());
        };
        for user in cluster.role.values_mut().map(|role| &mut role.user).chain([&mut cluster.user]) {
            *user = user.as_deref().map(|wanted| site.user(wanted)).transpose()?.flatten();
        }
        Ok(())
    }

    /// Whether the campaign runs this file itself. A script that it passes to an interpreter need not be executable.
    fn executes(&self, binary: &String) -> bool {
        let Campaign { cluster, about, .. } = self.campaign();
        let sections = cluster.iter().flat_map(|cluster| cluster.sections());
        let mut commands = sections
            .map(|(_, section)| section.command)
            .chain(about.iter().map(|about| about.version.clone()));
        commands.any(|command| command.first() == Some(binary))
    }

    pub fn campaign(&self) -> &Campaign {
        &self.merged.campaign
    }

    /// What the selected variant is about, and what it expects.
    pub fn variant(&self) -> &Variant {
        &self.merged.variant
    }

    /// The plan. `seed` is used if the campaign has none.
    pub fn plan(&self, seed: u64) -> Result<CampaignPlan, String> {
        let file = self.file.map(|path| path.display().to_string());
        CampaignPlan::of(self.registry, self.campaign(), seed, file.as_deref())
            .map_err(|why| self.describe(&why))
    }

    /// What the campaign says about varying it.
    pub fn vary(&self) -> &Vary {
        &self.merged.vary
    }

    /// A trial of the same campaign with other flags. No file is read again, and only an engine is asked.
    pub(crate) fn replan(&self, flags: &Campaign, selection: &Selection) -> Result<TrialSpec, String> {
        let mut campaign =
            self.source.merge(selection, flags, self.binary()).map_err(|e| e.to_string())?.campaign;
        if let Some((cluster, found)) = campaign.cluster.as_mut().zip(self.campaign().cluster.as_ref()) {
            cluster.user.clone_from(&found.user);
            for (name, role) in &mut cluster.role {
                role.user = found.role.get(name).and_then(|role| role.user.clone());
            }
            if found.kubernetes.is_some() {
                cluster.kubernetes.clone_from(&found.kubernetes);
                for (role, found) in cluster.role.values_mut().zip(found.role.values()) {
                    role.nodes.clone_from(&found.nodes);
                }
            }
        }
        campaign.test_count = None;
        let file = self.file.map(|path| path.display().to_string());
        let plan = CampaignPlan::of(self.registry, &campaign, 0, file.as_deref());
        let trial = plan.map_err(|impossible| impossible.what)?.trials.remove(0);
        self.check_images(&trial).map(|()| trial)
    }

    /// The message of a planner's error, with the flag or the line that caused it.
    pub fn describe(&self, impossible: &Impossible) -> String {
        self.source.describe(&self.merged, impossible)
    }

    /// Each setting of one of its trials, and where it came from.
    pub fn explain(&self, trial: &TrialSpec) -> Vec<(String, String)> {
        let mut planned = serde_json::json!(trial).as_object().cloned().unwrap_or_default();
        // A plan has a place for the options of other workloads too.
        let workload = self.registry.workload_info(&trial.workload);
        let is_own = |name: &str| workload.is_some_and(|workload| workload.option(name).is_some());
        planned.extend(trial.options());
        planned.retain(|name, _| name != "scenarios" && (workloads::option(name).is_none() || is_own(name)));
        self.source.explain(&self.merged, planned)
    }

    /// An error if the server's program is missing.
    pub(crate) fn check_server(&self) -> Result<(), String> {
        match &self.problem {
            None => Ok(()),
            Some(Finding { why, remedy, .. }) if remedy.is_empty() => Err(why.clone()),
            Some(Finding { why, remedy, .. }) => Err(format!("{why}; {remedy}")),
        }
    }

    /// The plan of trials that are about to run: their programs are installed, and the version is known.
    pub(crate) fn runnable_plan(&self, seed: u64) -> Result<CampaignPlan, String> {
        self.check_server()?;
        let mut plan = self.plan(seed)?;
        self.check_programs(&plan.trials[0])?;
        plan.trials.iter().try_for_each(|trial| self.check_images(trial))?;
        super::compose::check(&plan.trials).map_err(|why| why.to_string())?;
        super::kubernetes::check(&plan.trials)?;
        let version = self.version();
        for server in plan.trials.iter_mut().filter_map(|trial| trial.server.as_mut()) {
            server.version.clone_from(&version);
        }
        Ok(plan)
    }

    /// An error if a program other than the server's is missing, or the client's self-test fails.
    pub(crate) fn check_programs(&self, trial: &TrialSpec) -> Result<(), String> {
        self.find_programs(trial)?;
        let failed = self_test(trial).filter(|finding| !finding.ok);
        failed.map_or(Ok(()), |failed| Err(format!("{} failed: {}", failed.what, failed.why)))
    }

    /// Whether the images have the programs that a trial runs in them, and the engine allows its faults.
    pub(crate) fn examine_containers(&self, trial: &TrialSpec) -> Vec<Finding> {
        if self.problem.is_some() || self.reach == Reach::ThisMachine {
            return Vec::new();
        }
        let programs = self.images.iter().flat_map(|images| images.examine(trial, &self.merged.containers));
        let refusal = super::container_faults::check(trial).err();
        programs
            .chain(refusal.map(|why| Finding::missing("the faults", why.to_string(), SEE_THE_ERROR)))
            .collect()
    }

    fn check_images(&self, trial: &TrialSpec) -> Result<(), String> {
        let describe = |Finding { why, remedy, .. }| match remedy == SEE_THE_ERROR {
            true => why,
            false => format!("{why}; {remedy}"),
        };
        // Each new image takes the user a while, so they hear of everything at once.
        let missing = self.examine_containers(trial).into_iter().filter(|finding| !finding.ok);
        let lines = Vec::from_iter(missing.map(describe));
        if lines.is_empty() { Ok(()) } else { Err(lines.join("\n")) }
    }

    fn find_programs(&self, trial: &TrialSpec) -> Result<(), String> {
        let required = needs::required(trial).into_iter().filter(|finding| !finding.ok);
        let (Some(about), Some(cluster)) = (&self.campaign().about, &trial.cluster) else {
            let describe =
                |missing: Finding| format!("requires: {}: {}; {}", missing.what, missing.why, missing.remedy);
            return required.map(describe).next().map_or(Ok(()), Err);
        };
        let named = needs::programs(cluster, trial.testbed(), Path::new(&cluster.campaign));
        let here = required.chain(named.into_iter().filter(|finding| !finding.ok));
        let mut missing: Vec<String> = here.map(|finding| finding.what.replacen("program ", "", 1)).collect();
        if let Some(hosts @ Site::Hosts(..)) = &self.site {
            missing.extend(hosts.missing(|node| {
                node.into_iter().flat_map(|node| needs::host_programs(trial, cluster, node)).collect()
            })?);
        }
        missing.sort();
        missing.dedup();
        match missing.is_empty() {
            true => Ok(()),
            false => Err(format!(
                "the campaign also needs {}, which was not found; {}",
                missing.join(", "),
                about.remedy()
            )),
        }
    }

    /// What the server's version command prints.
    pub fn version(&self) -> Option<String> {
        if !self.members.versions.is_empty() {
            return Some(self.members.versions.join("; "));
        }
        let command = &self.campaign().about.as_ref()?.version;
        if self.problem.is_some() || command.is_empty() {
            return None;
        }
        let ask = || {
            self.images
                .as_ref()
                .map_or_else(|| self.site.as_ref()?.version(command), |images| images.version(command))
        };
        self.version.get_or_init(ask).clone()
    }

    /// A note if the server is newer than all versions that the campaign was run against.
    pub(crate) fn version_note(&self) -> Option<String> {
        if !self.members.versions.is_empty() {
            return (!self.members.notes.is_empty()).then(|| self.members.notes.join("; "));
        }
        let tested = &self.campaign().about.as_ref()?.tested;
        let note = format!(
            "this server is newer than those tested ({}), and gets the newest settings",
            tested.join(", ")
        );
        crate::settings::versions::is_newer(&self.version()?, tested).then_some(note)
    }

    /// The server's program, if it was found.
    pub fn binary(&self) -> Option<&str> {
        self.binary.as_deref()
    }

    /// Whether the server is installed, for `doctor`.
    pub fn finding(&self) -> Option<Finding> {
        let found = || {
            let version = self.version().map(|version| format!(": {version}")).unwrap_or_default();
            Some(Finding::yes(SERVER, format!("{}{version}", self.binary()?)).needed())
        };
        let explained = |problem: Finding| match problem.remedy.is_empty() {
            true => Finding { remedy: SEE_THE_ERROR.into(), ..problem },
            false => problem,
        };
        self.problem.clone().map(explained).or_else(found)
    }
}

/// Where these programs would be in an unpacked release, or in a directory that has them.
fn in_release(directory: &str, programs: &[String]) -> Vec<String> {
    let places = |program: &String| {
        let mut parts = program.rsplit('/');
        let name = parts.next().unwrap_or_default();
        let parent = parts.next().unwrap_or("bin");
        let directory = directory.trim_end_matches('/');
        [format!("{directory}/{name}"), format!("{directory}/{parent}/{name}")]
    };
    programs.iter().flat_map(places).collect()
}

const SERVER: &str = "the server";
const OR_BINARY: &str = "; or pass its path with --binary";
