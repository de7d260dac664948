//! Client-side routing in a cluster: which broker a request belongs to.
//!
//! A client learns leaders from Metadata and coordinators from FindCoordinator, and trusts them
//! until a request fails. Like a real client, it therefore keeps writing to a deposed leader.

use crate::failure::Failure;
use crate::heap::Nanos;
use crate::load::{Ask, Asked, wire};
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_wire::message::find_coordinator::{FindCoordinatorRequest, FindCoordinatorResponse};
use sordini_wire::message::metadata::MetadataResponse;
use sordini_wire::message::{self as api, Message};
use sordini_wire::primitive::Reader;
use std::any::Any;

/// FindCoordinator's key types.
const GROUP: i8 = 0;
const TRANSACTION: i8 = 1;

/// The broker that a request is for.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Destination {
    /// Any broker serves or forwards it.
    Any,
    /// The broker with this ID, which holds the client's share session.
    Broker(u32),
    /// The leader of a partition.
    Leader(String, i32),
    /// The partition's preferred read replica if its leader named one (KIP-392), else the leader.
    ReadReplica(String, i32),
    /// The coordinator of a key, with FindCoordinator's key type.
    Coordinator(i8, String),
}

impl std::fmt::Display for Destination {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Destination::Any => write!(f, "any broker"),
            Destination::Broker(node) => write!(f, "broker {node}"),
            Destination::Leader(topic, index) => write!(f, "the leader of {topic}-{index}"),
            Destination::ReadReplica(topic, index) => write!(f, "a replica of {topic}-{index}"),
            Destination::Coordinator(_, key) => write!(f, "the coordinator of {key}"),
        }
    }
}

impl Destination {
    /// Where `request` goes. A request for several partitions follows its first one.
    pub fn of(request: &dyn Any) -> Destination {
        destination(request).unwrap_or(Destination::Any)
    }

    /// The request that finds the broker.
    pub fn lookup(&self, correlation: i32, now: Nanos) -> Option<Ask> {
        fn ask<M: Message>(request: &M, version: i16, correlation: i32, now: Nanos) -> Ask {
            let asked = Asked::new(M::API_KEY, version, correlation, 0, now);
            Ask { asked, frame: wire::framed(request, version, correlation), to: Destination::Any }
        }
        match self {
            Destination::Any | Destination::Broker(_) => None,
            Destination::Leader(topic, _) | Destination::ReadReplica(topic, _) => {
                Some(ask(&wire::describe_topic(topic, false), 12, correlation, now))
            }
            Destination::Coordinator(key_type, key) => {
                let (key_type, key) = (*key_type, key.as_str().into());
                let request = FindCoordinatorRequest { key, key_type, ..Default::default() };
                Some(ask(&request, 3, correlation, now))
            }
        }
    }
}

fn destination(request: &dyn Any) -> Option<Destination> {
    macro_rules! leader {
        ($kind:ty, $topics:ident, $name:ident, $partitions:ident, $index:ident) => {
            if let Some(request) = request.downcast_ref::<$kind>() {
                let topic = request.$topics.first()?;
                let index = topic.$partitions.first()?.$index;
                return Some(Destination::Leader(topic.$name.to_string(), index));
            }
        };
    }
    macro_rules! coordinator {
        ($key_type:expr, $key:ident: $($kind:ty),+) => {$(
            if let Some(request) = request.downcast_ref::<$kind>() {
                return Some(Destination::Coordinator($key_type, request.$key.to_string()));
            }
        )+};
    }
    macro_rules! first_key {
        ($key_type:expr, $keys:ident: $kind:ty) => {
            if let Some(request) = request.downcast_ref::<$kind>() {
                return Some(Destination::Coordinator(
                    $key_type,
                    request.$keys.first()?.to_string(),
                ));
            }
        };
    }
    first_key!(GROUP, groups: api::describe_groups::DescribeGroupsRequest);
    first_key!(GROUP, group_ids: api::consumer_group_describe::ConsumerGroupDescribeRequest);
    first_key!(GROUP, group_ids: api::share_group_describe::ShareGroupDescribeRequest);
    first_key!(GROUP, group_ids: api::streams_group_describe::StreamsGroupDescribeRequest);
    use api::describe_share_group_offsets::DescribeShareGroupOffsetsRequest;
    if let Some(request) = request.downcast_ref::<DescribeShareGroupOffsetsRequest>() {
        return Some(Destination::Coordinator(GROUP, request.groups.first()?.group_id.to_string()));
    }
    first_key!(GROUP, groups_names: api::delete_groups::DeleteGroupsRequest);
    first_key!(TRANSACTION, transactional_ids:
        api::describe_transactions::DescribeTransactionsRequest);
    if let Some(request) =
        request.downcast_ref::<api::describe_producers::DescribeProducersRequest>()
    {
        let topic = request.topics.first()?;
        return Some(Destination::Leader(
            topic.name.to_string(),
            *topic.partition_indexes.first()?,
        ));
    }
    if let Some(request) = request.downcast_ref::<api::write_txn_markers::WriteTxnMarkersRequest>()
    {
        let topic = request.markers.first()?.topics.first()?;
        return Some(Destination::Leader(
            topic.name.to_string(),
            *topic.partition_indexes.first()?,
        ));
    }
    use api::offset_for_leader_epoch::OffsetForLeaderEpochRequest;
    leader!(api::produce::ProduceRequest, topic_data, name, partition_data, index);
    leader!(api::fetch::FetchRequest, topics, topic, partitions, partition);
    leader!(api::list_offsets::ListOffsetsRequest, topics, name, partitions, partition_index);
    leader!(api::delete_records::DeleteRecordsRequest, topics, name, partitions, partition_index);
    leader!(OffsetForLeaderEpochRequest, topics, topic, partitions, partition);
    coordinator!(GROUP, group_id:
        api::alter_share_group_offsets::AlterShareGroupOffsetsRequest,
        api::delete_share_group_offsets::DeleteShareGroupOffsetsRequest,
        api::share_group_heartbeat::ShareGroupHeartbeatRequest,
        api::streams_group_heartbeat::StreamsGroupHeartbeatRequest,
        api::consumer_group_heartbeat::ConsumerGroupHeartbeatRequest,
        api::heartbeat::HeartbeatRequest,
        api::join_group::JoinGroupRequest,
        api::leave_group::LeaveGroupRequest,
        api::offset_commit::OffsetCommitRequest,
        api::offset_delete::OffsetDeleteRequest,
        api::sync_group::SyncGroupRequest,
        api::txn_offset_commit::TxnOffsetCommitRequest);
    coordinator!(TRANSACTION, transactional_id:
        api::add_offsets_to_txn::AddOffsetsToTxnRequest,
        api::end_txn::EndTxnRequest);
    coordinator!(TRANSACTION, v3_and_below_transactional_id:
        api::add_partitions_to_txn::AddPartitionsToTxnRequest);
    if let Some(request) = request.downcast_ref::<api::offset_fetch::OffsetFetchRequest>() {
        let group = request.groups.first().map_or(&request.group_id, |group| &group.group_id);
        return Some(Destination::Coordinator(GROUP, group.to_string()));
    }
    let request = request.downcast_ref::<api::init_producer_id::InitProducerIdRequest>()?;
    Some(Destination::Coordinator(TRANSACTION, request.transactional_id.as_ref()?.to_string()))
}

/// One client's metadata cache.
#[derive(Clone, Debug, Default)]
pub struct Routes {
    /// The leaders of each topic's partitions, as last reported.
    leaders: BTreeMap<String, Vec<Option<u32>>>,
    /// Topics that were looked up since the last failure.
    fresh: BTreeSet<String>,
    /// Coordinators and read replicas.
    brokers: BTreeMap<Destination, u32>,
    /// A read replica that was just named. Loads treat that response as a failure.
    redirect: Option<(Destination, u32)>,
}

impl Routes {
    /// The broker to send to, unless a lookup is needed.
    pub fn resolve(&self, to: &Destination) -> Option<u32> {
        self.brokers.get(to).copied().or_else(|| match to {
            Destination::Leader(topic, index) | Destination::ReadReplica(topic, index) => {
                self.last_leader(topic, *index).filter(|_| self.fresh.contains(topic))
            }
            Destination::Broker(node) => Some(*node),
            Destination::Any | Destination::Coordinator(..) => None,
        })
    }

    /// The leader as last reported, even if a request has failed since.
    pub fn last_leader(&self, topic: &str, partition: i32) -> Option<u32> {
        *self.leaders.get(topic)?.get(partition as usize)?
    }

    /// Stores the response to [`Destination::lookup`].
    pub fn update(
        &mut self,
        to: &Destination,
        asked: &Asked,
        body: &mut Reader,
    ) -> Result<(), Failure> {
        if let Destination::Leader(topic, _) | Destination::ReadReplica(topic, _) = to {
            let response: MetadataResponse = wire::decoded(body, asked.version)?;
            let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
            let leaders = partitions.map(|partition| u32::try_from(partition.leader_id).ok());
            self.leaders.insert(topic.clone(), leaders.collect());
            self.fresh.insert(topic.clone());
        } else {
            let response: FindCoordinatorResponse = wire::decoded(body, asked.version)?;
            if let (0, Ok(node)) = (response.error_code, u32::try_from(response.node_id)) {
                self.brokers.insert(to.clone(), node);
            }
        }
        Ok(())
    }

    /// The leader named a preferred read replica.
    pub fn redirect(&mut self, to: Destination, node: u32) {
        self.redirect = Some((to, node));
    }

    /// A request failed: every route is looked up again.
    pub fn invalidate(&mut self) {
        self.fresh.clear();
        self.brokers = self.redirect.take().into_iter().collect();
    }
}
