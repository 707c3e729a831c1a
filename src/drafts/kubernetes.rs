//! Drafts a campaign for the pods of a namespace, for `elenchus init --kubernetes`.
//!
//! A wrong guess would disturb the wrong pods, so whatever is not certain becomes a question.

use crate::run::compose::block_on;
use crate::run::kubernetes::GUIDE;
use crate::run::kubernetes::hazards::{has_data_volume, is_replaced, set_that_may_wait, transient_volumes};
use crate::settings::containers::recognise::{Known, Purpose, Recognised, purpose};
use crate::settings::source::UNDECIDED;
use crate::settings::toml_text::{comments, inline};
use elenchus_core::outcome::Cause;
use elenchus_host::docker::{entries, items, text};
use elenchus_host::kubernetes::{Kubectl, Pod};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// The labels that charts select their pods by.
const USUAL_LABELS: [&str; 5] = [
    "app",
    "component",
    "app.kubernetes.io/name",
    "app.kubernetes.io/instance",
    "app.kubernetes.io/component",
];
/// The ends of the labels that differ between a pod and its replacement, or change with a failover.
const VOLATILE_LABELS: [&str; 6] = ["-hash", "/version", "/chart", "role", "Role", "-generation"];

/// A pod, and what is known about its server.
struct Candidate<'p> {
    pod: &'p Pod,
    container: &'p str,
    server: Option<Recognised>,
}

/// The text of a campaign file. `wanted` is a known system; `Some(None)` asks for one that is not known.
pub(crate) fn campaign(
    kubectl: &Kubectl,
    wanted: Option<Option<&'static str>>,
    image: Option<&str>,
) -> Result<String, Cause> {
    let mut pods = block_on(kubectl.pods(""))?;
    pods.retain(|pod| pod.is_alive() && pod.owner()["kind"] != "Job");
    // Without the permission, the draft assumes the default policy.
    let parallel_sets = block_on(kubectl.parallel_sets()).unwrap_or_default();
    let (text, questions) = draft(kubectl, &pods, &parallel_sets, wanted, image)?;
    questions.iter().for_each(|question| message!("undecided: {question}"));
    Ok(text)
}

fn draft(
    kubectl: &Kubectl,
    pods: &[Pod],
    parallel_sets: &[String],
    wanted: Option<Option<&'static str>>,
    image: Option<&str>,
) -> Result<(String, Vec<String>), Cause> {
    let (candidates, mut questions) = (Vec::from_iter(pods.iter().filter_map(candidate)), Vec::new());
    let system = wanted.unwrap_or_else(|| choose_system(&candidates, &mut questions));
    let known = system.and_then(Known::named);
    let mut roles = BTreeMap::<Option<&str>, Vec<&Candidate<'_>>>::new();
    for candidate in &candidates {
        if let Some(role) = known.zip(candidate.server.as_ref()).and_then(|(known, it)| known.role_of(it)) {
            roles.entry(role).or_default().push(candidate);
        }
    }
    if roles.is_empty() {
        let unknown = by_owner(candidates.iter().filter(|it| it.server.is_none()));
        let largest = unknown.into_iter().max_by_key(|group| (is_replaced(group[0].pod), group.len()));
        let largest = largest
            .ok_or_else(|| format!("no pod in the namespace {} could be a node", kubectl.namespace))?;
        questions.push(format!(
            "no image or command shows which pods are the nodes: are they {}?",
            names(&largest)
        ));
        roles.insert(known.and_then(Known::client_role), largest);
    }
    let nodes = Vec::from_iter(roles.values().flatten().copied());
    let cluster = client(known, &roles, &mut questions);
    if image.is_none() {
        questions.push(
            "set `sidecar-image` to an image of Elenchus that the cluster can pull (`elenchus init examples/image`)".into(),
        );
    }
    let mut groups = String::new();
    for (role, members) in &roles {
        let key = role.map_or_else(|| "pods".into(), |role| format!("role.{role}"));
        groups += &format!("{key} = {}\n", inline(&group(members, pods, &mut questions)));
    }

    let transient = BTreeSet::from_iter(nodes.iter().flat_map(|it| transient_volumes(it.pod)));
    let are_replaced = nodes.iter().all(|it| is_replaced(it.pod));
    let all = Vec::from_iter(nodes.iter().map(|it| it.pod));
    let mut sets = all.iter().filter_map(|pod| set_that_may_wait(pod, &all));
    let may_wait = sets.any(|set| !parallel_sets.iter().any(|name| name == set));
    let may_delete = are_replaced && transient.is_empty() && !may_wait;
    let faults =
        [("partition", nodes.len() > 1), ("kill", true), ("pause", true), ("delete-pod", may_delete)];
    let faults =
        json!(Vec::from_iter(faults.iter().filter(|(_, is_possible)| *is_possible).map(|(name, _)| name)));
    let mut text = format!("# Drafted by `elenchus init --kubernetes`; {GUIDE} explains the keys.\n\n");
    if !questions.is_empty() {
        let lines = String::from_iter(questions.iter().map(|it| format!("    {},\n", inline(&json!(it)))));
        text += &format!(
            "# No trial starts until you have settled these and removed the key.\n{UNDECIDED} = [\n{lines}]\n\n"
        );
    }
    text += &system
        .map_or_else(|| "workload = \"register\"\n".into(), |system| format!("system = \"{system}\"\n"));
    text +=
        &format!("time-limit = \"60s\"\nnemesis = {}\n{cluster}\n[cluster.kubernetes]\n", inline(&faults));
    for (key, value) in [
        ("context", &*kubectl.context),
        ("namespace", &kubectl.namespace),
        ("sidecar-image", image.unwrap_or("")),
    ] {
        text += &format!("{key} = {}\n", inline(&json!(value)));
    }
    text += &(comments(&[format!("These pods get faults: {}", names(&nodes))]) + &groups);
    if may_wait {
        text += "# `delete-pod` and `skip-back-off` need `podManagementPolicy: Parallel`.\n";
    } else if may_delete {
        text += "# Deletes the pod of a killed container, instead of waiting up to 5 minutes for the kubelet.\nskip-back-off = true\n";
    } else if are_replaced {
        let names = Vec::from_iter(transient).join(", ");
        text += &comments(&[format!(
            "`delete-pod` and `skip-back-off` need these volumes in `disposable`: {names}"
        )]);
    }
    Ok((text, questions))
}

/// `None` for a pod that only passes connections on, or runs no server.
fn candidate(pod: &Pod) -> Option<Candidate<'_>> {
    let classify = |container: &Value| {
        let words =
            items(&container["command"]).chain(items(&container["args"])).map(|it| text(it).to_owned());
        let env =
            items(&container["env"]).map(|it| (text(&it["name"]).to_owned(), text(&it["value"]).to_owned()));
        purpose(text(&container["image"]), &Vec::from_iter(words), &Vec::from_iter(env))
    };
    let ranked = pod.containers().filter_map(|container| {
        let (rank, server) = match classify(container) {
            Purpose::Server(server) => (0, Some(server)),
            Purpose::Unclear(_) => (1, None),
            Purpose::Unknown => (2, None),
            Purpose::Proxy | Purpose::Idle | Purpose::Job => return None,
        };
        Some((rank, Candidate { pod, container: text(&container["name"]), server }))
    });
    ranked.min_by_key(|(rank, _)| *rank).map(|(_, candidate)| candidate)
}

/// The known system with the most pods. The etcd of a Patroni cluster counts for that cluster.
fn choose_system(candidates: &[Candidate<'_>], questions: &mut Vec<String>) -> Option<&'static str> {
    let servers = || candidates.iter().filter_map(|it| it.server.as_ref());
    let is_part = |system: &str, server: &Recognised| {
        Known::named(system).is_some_and(|it| it.role_of(server).is_some())
    };
    let chosen = servers()
        .map(|it| it.system)
        .max_by_key(|system| servers().filter(|it| is_part(system, it)).count())?;
    let is_rival = |it: &&Candidate<'_>| {
        it.server.as_ref().map_or_else(|| is_replaced(it.pod), |it| !is_part(chosen, it))
    };
    let rivals = Vec::from_iter(candidates.iter().filter(is_rival));
    if !rivals.is_empty() {
        questions.push(format!(
            "is {chosen} the system to test? The namespace also has {}. `init NAME --kubernetes` selects a known system, \
             and `init exec --kubernetes` one that needs your own client",
            names(&rivals)
        ));
    }
    Some(chosen)
}

/// The lines about the client, where the system's entry does not fit.
fn client(
    known: Option<&'static Known>,
    roles: &BTreeMap<Option<&str>, Vec<&Candidate<'_>>>,
    questions: &mut Vec<String>,
) -> String {
    let Some(known) = known else {
        questions.push(
            "this is no known system: set `client` and `ports.client` in [cluster] (docs/guides/clients.md)"
                .into(),
        );
        return "\n[cluster]\n# ports = { client = PORT }\n# client = { kind = \"exec\", command = [\"{campaign}/client\"] }\n".into();
    };
    let role = known.client_role();
    let Some(members) = roles.get(&role) else {
        questions
            .push(format!("no pod runs the role `{}`, which clients connect to", role.unwrap_or_default()));
        return String::new();
    };
    if known.is_single_server() && roles.len() == 1 && members.len() > 1 {
        questions.push(format!("the entry tests one server: select only the primary of {}", names(members)));
    }
    let servers = || members.iter().filter_map(|it| it.server.as_ref());
    let doubts = BTreeSet::from_iter(servers().flat_map(|it| &it.questions));
    questions.extend(doubts.into_iter().map(|why| format!("{} {why}", members[0].pod.name())));
    let login =
        Vec::from_iter(BTreeSet::from_iter(servers().flat_map(|it| it.login.iter().copied()))).join(", ");
    if !login.is_empty() {
        questions.push(format!(
            "the nodes have {login}: set the login or TLS in [cluster.client] (docs/guides/clients.md)"
        ));
    }
    match servers().filter_map(|it| it.port).find(|port| Some(*port) != known.port(role)) {
        Some(port) => format!(
            "\n[cluster{}]\nports.client = {port}\n",
            role.map(|it| format!(".role.{it}")).unwrap_or_default()
        ),
        None => String::new(),
    }
}

/// The table that selects these pods, out of `all`.
fn group(members: &[&Candidate<'_>], all: &[Pod], questions: &mut Vec<String>) -> Value {
    let first = members[0];
    let has = |pod: &Pod, (key, value): &(&String, &Value)| pod.0["metadata"]["labels"][*key] == **value;
    let is_stable = |key: &str| VOLATILE_LABELS.iter().all(|end| !key.ends_with(end));
    let labels = entries(&first.pod.0["metadata"]["labels"]).filter(|(key, _)| is_stable(key));
    let common = Vec::from_iter(labels.filter(|label| members.iter().all(|it| has(it.pod, label))));
    let usual =
        Vec::from_iter(common.iter().copied().filter(|(key, _)| USUAL_LABELS.contains(&key.as_str())));
    let is_exact = |labels: &&Vec<_>| {
        !labels.is_empty()
            && all.iter().filter(|pod| labels.iter().all(|it| has(pod, it))).count() == members.len()
    };
    let labels = [&usual, &common].into_iter().find(is_exact).into_iter().flatten();
    let selector = Vec::from_iter(labels.map(|(key, value)| format!("{key}={}", text(value)))).join(",");
    if selector.is_empty() {
        questions.push(format!("no labels select exactly {}: add some, and set `selector`", names(members)));
    }
    let owners = by_owner(members.iter().copied());
    if owners.len() > 1 {
        let owners = Vec::from_iter(owners.iter().map(|it| names(it))).join("; ");
        questions.push(format!("do these form one cluster? Separate ones would seem to lose data: {owners}"));
    }
    if !members.iter().all(|it| has_data_volume(it.pod, it.container, &[])) {
        let names = names(members);
        questions.push(format!(
            "a kill would lose the files of {names}: mount a volume, or set `stateless = true`"
        ));
    }
    let mut table = json!({ "selector": selector });
    if first.pod.containers().count() > 1 {
        table["container"] = first.container.into();
    }
    table
}

fn by_owner<'c, 'p>(candidates: impl Iterator<Item = &'c Candidate<'p>>) -> Vec<Vec<&'c Candidate<'p>>> {
    let mut groups = BTreeMap::<&str, Vec<_>>::new();
    for it in candidates {
        groups.entry(it.pod.owner()["name"].as_str().unwrap_or(it.pod.name())).or_default().push(it);
    }
    groups.into_values().collect()
}

fn names(candidates: &[&Candidate<'_>]) -> String {
    Vec::from_iter(candidates.iter().map(|it| it.pod.name())).join(", ")
}
