//! The client of the paper (section 4.1): it asks all replicas, and believes `f + 1` equal answers.
//!
//! A client of a trial has one connection, so that its node does this for it. This part of a node never lies.

use super::Pbft;
use super::message::{Message, Signed};
use crate::consensus::{Command, CommandId, Node};
use crate::protocol::Peer;
use crate::wire::Answer;
use std::collections::BTreeMap;

/// The most requests that wait for answers; the oldest is dropped first.
const WAITING_MAX: usize = 10_000;

#[derive(Debug, Default)]
pub(super) struct Client {
    waiting: BTreeMap<CommandId, (Command, BTreeMap<Peer, Answer>)>,
}

impl Client {
    pub fn request(&mut self, command: Command, node: &mut Node<Pbft>) {
        node.broadcast(&Message::Request(vec![Signed::new(command.clone(), node.me())]));
        self.waiting.insert(command.id(), (command, BTreeMap::new()));
        if self.waiting.len() > WAITING_MAX {
            self.waiting.pop_first();
        }
    }

    pub(crate) fn replied(
        &mut self,
        reply: Signed<(CommandId, Answer)>,
        liars: usize,
        node: &mut Node<Pbft>,
    ) {
        let Some((command, answers)) =
            self.waiting.get_mut(&reply.content.0).filter(|_| reply.is_authentic())
        else {
            return;
        };
        let (id, answer) = reply.content;
        answers.insert(reply.by, answer.clone());
        if answers.values().filter(|other| **other == answer).count() > liars {
            node.answer(command, answer);
            self.waiting.remove(&id);
        }
    }
}
