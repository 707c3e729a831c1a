//! Commands and requests that do not come from clients, each with a time limit: whether a node answers,
//! whether it leads, and install steps.

use super::description::{LeaderProbe, Ready};
use crate::http::{self, Connection};
use crate::proxy::Access;
use elenchus_core::host::{Host, Ran};
use elenchus_core::outcome::Cause;
use elenchus_core::system::Leadership;
use serde_json::Value;
use std::path::Path;
use std::time::Duration;

/// The time limit of a probe.
const ANSWER_MAX: Duration = Duration::from_secs(2);

/// The default time limit of an install step.
pub(super) const INSTALL_MAX: Duration = Duration::from_secs(60);

/// The node on which commands run.
pub(super) struct Target<'a> {
    /// Its host.
    pub host: &'a dyn Host,
    /// Its working directory there.
    pub folder: &'a Path,
    /// The file with its output there.
    pub log: &'a Path,
    /// How requests reach it.
    pub access: Access,
}

/// Tests whether the node answers; an error describes what is missing.
pub(super) async fn ready(
    ready: &Ready,
    fill: impl Fn(&String) -> String,
    target: Target<'_>,
) -> Result<(), Cause> {
    match ready {
        Ready::Started => Ok(()),
        Ready::Tcp(address) => {
            let address = fill(address);
            limited(target.access.connect(&address), &address, ANSWER_MAX).await.map(drop)
        }
        Ready::Http(url) => {
            let url = fill(url);
            let answer = ask(&target.access, &url, None, ANSWER_MAX).await?;
            match answer.status {
                200..=299 => Ok(()),
                status => Err(format!("{url} answered with status {status}").into()),
            }
        }
        Ready::Log(text) => {
            let grep =
                ["grep", "-q", "-F", "-e", text.as_str(), &target.log.to_string_lossy()].map(str::to_owned);
            match target.host.run(&grep, target.folder, ANSWER_MAX).await?.is_success {
                true => Ok(()),
                false => Err(format!("its output does not contain `{text}` yet").into()),
            }
        }
        Ready::Command(command) => {
            run(&command.iter().map(fill).collect::<Vec<_>>(), &target).await.map(drop)
        }
    }
}

/// Asks the node whether it leads.
pub(super) async fn leads(
    leader: &LeaderProbe,
    fill: impl Fn(&String) -> String,
    target: Target<'_>,
) -> Result<Leadership, Cause> {
    let limit = leader.timeout.map_or(ANSWER_MAX, |span| span.0.max(ANSWER_MAX));
    let text = match (&leader.http, &leader.command) {
        (Some(url), _) => ask(&target.access, &fill(url), leader.post.clone(), limit).await?.body.to_vec(),
        (None, Some(command)) => {
            run_within(&command.iter().map(&fill).collect::<Vec<_>>(), &target, limit).await?
        }
        (None, None) => return Err("`leader` has neither `http` nor `command`".into()),
    };
    let shown = || super::command::beginning(String::from_utf8_lossy(&text).trim(), 200);
    let answer: Value = serde_json::from_slice(&text)
        .map_err(|error| format!("the answer is not JSON ({error}): `{}`", shown()))?;
    let (Some(pointer), Some(is)) = (&leader.leader, &leader.is) else {
        return Err("`leader` needs the keys `leader` and `is`".into());
    };
    if answer.pointer(pointer).is_none() {
        return Err(format!("the answer has no value at `{pointer}`: `{}`", shown()).into());
    }
    Ok(leadership(&answer, pointer, &fill(is), leader.term.as_deref()))
}

/// Reads from an answer whether the node leads: the value at `leader` must equal `is`, or the value at `is`
/// if that is a pointer.
fn leadership(answer: &Value, leader: &str, is: &str, term: Option<&str>) -> Leadership {
    let found = answer.pointer(leader);
    let leads = match is.starts_with('/') {
        true => found.is_some() && found == answer.pointer(is),
        false => found.is_some_and(|found| plain(found) == is),
    };
    let term = term.and_then(|term| plain(answer.pointer(term)?).parse().ok());
    Leadership { leads, term: term.unwrap_or(0) }
}

/// A JSON value as text; a string without quotes.
fn plain(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

async fn ask(
    access: &Access,
    url: &str,
    post: Option<String>,
    limit: Duration,
) -> Result<http::Answer, Cause> {
    let (address, path) = http::split_url(url)?;
    let request = async {
        let mut connection =
            Connection::to(&access.endpoint(address)).await.map_err(|error| error.to_string())?;
        let answer = match post {
            Some(json) => connection.post(&path, json).await,
            None => connection.get(&path).await,
        };
        answer.map_err(|error| error.to_string())
    };
    limited(request, url, limit).await
}

async fn limited<T, E: std::fmt::Display>(
    request: impl Future<Output = Result<T, E>>,
    what: &str,
    limit: Duration,
) -> Result<T, Cause> {
    match tokio::time::timeout(limit, request).await {
        Ok(Ok(answer)) => Ok(answer),
        Ok(Err(error)) => Err(format!("{what}: {error}").into()),
        Err(_) => Err(format!("{what}: no answer within {limit:?}").into()),
    }
}

/// Runs a command and returns its output.
pub(super) async fn run(command: &[String], target: &Target<'_>) -> Result<Vec<u8>, Cause> {
    run_within(command, target, ANSWER_MAX).await
}

async fn run_within(command: &[String], target: &Target<'_>, limit: Duration) -> Result<Vec<u8>, Cause> {
    let what = command.join(" ");
    let ran = target.host.run(command, target.folder, limit).await.map_err(|why| format!("{what}: {why}"))?;
    match ran.is_success {
        true => Ok(ran.stdout),
        false => {
            let stderr = String::from_utf8_lossy(&ran.stderr);
            Err(format!("{what}: {}: {}", ran.ending, stderr.lines().last().unwrap_or("")).into())
        }
    }
}

/// Runs a shell command as this user, with all groups of the user, and returns its exit status and the end of its output;
/// an error if the status is not 0.
pub(super) async fn shell(
    step: &str,
    host: &dyn Host,
    folder: &Path,
    user: Option<&str>,
    limit: Duration,
) -> Result<String, String> {
    let command = match user {
        None => ["sh", "-c", step].map(str::to_owned).to_vec(),
        Some(user) => ["sh", "-c", RUN_AS, "sh", user, step].map(str::to_owned).to_vec(),
    };
    // A whole script would bury its error.
    let step =
        step.trim().split_once('\n').map_or_else(|| step.to_owned(), |(first, _)| format!("{first} …"));
    let ran = host.run(&command, folder, limit).await.map_err(|why| format!("{step}: {why}"))?;
    let ended = with_output(&ran);
    if ran.is_success { Ok(ended) } else { Err(format!("{step}: {ended}")) }
}

/// How a command ended, with the end of what it wrote.
fn with_output(ran: &Ran) -> String {
    const CHARS_MAX: usize = 2_000;
    let written = [&ran.stdout, &ran.stderr].map(|bytes| String::from_utf8_lossy(bytes).trim().to_owned());
    let written = written.into_iter().filter(|text| !text.is_empty()).collect::<Vec<_>>().join("\n");
    let skipped = written.chars().count().saturating_sub(CHARS_MAX);
    let end: String = written.chars().skip(skipped).collect();
    if end.is_empty() { ran.ending.clone() } else { format!("{}: {end}", ran.ending) }
}

/// Runs a step as another user, which only root can do.
const RUN_AS: &str = "exec setpriv --reuid=\"$1\" --regid=\"$(id -g \"$1\")\" --init-groups sh -c \"$2\"";

/// Changes the owner of a directory and its contents.
pub(super) async fn change_owner(user: &str, host: &dyn Host, folder: &Path) -> Result<(), String> {
    let command = ["chown", "-R", "--", &format!("{user}:"), &folder.to_string_lossy()].map(str::to_owned);
    let ran = host.run(&command, folder, INSTALL_MAX).await.map_err(|why| format!("chown: {why}"))?;
    match ran.is_success {
        true => Ok(()),
        false => Err(String::from_utf8_lossy(&ran.stderr).trim().to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn the_output_of_a_command_is_kept() {
        let ran = |stdout: &str, stderr: &str| Ran {
            is_success: false,
            ending: "exit status: 1".into(),
            stdout: stdout.into(),
            stderr: stderr.into(),
        };
        assert_eq!(with_output(&ran("", "")), "exit status: 1");
        assert_eq!(
            with_output(&ran("already set up\n", "failed\n")),
            "exit status: 1: already set up\nfailed"
        );
        assert_eq!(
            with_output(&ran(&"é".repeat(3_000), "")),
            format!("exit status: 1: {}", "é".repeat(2_000))
        );
    }

    #[test]
    fn the_leader_is_read_from_the_answer() {
        let etcd = json!({"header": {"member_id": "7", "raft_term": "3"}, "leader": "7"});
        let leads = Leadership { leads: true, term: 3 };
        assert_eq!(leadership(&etcd, "/leader", "/header/member_id", Some("/header/raft_term")), leads);
        let other = json!({"header": {"member_id": "8"}, "leader": "7"});
        assert!(!leadership(&other, "/leader", "/header/member_id", None).leads);
        assert!(leadership(&json!({"role": "leader"}), "/role", "leader", None).leads);
        assert!(leadership(&json!({"leads": true}), "/leads", "true", None).leads);
    }

    #[test]
    fn without_the_value_in_the_answer_the_node_does_not_lead() {
        assert!(!leadership(&json!({}), "/leader", "/header/member_id", None).leads);
        assert!(!leadership(&json!({"x": null}), "/leader", "n1", None).leads);
    }
}
