//! `elenchus diagram`: draws the messages with which the bundled cluster executes one operation.

use super::Ended;
use super::{PlanArgs, broken, usage};
use crate::cli::exit::Exit;
use crate::files::output::Output;
use crate::registry::Registry;
use crate::reproduce::shrink;
use crate::settings::{Faults, Nodes};
use clap::Args;
use elenchus_reference::protocols::{self, Protocol};
use std::path::PathBuf;

/// The flags of a campaign that can change the messages.
pub(super) const USED: [&str; 12] = [
    "--system",
    "--variant",
    "--sim",
    "--vary",
    "--nodes",
    "--workload",
    "--seed",
    "--timeout",
    "--protocol",
    "--protocol-options",
    "--quorums",
    "--bug",
];

/// Arguments of `diagram`.
#[derive(Debug, Args)]
pub struct DiagramArgs {
    #[command(flatten)]
    plan: PlanArgs,
    /// Write the diagram to this SVG file
    #[arg(long, short = 'o', value_name = "FILE", value_parser = Output::DIAGRAM.parser())]
    output: Option<PathBuf>,
}

/// Simulates a cluster without faults, and draws one operation of a client of its first node.
pub fn run(args: &DiagramArgs, registry: &Registry) -> Ended {
    args.plan.refuse_flags_except(&USED, "has no effect on a diagram of one operation without faults")?;
    let mut one = args.plan.clone();
    one.campaign.sim = true;
    one.campaign.test_count = None;
    one.campaign.nemesis = Some(Faults::Named(Vec::new()));
    let protocol = one.campaign.protocol.as_deref().and_then(protocols::named).unwrap_or(&Protocol::DEFAULT);
    one.campaign.nodes =
        one.campaign.nodes.or_else(|| protocol.nodes_min().to_string().parse::<Nodes>().ok());
    one.campaign.seed = one.campaign.seed.or(Some(1));
    let plan = one.plan(registry).map_err(usage)?.trials.remove(0);
    let (svg, text) = shrink::draw(registry, &plan).map_err(broken)?;
    output!("{}", text.trim_end());
    if let Some(path) = &args.output
        && let Err(error) = Output::DIAGRAM.write(path, &svg)
    {
        return Err(broken(format!("cannot write {}: {error}", path.display())));
    }
    Ok(Exit::Valid)
}
