//! Measures how many simulated seconds pass in a second of real time, with the history on disk.
//!
//! `cargo bench --bench simulation`: each protocol with its default nodes and workload, a minute each, five
//! seeds, the median.

use elenchus::plan::CampaignPlan;
use elenchus::registry::Registry;
use elenchus::run::TestbedChoice;
use elenchus::settings::Campaign;
use elenchus_reference::protocols;
use std::time::Instant;

const SEEDS: u64 = 5;
const SECONDS: f64 = 60.0;

fn main() {
    for (name, campaign) in [
        ("all faults, 150 operations a second", "nemesis = \"all\"\nrate = 150\n"),
        ("no faults, 10 operations a second", "nemesis = []\nrate = 10\n"),
    ] {
        for protocol in protocols::all().map(|protocol| protocol.name) {
            let campaign = format!("protocol = \"{protocol}\"\n{campaign}");
            let mut speeds: Vec<f64> = (1..=SEEDS).map(|seed| speed(&campaign, seed)).collect();
            speeds.sort_by(f64::total_cmp);
            println!("{protocol}, {name}: median {:.0} simulated seconds a second", speeds[speeds.len() / 2]);
        }
    }
}

fn speed(campaign: &str, seed: u64) -> f64 {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let folder = directory.path();
    let text = format!("cluster = {{ kind = \"simulated\" }}\ntime-limit = \"{SECONDS}s\"\n{campaign}");
    let (registry, campaign) = (Registry::builtin(), Campaign::parse(&text).expect("a campaign"));
    let plan = CampaignPlan::of(&registry, &campaign, seed, None).expect("a plan").trials.remove(0);
    let trial = registry.workload_of(&plan, "").expect("a workload");
    let began = Instant::now();
    trial.run_trial(&plan, "", TestbedChoice::Simulated { traced: false }, folder).expect("a trial");
    SECONDS / began.elapsed().as_secs_f64()
}
