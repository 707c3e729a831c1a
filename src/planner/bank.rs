//! The bank workload checks one invariant, the constant total, which weak isolation levels do not promise.

use super::{Impossible, impossible};
use crate::campaign::Campaign;
use crate::plan::TrialSpec;
use elenchus_systems::sql::description::Isolation;
use elenchus_workloads::bank::Bank;

/// Refuses a bank trial in which a correct system could be reported as invalid.
pub(super) fn check(campaign: &Campaign, plan: &TrialSpec) -> Result<(), Impossible> {
    if plan.workload != "bank" {
        return Ok(());
    }
    let refused = |key, level: &str, more: &str| {
        let what = format!(
            "the workload `bank` cannot check {level}: that level allows lost updates or read skew, so the total \
             may change in a correct system. Use `--workload append --consistency {level}`{more}"
        );
        Err(impossible(key, what))
    };
    if let Some(level) = campaign.consistency.as_ref().and_then(|consistency| consistency.level()) {
        // Weaker sessions are then a deliberate way to see a violation, and the verdict warns of them.
        let more = ", or `bank` with snapshot-isolation or a stronger level";
        return if Bank::holds_at(level) { Ok(()) } else { refused("consistency", level.name, more) };
    }
    let sessions = plan.cluster.as_ref().and_then(|cluster| cluster.client.database());
    let key =
        if campaign.session_isolation.is_some() { "session-isolation" } else { "cluster.client.isolation" };
    let more = ", or add `--consistency snapshot-isolation` to see these sessions violate it";
    match sessions.map(|(_, client)| client.isolation) {
        Some(Isolation::ReadUncommitted) => refused(key, "read-uncommitted", more),
        Some(Isolation::ReadCommitted) => refused(key, "read-committed", more),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use crate::campaign::Campaign;
    use crate::plan::CampaignPlan;
    use crate::registry::Registry;

    /// The key and the reason of the refusal, if `--workload bank` is refused for a campaign with these keys.
    fn refusal(keys: &str, sessions: &str) -> Option<String> {
        let file = format!(
            "{keys}\n[cluster]\nexternal = true\naddresses = {{ n1 = '127.0.0.1:5432' }}\n\
             client = {{ kind = 'postgres', isolation = '{sessions}' }}"
        );
        let flags = Campaign { workload: Some("bank".into()), ..Campaign::default() };
        let campaign = Campaign::parse(&file).expect("a campaign").overridden_by(flags);
        CampaignPlan::of(&Registry::builtin(), &campaign, 1, None).err().map(|why| why.to_string())
    }

    #[test]
    fn only_levels_that_keep_the_total_are_accepted() {
        for level in ["snapshot-isolation", "repeatable-read", "serializable", "strict-serializable"] {
            assert_eq!(refusal(&format!("consistency = '{level}'"), "serializable"), None, "{level}");
        }
        for level in ["read-committed", "cursor-stability", "read-atomic", "causal", "strong-read-committed"]
        {
            let why = refusal(&format!("consistency = '{level}'"), "serializable").expect(level);
            assert!(why.contains(&format!("`bank` cannot check {level}")), "{why}");
        }
    }

    #[test]
    fn weak_sessions_need_a_level_to_be_checked_against() {
        assert_eq!(refusal("", "repeatable-read"), None);
        assert_eq!(refusal("consistency = 'snapshot-isolation'", "read-committed"), None);
        for (keys, sessions) in
            [("", "read-committed"), ("session-isolation = 'read-committed'", "serializable")]
        {
            let why = refusal(keys, sessions).expect("a refusal");
            assert!(
                why.contains("cannot check read-committed") && why.contains("--consistency snapshot"),
                "{why}"
            );
        }
    }
}
