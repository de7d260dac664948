//! What a copier knows of its log, and what it decides about it.

use crate::metadata::mirrors::MirrorTopic;
use crate::mirror::timing::Timing;
use sordini_log::{Epoch, LogId, Now, Room};
use sordini_wire::batch::Batch;

/// A decision about a copy, which the node carries out in the same turn.
#[derive(Clone, Debug)]
pub(in crate::mirror) enum Action {
    /// The batch starts at the log's end.
    Append(Batch),
    /// Appends an abort marker for this producer.
    Abort(i64),
    RaiseStart(u64),
    /// Keeps the leader epoch above this one of the source.
    FollowEpoch(i32),
    Warn(String),
}

/// Decisions, in order.
pub(in crate::mirror) type Actions = Vec<(LogId, Action)>;

/// A log that this node leads, as it will be after `actions`.
#[derive(Clone, Debug)]
pub(in crate::mirror) struct Draft<'a> {
    pub now: Now,
    pub timing: &'a Timing,
    pub id: LogId,
    pub name: &'a str,
    pub entry: &'a MirrorTopic,
    /// `log_start <= high_watermark <= end`. Records below `local_start` are only in the store.
    pub log_start: u64,
    pub local_start: u64,
    pub high_watermark: u64,
    pub end: u64,
    /// The producer and first offset of each open transaction.
    pub open: Vec<(i64, u64)>,
    pub is_compacted: bool,
    pub delete_retention_ms: u64,
    pub is_sole_voter: bool,
    /// Nothing is appended while the leadership is being transferred.
    pub is_transferring: bool,
    pub room: Room,
    pub batch_bytes_max: usize,
    pub actions: Actions,
}

impl Draft<'_> {
    pub fn decide(&mut self, action: Action) {
        match &action {
            Action::Append(batch) => {
                assert_eq!(batch.base_offset() as u64, self.end, "a copy has no hole");
                let (id, attributes) = (batch.producer_id(), batch.attributes());
                if attributes.control() {
                    self.open.retain(|(open, _)| *open != id);
                } else if attributes.transactional() && self.open.iter().all(|one| one.0 != id) {
                    self.open.push((id, self.end));
                }
                self.end = batch.next_offset() as u64;
            }
            Action::Abort(id) => {
                self.open.retain(|(open, _)| open != id);
                self.end += 1;
            }
            Action::RaiseStart(start) => {
                assert!(*start <= self.high_watermark, "only committed records are deleted");
            }
            Action::FollowEpoch(_) | Action::Warn(_) => {}
        }
        self.actions.push((self.id, action));
    }
}

/// A read-only view of this node's copies.
pub(in crate::mirror) trait Logs {
    /// None unless this node leads the log in this epoch, and its topic belongs to a mirror.
    fn draft(&self, log: LogId, epoch: Epoch) -> Option<Draft<'_>>;

    /// Whether full disks keep records from being committed to a log that this node leads.
    fn is_full(&self, log: LogId) -> bool;

    /// Whether the disk can take a batch of this size.
    fn has_room_for(&self, bytes: usize) -> bool;
}
