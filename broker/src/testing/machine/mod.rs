//! Wraps the broker's machine to intercept requests and responses.
//!
//! As in Kafka, a connection has one request in progress at a time: the next is taken when the
//! response has been sent. So whatever holds up a request holds up the later ones, and the broker
//! knows whether a frame is a request or a SASL token before faults look at it.

mod backlog;
mod call;
mod connection;
mod throttle;

use super::controlled::ControlledMachine;
use super::history::History;
use super::registry::FaultRegistry;
use crate::report::HasShard;
use connection::Connection;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_core::Shard;
use sordini_core::seam::{ConnId, Event, Fact, Machine, Mono, NetOp, Now, Outbox};
use std::sync::Arc;

/// A shard with fault injection.
pub(super) struct FaultyMachine {
    inner: ControlledMachine,
    node: i32,
    registry: Arc<FaultRegistry>,
    history: Arc<History>,
    request_bytes_max: u32,
    /// Clients' connections. Faults and the log ignore those of peers and of this process.
    conns: BTreeMap<ConnId, Connection>,
    /// The connections that may be able to advance.
    ready: BTreeSet<ConnId>,
    /// The connections that a fault holds up, and when to look at them again.
    waiting: BTreeMap<ConnId, Mono>,
}

/// What a connection may use while it advances.
struct Context<'a> {
    now: Mono,
    node: i32,
    conn: ConnId,
    shard: &'a Shard,
    registry: &'a FaultRegistry,
    history: &'a Arc<History>,
    net: &'a mut Vec<NetOp>,
}

/// The result of a step of a connection.
enum Progress {
    /// It can take another step.
    Again,
    /// The broker must get this event; then it can take another step.
    Tell(Event),
    /// It waits for this time.
    Until(Mono),
    /// It waits for the client or the broker.
    Blocked,
}

/// A node that halts takes its connections with it.
impl Drop for FaultyMachine {
    fn drop(&mut self) {
        self.conns.keys().for_each(|conn| self.history.closed(self.node, conn.0, false));
    }
}

impl HasShard for FaultyMachine {
    fn shard(&self) -> &Shard {
        self.inner.shard()
    }
}

impl Machine for FaultyMachine {
    fn step(&mut self, now: Now, event: Event, out: &mut Outbox) {
        match event {
            Event::Opened { conn, listener, peer } if self.inner.is_client(listener, peer) => {
                self.conns.insert(conn, Connection::new(self.request_bytes_max));
                self.forward(now, event, out);
            }
            Event::Bytes { conn, .. } | Event::Sent { conn, .. } | Event::Closed { conn, .. }
                if self.conns.contains_key(&conn) =>
            {
                self.conns.entry(conn).and_modify(|connection| connection.on_network(event));
                self.ready.insert(conn);
            }
            other => self.forward(now, other, out),
        }
        self.advance(now, out);
    }

    fn flush(&mut self, now: Now, out: &mut Outbox) {
        // A response may let in the next request, whose writes need another flush.
        loop {
            let before = out.net.len();
            self.inner.flush(now, out);
            self.intercept(before, out);
            if !self.advance(now, out) {
                break;
            }
        }
    }

    fn deadline(&self) -> Option<Mono> {
        self.waiting.values().copied().chain(self.inner.deadline()).min()
    }

    fn owes(&self, conn: ConnId) -> bool {
        self.inner.owes(conn) || self.waiting.contains_key(&conn)
    }
}

impl FaultyMachine {
    /// Wraps the machine of `node`, which has not booted.
    pub fn new(
        inner: ControlledMachine,
        node: i32,
        (registry, history): (Arc<FaultRegistry>, Arc<History>),
        request_bytes_max: u32,
    ) -> FaultyMachine {
        registry.add_node(node);
        let (conns, ready, waiting) = Default::default();
        FaultyMachine { inner, node, registry, history, request_bytes_max, conns, ready, waiting }
    }

    /// Passes an event to the broker and intercepts its responses.
    fn forward(&mut self, now: Now, event: Event, out: &mut Outbox) {
        let before = out.net.len();
        self.inner.step(now, event, out);
        self.intercept(before, out);
    }

    /// Takes the operations on clients' connections out of the outbox, from index `before`.
    fn intercept(&mut self, before: usize, out: &mut Outbox) {
        for op in out.net.split_off(before) {
            if let NetOp::Send { conn, .. }
            | NetOp::Close { conn, .. }
            | NetOp::Expect { conn, .. }
            | NetOp::ReadOff { conn }
            | NetOp::ReadOn { conn } = op
                && let Some(connection) = self.conns.get_mut(&conn)
            {
                connection.on_broker(op);
                self.ready.insert(conn);
            } else {
                out.net.push(op);
            }
        }
    }

    /// Advances all connections as far as they can go. Returns whether the broker got an event.
    fn advance(&mut self, now: Now, out: &mut Outbox) -> bool {
        let due = self.waiting.iter().filter(|(_, due)| **due <= now.mono);
        self.ready.extend(due.map(|(conn, _)| *conn));
        let mut has_told = false;
        while let Some(&conn) = self.ready.first() {
            // Nothing of a turn leaves after a crash, so the log must not claim that it did.
            if out.facts.iter().any(|fact| matches!(fact, Fact::Fatal(_))) {
                return false;
            }
            let connection = self.conns.get_mut(&conn).expect("it is removed from both");
            let mut context = Context {
                now: now.mono,
                node: self.node,
                conn,
                shard: self.inner.shard(),
                registry: &self.registry,
                history: &self.history,
                net: &mut out.net,
            };
            self.waiting.remove(&conn);
            match connection.step(&mut context) {
                Progress::Again => {}
                Progress::Tell(event) => {
                    if matches!(event, Event::Closed { .. }) {
                        self.history.closed(self.node, conn.0, true);
                        self.conns.remove(&conn);
                        self.ready.remove(&conn);
                    }
                    self.forward(now, event, out);
                    has_told = true;
                }
                Progress::Until(due) => {
                    self.waiting.insert(conn, due);
                    self.ready.remove(&conn);
                }
                Progress::Blocked => _ = self.ready.remove(&conn),
            }
        }
        has_told
    }
}
