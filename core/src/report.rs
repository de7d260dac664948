//! What a broker shows its operator: partitions, groups, how far each group has read, counters.
//!
//! A report may be long, and whoever asks for one must keep no client waiting. So it is made piece
//! by piece, in as many turns as it takes: a [`Place`] says where it goes on. Each row is true for
//! the moment in which it was made, and so is the lag in it; two rows may be of different moments.

mod cluster;
mod remote;

pub use crate::base::rows::{BrokerRow, GroupPlace, GroupRow, OffsetRow, PartitionRow, Row};
pub use crate::base::rows::{ClientMetricsRow, ClusterRow, LedRow, ReplicationRow, ShareRow};
pub use crate::base::rows::{RemoteRow, StoreRow};
pub use crate::base::{Condition, Readiness};
use crate::node::Node;
use crate::shard::Shard;
use sordini_log::{LogId, Now, Room};
use sordini_wire::primitive::Uuid;
use std::ops::Bound;
use std::sync::Arc;

/// A segment costs this part of what a row costs.
const SEGMENTS_PER_ROW: usize = 32;

/// Where a report goes on.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[allow(missing_docs)] // a variant says what its fields are
pub enum Place {
    /// Nothing was shown yet.
    #[default]
    Start,
    /// Behind the partition with this log.
    Partitions(LogId),
    /// At this partition of the cluster's topics, in the order of their names.
    Replication(Arc<str>, usize),
    /// In this partition of `__consumer_offsets`, from its first group on or from where it says.
    Groups(i32, Option<GroupPlace>),
    /// Behind the share partition with this number.
    Shares(i64),
    /// At or behind this client instance.
    Clients(Bound<Uuid>),
    /// All was shown.
    End,
}

impl Shard {
    /// The prefixes of the metrics that are requested of the client of a [`ClientMetricsRow`], or
    /// `*` for all. Its payload may have others.
    pub fn requested_metrics(&self, instance: Uuid) -> Option<Arc<[String]>> {
        self.node().clients.telemetry.requested_metrics(instance)
    }

    /// Adds the next rows of a report, about `rows_max` of them; `place` is where it goes on after
    /// that.
    pub fn report(&self, now: Now, place: &mut Place, rows_max: usize, into: &mut Vec<Row>) {
        let node = self.node();
        let mut left = rows_max;
        while left > 0 && *place != Place::End {
            *place = match std::mem::take(place) {
                Place::Start => {
                    into.push(Row::Broker(self.broker_row(now)));
                    partitions(node, Bound::Unbounded, &mut left, into)
                }
                Place::Partitions(log) => partitions(node, Bound::Excluded(log), &mut left, into),
                Place::Replication(topic, index) => {
                    cluster::replication(node, (&topic, index), &mut left, into)
                }
                Place::Groups(index, within) => groups(node, index, within, &mut left, into),
                Place::Shares(after) => shares(node, after, &mut left, into),
                Place::Clients(after) => clients(node, now, after, &mut left, into),
                Place::End => Place::End,
            };
        }
    }

    fn broker_row(&self, now: Now) -> BrokerRow {
        let node = self.node();
        let levels = node.storage().levels();
        BrokerRow {
            node_id: node.config().node_id.0,
            cluster_id: node.metadata().cluster_id().unwrap_or_default().to_owned(),
            up_ms: now.mono.0 / 1_000_000,
            cluster: self.cluster_row(),
            connections: self.connections(),
            partitions: node.partitions().len().saturating_sub(1), // the metadata log is no topic's
            disk_free: now.disk_free,
            disk_bytes: node.config().disk_bytes,
            cleanup_failures: node.storage().cleanup_failures(),
            recycling: node.storage().recycling(),
            read_only: node.storage().room() == Room::ReadOnly,
            journal: (levels.journal_bytes, levels.journal_used),
            cached: (levels.cached_bytes, levels.unwritten_bytes),
            requests: self.requests().clone(),
            errors: node.waits.errors().clone(),
            deleted: node.replicas.partitions.deleted_traffic(),
            refusals: self.refusals(),
            state_bytes: node.coordinators.coordinator_memory(),
            shares: node.deliveries.counts(),
            share_sessions: node.deliveries.sessions(),
            share_bytes: node.deliveries.memory(),
            store: remote::store(node, now.mono),
        }
    }
}

fn partitions(node: &Node, from: Bound<LogId>, left: &mut usize, into: &mut Vec<Row>) -> Place {
    for (log, partition) in node.partitions().range((from, Bound::Unbounded)) {
        if *log == LogId::METADATA {
            continue;
        }
        let segments = node.storage().segments(*log).len();
        let remote = remote::partition(node, *log, partition);
        into.push(Row::Partition(PartitionRow {
            topic: partition.name.clone(),
            partition: partition.index,
            start: partition.log_start(),
            end: partition.high_watermark(),
            bytes: node.storage().size(*log),
            segments,
            remote,
            corrupt: node.storage().faulty(*log).iter().map(|span| span.to.0 - span.from.0).sum(),
            traffic: partition.traffic,
        }));
        let chunks = remote.map_or(0, |remote| remote.chunks as usize);
        *left = left.saturating_sub(1 + (segments + chunks) / SEGMENTS_PER_ROW);
        if *left == 0 {
            return Place::Partitions(*log);
        }
    }
    Place::Replication(Arc::default(), 0)
}

fn groups(
    node: &Node,
    index: i32,
    within: Option<GroupPlace>,
    left: &mut usize,
    into: &mut Vec<Row>,
) -> Place {
    let Some((found, groups)) = node.groups().from(index) else { return Place::Shares(0) };
    let within = within.filter(|_| found == index);
    let before = into.len();
    let rest = groups.show_all(node.metadata(), within, *left, into);
    for row in &mut into[before..] {
        if let Row::Offset(row) = row {
            let topic = node.metadata().topic(&row.topic);
            let log = topic.and_then(|topic| topic.partition(row.partition)).map(|p| p.log);
            let end = log.and_then(|log| node.partitions().get(&log)).map(|p| p.high_watermark().0);
            row.lag = end.map(|end| end as i64 - row.committed);
        }
    }
    // Looking for the next coordinator is work too.
    *left = left.saturating_sub((into.len() - before).max(1));
    match rest {
        Some(place) => Place::Groups(found, Some(place)),
        None => found.checked_add(1).map_or(Place::Shares(0), |next| Place::Groups(next, None)),
    }
}

fn shares(node: &Node, after: i64, left: &mut usize, into: &mut Vec<Row>) -> Place {
    for (number, row) in node.deliveries.rows(&node.replicas, after) {
        into.push(Row::Share(row));
        *left -= 1;
        if *left == 0 {
            return Place::Shares(number);
        }
    }
    Place::Clients(Bound::Unbounded)
}

fn clients(
    node: &Node,
    now: Now,
    after: Bound<Uuid>,
    left: &mut usize,
    into: &mut Vec<Row>,
) -> Place {
    for row in node.clients.telemetry.rows(now.mono, after) {
        let place = Place::Clients(Bound::Excluded(row.instance));
        into.push(Row::ClientMetrics(row));
        *left -= 1;
        if *left == 0 {
            return place;
        }
    }
    Place::End
}
