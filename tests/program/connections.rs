//! The fault `connections`, in whole trials.

use crate::common::live::turn;
use crate::common::parallel::side_by_side;
use crate::common::verdicts::Verdicts;
use crate::common::{Store, events, is_here, proofs, skip};
use std::fs;

const EXAMPLE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/retrying-client");

/// A store with the example's campaign, in which one text is replaced.
fn example(from: &str, to: &str) -> Store {
    let (store, text) = (Store::new("connections"), fs::read_to_string(format!("{EXAMPLE}/campaign.toml")));
    let text = text.unwrap().replace(from, to).replace("{campaign}", EXAMPLE);
    fs::write(store.0.join("campaign.toml"), text).unwrap();
    store
}

#[test]
fn a_client_that_retries_is_caught_and_one_that_does_not_is_valid() {
    if !is_here("python3") {
        return;
    }
    side_by_side([("\"3\"", 1), ("\"1\"", 0)], |(attempts, expected)| {
        let (_turn, store) = (turn(), example("\"3\"", attempts));
        let (code, said) = store.run("test campaign.toml --store . --time-limit 4s --concurrency 2");
        if said.contains("no isolation") {
            return skip("namespaces", "the kernel grants no namespaces");
        }
        assert_eq!(code, Some(expected), "{said}");
        let verdicts = Verdicts::of(&store.latest());
        if expected == 1 {
            verdicts.expect_anomaly("set-full", "duplicated");
        } else {
            verdicts.expect("set-full", "valid");
            assert!(events(&store.latest()).iter().any(|event| event["type"] == "info"));
        }
    });
}

#[test]
fn the_sessions_of_the_bundled_cluster_make_retries_safe() {
    let (_turn, store) = (turn(), Store::new("connections-bundled"));
    let campaign = "workload = 'set'\nnodes = 1\nrate = 200\ntime-limit = '1500ms'\n[[schedule]]\nat = '100ms'\n\
                    fault = { connections = { nodes = 'n1', mode = { reset = '20%' } } }";
    fs::write(store.0.join("campaign.toml"), campaign).unwrap();
    let (code, said) = store.run("test campaign.toml --store .");
    assert_eq!(code, Some(0), "{said}");
    assert!(proofs(&store.latest(), "connections").iter().any(|(_, is_hit)| *is_hit), "{said}");
}

#[test]
fn a_client_that_cannot_use_the_proxy_is_refused() {
    let store = example("\"3\"", "\"{ip}:7000\"");
    let (code, said) = store.run("plan campaign.toml");
    assert!(code == Some(254) && said.contains("line 26") && said.contains("both host and port"), "{said}");
    let (code, said) = store.run("plan --sim --nemesis connections");
    assert!(code == Some(254) && said.contains("the client proxy needs"), "{said}");
}
