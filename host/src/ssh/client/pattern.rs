//! Patterns of host names as in OpenSSH: `*`, `?`, and `!` for exclusions.

/// Whether a list of patterns matches `name`: one of them does, and none with `!`.
pub(super) fn list_matches<'a>(patterns: impl IntoIterator<Item = &'a str>, name: &str) -> bool {
    let mut is_match = false;
    for pattern in patterns {
        match pattern.strip_prefix('!') {
            Some(excluded) if matches(excluded, name) => return false,
            Some(_) => {}
            None => is_match |= matches(pattern, name),
        }
    }
    is_match
}

/// Whether one pattern matches the whole name, ignoring case.
///
/// The time is at most proportional to the product of both lengths, because only the last `*` is tried again.
fn matches(pattern: &str, name: &str) -> bool {
    let (pattern, name) = (pattern.as_bytes(), name.as_bytes());
    let (mut p, mut n) = (0, 0);
    let mut retry: Option<(usize, usize)> = None;
    while n < name.len() {
        match pattern.get(p) {
            Some(b'*') => {
                retry = Some((p + 1, n));
                p += 1;
            }
            Some(c) if *c == b'?' || c.eq_ignore_ascii_case(&name[n]) => (p, n) = (p + 1, n + 1),
            _ => {
                let Some((after, from)) = retry else { return false };
                retry = Some((after, from + 1));
                (p, n) = (after, from + 1);
            }
        }
    }
    pattern[p..].iter().all(|c| *c == b'*')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wildcards_match_characters() {
        for (pattern, name) in
            [("*", ""), ("n?", "n1"), ("*.example.org", "A.Example.org"), ("a*b*c", "aXbXbXc"), ("", "")]
        {
            assert!(matches(pattern, name), "{pattern} {name}");
        }
        for (pattern, name) in [("n?", "n"), ("n?", "n12"), ("a*b", "abc"), ("", "x"), ("[n1]", "n1")] {
            assert!(!matches(pattern, name), "{pattern} {name}");
        }
    }

    #[test]
    fn an_exclusion_applies_at_any_position() {
        assert!(list_matches(["n*", "!n9"], "n1"));
        assert!(!list_matches(["n*", "!n9"], "n9"));
        assert!(!list_matches(["!n9", "n*"], "n9"));
        assert!(!list_matches(["!n9"], "n1"));
    }

    #[test]
    fn a_pattern_with_many_stars_is_matched_in_polynomial_time() {
        assert!(!matches(&"*a".repeat(200), &"b".repeat(2000)));
    }
}
