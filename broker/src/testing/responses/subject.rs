//! What a request names.

use super::fetch::FetchSession;
use super::frame::Request;
use super::partitions::{Partitioned, select};
use super::scope::{Item, TopicKey};
use super::share;
use sordini_wire::api::ApiKey;
use sordini_wire::message::add_offsets_to_txn::AddOffsetsToTxnRequest;
use sordini_wire::message::add_partitions_to_txn::AddPartitionsToTxnRequest;
use sordini_wire::message::consumer_group_heartbeat::ConsumerGroupHeartbeatRequest;
use sordini_wire::message::create_partitions::CreatePartitionsRequest;
use sordini_wire::message::create_topics::CreateTopicsRequest;
use sordini_wire::message::delete_records::DeleteRecordsRequest;
use sordini_wire::message::delete_topics::DeleteTopicsRequest;
use sordini_wire::message::end_txn::EndTxnRequest;
use sordini_wire::message::find_coordinator::FindCoordinatorRequest;
use sordini_wire::message::heartbeat::HeartbeatRequest;
use sordini_wire::message::init_producer_id::InitProducerIdRequest;
use sordini_wire::message::join_group::JoinGroupRequest;
use sordini_wire::message::leave_group::LeaveGroupRequest;
use sordini_wire::message::list_offsets::ListOffsetsRequest;
use sordini_wire::message::metadata::MetadataRequest;
use sordini_wire::message::offset_commit::OffsetCommitRequest;
use sordini_wire::message::offset_fetch::OffsetFetchRequest;
use sordini_wire::message::offset_for_leader_epoch::OffsetForLeaderEpochRequest;
use sordini_wire::message::produce::ProduceRequest;
use sordini_wire::message::sasl_authenticate::SaslAuthenticateRequest;
use sordini_wire::message::share_acknowledge::ShareAcknowledgeRequest;
use sordini_wire::message::share_fetch::ShareFetchRequest;
use sordini_wire::message::share_group_heartbeat::ShareGroupHeartbeatRequest;
use sordini_wire::message::streams_group_heartbeat::StreamsGroupHeartbeatRequest;
use sordini_wire::message::sync_group::SyncGroupRequest;
use sordini_wire::message::txn_offset_commit::TxnOffsetCommitRequest;
use sordini_wire::primitive::{DecodeError, Str, Uuid};

/// FindCoordinator's key types.
const GROUP_KEY: i8 = 0;
const TRANSACTION_KEY: i8 = 1;

/// The resources that a request names.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Subject {
    /// Its topics or partitions; for a Fetch or ShareFetch, all of its session.
    pub items: Vec<Item>,
    /// The partitions for which a ShareFetch has acknowledgements.
    pub acknowledged: Vec<(TopicKey, i32)>,
    /// The names of their topics, each once.
    pub topics: Vec<Str>,
    /// The groups; OffsetFetch and FindCoordinator can name several.
    pub groups: Vec<Str>,
    /// The first of them.
    pub group: Option<Str>,
    /// The transactional IDs; FindCoordinator can name several.
    pub transactional_ids: Vec<Str>,
    /// The first of them.
    pub transactional_id: Option<Str>,
    /// The group member that sent it.
    pub member: Option<Str>,
    /// Whether that member leaves its group with it.
    pub is_leaving: bool,
    /// The `acks` of a Produce.
    pub acks: Option<i16>,
    /// Whether it is a Metadata request for no topic.
    pub wants_only_brokers: bool,
}

impl Subject {
    /// Reads a request; the result is empty for an API that faults cannot look into. A Fetch
    /// updates its connection's `session`.
    pub fn of(
        request: &Request,
        session: &mut FetchSession,
        topic_name: impl Fn(Uuid) -> Option<Str>,
    ) -> Result<Subject, DecodeError> {
        let mut subject = Subject::default();
        subject.read(request, session)?;
        for items in subject.items.chunk_by_mut(|a, b| a.key == b.key) {
            let name = match &items[0].key {
                TopicKey::Name(name) => Some(name.clone()),
                TopicKey::Id(id) => topic_name(*id),
            };
            items.iter_mut().for_each(|item| item.topic.clone_from(&name));
            subject.topics.extend(name);
        }
        subject.topics.sort();
        subject.topics.dedup();
        subject.group = subject.groups.first().cloned();
        subject.transactional_id = subject.transactional_ids.first().cloned();
        Ok(subject)
    }

    /// Whether the request has no response.
    pub fn has_no_response(&self) -> bool {
        self.acks == Some(0)
    }

    fn add_topic(&mut self, name: Option<Str>, id: Uuid) {
        let key = TopicKey::new(&name.unwrap_or_default(), id);
        self.items.push(Item { key, topic: None, partition: None });
    }

    fn add_keys(&mut self, partitions: impl IntoIterator<Item = (TopicKey, i32)>) {
        let item = |(key, partition)| Item { key, topic: None, partition: Some(partition) };
        self.items.extend(partitions.into_iter().map(item));
    }

    fn add_partitions(&mut self, mut topics: Vec<impl Partitioned>) {
        self.add_keys(select(&mut topics, |_| true));
    }

    fn add_member(&mut self, group: Str, member: Str) {
        if self.groups.is_empty() && !member.is_empty() {
            self.member = Some(member);
        }
        self.groups.push(group);
    }

    fn read(&mut self, request: &Request, session: &mut FetchSession) -> Result<(), DecodeError> {
        match request.key {
            ApiKey::PRODUCE => {
                let r: ProduceRequest = request.decode()?;
                self.acks = Some(r.acks);
                self.transactional_ids.extend(r.transactional_id);
                self.add_partitions(r.topic_data);
            }
            ApiKey::FETCH => self.add_keys(session.on_request(request.decode()?)),
            ApiKey::LIST_OFFSETS => {
                self.add_partitions(request.decode::<ListOffsetsRequest>()?.topics);
            }
            ApiKey::METADATA => {
                let topics = request.decode::<MetadataRequest>()?.topics;
                // In version 0, an empty list means all topics.
                self.wants_only_brokers =
                    request.version > 0 && topics.as_ref().is_some_and(Vec::is_empty);
                topics.into_iter().flatten().for_each(|t| self.add_topic(t.name, t.topic_id));
            }
            ApiKey::OFFSET_COMMIT => {
                let r: OffsetCommitRequest = request.decode()?;
                self.add_member(r.group_id, r.member_id);
                self.add_partitions(r.topics);
            }
            ApiKey::OFFSET_FETCH => {
                let r: OffsetFetchRequest = request.decode()?;
                if r.groups.is_empty() {
                    self.groups.push(r.group_id);
                    self.add_partitions(r.topics.unwrap_or_default());
                }
                for group in r.groups {
                    self.add_member(group.group_id, group.member_id.unwrap_or_default());
                    self.add_partitions(group.topics.unwrap_or_default());
                }
            }
            ApiKey::FIND_COORDINATOR => {
                let r: FindCoordinatorRequest = request.decode()?;
                let is_single = r.coordinator_keys.is_empty();
                let keys = if is_single { vec![r.key] } else { r.coordinator_keys };
                match r.key_type {
                    GROUP_KEY => self.groups = keys,
                    TRANSACTION_KEY => self.transactional_ids = keys,
                    _ => {}
                }
            }
            ApiKey::JOIN_GROUP => {
                let r: JoinGroupRequest = request.decode()?;
                self.add_member(r.group_id, r.member_id);
            }
            ApiKey::HEARTBEAT => {
                let r: HeartbeatRequest = request.decode()?;
                self.add_member(r.group_id, r.member_id);
            }
            ApiKey::LEAVE_GROUP => {
                let r: LeaveGroupRequest = request.decode()?;
                let first = r.members.into_iter().next();
                self.is_leaving = true;
                self.add_member(r.group_id, first.map_or(r.member_id, |member| member.member_id));
            }
            ApiKey::SYNC_GROUP => {
                let r: SyncGroupRequest = request.decode()?;
                self.add_member(r.group_id, r.member_id);
            }
            ApiKey::CONSUMER_GROUP_HEARTBEAT => {
                let r: ConsumerGroupHeartbeatRequest = request.decode()?;
                self.is_leaving = r.member_epoch < 0;
                self.add_member(r.group_id, r.member_id);
            }
            ApiKey::SHARE_GROUP_HEARTBEAT => {
                let r: ShareGroupHeartbeatRequest = request.decode()?;
                self.add_member(r.group_id, r.member_id);
            }
            ApiKey::STREAMS_GROUP_HEARTBEAT => {
                let r: StreamsGroupHeartbeatRequest = request.decode()?;
                self.is_leaving = r.member_epoch < 0;
                self.add_member(r.group_id, r.member_id);
            }
            ApiKey::SHARE_FETCH => {
                let mut r: ShareFetchRequest = request.decode()?;
                let (group, member) = (r.group_id.take(), r.member_id.take());
                self.add_member(group.unwrap_or_default(), member.unwrap_or_default());
                self.acknowledged = share::acknowledged(&mut r.topics);
                self.add_keys(session.share.on_request(r));
            }
            ApiKey::SHARE_ACKNOWLEDGE => {
                let r: ShareAcknowledgeRequest = request.decode()?;
                self.add_member(r.group_id.unwrap_or_default(), r.member_id.unwrap_or_default());
                self.add_partitions(r.topics);
            }
            ApiKey::CREATE_TOPICS => {
                let topics = request.decode::<CreateTopicsRequest>()?.topics;
                topics.into_iter().for_each(|t| self.add_topic(Some(t.name), Uuid::ZERO));
            }
            ApiKey::CREATE_PARTITIONS => {
                let topics = request.decode::<CreatePartitionsRequest>()?.topics;
                topics.into_iter().for_each(|t| self.add_topic(Some(t.name), Uuid::ZERO));
            }
            ApiKey::DELETE_TOPICS => {
                let r: DeleteTopicsRequest = request.decode()?;
                r.topic_names.into_iter().for_each(|name| self.add_topic(Some(name), Uuid::ZERO));
                r.topics.into_iter().for_each(|t| self.add_topic(t.name, t.topic_id));
            }
            ApiKey::DELETE_RECORDS => {
                self.add_partitions(request.decode::<DeleteRecordsRequest>()?.topics);
            }
            ApiKey::OFFSET_FOR_LEADER_EPOCH => {
                self.add_partitions(request.decode::<OffsetForLeaderEpochRequest>()?.topics);
            }
            ApiKey::INIT_PRODUCER_ID => {
                let r: InitProducerIdRequest = request.decode()?;
                self.transactional_ids.extend(r.transactional_id);
            }
            ApiKey::ADD_PARTITIONS_TO_TXN => {
                let r: AddPartitionsToTxnRequest = request.decode()?;
                // Only brokers send several transactions.
                let (id, topics) = match r.transactions.into_iter().next() {
                    Some(transaction) => (transaction.transactional_id, transaction.topics),
                    None => (r.v3_and_below_transactional_id, r.v3_and_below_topics),
                };
                self.transactional_ids.push(id);
                self.add_partitions(topics);
            }
            ApiKey::ADD_OFFSETS_TO_TXN => {
                let r: AddOffsetsToTxnRequest = request.decode()?;
                self.groups.push(r.group_id);
                self.transactional_ids.push(r.transactional_id);
            }
            ApiKey::END_TXN => {
                self.transactional_ids.push(request.decode::<EndTxnRequest>()?.transactional_id);
            }
            ApiKey::TXN_OFFSET_COMMIT => {
                let r: TxnOffsetCommitRequest = request.decode()?;
                self.add_member(r.group_id, r.member_id);
                self.transactional_ids.push(r.transactional_id);
                self.add_partitions(r.topics);
            }
            // It names nothing, but an error can be encoded only in a known version.
            ApiKey::SASL_AUTHENTICATE => drop(request.decode::<SaslAuthenticateRequest>()?),
            _ => {}
        }
        Ok(())
    }
}
