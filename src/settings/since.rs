//! The tables `[about.since."VERSION"]`: settings for a server of that version or a later one.

use super::fields::SINCE;
use super::layers::Table;
use super::versions::numbers;

/// Takes the tables out of a campaign, and returns those for this version, the oldest first. None applies to an unknown
/// version.
pub(super) fn take(campaign: &mut Table, version: Option<&[u64]>) -> Result<Vec<Table>, (usize, String)> {
    let Some(all) = SINCE.remove(campaign) else { return Ok(Vec::new()) };
    let invalid =
        |at: usize| (at, format!("{SINCE}: expected tables such as [{SINCE}.\"3.6\"], with the quotes"));
    let mut applicable = Vec::new();
    for (name, value) in all.get_ref().as_table().ok_or_else(|| invalid(all.span().start))? {
        // Without quotes, `3.6` is a table `6` in a table `3`.
        let keys =
            value.get_ref().as_table().filter(|keys| keys.keys().all(|key| numbers(key.get_ref()).is_none()));
        let (first, keys) = numbers(name.get_ref()).zip(keys).ok_or_else(|| invalid(name.span().start))?;
        if version.is_some_and(|version| *version >= *first) {
            applicable.push((first, keys.clone()));
        }
    }
    applicable.sort_by(|one, other| one.0.cmp(&other.0));
    Ok(applicable.into_iter().map(|(_, keys)| keys).collect())
}
