//! Trials whose nodes are units of systemd, on hosts with a real systemd (`systemd.sh`): the effects on other
//! units, systemd's reactions to faults, and restoring everything.

use super::testbed::{Testbed, address, control_group, eventually};
use super::trials::{Trial, begin_with, has_etcd, heal};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

super::on_hosts! {
    #[ignore = "slow: the gate runs it"]
    gate_only_units_are_valid_under_faults_and_restored => restored, hosts = 3;
    #[ignore = "slow: the full suite runs it"]
    full_only_units_are_healed_after_controller_and_agents_are_killed => healed;
    units_that_cannot_be_nodes_are_refused_before_any_change => refused, hosts = 3;
}

/// The hosts of these tests.
const HOSTS: [usize; 3] = [1, 2, 3];
/// Settings by which systemd would undo a kill, or stop the host because of it.
const REACTIONS: &str = "OnFailure=alarm@%N.service\nOnSuccess=alarm@%N.service\nFailureAction=reboot-force\n\
                         SuccessAction=poweroff-force\nStartLimitAction=reboot-force";

/// Hosts with systemd as their init.
struct Systemd<'b>(&'b Testbed);

impl<'b> Systemd<'b> {
    /// Starts systemd on the hosts; `None`, with a message, if that is not possible.
    fn begin(testbed: &'b Testbed) -> Option<Systemd<'b>> {
        if let Err(why) = check_requirements() {
            crate::common::skip("systemd", &why);
            return None;
        }
        if !has_etcd() {
            return None;
        }
        let systemd = Systemd(testbed);
        testbed.boot_systemd(&HOSTS);
        for i in HOSTS {
            eventually("systemd has started", || systemd.ctl(i, "is-system-running") == "running");
            systemd.unit(i, &format!("db-n{i}.service"), REACTIONS, &service(&etcd(i), "Restart=always"));
            systemd.unit(i, "alarm@.service", "", &service("touch /run/alarm", "Type=oneshot"));
        }
        testbed.link_helper(HOSTS, "root", elenchus_host::ssh::FOLDER);
        Some(systemd)
    }

    /// Writes a unit's file: the settings of `[Unit]`, then the rest.
    fn unit(&self, i: usize, name: &str, unit: &str, rest: &str) {
        let file = self.0.folder.join("unit");
        fs::write(&file, format!("[Unit]\n{unit}\n{rest}\n")).expect("the testbed's folder");
        self.run(i, &format!("cp {} '/run/units/{name}' && systemctl daemon-reload", file.display()));
    }

    #[track_caller]
    fn run(&self, i: usize, command: &str) -> String {
        let output = self.0.shell(i, command);
        assert!(output.status.success(), "n{i}: {command}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8_lossy(&output.stdout).trim().to_owned()
    }

    /// The output of `systemctl`, whatever its exit code.
    fn ctl(&self, i: usize, arguments: &str) -> String {
        String::from_utf8_lossy(&self.0.shell(i, &format!("systemctl {arguments}")).stdout).trim().to_owned()
    }

    /// The running units of these tests.
    fn running(&self, i: usize) -> Vec<String> {
        let listed = self.ctl(i, "list-units --plain --no-legend --full --state=active");
        let names = listed.lines().filter_map(|line| line.split_whitespace().next());
        let is_ours =
            |name: &&str| ["db", "app", "proxy", "part", "keeper"].iter().any(|own| name.starts_with(own));
        names.filter(is_ours).map(str::to_owned).collect()
    }

    /// Checks that exactly these units run, that no drop-in is left, and that systemd has not reacted to any
    /// fault.
    #[track_caller]
    fn expect_restored(&self, i: usize, ran: &[String]) {
        eventually("its units are restored", || self.running(i) == ran);
        let is_ours = |line: &String| line.contains("agent serve");
        eventually("its agent has ended", || !self.0.processes(i).iter().any(is_ours));
        assert_eq!(
            self.run(i, "ls /run/systemd/system; find /run/alarm 2>/dev/null; ps -eo stat= | grep T || :"),
            ""
        );
        assert_eq!(self.ctl(i, &format!("show -P Restart db-n{i}.service")), "always");
        let journal = self.run(i, "journalctl --no-pager -o cat _PID=1");
        assert!(!journal.contains("Scheduled restart job"), "n{i}: {journal}");
    }
}

fn check_requirements() -> Result<(), String> {
    for program in ["/lib/systemd/systemd", "/usr/bin/setpriv"] {
        if !Path::new(program).exists() {
            return Err(format!("{program} is not installed"));
        }
    }
    let group = control_group(0).ok_or("no control groups of version 2 are mounted")?;
    fs::create_dir(&group)
        .and_then(|()| fs::remove_dir(&group))
        .map_err(|error| format!("{}: {error}", group.display()))
}

fn service(command: &str, more: &str) -> String {
    format!("[Service]\nExecStart={command}\n{more}")
}

fn etcd(i: usize) -> String {
    let ip = address(i);
    let members: Vec<String> = HOSTS.iter().map(|i| format!("n{i}=http://{}:2380", address(*i))).collect();
    let arguments = [
        format!("--name=n{i}"),
        format!("--data-dir=/var/tmp/db-n{i}"),
        format!("--listen-peer-urls=http://{ip}:2380"),
        format!("--initial-advertise-peer-urls=http://{ip}:2380"),
        format!("--listen-client-urls=http://{ip}:2379"),
        format!("--advertise-client-urls=http://{ip}:2379"),
        format!("--initial-cluster={}", members.join(",")),
        "--logger=zap".to_owned(),
    ];
    format!("/usr/bin/etcd {}", arguments.join(" "))
}

fn campaign(testbed: &Testbed, unit: &str) -> PathBuf {
    let hosts: String = HOSTS.iter().map(|i| format!("n{i} = \"{}\"\n", address(*i))).collect();
    let text = format!(
        "workload = \"register\"\ntimeout = \"5s\"\n[cluster]\nunit = \"{unit}\"\nports = {{ client = 2379 }}\n\
         ready = {{ http = \"http://{{ip}}:{{port.client}}/health\" }}\nclient = {{ kind = \"etcd\" }}\n\
         [cluster.hosts]\n{hosts}[cluster.ssh]\nuser = \"root\"\nkey = \"user\"\n"
    );
    let path = testbed.folder.join("units.toml");
    fs::write(&path, text).expect("the testbed's folder");
    path
}

fn begin(testbed: &Testbed, unit: &str, name: &str, more: &[&str]) -> Trial {
    begin_with(testbed, campaign(testbed, unit).to_str().expect("text"), name, more)
}

/// On n1 other units depend on the node. On n2 another unit keeps the node running; the node's processes are
/// left by a script, have no main process that systemd knows, and survive a stop. On n3 the node does not
/// run, and a conflicting unit does.
fn create_units(systemd: &Systemd<'_>) -> [Vec<String>; 3] {
    let sleep = service("sleep infinity", "");
    systemd.unit(
        1,
        "app.service",
        "Requires=db-n1.service\nAfter=db-n1.service\nFailureAction=reboot-force",
        &sleep,
    );
    systemd.unit(1, "proxy.service", "BindsTo=app.service\nAfter=app.service", &sleep);
    systemd.unit(1, "part.service", "PartOf=db-n1.service", &sleep);
    let script = format!("sh -c 'setsid {} & setsid sleep infinity &'", etcd(2));
    let more = "Type=forking\nGuessMainPID=no\nRemainAfterExit=yes\nKillMode=process\nRestart=always";
    systemd.unit(2, "db-n2.service", REACTIONS, &service(&script, more));
    systemd.unit(2, "keeper.target", "Upholds=db-n2.service", "");
    systemd.unit(3, "db-old.service", "Conflicts=db-n3.service", &sleep);
    systemd.run(1, "systemctl start --no-block db-n1 app proxy part");
    systemd.run(2, "systemctl start --no-block db-n2 keeper.target");
    systemd.run(3, "systemctl start db-old");
    let ran = [
        ["app", "db-n1", "part", "proxy"].map(|name| format!("{name}.service")).to_vec(),
        vec!["db-n2.service".to_owned(), "keeper.target".to_owned()],
        vec!["db-old.service".to_owned()],
    ];
    for (i, ran) in HOSTS.into_iter().zip(&ran) {
        eventually("its units run", || systemd.running(i) == *ran);
    }
    ran
}

fn restored(testbed: &Testbed) {
    let Some(systemd) = Systemd::begin(testbed) else { return };
    let ran = create_units(&systemd);
    let faults = ["--nemesis", "kill,pause,clock,partition", "--nemesis-interval", "1500ms"];
    let (code, output, folder) =
        begin(testbed, "db-{node}", "units", &[&["--time-limit", "20s"], &faults[..]].concat()).end();
    assert_eq!(code, Some(0), "{output}");
    let history = fs::read_to_string(folder.join("history.jsonl")).expect("a history");
    for fault in ["kill", "pause", "clock"] {
        assert!(history.contains(&format!("\"f\":\"{fault}\"")), "{fault}: {output}");
    }
    // This includes the processes of the script, which have no main process.
    for proof in ["process gone: etcd", "paused: etcd"] {
        assert!(history.contains(proof), "{proof}: {output}");
    }
    assert!(fs::read_to_string(folder.join("trial.json")).expect("a record").contains("\"wiped\": false"));
    let setup = fs::read_to_string(folder.join("setup.log")).expect("a log");
    for words in [
        "n1: db-n1.service can be used as a node; stopped with it, and restarted after the trial: app.service, part.service, \
         proxy.service; not triggered when it exits: alarm@db-n1.service",
        "n3: db-n3.service can be used as a node; stopped with it, and restarted after the trial: db-old.service",
        "n1: the trial now controls the unit; it was running",
    ] {
        assert!(setup.contains(words), "{words}: {setup}");
    }
    for (i, ran) in HOSTS.into_iter().zip(&ran) {
        systemd.expect_restored(i, ran);
        let log = fs::read_to_string(folder.join(format!("logs/n{i}/output.log"))).expect("the journal came");
        assert!(log.contains("etcd"), "{log}");
    }
}

fn healed(testbed: &Testbed) {
    let Some(systemd) = Systemd::begin(testbed) else { return };
    let ran = create_units(&systemd);
    let more = ["--time-limit", "60s", "--nemesis", "pause", "--nemesis-interval", "5s", "--rate", "50"];
    let mut trial = begin(testbed, "db-{node}", "units-killed", &more);
    trial.wait_for_operations();
    let folder = trial.folder().expect("it runs");
    let died = || {
        let history = fs::read_to_string(folder.join("history.jsonl")).unwrap_or_default();
        history.lines().any(|line| line.contains("\"exit\"") && line.contains("n3"))
    };
    systemd.run(3, "kill -SEGV $(systemctl show -P MainPID db-n3)");
    eventually("the end of a unit is noted", died);
    let is_frozen = |i: &usize| {
        let events = format!("cat /sys/fs/cgroup/system.slice/db-n{i}.service/cgroup.events");
        String::from_utf8_lossy(&testbed.shell(*i, &events).stdout).contains("frozen 1")
    };
    eventually("a unit is paused", || [1, 2].iter().any(is_frozen));
    trial.child.kill().and_then(|()| trial.child.wait()).expect("a child process");
    // The agent of n1 ends as at the end of its lease. On the other hosts agent and supervisor are killed, so
    // that nothing is undone there.
    for (i, signal) in [(1, "TERM"), (2, "KILL"), (3, "KILL")] {
        testbed.shell(i, &format!("for pid in $(pgrep -f '[a]gent serve'); do kill -{signal} $pid; done"));
    }
    systemd.expect_restored(1, &ran[0]);
    let output = heal(testbed, &folder);
    assert!(output.contains("nothing is left on its 3 hosts"), "{output}");
    HOSTS.into_iter().zip(&ran).for_each(|(i, ran)| systemd.expect_restored(i, ran));
}

fn refused(testbed: &Testbed) {
    testbed.link_helper(HOSTS, "root", elenchus_host::ssh::FOLDER);
    let (code, output, _) = begin(testbed, "db-{node}", "units-none", &["--time-limit", "5s"]).end();
    assert!(code == Some(255) && output.contains("this host does not run systemd"), "{output}");
    let Some(systemd) = Systemd::begin(testbed) else { return };
    systemd.run(1, "systemctl start db-n1");
    let started = systemd.ctl(1, "show -P InvocationID db-n1");
    let expect_refusal = |unit: &str, words: &[&str]| {
        let (code, output, _) = begin(testbed, unit, "units-refused", &["--time-limit", "5s"]).end();
        assert!(code == Some(255) && words.iter().all(|word| output.contains(word)), "{words:?}: {output}");
        // The host that refuses is not the first one.
        assert_eq!(systemd.ctl(1, "show -P InvocationID db-n1"), started, "the unit was restarted");
    };
    expect_refusal("other", &["n1", "n2", "n3", "systemd has no unit other.service"]);
    systemd.unit(2, "db-n2.socket", "", "[Socket]\nListenStream=/run/db.sock");
    systemd.run(2, "systemctl start db-n2.socket");
    systemd
        .run(3, "systemctl start db-n3; systemd-run -q -p BindsTo=db-n3.service --unit=guest sleep infinity");
    expect_refusal(
        "db-{node}",
        &["n2", "db-n2.socket", "TriggeredBy=", "n3", "guest.service", "Transient=yes"],
    );
    let examined = Command::new(crate::common::program())
        .args(["doctor", "-v", campaign(testbed, "db-{node}").to_str().expect("text")])
        .env("HOME", testbed.folder.join("home"))
        .env_remove("SSH_AUTH_SOCK")
        .output()
        .expect("the program starts");
    let output = String::from_utf8_lossy(&examined.stdout);
    for words in [
        "db-n1.service can be used as a node",
        "db-n2.socket would restart",
        "guest.service stops together with",
    ] {
        assert!(output.contains(words), "{words}: {output}");
    }
    let drop_ins = "/run/systemd/system/db-n2.service.d";
    systemd.run(
        2,
        &format!("systemctl stop db-n2.socket; mkdir {drop_ins}; : > {drop_ins}/zzz-elenchus-00000000.conf"),
    );
    systemd.run(3, "systemctl stop guest");
    expect_refusal("db-{node}", &["another trial is using the unit db-n2.service"]);
    systemd.expect_restored(1, &["db-n1.service".to_owned()]);
}
