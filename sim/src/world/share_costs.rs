//! What share groups cost, with a new group in a fork of the healed world: small polls of a
//! backlog, whose reads the cost ledger bounds, and the partitions that members keep.

use super::World;
use super::audit::{CLOSED, PATIENCE};
use super::auditor::require;
use crate::failure::Failure;
use crate::heap::MS;
use crate::ledger::shares::{PartitionKey, Verdict};
use crate::load::share::requests::{self, Acks};
use crate::load::wire;
use crate::routing::Destination;
use sordini_btree::BTreeMap;
use sordini_core::seam::ConnId;
use sordini_wire::batch::{Batch, split};
use sordini_wire::message::Message;
use sordini_wire::message::alter_share_group_offsets::AlterShareGroupOffsetsResponse;
use sordini_wire::message::fetch::PartitionData;
use sordini_wire::message::share_fetch::{ShareFetchRequest, ShareFetchResponse};
use sordini_wire::message::share_group_heartbeat::ShareGroupHeartbeatResponse;
use sordini_wire::primitive::Records;

const CHECK: &str = "shares";
const GROUP: &str = "share-audit";
/// The fetches that each leader gets.
const POLLS: i32 = 50;
/// The default lock duration.
const LOCK_MS: u64 = 30_000;

impl World {
    /// Takes the oldest records of all partitions in the smallest polls.
    pub(super) fn poll_share_backlog(&mut self, topic: &str, id: [u8; 16]) -> Result<(), Failure> {
        let mut starts = Vec::new();
        let mut leaders: BTreeMap<u32, Vec<PartitionKey>> = BTreeMap::new();
        for index in 0..self.partitions_of(topic) {
            let Some((log, _)) = self.read_log(&(topic.into(), index), batches)? else {
                return Ok(());
            };
            starts.push(log.start);
            let Some(node) = self.server_of(&Destination::Leader(topic.into(), index))? else {
                return Ok(());
            };
            leaders.entry(node).or_default().push((id, index));
        }
        let request = (&requests::alter_offsets(GROUP, topic, &starts), 0);
        self.query(CHECK, request, |r: AlterShareGroupOffsetsResponse| require(r.error_code))?;
        for (node, keys) in leaders {
            let conn = self.connect(None, node);
            let polled = self.poll_backlog(conn, &keys);
            self.hang_up(conn);
            polled?;
        }
        Ok(())
    }

    /// Accepts one batch at a time, until an error or the end.
    fn poll_backlog(&mut self, conn: ConnId, keys: &[PartitionKey]) -> Result<(), Failure> {
        let mut acks: Acks = keys.iter().map(|key| (*key, Vec::new())).collect();
        for share_session_epoch in 0..POLLS {
            let request = ShareFetchRequest {
                group_id: Some(GROUP.into()),
                member_id: Some("poller".into()),
                share_session_epoch,
                max_wait_ms: 200,
                min_bytes: 1,
                max_records: 1,
                batch_size: 1,
                topics: requests::topics(&std::mem::take(&mut acks)),
                ..Default::default()
            };
            let response = match self.ask(conn, &request, 2, ShareFetchRequest::API_KEY) {
                Ok(mut body) => wire::decoded::<ShareFetchResponse>(&mut body, 2)?,
                Err(failure) if failure.check == CLOSED => break,
                Err(failure) => return Err(failure),
            };
            for data in response.responses.iter().flat_map(|topic| &topic.partitions) {
                if (data.error_code, data.acknowledge_error_code) != (0, 0) {
                    return Ok(());
                }
                for (record, _) in requests::acquired(data)? {
                    let accepts = acks.entry((keys[0].0, data.partition_index)).or_default();
                    accepts.push((record.offset, Verdict::Accept));
                }
            }
            if acks.is_empty() {
                break;
            }
        }
        Ok(())
    }

    /// Two idle members that join one after the other end up sharing at most one partition.
    pub(super) fn audit_share_assignment(&mut self, topic: &str) -> Result<(), Failure> {
        // Below feature level 4, a member keeps a partition for one lock duration.
        let (end, topics) = (self.now + PATIENCE + self.ledger.latest(LOCK_MS), [topic.to_owned()]);
        let partitions = self.partitions_of(topic) as usize;
        loop {
            let mut counts = Vec::new();
            for member in ["first", "second"] {
                let join = (&requests::heartbeat(GROUP, member, 0, Some(&topics)), 1);
                let count = self.query(CHECK, join, |r: ShareGroupHeartbeatResponse| {
                    let topics = r.assignment.iter().flat_map(|all| &all.topic_partitions);
                    require(r.error_code)
                        .map(|()| topics.map(|t| t.partitions.len()).sum::<usize>())
                })?;
                counts.extend(count);
            }
            if counts.iter().sum::<usize>() <= partitions + 1 {
                return Ok(());
            }
            if self.now > end {
                let what = format!("idle members keep {counts:?} of {partitions} partitions");
                return Err(Failure::new(CHECK, what));
            }
            self.pause(100 * MS)?;
        }
    }

    fn partitions_of(&self, name: &str) -> i32 {
        let topic = self.ledger.topics.iter().find(|topic| topic.name == name);
        topic.expect("it is a topic of the scenario").partitions
    }
}

/// The batches of a response, behind which `floor` moves.
pub(super) fn batches(data: &PartitionData, floor: &mut i64) -> Result<Vec<Batch>, Failure> {
    let bytes = data.records.as_ref().and_then(Records::contiguous).filter(|b| !b.is_empty());
    let batches = bytes.map(split).transpose();
    let batches = batches.map_err(|e| Failure::new("served_bytes", e.to_string()))?;
    let batches = batches.unwrap_or_default();
    *floor = batches.last().map_or(*floor, |last| last.next_offset());
    Ok(batches.into_vec())
}
