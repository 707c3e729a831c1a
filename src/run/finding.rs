//! Whether a machine has something that a trial needs. A trial reports that as `doctor` does.

use serde::Serialize;

/// The result of one check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Finding {
    /// What was checked.
    pub what: String,
    /// Whether the check succeeded.
    pub ok: bool,
    /// Whether the campaign needs it.
    pub needed: bool,
    /// Details, or the reason for the failure.
    pub why: String,
    /// What is not possible without it.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub lost: String,
    /// How to fix it.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub remedy: String,
}

impl Finding {
    /// A successful check.
    pub fn yes(what: impl Into<String>, how: impl Into<String>) -> Finding {
        let (what, why) = (what.into(), how.into());
        Finding { what, ok: true, needed: false, why, lost: String::new(), remedy: String::new() }
    }

    /// A failed check.
    pub fn no(
        what: impl Into<String>,
        why: impl Into<String>,
        lost: impl Into<String>,
        remedy: impl Into<String>,
    ) -> Finding {
        let (what, why, lost, remedy) = (what.into(), why.into(), lost.into(), remedy.into());
        Finding { what, ok: false, needed: false, why, lost, remedy }
    }

    /// Something that the campaign cannot run without.
    pub fn missing(what: impl Into<String>, why: impl Into<String>, remedy: impl Into<String>) -> Finding {
        Finding::no(what, why, "the campaign", remedy).needed()
    }

    /// Marks the check as needed by the campaign.
    pub fn needed(self) -> Finding {
        Finding { needed: true, ..self }
    }
}

/// The remedy of a failure whose reason already says what to do.
pub(crate) const SEE_THE_ERROR: &str = "see the error";

/// What allows user namespaces.
pub(crate) const USER_NAMESPACES_REMEDY: &str = "`sysctl user.max_user_namespaces=15000 \
    kernel.unprivileged_userns_clone=1 kernel.apparmor_restrict_unprivileged_userns=0`";

/// What allows namespaces in a container.
pub(crate) const CONTAINER_REMEDY: &str = "add `--security-opt seccomp=unconfined` to `docker run`, or as root \
    `--cap-add NET_ADMIN --cap-add SYS_ADMIN`; if the host has AppArmor, also add `--security-opt apparmor=unconfined`";
