//! The handshake between nodes, and the admission of a starting node to its cluster.
//!
//! A connection begins with the sender's [`Hello`] and [`Directory`], which the receiver checks
//! ([`fencing`]). A starting node neither votes nor replicates until its peers have accepted
//! it, since any one of them may be the only one to know that its directory is stale. Peers that
//! do not respond are waited for only briefly, or no node could restart while another is down.

mod disk_probe;
mod fencing;
mod levels;
mod membership;
mod stop_lease;

pub use crate::context::UNSUPPORTED_LEVEL;
pub(crate) use disk_probe::{DiskProbe, reported_condition};
pub use fencing::CONFLICT;
pub(crate) use fencing::diverged_metadata;
pub(crate) use levels::{enforce_level, is_supported};
pub(crate) use stop_lease::StopLease;

use crate::base::ConnId;
use crate::context::{Local, TurnContext};
use crate::metadata::members::founding_members;
use crate::peers::Peers;
use crate::peers::frame::{Directory, Frame, Handshake, Hello};
use crate::peers::history::{History, Position};
use crate::replicas::Replicas;
use crate::seam::Lane;
use fencing::Conflict;
use membership::Acquaintances;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::{GroupSeq, Room};
use sordini_raft::NodeId;
use sordini_raft::consensus::Configuration;

/// Ticks that admission waits for a peer that cannot be dialled.
const DOWN_TICKS: u16 = 3;
/// Ticks that it waits for a peer that is silent.
const SILENT_TICKS: u16 = 20;
/// Ticks that a node without peers waits to be dialled: its directory may be lost or stale.
const LONE_TICKS: u16 = 10;
/// Ticks that it waits for any peer during a restore: the absent one may have the newest copy.
const RESTORE_TICKS: u16 = 50;
/// How often positions are passed on and stored, in ticks.
const POSITION_TICKS: u64 = 10;
/// So many of the oldest topics, and of the newest, are compared in the handshake.
const TOPIC_SAMPLE: usize = 32;

/// What this process knows about its own directory and those of its peers.
#[derive(Clone, Debug, Default)]
pub(crate) struct Admission {
    history: History,
    /// The journal sequence number with which the history was last stored.
    stored_in: GroupSeq,
    /// This node is admitted once the journal is durable up to here.
    admitted_in: Option<GroupSeq>,
    /// Peers that have accepted this process.
    accepted_by: BTreeSet<NodeId>,
    /// Ticks since the first of them did.
    waited: u16,
    /// Whether accepted peers still had the position that this directory stores of them.
    is_intact: BTreeMap<NodeId, bool>,
    /// Peers whose directories conflict with this one, and the ticks since that was last seen.
    conflicts: BTreeMap<NodeId, (Conflict, u16)>,
    /// Peers that do not support a feature level that is proposed.
    rolled_back: BTreeSet<NodeId>,
    acquaintances: Acquaintances,
}

impl Admission {
    /// The peers that have accepted this process, once it has stopped waiting for more.
    pub(crate) fn admitted_by(&self) -> Option<&BTreeSet<NodeId>> {
        self.admitted_in.map(|_| &self.accepted_by)
    }

    /// A connection to a peer was opened, or has failed.
    pub(crate) fn dialled(
        &self,
        replicas: &Replicas,
        local: &Local,
        peers: &mut Peers,
        ctx: &TurnContext<'_>,
        to: (NodeId, Lane),
        conn: Option<ConnId>,
    ) {
        let opened = conn.map(|conn| (conn, self.introduction(replicas, local, peers, to)));
        peers.dialled(ctx.now.mono, to, opened);
        if to.1 == Lane::Words && conn.is_some() {
            announce(replicas, peers, to.0);
        }
    }

    /// The first frames of a connection.
    fn introduction(
        &self,
        replicas: &Replicas,
        local: &Local,
        peers: &Peers,
        (to, lane): (NodeId, Lane),
    ) -> [Frame; 4] {
        let mut topics: Vec<_> = replicas.metadata.first_logs().into_iter().collect();
        if topics.len() > 2 * TOPIC_SAMPLE {
            topics.drain(TOPIC_SAMPLE..topics.len() - TOPIC_SAMPLE);
        }
        let directory = Directory {
            runs: self.history.runs.clone(),
            missed_receiver: self.history.missed.contains(&to),
            members: replicas.partitions.metadata_replicas().clone(),
            topics,
        };
        [
            Frame::Hello(hello(replicas, local, peers, lane)),
            levels::offer(&replicas.metadata, local),
            self.profile(&replicas.metadata, local, peers, to),
            Frame::Handshake(Handshake::Directory(directory)),
        ]
    }

    /// Takes a frame about the data directory of a peer, or about this node's.
    pub(crate) fn on_handshake_frame(
        &mut self,
        replicas: &mut Replicas,
        local: &Local,
        peers: &mut Peers,
        ctx: &mut TurnContext<'_>,
        (conn, from): (ConnId, NodeId),
        frame: Frame,
    ) {
        // A frame may have been meant for an earlier process.
        let own = peers.memory.own.process;
        match frame {
            Frame::Alive { groups } => {
                let position = peers.is_there(conn, groups);
                if position.is_some_and(|position| self.history.record(position)) {
                    self.store_history(replicas);
                }
            }
            Frame::Handshake(Handshake::Accepted { process, positions }) => {
                self.learn_positions(replicas, local, peers, ctx, from, positions);
                if process == own {
                    self.accepted_by.insert(from);
                    self.try_admission(replicas, peers);
                }
            }
            Frame::Handshake(Handshake::Conflict { process, log, has_quorum })
                if process == own =>
            {
                self.conflict_reported(replicas, peers, ctx, from, log, has_quorum);
            }
            Frame::Handshake(Handshake::Levels(theirs)) => {
                levels::stop_if_unsupported(local, ctx, from, theirs);
            }
            Frame::Forgotten { process, groups } if process == own => {
                self.stop_if_stale(ctx, from, groups);
            }
            _ => {}
        }
    }

    /// Takes the history that recovery has read.
    pub(crate) fn restore_history(&mut self, history: History) {
        self.history = history;
    }

    /// Whether the directory of any peer conflicts with this node's.
    pub(crate) fn has_conflicts(&self) -> bool {
        !self.conflicts.is_empty()
    }

    /// Checks the hello of a peer. Returns whether the peer is accepted.
    pub(crate) fn on_hello(
        &mut self,
        replicas: &mut Replicas,
        local: &Local,
        peers: &mut Peers,
        ctx: &mut TurnContext<'_>,
        conn: ConnId,
        (hello, sent): (Hello, Option<Directory>),
    ) -> bool {
        let (node, has_words) = (hello.node, hello.has_words);
        let is_legacy = sent.is_none();
        let directory =
            sent.unwrap_or_else(|| Directory { runs: vec![hello.began], ..Directory::default() });
        if !self.check_membership(replicas, local, peers, conn, (&hello, &directory))
            || !self.check_peer(replicas, local, peers, ctx, conn, (&hello, &directory))
            || !levels::check_peer(&replicas.metadata, local, peers, ctx, conn, node)
        {
            return false;
        }
        if !peers.greeted(ctx.now.mono, conn, hello, directory.members) {
            return false;
        }
        peers.note_release(node, is_legacy);
        if let Some(profile) = peers.profile(node).cloned() {
            self.on_profile(replicas, local, peers, node, &profile);
        }
        // Releases without this handshake send no response.
        if is_legacy {
            self.accepted_by.insert(node);
        }
        if has_words {
            replicas.leaders.reset(node);
            announce(replicas, peers, node);
        }
        self.try_admission(replicas, peers);
        true
    }

    fn learn_positions(
        &self,
        replicas: &Replicas,
        local: &Local,
        peers: &mut Peers,
        ctx: &mut TurnContext<'_>,
        from: NodeId,
        all: Vec<Position>,
    ) {
        for position in all {
            let is_own = (position.node, position.directory())
                == (local.me(), replicas.partitions.directory_id());
            if is_own && position.is_lost_in(&self.history.runs) {
                return ctx.facts.push(self.stale(from, position.groups));
            }
            peers.memory.record(position);
        }
    }

    /// A tick of the cluster; `ticks` counts them.
    pub(crate) fn admission_tick(
        &mut self,
        replicas: &mut Replicas,
        local: &Local,
        peers: &mut Peers,
        ctx: &mut TurnContext<'_>,
        ticks: u64,
    ) {
        self.age_conflicts();
        self.warn_of_rollbacks(&replicas.metadata, local, peers, ctx);
        self.peers_tick(&replicas.metadata, local, peers);
        if !peers.is_admitted {
            let is_quorum =
                replicas.partitions.metadata_replicas().is_quorum(|id| id.node == local.me());
            let counts = is_quorum || is_alone(peers) || !self.accepted_by.is_empty();
            self.waited = self.waited.saturating_add(counts.into());
            if self.is_rejected() && self.waited >= SILENT_TICKS {
                ctx.facts.push(self.fenced());
            }
            return self.try_admission(replicas, peers);
        }
        if ticks.is_multiple_of(POSITION_TICKS) {
            for node in peers.nodes().collect::<Vec<_>>() {
                peers.send_accepted(node);
                // The founder may have failed before it told everyone, and the peer cannot vote yet.
                if replicas.health.is_cut_off() && peers.hello(node).is_some_and(|h| h.members == 0)
                {
                    send_members(replicas, peers, node);
                }
            }
            // Only after other writes, so that an idle node writes nothing. A seal follows each.
            let has_written = replicas.storage().durable().0 > self.stored_in.0 + 1;
            if has_written && replicas.storage().room() == Room::Free {
                self.store_history(replicas);
            }
        }
    }

    /// Whether all peers met so far conflict with this node. A former single broker is its own
    /// quorum, and would otherwise serve beside them under the same cluster id.
    fn is_rejected(&self) -> bool {
        self.accepted_by.is_empty() && !self.conflicts.is_empty()
    }

    fn try_admission(&mut self, replicas: &mut Replicas, peers: &Peers) {
        if self.is_rejected() || is_alone(peers) && self.waited < LONE_TICKS {
            return;
        }
        let Admission { admitted_in: None, accepted_by, waited, is_intact, .. } = self else {
            return;
        };
        let is_restore = is_intact.values().any(|is_intact| !is_intact);
        let timeout = |node| match peers.is_down(node) {
            _ if is_restore => RESTORE_TICKS,
            true => DOWN_TICKS,
            false => SILENT_TICKS,
        };
        if peers.nodes().all(|node| accepted_by.contains(&node) || *waited >= timeout(node)) {
            // Peers must not learn positions of a run that the next start would replace.
            self.history.joined = true;
            self.store_history(replicas);
            self.admitted_in = Some(self.stored_in);
        }
    }

    /// The journal is durable up to `through`. Returns whether that has admitted this node.
    pub(crate) fn finish_admission(
        &self,
        replicas: &Replicas,
        peers: &mut Peers,
        through: GroupSeq,
    ) -> bool {
        if peers.is_admitted || self.admitted_in.is_none_or(|seq| seq > through) {
            return false;
        }
        peers.is_admitted = true;
        for node in peers.nodes().collect::<Vec<_>>() {
            announce(replicas, peers, node);
        }
        true
    }

    /// Records which peers are absent as this node begins to serve clients.
    pub(crate) fn record_missed_peers(&mut self, replicas: &mut Replicas, peers: &Peers) {
        let absent = peers.nodes().filter(|node| peers.hello(*node).is_none());
        let missed = &mut self.history.missed;
        let new: Vec<NodeId> = absent.filter(|node| !missed.contains(node)).collect();
        if !new.is_empty() {
            missed.extend(new);
            self.store_history(replicas);
        }
    }

    fn store_history(&mut self, replicas: &mut Replicas) {
        self.stored_in = replicas.store_directory_history(&self.history);
    }

    /// The voters of a new cluster, if this node is to name them and has met them all.
    pub(crate) fn founders(
        &self,
        replicas: &Replicas,
        local: &Local,
        peers: &mut Peers,
    ) -> Option<Configuration> {
        let is_first =
            local.config.members.iter().min() == Some(&local.me()) && !local.config.joins;
        if !is_first || !peers.is_admitted || replicas.partitions.metadata_replicas().version > 0 {
            return None;
        }
        let own = replicas.partitions.directory_id().first_replica(local.me());
        let mut founders = vec![(own, local.config.rack.as_deref())];
        for node in peers.nodes() {
            let hello = peers.hello(node).filter(|hello| hello.members == 0)?;
            founders.push((hello.directory().first_replica(node), hello.rack.as_deref()));
        }
        let members = founding_members(founders);
        peers.say_all(&Frame::Members(members.clone()));
        Some(members)
    }
}

/// How this node introduces itself on a lane.
pub(crate) fn hello(replicas: &Replicas, local: &Local, peers: &Peers, lane: Lane) -> Hello {
    Hello {
        node: local.me(),
        life: replicas.partitions.directory_id().0,
        cluster: replicas.metadata.cluster_id().map(str::to_owned),
        members: replicas.partitions.metadata_replicas().version,
        endpoints: local.config.endpoints.clone(),
        rack: local.config.rack.clone(),
        has_words: lane == Lane::Words,
        began: peers.memory.own,
    }
}

fn is_alone(peers: &Peers) -> bool {
    peers.nodes().next().is_none()
}

/// Sends a peer what it may have missed while the two could not talk.
fn announce(replicas: &Replicas, peers: &mut Peers, to: NodeId) {
    peers.send_listeners(to);
    peers.send_accepted(to);
    peers.send_alive(to);
    send_members(replicas, peers, to);
    replicas.leaders.announce(peers, replicas.metadata.feature_level(), to);
}

fn send_members(replicas: &Replicas, peers: &mut Peers, to: NodeId) {
    let members = replicas.partitions.metadata_replicas();
    if members.version > 0 {
        peers.say(to, &Frame::Members(members.clone()), &[]);
    }
}
