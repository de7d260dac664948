//! A consumer that keeps running when it changes clusters. It treats leader epochs as librdkafka
//! does: it ignores lower ones, and validates its position in each higher one (KIP-320).

use super::has_eras;
use crate::failure::Failure;
use crate::mirroring::Side;
use crate::mirroring::client::{Client, Server, checked};
use crate::mirroring::history::CONSUMED;
use sordini_core::base::mirror::COPIED_PRODUCER;
use sordini_wire::batch::Batch;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::metadata::{MetadataRequest, MetadataResponse};
use sordini_wire::message::offset_for_leader_epoch::{
    OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse, OffsetForLeaderPartition,
    OffsetForLeaderTopic,
};
use sordini_wire::primitive::Str;

#[derive(Debug, Default)]
struct Reader {
    side: Side,
    /// The next offset, once it has read a batch.
    position: Option<Position>,
    /// The epoch in which that was validated, and the cluster that had it.
    leader: Option<(i32, Side)>,
}

#[derive(Clone, Copy, Debug)]
struct Position {
    offset: i64,
    epoch: i32,
    /// The cluster that has served the last batch.
    side: Side,
}

pub(super) async fn read(mut client: Client<'_>) -> Result<(), Failure> {
    let (mut reader, moves_early) = (Reader::default(), client.below(2) == 0);
    while has_eras(&client) && !client.pair().history.is_over {
        client.sleep(60).await;
        let (home, is_moving) = client.with(|pair| (pair.history.home, pair.history.is_moving));
        // It may also move late, when the offsets of lost records have been used again.
        if client.below(4) == 0 {
            reader.side = if is_moving && moves_early { home.other() } else { home };
        }
        let polled = reader.poll(&mut client).await;
        let history = &client.pair().history;
        if history.has_recopied || history.truncated.contains(&CONSUMED) {
            break; // records that it has read may be gone for another reason
        }
        polled.map_err(|what| Failure::new("mirror_groups", format!("{reader:?} {what}")))?;
    }
    Ok(())
}

impl Reader {
    async fn poll(&mut self, client: &mut Client<'_>) -> Result<(), String> {
        let side = self.side;
        let is_kafka = side == Side::Old && client.pair().old.is_none();
        let Ok(epoch) = leader_epoch(client, side).await else { return Ok(()) };
        match (self.leader, &mut self.position) {
            (Some((known, of)), _) if epoch < known => {
                return if of == side { Ok(()) } else { check_stale(client, side, epoch).await };
            }
            (Some((known, _)), Some(position)) if epoch > known && !is_kafka => {
                let Ok(end) = end_of(client, side, epoch, position.epoch).await else {
                    return Ok(());
                };
                if end < position.offset {
                    if forced_end(client).await != Some(end) || position.side == Side::New {
                        return Err(format!("is sent back to {end} in epoch {epoch}"));
                    }
                    position.offset = end;
                }
            }
            _ => {}
        }
        self.leader = Some((epoch, side));
        let offset = match self.position {
            Some(position) => position.offset,
            None => client.bound(side, CONSUMED, false).await.unwrap_or(0),
        };
        let batches = match client.fetch_in_epoch(side, CONSUMED, epoch, offset, false).await {
            Ok(fetched) => fetched.batches,
            Err(ErrorCode::OFFSET_OUT_OF_RANGE) if self.position.is_some() && !is_kafka => {
                return Err("is out of range".into());
            }
            Err(_) => return Ok(()),
        };
        let Some(last) = batches.iter().rfind(|batch| batch.records_count() > 0) else {
            return Ok(());
        };
        let has_moved = side == Side::New && self.position.is_some_and(|at| at.side != side);
        if has_moved && let Some(end) = forced_end(client).await.filter(|end| *end < offset) {
            return Err(format!("skips the new records from {end} on"));
        }
        // What it has read in the old cluster is a copy here.
        let is_unmarked = |batch: &Batch| (0..COPIED_PRODUCER).contains(&batch.producer_id());
        if has_moved
            && !client.with(|pair| pair.history.is_reversed)
            && let Ok(copied) = client.fetch(side, CONSUMED, offset - 1, false).await
            && copied.batches.first().is_some_and(is_unmarked)
        {
            return Err("finds a copied batch with the ID of a running producer".into());
        }
        let (offset, epoch) = (last.next_offset(), last.partition_leader_epoch());
        self.position = Some(Position { offset, epoch, side });
        Ok(())
    }
}

/// Where a forced cut-over has ended the copy. The operator may learn that after the clients.
async fn forced_end(client: &Client<'_>) -> Option<i64> {
    while client.with(|pair| pair.calls.is_source_lost && pair.history.forced.is_empty()) {
        client.sleep(20).await;
    }
    client.pair().history.forced.get(&CONSUMED).map(|state| state.end as i64)
}

/// A leader whose epoch is below the other cluster's must not have taken the writes over.
async fn check_stale(client: &mut Client<'_>, side: Side, epoch: i32) -> Result<(), String> {
    let written = client.with(|pair| {
        let history = &pair.history;
        let acknowledged = history.sent.iter().filter(|sent| sent.to == CONSUMED);
        let last = acknowledged.filter_map(|sent| Some((sent.place?, sent.side))).max()?;
        let has_taken_over = history.home == side && (side == Side::New) != history.is_reversed;
        Some(last.0).filter(|_| last.1 == side && has_taken_over)
    });
    let Some(offset) = written else { return Ok(()) };
    match client.fetch_in_epoch(side, CONSUMED, epoch, offset, false).await {
        Ok(fetched) if fetched.batches.iter().any(|b| b.partition_leader_epoch() == epoch) => {
            Err(format!("ignores the leader of epoch {epoch}, which takes writes"))
        }
        _ => Ok(()),
    }
}

async fn leader_epoch(client: &mut Client<'_>, side: Side) -> Result<i32, ErrorCode> {
    let request = MetadataRequest { topics: None, ..Default::default() };
    let read = |response: MetadataResponse| {
        let topics = response.topics.iter().filter(|t| t.name.as_deref() == Some(CONSUMED.0));
        let mut partitions = topics.flat_map(|topic| &topic.partitions);
        let found = partitions.find(|p| p.partition_index == CONSUMED.1 && p.leader_id >= 0);
        found.map(|found| found.leader_epoch).ok_or(ErrorCode::LEADER_NOT_AVAILABLE.0)
    };
    client.call((side, Server::Any), 12, &request, read).await
}

async fn end_of(
    client: &mut Client<'_>,
    side: Side,
    current_leader_epoch: i32,
    leader_epoch: i32,
) -> Result<i64, ErrorCode> {
    let (topic, partition) = (Str::of(CONSUMED.0), CONSUMED.1);
    let partitions = vec![OffsetForLeaderPartition {
        partition,
        current_leader_epoch,
        leader_epoch,
        ..Default::default()
    }];
    let topics = vec![OffsetForLeaderTopic { topic, partitions, ..Default::default() }];
    let request = OffsetForLeaderEpochRequest { replica_id: -1, topics, ..Default::default() };
    let read = |response: OffsetForLeaderEpochResponse| {
        let end = &response.topics[0].partitions[0];
        checked(end.error_code, end.end_offset)
    };
    client.call((side, Server::Leader(CONSUMED)), 4, &request, read).await
}
