//! A call fault that has hit, and what has followed it.

use super::call_faults::{Connection, Seen};
use super::calls::Write;
use elenchus_core::call_fault::{Action, CallFault, Hit, Loss, Reply};
use elenchus_core::command_run::COMMAND;
use elenchus_core::origin::Origin;
use elenchus_core::process::NodeId;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Instant;
use tokio::sync::watch;

/// The proxy carries out what happens to its connection, and the trial the rest.
#[derive(Clone)]
pub struct Strike {
    /// What was planned.
    pub fault: CallFault,
    /// The node to which the call went.
    pub node: NodeId,
    pub(super) server: Arc<str>,
    pub(super) began: Instant,
    connection: u64,
    call: String,
    origin: Arc<Origin>,
    detail: String,
    /// The digest of the request whose reply it has hit.
    request: Option<u64>,
    course: watch::Sender<Course>,
}

/// What has followed a fault so far.
#[derive(Default)]
struct Course {
    loss: Loss,
    ended: Option<Instant>,
    has_given_up: bool,
    overtaken_by: Option<String>,
    /// What the server has committed with the replies that the fault withholds.
    withheld: Vec<Write>,
    repeated_write: Option<String>,
    resent_write: Option<String>,
    retried: Option<Instant>,
    /// A server that is still starting answers with errors, after which the caller goes on waiting.
    has_retry_succeeded: bool,
    /// Whether another connection has made the same call during a delay.
    has_rival: bool,
    /// The calls whose writes other connections have committed during a delay.
    rival_writes: BTreeSet<String>,
    raced_write: Option<String>,
    /// Whether the caller has sent any further request, other than a rollback or the clean-up after its test.
    has_gone_on: bool,
}

impl Strike {
    pub(super) fn new(fault: CallFault, connection: &Connection, seen: &Seen) -> Strike {
        let course =
            Course { loss: seen.message.loss, withheld: seen.committed().to_vec(), ..Course::default() };
        Strike {
            fault,
            node: connection.node.clone(),
            server: seen.server.clone(),
            began: Instant::now(),
            connection: connection.number,
            call: seen.message.name.clone(),
            origin: seen.origin.clone(),
            detail: seen.message.detail.clone(),
            request: seen.message.request,
            course: watch::Sender::new(course),
        }
    }

    /// Notes that the fault is no longer in force. A silent or delayed connection then goes on.
    pub fn end(&self) {
        self.course.send_modify(|course| _ = course.ended.get_or_insert_with(Instant::now));
    }

    /// Waits until the fault has ended.
    pub async fn ended(&self) {
        // It has a sender itself, so the channel cannot close.
        let _ = self.course.subscribe().wait_for(|course| course.ended.is_some()).await;
    }

    pub(super) fn is_in_force(&self) -> bool {
        self.course.borrow().ended.is_none()
    }

    /// Ends it, because the caller has closed the connection.
    pub(super) fn give_up(&self) {
        self.course.send_modify(|course| course.has_given_up |= course.ended.is_none());
        self.end();
    }

    /// Ends it, because the caller no longer waits for the reply, and has sent this call.
    pub(super) fn overtake(&self, call: &str) {
        self.course.send_modify(|course| {
            if course.ended.is_none() {
                course.overtaken_by = Some(call.into());
            }
        });
        self.end();
    }

    /// Notes a later reply of the same pipeline, which the fault withholds too.
    pub(super) fn withhold(&self, seen: &Seen) {
        self.course.send_modify(|course| course.withheld.extend_from_slice(seen.committed()));
    }

    /// Notes a later message on any connection.
    pub(super) fn follow(&self, connection: &Connection, seen: &Seen) {
        let is_delay = self.fault.action == Action::DelayReply;
        // The same request to another server is no repetition.
        let is_same_server = seen.server == self.server;
        // Neither is one that a later test makes.
        let is_of_later_test = connection.caller == COMMAND
            && self.origin.body().zip(seen.origin.body()).is_some_and(|(own, other)| own != other);
        self.course.send_modify(|course| {
            let was_awaited = course.ended.is_some() && !course.has_given_up && course.overtaken_by.is_none();
            let has_had_reply = is_delay && was_awaited;
            let may_be_retry = is_same_server && !is_of_later_test && !has_had_reply;
            let is_repeated = |write: &&Write| !write.is_idempotent && course.withheld.contains(write);
            if may_be_retry && let Some(write) = seen.committed().iter().find(is_repeated) {
                course.repeated_write.get_or_insert(write.call.clone());
            }
            if may_be_retry && self.is_resent(course, seen) {
                course.resent_write.get_or_insert(seen.message.name.clone());
            }
            if may_be_retry && !course.has_retry_succeeded && self.is_reply_to_retry(connection, seen) {
                course.retried = Some(Instant::now());
                course.has_retry_succeeded = seen.reply() != Some(Reply::Error);
            }
            if course.loss == Loss::Unknown && self.reveals_script(seen) {
                course.loss = seen.message.loss;
            }
            course.has_gone_on |= self.is_further_request(connection, seen);
            // Nobody else can get an item that the server has removed, so other consumers are no rivals.
            if is_delay && course.loss != Loss::Item {
                self.look_for_race(course, connection, seen);
            }
        });
    }

    /// Whether the fault has hit the hash of a script, and this is the same request now that its text has been sent.
    fn reveals_script(&self, seen: &Seen) -> bool {
        let is_same_request =
            self.fault.action.is_at_request() && seen.reply().is_none() && seen.message.name == self.call;
        is_same_request && self.detail.is_empty() && !seen.message.detail.is_empty()
    }

    fn is_further_request(&self, connection: &Connection, seen: &Seen) -> bool {
        let is_own_request = connection.caller == self.fault.caller && seen.reply().is_none();
        let is_rollback = seen.message.name.eq_ignore_ascii_case("ROLLBACK");
        let is_after_test = self.origin.body().is_some()
            && seen.origin.phase.is_some()
            && seen.origin.body() != self.origin.body();
        is_own_request && !is_rollback && !is_after_test
    }

    /// Whether a reply is to a request that had been committed, and that the same call in the code has sent again.
    fn is_resent(&self, course: &Course, seen: &Seen) -> bool {
        let Some(request) = seen.message.request else { return false };
        let was_committed =
            course.withheld.iter().any(|write| write.digest == request || self.request == Some(request));
        was_committed && self.has_origin_of(seen)
    }

    fn is_reply_to_retry(&self, connection: &Connection, seen: &Seen) -> bool {
        let is_same_call = seen.message.name == self.call && self.has_origin_of(seen);
        is_same_call && seen.reply().is_some() && connection.number != self.connection
    }

    /// A driver that waits for a new connection may send from its event loop, so that only the test is known.
    fn has_origin_of(&self, seen: &Seen) -> bool {
        if self.origin.frames.is_empty() || seen.origin.frames.is_empty() {
            return self.origin.body().is_some() && seen.origin.body() == self.origin.body();
        }
        seen.origin == self.origin
    }

    /// A delay has opened a race if another connection writes meanwhile, and the delayed caller then does the same.
    fn look_for_race(&self, course: &mut Course, connection: &Connection, seen: &Seen) {
        let is_own = connection.number == self.connection;
        let mut writes = seen.committed().iter().map(|write| &write.call);
        if course.ended.is_none() && !is_own {
            course.has_rival |= super::calls::is_named(&self.fault.call, &seen.message.name);
            course.rival_writes.extend(writes.cloned());
        } else if is_own || course.has_rival && connection.caller == self.fault.caller {
            let raced = writes.find(|call| course.rival_writes.contains(*call)).cloned();
            course.raced_write = course.raced_write.take().or(raced);
        }
    }

    pub(super) fn hit(&self) -> Hit {
        let course = self.course.borrow();
        let ms = |until: Instant| until.duration_since(self.began).as_millis() as u64;
        Hit {
            fault: self.fault.clone(),
            origin: Origin::clone(&self.origin),
            detail: self.detail.clone(),
            loss: course.loss,
            is_last_call: !course.has_gone_on,
            before_end_ms: ms(Instant::now()),
            lasted_ms: course.ended.map(ms),
            has_given_up: course.has_given_up,
            overtaken_by: course.overtaken_by.clone(),
            repeated_write: course.repeated_write.clone(),
            resent_write: course.resent_write.clone(),
            retried_after_ms: course.retried.map(ms),
            raced_write: course.raced_write.clone(),
        }
    }
}
