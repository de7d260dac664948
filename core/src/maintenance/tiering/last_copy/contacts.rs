//! The periods in which this node has heard a peer without a break. A replica that has followed its
//! leader in the current one hears of a new local start at once, and can rely on the leader's read.

use crate::peers::Peers;
use crate::seam::NodeId;
use sordini_btree::BTreeMap;
use sordini_log::Mono;

/// A shorter silence is ordinary lag, ms.
const BREAK_MS: u64 = 5000;
/// For so long after a break, messages may be old ones from a socket's buffer, ms.
const SETTLE_MS: u64 = 1000;
/// A node that has taken no turn for so long was paused, ms.
const PAUSE_MS: u64 = 2000;

/// See the module.
#[derive(Clone, Debug, Default)]
pub(super) struct Contacts {
    by_peer: BTreeMap<NodeId, Contact>,
    count: u32,
    /// When this node last ran.
    ran_at: Mono,
    /// When it last ran after a pause.
    pub resumed_at: Mono,
}

/// One such period.
#[derive(Clone, Copy, Debug)]
pub(super) struct Contact {
    /// Unique in this process, and never 0.
    pub number: u32,
    heard_at: Mono,
    settled_at: Mono,
}

impl Contact {
    pub fn is_settled(&self, now: Mono) -> bool {
        self.settled_at <= now
    }
}

impl Contacts {
    /// Quiescent logs have no messages, so the nodes' heartbeats count too.
    pub fn observe(&mut self, peers: &Peers, now: Mono) {
        self.run(now);
        for peer in peers.nodes().filter(|peer| peers.is_heard(*peer)) {
            self.renew(peer, now);
        }
    }

    /// A peer is heard.
    pub fn renew(&mut self, peer: NodeId, now: Mono) -> Contact {
        self.run(now);
        match self.by_peer.get_mut(&peer) {
            Some(known) if now < known.heard_at.after_ms(BREAK_MS) => {
                known.heard_at = now;
                *known
            }
            known => {
                let settled_at = known.map_or(now, |_| now.after_ms(SETTLE_MS));
                self.count += 1;
                let contact = Contact { number: self.count, heard_at: now, settled_at };
                self.by_peer.insert(peer, contact);
                contact
            }
        }
    }

    /// Whether the contact with this number has not ended.
    pub fn lasts(&self, number: u32, now: Mono) -> bool {
        let mut all = self.by_peer.values();
        all.any(|known| known.number == number && now < known.heard_at.after_ms(BREAK_MS))
    }

    fn run(&mut self, now: Mono) {
        if std::mem::replace(&mut self.ran_at, now).after_ms(PAUSE_MS) <= now {
            self.resumed_at = now;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_break_begins_a_contact_whose_first_messages_may_be_old() {
        let (mut contacts, at) = (Contacts::default(), |ms| Mono(0).after_ms(ms));
        let first = contacts.renew(NodeId(1), at(0));
        assert!(first.number > 0 && first.is_settled(at(0)));
        assert_ne!(contacts.renew(NodeId(2), at(0)).number, first.number);
        assert_eq!(contacts.renew(NodeId(1), at(4999)).number, first.number);
        assert!(contacts.lasts(first.number, at(9998)) && !contacts.lasts(first.number, at(9999)));

        let next = contacts.renew(NodeId(1), at(9999));
        assert_ne!(next.number, first.number);
        assert!(!next.is_settled(at(10_998)) && next.is_settled(at(10_999)));
        assert_eq!(contacts.resumed_at, at(9999));
    }
}
