//! What happened: as a hash, always; as lines for people, on demand.
//!
//! Every pop of the heap, every event that a machine takes and every effect that it has goes into the hash, contents
//! included, so that two runs with equal hashes did the same. The hash costs no allocation and no formatting.

use super::stands::Stand;
use super::{World, WorldEvent};
use crate::digest::Digest;
use crate::heap::{MS, Nanos};
use sordini_core::trace::{Sink, Traced, encode};
use sordini_log::disk::{DiskOp, OpKind};
use std::fmt;

pub use crate::story::{LogNames, net_operation, operation, result};

/// Who did something.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Actor {
    /// The world itself.
    World,
    /// A node.
    Node(u32),
    /// A client.
    Client(u32),
}

/// What a line is about.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Kind {
    /// An event of the heap, which says little by itself.
    Pop,
    /// A machine takes an event.
    Take,
    /// A piece goes to somebody and arrives at this time, unless it is held up or lost.
    Send {
        /// Who gets it.
        to: Actor,
        /// When.
        arrives: Nanos,
    },
    /// A machine wants something of its disk.
    Submit,
    /// The disk has done something.
    Disk,
    /// The same, and what was written is durable.
    Sync,
    /// A machine reports.
    Fact,
    /// A high watermark moves.
    Watermark,
    /// A replica begins to lead, to follow, or to stand for election.
    Stand(Box<Stand>),
    /// A replica has more or fewer records, or knows more of them to be committed.
    Extent(Box<Stand>),
    /// A fault strikes.
    Fault,
    /// A fault is over.
    Mended,
    /// A process ends.
    Down,
    /// A process begins.
    Boot,
    /// A client begins an operation, or asks.
    Ask,
    /// A client was told that an operation is done.
    Ack,
    /// A client was told that it never will be.
    Refused,
    /// A client does not know.
    Unknown,
    /// Anything else.
    Note,
}

impl Kind {
    /// Whether it belongs into a short telling.
    pub fn is_telling(&self) -> bool {
        use Kind::*;
        let is_detail = matches!(self, Pop | Take | Send { .. } | Submit | Disk | Watermark | Note);
        !is_detail && !matches!(self, Extent(_))
    }
}

/// A line of a story.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Line {
    /// When.
    pub at: Nanos,
    /// What it is about.
    pub kind: Kind,
    /// Who.
    pub actor: Actor,
    /// What.
    pub text: String,
}

impl fmt::Display for Actor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Actor::World => write!(f, "world"),
            Actor::Node(n) => write!(f, "node {n}"),
            Actor::Client(n) => write!(f, "client {n}"),
        }
    }
}

impl fmt::Display for Line {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (ms, us) = (self.at / MS, self.at % MS / 1000);
        let actor = self.actor.to_string();
        write!(f, "{ms:>8}.{us:03} ms  {actor:<10} {}", self.text)
    }
}

impl World {
    /// From now on, everything that happens is written down.
    pub fn begin_story(&mut self) {
        self.story.get_or_insert_default();
        self.ledger.diary.get_or_insert_default();
    }

    /// Adds a line to the story, if one is written.
    pub fn tell(&mut self, actor: Actor, text: impl FnOnce() -> String) {
        self.tell_as(Kind::Note, actor, text);
    }

    /// Adds a line that is about something.
    pub fn tell_as(&mut self, kind: Kind, actor: Actor, text: impl FnOnce() -> String) {
        if let Some(story) = &mut self.story {
            story.push(Line { at: self.now, kind, actor, text: text() });
        }
    }

    /// Adds an event of the heap to the hash.
    pub(super) fn trace(&mut self, what: WorldEvent) {
        let (kind, a, b) = match what {
            WorldEvent::Turn { node, life } => (1, node.into(), life.into()),
            WorldEvent::Timer { node, life } => (2, node.into(), life.into()),
            WorldEvent::Disk { node, life, lane } => {
                (3 + lane as u64, u64::from(node), u64::from(life))
            }
            WorldEvent::Inward { conn } => (6, conn.0, 0),
            WorldEvent::Take { conn } => (7, conn.0, 0),
            WorldEvent::Wire { conn } => (15, conn.0, 0),
            WorldEvent::Outward { conn } => (8, conn.0, 0),
            WorldEvent::Client { client } => (9, client.into(), 0),
            WorldEvent::Restart { node, life } => (10, node.into(), life.into()),
            WorldEvent::Doom { node, life } => (13, node.into(), life.into()),
            WorldEvent::Work { node, life } => (14, node.into(), life.into()),
            WorldEvent::Strike { n } => (11, n.into(), 0),
            WorldEvent::Mend { n } => (12, n.into(), 0),
            WorldEvent::Store { number } => (16, number, 0),
            WorldEvent::Mirror => (0, 0, 0),
        };
        self.hash.number(self.now);
        self.hash.number(kind << 56 | b << 40 ^ a);
        self.tell_as(Kind::Pop, Actor::World, || what.to_string());
    }
}

/// Adds whatever goes through the seam to a hash, with file names and arguments, without memory of its own.
pub fn add(hash: &mut Digest, value: &impl Traced) {
    let mut ink = TraceHasher { hash, drops: [0; INK_BYTES], used: 0 };
    encode(value, &mut ink);
    ink.dry();
}

/// Bytes of small pieces that are hashed together.
const INK_BYTES: usize = 96;

/// A trace on its way into a hash.
struct TraceHasher<'a> {
    hash: &'a mut Digest,
    drops: [u8; INK_BYTES],
    used: usize,
}

impl Sink for TraceHasher<'_> {
    #[inline]
    fn put(&mut self, bytes: &[u8]) {
        if self.used + bytes.len() > INK_BYTES {
            self.dry();
        }
        // Most pieces are tags and small numbers.
        if let [byte] = bytes {
            self.drops[self.used] = *byte;
            self.used += 1;
            return;
        }
        match self.drops.get_mut(self.used..self.used + bytes.len()) {
            Some(room) => {
                room.copy_from_slice(bytes);
                self.used += bytes.len();
            }
            None => self.hash.bytes(bytes),
        }
    }
}

impl TraceHasher<'_> {
    fn dry(&mut self) {
        if self.used > 0 {
            self.hash.bytes(&self.drops[..self.used]);
            self.used = 0;
        }
    }
}

impl fmt::Display for WorldEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            WorldEvent::Turn { node, .. } => write!(f, "event loop of node {node}"),
            WorldEvent::Timer { node, .. } => write!(f, "timer of node {node}"),
            WorldEvent::Disk { node, .. } => write!(f, "disk of node {node}"),
            WorldEvent::Inward { conn } => write!(f, "delivery to the node on {conn}"),
            WorldEvent::Take { conn } => write!(f, "send buffer of {conn}"),
            WorldEvent::Wire { conn } => write!(f, "delivery between nodes on {conn}"),
            WorldEvent::Outward { conn } => write!(f, "delivery to the client on {conn}"),
            WorldEvent::Client { client } => write!(f, "timer of client {client}"),
            WorldEvent::Restart { node, .. } => write!(f, "restart of node {node}"),
            WorldEvent::Doom { node, .. } => write!(f, "scheduled crash of node {node}"),
            WorldEvent::Work { node, .. } => write!(f, "worker of node {node}"),
            WorldEvent::Strike { n } => write!(f, "start of fault {n}"),
            WorldEvent::Store { .. } => write!(f, "object store"),
            WorldEvent::Mirror => write!(f, "mirror"),
            WorldEvent::Mend { n } => write!(f, "end of fault {n}"),
        }
    }
}

/// Whether an operation that succeeds makes something durable.
pub fn makes_durable(op: &DiskOp) -> bool {
    matches!(op.kind, OpKind::Sync { .. } | OpKind::Write { sync: true, .. })
}
