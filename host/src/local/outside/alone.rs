//! The processes of an application whose nodes are elsewhere, such as in containers.

use super::tree::Tree;
use super::{Outside, OutsideRequest};
use crate::local::HostError;
use crate::local::isolation::{IsolationRequest, Refusal, SetupMethod, describe};
use crate::local::journal::Journal;
use crate::local::process_tree::check_single_thread;
use crate::local::resources::{self, sweeper::Sweeper};
use std::path::Path;
use std::sync::Arc;

/// Runs `body` in this process, with a supervisor for these processes. None of them is left when it returns.
///
/// `folder` belongs to the trial; the journal is written there.
pub fn supervise<T>(
    request: &OutsideRequest,
    folder: &Path,
    body: impl FnOnce(Outside) -> T,
) -> Result<T, HostError> {
    check_single_thread()?;
    let journal = Arc::new(Journal::create(folder).map_err(HostError::io("the journal"))?);
    let _sweeper = Sweeper::start(journal.token()).map_err(HostError::io("fork"))?;
    let ended = start(request, &journal).map(|(_tree, outside)| body(outside));
    resources::sweep(journal.token()).map_err(HostError::io("cgroups"))?;
    journal.done().map_err(HostError::io("the journal"))?;
    ended
}

fn start(request: &OutsideRequest, journal: &Arc<Journal>) -> Result<(Tree, Outside), HostError> {
    let mut refused = Vec::new();
    for method in SetupMethod::all(IsolationRequest::Namespaces) {
        match Tree::start(request, *method, journal) {
            Ok(started) => return Ok(started),
            Err(error) => refused.push((*method, Refusal::new("namespaces for the application", &error))),
        }
    }
    Err(HostError::Refused(describe(&refused)))
}
