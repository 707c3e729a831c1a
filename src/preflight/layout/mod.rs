//! Which services of a compose file are the nodes of which system.
//!
//! A wrong guess would test something else than the user thinks, so whatever is not certain becomes a question.

pub(crate) mod application;

use crate::run::compose::{Model, Program, Service, block_on, project};
use crate::settings::containers::recognise::{Known, Purpose, Recognised, purpose};
use crate::settings::containers::words;
use elenchus_core::outcome::Cause;
use elenchus_host::docker::{entries, items, text};
use elenchus_systems::described::description::Compose;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

/// Parts of the names of services that do one job.
const JOB_NAMES: [&str; 5] = ["init", "setup", "bootstrap", "migrat", "seed"];
/// The largest mounted file that is searched for the names of peers.
const CONFIGURATION_MAX: u64 = 256 << 10;

/// What the services of a file are for.
#[derive(Debug, Default)]
pub(crate) struct Layout {
    pub system: Option<&'static str>,
    /// The nodes of each role.
    pub roles: BTreeMap<Option<&'static str>, Vec<String>>,
    /// The port for clients, unless it is the system's usual one.
    port: Option<u16>,
    /// The nodes that have another one.
    other_ports: BTreeMap<String, u16>,
    /// `None` if some other service may be one too.
    one_shot: Option<Vec<String>>,
    pub proxies: Vec<String>,
    /// The remaining services.
    pub others: Vec<String>,
    /// The settings of the nodes because of which clients need a login.
    pub login: BTreeSet<&'static str>,
    /// What the user must decide.
    pub questions: Vec<String>,
}

/// What the user has said about the system under test.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Wanted {
    Known(&'static str),
    /// It is none of the known ones, whatever else the file has.
    Own,
    Any,
}

type Classified<'m> = [(Service<'m>, Purpose)];

/// The keys that place a known system on the services of a file. Open questions are an error.
pub(crate) fn of_system(compose: &Compose, system: &'static str) -> Result<Value, Cause> {
    let layout = Layout::of(&read(compose)?.0, Wanted::Known(system));
    if layout.questions.is_empty() {
        return Ok(layout.keys());
    }
    let (file, questions) = (compose.file.display(), layout.questions.join("\n  - "));
    Err(format!(
        "{file} leaves open questions:\n  - {questions}\nsettle them in a campaign file, which `elenchus init {system} \
         --compose {file}` drafts"
    )
    .into())
}

/// The services of a file, and the profiles that it defines and that are not active.
pub(crate) fn read(compose: &Compose) -> Result<(Model, Vec<String>), Cause> {
    for file in compose.files() {
        file.metadata().map_err(|error| format!("{}: {error}", file.display()))?;
    }
    block_on(async {
        let program = Program::find(compose, &project::fresh_name()).await?;
        let (model, active) = (program.model().await?, program.profiles());
        let has_profiles = |file| std::fs::read_to_string(file).is_ok_and(|text| text.contains("profiles"));
        let mut profiles =
            if compose.files().any(has_profiles) { program.defined_profiles().await } else { Vec::new() };
        profiles.retain(|profile| active.split(',').all(|it| it.trim() != profile));
        let has_services = model.services().next().is_some();
        match (has_services, &profiles[..]) {
            (true, _) => Ok((model, profiles)),
            (false, []) => Err(format!("{} has no services", compose.file.display()).into()),
            (false, _) => Err(format!(
                "every service of {} has a profile: set COMPOSE_PROFILES to one or more of {}",
                compose.file.display(),
                profiles.join(", ")
            )
            .into()),
        }
    })
}

impl Layout {
    /// The layout for the system that the user wants to test.
    pub fn of(model: &Model, wanted: Wanted) -> Layout {
        let services = classify_all(model);
        let mut layout = Layout::default();
        layout.system = match wanted {
            Wanted::Known(name) => Some(name),
            Wanted::Own => None,
            Wanted::Any => layout.choose_system(&services),
        };
        let nodes = match layout.system {
            Some(name) => layout.place_known(name, &services, wanted != Wanted::Any),
            None => layout.place_unknown(&services),
        };
        for service in &nodes {
            for key in
                ["network_mode", "pid"].into_iter().filter(|key| service.shares_namespace(key).is_some())
            {
                let (name, mode) = (service.name, service.key(key));
                layout
                    .questions
                    .push(format!("{name} has `{key}: {mode}`, which a node cannot have: remove it there"));
            }
        }
        let (mut jobs, mut has_doubt) = (Vec::new(), false);
        for (service, purpose) in
            services.iter().filter(|(it, _)| nodes.iter().all(|node| node.name != it.name))
        {
            match purpose {
                Purpose::Job => jobs.push(service.name.to_owned()),
                Purpose::Proxy => layout.proxies.extend(service.nodes()),
                _ => layout.others.push(service.name.to_owned()),
            }
            has_doubt |=
                matches!(purpose, Purpose::Unknown | Purpose::Unclear(_)) && service.may_be_one_shot();
        }
        let is_needed = !jobs.is_empty() || !has_doubt && services.len() > nodes.len();
        layout.one_shot = is_needed.then_some(jobs);
        layout
    }

    /// The keys of a campaign, except for the system and the file.
    pub fn keys(&self) -> Value {
        let mut keys = json!({ "cluster": { "compose": {} } });
        if self.roles.values().flatten().count() == 1 {
            keys["nemesis"] = json!(["kill", "pause"]);
        }
        let cluster = &mut keys["cluster"];
        let client_role = self.system.and_then(Known::named).and_then(Known::client_role);
        for (role, nodes) in &self.roles {
            match role.filter(|_| self.roles.len() > 1) {
                Some(role) => cluster["role"][role]["nodes"] = json!(nodes),
                None => cluster["compose"]["nodes"] = json!(nodes),
            }
        }
        if let Some(jobs) = &self.one_shot {
            cluster["compose"]["one-shot"] = json!(jobs);
        }
        if !self.other_ports.is_empty() {
            cluster["compose"]["client-ports"] = json!(self.other_ports);
        }
        if let Some(port) = self.port {
            let section = if let Some(role) = client_role { &mut cluster["role"][role] } else { cluster };
            section["ports"]["client"] = port.into();
        }
        keys
    }

    /// The known system with the most nodes.
    fn choose_system(&mut self, services: &Classified<'_>) -> Option<&'static str> {
        let system = |purpose: &Purpose| match purpose {
            Purpose::Server(server) => Some(server.system),
            Purpose::Unclear(system) => Some(*system),
            _ => None,
        };
        let mut sizes = BTreeMap::new();
        for (service, purpose) in services {
            system(purpose)
                .into_iter()
                .for_each(|name| *sizes.entry(name).or_default() += service.nodes().len());
        }
        // The etcd of a Patroni cluster is part of that cluster.
        let all = Vec::from_iter(sizes.keys().filter_map(|name| Known::named(name)));
        sizes.retain(|name, _: &mut usize| {
            all.iter().all(|known| known.name == *name || !known.has_role(name))
        });
        let (&chosen, &size) = sizes.iter().max_by_key(|(_, size)| **size)?;
        let rivals = sizes.iter().filter(|(name, other)| **name != chosen && (**other > 1 || size == 1));
        let clusters = unknown_clusters(services);
        let rivals = rivals.map(|(name, _)| name.to_string()).chain(clusters.iter().map(|it| names(it)));
        let rivals = Vec::from_iter(rivals).join("; ");
        if !rivals.is_empty() {
            self.questions.push(format!(
                "is {chosen} the system to test? The file also has {rivals}. `init NAME --compose` selects a known \
                 system, and `init exec --compose` one that needs your own client"
            ));
        }
        Some(chosen)
    }

    /// Gives the servers of a system their roles, and returns them. `is_wanted`: the user has named the system.
    fn place_known<'m>(
        &mut self,
        name: &'static str,
        services: &Classified<'m>,
        is_wanted: bool,
    ) -> Vec<Service<'m>> {
        let known = Known::named(name).expect("it is the name of an entry");
        let client_role = known.client_role();
        let servers = services.iter().filter_map(|(service, purpose)| {
            let server = as_server(purpose)?;
            Some((*service, server, known.role_of(server)?))
        });
        let servers = Vec::from_iter(servers);
        let mut nodes = Vec::from_iter(servers.iter().map(|(service, ..)| *service));
        let (mut ports, mut asked) = (Vec::new(), BTreeSet::new());
        for (service, server, role) in servers {
            self.roles.entry(role).or_default().extend(service.nodes());
            let new = server.questions.iter().filter(|why| asked.insert(**why));
            self.questions.extend(new.map(|why| format!("{} {why}", service.name)));
            if let Some(port) = server.port.filter(|_| role == client_role) {
                ports.extend(service.nodes().into_iter().map(|node| (node, port)));
                self.login.extend(&server.login);
            }
        }
        let first = ports.first().map(|(_, port)| *port);
        self.port = first.filter(|port| known.port(client_role) != Some(*port));
        self.other_ports = ports.into_iter().filter(|(_, port)| first != Some(*port)).collect();

        let mut unclear = with_purpose(services, &Purpose::Unclear(known.name));
        if first.is_some() && !unclear.is_empty() {
            let unclear = names(&unclear);
            self.questions.push(format!(
                "it is not clear whether {name} runs in {unclear}: add those that are servers to the nodes, if any"
            ));
        } else if first.is_none() {
            if let ([], [only]) = (&unclear[..], &unknown_clusters(services)[..]) {
                unclear.clone_from(only);
            }
            self.roles
                .entry(client_role)
                .or_default()
                .extend(unclear.iter().flat_map(|service| service.nodes()));
            nodes.extend(&unclear);
            let are_alike = unclear.iter().all(|service| stem(*service) == stem(unclear[0]));
            if unclear.is_empty() {
                let role = client_role.map(|role| format!("the role `{role}` of ")).unwrap_or_default();
                let all = names(&Vec::from_iter(services.iter().map(|(service, _)| *service)));
                self.questions
                    .push(format!("no service is known to run {role}{name}: choose its nodes from {all}"));
            } else if !is_wanted || !are_alike {
                let unclear = names(&unclear);
                self.questions.push(format!(
                    "it is not clear whether {name} runs in {unclear}: check the nodes and the port"
                ));
            }
        }

        let groups = linked(&nodes, services);
        if groups.len() > 1 {
            self.questions.push(format!(
                "nothing shows that these form one cluster; if they do not, keep only one group in the nodes: {}",
                Vec::from_iter(groups.iter().map(|group| names(group))).join("; ")
            ));
        } else if known.is_single_server()
            && self.roles.len() == 1
            && self.roles.values().flatten().count() > 1
        {
            self.questions.push(format!(
                "`{name}` tests one server, and the file has {}: keep only the primary in `nodes`, or make sure that \
                 the client follows it",
                names(&nodes)
            ));
        }
        nodes
    }

    /// Suggests the nodes of a system that is not known, and returns them.
    fn place_unknown<'m>(&mut self, services: &Classified<'m>) -> Vec<Service<'m>> {
        let nodes = match (&unknown_clusters(services)[..], &with_purpose(services, &Purpose::Unknown)[..]) {
            ([only], _) => only.clone(),
            ([], [only]) => vec![*only],
            _ => Vec::new(),
        };
        self.roles.insert(None, nodes.iter().flat_map(|service| service.nodes()).collect());
        if nodes.is_empty() {
            let all = names(&Vec::from_iter(services.iter().map(|(service, _)| *service)));
            self.questions.push(format!("the nodes are not known: choose them from {all}"));
        }
        nodes
    }
}

fn with_purpose<'m>(services: &Classified<'m>, wanted: &Purpose) -> Vec<Service<'m>> {
    services.iter().filter(|(_, purpose)| purpose == wanted).map(|(service, _)| *service).collect()
}

/// The letters of its name, which the nodes of a cluster have in common.
fn stem(service: Service<'_>) -> String {
    service.name.replace(|c: char| !c.is_alphabetic(), "")
}

fn as_server(purpose: &Purpose) -> Option<&Recognised> {
    if let Purpose::Server(server) = purpose { Some(server) } else { None }
}

fn names(services: &[Service<'_>]) -> String {
    Vec::from_iter(services.iter().flat_map(|service| service.nodes())).join(", ")
}

/// The name of its image, or of the directory that its image is built from.
fn image<'m>(service: Service<'m>) -> &'m str {
    let build = &service.keys["build"];
    service.keys["image"].as_str().or(build["context"].as_str()).unwrap_or(text(build))
}

/// The words of its entry point and its command.
fn command(service: Service<'_>) -> Vec<String> {
    let words = |value: &Value| match value.as_str() {
        Some(line) => words::split(line).concat(),
        None => items(value).map(|word| text(word).to_owned()).collect(),
    };
    [words(&service.keys["entrypoint"]), words(&service.keys["command"])].concat()
}

fn variables(service: Service<'_>) -> Vec<(String, String)> {
    entries(&service.keys["environment"])
        .map(|(name, value)| (name.clone(), text(value).to_owned()))
        .collect()
}

/// The services that have containers, each with its purpose.
fn classify_all(model: &Model) -> Vec<(Service<'_>, Purpose)> {
    let services = model.services().filter(|service| !service.nodes().is_empty());
    let mut services = Vec::from_iter(services.map(|service| (service, classify(service, model))));
    let servers = services.iter().filter_map(|(_, purpose)| as_server(purpose));
    let found =
        BTreeSet::from_iter(servers.filter(|server| server.port.is_some()).map(|server| server.system));
    let unknown = with_purpose(&services, &Purpose::Unknown);
    for (service, purpose) in services.iter_mut().filter(|(_, purpose)| *purpose == Purpose::Unknown) {
        // An image that may run a system under one name may do so under another.
        let mut alike = unknown.iter().filter(|other| image(**other) == image(*service));
        let similar = alike.find_map(|other| Known::resembling(&stem(*other), image(*other)));
        // Beside the servers of a system, a service with a similar name is one of its tools.
        *purpose = similar.filter(|name| !found.contains(name)).map_or(Purpose::Unknown, Purpose::Unclear);
    }
    services
}

/// The purpose of a service, with what only a compose file says about it.
fn classify(service: Service<'_>, model: &Model) -> Purpose {
    let is_awaited = |other: Service<'_>| {
        other.keys["depends_on"][service.name]["condition"] == "service_completed_successfully"
    };
    let is_interactive = service.key("tty") == "true" || service.key("stdin_open") == "true";
    let is_shell = matches!(&command(service)[..], [shell] if shell.ends_with("sh") && !shell.contains('.'));
    let has_job_name = JOB_NAMES.iter().any(|part| service.name.contains(part)) && service.may_be_one_shot();
    match purpose(image(service), &command(service), &variables(service)) {
        _ if model.services().any(is_awaited) => Purpose::Job,
        Purpose::Job if is_interactive => Purpose::Idle,
        Purpose::Job if !service.may_be_one_shot() => Purpose::Unknown,
        Purpose::Unknown | Purpose::Unclear(_) if is_shell && is_interactive => Purpose::Idle,
        Purpose::Unknown | Purpose::Unclear(_) if has_job_name => Purpose::Job,
        purpose => purpose,
    }
}

/// The groups of unknown services that look like the nodes of a cluster: one image, and names that differ in a number.
fn unknown_clusters<'m>(services: &Classified<'m>) -> Vec<Vec<Service<'m>>> {
    let mut groups = BTreeMap::<_, Vec<Service<'_>>>::new();
    for service in with_purpose(services, &Purpose::Unknown) {
        groups.entry((image(service), stem(service))).or_default().push(service);
    }
    groups
        .into_values()
        .filter(|group| group.iter().flat_map(|service| service.nodes()).count() > 1)
        .collect()
}

/// Divides nodes into the groups that their settings, or those of a job, connect by name or address.
fn linked<'m>(nodes: &[Service<'m>], services: &Classified<'m>) -> Vec<Vec<Service<'m>>> {
    let jobs = services.iter().filter(|(_, purpose)| *purpose == Purpose::Job).map(|(job, _)| job);
    let mut groups = Vec::from_iter(nodes.iter().map(|node| vec![*node]));
    for service in nodes.iter().chain(jobs) {
        let settings = settings(*service);
        let names = mentioned_names(&settings);
        let is_named = |node: &Service<'_>| {
            node.name == service.name || node.host_names().any(|name| names.contains(name))
        };
        let (named, rest): (Vec<_>, Vec<_>) =
            groups.into_iter().partition(|group| group.iter().any(is_named));
        groups = rest.into_iter().chain([named.concat()]).filter(|group| !group.is_empty()).collect();
    }
    groups
}

/// The words of a text that could be host names or addresses.
fn mentioned_names(text: &str) -> BTreeSet<&str> {
    text.split(|c: char| !c.is_alphanumeric() && !"-_.".contains(c)).collect()
}

/// The command, the variables, the health check and the small mounted files of a service.
fn settings(service: Service<'_>) -> String {
    let sources = items(&service.keys["volumes"]).map(|mount| match mount.as_str() {
        Some(short) => short.split(':').next().unwrap_or_default(),
        None => text(&mount["source"]),
    });
    let files = sources.map(Path::new).filter(|source| source.is_absolute()).flat_map(|source| {
        let inside = source.read_dir().into_iter().flatten().flatten().map(|entry| entry.path());
        inside.chain([source.to_owned()])
    });
    let is_small =
        |path: &PathBuf| path.metadata().is_ok_and(|it| it.is_file() && it.len() <= CONFIGURATION_MAX);
    let texts = files.filter(is_small).filter_map(|path| std::fs::read_to_string(path).ok());
    let values = variables(service).into_iter().map(|(_, value)| value);
    let check = service.keys["healthcheck"]["test"].to_string();
    Vec::from_iter(command(service).into_iter().chain(values).chain([check]).chain(texts)).join(" ")
}

#[cfg(test)]
mod tests;
