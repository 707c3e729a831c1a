//! Removes secrets from the copy of a compose file that a trial keeps.
//!
//! The copy is the file as it was written, so the values of variables and of `env_file` are not in it. Secrets that
//! are written out can only be recognised by the words before them.

use super::Model;
use regex_automata::meta::Regex;

const MARK: &str = "[redacted]";
/// What precedes a secret: a name, the user of a URL, or a flag of `mysql` or `redis-cli`.
const BEFORE_SECRET: &str = r#"(?i:pass|pwd|secret|token|credential|auth|(?:\b|_|api|access|private)key)[\w.-]*|://[^\s/:@]*:[^\s/]*@|[\s"']-[pa]\w*"#;
/// A line that begins an entry of a map.
const ENTRY: &str = r"^\s*[\w.<-]+:(\s|$)";

/// Whether the name of a variable suggests that its value is a secret.
pub(crate) fn is_secret(name: &str) -> bool {
    Regex::new(BEFORE_SECRET).expect("the expression is valid").is_match(name)
}

/// The text of a compose file without the rest of each line that names a secret.
pub(crate) fn redacted(file: &str, model: &Model) -> String {
    let [before_secret, entry] =
        [BEFORE_SECRET, ENTRY].map(|text| Regex::new(text).expect("the expression is valid"));
    let mut file = file.to_owned();
    // Such a value may also appear without its name, in a command.
    for (_, value) in
        model.variables().filter(|(name, value)| value.len() > 2 && before_secret.is_match(name.as_str()))
    {
        file = file.replace(value, MARK);
    }
    let mut copy = String::new();
    // The indentation of the last line that named a secret, and whether its value is still to come.
    let mut open: Option<(usize, bool)> = None;
    for line in file.lines() {
        let indent = line.len() - line.trim_start().len();
        let is_value = open.is_some_and(|(depth, is_to_come)| match is_to_come {
            true => !entry.is_match(line),
            false => indent > depth,
        });
        if line.trim().is_empty() {
            copy += "\n";
        } else if is_value {
            open = open.map(|(depth, _)| (depth, false));
            copy += &format!("{}# {MARK}\n", &line[..indent]);
        } else if let Some(found) = before_secret.find(line) {
            // A name is kept. In the other two forms the secret is part of the match.
            let is_name = !line[found.range()].starts_with([':', ' ', '\t', '"', '\'']);
            let is_to_come = line[found.end()..].trim_matches([':', ',', '"', '\'', '\\', ' ']).is_empty();
            open = Some((indent, is_to_come));
            let kept = &line[..if is_name { found.end() } else { found.start() }];
            copy += &if is_name && is_to_come { format!("{line}\n") } else { format!("{kept} {MARK}\n") };
        } else {
            open = None;
            copy += &format!("{line}\n");
        }
    }
    copy
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_are_removed_and_the_rest_is_kept() {
        let file = "services:\n  auth:\n    image: valkey:8\n    environment:\n      ROOT_PASSWORD: s3cr1\n      \
                    URL: db://me:s3cr2@db/x\n      TLS_KEY: |\n        s3cr3\n\n        s3cr4\n      MODE: fast\n    \
                    command:\n      - --requirepass\n      - s3cr5\n      - --appendonly\n    healthcheck:\n      \
                    test: mysql -ps3cr6\n    entrypoint: login s3cr1 now\n";
        let copy = redacted(file, &Model::parse(file, "p").unwrap());
        assert!(!copy.contains("s3cr"), "{copy}");
        for kept in
            ["image: valkey:8", "ROOT_PASSWORD", "MODE: fast", "- --appendonly", "login [redacted] now"]
        {
            assert!(copy.contains(kept), "{kept}: {copy}");
        }
    }
}
