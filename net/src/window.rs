//! The reads of one thread that the machine has not processed yet.
//!
//! Their number and size are bounded, so a slow machine leaves requests in the sockets, where TCP
//! pushes back, and not in a queue.

use sordini_core::seam::ConnId;
use std::collections::VecDeque;

/// See the module.
pub(crate) struct Window {
    /// Connection and length of each, oldest first.
    reads: VecDeque<(ConnId, usize)>,
    bytes: usize,
    reads_max: usize,
    bytes_max: usize,
    /// A connection waits for one of them to be processed.
    has_waiter: bool,
}

impl Window {
    pub fn new(reads_max: usize, bytes_max: usize) -> Window {
        Window { reads: VecDeque::new(), bytes: 0, reads_max, bytes_max, has_waiter: false }
    }

    /// Whether another read is allowed.
    pub fn is_open(&self) -> bool {
        self.reads.len() < self.reads_max && self.bytes < self.bytes_max
    }

    pub fn push(&mut self, conn: ConnId, len: usize) {
        self.reads.push_back((conn, len));
        self.bytes += len;
    }

    /// Removes the oldest read.
    pub fn pop(&mut self) -> (ConnId, usize) {
        let (conn, len) = self.reads.pop_front().expect("only reads that were made are credited");
        self.bytes -= len;
        self.has_waiter &= !self.reads.is_empty();
        (conn, len)
    }

    /// Notes that a connection waits for its read to be processed.
    pub fn wait(&mut self) {
        self.has_waiter = true;
    }

    /// Whether anything may be waiting for [`Window::pop`].
    pub fn is_awaited(&self) -> bool {
        self.has_waiter || !self.is_open()
    }
}
