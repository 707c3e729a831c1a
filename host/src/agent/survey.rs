//! Stands in for a node before it starts, to find out how the others reach it.
//!
//! It listens on the node's own ports, since firewalls open no others, and greets each caller with its name and both
//! addresses of the connection. That tells it from another machine with the same private address, and reveals NAT.
//! After a `Listen`, each line of its input has addresses to call.

use futures_util::future::join_all;
use nix::net::if_::InterfaceFlags;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::io;
use std::net::IpAddr;
use std::time::Duration;
use tokio::io::{AsyncBufRead, AsyncBufReadExt, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

/// The time limit of a call: enough for one lost SYN.
const CALL_MAX: Duration = Duration::from_millis(2500);
/// It frees the ports after this time, even if the controller has vanished.
const LIFETIME: Duration = Duration::from_secs(60);
/// The most bytes of a line. A call may reach any server.
const LINE_MAX: u64 = 1 << 22;

#[derive(Serialize, Deserialize)]
pub(crate) struct Listen {
    pub name: String,
    pub ports: BTreeSet<u16>,
    /// The host's end of the SSH connection.
    pub login: Option<IpAddr>,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Listening {
    /// The host's addresses, the likeliest first.
    pub addresses: Vec<IpAddr>,
    /// Those of the ports that were free, or else any one.
    pub ports: BTreeSet<u16>,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Greeting {
    pub name: String,
    /// Where the call arrived.
    pub local: IpAddr,
    /// Where it seemed to come from.
    pub caller: IpAddr,
}

/// Answers the controller on standard input and output.
pub fn serve() -> io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let served = runtime.block_on(async { timeout(LIFETIME, answer()).await? });
    // The lookup of a name cannot be cancelled.
    runtime.shutdown_background();
    served
}

async fn answer() -> io::Result<()> {
    let mut controller = BufReader::new(super::relay::standard_streams()?);
    let listening = listen(receive(&mut controller).await?).await?;
    send(&mut controller, &listening).await?;
    while let Ok(targets) = receive::<Vec<(String, u16)>>(&mut controller).await {
        let greetings = join_all(targets.into_iter().map(|target| call(TcpStream::connect(target)))).await;
        send(&mut controller, &greetings).await?;
    }
    Ok(())
}

async fn listen(Listen { name, ports: wanted, login }: Listen) -> io::Result<Listening> {
    let addresses = own_addresses(login)?;
    let mut ports = BTreeSet::new();
    for port in wanted {
        ports.extend(listen_on(&addresses, port, &name).await);
    }
    if ports.is_empty() {
        ports.extend(listen_on(&addresses, 0, &name).await);
    }
    Ok(Listening { addresses, ports })
}

/// Returns the port, if it was free at the first address. A wildcard would clash with servers on loopback.
async fn listen_on(addresses: &[IpAddr], port: u16, name: &str) -> Option<u16> {
    let (first, others) = addresses.split_first()?;
    let listener = TcpListener::bind((*first, port)).await.ok()?;
    let port = listener.local_addr().ok()?.port();
    let others = join_all(others.iter().map(|address| TcpListener::bind((*address, port)))).await;
    for listener in others.into_iter().flatten().chain([listener]) {
        let name = name.to_owned();
        tokio::spawn(async move {
            while let Ok((stream, caller)) = listener.accept().await {
                tokio::spawn(greet(stream, caller.ip(), name.clone()));
            }
        });
    }
    Some(port)
}

async fn greet(mut stream: TcpStream, caller: IpAddr, name: String) -> io::Result<()> {
    // A connection in `TIME_WAIT` would keep some servers from binding the port.
    stream.set_zero_linger()?;
    let local = stream.local_addr()?.ip();
    send(&mut stream, &Greeting { name, local, caller }).await?;
    stream.read_u8().await.map(drop)
}

fn own_addresses(login: Option<IpAddr>) -> io::Result<Vec<IpAddr>> {
    let up = nix::ifaddrs::getifaddrs()?.filter(|interface| interface.flags.contains(InterfaceFlags::IFF_UP));
    let mut addresses: Vec<IpAddr> = Vec::new();
    for address in up.filter_map(|interface| interface.address) {
        let v4 = address.as_sockaddr_in().map(|it| it.ip()).filter(|ip| !ip.is_link_local());
        let v6 = address.as_sockaddr_in6().map(|it| it.ip()).filter(|ip| !ip.is_unicast_link_local());
        addresses.extend(v4.map(IpAddr::from).or(v6.map(IpAddr::from)));
    }
    // Many servers, and packet faults, need IPv4.
    addresses.sort_by_key(|ip| {
        let is_login =
            Some(*ip) == login || ip.is_loopback() && login.is_some_and(|login| login.is_loopback());
        let is_private = matches!(ip, IpAddr::V4(ip) if ip.is_private());
        (ip.is_loopback() && !is_login, ip.is_ipv6(), !is_login, !is_private)
    });
    Ok(addresses)
}

/// The greeting on a new connection, if there is one. Nothing is sent.
pub(crate) async fn call(connect: impl Future<Output = io::Result<TcpStream>>) -> Option<Greeting> {
    timeout(CALL_MAX, async { receive(&mut BufReader::new(connect.await?)).await }).await.ok()?.ok()
}

pub(crate) async fn send(to: &mut (impl AsyncWrite + Unpin), message: &impl Serialize) -> io::Result<()> {
    to.write_all((serde_json::to_string(message)? + "\n").as_bytes()).await
}

pub(crate) async fn receive<T: DeserializeOwned>(from: &mut (impl AsyncBufRead + Unpin)) -> io::Result<T> {
    let mut line = String::new();
    from.take(LINE_MAX).read_line(&mut line).await?;
    Ok(serde_json::from_str(&line)?)
}
