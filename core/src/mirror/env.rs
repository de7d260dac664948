//! What the node lends to its mirrors.

use super::Port;
use crate::base::mirror::messages::MirrorMessage;
use crate::context::{Local, TurnContext};
use crate::controller::{Controller, Drafting};
use crate::metadata::draft::Admin;
use crate::peers::Peers;
use crate::peers::frame::Frame;
use crate::replicas::Replicas;
use crate::seam::{Fact, NodeId};
use sordini_log::Mono;

/// The components below, and the turn.
pub(crate) struct Env<'a, 'b> {
    pub controller: &'a mut Controller,
    pub replicas: &'a mut Replicas,
    pub local: &'a Local,
    pub peers: &'a mut Peers,
    pub drafting: Drafting<'a>,
    pub turn: &'a mut TurnContext<'b>,
    pub port: &'a mut Port,
}

impl Env<'_, '_> {
    pub(super) fn now(&self) -> Mono {
        self.turn.now.mono
    }

    /// The wall clock, ms since the epoch.
    pub(super) fn wall(&self) -> i64 {
        self.turn.now.wall.0
    }

    /// This fraction of the interval, which is 5 s outside the simulator.
    pub(super) fn interval_ms(&self, divisor: u64) -> u64 {
        (self.local.limits.mirror_interval_ms / divisor).max(1)
    }

    /// Whether the time has come. If not, there will be a turn then.
    pub(super) fn is_due(&mut self, at: Mono) -> bool {
        let is_due = at <= self.now();
        if !is_due {
            self.port.wake_at(at);
        }
        is_due
    }

    /// A later time, at which there will be a turn.
    pub(super) fn after_ms(&mut self, ms: u64) -> Mono {
        let at = self.now().after_ms(ms);
        self.port.wake_at(at);
        at
    }

    /// The same after a fraction of the interval.
    pub(super) fn after_interval(&mut self, divisor: u64) -> Mono {
        self.after_ms(self.interval_ms(divisor))
    }

    pub(super) fn send(&mut self, to: NodeId, message: MirrorMessage) {
        match to == self.local.me() {
            true => self.port.deliver(to, message),
            false => self.peers.route(to, Frame::Mirror(Box::new(message))),
        }
    }

    pub(super) fn warn(&mut self, mirror: &str, what: impl std::fmt::Display) {
        self.turn.facts.push(Fact::Warning(format!("mirror {mirror}: {what}")));
    }

    /// Lends the proposed metadata, on the controller.
    pub(super) fn propose<R>(&mut self, change: impl FnOnce(&mut Admin<'_>) -> R) -> R {
        let Env { controller, replicas, local, peers, drafting, turn, .. } = self;
        controller.propose(replicas, local, peers, drafting, turn, change).0
    }
}
