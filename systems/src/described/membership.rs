//! Removes and adds members of a described cluster, with the commands of its description.
//!
//! Both run on the node's host and send requests to the other nodes. If it is not certain that a member was
//! removed, this is an error: the data of a node is deleted only when it is not a member. Adding is repeated
//! if the answer was lost.

use super::DescribedSystem;
use super::description::Membership;
use super::probe;
use elenchus_core::LocalFuture;
use elenchus_core::host::Host;
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use elenchus_core::system;
use std::path::PathBuf;
use std::rc::Rc;

impl DescribedSystem {
    /// The same system, whose membership commands run on these hosts. A container cannot run any while it is down.
    #[must_use]
    pub fn with_membership_hosts(self, host_of: impl Fn(&NodeId) -> Rc<dyn Host>) -> DescribedSystem {
        let membership_hosts = self.nodes.iter().map(|node| (node.clone(), host_of(node))).collect();
        DescribedSystem { membership_hosts, ..self }
    }

    /// The commands that remove and add members. The plan has checked that they are described.
    fn described(&self) -> Result<&Membership, Cause> {
        let described = self.description.membership.as_ref();
        described.ok_or_else(|| "the cluster description has no `membership`".into())
    }

    /// Fills a text in which `{peers:…}` and its like stand for this node and the present members.
    pub(super) fn fill_with_members(&self, me: usize, text: &str) -> String {
        let is_listed = |at: &usize| *at == me || !self.removed.borrow().contains(&self.nodes[*at]);
        let members =
            Vec::from_iter((0..self.nodes.len()).filter(is_listed).map(|at| self.variables[at].clone()));
        self.description.fill(self.for_release(me, text), (0..me).filter(is_listed).count(), &members)
    }

    async fn change(&self, step: &str, node: &NodeId) -> Result<(), Cause> {
        let me = self.index(node);
        let step = self.fill_with_members(me, step);
        let placement = &self.placements[me];
        let host = self.membership_hosts.get(&placement.node).unwrap_or(&placement.host);
        probe::shell(&step, &**host, &placement.folder, None, probe::INSTALL_MAX).await?;
        Ok(())
    }
}

impl system::Membership for DescribedSystem {
    fn remove<'a>(&'a self, node: &'a NodeId) -> LocalFuture<'a, Result<(), Cause>> {
        Box::pin(async move {
            self.change(&self.described()?.remove, node).await?;
            self.removed.borrow_mut().insert(node.clone());
            Ok(())
        })
    }

    fn add<'a>(&'a self, node: &'a NodeId) -> LocalFuture<'a, Result<(), Cause>> {
        Box::pin(async move {
            self.change(&self.described()?.add, node).await?;
            self.removed.borrow_mut().remove(node);
            self.joined.borrow_mut().insert(node.clone());
            Ok(())
        })
    }

    fn state(&self, node: &NodeId) -> Vec<PathBuf> {
        vec![PathBuf::from(&self.variables[self.index(node)].data)]
    }
}
