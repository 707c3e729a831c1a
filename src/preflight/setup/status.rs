//! Which known systems are installed on this machine, for `list` and `doctor`.

use super::{Reach, Setup};
use crate::plan::Testbed;
use crate::preflight::doctor::Finding;
use crate::registry::Registry;
use crate::run::finding::SEE_THE_ERROR;
use crate::settings::Campaign;
use crate::settings::selection::Selection;
use serde::Serialize;

/// What is said of an entry whose `tested` is empty.
pub(crate) const UNTESTED: &str = "not run against the real server";

/// A known system, and its state on this machine.
#[derive(Debug, Default, Serialize)]
pub(crate) struct Status {
    pub name: &'static str,
    pub about: String,
    pub guarantee: String,
    pub source: String,
    pub tested: Vec<String>,
    pub variants: Vec<VariantStatus>,
    /// Whether it only tests a server that is already running.
    pub external: bool,
    /// Whether it has all its programs.
    pub installed: bool,
    pub binary: Option<String>,
    pub version: Option<String>,
    pub install: Vec<String>,
    /// What is missing, and how to get it.
    pub missing: Option<String>,
}

#[derive(Debug, Serialize)]
pub(crate) struct VariantStatus {
    pub name: String,
    pub about: String,
    pub expect: Option<&'static str>,
}

/// All known systems. They are examined in parallel, since some version commands are slow.
pub(crate) fn all(registry: &Registry) -> Vec<Status> {
    let status = |name| {
        of(registry, name).unwrap_or_else(|why| Status { name, missing: Some(why), ..Status::default() })
    };
    std::thread::scope(|scope| {
        let threads: Vec<_> =
            registry.known_systems().map(|entry| scope.spawn(move || status(entry.name))).collect();
        threads.into_iter().map(|thread| thread.join().expect("it does not panic")).collect()
    })
}

fn of(registry: &Registry, name: &'static str) -> Result<Status, String> {
    // Planning a fault may probe the kernel, which says nothing about the installation.
    let flags = Campaign { system: Some(name.into()), nemesis: "none".parse().ok(), ..Campaign::default() };
    let setup = Setup::new(registry, None, (&flags, &Selection::default()), Reach::ThisMachine)?;
    let about = setup.campaign().about.clone().unwrap_or_default();
    // It cannot be planned without its address, and needs no program.
    let external = setup.campaign().testbed() == Testbed::External;
    let complete = match external {
        true => Ok(()),
        false => setup.check_server().and_then(|()| setup.check_programs(&setup.plan(0)?.trials[0])),
    };
    let variant = |name: String| {
        let variant =
            setup.source.merge(&Selection::default().with_variant(&name), &flags, None).ok()?.variant;
        Some(VariantStatus { name, about: variant.about, expect: variant.expect.map(|expect| expect.word()) })
    };
    Ok(Status {
        name,
        about: about.summary,
        guarantee: about.guarantee,
        source: about.source,
        tested: about.tested,
        variants: setup.source.variants().into_iter().filter_map(variant).collect(),
        external,
        installed: complete.is_ok(),
        binary: setup.binary().map(str::to_owned),
        version: setup.version(),
        install: about.install,
        missing: complete.err(),
    })
}

impl Status {
    /// The versions against which its entry was run.
    pub fn tested(&self) -> String {
        if self.tested.is_empty() {
            UNTESTED.into()
        } else {
            format!("run against {}", self.tested.join(", "))
        }
    }

    /// Its version and program.
    pub fn found(&self) -> String {
        if self.external {
            return "needs a running server, with --at".into();
        }
        let version = self.version.as_deref().unwrap_or("unknown version");
        self.binary.as_ref().map_or_else(|| version.to_owned(), |binary| format!("{version} ({binary})"))
    }

    pub fn finding(&self) -> Finding {
        let (what, note) =
            (format!("system {}", self.name), if self.tested.is_empty() { UNTESTED } else { "" });
        let noted = |text: &str| if note.is_empty() { text.to_owned() } else { format!("{text}; {note}") };
        match &self.missing {
            None => Finding::yes(what, noted(&self.found())),
            Some(missing) => {
                let (why, remedy) = missing.split_once("; ").unwrap_or((missing, SEE_THE_ERROR));
                Finding::no(what, noted(why), format!("`--system {}`", self.name), remedy)
            }
        }
    }
}
