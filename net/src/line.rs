//! The connections that wait to be looked at: peers first, then clients, then TLS handshakes.

use crate::conn::{Life, Origin};
use sordini_core::seam::{ConnId, ListenerId};
use std::collections::VecDeque;

/// Which queue a connection waits in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Rank {
    Peer,
    Client,
    Handshake,
}

/// A queue for each [`Rank`].
#[derive(Default)]
pub(crate) struct Line([VecDeque<ConnId>; 3]);

impl Line {
    /// A node that reconnects does not wait behind the handshakes of clients.
    pub fn push(&mut self, id: ConnId, origin: Origin, life: &Life) {
        let is_peer = matches!(origin, Origin::Dialled | Origin::Accepted(ListenerId::PEERS));
        match (is_peer, matches!(life, Life::Greeting(_))) {
            (true, false) => self.0[Rank::Peer as usize].push_back(id),
            (false, false) => self.0[Rank::Client as usize].push_back(id),
            (true, true) => self.0[Rank::Handshake as usize].push_front(id),
            (false, true) => self.0[Rank::Handshake as usize].push_back(id),
        }
    }

    pub fn pop(&mut self, rank: Rank) -> Option<ConnId> {
        self.0[rank as usize].pop_front()
    }

    pub fn len(&self, rank: Rank) -> usize {
        self.0[rank as usize].len()
    }

    pub fn is_empty(&self) -> bool {
        self.0.iter().all(VecDeque::is_empty)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neither_peers_nor_clients_wait_behind_handshakes() {
        let (mut line, listener) = (Line::default(), ListenerId(0));
        let (client, peer) = (Origin::Accepted(listener), Origin::Accepted(ListenerId::PEERS));
        (10..5000).for_each(|id| line.push(ConnId(id), client, &Life::Greeting(listener)));
        line.push(ConnId(1), client, &Life::Open);
        line.push(ConnId(2), peer, &Life::Open);
        line.push(ConnId(3), peer, &Life::Greeting(ListenerId::PEERS));
        let first = [Rank::Peer, Rank::Client, Rank::Handshake].map(|rank| line.pop(rank));
        assert_eq!(first, [2, 1, 3].map(|id| Some(ConnId(id))));
        assert_eq!(line.pop(Rank::Handshake), Some(ConnId(10)));
    }
}
