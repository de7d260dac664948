//! Whether a partition takes a client's batch now: leadership, disk space, ISR and caps.
//!
//! What depends on the batch's contents is decided by the partition itself.

use super::Replicas;
use crate::base::Scarce;
use crate::context::{Context, Local};
use crate::metadata::is_internal;
use crate::partition::queue::Asker;
use crate::partition_answers::{PartDone, PartOp};
use crate::peers::Peers;
use sordini_log::{LogId, Now, Room};
use sordini_raft::consensus::ReplicaId;
use sordini_wire::batch::Batch;

/// Why a batch has not reached its partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Rejection {
    NotLeader,
    /// Only the broker writes to its internal topics.
    InternalTopic,
    /// No quorum of the replicas has free disk space.
    DiskFull,
    /// The producer is new, and `max.producer.states` is reached.
    TooManyProducers,
    /// Only a mirror writes to the topic, until its cut-over.
    Copy,
    /// Another cluster has taken the topic over.
    Fenced,
    /// The producer ID is one of those that mirrors use.
    CopiedProducer,
}

impl Replicas {
    /// The storage's capacity for a request that writes to these logs. A node that leads none of
    /// them reports capacity, because it must still redirect clients to the leaders.
    pub(crate) fn room_for(&self, local: &Local, mut logs: impl Iterator<Item = LogId>) -> Room {
        match self.storage().room() {
            Room::Full | Room::ReadOnly
                if local.is_clustered() && !logs.any(|log| self.partitions.leads(log)) =>
            {
                Room::Free
            }
            room => room,
        }
    }

    /// What a request with these batches must wait for, if anything.
    pub(crate) fn scarcity(
        &self,
        local: &Local,
        now: Now,
        room: Room,
        mut batches: impl Iterator<Item = (LogId, Batch)>,
    ) -> Option<Scarce> {
        let needs_worker =
            |(log, batch)| self.partitions.leads(log) && self.needs_worker(local, now, log, batch);
        match room {
            Room::Full => Some(Scarce::Room),
            Room::Free if self.validation.is_full(&local.limits) && batches.any(needs_worker) => {
                Some(Scarce::Workers)
            }
            _ => None,
        }
    }

    /// Whether too few replicas are in sync for a write with `acks=all`.
    pub(crate) fn is_below_min_isr(&self, local: &Local, peers: &Peers, log: LogId) -> bool {
        let is_isr_short = || {
            let wanted = self.partition(log).copies_wanted();
            wanted.is_some_and(|wanted| self.leaders.isr_len(log) < wanted)
        };
        local.is_clustered()
            && (self.lacks_second_replica(local, peers, log)
                || self.partitions.leads(log) && is_isr_short())
    }

    /// Whether a write with `acks=all` may have to wait for more replicas than a majority.
    pub(crate) fn waits_for_min_isr(&self, local: &Local, log: LogId) -> bool {
        local.is_clustered() && self.partitions.leads(log) && self.partition(log).may_want_copies()
    }

    /// Whether a partition needs both of its two replicas, this is one, and the other is down.
    /// With more replicas there may be a leader elsewhere, which clients must look for.
    fn lacks_second_replica(&self, local: &Local, peers: &Peers, log: LogId) -> bool {
        let Some(partition) = self.partitions.get(&log) else { return false };
        let members = &partition.replicated.replica.hard().configuration;
        let is_down = |id: &&ReplicaId| id.node != local.me() && !peers.is_reachable(id.node);
        partition.config.insync_replicas_min > 1
            && members.voters.len() == 2
            && members.incoming.is_empty()
            && members.voters.iter().any(|id| id.node == local.me())
            && members.voters.iter().filter(is_down).count() == 1
    }

    /// Gives a client's batch to its partition.
    pub(crate) fn produce(
        &mut self,
        cx: &mut Context<'_, '_>,
        log: LogId,
        batch: Batch,
        asker: Asker,
    ) -> Result<PartDone, Rejection> {
        if !self.partitions.leads(log) || self.epoch_for_writes(log).is_some() {
            return Err(Rejection::NotLeader);
        }
        if is_internal(&self.partition(log).name) {
            return Err(Rejection::InternalTopic);
        }
        self.check_mirror(log, &batch)?;
        if cx.local.is_clustered() && !self.has_space(cx.peers, log) {
            return Err(Rejection::DiskFull);
        }
        let (Local { config, limits, .. }, producer) = (cx.local, batch.producer_id());
        if !self.producer_count.admits(&self.partitions, config, limits, cx.turn, log, producer) {
            return Err(Rejection::TooManyProducers);
        }
        Ok(self.run(cx.local, cx.peers, cx.turn, PartOp::Append { log, batch, asker }))
    }
}
