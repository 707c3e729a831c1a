//! Checks the campaign's log patterns and events, and that there will be logs to search.

use super::Impossible;
use crate::files::logs::Pattern;
use crate::plan::Testbed;
use crate::settings::Campaign;
use toml::Spanned;

/// The regular expressions that must not match.
pub(super) fn chosen(campaign: &Campaign) -> Result<Vec<String>, Impossible> {
    let checked = |key, pattern: &Spanned<String>| {
        let refused = |what| Impossible { key, what, at: Some(pattern.span().start) };
        has_logs(campaign).map_err(|why| refused(why.into()))?;
        Pattern::check(pattern.get_ref()).map_err(refused)?;
        Ok(pattern.get_ref().clone())
    };
    campaign.log_events.values().try_for_each(|pattern| checked("log-events", pattern).map(drop))?;
    campaign.log_pattern.iter().map(|table| checked("log-pattern", &table.pattern)).collect()
}

fn has_logs(campaign: &Campaign) -> Result<(), &'static str> {
    let is_external = campaign.testbed() == Testbed::External;
    if is_external && campaign.cluster.as_ref().is_some_and(|cluster| cluster.logs.is_empty()) {
        return Err("an external cluster has no output to search: list its log files in `cluster.logs`");
    }
    campaign.testbed().can().logs
}
