//! Bounds the plaintext that TLS connections hold while the machine does not read them.
//!
//! A record is decrypted as a whole, so a request that waits for its turn costs up to 16 KiB.
//! Beyond the limit, a request that begins with a long record waits here, still in its socket.

use sordini_core::seam::{ConnId, Mono};
use std::collections::VecDeque;
use std::time::Duration;

/// One connection passes this often in any case: those that hold the memory may be throttled.
const TRICKLE: Duration = Duration::from_millis(100);
/// How many pass at once. Their cost is known only when the machine has seen them.
const BURST: usize = 16;

/// The gate of one thread's connections.
pub(crate) struct TlsGate {
    bytes: usize,
    bytes_max: usize,
    queue: VecDeque<ConnId>,
    trickle_at: Mono,
}

/// Where a connection stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Passage {
    Outside,
    Waiting,
    /// Its next read is allowed.
    Granted,
}

impl TlsGate {
    pub fn new(bytes_max: usize) -> TlsGate {
        TlsGate { bytes: 0, bytes_max, queue: VecDeque::new(), trickle_at: Mono(0) }
    }

    /// Sets what a connection is charged.
    pub fn charge(&mut self, charged: &mut usize, bytes: usize) {
        self.bytes = self.bytes + bytes - std::mem::replace(charged, bytes);
    }

    /// Whether a long record must wait.
    pub fn is_closed(&self) -> bool {
        self.bytes > self.bytes_max || !self.queue.is_empty()
    }

    pub fn push(&mut self, conn: ConnId) {
        self.queue.push_back(conn);
    }

    /// When connections may pass next.
    pub fn deadline(&self) -> Option<Mono> {
        let at = if self.bytes > self.bytes_max { self.trickle_at } else { Mono(0) };
        (!self.queue.is_empty()).then_some(at)
    }

    /// Takes the connections that pass now.
    pub fn release(&mut self, now: Mono) -> impl Iterator<Item = ConnId> {
        let mut count = 0;
        if self.deadline().is_some_and(|at| at <= now) {
            count = if self.bytes > self.bytes_max { 1 } else { BURST.min(self.queue.len()) };
            self.trickle_at = now + TRICKLE;
        }
        self.queue.drain(..count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_trickle_in_order_until_memory_is_free() {
        let (mut gate, mut charged, now) = (TlsGate::new(10), 0, Mono(1));
        gate.charge(&mut charged, 11);
        assert!(gate.is_closed());
        (0..3).for_each(|conn| gate.push(ConnId(conn)));
        assert_eq!(Vec::from_iter(gate.release(now)), [ConnId(0)]);
        assert_eq!(gate.release(now).count(), 0);
        assert_eq!(gate.deadline(), Some(now + TRICKLE));
        gate.charge(&mut charged, 0);
        assert!(gate.is_closed(), "nobody overtakes");
        assert_eq!(Vec::from_iter(gate.release(now)), [ConnId(1), ConnId(2)]);
        assert!(!gate.is_closed());
    }
}
