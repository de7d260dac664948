//! Consumer lag on partitions that other nodes lead.
//!
//! A group's coordinator may have no replica of a partition, or one that is behind. So the end
//! offsets come from the leaders, to which the broker forwards ListOffsets over the peer port.

use anyhow::Result;
use sordini_broker::report::Report;
use sordini_client::offsets::LATEST;
use sordini_client::{Connection, LocalBroker, TopicPartition, error_chain};
use sordini_core::report::Row;
use sordini_wire::message::list_offsets::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
};
use std::collections::{BTreeMap, BTreeSet};
use std::thread;
use std::time::Duration;

/// How long a leader may take; well below Prometheus' default scrape timeout of 10 s.
const TIMEOUT: Duration = Duration::from_secs(2);
/// Partitions per request, which the leader serves in one turn of its event loop.
const PARTITIONS_MAX: usize = 200;

type Ends = BTreeMap<TopicPartition, i64>;

/// Sets the lag from each leader's end offset. Where no leader responds, the lag stays that of
/// this node's replica, or unknown.
pub fn complete(report: &mut Report, broker: &LocalBroker) {
    // Neither a slow leader nor another scrape may add to the wait.
    let of_leader = |(leader, partitions): (i32, BTreeSet<TopicPartition>)| {
        let connection = Connection::local(&*broker.connector, TIMEOUT);
        let (partitions, mut ends) = (Vec::from_iter(partitions), Ends::new());
        if let Err(error) = connection.and_then(|link| ask(link, &partitions, &mut ends)) {
            tracing::debug!("no end offsets from node {leader}: {}", error_chain(&error));
        }
        ends
    };
    let me = broker.node;
    let ends: Ends = thread::scope(|scope| {
        let leaders = by_remote_leader(report, me).into_iter();
        let asking: Vec<_> = leaders.map(|one| scope.spawn(|| of_leader(one))).collect();
        asking.into_iter().flat_map(|one| one.join().unwrap_or_default()).collect()
    });
    for row in report.rows_mut() {
        if let Row::Offset(row) = row
            && let Some(end) = ends.get(&(row.topic.clone(), row.partition))
        {
            row.lag = Some(end.saturating_sub(row.committed));
        }
    }
}

/// The partitions with committed offsets that other nodes lead.
fn by_remote_leader(report: &Report, me: i32) -> BTreeMap<i32, BTreeSet<TopicPartition>> {
    let (mut leaders, mut wanted) = (BTreeMap::new(), BTreeMap::<_, BTreeSet<_>>::new());
    // All replication rows precede the offsets.
    for row in report.rows() {
        match row {
            Row::Replication(row) => {
                let remote = row.leader.filter(|leader| *leader != me);
                leaders.extend(remote.map(|leader| ((&*row.topic, row.partition), leader)));
            }
            Row::Offset(row) => {
                if let Some(leader) = leaders.get(&(&*row.topic, row.partition)) {
                    wanted.entry(*leader).or_default().insert((row.topic.clone(), row.partition));
                }
            }
            _ => {}
        }
    }
    wanted
}

/// Asks for the end offsets of sorted partitions that have one leader.
fn ask(mut connection: Connection, partitions: &[TopicPartition], ends: &mut Ends) -> Result<()> {
    let partition = |(_, index): &TopicPartition| ListOffsetsPartition {
        partition_index: *index,
        timestamp: LATEST,
        ..Default::default()
    };
    let topic = |same: &[TopicPartition]| ListOffsetsTopic {
        name: same[0].0.clone(),
        partitions: same.iter().map(partition).collect(),
        ..Default::default()
    };
    for chunk in partitions.chunks(PARTITIONS_MAX) {
        let request = ListOffsetsRequest {
            replica_id: -1,
            topics: chunk.chunk_by(|a, b| a.0 == b.0).map(topic).collect(),
            timeout_ms: TIMEOUT.as_millis() as i32 / 2,
            ..Default::default()
        };
        for topic in connection.call(&request)?.topics {
            let found = topic.partitions.iter().filter(|p| p.error_code == 0);
            ends.extend(found.map(|p| ((topic.name.clone(), p.partition_index), p.offset)));
        }
    }
    Ok(())
}
