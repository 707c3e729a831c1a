//! The cases of versions, revisions and leases.

use super::cases::{Case, Padding, model};
use super::small::written;

const VERSIONS: &[(&str, &str)] = &[
    ("", "put-versioned [:a #]; put-versioned [:b #] -> refused; get-versioned -> [:a #+1]"),
    ("", "put-versioned [:a #]; put-versioned [:b #+1] -> info; get-versioned -> [:b #+2]"),
    ("*", "put-versioned [:a #]; put-versioned [:b #] -> info; get-versioned -> [:b #+2]"),
];

/// A put, these operations, and a read that finds the key absent.
macro_rules! vanishes {
    ($between:literal) => {
        concat!(
            "commit {:writes [[2 nil]]} -> {:revision #}; ",
            "commit {:writes [[0 1]]} -> {:revision #+1 :applied true}; ",
            $between,
            "; read-range {:start 0 :end 1} -> {:revision #+2}"
        )
    };
}

const REVISIONS: &[(&str, &str)] = &[
    ("", vanishes!("commit {:writes [[0 nil]]} -> {:revision #+2 :applied true}")),
    ("", vanishes!("commit {:writes [[0 nil]]} -> info")),
    ("*", vanishes!("commit {:writes [[0 nil]]} -> fail")),
    ("*", vanishes!("commit {:writes [[0 nil]]} -> {:revision #+3 :applied true}")),
];

/// A lease that is renewed for 2 s, and gone after so many seconds.
macro_rules! expires {
    ($seconds:literal) => {
        concat!(
            "grant {:keys [90000] :ttl_ms 9} -> {:id :a :ttl_ms 9}; renew {:keys [90000] :ttl_ms 9} -> 2000; ",
            "read-lease {:keys [90000] :ttl_ms 9} -> [90000]; wait ",
            $seconds,
            "; read-lease {:keys [90000] :ttl_ms 9} -> []"
        )
    };
}

pub fn cases() -> Vec<Case> {
    let versions = Padding {
        before: &["put-versioned [# #]"],
        anywhere: &["put-versioned [# #] -> refused", "get-versioned -> info", "put-versioned@# [1 0]"],
        after: &["put-versioned [:b #] -> info"],
    };
    let revisions = Padding {
        before: &["commit {:writes [[1 #]]} -> {:revision #+1 :applied true}"],
        anywhere: &["commit {:writes [[0 #]]} -> info", "commit {:writes [[# nil]]} -> info"],
        after: &["commit {:writes [[0 nil]]} -> info"],
    };
    let others = &[
        "grant {:keys [#] :ttl_ms 9} -> info; read-lease {:keys [#] :ttl_ms 9} -> []",
        "grant {:keys [#] :ttl_ms 9} -> {:id :b :ttl_ms 9}; revoke {:keys [#] :ttl_ms 9} -> info",
    ];
    let leases = Padding { before: others, anywhere: others, after: others };
    vec![
        model("versioned-kv", "", written("", VERSIONS), versions),
        model("revisions", "", written("", REVISIONS), revisions),
        model("lease", "", written("", &[("", expires!(2)), ("*", expires!(1))]), leases),
    ]
}
