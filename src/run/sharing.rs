//! How many live trials may run at once. Two clusters that share a file would each seem to lose data, so those of a
//! user's own system run side by side only while they are seen to share nothing.

use super::application::workspace;
use super::launch::{Company, carry_out_traced, process};
use crate::plan::{Testbed, TrialSpec};
use crate::registry::Registry;
use elenchus_core::fault_traits::Trait;
use elenchus_host::scratch::Scratch;
use elenchus_host::sharing::{self, Sharing};
use elenchus_nemeses::FaultKind;
use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

/// A live trial mostly waits. The load decides how many of these really run.
const JOBS_PER_CORE: usize = 4;
/// Many trials of an application wait for a deadline of its test.
const APPLICATION_JOBS_PER_CORE: usize = 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Independence {
    /// The user or the catalogue vouches for it.
    Given,
    Unproven,
    Observed,
    Refuted,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Parallelism {
    jobs: usize,
    independence: Independence,
}

impl Parallelism {
    pub fn given(jobs: usize) -> Parallelism {
        Parallelism { jobs, independence: Independence::Given }
    }

    /// What `--jobs` asks for. A first trial of an application still has to show that it gets its own files.
    pub fn asked(jobs: usize, plan: &TrialSpec) -> Parallelism {
        match plan.application {
            Some(_) if jobs > 1 => Parallelism { jobs, independence: Independence::Unproven },
            _ => Parallelism::given(jobs),
        }
    }

    /// The default for trials like this one. It says why if they could run side by side, and will not.
    pub fn of(plan: &TrialSpec) -> Parallelism {
        if let Some(why) = shared_by_compose_file(plan) {
            message!("note: trials run one at a time, because {why}");
            return Parallelism::given(1);
        }
        if obstacle(plan).is_some() || plan.testbed() == Testbed::Memory {
            return Parallelism::given(1);
        }
        let per_core = if plan.application.is_some() { APPLICATION_JOBS_PER_CORE } else { JOBS_PER_CORE };
        let jobs = per_core * std::thread::available_parallelism().map_or(1, usize::from);
        // Containers have their own files, and so share at most what programs on this machine write.
        let has_programs_here =
            plan.cluster.as_ref().is_some_and(|cluster| cluster.client.program().is_some())
                || plan.checkers.iter().any(|checker| !checker.live);
        if plan.testbed().can().protocols
            || plan.testbed().is_in_docker() && !has_programs_here
            || plan.server.as_ref().is_some_and(|server| server.system.is_some())
        {
            return Parallelism::asked(jobs, plan);
        }
        let doubt = if plan.testbed() != Testbed::Local || plan.application.is_some() {
            "what their processes write cannot be observed"
        } else if plan.checkers.iter().any(|checker| !checker.live) {
            "what their checker programs write is not observed"
        } else {
            return Parallelism { jobs, independence: Independence::Unproven };
        };
        message!("note: trials run one at a time, because {doubt}; if they share nothing, use --jobs");
        Parallelism::given(1)
    }

    /// The most trials that may ever run at once.
    pub(crate) fn jobs_max(self) -> usize {
        self.jobs
    }

    /// The most that may run now.
    pub fn jobs(self) -> usize {
        if self.is_unproven() || self.is_refuted() { 1 } else { self.jobs }
    }

    pub(crate) fn is_unproven(self) -> bool {
        self.independence == Independence::Unproven
    }

    /// The watch for the next trial.
    pub fn watch(self, company: Company) -> Watch {
        Watch {
            company,
            is_wanted: matches!(self.independence, Independence::Unproven | Independence::Observed),
            is_beside_others: self.jobs() > 1,
            has_application: false,
            seen: Sharing::Unobserved,
        }
    }

    /// Takes note of what a trial has shared. Returns whether another trial may have caused its result.
    pub fn learn(&mut self, watch: &Watch) -> bool {
        match &watch.seen {
            Sharing::Nothing if self.is_unproven() => self.independence = Independence::Observed,
            Sharing::Something(what) if !self.is_refuted() => {
                self.independence = Independence::Refuted;
                let what = crate::terminal::in_line(what);
                let remedy =
                    if watch.has_application { "add it to `application.shared-paths`" } else { "use --jobs" };
                message!("note: trials run one at a time, because {what}; if they can share that, {remedy}");
            }
            _ => {}
        }
        self.is_refuted() && watch.is_beside_others
    }

    pub fn is_refuted(self) -> bool {
        self.independence == Independence::Refuted
    }
}

/// Why trials like this one can never run side by side.
pub(crate) fn obstacle(plan: &TrialSpec) -> Option<String> {
    if plan.port_base.is_some() {
        Some("the trials share the ports from `port-base`".into())
    } else if plan.leave_running {
        Some("with `leave-running` the trials wait for Ctrl-C".into())
    } else {
        plan.testbed().can().parallel.err().map(Into::into).or_else(|| shared_by_compose_file(plan))
    }
}

/// What the projects of a compose file would have in common, if anything.
fn shared_by_compose_file(plan: &TrialSpec) -> Option<String> {
    let Ok(model) = super::compose::known_model(plan.cluster.as_ref()?.compose.as_ref()?) else {
        return Some("the trials of a compose file can share ports, names and volumes".into());
    };
    let shared = [model.fixed(), model.lasting()].concat();
    (!shared.is_empty())
        .then(|| format!("the trials would share the compose file's {}", shared.join(" and ")))
}

/// The faults with which a trial cannot be watched, because they intercept system calls themselves.
pub(crate) fn unwatchable_faults() -> Vec<String> {
    Trait::NeedsDisk.faults().chain([FaultKind::Connections.as_str()]).map(str::to_owned).collect()
}

/// Observes one trial, if that is wanted and possible.
#[derive(Debug)]
pub(crate) struct Watch {
    company: Company,
    is_wanted: bool,
    is_beside_others: bool,
    has_application: bool,
    seen: Sharing,
}

impl Watch {
    /// As [`carry_out_traced`]. A trial that may get neighbours has its own `TMPDIR`.
    pub fn carry_out(
        &mut self,
        registry: &Registry,
        plan: &TrialSpec,
        directory: &Path,
        is_traced: bool,
    ) -> Result<(), String> {
        if self.company == Company::Alone || plan.testbed().can().virtual_time {
            return carry_out_traced(registry, plan, directory, is_traced);
        }
        // The process may have died before it could do this.
        self.start(plan, directory).inspect_err(|_| super::redact::trial(plan, directory))
    }

    fn start(&mut self, plan: &TrialSpec, directory: &Path) -> Result<(), String> {
        let run = |temporary: Option<&Path>| {
            process::start_in(directory, &["--series"], plan.leave_running, temporary)
        };
        if plan.application.is_some() {
            self.has_application = true;
            // A trial that has failed may not have come to its application.
            run(None)?;
            self.seen = workspace::sharing(directory);
            return Ok(());
        }
        if !self.is_wanted {
            return run(None);
        }
        // A directory in the trial's own would have too long a path for a Unix socket.
        let temporary = temporary_directory().map_err(|error| format!("cannot create a TMPDIR: {error}"))?;
        if plan.needs_disks() || plan.disrupts_connections() {
            return run(Some(temporary.path()));
        }
        let own = [directory, temporary.path()].map(|path| path.canonicalize().unwrap_or(path.into()));
        let (ended, seen) = sharing::watch(&own, || run(Some(temporary.path())));
        // A trial that has failed may not have come to its writes.
        if ended.is_ok() || seen != Sharing::Nothing {
            self.seen = seen;
        }
        ended
    }
}

/// Nodes may run as other users.
fn temporary_directory() -> std::io::Result<Scratch> {
    let directory = Scratch::new()?;
    std::fs::set_permissions(directory.path(), Permissions::from_mode(0o1777))?;
    Ok(directory)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn trials_run_side_by_side_from_the_first_clean_one_until_any_shares_something() {
        let mut parallelism = Parallelism { jobs: 8, independence: Independence::Unproven };
        let having = |seen, watch| Watch { seen, ..watch };
        assert!(!parallelism.learn(&parallelism.watch(Company::Series)));
        assert_eq!(parallelism.jobs(), 1);
        assert!(!parallelism.learn(&having(Sharing::Nothing, parallelism.watch(Company::Series))));
        assert_eq!(parallelism.jobs(), 8);

        let neighbour = having(Sharing::Nothing, parallelism.watch(Company::Series));
        assert!(
            parallelism.learn(&having(Sharing::Something("a".into()), parallelism.watch(Company::Series)))
        );
        assert!(parallelism.learn(&neighbour), "it ran beside the one that shared");
        assert_eq!(parallelism.jobs(), 1);
        assert!(!parallelism.learn(&parallelism.watch(Company::Series)));
    }
}
