//! Checks of this machine: isolation of nodes, and support for faults.

use super::Finding;
use crate::plan::Testbed;
use crate::run::finding::SEE_THE_ERROR;

use elenchus_nemeses::FaultKind;

pub(super) const LIBFAKETIME: &str = "libfaketime";

/// Runs all checks. They concern only Linux.
pub fn examine() -> Vec<Finding> {
    #[cfg(target_os = "linux")]
    if elenchus_host::platform::is_linux() {
        return super::kernel::examine();
    }
    Vec::new()
}

/// Which faults are possible here, for a described cluster or the bundled one.
pub fn faults_on(testbed: Testbed) -> Vec<Finding> {
    let finding = |fault: FaultKind| {
        let what = check_of(&fault);
        match testbed.available(&fault) {
            Ok(how) => Finding::yes(what, how),
            Err(why) => {
                let lost = format!("`{fault}` is excluded from `all`, and is an error if requested");
                let remedy = match testbed.method(&fault) {
                    Ok(_) => SEE_THE_ERROR,
                    Err(_) => "see docs/reference/faults.md (`list --faults`) for where it is supported",
                };
                Finding::no(what, why, lost, remedy)
            }
        }
    };
    // `delete-pod` says nothing about a machine.
    let is_relevant = |fault: &FaultKind| fault.definition().is_on_machines && *fault != FaultKind::DeletePod;
    FaultKind::builtin().filter(is_relevant).map(finding).collect()
}

/// The names of the checks whose failure costs nothing on this testbed: an optional library, and the faults that it
/// has on no machine.
pub(crate) fn irrelevant_on(testbed: Testbed) -> Vec<String> {
    let impossible = FaultKind::builtin().filter(|fault| testbed.method(fault).is_err());
    impossible.map(|fault| check_of(&fault)).chain([LIBFAKETIME.to_owned()]).collect()
}

fn check_of(fault: &FaultKind) -> String {
    format!("fault {fault}")
}

/// Whether each node can have a network namespace, as root or in a user namespace.
pub fn has_namespaces(findings: &[Finding]) -> bool {
    findings.iter().any(|finding| finding.what.starts_with(NAMESPACES) && finding.ok)
}

pub(super) const NAMESPACES: &str = "namespaces";
