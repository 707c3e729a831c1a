//! Tests that the connections of a program with a greeting are independent.

use super::client::{AnyRequest, Transcript};
use super::protocol::serves;
use super::session::Session;
use super::{Check, CheckResult, Program, Subject, Violation};
use crate::exec::{Node, protocol};
use elenchus_core::process::Process;
use tokio::net::TcpListener;

/// `None` unless the program serves many connections.
pub(super) async fn check(subject: &Subject<'_>, program: &Program<'_>, probe: &AnyRequest) -> Option<Check> {
    let lines = Transcript::default();
    let mut session = subject.start(program, &program.node, lines.clone()).ok()?;
    session.open().await.ok()?;
    session.connection?;

    let listener = TcpListener::bind("127.0.0.1:0").await.ok()?;
    let address = listener.local_addr().ok()?;
    let mut silent = Node { ip: address.ip().to_string(), ..program.node.clone() };
    silent.addresses.values_mut().for_each(|own| *own = address.to_string());
    let remedy = "give each connection its own thread and state, and answer `close` at once";
    let result = beside_a_stuck_connection(&mut session, &silent, probe).await;
    Some(Check::of("multiplex", result.map_err(|bad| Violation { remedy, ..bad }), &lines))
}

async fn beside_a_stuck_connection(session: &mut Session, silent: &Node, probe: &AnyRequest) -> CheckResult {
    let healthy = session.connection;
    let stuck = Some(session.last + 1);
    for (connection, request) in [(None, protocol::open(silent, Process(1))), (stuck, probe.encode())] {
        session.connection = connection;
        session.last += 1;
        session.abandoned.push(session.last);
        session.send_line(&session.line(request, session.last)).await;
    }
    // Connections that share their state by mistake all use the silent node after this.
    tokio::time::sleep(super::DELAY_MAX / 4).await;
    session.connection = healthy;
    serves(session, probe).await?;

    session.connection = stuck;
    session.exchange(protocol::close()).await?;
    session.connection = healthy;
    serves(session, probe).await?;
    Ok("a connection to a silent node blocks no other".into())
}
