//! Replicas that the usual steps of a reassignment cannot replace.
//!
//! *One of two is lost*, so no quorum is left to settle a step. The survivor says that it is
//! undamaged, and the controller retires the lost one ([`Configuration::retire`]).
//!
//! *A replica's hard state is unreadable*, so it may have forgotten votes and acknowledgements. The
//! node keeps it out of service, durably, until the controller has added a learner in its place.

use super::{Node, TurnContext};
use crate::metadata::members::{added_in, directory};
use crate::metadata::{MetadataRecord, Partition, TopicId};
use crate::partition::Saved;
use crate::partition::hard_state::Kept;
use crate::peers::frame::{Frame, Loss};
use crate::seam::Fact;
use sordini_log::LogId;
use sordini_marks::Mark;
use sordini_mutant::mutant;
use sordini_raft::NodeId;
use sordini_raft::consensus::{Configuration, HardState, ReplicaId};
use std::collections::BTreeMap;

/// A sole voter whose hard state is unreadable skips so many epochs, which it may have led.
const SKIPPED_EPOCHS: u32 = 64;

/// A partition.
pub(super) type Place = (TopicId, i32);

impl Node {
    /// Recovery could not read the last hard state of these logs.
    pub(super) fn quarantine(
        &mut self,
        ctx: &mut TurnContext<'_>,
        logs: &[LogId],
        saved: &mut BTreeMap<LogId, Saved>,
    ) {
        let life = saved.get(&LogId::METADATA).map_or(0, |saved| saved.kept.life);
        let is_own = |id: ReplicaId| id.node == self.config.node_id && directory(id.life) == life;
        for &log in logs.iter().filter(|log| self.storage.contains(**log)).collect::<Vec<_>>() {
            // It may have acted on any record of the metadata log, known to be committed or not.
            let found = self.drafted.topics().find_map(|topic| {
                let index = topic.partitions.iter().position(|partition| partition.log == log)?;
                Some((format!("{}-{index}", topic.name), &topic.partitions[index].members))
            });
            let (name, members) = found.map_or((log.to_string(), None), |(n, m)| (n, Some(m)));
            let kept = &mut saved.entry(log).or_default().kept;
            let me = ReplicaId { node: self.config.node_id, life: kept.life };
            let is_sole = |members: &Configuration| members.is_quorum(|id| id == me && is_own(id));
            let outcome = match members {
                Some(members) if is_sole(members) && is_sole(&kept.hard.configuration) => {
                    kept.hard.epoch += SKIPPED_EPOCHS;
                    (kept.hard.voted_for, kept.hard.configuration) = (None, members.clone());
                    "it has no other replica, and goes on in a later epoch"
                }
                _ => {
                    let version = members.map_or(u64::MAX, |members| members.version);
                    let configuration = Configuration { version, ..Configuration::default() };
                    let hard = HardState { configuration, ..HardState::default() };
                    *kept = Kept { life: Kept::LOST, hard, ..Kept::default() };
                    "it is rebuilt from the other replicas"
                }
            };
            self.storage.marks.mark(Mark::HardStateLost);
            self.storage.hard_state(log, kept.encode().into());
            ctx.facts.push(Fact::Warning(format!(
                "{name}: the state of this node's replica is damaged on disk: {outcome}"
            )));
        }
    }

    /// Whether this is a replica that lost its hard state. It must never take part again.
    pub(super) fn is_quarantined(&self, log: LogId, id: ReplicaId) -> bool {
        let lost = self.found.get(&log).and_then(|saved| saved.kept.lost_through());
        lost.is_some_and(|version| added_in(id) <= version)
    }

    /// The partitions in which this node is a member with a replica that lost its hard state.
    pub(super) fn quarantined(&self) -> Vec<(Place, LogId)> {
        if self.found.values().all(|saved| saved.kept.lost_through().is_none()) {
            return Vec::new();
        }
        let is_lost = |partition: &Partition| {
            let own = self.own_replica(&partition.members);
            own.is_some_and(|id| self.is_quarantined(partition.log, id))
        };
        let all = self.metadata.topics().flat_map(|topic| {
            (0..).zip(&topic.partitions).map(|(index, partition)| ((topic.id, index), partition))
        });
        all.filter(|(_, partition)| is_lost(partition)).map(|(at, p)| (at, p.log)).collect()
    }

    /// Tells the controller of this node's quarantined replicas.
    pub(super) fn report_quarantined(&mut self) {
        for (place, log) in self.cluster.changing.quarantined.clone() {
            if let Some(version) = self.found.get(&log).and_then(|saved| saved.kept.lost_through())
            {
                self.report_loss(place, Loss::Own(version));
            }
        }
    }

    /// Tells the controller if this node's replica is the survivor of two, and fit to be copied.
    pub(super) fn report_survival(&mut self, (topic, index): Place) {
        let partition = self.metadata.topic_by_id(topic).and_then(|topic| topic.partition(index));
        let Some(partition) = partition else { return };
        let Some(own) = self.partitions.get(&partition.log) else { return };
        let (replica, version) = (&own.replicated.replica, partition.members.version);
        // The retired disk may hold the only good copy of what is damaged or diverged here.
        let is_sound = self.storage.faulty(own.log).is_empty()
            && own.lacks().is_none()
            && self.admission.conflicts.is_empty();
        let is_current = replica.durable().configuration.version == version;
        if self.metadata.survivor(partition) == Some(replica.me())
            && is_sound
            && mutant!(A05, is_current, false)
        {
            self.report_loss((topic, index), Loss::Partner(version));
        }
    }

    fn report_loss(&mut self, (topic, partition): Place, loss: Loss) {
        match self.leader_of(LogId::METADATA) {
            Some((node, _)) if node == self.me() => {
                self.loss_reported(node, (topic, partition), loss);
            }
            Some((node, _)) => {
                self.peers.say(node, &Frame::Rebuild { topic, partition, loss }, &[])
            }
            None => {}
        }
    }

    pub(super) fn loss_reported(&mut self, from: NodeId, place: Place, loss: Loss) {
        let exists = self.drafted.topic_by_id(place.0).and_then(|t| t.partition(place.1)).is_some();
        if self.is_controller() && exists {
            self.cluster.changing.losses.insert(place, (from, loss));
        }
    }

    /// The controller's record for a partition that needs one of these steps.
    pub(super) fn rebuild_step(
        &self,
        (topic, index): Place,
        reported: Option<(NodeId, Loss)>,
    ) -> Option<MetadataRecord> {
        let partition = self.drafted.topic_by_id(topic)?.partition(index)?;
        let members = match (reported, self.drafted.survivor(partition)) {
            (Some((node, Loss::Own(version))), _) => {
                self.drafted.supersession(partition, node, version)
            }
            (_, Some(survivor)) => {
                let vouches = (survivor.node, Loss::Partner(partition.members.version));
                self.drafted.retirement(partition).filter(|_| reported == Some(vouches))
            }
            (_, None) => self.drafted.retirement(partition),
        }?;
        Some(MetadataRecord::MembersChanged { topic, partition: index, members })
    }
}
