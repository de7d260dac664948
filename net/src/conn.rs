//! One connection: its socket, its two flows, and where it is in its life.

use crate::Options;
use crate::inflow::{Got, Inflow};
use crate::outflow::{Flow, Outflow};
use crate::pipe::Pipe;
use crate::tls_gate::Passage;
use crate::waker::SocketWaker;
use sordini_core::seam::{CloseReason, ListenerId, Mono};
use std::hash::Hasher;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use tokio::io::AsyncWrite;

/// How long the peer may take to close its side once we have closed ours. What it sends meanwhile is thrown away: to
/// close with unread bytes would reset the connection, and the peer might lose our last answer.
const FAREWELL: Duration = Duration::from_secs(1);

/// How long a client may take for its handshake.
const GREETING: Duration = Duration::from_secs(10);

/// How long a connection to the peer port may be idle, unless the machine knows its node.
const STRANGER_IDLE: Duration = Duration::from_secs(10);

/// How far reading may run ahead of the machine within an announced frame, in bytes.
const READ_AHEAD_BYTES: usize = 256 << 10;

/// A connection.
pub(crate) struct Conn {
    stream: Pipe,
    waker: Waker,
    /// The same waker, to tell it that it was heard.
    pub socket: Arc<SocketWaker>,
    pub peer: SocketAddr,
    pub origin: Origin,
    pub inflow: Inflow,
    pub outflow: Outflow,
    /// The machine wants to read.
    pub reading: bool,
    /// Bytes read that the machine has not processed yet.
    pub unseen: usize,
    /// A read was put off until the machine has processed those.
    pub awaits_credit: bool,
    /// Whether it was last reported to be within an announced frame.
    pub is_unfinished: bool,
    /// Its place at the TLS gate, and the bytes that it is charged there.
    pub passage: Passage,
    pub tls_charge: usize,
    /// It is in the line of those that the loop will look at.
    pub in_line: bool,
    /// Bytes written that the machine has not been told of.
    pub sent: u64,
    pub life: Life,
    /// When bytes last went either way in this part of its life, or the machine still owed it an answer.
    pub moved: Mono,
    /// Its place among those that the loop's patience ends with: not after [`Conn::until`]. None if that is never.
    pub watched: Option<Mono>,
}

/// How a connection came to be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    /// Through this listener.
    Accepted(ListenerId),
    /// From a client in this process.
    Visitor,
    /// To another node.
    Dialled,
}

/// Where a connection is in its life.
#[derive(Debug)]
pub(crate) enum Life {
    /// The two sides agree on how to encrypt; the machine knows nothing of it yet.
    Greeting(ListenerId),
    /// In use.
    Open,
    /// The machine has asked for the end; what is queued goes out first.
    Closing(CloseReason),
    /// Our side is closed, the machine has been told; the peer may close its own.
    Farewell,
}

/// What became of a connection when it was looked at.
pub(crate) enum Outcome {
    /// It waits for its socket, a file or the machine.
    Rests,
    /// There is more to do: it gets in line again.
    Again,
    /// Our side was just closed for this reason.
    Closed(CloseReason),
    /// It is gone for this reason.
    Gone(CloseReason),
}

impl Conn {
    pub fn new(
        stream: Pipe,
        peer: SocketAddr,
        origin: Origin,
        socket: Arc<SocketWaker>,
        now: Mono,
    ) -> Conn {
        Conn {
            stream,
            waker: Waker::from(socket.clone()),
            socket,
            peer,
            origin,
            inflow: Inflow::default(),
            outflow: Outflow::default(),
            reading: true,
            unseen: 0,
            awaits_credit: false,
            is_unfinished: false,
            passage: Passage::Outside,
            tls_charge: 0,
            in_line: false,
            sent: 0,
            life: Life::Open,
            moved: now,
            watched: None,
        }
    }

    /// When patience with it ends, if nothing moves; none is never.
    pub fn until(&self, options: &Options) -> Option<Mono> {
        match self.life {
            Life::Greeting(_) => Some(self.moved + GREETING),
            Life::Open => match self.origin {
                // The machine notices a peer that has stalled.
                Origin::Dialled => None,
                Origin::Accepted(ListenerId::PEERS) => Some(self.moved + STRANGER_IDLE),
                _ => options.idle_max.map(|idle| self.moved + idle),
            },
            Life::Closing(_) => Some(self.moved + options.linger),
            Life::Farewell => Some(self.moved + FAREWELL),
        }
    }

    /// Whether there is something that the loop or the disk has not done yet.
    pub fn is_busy(&self) -> bool {
        self.in_line
            || self.unseen > 0
            || self.outflow.is_reading()
            || self.passage == Passage::Waiting
    }

    /// Whether it may read. The machine sees each read before the next, since it may stop reading
    /// or announce a frame. Within an announced frame it has nothing to decide.
    pub fn has_credit(&self) -> bool {
        self.unseen == 0 || self.inflow.is_within_frame() && self.unseen <= READ_AHEAD_BYTES
    }

    /// Whether something waits for the socket.
    pub fn has_unsent(&self) -> bool {
        !self.outflow.is_empty() || self.stream.has_unsent()
    }

    /// Goes on with the handshake; ready when it is over.
    pub fn greet(&mut self) -> Poll<io::Result<()>> {
        match &mut self.stream {
            Pipe::Plain(_) => Poll::Ready(Ok(())),
            Pipe::Tls(stream) => stream.poll_handshake(&mut Context::from_waker(&self.waker)),
        }
    }

    /// Whom the certificate names that the other side has shown, if it has.
    pub fn subject(&self) -> Option<String> {
        match &self.stream {
            Pipe::Plain(_) => None,
            Pipe::Tls(stream) => stream.subject(),
        }
    }

    /// Whether the other side has said nothing at all, of a connection that begins with a handshake.
    pub fn is_silent(&self) -> bool {
        matches!(&self.stream, Pipe::Tls(stream) if !stream.is_met())
    }

    /// Whether it is from or to another node.
    fn is_peer(&self) -> bool {
        matches!(self.origin, Origin::Dialled | Origin::Accepted(ListenerId::PEERS))
    }

    /// The bytes in its incoming TLS buffers.
    pub fn tls_bytes(&self) -> usize {
        match &self.stream {
            Pipe::Plain(_) => 0,
            Pipe::Tls(stream) => stream.buffered_bytes(),
        }
    }

    /// Whether a client's next request begins with a long TLS record.
    pub fn awaits_long_record(&mut self) -> bool {
        let is_exempt = self.is_peer() || self.inflow.is_within_frame();
        let Pipe::Tls(stream) = &mut self.stream else { return false };
        !is_exempt && stream.awaits_long_record(&mut Context::from_waker(&self.waker))
    }

    /// One read.
    pub fn read(&mut self, scratch: &mut [u8], is_rationed: bool) -> Got {
        let mut cx = Context::from_waker(&self.waker);
        let got = match is_rationed && !self.is_peer() {
            true => self.inflow.read_rationed(&mut self.stream, &mut cx, scratch),
            false => self.inflow.read(&mut self.stream, &mut cx, scratch),
        };
        match got {
            // The socket is drained, which took no second call to learn; now ask to be woken.
            Got::Bytes { bytes, more: false } => {
                Got::Bytes { bytes, more: self.stream.poll_read_ready(&mut cx).is_ready() }
            }
            got => got,
        }
    }

    /// Writes what the socket takes. A closing connection whose queue is empty is closed on our side.
    pub fn flush(&mut self, now: Mono) -> Outcome {
        let mut cx = Context::from_waker(&self.waker);
        let before = self.sent;
        let flow = self.outflow.flush(&mut self.stream, &mut cx, &mut self.sent);
        if self.sent > before {
            self.moved = now;
        }
        match flow {
            Flow::Broken(error) => Outcome::Gone(reason(&error)),
            Flow::More => Outcome::Again,
            Flow::Full | Flow::Waiting => Outcome::Rests,
            Flow::Empty if matches!(self.life, Life::Closing(_)) => {
                let Life::Closing(why) = std::mem::replace(&mut self.life, Life::Farewell) else {
                    unreachable!("just matched");
                };
                self.moved = now;
                match Pin::new(&mut self.stream).poll_shutdown(&mut cx) {
                    Poll::Ready(Err(_)) => Outcome::Gone(why),
                    _ => Outcome::Closed(why),
                }
            }
            Flow::Empty => Outcome::Rests,
        }
    }
}

/// A broken connection in the words of the seam: most peers leave with a reset.
pub(crate) fn reason(error: &io::Error) -> CloseReason {
    match error.kind() {
        io::ErrorKind::ConnectionReset
        | io::ErrorKind::ConnectionAborted
        | io::ErrorKind::BrokenPipe => CloseReason::Peer,
        _ => CloseReason::Error(error.to_string()),
    }
}

/// Spreads our own consecutive numbers over the table; no peer chooses them.
#[derive(Default)]
pub(crate) struct IdHasher(u64);

impl Hasher for IdHasher {
    fn finish(&self) -> u64 {
        self.0
    }

    fn write(&mut self, _: &[u8]) {
        unreachable!("connections are numbered by u64");
    }

    fn write_u64(&mut self, id: u64) {
        self.0 = id.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    }
}
