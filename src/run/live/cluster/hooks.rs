//! Runs `after-restart`, for servers that need a command to unseal them or to rejoin their cluster.

use elenchus_core::process::NodeId;
use elenchus_systems::described::DescribedSystem;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;
use tokio::task::JoinHandle;

const RETRY_PAUSE: Duration = Duration::from_millis(250);

pub(super) struct Hooks {
    system: Rc<DescribedSystem>,
    running: RefCell<BTreeMap<NodeId, Running>>,
}

struct Running {
    task: JoinHandle<()>,
    last_error: Rc<RefCell<String>>,
}

impl Hooks {
    pub fn new(system: Rc<DescribedSystem>) -> Hooks {
        Hooks { system, running: RefCell::default() }
    }

    /// Runs the commands in the background, because they may need nodes that a fault still holds.
    pub fn begin(&self, instance: &NodeId) {
        self.cancel(instance);
        let last_error = Rc::new(RefCell::new("it is still running".to_owned()));
        let task = tokio::task::spawn_local(run(self.system.clone(), instance.clone(), last_error.clone()));
        self.running.borrow_mut().insert(instance.clone(), Running { task, last_error });
    }

    pub fn cancel(&self, instance: &NodeId) {
        if let Some(running) = self.running.borrow_mut().remove(instance) {
            running.task.abort();
        }
    }

    /// Why the commands have not succeeded since the instance's last restart, if they have not.
    pub fn unfinished(&self, instance: &NodeId) -> Option<String> {
        let all = self.running.borrow();
        let running = all.get(instance).filter(|running| !running.task.is_finished())?;
        Some(format!("`after-restart` did not succeed on {instance} ({})", running.last_error.borrow()))
    }
}

async fn run(system: Rc<DescribedSystem>, instance: NodeId, last_error: Rc<RefCell<String>>) {
    for command in system.after_restart(&instance) {
        while let Err(why) = system.run_step(&instance, &command).await {
            last_error.replace(why);
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }
}
