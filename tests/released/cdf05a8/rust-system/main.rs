//! `elenchus` with two more systems (a small store, correct and with a bug), a client kind and a workload.
//!
//! | module | contents |
//! |---|---|
//! | `node` | the store, which runs on each node |
//! | `client` | the client of one node, for workloads |
//! | `kind` | the same client for `[cluster.client]` of a campaign file |
//! | `system` | the adapter: how a node is started, when it is ready, which node leads |
//! | `workload` | a workload with its own option |
//!
//! The nodes run this program too, with a special first argument.

mod client;
mod kind;
mod node;
mod system;
mod workload;

use elenchus::registry::Registry;
use std::process::ExitCode;

fn main() -> ExitCode {
    let mut arguments = std::env::args().skip(1);
    if arguments.next().as_deref() == Some(system::NODE) {
        return node::run(&arguments.collect::<Vec<_>>());
    }
    elenchus::main(
        Registry::builtin()
            .program("rust-system")
            .with_client(kind::SHELF)
            .with_workload(&workload::BATCH)
            .system(
                "shelf",
                "the first node stores all keys on disk; the others forward to it",
                200.0,
                client::OFFERED,
                system::shelf,
            )
            .system(
                "forgetful",
                "the same store without persistence",
                200.0,
                client::OFFERED,
                system::forgetful,
            ),
    )
}
