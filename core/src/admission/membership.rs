//! Which nodes are this one's peers, and where they listen.
//!
//! They are the configured nodes that have not left, the nodes that the metadata record as joined,
//! and *guests*. A guest has introduced itself, or was named by a peer with newer metadata: a node
//! that is joining, or one that joined while this node was away and may now be the controller.

use super::Admission;
use crate::base::{ConnId, DirectoryId};
use crate::config::lookup::Lookup;
use crate::config::throttle::{self, FOLLOWER_RATE};
use crate::context::Local;
use crate::metadata::members::nodes::PeerEntry;
use crate::metadata::settings::elements;
use crate::metadata::{FeatureLevel, Metadata};
use crate::peers::Peers;
use crate::peers::frame::{Directory, Frame, Hello, Invitation, Membership, Profile};
use crate::replicas::Replicas;
use crate::seam::PeerAddresses;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::Offset;
use sordini_raft::NodeId;

/// A guest that is not registered is dropped after so many ticks of silence.
const GUEST_TICKS: u16 = 100;
/// A node that has left is dialled for so many more ticks, so that it learns of that.
const FAREWELL_TICKS: u16 = 20;

#[derive(Clone, Copy, Debug)]
struct Guest {
    ticks_left: u16,
    /// It stays until the metadata here reach this offset.
    vouched_to: Offset,
}

/// What this process has learnt of nodes, beyond its configuration and the metadata.
#[derive(Clone, Debug, Default)]
pub(super) struct Acquaintances {
    guests: BTreeMap<NodeId, Guest>,
    /// The addresses that nodes have announced.
    announced: BTreeMap<NodeId, String>,
    /// The nodes that were registered at the last update.
    registered: BTreeSet<NodeId>,
    /// The end of the metadata at that time.
    seen: Offset,
    /// A peer has said that this directory was decommissioned.
    is_decommissioned: bool,
}

impl Acquaintances {
    fn invite(&mut self, node: NodeId, ticks_left: u16, vouched_to: Offset) {
        let guest = self.guests.entry(node).or_insert(Guest { ticks_left, vouched_to });
        *guest = Guest { ticks_left, vouched_to: vouched_to.max(guest.vouched_to) };
    }

    /// The operator's address of a founder holds, since it may lead through a proxy.
    fn address<'a>(
        &'a self,
        metadata: &'a Metadata,
        local: &'a Local,
        peers: &'a Peers,
        node: NodeId,
    ) -> Option<&'a str> {
        let (given, entry) = (local.config.addresses.get(&node), metadata.peer_entry(node));
        let joins = local.config.joins || peers.profile(node).is_some_and(|p| p.joins);
        let recorded = match entry {
            Some(PeerEntry::Joined(address)) => Some(address),
            _ => None,
        };
        let is_pinned = given.is_some() && (node == local.me() || entry.is_none() && !joins);
        let learnt = self.announced.get(&node).map(String::as_str).or(recorded);
        learnt.filter(|_| !is_pinned).or(given.map(String::as_str))
    }

    /// Tells the connections and the network who the peers are.
    fn update(&mut self, metadata: &Metadata, local: &Local, peers: &mut Peers) {
        let registered: BTreeSet<NodeId> = metadata.nodes().keys().copied().collect();
        for node in std::mem::replace(&mut self.registered, registered.clone()) {
            if !registered.contains(&node) && metadata.peer_entry(node).is_some() {
                self.invite(node, FAREWELL_TICKS, Offset(0));
            }
        }
        let configured = local.config.members.iter().filter(|n| metadata.peer_entry(**n).is_none());
        let joined = registered.iter().filter(|node| metadata.peer_entry(**node).is_some());
        let mut nodes: BTreeSet<NodeId> =
            configured.chain(joined).chain(self.guests.keys()).copied().collect();
        nodes.insert(local.me());
        self.announced.retain(|node, _| nodes.contains(node));
        let known = nodes
            .iter()
            .filter_map(|node| Some((*node, self.address(metadata, local, peers, *node)?.into())));
        let lookup = Lookup { metadata, config: &local.config };
        let expected = lookup.broker("peer.join.hosts").map_or("", |(hosts, _)| hosts);
        let addresses = PeerAddresses {
            nodes: known.collect(),
            expected_hosts: elements(expected).map(str::to_owned).collect(),
        };
        nodes.remove(&local.me());
        self.seen = metadata.end();
        peers.set_nodes(&nodes, addresses);
    }
}

impl Admission {
    /// After recovery: the peers are those of the stored metadata, whether committed or not.
    pub(crate) fn restore_peers(
        &mut self,
        metadata: &Metadata,
        local: &Local,
        peers: &mut Peers,
        proposed: &Metadata,
    ) {
        let known = &mut self.acquaintances;
        for node in proposed.nodes().keys().filter(|node| !metadata.nodes().contains_key(node)) {
            if let Some(PeerEntry::Joined(address)) = proposed.peer_entry(*node) {
                known.invite(*node, GUEST_TICKS, proposed.end());
                known.announced.insert(*node, address.to_owned());
            }
        }
        known.update(metadata, local, peers);
    }

    /// Follows the metadata, and drops the guests that are gone.
    pub(super) fn peers_tick(&mut self, metadata: &Metadata, local: &Local, peers: &mut Peers) {
        let known = &mut self.acquaintances;
        let before = known.guests.len();
        known.guests.retain(|node, guest| {
            let hello = peers.hello(*node).filter(|_| peers.is_alive(*node));
            guest.ticks_left = match hello {
                Some(hello) if !metadata.has_decommissioned(*node, hello.directory()) => {
                    GUEST_TICKS
                }
                _ => guest.ticks_left.saturating_sub(1),
            };
            guest.ticks_left > 0
                || metadata.end() < guest.vouched_to
                || known.registered.contains(node)
        });
        if known.guests.len() != before || known.seen != metadata.end() {
            known.update(metadata, local, peers);
        }
    }

    /// Whether this node's directory was decommissioned.
    pub(crate) fn is_decommissioned(&self, replicas: &Replicas, local: &Local) -> bool {
        let known = &self.acquaintances;
        known.is_decommissioned
            || !known.registered.contains(&local.me())
                && replicas
                    .metadata
                    .has_decommissioned(local.me(), replicas.partitions.directory_id())
    }

    /// Decides whether the sender of a hello may be a peer, and rejects it otherwise.
    pub(super) fn check_membership(
        &mut self,
        replicas: &Replicas,
        local: &Local,
        peers: &mut Peers,
        conn: ConnId,
        (hello, directory): (&Hello, &Directory),
    ) -> bool {
        let (node, metadata) = (hello.node, &replicas.metadata);
        let is_peer = peers.nodes().any(|peer| peer == node);
        let Some(profile) = peers.offered_profile(conn).cloned() else { return true };
        let is_ours = node != local.me() && profile.to == local.me();
        if is_peer && !metadata.has_decommissioned(node, hello.directory()) {
            let is_new = metadata
                .nodes()
                .get(&node)
                .is_some_and(|known| known.directory() != hello.directory());
            let known = peers.address(node).filter(|_| is_new && profile.joins);
            let Some(known) = known.filter(|at| !at.eq_ignore_ascii_case(&profile.address)) else {
                return true;
            };
            let why = format!(
                "{} wants to join as node {}, which is the node at {known}",
                profile.address, node.0
            );
            peers.refuse(conn, why);
            return false;
        }
        // The other checks reject it, and a stranger cannot fence this node.
        if !is_ours || self.foreign(replicas, local, hello, directory).is_some() {
            return true;
        }
        if metadata.has_decommissioned(node, hello.directory()) {
            // The address of a node that has taken over the id must stay.
            if !metadata.nodes().contains_key(&node) {
                self.meet(&replicas.metadata, local, peers, node, &profile, FAREWELL_TICKS);
            }
            let mut farewell = self.profile(&replicas.metadata, local, peers, node);
            if let Frame::Membership(Membership::Profile(profile)) = &mut farewell {
                profile.decommissioned = Some(hello.life);
            }
            peers.send_handshake(node, &farewell);
            peers.refuse(conn, format!("node {} was decommissioned", node.0));
            return false;
        }
        let may_join = profile.joins && metadata.feature_level() >= FeatureLevel::JOIN;
        if hello.members > 0 || may_join || local.config.members.contains(&node) {
            self.meet(&replicas.metadata, local, peers, node, &profile, GUEST_TICKS);
        } else if profile.joins {
            // It tries again, and by then this node may have caught up.
            peers.close(conn);
            return false;
        }
        true
    }

    fn meet(
        &mut self,
        metadata: &Metadata,
        local: &Local,
        peers: &mut Peers,
        node: NodeId,
        profile: &Profile,
        ticks: u16,
    ) {
        let known = &mut self.acquaintances;
        known.invite(node, ticks, Offset(0));
        if !profile.address.is_empty() {
            known.announced.insert(node, profile.address.clone());
        }
        known.update(metadata, local, peers);
    }

    /// Takes the profile of an accepted peer.
    pub(crate) fn on_profile(
        &mut self,
        replicas: &Replicas,
        local: &Local,
        peers: &mut Peers,
        from: NodeId,
        profile: &Profile,
    ) {
        let known = &mut self.acquaintances;
        let is_meant = profile.to == local.me();
        known.is_decommissioned |= is_meant
            && profile.decommissioned.map(DirectoryId) == Some(replicas.partitions.directory_id());
        if !profile.address.is_empty() {
            known.announced.insert(from, profile.address.clone());
        }
        let is_newer = profile.metadata_end > replicas.metadata.end();
        for (node, address) in profile.nodes.iter().filter(|(node, _)| *node != local.me()) {
            let is_registered = replicas.metadata.nodes().contains_key(node);
            if known.address(&replicas.metadata, local, peers, *node).is_none()
                && (is_newer || is_registered)
            {
                known.announced.insert(*node, address.clone());
            }
            let is_peer = peers.nodes().any(|peer| peer == *node);
            if (is_newer || is_registered) && (!is_peer || known.guests.contains_key(node)) {
                known.invite(*node, GUEST_TICKS, profile.metadata_end);
            }
        }
        known.update(&replicas.metadata, local, peers);
    }

    /// What this node tells a peer after its hello.
    pub(super) fn profile(
        &self,
        metadata: &Metadata,
        local: &Local,
        peers: &Peers,
        to: NodeId,
    ) -> Frame {
        let config = &local.config;
        Frame::Membership(Membership::Profile(Box::new(Profile {
            to,
            address: config.addresses.get(&local.me()).cloned().unwrap_or_default(),
            joins: config.joins,
            log_dir: config.log_dir.clone(),
            is_cordoned: config.is_cordoned,
            follower_rate: config.given.get(FOLLOWER_RATE).and_then(|rate| throttle::rate(rate)),
            metadata_end: metadata.end(),
            nodes: registered_addresses(metadata, peers),
            decommissioned: match metadata.peer_entry(to) {
                Some(PeerEntry::Decommissioned(life)) => Some(life),
                _ => None,
            },
        })))
    }

    /// Responds to a node that wants to join.
    pub(crate) fn invite(&self, metadata: &Metadata, peers: &mut Peers, conn: ConnId) {
        let nodes = registered_addresses(metadata, peers);
        // A former single broker has an id before it has registered itself.
        let cluster = metadata.cluster_id().filter(|_| !nodes.is_empty()).map(str::to_owned);
        let invitation = Invitation { cluster, level: metadata.feature_level(), nodes };
        peers.respond(conn, &Frame::Membership(Membership::Invitation(invitation)));
    }
}

fn registered_addresses(metadata: &Metadata, peers: &Peers) -> Vec<(NodeId, String)> {
    let nodes = metadata.nodes().keys();
    nodes.filter_map(|node| Some((*node, peers.address(*node)?.to_owned()))).collect()
}
