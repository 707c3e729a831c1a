//! An anomaly of transactions in one short sentence, and what follows from it.

use elenchus_checkers::transactions::Anomaly as Class;
use elenchus_checkers::transactions::survey_in;
use elenchus_checkers::transactions::witness::{DependencyKind, Witness, name};
use elenchus_checkers::without_name;
use elenchus_core::verdict::{Anomaly, Verdict};

/// What happened. The values are left to the lines about the dependencies.
pub fn sentence(anomaly: &Anomaly, witness: &Witness) -> String {
    use DependencyKind::{Process, Realtime, Rw, Wr, Ww};
    if !witness.is_cycle() {
        // Such an anomaly is short already.
        return format!("{}.", without_name(&anomaly.class, &anomaly.sentence));
    }
    if !witness.cases.is_empty() {
        return format!(
            "No order of their writes explains what these {} transactions read.",
            witness.transactions.len()
        );
    }
    let ([one, other], None) = (&witness.dependencies[..], &witness.caveat) else {
        let count = witness.dependencies.len();
        let missed: Vec<_> = witness.dependencies.iter().filter(|edge| edge.kind == Rw).collect();
        return match (&missed[..], &witness.caveat) {
            ([edge], None) => {
                let (reader, writer) = (name(edge.from.transaction), name(edge.to.transaction));
                format!(
                    "{reader} missed a write of {writer}, although other dependencies put {writer} first."
                )
            }
            _ => format!("{count} transactions form a cycle in which each must precede the next."),
        };
    };
    let (one, other) = if other.kind == Rw && one.kind != Rw { (other, one) } else { (one, other) };
    let (first, second) = (name(one.from.transaction), name(one.to.transaction));
    match (one.kind, other.kind) {
        _ if anomaly.class == Class::LostUpdate.name() => {
            format!("{first} read a key and updated it without seeing {second}'s write to it.")
        }
        (Rw, Rw) if one.phantom && other.phantom => {
            "T1 and T2 each wrote a row that the other's query should have found, so neither can come first."
                .to_owned()
        }
        _ if anomaly.class == "PMP" => format!("{second}'s row appeared between two reads of {first}."),
        (Rw, Rw) => "T1 and T2 each missed a write of the other, so neither can come first.".to_owned(),
        (Rw, Wr) => format!("{first} saw one of {second}'s writes, but missed another."),
        (Rw, Ww) => format!("{first} wrote after {second}, but missed one of {second}'s writes."),
        (Rw, Process) => format!("{first} missed a write that its own process had committed in {second}."),
        (Rw, Realtime) => format!("{first} missed a write that {second} had committed before {first} began."),
        (Wr, Wr) => "T1 and T2 each read a write of the other, so neither can come first.".to_owned(),
        (Ww, Ww) => "T1 and T2 each wrote after the other, so neither can come first.".to_owned(),
        _ => "T1 and T2 would each have to precede the other.".to_owned(),
    }
}

/// What the reason of a verdict says after the sentence of an anomaly, without the list of levels, which the
/// report has as a diagram. `None` if the reason is not about this anomaly.
pub fn conclusion(why: &str, anomaly: &Anomaly, verdicts: &[Verdict]) -> Option<String> {
    let rest = why.split_once(&anomaly.sentence)?.1.strip_prefix("; ")?;
    let survey = verdicts.iter().find_map(survey_in).unwrap_or_default();
    Some(format!("{}.", rest.replace(&survey, "")))
}
