//! The signals by which a user ends the program. Callers print their own messages.
//!
//! | the process | uses |
//! |---|---|
//! | has nothing to heal, and can exit at any moment | [`exit_on_signal`] |
//! | runs a trial on SSH hosts, in memory or against an external cluster | [`Listening`] |
//! | waits for a trial in a child process | [`EndSignals`] |
//! | is that child | [`depend_on`] |
//! | is the controller of a local trial | `crate::local::interrupts` |

mod child;
mod exit;
mod forward;
mod listen;

pub use child::{ParentError, depend_on, end_with_caller, end_with_parent};
pub use exit::{defer, exit_on_signal};
pub use forward::{EndSignals, ignore_hangup};
pub use listen::Listening;

/// The exit code of a process that a signal ends. It must differ from those of verdicts.
const EXIT_CODE: i32 = 255;
