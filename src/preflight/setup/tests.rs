use super::*;
use crate::plan::store_plan;
use crate::settings::Campaign;
use crate::settings::about::{Expect, Variant};
use crate::settings::catalogue::with_servers;
use crate::settings::selection::Selection;
use std::fs;
use tempfile::TempDir;

/// Without the servers, and whatever faults this machine allows: those of SSH hosts are not probed.
#[test]
fn every_entry_and_variant_plans() {
    let registry = Registry::builtin();
    for entry in with_servers() {
        let flags = Campaign { system: Some(entry.name.into()), ..Campaign::default() };
        let setup = |selection: &Selection| {
            Setup::new(&registry, None, (&flags, selection), Reach::ThisMachine)
                .unwrap_or_else(|why| panic!("{} {:?}: {why}", entry.name, selection.variant))
        };
        let default = setup(&Selection::default());
        let about = default.campaign().about.clone().expect("an entry has `[about]`");
        let texts = [&about.summary, &about.guarantee, &about.source];
        let lists = [&about.program, &about.version, &about.install];
        assert!(
            texts.iter().all(|text| !text.is_empty()) && lists.iter().all(|list| !list.is_empty()),
            "{about:?}"
        );
        assert_eq!(default.campaign().name.as_deref(), Some(entry.name));
        default.plan(1).unwrap_or_else(|why| panic!("{why}"));
        for name in default.source.variants().iter().map(String::as_str).chain([Variant::DEFAULT]) {
            let mut selection = Selection::default().with_variant(name);
            let nodes = setup(&selection).campaign().nodes.as_ref().map_or(3, |nodes| nodes.0.len());
            selection.hosts = (1..=nodes).map(|number| format!("host{number}.invalid")).collect();
            let (setup, what) = (setup(&selection), format!("{} --variant {name}", entry.name));
            let (variant, plan) =
                (setup.variant(), setup.plan(1).unwrap_or_else(|why| panic!("{what}: {why}")));
            assert!(!variant.about.is_empty() && variant.expect.is_some(), "{what}");
            let is_clean = variant.expect == Some(Expect::Valid) && variant.known_bug.is_none();
            assert_eq!(is_clean, variant.anomalies().is_empty(), "{what}: `anomaly`");
            let mut cluster = serde_json::json!(plan.trials[0].cluster);
            cluster["client"].take();
            assert!(
                !cluster.to_string().contains("{campaign}"),
                "{what}: hosts lack {{campaign}}; use `files`"
            );
        }
        let mut running = Selection::default();
        running.at = vec!["127.0.0.1:1".into()];
        setup(&running).plan(1).unwrap_or_else(|why| panic!("{} --at: {why}", entry.name));
    }
}

#[test]
fn a_stored_trial_has_its_own_copy_of_the_files() {
    let registry = Registry::builtin();
    for entry in with_servers() {
        let flags = Campaign { system: Some(entry.name.into()), ..Campaign::default() };
        let setup = Setup::new(&registry, None, (&flags, &Selection::default()), Reach::ThisMachine);
        let (plan, trial) = (setup.and_then(|setup| setup.plan(1)).unwrap(), TempDir::new().unwrap());
        store_plan(&plan.trials[0], trial.path()).unwrap();
        drop(plan);
        let stored = crate::check::verdicts::plan(trial.path()).unwrap();
        let directory = std::path::PathBuf::from(stored.cluster.unwrap().campaign);
        assert_eq!(directory, trial.path().join("system"));
        for (name, text) in entry.files {
            assert_eq!(fs::read_to_string(directory.join(name)).unwrap(), *text);
        }
    }
}
