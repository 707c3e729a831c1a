//! The fixed phrases that say what kind of error a history has recorded.
//!
//! Version 1 of the history format has only text for an error, and so do [`Cause`] and [`Proof`].
//! These phrases are therefore part of the format: their writers and readers share one declaration, and they never
//! change.
//!
//! [`Cause`]: crate::outcome::Cause
//! [`Proof`]: crate::fault::Proof

use std::fmt;

/// A kind of error. It is displayed as its phrase.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Marker {
    /// A fault did to a program what no real failure would do. The node's name may precede the phrase.
    Unfit,
    /// A client program printed something other than an answer. The phrase begins the error.
    NotAnAnswer,
    /// A client program answered another request. The phrase begins the error.
    OtherRequest,
    /// A client program's answer has the wrong form. The phrase begins the error.
    MalformedAnswer,
    /// A scenario ran out of time. The phrase ends the reason why it missed.
    TrialEnded,
}

impl Marker {
    /// The text by which such an error is recognised.
    pub const fn phrase(self) -> &'static str {
        match self {
            Marker::Unfit => "the fault does not fit the program",
            Marker::NotAnAnswer => "the client printed a line that is not a valid answer",
            Marker::OtherRequest => "the client answered request",
            Marker::MalformedAnswer => "the client's answer",
            Marker::TrialEnded => "the trial ended",
        }
    }

    /// Whether an error is of this kind.
    pub fn marks(self, error: &str) -> bool {
        match self {
            Marker::Unfit => error.contains(self.phrase()),
            Marker::NotAnAnswer | Marker::OtherRequest | Marker::MalformedAnswer => {
                error.starts_with(self.phrase())
            }
            Marker::TrialEnded => error.ends_with(self.phrase()),
        }
    }
}

impl fmt::Display for Marker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.phrase())
    }
}

#[cfg(test)]
mod tests {
    use super::Marker::*;

    #[test]
    fn the_errors_in_stored_histories_keep_their_kinds() {
        let stored = [
            ("n1: the fault does not fit the program: process 7 waits", Some(Unfit)),
            ("the client printed a line that is not a valid answer: [1]", Some(NotAnAnswer)),
            ("the client answered request 4, expected 5", Some(OtherRequest)),
            ("the client's answer has no id: {}", Some(MalformedAnswer)),
            ("step 2: the trial ended", Some(TrialEnded)),
            // A client that was killed has broken no protocol.
            ("cannot read the client's answer: broken pipe", None),
        ];
        for (error, kind) in stored {
            let all = [Unfit, NotAnAnswer, OtherRequest, MalformedAnswer, TrialEnded];
            assert_eq!(all.into_iter().find(|marker| marker.marks(error)), kind, "{error}");
        }
    }
}
