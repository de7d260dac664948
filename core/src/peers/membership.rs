//! Peers come and go while the node runs. [`crate::admission`] decides which.

use super::Peers;
use super::frame::{Frame, Profile};
use crate::base::ConnId;
use crate::seam::{NetOp, PeerAddresses};
use bytes::Bytes;
use sordini_btree::BTreeSet;
use sordini_log::Mono;
use sordini_raft::NodeId;

/// What the network has been told, and is still to be told.
#[derive(Clone, Debug, Default)]
pub(super) struct Book {
    addresses: PeerAddresses,
    is_changed: bool,
    /// Responses to connections that are not a peer's.
    responses: Vec<(ConnId, Bytes)>,
}

impl Book {
    /// Goes before the dials and closes of the same turn.
    pub fn flush(&mut self, net: &mut Vec<NetOp>) {
        if std::mem::take(&mut self.is_changed) {
            net.push(NetOp::Peers(Box::new(self.addresses.clone())));
        }
        let send = |(conn, frame): (ConnId, Bytes)| NetOp::Send { conn, body: frame.into() };
        net.extend(self.responses.drain(..).map(send));
    }
}

impl Peers {
    /// Dials these nodes from now on, and closes the connections of all others.
    pub fn set_nodes(&mut self, nodes: &BTreeSet<NodeId>, addresses: PeerAddresses) {
        let gone: Vec<NodeId> = self.nodes().filter(|node| !nodes.contains(node)).collect();
        for node in gone {
            self.disconnect(node);
            self.legacy.remove(&node);
            for mut way in self.all.remove(&node).into_iter().flat_map(|peer| peer.lanes) {
                self.refused.extend(way.abandon(Mono(0)).map(|conn| (conn, None)));
            }
        }
        for node in nodes {
            self.all.entry(*node).or_default();
        }
        self.book.is_changed |= self.book.addresses != addresses;
        self.book.addresses = addresses;
    }

    /// Where a node listens for its peers, if that is known.
    pub fn address(&self, node: NodeId) -> Option<&str> {
        self.book.addresses.nodes.get(&node).map(String::as_str)
    }

    /// Keeps the profile that follows a hello. False if no hello waits on this connection.
    pub fn offer_profile(&mut self, conn: ConnId, profile: &Profile) -> bool {
        let accepted = self.accepted.get_mut(&conn).filter(|accepted| accepted.hello.is_some());
        accepted.map(|accepted| accepted.profile = Some(Box::new(profile.clone()))).is_some()
    }

    /// The profile that was offered on a connection; none from a release that sends none.
    pub fn offered_profile(&self, conn: ConnId) -> Option<&Profile> {
        self.accepted.get(&conn)?.profile.as_deref()
    }

    /// The profile with which a peer was last accepted.
    pub fn profile(&self, node: NodeId) -> Option<&Profile> {
        self.all.get(&node)?.profile.as_deref()
    }

    /// Responds once on a connection that has not introduced itself, and closes it.
    pub fn respond(&mut self, conn: ConnId, frame: &Frame) {
        if self.book.responses.iter().all(|(other, _)| *other != conn) {
            self.book.responses.push((conn, frame.head(0).freeze()));
            self.close(conn);
        }
    }
}
