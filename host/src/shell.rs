//! Quotes words for a POSIX shell.

/// The word as a shell reads it back unchanged: quoted, unless it has only characters without a special
/// meaning.
pub fn quoted(word: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_./,=:".contains(c);
    if !word.is_empty() && word.chars().all(is_plain) {
        word.into()
    } else {
        format!("'{}'", word.replace('\'', "'\\''"))
    }
}

/// The command without the shell that limits its time, unless it needs a shell itself: an image may have none.
pub(crate) fn without_limit(argv: &[String]) -> &[String] {
    match argv {
        [_, _, script, _, program, ..] if script == elenchus_core::host::LIMITED && program != "sh" => {
            &argv[4..]
        }
        _ => argv,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_with_special_characters_are_quoted() {
        assert_eq!(quoted("a-b_c/d.e,f=1:2"), "a-b_c/d.e,f=1:2");
        assert_eq!(quoted("it's $HOME"), "'it'\\''s $HOME'");
        assert_eq!(quoted(""), "''");
    }
}
