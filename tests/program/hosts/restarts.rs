//! What a power failure and the restart after it do to a node's files on an SSH host.

use super::testbed::Testbed;
use super::trials::{begin_with, has_etcd, has_fuse};
use crate::common::proofs;
use crate::common::verdicts::Verdicts;
use std::fs;

super::on_hosts! {
    #[ignore = "slow: the full suite runs it"]
    full_only_power_interrupts_a_slow_sync_and_overwritten_logs_are_searched => power_and_logs;
}

fn power_and_logs(testbed: &Testbed) {
    if !has_etcd() || !has_fuse() {
        return;
    }
    let example = include_str!("etcd.toml");
    let example: Vec<&str> = example.lines().filter(|line| !line.starts_with("nemesis =")).collect();
    let script = "echo >> starts; n=$(wc -l < starts); echo kept $n >> kept.log; echo lost $n > lost.log; \
                  exec \"$@\"";
    let command = format!("logs = ['kept.log', 'lost.log']\ncommand = ['sh', '-c', '{script}', 'sh',");
    let tables = "
[[log-pattern]]
pattern = '^(kept|lost) 1'
[[schedule]]
at = '1s'
for = '6s'
fault.disk = { nodes = 'n1', mode.slow-sync = '60s' }
[[schedule]]
at = '3s'
for = '1s'
fault.power = { nodes = 'n1', loss = 'unsynced' }";
    let campaign = testbed.folder.join("restart.toml");
    fs::write(&campaign, example.join("\n").replacen("command = [", &command, 1) + tables)
        .expect("our own directory");
    let flags = ["--nodes", "n1", "--time-limit", "8s"];
    let (code, output, folder) =
        begin_with(testbed, campaign.to_str().expect("text"), "restart", &flags).end();
    assert_eq!(code, Some(1), "{output}");
    let verdicts = Verdicts::of(&folder);
    let verdict = verdicts.expect("log-patterns", "invalid");
    assert_eq!(verdict["figures"]["matches"], 2, "{verdict}");
    assert!(verdict.to_string().contains("earlier-2/lost.log:1"), "{verdict}");
    assert!(proofs(&folder, "power")[0].0.contains("unsynced bytes"), "{output}");
}
