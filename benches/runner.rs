//! Measures how many operations the event loop drives through clients, with the history on disk.
//!
//! `cargo bench --bench runner`: 20 clients with one map in memory, five runs, the median. The target is
//! 200,000 completed operations a second on two cores.

use elenchus::plan::CampaignPlan;
use elenchus::run::TestbedChoice;
use elenchus::settings::Campaign;
use elenchus::store::file;
use std::time::Duration;

const RUNS: usize = 5;
const LENGTH: Duration = Duration::from_secs(3);

fn main() {
    let mut rates: Vec<f64> = (0..RUNS).map(run).collect();
    rates.sort_by(f64::total_cmp);
    println!("median {:.0} completed operations a second", rates[RUNS / 2]);
}

fn run(i: usize) -> f64 {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let folder = directory.path();
    let campaign = Campaign::parse(&format!(
        "system = \"memory\"\nconcurrency = 20\nrate = 0\ntime-limit = \"{}s\"\n",
        LENGTH.as_secs()
    ))
    .expect("a campaign");
    let registry = elenchus::registry::Registry::builtin();
    let plan = CampaignPlan::of(&registry, &campaign, i as u64, None).expect("a plan");
    let trial = registry.workload_of(&plan.trials[0], "").expect("a workload");
    trial.run_trial(&plan.trials[0], "", TestbedChoice::Memory, folder).expect("a trial");
    let history = std::fs::read_to_string(folder.join(file::HISTORY)).expect("a history");
    let limit = LENGTH.as_nanos() as u64;
    // The final reads come after the time limit, and do not count.
    let is_done = |line: &&str| line.contains("\"type\":\"ok\"") || line.contains("\"type\":\"fail\"");
    let time = |line: &str| -> u64 {
        let rest = line.split("\"time\":").nth(1).unwrap_or("");
        rest[..rest.find(',').unwrap_or(0)].parse().unwrap_or(u64::MAX)
    };
    let done = history.lines().filter(is_done).filter(|line| time(line) <= limit).count();
    let rate = done as f64 / LENGTH.as_secs_f64();
    println!("run {i}: {done} operations, {rate:.0} a second, {} bytes of history", history.len());
    rate
}
