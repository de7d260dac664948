//! The seam: everything that goes into the machine, and everything that comes out.
//!
//! The brain of the broker is a value. An [`Event`] and a [`Now`] go in, effects come out in a lent
//! [`Outbox`]; nothing here calls anybody back. Production's adapters and the simulator's world move
//! what is listed on this page, and nothing else, so that order, half-open connections, bad framing and
//! lost completions are inside the simulation.

pub mod source;
pub mod store;

pub use crate::auth::confidence::{Hidden, Outcomes};
use crate::auth::renewal::Renewal;
pub use crate::base::{ConnId, FairQueue, ListenerId};
use crate::config::connections::ConnectionLimits;
use crate::validation::{Check, Unfit};
use bytes::{Bytes, BytesMut};
use smallvec::SmallVec;
use sordini_log::clean::{Output, Task};
pub use sordini_log::disk::{Completion, Disk, DiskError, DiskErrorKind, DiskOp, DiskResult};
pub use sordini_log::disk::{Done, FileName};
pub use sordini_log::{Generation, LogId, Mono, Now, Offset, Wall};
pub use sordini_raft::NodeId;
use sordini_wire::batch::Batch;
use source::{SourceCompletion, SourceOp};
use std::fmt;
use std::net::SocketAddr;
use store::{StoreCompletion, StoreOp};

/// Which of the two connections to another node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lane {
    /// For what must not wait.
    Words,
    /// For record batches.
    Records,
}

/// Why a connection ended, from either side.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs)] // a variant says what its fields are
pub enum CloseReason {
    /// The peer closed it, or its reset arrived.
    Peer,
    /// Reading or writing failed; the system's words.
    Error(String),
    /// The machine asked for it: bad framing, a refused request, a limit. For people.
    Refused(String),
    /// File bytes of a response could not be read or were not what they should be.
    BadFile,
    /// The process is shutting down.
    Shutdown,
    /// Nothing came or went for too long, and nothing was owed.
    Idle,
}

/// Everything that can happen to the machine.
#[derive(Clone, Debug)]
#[allow(missing_docs)] // a variant says what its fields are
pub enum Event {
    /// The first event of a life: start recovery. The data directory is locked and otherwise untouched.
    Boot,
    /// A connection was accepted.
    Opened { conn: ConnId, listener: ListenerId, peer: SocketAddr },
    /// Whoever has opened a connection has shown a certificate of this subject (RFC 2253). It comes
    /// before any bytes.
    Certified { conn: ConnId, subject: String },
    /// Somebody's public keys (RFC 7517): on this listener, tokens that he has signed say who it
    /// is.
    Keys { listener: ListenerId, keys: Bytes },
    /// The secrets of the configuration have changed.
    Secrets(Box<Renewal>),
    /// What came of a [`NetOp::Dial`]: a connection, or none.
    Dialled { node: NodeId, lane: Lane, conn: Option<ConnId> },
    /// Bytes arrived, in pieces of any size. Reading goes on until [`NetOp::ReadOff`]. What a
    /// network thread has read by then still arrives, as it does after [`NetOp::Close`]: one read,
    /// or a bounded part of the frame that [`NetOp::Expect`] announced.
    Bytes { conn: ConnId, bytes: BytesMut },
    /// So many more bytes of what was given to [`NetOp::Send`] are in the kernel's hands.
    Sent { conn: ConnId, bytes: u64 },
    /// The connection is gone; nothing more comes of it. Also follows a [`NetOp::Close`].
    Closed { conn: ConnId, why: CloseReason },
    /// A file part of a response could not be read, or was not what it should be.
    FileFailed { log: LogId, generation: Generation, slice: FileSlice, error: DiskError },
    /// A disk operation was answered.
    Disk(Completion),
    /// The object store has responded.
    Store(Box<StoreCompletion>),
    /// A mirror's source has responded, or its credentials were read or stored.
    Source(Box<SourceCompletion>),
    /// A [`Job::Check`] is done: the batch as its log is to have it.
    Checked { log: LogId, number: u32, result: Result<Batch, Unfit> },
    /// A [`Job::Compact`] is done.
    Compacted { number: u64, output: Result<Output, DiskError> },
    /// Somebody wants a checkpoint that has all that came before, however empty the journal is.
    Checkpoint,
    /// The file system of the data directory has this size now, in bytes.
    DiskSize(u64),
    /// Finish what is under way, refuse what is new; [`Fact::Drained`] says when it is over.
    Shutdown,
    /// The deadline came, or nothing did.
    Tick,
}

/// A piece of a segment file: whole record batches.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileSlice {
    /// Which file, and whose it must still be.
    pub file: FileName,
    /// First byte.
    pub at: u64,
    /// Number of bytes.
    pub len: u32,
    /// Offset of the first record.
    pub base: Offset,
    /// Offset after the last one.
    pub next: Offset,
}

/// A piece of a response.
#[derive(Clone, Debug)]
#[allow(missing_docs)] // a variant says what its fields are
pub enum Part {
    /// Bytes in memory.
    Memory(Bytes),
    /// The same, and nobody else may see them.
    Secret(Hidden),
    /// Record batches that the adapter reads when their turn to be sent comes. Every batch's CRC is
    /// checked between the read and the send; a bad one closes the connection and comes back as
    /// [`Event::FileFailed`].
    File { log: LogId, generation: Generation, slice: FileSlice },
}

impl Part {
    /// Length in bytes.
    pub fn len(&self) -> u64 {
        match self {
            Part::Memory(b) | Part::Secret(Hidden(b)) => b.len() as u64,
            Part::File { slice, .. } => u64::from(slice.len),
        }
    }

    /// Whether there is nothing to send.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

/// What is sent over a connection in one go: one response frame, its length prefix included.
#[derive(Clone, Debug, Default)]
pub struct Body {
    /// The pieces, in order.
    pub parts: SmallVec<[Part; 2]>,
}

impl Body {
    /// Total length in bytes.
    pub fn len(&self) -> u64 {
        self.parts.iter().map(Part::len).sum()
    }

    /// Whether there is nothing to send.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

impl Body {
    /// All of it in one piece, if it is in memory.
    pub fn joined(self) -> Option<Bytes> {
        let mut all = BytesMut::new();
        for part in self.parts {
            let Part::Memory(bytes) = part else { return None };
            all.extend_from_slice(&bytes);
        }
        Some(all.freeze())
    }
}

impl Body {
    /// The same, and no trace shows what is in memory.
    pub fn secret(mut self) -> Body {
        for part in &mut self.parts {
            if let Part::Memory(bytes) = part {
                *part = Part::Secret(Hidden(std::mem::take(bytes)));
            }
        }
        self
    }
}

impl From<Bytes> for Body {
    fn from(bytes: Bytes) -> Body {
        Body { parts: SmallVec::from_iter([Part::Memory(bytes)]) }
    }
}

/// What the machine asks of the network.
#[derive(Clone, Debug)]
#[allow(missing_docs)] // a variant says what its fields are
pub enum NetOp {
    /// Queue a response. Responses of one connection leave in this order.
    Send { conn: ConnId, body: Body },
    /// So many more bytes of a frame are under way on this connection: room for them in one buffer saves a copy.
    /// It counts from the last [`Event::Bytes`]. The network bounds the sum of such frames.
    Expect { conn: ConnId, bytes: u32 },
    /// Stop reading from this connection.
    ReadOff { conn: ConnId },
    /// Read on.
    ReadOn { conn: ConnId },
    /// Send what is queued, then close.
    Close { conn: ConnId, why: CloseReason },
    /// Connect to another node of the cluster; [`Event::Dialled`] follows.
    Dial { node: NodeId, lane: Lane },
    /// The nodes of the cluster have changed.
    Peers(Box<PeerAddresses>),
    /// Start to accept connections of other nodes.
    ListenToPeers,
    /// Start to accept connections of clients.
    Listen,
    /// Enforce these limits on new client connections.
    Limit(Box<ConnectionLimits>),
    /// Stop to accept connections.
    Deafen,
    /// Memory for requests is short, or no longer. While it is, a client's read outside an
    /// announced frame has at most [`RATIONED_READ_BYTES`], and no read keeps spare room.
    Ration(bool),
}

/// Enough for a heartbeat or a small batch, and little enough for thousands of connections.
pub const RATIONED_READ_BYTES: usize = 2 << 10;

/// Whom the network dials, and whose certificates it accepts on the peer port.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PeerAddresses {
    /// The `host:port` of each node, this one included.
    pub nodes: std::collections::BTreeMap<NodeId, String>,
    /// The hosts of nodes that may join.
    pub expected_hosts: Vec<String>,
}

/// Work that would keep everybody waiting. It needs nothing but what is in it, so any thread will
/// do.
#[derive(Clone, Debug)]
#[allow(missing_docs, clippy::large_enum_variant)] // a variant says what its fields are; moved once
pub enum Job {
    /// A look at the records of a batch for this log. No other such job has its number.
    Check { log: LogId, number: u32, check: Check, conn: ConnId },
    /// A piece of a segment, for the cleaning with this number.
    Compact { number: u64, task: Task },
}

impl Job {
    /// Does it, which takes up to some seconds.
    pub fn run(self) -> Event {
        match self {
            Job::Check { log, number, check, .. } => {
                Event::Checked { log, number, result: check.run() }
            }
            Job::Compact { number, task } => Event::Compacted { number, output: task.run() },
        }
    }

    /// Its owner and its cost in a [`FairQueue`]. All compaction counts as one connection.
    pub fn share(&self) -> (Option<ConnId>, u32) {
        const COMPACT_NS: u32 = 20_000_000;
        match self {
            Job::Check { check, conn, .. } => {
                (Some(*conn), u32::try_from(check.expected_ns()).unwrap_or(u32::MAX).max(1))
            }
            Job::Compact { .. } => (None, COMPACT_NS),
        }
    }

    /// How long it is expected to take, ns; as long as it likes where no client waits for it.
    pub fn expected_ns(&self) -> u64 {
        match self {
            Job::Check { check, .. } => check.expected_ns(),
            Job::Compact { .. } => u64::MAX,
        }
    }
}

/// What happened inside, typed, for logs, metrics and the simulator's checks. Nothing decides by them.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs)] // a variant says what its fields are
pub enum Fact {
    /// Recovery is over: what was found.
    Recovered { boot: u64, logs: u64, groups: u64, replayed_bytes: u64 },
    /// Something that an operator must know; see the text.
    Warning(String),
    /// The process must end now with this error, before anything else is sent or written.
    Fatal(String),
    /// Nothing is under way any more; the process may end.
    Drained,
    /// A topic's partition was created.
    PartitionCreated { topic: String, partition: i32, log: LogId },
    /// A log was deleted.
    PartitionDeleted { log: LogId },
    /// This node leads a log from now on, in this epoch, or none of its epochs any more.
    Leads { log: LogId, epoch: Option<u32> },
    /// A log's high watermark moved.
    HighWatermark { log: LogId, offset: u64 },
    /// The node refuses writes (true) or takes them again (false), because of free disk space.
    ReadOnly(bool),
    /// A range of a log could not be read.
    Faulty { log: LogId, from: Offset, to: Offset },
    /// It can be read again: another node had it.
    Mended { log: LogId, from: Offset, to: Offset },
    /// A client did something that the log should mention.
    Client { conn: ConnId, what: String },
    /// A token named a key that the listener's key set lacks, so the set may be out of date.
    UnknownKey { listener: ListenerId },
    /// A shutdown waits for the stop lease, for this reason. The node goes on serving.
    StopDelayed(String),
    /// That wait is over, and the shutdown begins.
    StopResumed { is_granted: bool },
}

/// Effects of a step: lent by the loop, drained by it, reused.
#[derive(Clone, Debug, Default)]
pub struct Outbox {
    /// For the disk.
    pub disk: Vec<DiskOp>,
    /// For the network.
    pub net: Vec<NetOp>,
    /// For the workers.
    pub jobs: Vec<Job>,
    /// For the object store.
    pub store: Vec<StoreOp>,
    /// For the sources of mirrors.
    pub source: Vec<SourceOp>,
    /// For whoever watches.
    pub facts: Vec<Fact>,
}

/// The broker of one shard, or whatever else is driven like one.
pub trait Machine {
    /// Takes one event. Effects are appended to `out`.
    fn step(&mut self, now: Now, event: Event, out: &mut Outbox);
    /// Closes the open journal group if none is in flight; called once at the end of each turn.
    fn flush(&mut self, now: Now, out: &mut Outbox);
    /// When the machine wants a [`Event::Tick`] if nothing else happens.
    fn deadline(&self) -> Option<Mono>;
    /// Whether a request of this connection waits for its response, or another node is accepted on
    /// it. The network closes such a connection neither as idle nor to make room.
    fn owes(&self, _conn: ConnId) -> bool {
        false
    }
    /// What came of things that were said in confidence since the last call; see [`Outcomes`].
    fn confided(&mut self) -> Outcomes {
        Outcomes::default()
    }
    /// Whether the next frame of this connection is no request, but a token said in confidence.
    fn expects_token(&self, _conn: ConnId) -> bool {
        false
    }
}

/// Where network operations go.
pub trait Net {
    /// Takes all operations out of `ops`.
    fn submit(&mut self, ops: &mut Vec<NetOp>);
}

/// Where jobs go. Each comes back as the event that [`Job::run`] gives, in any order. Those that
/// wait take turns by [`Job::share`].
pub trait Workers {
    /// Takes all jobs out of `jobs`.
    fn submit(&mut self, jobs: &mut Vec<Job>);
}

/// What carries out the effects of a turn.
pub struct Adapters<'a, N, D, W> {
    /// The network.
    pub net: &'a mut N,
    /// The disk.
    pub disk: &'a mut D,
    /// Threads that do long work.
    pub workers: &'a mut W,
}

/// One turn of the loop, the same in production and in the simulator: a bounded number of events,
/// one flush, then all effects. `idle` says that no further event waits.
///
/// Facts stay in `out` for the caller, who must look for [`Fact::Fatal`] *before* the effects of
/// this turn reach anybody: on a fatal fact nothing is submitted and false comes back. Requests to the
/// object store and to sources stay there too, since only some callers have one.
pub fn turn<M: Machine>(
    machine: &mut M,
    now: Now,
    events: &mut impl Iterator<Item = Event>,
    idle: bool,
    adapters: Adapters<'_, impl Net, impl Disk, impl Workers>,
    out: &mut Outbox,
) -> bool {
    for event in events {
        machine.step(now, event, out);
    }
    machine.flush(now, out);
    if out.facts.iter().any(|f| matches!(f, Fact::Fatal(_))) {
        out.disk.clear();
        out.net.clear();
        out.jobs.clear();
        out.store.clear();
        out.source.clear();
        return false;
    }
    // The disk works while responses are sent, unless it may block this thread.
    if idle {
        adapters.net.submit(&mut out.net);
        adapters.disk.submit(&mut out.disk, true);
    } else {
        adapters.disk.submit(&mut out.disk, false);
        adapters.net.submit(&mut out.net);
    }
    adapters.workers.submit(&mut out.jobs);
    true
}

impl fmt::Display for ConnId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "connection {}", self.0)
    }
}

// These move by value through queues and channels, at least once per request each: a variant that grows must be boxed or
// say here why it is worth the copies. (Sizes in bytes; those of the disk are in its room.)
const _: () = {
    assert!(size_of::<Now>() <= 24);
    assert!(size_of::<Event>() <= 128);
    assert!(size_of::<Part>() <= 96);
    assert!(size_of::<Body>() <= 208);
    assert!(size_of::<NetOp>() <= 216);
    assert!(size_of::<Fact>() <= 40);
    assert!(size_of::<Outbox>() <= 144);
};
