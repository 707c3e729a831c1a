//! A work queue.
//!
//! | operation | invocation | completion |
//! |---|---|---|
//! | `publish` | messages | the same |
//! | `receive` | a limit | messages |
//! | `acknowledge`, `release` | messages that this process has received | the same |
//!
//! Only an `acknowledge` may remove a message. So a `receive` whose answer was lost excuses nothing: its messages must
//! come again.

mod checker;
mod generator;
mod order;

pub(super) use checker::check;
pub(super) use generator::{Drain, Traffic};

use super::ending::{Answer, Quiet};
use crate::{WorkloadOption, WorkloadSetup};
use elenchus_core::time::Time;
use serde::de::value::{Error, StrDeserializer};
use serde::{Deserialize, Serialize};

pub(super) const PUBLISH: &str = "publish";
pub(super) const RECEIVE: &str = "receive";
pub(super) const ACKNOWLEDGE: &str = "acknowledge";
pub(super) const RELEASE: &str = "release";
/// Hands messages back by ending the client. The history has it as an indeterminate `release`.
pub(super) const DISCONNECT: &str = "disconnect";
pub(super) const FUNCTIONS: [&str; 4] = [PUBLISH, RECEIVE, ACKNOWLEDGE, RELEASE];

pub(super) static DELIVERY: WorkloadOption<Delivery> =
    WorkloadOption::new("delivery", "GUARANTEE", Delivery::AtLeastOnce, "queue: the guarantee to check")
        .choices(&[
            ("at-least-once", "No message is lost; any may be delivered again"),
            ("exactly-once", "No message is lost, or delivered again once it is acknowledged"),
            ("at-most-once", "No message is delivered twice; any may be lost"),
        ]);

pub(super) static ORDERED: WorkloadOption<bool> = WorkloadOption::flag(
    "ordered",
    "queue: also check that messages are first delivered in the order of publishing",
);

pub(super) static BACKLOG: WorkloadOption<u32> =
    WorkloadOption::new("backlog", "N", 0, "queue: keep this many messages waiting until the final drain")
        .checked(|count| {
            if *count <= 10_000_000 { Ok(()) } else { Err("the backlog can be at most 10000000 messages") }
        });

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[expect(clippy::enum_variant_names, reason = "these are the usual names")]
pub(super) enum Delivery {
    AtLeastOnce,
    ExactlyOnce,
    AtMostOnce,
}

impl std::str::FromStr for Delivery {
    type Err = Error;

    fn from_str(word: &str) -> Result<Delivery, Error> {
        Delivery::deserialize(StrDeserializer::new(word))
    }
}

/// What a trial asks of the queue.
#[derive(Clone, Copy)]
pub(super) struct Guarantee {
    delivery: Delivery,
    is_ordered: bool,
    backlog: usize,
}

impl Guarantee {
    pub fn of(setup: &WorkloadSetup<'_>) -> Guarantee {
        let backlog = setup.get(&BACKLOG) as usize;
        Guarantee { delivery: setup.get(&DELIVERY), is_ordered: setup.get(&ORDERED), backlog }
    }

    /// At most one kind of delivery, and perhaps `ordered`.
    pub fn named(names: &[String]) -> Option<Guarantee> {
        let (ordered, deliveries): (Vec<_>, Vec<_>) = names.iter().partition(|name| *name == "ordered");
        let delivery = match deliveries[..] {
            [] => Delivery::AtLeastOnce,
            [name] => name.parse().ok()?,
            _ => return None,
        };
        Some(Guarantee { delivery, is_ordered: !ordered.is_empty(), backlog: 0 })
    }

    /// Whether a queue that is empty and lacks nothing has passed. If not, a forbidden redelivery may yet come.
    fn allows_redelivery(self) -> bool {
        self.delivery == Delivery::AtLeastOnce
    }

    fn allows_loss(self) -> bool {
        self.delivery == Delivery::AtMostOnce
    }
}

/// Notes how an operation of the drain ended. All nodes serve one queue, so what one client holds or hands back
/// concerns them all.
fn note(nodes: &mut [Quiet], node: usize, f: &str, answer: Answer, time: Time) {
    match (f, answer) {
        (PUBLISH | RECEIVE, Answer::Messages) => nodes.fill(Quiet::default()),
        (RELEASE, _) | (_, Answer::Indeterminate) => nodes.iter_mut().for_each(|quiet| quiet.restart(time)),
        _ => {}
    }
    if f == RECEIVE {
        nodes[node].note(answer, time);
    }
}
