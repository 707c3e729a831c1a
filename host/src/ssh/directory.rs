//! Chooses the directory of Elenchus on the hosts, unless the user has.

use super::client::{Purpose, Settings, SshHost};
use super::{ANSWER_MAX, FOLDER, HostsError, on_all_hosts};
use crate::shell::quoted;

/// Succeeds if `$d` is the user's own, and programs can run from it: `test -x` fails on a `noexec` mount. A full disk
/// is reported later. Servers of other users must pass through, whatever umask made it. `$sudo` may be `false`.
const IS_USABLE: &str = r#"test -e "$d" && existed=true || existed=false
mkdir -p -- "$d" || $sudo install -d -o "$(id -u)" -- "$d" || exit
test -O "$d" || exit
test -L "$d" || chmod a+x -- "$d" "$d/bin"
probe=$(mktemp "$d/probe.XXXXXX") || exit 0
chmod +x "$probe"; test -x "$probe"; code=$?
rm -f -- "$probe"
test $code = 0 || $existed || $sudo rmdir -- "$d" || rmdir -- "$d"
exit $code"#;

/// The first directory that suits all hosts. Without one it is [`FOLDER`], and installing the helper says what is wrong.
pub async fn choose_directory(hosts: &[SshHost], ssh: &Settings) -> Result<String, HostsError> {
    if let Some(directory) = &ssh.folder {
        return Ok(directory.clone());
    }
    let user = hosts
        .first()
        .map_or("", |host| &host.access().user)
        .replace(|c: char| !c.is_ascii_alphanumeric(), "-");
    let others = [
        format!("{FOLDER}-{user}"),
        format!("/var/lib/elenchus-{user}"),
        format!("/opt/elenchus-{user}"),
        format!("/home/{user}/.elenchus"),
    ];
    for directory in [FOLDER.to_owned()].into_iter().chain(others) {
        let command = format!(
            "d={} sudo='{}'; {IS_USABLE}",
            quoted(&directory),
            if ssh.sudo { "sudo -n" } else { "false" }
        );
        let outputs = on_all_hosts(hosts, |host| {
            let command = command.clone();
            async move { host.run(Purpose::Work, &command, ANSWER_MAX).await }
        });
        if outputs.await?.iter().all(|output| output.is_success()) {
            return Ok(directory);
        }
    }
    Ok(FOLDER.into())
}
