//! Reading units with `systemctl`: their names, their properties, the state of a unit that is a node.

use super::programs;
use crate::local::processes::{Identity, Process};
use std::collections::BTreeMap;
use std::path::Path;

/// The directory exists while systemd is the init system. Drop-ins in it last until the next boot.
pub(super) const RUN: &str = "/run/systemd/system";

/// The properties of one unit.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Properties(BTreeMap<String, String>);

impl Properties {
    /// Reads these properties of these units with `systemctl show`. The results are in the order of the
    /// units.
    pub fn query(names: &[&str], units: &[String]) -> Result<Vec<Properties>, String> {
        let properties = names.join(",");
        let mut arguments = vec!["show", "-p", &properties, "--"];
        arguments.extend(units.iter().map(String::as_str));
        programs::run("systemctl", &arguments).map(|text| Properties::parse(&text))
    }

    /// Parses the output: one `Name=value` a line, with an empty line between two units.
    pub fn parse(text: &str) -> Vec<Properties> {
        let mut units = vec![Properties::default()];
        for line in text.lines() {
            match (line.split_once('='), units.last_mut()) {
                (Some((name, value)), Some(unit)) => {
                    unit.0.insert(name.to_owned(), value.trim().to_owned());
                }
                (None, _) if line.is_empty() => units.push(Properties::default()),
                _ => {}
            }
        }
        units.retain(|unit| !unit.0.is_empty());
        units
    }

    /// The value of a property; empty if it has none, or if this version of systemd does not have the
    /// property.
    pub fn get(&self, name: &str) -> &str {
        self.0.get(name).map_or("", String::as_str)
    }

    /// The value of a numeric property; 0 if it is not a number.
    fn number(&self, name: &str) -> i32 {
        self.get(name).parse().unwrap_or_default()
    }

    /// The names in these properties, which hold lists.
    pub fn list<'a>(&'a self, names: &'a [&str]) -> impl Iterator<Item = &'a str> {
        names.iter().flat_map(|name| self.get(name).split_whitespace())
    }

    /// Whether the unit runs, or is about to.
    pub fn is_up(&self) -> bool {
        !matches!(self.get("ActiveState"), "" | "inactive" | "failed")
    }
}

/// The state of a unit that is a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct UnitState {
    /// `active`, `activating`, `failed`…
    pub active: String,
    /// The same in detail: `running`, `stop-post`…
    pub sub: String,
    /// Its main process; 0 if systemd knows none.
    pub main: i32,
    /// The process of a command such as `ExecStopPost=`; 0 if none runs.
    pub control: i32,
    /// Its cgroup; empty if it has none.
    pub group: String,
    /// Different for each start.
    pub invocation: String,
    /// How its main process ended, as for `waitid`: 1 exited, 2 killed, 3 dumped.
    pub code: i32,
    /// Its exit code or signal.
    pub status: i32,
    /// The time at which systemd last refused to start it because a condition of its file was not met, if
    /// that was the last attempt.
    pub unmet: Option<String>,
}

impl UnitState {
    const PROPERTIES: [&str; 10] = [
        "ActiveState",
        "SubState",
        "MainPID",
        "ControlPID",
        "ControlGroup",
        "InvocationID",
        "ExecMainCode",
        "ExecMainStatus",
        "ConditionResult",
        "ConditionTimestampMonotonic",
    ];

    /// The arguments with which `systemctl` prints this state.
    pub fn arguments(unit: &str) -> Vec<String> {
        let properties = UnitState::PROPERTIES.join(",");
        ["show", "-p", &properties, "--", unit].map(str::to_owned).to_vec()
    }

    /// Runs `systemctl` and waits for it.
    pub fn query(unit: &str) -> Result<UnitState, String> {
        let units = Properties::query(&UnitState::PROPERTIES, &[unit.to_owned()])?;
        Ok(units.first().map(UnitState::from).unwrap_or_default())
    }

    /// Parses the output.
    pub fn parse(text: &str) -> UnitState {
        Properties::parse(text).first().map(UnitState::from).unwrap_or_default()
    }

    /// Whether the unit does not run and is not about to.
    pub fn is_down(&self) -> bool {
        matches!(self.active.as_str(), "inactive" | "failed")
    }

    /// Its main process, if it is alive.
    pub(crate) fn main_process(&self) -> Option<Identity> {
        let process = (self.main > 1).then(|| Process::find(self.main)).flatten()?;
        (!process.is_zombie).then_some(process.identity)
    }
}

impl From<&Properties> for UnitState {
    fn from(unit: &Properties) -> UnitState {
        // Before the first attempt it is `no` at the time 0.
        let is_unmet = unit.get("ConditionResult") == "no"
            && !["", "0"].contains(&unit.get("ConditionTimestampMonotonic"));
        UnitState {
            active: unit.get("ActiveState").to_owned(),
            sub: unit.get("SubState").to_owned(),
            main: unit.number("MainPID"),
            control: unit.number("ControlPID"),
            group: unit.get("ControlGroup").to_owned(),
            invocation: unit.get("InvocationID").to_owned(),
            code: unit.number("ExecMainCode"),
            status: unit.number("ExecMainStatus"),
            unmet: is_unmet.then(|| unit.get("ConditionTimestampMonotonic").to_owned()),
        }
    }
}

/// The full name of a unit: `etcd` is `etcd.service`. An error if the name is invalid or not that of a
/// service.
pub(super) fn full_name(name: &str) -> Result<String, String> {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || ":_.@\\-".contains(c);
    if name.is_empty() || name.len() > 250 || name.starts_with(['-', '.']) || !name.chars().all(is_plain) {
        return Err(format!("`{name}` is not a valid unit name"));
    }
    if name.ends_with(".service") {
        return Ok(name.to_owned());
    }
    const OTHERS: [&str; 7] = ["socket", "timer", "target", "path", "mount", "slice", "scope"];
    match name.rsplit_once('.') {
        Some((_, kind)) if OTHERS.contains(&kind) => Err(format!("`{name}` is not a service")),
        _ => Ok(format!("{name}.service")),
    }
}

/// Whether this host has systemd and this process may control it; returns the version.
pub(super) fn probe() -> Result<String, String> {
    if !Path::new(RUN).is_dir() {
        return Err("this host does not run systemd".into());
    }
    if !nix::unistd::Uid::effective().is_root() {
        return Err(format!("running as user {}, without sudo", nix::unistd::Uid::effective()));
    }
    let version = programs::run("systemctl", &["--version"])?;
    Ok(version.lines().next().unwrap_or("systemctl").trim().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_output_of_systemctl_is_parsed_and_garbage_ignored() {
        let text = "ActiveState=active\nSubState=running\nMainPID=71\nControlPID=0\nInvocationID=ab\n\
                    ControlGroup=/system.slice/etcd.service\nExecMainCode=2\nExecMainStatus=9\n\
                    ConditionResult=yes\n";
        let state = UnitState::parse(text);
        assert_eq!((state.main, state.code, state.status), (71, 2, 9));
        assert_eq!((state.group.as_str(), state.sub.as_str()), ("/system.slice/etcd.service", "running"));
        assert!(!state.is_down() && UnitState::parse("ActiveState=failed").is_down());
        for garbage in ["", "=", "MainPID=x\nMainPID\n\u{0}", "MainPID=99999999999999"] {
            assert_eq!(UnitState::parse(garbage), UnitState::default(), "{garbage}");
        }
        assert_eq!(UnitState { main: 1, ..UnitState::default() }.main_process(), None);
    }

    #[test]
    fn units_are_separated_by_empty_lines() {
        let text = "Id=a.service\nRequiredBy=b.service c.target\nActiveState=active\n\n\
                    Id=b.service\nRequiredBy=\nActiveState=inactive\n";
        let units = Properties::parse(text);
        assert_eq!(units.iter().map(|unit| unit.get("Id")).collect::<Vec<_>>(), ["a.service", "b.service"]);
        assert!(units[0].list(&["BoundBy", "RequiredBy"]).eq(["b.service", "c.target"]));
        assert!(units[1].list(&["RequiredBy"]).next().is_none());
        assert!(units[0].is_up() && !units[1].is_up());
        assert_eq!(Properties::parse("\n\n"), []);
    }

    #[test]
    fn only_names_of_services_are_accepted() {
        assert_eq!(full_name("etcd"), Ok("etcd.service".into()));
        assert_eq!(full_name("etcd.service"), Ok("etcd.service".into()));
        assert_eq!(full_name("my.db@n1"), Ok("my.db@n1.service".into()));
        for no in ["", "-f", "../x", "a b", "x;y", "etcd.socket", "multi-user.target", "{node}"] {
            assert!(full_name(no).is_err(), "{no}");
        }
    }
}
