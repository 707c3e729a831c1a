//! The index of a campaign: its trials by verdict and anomaly class, and the faults that hit.
//!
//! The page has no script and loads nothing, so it works as a CI artifact.

use super::call_table::{self, CallTable};
use super::parts::{self, Frame, NAME_CHARS_MAX, Within, count_of};
use super::{Entry, Link, Status};
use crate::escape::shorten;
use crate::page::parts::{prose, table};
use crate::scale::{count, counted};
use elenchus_core::sorting::OrderBy;
use maud::{Markup, html};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// The trials of a group that are shown before it is expanded.
const SHOWN_MAX: usize = 3;
/// The most trials that a group lists.
const LISTED_MAX: usize = 1_000;
const ACCEPTED_MAX: usize = 20;
const PARAGRAPH_CHARS_MAX: usize = 2_000;

/// The results of a campaign, of one of its shards, or of several shards.
#[derive(Clone, Debug, Default)]
pub struct Campaign {
    /// Its name.
    pub name: String,
    /// The number of trials that it has when it is complete.
    pub planned: usize,
    /// The trials that have ended, in order.
    pub trials: Vec<Entry>,
    /// Related pages, such as those of the shards.
    pub links: Vec<Link>,
    /// Only the hunt of an application has it.
    pub calls: Option<CallTable>,
    /// Only a hunt has them.
    pub findings: Vec<Finding>,
    /// The signatures that `accept` has let pass, each with its number of trials.
    pub accepted: BTreeMap<String, usize>,
}

/// The violations of a hunt that have one cause, or else one signature.
#[derive(Clone, Debug, Default)]
pub struct Finding {
    /// The signature that it is shown by.
    pub signature: String,
    /// Its other signatures.
    pub symptoms: Vec<String>,
    /// In how many trials it occurred.
    pub trials: usize,
    /// Reasons to doubt that the system is at fault.
    pub doubts: Vec<String>,
    /// What the experiments have shown, if any have run.
    pub cause: Option<String>,
}

impl Finding {
    /// What is known about it, with code between backticks.
    pub(super) fn paragraphs(&self) -> Vec<String> {
        let doubts = self.doubts.iter().map(|doubt| format!("Is it real? {doubt}"));
        let cause = match &self.cause {
            Some(cause) => format!("Cause: {cause}"),
            None => "Its cause is not known yet. Run `elenchus shrink` on one of its trials.".to_owned(),
        };
        let mut paragraphs = Vec::from_iter(doubts.chain([cause]));
        if !self.symptoms.is_empty() {
            paragraphs.push(format!("Also seen as `{}`.", self.symptoms.join("`, `")));
        }
        paragraphs.iter().map(|paragraph| shorten(paragraph, PARAGRAPH_CHARS_MAX)).collect()
    }
}

/// Trials under a name, such as an anomaly class or a kind of fault.
pub(super) type Group<'c> = (String, Vec<&'c Entry>);

impl Campaign {
    /// The worst status of its trials. An incomplete campaign is never valid.
    pub fn status(&self) -> Status {
        let missing = (self.trials.len() < self.planned).then_some(Status::Unknown);
        self.trials.iter().map(|trial| trial.status).chain(missing).min().unwrap_or(Status::Unknown)
    }

    /// The result in a few sentences.
    pub fn why(&self) -> String {
        let (ended, of) = (self.trials.len() as u64, |status| count_of(&self.trials, status));
        let trials = counted(ended, "trial");
        let mut sentences = vec![match of(Status::Invalid) {
            0 if ended == 0 => "No trial has ended.".to_owned(),
            0 if !self.accepted.is_empty() => format!("No new violation was found in {trials}."),
            0 => format!("No violation was found in {trials}."),
            invalid => format!("{} of {trials} found a violation.", count(invalid)),
        }];
        for (status, what) in [(Status::Broken, "could not run"), (Status::Unknown, "could not be decided")] {
            sentences.extend((of(status) > 0).then(|| format!("{} {what}.", counted(of(status), "trial"))));
        }
        for (signature, &trials) in self.accepted.iter().take(ACCEPTED_MAX) {
            let (signature, trials) = (shorten(signature, NAME_CHARS_MAX), counted(trials as u64, "trial"));
            sentences.push(format!("The accepted finding `{signature}` occurred in {trials}."));
        }
        if let missing @ 1.. = (self.planned as u64).saturating_sub(ended) {
            let planned = counted(self.planned as u64, "trial");
            sentences
                .push(format!("The campaign is incomplete: no result for {} of {planned}.", count(missing)));
        }
        sentences.join(" ")
    }

    /// The campaign as one entry of a list.
    pub fn entry(&self) -> Entry {
        let all = |of: fn(&Entry) -> &[String]| {
            let distinct: BTreeSet<&String> = self.trials.iter().flat_map(of).collect();
            distinct.into_iter().map(|name| shorten(name, NAME_CHARS_MAX)).collect::<Vec<_>>()
        };
        Entry {
            name: shorten(&self.name, NAME_CHARS_MAX),
            status: self.status(),
            workload: all(|trial| std::slice::from_ref(&trial.workload)).join(", "),
            classes: all(|trial| &trial.classes),
            why: self.why(),
            hit: all(|trial| &trial.hit),
            ..Entry::default()
        }
    }

    /// The trials with this status, largest group first: invalid ones by anomaly class, unknown ones by
    /// checker. A trial with several is in each of their groups. Other trials are in a group without a name.
    pub(super) fn groups(&self, status: Status) -> Vec<Group<'_>> {
        let mut groups = group(self.trials.iter().filter(|trial| trial.status == status), |trial| {
            let names = if status == Status::Invalid { &trial.classes } else { &trial.checkers };
            if names.is_empty() { vec![String::new()] } else { names.clone() }
        });
        groups.order_by_key(|(_, trials)| Reverse(trials.len()));
        groups
    }

    /// For each kind of fault, the trials in which it hit. Kinds that were enabled and never hit come last.
    pub(super) fn faults(&self) -> Vec<Group<'_>> {
        let mut faults = group(&self.trials, |trial| trial.hit.clone());
        for (kind, _) in group(&self.trials, |trial| trial.nemesis.clone()) {
            if faults.iter().all(|(hit, _)| *hit != kind) {
                faults.push((kind, Vec::new()));
            }
        }
        faults
    }

    pub(super) fn workloads(&self) -> Vec<Group<'_>> {
        group(&self.trials, |trial| vec![trial.workload.clone()])
    }
}

fn group<'c>(
    trials: impl IntoIterator<Item = &'c Entry>,
    names: impl Fn(&Entry) -> Vec<String>,
) -> Vec<Group<'c>> {
    let mut groups: BTreeMap<String, Vec<&Entry>> = BTreeMap::new();
    for trial in trials {
        for name in BTreeSet::from_iter(names(trial)) {
            groups.entry(shorten(&name, NAME_CHARS_MAX)).or_default().push(trial);
        }
    }
    groups.into_iter().collect()
}

/// The page.
pub fn render(campaign: &Campaign) -> String {
    let (status, faults) = (campaign.status(), campaign.faults());
    let content = html! {
        (parts::banner(status, &campaign.why()))
        (parts::tally(&campaign.trials.iter().collect::<Vec<_>>(), "#"))
        (findings(&campaign.findings))
        @for status in [Status::Invalid, Status::Broken, Status::Unknown] { (section(campaign, status)) }
        @if let Some(calls) = &campaign.calls {
            (call_table::render(calls))
        } @else if !campaign.trials.is_empty() {
            div.columns {
                section #faults {
                    h2 { "Faults" }
                    @if faults.is_empty() {
                        p.soft { "No fault hit." }
                    } @else {
                        (counts(["fault", "hit in"], &faults, parts::fault))
                        p.soft.small { "Trials in which the fault took effect while an operation was in flight." }
                    }
                }
                section #workloads {
                    h2 { "Workloads" }
                    (counts(["workload", "trials"], &campaign.workloads(), |name| html! { (name) }))
                }
            }
        }
        (section(campaign, Status::Valid))
    };
    let frame =
        Frame { heading: &campaign.name, kind: "campaign", status: Some(status), links: &campaign.links };
    frame.around(faults.iter().map(|(kind, _)| kind.as_str()), content)
}

fn findings(findings: &[Finding]) -> Markup {
    html! {
        @if !findings.is_empty() {
            section #findings {
                h2 { "Findings" }
                @for finding in findings {
                    article.card {
                        h3 {
                            code { (shorten(&finding.signature, NAME_CHARS_MAX)) } " "
                            span.soft { (counted(finding.trials as u64, "trial")) }
                        }
                        @for paragraph in finding.paragraphs() { p { (prose(&paragraph)) } }
                    }
                }
            }
        }
    }
}

fn section(campaign: &Campaign, status: Status) -> Markup {
    let groups = campaign.groups(status);
    html! {
        @if !groups.is_empty() {
            section id=(status.name()) {
                h2 { (status.title()) " trials" }
                @for (name, trials) in groups { (card(&name, trials)) }
            }
        }
    }
}

fn card(name: &str, mut trials: Vec<&Entry>) -> Markup {
    // Valid trials with a warning or a report must not be among those that are left out.
    trials.order_by_key(|trial| (trial.why.is_empty(), trial.links.is_empty()));
    let (listed, left_out) = trials.split_at(trials.len().min(LISTED_MAX));
    let (shown, folded) = listed.split_at(listed.len().min(SHOWN_MAX));
    html! {
        article.card {
            @if !name.is_empty() {
                h3 { code { (name) } " " span.soft { (counted(trials.len() as u64, "trial")) } }
            }
            (parts::list(shown, Within::Campaign))
            @if !folded.is_empty() {
                details {
                    summary { (counted(folded.len() as u64, "more trial")) }
                    (parts::list(folded, Within::Campaign))
                }
            }
            @if !left_out.is_empty() {
                p.soft.small { "Another " (count(left_out.len() as u64)) " are listed in results.jsonl." }
            }
        }
    }
}

/// A table with the verdicts of each group.
fn counts([name, total]: [&'static str; 2], groups: &[Group<'_>], label: fn(&str) -> Markup) -> Markup {
    let mut columns = vec![(name, false), (total, true)];
    let occurs =
        |status: &Status| groups.iter().flat_map(|(_, trials)| trials).any(|trial| trial.status == *status);
    let statuses: Vec<Status> = Status::ENDED.into_iter().filter(occurs).collect();
    columns.extend(statuses.iter().map(|status| (status.name(), true)));
    let rows = html! {
        @for (name, trials) in groups {
            tr {
                th scope="row" { (label(name)) }
                @if trials.is_empty() {
                    td.n.word.unknown colspan=(1 + statuses.len()) { "never hit, so not tested" }
                } @else {
                    td.n { (count(trials.len() as u64)) }
                    @for &status in &statuses {
                        @match count_of(trials.iter().copied(), status) {
                            0 => td.n.soft { "0" },
                            trials => td class={ "n word " (status.name()) } { (count(trials)) },
                        }
                    }
                }
            }
        }
    };
    table(None, None, &columns, rows)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn campaign(planned: usize, statuses: &[Status]) -> Campaign {
        let trials = statuses.iter().map(|&status| Entry { status, ..Entry::default() }).collect();
        Campaign { planned, trials, ..Campaign::default() }
    }

    #[test]
    fn only_a_complete_campaign_is_valid() {
        assert_eq!(campaign(1, &[Status::Valid]).status(), Status::Valid);
        assert_eq!(campaign(2, &[Status::Valid]).status(), Status::Unknown);
        assert_eq!(campaign(0, &[]).status(), Status::Unknown);
        let mixed = campaign(5, &[Status::Broken, Status::Invalid, Status::Valid]);
        assert_eq!(mixed.status(), Status::Invalid);
        assert_eq!(
            mixed.why(),
            "1 of 3 trials found a violation. 1 trial could not run. \
             The campaign is incomplete: no result for 2 of 5 trials."
        );
    }

    #[test]
    fn a_large_campaign_lists_its_warnings_and_faults_that_never_hit() {
        let mut large = campaign(5_000, &[Status::Valid; 5_000]);
        large.trials[4_999].why = "warning: stalled".into();
        large.trials[0].nemesis = vec!["kill".into()];
        let page = render(&large);
        assert_eq!(page.matches("<li><span class=\"word valid\"").count(), LISTED_MAX);
        for text in ["warning: stalled", "Another 4,000 are", "never hit"] {
            assert!(page.contains(text), "{text}");
        }
    }
}
