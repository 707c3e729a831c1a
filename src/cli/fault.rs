//! `elenchus fault`: injects a fault into a running trial, heals it, or shows those in force.

use super::exit::Exit;
use super::{Ended, StoreArgs, broken, usage};
use crate::check::verdicts;
use crate::run::application::protocol::{self, Healed, Request, RequestedFault, Status, TRIAL_VARIABLE};
use crate::terminal::in_line;
use clap::Args;
use serde_json::json;
use std::path::{Path, PathBuf};

pub(super) const EXAMPLES: &str = "Examples:
  elenchus fault pause n1
  elenchus fault kill leader
  elenchus fault partition 'n1|*'
  elenchus fault packets n2 delay=200ms for=5s
  elenchus fault connections n1 drop-reply=100%
  elenchus fault heal";

/// Arguments of `fault`.
#[derive(Debug, Args)]
pub struct FaultArgs {
    /// A fault with its target and parameters, or `heal` with an optional id; without one, the cluster's state is shown
    #[arg(value_name = "FAULT")]
    words: Vec<String>,
    /// Directory of the trial [default: the one that this runs in, or the only running one in the store]
    #[arg(long, value_name = "DIR")]
    trial: Option<PathBuf>,
    #[command(flatten)]
    store: StoreArgs,
    /// Print JSON instead of text
    #[arg(long)]
    json: bool,
}

pub fn run(args: &FaultArgs) -> Ended {
    let trial = running_trial(args).map_err(usage)?;
    match &args.words[..] {
        [] => show(&trial, args.json),
        [word, ids @ ..] if word == "heal" => heal(&trial, ids, args.json),
        words => inject(&trial, words, args.json),
    }
}

fn running_trial(args: &FaultArgs) -> Result<PathBuf, String> {
    if let Some(named) = args.trial.clone().or_else(|| std::env::var_os(TRIAL_VARIABLE).map(PathBuf::from)) {
        return Ok(named);
    }
    let mut running = args.store.store().trials().unwrap_or_default();
    running.retain(|trial| protocol::is_listening(trial));
    match &running[..] {
        [only] => Ok(only.clone()),
        [] => Err(format!(
            "no cluster is running in {}; start one with `elenchus up`, or give its store with --store",
            args.store.store.display()
        )),
        several => {
            let paths = Vec::from_iter(several.iter().map(|trial| trial.display().to_string()));
            Err(format!("several clusters are running; choose one with --trial: {}", paths.join(", ")))
        }
    }
}

fn show(trial: &Path, is_json: bool) -> Ended {
    let status: Status = protocol::ask(trial, &Request::Status).map_err(broken)?;
    if is_json {
        output!("{}", json!(status));
        return Ok(Exit::Valid);
    }
    print_nodes(&status);
    status.faults.iter().for_each(|fault| print_fault("in force:", fault));
    if status.faults.is_empty() {
        output!("no requested fault is in force");
    }
    Ok(Exit::Valid)
}

/// Prints the addresses of each node, and marks the leaders.
pub(super) fn print_nodes(status: &Status) {
    for node in &status.nodes {
        let addresses =
            Vec::from_iter(node.addresses.iter().map(|(port, address)| format!("{port} {address}")));
        let leads = status.leaders.iter().flatten().any(|leader| *leader == node.node);
        output!("{}  {}{}", node.node, addresses.join(", "), if leads { "  (leader)" } else { "" });
    }
    if !status.workers.is_empty() {
        output!("workers: {}", status.workers.join(", "));
    }
}

fn inject(trial: &Path, words: &[String], is_json: bool) -> Ended {
    let plan = verdicts::plan(trial).map_err(usage)?;
    let tell_trial = |why: &String| {
        // The user learns more from the refusal than from an error here.
        let _ = protocol::ask::<()>(trial, &Request::Refused { why: why.clone() });
    };
    let (fault, lasts) = plan.requested_fault(words).inspect_err(tell_trial).map_err(usage)?;
    let request = Request::Inject { fault: fault.into(), lasts: lasts.map(|lasts| lasts.0) };
    let injected: RequestedFault = protocol::ask(trial, &request).map_err(broken)?;
    if is_json {
        output!("{}", json!(injected));
    } else {
        print_fault("injected", &injected);
    }
    Ok(Exit::Valid)
}

fn heal(trial: &Path, ids: &[String], is_json: bool) -> Ended {
    let id = match ids {
        [] => None,
        [id] if id.parse::<u32>().is_ok() => id.parse().ok(),
        _ => return Err(usage("`heal` takes the id of one fault, or nothing to heal all")),
    };
    let result: Healed = protocol::ask(trial, &Request::Heal { id }).map_err(broken)?;
    if is_json {
        output!("{}", json!(result));
    } else if result.healed.is_empty() {
        output!("no requested fault is in force");
    } else {
        result.healed.iter().for_each(|fault| print_fault("healed", fault));
    }
    let mut exit = Exit::Valid;
    for fault in result.healed.iter().filter(|fault| !fault.hit) {
        message!(
            "elenchus: fault {} ({}) never hit, so it has tested nothing: {}",
            fault.id,
            fault.fault,
            in_line(&fault.proof)
        );
        exit = Exit::Unknown;
    }
    if !result.not_ready.is_empty() {
        message!("elenchus: not ready after healing: {}", result.not_ready.join(", "));
        exit = Exit::Unknown;
    }
    Ok(exit)
}

fn print_fault(state: &str, fault: &RequestedFault) {
    output!("{state} fault {} ({}): {}", fault.id, fault.fault, in_line(&fault.proof));
}
