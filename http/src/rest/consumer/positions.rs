//! Looks up the positions of assigned partitions. One that cannot be looked up stays assigned, and
//! is neither read nor committed until it can.

use super::cursors::{Cursor, Position};
use super::instance::Instance;
use super::nodes::{RESPONSE_TIMEOUT, Refusal, Work};
use super::topology::{NO_LEADER, RECENT, Topology, USUAL_AGE};
use super::troubles::Source;
use crate::rest::ILLEGAL_STATE;
use anyhow::{Error, Result};
use sordini_client::consumer::Isolation;
use sordini_client::group_offsets::{Offsets, committed_at};
use sordini_client::offsets::{EARLIEST, LATEST};
use sordini_client::{BrokerError, Cluster, Connection, ErrorCode, TopicPartition, check_code};
use sordini_wire::message::list_offsets::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsResponse, ListOffsetsTopic,
};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::timeout;

/// An offset or an error for each partition.
pub type Found = BTreeMap<TopicPartition, Result<i64>>;

/// Resolves positions as they are needed, and looks out for recreated topics.
pub async fn maintain(instance: &Instance) {
    loop {
        let mut age = RECENT;
        if !instance.state().troubles.has(Source::Positions) {
            let needed = instance.until(|s| !s.is_rebalancing && !s.cursors.is_resolved());
            // New partitions must not be taken for those of a topic that was just deleted.
            age = timeout(USUAL_AGE, needed).await.map_or(USUAL_AGE, |()| Duration::ZERO);
        }
        match resolve(instance, age).await {
            Ok(()) => instance.succeed(Source::Positions),
            Err(error) => {
                instance.state().cursors.mark_late();
                instance.back_off(Source::Positions, error).await;
            }
        }
    }
}

/// One attempt to resolve all positions.
async fn resolve(instance: &Instance, age: Duration) -> Result<()> {
    let topology = instance.shared.topology(age).await?;
    if instance.state().cursors.rewind_recreated(&topology) {
        instance.update(|_| ());
    }
    let provisional = select(instance, |cursor| cursor.is_provisional);
    if !provisional.is_empty() {
        let known = committed(instance, provisional.keys().cloned().collect()).await?;
        instance.update(|state| {
            for (partition, cursor) in &provisional {
                let offset = known.get(partition).map(|known| known.offset);
                let position = offset.map_or(cursor.position, Position::At);
                state.cursors.advance(partition, cursor.version, position);
                offset.inspect(|offset| state.cursors.set_committed(partition, *offset));
            }
        });
    }
    let unknown = select(instance, |cursor| !cursor.is_provisional && cursor.offset().is_none());
    let (mut wanted, mut outcome) = (BTreeMap::new(), Ok(()));
    for (partition @ (topic, index), cursor) in &unknown {
        let time = match cursor.position {
            Position::Earliest => EARLIEST,
            // Records may have been written since, and must not be skipped.
            Position::Latest { since_ms, is_late: true } => since_ms,
            Position::Latest { .. } => LATEST,
            Position::At(_) | Position::Missing => {
                let why = format!(
                    "partition {index} of {topic} has no valid offset, and auto.offset.reset is \
                     none; seek with POST .../positions"
                );
                outcome = Err(Refusal::error(ILLEGAL_STATE, why));
                continue;
            }
        };
        wanted.insert(partition.clone(), time);
    }
    for (leader, wanted) in by_leader(&topology, &wanted) {
        match look_up(instance, leader, wanted).await {
            Ok(found) => instance.update(|state| {
                for (partition, offset) in found {
                    let Some(Cursor { version, .. }) = unknown.get(&partition) else { continue };
                    match offset {
                        Ok(at) => state.cursors.advance(&partition, *version, Position::At(at)),
                        Err(error) => outcome = Err(error),
                    }
                }
            }),
            Err(error) => outcome = Err(error),
        }
    }
    outcome
}

fn select(instance: &Instance, wanted: fn(&Cursor) -> bool) -> BTreeMap<TopicPartition, Cursor> {
    let state = instance.state();
    let all = state.cursors.all().iter().filter(|(_, one)| !state.is_rebalancing && wanted(one));
    all.map(|(partition, cursor)| (partition.clone(), cursor.clone())).collect()
}

/// One attempt to fetch the group's committed offsets of sorted partitions.
pub async fn committed(instance: &Instance, partitions: Vec<TopicPartition>) -> Result<Offsets> {
    let group = instance.group.clone();
    let ask = move |link: &mut Connection| committed_at(link, &group, &partitions);
    instance.call_coordinator(Work::Offsets, ask).await
}

/// One attempt to find the offsets of all these timestamps.
pub async fn look_up_all(
    instance: &Instance,
    wanted: &BTreeMap<TopicPartition, i64>,
) -> Result<BTreeMap<TopicPartition, i64>> {
    let (topology, mut all) = (instance.shared.topology(RECENT).await?, BTreeMap::new());
    for (leader, wanted) in by_leader(&topology, wanted) {
        for (partition, offset) in look_up(instance, leader, wanted).await? {
            all.insert(partition, offset?);
        }
    }
    Ok(all)
}

fn by_leader(
    topology: &Topology,
    wanted: &BTreeMap<TopicPartition, i64>,
) -> BTreeMap<i32, Vec<(TopicPartition, i64)>> {
    let mut all = BTreeMap::<_, Vec<_>>::new();
    for (partition, time) in wanted {
        all.entry(topology.leader(partition)).or_default().push((partition.clone(), *time));
    }
    all
}

/// Asks one leader for the offsets of timestamps. A time after the last record gives the end.
async fn look_up(
    instance: &Instance,
    leader: i32,
    wanted: Vec<(TopicPartition, i64)>,
) -> Result<Found> {
    if leader == NO_LEADER {
        return Err(leaderless(&wanted[0].0));
    }
    let isolation = instance.settings.isolation;
    let ask = move |cluster: &mut Cluster| {
        let link = cluster.broker(leader)?;
        // The ends come first, so that no record can slip in between the two lookups.
        let ends: Vec<_> =
            wanted.iter().map(|(one, time)| (one.clone(), LATEST.min(*time))).collect();
        let mut found: Found = listed(link.call(&list_request(&ends, isolation))?).collect();
        let times: Vec<_> = wanted.into_iter().filter(|(_, time)| *time >= 0).collect();
        if !times.is_empty() {
            let exact = listed(link.call(&list_request(&times, isolation))?);
            found.extend(exact.filter(|(_, offset)| !matches!(offset, Ok(..0))));
        }
        Ok(found)
    };
    instance.shared.nodes.call(instance.caller(), leader, Work::Offsets, ask).await
}

/// The retriable error of a partition without a leader.
pub fn leaderless((topic, index): &TopicPartition) -> Error {
    let operation = format!("read partition {index} of {topic}");
    let message = Some("it has no leader or does not exist".into());
    BrokerError { code: ErrorCode::LEADER_NOT_AVAILABLE, operation, message }.into()
}

/// The request for the offsets of timestamps in sorted partitions.
pub fn list_request(wanted: &[(TopicPartition, i64)], isolation: Isolation) -> ListOffsetsRequest {
    let partition = |((_, index), time): &(TopicPartition, i64)| ListOffsetsPartition {
        partition_index: *index,
        timestamp: *time,
        ..Default::default()
    };
    let topic = |same: &[(TopicPartition, i64)]| ListOffsetsTopic {
        name: same[0].0.0.clone(),
        partitions: same.iter().map(partition).collect(),
        ..Default::default()
    };
    ListOffsetsRequest {
        replica_id: -1,
        isolation_level: i8::from(isolation == Isolation::ReadCommitted),
        topics: wanted.chunk_by(|a, b| a.0.0 == b.0.0).map(topic).collect(),
        timeout_ms: RESPONSE_TIMEOUT.as_millis() as i32 / 2,
        ..Default::default()
    }
}

/// The result of each partition in a response.
pub fn listed(
    response: ListOffsetsResponse,
) -> impl Iterator<Item = (TopicPartition, Result<i64>)> {
    response.topics.into_iter().flat_map(|topic| {
        topic.partitions.into_iter().map(move |p| {
            let (name, index) = (&topic.name, p.partition_index);
            let operation = || format!("find an offset of partition {index} of {name}");
            ((name.clone(), index), check_code(p.error_code, None, operation).map(|()| p.offset))
        })
    })
}
