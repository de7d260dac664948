//! Immediate actions on a test broker, as opposed to faults, which wait for a request.

use super::TestBroker;
use super::controls::DiskBehavior;
use super::fault::parse_duration;
use anyhow::{Result, anyhow, ensure};
use serde::Deserialize;
use serde_json::{Value, json};
use sordini_client::producer::Transaction;
use sordini_client::{Cluster, Producer, ProducerConfig, Record, check_code};
use sordini_wire::message::describe_groups::DescribeGroupsRequest;
use sordini_wire::message::leave_group::{LeaveGroupRequest, MemberIdentity};
use sordini_wire::primitive::Str;
use std::time::Duration;

/// How long retriable errors are retried.
const RETRY_TIMEOUT: Duration = Duration::from_secs(10);
/// Kafka's default `transaction.max.timeout.ms`.
const TRANSACTION_TIMEOUT: Duration = Duration::from_secs(900);

/// An immediate action. In JSON, the field `do` names the variant.
#[derive(Clone, Debug, Deserialize)]
#[serde(tag = "do", rename_all = "lowercase", deny_unknown_fields)]
pub enum Action {
    /// Removes a member from a group, which makes the group rebalance.
    Rebalance {
        /// The group ID.
        group: String,
        /// The member ID; by default the first member.
        member: Option<String>,
    },
    /// Simulates a power loss: the broker restarts with only what was synced.
    Crash {},
    /// Fences the producer of a transactional ID, aborting its open transaction.
    Fence {
        /// The transactional ID.
        transactional_id: String,
    },
    /// Writes a record in a transaction that stays open.
    Hang {
        /// The topic.
        topic: String,
        /// The partition.
        #[serde(default)]
        partition: i32,
    },
    /// Makes the disk full or slow; with neither, restores it.
    Disk {
        /// Whether the disk reports no free space.
        #[serde(default)]
        full: bool,
        /// The latency of each operation, such as `50ms`.
        delay: Option<String>,
    },
    /// Applies the effects of elapsed time, such as retention, without changing the clock.
    Age {
        /// The amount of time, such as `8d`.
        by: String,
    },
}

impl TestBroker {
    /// Performs an action and describes the result as JSON.
    pub fn perform(&self, action: &Action) -> Result<Value> {
        run(self, action)
    }
}

fn run(broker: &TestBroker, action: &Action) -> Result<Value> {
    match action {
        Action::Rebalance { group, member } => rebalance(broker, group, member.as_deref()),
        Action::Crash {} => {
            broker.crash();
            Ok(json!({ "crashed": broker.bootstrap_servers() }))
        }
        Action::Fence { transactional_id } => {
            let Transaction { producer_id, producer_epoch: epoch, .. } =
                begin(&mut broker.connect()?, transactional_id)?;
            ensure!(epoch > 0, "no producer has used the transactional ID {transactional_id}");
            let producer = json!({ "producer_id": producer_id, "epoch": epoch });
            Ok(json!({ "fenced": transactional_id, "by": producer }))
        }
        Action::Hang { topic, partition } => hang(&mut broker.connect()?, topic, *partition),
        Action::Disk { full, delay } => {
            let late =
                delay.as_deref().map(parse_duration).transpose().map_err(|why| anyhow!(why))?;
            broker.set_disk(DiskBehavior { is_full: *full, delay: late.unwrap_or_default() })?;
            Ok(json!({ "full": full, "delay": delay }))
        }
        Action::Age { by } => {
            broker.age(parse_duration(by).map_err(|why| anyhow!(why))?)?;
            Ok(json!({ "aged_by": by }))
        }
    }
}

/// Begins a transaction, which fences the previous producer with this transactional ID.
fn begin(cluster: &mut Cluster, id: &str) -> Result<Transaction> {
    cluster
        .with_retries(RETRY_TIMEOUT, |cluster| Transaction::begin(cluster, id, TRANSACTION_TIMEOUT))
}

fn hang(cluster: &mut Cluster, topic: &str, partition: i32) -> Result<Value> {
    let id = format!("hanging-{topic}-{partition}");
    let config = ProducerConfig {
        transaction: Some(begin(cluster, &id)?),
        create_topic: false,
        timeout: RETRY_TIMEOUT,
        ..ProducerConfig::default()
    };
    let record = Record::new(b"of a transaction that hangs");
    let offset = Producer::new(cluster, topic, config)?.send_batch(partition, [record])?;
    Ok(json!({ "transactional_id": id, "offset": offset }))
}

fn rebalance(broker: &TestBroker, group: &str, member: Option<&str>) -> Result<Value> {
    let mut connection = broker.connect()?;
    let group_id = Str::from(group);
    let request = DescribeGroupsRequest { groups: vec![group_id.clone()], ..Default::default() };
    let described = connection.call(&request)?.groups.into_iter().next();
    let members = described.map(|group| group.members).unwrap_or_default();
    let mut ids = members.into_iter().map(|found| found.member_id);
    let found = ids.find(|id| member.is_none_or(|wanted| **id == *wanted));
    let whom = member.map_or_else(String::new, |member| format!(" {member}"));
    ensure!(found.is_some(), "the group {group} has no member{whom}");
    let member_id = found.unwrap_or_default();
    let identity = MemberIdentity { member_id: member_id.clone(), ..Default::default() };
    let request = LeaveGroupRequest { group_id, members: vec![identity], ..Default::default() };
    let left = connection.call(&request)?;
    let code = left.members.first().map_or(left.error_code, |member| member.error_code);
    check_code(code, None, || format!("remove {member_id} from the group {group}"))?;
    Ok(json!({ "group": group, "put_out": &*member_id }))
}
