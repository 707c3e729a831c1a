//! Named streams of random numbers: each choice is drawn from hash(seed, stream, identity), never from one
//! generator that all choices share.
//!
//! If a fault, an operation or a message is removed from a run, all other choices stay the same. Shrinking a
//! failure depends on that.

use elenchus_core::random::{Rng, Seed};

/// The streams of one simulation.
#[derive(Clone, Copy, Debug)]
pub struct RandomStreams {
    network: Seed,
    disk: Seed,
    crashes: Seed,
    clients: Seed,
    priorities: Seed,
    clocks: Seed,
}

impl RandomStreams {
    /// The streams of a seed.
    pub fn new(seed: Seed) -> RandomStreams {
        RandomStreams {
            network: seed.stream("network"),
            disk: seed.stream("disk"),
            crashes: seed.stream("crashes"),
            clients: seed.stream("client-links"),
            priorities: seed.stream("priorities"),
            clocks: seed.stream("clocks"),
        }
    }

    /// Delay, loss and duplication of the `nth` message on a link.
    pub fn message(&self, from: u16, to: u16, nth: u64) -> Rng {
        self.network.nth((u64::from(from) << 16) | u64::from(to)).nth(nth).rng()
    }

    /// The delay before the sides of a partition are drawn again, for the `nth` time.
    pub fn redraw(&self, fault: u32, nth: u64) -> Rng {
        self.network.stream("turn").nth(u64::from(fault)).nth(nth).rng()
    }

    /// The sides that are drawn then.
    pub fn sides(&self, fault: u32, nth: u64) -> Rng {
        self.network.stream("sides").nth(u64::from(fault)).nth(nth).rng()
    }

    /// Whether a cut buffers messages, and whether its sides are drawn again at each election.
    pub fn cut(&self, fault: u32) -> Rng {
        self.network.stream("cut").nth(u64::from(fault)).rng()
    }

    /// The seed of the message faults.
    pub fn message_faults(&self) -> Seed {
        self.network.stream("message-faults")
    }

    /// The duration of the `nth` sync of a node.
    pub fn sync(&self, node: u16, nth: u64) -> Rng {
        self.disk.nth(u64::from(node)).nth(nth).rng()
    }

    /// What a node's disk loses at the `nth` power failure, or how its files are damaged.
    pub(crate) fn disk_damage(&self, node: u16, nth: u64) -> Rng {
        self.disk.stream("loss").nth(u64::from(node)).nth(nth).rng()
    }

    /// The point of its work at which a node is killed, for the `nth` time.
    pub(crate) fn kill_point(&self, node: u16, nth: u64) -> Rng {
        self.crashes.nth(u64::from(node)).nth(nth).rng()
    }

    /// Whether nodes that are killed at time `now` are killed only after they were elected. The choice is the
    /// same for all of them, so that one leader after the other is killed.
    pub(crate) fn kill_as_leader(&self, now: u64) -> Rng {
        self.crashes.stream("office").nth(now).rng()
    }

    /// The delay of the `nth` message between a client and its node.
    pub(crate) fn client_delay(&self, client_delay: u32, nth: u64) -> Rng {
        self.clients.nth(u64::from(client_delay)).nth(nth).rng()
    }

    /// The initial priority of a link.
    pub(crate) fn link_priority(&self, from: u16, to: u16) -> Rng {
        self.priorities.nth((u64::from(from) << 16) | u64::from(to)).rng()
    }

    /// Which link gets the lowest priority at the `nth` change, and when.
    pub(crate) fn priority_change(&self, nth: u32) -> Rng {
        self.priorities.stream("change").nth(u64::from(nth)).rng()
    }

    /// The drift of a node's clock.
    pub fn drift(&self, node: u16) -> Rng {
        self.clocks.nth(u64::from(node)).rng()
    }
}
