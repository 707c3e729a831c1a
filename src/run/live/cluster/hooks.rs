//! Runs `after-restart`, for servers that need a command to unseal them or to rejoin their cluster.

use elenchus_core::process::NodeId;
use elenchus_systems::described::DescribedSystem;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::{Duration, Instant};
use tokio::task::JoinHandle;

const RETRY_PAUSE: Duration = Duration::from_millis(250);

pub(super) struct Hooks {
    system: Rc<DescribedSystem>,
    /// How long a command may fail before the user hears of it.
    patience: Duration,
    running: RefCell<BTreeMap<NodeId, JoinHandle<()>>>,
}

impl Hooks {
    pub fn new(system: Rc<DescribedSystem>, start_timeout: Duration) -> Hooks {
        Hooks { system, patience: start_timeout / 2, running: RefCell::default() }
    }

    /// Runs the commands in the background, because they may need nodes that a fault still holds.
    pub fn begin(&self, instance: &NodeId) {
        self.cancel(instance);
        let task = tokio::task::spawn_local(run(self.system.clone(), instance.clone(), self.patience));
        self.running.borrow_mut().insert(instance.clone(), task);
    }

    pub fn cancel(&self, instance: &NodeId) {
        if let Some(task) = self.running.borrow_mut().remove(instance) {
            task.abort();
        }
    }

    pub fn is_done(&self, instance: &NodeId) -> bool {
        self.running.borrow().get(instance).is_none_or(JoinHandle::is_finished)
    }
}

async fn run(system: Rc<DescribedSystem>, instance: NodeId, patience: Duration) {
    let mut warn_at = Some(Instant::now() + patience);
    for command in system.after_restart(&instance) {
        while let Err(why) = system.run_step(&instance, &command).await {
            if warn_at.take_if(|at| Instant::now() >= *at).is_some() {
                message!("warning: `after-restart` keeps failing on {instance}: {why}");
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }
}
