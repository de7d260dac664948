//! What passes between the machine's thread and the owner of a connection. Both directions keep
//! their order.

use crate::conn::{Conn, Origin};
use crate::dialler::Dial;
use crate::outflow::Want;
use crate::system::Detached;
use crate::unfinished::Progress;
use crate::waker::FileReply;
use sordini_core::seam::{ConnId, Event, Fact, Lane, ListenerId, NetOp, NodeId};
use std::io;
use std::net::{IpAddr, SocketAddr};

/// To the owner of connections.
#[allow(clippy::large_enum_variant)] // most are `Op`, and boxing costs an allocation per response
pub(crate) enum Command {
    /// An operation of the machine on this connection.
    Op(ConnId, NetOp),
    /// Take over an incoming connection.
    Adopt(ConnId, Arrival),
    /// Connect to another node.
    Dial(ConnId, Dial),
    /// The machine has processed so many more reads. The operations of that turn follow.
    Seen(usize),
    /// The answer to [`Note::Idle`].
    Idle { conn: ConnId, is_owed: bool },
    /// Close a connection at once, even during its TLS handshake.
    Evict(ConnId),
    /// Close every connection once its queue is written, and report [`Note::Flushed`].
    CloseAll,
    /// [`NetOp::Ration`].
    Ration(bool),
}

/// An incoming connection.
pub(crate) struct Arrival {
    pub stream: Detached,
    pub listener: ListenerId,
    pub peer: SocketAddr,
    /// It comes from this process, so it has no TLS and counts against no listener's limits.
    pub is_visitor: bool,
}

/// From the owner of connections.
#[derive(Default)]
pub(crate) struct Reports {
    pub events: Vec<Event>,
    pub notes: Vec<Note>,
    /// How many of the events are reads, which [`Command::Seen`] must acknowledge.
    pub reads: usize,
}

/// For the machine's thread, but not for the machine.
pub(crate) enum Note {
    /// A socket is closed.
    Left { conn: ConnId, origin: Origin, ip: IpAddr },
    /// An attempt to connect has ended.
    Dialled { node: NodeId, lane: Lane, error: Option<io::Error> },
    /// A TLS client has no acceptable certificate, for this reason.
    Uncertified(std::net::SocketAddr, String),
    /// The idle timeout has passed. Does the machine owe this connection a response?
    Idle(ConnId),
    /// An announced frame has grown, paused or ended.
    Progress(ConnId, Progress),
    /// A response needs file bytes. They go from the disk straight to the connection's thread.
    Read(Want, FileReply),
    /// About a connection that the machine does not know.
    Fact(Fact),
    /// The answer to [`Command::CloseAll`].
    Flushed,
}

impl Reports {
    pub fn is_empty(&self) -> bool {
        self.events.is_empty() && self.notes.is_empty()
    }

    /// Moves everything to the end of `events` and `notes`; returns the number of reads.
    pub fn take(&mut self, events: &mut Vec<Event>, notes: &mut Vec<Note>) -> usize {
        events.append(&mut self.events);
        notes.append(&mut self.notes);
        std::mem::take(&mut self.reads)
    }

    /// Reports the bytes written since the last call.
    pub fn sent(&mut self, id: ConnId, conn: &mut Conn) {
        if conn.sent > 0 {
            self.events.push(Event::Sent { conn: id, bytes: std::mem::take(&mut conn.sent) });
        }
    }

    /// Reports the state of an announced frame, if there is or just was one.
    pub fn progress(&mut self, id: ConnId, conn: &mut Conn) {
        let bytes = conn.inflow.unfinished();
        if std::mem::replace(&mut conn.is_unfinished, bytes > 0) || bytes > 0 {
            let progress = Progress { bytes, peer: conn.peer, is_reading: conn.reading };
            self.notes.push(Note::Progress(id, progress));
        }
    }
}
