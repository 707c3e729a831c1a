//! Clock faults for unmodified programs: a running process reads a wrong wall clock, and only this process.
//!
//! A program reads the time by calling a function that the kernel has mapped into its memory, the vDSO
//! (vdso(7)); static programs and Go programs do so too. [`Clocks`] redirects these functions, in the
//! processes of one node, to a few instructions that make the real system call and add an offset to its
//! result: a jump, a strobe, a drift. The clocks of all other processes are unchanged. Only the wall clock is
//! wrong. Monotonic clocks stay right, and so do all sleeps and timers, which the kernel measures. A program
//! that waits until a time of the wall clock would therefore see two different times: its clock is left
//! unchanged, and the error gives the reason.
//!
//! The proof is a counter, kept by these instructions, of the reads that returned a wrong time, with the last
//! offset returned: a clock fault counts as a hit only after the node has read the clock.
//!
//! Not affected: programs that make the system call themselves or read the processor's counter, and 32-bit
//! programs. A program that a node executes later reads the right time until [`Clocks`] has patched it too;
//! it looks for new programs every 50 ms while a clock fault is in force.
//!
//! | module | contents |
//! |---|---|
//! | `offset`, `variables` | the offset of a clock, and its layout in memory |
//! | `waits` | detects programs that wait until a time of the wall clock, whose clock must stay right |
//! | `image` | finds the functions of a vDSO |
//! | `stub` | the instructions, and the jump to them |
//! | `tracee`, `registers`, `memory` | another process: stops it, makes system calls in it, reads and writes it |
//! | `patch`, `node` | the patch of one process; those of all processes of a node |
//! | `clocks` | the clocks of all nodes, for an asynchronous runtime |
//! | `probe` | tests whether this machine allows clock faults |

mod clocks;
mod image;
mod memory;
mod node;
mod offset;
mod patch;
mod probe;
mod registers;
mod stub;
pub(super) mod tracee;
mod variables;
mod waits;

pub use clocks::{ClockError, Clocks};
pub use probe::{ProbeError, probe};
pub(crate) use tracee::Tracee;
pub use waits::functions_in as wall_clock_waits;
