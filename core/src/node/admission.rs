//! The handshake between nodes, and the admission of a starting node to its cluster.
//!
//! A connection begins with the sender's [`Hello`] and [`Directory`], which the receiver checks
//! ([`super::fencing`]). A starting node neither votes nor replicates until its peers have accepted
//! it, since any one of them may be the only one to know that its directory is stale. Peers that
//! do not respond are waited for only briefly, or no node could restart while another is down.

use super::fencing::Conflict;
use super::{Node, TurnContext};
use crate::base::ConnId;
use crate::peers::frame::{Directory, Frame, Handshake, Hello};
use crate::peers::history::{History, Position};
use crate::seam::Lane;
use bytes::BytesMut;
use sordini_log::{GroupSeq, LogId, Room};
use sordini_raft::NodeId;
use sordini_raft::consensus::{Cause, Configuration, ReplicaId};
use std::collections::{BTreeMap, BTreeSet};

/// Ticks that admission waits for a peer that cannot be dialled.
const DOWN_TICKS: u16 = 3;
/// Ticks that it waits for a peer that is silent.
const SILENT_TICKS: u16 = 20;
/// Ticks that it waits for any peer during a restore: the absent one may have the newest copy.
const RESTORE_TICKS: u16 = 50;
/// How often positions are passed on and stored, in ticks.
const POSITION_TICKS: u64 = 10;
/// So many of the oldest topics, and of the newest, are compared in the handshake.
const TOPIC_SAMPLE: usize = 32;

/// What this process knows about its own directory and those of its peers.
#[derive(Clone, Debug, Default)]
pub(super) struct Admission {
    pub is_owner_checked: bool,
    pub history: History,
    /// The journal sequence number with which the history was last stored.
    stored_in: GroupSeq,
    /// This node is admitted once the journal is durable up to here.
    admitted_in: Option<GroupSeq>,
    /// Peers that have accepted this process.
    accepted_by: BTreeSet<NodeId>,
    /// Ticks since the first of them did.
    waited: u16,
    /// Whether accepted peers still had the position that this directory stores of them.
    pub is_intact: BTreeMap<NodeId, bool>,
    /// Peers whose directories conflict with this one, and the ticks since that was last seen.
    pub conflicts: BTreeMap<NodeId, (Conflict, u16)>,
}

impl Node {
    /// The replica set of the metadata log.
    pub(super) fn metadata_replicas(&self) -> &Configuration {
        &self.partition(LogId::METADATA).replicated.replica.hard().configuration
    }

    /// The peers that have accepted this process, once it has stopped waiting for more.
    pub fn admitted_by(&self) -> Option<&BTreeSet<NodeId>> {
        self.admission.admitted_in.map(|_| &self.admission.accepted_by)
    }

    /// Another node was dialled.
    pub fn dialled(&mut self, ctx: &TurnContext<'_>, to: (NodeId, Lane), conn: Option<ConnId>) {
        let opened = conn.map(|conn| (conn, self.introduction(to)));
        self.peers.dialled(ctx.now.mono, to, opened);
        if to.1 == Lane::Words && conn.is_some() {
            self.announce(to.0);
        }
    }

    /// The first frames of a connection.
    fn introduction(&self, (to, lane): (NodeId, Lane)) -> [Frame; 2] {
        let mut topics: Vec<_> = self.first_logs().into_iter().collect();
        if topics.len() > 2 * TOPIC_SAMPLE {
            topics.drain(TOPIC_SAMPLE..topics.len() - TOPIC_SAMPLE);
        }
        let directory = Directory {
            runs: self.admission.history.runs.clone(),
            missed_receiver: self.admission.history.missed.contains(&to),
            members: self.metadata_replicas().clone(),
            topics,
        };
        [Frame::Hello(self.hello(lane)), Frame::Handshake(Handshake::Directory(directory))]
    }

    /// How this node introduces itself on a lane.
    pub(super) fn hello(&self, lane: Lane) -> Hello {
        Hello {
            node: self.me(),
            life: self.life(),
            cluster: self.metadata.cluster_id().map(str::to_owned),
            members: self.metadata_replicas().version,
            endpoints: self.config.endpoints.clone(),
            rack: self.config.rack.clone(),
            has_words: lane == Lane::Words,
            began: self.peers.memory.own,
        }
    }

    /// Sends a peer what it may have missed while the two could not talk.
    fn announce(&mut self, to: NodeId) {
        self.peers.send_listeners(to);
        self.peers.send_accepted(to);
        self.peers.send_alive(to);
        let members = self.metadata_replicas().clone();
        if members.version > 0 {
            self.peers.say(to, &Frame::Members(members), &[]);
        }
        self.announce_leaders(to);
    }

    /// Bytes of another node have come.
    pub fn peer_sent(&mut self, ctx: &mut TurnContext<'_>, conn: ConnId, bytes: BytesMut) {
        for frame in self.peers.receive(conn, bytes) {
            // A hello is judged with the next frame, since older releases send no directory.
            if let Some(hello) = self.peers.take_hello(conn) {
                let directory = match &frame {
                    Frame::Handshake(Handshake::Directory(directory)) => Some(directory.clone()),
                    _ => None,
                };
                self.greeted(ctx, conn, hello, directory);
            }
            match (frame, self.peers.speaker(conn)) {
                (Frame::Hello(hello), None) => self.peers.introduced(conn, hello),
                (frame, Some(from)) => self.handle_frame(ctx, conn, from, frame),
                (_, None) => {} // it was rejected, or has not said who it is
            }
        }
    }

    fn handle_frame(
        &mut self,
        ctx: &mut TurnContext<'_>,
        conn: ConnId,
        from: NodeId,
        frame: Frame,
    ) {
        // A frame may have been meant for an earlier process.
        let own = self.peers.memory.own.process;
        match frame {
            Frame::Alive { groups } => {
                let position = self.peers.is_there(conn, groups);
                if position.is_some_and(|position| self.admission.history.record(position)) {
                    self.store_history();
                }
            }
            Frame::Handshake(Handshake::Accepted { process, positions }) => {
                self.learn_positions(ctx, from, positions);
                if process == own {
                    self.admission.accepted_by.insert(from);
                    self.try_admission();
                }
            }
            Frame::Handshake(Handshake::Conflict { process, log, has_quorum })
                if process == own =>
            {
                self.conflict_reported(ctx, from, log, has_quorum);
            }
            Frame::Forgotten { process, groups } if process == own => {
                self.stop_if_stale(ctx, from, groups);
            }
            Frame::Members(members) => {
                let is_same_cluster = self.check_lineage(ctx, from, &members);
                if is_same_cluster {
                    self.learn_members(ctx, members);
                }
            }
            // Leaders and listeners are announced once; a status confirms this node's connections.
            Frame::Leads { .. } | Frame::Leader(_) | Frame::Listeners(_) | Frame::Status(_) => {
                self.told_by(ctx, conn, from, frame)
            }
            _ if self.peers.is_admitted => self.told_by(ctx, conn, from, frame),
            _ => {}
        }
    }

    fn greeted(
        &mut self,
        ctx: &mut TurnContext<'_>,
        conn: ConnId,
        hello: Hello,
        sent: Option<Directory>,
    ) {
        let (node, has_words) = (hello.node, hello.has_words);
        let is_legacy = sent.is_none();
        let directory =
            sent.unwrap_or_else(|| Directory { runs: vec![hello.began], ..Directory::default() });
        if !self.check_peer(ctx, conn, &hello, &directory) {
            return;
        }
        if !self.peers.greeted(ctx.now.mono, conn, hello, directory.members) {
            return;
        }
        self.queries.note_release(node, is_legacy);
        // Releases without this handshake send no response.
        if is_legacy {
            self.admission.accepted_by.insert(node);
        }
        if has_words {
            self.cluster.leaders.reset(node);
            self.announce(node);
        }
        self.try_admission();
        self.found(ctx);
    }

    fn learn_positions(&mut self, ctx: &mut TurnContext<'_>, from: NodeId, all: Vec<Position>) {
        for position in all {
            let is_own = (position.node, position.life) == (self.me(), self.life());
            if is_own && position.is_lost_in(&self.admission.history.runs) {
                return ctx.facts.push(self.stale(from, position.groups));
            }
            self.peers.memory.record(position);
        }
    }

    /// A tick of the cluster; `ticks` counts them.
    pub(super) fn admission_tick(&mut self, ctx: &mut TurnContext<'_>, ticks: u64) {
        self.age_conflicts();
        if !self.peers.is_admitted {
            let is_quorum = self.metadata_replicas().is_quorum(|id| id.node == self.me());
            let counts = is_quorum || !self.admission.accepted_by.is_empty();
            self.admission.waited = self.admission.waited.saturating_add(counts.into());
            if self.is_rejected() && self.admission.waited >= SILENT_TICKS {
                ctx.facts.push(self.fenced());
            }
            return self.try_admission();
        }
        if ticks.is_multiple_of(POSITION_TICKS) {
            for node in self.peers.nodes().collect::<Vec<_>>() {
                self.peers.send_accepted(node);
            }
            // Only after other writes, so that an idle node writes nothing. A seal follows each.
            let has_written = self.storage.durable().0 > self.admission.stored_in.0 + 1;
            if has_written && self.room() == Room::Free {
                self.store_history();
            }
        }
    }

    /// Whether all peers met so far conflict with this node. A former single broker is its own
    /// quorum, and would otherwise serve beside them under the same cluster id.
    fn is_rejected(&self) -> bool {
        self.admission.accepted_by.is_empty() && !self.admission.conflicts.is_empty()
    }

    fn try_admission(&mut self) {
        if self.is_rejected() {
            return;
        }
        let Admission { admitted_in: None, accepted_by, waited, is_intact, .. } = &self.admission
        else {
            return;
        };
        let is_restore = is_intact.values().any(|is_intact| !is_intact);
        let timeout = |node| match self.peers.is_down(node) {
            _ if is_restore => RESTORE_TICKS,
            true => DOWN_TICKS,
            false => SILENT_TICKS,
        };
        if self.peers.nodes().all(|node| accepted_by.contains(&node) || *waited >= timeout(node)) {
            // Peers must not learn positions of a run that the next start would replace.
            self.admission.history.joined = true;
            self.store_history();
            self.admission.admitted_in = Some(self.admission.stored_in);
        }
    }

    /// The journal is durable up to `through`, which may complete the admission.
    pub(super) fn finish_admission(&mut self, ctx: &mut TurnContext<'_>, through: GroupSeq) {
        if self.peers.is_admitted || self.admission.admitted_in.is_none_or(|seq| seq > through) {
            return;
        }
        self.peers.is_admitted = true;
        for node in self.peers.nodes().collect::<Vec<_>>() {
            self.announce(node);
        }
        self.found(ctx);
        self.see_leader(ctx, LogId::METADATA);
    }

    /// Records which peers are absent as this node begins to serve clients.
    pub(super) fn record_missed_peers(&mut self) {
        let absent = self.peers.nodes().filter(|node| self.peers.hello(*node).is_none());
        let missed = &mut self.admission.history.missed;
        let new: Vec<NodeId> = absent.filter(|node| !missed.contains(node)).collect();
        if !new.is_empty() {
            missed.extend(new);
            self.store_history();
        }
    }

    fn store_history(&mut self) {
        let partition = self.partitions.get_mut(&LogId::METADATA).expect("there from the start");
        let history = self.admission.history.encode();
        self.admission.stored_in = partition.store_history(history, &mut self.storage);
    }

    /// Names the members of a new cluster, if this node is to do that and knows them all.
    fn found(&mut self, ctx: &mut TurnContext<'_>) {
        let is_first = self.config.members.iter().min() == Some(&self.me());
        if !is_first || !self.peers.is_admitted || self.metadata_replicas().version > 0 {
            return;
        }
        let mut voters = vec![ReplicaId { node: self.me(), life: self.life() }];
        for node in self.peers.nodes() {
            let Some(hello) = self.peers.hello(node).filter(|hello| hello.members == 0) else {
                return;
            };
            voters.push(ReplicaId { node, life: hello.life });
        }
        voters.sort_unstable();
        let members = Configuration { version: 1, voters, ..Configuration::default() };
        self.peers.say_all(&Frame::Members(members.clone()));
        self.learn_members(ctx, members);
    }

    fn learn_members(&mut self, ctx: &mut TurnContext<'_>, members: Configuration) {
        let was_new = self.metadata_replicas().version == 0;
        let partition = self.partitions.get_mut(&LogId::METADATA).expect("there from the start");
        let is_member = members.members().contains(&partition.replicated.replica.me());
        if !is_member || members.voters.is_empty() {
            return;
        }
        partition.step(Cause::Configure(members), &mut self.storage);
        self.follow_up(ctx, LogId::METADATA);
        // An empty directory accepts any peer, but now it belongs to one cluster.
        if was_new {
            for (node, members) in self.peers.replica_sets() {
                self.check_lineage(ctx, node, &members);
            }
        }
    }
}
