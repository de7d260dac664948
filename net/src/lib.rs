//! Sockets, timers and the loop that turns the machine.
//!
//! This crate moves bytes between sockets and the machine of `sordini-core`, and knows nothing of what they mean:
//! framing, order of responses, back-pressure and limits of memory are the machine's. What is decided here:
//!
//! - **One machine thread.** [`run`] is the whole life of a shard: it accepts connections and turns
//!   the machine ([`drive()`] for who brings a runtime along). What would keep everybody waiting
//!   for long, the machine gives away as jobs, and worker threads do them.
//! - **Network threads.** Each connection belongs to one of [`Options::network_threads`], which
//!   reads, writes and encrypts for it. Events and operations cross in one batch per turn. With
//!   none (inline mode), the machine's thread runs the same code and saves two wake-ups a request.
//! - **Read credits.** A connection is read again only once the machine has processed its last
//!   read, except within a frame that the machine has announced. So at most 512 KiB arrive after
//!   `ReadOff` or `Close`, and a stalled machine stops all reading.
//! - **Bounded memory.** A connection at rest has no buffer. One that is read from has what has arrived, one that is
//!   written to has what the machine sent, and of file bytes two chunks. A peer that does not read, does not
//!   write, or sends half a frame costs that much and nobody else's time, and is closed after a while.
//! - **The disk is a stranger.** Whoever composes the program lends it as a [`Host`], together with the clock.
//!
//! | modules | what |
//! |---|---|
//! | `drive`, `alarm`, `waker` | the loop, its sleep, and what wakes it |
//! | `network` | the machine thread's part: connection ids, limits of the whole broker, routing |
//! | `listen`, `acceptor`, `admission`, `peer_port` | incoming connections and their limits |
//! | `dialler`, `resolver` | outgoing connections |
//! | `unfinished`, `tls_gate` | the bounds on incomplete requests, and on decrypted records |
//! | `threads`, `messages` | the network threads, and what passes between them and `network` |
//! | `conns`, `window` | the connections of one thread, and its read credits |
//! | `conn`, `inflow`, `outflow` | one connection and its two directions |
//! | `pipe`, `tls` | a socket with or without encryption |
//! | `workers` | the pools for jobs |
//! | `store`, `source` | requests to the object store, and to the sources of mirrors |
//! | `system` | what all of it stands on: tokio, or tokio simulated |
//! | `os` | the calls that only Linux has |

mod acceptor;
mod admission;
mod alarm;
mod conn;
mod conns;
mod dialler;
mod drive;
mod inflow;
mod line;
mod listen;
mod messages;
mod network;
mod os;
mod outflow;
mod peer_port;
mod pipe;
mod resolver;
mod source;
mod store;
mod system;
mod threads;
mod tls;
mod tls_gate;
mod unfinished;
mod waker;
mod window;
mod workers;

pub use drive::drive;
pub use listen::listen;
pub use peer_port::peer_descriptors;
pub use source::{SourceReply, Sources};
pub use store::{ObjectStore, StoreReply};
#[cfg(madsim)]
pub use system::Environment;
pub use system::Listeners;
pub use tls::{ClientTls, ServerTls, VERSION_1_CERTIFICATE};
pub use waker::{LoopWaker, ShutdownDelay};

use bytes::Bytes;
use sordini_core::seam::{Completion, Disk, DiskError, Fact, FileSlice, ListenerId, NodeId, Now};
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;
use thiserror::Error;

/// Answer to [`Host::read`]: whole checked batches, or why there are none.
pub type ReadReply = Box<dyn FnOnce(Result<Bytes, DiskError>) + Send>;

/// What the loop needs of the world besides sockets; the composition root has it.
///
/// Whenever a completion or an answer is ready, from whichever thread, [`LoopWaker::ring`] must follow
/// (the answer of [`Host::read`] rings by itself).
pub trait Host {
    /// The disk that the machine's operations go to.
    type Disk: Disk;

    /// Both clocks, and the free space. Called once a turn.
    fn now(&mut self) -> Now;

    /// The disk.
    fn disk(&mut self) -> &mut Self::Disk;

    /// Adds the disk's completions that have come to the end of `into`.
    fn completions(&mut self, into: &mut Vec<Completion>);

    /// Reads whole record batches from the start of `slice` on and checks the CRC of each: about `len` bytes of
    /// them, at least one batch, nothing beyond the slice. `reply` may be called on any thread; dropping it
    /// counts as a failure.
    fn read(&mut self, slice: &FileSlice, len: u32, reply: ReadReply);

    /// Something that happened, for logs and metrics. A [`Fact::Fatal`] also ends the loop.
    fn fact(&mut self, fact: Fact);

    /// A TLS client has shown no acceptable certificate. The machine never sees its connection.
    fn certificate_refused(&mut self, _peer: std::net::SocketAddr, _why: &str) {}

    /// The adapter for the sources of mirrors, for one run of the loop. Without one, every request
    /// to a source fails.
    fn sources(&mut self) -> Option<Box<dyn Sources>> {
        None
    }
}

/// What may be chosen.
#[derive(Clone, Debug)]
pub struct Options {
    /// Threads for sockets and TLS, named `network-N`. With 0, the machine's thread does their
    /// work; madsim supports nothing else.
    pub network_threads: usize,
    /// The most threads of each pool of workers; each pool has at least one, and a limit of its own.
    pub worker_threads: usize,
    /// Where the other nodes of the cluster listen for each other, each as `host:port`.
    pub peers: BTreeMap<NodeId, String>,
    /// The hosts that a peer's certificate may name. The loop keeps them up to date.
    pub peer_hosts: std::sync::Arc<std::sync::RwLock<Vec<String>>>,
    /// How they are spoken to, if that is encrypted.
    pub peer_tls: Option<ClientTls>,
    /// Listeners that speak TLS, and how; the others do not.
    pub tls: BTreeMap<ListenerId, ServerTls>,
    /// Sockets that are open at once. Clients get what [`peer_descriptors`] leaves, and further
    /// ones wait until one closes. The machine may set lower limits for them.
    pub connections_max: usize,
    /// Connections from one address that are open at once, until the machine sets its limits; one
    /// more is closed at once.
    pub connections_per_ip_max: u32,
    /// How long an open connection may neither send nor take anything while the machine owes it no answer, before it is
    /// closed (Kafka: `connections.max.idle.ms`); none is for ever. It does not apply to peers.
    pub idle_max: Option<Duration>,
    /// Bytes of requests that are not whole yet, of all connections together (about: long requests count). Beyond it
    /// the connection that is silent longest within a request is closed.
    pub unfinished_bytes_max: u64,
    /// Bytes in the TLS buffers of all paused connections. Beyond it, long requests are not begun.
    pub tls_bytes_max: u64,
    /// How long a closing connection may go without taking bytes that are queued for it.
    pub linger: Duration,
    /// How long an orderly end may take.
    pub grace: Duration,
    /// Events that one turn takes, about.
    pub turn_events_max: usize,
    /// File bytes that are read at once for one connection.
    pub file_chunk_bytes: u32,
    /// File bytes in memory for all connections together, before chunks get small and are no longer read ahead.
    pub file_bytes_max: u64,
    /// Whether SIGTERM and SIGINT mean the orderly end. Another one that comes 1 s after the first or later ends at once.
    pub signals: bool,
    /// The object store of tiered storage. Without one, every request to it is refused.
    pub store: Option<std::sync::Arc<dyn ObjectStore>>,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            network_threads: 0,
            worker_threads: 1,
            peers: BTreeMap::new(),
            peer_hosts: Default::default(),
            peer_tls: None,
            tls: BTreeMap::new(),
            connections_max: 16_384,
            connections_per_ip_max: u32::MAX,
            idle_max: Some(Duration::from_secs(600)),
            unfinished_bytes_max: 256 << 20,
            tls_bytes_max: 32 << 20,
            linger: Duration::from_secs(5),
            grace: Duration::from_secs(30),
            turn_events_max: 256,
            file_chunk_bytes: 512 << 10,
            file_bytes_max: 64 << 20,
            signals: true,
            store: None,
        }
    }
}

/// How the loop ended, if nothing went wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exit {
    /// In order: the machine had nothing under way any more.
    Drained,
    /// [`Options::grace`] was over before the machine was drained. What was acknowledged before it was on disk
    /// (`flush=relaxed`) may be lost by it.
    GraceOver,
    /// Another signal came before the machine was drained, at least 1 s after the first. The same may be lost.
    Insisted,
}

/// Why the loop could not start or had to end.
#[derive(Debug, Error)]
pub enum NetError {
    /// An address cannot be had.
    #[error("cannot listen on {addr}: {source}; {remedy}")]
    Bind {
        /// The address.
        addr: SocketAddr,
        /// The system's words.
        source: io::Error,
        /// What to do.
        remedy: &'static str,
    },
    /// A runtime, its thread, its timers or its signals could not be set up.
    #[error("cannot set up threads, sockets, timers and signals: {0}")]
    Runtime(io::Error),
    /// A network thread has panicked, and its connections are lost.
    #[error("the thread {name} panicked: {message}")]
    Panicked {
        /// The thread's name.
        name: String,
        /// The panic's message.
        message: String,
    },
    /// The machine said that it must not go on ([`Fact::Fatal`]).
    #[error("{0}")]
    Fatal(String),
}

/// Boots `machine` and turns it until it is drained after a signal or [`LoopWaker::shutdown`], on the calling
/// thread. Connections are accepted once the machine asks for them.
///
/// On a fatal fact nothing more is sent, and the process must end.
#[cfg(not(madsim))]
pub fn run<M: sordini_core::seam::Machine, H: Host>(
    machine: &mut M,
    host: &mut H,
    listeners: Listeners,
    waker: LoopWaker,
    options: Options,
) -> Result<Exit, NetError> {
    alarm::runtime()?.block_on(drive(machine, host, listeners, waker, options))
}
