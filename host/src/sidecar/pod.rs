//! The sidecar of a Kubernetes pod: it relays the clients' connections, and injects network faults.
//!
//! An ephemeral container can be neither removed nor restarted, so its first process only [waits](keep), and each
//! trial runs [`serve`] in it through `kubectl exec`. It has no target container, and so outlives the restarts of
//! the others.

use super::server::{Sidecar, remove_leftovers};
use super::tunnel::{Channel, Tunnel};
use super::{Hello, LINGER, NETWORK, PROTOCOL};
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::os::fd::AsFd;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixListener, UnixStream};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};
use tokio::net::TcpStream;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{sleep, timeout};

const POLL: Duration = Duration::from_millis(200);
/// How long the relay stays in a pod that is being deleted, while a server still listens there.
const DRAIN_MAX: Duration = Duration::from_secs(10);

/// Held by whoever may change the pod's network. The name belongs to the network namespace, and ends with its process.
fn lock() -> io::Result<UnixListener> {
    UnixListener::bind_addr(&SocketAddr::from_abstract_name("elenchus")?)
}

/// Keeps the container alive while trials use it, and removes the rules of a sidecar that was killed.
pub fn keep() -> io::Result<()> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
        let mut deleted = signal(SignalKind::terminate())?;
        let (mut used, mut may_have_rules) = (Instant::now(), false);
        while used.elapsed() < LINGER {
            match lock() {
                Err(_) => (used, may_have_rules) = (Instant::now(), true),
                Ok(_held) if std::mem::take(&mut may_have_rules) => remove_leftovers(),
                Ok(_) => {}
            }
            if timeout(POLL, deleted.recv()).await.is_ok() {
                // Clients must reach a server that is shutting down, but the deletion waits for this container too.
                let deadline = Instant::now() + DRAIN_MAX;
                while has_listener() && Instant::now() < deadline {
                    sleep(POLL).await;
                }
                sleep(POLL).await;
                break;
            }
        }
        Ok(())
    })
}

/// Whether a TCP socket of the pod is in the state `LISTEN`.
fn has_listener() -> bool {
    let tables = ["/proc/net/tcp", "/proc/net/tcp6"].map(|path| fs::read_to_string(path).unwrap_or_default());
    tables.iter().flat_map(|table| table.lines()).any(|line| line.split_whitespace().nth(3) == Some("0A"))
}

/// Serves a tunnel on standard input and output until it ends or the lease expires, and then heals all faults.
pub fn serve(lease: Duration) -> io::Result<()> {
    // The first process of the container takes the lock now and then, for a moment.
    let mut attempts = (0..10).map(|_| lock().inspect_err(|_| thread::sleep(POLL)));
    let _held = attempts.find_map(Result::ok).ok_or_else(|| {
        io::Error::other("another trial is using this pod; wait until it has ended, or its lease has expired")
    })?;
    remove_leftovers();
    writeln!(io::stdout(), "{}", serde_json::json!(Hello { protocol: PROTOCOL, host: host_name()? }))?;
    let (requests, streams) = mpsc::channel::<UnixStream>();
    let network = thread::spawn(move || {
        let mut sidecar = Sidecar::new(None)?;
        for stream in streams {
            // The controller opens another stream if it needs one.
            let _ = sidecar.answer(&stream, &stream);
        }
        sidecar.heal();
        Ok(())
    });
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async move {
        let accept = |channel, address| drop(tokio::spawn(connect(channel, address, requests.clone())));
        Tunnel::new(asynchronous(standard_streams()?)?, lease, accept).1.await;
        io::Result::Ok(())
    })?;
    // This closes all connections, which also tells the sidecar of the processes to heal its faults.
    runtime.shutdown_background();
    network.join().map_err(|_| io::Error::other("the sidecar has panicked"))?
}

/// Connects a channel to the sidecar of the network, to an abstract Unix socket (`@name`), or to a TCP address.
async fn connect(channel: Channel, address: String, network: mpsc::Sender<UnixStream>) {
    let socket = if address == NETWORK {
        UnixStream::pair().and_then(|(near, far)| network.send(far).map(|()| near).map_err(io::Error::other))
    } else if let Some(name) = address.strip_prefix('@') {
        SocketAddr::from_abstract_name(name).and_then(|name| UnixStream::connect_addr(&name))
    } else {
        let Some(server) = channel.answer(TcpStream::connect(address).await) else { return };
        return channel.forward_tcp(server).await;
    };
    if let Some(socket) = channel.answer(socket.and_then(asynchronous)) {
        let _ = channel.forward(socket).await;
    }
}

fn asynchronous(socket: UnixStream) -> io::Result<tokio::net::UnixStream> {
    socket.set_nonblocking(true)?;
    tokio::net::UnixStream::from_std(socket)
}

/// Standard input and output as a socket. A runtime may have made them files, which cannot be polled.
fn standard_streams() -> io::Result<UnixStream> {
    // `io::copy` would splice, which holds the lock of a pipe while it waits.
    fn copy(mut from: impl Read, mut to: impl Write) {
        let mut buffer = vec![0; 1 << 16];
        while let Ok(length @ 1..) = from.read(&mut buffer)
            && to.write_all(&buffer[..length]).is_ok()
        {}
    }
    let (near, far) = UnixStream::pair()?;
    let (output, from_tunnel) = (File::from(io::stdout().as_fd().try_clone_to_owned()?), far.try_clone()?);
    thread::spawn(move || copy(from_tunnel, output));
    thread::spawn(move || {
        copy(io::stdin(), &far);
        far.shutdown(std::net::Shutdown::Both)
    });
    Ok(near)
}

/// The pod's full DNS name, which the kubelet puts before its host name in `/etc/hosts`; or else that host name.
fn host_name() -> io::Result<String> {
    let short = fs::read_to_string("/proc/sys/kernel/hostname")?.trim().to_owned();
    let hosts = fs::read_to_string("/etc/hosts").unwrap_or_default();
    let own = hosts.lines().find(|line| line.split_whitespace().any(|name| name == short));
    Ok(own.and_then(|line| line.split_whitespace().nth(1)).map_or_else(|| short.clone(), str::to_owned))
}
