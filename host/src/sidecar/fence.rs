//! Keeps the other users of the engine's machine from connecting to a trial's containers.
//!
//! It runs in a container on that machine's own network. Its rules belong to its socket, so the kernel removes them
//! however it ends.

use serde::{Deserialize, Serialize};

/// What the fence reads from its input.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Request {
    /// The name of its tables.
    pub name: String,
    /// The interfaces of the trial's networks.
    pub bridges: Vec<String>,
    /// Who may connect.
    pub users: Vec<u32>,
}

/// Adds the rules, answers, and waits to be killed. Like the containers, it outlives a killed controller.
#[cfg(target_os = "linux")]
pub fn serve() -> std::io::Result<()> {
    use crate::local::netlink::{Table, socket::Socket, transaction};
    use std::io::Write;

    let mut line = String::new();
    std::io::stdin().read_line(&mut line)?;
    let Request { name, bridges, users } = serde_json::from_str(&line)?;
    let mut changes = Vec::new();
    for table in [Table::v4(&name).outbound(), Table::v6(&name).outbound()] {
        changes.extend([table.create_owned(), table.chain()]);
        changes.extend(bridges.iter().map(|bridge| table.only_users_rule(bridge, &users)));
    }
    let mut owner = Socket::filter()?;
    owner.transact(transaction(changes))?;
    writeln!(std::io::stdout(), "{}", serde_json::to_string(&Ok::<(), String>(()))?)?;
    loop {
        std::thread::park();
    }
}
