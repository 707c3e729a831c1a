//! Finds the leader for each connection to the address `ELENCHUS_LEADER`.

use crate::run::live::LiveCluster;
use elenchus_systems::proxy::LeaderQuestion;
use std::rc::Rc;
use tokio::sync::mpsc::UnboundedReceiver;

/// Answers until the proxy ends. The connections that arrive together share one probe.
pub(super) async fn answer(cluster: Rc<LiveCluster>, mut questions: UnboundedReceiver<LeaderQuestion>) {
    let mut waiting = Vec::new();
    while questions.recv_many(&mut waiting, usize::MAX).await > 0 {
        let leader = cluster.leading_nodes().await.into_iter().next();
        for question in waiting.drain(..) {
            if let Some(leader) = &leader {
                // Nobody waits for it after the end of the trial.
                let _ = question.send(leader.clone());
            }
        }
    }
}
