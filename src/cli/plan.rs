//! `elenchus plan`: prints the plan of a campaign, or where each of its settings came from.

use super::Ended;
use super::application::ApplicationArgs;
use super::exit::Exit;
use super::{PlanArgs, fresh_seed, usage};
use crate::plan::TrialSpec;
use crate::preflight::setup::Reach;
use crate::registry::Registry;
use crate::terminal::{in_line, shortened};
use clap::Args;
use elenchus_secrets as secrets;

/// Longer settings push their origin to the right.
const COLUMN: usize = 48;

/// Arguments of `plan`.
#[derive(Debug, Args)]
pub(super) struct ShowPlanArgs {
    #[command(flatten)]
    pub plan: PlanArgs,
    #[command(flatten)]
    pub application: ApplicationArgs,
    /// Print each setting and where its value came from
    #[arg(long)]
    explain: bool,
}

pub(super) fn run(args: &ShowPlanArgs, registry: &Registry) -> Ended {
    let setup = args.plan.setup(registry, Reach::ThisMachine).map_err(usage)?;
    let mut plan = setup.plan(fresh_seed()).map_err(usage)?;
    if args.explain {
        for (setting, origin) in setup.explain(&plan.trials[0]) {
            output!("{:COLUMN$} # {}", shortened(&setting), in_line(&origin));
        }
    } else {
        plan.trials = plan.trials.into_iter().map(TrialSpec::with_drawn).collect();
        let whole = serde_json::json!(plan);
        let mut hidden = whole.clone();
        secrets::hide_in_settings(&mut hidden);
        // Only the plan itself has its keys in their usual order.
        let text = if hidden == whole {
            serde_json::to_string_pretty(&plan)
        } else {
            serde_json::to_string_pretty(&hidden)
        };
        output!("{}", text.expect("a plan is plain data"));
    }
    Ok(Exit::Valid)
}
