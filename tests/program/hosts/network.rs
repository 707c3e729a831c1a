//! What `doctor` refuses in logins and networks, and the user's own addresses.

use super::setups::Lab;
use super::testbed::Testbed;

super::on_hosts! {
    the_ssh_program_verifies_host_keys_too => host_keys;
    doctor_names_a_port_that_peers_cannot_reach => blocked_port;
    doctor_needs_as_many_sessions_as_a_trial => sessions;
    #[ignore = "slow: the full suite runs it"]
    full_only_the_login_the_address_and_the_bind_address_can_all_be_set => overrides;
    #[ignore = "slow: the full suite runs it"]
    full_only_a_forwarded_port_is_refused_behind_a_bastion => forwarded_port;
    #[ignore = "slow: the full suite runs it"]
    full_only_a_host_of_another_architecture_gets_advice => architecture;
}

fn host_keys(testbed: &Testbed) {
    let Some(mut lab) = Lab::new(testbed, "proxy-command") else { return };
    lab.hosts.truncate(2);
    lab.here("sed -i '/^10.77.0.[12]/d' known_hosts; echo 10.77.0.2 $(cat /mnt/host3.pub) >> known_hosts");
    let said = lab.run("doctor --system etcd", 1);
    assert!(said.contains("missing: n1 host key") && said.contains("missing: n2 host key"), "{said}");
}

fn blocked_port(testbed: &Testbed) {
    let Some(lab) = Lab::new(testbed, "bastion") else { return };
    testbed.shell(2, "iptables -A INPUT -s 10.77.0.3 -p tcp --dport 2380 -j DROP");
    let said = lab.run("doctor -v --system etcd", 1);
    assert!(
        said.contains("missing: n2 from peers why: 10.77.0.2 cannot be reached on port 2380 from n3"),
        "{said}"
    );
    assert!(said.contains("by the built-in client"), "{said}");
}

fn overrides(testbed: &Testbed) {
    let Some(mut lab) = Lab::new(testbed, "cloud") else { return };
    lab.hosts.clear();
    let host = |i| {
        format!("cluster.hosts.n{i} = {{ host = '10.77.0.{i}', user = 'tester', address = '10.99.0.{i}' }}\n")
    };
    let campaign = format!("system = 'etcd'\ncluster.bind.n2 = '0.0.0.0'\n{}", [1, 2, 3].map(host).concat());
    std::fs::write(testbed.folder.join("db.toml"), campaign).unwrap();
    assert!(lab.run("doctor -v db.toml", 0).contains("reached at 10.99.0.2, binds 0.0.0.0"));
    lab.run("test db.toml --nemesis partition --nemesis-interval 2s --time-limit 10s", 0);
    let log = std::fs::read_to_string(lab.trial().join("logs/n2/output.log")).unwrap();
    assert!(log.contains("http://0.0.0.0:2380") && log.contains("http://10.99.0.2:2380"), "{log}");
}

fn forwarded_port(testbed: &Testbed) {
    let Some(lab) = Lab::new(testbed, "bastion") else { return };
    testbed.shell(2, "iptables -t nat -A OUTPUT -d 10.77.0.2 -p tcp --dport 2379 -j DNAT --to 10.77.0.2:22");
    for (command, code) in [("doctor", 1), ("test", 255)] {
        assert!(
            lab.run(&format!("{command} --system etcd"), code).contains("10.77.0.2:2379 leads elsewhere")
        );
    }
}

fn architecture(testbed: &Testbed) {
    let Some(lab) = Lab::new(testbed, "talkative") else { return };
    lab.there(r#"printf '#!/bin/sh\ntest $1 = -m && echo riscv64 || /bin/uname $1' > /tmp/uname; chmod +x /tmp/uname"#);
    lab.there("echo 'PATH=/tmp:$PATH' >> /tmp/.bashrc");
    for (command, code) in [("doctor", 1), ("test", 255)] {
        assert!(lab.run(&format!("{command} --system etcd"), code).contains("on a machine that is riscv64"));
    }
}

fn sessions(testbed: &Testbed) {
    let Some(lab) = Lab::new(testbed, "two-sessions open-master") else { return };
    assert!(lab.run("doctor --system etcd", 1).contains("`MaxSessions`"));
}
