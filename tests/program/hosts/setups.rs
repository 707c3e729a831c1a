//! If `ssh HOST sudo true` works, so do `doctor` and a trial. `setups.toml` has the setups.

use super::testbed::{HOSTS, Testbed, eventually};
use super::transport::has_sudo;
use super::trials::has_etcd;
use crate::common::{expect_code, is_here, program, proofs, text};
use serde::Deserialize;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::{Command, Stdio};

macro_rules! rows {
    ($($name:ident => $setups:literal;)*) => {
        $(#[test]
        #[ignore = "slow: the gate or the full suite runs it"]
        fn $name() {
            let test = |testbed: &Testbed| Lab::new(testbed, $setups).iter().for_each(Lab::expect_valid);
            super::roles::on_hosts(concat!(module_path!(), "::", stringify!($name)), HOSTS, test);
        })*
    };
}

rows! {
    gate_only_hardened_hosts_behind_a_bastion => "aliases bastion talkative hardened";
    full_only_certificates_through_a_node => "certificates jump-is-a-node talkative";
    full_only_aliases => "aliases";
    full_only_names => "names used-by-root";
    full_only_ipv6 => "ipv6";
    full_only_a_distant_bastion => "bastion distant";
    full_only_a_node_as_the_jump_host => "jump-is-a-node";
    full_only_a_proxy_command => "proxy-command used-by-root";
    full_only_the_eighth_key_of_an_agent => "eighth-key";
    full_only_an_open_master => "open-master";
    full_only_rare_algorithms => "rare-algorithms";
    full_only_one_cloud => "cloud";
    full_only_several_clouds => "cloud no-private-network";
    full_only_a_second_network => "second-network";
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Setup {
    hosts: Option<String>,
    here: String,
    there: String,
    config: String,
    sshd: String,
    doctor: Vec<String>,
}

/// Three hosts and their controller, with some setups applied.
pub struct Lab<'t> {
    testbed: &'t Testbed,
    pub hosts: Vec<String>,
    doctor: Vec<String>,
}

impl<'t> Lab<'t> {
    /// `None` if a program is missing.
    pub fn new(testbed: &'t Testbed, names: &str) -> Option<Lab<'t>> {
        if !has_etcd() || !has_sudo() || !is_here("iptables") {
            return None;
        }
        let setups: BTreeMap<String, Setup> = toml::from_str(include_str!("setups.toml")).unwrap();
        let mut lab = Lab { testbed, hosts: Vec::new(), doctor: Vec::new() };
        lab.apply(&setups["common"]);
        testbed.link_helper(1..=3, "tester", "/var/tmp/elenchus");
        testbed.link_helper(2..=3, "tester", "/var/lib/elenchus-tester");
        names.split_whitespace().for_each(|name| lab.apply(&setups[name]));
        for host in &lab.hosts {
            let works = || lab.command("ssh").args([host, "sudo", "true"]).output().unwrap().status.success();
            eventually(&format!("ssh {host} sudo true"), works);
        }
        Some(lab)
    }

    fn apply(&mut self, setup: &Setup) {
        self.here(&format!("cat >> config <<'END'\nMatch all\n{}\nEND\n{}", setup.config, setup.here));
        self.there(&setup.there);
        if !setup.sshd.is_empty() {
            // It writes the file again once it listens.
            let restart = "pid=$(cat /run/sshd.pid); rm /run/sshd.pid; kill -HUP $pid";
            self.there(&format!("echo \"{}\" >> /run/sshd.conf; {restart}", setup.sshd));
            eventually("sshd is back", || {
                (1..=3).all(|i| self.testbed.shell(i, "test -s /run/sshd.pid").status.success())
            });
        }
        if let Some(host) = &setup.hosts {
            self.hosts = ["1", "2", "3"].map(|i| host.replace("$i", i)).into();
        }
        self.doctor.extend_from_slice(&setup.doctor);
    }

    /// Runs a script on the controller, in `~/.ssh`.
    pub fn here(&self, script: &str) {
        expect_code(&self.command("sh").args(["-ec", &format!("cd ~/.ssh; {script}")]).output().unwrap(), 0);
    }

    /// Runs a script on each host, whose number is `$i`.
    pub fn there(&self, script: &str) {
        (1..=3).for_each(|i| expect_code(&self.testbed.shell(i, &format!("set -e; i={i}; {script}")), 0));
    }

    fn command(&self, program: &str) -> Command {
        let folder = &self.testbed.folder;
        let mut command = Command::new(program);
        command
            .current_dir(folder)
            .env("HOME", folder.join("home"))
            .env("SSH_AUTH_SOCK", folder.join("agent"));
        command.stdin(Stdio::null());
        command
    }

    /// A command of Elenchus for the hosts.
    pub fn elenchus(&self, words: &str) -> Command {
        let mut command = self.command(program());
        command
            .args(words.split(' '))
            .arg("--sudo")
            .args(self.hosts.iter().flat_map(|host| ["--hosts", host]));
        command
    }

    /// Runs it, checks its exit code, and returns its output on one line.
    #[track_caller]
    pub fn run(&self, words: &str, code: i32) -> String {
        let output = self.elenchus(words).output().unwrap();
        expect_code(&output, code);
        Vec::from_iter(text(&[output.stdout, output.stderr].concat()).split_whitespace()).join(" ")
    }

    /// The directory of the latest trial.
    pub fn trial(&self) -> PathBuf {
        self.testbed.folder.join("store/current")
    }

    pub fn history(&self) -> String {
        std::fs::read_to_string(self.trial().join("history.jsonl")).unwrap_or_default()
    }

    /// The processes and the firewall tables of Elenchus on the hosts.
    pub fn leftovers(&self) -> Vec<String> {
        let tables = |i| text(&self.testbed.shell(i, "nft list tables | grep elenchus").stdout);
        (1..=3)
            .flat_map(|i| self.testbed.processes(i).into_iter().chain([tables(i)]))
            .filter(|it| !it.is_empty())
            .collect()
    }

    fn expect_valid(&self) {
        let said = self.run("doctor -v --system etcd --nemesis partition", 0);
        self.doctor.iter().for_each(|part| assert!(said.contains(part), "{part}: {said}"));
        let flags =
            "--nemesis partition,kill,pause --nemesis-interval 2s --time-limit 15s --rate 50 --seed 7";
        let said = self.run(&format!("test --system etcd {flags}"), 0);
        for fault in ["partition", "kill", "pause"] {
            assert!(proofs(&self.trial(), fault).iter().any(|(_, is_hit)| *is_hit), "{fault}: {said}");
        }
        assert!(!self.history().contains("lost-relay"), "{said}");
        assert!(std::fs::read_to_string(self.trial().join("logs/n2/output.log")).unwrap().contains("etcd"));
        eventually("nothing is left", || self.leftovers().is_empty());
    }
}
