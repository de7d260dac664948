//! Leader epochs for clients that come from another cluster.
//!
//! A client ignores a leader whose epoch is below one that it has seen. When the epoch rises, a
//! consumer asks where the epoch of its last record ended, and seeks back if it is beyond that
//! (KIP-320). The epochs of a source and its copy are unrelated, so both rules would misfire.
//!
//! Epochs are therefore divided into *eras*, and a leader changes the era by an election. A log
//! begins in era 0. A copy whose epoch differs from its source's moves to an odd era above that.
//! Before its first own write it enters the next even one, where all earlier epochs of both clusters
//! end. The epoch history thus records each cut-over, even after the mirror is deleted.

use super::Partition;
use sordini_log::Offset;
use sordini_raft::EpochHistory;

/// The length of an era.
pub(crate) const ERA_EPOCHS: u32 = 1_000_000;
/// The last complete era: epochs are signed on the wire.
const ERA_MAX: u32 = i32::MAX as u32 / ERA_EPOCHS - 1;
/// A cluster is assumed to have had fewer elections in a partition since its backup.
const EPOCHS_SINCE_BACKUP: u32 = 100_000;

fn era(epoch: u32) -> u32 {
    epoch / ERA_EPOCHS
}

fn follows_cutover(epoch: u32) -> bool {
    era(epoch) > 0 && era(epoch).is_multiple_of(2)
}

/// The successor of `own` in a later era. It keeps its place within the era, and so the distance
/// that an unclean election has put between it and the dropped replicas.
fn moved(own: u32, to: u32) -> Option<u32> {
    (era(own) < to && to <= ERA_MAX).then(|| to * ERA_EPOCHS + (own + 1) % ERA_EPOCHS)
}

/// The epoch that a copy must move to, if any.
pub(crate) fn for_copy(own: u32, source: u32) -> Option<u32> {
    moved(own, era(own.max(source)) | 1).filter(|_| source != own || follows_cutover(own))
}

/// The epoch that a former copy must move to before it takes writes, if any.
pub(crate) fn for_writes(own: u32) -> Option<u32> {
    moved(own, (era(own) | 1) + 1).filter(|_| !follows_cutover(own))
}

/// The epoch in which a restored log continues: above those that clients saw after the backup.
pub fn after_restore(last: u32, was_copy: bool) -> u32 {
    let skipped = last.saturating_add(EPOCHS_SINCE_BACKUP);
    let skipped = Some(skipped).filter(|epoch| era(*epoch) <= ERA_MAX);
    for_writes(last).filter(|_| was_copy).or(skipped).unwrap_or(last)
}

/// The offset of the first cut-over after an epoch.
fn cutover_after(history: &EpochHistory, epoch: u32) -> Option<Offset> {
    let entries = history.entries();
    let later = &entries[entries.partition_point(|(other, _)| era(*other) <= era(epoch))..];
    later.iter().find(|(other, _)| follows_cutover(*other)).map(|(_, start)| Offset(*start))
}

impl Partition {
    /// Whether it takes writes in place of another cluster's partition.
    pub(crate) fn follows_cutover(&self) -> bool {
        follows_cutover(self.epoch().0)
    }

    /// Whether a leader has taken it for a copy, and none has cut it over since.
    pub(crate) fn is_in_era_of_copy(&self) -> bool {
        !era(self.epoch().0).is_multiple_of(2)
    }

    /// Where an epoch of either cluster ends, if a cut-over has followed it.
    pub(crate) fn cutover_after(&self, epoch: u32) -> Option<Offset> {
        cutover_after(&self.epochs(), epoch).map(|offset| offset.max(self.log_start()))
    }

    /// The local offset from which it has taken writes without a cut-over in between.
    pub(crate) fn last_cutover(&self) -> Option<Offset> {
        let before = self.follows_cutover().then(|| self.epoch().0 - ERA_EPOCHS)?;
        cutover_after(self.replicated.replica.log().history(), before)
    }

    /// Whether an epoch belongs to a copy of this partition, which has only records from here.
    pub(crate) fn is_epoch_of_copy(&self, epoch: u32) -> bool {
        epoch > self.epoch().0 && era(epoch) == era(self.epoch().0) | 1
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn epochs_rise_with_every_move_and_then_stay() {
        let (mut source, mut copy) = (7, 2);
        for _ in 0..5 {
            copy = for_copy(copy, source).unwrap();
            assert!(copy > source && for_copy(copy, source + 5000).is_none());
            let chained = for_copy(0, copy).unwrap();
            assert_eq!(for_copy(copy, chained + 100), None, "two copies never outbid each other");
            copy = for_writes(copy).unwrap();
            assert!(copy > chained && for_writes(copy).is_none());
            (source, copy) = (copy, source);
        }
        assert_eq!((for_copy(3, 3), for_writes(3)), (None, Some(2_000_004)));
    }

    #[test]
    fn the_last_epochs_are_left_for_elections() {
        let last = i32::MAX as u32 - 10_000;
        assert_eq!((for_copy(0, last), for_writes(last)), (None, None));
        assert_eq!(after_restore(last, true), last);
    }

    #[test]
    fn an_epoch_ends_at_the_first_cutover_after_it() {
        let entries = [(0, 0), (1_000_001, 10), (2_000_002, 50), (3_000_003, 70), (4_000_004, 90)];
        let history = EpochHistory::from_entries(entries.into()).unwrap();
        let ends = [0, 9, 1_000_001, 2_000_900, 4_000_004].map(|e| cutover_after(&history, e));
        assert_eq!(ends, [Some(50), Some(50), Some(50), Some(90), None].map(|at| at.map(Offset)));
    }
}
