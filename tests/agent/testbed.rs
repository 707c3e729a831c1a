//! The testbed of these tests: each node of a local trial is a host with an agent.

use crate::{needs, toy};
use elenchus_core::fault::Link;
use elenchus_core::process::NodeId;
use elenchus_host::agent::{AgentError, AgentHost, AgentMachines, Connect, Stream};
use elenchus_host::local::{LocalTestbed, Spawn, Supervisor};
use nix::sched::{CloneFlags, setns};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use std::cell::RefCell;
use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::{IpAddr, SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::rc::Rc;
use std::time::{Duration, Instant};
use tokio::process::{Child, Command};

/// The time limits for an answer that is not expected, and for one that is, on a busy machine.
pub const SHORT_LIMIT: Duration = Duration::from_millis(300);
pub const LIMIT: Duration = Duration::from_secs(30);

/// Hosts and connections to them.
pub struct Testbed {
    pub folder: PathBuf,
    pub nodes: Vec<NodeId>,
    addresses: Vec<SocketAddr>,
    /// The network namespace of each node.
    networks: Vec<fs::File>,
    /// When it is dropped, the processes that keep the namespaces open end.
    _supervisor: Supervisor,
    /// The running bridges.
    pub bridges: Rc<RefCell<Vec<Child>>>,
}

impl Testbed {
    /// Runs a scenario on a new testbed.
    pub fn run(local: LocalTestbed, folder: &Path, scenario: impl AsyncFnOnce(&Testbed)) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let tasks = tokio::task::LocalSet::new();
        tasks.block_on(&runtime, async {
            let (supervisor, _exits) = local.supervisor.connect().unwrap();
            let nodes = NodeId::numbered(3);
            let addresses = nodes.iter().map(|node| local.addresses.listen(node)).collect();
            let mut networks = vec![];
            for node in &nodes {
                let sleeper = Spawn {
                    argv: vec!["/proc/self/exe".into()],
                    env: vec![(toy::ROLE.into(), "sleeper".into())],
                    cwd: None,
                    stdout: "/dev/null".into(),
                    stderr: "/dev/null".into(),
                    ..Spawn::default()
                };
                let pid = supervisor.start(node, &sleeper).await.unwrap();
                networks.push(fs::File::open(format!("/proc/{pid}/ns/net")).unwrap());
            }
            let folder = folder.to_owned();
            let bridges = Rc::default();
            let testbed = Testbed { folder, nodes, addresses, networks, _supervisor: supervisor, bridges };
            scenario(&testbed).await;
        });
    }

    /// The folder of a node's agent.
    pub fn agent_folder(&self, node: usize) -> PathBuf {
        self.folder.join(format!("host-{}", node + 1))
    }

    pub fn address(&self, node: usize) -> SocketAddr {
        self.addresses[node]
    }

    pub fn link(&self, from: usize, to: usize) -> Link {
        Link { from: self.nodes[from].clone(), to: self.nodes[to].clone() }
    }

    /// Runs a program in a node's network namespace and returns its output. Processes that it leaves behind
    /// continue.
    pub async fn run_on(&self, node: usize, argv: &[&str]) -> String {
        let path = self.folder.join(format!("output-{}", node + 1));
        let output = fs::File::create(&path).unwrap();
        let mut command = Command::new(argv[0]);
        command.args(&argv[1..]).current_dir(&self.folder).stdin(Stdio::null());
        command.stdout(output.try_clone().unwrap()).stderr(output);
        let network = self.networks[node].try_clone().unwrap();
        // SAFETY: system calls only between fork and exec.
        unsafe {
            command.pre_exec(move || {
                nix::unistd::setsid()?;
                setns(&network, CloneFlags::CLONE_NEWNET).map_err(Into::into)
            });
        }
        command.status().await.unwrap();
        fs::read_to_string(path).unwrap()
    }

    /// Runs the subcommand `agent` in a node's network namespace.
    pub async fn agent(&self, node: usize, arguments: &[&str]) -> String {
        let folder = self.agent_folder(node);
        let mut argv = vec!["/proc/self/exe", "agent", arguments[0], "--folder", folder.to_str().unwrap()];
        argv.extend(&arguments[1..]);
        self.run_on(node, &argv).await
    }

    /// Starts an agent on a host.
    pub async fn serve(&self, node: usize, lease: &str, more: &[&str]) {
        let mut arguments = vec!["serve", "--node", self.nodes[node].as_str(), "--lease", lease];
        arguments.extend(more);
        let output = self.agent(node, &arguments).await;
        assert!(output.contains("\"ready\"") && output.contains("\"already\":false"), "{output}");
    }

    /// Opens bridges to the agent of a host, with `from` as the controller's address.
    pub fn connect(&self, node: usize, from: IpAddr) -> Connect {
        let (folder, bridges) = (self.agent_folder(node), self.bridges.clone());
        Rc::new(move || {
            let mut command = Command::new("/proc/self/exe");
            command.args(["agent", "attach", "--from", &from.to_string(), "--folder"]).arg(&folder);
            command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null()).kill_on_drop(true);
            let bridges = bridges.clone();
            Box::pin(async move {
                let mut child = command.spawn()?;
                let (stdin, stdout) = (child.stdin.take().unwrap(), child.stdout.take().unwrap());
                bridges.borrow_mut().push(child);
                Ok(Stream { reader: Box::new(stdout), writer: Box::new(stdin) })
            })
        })
    }

    /// The controller's settings for a host.
    pub fn host(&self, node: usize) -> AgentHost {
        let controller = IpAddr::from([10, 77, 0, 254]);
        AgentHost {
            node: self.nodes[node].clone(),
            addresses: vec![self.addresses[node].ip()],
            login_ports: Vec::new(),
            user: None,
            work: self.connect(node, controller),
            heal: self.connect(node, controller),
        }
    }

    /// Connects to the first two hosts.
    pub async fn open(&self) -> Result<AgentMachines, AgentError> {
        AgentMachines::open(vec![self.host(0), self.host(1)]).await
    }

    /// The command that starts a toy as a node.
    pub fn toy(&self, node: usize) -> Spawn {
        Spawn {
            argv: vec!["/proc/self/exe".into()],
            env: vec![
                (toy::ROLE.into(), "node".into()),
                (toy::LISTEN.into(), self.addresses[node].to_string()),
                ("MARK".into(), self.folder.display().to_string()),
            ],
            cwd: Some(self.folder.clone()),
            stdout: "/nowhere/on/this/host".into(),
            stderr: "/nowhere/on/this/host".into(),
            ..Spawn::default()
        }
    }

    pub fn ask(&self, node: usize, line: &str) -> String {
        try_ask(self.addresses[node], line, LIMIT).unwrap_or_else(|| panic!("n{} answers", node + 1))
    }

    pub fn dial(&self, from: usize, to: usize) -> String {
        self.ask(from, &format!("dial {}", self.addresses[to]))
    }

    pub fn expect_connected(&self) {
        let reach = |from, to| self.dial(from, to) == "reached";
        eventually("the nodes reach each other", || reach(0, 1) && reach(1, 0));
    }

    /// The lines about Elenchus in the packet filter of a node's network namespace; `None` if `nft` is not in
    /// `PATH`.
    pub async fn rules(&self, node: usize) -> Option<Vec<String>> {
        needs::in_path("nft")?;
        let output = self.run_on(node, &["nft", "list", "ruleset"]).await;
        Some(output.lines().filter(|line| line.contains("elenchus-")).map(str::to_owned).collect())
    }

    pub async fn expect_no_rules(&self, node: usize) {
        if let Some(rules) = self.rules(node).await {
            assert_eq!(rules, [] as [String; 0], "on n{}", node + 1);
        }
    }

    /// The process number at this path in a line of one of the agent's files.
    pub fn pid(&self, node: usize, file: &str, line: usize, path: &str) -> i32 {
        let text = fs::read_to_string(self.agent_folder(node).join(file)).unwrap();
        let line: serde_json::Value = serde_json::from_str(text.lines().nth(line).unwrap()).unwrap();
        line.pointer(path).unwrap().as_i64().unwrap() as i32
    }

    pub fn agent_pid(&self, node: usize) -> i32 {
        self.pid(node, "agent.lock", 0, "/identity/pid")
    }

    pub fn supervisor_pid(&self, node: usize) -> i32 {
        self.pid(node, "journal.jsonl", 1, "/process/identity/pid")
    }

    /// Kills agent and supervisor at the same time.
    pub fn kill_both(&self, node: usize) {
        let (agent, supervisor) = (self.agent_pid(node), self.supervisor_pid(node));
        // The supervisor is stopped first, so that it cannot react to the agent's death.
        for (pid, how) in
            [(supervisor, Signal::SIGSTOP), (agent, Signal::SIGKILL), (supervisor, Signal::SIGKILL)]
        {
            kill(Pid::from_raw(pid), how).unwrap();
        }
        eventually("both are gone", || {
            [agent, supervisor].iter().all(|pid| !Path::new(&format!("/proc/{pid}")).exists())
        });
    }

    /// The data folder of a node, on its host.
    pub fn data(&self, node: usize) -> PathBuf {
        self.agent_folder(node).join("node/data")
    }

    /// Whether the agent's disk is mounted there.
    pub fn has_disk(&self, node: usize) -> bool {
        let mounts = fs::read_to_string("/proc/self/mountinfo").unwrap();
        mounts.contains(&format!(" {} ", self.data(node).display()))
    }

    pub fn log(&self, node: usize) -> String {
        fs::read_to_string(self.agent_folder(node).join("agent.log")).unwrap()
    }

    /// Waits until no agent runs on a host. `heal` reports that, and finds nothing to undo.
    pub async fn wait_until_clean(&self, node: usize) {
        let deadline = Instant::now() + LIMIT;
        loop {
            let output = self.agent(node, &["heal"]).await;
            if output.contains("\"already\"") {
                break;
            }
            assert!(Instant::now() < deadline, "{output}{}", self.log(node));
            // Each `heal` is a new process, which costs too much CPU time to poll with for a whole lease.
            if output.contains("\"running\"") {
                wait_for_exit(self.agent_pid(node)).await;
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        self.expect_no_rules(node).await;
        eventually("no process of the host is left", || self.running_toys().is_empty());
    }

    /// The running toys.
    pub fn running_toys(&self) -> Vec<i32> {
        let mark = format!("MARK={}", self.folder.display());
        let all = elenchus_host::local::processes::Process::all();
        let marked = all.into_iter().filter(|p| !p.is_zombie && p.has_environment(&mark));
        marked.map(|p| p.identity.pid).collect()
    }
}

/// The answer of a toy.
pub fn try_ask(address: SocketAddr, line: &str, limit: Duration) -> Option<String> {
    let mut stream = TcpStream::connect_timeout(&address, limit).ok()?;
    stream.set_read_timeout(Some(limit)).ok()?;
    writeln!(stream, "{line}").ok()?;
    let mut answer = String::new();
    BufReader::new(stream).read_line(&mut answer).ok()?;
    answer.ends_with('\n').then(|| answer.trim().to_owned())
}

/// Waits until a process is gone. Unlike [`eventually`], it lets the controller's tasks run meanwhile.
pub async fn wait_for_exit(pid: i32) {
    let deadline = Instant::now() + LIMIT;
    while Path::new(&format!("/proc/{pid}")).exists() {
        assert!(Instant::now() < deadline, "process {pid} has not ended within {LIMIT:?}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// The limit is generous: it only bounds how long a failing test hangs.
pub fn eventually(what: &str, mut condition: impl FnMut() -> bool) {
    let deadline = Instant::now() + LIMIT;
    while !condition() {
        assert!(Instant::now() < deadline, "not within {LIMIT:?}: {what}");
        std::thread::sleep(Duration::from_millis(10));
    }
}
