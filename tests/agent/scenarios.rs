//! The scenarios for agents. Each is the body of a controller whose nodes are hosts.

use crate::needs;
use crate::testbed::{LIMIT, SHORT_LIMIT, Testbed, eventually, try_ask, wait_for_exit};
use elenchus_core::fault::{ClockFault, DiskFault, FaultId, FileDamage, Limit, Loss, PacketFault};
use elenchus_core::random::Seed;
use elenchus_host::agent::protocol::VERSION;
use elenchus_host::agent::{AgentHost, AgentMachines, Availability, Connect, Step};
use elenchus_host::local::{LocalTestbed, Spawn, Status};
use elenchus_host::machines::{DataFolder, Machines, NodeAction};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use std::cell::Cell;
use std::fs;
use std::net::IpAddr;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

type Scenario = (&'static str, fn(LocalTestbed, &Path));

/// All scenarios, by name. They start in this order, so those that wait for a time limit or a lease come first.
pub const SCENARIOS: &[Scenario] = &[
    ("faults_of_a_killed_agent_are_undone", |g, f| Testbed::run(g, f, killed)),
    ("invalid_and_missing_requests_affect_no_other_connection", |g, f| Testbed::run(g, f, garbage)),
    ("everything_is_undone_when_the_lease_ends", |g, f| Testbed::run(g, f, lease)),
    ("disk_faults_are_healed_and_the_disk_unmounted", |g, f| Testbed::run(g, f, disks)),
    ("an_agent_that_is_silent_for_a_lease_is_lost", |g, f| Testbed::run(g, f, lost)),
    ("random_requests_leave_nothing_1", |g, f| Testbed::run(g, f, async |it| sequence(it, 0).await)),
    ("random_requests_leave_nothing_2", |g, f| Testbed::run(g, f, async |it| sequence(it, 1).await)),
    ("random_requests_leave_nothing_3", |g, f| Testbed::run(g, f, async |it| sequence(it, 2).await)),
    ("a_full_disk_is_reported_and_everything_undone", |g, f| Testbed::run(g, f, full_disk)),
    ("links_are_cut_with_iptables", |g, f| Testbed::run(g, f, iptables)),
    ("cuts_are_directed_healed_and_counted", |g, f| Testbed::run(g, f, links)),
    ("packet_faults_by_netem_last_until_healed", |g, f| Testbed::run(g, f, by_netem)),
    ("packet_faults_last_until_healed", |g, f| Testbed::run(g, f, packets)),
    ("nodes_are_started_paused_resumed_and_killed", |g, f| Testbed::run(g, f, nodes)),
    ("lost_connections_are_opened_again", |g, f| Testbed::run(g, f, connections)),
    ("files_and_programs_of_an_installation", |g, f| Testbed::run(g, f, installation)),
    ("slow_services_do_not_delay_other_requests", |g, f| Testbed::run(g, f, slow_services)),
];

/// A lease whose end a test waits for. It begins when the agent starts, so it must last until the other agent
/// has started too, also on a busy machine.
const SHORT_LEASE: &str = "4s";

fn expect_ok<T>(result: Result<T, elenchus_core::outcome::Cause>) {
    result.unwrap_or_else(|cause| panic!("{}", cause.0));
}

fn error<T: std::fmt::Debug>(result: Result<T, elenchus_core::outcome::Cause>) -> String {
    result.expect_err("it is refused").0.into_owned()
}

fn signal(pid: i32, signal: Signal) {
    kill(Pid::from_raw(pid), signal).unwrap();
}

async fn start_both(testbed: &Testbed, machines: &AgentMachines) {
    for place in [0, 1] {
        expect_ok(machines.start(&testbed.nodes[place], &testbed.toy(place)).await);
        eventually("the node listens", || try_ask(testbed.address(place), "ping", LIMIT).is_some());
    }
}

/// Starts agents and toys on both hosts, and connects to them.
async fn start_all(testbed: &Testbed, lease: &str) -> AgentMachines {
    tokio::join!(testbed.serve(0, lease, &[]), testbed.serve(1, lease, &[]));
    let machines = testbed.open().await.unwrap();
    start_both(testbed, &machines).await;
    machines
}

async fn end(testbed: &Testbed, machines: AgentMachines) {
    assert_eq!(machines.end().await, []);
    for place in [0, 1] {
        testbed.wait_until_clean(place).await;
    }
}

async fn nodes(testbed: &Testbed) {
    let machines = start_all(testbed, "60s").await;
    let mut exits = machines.exits().expect("they are taken once");
    assert!(machines.exits().is_none());
    let (n1, n2) = (&testbed.nodes[0], &testbed.nodes[1]);
    let hello = machines.hello(n1).unwrap();
    assert_eq!(hello.nodes, std::slice::from_ref(n1));
    assert!(matches!(hello.features["partition"], Availability::Yes(_)), "{hello:?}");
    assert!(hello.features.contains_key("clock"), "{hello:?}");

    expect_ok(machines.start(n1, &testbed.toy(0)).await);
    expect_ok(machines.act(n1, NodeAction::Pause).await);
    expect_ok(machines.act(n1, NodeAction::Pause).await);
    assert_eq!(try_ask(testbed.address(0), "ping", SHORT_LIMIT), None);
    expect_ok(machines.act(n1, NodeAction::Resume).await);
    assert_eq!(testbed.ask(0, "ping"), "pong");

    expect_ok(machines.act(n1, NodeAction::Kill).await);
    expect_ok(machines.act(n1, NodeAction::Kill).await);
    let exit = exits.recv().await.unwrap();
    assert_eq!((&exit.node, exit.status, exit.expected), (n1, Status::Killed(9), true));
    assert!(error(machines.act(n1, NodeAction::Pause).await).contains("n1"));
    expect_ok(machines.start(n1, &testbed.toy(0)).await);
    eventually("the node listens", || try_ask(testbed.address(0), "ping", LIMIT).is_some());

    // It exits by itself, so the exit is not expected.
    assert_eq!(try_ask(testbed.address(1), "exit 3", LIMIT), None);
    let exit = exits.recv().await.unwrap();
    assert_eq!((&exit.node, exit.status, exit.expected), (n2, Status::Exited(3), false));

    // Errors name the node and the reason.
    let spawn = Spawn { argv: vec!["/no/such/program".into()], ..testbed.toy(1) };
    let refusal = error(machines.start(n2, &spawn).await);
    assert!(refusal.contains("n2") && refusal.contains("/no/such/program"), "{refusal}");
    let spawn = Spawn { user: Some("no-such-user-here".into()), ..testbed.toy(1) };
    assert!(error(machines.start(n2, &spawn).await).contains("no-such-user-here"));
    assert!(error(machines.act(&testbed.nodes[2], NodeAction::Kill).await).contains("n3"));
    // The fault changes the clock of the node's processes, if possible; the host's clock was not requested.
    match machines.act(n1, NodeAction::ClockFault(Some(ClockFault::Bump { delta_ms: 5 }))).await {
        Ok(_) => drop(machines.act(n1, NodeAction::ClockFault(None)).await.expect("the clock is corrected")),
        Err(cause) => assert!(cause.0.contains("n1"), "{}", cause.0),
    }
    let limit = Some(Limit::Cpu { percent: 50 });
    match &hello.features["resources"] {
        Availability::Yes(_) => {
            machines.act(n1, NodeAction::Limit(limit)).await.unwrap();
            machines.act(n1, NodeAction::Limit(None)).await.unwrap();
        }
        Availability::No(_) => {
            assert!(error(machines.act(n1, NodeAction::Limit(limit)).await).contains("n1"))
        }
    }
    let loss = PacketFault::Loss { percent: 30 };
    assert!(error(machines.act(&testbed.nodes[2], NodeAction::PacketFault(Some(loss))).await).contains("n3"));

    // A node's output is in its host's agent folder, whatever path the controller gives.
    let log = testbed.agent_folder(0).join("logs/n1/output.log");
    assert!(log.is_file(), "{}", log.display());
    end(testbed, machines).await;
}

async fn links(testbed: &Testbed) {
    cuts(testbed, &[]).await;
}

async fn iptables(testbed: &Testbed) {
    if !needs::is_here("iptables") || !needs::is_here("ip6tables") {
        return;
    }
    // The rules of a scenario are in its own network namespace, so other tests are not affected.
    let output = testbed.run_on(0, &["iptables", "-w", "5", "-N", "trial-of-iptables"]).await;
    if !output.is_empty() {
        // In a user namespace `iptables` may not be able to take its lock.
        return crate::needs::skip("privileges", &format!("iptables does not work here: {output}"));
    }
    cuts(testbed, &["--filter", "iptables"]).await;
    let output = testbed.run_on(0, &["iptables", "-w", "5", "-S"]).await;
    assert!(output.contains("trial-of-iptables"), "other chains stay: {output}");
    assert!(!output.contains("elenchus-"), "{output}");
    let output = testbed.run_on(1, &["ip6tables", "-w", "5", "-S"]).await;
    assert!(!output.contains("elenchus-"), "{output}");
}

async fn cuts(testbed: &Testbed, filter: &[&str]) {
    testbed.serve(0, "60s", filter).await;
    testbed.serve(1, "60s", filter).await;
    testbed.serve(2, "60s", filter).await;
    // The agent of n3 gets the address of n1 as the controller's.
    let n1 = testbed.address(0).ip();
    let third = AgentHost { work: testbed.connect(2, n1), heal: testbed.connect(2, n1), ..testbed.host(2) };
    // Rules are made for both versions of IP, although the test sends IPv4 only.
    let mut first = testbed.host(0);
    first.addresses.push("fd00::1".parse().unwrap());
    let machines = AgentMachines::open(vec![first, testbed.host(1), third]).await.unwrap();
    start_both(testbed, &machines).await;
    testbed.expect_connected();
    let tell = |from, to, word: &str| {
        assert_eq!(testbed.ask(from, &format!("send-word {} {word}", testbed.address(to))), "sent");
    };
    let has_heard = |node, word: &str| testbed.ask(node, "notes").split(',').any(|heard| heard == word);
    tell(0, 1, "before");
    tell(1, 0, "before");
    eventually("words arrive", || has_heard(0, "before") && has_heard(1, "before"));

    // Only one direction is cut: messages of n2 arrive, those of n1 do not.
    expect_ok(machines.cut(FaultId(1), &[testbed.link(0, 1)]).await);
    tell(0, 1, "held-back");
    tell(1, 0, "let-through");
    eventually("the other way is open", || has_heard(0, "let-through"));
    assert!(!has_heard(1, "held-back"));
    assert!(testbed.dial(0, 1).starts_with("cut"));
    assert!(machines.mend(FaultId(1)).await.unwrap().count > 0);
    eventually("what was held back arrives", || has_heard(1, "held-back"));
    testbed.expect_connected();

    // If two faults cut a link, it is restored by the last one that is healed. The controller is never cut
    // off.
    let both = [testbed.link(0, 1), testbed.link(1, 0)];
    expect_ok(machines.cut(FaultId(2), &both).await);
    expect_ok(machines.cut(FaultId(3), &both[..1]).await);
    assert!(testbed.dial(1, 0).starts_with("cut"));
    assert!(machines.mend(FaultId(2)).await.unwrap().count > 0);
    assert!(testbed.dial(0, 1).starts_with("cut"));
    assert!(machines.mend(FaultId(3)).await.unwrap().count > 0);
    assert_eq!(machines.mend(FaultId(3)).await.unwrap().count, 0);
    testbed.expect_connected();

    // By resets, if the filter supports them: connecting fails at once.
    match machines.reset(FaultId(6), &both).await {
        Ok(()) => {
            assert!(testbed.dial(0, 1).contains("refused"), "{}", testbed.dial(0, 1));
            // The earlier connection still exists, although no data is sent on it.
            if elenchus_host::local::connections::probe().is_ok() {
                let lasts = format!("is-open {}", testbed.address(1));
                eventually("the idle connection ends", || testbed.ask(0, &lasts) == "false");
            }
            assert!(machines.mend(FaultId(6)).await.unwrap().count > 0);
        }
        Err(cause) => {
            assert!(filter.contains(&"iptables") && cause.0.contains("requires nftables"), "{}", cause.0)
        }
    }
    testbed.expect_connected();

    // A cut that includes the controller's connection is refused, and the other links of the same request are
    // restored.
    let refusal = error(machines.cut(FaultId(4), &[testbed.link(0, 1), testbed.link(0, 2)]).await);
    assert!(refusal.contains("n3") && refusal.contains("the controller connects from"), "{refusal}");
    testbed.expect_connected();
    let loss = Some(PacketFault::Loss { percent: 100 });
    let refusal = error(machines.act(&testbed.nodes[2], NodeAction::PacketFault(loss)).await);
    assert!(refusal.contains("n3") && refusal.contains("the controller connects from"), "{refusal}");
    let refusal = error(machines.cut(FaultId(4), &[testbed.link(1, 1)]).await);
    assert!(refusal.contains("n2") && refusal.contains("itself"), "{refusal}");
    assert_eq!(machines.mend(FaultId(4)).await.unwrap().count, 0);

    // A trial may end with links cut.
    expect_ok(machines.cut(FaultId(5), &both).await);
    end(testbed, machines).await;
    testbed.wait_until_clean(2).await;
}

async fn packets(testbed: &Testbed) {
    let machines = start_all(testbed, "60s").await;
    let (n1, loss) = (&testbed.nodes[0], Some(PacketFault::Loss { percent: 100 }));
    if let Availability::No(reason) = &machines.hello(n1).unwrap().features["packets"] {
        crate::needs::skip("privileges", &format!("packet faults are not possible here: {reason}"));
        assert!(error(machines.act(n1, NodeAction::PacketFault(loss)).await).contains("n1"));
        return end(testbed, machines).await;
    }
    testbed.expect_connected();
    assert_eq!(machines.act(n1, NodeAction::PacketFault(loss)).await.unwrap().affected().unwrap().count, 0);
    assert!(testbed.dial(1, 0).starts_with("cut"));
    // The controller is not affected, and a second fault replaces the first.
    assert_eq!(testbed.ask(0, "ping"), "pong");
    let late = Some(PacketFault::Delay { ms: 100, jitter_ms: 0 });
    assert!(machines.act(n1, NodeAction::PacketFault(late)).await.unwrap().affected().unwrap().count > 0);
    let began = Instant::now();
    assert_eq!(testbed.ask(1, &format!("dial-patiently {}", testbed.address(0))), "reached");
    assert!(began.elapsed() >= Duration::from_millis(100));
    assert!(machines.act(n1, NodeAction::PacketFault(None)).await.unwrap().affected().unwrap().count > 0);
    assert_eq!(machines.act(n1, NodeAction::PacketFault(None)).await.unwrap().affected().unwrap().count, 0);
    testbed.expect_connected();
    // A trial may end during a packet fault.
    machines.act(n1, NodeAction::PacketFault(loss)).await.unwrap();
    end(testbed, machines).await;
    assert!(testbed.log(0).contains("undone: Node(NodeId(\"n1\"), Packets)"), "{}", testbed.log(0));
}

/// Faults that the kernel causes by itself last after the agent was killed, until `heal`.
async fn by_netem(testbed: &Testbed) {
    packets(testbed).await;
    let machines = start_all(testbed, "60s").await;
    let (n1, loss) = (&testbed.nodes[0], Some(PacketFault::Loss { percent: 100 }));
    if let Availability::No(_) = &machines.hello(n1).unwrap().features["packets"] {
        return end(testbed, machines).await;
    }
    // Corrupted packets must not arrive, although the network card verified their checksums before the
    // corruption.
    machines.act(n1, NodeAction::PacketFault(Some(PacketFault::Corrupt { percent: 100 }))).await.unwrap();
    assert!(testbed.dial(1, 0).starts_with("cut"));
    assert!(machines.act(n1, NodeAction::PacketFault(loss)).await.unwrap().affected().unwrap().count > 0);
    testbed.kill_both(0);
    assert_eq!(testbed.ask(1, "ping"), "pong");
    let output = testbed.agent(0, &["heal"]).await;
    assert!(output.contains("Device"), "{output}");
    drop(machines);
    let output = testbed.agent(1, &["heal", "--end"]).await;
    assert!(output.contains("\"healed\""), "{output}");
    for place in [0, 1] {
        testbed.wait_until_clean(place).await;
    }
    let machines = start_all(testbed, "60s").await;
    testbed.expect_connected();
    end(testbed, machines).await;
}

async fn lease(testbed: &Testbed) {
    let machines = start_all(testbed, SHORT_LEASE).await;
    // The lease is renewed automatically, for longer than its duration.
    let began = Instant::now();
    while began.elapsed() < Duration::from_secs(5) {
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    assert_eq!(machines.lost(), None);
    expect_ok(machines.cut(FaultId(1), &[testbed.link(0, 1), testbed.link(1, 0)]).await);
    expect_ok(machines.act(&testbed.nodes[0], NodeAction::Pause).await);
    assert_eq!(testbed.ask(1, "daemon"), "started");
    assert_ne!(testbed.rules(0).await, Some(vec![]));
    drop(machines);
    for place in [0, 1] {
        testbed.wait_until_clean(place).await;
        let log = testbed.log(place);
        assert!(log.contains("no request for 4s"), "{log}");
        assert!(log.contains("undone: Cut") && log.contains("ended: n"), "{log}");
    }
    assert!(testbed.log(0).contains("undone: Node(NodeId(\"n1\"), Paused)"));

    // New agents can start in the same folders.
    let machines = start_all(testbed, "60s").await;
    end(testbed, machines).await;
}

/// The controller gives up on an agent that has not answered for a whole lease.
async fn lost(testbed: &Testbed) {
    let machines = start_all(testbed, SHORT_LEASE).await;
    signal(testbed.agent_pid(1), Signal::SIGKILL);
    let deadline = Instant::now() + Duration::from_secs(30);
    while machines.lost().is_none() && Instant::now() < deadline {
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    assert!(machines.lost().is_some_and(|why| why.contains("n2")));
    drop(machines);
    for place in [0, 1] {
        testbed.wait_until_clean(place).await;
    }
}

async fn killed(testbed: &Testbed) {
    let both = [testbed.link(0, 1), testbed.link(1, 0)];
    // Agent and supervisor are killed together: the rules stay until `heal` removes them, and the node ends
    // with all its processes.
    let machines = start_all(testbed, "60s").await;
    expect_ok(machines.cut(FaultId(1), &both).await);
    assert_eq!(testbed.ask(0, "daemon"), "started");
    let agent = testbed.agent_pid(0);
    let output = testbed.agent(0, &["heal"]).await;
    assert!(output.contains(&format!("\"running\":{{\"pid\":{agent}}}")), "{output}");
    let before = testbed.running_toys().len();
    testbed.kill_both(0);
    eventually("the node and its daemon are gone", || testbed.running_toys().len() == before - 2);
    assert_ne!(testbed.rules(0).await, Some(vec![]));
    let refusal = error(machines.act(&testbed.nodes[0], NodeAction::Pause).await);
    assert!(refusal.contains("n1") && refusal.contains("no answer"), "{refusal}");
    let output = testbed.agent(0, &["heal"]).await;
    assert!(output.contains("\"undone\":[\"Tables"), "{output}");
    testbed.expect_no_rules(0).await;
    assert!(testbed.agent(0, &["heal"]).await.contains("\"already\""));

    // Only the agent of the other host is killed: its supervisor heals.
    signal(testbed.agent_pid(1), Signal::SIGKILL);
    testbed.wait_until_clean(1).await;
    let log = testbed.log(1);
    assert!(log.contains("killed by signal 9") && log.contains("undone: Tables"), "{log}");
    drop(machines);

    // Only the supervisor is killed: the agent heals, and ends daemons too. Then a new agent can start in the
    // same folder.
    let machines = start_all(testbed, "60s").await;
    expect_ok(machines.cut(FaultId(1), &both).await);
    assert_eq!(testbed.ask(0, "daemon"), "started");
    signal(testbed.supervisor_pid(0), Signal::SIGKILL);
    // SIGTERM ends an agent like a request does.
    signal(testbed.agent_pid(1), Signal::SIGTERM);
    for place in [0, 1] {
        testbed.wait_until_clean(place).await;
    }
    assert!(testbed.log(1).contains("SIGTERM"), "{}", testbed.log(1));
    drop(machines);

    // An agent can start after another was killed without healing. `heal --end` ends a running agent.
    testbed.serve(0, "60s", &[]).await;
    testbed.kill_both(0);
    testbed.serve(0, "60s", &[]).await;
    let output = testbed.agent(0, &["serve", "--node", "n1"]).await;
    assert!(output.contains("\"already\":true"), "{output}");
    let output = testbed.agent(0, &["heal", "--end"]).await;
    assert!(output.contains("\"healed\""), "{output}");
    testbed.wait_until_clean(0).await;
}

/// Whether this process is root outside of any user namespace.
fn is_root() -> bool {
    fs::read_to_string("/proc/self/uid_map").unwrap().split_whitespace().nth(2) != Some("1")
}

/// An agent on the first host with a disk mounted over the data folder; `None`, with a message, if that is
/// not possible.
async fn with_data_disk(testbed: &Testbed, lease: &str) -> Option<AgentMachines> {
    testbed.serve(0, lease, &[]).await;
    let machines = AgentMachines::open(vec![testbed.host(0)]).await.unwrap();
    let node = &testbed.nodes[0];
    let data = DataFolder {
        path: testbed.data(0),
        ails: true,
        strictness: Default::default(),
        is_damaged: true,
        seed: Seed(7),
    };
    let stored = machines.store(node, &data).await;
    if let Availability::No(why) = &machines.hello(node).unwrap().features["disk"] {
        let refusal = stored.unwrap_err().to_string();
        assert!(refusal.contains("n1") && !testbed.has_disk(0), "{refusal}");
        assert!(!is_root() || !needs::required("fuse"), "ELENCHUS_REQUIRE names fuse, but {why}");
        crate::needs::skip("privileges", &format!("disk faults are not possible here: {why}"));
        end_first(testbed, machines).await;
        return None;
    }
    assert_eq!((stored, testbed.has_disk(0)), (Ok(()), true));
    // A second call changes nothing.
    machines.store(node, &data).await.unwrap();
    Some(machines)
}

async fn end_first(testbed: &Testbed, machines: AgentMachines) {
    assert_eq!(machines.end().await, []);
    testbed.wait_until_clean(0).await;
    assert!(!testbed.has_disk(0));
}

async fn disks(testbed: &Testbed) {
    let Some(machines) = with_data_disk(testbed, "60s").await else { return };
    let (node, data) = (&testbed.nodes[0], testbed.data(0));
    fs::write(data.join("early"), "kept").unwrap();
    expect_ok(machines.settle().await);
    fs::write(data.join("late"), "lost").unwrap();
    let lost = machines.act(node, NodeAction::PowerOff(Loss::Unsynced)).await.unwrap().lost().unwrap();
    assert_eq!((lost.bytes, lost.files), (4, 1));
    assert_eq!(fs::read(data.join("early")).unwrap(), b"kept");
    assert_eq!(fs::read(data.join("late")).unwrap(), b"");
    assert_eq!(
        machines
            .act(node, NodeAction::DiskFault(Some(DiskFault::Full)))
            .await
            .unwrap()
            .affected()
            .unwrap()
            .count,
        0
    );
    assert!(fs::write(data.join("more"), "more").is_err());
    assert!(machines.act(node, NodeAction::DiskFault(None)).await.unwrap().affected().unwrap().count > 0);
    let output =
        machines.act(node, NodeAction::Damage(FileDamage::Rollback)).await.unwrap().damaged().unwrap();
    assert!(output.contains("was restored") && !data.join("late").exists(), "{output}");
    // An open file does not keep the mount.
    let held = fs::File::open(data.join("early")).unwrap();
    end_first(testbed, machines).await;
    drop(held);

    // Agent and supervisor are killed together: the mount stays without its server until `heal`.
    let machines = with_data_disk(testbed, "60s").await.unwrap();
    testbed.kill_both(0);
    assert!(testbed.has_disk(0));
    assert!(fs::read_dir(&data).is_err(), "its server was killed");
    let output = testbed.agent(0, &["heal"]).await;
    assert!(output.contains("Mount") && !testbed.has_disk(0), "{output}");
    assert!(testbed.agent(0, &["heal"]).await.contains("\"already\""));
    drop(machines);

    // A new agent also undoes what a killed one left.
    drop(with_data_disk(testbed, "60s").await.unwrap());
    testbed.kill_both(0);
    let machines = with_data_disk(testbed, "60s").await.unwrap();
    // Only the agent is killed: its supervisor unmounts.
    signal(testbed.agent_pid(0), Signal::SIGKILL);
    testbed.wait_until_clean(0).await;
    assert!(!testbed.has_disk(0) && testbed.log(0).contains("undone: Mount"), "{}", testbed.log(0));
    drop(machines);

    // The lease ends.
    let machines = with_data_disk(testbed, SHORT_LEASE).await.unwrap();
    machines.act(node, NodeAction::DiskFault(Some(DiskFault::Full))).await.unwrap();
    drop(machines);
    testbed.wait_until_clean(0).await;
    let log = testbed.log(0);
    assert!(!testbed.has_disk(0) && log.contains("undone: Node(NodeId(\"n1\"), Disk)"), "{log}");
}

async fn connections(testbed: &Testbed) {
    let machines = start_all(testbed, "60s").await;
    let mut exits = machines.exits().unwrap();
    expect_ok(machines.cut(FaultId(1), &[testbed.link(0, 1)]).await);
    assert!(testbed.dial(0, 1).starts_with("cut"));
    // All bridges break: the agents, the nodes and the cut stay, and requests are sent on new connections.
    for bridge in testbed.bridges.borrow_mut().iter_mut() {
        bridge.start_kill().unwrap();
    }
    assert_eq!(try_ask(testbed.address(1), "exit 4", LIMIT), None);
    assert!(machines.mend(FaultId(1)).await.unwrap().count > 0);
    // Exits that happened meanwhile are reported.
    let exit = exits.recv().await.unwrap();
    assert_eq!((&exit.node, exit.status, exit.expected), (&testbed.nodes[1], Status::Exited(4), false));
    expect_ok(machines.start(&testbed.nodes[1], &testbed.toy(1)).await);
    eventually("the node listens", || try_ask(testbed.address(1), "ping", LIMIT).is_some());
    testbed.expect_connected();

    // A second controller of the same trial gets the same nodes; one of another trial is refused.
    let second = testbed.open().await.unwrap();
    expect_ok(second.act(&testbed.nodes[0], NodeAction::Pause).await);
    expect_ok(machines.act(&testbed.nodes[0], NodeAction::Resume).await);
    let refusal = AgentMachines::open(vec![testbed.host(0)]).await.map(drop).unwrap_err().to_string();
    assert!(refusal.contains("n1") && refusal.contains("list of nodes has changed"), "{refusal}");
    let wrong_host = AgentHost { work: testbed.connect(1, [10, 77, 0, 254].into()), ..testbed.host(0) };
    let refusal = AgentMachines::open(vec![wrong_host]).await.map(drop).unwrap_err().to_string();
    assert!(refusal.contains("n1") && refusal.contains("n2"), "{refusal}");
    drop(second);
    end(testbed, machines).await;

    // Without agents the connection fails at once, and the error names the node.
    let began = Instant::now();
    let refusal = testbed.open().await.map(drop).unwrap_err().to_string();
    assert!(refusal.contains("agent on n"), "{refusal}");
    assert!(began.elapsed() < LIMIT);
}

/// Sends these bytes, and returns all that the agent sends until it closes the connection.
async fn send(connect: &Connect, words: &[u8]) -> String {
    let mut stream = connect().await.unwrap();
    // The agent may close the connection before it has read everything.
    let _ = stream.writer.write_all(words).await;
    let _ = stream.writer.flush().await;
    let mut output = String::new();
    let all = tokio::time::timeout(LIMIT, stream.reader.read_to_string(&mut output)).await;
    all.expect("the connection is closed").unwrap();
    output
}

async fn garbage(testbed: &Testbed) {
    testbed.serve(0, "60s", &[]).await;
    let connect = testbed.connect(0, IpAddr::from([10, 77, 0, 254]));
    let hello = format!(
        "{{\"id\":1,\"request\":{{\"hello\":{{\"version\":{VERSION},\"session\":\"s\",\"since\":0}}}}}}\n"
    );
    let long = vec![b'x'; 9 << 20];
    let cases: [(&[u8], &str); 5] = [
        (b"GET / HTTP/1.1\r\n\r\n", "invalid request"),
        (b"{\"id\":1,\"request\":{\"ping\":{}}}\n", "must be `hello`"),
        (b"\xff\xfe\x00\n", "invalid request"),
        (b"{\"id\":1,\"request\":{\"hello\":{\"version\":99,\"session\":\"s\",\"since\":0}}}\n", "not 99"),
        (&long, "line longer than"),
    ];
    for (words, expect) in cases {
        let output = send(&connect, words).await;
        assert!(output.contains("closing") && output.contains(expect), "{output}");
    }
    let output =
        send(&connect, format!("{hello}{{\"id\":2,\"request\":{{\"explode\":{{}}}}}}\n").as_bytes()).await;
    assert!(output.contains("explode") && output.contains("closing"), "{output}");
    // A cut that arrives after its healing, as from a slow connection, is not executed.
    let peer = |node, ip| format!("{{\"node\":\"{node}\",\"addresses\":[\"{ip}\"]}}");
    let peers = format!("{},{}", peer("n1", "10.77.0.1"), peer("n2", "10.77.0.2"));
    let late = format!(
        "{hello}{{\"id\":2,\"request\":{{\"peers\":{{\"peers\":[{peers}]}}}}}}\n\
         {{\"id\":9,\"request\":{{\"mend\":{{\"id\":1}}}}}}\n\
         {{\"id\":8,\"request\":{{\"cut\":{{\"id\":1,\"links\":[{{\"from\":\"n2\",\"to\":\"n1\"}}]}}}}}}\nover\n"
    );
    let output = send(&connect, late.as_bytes()).await;
    assert!(output.contains("\"id\":9,\"answer\"") && output.contains("superseded"), "{output}");
    // Connections without requests, or with half of one, do not delay others.
    let _silent = connect().await.unwrap();
    let mut half = connect().await.unwrap();
    half.writer.write_all(&hello.as_bytes()[..20]).await.unwrap();
    half.writer.flush().await.unwrap();
    testbed.serve(1, "60s", &[]).await;
    let machines = testbed.open().await.unwrap();
    expect_ok(machines.start(&testbed.nodes[0], &testbed.toy(0)).await);
    eventually("the node listens", || try_ask(testbed.address(0), "ping", LIMIT).is_some());

    // A stopped agent causes an error within the time limit, and continues afterwards.
    let agent = testbed.agent_pid(0);
    signal(agent, Signal::SIGSTOP);
    let began = Instant::now();
    let refusal = error(machines.act(&testbed.nodes[0], NodeAction::Pause).await);
    assert!(refusal.contains("n1") && refusal.contains("no answer within"), "{refusal}");
    assert!(began.elapsed() < elenchus_core::fault::FAULT_TIMEOUT + LIMIT);
    signal(agent, Signal::SIGCONT);
    expect_ok(machines.act(&testbed.nodes[0], NodeAction::Resume).await);
    assert_eq!(testbed.ask(0, "ping"), "pong");
    end(testbed, machines).await;
}

/// Sends one of several sequences of random requests, and lets the leases end.
async fn sequence(testbed: &Testbed, number: u64) {
    let machines = start_all(testbed, SHORT_LEASE).await;
    let mut random = Seed(7).stream("requests").nth(number).rng();
    for _ in 0..25 {
        let draw = random.next_u64();
        let node = &testbed.nodes[(draw % 2) as usize];
        let id = FaultId((draw >> 8) as u32 % 3);
        let links = [testbed.link(0, 1), testbed.link(1, 0)];
        // Some requests are refused, for example pausing a node that does not run: they must leave
        // nothing either.
        match draw >> 16 & 7 {
            0 | 1 => drop(machines.cut(id, &links[..1 + (draw >> 32 & 1) as usize]).await),
            2 => drop(machines.mend(id).await),
            3 => drop(machines.act(node, NodeAction::Pause).await),
            4 => drop(machines.act(node, NodeAction::Resume).await),
            5 => drop(machines.act(node, NodeAction::Kill).await),
            6 => drop(machines.start(node, &testbed.toy((draw % 2) as usize)).await),
            _ => drop(
                machines.act(node, NodeAction::PacketFault(Some(PacketFault::Loss { percent: 10 }))).await,
            ),
        }
    }
    drop(machines);
    for place in [0, 1] {
        testbed.wait_until_clean(place).await;
        assert!(!testbed.log(place).contains("not undone"), "{}", testbed.log(place));
    }
}

async fn full_disk(testbed: &Testbed) {
    let folder = testbed.agent_folder(0);
    fs::create_dir(&folder).unwrap();
    // The mount is in the trial's own mount namespace, and ends with the trial.
    let (small, flags) = (Some("size=256k"), nix::mount::MsFlags::empty());
    nix::mount::mount(Some("none"), &folder, Some("tmpfs"), flags, small).unwrap();
    let machines = start_all(testbed, SHORT_LEASE).await;
    expect_ok(machines.cut(FaultId(1), &[testbed.link(1, 0)]).await);
    expect_ok(machines.act(&testbed.nodes[0], NodeAction::Kill).await);
    let full = fs::write(folder.join("filler"), vec![0; 1 << 20]).unwrap_err();
    assert_eq!(full.kind(), std::io::ErrorKind::StorageFull);

    expect_ok(machines.cut(FaultId(2), &[testbed.link(1, 0)]).await);
    drop(machines);
    // The supervisor holds the lock longer than the agent, and `heal` would report a busy host.
    for pid in [testbed.agent_pid(0), testbed.supervisor_pid(0)] {
        wait_for_exit(pid).await;
    }
    testbed.expect_no_rules(0).await;
    // With free space again, `heal` finds nothing to undo.
    fs::remove_file(folder.join("filler")).unwrap();
    let output = testbed.agent(0, &["heal"]).await;
    assert!(output.contains("\"healed\""), "{output}");
    for place in [0, 1] {
        testbed.wait_until_clean(place).await;
    }
}

async fn installation(testbed: &Testbed) {
    testbed.serve(0, "60s", &[]).await;
    let host = testbed.host(0);
    let node = &testbed.nodes[0].clone();
    let machines = AgentMachines::open(vec![host]).await.unwrap();
    let folder = testbed.agent_folder(0).join("data/deep");
    fs::create_dir_all(&folder).unwrap();
    fs::write(folder.join("conf"), "name = \"λ\"\n").unwrap();
    let step = |script: &str, limit_ms| Step {
        argv: vec!["sh".into(), "-c".into(), script.into()],
        env: vec![("WORD".into(), "said".into())],
        cwd: folder.clone(),
        limit_ms,
    };
    let ran = machines.run(node, &step("cat conf; echo $WORD >&2; exit 5", 20_000)).await.unwrap();
    assert_eq!((ran.code, &*ran.stdout, &*ran.stderr), (Some(5), "name = \"λ\"\n", "said\n"));
    let refusal = machines.run(node, &step("sleep 600", 200)).await.unwrap_err().to_string();
    assert!(refusal.contains("n1") && refusal.contains("after 200ms"), "{refusal}");
    assert_eq!(machines.end().await, []);

    // A node can run as another user, if this process is root and the machine has such a user.
    if is_root() && fs::read_to_string("/etc/passwd").unwrap().contains("nobody:") {
        testbed.wait_until_clean(0).await;
        testbed.serve(0, "60s", &[]).await;
        let host = AgentHost { user: Some("nobody".into()), ..testbed.host(0) };
        let machines = AgentMachines::open(vec![host]).await.unwrap();
        let mut exits = machines.exits().unwrap();
        let argv = vec!["sh".into(), "-c".into(), "id -un; echo $HOME".into()];
        expect_ok(machines.start(node, &Spawn { argv, ..testbed.toy(0) }).await);
        exits.recv().await.unwrap();
        let log = fs::read_to_string(testbed.agent_folder(0).join("logs/n1/output.log")).unwrap();
        assert!(log.starts_with("nobody\n"), "{log}");

        assert_eq!(machines.end().await, []);
    }
    testbed.wait_until_clean(0).await;
}

/// Replaces `systemctl` on a host where a service corrects the clock: stopping the service blocks until the
/// file `go` exists, and then fails. So the clock is never set.
const SYSTEMCTL: &str = r#"#!/bin/sh
cd "$(dirname "$0")" || exit 9
case "$*" in
    "is-active --quiet chrony") exit 0 ;;
    "stop chrony")
        cp ../host-1/faults.jsonl listed
        : > stopping
        while [ ! -e go ]; do sleep 0.02; done
        exit 1 ;;
    "start chrony") : > started ;;
    *) exit 3 ;;
esac
"#;

async fn slow_services(testbed: &Testbed) {
    let tools = testbed.folder.join("tools");
    fs::create_dir(&tools).unwrap();
    fs::write(tools.join("systemctl"), SYSTEMCTL).unwrap();
    fs::set_permissions(tools.join("systemctl"), PermissionsExt::from_mode(0o755)).unwrap();
    let path = format!("PATH={}:{}", tools.display(), std::env::var("PATH").unwrap_or_default());
    let (program, folder) = (std::env::current_exe().unwrap(), testbed.agent_folder(0));
    let mut argv = vec!["env", &path, program.to_str().unwrap(), "agent", "serve", "--clock", "host"];
    argv.extend(["--lease", "60s", "--node", "n1", "--folder", folder.to_str().unwrap()]);
    let output = testbed.run_on(0, &argv).await;
    assert!(output.contains("\"ready\""), "{output}");
    let machines = AgentMachines::open(vec![testbed.host(0)]).await.unwrap();
    let node = &testbed.nodes[0];
    expect_ok(machines.start(node, &testbed.toy(0)).await);

    let is_answered = Cell::new(false);
    let slow = async {
        // If the clock were set in spite of that, 1 ms would do no harm.
        let refusal =
            error(machines.act(node, NodeAction::ClockFault(Some(ClockFault::Bump { delta_ms: 1 }))).await);
        is_answered.set(true);
        assert!(refusal.contains("systemctl stop chrony"), "{refusal}");
    };
    let others = async {
        let deadline = Instant::now() + LIMIT;
        while !tools.join("stopping").exists() {
            assert!(Instant::now() < deadline, "chrony is never stopped: {}", testbed.log(0));
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        expect_ok(machines.act(node, NodeAction::Pause).await);
        expect_ok(machines.act(node, NodeAction::Resume).await);
        assert!(!is_answered.get(), "the others waited for chrony");
        fs::write(tools.join("go"), "").unwrap();
    };
    tokio::join!(slow, others);
    let listed = fs::read_to_string(tools.join("listed")).unwrap();
    assert!(listed.contains("chrony"), "the services are listed before they are stopped: {listed}");
    assert!(tools.join("started").exists(), "the stopped service is started again");
    assert_eq!(machines.end().await, []);
    testbed.wait_until_clean(0).await;
}
