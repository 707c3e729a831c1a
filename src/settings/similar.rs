//! Finds the name that a user has misspelt.

const SIMILARITY_MIN: f64 = 0.75;

/// The name that is most like `typed`, if any is close.
pub(crate) fn closest<'n>(typed: &str, names: impl IntoIterator<Item = &'n str>) -> Option<&'n str> {
    let typed = typed.to_lowercase();
    let rated = names.into_iter().map(|name| (strsim::normalized_damerau_levenshtein(name, &typed), name));
    let (similarity, name) = rated.max_by(|one, other| one.0.total_cmp(&other.0))?;
    (similarity >= SIMILARITY_MIN).then_some(name)
}

/// The end of a message about an unknown name: the name that was probably meant, and all `names`.
pub(crate) fn expected(typed: &str, names: &[&str]) -> String {
    let all = names.join(", ");
    match closest(typed, names.iter().copied()) {
        Some(meant) => format!("did you mean `{meant}`? The choices are {all}"),
        None => format!("expected one of {all}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_close_name_is_suggested() {
        let names = ["etcd", "postgres", "redis"];
        assert_eq!(
            ["etdc", "PostgreSQL", "kafka"].map(|typed| closest(typed, names)),
            [Some("etcd"), Some("postgres"), None]
        );
        assert_eq!(expected("kafka", &names), "expected one of etcd, postgres, redis");
    }
}
