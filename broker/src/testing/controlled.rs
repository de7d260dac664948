//! Wraps a shard to apply a node's [`Controls`].

use super::controls::{Controls, Halt};
use super::nodes::Nodes;
use crate::report::HasShard;
use sordini_btree::BTreeMap;
use sordini_core::Shard;
use sordini_core::node::Stage;
use sordini_core::partition::replica::TICK_MS;
use sordini_core::seam::{
    CloseReason, ConnId, Event, Fact, ListenerId, LogId, Machine, Mono, NetOp, NodeId, Now, Outbox,
};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

/// The fatal error with which a test ends the event loop.
pub(super) const HALTED: &str = "halted by the test";
/// How long a stopping node waits for its last responses, which a fault may hold for ever.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(1);

/// A shard that stops, crashes, loses links and sees a full disk on request.
pub(super) struct ControlledMachine {
    shard: Shard,
    controls: Arc<Controls>,
    nodes: Nodes,
    /// The connections that it has dialled. A node sends on no others, so closing those of both
    /// ends cuts a link.
    dialled: BTreeMap<ConnId, NodeId>,
    /// The halt that was pending at the end of the previous turn.
    halt: Option<Halt>,
    is_shutting_down: bool,
    /// When it stops without having drained.
    drain_until: Option<Mono>,
    is_serving: bool,
    /// How far the shard's monotonic clock is ahead of the loop's.
    skipped: Duration,
}

impl ControlledMachine {
    /// Wraps a shard that has not booted.
    pub fn new(shard: Shard, controls: Arc<Controls>, nodes: Nodes) -> ControlledMachine {
        ControlledMachine {
            shard,
            controls,
            nodes,
            dialled: BTreeMap::new(),
            halt: None,
            is_shutting_down: false,
            drain_until: None,
            is_serving: false,
            skipped: Duration::ZERO,
        }
    }

    /// Whether a new connection is a client's, not a peer's or one from inside the process.
    pub fn is_client(&self, listener: ListenerId, peer: SocketAddr) -> bool {
        ![ListenerId::OWN, ListenerId::PEERS].contains(&listener)
            && !self.controls.take_login(listener, peer)
    }

    /// The time and the free space as the shard sees them.
    fn observe(&self, now: Now) -> Now {
        let disk_free = if self.controls.disk_behavior().is_full { 0 } else { now.disk_free };
        Now { mono: now.mono + self.skipped, disk_free, ..now }
    }

    /// Acts on a halt one turn late, so that the loop has accepted every in-process connection
    /// and closes it.
    fn halt(&mut self, now: Now, out: &mut Outbox) {
        if self.shard.node().stage() == Stage::Draining {
            self.drain_until.get_or_insert(now.mono + DRAIN_TIMEOUT);
        }
        let halt = std::mem::replace(&mut self.halt, self.controls.pending_halt());
        let is_late = self.drain_until.is_some_and(|until| until <= now.mono);
        match halt {
            None => {}
            Some(Halt::Orderly) if self.is_serving && !is_late => {
                let was_shutting_down = std::mem::replace(&mut self.is_shutting_down, true);
                if !was_shutting_down {
                    self.shard.step(self.observe(now), Event::Shutdown, out);
                }
            }
            Some(_) => out.facts.push(Fact::Fatal(HALTED.into())),
        }
    }

    /// Closes the connections of cut links, and fails their dials. Dials to a stopped node fail
    /// here too, since the network would log them as a likely mistake in the list of peers.
    fn cut_links(&mut self, now: Now, out: &mut Outbox) {
        let cut = self.controls.cut();
        let is_down = |node: NodeId| self.nodes.get(node.0).is_ok_and(|peer| !peer.is_listening());
        let is_cut = |node: &NodeId| cut.contains(&node.0);
        let closed: Vec<_> = self.dialled.extract_if(.., |_, node| is_cut(node)).collect();
        let mut events = Vec::new();
        out.net.retain(|op| match *op {
            NetOp::Dial { node, lane } if is_cut(&node) || is_down(node) => {
                events.push(Event::Dialled { node, lane, conn: None });
                false
            }
            NetOp::Send { conn, .. } => closed.iter().all(|(closed, _)| *closed != conn),
            _ => true,
        });
        for (conn, _) in closed {
            let why = CloseReason::Refused("the test has cut this link".into());
            out.net.push(NetOp::Close { conn, why: why.clone() });
            events.push(Event::Closed { conn, why });
        }
        events.into_iter().for_each(|event| self.shard.step(now, event, out));
    }

    /// A new cluster's first election waits for a tick, which would be most of the start time.
    /// So the founder's clock skips ahead by one, once the founder can stand.
    fn skip_to_first_election(&mut self) {
        let node = self.shard.node();
        if self.is_serving || !self.skipped.is_zero() || self.controls.id != 1 {
            return;
        }
        let can_stand = node.partitions().get(&LogId::METADATA).is_some_and(|metadata| {
            let hard = metadata.replicated.replica.hard();
            hard.epoch == 0
                && hard.configuration.version > 0
                && metadata.replicated.is_hard_durable()
        });
        if can_stand && node.peers().nodes().all(|peer| node.peers().is_heard(peer)) {
            self.skipped = Duration::from_millis(TICK_MS);
        }
    }
}

impl HasShard for ControlledMachine {
    fn shard(&self) -> &Shard {
        &self.shard
    }
}

impl Machine for ControlledMachine {
    fn step(&mut self, now: Now, event: Event, out: &mut Outbox) {
        match event {
            Event::Dialled { node, conn: Some(conn), .. } => _ = self.dialled.insert(conn, node),
            Event::Closed { conn, .. } => _ = self.dialled.remove(&conn),
            _ => {}
        }
        self.shard.step(self.observe(now), event, out);
    }

    fn flush(&mut self, now: Now, out: &mut Outbox) {
        for task in self.controls.take_tasks() {
            let now = self.observe(now);
            task(&mut self.shard, now, out);
        }
        self.halt(now, out);
        let now = self.observe(now);
        self.shard.flush(now, out);
        self.cut_links(now, out);
        self.skip_to_first_election();
        if !self.is_serving && self.shard.node().stage() == Stage::Serving {
            self.is_serving = true;
            self.controls.serving();
        }
    }

    fn deadline(&self) -> Option<Mono> {
        match self.controls.pending_halt() {
            Some(Halt::Orderly) if self.is_shutting_down => {}
            Some(_) => return Some(Mono(0)),
            None => {}
        }
        let skipped = self.skipped.as_nanos() as u64;
        let own = self.shard.deadline().map(|at| Mono(at.0.saturating_sub(skipped)));
        [own, self.drain_until, self.controls.deadline()].into_iter().flatten().min()
    }

    fn owes(&self, conn: ConnId) -> bool {
        self.shard.owes(conn)
    }
}
