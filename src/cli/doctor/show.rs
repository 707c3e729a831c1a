//! Prints what `doctor` found: first what is missing, and the rest only in a few lines.

use crate::preflight::doctor::Finding;
use crate::preflight::setup::status::Status;
use crate::run::finding::SEE_THE_ERROR;
use crate::store::results::Ending;
use crate::terminal;

/// The results of all checks.
#[derive(Default)]
pub(super) struct Examination {
    /// What the machine offers, whichever campaign runs on it.
    pub machine: Vec<Finding>,
    /// The names of those checks that the overview leaves out.
    pub irrelevant: Vec<String>,
    /// The known systems, unless a campaign was given.
    pub systems: Vec<Status>,
    /// What concerns this campaign.
    pub campaign: Vec<Finding>,
    /// What could not be checked.
    pub unchecked: Vec<String>,
}

impl Examination {
    /// Every finding, in the order of the checks.
    pub fn findings(&self) -> Vec<Finding> {
        let systems = Vec::from_iter(self.systems.iter().map(Status::finding));
        [&self.machine[..], &systems, &self.campaign].concat()
    }
}

pub(super) fn print(examination: &Examination, is_verbose: bool) {
    let findings = examination.findings();
    let (missing, others): (Vec<&Finding>, Vec<&Finding>) =
        findings.iter().partition(|it| it.needed && !it.ok);
    for finding in &missing {
        print_problem(Ending::Invalid, "missing", finding);
    }
    if is_verbose {
        print_table(&others);
    } else {
        print_overview(examination);
    }
    for what in &examination.unchecked {
        terminal::wrapped("Not checked: ", &format!("{what}."));
    }
    // The known systems are listed only if no campaign was given.
    let subject = if examination.systems.is_empty() { "The campaign" } else { "The bundled cluster" };
    match missing.len() {
        0 if examination.unchecked.is_empty() => output!("{subject} has everything it needs."),
        0 => output!("Nothing that was checked is missing."),
        1 => output!("1 requirement of the campaign is missing."),
        many => output!("{many} requirements of the campaign are missing."),
    }
}

fn print_problem(ending: Ending, word: &str, finding: &Finding) {
    terminal::verdict(ending, ["", word, ": "], &finding.what);
    terminal::wrapped("  why: ", &finding.why);
    if !finding.needed {
        terminal::wrapped("  impact: ", &finding.lost);
    }
    if finding.remedy != SEE_THE_ERROR {
        terminal::wrapped("  fix: ", &finding.remedy);
    }
    output!();
}

fn print_overview(examination: &Examination) {
    let is_optional_and_absent = |finding: &&Finding| !finding.ok && !finding.needed;
    for finding in examination.campaign.iter().filter(is_optional_and_absent) {
        print_problem(Ending::Unknown, "warning", finding);
    }
    let installed = examination.systems.iter().filter(|system| system.installed && !system.external);
    print_names("Installed systems: ", installed.map(|system| system.name));
    let unavailable = examination.machine.iter().filter(is_optional_and_absent);
    let unavailable = unavailable.filter(|finding| !examination.irrelevant.contains(&finding.what));
    print_names("Not available here, and not needed: ", unavailable.map(|finding| &*finding.what));
    let passed = examination.machine.iter().chain(&examination.campaign).filter(|finding| finding.ok).count();
    output!("Checks passed: {passed}. For all checks and their details, add --verbose.");
}

fn print_names<'a>(label: &str, names: impl Iterator<Item = &'a str>) {
    let names = Vec::from_iter(names);
    if !names.is_empty() {
        terminal::wrapped(label, &format!("{}.", names.join(", ")));
    }
}

fn print_table(findings: &[&Finding]) {
    /// A longer name, such as a path, must not push all reasons to the right.
    const WIDTH_MAX: usize = 24;
    let widths = findings.iter().map(|finding| finding.what.chars().count());
    let width = widths.filter(|width| *width <= WIDTH_MAX).max().unwrap_or(0);
    for finding in findings {
        let (ending, word) = if finding.ok { (Ending::Valid, " yes ") } else { (Ending::Unknown, "  no ") };
        terminal::verdict(ending, ["", word, &format!(" {:width$}  ", finding.what)], &finding.why);
        if !finding.ok {
            let indent = " ".repeat(width + 8);
            terminal::wrapped(&indent, &format!("impact: {}", finding.lost));
            terminal::wrapped(&indent, &format!("fix: {}", finding.remedy));
        }
    }
    output!();
}
