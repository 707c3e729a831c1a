//! The scenarios: each is the body of a controller.

use crate::{packets, test_node};
use elenchus_core::cluster::ProcessCounts;
use elenchus_core::fault::{ClockFault, FaultId, Limit, Link};
use elenchus_core::process::NodeId;
use elenchus_host::local::addresses::Addresses;
use elenchus_host::local::connections;
use elenchus_host::local::processes::Process;
use elenchus_host::local::resources;
use elenchus_host::local::vdso::Clocks;
use elenchus_host::local::{
    Exits, Interrupt, Links, LocalTestbed, Packets, Spawn, Status, Supervisor, SupervisorError,
};
use elenchus_host::machines::{LocalMachines, Machines, NodeAction, NodeEffect};
use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

/// Runs the scenario with this name.
pub fn play(name: &str, testbed: LocalTestbed, folder: &Path) -> i32 {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let folder = folder.to_owned();
    runtime.block_on(async {
        match name {
            "links" => links(TestTrial::new(testbed, folder)).await,
            "resets" => resets(TestTrial::new(testbed, folder)).await,
            "nodes" => nodes(TestTrial::new(testbed, folder)).await,
            "daemon" => daemon(TestTrial::new(testbed, folder)).await,
            "wait" => wait(TestCluster::new(testbed, folder).await).await,
            "frozen" => frozen(TestCluster::new(testbed, folder).await).await,
            "tree" => tree(TestCluster::new(testbed, folder).await).await,
            "instances" => instances(TestCluster::stopped(testbed, folder)).await,
            "survivor" => survivor(TestTrial::new(testbed, folder)).await,
            "daemons" => daemons(TestCluster::new(testbed, folder).await).await,
            "memory" => memory(TestCluster::new(testbed, folder).await).await,
            "interrupts" => interrupts(testbed, &folder).await,
            "nothing" => {}
            "exit-7" => return 7,
            "panic" => panic!("requested by the test"),
            "kill-itself" => drop(nix::sys::signal::raise(nix::sys::signal::Signal::SIGKILL)),
            "ignore-signals" => {
                fs::write(folder.join("ready"), "").unwrap();
                // It ignores signals until the test kills it: the sleep is only a limit.
                std::thread::sleep(Duration::from_secs(600));
            }
            "clocks" => clocks(TestTrial::new(testbed, folder)).await,
            "packets-refused" => packets::refused(TestTrial::new(testbed, folder)).await,
            "packets-slow-streams" => packets::slow_streams(TestTrial::new(testbed, folder)).await,
            "packets-delayed" => packets::delayed(TestTrial::new(testbed, folder)).await,
            "packets-damaged" => {
                packets::lost_duplicated_and_corrupted(TestTrial::new(testbed, folder)).await
            }
            "packets-streams" => packets::streams(TestTrial::new(testbed, folder)).await,
            "packets-cut" => packets::cut(TestTrial::new(testbed, folder)).await,
            "disconnect" => disconnect(TestTrial::new(testbed, folder)).await,
            other => panic!("no such scenario: {other}"),
        }
        0
    })
}

fn spawn(addresses: &Addresses, folder: &Path, node: &NodeId) -> Spawn {
    let log = folder.join("logs").join(format!("{node}.log"));
    Spawn {
        argv: vec!["/proc/self/exe".into()],
        env: vec![
            (test_node::ROLE.into(), "node".into()),
            (test_node::LISTEN.into(), addresses.listen(node).to_string()),
            // The test finds processes of the trial by this variable.
            ("MARK".into(), folder.display().to_string()),
        ],
        cwd: Some(folder.to_owned()),
        stdout: log.clone(),
        stderr: log,
        ..Spawn::default()
    }
}

pub struct TestTrial {
    pub links: Links,
    pub packets: Option<Packets>,
    pub addresses: Addresses,
    supervisor: Supervisor,
    exits: Exits,
    pub nodes: Vec<NodeId>,
    folder: PathBuf,
}

impl TestTrial {
    fn new(testbed: LocalTestbed, folder: PathBuf) -> TestTrial {
        let (supervisor, exits) = testbed.supervisor.connect().unwrap();
        TestTrial {
            links: testbed.links,
            packets: Some(testbed.packets),
            addresses: testbed.addresses,
            supervisor,
            exits,
            nodes: NodeId::numbered(2),
            folder,
        }
    }

    fn spawn(&self, node: &NodeId) -> Spawn {
        spawn(&self.addresses, &self.folder, node)
    }

    async fn start(&self, node: &NodeId) -> i32 {
        let pid = self.supervisor.start(node, &self.spawn(node)).await.unwrap();
        eventually("the node listens", || try_ask(self.addresses.client(node), "ping", TIMEOUT).is_some());
        pid
    }

    pub async fn start_all(&self) {
        for node in &self.nodes {
            self.start(node).await;
        }
    }

    pub fn ask(&self, node: &NodeId, line: &str) -> String {
        try_ask(self.addresses.client(node), line, TIMEOUT)
            .unwrap_or_else(|| panic!("{node} answers `{line}`"))
    }

    fn dial(&self, from: usize, to: usize) -> String {
        let peer = self.addresses.peer(&self.nodes[from], &self.nodes[to]);
        self.ask(&self.nodes[from], &format!("dial {peer}"))
    }

    /// Whether a dialler is refused at once. With a proxy it is connected for a moment first.
    fn is_refused(&self, from: usize, to: usize) -> bool {
        // Only a timeout is tried again: one stall of the machine can cause it.
        let is_timeout = |said: &String| said.contains("timed out") || said.contains("unavailable");
        let said = (0..3).map(|_| self.dial(from, to)).find(|said| !is_timeout(said)).unwrap_or_default();
        ["refused", "reset", "fill whole buffer", "Broken pipe"].iter().any(|end| said.contains(end))
    }

    pub fn reach_each_other(&self) {
        let reach = |from, to| self.dial(from, to) == "reached";
        eventually("the nodes reach each other", || reach(0, 1) && reach(1, 0));
    }

    pub fn send_word(&self, from: usize, to: usize, word: &str) {
        let peer = self.addresses.peer(&self.nodes[from], &self.nodes[to]);
        assert_eq!(self.ask(&self.nodes[from], &format!("send-word {peer} {word}")), "sent");
    }

    pub fn has_received(&self, node: usize, word: &str) -> bool {
        self.ask(&self.nodes[node], "notes").split(',').any(|heard| heard == word)
    }

    pub fn link(&self, from: usize, to: usize) -> Link {
        Link { from: self.nodes[from].clone(), to: self.nodes[to].clone() }
    }
}

/// How long to wait for an answer that is not expected; and for one that is, on a busy machine.
const SHORT_TIMEOUT: Duration = Duration::from_millis(300);
const TIMEOUT: Duration = Duration::from_secs(60);

fn try_ask(address: SocketAddr, line: &str, limit: Duration) -> Option<String> {
    let mut stream = TcpStream::connect_timeout(&address, limit).ok()?;
    stream.set_read_timeout(Some(limit)).ok()?;
    writeln!(stream, "{line}").ok()?;
    let mut answer = String::new();
    BufReader::new(stream).read_line(&mut answer).ok()?;
    answer.ends_with('\n').then(|| answer.trim().to_owned())
}

/// The timeout is long: it only limits how long a failing test hangs.
pub fn eventually(what: &str, mut is_so: impl FnMut() -> bool) {
    let deadline = Instant::now() + TIMEOUT;
    while !is_so() {
        assert!(Instant::now() < deadline, "timeout: {what}");
        std::thread::sleep(Duration::from_millis(10));
    }
}

async fn links(trial: TestTrial) {
    trial.start_all().await;
    trial.reach_each_other();
    trial.send_word(0, 1, "before");
    trial.send_word(1, 0, "before");
    eventually("the word is received", || trial.has_received(0, "before") && trial.has_received(1, "before"));

    // One way only: what n2 sends is received, what n1 sends is not.
    trial.links.cut(FaultId(1), &[trial.link(0, 1)]).unwrap();
    trial.send_word(0, 1, "held-back");
    trial.send_word(1, 0, "let-through");
    eventually("the other way is open", || trial.has_received(0, "let-through"));
    assert!(!trial.has_received(1, "held-back"));
    assert!(trial.dial(0, 1).starts_with("cut"));
    assert!(trial.links.mend(FaultId(1)).unwrap().count > 0);
    eventually("what was held back arrives", || trial.has_received(1, "held-back"));
    trial.reach_each_other();

    // Two faults cut one link: it is restored with the last one. Clients are never cut off.
    let both = [trial.link(0, 1), trial.link(1, 0)];
    trial.links.cut(FaultId(2), &both).unwrap();
    trial.links.cut(FaultId(3), &both[..1]).unwrap();
    assert!(trial.dial(1, 0).starts_with("cut"));
    assert!(trial.links.mend(FaultId(2)).unwrap().count > 0);
    assert!(trial.dial(0, 1).starts_with("cut"));
    assert!(trial.links.mend(FaultId(3)).unwrap().count > 0);
    trial.reach_each_other();
    assert_eq!(trial.links.mend(FaultId(3)).unwrap().count, 0);
    // A trial may end with cut links: nothing of them outlives it.
    trial.links.cut(FaultId(4), &both).unwrap();
}

/// A link that is cut by resets refuses at once; one that drops packets lets the sender wait.
async fn resets(trial: TestTrial) {
    trial.start_all().await;
    trial.reach_each_other();
    let both = [trial.link(0, 1), trial.link(1, 0)];
    trial.send_word(0, 1, "before");
    eventually("the word is received", || trial.has_received(1, "before"));
    trial.links.reset(FaultId(1), &both).unwrap();
    for from in [0, 1] {
        assert!(trial.is_refused(from, 1 - from));
    }
    // The existing connection is ended at both ends although it is idle, and later data on it is lost.
    let peer = trial.addresses.peer(&trial.nodes[0], &trial.nodes[1]);
    let by_proxy = peer != trial.addresses.listen(&trial.nodes[1]);
    if by_proxy || connections::probe().is_ok() {
        eventually("the dialler sees the reset", || {
            trial.ask(&trial.nodes[0], &format!("is-open {peer}")) == "false"
        });
    }
    if !by_proxy && connections::probe().is_ok() {
        eventually("the listener sees the reset", || trial.ask(&trial.nodes[1], "resets") != "0");
    }
    eventually("the old connection ends", || {
        let said = trial.ask(&trial.nodes[0], &format!("send-word {peer} held-back"));
        said.contains("reset") || said.contains("Broken pipe")
    });
    // A second cut that drops packets does not change the mode of the link, which lasts until both have
    // ended.
    trial.links.cut(FaultId(2), &both).unwrap();
    assert!(trial.links.mend(FaultId(1)).unwrap().count > 2);
    assert!(trial.is_refused(0, 1));
    assert!(trial.links.mend(FaultId(2)).unwrap().count > 0);
    trial.reach_each_other();
    assert!(!trial.has_received(1, "held-back"));

    // One way only: the sender is refused.
    trial.links.reset(FaultId(3), &both[..1]).unwrap();
    assert!(trial.is_refused(0, 1));
    trial.links.mend(FaultId(3)).unwrap();
    trial.reach_each_other();
}

async fn nodes(mut trial: TestTrial) {
    let node = trial.nodes[0].clone();
    let first = trial.start(&node).await;
    assert_eq!(trial.start(&node).await, first, "starting twice starts once");
    assert_eq!(trial.ask(&node, "getenv MARK"), trial.folder.display().to_string());

    trial.supervisor.pause(&node).await.unwrap();
    trial.supervisor.pause(&node).await.unwrap();
    assert_eq!(try_ask(trial.addresses.client(&node), "ping", SHORT_TIMEOUT), None);
    trial.supervisor.resume(&node).await.unwrap();
    trial.supervisor.resume(&node).await.unwrap();
    assert_eq!(trial.ask(&node, "ping"), "pong");

    // A stopped node can be killed, and started again at the same address.
    trial.supervisor.pause(&node).await.unwrap();
    trial.supervisor.kill(&node).await.unwrap();
    trial.supervisor.kill(&node).await.unwrap();
    let exit = trial.exits.recv().await.unwrap();
    assert_eq!((exit.pid, exit.status, exit.expected), (first, Status::Killed(9), true));
    assert!(matches!(trial.supervisor.pause(&node).await, Err(SupervisorError::Failed(_))));
    trial.supervisor.resume(&node).await.unwrap();
    let second = trial.start(&node).await;
    assert_ne!(first, second);

    // It ends by itself, which is not expected.
    assert_eq!(try_ask(trial.addresses.client(&node), "exit 3", TIMEOUT), None);
    let exit = trial.exits.recv().await.unwrap();
    assert_eq!((exit.pid, exit.status, exit.expected), (second, Status::Exited(3), false));

    // A node that cannot be started is an error with the reason, and the supervisor continues.
    let spawn = Spawn { argv: vec!["/no/such/program".into()], ..trial.spawn(&node) };
    let error = trial.supervisor.start(&node, &spawn).await.unwrap_err().to_string();
    assert!(error.contains("n1") && error.contains("/no/such/program"), "{error}");
    let spawn = Spawn { argv: vec![], ..trial.spawn(&node) };
    assert!(trial.supervisor.start(&node, &spawn).await.is_err());
    let stranger = NodeId::new("n9");
    assert!(trial.supervisor.start(&stranger, &trial.spawn(&node)).await.is_err());
    trial.start(&node).await;

    // No inherited descriptor is open in a node: only its three standard streams and its listener.
    let pid = trial.supervisor.start(&node, &trial.spawn(&node)).await.unwrap();
    if fs::read_link("/proc/self").unwrap().to_str() == Some(&std::process::id().to_string()) {
        let open = fs::read_dir(format!("/proc/{pid}/fd")).unwrap();
        let open: Vec<PathBuf> = open.filter_map(|fd| fs::read_link(fd.ok()?.path()).ok()).collect();
        let pipes = open.iter().filter(|target| target.to_string_lossy().starts_with("pipe:"));
        assert_eq!(pipes.count(), 0, "{open:?}");
        assert!(open.contains(&PathBuf::from("/dev/null")), "{open:?}");
    }
}

async fn daemon(trial: TestTrial) {
    trial.start_all().await;
    assert_eq!(trial.ask(&trial.nodes[0], "daemon"), "started");
}

/// The nodes of a trial as a controller uses them.
struct TestCluster {
    machines: LocalMachines,
    addresses: Addresses,
    nodes: Vec<NodeId>,
    folder: PathBuf,
}

impl TestCluster {
    fn stopped(testbed: LocalTestbed, folder: PathBuf) -> TestCluster {
        let LocalTestbed { supervisor, links, packets, token, addresses, .. } = testbed;
        let machines = LocalMachines::new(supervisor, links, packets, token).unwrap();
        TestCluster { machines, addresses, nodes: NodeId::numbered(2), folder }
    }

    /// Both nodes run; the first one has left a daemon, the second one has a child that left its process
    /// group.
    async fn new(testbed: LocalTestbed, folder: PathBuf) -> TestCluster {
        let cluster = TestCluster::stopped(testbed, folder);
        for node in &cluster.nodes {
            cluster.start(node).await;
        }
        assert_eq!(cluster.ask(&cluster.nodes[0], "daemon").as_deref(), Some("started"));
        cluster.fork();
        cluster
    }

    async fn start(&self, node: &NodeId) {
        self.machines.start(node, &spawn(&self.addresses, &self.folder, node)).await.unwrap();
        eventually("the node listens", || self.ask(node, "ping").is_some());
    }

    /// Starts a child of the second node in a session of its own, which counts.
    fn fork(&self) {
        let fork = format!("fork {}", self.file().display());
        assert_eq!(self.ask(&self.nodes[1], &fork).as_deref(), Some("forked"));
        eventually("the child counts", || self.counts());
    }

    fn ask(&self, node: &NodeId, line: &str) -> Option<String> {
        try_ask(self.addresses.client(node), line, TIMEOUT)
    }

    fn file(&self) -> PathBuf {
        self.folder.join("count")
    }

    fn count(&self) -> u64 {
        fs::metadata(self.file()).map_or(0, |file| file.len())
    }

    /// Whether the child of the second node continues to count within a moment.
    fn counts(&self) -> bool {
        let (before, until) = (self.count(), Instant::now() + SHORT_TIMEOUT);
        while self.count() <= before && Instant::now() < until {
            std::thread::sleep(Duration::from_millis(5));
        }
        self.count() > before
    }
}

/// Two roles run on one node: a server at the node's address, and a counter.
async fn instances(cluster: TestCluster) {
    let (machines, node) = (&cluster.machines, &cluster.nodes[1]);
    let (server, counter) = (node.with_role("server"), node.with_role("counter"));
    let mut exits = machines.exits().unwrap();
    let serve = spawn(&cluster.addresses, &cluster.folder, node);
    let mut count = serve.clone();
    count.env.push((test_node::ROLE.into(), "counter".into()));
    count.env.push((test_node::FILE.into(), cluster.file().display().to_string()));
    machines.start(&server, &serve).await.unwrap();
    machines.start(&counter, &count).await.unwrap();
    eventually("both run", || cluster.ask(node, "ping").is_some() && cluster.counts());
    assert!(machines.start(&NodeId::new("n9/server"), &serve).await.is_err(), "there is no such node");

    machines.act(&counter, NodeAction::Pause).await.unwrap();
    assert!(!cluster.counts());
    assert_eq!(cluster.ask(node, "ping").as_deref(), Some("pong"));
    machines.act(&counter, NodeAction::Resume).await.unwrap();
    if resources::probe().is_ok() {
        for limit in [Some(Limit::Cpu { percent: 50 }), None] {
            machines.act(&counter, NodeAction::Limit(limit)).await.unwrap();
        }
    }

    let effect = machines.act(&server, NodeAction::Kill).await.unwrap();
    let NodeEffect::Processes(Some(killed)) = effect else { panic!("{effect:?}") };
    assert_eq!(killed.values().sum::<u64>(), 1, "{killed:?}");
    let exit = exits.recv().await.unwrap();
    assert_eq!((exit.node, exit.expected), (server.clone(), true));
    eventually("the counter still runs", || cluster.counts());

    machines.start(&server, &serve).await.unwrap();
    eventually("the server listens again", || cluster.ask(node, "ping").is_some());
    cluster.ask(node, "exit 3");
    let exit = exits.recv().await.unwrap();
    assert_eq!((exit.node, exit.status, exit.expected), (server, Status::Exited(3), false));
    eventually("the counter still runs", || cluster.counts());
}

/// All processes of a node are stopped, also a child that left its process group.
async fn frozen(cluster: TestCluster) {
    let TestCluster { machines, nodes, .. } = &cluster;
    let node = &nodes[1];
    for _ in 0..2 {
        machines.act(node, NodeAction::Pause).await.unwrap();
        let effect = machines.act(node, NodeAction::Pause).await.unwrap();
        assert_eq!(try_ask(cluster.addresses.client(node), "ping", SHORT_TIMEOUT), None);
        assert!(!cluster.counts(), "a child in a session of its own goes on");
        let NodeEffect::Processes(Some(stopped)) = effect else { panic!("{effect:?}") };
        assert_eq!(stopped.values().sum::<u64>(), 2, "{stopped:?}");
        machines.act(node, NodeAction::Resume).await.unwrap();
        machines.act(node, NodeAction::Resume).await.unwrap();
        assert_eq!(cluster.ask(node, "ping").as_deref(), Some("pong"));
        eventually("the child counts again", || cluster.counts());
    }
    // A stopped node can be killed; it runs after the next start.
    machines.act(node, NodeAction::Pause).await.unwrap();
    machines.act(node, NodeAction::Kill).await.unwrap();
    assert!(machines.act(node, NodeAction::Pause).await.is_err(), "it does not run");
    machines.act(node, NodeAction::Resume).await.unwrap();
    machines.start(node, &spawn(&cluster.addresses, &cluster.folder, node)).await.unwrap();
    eventually("the node listens", || cluster.ask(node, "ping").is_some());
    // A limit can be set and removed while the node is stopped.
    machines.act(node, NodeAction::Pause).await.unwrap();
    if resources::probe().is_ok() {
        machines.act(node, NodeAction::Limit(Some(Limit::Cpu { percent: 50 }))).await.unwrap();
        assert_eq!(try_ask(cluster.addresses.client(node), "ping", SHORT_TIMEOUT), None);
        machines.act(node, NodeAction::Limit(None)).await.unwrap();
        assert_eq!(try_ask(cluster.addresses.client(node), "ping", SHORT_TIMEOUT), None);
    }
    machines.act(node, NodeAction::Resume).await.unwrap();
    assert_eq!(cluster.ask(node, "ping").as_deref(), Some("pong"));
    // A trial may end with a stopped node.
    machines.act(node, NodeAction::Pause).await.unwrap();
}

/// All processes that a node started are killed with it, whatever their session and however fast they start
/// others; the other node is not affected.
async fn tree(cluster: TestCluster) {
    let TestCluster { machines, nodes, .. } = &cluster;
    let (other, node) = (&nodes[0], &nodes[1]);
    let mut exits = machines.exits().unwrap();
    for turn in 0..3 {
        assert_eq!(cluster.ask(node, "daemon").as_deref(), Some("started"));
        assert_eq!(cluster.ask(node, "spawn-many").as_deref(), Some("spawning"));
        tokio::time::sleep(Duration::from_millis(100)).await;
        if turn == 1 {
            machines.act(node, NodeAction::Pause).await.unwrap();
        }
        let effect = machines.act(node, NodeAction::Kill).await.unwrap();
        assert!(exits.recv().await.unwrap().expected);
        assert!(!cluster.counts(), "a child in a session of its own goes on");
        let NodeEffect::Processes(Some(killed)) = effect else { panic!("{effect:?}") };
        // The node, the counter, the sleeper, the spawner and some of its children.
        assert!(killed.values().sum::<u64>() > 4, "{killed:?}");
        let again = machines.act(node, NodeAction::Kill).await.unwrap();
        assert_eq!(again, NodeEffect::Processes(Some(ProcessCounts::new())), "nothing was left");
        assert_eq!(cluster.ask(other, "ping").as_deref(), Some("pong"), "the other node is not touched");
        cluster.start(node).await;
        cluster.fork();
    }
    // If a node ends by itself, the processes that it started are killed too, before it is started again.
    assert_eq!(cluster.ask(node, "exit 3"), None);
    assert_eq!(exits.recv().await.unwrap().status, Status::Exited(3));
    cluster.start(node).await;
    assert!(!cluster.counts());
}

/// A v1 cgroup whose processes are frozen, and do not even react to SIGKILL. It is removed
/// when this is dropped.
struct FrozenGroup(PathBuf);

impl FrozenGroup {
    fn new(folder: &Path, pid: i32) -> std::io::Result<FrozenGroup> {
        let name = format!("trial-{}", folder.to_string_lossy().replace('/', "-"));
        let group = Path::new("/sys/fs/cgroup/freezer").join(name);
        fs::create_dir(&group)?;
        let frozen = FrozenGroup(group);
        fs::write(frozen.0.join("cgroup.procs"), pid.to_string())?;
        fs::write(frozen.0.join("freezer.state"), "FROZEN")?;
        Ok(frozen)
    }
}

impl Drop for FrozenGroup {
    fn drop(&mut self) {
        let _ = fs::write(self.0.join("freezer.state"), "THAWED");
        let deadline = Instant::now() + TIMEOUT;
        while fs::remove_dir(&self.0).is_err() && Instant::now() < deadline {
            std::thread::sleep(Duration::from_millis(10));
        }
    }
}

/// A kill fails if a process survives it, and the error names the process.
async fn survivor(mut trial: TestTrial) {
    let node = &trial.nodes[0];
    let pid = trial.start(node).await;
    let frozen = match FrozenGroup::new(&trial.folder, pid) {
        Ok(frozen) => frozen,
        Err(error) => return crate::needs::skip("privileges", &error.to_string()),
    };
    let error = trial.supervisor.kill(node).await.unwrap_err().to_string();
    assert!(error.contains("still running") && error.contains(&format!("(pid {pid})")), "{error}");
    let error = trial.supervisor.start(node, &trial.spawn(node)).await.unwrap_err().to_string();
    assert!(error.contains("cannot start") && error.contains(&format!("(pid {pid})")), "{error}");
    drop(frozen);
    // The group can be removed while the process is still ending.
    assert_eq!(trial.exits.recv().await.unwrap().pid, pid);
    trial.supervisor.kill(node).await.unwrap();
    assert_ne!(trial.start(node).await, pid);
}

/// If the main process exits with code 0 and leaves a daemon, the node has not ended.
async fn daemons(cluster: TestCluster) {
    let TestCluster { machines, nodes, .. } = &cluster;
    let node = &nodes[1];
    let mut exits = machines.exits().unwrap();
    machines.act(node, NodeAction::Kill).await.unwrap();
    assert!(exits.recv().await.unwrap().expected);
    let mut launch = spawn(&cluster.addresses, &cluster.folder, node);
    launch.env[0].1 = "launcher".into();
    for end in ["kill", "exit 4"] {
        machines.start(node, &launch).await.unwrap();
        eventually("the daemon listens", || cluster.ask(node, "ping").is_some());
        cluster.fork();
        machines.act(node, NodeAction::Pause).await.unwrap();
        assert_eq!(try_ask(cluster.addresses.client(node), "ping", SHORT_TIMEOUT), None);
        machines.act(node, NodeAction::Resume).await.unwrap();
        assert_eq!(cluster.ask(node, "ping").as_deref(), Some("pong"));
        assert!(exits.try_recv().is_err(), "the end of the launcher is not that of the node");
        if end == "kill" {
            machines.act(node, NodeAction::Kill).await.unwrap();
            assert!(exits.recv().await.unwrap().expected);
        } else {
            assert_eq!(cluster.ask(node, end), None);
            let exit = exits.recv().await.unwrap();
            assert_eq!((exit.status, exit.expected), (Status::Exited(4), false));
        }
        eventually("nothing of it goes on", || !cluster.counts());
    }
}

/// Memory that a node used before its limit counts.
async fn memory(cluster: TestCluster) {
    let TestCluster { machines, nodes, .. } = &cluster;
    let node = &nodes[1];
    if let Err(why) = resources::probe() {
        return crate::needs::skip("privileges", &why.to_string());
    }
    let mut exits = machines.exits().unwrap();
    assert_eq!(cluster.ask(node, "allocate 100").as_deref(), Some("allocated"));
    machines.act(node, NodeAction::Limit(Some(Limit::Memory { mib: 32 }))).await.unwrap();
    eventually("it is killed because of its memory", || cluster.ask(node, "ping").is_none());
    // The listener closes before the process ends. Until it has ended, a start finds the node running.
    assert_eq!(exits.recv().await.unwrap().status, Status::Killed(9));
    assert!(machines.act(node, NodeAction::Limit(None)).await.unwrap().affected().unwrap().count > 0);
    cluster.start(node).await;
    // A sufficient limit has no effect.
    machines.act(node, NodeAction::Limit(Some(Limit::Memory { mib: 512 }))).await.unwrap();
    assert_eq!(cluster.ask(node, "ping").as_deref(), Some("pong"));
    assert_eq!(machines.act(node, NodeAction::Limit(None)).await.unwrap().affected().unwrap().count, 0);
}

/// Runs until it is killed.
async fn wait(cluster: TestCluster) {
    cluster.machines.act(&cluster.nodes[1], NodeAction::Pause).await.unwrap();
    let link = Link { from: cluster.nodes[0].clone(), to: cluster.nodes[1].clone() };
    cluster.machines.cut(FaultId(1), &[link]).await.unwrap();
    fs::write(cluster.folder.join("ready"), "").unwrap();
    std::future::pending().await
}

/// The nodes end when the connection to the supervisor is closed; the controller continues.
async fn disconnect(trial: TestTrial) {
    trial.start_all().await;
    let address = trial.addresses.client(&trial.nodes[0]);
    drop((trial.supervisor, trial.exits));
    tokio::time::sleep(Duration::from_millis(10)).await;
    eventually("the nodes are gone", || try_ask(address, "ping", TIMEOUT).is_none());
}

async fn interrupts(mut testbed: LocalTestbed, folder: &Path) {
    fs::write(folder.join("ready"), "").unwrap();
    assert_eq!(testbed.interrupts.next().await.unwrap(), Interrupt::Finish);
    fs::write(folder.join("first"), "").unwrap();
    assert_eq!(testbed.interrupts.next().await.unwrap(), Interrupt::Hurry);
}

async fn clocks(trial: TestTrial) {
    let clocks = Clocks::default();
    let (faulty, other_node) = (trial.nodes[0].clone(), trial.nodes[1].clone());
    let mut leader = Process::find(trial.start(&faulty).await).unwrap().identity;
    trial.start(&other_node).await;
    let now = || SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap().as_secs() as i64;
    let ahead = |node: &NodeId| trial.ask(node, "time").parse::<i64>().unwrap() - now();
    let shows = |node: &NodeId, seconds: i64| (ahead(node) - seconds).abs() <= 30;
    let minutes = |minutes: i64| Some(ClockFault::Bump { delta_ms: 60_000 * minutes });
    assert!(shows(&faulty, 0) && shows(&other_node, 0));
    for turn in 0..2 {
        clocks.skew(&faulty, leader, minutes(-10)).await.unwrap();
        assert!(shows(&faulty, -600) && shows(&other_node, 0));
        assert_eq!(clocks.clock(&faulty, leader).await, Ok(Some(-600_000_000_000)));
        clocks.skew(&faulty, leader, minutes(60)).await.unwrap();
        assert!(shows(&faulty, 3600) && shows(&other_node, 0));
        if turn == 0 {
            // After a restart the process has a right clock until the next fault.
            trial.supervisor.kill(&faulty).await.unwrap();
            assert!(clocks.skew(&faulty, leader, minutes(1)).await.is_err());
            leader = Process::find(trial.start(&faulty).await).unwrap().identity;
            assert!(shows(&faulty, 0));
        }
    }
    assert_eq!(clocks.skew(&faulty, leader, None).await, Ok(Some(0)));
    assert!(shows(&faulty, 0));
    // A trial may end with wrong clocks: they end with their processes.
    clocks
        .skew(&other_node, Process::find(trial.start(&other_node).await).unwrap().identity, minutes(5))
        .await
        .unwrap();
    assert!(shows(&other_node, 300));
}
