//! Who belongs to the cluster, and which replicas each log has.
//!
//! Whoever decides about the metadata is the only one who names the members of logs, and only by
//! records of the metadata log: so no two configurations have the same version. A change goes step by
//! step ([`next`]), and the next step comes after the log's leader has said that the last is settled.
//!
//! A replica is a node and an [`Incarnation`]. So a node knows whether it is meant or a directory
//! that was lost, and a log that leaves a node and comes back is another replica.

pub mod nodes;
mod pairs;

use super::balance::MoveNote;
use super::settings::WANTED_REPLICAS;
use super::topics::{NAME_LEN_MAX, TopicError};
use super::{Admin, Metadata, MetadataRecord, NodeId, Partition, RecordError, Resource, TopicId};
use crate::base::balance::Reason;
use crate::base::{DirectoryId, Incarnation};
use nodes::PeerEntry;
use sordini_mutant::mutant;
use sordini_raft::consensus::{Configuration, ReplicaId};

/// The lower bits of a replica's life; a data directory's has zeros there.
pub const STAY_BITS: u32 = crate::base::identity::VERSION_BITS;

/// [`Incarnation::directory`] for a bare number.
pub fn directory(life: u64) -> u64 {
    Incarnation(life).directory().0
}

/// The version of its log's members in which a replica was added; 0 for the first ones.
pub fn added_in(id: ReplicaId) -> u64 {
    Incarnation::of(id).added_in()
}

/// Whether `later` takes the place of `id`, whose state was lost though its directory was not.
pub(crate) fn supersedes(later: ReplicaId, id: ReplicaId) -> bool {
    later.node == id.node
        && DirectoryId::of(later) == DirectoryId::of(id)
        && Incarnation::of(later) > Incarnation::of(id)
}

/// A node of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Member {
    /// The life of its data directory.
    pub life: u64,
}

impl Member {
    pub fn directory(&self) -> DirectoryId {
        DirectoryId(self.life)
    }
}

/// How far a log has come with a change of its members, as its leader says.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// The last version that is settled.
    pub version: u64,
    /// Who learns and has nearly everything.
    pub ready: Vec<ReplicaId>,
}

/// The members that a log is to have in the end.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Wanted {
    /// Who votes, the preferred leader first.
    pub voters: Vec<ReplicaId>,
    /// Who only learns.
    pub learners: Vec<ReplicaId>,
}

/// The next step from the members of now to those that are wanted: a new voter learns first, and then
/// both sets of voters are needed for a while. `None` if there is nothing to do, or not yet.
pub fn next(now: &Configuration, wanted: &Wanted, progress: &Progress) -> Option<Configuration> {
    if progress.version != now.version {
        return None;
    }
    let to = |voters: &[ReplicaId], learners: &[ReplicaId]| Configuration {
        version: now.version + 1,
        voters: voters.to_vec(),
        incoming: Vec::new(),
        learners: learners.to_vec(),
    };
    if !now.incoming.is_empty() {
        return Some(to(&now.incoming, &now.learners));
    }
    let is_new = |id: &&ReplicaId| !now.voters.contains(id);
    let new: Vec<ReplicaId> = wanted.voters.iter().filter(is_new).copied().collect();
    let mut learners = [new.as_slice(), &wanted.learners].concat();
    // A voter that is to become a learner does so when it loses its vote.
    learners.retain(|id| !now.voters.contains(id));
    learners.sort_unstable();
    if learners != now.learners {
        return Some(to(&now.voters, &learners));
    }
    if now.voters == wanted.voters || !new.iter().all(|id| progress.ready.contains(id)) {
        return None;
    }
    if new.is_empty() && now.voters.len() == wanted.voters.len() {
        return Some(to(&wanted.voters, &wanted.learners)); // only another one is preferred
    }
    let incoming = wanted.voters.clone();
    Some(Configuration { incoming, ..to(&now.voters, &wanted.learners) })
}

/// Most voters of the metadata log.
const VOTERS_MAX: usize = 5;

/// How many of so many nodes vote on the metadata. An even number would tolerate no more failures
/// than one fewer.
pub fn voter_count(nodes: usize) -> usize {
    if nodes <= 2 { nodes } else { ((nodes - 1) | 1).min(VOTERS_MAX) }
}

/// The first members of the metadata log: the lowest nodes vote, as far as that spreads the votes
/// over the racks.
pub(crate) fn founding_members(mut rest: Vec<(ReplicaId, Option<&str>)>) -> Configuration {
    rest.sort_unstable();
    let mut chosen: Vec<(ReplicaId, Option<&str>)> = Vec::new();
    for _ in 0..voter_count(rest.len()) {
        let votes =
            |rack: Option<&str>| chosen.iter().filter(|(_, r)| r.is_some() && *r == rack).count();
        let next = (0..rest.len()).min_by_key(|at| votes(rest[*at].1)).expect("fewer than all");
        chosen.push(rest.remove(mutant!(V09, next, 0)));
    }
    chosen.sort_unstable();
    let [voters, learners] = [chosen, rest].map(|all| all.into_iter().map(|(id, _)| id).collect());
    Configuration { version: 1, voters, learners, ..Configuration::default() }
}

impl Metadata {
    /// The nodes of the cluster; none if its only broker has always been alone.
    pub fn nodes(&self) -> &sordini_btree::BTreeMap<NodeId, Member> {
        &self.nodes
    }

    /// The members of the metadata log, as they were named last.
    pub fn members(&self) -> &Configuration {
        &self.members
    }

    /// The data directory with which a node is registered.
    pub fn directory_of(&self, node: NodeId) -> DirectoryId {
        self.nodes.get(&node).map(Member::directory).unwrap_or_default()
    }

    /// [`Self::directory_of`] as a bare number.
    pub fn life_of(&self, node: NodeId) -> u64 {
        self.directory_of(node).0
    }

    /// Whether the data directory with this replica is still its node's.
    pub(super) fn is_there(&self, id: &ReplicaId) -> bool {
        DirectoryId::of(*id) == self.directory_of(id.node)
    }

    /// Whether a member has lost its directory, or its own state.
    pub(crate) fn is_lost(&self, members: &Configuration, id: ReplicaId) -> bool {
        let mut later = members.learners.iter().chain(&members.incoming);
        !self.is_there(&id) || later.any(|later| supersedes(*later, id))
    }

    /// Whether a node has a voter of a partition that is not lost.
    pub fn has_replica(&self, partition: &Partition, node: NodeId) -> bool {
        let members = &partition.members;
        let mut voters = members.voters.iter().chain(&members.incoming);
        voters.any(|id| id.node == node && !self.is_lost(members, *id))
    }

    /// The member that a node has or is to get in the next version.
    fn replica_on(&self, now: &Configuration, node: NodeId) -> ReplicaId {
        let is_it = |id: &ReplicaId| id.node == node && !self.is_lost(now, *id);
        now.members().into_iter().find(is_it).unwrap_or_else(|| self.new_replica(now, node))
    }

    pub(super) fn new_replica(&self, now: &Configuration, node: NodeId) -> ReplicaId {
        self.directory_of(node).incarnation(now.version + 1).on(node)
    }

    /// The voter that is left of a partition's two.
    pub fn survivor(&self, partition: &Partition) -> Option<ReplicaId> {
        partition.members.survivor(|id| self.is_lost(&partition.members, id))
    }

    /// The members with which a partition can go on whose lost replicas leave it no quorum.
    pub fn retirement(&self, partition: &Partition) -> Option<Configuration> {
        let now = &partition.members;
        now.retire(|id| self.is_lost(now, id), |id| self.replica_on(now, id.node))
    }

    /// The members with a learner in place of the replica that a node had up to `version`.
    pub fn supersession(
        &self,
        partition: &Partition,
        node: NodeId,
        version: u64,
    ) -> Option<Configuration> {
        let now = &partition.members;
        let lost = self.replica_on(now, node);
        if !now.members().contains(&lost) || added_in(lost) > version {
            return None;
        }
        let others = now.learners.iter().filter(|id| **id != lost).copied();
        let mut learners: Vec<ReplicaId> = others.chain([self.new_replica(now, node)]).collect();
        learners.sort_unstable();
        Some(Configuration { version: now.version + 1, learners, ..now.clone() })
    }

    /// The first members of a new partition.
    pub(super) fn first_members(&self, replicas: &[NodeId]) -> Configuration {
        let replica = |node: &NodeId| self.directory_of(*node).first_replica(*node);
        let voters = replicas.iter().map(replica).collect();
        Configuration { version: 1, voters, ..Configuration::default() }
    }

    /// Whether the members of the metadata log are not those that it is to have.
    pub(super) fn own_members_change(&self) -> bool {
        let Configuration { voters, incoming, learners, .. } = &self.members;
        !self.nodes.is_empty() && {
            let wanted = self.wanted_of_metadata(|_| true);
            *voters != wanted.voters || *learners != wanted.learners || !incoming.is_empty()
        }
    }

    pub(super) fn changes(&self, partition: &Partition) -> bool {
        let Configuration { voters, incoming, learners, .. } = &partition.members;
        let is_intact = |id| !self.is_lost(&partition.members, id);
        let is_complete = voters.iter().all(|id| is_intact(*id));
        // Where a majority was lost with its disks, nobody can say what was committed: that waits
        // for one of the disks, or for people.
        let is_lost = !is_complete
            && !partition.members.is_quorum(is_intact)
            && self.retirement(partition).is_none();
        let moves = !partition.target.is_empty();
        !is_lost && (moves || !is_complete || !incoming.is_empty() || !learners.is_empty())
    }

    /// The record that brings a log's members one step nearer to those that are wanted.
    pub fn next_members(
        &self,
        (topic, partition): (TopicId, i32),
        progress: &Progress,
        is_up: impl Fn(NodeId) -> bool,
    ) -> Option<MetadataRecord> {
        let (now, wanted) = match topic {
            TopicId::METADATA => (&self.members, self.wanted_of_metadata(&is_up)),
            _ => {
                let partition = self.topic_by_id(topic)?.partition(partition)?;
                if partition.members.incoming.is_empty() && self.would_strand(partition) {
                    return None;
                }
                (&partition.members, self.wanted_of(partition))
            }
        };
        let members = next(now, &wanted, progress)?;
        // Nothing is committed in a joint configuration without a majority of the new voters.
        let up = members.incoming.iter().filter(|id| is_up(id.node)).count();
        (members.incoming.is_empty() || up > members.incoming.len() / 2)
            .then_some(MetadataRecord::MembersChanged { topic, partition, members })
    }

    fn wanted_of(&self, partition: &Partition) -> Wanted {
        let now = &partition.members;
        let nodes = match &partition.target[..] {
            [] => &partition.replicas,
            target => target,
        };
        let voters: Vec<ReplicaId> = nodes.iter().map(|node| self.replica_on(now, *node)).collect();
        // Only its successor marks a voter as lost, so that stays for as long as the voter does.
        let marks = |id: &&ReplicaId| now.voters.iter().any(|voter| supersedes(**id, *voter));
        let learners = now.learners.iter().filter(marks).filter(|id| !voters.contains(id));
        Wanted { learners: learners.copied().collect(), voters }
    }

    /// The record with which a learner of the metadata log begins to take a voter's place. None
    /// during another change.
    pub(crate) fn swap_voter(&self, from: NodeId, to: NodeId) -> Option<MetadataRecord> {
        let now = &self.members;
        let old = *now.voters.iter().find(|id| id.node == from)?;
        let new = *now.learners.iter().find(|id| id.node == to)?;
        let swap = |ids: &[ReplicaId], out, into| -> Vec<ReplicaId> {
            ids.iter().map(|id| if *id == out { into } else { *id }).collect()
        };
        let mut learners = swap(&now.learners, new, old);
        learners.sort_unstable();
        let wanted = Wanted { voters: swap(&now.voters, old, new), learners };
        let progress = Progress { version: now.version, ready: vec![new] };
        let members = next(now, &wanted, &progress).filter(|_| !self.own_members_change())?;
        Some(MetadataRecord::MembersChanged { topic: TopicId::METADATA, partition: 0, members })
    }

    /// Every node has the metadata, and [`voter_count`] of those that stay vote, unless they are
    /// lost or drained. `is_up` chooses between nodes where the voters are too many or too few.
    fn wanted_of_metadata(&self, is_up: impl Fn(NodeId) -> bool) -> Wanted {
        let mut others: Vec<NodeId> = self.nodes.keys().copied().collect();
        others.retain(|node| !self.is_leaving(*node));
        let mut lost = others.clone();
        lost.retain(|node| {
            self.balance.marks(*node).is_some_and(|marks| {
                mutant!(V10, marks.is_lost, false) || mutant!(Z14, marks.is_draining, false)
            })
        });
        let replica = |node: &NodeId| self.directory_of(*node).first_replica(*node);
        // A new voter that is down would hold up the whole change. It gets its vote later.
        let can_vote = |node: &NodeId| is_up(*node) || self.members.voters.contains(&replica(node));
        if others.iter().filter(|node| !lost.contains(node) && can_vote(node)).count() >= 3 {
            others.retain(|node| lost.contains(node) || can_vote(node));
        }
        // Two voters tolerate no more than three of which one is lost, and that one may return.
        let live = others.len() - lost.len();
        let count = voter_count(live).max(voter_count(others.len()).min(3));
        lost.sort_by_key(|node| {
            (self.balance.is_lost(*node), self.members.voters.iter().all(|id| id.node != *node))
        });
        others.retain(|node| !lost[count.saturating_sub(live)..].contains(node));
        let before = self.members.voters.iter().map(|id| id.node);
        let mut voters: Vec<NodeId> = before.filter(|node| others.contains(node)).collect();
        if voters.len() > count {
            voters.sort_by_key(|node| !is_up(*node));
        }
        others.retain(|node| !voters.contains(node));
        others.sort_by_key(|node| !is_up(*node));
        voters.extend(others);
        voters.truncate(count);
        let rest: Vec<NodeId> =
            self.nodes.keys().filter(|node| !voters.contains(node)).copied().collect();
        let [voters, learners] = [voters, rest].map(|nodes| nodes.iter().map(replica).collect());
        Wanted { voters, learners }
    }

    pub(super) fn node_joined(&mut self, node: NodeId, life: u64) -> Result<(), RecordError> {
        if self.nodes.insert(node, Member { life }) == Some(Member { life }) {
            let what = format!("node {} joins again with the same directory ID", node.0);
            return Err(RecordError::Contradiction(what));
        }
        Ok(())
    }

    pub(super) fn node_left(&mut self, node: NodeId) -> Result<(), RecordError> {
        self.balance.forget_node(node);
        match self.nodes.remove(&node) {
            Some(_) => Ok(()),
            None => Err(RecordError::Contradiction(format!("node {} left twice", node.0))),
        }
    }

    pub(super) fn partition_moves(
        &mut self,
        topic: TopicId,
        partition: i32,
        target: &[NodeId],
    ) -> Result<(), RecordError> {
        if self.topic_by_id(topic).and_then(|topic| topic.partition(partition)).is_none() {
            let what =
                format!("reassignment of partition {partition} of {topic}, which does not exist");
            return Err(RecordError::Contradiction(what));
        }
        let topic = self.topics.get_mut(&topic).expect("as above");
        let partition = &mut topic.partitions[partition as usize];
        self.balance.forget_reason(partition.log);
        partition.target = target.to_vec();
        partition.end_move();
        Ok(())
    }

    pub(super) fn members_changed(
        &mut self,
        topic: TopicId,
        partition: i32,
        members: &Configuration,
    ) -> Result<(), RecordError> {
        let known = match topic {
            TopicId::METADATA => Some(&self.members),
            _ => self.topic_by_id(topic).and_then(|t| t.partition(partition)).map(|p| &p.members),
        };
        let follows = |now: &Configuration| now.version == 0 || now.version + 1 == members.version;
        if !known.is_some_and(follows) || members.voters.is_empty() {
            let what = format!("replica set of partition {partition} of {topic}: {members:?}");
            return Err(RecordError::Contradiction(what));
        }
        let Some(topic) = self.topics.get_mut(&topic) else {
            self.members.clone_from(members);
            return Ok(());
        };
        let partition = &mut topic.partitions[partition as usize];
        if members.is_unclean_after(&partition.members) {
            // The offsets that were compacted may be assigned again.
            partition.compaction = super::Compaction::default();
        }
        partition.members.clone_from(members);
        partition.replicas = members.voters.iter().map(|id| id.node).collect();
        partition.end_move();
        Ok(())
    }
}

impl Partition {
    /// The nodes of its voters, and of those that are becoming voters.
    pub fn assigned(&self) -> Vec<NodeId> {
        let incoming = self.members.incoming.iter().map(|id| id.node);
        let added = incoming.filter(|node| !self.replicas.contains(node));
        self.replicas.iter().copied().chain(added).collect()
    }

    /// How many replicas it has, also while one of two is being rebuilt.
    pub fn replication_factor(&self) -> usize {
        match self.target.is_empty() {
            true => self.replicas.len().max(self.members.incoming.len()),
            false => self.replicas.len(),
        }
    }

    /// The nodes that it is on once all changes that have begun are complete.
    pub fn destination(&self) -> Vec<NodeId> {
        match (&self.target[..], &self.members.incoming[..]) {
            ([], []) => self.replicas.clone(),
            ([], incoming) => incoming.iter().map(|id| id.node).collect(),
            (target, _) => target.to_vec(),
        }
    }

    /// One that is where it was to go does not move any more.
    fn end_move(&mut self) {
        let Configuration { incoming, learners, .. } = &self.members;
        if incoming.is_empty() && learners.is_empty() && self.replicas == self.target {
            self.target.clear();
        }
    }
}

/// Why a node stays in the cluster.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LeaveError {
    /// There is none.
    #[error("node {0} does not belong to the cluster")]
    Unknown(i32),
    /// It would come back at once.
    #[error("node {0} is still running: stop it first")]
    Alive(i32),
    /// Replicas would be missing.
    #[error(
        "node {node} has replicas of {partitions} partitions: reassign them first, or run \
         `sordini cluster decommission {node}`. For those without a leader, see `sordini cluster \
         recover`"
    )]
    Needed {
        /// The node.
        node: i32,
        /// How many partitions have a replica there, or will.
        partitions: usize,
    },
}

impl Admin<'_> {
    /// The nodes of a reassignment, if they can hold replicas of the partition.
    pub fn check_target(
        &self,
        partition: &Partition,
        nodes: &[i32],
    ) -> Result<Vec<NodeId>, TopicError> {
        Ok(self.replicas(nodes, &[&partition.replicas[..], &partition.target].concat())?)
    }

    /// Has a partition, which exists, go to these nodes; to none: it stays where it is.
    pub fn move_partition(
        &mut self,
        (topic, index): (TopicId, i32),
        nodes: &[i32],
    ) -> Result<(), TopicError> {
        let partition = self.metadata().topic_by_id(topic).and_then(|topic| topic.partition(index));
        let partition = partition.expect("the caller found it");
        let target =
            if nodes.is_empty() { Vec::new() } else { self.check_target(partition, nodes)? };
        if target.is_empty() {
            self.check_cancellation(topic, partition)?;
        }
        let is_there = partition.replicas == target && partition.target.is_empty();
        let count = if target.is_empty() { partition.replicas.len() } else { target.len() };
        let lists = 4 * (2 * target.len() + partition.replicas.len());
        self.check_room(3, lists + NAME_LEN_MAX + WANTED_REPLICAS.len())?;
        if !is_there {
            let detail =
                if target.is_empty() { "an operator cancelled it" } else { "by an operator" };
            let (reason, bytes) = (Reason::Operator, self.partitions.reported_bytes(partition));
            let note = MoveNote { reason, bytes, is_charged: false, detail: detail.into() };
            self.put_move((topic, index), target, note);
        }
        self.overrule_wanted_replicas(topic, count);
        Ok(())
    }

    /// Deletes a `replication.factor` by which the controller would undo an operator's choice.
    fn overrule_wanted_replicas(&mut self, topic: TopicId, count: usize) {
        let topic = self.metadata().topic_by_id(topic).expect("the caller found it");
        let wanted = self.metadata().wanted_replicas(topic);
        if wanted.is_some_and(|wanted| count < wanted.min(self.nodes.len())) {
            let (resource, key) = (Resource::topic(&topic.name), WANTED_REPLICAS.to_owned());
            self.draft.put(MetadataRecord::ConfigRemoved { resource, key });
        }
    }

    /// Takes a node out of the cluster that is gone, and has no replica that is still wanted.
    pub fn remove_node(&mut self, node: NodeId) -> Result<(), LeaveError> {
        if !self.metadata().nodes().contains_key(&node) {
            return Err(LeaveError::Unknown(node.0));
        }
        if self.partitions.brokers(self.listener).iter().any(|broker| broker.node == node) {
            return Err(LeaveError::Alive(node.0));
        }
        let moves = self.abandon_replicas(node);
        match self.metadata().replicas_on(node) - moves.len() {
            0 if self.draft.has_room(moves.len() + 2, moves.len() * 4 * self.nodes.len()) => {
                moves.into_iter().for_each(|record| self.draft.put(record));
                self.unregister(node, PeerEntry::Unregistered);
                Ok(())
            }
            _ => {
                let partitions = self.metadata().replicas_on(node);
                Err(LeaveError::Needed { node: node.0, partitions })
            }
        }
    }

    /// Writes down the nodes that begin the cluster: the members of its metadata log.
    pub fn enrol(&mut self, members: &Configuration) {
        for ReplicaId { node, life } in members.members() {
            self.draft.put(MetadataRecord::NodeJoined { node, life });
        }
        let (topic, members) = (TopicId::METADATA, members.clone());
        self.draft.put(MetadataRecord::MembersChanged { topic, partition: 0, members });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ids(all: &[(i32, u64)]) -> Vec<ReplicaId> {
        all.iter().map(|(node, life)| ReplicaId { node: NodeId(*node), life: *life }).collect()
    }

    #[test]
    fn a_replica_is_replaced_by_one_that_learns_first() {
        let first = ids(&[(1, 0), (2, 0), (3, 0)]);
        let last = ids(&[(1, 0), (2, 7), (3, 0)]);
        let wanted = Wanted { voters: last.clone(), learners: Vec::new() };
        let now = Configuration { version: 1, voters: first.clone(), ..Configuration::default() };
        let settled = |version| Progress { version, ready: Vec::new() };
        assert_eq!(next(&now, &wanted, &settled(0)), None);
        let now = next(&now, &wanted, &settled(1)).expect("it learns");
        assert_eq!((&now.voters, &now.learners), (&first, &ids(&[(2, 7)])));
        assert_eq!(next(&now, &wanted, &settled(2)), None);
        let ready = Progress { version: 2, ready: ids(&[(2, 7)]) };
        let now = next(&now, &wanted, &ready).expect("both sets vote");
        assert_eq!((&now.voters, &now.incoming), (&first, &last));
        assert!(now.learners.is_empty());
        let now = next(&now, &wanted, &settled(3)).expect("the new set votes");
        let end = Configuration { version: 4, voters: last, ..Configuration::default() };
        assert_eq!(now, end);
        assert_eq!(next(&now, &wanted, &settled(4)), None);
    }

    #[test]
    fn another_preferred_leader_needs_no_other_step() {
        let voters = ids(&[(1, 0), (2, 0)]);
        let now = Configuration { version: 5, voters, ..Configuration::default() };
        let wanted = Wanted { voters: ids(&[(2, 0), (1, 0)]), learners: Vec::new() };
        let next = next(&now, &wanted, &Progress { version: 5, ready: Vec::new() });
        let next = next.expect("a step");
        assert_eq!((next.voters, next.incoming.len(), next.version), (wanted.voters, 0, 6));
    }

    #[test]
    fn an_odd_number_of_nodes_votes_on_the_metadata() {
        let mut metadata = Metadata::new();
        let mut votes = Vec::new();
        for node in 1..=7 {
            metadata.node_joined(NodeId(node), 1 << STAY_BITS).expect("a new node");
            let Wanted { voters, learners } = metadata.wanted_of_metadata(|_| true);
            assert_eq!(voters.len() + learners.len(), node as usize);
            votes.push(voters.len());
        }
        assert_eq!(votes, [1, 2, 3, 3, 5, 5, 5]);
    }

    #[test]
    fn votes_leave_unfit_nodes_and_wait_for_no_dead_one() {
        use crate::metadata::balance::{BalanceChange, NodeMarks};
        // A letter for each node: up, down, lost, or slow and drained. Capitals are voters.
        for (nodes, expected) in [
            ("UUUuu", vec![1, 2, 3, 4, 5]),
            ("UUUud", vec![1, 2, 3]),
            ("UUUUD", vec![1, 2, 3, 4, 5]),
            ("UULudd", vec![1, 2, 4]),
            ("UUSu", vec![1, 2, 4]),
            ("UUS", vec![1, 2, 3]),
            ("UULs", vec![1, 2, 4]),
        ] {
            let mut metadata = Metadata::new();
            for (node, letter) in (1..).map(NodeId).zip(nodes.chars()) {
                metadata.node_joined(node, 0).expect("a new node");
                let id = ReplicaId { node, life: 0 };
                metadata.members.voters.extend(letter.is_uppercase().then_some(id));
                let (is_lost, is_draining) = ("Ll".contains(letter), "Ss".contains(letter));
                let marks = NodeMarks { is_lost, is_draining, ..NodeMarks::default() };
                let change = BalanceChange::NodeMarked { node, marks, at_ms: 0, detail: "".into() };
                metadata.apply_balance(&change).expect("it is registered");
            }
            let is_up = |node: NodeId| b"UuSs".contains(&nodes.as_bytes()[node.0 as usize - 1]);
            let voters = metadata.wanted_of_metadata(is_up).voters;
            assert_eq!(Vec::from_iter(voters.iter().map(|id| id.node.0)), expected, "{nodes}");
        }
    }

    #[test]
    fn surplus_voters_become_learners_and_a_majority_stays_up() {
        let all = ids(&[1, 2, 3, 4, 5, 6, 7].map(|node| (node, 0)));
        let mut metadata = Metadata::new();
        all.iter().for_each(|id| metadata.node_joined(id.node, 0).expect("a new node"));
        metadata.members = Configuration { version: 1, voters: all.clone(), ..Default::default() };
        let step = |metadata: &Metadata, first_up: i32| {
            let progress = Progress { version: metadata.members.version, ready: all.clone() };
            metadata.next_members((TopicId::METADATA, 0), &progress, |node| node.0 >= first_up)
        };
        assert_eq!(step(&metadata, 6), None, "two nodes are no majority of five");
        while let Some(MetadataRecord::MembersChanged { members, .. }) = step(&metadata, 4) {
            assert!(members.is_quorum(|id| id.node.0 >= 4) && members.members() == all);
            metadata.members = members;
        }
        assert_eq!(metadata.members.learners, ids(&[(2, 0), (3, 0)]));
        assert_eq!((metadata.members.voters.len(), metadata.changing()), (5, vec![]));
    }
}
