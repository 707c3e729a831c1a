//! Matches the name of a call with the name that a campaign gives for it.

use super::variants;

/// Stands for a part of a name that varies between runs.
const ANY: &str = "<any>";
const COMMIT_PREFIX: &str = "COMMIT after ";

/// Whether the `call` of a fault in a campaign means the call with this name.
pub fn is_named(wanted: &str, name: &str) -> bool {
    if wanted == name {
        return true;
    }
    // Both rules need a mark at or before the first difference: `?` in the name, or `<any>` in what is wanted.
    let common = wanted.bytes().zip(name.bytes()).take_while(|(a, b)| a == b).count();
    let has_early = |text: &str, mark: u8| text.bytes().take(common + 1).any(|byte| byte == mark);
    if !has_early(name, b'?') && !has_early(wanted, b'<') {
        return false;
    }
    fits(wanted, name) || fits(&normalised(wanted), name) || is_shortened_variant(wanted, name)
}

fn normalised(wanted: &str) -> String {
    match wanted.strip_prefix(COMMIT_PREFIX) {
        Some(previous) => format!("{COMMIT_PREFIX}{}", variants::merged(previous)),
        None => variants::merged(wanted),
    }
}

/// A long name that was saved with `NULL` in it ends with a hash that no call has now. Only its beginning can match.
fn is_shortened_variant(wanted: &str, name: &str) -> bool {
    let Some((visible, _)) = wanted.rsplit_once('~') else { return false };
    // The last word may have been cut.
    let Some((start, _)) = visible.rsplit_once(' ') else { return false };
    let start = start.trim_end_matches(',');
    let current = normalised(start);
    current != start && name.starts_with(&current)
}

fn fits(pattern: &str, name: &str) -> bool {
    let name = name.as_bytes();
    let mut texts = pattern.split(ANY).map(str::as_bytes);
    let first = texts.next().unwrap_or_default();
    if !name.starts_with(first) {
        return false;
    }
    // Each position in the name at which the pattern so far can end.
    let mut ends = vec![first.len()];
    for text in texts {
        let after_any = ends.iter().flat_map(|&from| {
            let longest = name[from..].iter().take_while(|byte| !b" :/".contains(byte)).count();
            from + 1..=from + longest
        });
        ends = after_any.filter(|at| name[*at..].starts_with(text)).map(|at| at + text.len()).collect();
        ends.sort_unstable();
        ends.dedup();
    }
    ends.contains(&name.len())
}
