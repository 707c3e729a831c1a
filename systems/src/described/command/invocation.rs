//! Runs a command whose values are known.

use crate::described::description::Secret;
use elenchus_core::host::{Host, LIMITED};
use elenchus_core::outcome::Cause;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

/// How long after its time limit the result of a command may arrive.
const GRACE: Duration = Duration::from_secs(2);
/// How many characters of its output an error shows.
const SHOWN_MAX: usize = 1_000;

type Environment = Vec<(String, String)>;

/// A command that is ready to run. It can be stored: it has the names of secrets, not their values.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Invocation {
    pub(super) argv: Vec<String>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) env: BTreeMap<String, Secret>,
}

impl Invocation {
    /// The same command after these words, which name a program that runs it.
    #[must_use]
    pub fn prefixed(self, prefix: &[String]) -> Invocation {
        Invocation { argv: [prefix, &self.argv].concat(), ..self }
    }

    /// The program and its arguments, for a caller that limits its time itself.
    pub fn words(&self) -> &[String] {
        &self.argv
    }

    /// Its arguments, after those that limit its time, and its environment, with the values of secrets.
    pub fn resolved(&self, limit: Duration) -> Result<(Vec<String>, Environment), Cause> {
        let seconds = format!("{:.3}", limit.as_secs_f64().max(0.001));
        let argv = [&["sh", "-c", LIMITED, &seconds].map(str::to_owned), &self.argv[..]].concat();
        let value = |secret: &Secret| match secret {
            Secret::Plain(text) => Ok(text.clone()),
            Secret::Env { env } => {
                std::env::var(env).map_err(|_| format!("the environment variable {env} is not set"))
            }
        };
        let env = self.env.iter().map(|(name, secret)| Ok((name.clone(), value(secret)?)));
        Ok((argv, env.collect::<Result<_, String>>()?))
    }

    /// Runs the command in a directory of the host, and returns its standard output. If it fails or
    /// exceeds the limit, the error has its status and the end of its output, on one line.
    pub async fn run(&self, host: &dyn Host, directory: &Path, limit: Duration) -> Result<String, Cause> {
        let (argv, env) = self.resolved(limit)?;
        let secrets = env.iter().filter(|(name, _)| matches!(self.env[name], Secret::Env { .. }));
        let secrets = Vec::from_iter(secrets.map(|(_, value)| value.as_str()));
        let redacted = |text: &str| {
            let secrets = secrets.iter().filter(|secret| !secret.is_empty());
            secrets.fold(text.to_owned(), |text, secret| text.replace(secret, "[secret]"))
        };
        let began = Instant::now();
        let ran = host.run_with_env(&argv, &env, directory, limit.saturating_add(GRACE)).await;
        let timed_out = (began.elapsed() >= limit).then(|| format!("timed out after {limit:?}"));
        let ran = ran.map_err(|why| match (one_line(&redacted(&why.0), SHOWN_MAX), &timed_out) {
            (why, Some(timed_out)) => format!("{timed_out}: {why}"),
            (why, None) => why,
        })?;
        let [stdout, stderr] =
            [ran.stdout, ran.stderr].map(|bytes| redacted(&String::from_utf8_lossy(&bytes)));
        if ran.is_success {
            return Ok(stdout);
        }
        let status = timed_out.unwrap_or(ran.ending);
        match one_line(&format!("{}\n{}", stdout.trim(), stderr.trim()), SHOWN_MAX) {
            output if output.is_empty() => Err(status.into()),
            output => Err(format!("{status}: {output}").into()),
        }
    }
}

/// The first `most` characters of a text. The ellipsis also lets a secret be recognised whose end is cut off.
pub(crate) fn beginning(text: &str, most: usize) -> String {
    match text.char_indices().nth(most) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.into(),
    }
}

/// The last `most` characters of a text, with control characters escaped.
pub fn one_line(text: &str, most: usize) -> String {
    let text = text.trim();
    let skipped = text.chars().count().saturating_sub(most);
    let mut line = String::from(if skipped > 0 { "…" } else { "" });
    for character in text.chars().skip(skipped) {
        match character {
            '\'' | '"' | '\\' => line.push(character),
            _ => line.extend(character.escape_debug()),
        }
    }
    line
}
