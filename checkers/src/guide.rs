//! An introduction to histories, models and verdicts.
//!
//! # 1. Histories
//!
//! Clients call *operations* on an object: read, write, enqueue. A **history** is the log of their calls and
//! returns, in the order they happened. An operation has one of three outcomes, and the verdict depends on
//! recording the right one ([`Outcome`]):
//!
//! - `ok`: it took effect, and this is its result;
//! - `fail`: it definitely did not take effect, and never will;
//! - `info`: indeterminate. A timeout is `info`, because the request may still be in flight. Recording it as
//!   `fail` is the most common cause of a false alarm; a lint detects it.
//!
//! An indeterminate operation never returns: it may take effect at any time after its call, or never.
//!
//! # 2. Linearizability
//!
//! A history is **linearizable** (Herlihy & Wing 1990) if every operation appears to take effect atomically
//! at some point between its call and its return: running the operations one at a time in that order gives
//! the same results. Operations that do not overlap keep their order, so a read must see every write that
//! was acknowledged before the read began.
//!
//! ```text
//! |--write 1--|  |---write 2---|
//!                    |--read 1--|  |--read 2--|     linearizable: the first read takes effect before write 2
//!                    |--read 2--|  |--read 1--|     not linearizable: 1 is read after 2
//! ```
//!
//! # 3. Models
//!
//! A [`Model`] is an object's **sequential specification**: how it behaves with one client at a time. The
//! built-in models are listed in [`crate::models::catalogue`]. Use the most specific one that supports all
//! your operations, because it has the fastest algorithm. If each value is written once (each element
//! enqueued once, and so on), most models take O(n log n) time. Otherwise the checker falls back to a search,
//! whose cost depends on the number of concurrent operations rather than the length of the history. Have
//! clients write unique values whenever possible.
//!
//! # 4. Writing your own model
//!
//! In a test, an initial state and a step function are enough: see [`crate::recorder`]. Implement [`Model`] for
//! an object with several possible next states, independent keys or hints. This example is a switch that can
//! be turned on and off, and returns whether it was on before:
//!
//! ```
//! use elenchus_checkers::linearizability::{Insight, check_operations};
//! use elenchus_checkers::recorder::Recorder;
//! use elenchus_core::{budget::Budget, model::Model, outcome::Outcome, verdict::Validity};
//!
//! struct Switch;
//!
//! impl Model for Switch {
//!     type Op = bool; // the new position
//!     type Ret = bool; // the previous position
//!     type Key = (); // one switch only; several independent ones would have different keys
//!     type State = bool;
//!
//!     fn init(&self, _: &()) -> bool {
//!         false
//!     }
//!     fn step(&self, on: &bool, set: &bool, outcome: &Outcome<bool>) -> impl IntoIterator<Item = bool> {
//!         match outcome {
//!             Outcome::Ok(was) if was != on => None, // impossible in this state
//!             Outcome::Fail(_) => Some(*on),
//!             _ => Some(*set),
//!         }
//!     }
//!     fn key(&self, _: &bool) {}
//!     fn describe(&self, set: &bool, outcome: &Outcome<bool>) -> String {
//!         format!("set {set} {outcome:?}")
//!     }
//! }
//! impl Insight for Switch {}
//!
//! let recorder = Recorder::new();
//! let mut client = recorder.client();
//! client.perform(true, || false); // it was off
//! client.perform(true, || false); // it was off again?
//! let verdict = check_operations(&Switch, &recorder.operations(), &Budget::unlimited());
//! assert_eq!(verdict.validity, Validity::Invalid);
//! assert_eq!(verdict.anomalies[0].operations.len(), 2);
//! ```
//!
//! That is enough for correct verdicts. The optional hints in [`Model`] (`inert`, `overwrites`, `target`,
//! `source`) speed up the search. A wrong hint causes wrong verdicts, so test each one against all states, as
//! the built-in models do. `key` splits a history into independent objects, which are checked in parallel.
//! Implement [`Insight`] to add a faster algorithm or your own explanations of anomalies.
//!
//! # 5. Verdicts
//!
//! - `valid`: a linearization exists. Every operation was checked; [`Verdict::figures`] has the counts.
//! - `invalid`: no linearization exists. [`Verdict::anomalies`] contains a minimal **counterexample** (a
//!   *witness* in the code): a few operations that cannot be linearized, *regardless of the others*.
//!   Relaxing an operation lets it take effect at any time or never, with any result. The history still
//!   fails with everything outside the counterexample relaxed, and passes if any operation in it is relaxed
//!   too. (Deleting operations would not work: a read whose write was deleted would be a violation.) The
//!   operation marked `guilty` is the one whose return ruled out the last possible order. `prefix_end` is
//!   the end of the shortest failing prefix, and `partial_linearization` shows how far a valid order gets.
//! - `unknown`: the check ran out of time or memory, or had nothing to check; see [`Verdict::why`]. This is
//!   not a pass. More time may help, but unique values or fewer clients per object help more.
//!
//! [`Model`]: elenchus_core::model::Model
//! [`Outcome`]: elenchus_core::outcome::Outcome
//! [`Verdict::why`]: elenchus_core::verdict::Verdict::why
//! [`Verdict::figures`]: elenchus_core::verdict::Verdict::figures
//! [`Verdict::anomalies`]: elenchus_core::verdict::Verdict::anomalies
//! [`Insight`]: crate::linearizability::Insight
