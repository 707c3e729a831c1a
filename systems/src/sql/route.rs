//! Chooses the server of each request, before anything of it is sent.
//!
//! A client that follows the primary stays with a server for as long as that claims to accept writes, unless its own
//! node claims so too. After a failover, the clients of a deposed primary thus keep using it while those of the new one
//! use that, and a split brain shows in the history.

use super::log::Recorder;
use super::nodes::Node;
use super::session::{OpenError, Session};
use super::usage::Route;
use elenchus_core::outcome::Cause;
use std::rc::Rc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout, timeout_at};

/// How long a server may take to confirm that it is the primary, and all of them to find another one.
const CONFIRM_LIMIT: Duration = Duration::from_secs(1);
const SEARCH_LIMIT: Duration = Duration::from_secs(2);
/// The head start of the client's own node in a search. It also limits the load on a cluster without a primary.
const HEAD_START: Duration = Duration::from_millis(100);
/// How often a client that uses another node asks whether its own has been promoted.
const WATCH_INTERVAL: Duration = Duration::from_millis(500);

/// A session that is ready for requests.
pub(super) struct Link<S> {
    pub node: Rc<Node>,
    pub session: S,
    /// The isolation level that it runs at.
    pub level: String,
}

impl<S: Session> Link<S> {
    async fn open(node: Rc<Node>, route: Route) -> Result<Link<S>, OpenError> {
        let mut session = S::open(&node.settings).await?;
        let may_write = route.is_node() || session.is_primary().await?;
        if !may_write && route == Route::Primary {
            return Err(OpenError { text: "it is a replica".into(), is_refused: false });
        } else if !may_write {
            session.adapt_to_replica();
        }
        let level = node.prepare(&mut session, may_write).await?;
        Ok(Link { node, session, level })
    }
}

/// The connections of one client.
pub(super) struct Router<S> {
    own: Rc<Node>,
    all: Vec<Rc<Node>>,
    route: Route,
    recorder: Recorder,
    /// The links to its own node and to the primary.
    links: [Option<Link<S>>; 2],
    uses_primary: bool,
    /// Ends when its own node is promoted.
    watch: JoinSet<()>,
}

impl<S: Session> Router<S> {
    pub fn new(own: Rc<Node>, all: Vec<Rc<Node>>, route: Route, recorder: Recorder) -> Router<S> {
        Router { own, all, route, recorder, links: [None, None], uses_primary: false, watch: JoinSet::new() }
    }

    /// The link that [`Router::choose`] has chosen.
    pub fn link(&mut self) -> &mut Link<S> {
        self.links[usize::from(self.uses_primary)].as_mut().expect("a link was chosen")
    }

    /// Chooses the link for the next transaction, and opens it if necessary.
    pub async fn choose(&mut self, only_reads: bool) -> Result<(), Cause> {
        let uses_primary = self.route == Route::Primary || self.route == Route::ReplicaReads && !only_reads;
        let is_promoted = uses_primary && self.watch.try_join_next().is_some();
        let known = &mut self.links[usize::from(uses_primary)];
        // MySQL keeps its connections when it is demoted, and so does a pool.
        let is_usable = match known.as_mut().filter(|link| !link.session.is_closed() && !is_promoted) {
            Some(link) if uses_primary => {
                timeout(CONFIRM_LIMIT, link.session.is_primary()).await == Ok(Ok(true))
            }
            other => other.is_some(),
        };
        if !is_usable {
            *known = None;
            let mut link = if uses_primary {
                self.search().await?
            } else {
                Link::open(self.own.clone(), self.route).await?
            };
            let node = (!self.route.is_node()).then(|| link.node.name.to_string());
            *link.session.recorder() = Recorder { node, ..self.recorder.clone() };
            self.links[usize::from(uses_primary)] = Some(link);
        }
        self.uses_primary = uses_primary;
        Ok(())
    }

    /// Ends the transaction, if there is a link that can have one.
    pub async fn roll_back(&mut self) {
        if let Some(link) = &mut self.links[usize::from(self.uses_primary)] {
            link.session.roll_back().await;
        }
    }

    /// Asks all nodes at once, because a paused one accepts the connection and never replies.
    async fn search(&mut self) -> Result<Link<S>, Cause> {
        self.watch = JoinSet::new();
        let (mut attempts, mut reasons, until) = (JoinSet::new(), Vec::new(), Instant::now() + SEARCH_LIMIT);
        for node in self.all.iter().cloned() {
            let delay = if Rc::ptr_eq(&node, &self.own) { Duration::ZERO } else { HEAD_START };
            attempts.spawn_local(async move {
                sleep(delay).await;
                let link = timeout_at(until, Link::<S>::open(node.clone(), Route::Primary)).await;
                let link = link.map_or(Err("no answer".into()), |link| link.map_err(|why| why.text));
                link.map_err(|why| format!("{}: {why}", node.name))
            });
        }
        while let Some(Ok(attempt)) = attempts.join_next().await {
            match attempt {
                Ok(link) => {
                    if !Rc::ptr_eq(&link.node, &self.own) {
                        self.watch.spawn_local(promoted::<S>(self.own.clone()));
                    }
                    return Ok(link);
                }
                Err(why) => reasons.push(why),
            }
        }
        reasons.sort();
        Err(format!("no node accepts writes ({})", reasons.join("; ")).into())
    }
}

/// Waits until a node accepts writes.
async fn promoted<S: Session>(node: Rc<Node>) {
    loop {
        sleep(WATCH_INTERVAL).await;
        let Ok(Ok(mut session)) = timeout(SEARCH_LIMIT, S::open(&node.settings)).await else { continue };
        while let Ok(Ok(is_primary)) = timeout(SEARCH_LIMIT, session.is_primary()).await {
            if is_primary {
                return;
            }
            sleep(WATCH_INTERVAL).await;
        }
    }
}
