//! Asks the client about its node, for the leader probe and the audit. Nothing of it is in the history.

use super::AnyConnector;
use crate::described::DescribedSystem;
use elenchus_core::client::{Capability, Client};
use elenchus_core::outcome::{Cause, Failure, Outcome};
use elenchus_core::process::{NodeId, Process};
use elenchus_core::system::Leadership;
use elenchus_core::value::Value;
use elenchus_core::workload::Call;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::{Mutex, oneshot};
use tokio::time::timeout;

/// A number that no process of a history has, and that fits every language's `int`.
const ASKER: Process = Process(i32::MAX as u32);
/// A connection is replaced if its answer about the leader takes longer than this.
const LEADER_MAX: Duration = Duration::from_secs(5);

const CLEAN_UP_MAX: Duration = Duration::from_secs(60);

type Slot = Rc<Mutex<Option<Box<dyn Client>>>>;

/// One connection to each node, which no fault affects.
pub struct Questions {
    connector: Rc<dyn AnyConnector>,
    slots: RefCell<BTreeMap<NodeId, Slot>>,
}

impl Questions {
    pub fn new(connector: Rc<dyn AnyConnector>) -> Questions {
        Questions { connector, slots: RefCell::default() }
    }

    /// The exchange has a task of its own, so that a caller who gives up does not interrupt a JVM that is starting.
    fn ask(
        &self,
        node: NodeId,
        call: Call,
        limit: Duration,
    ) -> impl Future<Output = Result<Value, Cause>> + use<> {
        let slot = self.slots.borrow_mut().entry(node.clone()).or_default().clone();
        let connector = self.connector.clone();
        let (mut sender, answer) = oneshot::channel();
        let task = async move {
            let mut kept = tokio::select! {
                kept = slot.lock() => kept,
                () = sender.closed() => return,
            };
            let _ = sender.send(exchange(&*connector, &node, &mut kept, &call, limit).await);
        };
        async move {
            tokio::task::spawn_local(task);
            answer.await.map_err(|_| "the client has panicked")?
        }
    }
}

async fn exchange(
    connector: &dyn AnyConnector,
    node: &NodeId,
    kept: &mut Option<Box<dyn Client>>,
    call: &Call,
    limit: Duration,
) -> Result<Value, Cause> {
    let mut client = match kept.take() {
        Some(client) => client,
        None => timeout(connector.connect_limit(), connector.connect(node, ASKER))
            .await
            .map_err(|_| "the client did not connect in time")??,
    };
    let outcome = timeout(limit, client.call_custom(call)).await;
    let outcome = outcome.map_err(|_| format!("the client did not answer `{}` within {limit:?}", call.f))?;
    if !outcome.is_info() || client.survives_info() {
        *kept = Some(client);
    }
    match outcome {
        Outcome::Ok(value) => Ok(value),
        Outcome::Fail(Failure::Refused(_)) => Err(format!("the client refused `{}`", call.f).into()),
        Outcome::Fail(Failure::NotDone(why)) | Outcome::Info(why) => Err(why),
    }
}

impl DescribedSystem {
    fn ask_client(
        &self,
        instance: &NodeId,
        question: Capability,
        limit: Duration,
    ) -> impl Future<Output = Result<Value, Cause>> + use<> {
        let call = Call { f: question.name(), key: None, value: Value::Nil };
        self.questions.ask(self.description.node_of(instance), call, limit)
    }

    pub(crate) async fn ask_client_for_leader(&self, instance: &NodeId) -> Result<Leadership, Cause> {
        match self.ask_client(instance, Capability::Leader, LEADER_MAX).await? {
            Value::Bool(leads) => Ok(Leadership { leads, term: 0 }),
            Value::Int(term @ 0..) => Ok(Leadership { leads: term > 0, term: term as u64 }),
            other => Err(format!(
                "the client answered `leader` with {other}; expected true, false or a leader's term"
            )
            .into()),
        }
    }

    /// Lets the client remove what it has created for the keys below `prefix`, if it can.
    pub async fn clean_up(&self, prefix: &str) -> Result<(), String> {
        if prefix.is_empty() || !self.description.client.offers(Capability::CleanUp) {
            return Ok(());
        }
        let call = Call {
            f: Capability::CleanUp.name(),
            key: Some(Value::str(&format!("{prefix}/"))),
            value: Value::Nil,
        };
        let answer = self.questions.ask(self.description.node_of(&self.nodes[0]), call, CLEAN_UP_MAX).await;
        // A client may have replaced the slashes.
        let unique = prefix.rsplit('/').next().unwrap_or(prefix);
        answer.map(drop).map_err(|why| format!("test data with `{unique}` in its name may be left: {why}"))
    }

    /// The client's answer to `digest` or `members`, as a command of the audit would print it.
    pub fn ask_client_for_text(
        &self,
        instance: &NodeId,
        question: Capability,
        limit: Duration,
    ) -> impl Future<Output = Result<String, Cause>> + use<> {
        let answer = self.ask_client(instance, question, limit);
        async move {
            let answer = answer.await?;
            let lines = answer.as_items().unwrap_or(std::slice::from_ref(&answer));
            let lines: Option<Vec<&str>> = lines.iter().map(Value::as_text).collect();
            let lines = lines.ok_or_else(|| {
                format!("the client answered `{}` with {answer}; expected text", question.name())
            })?;
            Ok(lines.join("\n"))
        }
    }
}
