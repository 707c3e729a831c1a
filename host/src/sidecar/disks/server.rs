//! The disk sidecar itself: answers the controller on standard input, and the launchers on a socket.

use super::containers::{Containers, Run, mount_into};
use super::launcher::MOUNTED;
use super::usage::was_written;
use super::{Request, SOCKET, TOOLS};
use crate::descriptors;
use crate::local::disk::{self, whole_syncs};
use crate::machines::{DataFolder, Disks, NodeEffect};
use crate::seccomp::{Answer, Listener};
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use nix::sys::socket::{getsockopt, sockopt::PeerCredentials};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, Permissions};
use std::io::{self, BufRead, BufReader, Write};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, SystemTime};
use tokio::net::UnixListener;
use tokio::sync::mpsc;
use tokio::task::{LocalSet, spawn_blocking, spawn_local};

/// How long a stall is ended again and again before a pause.
const END_STALL_TIME: Duration = Duration::from_millis(30);

struct Server {
    /// Each node's data directory, and its path in the node's container.
    folders: RefCell<BTreeMap<NodeId, (DataFolder, PathBuf)>>,
    disks: Disks,
    containers: Containers,
    began: SystemTime,
    /// The nodes that are known to have written to their directories.
    writers: RefCell<BTreeSet<NodeId>>,
}

/// What a launcher has said.
struct Call {
    node: NodeId,
    pid: i32,
    syncs: Listener,
}

/// Answers the requests on standard input until it is closed.
pub fn serve() -> io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let served = LocalSet::new().block_on(&runtime, async {
        let server = Rc::new(Server {
            folders: RefCell::default(),
            disks: Disks::default(),
            containers: Containers::default(),
            began: SystemTime::now(),
            writers: RefCell::default(),
        });
        spawn_local(server.clone().accept_launchers(listen()?));
        let mut requests = read_requests();
        while let Some(line) = requests.recv().await {
            let reply = server.execute(serde_json::from_str(&line)?).await.map_err(|why| why.to_string());
            io::stdout().write_all(format!("{}\n", serde_json::to_string(&reply)?).as_bytes())?;
        }
        Ok(())
    });
    runtime.shutdown_background();
    served
}

/// The nodes may run as any user.
fn listen() -> io::Result<UnixListener> {
    let path = Path::new(TOOLS).join(SOCKET);
    let listener = UnixListener::bind(&path)?;
    fs::set_permissions(&path, Permissions::from_mode(0o666))?;
    Ok(listener)
}

fn read_requests() -> mpsc::UnboundedReceiver<String> {
    let (sender, lines) = mpsc::unbounded_channel();
    thread::spawn(move || io::stdin().lines().map_while(Result::ok).try_for_each(|line| sender.send(line)));
    lines
}

impl Server {
    async fn execute(self: &Rc<Self>, request: Request) -> Result<NodeEffect, Cause> {
        match request {
            Request::Ping => {}
            Request::Probe => drop(disk::probe_current_process().map_err(|why| why.to_string())?),
            Request::Add { node, folder, target } => {
                drop(self.folders.borrow_mut().insert(node, (folder, target)))
            }
            Request::Kill { node, has_power } => {
                self.containers.signal(&node);
                let server = self.clone();
                spawn_local(async move { server.disks.kill(&server.containers, &node, has_power).await });
                // It must find this run of the node, and not the next.
                tokio::task::yield_now().await;
            }
            Request::TakeKills(node) => return Ok(NodeEffect::Affected(self.containers.take_kills(&node))),
            Request::PrepareStart(node) => {
                return Ok(NodeEffect::Affected(self.containers.take_killed_run(&node).into()));
            }
            Request::PreparePause(node) => {
                let _ = tokio::time::timeout(END_STALL_TIME, self.disks.end_stall::<()>(&node)).await;
            }
            Request::CheckUse(node) => self.check_use(node).await?,
            Request::Act(node, action) => {
                self.open(&node)?;
                return self.disks.act(&self.containers, &node, action).await;
            }
            Request::Wipe(node) => self.disks.wipe(&node, &[self.open(&node)?.0.path])?,
            Request::Settle => {
                self.folders.borrow().keys().try_for_each(|node| self.open(node).map(drop))?;
                self.disks.settle().await?;
            }
        }
        Ok(NodeEffect::Done)
    }

    async fn check_use(&self, node: NodeId) -> Result<(), Cause> {
        let (folder, target) = self.open(&node)?;
        let is_known = self.writers.borrow().contains(&node);
        if !is_known && !was_written(folder.path, self.began).await {
            let target = target.display();
            return Err(format!(
                "it has written no file in {target}, so its data must be elsewhere, or only in memory"
            )
            .into());
        }
        self.writers.borrow_mut().insert(node);
        Ok(())
    }

    /// The node's entry in `folders`. Its disk is mounted only now, since install steps may replace the directory.
    fn open(&self, node: &NodeId) -> Result<(DataFolder, PathBuf), Cause> {
        let entry = self.folders.borrow().get(node).cloned();
        let (folder, target) =
            entry.ok_or_else(|| format!("{node} has no data directory that faults may change"))?;
        if !self.disks.has(node) {
            self.disks.add(node, &folder).map_err(|error| error.to_string())?;
        }
        Ok((folder, target))
    }

    async fn accept_launchers(self: Rc<Self>, listener: UnixListener) {
        while let Ok((socket, _)) = listener.accept().await {
            let Ok(mut socket) = socket.into_std() else { continue };
            let server = self.clone();
            spawn_local(async move {
                let answer =
                    server.admit(&socket).await.map_or_else(|why| why.to_string(), |()| MOUNTED.into());
                // The launcher may have been killed meanwhile.
                let _ = socket.write_all(answer.as_bytes());
            });
        }
    }

    /// Mounts the disk of the node whose launcher has called, and answers its syncs from now on.
    async fn admit(&self, socket: &UnixStream) -> Result<(), Cause> {
        let socket = socket.try_clone()?;
        let call = spawn_blocking(move || read_call(&socket)).await.map_err(|error| error.to_string())?;
        let Call { node, pid, syncs } = call?;
        let (folder, target) = self.open(&node)?;
        self.disks.prepare_start(&node).await.ok_or("the node has no simulated disk")?;
        let run = Arc::new(Run::of(pid)?);
        mount_into(pid, &folder.path, &target).map_err(|error| format!("{}: {error}", target.display()))?;
        self.containers.started(&node, run.clone());
        let answer = move |call: &libc::seccomp_notif| {
            let mapped = whole_syncs::mapped_files(run.processes().iter().map(|it| it.pid), &target);
            Answer::Return(whole_syncs::answer(call, &folder.path, &mapped))
        };
        thread::Builder::new().name("syncs".into()).spawn(move || syncs.serve(answer))?;
        Ok(())
    }
}

fn read_call(socket: &UnixStream) -> io::Result<Call> {
    socket.set_nonblocking(false)?;
    let pid = getsockopt(socket, PeerCredentials)?.pid();
    let syncs = descriptors::receive(socket)?.ok_or(io::ErrorKind::UnexpectedEof)?;
    let mut name = String::new();
    BufReader::new(socket).read_line(&mut name)?;
    Ok(Call { node: NodeId::new(name.trim_end()), pid, syncs: syncs.into() })
}
