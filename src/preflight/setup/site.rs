//! The machines on which servers will run: finds programs, users and versions there.
//!
//! Each question is a shell command, so that this machine and SSH hosts answer it in the same way.

use crate::plan::TrialSpec;
use crate::plan::hosts::accesses;
use elenchus_core::process::NodeId;
use elenchus_host::bounded::{self, Buffer, Streams};
use elenchus_host::shell::quoted;
use elenchus_host::ssh::client::{Purpose, SshHost};
use futures_util::future::join_all;
use std::io::{self, ErrorKind};
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};
use std::time::Duration;
use tokio::runtime::Runtime;

/// The time limit of a login and of each command. A JVM on a busy machine needs seconds.
pub(super) const ANSWER_MAX: Duration = Duration::from_secs(20);
/// The most bytes of a local answer that are read.
const OUTPUT_MAX: usize = 1 << 16;
/// The most characters of a version that are kept.
const VERSION_MAX: usize = 200;

pub(super) enum Site {
    Here,
    Hosts(Box<Runtime>, Vec<SshHost>),
}

/// The checksums of those of these programs and files that a trial's hosts have; `None` if a host does not answer.
pub(crate) fn checksums_on_hosts(plan: &TrialSpec, names: Vec<String>) -> Option<String> {
    let names: Vec<String> = names.iter().map(|name| quoted(name)).collect();
    let command = format!(
        "for n in {}; do p=$(command -v -- \"$n\") || p=$n; case $p in /*) test -f \"$p\" && cksum <\"$p\";; esac; done; true",
        names.join(" ")
    );
    Some(Site::hosts(plan)?.ask(|_| command.clone()).ok()?.into_iter().map(|(_, sums)| sums).collect())
}

/// The result of looking for the server's program.
pub(super) enum Lookup {
    Found(String),
    /// Where it is missing: on this machine, on some hosts, or in an image.
    Missing(String),
}

impl Lookup {
    /// Refuses a path that cannot be part of shell commands and of texts with placeholders.
    pub fn found(path: String) -> Result<Lookup, String> {
        if !path.chars().all(|c| c.is_alphanumeric() || "-_./+@~".contains(c)) {
            return Err(format!(
                "the path `{path}` may only contain letters, digits and -_./+@~; symlink its directory to \
                 a simpler path, and pass that with --binary"
            ));
        }
        Ok(Lookup::Found(path))
    }
}

impl Site {
    /// Logs in to the hosts of a trial; `None` if that or `sudo` fails for any.
    pub fn hosts(plan: &TrialSpec) -> Option<Site> {
        let description = plan.cluster.as_ref()?;
        let sudo = description.ssh.as_ref().is_some_and(|ssh| ssh.sudo);
        let hosts = accesses(description, &plan.nodes).ok()?.into_iter();
        let hosts: Vec<SshHost> =
            hosts.map(|access| SshHost::new(access, sudo).ok()).collect::<Option<_>>()?;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().ok()?;
        let logins = runtime
            .block_on(join_all(hosts.iter().map(|host| host.run_as_root(Purpose::Work, "true", ANSWER_MAX))));
        let all_work = logins.into_iter().all(|login| login.is_ok_and(|output| output.is_success()));
        all_work.then(|| Site::Hosts(Box::new(runtime), hosts))
    }

    /// Runs a command on each machine, and returns its name and the output. `None` is this machine.
    fn ask(&self, command: impl Fn(Option<&NodeId>) -> String) -> Result<Vec<(String, String)>, String> {
        match self {
            Site::Here => {
                let output = run_here(&command(None), ANSWER_MAX)
                    .map_err(|error| format!("cannot run /bin/sh: {error}"))?;
                Ok(vec![("this machine".into(), output)])
            }
            Site::Hosts(runtime, hosts) => {
                let ask = async |host: &SshHost| {
                    let output =
                        host.run_as_root(Purpose::Work, &command(Some(host.node())), ANSWER_MAX).await;
                    Ok((host.node().to_string(), output.map_err(|error| error.to_string())?.text()))
                };
                runtime.block_on(join_all(hosts.iter().map(ask))).into_iter().collect()
            }
        }
    }

    /// Looks for the first candidate that exists. Of the matches of a `*`, the highest version counts.
    pub fn find(&self, candidates: &[String]) -> Result<Lookup, String> {
        let test = |candidate: &String| match candidate.contains('/') {
            true => {
                let parts = candidate
                    .split('*')
                    .map(|part| if part.is_empty() { String::new() } else { quoted(part) });
                let pattern = parts.collect::<Vec<_>>().join("*");
                format!(
                    "(s=1; for p in {pattern}; do test -f \"$p\" && printf '%s\\n' \"$p\" && s=0; done; exit $s)"
                )
            }
            false => format!("command -v -- {}", quoted(candidate)),
        };
        let command = candidates.iter().map(test).collect::<Vec<_>>().join(" || ");
        let answers = self.ask(|_| command.clone())?;
        let found: Vec<(&str, Option<&str>)> = answers
            .iter()
            .map(|(name, paths)| (&**name, paths.lines().max_by_key(|path| numbers(path))))
            .collect();
        let missing: Vec<&str> =
            found.iter().filter(|(_, path)| path.is_none()).map(|(name, _)| *name).collect();
        let (Some((first, Some(path))), true) = (found.first(), missing.is_empty()) else {
            return Ok(Lookup::Missing(missing.join(", ")));
        };
        if let Some((other, Some(own))) = found.iter().find(|(_, own)| *own != Some(path)) {
            return Err(format!(
                "the program is {path} on {first}, but {own} on {other}; choose one with --binary"
            ));
        }
        // `PATH` may have relative directories, and nodes start in their own.
        let absolute =
            std::path::absolute(path).ok().filter(|_| matches!(self, Site::Here) && path.contains('/'));
        let path = absolute.map_or_else(|| (*path).to_owned(), |path| path.to_string_lossy().into_owned());
        Lookup::found(path)
    }

    /// An error if a program that was found is not executable on some machine.
    pub fn check_executable(&self, path: &str) -> Result<(), String> {
        let answers = self.ask(|_| format!("test -x {0} || test ! -f {0} || echo no", quoted(path)))?;
        answers.iter().find(|(_, answer)| !answer.is_empty()).map_or(Ok(()), |(machine, _)| {
            Err(format!(
                "{path} is not executable on {machine}; run `chmod +x` on it, or pass another --binary"
            ))
        })
    }

    /// The programs that are missing on each machine, of those that it needs.
    pub fn missing(&self, needs: impl Fn(Option<&NodeId>) -> Vec<String>) -> Result<Vec<String>, String> {
        let test =
            |name: &String| format!("command -v -- {0} >/dev/null || printf '%s\\n' {0}; ", quoted(name));
        let answers = self.ask(|node| needs(node).iter().map(test).collect::<String>() + "true")?;
        let lines = answers
            .iter()
            .flat_map(|(machine, names)| names.lines().map(move |name| format!("{name} on {machine}")));
        Ok(lines.collect())
    }

    /// The user that runs the servers of a campaign that asks for `wanted`. Only root can change it, and
    /// only the distribution's package creates the account.
    pub fn user(&self, wanted: &str) -> Result<Option<String>, String> {
        let command = format!("id -u; id -u -- {} 2>/dev/null", quoted(wanted));
        let answers = self.ask(|_| command.clone())?;
        let is_root = answers.iter().all(|(_, ids)| ids.lines().next() == Some("0"));
        let exists = answers.iter().all(|(_, ids)| ids.lines().count() == 2);
        Ok(is_root.then(|| if exists { wanted } else { "nobody" }.to_owned()))
    }

    /// The first line with a digit that a successful command prints; that of each host, if they differ.
    pub fn version(&self, command: &[String]) -> Option<String> {
        let words: Vec<String> = command.iter().map(|word| quoted(word)).collect();
        let command = format!("v=$({} 2>&1) && printf '%s\\n' \"$v\"", words.join(" "));
        let line = |(machine, output): (String, String)| Some((machine, version_line(&output)?));
        let versions =
            self.ask(|_| command.clone()).ok()?.into_iter().map(line).collect::<Option<Vec<_>>>()?;
        let (_, first) = versions.first()?;
        if versions.iter().all(|(_, version)| version == first) {
            return Some(first.clone());
        }
        Some(
            versions
                .iter()
                .map(|(machine, version)| format!("{machine}: {version}"))
                .collect::<Vec<_>>()
                .join("; "),
        )
    }
}

/// The first line with a digit.
pub(super) fn version_line(output: &str) -> Option<String> {
    let line = output.lines().find(|line| line.contains(|c: char| c.is_ascii_digit()))?;
    Some(elenchus_secrets::hide(line.trim()).chars().take(VERSION_MAX).collect())
}

/// The numbers in a path, by which `9.6` comes before `15`.
fn numbers(path: &str) -> Vec<u64> {
    path.split(|c: char| !c.is_ascii_digit()).filter_map(|digits| digits.parse().ok()).collect()
}

/// Runs a command, and returns what it printed before it ended or reached a limit.
pub(super) fn run_here(command: &str, time_max: Duration) -> io::Result<String> {
    let mut shell = Command::new("/bin/sh");
    shell.args(["-c", command]).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null());
    let mut output = Buffer::head(OUTPUT_MAX);
    let streams = Streams { input: &mut io::empty(), outputs: [&mut output, &mut io::sink()] };
    match bounded::wait(shell.process_group(0).spawn()?, streams, time_max, None) {
        Err(error) if !matches!(error.kind(), ErrorKind::TimedOut | ErrorKind::WriteZero) => Err(error),
        _ => Ok(output.into_text()),
    }
}
