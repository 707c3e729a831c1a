//! Removes secrets and local paths from the texts of a bundle.

use super::sources::{Sources, is_installed};
use crate::files::redaction::Redaction;
use crate::plan::TrialSpec;
use elenchus_core::sorting::OrderBy;
use elenchus_secrets::{self as secrets, MARK, Secrets, Syntax};
use regex_automata::meta::Regex;
use regex_syntax::escape;
use std::cmp::Reverse;
use std::env;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

/// In these languages, a value without quotes is an expression and no secret.
const CODE: [&str; 9] = ["py", "js", "mjs", "ts", "rb", "go", "rs", "java", "clj"];

/// The literal that a program falls back on if a variable is not set.
static FALLBACK: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r#"(?i-u:env).*(?:,|\|\||\?\?| or) *["']([^"']+)["']"#).expect("the expression is valid")
});

/// The group of each match is a string literal in code. Only there is a password removed that is also an ordinary word.
static LITERAL: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r#"\[["'][a-z]*["']\]|["'][a-z]*["']:|("[^"\n]*"|'[^'\n]*')"#)
        .expect("the expression is valid")
});

pub(super) struct Scrubber {
    secrets: Secrets,
    /// A variable of the campaign whose secret is gone from the logs, but is not known now.
    unset: Option<String>,
    /// The trial's directory, then any other local one. The group of each is the path.
    paths: Regex,
}

impl Scrubber {
    /// It is an error if a secret that the trial read from a variable is still in its files, and not known now.
    pub fn new(plan: &TrialSpec, directory: &Path, sources: &Sources) -> Result<Scrubber, String> {
        let removed = Redaction::read(directory).map_err(|why| why.to_string())?.variables;
        let mut unset = None;
        let named = plan.cluster.iter().flat_map(|cluster| cluster.secrets());
        let withheld = plan.require_secrets().err().map(|missing| missing.variables).unwrap_or_default();
        let withheld =
            withheld.iter().map(|variable| ("a secret of its command line".into(), variable.as_str()));
        for (key, variable) in named.chain(withheld) {
            if env::var(variable).is_ok() {
                continue;
            }
            if !removed.contains(variable) {
                return Err(format!(
                    "set {variable} as it was in the trial ({key}), so that it can be removed from the logs"
                ));
            }
            unset = Some(variable.to_owned());
        }
        let mut lines = Vec::new();
        for (path, text) in &sources.files {
            for line in statements(path, text).map(str::trim_end) {
                match fallback(path, line) {
                    Some(secret) => lines.push(format!("secret='{}'", &line[secret])),
                    None => lines.extend((without_secret(path, line) != line).then(|| line.to_owned())),
                }
            }
        }
        let binary = plan.server.as_ref().and_then(|server| Path::new(server.binary.as_ref()?).parent());
        let known = [
            env::current_dir().ok(),
            env::current_exe().ok().map(|it| it.with_file_name("")),
            env::home_dir(),
        ];
        let known = known.iter().flatten().chain(&sources.roots).map(PathBuf::as_path).chain(binary);
        Ok(Scrubber {
            secrets: secrets::known().with(&lines.join("\n").into()),
            unset,
            paths: paths(directory, known)?,
        })
    }

    /// An error unless a file that cannot be redacted is known to have no secret.
    pub fn check(&self, text: &str) -> Result<(), String> {
        match &self.unset {
            Some(variable) => Err(format!("it may have a secret; set {variable} as it was in the trial")),
            None if self.secrets.hide_everywhere(text) != text => Err("it has a secret".into()),
            None => Ok(()),
        }
    }

    /// Removes local paths, and the secrets whose values are known.
    pub fn text(&self, text: &str) -> String {
        self.without_paths(&self.secrets.hide_everywhere(text))
    }

    /// The same for a file whose syntax must stay whole.
    pub fn record(&self, path: &Path, text: &str) -> String {
        let syntax = Syntax::of_file(path);
        if !is_code(path) && path != Path::new("campaign.toml") {
            let is_structured = matches!(syntax, Syntax::Json | Syntax::Markup);
            return if is_structured {
                self.without_paths(&self.secrets.hide(syntax, text))
            } else {
                self.text(text)
            };
        }
        let text = self.secrets.hide(Syntax::Code, text);
        let mut clean = String::new();
        let mut done = 0;
        for literal in LITERAL.captures_iter(&*text).filter_map(|found| found.get_group(1)) {
            clean += &text[done..literal.start];
            clean += &self.secrets.hide_everywhere(&text[literal.range()]);
            done = literal.end;
        }
        self.without_paths(&(clean + &text[done..]))
    }

    fn without_paths(&self, text: &str) -> String {
        let mut clean = String::new();
        let mut done = 0;
        for found in self.paths.captures_iter(text) {
            let Some(path) = found.get_group(1) else { continue };
            let is_trial = found.pattern().is_some_and(|pattern| pattern.as_usize() == 0);
            clean.extend([&text[done..path.start], if is_trial { "[trial]" } else { "[local]" }]);
            done = path.end;
        }
        clean + &text[done..]
    }

    /// Also removes whatever looks like a secret.
    pub fn log(&self, text: &str) -> String {
        self.text(&String::from_iter(text.split_inclusive('\n').map(secrets::hide_recognised)))
    }

    /// The same for a file of the campaign, which should still work afterwards.
    pub fn source(&self, path: &Path, text: &str) -> String {
        self.record(path, &String::from_iter(statements(path, text).map(|line| without_secret(path, line))))
    }
}

/// The parts of a file that are searched on their own: its lines, except in YAML, where a value may be below its key.
fn statements<'t>(path: &Path, text: &'t str) -> impl Iterator<Item = &'t str> {
    let is_yaml = path.extension().is_some_and(|extension| extension == "yml" || extension == "yaml");
    text.split_inclusive(move |c| c == '\n' && !is_yaml)
}

fn is_code(path: &Path) -> bool {
    path.extension().is_some_and(|extension| CODE.iter().any(|code| extension == *code))
}

/// Where a line of code has the default value of a secret.
fn fallback(path: &Path, line: &str) -> Option<std::ops::Range<usize>> {
    let literal = FALLBACK.captures_iter(line).next()?.get_group(1)?.range();
    (is_code(path) && secrets::hide_recognised(line) != line).then_some(literal)
}

fn without_secret(path: &Path, line: &str) -> String {
    if let Some(secret) = fallback(path, line) {
        return [&line[..secret.start], MARK, &line[secret.end..]].concat();
    }
    let hidden = secrets::hide_recognised(line);
    let is_quoted = |(at, _)| hidden[..at].matches(['"', '\'']).count() % 2 == 1;
    let is_expression = is_code(path) && !hidden.match_indices(MARK).any(is_quoted);
    // The stored settings are free of secrets, and have escapes that must stay whole.
    if is_expression || path == Path::new("campaign.toml") { line.into() } else { hidden }
}

/// The expression of [`Scrubber::paths`].
fn paths<'p>(trial: &'p Path, known: impl Iterator<Item = &'p Path>) -> Result<Regex, String> {
    let text = |path: &Path| escape(path.to_string_lossy().trim_end_matches('/'));
    // A top-level directory such as `/tmp` says nothing, and may be a part of a key or URL.
    let is_local = |path: &&Path| path.is_absolute() && !is_installed(path) && path.components().count() > 2;
    let mut local = Vec::from_iter(known.chain([trial]).flat_map(Path::ancestors).filter(is_local).map(text));
    local.order_by_key(|path| Reverse(path.len()));
    local.push(r"/(?:home|Users)/[^/\s\x22'<\\]+".into());
    // The trial may have been moved since it ran.
    let name = text(trial.file_name().unwrap_or_default().as_ref());
    let trial = format!(r"{}|(?:/[^/\s\x22'<>=,:\\]+)+/{name}", text(trial));
    let patterns = [trial, local.join("|")].map(|paths| format!(r"({paths})(?-u:\b{{end-half}})"));
    Regex::new_many(&patterns).map_err(|why| format!("cannot search for local paths: {why}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn local_paths_and_secrets_are_removed_in_any_form() {
        let paths =
            paths("/srv/my ci/store/t1".as_ref(), ["/opt/ann/bin", "/usr/lib/db"].map(Path::new).into_iter());
        let secrets = Secrets::default().with(&r#"password = 'a<b"cd'"#.into());
        let scrubber = Scrubber { secrets, unset: None, paths: paths.unwrap() };
        assert_eq!(
            scrubber.log(
                "-d=/srv/my ci/store/t1/data /old/t1/x /opt/ann/lib /home/bo/y /usr/lib/db /tmp/z token=abc"
            ),
            "-d=[trial]/data [trial]/x [local]/lib [local]/y /usr/lib/db /tmp/z token=[redacted]"
        );
        assert_eq!(scrubber.text(r#"a<b"cd a<b\"cd a&lt;b&quot;cd"#), [MARK; 3].join(" "));
        let fallback = scrubber.source("a.py".as_ref(), "password = os.getenv('PW', 'x')");
        assert_eq!(fallback, "password = os.getenv('PW', '[redacted]')");
        let code = "token = next(it)\nPASSWORD = 'x'\n";
        assert_eq!(scrubber.source("a.py".as_ref(), code), "token = next(it)\nPASSWORD = '[redacted]'\n");
    }

    #[test]
    fn a_password_that_is_an_ordinary_word_breaks_no_file() {
        let secrets = Secrets::default().with(&"password=value token=12345".into());
        let scrubber =
            Scrubber { secrets, unset: None, paths: paths("/a/b/c".as_ref(), [].into_iter()).unwrap() };
        for (name, text) in [
            ("history.jsonl", r#"{"time":12345,"value":1,"error":"bad SECRET"}"#),
            ("index.html", "<input value=1>bad SECRET<script>let value = 1</script>"),
            ("client.py", "value = login(row['value'], 'SECRET')"),
        ] {
            let clean = scrubber.record(name.as_ref(), &text.replace("SECRET", "value"));
            assert_eq!(clean, text.replace("SECRET", MARK));
        }
    }
}
