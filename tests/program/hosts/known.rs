//! A known system on the testbed's hosts, named on the command line.

use super::testbed::Testbed;
use super::trials::{begin_with, expect_nothing_left, has_etcd};
use crate::common::json;

super::on_hosts! {
    the_program_of_a_known_system_is_looked_up_on_the_hosts => looked_up_there, hosts = 2;
    no_command_touches_a_server_that_already_has_the_port => owners_server, hosts = 1;
    a_host_is_locked_until_its_trial_ends => locked, hosts = 1;
    #[ignore = "slow: the full suite runs it"]
    full_only_hosts_have_restarts_upgrades_members_threads_and_strict_disks => operated_there;
    #[ignore = "slow: the full suite runs it"]
    full_only_a_sql_script_is_confirmed_on_the_hosts => confirmed_there;
    #[ignore = "slow: the full suite runs it"]
    full_only_kafka_and_cassandra_run_on_the_hosts => jars_there;
}

fn operated_there(testbed: &Testbed) {
    if !has_etcd() {
        return;
    }
    let wrap = r#"cp "$(command -v etcd)" /var/tmp/copy &&
        printf '#!/bin/sh\n[ "$1" = --version ] && exec echo 99\n/var/tmp/copy "$@"\n' | install /dev/stdin /var/tmp/new"#;
    (1..=3).for_each(|host| assert!(testbed.shell(host, wrap).status.success()));
    let flags = "--hosts root@10.77.0.1,root@10.77.0.2,root@10.77.0.3 --upgrade-to /var/tmp/new --rate 30 --seed 1 \
                 --nemesis stop,threads,membership,power --strict-disk true --time-limit 160s --soft-time-limit 20s";
    let trial = begin_with(testbed, "--system=etcd", "operated", &Vec::from_iter(flags.split_whitespace()));
    let output = trial.child.wait_with_output().expect("a child process");
    let said = crate::common::text(&[output.stdout, output.stderr].concat());
    assert!(
        output.status.success() && said.contains("to `99`") && said.contains("the same members"),
        "{said}"
    );
    (1..=3).for_each(|host| expect_nothing_left(testbed, host));
}

fn jars_there(testbed: &Testbed) {
    for system in ["kafka", "cassandra"] {
        let Some(jars) = crate::systems::jars(system) else { continue };
        let flags = ["--hosts", "root@10.77.0.1,root@10.77.0.2,root@10.77.0.3", "--binary", &jars];
        let trial = begin_with(testbed, &format!("--system={system}"), system, &flags);
        let output = trial.child.wait_with_output().expect("a child process");
        assert!(output.status.success(), "{}", crate::common::text(&[output.stdout, output.stderr].concat()));
        (1..=3).for_each(|host| expect_nothing_left(testbed, host));
    }
}

fn confirmed_there(testbed: &Testbed) {
    if crate::systems::binary("postgres").is_none() {
        return;
    }
    let flags = "--hosts root@10.77.0.1 --variant write-skew --time-limit 3s --rate 0";
    let trial = begin_with(testbed, "--system=postgres", "sql", &flags.split(' ').collect::<Vec<_>>());
    let output = trial.child.wait_with_output().expect("a child process");
    let output = crate::common::text(&[output.stdout, output.stderr].concat());
    assert!(output.contains("write skew (G2-item): confirmed"), "{output}");
    expect_nothing_left(testbed, 1);
}

fn looked_up_there(testbed: &Testbed) {
    if !has_etcd() {
        return;
    }
    testbed.link_helper(1..=2, "root", elenchus_host::ssh::FOLDER);
    // Each host has its own /var/tmp, so this machine lacks the program.
    let link = "ln -s \"$(command -v etcd)\" /var/tmp/etcd-of-the-hosts";
    let run = |name| {
        let flags = "--hosts root@10.77.0.1,root@10.77.0.2 --binary /var/tmp/etcd-of-the-hosts \
                     --time-limit 2s --nemesis none --ok-min 1%";
        let trial = begin_with(testbed, "--system=etcd", name, &flags.split_whitespace().collect::<Vec<_>>());
        let output = trial.child.wait_with_output().expect("a child process");
        (output.status.code(), crate::common::text(&[output.stdout, output.stderr].concat()))
    };
    assert!(testbed.shell(1, link).status.success());
    let (code, output) = run("missing");
    assert!(code == Some(254) && output.contains("was not found on n2;"), "{output}");
    assert!(testbed.shell(2, link).status.success());
    let (code, output) = run("known");
    assert_eq!(code, Some(0), "{output}");
    let record = json(&testbed.folder.join("store/known/latest/trial.json"));
    assert!(record["server_version"].as_str().is_some_and(|version| version.contains("etcd")), "{record}");
    (1..=2).for_each(|i| expect_nothing_left(testbed, i));
}

/// Runs a command for etcd on n1, and returns its exit code and output.
fn for_etcd(testbed: &Testbed, words: &str) -> (Option<i32>, String) {
    let mut command = crate::common::program_command();
    command.args(words.split(' ')).arg("--nemesis=compact").args([
        "--system=etcd",
        "--hosts=root@10.77.0.1",
        "--ssh-private-key=user",
    ]);
    command.current_dir(&testbed.folder).env("HOME", testbed.folder.join("home")).env_remove("SSH_AUTH_SOCK");
    let output = command.output().expect("the program starts");
    (output.status.code(), crate::common::text(&[output.stdout, output.stderr].concat()))
}

fn owners_server(testbed: &Testbed) {
    if !has_etcd() {
        return;
    }
    testbed.link_helper([1], "root", elenchus_host::ssh::FOLDER);
    let start = "etcd --data-dir /tmp/own --listen-client-urls http://0.0.0.0:2379 \
                 --advertise-client-urls http://10.77.0.1:2379 >/dev/null 2>&1 &";
    testbed.shell(1, start);
    super::testbed::eventually("etcd is up", || testbed.shell(1, "etcdctl put customer 1").status.success());
    let state = || testbed.shell(1, "etcdctl get --prefix '' -w json; etcdctl member list").stdout;
    let before = state();
    for (words, expected) in [("doctor", 1), ("test", 255), ("campaign --count 1", 255)] {
        let (code, output) = for_etcd(testbed, words);
        assert!(code == Some(expected) && output.contains("already listens on"), "{words}: {output}");
    }
    assert_eq!(state(), before);
}

fn locked(testbed: &Testbed) {
    if !has_etcd() {
        return;
    }
    testbed.link_helper([1], "root", elenchus_host::ssh::FOLDER);
    let flags = ["--hosts=root@10.77.0.1", "--nemesis=none", "--time-limit=120s", "--rate", "30"];
    let mut first = begin_with(testbed, "--system=etcd", "first", &flags);
    first.wait_for_operations();
    for (words, expected) in [("doctor", 1), ("test", 255)] {
        let (code, output) = for_etcd(testbed, words);
        assert!(code == Some(expected) && output.contains("another trial is using"), "{words}: {output}");
    }
    crate::common::live::signal(first.child.id(), nix::sys::signal::Signal::SIGINT);
    let (_, output, _) = first.end();
    assert!(!output.contains("can connect to the servers"), "{output}");
    // This leaves no room for another copy of the helper, which the host no longer needs.
    let fill = "fallocate -l $(($(stat -f -c '%a * %S' /var/tmp) - 70 * 1024 * 1024)) /var/tmp/filler";
    crate::common::expect_code(&testbed.shell(1, fill), 0);
    let (code, output) = for_etcd(testbed, "doctor");
    assert_eq!(code, Some(0), "{output}");
}
