//! Forwards a connection of an application to a server that is not a node, for as long as its bytes may pass.

use super::Destination;
use crate::redirect::kernel::connect_instead;
use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use nix::sys::socket::{
    ControlMessage, ControlMessageOwned, MsgFlags, getsockopt, recv, recvmsg, sendmsg, sockopt,
};
use socket2::{Domain, SockAddr, Socket, Type};
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::io::{self, IoSlice, IoSliceMut, Write};
use std::net::{Ipv4Addr, Ipv6Addr, Shutdown, SocketAddr};
use std::os::fd::{AsFd, AsRawFd, FromRawFd, OwnedFd, RawFd};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

/// The caller waits for this long at most, even with a non-blocking socket. It covers two lost handshakes.
const DIAL_MAX: Duration = Duration::from_millis(3_500);
const DRAIN_MAX: Duration = Duration::from_secs(2);
const BUFFER_BYTES: usize = 64 << 10;
/// So many of the first bytes of each side are enough to recognise a protocol.
const OPENING_BYTES: usize = 16;
/// `SCM_MAX_FD` of the kernel.
const DESCRIPTORS_MAX: usize = 253;

/// How many relays may still have something that their client has sent.
static SENDING: AtomicUsize = AtomicUsize::new(0);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Side {
    Client,
    Server,
}

/// Connects to a server in the place of the `client`.
pub(super) fn dial(destination: &Destination, client: &Socket) -> io::Result<Socket> {
    match destination {
        Destination::Tcp(address) => {
            let server = Socket::new(Domain::for_address(*address), Type::STREAM, None)?;
            let source = client.local_addr()?.as_socket().map(|bound| bound.ip().to_canonical());
            if let Some(ip) = source.filter(|ip| !ip.is_unspecified()) {
                server.bind(&SocketAddr::new(ip, 0).into())?;
            }
            server.connect_timeout(&(*address).into(), DIAL_MAX)?;
            server.set_tcp_nodelay(true)?;
            Ok(server)
        }
        Destination::Unix(path) => {
            let address = SockAddr::unix(path)?;
            let user = nix::sys::stat::fstat(client)?.st_uid;
            let dial_as_user = || {
                // The server asks who connects, and an application that root has started may have changed its user.
                // SAFETY: the call takes only numbers. Unlike libc's function, it changes only this thread.
                Errno::result(unsafe { libc::syscall(libc::SYS_setresuid, -1, user, -1) })?;
                let server = Socket::new(Domain::UNIX, Type::STREAM, None)?;
                server.connect(&address).map(|()| server)
            };
            thread::scope(|scope| scope.spawn(dial_as_user).join()).expect("it does not panic")
        }
    }
}

/// Each relay has two descriptors. The application has been started, and keeps its own limit.
fn raise_descriptor_limit() {
    if let Ok((_, hard)) = getrlimit(Resource::RLIMIT_NOFILE) {
        // The old limit still allows hundreds of connections.
        let _ = setrlimit(Resource::RLIMIT_NOFILE, hard, hard);
    }
}

/// The listeners to which clients are connected instead, one for each family of addresses.
#[derive(Default)]
pub(super) struct Entrances(Mutex<BTreeMap<i32, Socket>>);

impl Entrances {
    /// Connects a socket of the application to this process. Returns our end, and the result of its `connect`.
    pub fn receive(
        &self,
        socket: &Socket,
        destination: &Destination,
    ) -> io::Result<(Socket, nix::Result<()>)> {
        let any: SockAddr = match destination {
            Destination::Tcp(SocketAddr::V4(_)) => SocketAddr::from((Ipv4Addr::LOCALHOST, 0)).into(),
            Destination::Tcp(SocketAddr::V6(_)) => SocketAddr::from((Ipv6Addr::LOCALHOST, 0)).into(),
            // The kernel chooses an abstract name.
            Destination::Unix(_) => SockAddr::unix("")?,
        };
        let mut listeners = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let listener = match listeners.entry(any.family().into()) {
            Entry::Occupied(listener) => listener.into_mut(),
            Entry::Vacant(place) => place.insert(listen(&any)?),
        };
        let entrance = listener.local_addr()?;
        let result = match entrance.as_socket() {
            Some(address) => connect_instead(socket, address),
            None => Ok(socket.connect(&entrance)?),
        };
        if let Err(errno) = result
            && errno != Errno::EINPROGRESS
        {
            return Err(errno.into());
        }
        // Any user can connect to the listener, and must not get the connection to the server.
        loop {
            let (client, peer) = listener.accept()?;
            if is_connected_to(socket, &client, &peer)? {
                client.set_read_timeout(None)?;
                return Ok((client, result));
            }
        }
    }
}

fn listen(address: &SockAddr) -> io::Result<Socket> {
    raise_descriptor_limit();
    let listener = Socket::new(address.domain(), Type::STREAM, None)?;
    listener.bind(address)?;
    listener.listen(libc::SOMAXCONN)?;
    listener.set_read_timeout(Some(DIAL_MAX))?;
    if !address.is_unix() {
        listener.set_tcp_nodelay(true)?;
    }
    Ok(listener)
}

fn is_connected_to(socket: &Socket, accepted: &Socket, peer: &SockAddr) -> io::Result<bool> {
    let plain = |address: SocketAddr| (address.ip().to_canonical(), address.port());
    Ok(match peer.as_socket() {
        Some(peer) => socket.local_addr()?.as_socket().map(plain) == Some(plain(peer)),
        None => getsockopt(accepted, sockopt::PeerCredentials)?.pid() == std::process::id() as i32,
    })
}

/// Forwards in both directions, each in a thread. `passes` gets the first bytes of a side, and its latest ones.
pub(super) fn start(
    client: Socket,
    server: Socket,
    passes: impl Fn(Side, &[u8], &[u8]) -> bool + Send + Sync + 'static,
) -> io::Result<()> {
    let relay = Arc::new(Relay { client, server, passes });
    let replies = relay.clone();
    thread::Builder::new().spawn(move || replies.run(Side::Server))?;
    SENDING.fetch_add(1, Ordering::SeqCst);
    let requests = thread::Builder::new().spawn(move || {
        relay.run(Side::Client);
        SENDING.fetch_sub(1, Ordering::SeqCst);
    });
    requests.map(drop).inspect_err(|_| _ = SENDING.fetch_sub(1, Ordering::SeqCst))
}

/// How a connection begins.
pub(super) enum Opening {
    /// The client has sent these bytes.
    Request(Vec<u8>),
    /// The server has spoken first.
    Greeting,
    /// One side has left without a word, as a probe for readiness does.
    Closed,
}

/// Waits in a thread for the first bytes, and leaves them unread. It then forwards everything, unless someone else
/// `takes_over`.
pub(super) fn start_unless(
    client: Socket,
    server: Socket,
    takes_over: impl FnOnce(Opening, &Socket, &Socket) -> bool + Send + 'static,
) -> io::Result<()> {
    SENDING.fetch_add(1, Ordering::SeqCst);
    let waiting = thread::Builder::new().spawn(move || {
        if !takes_over(await_opening(&client, &server), &client, &server) {
            // Without threads, both sockets are closed.
            let _ = start(client, server, |_, _, _| true);
        }
        SENDING.fetch_sub(1, Ordering::SeqCst);
    });
    waiting.map(drop).inspect_err(|_| _ = SENDING.fetch_sub(1, Ordering::SeqCst))
}

fn await_opening(client: &Socket, server: &Socket) -> Opening {
    let mut both = [client, server].map(|socket| PollFd::new(socket.as_fd(), PollFlags::POLLIN));
    while poll(&mut both, PollTimeout::NONE) == Err(Errno::EINTR) {}
    // Even a peek would consume the error of a reset, which the relay must pass on.
    if both.iter().any(|side| side.revents().is_some_and(|events| events.contains(PollFlags::POLLERR))) {
        return Opening::Closed;
    }
    let mut bytes = vec![0; BUFFER_BYTES];
    let mut peek = |socket: &Socket| {
        recv(socket.as_raw_fd(), &mut bytes, MsgFlags::MSG_PEEK | MsgFlags::MSG_DONTWAIT).unwrap_or(0)
    };
    if peek(server) > 0 {
        return Opening::Greeting;
    }
    let length = peek(client);
    bytes.truncate(length);
    if bytes.is_empty() { Opening::Closed } else { Opening::Request(bytes) }
}

/// Waits until what the clients have sent is forwarded. They must have ended.
pub(crate) fn drain() {
    let deadline = Instant::now() + DRAIN_MAX;
    while SENDING.load(Ordering::SeqCst) > 0 && Instant::now() < deadline {
        thread::sleep(Duration::from_millis(1));
    }
}

struct Relay<F> {
    client: Socket,
    server: Socket,
    passes: F,
}

/// Why one direction has ended.
enum End {
    Closed,
    /// Its receiver is gone. What that has sent before is still delivered.
    Undeliverable,
    Broken,
}

impl<F: Fn(Side, &[u8], &[u8]) -> bool> Relay<F> {
    fn run(&self, side: Side) {
        let (from, to) = match side {
            Side::Client => (&self.client, &self.server),
            Side::Server => (&self.server, &self.client),
        };
        // These calls fail only on a connection that has ended already.
        match self.forward(side, from, to) {
            End::Closed => drop(to.shutdown(Shutdown::Write)),
            End::Undeliverable => {}
            End::Broken => [from, to].into_iter().for_each(reset),
        }
    }

    fn forward(&self, side: Side, from: &Socket, to: &Socket) -> End {
        let mut buffer = vec![0; BUFFER_BYTES];
        let mut opening = Vec::new();
        loop {
            let Ok((length, descriptors)) = receive(from, &mut buffer) else { return End::Broken };
            if length == 0 {
                return End::Closed;
            }
            let latest = &buffer[..length];
            opening.extend(latest.iter().take(OPENING_BYTES - opening.len()));
            if !(self.passes)(side, &opening, latest) {
                return End::Broken;
            }
            if send(to, latest, &descriptors).is_err() {
                return End::Undeliverable;
            }
        }
    }
}

/// Ends a connection at once, and wakes the thread that reads it.
fn reset(socket: &Socket) {
    let unspecified = libc::sockaddr { sa_family: libc::AF_UNSPEC as libc::sa_family_t, sa_data: [0; 14] };
    // SAFETY: the kernel reads one `sockaddr`. This family makes TCP send a reset, and fails on a Unix socket.
    unsafe { libc::connect(socket.as_raw_fd(), &raw const unspecified, size_of_val(&unspecified) as u32) };
    let _ = socket.shutdown(Shutdown::Both);
}

/// Some protocols of Unix sockets pass descriptors.
fn receive(socket: &Socket, buffer: &mut [u8]) -> nix::Result<(usize, Vec<OwnedFd>)> {
    let mut space = nix::cmsg_space!([RawFd; DESCRIPTORS_MAX]);
    let mut data = [IoSliceMut::new(buffer)];
    let message = recvmsg::<()>(socket.as_raw_fd(), &mut data, Some(&mut space), MsgFlags::MSG_CMSG_CLOEXEC)?;
    let mut descriptors = Vec::new();
    for control in message.cmsgs()? {
        if let ControlMessageOwned::ScmRights(numbers) = control {
            // SAFETY: the kernel has just created these descriptors for us.
            descriptors.extend(numbers.into_iter().map(|number| unsafe { OwnedFd::from_raw_fd(number) }));
        }
    }
    Ok((message.bytes, descriptors))
}

fn send(mut socket: &Socket, bytes: &[u8], descriptors: &[OwnedFd]) -> io::Result<()> {
    let numbers = Vec::from_iter(descriptors.iter().map(AsRawFd::as_raw_fd));
    let rights = Vec::from_iter((!numbers.is_empty()).then_some(ControlMessage::ScmRights(&numbers)));
    let data = [IoSlice::new(bytes)];
    let sent = sendmsg::<()>(socket.as_raw_fd(), &data, &rights, MsgFlags::MSG_NOSIGNAL, None)?;
    socket.write_all(&bytes[sent..])
}
