//! `elenchus diagram`: draws the messages with which the bundled cluster executes one operation.

use super::{PlanArgs, broken, usage};
use crate::campaign::{Faults, Nodes};
use crate::cli::exit::Exit;
use crate::registry::Registry;
use crate::shrink;
use crate::store::output::Output;
use clap::Args;
use elenchus_reference::protocols::{self, Protocol};
use std::path::PathBuf;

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
pub fn run(args: &DiagramArgs, registry: &Registry) -> Exit {
    let mut one = args.plan.clone();
    one.campaign.sim = true;
    one.campaign.test_count = None;
    one.campaign.nemesis = Some(Faults::Named(Vec::new()));
    let protocol = one.campaign.protocol.as_deref().and_then(protocols::named).unwrap_or(&Protocol::DEFAULT);
    one.campaign.nodes =
        one.campaign.nodes.or_else(|| protocol.nodes_min().to_string().parse::<Nodes>().ok());
    one.campaign.seed = one.campaign.seed.or(Some(1));
    let plan = match one.plan(registry) {
        Ok(plan) => plan.trials.into_iter().next().expect("a plan has a trial"),
        Err(why) => return usage(&why),
    };
    let (svg, text) = match shrink::draw(registry, &plan) {
        Ok(drawn) => drawn,
        Err(why) => return broken(&why),
    };
    output!("{}", text.trim_end());
    if let Some(path) = &args.output
        && let Err(error) = Output::DIAGRAM.write(path, &svg)
    {
        return broken(&format!("cannot write {}: {error}", path.display()));
    }
    Exit::Valid
}
