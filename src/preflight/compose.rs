//! Asks whether a compose file and its engine allow a campaign's trials.

use crate::plan::TrialSpec;
use crate::run::compose::{OtherTrials, Program, block_on, check_faults, project, redact};
use elenchus_core::outcome::Cause;
use elenchus_host::docker::Engine;
use elenchus_systems::described::description::Compose;
use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};

/// Checks that these trials of one cluster can start, and prints the warnings about its file, once for each file.
pub(crate) fn check(plans: &[TrialSpec]) -> Result<(), Cause> {
    static CHECKED: Mutex<Vec<Compose>> = Mutex::new(Vec::new());
    let mut checked = CHECKED.lock().unwrap_or_else(PoisonError::into_inner);
    let Some(description) = plans.first().and_then(|plan| plan.cluster.as_ref()) else { return Ok(()) };
    let Some(compose) = description.compose.as_ref().filter(|it| !checked.contains(it)) else {
        return Ok(());
    };
    let model = block_on(async {
        let engine = Engine::selected().await?;
        engine.check_local().await?;
        let mut model = Program::find(compose, &project::fresh_name()).await?.model().await?;
        model.check(description)?;
        model.complete(&engine).await?;
        model.check_alone(&engine, &compose.file, OtherTrials::Ignore).await.map(|()| model)
    })?;
    model
        .warnings()
        .iter()
        .chain(&check_faults(&model, plans)?)
        .for_each(|warning| message!("warning: {warning}"));
    for service in model.services().filter(|it| it.is_built() && it.key("pull_policy") != "build") {
        if !service.key("image").is_empty() {
            let image = service.key("image");
            message!(
                "note: {image} is built only if it is missing; after editing its sources, run `docker compose build`"
            );
        }
    }
    let inherited = inherited_variables(compose).join(", ");
    if !inherited.is_empty() {
        message!(
            "note: the compose file reads {inherited} from your environment, which the trial does not store; \
             use the same values to repeat or shrink it, or set them in `env` of [cluster.compose]"
        );
    }
    checked.push(compose.clone());
    Ok(())
}

/// The variables of the files that get their values from this process. Secrets belong there, so they are left out.
fn inherited_variables(compose: &Compose) -> Vec<String> {
    let text: String = compose.files().filter_map(|path| std::fs::read_to_string(path).ok()).collect();
    // `$$` is a literal dollar sign.
    let text = text.replace("$$", "");
    let uses = text.split('$').skip(1).map(|rest| rest.trim_start_matches('{'));
    let names = uses.filter_map(|rest| rest.split(|c: char| !c.is_ascii_alphanumeric() && c != '_').next());
    let is_inherited = |name: &&str| {
        !name.is_empty() && std::env::var_os(name).is_some() && !compose.env.contains_key(*name)
    };
    let names: BTreeSet<&str> = names.filter(is_inherited).filter(|name| !redact::is_secret(name)).collect();
    names.into_iter().map(str::to_owned).collect()
}
