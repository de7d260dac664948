//! When the leader of a copy, or of a former one, changes its [era](crate::partition::eras).

use super::{Replicas, Successors};
use crate::base::mirror::Phase;
use crate::partition::eras;
use crate::peers::Peers;
use sordini_log::{LogId, Mono};

impl Replicas {
    /// The epoch that this node must be elected in before a former copy takes writes.
    pub(crate) fn epoch_for_writes(&self, log: LogId) -> Option<u32> {
        let mirrors = Some(self.metadata.mirrors()).filter(|state| !state.is_unused())?;
        let partition = self.partitions.get(&log)?;
        let epoch = eras::for_writes(partition.leads()?.0)?;
        let was_copy = match mirrors.phase(partition.topic) {
            Some(phase) => phase == Phase::Stopped,
            // Its mirror was deleted.
            None => mirrors.used_ids.contains(&partition.topic),
        };
        was_copy.then_some(epoch)
    }

    /// Begins those elections. Returns whether any is outstanding.
    pub(crate) fn reelect_after_cutover(&mut self, peers: &Peers, now: Mono) -> bool {
        let ids = self.metadata.mirrors().used_ids.iter();
        let all = ids.filter_map(|id| self.metadata.topic_by_id(*id)).flat_map(|t| &t.partitions);
        let due: Vec<(LogId, u32)> =
            all.filter_map(|one| Some((one.log, self.epoch_for_writes(one.log)?))).collect();
        for (log, epoch) in &due {
            self.reelect(peers, now, *log, *epoch);
        }
        !due.is_empty()
    }

    /// Keeps the leader epoch of a copy from falling below that of its source.
    pub(crate) fn follow_source_epoch(
        &mut self,
        peers: &Peers,
        now: Mono,
        log: LogId,
        source: i32,
    ) {
        let own = self.partitions.get(&log).and_then(|partition| partition.leads());
        if let Some(epoch) = own.and_then(|own| eras::for_copy(own.0, source.max(0) as u32)) {
            self.reelect(peers, now, log, epoch);
        }
    }

    fn reelect(&mut self, peers: &Peers, now: Mono, log: LogId, epoch: u32) {
        let Replicas { transfers, partitions, health, .. } = self;
        transfers.begin_reelection(Successors { partitions, peers, health }, now, log, epoch);
    }

    /// Whether a consumer may have read beyond this log's end in another cluster, and it is still
    /// open whether those records will arrive here.
    pub(crate) fn may_trail_consumers(&self, log: LogId) -> bool {
        // This node's metadata may not show yet that a fenced topic has become a copy.
        let partition = self.partition(log);
        let is_adopted =
            partition.is_in_era_of_copy() && !self.metadata.mirrors().is_writable(partition.topic);
        is_adopted || self.is_copy(log) || self.epoch_for_writes(log).is_some()
    }
}
