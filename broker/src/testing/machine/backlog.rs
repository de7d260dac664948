//! The frames that a client has sent ahead, bounded by back-pressure.

use bytes::{Bytes, BytesMut};
use sordini_core::seam::{ConnId, NetOp};
use sordini_wire::frame::{FrameError, FrameSplitter};
use std::collections::VecDeque;

/// Reading stops above this. Below it, it goes on so that a disconnect is noticed.
const BYTES_MAX: usize = 1 << 20;
/// What a frame costs beyond its bytes.
const FRAME_OVERHEAD: usize = 64;
/// The network is told of incomplete frames that lack more than this, and bounds their sum.
const ANNOUNCE_BYTES_MIN: usize = 8 << 10;

/// The unread frames of a connection.
pub struct Backlog {
    splitter: FrameSplitter,
    frames: VecDeque<Bytes>,
    bytes: usize,
    /// An invalid length that follows the frames.
    error: Option<FrameError>,
    /// Whether further bytes are dropped.
    is_discarding: bool,
    is_paused: bool,
    /// Whether the network knows the length of the incomplete frame.
    is_announced: bool,
}

impl Backlog {
    pub fn new(frame_bytes_max: u32) -> Backlog {
        Backlog {
            splitter: FrameSplitter::new(frame_bytes_max),
            frames: VecDeque::new(),
            bytes: 0,
            error: None,
            is_discarding: false,
            is_paused: false,
            is_announced: false,
        }
    }

    /// Takes bytes from the network.
    pub fn push(&mut self, bytes: BytesMut) {
        if self.is_discarding {
            return;
        }
        self.splitter.push(bytes);
        while let Some(next) = self.splitter.next_frame().transpose() {
            match next {
                Ok(frame) => {
                    self.bytes += frame.len() + FRAME_OVERHEAD;
                    self.frames.push_back(frame.freeze());
                    self.is_announced = false;
                }
                Err(error) => return (self.error, self.is_discarding) = (Some(error), true),
            }
        }
    }

    /// The oldest frame, without its length.
    pub fn pop(&mut self) -> Option<Result<Bytes, FrameError>> {
        let Some(frame) = self.frames.pop_front() else { return self.error.take().map(Err) };
        self.bytes -= frame.len() + FRAME_OVERHEAD;
        Some(Ok(frame))
    }

    /// Drops what has come and all that follows.
    pub fn discard(&mut self) {
        *self = Backlog { is_discarding: true, is_paused: self.is_paused, ..Backlog::new(0) };
    }

    /// Tells the network whether to read on.
    pub fn steer(&mut self, conn: ConnId, net: &mut Vec<NetOp>) {
        let is_full = self.bytes > BYTES_MAX;
        if std::mem::replace(&mut self.is_paused, is_full) != is_full {
            net.push(if is_full { NetOp::ReadOff { conn } } else { NetOp::ReadOn { conn } });
        }
        let wanted = self.splitter.wanted();
        if wanted > ANNOUNCE_BYTES_MIN && !std::mem::replace(&mut self.is_announced, true) {
            net.push(NetOp::Expect { conn, bytes: wanted as u32 });
        }
    }
}
