//! Connections between nodes: one speaks, the other one hears.
//!
//! What a node sends arrives in its order and in pieces. A connection whose other end is gone says
//! so only when something is sent over it, as TCP does, or when the machine at the other end still
//! lives and its kernel closes it.

use super::trace::{Actor, Kind};
use super::{World, WorldEvent};
use crate::heap::{MS, Nanos};
use crate::story;
use bytes::BytesMut;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_core::seam::{
    Body, CloseReason, ConnId, Event, Hidden, Lane, ListenerId, NodeId, Part,
};
use std::collections::VecDeque;
use std::net::{Ipv4Addr, SocketAddr};

/// Numbers of wires' ends begin here: those of links are far below.
const FIRST: u64 = 1 << 62;
/// Bytes that the kernel takes before the receiver has them.
const SEND_BUFFER_BYTES: u64 = 16 << 10;
/// The control channel's bytes are reported as sent in steps of this size. Nothing waits for that
/// below the 16 MiB at which messages are dropped, and each report would cost a turn.
const CONTROL_REPORT_BYTES: u64 = 16 << 10;
/// A slower dial fails after this time. The core relies on that: in production, the TCP and the TLS
/// handshake have a second each.
const DIAL_TIMEOUT: Nanos = 2000 * MS;

/// Events, each with the node that gets it.
type NodeEvents = Vec<(u32, Event)>;

/// What a fault does to a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Connections close, and dials are refused.
    Cut,
    /// Nothing arrives and nobody is told. Connections that lost bytes reset when it heals.
    Drop,
    /// Nothing arrives until it heals; then everything does.
    Stall,
    /// Connections close once, in the middle of a frame if one is in flight.
    Reset,
    /// The open connections carry nothing ever again, and nobody is told. New ones work.
    Hang,
    /// Each byte takes this long, and the sender's buffer fills.
    Slow(Nanos),
}

/// A fault on links between nodes.
#[derive(Clone, Debug)]
pub struct LinkFault {
    /// The strike that caused it.
    pub strike: u32,
    /// Sender and receiver of each link.
    pub links: Vec<(u32, u32)>,
    /// Which connection of each link; both if none.
    pub lane: Option<Lane>,
    /// What happens there.
    pub effect: Effect,
}

impl LinkFault {
    fn covers(&self, wire: &Wire) -> bool {
        self.lane.is_none_or(|lane| lane == wire.lane)
            && self.links.contains(&(wire.from.0, wire.to.0))
    }
}

/// All connections between nodes, by the number of the speaker's end. The hearer's is one more.
#[derive(Clone, Debug, Default)]
pub struct Wires {
    all: BTreeMap<u64, Wire>,
    next: u64,
    faults: Vec<LinkFault>,
}

#[derive(Clone, Debug)]
struct Wire {
    /// Speaker and hearer, each with the life that has the connection; none once it is gone.
    from: (u32, Option<u32>),
    to: (u32, Option<u32>),
    lane: Lane,
    pieces: VecDeque<(Nanos, Piece)>,
    last: Nanos,
    /// Bytes of `pieces`.
    queued: u64,
    /// How many of them the kernel has not taken yet.
    unsent: u64,
    /// See [`Effect::Hang`].
    is_hung: bool,
}

impl Wire {
    fn is_dialling(&self) -> bool {
        matches!(self.pieces.front(), Some((_, Piece::Open | Piece::TimedOut)))
    }
}

#[derive(Clone, Debug)]
enum Piece {
    Open,
    /// Replaces an `Open` that would arrive too late.
    TimedOut,
    Bytes(BytesMut),
    Close,
}

impl Wires {
    /// Whether anything that a node has said will arrive later than that.
    pub fn are_late(&self, than: Nanos) -> bool {
        !self.faults.is_empty() || self.all.values().any(|wire| wire.last > than || wire.is_hung)
    }

    /// Whether one of these nodes still sends to another over a hung connection. That outlasts its
    /// fault until the sender's timeout, and can depose a leader meanwhile.
    pub fn has_hung_among(&self, nodes: &BTreeSet<u32>) -> bool {
        let mut hung = self.all.values().filter(|wire| wire.is_hung && wire.from.1.is_some());
        hung.any(|wire| nodes.contains(&wire.from.0) && nodes.contains(&wire.to.0))
    }

    /// Whether the fault of a strike covers a link that does not end at `node`.
    pub fn affects_others(&self, strike: u32, node: u32) -> bool {
        let own = self.faults.iter().filter(|fault| fault.strike == strike);
        own.flat_map(|fault| &fault.links).any(|(from, to)| node != *from && node != *to)
    }

    fn effects(&self, wire: &Wire) -> impl Iterator<Item = Effect> {
        self.faults.iter().filter(|fault| fault.covers(wire)).map(|fault| fault.effect)
    }

    /// The established connections that a fault covers.
    fn under(&self, fault: &LinkFault) -> Vec<u64> {
        let covered = self.all.iter().filter(|(_, wire)| fault.covers(wire) && !wire.is_dialling());
        covered.map(|(conn, _)| *conn).collect()
    }
}

impl World {
    /// The connections whose two processes still run: the sender's end, the receiving node, and the
    /// events that bytes in flight will cause.
    pub(super) fn established_wires(&self) -> Vec<(ConnId, u32, NodeEvents)> {
        let runs = |(id, life): (u32, Option<u32>)| {
            self.nodes.get(id as usize).is_some_and(|node| node.up && life == Some(node.life))
        };
        let mut all = Vec::new();
        for (&end, wire) in self.wires.all.iter().filter(|(_, w)| runs(w.from) && runs(w.to)) {
            let (conn, bytes) = (ConnId(end), wire.unsent);
            let mut events =
                Vec::from_iter((bytes > 0).then_some((wire.from.0, Event::Sent { conn, bytes })));
            for (_, piece) in &wire.pieces {
                if let Piece::Bytes(bytes) = piece {
                    let bytes = bytes.clone();
                    events.push((wire.to.0, Event::Bytes { conn: ConnId(end + 1), bytes }));
                }
            }
            all.push((conn, wire.to.0, events));
        }
        all
    }

    /// A link fault begins. False if there is no such link.
    pub fn break_links(&mut self, fault: LinkFault) -> bool {
        if !self.scenario.cluster || fault.links.is_empty() {
            return false;
        }
        let LinkFault { links, lane, effect, .. } = &fault;
        self.tell_as(Kind::Note, Actor::World, || {
            let lane = lane.map(|lane| format!(" ({})", story::channel(lane))).unwrap_or_default();
            let links: Vec<_> = links.iter().map(|(from, to)| format!("{from}->{to}")).collect();
            let effect = match effect {
                Effect::Cut => "cut",
                Effect::Drop => "drop",
                Effect::Stall => "stall",
                Effect::Reset => "reset",
                Effect::Hang => "hang",
                Effect::Slow(_) => "slow",
            };
            format!("links {}{lane}: {effect}", links.join(", "))
        });
        if matches!(effect, Effect::Cut | Effect::Reset) {
            self.wires.under(&fault).into_iter().for_each(|conn| self.reset_wire(conn));
        }
        for conn in self.wires.under(&fault).into_iter().filter(|_| *effect == Effect::Hang) {
            self.wires.all.get_mut(&conn).expect("just seen").is_hung = true;
        }
        if !matches!(effect, Effect::Reset | Effect::Hang) {
            self.wires.faults.push(fault);
        }
        true
    }

    /// The link fault of a strike ends.
    pub fn heal_links(&mut self, strike: u32) {
        let Some(index) = self.wires.faults.iter().position(|f| f.strike == strike) else { return };
        let fault = self.wires.faults.remove(index);
        for conn in self.wires.under(&fault) {
            let wire = self.wires.all.get_mut(&conn).expect("just seen");
            match fault.effect {
                Effect::Drop if wire.queued > 0 => self.end_wire(conn),
                Effect::Slow(_) => {
                    wire.pieces.iter_mut().for_each(|(at, _)| *at = self.now);
                    wire.last = self.now;
                }
                _ => {}
            }
        }
        self.resume_wires();
    }

    /// All faults end on the links among these nodes, and stay on the others.
    pub(super) fn heal_links_among(&mut self, nodes: &BTreeSet<u32>) {
        const HEALED: u32 = u32::MAX;
        for index in 0..self.wires.faults.len() {
            let fault = &mut self.wires.faults[index];
            let is_among = |(a, b): &mut (u32, u32)| nodes.contains(a) && nodes.contains(b);
            let links = fault.links.extract_if(.., is_among).collect();
            let healed = LinkFault { strike: HEALED, links, ..fault.clone() };
            self.wires.faults.push(healed);
            self.heal_links(HEALED);
        }
    }

    /// Pieces that were held back try again.
    pub(super) fn resume_wires(&mut self) {
        for (conn, wire) in &self.wires.all {
            for _ in wire.pieces.iter().take_while(|(at, _)| *at <= self.now) {
                let at = self.now + self.net.below(self.scenario.pace.net + 1);
                self.heap.push(at, WorldEvent::Wire { conn: ConnId(*conn) });
            }
        }
    }

    fn reset_wire(&mut self, conn: u64) {
        let wire = self.wires.all.get_mut(&conn).expect("the caller found it");
        let (node, life) = wire.to;
        if let Some((_, Piece::Bytes(mut bytes))) = wire.pieces.pop_front()
            && bytes.len() > 1
            && life == Some(self.nodes[node as usize].life)
        {
            bytes.truncate(1 + self.net.index(bytes.len() - 1));
            self.deliver(node, Event::Bytes { conn: ConnId(conn + 1), bytes });
        }
        self.end_wire(conn);
    }

    /// The sender's kernel takes what its buffer has room for.
    fn fill_send_buffer(&mut self, conn: u64) {
        let Some(wire) = self.wires.all.get_mut(&conn) else { return };
        let unsent = wire.queued.saturating_sub(SEND_BUFFER_BYTES);
        if wire.lane == Lane::Words && wire.unsent - unsent < CONTROL_REPORT_BYTES {
            return;
        }
        let bytes = std::mem::replace(&mut wire.unsent, unsent) - unsent;
        let (node, life) = wire.from;
        if bytes > 0 && life == Some(self.nodes[node as usize].life) {
            self.deliver(node, Event::Sent { conn: ConnId(conn), bytes });
        }
    }

    /// A node dials another one.
    pub(super) fn dial(&mut self, id: u32, node: NodeId, lane: Lane) {
        let conn = FIRST + 2 * self.wires.next;
        self.wires.next += 1;
        let from = (id, Some(self.nodes[id as usize].life));
        let to = (node.0 as u32, None);
        let (pieces, last) = (VecDeque::new(), self.now);
        let wire = Wire { from, to, lane, pieces, last, queued: 0, unsent: 0, is_hung: false };
        self.wires.all.insert(conn, wire);
        self.push_piece(conn, Piece::Open);
    }

    /// Whether the node speaks over this connection.
    pub(super) fn is_wire(&self, conn: ConnId) -> bool {
        conn.0 >= FIRST
    }

    /// A node sends something to another one.
    pub(super) fn say(&mut self, conn: ConnId, body: Body) {
        let mut bytes = BytesMut::with_capacity(body.len() as usize);
        for part in body.parts {
            let (Part::Memory(part) | Part::Secret(Hidden(part))) = part else {
                unreachable!("nodes send each other no files")
            };
            bytes.extend_from_slice(&part);
        }
        if let Some(Wire { from: (from, Some(a)), to: (to, Some(b)), .. }) =
            self.wires.all.get(&conn.0)
        {
            self.check_sent_levels([(*from, *a), (*to, *b)], &bytes);
        }
        if let Some(wire) = self.wires.all.get(&conn.0) {
            let (from, lane, queued) = (wire.from.0, wire.lane, wire.queued);
            self.count_message(from, lane, &bytes, queued);
        }
        self.push_piece(conn.0, Piece::Bytes(bytes));
        self.fill_send_buffer(conn.0);
    }

    /// A node closes a connection with another one.
    pub(super) fn cut_wire(&mut self, id: u32, conn: ConnId) {
        self.deliver(id, Event::Closed { conn, why: CloseReason::Peer });
        match self.wires.all.get_mut(&(conn.0 & !1)) {
            Some(wire) if conn.0 & 1 == 0 => wire.from.1 = None,
            Some(wire) => wire.to.1 = None,
            None => return,
        }
        // Over a link that carries nothing, the other end does not learn of it either.
        let wire = &self.wires.all[&(conn.0 & !1)];
        let is_silent = |effect| matches!(effect, Effect::Drop | Effect::Stall);
        match (wire.from.1, wire.to.1) {
            _ if !wire.is_hung && !self.wires.effects(wire).any(is_silent) => {
                self.end_wire(conn.0 & !1);
            }
            (None, None) => self.end_wire(conn.0 & !1),
            (None, Some(_)) => self.push_piece(conn.0, Piece::Close),
            (Some(_), _) => {}
        }
    }

    /// The process of a node is gone, and all its connections. Its kernel says so, if it has power.
    pub(super) fn cut_wires(&mut self, id: u32, told: bool) {
        let own: Vec<u64> = self
            .wires
            .all
            .iter()
            .filter(|(_, w)| w.from.0 == id || w.to.0 == id)
            .map(|(conn, _)| *conn)
            .collect();
        for conn in own {
            let wire = self.wires.all.get_mut(&conn).expect("just seen");
            if wire.from.0 == id {
                wire.from.1 = None;
                match told {
                    true => self.push_piece(conn, Piece::Close),
                    false => drop(self.wires.all.remove(&conn)),
                }
            } else if wire.to.1.take().is_some() {
                // Who only dials is answered when that arrives.
                if told {
                    self.end_wire(conn);
                }
            }
        }
    }

    /// One end is gone: the other one hears of it.
    fn end_wire(&mut self, conn: u64) {
        let Some(wire) = self.wires.all.remove(&conn) else { return };
        let ends = [(wire.from, conn), (wire.to, conn + 1)];
        for ((node, life), conn) in ends {
            if life == Some(self.nodes[node as usize].life) {
                self.deliver(node, Event::Closed { conn: ConnId(conn), why: CloseReason::Peer });
            }
        }
    }

    fn push_piece(&mut self, conn: u64, piece: Piece) {
        let Some(wire) = self.wires.all.get(&conn) else { return };
        let (from, to) = (wire.from.0, wire.to.0);
        let pace = |effect| if let Effect::Slow(byte_ns) = effect { byte_ns } else { 0 };
        let byte_ns = self.wires.effects(wire).map(pace).max().unwrap_or(0);
        let len = if let Piece::Bytes(bytes) = &piece { bytes.len() as u64 } else { 0 };
        let delay = self.latency(from) / 2 + self.latency(to) / 2;
        let (piece, delay) = match piece {
            Piece::Open if delay > DIAL_TIMEOUT => (Piece::TimedOut, DIAL_TIMEOUT),
            piece => (piece, delay),
        };
        let wire = self.wires.all.get_mut(&conn).expect("just seen");
        wire.last = wire.last.max(self.now + delay) + len * byte_ns;
        wire.queued += len;
        wire.unsent += len;
        let at = wire.last;
        let text = self.story.is_some().then(|| match &piece {
            Piece::Bytes(_) => format!("{len} bytes"),
            Piece::Open | Piece::TimedOut => "connects".into(),
            Piece::Close => "closes".into(),
        });
        wire.pieces.push_back((at, piece));
        self.heap.push(at, WorldEvent::Wire { conn: ConnId(conn) });
        let (from, to) = (Actor::Node(from), Actor::Node(to));
        self.tell_as(Kind::Send { to, arrives: at }, from, || text.unwrap_or_default());
    }

    /// A piece arrives.
    pub(super) fn wire(&mut self, conn: ConnId) {
        let conn = conn.0;
        let Some(wire) = self.wires.all.get(&conn) else { return };
        let (from, to) = (wire.from, wire.to);
        let has = |effect| self.wires.effects(wire).any(|active| active == effect);
        let is_held = self.nodes[from.0 as usize].clogged_out > 0
            || self.nodes[to.0 as usize].clogged_in > 0
            || has(Effect::Cut)
            || has(Effect::Drop);
        if wire.is_hung || has(Effect::Stall) || is_held && !wire.is_dialling() {
            return; // `resume_wires` schedules it again
        }
        let wire = self.wires.all.get_mut(&conn).expect("just seen");
        let Some((_, piece)) = wire.pieces.pop_front_if(|(at, _)| *at <= self.now) else { return };
        if let Piece::Bytes(bytes) = &piece {
            wire.queued -= bytes.len() as u64;
        }
        let hearer = &self.nodes[to.0 as usize];
        match piece {
            Piece::Open | Piece::TimedOut => {
                let is_held = is_held || matches!(piece, Piece::TimedOut);
                let (node, lane) = (NodeId(to.0 as i32), wire.lane);
                let address = self.nodes[from.0 as usize].shard.node().peers().address(node);
                let answers =
                    hearer.up && hearer.listening_to_peers && !is_held && address.is_some();
                if answers {
                    wire.to.1 = Some(hearer.life);
                    let peer = SocketAddr::from((Ipv4Addr::LOCALHOST, 40_001));
                    let (conn, listener) = (ConnId(conn + 1), ListenerId::PEERS);
                    self.deliver(to.0, Event::Opened { conn, listener, peer });
                } else {
                    self.wires.all.remove(&conn);
                }
                if from.1 == Some(self.nodes[from.0 as usize].life) {
                    let conn = answers.then_some(ConnId(conn));
                    self.deliver(from.0, Event::Dialled { node, lane, conn });
                }
            }
            Piece::Bytes(bytes) if to.1 == Some(hearer.life) && hearer.up => {
                self.deliver(to.0, Event::Bytes { conn: ConnId(conn + 1), bytes });
            }
            // Nobody has the connection there.
            Piece::Bytes(_) if hearer.powered => self.end_wire(conn),
            Piece::Bytes(_) => {}
            Piece::Close => self.end_wire(conn),
        }
        self.fill_send_buffer(conn);
    }
}
