//! The anomalies of a verdict, with their witnesses and counts.

use super::evidence::{self, Evidence};
use super::examined::{self, Examined};
use super::explain::Explainer;
use super::levels::Level;
use super::witness::{self, Dependency, Witness};
use elenchus_core::verdict::Anomaly;
use serde_json::json;
use std::collections::BTreeMap;

#[derive(Default)]
pub(super) struct Examples {
    pub anomalies: Vec<Anomaly>,
    pub witnesses: Vec<Option<Witness>>,
    pub cycles: Vec<serde_json::Value>,
    /// How often each class was found. Of each kind of cycle only one is looked for.
    pub class_counts: BTreeMap<String, usize>,
    pub cycle_counts: BTreeMap<String, usize>,
}

impl Examples {
    /// Counts the anomalies of a graph, and shows those that these levels exclude, unless their class has an example
    /// from another graph.
    pub fn add(&mut self, explainer: &Explainer<'_, '_>, examined: &Examined, violated: &[&Level]) {
        self.count(explainer, examined);
        let earlier = self.anomalies.len();
        for evidence in evidence::select(explainer.all, examined, violated) {
            let (anomaly, witness, cycle) = match evidence {
                Evidence::Steps(finding) => {
                    (explainer.finding(finding), Witness::of_finding(explainer, finding), None)
                }
                Evidence::Cycle(anomaly, proof) => {
                    let witness = Witness::of_cycle(explainer, proof);
                    (explainer.cycle(anomaly, proof, &witness), witness, Some(proof.cycle.clone()))
                }
                Evidence::Cases(refutation) => {
                    let witness = Witness::of_cases(explainer, refutation);
                    (
                        explainer.cases(refutation, &witness),
                        witness,
                        refutation.cases.first().map(|it| it.cycle()),
                    )
                }
            };
            if self.anomalies[..earlier].iter().any(|known| known.class == anomaly.class) {
                continue;
            }
            let dependency = |one: &Dependency| json!({ "kind": one.kind, "key": one.key });
            self.cycles.extend(cycle.map(|cycle| {
                json!({
                    "class": anomaly.class,
                    "links": explainer.links(&cycle),
                    "dependencies": witness.dependencies.iter().map(dependency).collect::<Vec<_>>(),
                })
            }));
            self.anomalies.push(anomaly);
            self.witnesses.push((witness.transactions.len() <= witness::TRANSACTIONS_MAX).then_some(witness));
        }
    }

    fn count(&mut self, explainer: &Explainer<'_, '_>, examined: &Examined) {
        let mut counts: BTreeMap<String, usize> = BTreeMap::new();
        for finding in examined.shown.findings.0.values().flatten() {
            *counts.entry(explainer.class_of_finding(finding)).or_default() += 1;
        }
        for (anomaly, proof) in &examined.cycles {
            let anomaly = examined::name(*anomaly, proof);
            let class = explainer.class_of_cycle(anomaly, &proof.cycle);
            if let Some(count) = examined.cycle_counts.get(&anomaly) {
                self.cycle_counts.entry(class.clone()).or_insert(*count);
            }
            counts.entry(class).or_insert(1);
        }
        for refutation in &examined.refutations {
            counts.entry(explainer.class_of_cases(refutation)).or_insert(1);
        }
        counts.append(&mut self.class_counts);
        self.class_counts = counts;
    }
}
