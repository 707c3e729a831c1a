//! Where a plan stores the options of its workload.
//!
//! They are in `workload-options`. The seven that were released before that key existed keep their own keys, which
//! scripts and released workloads read; a new option needs nothing here.

use super::{TransactionShape, TrialSpec, lease_ttl};
use crate::settings::quantity::Span;
use crate::settings::{GivenIsolation, Values, workloads};
use elenchus_core::sorting::CollectMap;
use elenchus_workloads::OptionValues;
use serde::de::{DeserializeOwned, Error};
use serde::{Deserialize, Deserializer};
use serde_json::json;

impl TrialSpec {
    /// The values of all workload options.
    pub(crate) fn options(&self) -> OptionValues {
        let shape = &self.transactions;
        let released = [
            ("values", json!(self.values)),
            ("max-txn-length", json!(shape.max_txn_length)),
            ("max-writes-per-key", json!(shape.max_writes_per_key)),
            ("key-count", json!(shape.key_count)),
            ("blind-writes", json!(shape.blind_writes)),
            ("lease-ttl", json!(self.lease_ttl)),
            ("fencing", json!(self.fencing)),
        ];
        let released = released.into_iter().map(|(name, value)| (name.to_owned(), value));
        released.chain(self.workload_options.clone()).collect_map()
    }
}

/// The options of a workload, in the fields that a plan has for them.
pub(super) struct StoredOptions {
    pub values: Values,
    pub transactions: TransactionShape,
    pub lease_ttl: Span,
    pub fencing: bool,
    pub others: OptionValues,
}

impl StoredOptions {
    /// `given` has only values that their options accept.
    pub fn of(mut given: OptionValues, isolation: GivenIsolation) -> StoredOptions {
        // Plans with plain values stay as they were before the option existed.
        given.retain(|name, value| name != "value-size" || value != "0");
        let usual = TransactionShape::default();
        StoredOptions {
            values: take(&mut given, "values", Values::Unique),
            transactions: TransactionShape {
                max_txn_length: take(&mut given, "max-txn-length", usual.max_txn_length),
                max_writes_per_key: take(&mut given, "max-writes-per-key", usual.max_writes_per_key),
                key_count: take(&mut given, "key-count", usual.key_count),
                blind_writes: take(&mut given, "blind-writes", usual.blind_writes),
                isolation,
            },
            lease_ttl: take(&mut given, "lease-ttl", lease_ttl()),
            fencing: take(&mut given, "fencing", false),
            others: given,
        }
    }
}

/// A workload without this option gets the `usual` value.
fn take<T: DeserializeOwned>(given: &mut OptionValues, name: &str, usual: T) -> T {
    let read = |value| T::deserialize(value).expect("the option has the type of its released field");
    given.remove(name).map_or(usual, read)
}

/// Refuses an option that this program does not have or cannot read: ignoring it could change what is checked.
pub(super) fn checked<'de, D: Deserializer<'de>>(stored: D) -> Result<OptionValues, D::Error> {
    let values = OptionValues::deserialize(stored)?;
    for (name, value) in &values {
        let unknown = || Error::custom(format!("no workload in this program has the option `{name}`"));
        let option = workloads::option(name).ok_or_else(unknown)?;
        option.check(value).map_err(|why| Error::custom(format!("workload option `{name}`: {why}")))?;
    }
    Ok(values)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::CampaignPlan;
    use crate::registry::Registry;
    use crate::settings::Campaign;

    fn stored(text: &str) -> serde_json::Value {
        let campaign = Campaign::parse(&format!("system = 'memory'\n{text}")).expect("valid");
        json!(CampaignPlan::of(&Registry::builtin(), &campaign, 1, None).expect("plannable").trials[0])
    }

    #[test]
    fn released_options_keep_their_keys() {
        let lock = stored("workload = 'lock'\nlease-ttl = '0.5s'\nfencing = true");
        assert_eq!((&lock["lease-ttl"], &lock["fencing"]), (&json!("500ms"), &json!(true)));
        let wr = stored(
            "workload = 'wr'\nmax-txn-length = 1\nmax-writes-per-key = 2\nkey-count = 3\nblind-writes = true",
        );
        let shape = json!({"max-txn-length": 1, "max-writes-per-key": 2, "key-count": 3, "blind-writes": true,
            "isolation": "strict-serializable"});
        assert_eq!(wr["transactions"], shape);
        let register = stored("values = 'small'");
        assert_eq!(register["values"], "small");
        assert!([lock, wr, register].iter().all(|plan| plan.get("workload-options").is_none()));
    }

    #[test]
    fn a_stored_plan_without_options_means_their_defaults() {
        let plan = TrialSpec::deserialize(stored("workload = 'lock'")).expect("a plan");
        for (name, value) in plan.options() {
            assert_eq!(workloads::option(&name).expect("a workload has it").default(), value, "{name}");
        }
    }

    #[test]
    fn a_stored_option_is_never_ignored() {
        for (options, words) in
            [(json!({"depth": 1}), "option `depth`"), (json!({"key-count": "1"}), "expected u32")]
        {
            let mut plan = stored("workload = 'wr'");
            plan["workload-options"] = options;
            let error = TrialSpec::deserialize(plan).expect_err("it is refused").to_string();
            assert!(error.contains(words), "{error}");
        }
    }
}
