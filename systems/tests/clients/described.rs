//! A client as a campaign describes it.

use elenchus_core::client::Client;
use elenchus_core::outcome::Cause;
use elenchus_core::process::{NodeId, Process};
use elenchus_core::system::System;
use elenchus_systems::described::{DescribedSystem, LocalHost, Placement};
use std::rc::Rc;

/// Connects with these further keys of `[cluster.client]`.
pub async fn try_connect(kind: &str, port: u16, keys: &str) -> Result<Box<dyn Client>, Cause> {
    let text = format!("command = ['-']\nports.client = {port}\n[client]\nkind = '{kind}'\n{keys}");
    let node = NodeId::new("n1");
    let placement = Placement {
        node: node.clone(),
        address: "127.0.0.1".into(),
        host: Rc::new(LocalHost),
        folder: "unused".into(),
        output: "unused".into(),
        client_log: "unused".into(),
    };
    let system = DescribedSystem::from_description(toml::from_str(&text).expect("valid"), vec![placement]);
    system.expect("valid").connector().connect(&node, Process(0)).await
}
