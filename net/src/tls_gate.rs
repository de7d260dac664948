//! Bounds the plaintext that TLS connections hold while the machine does not read them.
//!
//! A record is decrypted as a whole, so a request that waits for its turn costs up to 16 KiB.
//! Beyond the limit, a request that begins with a long record waits here, still in its socket.
//!
//! Those that hold the memory may be throttled for long. So connections still pass one at a time,
//! and one whose request does not have to wait lets the next pass at once.

use sordini_core::seam::{ConnId, Mono};
use std::collections::VecDeque;
use std::time::Duration;

/// One connection passes this often in any case.
const TRICKLE: Duration = Duration::from_millis(100);
/// How many pass at once. Their cost is known only when the machine has seen them.
const BURST: usize = 16;

/// The gate of one thread's connections.
pub(crate) struct TlsGate {
    bytes: usize,
    bytes_max: usize,
    queue: VecDeque<ConnId>,
    trickle_at: Mono,
    probe: Option<Probe>,
}

/// The connection that passed last beyond the limit.
struct Probe {
    conn: ConnId,
    /// Whether the machine has processed its read, so that its charge is known.
    is_seen: bool,
    is_charged: bool,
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
        TlsGate { bytes: 0, bytes_max, queue: VecDeque::new(), trickle_at: Mono(0), probe: None }
    }

    /// Sets what a connection is charged.
    pub fn charge(&mut self, conn: ConnId, charged: &mut usize, bytes: usize) {
        self.bytes = self.bytes + bytes - std::mem::replace(charged, bytes);
        if let Some(probe) = self.probe.as_mut().filter(|probe| probe.conn == conn) {
            probe.is_charged = bytes > 0;
        }
    }

    /// The machine has processed a read of this connection, or the connection is gone.
    pub fn seen(&mut self, conn: ConnId) {
        if let Some(probe) = self.probe.as_mut().filter(|probe| probe.conn == conn) {
            probe.is_seen = true;
        }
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
        let was_free = matches!(self.probe, Some(Probe { is_seen: true, is_charged: false, .. }));
        let at = if self.bytes > self.bytes_max && !was_free { self.trickle_at } else { Mono(0) };
        (!self.queue.is_empty()).then_some(at)
    }

    /// Takes the connections that pass now.
    pub fn release(&mut self, now: Mono) -> impl Iterator<Item = ConnId> {
        let mut count = 0;
        if self.deadline().is_some_and(|at| at <= now) {
            let probe = Probe { conn: self.queue[0], is_seen: false, is_charged: false };
            self.probe = (self.bytes > self.bytes_max).then_some(probe);
            count = if self.probe.is_some() { 1 } else { BURST.min(self.queue.len()) };
            self.trickle_at = now + TRICKLE;
        }
        self.queue.drain(..count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_throttled_connection_does_not_delay_those_that_hold_nothing() {
        let (mut gate, mut charged, now) = (TlsGate::new(10), 0, Mono(1));
        gate.charge(ConnId(9), &mut 0, 11);
        (0..4).for_each(|conn| gate.push(ConnId(conn)));
        for conn in (0..3).map(ConnId) {
            assert_eq!(Vec::from_iter(gate.release(now)), [conn]);
            assert_eq!(gate.release(now).count(), 0, "its cost is not known yet");
            gate.seen(conn);
        }
        gate.charge(ConnId(2), &mut charged, 5);
        assert_eq!(gate.release(now).count(), 0, "the last one holds memory");
        gate.charge(ConnId(2), &mut charged, 0);
        assert_eq!(Vec::from_iter(gate.release(now)), [ConnId(3)]);
    }

    #[test]
    fn connections_trickle_in_order_until_memory_is_free() {
        let (mut gate, mut charged, now) = (TlsGate::new(10), 0, Mono(1));
        gate.charge(ConnId(9), &mut charged, 11);
        assert!(gate.is_closed());
        (0..3).for_each(|conn| gate.push(ConnId(conn)));
        assert_eq!(Vec::from_iter(gate.release(now)), [ConnId(0)]);
        assert_eq!(gate.release(now).count(), 0);
        assert_eq!(gate.deadline(), Some(now + TRICKLE));
        gate.charge(ConnId(9), &mut charged, 0);
        assert!(gate.is_closed(), "nobody overtakes");
        assert_eq!(Vec::from_iter(gate.release(now)), [ConnId(1), ConnId(2)]);
        assert!(!gate.is_closed());
    }
}
