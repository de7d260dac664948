//! A copy of a world's nodes in which time stands still.
//!
//! Disks, workers and established connections between nodes work at once. Timers, the object store
//! and other clients never act. So after each request the nodes come to rest, and two responses can
//! differ only because of the requests.

use crate::platter::Platter;
use crate::world::World;
use bytes::{Bytes, BytesMut};
use sordini_btree::BTreeMap;
use sordini_core::seam::{Body, CloseReason, ConnId, Disk, Event, Fact, Hidden, ListenerId};
use sordini_core::seam::{Machine, NetOp, Now, Outbox, Part};
use sordini_core::shard::Shard;
use std::collections::VecDeque;
use std::net::{Ipv4Addr, SocketAddr};

/// The inquiry's connection. Those of links are below it, and those of wires above.
const CLIENT: ConnId = ConnId(1 << 61);
/// Without latency, an exchange may never end by itself.
const EVENTS_MAX: usize = 3000;

pub(super) struct Frozen {
    nodes: BTreeMap<u32, (Shard, Platter, Now)>,
    /// The receiver of each connection between nodes.
    wires: BTreeMap<ConnId, u32>,
    events: VecDeque<(u32, Event)>,
    /// The node that is asked.
    pub controller: u32,
    response: Option<BytesMut>,
    /// Why the controller has exited, although nothing was ever wrong with its disk.
    pub fatal: Option<String>,
}

impl Frozen {
    /// `None` if no controller serves, or the nodes do not come to rest.
    pub fn of(world: &World) -> Option<Frozen> {
        let (mut nodes, mut wires, mut events) =
            (BTreeMap::new(), BTreeMap::new(), VecDeque::new());
        for node in world.nodes.iter().filter(|node| node.up) {
            nodes.insert(node.id, (node.shard.clone(), node.platter.clone(), node.now(world.now)));
            let closed = |conn| Event::Closed { conn, why: CloseReason::Peer };
            let pending = node.inbox.iter().cloned();
            let pending = pending.chain(node.jobs.iter().map(|job| job.clone().run()));
            let pending = pending.chain(world.conns_of(node.id).into_iter().map(closed));
            events.extend(pending.chain([Event::Tick]).map(|event| (node.id, event)));
        }
        for (conn, receiver, in_flight) in world.established_wires() {
            wires.insert(conn, receiver);
            events.extend(in_flight);
        }
        let mut frozen =
            Frozen { nodes, wires, events, controller: 0, response: None, fatal: None };
        frozen.settle()?;
        frozen.fatal = None;
        let serves = |id: &&u32| {
            world.nodes[**id as usize].listening && frozen.nodes[*id].0.node().is_controller()
        };
        frozen.controller = *frozen.nodes.keys().find(serves)?;
        let peer = SocketAddr::from((Ipv4Addr::LOCALHOST, 40_000));
        let opened = Event::Opened { conn: CLIENT, listener: ListenerId(0), peer };
        frozen.events.push_back((frozen.controller, opened));
        Some(frozen)
    }

    /// The controller's state, unless it has exited.
    pub fn shard(&self) -> Option<&Shard> {
        self.nodes.get(&self.controller).map(|(shard, ..)| shard)
    }

    /// The response without its length; `None` if it needs time, or a node that does not respond.
    pub fn ask(&mut self, bytes: BytesMut) -> Option<Bytes> {
        self.events.push_back((self.controller, Event::Bytes { conn: CLIENT, bytes }));
        self.settle()?;
        Some(self.response.take()?.freeze().slice(4..))
    }

    fn settle(&mut self) -> Option<()> {
        for _ in 0..EVENTS_MAX {
            let Some((id, event)) = self.events.pop_front() else { return Some(()) };
            self.turn(id, event);
        }
        None
    }

    fn turn(&mut self, id: u32, event: Event) {
        let Some((shard, platter, now)) = self.nodes.get_mut(&id) else { return };
        let mut out = Outbox::default();
        shard.step(*now, event, &mut out);
        shard.flush(*now, &mut out);
        if out.facts.iter().any(|fact| matches!(fact, Fact::Fatal(_) | Fact::Drained)) {
            let counts = platter.counts;
            let is_intact = platter.is_sound() && counts.faults + counts.bites + counts.full == 0;
            let fatal = out.facts.iter().find(|fact| matches!(fact, Fact::Fatal(_)));
            if let Some(Fact::Fatal(why)) = fatal.filter(|_| id == self.controller && is_intact) {
                self.fatal = Some(why.clone());
            }
            self.nodes.remove(&id);
            return;
        }
        platter.submit(&mut out.disk, false);
        let completions = std::iter::from_fn(|| platter.step(0)).map(Event::Disk);
        let results = out.jobs.into_iter().map(|job| job.run());
        self.events.extend(completions.chain(results).map(|event| (id, event)));
        for op in out.net {
            match op {
                NetOp::Send { conn, body } => self.send(id, conn, body),
                NetOp::Close { conn, .. } => {
                    self.wires.remove(&ConnId(conn.0 & !1));
                }
                _ => {}
            }
        }
    }

    fn send(&mut self, id: u32, conn: ConnId, body: Body) {
        let mut bytes = BytesMut::new();
        for part in &body.parts {
            let (Part::Memory(part) | Part::Secret(Hidden(part))) = part else { return };
            bytes.extend_from_slice(part);
        }
        match self.wires.get(&conn) {
            Some(to) => {
                self.events.push_back((*to, Event::Bytes { conn: ConnId(conn.0 + 1), bytes }))
            }
            None if conn == CLIENT => self.response = Some(bytes),
            None => return,
        }
        self.events.push_back((id, Event::Sent { conn, bytes: body.len() }));
    }
}
