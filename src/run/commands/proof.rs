//! A proof command shows a lasting fault only if it failed before the injection.

use elenchus_core::outcome::Cause;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The pause between two attempts of a proof.
pub(super) const PAUSE: Duration = Duration::from_millis(100);
/// How long the effect of a healed fault may linger, as while a server starts.
const LINGERING_MAX: Duration = Duration::from_secs(2);

/// Whether a proof fails without its fault. If an earlier fault `may_linger`, it gets some time for that.
pub(crate) async fn fails(may_linger: bool, proof: impl AsyncFn() -> Result<String, Cause>) -> bool {
    let deadline = Instant::now() + LINGERING_MAX;
    while proof().await.is_ok() {
        if !may_linger || Instant::now() >= deadline {
            return false;
        }
        sleep(PAUSE).await;
    }
    true
}

/// Why a fault has not hit, given the keys of its two commands.
pub(crate) fn succeeded_early(proof: &str, fault: &str) -> String {
    format!("not proven: `{proof}` already succeeded before `{fault}` ran, but must fail without the fault")
}
