//! Probes of the Linux kernel.

use super::Finding;
use super::machine::NAMESPACES;
use crate::run::finding::{CONTAINER_REMEDY, SEE_THE_ERROR};
use elenchus_host::agent::Availability;
use elenchus_host::local::isolation::Refusal;
use elenchus_host::local::resources::freezer;
use elenchus_host::local::{connections, disk, packets, probe, resources, vdso};
use elenchus_host::platform::is_in_container;
use nix::errno::Errno;
use std::path::Path;
use std::time::Instant;

pub(super) fn examine() -> Vec<Finding> {
    let mut findings = vec![root()];
    findings.extend(namespaces());
    findings.extend(PROBES.iter().map(Probe::finding));
    findings.extend([clock(), faketime()]);
    findings
}

fn root() -> Finding {
    match nix::unistd::geteuid().is_root() {
        true => Finding::yes("root", "no restrictions for this user"),
        false => Finding::no(
            "root",
            "this user is not root",
            "`user` in [cluster], cgroups, and the checks below that need root",
            "run as root if you need any of these",
        ),
    }
}

fn namespaces() -> impl Iterator<Item = Finding> {
    probe::namespaces().into_iter().map(|(kind, tried)| {
        let what = format!("{NAMESPACES} {kind}");
        match tried {
            Ok(()) => Finding::yes(what, "a network namespace for each node, with nftables"),
            Err(refusal) => {
                let remedy = remedy(&refusal, kind);
                Finding::no(
                    what,
                    refusal.to_string(),
                    "if neither kind works: described clusters on this machine; the bundled cluster \
                         falls back to a proxy",
                    remedy,
                )
            }
        }
    })
}

fn remedy(refusal: &Refusal, kind: &str) -> &'static str {
    let is_user = kind.contains("user");
    match refusal.step.as_str() {
        _ if is_in_container() && refusal.errno == Errno::EPERM as i32 => CONTAINER_REMEDY,
        step if step.contains("nftables") => "a kernel with nf_tables",
        step if step.starts_with("clone") && is_user => crate::run::finding::USER_NAMESPACES_REMEDY,
        step if step.starts_with("clone") => "root",
        _ if is_user => {
            "`sysctl kernel.apparmor_restrict_unprivileged_userns=0`: with AppArmor, as on Ubuntu 24.04, a user \
             namespace can be created but has no capabilities"
        }
        _ => SEE_THE_ERROR,
    }
}

/// A check by a single function.
struct Probe {
    what: &'static str,
    /// Returns how the feature is available, or why it is not. Changes nothing.
    ask: fn() -> Availability,
    lost: &'static str,
    remedy: &'static str,
}

const PROBES: &[Probe] = &[
    Probe {
        what: "ptrace",
        ask: || probe::ptrace().map(|()| "this user's processes can be traced".to_owned()).into(),
        lost: "clock faults on any system except the bundled cluster",
        remedy: "`sysctl kernel.yama.ptrace_scope=1` or less; in a container, `--cap-add SYS_PTRACE`",
    },
    Probe {
        what: "clocks of programs",
        ask: || vdso::probe().into(),
        lost: "clock faults on any system except the bundled cluster",
        remedy: "x86_64 or aarch64, a vDSO, and ptrace as above",
    },
    Probe {
        what: "open files",
        ask: || match crate::files::open_files::raise_limit() {
            Ok(limit @ 8_192..) => Availability::Yes(format!("up to {limit} per process")),
            Ok(limit) => Availability::No(format!("the hard limit is only {limit}")),
            Err(error) => Availability::No(error.to_string()),
        },
        lost: "disk faults on servers with many files, such as PostgreSQL",
        remedy: "raise `ulimit -Hn`, or LimitNOFILE= of the systemd unit",
    },
    Probe {
        what: "FUSE",
        ask: || disk::probe().into(),
        lost: "the `power` and `disk` faults",
        remedy: "a kernel with FUSE, and permission to open /dev/fuse (in a container: --cap-add SYS_ADMIN --device /dev/fuse)",
    },
    Probe {
        what: "packets",
        ask: || packets::probe().into(),
        lost: "the `packets` fault: delay, loss, duplication, reordering, corruption, limited bandwidth",
        remedy: "a kernel with NFQUEUE (nfnetlink_queue, xt_NFQUEUE or nft's queue), or with netem, tbf, \
        ifb, cls_bpf and act_mirred",
    },
    Probe {
        what: "ends of connections",
        ask: || connections::probe().into(),
        lost: "resetting idle connections during a partition",
        remedy: "a kernel with CONFIG_INET_DIAG_DESTROY",
    },
    Probe {
        what: "freezer",
        ask: || freezer::probe().into(),
        lost: "transparent pauses: SIGSTOP is used instead, which a parent process can notice",
        remedy: "root, and cgroup v2",
    },
    Probe {
        what: "control groups",
        ask: || resources::probe().into(),
        lost: "CPU and memory limits",
        remedy: "root, or a delegated cgroup with the cpu and memory controllers",
    },
];

impl Probe {
    fn finding(&self) -> Finding {
        match (self.ask)() {
            Availability::Yes(how) => Finding::yes(self.what, how),
            Availability::No(why) => Finding::no(self.what, why, self.lost, self.remedy),
        }
    }
}

/// The time for reading the clock, which limits the precision of a history.
fn clock() -> Finding {
    const READS: u32 = 1000;
    let began = Instant::now();
    let mut last = began;
    for _ in 0..READS {
        last = std::hint::black_box(Instant::now());
    }
    let each = (last - began).as_nanos() / u128::from(READS);
    Finding::yes("clock", format!("all nodes share this machine's clock; reading it takes {each} ns"))
}

fn faketime() -> Finding {
    let folders =
        ["/usr/lib/x86_64-linux-gnu/faketime", "/usr/lib/aarch64-linux-gnu/faketime", "/usr/lib/faketime"];
    match folders.iter().find(|folder| Path::new(folder).join("libfaketime.so.1").is_file()) {
        Some(folder) => Finding::yes(
            super::machine::LIBFAKETIME,
            format!("in {folder}; a campaign can preload it through `env`"),
        ),
        None => Finding::no(
            super::machine::LIBFAKETIME,
            "not found",
            "nothing in Elenchus; a campaign could preload it through `env`",
            "on Debian, run `apt install libfaketime`",
        ),
    }
}
