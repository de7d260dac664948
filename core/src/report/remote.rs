//! The rows of tiered storage.

use super::{RemoteRow, StoreRow};
use crate::metadata::remote::Manifest;
use crate::node::Node;
use crate::partition::Partition;
use sordini_log::{LogId, Mono};

pub(super) fn store(node: &Node, now: Mono) -> Option<StoreRow> {
    let (settings, status) = (&node.config().remote, node.tiering_status(now));
    settings.is_enabled.then_some(StoreRow {
        is_owned: settings.is_writable().then_some(status.owns_store),
        cache_bytes: status.cache_bytes,
        counts: status.counts,
        recovery_point_ms: status.recovery_point_age_ms.map(|age| (age, settings.cut_interval_ms)),
    })
}

/// Only the leader has this row, so that a sum over all nodes counts each object once.
pub(super) fn partition(node: &Node, log: LogId, partition: &Partition) -> Option<RemoteRow> {
    partition.leads().filter(|_| partition.is_tiered())?;
    let manifest = node.metadata().manifest(partition.place());
    let end = manifest.map_or(partition.start(), |manifest| manifest.end);
    let tiering = partition.config.tiering;
    let uploads =
        tiering.is_enabled && !tiering.is_copy_disabled && !node.config().remote.is_read_only;
    let closed = node.storage().segments(log).iter().rev().skip(1);
    let backlog = closed.take_while(|segment| uploads && segment.next > end);
    Some(RemoteRow {
        local_start: partition.start(),
        end,
        bytes: manifest.map_or(0, Manifest::bytes),
        chunks: manifest.map_or(0, |manifest| manifest.chunks.len() as u64),
        backlog_segments: backlog.clone().count() as u64,
        backlog_bytes: backlog.map(|segment| segment.bytes).sum(),
    })
}
