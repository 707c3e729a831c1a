//! A client of a bundled cluster: runs a [`ClientSession`] with a socket and real time.

use super::connection::Connection;
use super::translate;
use elenchus_core::LocalFuture;
use elenchus_core::client::{Client, Request, Response};
use elenchus_core::outcome::Outcome;
use elenchus_core::time::Time;
use elenchus_reference::session::{CallResult, ClientSession, Effect, RetryPolicy};
use std::io;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

/// The node of a client, with time limits.
#[derive(Clone, Copy, Debug)]
pub struct Target {
    /// The node.
    pub address: SocketAddr,
    /// Its cluster.
    pub cluster: u64,
    /// How long an attempt to connect may take.
    pub connect_max: Duration,
    /// How long an operation may take, with all retries.
    pub operation_max: Duration,
}

/// A client of a bundled cluster.
#[derive(Debug)]
pub(crate) struct BundledClient {
    target: Target,
    session: ClientSession,
    connection: Option<Connection>,
    /// The session's time zero.
    start: Instant,
}

/// The event for which a client waits.
enum Event {
    Opened(io::Result<Connection>),
    Received(io::Result<Vec<u8>>),
    TimePassed,
}

impl BundledClient {
    /// Opens a client. After an error there is no connection, and nothing was sent.
    pub async fn connect(target: Target) -> io::Result<BundledClient> {
        let connection = Connection::open(target.address, target.cluster, target.connect_max).await?;
        let mut session = ClientSession::new(RetryPolicy::default());
        session.connected(Time::ZERO, &mut Vec::new());
        Ok(BundledClient { target, session, connection: Some(connection), start: Instant::now() })
    }

    fn now(&self) -> Time {
        self.start.elapsed().into()
    }

    async fn perform(&mut self, request: &Request) -> Outcome<Response> {
        let call = match translate::call(request) {
            Ok(call) => call,
            Err(cause) => return Outcome::not_done(cause),
        };
        self.detect_lost_connection();
        let mut effects = Vec::new();
        let now = self.now();
        self.session.begin(now, call, now + self.target.operation_max, &mut effects);
        let mut connecting = false;
        loop {
            if let Some(end) = self.carry_out(&mut effects, &mut connecting) {
                return translate::outcome(request, end);
            }
            let event = self.wait(connecting).await;
            let now = self.now();
            match event {
                Event::TimePassed => self.session.elapsed(now, &mut effects),
                Event::Received(Ok(payload)) => self.session.received(now, &payload, &mut effects),
                Event::Opened(Ok(connection)) => {
                    connecting = false;
                    self.connection = Some(connection);
                    self.session.connected(now, &mut effects);
                }
                Event::Opened(Err(error)) | Event::Received(Err(error)) => {
                    connecting = false;
                    self.connection = None;
                    self.session.disconnected(now, &error.to_string(), &mut effects);
                }
            }
        }
    }

    /// Notices a connection that was lost between two operations, so that neither of them is indeterminate.
    fn detect_lost_connection(&mut self) {
        if self.connection.as_mut().is_some_and(Connection::is_closed) {
            self.connection = None;
        }
        if self.connection.is_none() {
            // An operation that its caller abandoned may still be open; its effects are ignored.
            self.session.disconnected(self.now(), "the connection was lost", &mut Vec::new());
        }
    }

    /// Applies the effects of the session. Returns the end of the operation if it has ended.
    fn carry_out(&mut self, effects: &mut Vec<Effect>, connecting: &mut bool) -> Option<CallResult> {
        let mut ended = None;
        for effect in effects.drain(..) {
            match effect {
                Effect::Connect => *connecting = true,
                Effect::Disconnect => self.connection = None,
                Effect::Send(payload) => {
                    let connection = self.connection.as_mut().expect("a session sends on a connection only");
                    if let Err(error) = connection.send(&payload) {
                        // The payload is too long for a frame.
                        self.connection = None;
                        ended = self.session.unsendable(&error.to_string());
                    }
                }
                Effect::Finish(end) => ended = Some(end),
            }
        }
        ended
    }

    async fn wait(&mut self, connecting: bool) -> Event {
        let wake = self.session.wake_at().expect("an open operation has a deadline");
        let alarm = sleep_until(self.start + Duration::from_nanos(wake.0));
        let Target { address, cluster, connect_max, .. } = self.target;
        match &mut self.connection {
            Some(connection) => tokio::select! {
                biased;
                received = connection.receive() => Event::Received(received),
                () = alarm => Event::TimePassed,
            },
            None if connecting => tokio::select! {
                biased;
                opened = Connection::open(address, cluster, connect_max) => Event::Opened(opened),
                () = alarm => Event::TimePassed,
            },
            None => {
                alarm.await;
                Event::TimePassed
            }
        }
    }
}

impl Client for BundledClient {
    fn call<'a>(&'a mut self, request: &'a Request) -> LocalFuture<'a, Outcome<Response>> {
        Box::pin(self.perform(request))
    }
}
