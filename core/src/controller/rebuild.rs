//! Replicas that the usual steps of a reassignment cannot replace.
//!
//! *One of two is lost*, so no quorum is left to settle a step. The survivor reports that it is
//! intact, and the controller retires the lost one. If a whole node is lost, a reassignment names
//! the replacement.
//!
//! *A replica's hard state is unreadable.* Its node reports that, and the controller adds a learner
//! in its place.

use super::Controller;
use super::resizing::is_healthy;
use crate::context::Local;
use crate::metadata::{MetadataRecord, Partition, PartitionId};
use crate::peers::Peers;
use crate::peers::frame::{Frame, Loss};
use crate::replicas::Replicas;
use sordini_log::LogId;
use sordini_mutant::mutant;
use sordini_raft::NodeId;
use sordini_raft::consensus::Configuration;

impl Controller {
    /// Tells the controller of this node's quarantined replicas.
    pub(super) fn report_quarantined(
        &mut self,
        replicas: &Replicas,
        local: &Local,
        peers: &mut Peers,
    ) {
        for (place, log) in self.reassignments.quarantined.clone() {
            if let Some(version) = replicas.unclaimed.quarantined_through(log) {
                self.report_loss(replicas, local, peers, place, Loss::Own(version));
            }
        }
    }

    /// Tells the controller if this node's replica is the survivor of two, and fit to be copied.
    pub(super) fn report_survival(
        &mut self,
        replicas: &Replicas,
        local: &Local,
        peers: &mut Peers,
        (topic, index): PartitionId,
        has_conflicts: bool,
    ) {
        let partition =
            replicas.metadata.topic_by_id(topic).and_then(|topic| topic.partition(index));
        let Some(partition) = partition else { return };
        let Some(own) = replicas.partitions.get(&partition.log) else { return };
        let (replica, version) = (&own.replicated.replica, partition.members.version);
        // The retired disk may hold the only good copy of what is damaged or diverged here.
        let is_sound = replicas.storage().faulty(own.log).is_empty()
            && own.lacks().is_none()
            && !has_conflicts;
        let is_current = replica.durable().configuration.version == version;
        let source = replicas.metadata.sole_source(partition);
        // A node that is marked as lost may be serving. Retiring its replica would take a working
        // partition offline for the whole copy, which the usual steps do not.
        let isr = replica.standing().leader.and_then(|_| replicas.leaders.isr(own.log));
        let serves = |node: &NodeId| {
            isr.is_some_and(|isr| isr.contains(node)) && is_healthy(replicas, local, peers, *node)
        };
        let nodes = &partition.replicas;
        let source = source.filter(|_| nodes.len() == 2 && !nodes.iter().all(serves));
        if replicas.metadata.survivor(partition).or(source) == Some(replica.me())
            && is_sound
            && mutant!(A05, is_current, false)
        {
            self.report_loss(replicas, local, peers, (topic, index), Loss::Partner(version));
        }
    }

    fn report_loss(
        &mut self,
        replicas: &Replicas,
        local: &Local,
        peers: &mut Peers,
        (topic, partition): PartitionId,
        loss: Loss,
    ) {
        match replicas.leader_of(LogId::METADATA) {
            Some((node, _)) if node == local.me() => {
                self.on_loss(replicas, node, (topic, partition), loss);
            }
            Some((node, _)) => peers.say(node, &Frame::Rebuild { topic, partition, loss }, &[]),
            None => {}
        }
    }

    /// A node has reported the loss of a replica.
    pub(crate) fn on_loss(
        &mut self,
        replicas: &Replicas,
        from: NodeId,
        place: PartitionId,
        loss: Loss,
    ) {
        let exists =
            self.proposed.topic_by_id(place.0).and_then(|t| t.partition(place.1)).is_some();
        if replicas.is_controller() && exists {
            self.reassignments.losses.insert(place, (from, loss));
        }
    }

    /// The controller's record for a partition that needs one of these steps.
    pub(super) fn rebuild_step(
        &self,
        (topic, index): PartitionId,
        reported: Option<(NodeId, Loss)>,
    ) -> Option<MetadataRecord> {
        let partition = self.proposed.topic_by_id(topic)?.partition(index)?;
        let members = match (reported, self.proposed.survivor(partition)) {
            (Some((node, Loss::Own(version))), _) => {
                self.proposed.supersession(partition, node, version)
            }
            (_, Some(survivor)) => {
                let vouches = (survivor.node, Loss::Partner(partition.members.version));
                self.proposed.retirement(partition).filter(|_| reported == Some(vouches))
            }
            (_, None) => self
                .lost_node_step(partition, reported)
                .or_else(|| self.proposed.retirement(partition)),
        }?;
        Some(MetadataRecord::MembersChanged { topic, partition: index, members })
    }

    fn lost_node_step(
        &self,
        partition: &Partition,
        reported: Option<(NodeId, Loss)>,
    ) -> Option<Configuration> {
        let (metadata, now) = (&self.proposed, &partition.members);
        let source = metadata.sole_source(partition)?;
        let has_vouched = reported == Some((source.node, Loss::Partner(now.version)));
        if now.voters.len() > 1 && !has_vouched {
            return None;
        }
        let is_serving = |node: NodeId| self.balancer.is_serving(node);
        metadata
            .with_returned_node(partition, is_serving)
            .or_else(|| metadata.without_lost_node(partition, is_serving))
    }
}
