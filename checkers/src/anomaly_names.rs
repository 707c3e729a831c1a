//! The names of anomalies in sentences.

use elenchus_core::verdict::{Validity, Verdict};

/// The name of a class of anomalies in sentences: `stale read`, `not linearizable`. Those of transactions that are known
/// by a letter have it beside their name.
pub fn anomaly_name(class: &str) -> String {
    let usual = match class {
        "nonlinearizable" => return "not linearizable".to_owned(),
        "G1a" => "aborted read",
        "G1b" => "intermediate read",
        "G-single-item-process" | "G-single-item-realtime" => "stale read",
        "G-single-process" | "G-single-realtime" => "stale predicate read",
        "PMP" => "phantom read",
        "G-single" => "read skew with a phantom",
        "G2" | "G2-process" | "G2-realtime" => "write skew with a phantom",
        "internal" => return "internal anomaly".to_owned(),
        class if class.starts_with("G0") => "dirty write",
        class if class.starts_with("G1c") => "circular reads",
        class if class.starts_with("G-single") => "read skew",
        class if class.starts_with("G-nonadjacent") => "skew between snapshots",
        class if class.starts_with("G2") => "write skew",
        class => return class.replace('-', " "),
    };
    format!("{usual} ({class})")
}

/// The sentence of an anomaly without the name of its class at the beginning.
pub fn without_name<'s>(class: &str, sentence: &'s str) -> &'s str {
    let rest = sentence.strip_prefix(&anomaly_name(class)).and_then(|rest| rest.strip_prefix(": "));
    rest.unwrap_or(sentence)
}

/// Begins the sentences of anomalies, and the reason that repeats the first of them, with the anomaly's name.
pub(crate) fn name_anomalies(mut verdict: Verdict) -> Verdict {
    if verdict.validity != Validity::Invalid {
        return verdict;
    }
    for anomaly in &mut verdict.anomalies {
        let rest = without_name(&anomaly.class, &anomaly.sentence);
        let named = format!("{}: {rest}", anomaly_name(&anomaly.class));
        if let Some(more) = verdict.why.strip_prefix(&anomaly.sentence) {
            verdict.why = format!("{named}{more}");
        }
        anomaly.sentence = named;
    }
    verdict
}

#[cfg(test)]
mod tests {
    use super::*;
    use elenchus_core::verdict::Anomaly;

    #[test]
    fn reasons_and_sentences_begin_with_the_name_once() {
        let sentence = "n1 and n2 lead".to_owned();
        let anomaly =
            Anomaly { class: "two-leaders".into(), key: None, sentence, operations: vec![], context: vec![] };
        let mut verdict = Verdict::new("consensus", Validity::Invalid, "n1 and n2 lead (2 in all)");
        verdict.anomalies = vec![anomaly];
        let once = name_anomalies(verdict);
        assert_eq!(once.why, "two leaders: n1 and n2 lead (2 in all)");
        assert_eq!(once.anomalies[0].sentence, "two leaders: n1 and n2 lead");
        assert_eq!(name_anomalies(once.clone()), once);
    }
}
