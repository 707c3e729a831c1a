//! Tests of the SSH client: results, and errors that name the host.

use super::roles;
use super::testbed::{PASSWORD, Testbed, address, eventually};
use crate::common::is_here;
use elenchus::plan::hosts::settings;
use elenchus_core::host::Host;
use elenchus_core::process::NodeId;
use elenchus_host::ssh::client::{Access, Config, LocalUser, Purpose, SshCause, SshError, SshHost};
use elenchus_systems::described::hosts::{Ssh, Trust, Variable};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Command, ExitCode, Stdio};
use std::time::{Duration, Instant};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};

super::on_hosts! {
    a_command_returns_its_exit_status_and_both_streams => commands, hosts = 1;
    long_output_is_truncated_and_counted => big_output, hosts = 1;
    a_deadline_ends_the_command_on_the_host_too => deadline, hosts = 1;
    a_blocked_connection_does_not_delay_healing => two_connections, hosts = 1;
    logins_by_key_agent_and_password => logins, hosts = 1;
    known_unknown_new_and_changed_host_keys => host_keys, hosts = 3;
    no_password_is_sent_to_a_host_whose_key_has_changed => changed_key, hosts = 3;
    commands_run_as_root_by_sudo => sudo, hosts = 1;
    a_host_is_reached_through_a_jump_host => jump, hosts = 2;
    folders_are_uploaded_and_downloaded_with_their_modes => folders, hosts = 1;
    a_file_is_replaced_atomically => replaced, hosts = 1;
    a_full_disk_is_reported => full_disk;
    a_stream_has_both_directions_and_a_reason_for_its_end => stream, hosts = 3;
    a_lost_network_link_is_an_error_in_time_and_the_host_comes_back => link, hosts = 3;
    a_killed_sshd_is_an_error_and_the_host_comes_back => dead_sshd;
    a_power_failure_is_an_error_and_the_host_comes_back => power;
    a_stopped_sshd_is_an_error_in_time => stopped_sshd, hosts = 2;
    all_hosts_are_called_in_parallel => in_parallel;
}

const LIMIT: Duration = Duration::from_secs(30);

fn block_on<T>(future: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.expect("a runtime").block_on(future)
}

fn access(testbed: &Testbed, i: usize, ssh: &Ssh) -> Access {
    let home = testbed.folder.join("home");
    let local = LocalUser { home: &home, user: "root", folder: &testbed.folder };
    Access::resolve(&testbed.node(i), &testbed.place(i), &settings(ssh), &Config::default(), &local)
        .expect("valid settings")
}

fn host(testbed: &Testbed, i: usize) -> SshHost {
    SshHost::new(access(testbed, i, &testbed.ssh()), false).expect("threads")
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

#[track_caller]
fn expect_host_named(error: &SshError, i: usize) {
    assert!(
        error.to_string().contains(&address(i)) && error.node == NodeId::new(&format!("n{i}")),
        "{error}"
    );
}

fn commands(testbed: &Testbed) {
    let host = host(testbed, 1);
    block_on(async {
        let output =
            host.run(Purpose::Work, "hostname; echo oops >&2; exit 7", LIMIT).await.expect("an answer");
        assert_eq!((output.code, output.signal.clone()), (Some(7), None));
        assert_eq!((text(&output.stdout), text(&output.stderr)), ("n1\n".into(), "oops\n".into()));
        assert_eq!(output.status_with_error(), "exited with code 7: oops");
        let killed = host.run(Purpose::Work, "kill -KILL $$", LIMIT).await.expect("an answer");
        assert!(killed.signal.as_deref() == Some("KILL") || killed.code == Some(137), "{killed:?}");
        let quoted = host.run(Purpose::Work, "printf %s \"it's\" '$HOME'", LIMIT).await.expect("an answer");
        assert_eq!(text(&quoted.stdout), "it's$HOME");
        let info = host.info(LIMIT).await.expect("an answer");
        assert_eq!((info.name.as_str(), info.uid, info.check_platform()), ("n1", 0, Ok(())));
    });
}

fn big_output(testbed: &Testbed) {
    block_on(async {
        let output =
            host(testbed, 1).run(Purpose::Work, "head -c 3000000 /dev/zero; echo x >&2", LIMIT).await;
        let output = output.expect("an answer");
        assert_eq!(
            (output.stdout.len(), output.dropped, output.stderr.len()),
            (1 << 20, 3_000_000 - (1 << 20), 2)
        );
    });
}

fn deadline(testbed: &Testbed) {
    let host = host(testbed, 1);
    block_on(async {
        host.connect(LIMIT).await.expect("the login succeeds");
        let began = Instant::now();
        let error = host.run(Purpose::Work, "sleep 61", Duration::from_secs(1)).await.expect_err("too slow");
        assert!(matches!(error.cause, SshCause::Deadline { .. }), "{error}");
        assert!(began.elapsed() < Duration::from_secs(5), "{:?}", began.elapsed());
        expect_host_named(&error, 1);
        assert!(error.to_string().contains("sleep 61"), "{error}");
        host.run(Purpose::Work, "true", LIMIT).await.expect("the host still works");
    });
    eventually("the command is gone", || !testbed.processes(1).iter().any(|line| line.contains("sleep 61")));
}

fn two_connections(testbed: &Testbed) {
    let host = host(testbed, 1);
    block_on(async {
        host.connect(LIMIT).await.expect("the login succeeds");
        let slow = host.run(Purpose::Work, "sleep 5", LIMIT);
        let quick = async {
            let began = Instant::now();
            host.run(Purpose::Heal, "true", LIMIT).await.expect("an answer");
            began.elapsed()
        };
        tokio::select! {
            _ = slow => panic!("healing waited for a slow command"),
            took = quick => assert!(took < Duration::from_secs(5)),
        }
    });
}

/// The output of another process of this binary that logs in with these options and this environment.
fn login(testbed: &Testbed, place: &str, options: &Ssh, env: &[(&str, &str)]) -> String {
    let options = serde_json::to_string(options).expect("plain");
    let (arguments, (variable, role)) = roles::role_command(testbed.test, &["login", place, &options]);
    let mut command = Command::new(&arguments[0]);
    command.args(&arguments[1..]).env(variable, role);
    command.env_remove("SSH_AUTH_SOCK").env("HOME", testbed.folder.join("home")).envs(env.iter().copied());
    let output = command.stdin(Stdio::null()).output().expect("this program");
    // The test runner also prints to standard output.
    text(&output.stderr).trim().to_owned()
}

/// The role of the process that [`login`] starts.
pub fn log_in(place: &str, options: &str) -> ExitCode {
    let options: Ssh = serde_json::from_str(options).expect("valid options");
    let home = std::path::PathBuf::from(std::env::var_os("HOME").expect("it was set"));
    let local = LocalUser { home: &home, user: "root", folder: Path::new("/mnt") };
    let place = place.parse().expect("a place");
    let access = Access::resolve(&NodeId::new("n1"), &place, &settings(&options), &Config::default(), &local)
        .expect("complete");
    let host = SshHost::new(access, false).expect("threads");
    match block_on(host.run(Purpose::Work, "id -un; echo ${SSH_CONNECTION%% *}", Duration::from_secs(20))) {
        Ok(output) => eprintln!("{}", output.text().replace('\n', " from ")),
        Err(error) => eprintln!("{error}"),
    }
    ExitCode::SUCCESS
}

fn logins(testbed: &Testbed) {
    let destination = |user: &str| format!("{user}@{}", address(1));
    let key = |name: &str| Ssh { key: Some(testbed.folder.join(name)), ..Ssh::default() };
    let logged_in_as = |user: &str| format!("{user} from 10.77.0.254");
    assert_eq!(login(testbed, &destination("root"), &key("user"), &[]), logged_in_as("root"));
    let other = login(testbed, &destination("root"), &key("other"), &[]);
    assert!(other.contains("login as `root` failed") && other.contains("/other"), "{other}");

    let locked = Ssh { passphrase: Some(Variable { env: "BED_PHRASE".into() }), ..key("locked") };
    assert_eq!(
        login(testbed, &destination("root"), &locked, &[("BED_PHRASE", "a passphrase")]),
        logged_in_as("root")
    );
    let wrong = login(testbed, &destination("root"), &locked, &[("BED_PHRASE", "a guess")]);
    assert!(wrong.contains("login as `root` failed") && !wrong.contains("guess"), "{wrong}");
    assert!(login(testbed, &destination("root"), &locked, &[]).contains("BED_PHRASE is not set"));

    let password = Ssh { password: Some(Variable { env: "BED_WORD".into() }), ..key("other") };
    assert_eq!(
        login(testbed, &destination("tester"), &password, &[("BED_WORD", PASSWORD)]),
        logged_in_as("tester")
    );
    let wrong = login(testbed, &destination("tester"), &password, &[("BED_WORD", "a guess")]);
    assert!(wrong.contains("the password was rejected") && !wrong.contains("guess"), "{wrong}");

    let socket = testbed.folder.join("agent");
    let socket = socket.to_str().expect("text");
    let mut agent = Command::new("ssh-agent");
    let mut agent = agent.args(["-D", "-a", socket]).stdout(Stdio::null()).spawn().expect("it is installed");
    eventually("the agent listens", || Path::new(socket).exists());
    assert!(
        login(testbed, &destination("root"), &Ssh::default(), &[("SSH_AUTH_SOCK", socket)])
            .contains("login as `root` failed")
    );
    let added =
        Command::new("ssh-add").arg(testbed.folder.join("user")).env("SSH_AUTH_SOCK", socket).output();
    assert!(added.expect("it is installed").status.success());
    let by_agent = login(testbed, &destination("root"), &Ssh::default(), &[("SSH_AUTH_SOCK", socket)]);
    agent.kill().and_then(|()| agent.wait()).expect("a child process");
    assert_eq!(by_agent, logged_in_as("root"));
}

fn host_keys(testbed: &Testbed) {
    let file = testbed.folder.join("met");
    let connect_with = |trust: Trust| {
        let ssh = Ssh { known_hosts_file: Some(file.clone()), known_hosts: Some(trust), ..testbed.ssh() };
        let host = SshHost::new(access(testbed, 2, &ssh), false).expect("threads");
        block_on(host.run(Purpose::Work, "true", LIMIT)).map(|_| ()).map_err(|e| e.to_string())
    };
    let unknown = connect_with(Trust::Check).expect_err("the key is unknown");
    assert!(
        unknown.contains("unknown") && unknown.contains("accept-new") && unknown.contains("n2"),
        "{unknown}"
    );
    assert!(!file.exists(), "nothing was kept");
    connect_with(Trust::Off).expect("any key will do");
    assert!(!file.exists(), "nothing was kept");
    connect_with(Trust::AcceptNew).expect("it is new");
    connect_with(Trust::Check).expect("it is known by now");
    let kept = fs::read_to_string(&file).expect("it was kept");
    let key = fs::read_to_string(testbed.folder.join("host3.pub")).expect("another host's");
    let other = format!("{} {}\n", address(2), key.rsplit_once(' ').expect("a comment").0);
    fs::write(&file, &other).expect("a writable file");
    for trust in [Trust::Check, Trust::AcceptNew] {
        let changed = connect_with(trust).expect_err("it is another key");
        assert!(changed.contains("CHANGED") && changed.contains("met:1"), "{changed}");
    }
    fs::write(&file, format!("@revoked {kept}")).expect("a writable file");
    assert!(connect_with(Trust::Check).expect_err("it is revoked").contains("REVOKED"));
    fs::write(&file, &kept).expect("a writable file");
    let hashed = Command::new("ssh-keygen").args(["-H", "-f"]).arg(&file).output().expect("it is installed");
    assert!(hashed.status.success() && fs::read_to_string(&file).expect("a file").starts_with("|1|"));
    connect_with(Trust::Check).expect("OpenSSH hid its name, and it is still known");
    for rest in ["met", "met.old"] {
        let _ = fs::remove_file(testbed.folder.join(rest));
    }
}

fn changed_key(testbed: &Testbed) {
    let write = |name: &str, text: &str| fs::write(testbed.folder.join(name), text).expect("a writable file");
    let read = |name: &str| fs::read_to_string(testbed.folder.join(name)).expect("a file");
    let attempts = || read("sshd2.log").matches("password for tester").count();
    let doctor = |known: &str| {
        write("met", &format!("{} {}", address(2), read(known)));
        let ssh =
            "key = 'other', password.env = 'BED_WORD', config = 'changed.conf', known-hosts-file = 'met'";
        let cluster = format!("hosts.n1 = 'tester@{}'\nssh = {{ {ssh}, known-hosts = 'off' }}", address(2));
        let client = "command = ['true']\nports.client = 7000\nclient.kind = 'redis'";
        write("changed.toml", &format!("nodes = 1\nnemesis = 'none'\n[cluster]\n{cluster}\n{client}"));
        let mut command = crate::common::program_command();
        command.args(["doctor", "changed.toml"]).current_dir(&testbed.folder).env_remove("SSH_AUTH_SOCK");
        let output = command.env("BED_WORD", "a guess").output().expect("the program");
        Vec::from_iter(text(&[output.stdout, output.stderr].concat()).split_whitespace()).join(" ")
    };
    // Only the `ssh` program knows the second setting.
    for config in ["", "IdentityAgent /nowhere"] {
        write("changed.conf", config);
        let before = attempts();
        let said = doctor("host3.pub");
        assert!(said.contains("CHANGED") && said.contains("the password was not sent"), "{config}: {said}");
        assert_eq!(said.contains("ssh-keygen -R"), !config.is_empty(), "{said}");
        assert_eq!(attempts(), before, "{config}");
        let said = doctor("host2.pub");
        assert!(!said.contains("CHANGED"), "{config}: {said}");
        eventually("the known host gets the password", || attempts() > before);
    }
    write("met", &format!("{} {}", address(2), read("host3.pub")));
    let by_key = Ssh {
        password: Some(Variable { env: "BED_WORD".into() }),
        known_hosts_file: Some(testbed.folder.join("met")),
        known_hosts: Some(Trust::Off),
        ..testbed.ssh()
    };
    let host = SshHost::new(access(testbed, 2, &by_key), false).expect("threads");
    block_on(host.run(Purpose::Work, "true", LIMIT)).expect("a key still logs in");
    fs::remove_file(testbed.folder.join("met")).expect("our own file");
}

/// Whether `sudo` is installed.
pub fn has_sudo() -> bool {
    is_here("sudo")
}

fn sudo(testbed: &Testbed) {
    if !has_sudo() {
        return;
    }
    let ssh = testbed.ssh();
    let home = testbed.folder.join("home");
    let local = LocalUser { home: &home, user: "tester", folder: &testbed.folder };
    let place = address(1).parse().expect("a place");
    let access = Access::resolve(&testbed.node(1), &place, &settings(&ssh), &Config::default(), &local)
        .expect("valid settings");
    let system = elenchus_host::ssh::system_host(access.clone(), true).expect("threads");
    let host = SshHost::new(access, true).expect("threads");
    block_on(async {
        let plain = host.run(Purpose::Work, "id -un", LIMIT).await.expect("an answer");
        assert_eq!(plain.text(), "tester");
        let root = host.run_as_root(Purpose::Work, "id -un; echo \"it's\" '$HOME'; exit 4", LIMIT).await;
        let root = root.expect("an answer");
        assert_eq!((root.text().as_str(), root.code), ("root\nit's $HOME", Some(4)));
        let mut stream = host.stream("id -un; echo ${1%% *}", LIMIT).await.expect("it starts");
        let mut output = String::new();
        stream.socket.read_to_string(&mut output).await.expect("an end");
        assert_eq!(output, "root\n10.77.0.254\n");
        let script = r#"cat /proc/[0-9]*/cmdline; echo "<$KEY>""#;
        let (argv, env) = (["sh", "-c", script].map(str::to_owned), [("KEY".into(), "open 'sesame".into())]);
        let ran = system.run_with_env(&argv, &env, "/".as_ref(), LIMIT).await.expect("an answer");
        let printed = text(&ran.stdout);
        assert!(printed.contains("sudo\0") && printed.contains("<open 'sesame>"), "{printed}");
        assert_eq!(printed.matches("sesame").count(), 1, "{printed}");
    });
    testbed.shell(1, "rm /etc/sudoers.d/tester");
    let refused = block_on(host.run_as_root(Purpose::Work, "true", LIMIT)).expect("an answer");
    assert!(
        !refused.is_success() && refused.status_with_error().contains("password"),
        "{}",
        refused.status_with_error()
    );
    testbed.shell(
        1,
        "echo 'tester ALL=(ALL) NOPASSWD: ALL' > /etc/sudoers.d/tester; chmod 440 /etc/sudoers.d/tester",
    );
}

fn jump(testbed: &Testbed) {
    let ssh = Ssh { jump: Some(format!("root@{}", address(1))), ..testbed.ssh() };
    let host = SshHost::new(access(testbed, 2, &ssh), false).expect("threads");
    block_on(async {
        let output =
            host.run(Purpose::Work, "hostname; echo ${SSH_CONNECTION%% *}", LIMIT).await.expect("an answer");
        assert_eq!(output.text(), "n2\n10.77.0.1");
        let data = vec![7; 3_000_000];
        host.write(Path::new("/var/tmp/jumped"), data.clone(), 0o600, LIMIT).await.expect("there is room");
        let here = testbed.folder.join("jumped");
        host.download(Path::new("/var/tmp/jumped"), &here, LIMIT).await.expect("it is there");
        assert!(fs::read(&here).expect("it came") == data, "it came back as it went");
        host.run(Purpose::Work, "rm /var/tmp/jumped", LIMIT).await.expect("an answer");
    });
    testbed.kill_sshd(1);
    let began = Instant::now();
    let error =
        block_on(host.run(Purpose::Work, "true", Duration::from_secs(3))).expect_err("the way is gone");
    assert!(began.elapsed() < Duration::from_secs(8), "{:?}", began.elapsed());
    expect_host_named(&error, 2);
}

fn folders(testbed: &Testbed) {
    let from = testbed.folder.join("from");
    fs::create_dir_all(from.join("inner/empty")).expect("a writable folder");
    fs::write(from.join("inner/data"), vec![42; 2_500_000]).expect("a writable file");
    fs::write(from.join("a name with 'quotes'"), "x").expect("a writable file");
    fs::set_permissions(from.join("inner/data"), fs::Permissions::from_mode(0o751)).expect("a writable file");
    let host = host(testbed, 1);
    block_on(async {
        host.upload(&from, Path::new("/var/tmp/there"), LIMIT).await.expect("there is room");
        let output =
            host.run(Purpose::Work, "cd /var/tmp/there; find . -type f; stat -c %a inner/data", LIMIT).await;
        let output = output.expect("an answer").text();
        assert!(output.contains("./a name with 'quotes'") && output.ends_with("751"), "{output}");
        assert!(!output.contains("part-"), "{output}");
        host.download(Path::new("/var/tmp/there"), &testbed.folder.join("back"), LIMIT)
            .await
            .expect("it is there");
        let none = host.download(Path::new("/var/tmp/nowhere"), &testbed.folder.join("x"), LIMIT).await;
        let none = none.expect_err("there is nothing");
        assert!(none.to_string().contains("/var/tmp/nowhere"), "{none}");
        expect_host_named(&none, 1);
    });
    assert!(fs::read(testbed.folder.join("back/inner/data")).expect("it came") == vec![42; 2_500_000]);
    assert!(testbed.folder.join("back/inner/empty").is_dir());
}

fn replaced(testbed: &Testbed) {
    let host = host(testbed, 1);
    let (path, missing) = (Path::new("/var/tmp/once"), Path::new("/var/tmp/no/such/folder"));
    block_on(async {
        for content in ["first", "second"] {
            host.write(path, content.into(), 0o640, LIMIT).await.expect("there is room");
            let output =
                host.run(Purpose::Work, "cat /var/tmp/once; stat -c ' %a' /var/tmp/once", LIMIT).await;
            assert_eq!(output.expect("an answer").text(), format!("{content} 640"));
        }
        let error = host.write(missing, vec![1], 0o600, LIMIT).await.expect_err("no folder");
        assert!(error.to_string().contains("no such file"), "{error}");
        let over = host.write(Path::new("/var/tmp"), vec![1], 0o600, LIMIT).await.expect_err("a folder");
        expect_host_named(&over, 1);
    });
    assert!(text(&testbed.shell(1, "ls /var/tmp /var").stdout).find("part-").is_none());
}

fn full_disk(testbed: &Testbed) {
    let host = host(testbed, 4);
    block_on(async {
        host.write(Path::new("/var/tmp/kept"), b"old".to_vec(), 0o600, LIMIT).await.expect("there is room");
        testbed.fill_disk(4);
        let error = host.write(Path::new("/var/tmp/kept"), vec![1; 1 << 20], 0o600, LIMIT).await;
        let error = error.expect_err("there is no room");
        assert!(
            matches!(error.cause, SshCause::Full(_)) && error.to_string().contains("/var/tmp/kept"),
            "{error}"
        );
        expect_host_named(&error, 4);
        testbed.empty_disk(4);
        let kept =
            host.run(Purpose::Work, "cat /var/tmp/kept; ls /var/tmp", LIMIT).await.expect("an answer").text();
        assert!(kept.starts_with("old") && !kept.contains("part-"), "{kept}");
    });
}

fn stream(testbed: &Testbed) {
    let host = host(testbed, 3);
    block_on(async {
        let mut stream = host.stream("echo ready; exec cat", LIMIT).await.expect("it starts");
        let (reader, mut writer) = stream.socket.split();
        let mut lines = BufReader::new(reader).lines();
        assert_eq!(lines.next_line().await.expect("a line").as_deref(), Some("ready"));
        let long = "x".repeat(300_000);
        for line in ["one", &long, "three"] {
            writer.write_all(format!("{line}\n").as_bytes()).await.expect("it listens");
            assert!(lines.next_line().await.expect("a line").as_deref() == Some(line));
        }
        testbed.kill_sshd(3);
        assert_eq!(lines.next_line().await.unwrap_or(None), None);
        eventually("the reason is known", || stream.ended.why().is_some());
        testbed.start_sshd(3);
        let mut failing = host.stream("echo no such thing >&2; exit 3", LIMIT).await.expect("it starts");
        let mut rest = vec![];
        failing.socket.read_to_end(&mut rest).await.expect("an end");
        eventually("the reason is known", || failing.ended.why().is_some());
        assert!(failing.ended.why().expect("it ended").contains("no such thing"));
        drop(host.stream("sleep 62; cat", LIMIT).await.expect("it starts"));
    });
}

fn link(testbed: &Testbed) {
    let host = host(testbed, 3);
    block_on(async {
        host.connect(LIMIT).await.expect("the login succeeds");
        let mut stream = host.stream("exec cat", LIMIT).await.expect("it starts");
        let began = Instant::now();
        let pulled = async {
            tokio::time::sleep(Duration::from_millis(300)).await;
            testbed.set_link(3, false);
            assert!(testbed.shell(3, "touch /tmp/cut").status.success());
        };
        // The command answers in time, but only once the link is down.
        let command = "until rm /tmp/cut 2>/dev/null; do sleep 0.1; done; echo done";
        let asked = host.run(Purpose::Work, command, Duration::from_secs(4));
        let (asked, ()) = tokio::join!(asked, pulled);
        let error = asked.expect_err("no answer");
        assert!(began.elapsed() < Duration::from_secs(8), "{:?}", began.elapsed());
        expect_host_named(&error, 3);
        let again = host.run(Purpose::Work, "true", Duration::from_secs(2)).await.expect_err("no answer");
        assert!(began.elapsed() < Duration::from_secs(14), "{:?}", began.elapsed());
        expect_host_named(&again, 3);
        let mut buffer = [0; 1];
        let end = tokio::time::timeout(Duration::from_secs(25), stream.socket.read(&mut buffer)).await;
        assert_eq!(end.expect("the stream ends in time").unwrap_or(0), 0);
        testbed.set_link(3, true);
        for purpose in [Purpose::Work, Purpose::Heal] {
            let healed = host.run(purpose, "echo back", LIMIT).await.expect("it is back");
            assert_eq!(healed.text(), "back");
        }
    });
}

fn dead_sshd(testbed: &Testbed) {
    let host = host(testbed, 5);
    block_on(async {
        host.connect(LIMIT).await.expect("the login succeeds");
        testbed.kill_sshd(5);
        let began = Instant::now();
        let error = host.run(Purpose::Work, "true", Duration::from_secs(2)).await.expect_err("no server");
        assert!(began.elapsed() < Duration::from_secs(6), "{:?}", began.elapsed());
        assert!(error.to_string().contains("refused"), "{error}");
        expect_host_named(&error, 5);
        testbed.start_sshd(5);
        host.run(Purpose::Work, "true", LIMIT).await.expect("it is back");
    });
}

fn power(testbed: &Testbed) {
    let host = host(testbed, 5);
    block_on(async {
        host.connect(LIMIT).await.expect("the login succeeds");
        let off = async {
            tokio::time::sleep(Duration::from_millis(500)).await;
            testbed.power_off(5);
        };
        let (asked, ()) = tokio::join!(host.run(Purpose::Work, "sleep 20", Duration::from_secs(5)), off);
        expect_host_named(&asked.expect_err("it is off"), 5);
        let error = host.run(Purpose::Work, "true", Duration::from_secs(2)).await.expect_err("it is off");
        expect_host_named(&error, 5);
        testbed.power_on(5);
        let output = host.run(Purpose::Work, "hostname", LIMIT).await.expect("it is back");
        assert_eq!(output.text(), "n5");
    });
}

fn stopped_sshd(testbed: &Testbed) {
    testbed.stop_sshd(2);
    let began = Instant::now();
    let error = block_on(host(testbed, 2).connect(Duration::from_secs(2))).expect_err("no answer");
    assert!(began.elapsed() < Duration::from_secs(6), "{:?}", began.elapsed());
    expect_host_named(&error, 2);
}

fn in_parallel(testbed: &Testbed) {
    block_on(async {
        let mut asked = tokio::task::JoinSet::new();
        for i in 1..=5 {
            let host = host(testbed, i);
            asked.spawn(async move {
                host.run(Purpose::Work, "hostname", LIMIT).await.expect("an answer").text()
            });
        }
        let mut names = asked.join_all().await;
        names.sort();
        assert_eq!(names, ["n1", "n2", "n3", "n4", "n5"]);
    });
}
