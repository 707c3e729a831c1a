//! Nodes in the pods of a Kubernetes namespace, which are already running.
//!
//! Everything goes through `kubectl`, with the context and the namespace named in each call. Each pod gets one open
//! stream, to its [sidecar](crate::sidecar).
//!
//! | module | purpose |
//! |---|---|
//! | `kubectl` | runs `kubectl` |
//! | `pod` | a pod as the API describes it |
//! | `ephemeral` | the containers of the sidecars |
//! | `member` | follows one pod across restarts and replacements |
//! | `connection`, `processes` | keep the stream to its sidecar open; talk to the sidecar of its processes |
//! | `machines`, `restarts` | inject faults; graceful stops and upgrades |
//! | `exec`, `logs` | runs commands in a container; saves its output |

mod connection;
mod ephemeral;
mod exec;
mod kubectl;
mod logs;
mod machines;
mod member;
mod pod;
mod processes;
mod restarts;

pub use crate::sidecar::relay::Relay;
pub use ephemeral::Sidecars;
pub use exec::PodContainer;
pub use kubectl::Kubectl;
pub use machines::{PodMachines, PodSettings};
pub use member::NodePod;
pub use pod::Pod;

use std::time::Duration;

/// How long a container may stay down: the kubelet's longest back-off, and the time to start.
pub const RESTART_LIMIT: Duration = Duration::from_secs(330);
/// How long the peers of a replaced pod may still get its old address: CoreDNS's usual TTL.
pub const DNS_DELAY: Duration = Duration::from_secs(30);

/// The pause between two looks at the state of a pod, which a watch keeps up to date.
const POLL: Duration = Duration::from_millis(50);
/// How long the kubelet may take to report what has happened in a pod.
const REPORT_LIMIT: Duration = Duration::from_secs(5);
/// The pause before something that has failed is tried again.
const RETRY: Duration = Duration::from_secs(1);

/// Waits until a condition holds. `false`: it did not within the limit.
async fn within(limit: Duration, condition: impl Fn() -> bool) -> bool {
    tokio::time::timeout(limit, until(|| condition().then_some(()))).await.is_ok()
}

async fn until<T>(found: impl Fn() -> Option<T>) -> T {
    loop {
        if let Some(found) = found() {
            return found;
        }
        tokio::time::sleep(POLL).await;
    }
}
