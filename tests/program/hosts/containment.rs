//! What a trial keeps from other machines, and from its hosts.

use super::testbed::Testbed;
use super::trials::{begin_with, expect_nothing_left, has_etcd, has_fuse};
use crate::common::text;
use elenchus_host::ssh::FOLDER;

super::on_hosts! {
    #[ignore = "slow: the gate runs it"]
    gate_only_only_the_trial_can_connect_to_its_nodes => closed_ports, hosts = 3;
    #[ignore = "slow: the gate runs it"]
    gate_only_a_killed_postgres_leaves_no_shared_memory => shared_memory, hosts = 1;
}

/// n3 is not one of the trial's hosts.
fn closed_ports(testbed: &Testbed) {
    if !has_etcd() {
        return;
    }
    testbed.link_helper(1..=2, "root", FOLDER);
    let connects = |from: usize, to: &str| {
        testbed.shell(from, &format!("timeout 1 bash -c ': </dev/tcp/{to}'")).status.success()
    };
    // The owner's server has the same port at another address.
    let owner = "ip addr add 10.77.0.101/24 dev eth0 && (etcd --data-dir /tmp/own --listen-peer-urls http://127.0.0.1:1380 \
                 --listen-client-urls http://10.77.0.101:2379 --advertise-client-urls http://10.77.0.101:2379 \
                 >/dev/null 2>&1 & echo $!)";
    let owner = text(&testbed.shell(1, owner).stdout);
    super::testbed::eventually("the owner's etcd is up", || connects(3, "10.77.0.101/2379"));
    for (name, is_open) in [("closed", false), ("open", true)] {
        let flags = "--hosts root@10.77.0.1,root@10.77.0.2 --time-limit 5s --nemesis none --ok-min 1%";
        let flags = Vec::from_iter(flags.split(' ').chain(is_open.then_some("--open-ports")));
        let mut trial = begin_with(testbed, "--system=etcd", name, &flags);
        trial.wait_for_operations();
        assert_eq!(["10.77.0.1/2379", "10.77.0.2/2380"].map(|node| connects(3, node)), [is_open; 2]);
        assert!(
            connects(2, "10.77.0.1/2379") && connects(3, "10.77.0.1/22") && connects(3, "10.77.0.101/2379")
        );
        assert_eq!(trial.end().0, Some(0));
    }
    testbed.shell(1, &format!("kill {owner}"));
    (1..=2).for_each(|host| expect_nothing_left(testbed, host));
}

fn shared_memory(testbed: &Testbed) {
    if crate::systems::binary("postgres").is_none() || !has_fuse() {
        return;
    }
    testbed.link_helper([1], "root", FOLDER);
    assert!(testbed.shell(1, "mount -t tmpfs tmpfs /dev/shm").status.success());
    // systemd shares a host's mounts, and other init systems do not.
    for propagation in ["rprivate", "rshared"] {
        assert!(testbed.shell(1, &format!("mount --make-{propagation} /")).status.success());
        let flags = "--hosts root@10.77.0.1 --nemesis power --nemesis-interval 1s --time-limit 5s --ok-min 1% \
                     --set cluster.start-timeout=300s --set cluster.install-timeout=300s";
        let trial = begin_with(testbed, "--system=postgres", propagation, &Vec::from_iter(flags.split(' ')));
        assert_eq!(trial.end().0, Some(0));
        let left = testbed.shell(1, "ls /dev/shm; tail -qn +2 /proc/sysvipc/shm /proc/sysvipc/sem");
        assert_eq!(text(&left.stdout), "", "{propagation}");
        expect_nothing_left(testbed, 1);
    }
}
