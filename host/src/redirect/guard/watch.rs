//! Answers the `connect` and `listen` calls of a guarded process.

use super::relay::{self, Entrances, Opening, Side};
use super::{Destination, Event, Events, Guard, handover};
use crate::redirect::kernel::{connect_instead, is_in_own_network};
use crate::redirect::protocol::{opens_http, opens_websocket};
use crate::seccomp::Answer;
use nix::errno::Errno;
use socket2::{SockAddr, Socket};
use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV4, UdpSocket};
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

/// The most destinations that one guard reports.
const REPORTED_MAX: usize = 100;
/// Every program uses these to look up names and users, so they are not worth reporting.
const SYSTEM_SOCKETS: [&str; 4] = ["/run/dbus", "/run/nscd", "/run/systemd", "/var/lib/sss"];

/// A guard at work.
pub(in crate::redirect) struct Watch {
    guard: Guard,
    entrances: Entrances,
    state: Mutex<State>,
}

struct State {
    events: Events,
    /// Where any process of the application listens.
    servers: BTreeSet<Destination>,
    /// The ports of those servers that have turned out not to speak HTTP.
    other_ports: BTreeSet<u16>,
    passed: BTreeSet<Destination>,
    /// The trial's ports that the application has reached through a usual port.
    redirected: BTreeSet<SocketAddrV4>,
}

impl Watch {
    pub fn new(guard: &Guard) -> io::Result<Arc<Watch>> {
        let events = Events::open(&guard.events)?;
        let state = Mutex::new(State {
            events,
            servers: BTreeSet::new(),
            other_ports: BTreeSet::new(),
            passed: BTreeSet::new(),
            redirected: BTreeSet::new(),
        });
        Ok(Arc::new(Watch { guard: guard.clone(), entrances: Entrances::default(), state }))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Refuses a connection that cannot be examined.
    pub(crate) fn refuse_hidden(&self) -> Answer {
        self.state().events.write(&Event::Hidden);
        Answer::Return(Err(Errno::EPERM))
    }

    pub fn listen(&self, thread: u32, socket: &Socket) {
        let Ok(address) = socket.local_addr() else { return };
        if is_in_own_network(socket)
            && let Some(own) = destination(thread, &address)
        {
            self.state().events.write(&Event::Listens(own));
        }
    }

    /// Lets the trial's ports know a socket that is about to connect to them.
    pub(crate) fn vouch_for(&self, socket: &Socket) {
        if let Ok(cookie) = socket.cookie() {
            self.state().events.write(&Event::Opened(cookie));
        }
    }

    pub fn connect(self: &Arc<Self>, thread: u32, socket: Socket, wanted: &SockAddr) -> Answer {
        // Some programs call `connect` again, to learn how it has ended.
        let is_new = socket.peer_addr().is_err() && is_in_own_network(&socket);
        let Some(destination) = destination(thread, wanted).filter(|_| is_new) else {
            return Answer::Execute;
        };
        let destination = with_loopback(destination);
        if self.is_of_trial(&destination) {
            self.vouch_for(&socket);
            return Answer::Execute;
        }
        if self.is_of_application(&destination) {
            if !self.may_be_http_service(&destination) {
                return Answer::Execute;
            }
            let watch = self.clone();
            return Answer::Later(Box::new(move || watch.relay_to_own_server(&socket, destination)));
        }
        if let Some(instead) = self.instead_of_usual(&destination) {
            self.vouch_for(&socket);
            self.note_redirected(destination, instead);
            return Answer::Return(connect_instead(&socket, instead.into()));
        }
        let is_tcp = destination.port().is_some();
        let may_be_of_system =
            self.guard.protocols.iter().any(|protocol| is_tcp || protocol.has_unix_sockets());
        if !may_be_of_system {
            self.note_passed(&destination);
            return Answer::Execute;
        }
        let watch = self.clone();
        Answer::Later(Box::new(move || watch.relay(&socket, destination)))
    }

    fn is_of_trial(&self, destination: &Destination) -> bool {
        self.guard.own.iter().any(|own| *destination == Destination::Tcp((*own).into()))
    }

    fn is_of_application(&self, destination: &Destination) -> bool {
        let State { events, servers, other_ports, .. } = &mut *self.state();
        for event in events.read() {
            if let Event::Listens(server) = event {
                // A new server may get the port of one that has ended.
                other_ports.retain(|port| Some(*port) != server.port());
                servers.insert(server);
            }
        }
        let is_on_all_addresses = |address: &SocketAddr| {
            let any = [IpAddr::from(Ipv4Addr::UNSPECIFIED), Ipv6Addr::UNSPECIFIED.into()];
            any.into_iter().any(|ip| servers.contains(&Destination::Tcp((ip, address.port()).into())))
                && is_this_machine(address.ip())
        };
        servers.contains(destination)
            || matches!(destination, Destination::Tcp(address) if is_on_all_addresses(address))
    }

    fn instead_of_usual(&self, destination: &Destination) -> Option<SocketAddrV4> {
        let Destination::Tcp(address) = destination else { return None };
        let (_, instead) = self.guard.usual.iter().find(|(port, _)| *port == address.port())?;
        (is_this_machine(address.ip()) && !self.guard.allows(destination)).then_some(*instead)
    }

    fn may_be_http_service(&self, server: &Destination) -> bool {
        let is_undecided = server.port().is_some_and(|port| !self.state().other_ports.contains(&port));
        self.guard.handover.is_some() && is_undecided && !self.guard.allows(server)
    }

    /// Only the first bytes of a connection show its protocol. If that is not HTTP, they pass unchanged, and the further
    /// connections to this server are not relayed.
    fn relay_to_own_server(self: Arc<Self>, socket: &Socket, destination: Destination) -> nix::Result<()> {
        let server = relay::dial(&destination, socket).map_err(errno)?;
        let (client, result) = self.entrances.receive(socket, &destination).map_err(errno)?;
        let is_handed_over = move |opening: Opening, client: &Socket, server: &Socket| match opening {
            Opening::Request(bytes) if opens_http(&bytes) => {
                let proxy = self.guard.handover.as_deref();
                !opens_websocket(&bytes)
                    && proxy.is_some_and(|proxy| handover::send(proxy, client, server).is_ok())
            }
            Opening::Request(_) | Opening::Greeting => {
                self.state().other_ports.extend(destination.port());
                false
            }
            Opening::Closed => false,
        };
        relay::start_unless(client, server, is_handed_over).map_err(errno)?;
        result
    }

    /// The server is dialled first, so that the caller gets the error that it would have got by itself.
    fn relay(self: Arc<Self>, socket: &Socket, destination: Destination) -> nix::Result<()> {
        let server = relay::dial(&destination, socket).map_err(errno)?;
        let (client, result) = self.entrances.receive(socket, &destination).map_err(errno)?;
        let is_allowed = OnceLock::new();
        let passes = move |side, opening: &[u8], latest: &[u8]| {
            let is_stopped = self.is_of_system(&destination, side, opening, latest)
                && !is_allowed.get_or_init(|| self.guard.allows(&destination));
            if is_stopped {
                self.state().events.write(&Event::Stopped(destination.clone()));
            } else {
                self.note_passed(&destination);
            }
            !is_stopped
        };
        relay::start(client, server, passes).map_err(errno)?;
        result
    }

    fn is_of_system(&self, destination: &Destination, side: Side, opening: &[u8], latest: &[u8]) -> bool {
        self.guard.protocols.iter().any(|protocol| match side {
            Side::Client => protocol.is_request(opening, latest, destination.port()),
            Side::Server => protocol.is_greeting(opening),
        })
    }

    fn note_redirected(&self, destination: Destination, instead: SocketAddrV4) {
        let State { events, redirected, .. } = &mut *self.state();
        if redirected.insert(instead) {
            events.write(&Event::Redirected(destination));
        }
    }

    fn note_passed(&self, destination: &Destination) {
        let State { events, passed, .. } = &mut *self.state();
        let is_ordinary = matches!(destination, Destination::Unix(path) if SYSTEM_SOCKETS.iter().any(|it| path.starts_with(it)));
        if !is_ordinary && passed.len() < REPORTED_MAX && passed.insert(destination.clone()) {
            events.write(&Event::Passed(destination.clone()));
        }
    }
}

fn errno(error: io::Error) -> Errno {
    error.raw_os_error().map_or(Errno::ETIMEDOUT, Errno::from_raw)
}

/// `None` for a socket that does not exist, an abstract one, and other families.
fn destination(thread: u32, address: &SockAddr) -> Option<Destination> {
    if let Some(mut address) = address.as_socket() {
        address.set_ip(address.ip().to_canonical());
        return Some(Destination::Tcp(address));
    }
    let path = Path::new(&format!("/proc/{thread}/cwd")).join(address.as_pathname()?);
    path.canonicalize().ok().map(Destination::Unix)
}

/// A connection to 0.0.0.0 is one to this machine.
fn with_loopback(destination: Destination) -> Destination {
    match destination {
        Destination::Tcp(SocketAddr::V4(address)) if address.ip().is_unspecified() => {
            Destination::Tcp((Ipv4Addr::LOCALHOST, address.port()).into())
        }
        other => other,
    }
}

/// Only this machine's addresses can be bound.
fn is_this_machine(ip: IpAddr) -> bool {
    ip.is_loopback() || UdpSocket::bind((ip, 0)).is_ok()
}
