//! Roles on the testbed's hosts: two instances on each host, with a private `/tmp`.

use super::testbed::Testbed;
use super::trials::{begin_with, expect_nothing_left};
use crate::common::{is_here, proofs};
use crate::private_tmp::{expect_separate_instances, write_campaign};

super::on_hosts! {
    roles_share_a_host_and_faults_hit_only_one => two_roles, hosts = 2;
}

const HOSTS: &str = r#"
[cluster.hosts]
n1 = "root@10.77.0.1"
n2 = "root@10.77.0.2"

[nemesis.kill]
roles = ["sidecar"]

[[schedule]]
at = "1s"
for = "1s"
fault = { damage = { nodes = "all", roles = ["sidecar"], harm = "bit-flip", files = "*.wal" } }
"#;

fn two_roles(testbed: &Testbed) {
    if !is_here("python3") {
        return;
    }
    testbed.link_helper(1..=2, "root", elenchus_host::ssh::FOLDER);
    (1..=2).for_each(|i| assert!(testbed.shell(i, "mkdir /tmp/secret").status.success()));
    let campaign = write_campaign(&testbed.folder, "/tmp/secret", |text| text + HOSTS);
    let more = ["--time-limit", "5s", "--nemesis", "kill", "--nemesis-interval", "1s"];
    let (code, output, trial) = begin_with(testbed, campaign.to_str().expect("text"), "roles", &more).end();
    assert_eq!(code, Some(0), "{output}");
    // This includes that no store was started twice.
    expect_separate_instances(&trial);
    let kills = proofs(&trial, "kill");
    assert!(kills.iter().any(|(text, hit)| *hit && text.contains("/sidecar: process gone")), "{kills:?}");
    assert!(kills.iter().all(|(text, _)| !text.contains("/store")), "{kills:?}");
    let damage = proofs(&trial, "damage");
    assert!(damage.iter().any(|(text, hit)| *hit && text.contains("of 0.wal flipped")), "{damage:?}");
    for i in 1..=2 {
        expect_nothing_left(testbed, i);
        assert_eq!(testbed.shell(i, "ls -A /tmp").stdout, b"secret\n", "the host's /tmp is unchanged");
    }
}
