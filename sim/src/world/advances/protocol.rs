//! Rules of Kafka's protocol that need no ledger, so they hold for every client under every fault.
//! They are part of the check `legal_answers`.

use super::consumers::{has_records, is_redirected};
use super::tap::Exchange;
use crate::failure::Failure;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_wire::batch::walk;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::fetch::{FetchRequest, FetchResponse};
use sordini_wire::message::join_group::{JoinGroupRequest, JoinGroupResponse};
use sordini_wire::message::metadata::{MetadataRequest, MetadataResponse};
use sordini_wire::message::produce::{ProduceRequest, ProduceResponse};
use sordini_wire::message::share_acknowledge::{ShareAcknowledgeRequest, ShareAcknowledgeResponse};
use sordini_wire::message::share_fetch::{ShareFetchRequest, ShareFetchResponse};
use sordini_wire::primitive::{Records, Str, Uuid};

const NOT_LEADER: i16 = ErrorCode::NOT_LEADER_OR_FOLLOWER.0;

/// What the cluster has told all its clients.
#[derive(Clone, Debug, Default)]
pub(super) struct Protocol {
    member_ids: BTreeSet<Str>,
}

/// What a fetch session has told the connection that created it.
#[derive(Clone, Debug, Default)]
pub(super) struct FetchSession {
    /// The session ID and epoch of its next request.
    next: Option<(i32, i32)>,
    /// Each partition's high watermark and log start offset.
    offsets: BTreeMap<(Str, Uuid, i32), (i64, i64)>,
    /// A partition that the last response has repeated. Only an evicted session may do that.
    repeated: Option<i32>,
}

fn ensure(holds: bool, what: impl FnOnce() -> String) -> Result<(), String> {
    if holds { Ok(()) } else { Err(what()) }
}

impl Protocol {
    pub fn on_exchange(
        &mut self,
        session: &mut FetchSession,
        exchange: &Exchange<'_>,
    ) -> Result<(), Failure> {
        self.judge(session, exchange).map_err(|what| {
            let (request, node) = (exchange.request.correlation, exchange.request.node);
            Failure::new("legal_answers", format!("response #{request} of node {node}: {what}"))
        })
    }

    fn judge(&mut self, session: &mut FetchSession, exchange: &Exchange<'_>) -> Result<(), String> {
        if let Some((request, response)) = exchange.bodies::<FetchRequest, FetchResponse>() {
            let all = response.responses.iter().flat_map(|topic| &topic.partitions);
            let hints = all.map(|data| data.current_leader.leader_id);
            are_reachable(hints, response.node_endpoints.iter().map(|node| node.node_id))?;
            is_as_requested(&request, &response)?;
            session.on_fetch(&request, &response)
        } else if let Some((_, response)) = exchange.bodies::<ProduceRequest, ProduceResponse>() {
            let all = response.responses.iter().flat_map(|topic| &topic.partition_responses);
            let hints = all.map(|result| result.current_leader.leader_id);
            are_reachable(hints, response.node_endpoints.iter().map(|node| node.node_id))
        } else if let Some((_, response)) =
            exchange.bodies::<ShareFetchRequest, ShareFetchResponse>()
        {
            let all = response.responses.iter().flat_map(|topic| &topic.partitions);
            let moved =
                all.filter(|p| [p.error_code, p.acknowledge_error_code].contains(&NOT_LEADER));
            let hints = moved.map(|data| data.current_leader.leader_id);
            are_reachable(hints, response.node_endpoints.iter().map(|node| node.node_id))
        } else if let Some((_, response)) =
            exchange.bodies::<ShareAcknowledgeRequest, ShareAcknowledgeResponse>()
        {
            let all = response.responses.iter().flat_map(|topic| &topic.partitions);
            let moved = all.filter(|data| data.error_code == NOT_LEADER);
            let hints = moved.map(|data| data.current_leader.leader_id);
            are_reachable(hints, response.node_endpoints.iter().map(|node| node.node_id))
        } else if let Some((_, response)) = exchange.bodies::<MetadataRequest, MetadataResponse>() {
            is_consistent(&response)
        } else if let Some((request, response)) = exchange.bodies() {
            self.on_join(&request, &response)
        } else {
            Ok(())
        }
    }

    fn on_join(
        &mut self,
        request: &JoinGroupRequest,
        response: &JoinGroupResponse,
    ) -> Result<(), String> {
        let (code, id) = (ErrorCode(response.error_code), &response.member_id);
        if request.member_id.is_empty()
            && [ErrorCode::NONE, ErrorCode::MEMBER_ID_REQUIRED].contains(&code)
        {
            ensure(self.member_ids.insert(id.detached()), || format!("{id} is assigned twice"))?;
        }
        if code != ErrorCode::NONE {
            return Ok(());
        }
        let chosen = response.protocol_name.as_ref();
        let is_offered = request.protocols.iter().any(|offered| Some(&offered.name) == chosen);
        ensure(is_offered, || format!("{id} has not offered the protocol {chosen:?}"))?;
        let leads = response.leader == *id && response.members.iter().any(|m| m.member_id == *id);
        ensure(leads || response.members.is_empty(), || format!("{id} is told the members"))
    }
}

impl FetchSession {
    /// An incremental response has only the partitions that have changed (KIP-227).
    fn on_fetch(&mut self, request: &FetchRequest, response: &FetchResponse) -> Result<(), String> {
        let (id, epoch) = (response.session_id, request.session_epoch);
        let is_served = id != 0 && response.error_code == 0 && response.throttle_time_ms == 0;
        if !is_served || self.next != Some((id, epoch)) {
            *self = FetchSession::default();
            if !is_served || epoch != 0 {
                return Ok(());
            }
        }
        if let Some(index) = self.repeated {
            return Err(format!("fetch session {id} has repeated the unchanged partition {index}"));
        }
        self.next = epoch.checked_add(1).map(|next| (id, next));
        for topic in &request.forgotten_topics_data {
            for index in &topic.partitions {
                self.offsets.remove(&(topic.topic.clone(), topic.topic_id, *index));
            }
        }
        for topic in &response.responses {
            for data in &topic.partitions {
                let key = (topic.topic.detached(), topic.topic_id, data.partition_index);
                let offsets = (data.high_watermark, data.log_start_offset);
                if is_redirected(data) {
                    self.offsets.remove(&key);
                } else if self.offsets.insert(key, offsets) == Some(offsets)
                    && epoch > 0
                    && !has_records(data)
                {
                    self.repeated = Some(data.partition_index);
                }
            }
        }
        Ok(())
    }
}

/// A fetch gets all its partitions, and of each only what its offset, isolation level and limits
/// allow. Only the first batch of a response may exceed a limit (KIP-74).
fn is_as_requested(request: &FetchRequest, response: &FetchResponse) -> Result<(), String> {
    // A cluster ID makes it a command of a backup.
    if response.error_code != 0 || request.cluster_id.is_some() {
        return Ok(());
    }
    let asked = request.topics.iter().flat_map(|topic| {
        topic.partitions.iter().map(move |p| ((&topic.topic, topic.topic_id, p.partition), p))
    });
    let (mut asked, is_full) = (BTreeMap::from_iter(asked), request.session_epoch <= 0);
    let (is_isolated, mut total, mut oversize) = (request.isolation_level == 1, 0, 0);
    for topic in &response.responses {
        for data in &topic.partitions {
            let (index, stable, end) =
                (data.partition_index, data.last_stable_offset, data.high_watermark);
            let rule = |holds, what| ensure(holds, || format!("partition {index} {what}"));
            let wanted = asked.remove(&(&topic.topic, topic.topic_id, index));
            rule(wanted.is_some() || !is_full, "was not requested")?;
            if is_redirected(data) {
                rule(!has_records(data), "has both records and an error")?;
                continue;
            }
            rule((0..=end).contains(&stable), "is stable beyond its high watermark")?;
            let lists_aborted = data.aborted_transactions.is_some();
            rule(lists_aborted == is_isolated, "has another isolation level")?;
            let bytes = data.records.as_ref().and_then(Records::contiguous).unwrap_or_default();
            let Some(Ok(first)) = walk(&bytes).next() else { continue };
            let len = bytes.len() as i64;
            if total == 0 {
                oversize = first.batch.size() as i64;
            }
            total += len;
            let fits = wanted.is_none_or(|wanted| len <= wanted.partition_max_bytes.into());
            rule(fits || total == oversize || request.max_bytes <= 0, "exceeds its limit")?;
            let from = wanted.map_or(0, |wanted| wanted.fetch_offset);
            rule(first.batch.next_offset() > from, "begins before the requested offset")?;
        }
    }
    let fits = request.max_bytes <= 0 || total - oversize <= request.max_bytes.into();
    ensure(fits, || format!("{total} bytes exceed max_bytes"))?;
    let is_whole = asked.is_empty() || !is_full || response.throttle_time_ms > 0;
    ensure(is_whole, || format!("{:?} are missing", Vec::from_iter(asked.keys())))
}

/// Each leader that a response names comes with its address (KIP-951).
fn are_reachable(
    leaders: impl Iterator<Item = i32>,
    listed: impl Iterator<Item = i32> + Clone,
) -> Result<(), String> {
    leaders.filter(|leader| *leader >= 0).try_for_each(|leader| {
        let is_listed = listed.clone().any(|node| node == leader);
        ensure(is_listed, || format!("the leader {leader} has no address"))
    })
}

fn is_consistent(response: &MetadataResponse) -> Result<(), String> {
    let brokers = response.brokers.iter().map(|broker| broker.node_id);
    for (index, partition) in response.topics.iter().flat_map(|t| (0..).zip(&t.partitions)) {
        let (isr, offline) = (&partition.isr_nodes, &partition.offline_replicas);
        are_reachable([partition.leader_id].into_iter(), brokers.clone())?;
        let holds = partition.partition_index == index
            && (partition.leader_id < 0) == (partition.error_code != 0)
            && isr.iter().chain(offline).all(|node| partition.replica_nodes.contains(node))
            && !offline.iter().any(|node| *node == partition.leader_id || isr.contains(node));
        ensure(holds, || format!("partition {index} contradicts itself: {partition:?}"))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::load::wire;
    use sordini_wire::message::fetch::{FetchableTopicResponse, PartitionData};
    use sordini_wire::message::metadata::{MetadataResponsePartition, MetadataResponseTopic};

    #[test]
    fn only_an_evicted_session_repeats_a_partition() {
        let fetch = |session: &mut FetchSession, session_epoch, session_id, high_watermark| {
            let partitions = vec![PartitionData { high_watermark, ..Default::default() }];
            let responses = vec![FetchableTopicResponse { partitions, ..Default::default() }];
            let response = FetchResponse { session_id, responses, ..Default::default() };
            session.on_fetch(&FetchRequest { session_epoch, ..Default::default() }, &response)
        };
        let mut session = FetchSession::default();
        for (epoch, high_watermark) in [(0, 5), (1, 6), (2, 6)] {
            assert_eq!(fetch(&mut session, epoch, 7, high_watermark), Ok(()));
        }
        assert_eq!(fetch(&mut session.clone(), 3, 0, 8), Ok(()));
        assert!(fetch(&mut session, 3, 7, 8).is_err());
    }

    #[test]
    fn a_fetch_gets_its_partitions_at_its_isolation_level() {
        let judge = |partitions: &[(i32, i64)], isolation_level| {
            let request = FetchRequest { isolation_level, ..wire::fetch("t", 0, 0, 100, 0) };
            let data = |&(partition_index, last_stable_offset): &(i32, i64)| PartitionData {
                partition_index,
                last_stable_offset,
                high_watermark: 5,
                aborted_transactions: None,
                ..Default::default()
            };
            let (topic, partitions) = (Str::of("t"), partitions.iter().map(data).collect());
            let topic = FetchableTopicResponse { topic, partitions, ..Default::default() };
            let response = FetchResponse { responses: vec![topic], ..Default::default() };
            is_as_requested(&request, &response).is_ok()
        };
        assert!(judge(&[(0, 5)], 0));
        assert!(!judge(&[(0, 6)], 0) && !judge(&[(0, 5)], 1));
        assert!(!judge(&[], 0) && !judge(&[(0, 5), (1, 5)], 0));
    }

    #[test]
    fn a_member_id_is_assigned_once() {
        let (error_code, member_id) = (ErrorCode::MEMBER_ID_REQUIRED.0, Str::of("a"));
        let response = JoinGroupResponse { error_code, member_id, ..Default::default() };
        let (mut protocol, request) = (Protocol::default(), JoinGroupRequest::default());
        assert_eq!(protocol.on_join(&request, &response), Ok(()));
        assert!(protocol.on_join(&request, &response).is_err());
    }

    #[test]
    fn a_leader_is_listed_and_the_isr_has_only_replicas() {
        let judge = |error_code, leader_id, in_sync| {
            let partitions = vec![MetadataResponsePartition {
                error_code,
                leader_id,
                replica_nodes: vec![1],
                isr_nodes: vec![in_sync],
                ..Default::default()
            }];
            let topics = vec![MetadataResponseTopic { partitions, ..Default::default() }];
            is_consistent(&MetadataResponse { topics, ..Default::default() }).is_ok()
        };
        assert!(judge(5, -1, 1));
        assert!(!judge(5, -1, 2) && !judge(0, -1, 1) && !judge(0, 1, 1));
    }
}
