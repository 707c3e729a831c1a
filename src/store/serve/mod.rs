//! A read-only web server for a store.
//!
//! The nodes under test write into the store, so its content is not trusted: nothing outside it is served, and
//! nothing that a node wrote is served as HTML. One thread handles the connections; files are read on
//! blocking threads.
//!
//! | module | what it does |
//! |---|---|
//! | `routes` | answers a request |
//! | `hosts` | decides which `Host` headers are accepted |
//! | `tree` | resolves, opens and walks paths without leaving the store |
//! | `cache` | keeps the entries of the list between requests |
//! | `tail` | follows the history of a running trial |
//! | `archive` | packs a directory as `.tar.gz` |
//! | `response` | sets the headers, and streams bodies |

mod archive;
mod cache;
mod hosts;
mod response;
mod routes;
mod tail;
mod tree;

use elenchus_host::peers::{Peer, Peers};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, StatusCode};
use hyper_util::rt::{TokioIo, TokioTimer};
use routes::Site;
use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};

/// Serves the store at `root`, which is canonical, until the process ends. `hosts` are the names that are
/// accepted besides the server's own address and `localhost`.
pub(crate) fn run(
    listener: std::net::TcpListener,
    root: PathBuf,
    hosts: Vec<String>,
) -> io::Result<Infallible> {
    // With another address or name, the user has asked for other readers. macOS does not tell who connects.
    let is_private = listener.local_addr()?.ip().is_loopback() && hosts.is_empty();
    let peers = if is_private { Peers::open().ok() } else { None };
    let site = Arc::new(Site::new(root, hosts));
    // The first list reads every trial, which need not wait for the browser.
    let early = site.clone();
    std::thread::spawn(move || drop(early.list("")));
    listener.set_nonblocking(true)?;
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
        let listener = TcpListener::from_std(listener)?;
        loop {
            match listener.accept().await {
                Ok((stream, peer))
                    if peers.as_ref().is_some_and(|peers| !is_trusted(peers, &stream, peer)) =>
                {
                    drop(tokio::spawn(refuse(stream)));
                }
                Ok((stream, _)) => drop(tokio::spawn(connection(site.clone(), stream))),
                // The client has left, or file descriptors have run out until a connection closes.
                Err(_) => tokio::time::sleep(Duration::from_millis(100)).await,
            }
        }
    })
}

fn is_trusted(peers: &Peers, stream: &TcpStream, peer: SocketAddr) -> bool {
    stream.local_addr().is_ok_and(|local| peers.of(local, peer) == Peer::Trusted)
}

async fn refuse(stream: TcpStream) {
    const WHY: &str =
        "this store belongs to another user, who can share it with `elenchus serve --allow-host NAME`";
    let service =
        service_fn(|_| async { Ok::<_, Infallible>(response::error(StatusCode::FORBIDDEN, WHY.to_owned())) });
    let _ =
        http1::Builder::new().timer(TokioTimer::new()).serve_connection(TokioIo::new(stream), service).await;
}

async fn connection(site: Arc<Site>, stream: TcpStream) {
    let Ok(address) = stream.local_addr() else { return };
    let _ = stream.set_nodelay(true);
    let service = service_fn(move |request: Request<Incoming>| {
        let (site, (request, _)) = (site.clone(), request.into_parts());
        async move {
            let answered = tokio::task::spawn_blocking(move || site.answer(&request, address.ip())).await;
            let failed = |error| response::error(StatusCode::INTERNAL_SERVER_ERROR, format!("{error}"));
            Ok::<_, Infallible>(answered.unwrap_or_else(failed))
        }
    });
    // The timer closes idle connections. An error concerns only this client.
    let _ =
        http1::Builder::new().timer(TokioTimer::new()).serve_connection(TokioIo::new(stream), service).await;
}
