//! Stops the server of a pod gracefully, and gives it another image. The kubelet starts it again.
//!
//! The kubelet may do so before the controller has heard of the exit. So a shutdown remembers its container, and leaves
//! the next one alone.

use super::machines::Cluster;
use super::member::Member;
use crate::docker::text;
use crate::local::StopRequest;
use crate::sidecar::Request;
use elenchus_core::cluster::Release;
use elenchus_core::outcome::Cause;
use std::cell::{Cell, RefCell};

/// The state of a member's graceful restarts.
pub(super) struct Restarts {
    /// The image with which the trial found it.
    old_image: String,
    /// The release that its pod's spec has, and the one that it should have.
    current: Cell<Release>,
    pub wanted: Cell<Release>,
    /// The ID of the container that is shutting down, until the kill that ends each shutdown.
    stopping: RefCell<Option<String>>,
}

impl Restarts {
    pub fn new(old_image: &str) -> Restarts {
        Restarts {
            old_image: old_image.into(),
            current: Cell::new(Release::Old),
            wanted: Cell::new(Release::Old),
            stopping: RefCell::default(),
        }
    }

    pub fn is_outdated(&self) -> bool {
        self.current.get() != self.wanted.get()
    }

    pub fn has_new_image(&self) -> bool {
        self.current.get() == Release::New
    }
}

impl Member {
    /// Ends a shutdown. Returns whether there was one whose container is gone, so that nothing is left to kill.
    pub(crate) fn end_shutdown(&self) -> bool {
        let Some(id) = self.restarts.stopping.take() else { return false };
        let is_gone = self.running().as_ref() != Some(&id);
        if is_gone {
            self.ended_by_fault.borrow_mut().insert(id);
        }
        is_gone
    }

    /// The name and the digest of the image that the server runs.
    pub(crate) fn running_image(&self) -> String {
        let pod = self.pod.borrow();
        let status = pod.status(&self.node.container.container);
        let digest = text(&status["imageID"]).rsplit(':').next().unwrap_or_default();
        format!("{} ({})", text(&status["image"]), digest.get(..12).unwrap_or(digest))
    }
}

impl Cluster {
    /// Begins to stop the server, unless that has begun, and counts the processes that still have to end.
    pub async fn shut_down(&self, member: &Member, request: StopRequest) -> Result<u64, Cause> {
        let Some(id) = member.running() else { return Ok(0) };
        let earlier = member.restarts.stopping.borrow().clone();
        match earlier {
            Some(stopping) if stopping != id => return Ok(0),
            // The kubelet is stopping it, and a second signal could make it quit at once.
            Some(_) if member.replaced.borrow().contains(&id) => return Ok(1),
            _ => member.restarts.stopping.replace(Some(id.clone())),
        };
        if member.restarts.is_outdated() {
            return self.replace_image(member, id).await.map(|()| 1);
        }
        let effect = self.ask(member, Request::ShutDown(request)).await?;
        Ok(effect.map_or(0, |effect| effect.processes.values().sum()))
    }

    /// Changes the image in the pod's spec, at which the kubelet stops the container with this ID and starts a new one.
    pub(crate) async fn replace_image(&self, member: &Member, id: String) -> Result<(), Cause> {
        let release = member.restarts.wanted.get();
        let image = match release {
            Release::Old => &member.restarts.old_image,
            Release::New => self.settings.new_image.as_ref().ok_or("the trial has no new image")?,
        };
        let pod = member.pod.borrow().clone();
        member.replaced.borrow_mut().insert(id);
        self.settings.kubectl.set_image(&pod, &member.node.container.container, image).await?;
        member.restarts.current.set(release);
        Ok(())
    }
}
