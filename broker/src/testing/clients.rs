//! The actions that play another Kafka client: on groups and transactions.

use super::TIMEOUT;
use super::operator::Shared;
use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use sordini_client::admin::groups::{SHARE, STREAMS, describe_on};
use sordini_client::producer::Transaction;
use sordini_client::{
    Cluster, Connection, ErrorCode, Producer, ProducerConfig, Record, Security, Str,
};
use sordini_client::{check_code, error_code};
use sordini_core::node::coordinators::partition_of;
use sordini_core::node::transactions::TRANSACTION_TOPIC;
use sordini_wire::message::find_coordinator::FindCoordinatorRequest;
use sordini_wire::message::leave_group::{LeaveGroupRequest, MemberIdentity};
use sordini_wire::message::share_group_heartbeat::ShareGroupHeartbeatRequest;
use sordini_wire::message::streams_group_heartbeat::StreamsGroupHeartbeatRequest;
use std::time::Duration;

/// How long to wait for one response. A node that was just cut off may never send it.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

impl Shared {
    pub fn client(&self) -> Result<Cluster> {
        let mut cluster = Cluster::local(&self.local, Security::default())?;
        cluster.set_response_timeout(RESPONSE_TIMEOUT)?;
        Ok(cluster)
    }

    /// Runs `work`, and again with a new client after a disconnect or a retriable error.
    pub fn with_client<T>(&self, mut work: impl FnMut(&mut Cluster) -> Result<T>) -> Result<T> {
        self.retry(|| work(&mut self.client()?))
    }

    /// Evicts a member of a group of any type.
    pub fn rebalance(&self, group: &str, member: Option<&str>) -> Result<Value> {
        let group_id = Str::from(group);
        let whom = member.map_or_else(String::new, |member| format!(" {member}"));
        let (mut chosen, mut kind) = (None, "");
        self.with_client(|cluster| {
            let coordinator = cluster.coordinator(&group_id)?;
            let link = cluster.broker(coordinator)?;
            // A retry must not evict a second member.
            if chosen.is_none() {
                let members = match describe_on(link, vec![group_id.clone()])?.pop() {
                    Some((_, Err(e))) if error_code(&e) != Some(ErrorCode::GROUP_ID_NOT_FOUND) => {
                        return Err(e);
                    }
                    Some((_, Ok(described))) => {
                        kind = described.kind;
                        described.members
                    }
                    _ => Default::default(),
                };
                chosen = members.into_iter().find(|(id, found)| {
                    member.is_none_or(|name| **id == *name || found.instance.as_deref() == member)
                });
            }
            let (member_id, found) =
                chosen.clone().with_context(|| format!("the group {group} has no member{whom}"))?;
            let code = leave(link, kind, group_id.clone(), (member_id.clone(), found.instance))?;
            if code != ErrorCode::UNKNOWN_MEMBER_ID.0 {
                check_code(code, None, || format!("remove {member_id} from the group {group}"))?;
            }
            Ok(json!({ "group": group, "put_out": &*member_id }))
        })
    }

    pub fn fence(&self, id: &str) -> Result<Value> {
        // Asked first, because beginning a transaction would create the ID.
        let is_known = self.with_client(|cluster| self.is_known(cluster, id))?;
        ensure!(is_known, "no producer has used the transactional ID {id}, or it has expired");
        let Transaction { producer_id, producer_epoch: epoch, .. } = self.begin(id)?;
        Ok(json!({ "fenced": id, "by": { "producer_id": producer_id, "epoch": epoch } }))
    }

    /// Whether its coordinator knows a transactional ID.
    fn is_known(&self, cluster: &mut Cluster, id: &str) -> Result<bool> {
        let operation = || format!("look up the transactional ID {id}");
        let coordinator_keys = vec![Str::from(id)];
        let request =
            FindCoordinatorRequest { key_type: 1, coordinator_keys, ..Default::default() };
        let found = cluster.call(&request)?.coordinators.pop().context("no coordinator")?;
        check_code(found.error_code, None, operation)?;
        let key = id.to_owned();
        let known = self.nodes.get(found.node_id)?.run(move |shard, _, _| {
            let topic = shard.node().metadata().topic(TRANSACTION_TOPIC)?;
            let index = partition_of(&key, topic.partitions.len());
            let (loaded, all) = shard.node().transactions().from(index)?;
            (loaded == index).then(|| all.get(&key).is_some())
        });
        match known.flatten() {
            Some(is_known) => Ok(is_known),
            // It is loading, or has moved.
            None => check_code(ErrorCode::NOT_COORDINATOR.0, None, operation).map(|()| false),
        }
    }

    pub fn hang(&self, topic: &str, partition: i32) -> Result<Value> {
        self.with_client(|cluster| self.describe(cluster, topic, partition))?;
        let id = format!("hanging-{topic}-{partition}");
        let config = ProducerConfig {
            transaction: Some(self.begin(&id)?),
            create_topic: false,
            timeout: TIMEOUT,
            ..ProducerConfig::default()
        };
        let record = Record::new(b"of a transaction that hangs");
        let offset =
            Producer::new(self.client()?, topic, config)?.send_batch(partition, [record])?;
        Ok(json!({ "transactional_id": id, "offset": offset }))
    }

    /// Begins a transaction with the longest allowed timeout, which fences the previous producer
    /// with this transactional ID.
    fn begin(&self, id: &str) -> Result<Transaction> {
        self.with_client(|cluster| {
            let ms = self.nodes.best().run(|shard, _, _| {
                shard.node().config().transactions.timeout_ms_max.unsigned_abs()
            });
            let ms = ms.ok_or(std::io::Error::from(std::io::ErrorKind::ConnectionRefused))?;
            Transaction::begin(cluster, id, Duration::from_millis(ms.into()))
        })
    }
}

/// Leaves a group in a member's name, and returns the error code.
fn leave(
    link: &mut Connection,
    kind: &str,
    group_id: Str,
    (member_id, instance_id): (Str, Option<Str>),
) -> Result<i16> {
    let member_epoch = -1;
    Ok(match kind {
        SHARE => {
            let request = ShareGroupHeartbeatRequest {
                group_id,
                member_id,
                member_epoch,
                ..Default::default()
            };
            link.call(&request)?.error_code
        }
        STREAMS => {
            let request = StreamsGroupHeartbeatRequest {
                group_id,
                member_id,
                member_epoch,
                instance_id,
                ..Default::default()
            };
            link.call(&request)?.error_code
        }
        _ => {
            let group_instance_id = instance_id;
            let members =
                vec![MemberIdentity { member_id, group_instance_id, ..Default::default() }];
            let left = link.call(&LeaveGroupRequest { group_id, members, ..Default::default() })?;
            left.members.first().map_or(left.error_code, |member| member.error_code)
        }
    })
}
