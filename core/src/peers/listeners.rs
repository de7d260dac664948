//! Matches the listeners of two nodes by name.
//!
//! A hello and a forwarded request identify a listener by its position in the sender's `listeners`.
//! The names follow in an extension frame. Positions still count for a release that sends none.

use super::frame::{Frame, Hello};
use super::{Peer, Peers};
use crate::base::ListenerId;
use crate::config::broker::{BrokerConfig, Endpoint};
use sordini_raft::NodeId;

/// The client listeners of a node in their order, each with its name and advertised address.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Listeners(pub Vec<(String, Endpoint)>);

impl Listeners {
    /// Those of this node.
    pub fn of(config: &BrokerConfig) -> Listeners {
        let names = config.listeners.iter().map(|listener| listener.name.clone());
        Listeners(names.zip(config.endpoints.iter().cloned()).collect())
    }

    /// Two nodes that have only the default listener need not exchange names.
    fn is_default(&self) -> bool {
        self.0.iter().all(|(name, _)| name == "PLAINTEXT")
    }

    fn position(&self, name: &str) -> Option<usize> {
        self.0.iter().position(|(own, _)| own == name)
    }

    /// The position in `other` of the listener that is at `index` here. The node's own clients
    /// have no position, and use the first listener.
    fn position_in(&self, other: &Listeners, index: u16) -> Option<usize> {
        other.position(&self.0.get(usize::from(index)).or(self.0.first())?.0)
    }
}

impl Peer {
    /// Its listeners, unless it has restarted with other addresses since it named them.
    fn listeners(&self, hello: &Hello) -> Option<&Listeners> {
        let endpoints = self.listeners.0.iter().map(|(_, endpoint)| endpoint);
        endpoints.eq(&hello.endpoints).then_some(&self.listeners)
    }
}

impl Peers {
    /// With the listeners of this node.
    pub fn with_listeners(self, listeners: Listeners) -> Peers {
        Peers { listeners, ..self }
    }

    /// The frame that names this node's listeners, if that peer needs it.
    pub fn listeners_for(&self, to: NodeId) -> Option<Frame> {
        let is_needed = !self.listeners.is_default() || !self.all.get(&to)?.listeners.is_default();
        is_needed.then(|| Frame::Listeners(self.listeners.clone()))
    }

    /// Names this node's listeners to a peer that needs them.
    pub fn send_listeners(&mut self, to: NodeId) {
        if let Some(frame) = self.listeners_for(to) {
            self.send_handshake(to, &frame);
        }
    }

    /// A peer has named its listeners. Returns a warning, once, if it lacks one of this node's.
    pub fn listeners_received(&mut self, from: NodeId, listeners: Listeners) -> Option<String> {
        let peer = self.all.get_mut(&from).filter(|peer| peer.listeners != listeners)?;
        let own = self.listeners.0.iter().map(|(name, _)| name.as_str());
        let missing: Vec<&str> = own.filter(|name| listeners.position(name).is_none()).collect();
        let missing = missing.join(" or ");
        peer.listeners = listeners;
        if self.listeners.is_default() {
            self.send_listeners(from);
        }
        (!missing.is_empty()).then(|| {
            format!(
                "node {} has no listener named {missing}, so clients of that listener get another \
                 of its addresses; give all nodes the same listener names",
                from.0
            )
        })
    }

    /// A peer's address for the clients of one of this node's listeners.
    pub(super) fn endpoint(&self, peer: &Peer, hello: &Hello, of: ListenerId) -> Option<Endpoint> {
        let named = peer.listeners(hello).and_then(|all| self.listeners.position_in(all, of.0));
        let all = &hello.endpoints;
        all.get(named.unwrap_or(usize::from(of.0))).or(all.first()).cloned()
    }

    /// This node's position of the listener through which a peer's forwarded request came.
    pub fn own_listener(&self, from: NodeId, index: u16) -> u16 {
        let named = || {
            let peer = self.all.get(&from)?;
            let position =
                peer.listeners(peer.hello.as_ref()?)?.position_in(&self.listeners, index);
            u16::try_from(position?).ok()
        };
        named().unwrap_or(index)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::peers::memory::Beginning;

    const PEER: NodeId = NodeId(2);

    fn listeners(all: &[(&str, u16)]) -> Listeners {
        let endpoint = |port| Endpoint { host: "h".into(), port };
        Listeners(all.iter().map(|(name, port)| (name.to_string(), endpoint(*port))).collect())
    }

    fn node(own: &[(&str, u16)]) -> Peers {
        Peers::new(NodeId(1), [PEER]).with_listeners(listeners(own))
    }

    fn greet(peers: &mut Peers, all: &[(&str, u16)]) {
        peers.all.get_mut(&PEER).unwrap().hello = Some(Hello {
            node: PEER,
            life: 1,
            cluster: None,
            members: 0,
            endpoints: listeners(all).0.into_iter().map(|(_, endpoint)| endpoint).collect(),
            rack: None,
            has_words: true,
            began: Beginning { process: 1, groups: 0 },
        });
    }

    /// The peer's ports for the first listener, the second, and the node's own clients.
    fn ports(peers: &Peers) -> [u16; 3] {
        let port = |id| peers.recent_broker(PEER, id, 1).unwrap().endpoint.port;
        [ListenerId(0), ListenerId(1), ListenerId::OWN].map(port)
    }

    #[test]
    fn listeners_are_matched_by_name_and_by_position_without_names() {
        let (mut peers, reversed) = (node(&[("IN", 11), ("OUT", 12)]), [("OUT", 22), ("IN", 21)]);
        greet(&mut peers, &reversed);
        assert_eq!((ports(&peers), peers.own_listener(PEER, 0)), ([22, 21, 22], 0));
        assert_eq!(peers.listeners_received(PEER, listeners(&reversed)), None);
        assert_eq!(ports(&peers), [21, 22, 21]);
        assert_eq!([0, 1].map(|index| peers.own_listener(PEER, index)), [1, 0]);
        // It returns as an older release, in another order.
        greet(&mut peers, &[("IN", 21), ("OUT", 22)]);
        assert_eq!((ports(&peers), peers.own_listener(PEER, 0)), ([21, 22, 21], 0));
    }

    #[test]
    fn a_missing_listener_is_reported_once() {
        let (mut peers, only) = (node(&[("IN", 11), ("OUT", 12)]), [("OUT", 22)]);
        greet(&mut peers, &only);
        let warning = peers.listeners_received(PEER, listeners(&only)).unwrap();
        assert!(warning.starts_with("node 2 has no listener named IN,"), "{warning}");
        assert_eq!(peers.listeners_received(PEER, listeners(&only)), None);
        assert_eq!(ports(&peers), [22; 3]);
    }

    #[test]
    fn the_default_listener_is_named_only_to_a_peer_that_has_others() {
        let mut peers = node(&[("PLAINTEXT", 11)]);
        assert_eq!(peers.listeners_for(PEER), None);
        peers.listeners_received(PEER, listeners(&[("IN", 21), ("PLAINTEXT", 22)]));
        let own = Frame::Listeners(listeners(&[("PLAINTEXT", 11)]));
        assert_eq!(peers.listeners_for(PEER), Some(own));
    }
}
