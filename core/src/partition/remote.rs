//! Where a tiered partition starts.
//!
//! Raft replicates the *local* start ([`Partition::start`]), so a new replica copies only the
//! local tail. The log start offset that clients see is the manifest's. A deletion raises that
//! first, and the local start after it.

use super::Partition;
use crate::metadata::PartitionId;
use crate::metadata::remote::{Manifest, extend_epochs};
use sordini_log::{Epoch, Offset};
use sordini_mutant::mutant;
use sordini_raft::EpochHistory;
use sordini_raft::consensus::{Append, Body, Holding};
use std::borrow::Cow;

/// The committed manifest without its chunks.
#[derive(Clone, Debug)]
pub(super) struct RemoteRange {
    epoch: Epoch,
    start: Offset,
    end: Offset,
    epochs: EpochHistory,
    /// Whether another node can have committed later changes.
    may_lag: bool,
}

impl Partition {
    /// Its topic's id and its index.
    pub fn place(&self) -> PartitionId {
        (self.topic, self.index)
    }

    /// The log start offset, across both tiers.
    pub fn log_start(&self) -> Offset {
        self.across_tiers(self.start)
    }

    /// Whether the log start offset moves through a manifest.
    pub fn is_tiered(&self) -> bool {
        self.remote.is_some() || self.config.tiering.is_enabled
    }

    /// Whether this node knows of a manifest.
    pub fn has_manifest(&self) -> bool {
        self.remote.is_some()
    }

    /// Whether this leader's claim on the manifest is committed. Only then does it know all changes
    /// that earlier leaders have made.
    pub fn has_claimed(&self) -> bool {
        self.remote.as_ref().is_some_and(|remote| self.leads() == Some(remote.epoch))
    }

    /// Whether [`Partition::log_start`] is current. If not, it may be too low.
    pub fn knows_log_start(&self) -> bool {
        self.remote.as_ref().is_none_or(|remote| mutant!(E02, !remote.may_lag, true))
            || self.start == Offset(0)
            || self.has_claimed()
    }

    /// False if an epoch may end among offloaded records that this node's metadata do not list yet.
    pub(crate) fn knows_end_of(&self, epoch: u32) -> bool {
        let first = self.replicated.replica.log().history().entries().first();
        self.knows_log_start()
            || self.remote.as_ref().is_some_and(|remote| remote.end >= self.start)
            || first.is_some_and(|(first, _)| *first <= epoch)
    }

    /// The log start offset that no failover undoes.
    pub(crate) fn durable_log_start(&self) -> Offset {
        self.across_tiers(self.start_durable)
    }

    /// The end of the records that a message of another replica has this one delete, although they
    /// stay in the log.
    pub(crate) fn offloaded_by(&self, body: &Body) -> Option<Offset> {
        let start = self.remote.as_ref()?.start.max(self.start);
        let floor = match body {
            Body::Append(append) if append.first && !self.replicated.replica.continues(append) => {
                append.floor.max(append.span.from)
            }
            Body::Append(Append { floor, .. }) | Body::Voted { floor } => *floor,
            Body::Appended { ack, .. } | Body::Synced(ack) => ack.floor,
            Body::Answer { span, holding: Holding::Trimmed { start } } => span.to.min(*start),
            _ => return None,
        };
        Some(Offset(floor).min(self.end())).filter(|end| start < *end)
    }

    pub(crate) fn follow_manifest(
        &mut self,
        Manifest { epoch, start, end, epochs, .. }: &Manifest,
        may_lag: bool,
    ) {
        let (epoch, epochs) = (Epoch(*epoch), epochs.clone());
        self.remote =
            Some(Box::new(RemoteRange { epoch, start: *start, end: *end, epochs, may_lag }));
    }

    /// The leader epochs from the log start offset on.
    pub(super) fn epochs(&self) -> Cow<'_, EpochHistory> {
        let local = self.replicated.replica.log().history();
        let Some(remote) = self.remote.as_ref().filter(|_| self.log_start() < self.start) else {
            return Cow::Borrowed(local);
        };
        let mut all = remote.epochs.clone();
        extend_epochs(&mut all, local, remote.end.min(self.end()));
        Cow::Owned(all)
    }

    fn across_tiers(&self, local: Offset) -> Offset {
        match &self.remote {
            // Only a deletion from before the topic was tiered can have passed the manifest's end.
            Some(remote) if self.start > remote.end && self.has_claimed() => local,
            Some(remote) => remote.start.min(local),
            None => local,
        }
    }
}
