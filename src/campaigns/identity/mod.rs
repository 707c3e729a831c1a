//! What a campaign tests, as checksums, so that results are never credited to a changed campaign.
//!
//! It covers every plan, and the contents of the files, programs and images that the plans name. It has no path
//! that differs between machines, so that their shards can be merged.

mod files;

use super::hunt::Space;
use crate::files::programs::has_shebang;
use crate::plan::{Testbed, TrialSpec, this_build};
use crate::store::results::Identity;
use files::Files;
pub(super) use files::{has_newer_program, replaced, words};
use serde_json::Value;
use sha1_smol::Sha1;
use std::path::{Path, PathBuf};

/// The parts of a plan that can name files.
const WITH_PATHS: [&str; 5] = ["cluster", "checkers", "command-faults", "server", "requires"];

/// What a campaign tests.
pub struct Subject {
    pub identity: Identity,
    /// Why it may have changed although the identity has not.
    pub unseen: Option<&'static str>,
    /// The directory of the application whose calls are swept.
    pub application: Option<PathBuf>,
}

/// The subject of these trials, which must not be empty. The `store` is no part of it.
pub fn of(trials: &[TrialSpec], store: &Path) -> Result<Subject, String> {
    let first = &trials[0];
    let (mut files, mut plans) = (Files::new(first, store), Sha1::new());
    for trial in trials {
        files.set_system(trial);
        let mut plan = serde_json::to_value(trial).map_err(|error| error.to_string())?;
        // The way to log in to hosts is the user's own.
        for local in ["/again", "/build", "/cluster/ssh"] {
            plan.pointer_mut(local).map(Value::take);
        }
        // A campaign that an earlier release began resumes, unless it now asks for an audit.
        if let Some(keys) = plan.as_object_mut().filter(|_| !trial.has_strict_audit()) {
            keys.remove("audit");
        }
        for key in WITH_PATHS {
            plan.get_mut(key).into_iter().for_each(|value| files.make_portable(key, value));
        }
        plans.update(plan.to_string().as_bytes());
    }
    let mut identity = Identity::from([("the plan".into(), short(&plans))]);
    let mut unseen = None;
    match &first.cluster {
        // The system under test is in this program.
        None => drop(identity.insert("this program".into(), this_build().into())),
        Some(cluster) if first.testbed().can().shared || cluster.has_units() => {
            unseen = Some("the cluster is not started by Elenchus")
        }
        Some(_) => {}
    }
    if let Some(compose) = first.cluster.as_ref().and_then(|cluster| cluster.compose.as_ref()) {
        let resolved = crate::run::compose::resolved(compose).map_err(|why| why.to_string())?;
        compose.file.parent().into_iter().for_each(|directory| files.add_root(directory, "{compose}"));
        let mut config = Value::from(resolved.config);
        files.make_portable("compose", &mut config);
        identity.insert("the compose services".into(), short(&Sha1::from(config.to_string())));
        identity.extend(resolved.images.into_iter().map(|(name, id)| (format!("the image {name}"), id)));
        unseen = resolved.builds.then_some("Compose builds an image");
    }
    if let Some(cluster) = first.cluster.as_ref().filter(|cluster| cluster.has_images()) {
        let ids = crate::run::compose::image_ids(cluster).map_err(|why| why.to_string())?;
        identity.extend(ids.into_iter().map(|(name, id)| (format!("the image {name}"), id)));
    }
    if first.testbed() == Testbed::Hosts {
        let sums = crate::preflight::setup::checksums_on_hosts(first, files.remote_names());
        identity.insert("the hosts' programs".into(), short(&Sha1::from(sums.unwrap_or_default())));
    }
    let of_own_program = is_own_program(first).then_some("not all inputs of your own program are known");
    let unseen = unseen.or(files.unseen).or(of_own_program);
    identity.extend(files.checksums());
    Ok(Subject { identity, unseen, application: None })
}

/// A known system counts as the user's own if a script or a campaign file may start something else.
fn is_own_program(trial: &TrialSpec) -> bool {
    let Some(cluster) = &trial.cluster else { return false };
    let directory = Path::new(&cluster.campaign);
    let is_as_shipped = trial.server.as_ref().is_some_and(|server| {
        let is_script = server.binary.as_ref().is_some_and(|binary| has_shebang(binary.as_ref()));
        !is_script && server.files.as_ref().is_some_and(|files| files.path() == directory)
    });
    !is_as_shipped
}

/// The subject of a hunt: its campaign, and what it draws from.
pub fn of_hunt(space: &Space<'_>, store: &Path) -> Result<Subject, String> {
    let mut subject = of(std::slice::from_ref(&space.base), store)?;
    let settings = Vec::from_iter(space.settings.iter().map(|varied| (&varied.path, &varied.values)));
    let events = Vec::from_iter(space.base.settings.log_events());
    let drawn =
        serde_json::json!([settings, space.faults, space.scenarios, events, space.may_require_recovery()]);
    subject.identity.insert("what varies".into(), short(&Sha1::from(drawn.to_string())));
    Ok(subject)
}

/// The subject of the hunt of an application.
pub fn of_sweep(base: &TrialSpec, store: &Path) -> Result<Subject, String> {
    // Its directory differs between the machines of shards.
    let mut portable = base.clone();
    portable.application.iter_mut().for_each(|application| application.directory = PathBuf::new());
    let subject = of(&[portable], store)?;
    let application = base.application.as_ref().map(|application| application.directory.clone());
    Ok(Subject { unseen: Some("the files of an application are not known"), application, ..subject })
}

fn short(sum: &Sha1) -> String {
    sum.hexdigest()[..16].to_owned()
}
