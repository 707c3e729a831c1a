//! Checks of what a compose file needs: an engine, Compose, its services and their images.

use super::Finding;
use crate::plan::TrialSpec;
use crate::run::compose::{self, OtherTrials, Program, project};
use crate::run::finding::SEE_THE_ERROR;
use elenchus_core::outcome::Cause;
use elenchus_host::docker::Engine;

/// The findings for a plan whose nodes are containers. It creates nothing.
pub fn examine(plan: &TrialSpec) -> Vec<Finding> {
    let Some((description, settings)) = plan.cluster.as_ref().and_then(|it| Some((it, it.compose.as_ref()?)))
    else {
        return Vec::new();
    };
    let mut findings = Vec::new();
    let mut add = |what: &str, result: Result<String, Cause>| {
        findings.push(match result {
            Ok(how) => Finding::yes(what, how).needed(),
            Err(why) => Finding::missing(what, why.to_string(), SEE_THE_ERROR),
        });
    };
    let mut about_faults = Vec::new();
    let examined = compose::block_on(async {
        let engine = async {
            let engine = Engine::selected().await?;
            engine.check_local().await.map(|()| engine)
        };
        let engine = engine.await;
        let about = |it: Engine| {
            format!("{} at {}, API {}", it.product(), it.host, it.prefix.trim_start_matches("/v"))
        };
        add("Docker engine", engine.clone().map(about));
        let program = Program::find(settings, &project::fresh_name()).await?;
        let mut model = program.model().await?;
        let read = format!("read by {}; it has a service for each node", program.words.join(" "));
        add("compose file", model.check(description).map(|()| read));
        if let Ok(engine) = &engine {
            let completed = model.complete(engine).await;
            add("images", completed.map(|()| "the engine has them, or Compose builds them".into()));
            let alone = model.check_alone(engine, &settings.file, OtherTrials::Ignore).await;
            add("other containers", alone.map(|()| "none shares a name or data with the trial".into()));
        }
        match compose::check_faults(&model, std::slice::from_ref(plan)) {
            Ok(warnings) => about_faults = warnings,
            Err(why) => add("faults", Err(why)),
        }
        Ok(model.warnings())
    });
    let warnings = examined.unwrap_or_else(|why| {
        add("compose file", Err(why));
        Vec::new()
    });
    let (lost, remedy) = ("trials of this file depend on each other", "none");
    findings.extend(warnings.into_iter().map(|why| Finding::no("independent trials", why, lost, remedy)));
    let limited = |why| Finding::no("faults", why, "a verdict may mislead", "see the warning");
    findings.extend(about_faults.into_iter().map(limited));
    findings
}
