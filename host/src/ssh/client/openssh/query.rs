//! Asks OpenSSH for the settings of a host (`ssh -G`), so that `Include`, `Match` and the rest mean the same here.

use super::OpenSsh;
use super::process::{self, detached};
use crate::bounded::Streams;
use crate::ssh::client::access::{Lookup, fill_placeholders};
use crate::ssh::client::config::HostConfig;
use crate::ssh::client::error::Deadline;
use crate::ssh::client::{AccessError, LocalUser, Settings, Trust};
use elenchus_core::host::destination::Destination;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::{fs, io};

/// The keywords that change the route, the identity or the trusted keys in ways that libssh2 lacks.
const ONLY_OF_OPENSSH: [&str; 9] = [
    "bindaddress",
    "bindinterface",
    "certificatefile",
    "hostkeyalias",
    "identityagent",
    "knownhostscommand",
    "pkcs11provider",
    "proxycommand",
    "revokedhostkeys",
];
/// OpenSSH lists these, among others, if no key is named.
const DEFAULT_KEYS: [&str; 3] = ["~/.ssh/id_rsa", "~/.ssh/id_ecdsa", "~/.ssh/id_ed25519"];

/// OpenSSH's configuration, as OpenSSH reads it.
pub(in crate::ssh) struct Query<'a> {
    pub ssh: &'a Settings,
    pub local: &'a LocalUser<'a>,
    /// The account's home directory, if `$HOME` is another. OpenSSH ignores `$HOME`, but Elenchus prefers it.
    pub other_home: Option<PathBuf>,
}

/// What `ssh -G` prints: a keyword and its value on each line.
struct Answer(String);

impl Answer {
    /// The answers are kept, since a campaign plans many trials.
    fn to(options: &[String], host: &str) -> Result<Answer, AccessError> {
        static ANSWERS: Mutex<BTreeMap<Vec<String>, Result<String, AccessError>>> =
            Mutex::new(BTreeMap::new());
        let arguments = [options, &["-G", "-T", "--", host].map(String::from)].concat();
        let mut answers = ANSWERS.lock().unwrap_or_else(PoisonError::into_inner);
        answers.entry(arguments).or_insert_with_key(|arguments| ask(arguments)).clone().map(Answer)
    }

    fn all(&self, keyword: &str) -> impl Iterator<Item = &str> {
        self.0.lines().filter_map(move |line| line.strip_prefix(keyword)?.strip_prefix(' '))
    }

    fn get(&self, keyword: &str) -> Option<String> {
        self.all(keyword).find(|value| *value != "none").map(str::to_owned)
    }

    /// The paths are separated by spaces, and not quoted.
    fn files(&self, keyword: &str) -> Vec<String> {
        let mut files: Vec<String> = Vec::new();
        for word in self.get(keyword).iter().flat_map(|list| list.split(' ')) {
            match files.last_mut() {
                Some(last) if !word.starts_with(['/', '~', '%', '.']) => last.extend([" ", word]),
                _ => files.push(word.into()),
            }
        }
        files
    }

    fn settings(&self) -> HostConfig {
        let keys = Vec::from_iter(self.all("identityfile").map(str::to_owned));
        let are_default = DEFAULT_KEYS.iter().all(|default| keys.iter().any(|key| key == default));
        HostConfig {
            host_name: self.get("hostname"),
            user: self.get("user"),
            port: self.get("port").and_then(|port| port.parse().ok()),
            identity_files: if are_default { Vec::new() } else { keys },
            proxy_jump: self.get("proxyjump"),
            known_hosts_files: Some(self.files("userknownhostsfile")),
            system_known_hosts_files: Some(self.files("globalknownhostsfile")),
            trust: Some(match self.get("stricthostkeychecking").as_deref() {
                Some("false" | "no") => Trust::Off,
                Some("accept-new") => Trust::AcceptNew,
                _ => Trust::Check,
            }),
        }
    }
}

fn ask(arguments: &[String]) -> Result<String, AccessError> {
    let mut command = detached("ssh");
    command.args(arguments);
    let mut stdout = Vec::new();
    let mut stderr = Vec::new();
    let streams = Streams { input: &mut io::empty(), outputs: [&mut stdout, &mut stderr] };
    match process::run(command, streams, Deadline::after(crate::ssh::ANSWER_MAX)) {
        Ok(status) if status.success() => Ok(String::from_utf8_lossy(&stdout).into()),
        Ok(_) => Err(AccessError::Rejected(
            String::from_utf8_lossy(&stderr).lines().next().unwrap_or_default().into(),
        )),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Err(AccessError::NoOpenSsh),
        Err(error) => Err(AccessError::Rejected(error.to_string())),
    }
}

impl Lookup for Query<'_> {
    fn look_up(&self, place: &Destination) -> Result<(HostConfig, Option<OpenSsh>), AccessError> {
        let mut options = self.options(place);
        let answer = Answer::to(&options, &place.host)?;
        let mut found = answer.settings();
        let host = found.host_name.clone().unwrap_or_default();
        let user = found.user.clone().unwrap_or_default();
        let path = |file: &str| fill_placeholders(file, &host, &user, self.local);
        let keys = Vec::from_iter(answer.all("identityfile").map(path).filter(|key| key.exists()));
        if let Some(home) = &self.other_home {
            let files = found.known_hosts_files.iter().flatten().map(|file| path(file));
            let files =
                Vec::from_iter(files.flat_map(|file| [self.in_own_home(&file, home), Some(file)]).flatten());
            options.extend(keys.iter().map(|key| format!("-i{}", key.display())));
            options.push(known_hosts_option(&files));
            found.known_hosts_files = Some(files.iter().map(|file| file.display().to_string()).collect());
        }
        let control_path = answer.get("controlpath").map(PathBuf::from);
        // Only OpenSSH knows the tokens and URIs of `ProxyJump`.
        let unusual_jump = found.proxy_jump.take_if(|jump| jump.contains(['%', '/']));
        let mut known_hosts = found.known_hosts_files.iter().chain(&found.system_known_hosts_files).flatten();
        let is_needed = unusual_jump.is_some()
            || ONLY_OF_OPENSSH.iter().any(|keyword| answer.get(keyword).is_some())
            || control_path.is_some()
            || selects_key_of_agent(&answer)
            || keys.iter().any(|key| is_certified_or_in_hardware(key))
            || known_hosts.any(|file| has_authority(&path(file)));
        let has_proxy = answer.get("proxycommand").or(answer.get("proxyjump")).is_some();
        Ok((found, Some(OpenSsh { alias: place.host.clone(), options, control_path, is_needed, has_proxy })))
    }
}

impl Query<'_> {
    /// The user's settings as options of `ssh`, which take precedence over its configuration.
    fn options(&self, place: &Destination) -> Vec<String> {
        let path = |file: &Option<PathBuf>| file.as_ref().map(|file| self.local.expand(file));
        let in_home = Some(self.local.home.join(".ssh/config"))
            .filter(|file| self.other_home.is_some() && file.exists());
        let strictness = self.ssh.known_hosts.map(|trust| match trust {
            Trust::Check => "yes",
            Trust::AcceptNew => "accept-new",
            Trust::Off => "no",
        });
        let is_direct = self.ssh.jump.as_ref().is_some_and(|jump| jump.eq_ignore_ascii_case("none"));
        let options = [
            path(&self.ssh.config).or(in_home).map(|file| format!("-F{}", file.display())),
            place.user.as_ref().map(|user| format!("-l{user}")),
            place.port.map(|port| format!("-p{port}")),
            path(&self.ssh.key).map(|key| format!("-i{}", key.display())),
            path(&self.ssh.known_hosts_file).map(|file| known_hosts_option(&[file])),
            strictness.map(|value| format!("-oStrictHostKeyChecking={value}")),
            is_direct.then(|| "-oProxyCommand=none".into()),
        ];
        options.into_iter().flatten().collect()
    }

    /// The counterpart below `$HOME` of a file in the account's `.ssh`.
    fn in_own_home(&self, file: &Path, other_home: &Path) -> Option<PathBuf> {
        Some(self.local.home.join(".ssh").join(file.strip_prefix(other_home.join(".ssh")).ok()?))
    }
}

fn known_hosts_option(files: &[PathBuf]) -> String {
    let word = |file: &PathBuf| format!("\"{}\"", file.display().to_string().replace('%', "%%"));
    let list =
        if files.is_empty() { "none".into() } else { Vec::from_iter(files.iter().map(word)).join(" ") };
    format!("-oUserKnownHostsFile={list}")
}

/// libssh2 would offer all keys of the agent, until the host hangs up.
fn selects_key_of_agent(answer: &Answer) -> bool {
    answer.all("identitiesonly").eq(["yes"]) && std::env::var_os("SSH_AUTH_SOCK").is_some()
}

fn is_certified_or_in_hardware(key: &Path) -> bool {
    let beside = |suffix: &str| fs::read(format!("{}{suffix}", key.display()));
    beside("-cert.pub").is_ok() || beside(".pub").is_ok_and(|public| public.starts_with(b"sk-"))
}

fn has_authority(known_hosts: &Path) -> bool {
    let text = fs::read(known_hosts).unwrap_or_default();
    text.split(|byte| *byte == b'\n').any(|line| line.starts_with(b"@cert-authority"))
}
