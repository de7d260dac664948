//! Transactions. With `transaction.version=2` (KIP-890, Kafka 4.0), a partition joins a transaction
//! with its first batch. Older brokers need an AddPartitionsToTxn request first.

use crate::{Cluster, Connection, check_code};
use anyhow::Result;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::add_partitions_to_txn::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnTopic,
};
use sordini_wire::message::end_txn::EndTxnRequest;
use sordini_wire::message::find_coordinator::FindCoordinatorRequest;
use sordini_wire::message::init_producer_id::InitProducerIdRequest;
use sordini_wire::primitive::Str;
use std::sync::Arc;
use std::sync::atomic::{AtomicI32, Ordering};
use std::time::Duration;

/// The FindCoordinator key type of a transactional ID.
const TRANSACTION_KEY: i8 = 1;
/// The last AddPartitionsToTxn version for clients.
const ADD_PARTITIONS_VERSION: i16 = 3;
/// The last EndTxn version before `transaction.version=2`.
const END_TXN_V1: i16 = 4;
/// The last Produce version before `transaction.version=2`.
pub const PRODUCE_V1: i16 = 11;
const UNKNOWN_NODE: i32 = -1;

/// One transaction. Write to it through [`ProducerConfig::transaction`](super::ProducerConfig),
/// with one producer per topic.
///
/// Its methods do not retry; see [`Cluster::with_retries`]. A transaction that is not ended is
/// aborted when it times out, or when the next one with the same transactional ID begins.
#[derive(Clone, Debug)]
pub struct Transaction {
    /// The transactional ID.
    pub id: Str,
    /// The producer ID that the coordinator assigned.
    pub producer_id: i64,
    /// The producer epoch; zero on the first use of the transactional ID.
    pub producer_epoch: i16,
    /// Forgotten after an error, so that a retry follows a coordinator that has moved.
    coordinator: Arc<AtomicI32>,
    /// Whether the cluster is below `transaction.version=2`.
    pub(super) is_v1: bool,
}

impl Transaction {
    /// Fences earlier producers with this transactional ID and begins a transaction.
    pub fn begin(cluster: &mut Cluster, id: &str, timeout: Duration) -> Result<Transaction> {
        let id = Str::from(id);
        let operation = || format!("initialize the transactional ID {id}");
        let coordinator = find_coordinator(cluster, &id, operation)?;
        let request = InitProducerIdRequest {
            transactional_id: Some(id.clone()),
            transaction_timeout_ms: timeout.as_millis().try_into().unwrap_or(i32::MAX),
            ..Default::default()
        };
        let link = cluster.broker(coordinator)?;
        let response = link.call(&request)?;
        check_code(response.error_code, None, operation)?;
        Ok(Transaction {
            id,
            producer_id: response.producer_id,
            producer_epoch: response.producer_epoch,
            coordinator: Arc::new(coordinator.into()),
            is_v1: link.transaction_version() < 2,
        })
    }

    /// Commits. Flush the transaction's producers first. After a disconnect or a retriable error
    /// the outcome is unknown, and the call can be repeated.
    pub fn commit(&self, cluster: &mut Cluster) -> Result<()> {
        self.end(cluster, true)
    }

    /// Aborts, so that `read_committed` consumers skip its records and need not wait for its
    /// timeout. Drop the transaction's producers first. The call can be repeated.
    pub fn abort(&self, cluster: &mut Cluster) -> Result<()> {
        self.end(cluster, false)
    }

    fn end(&self, cluster: &mut Cluster, committed: bool) -> Result<()> {
        let verb = if committed { "commit" } else { "abort" };
        let operation = || format!("{verb} the transaction {}", self.id);
        let request = EndTxnRequest {
            transactional_id: self.id.clone(),
            producer_id: self.producer_id,
            producer_epoch: self.producer_epoch,
            committed,
            ..Default::default()
        };
        self.at_coordinator(cluster, operation, |link| {
            let newest = if self.is_v1 { END_TXN_V1 } else { i16::MAX };
            Ok(link.call_at(&request, link.version::<EndTxnRequest>(newest)?)?.error_code)
        })
    }

    /// Adds a partition explicitly. No request may be in flight to the coordinator.
    pub(super) fn add(&self, cluster: &mut Cluster, topic: &Str, partition: i32) -> Result<()> {
        let operation =
            || format!("add partition {partition} of {topic} to the transaction {}", self.id);
        let (name, partitions) = (topic.clone(), vec![partition]);
        let topic = AddPartitionsToTxnTopic { name, partitions, ..Default::default() };
        let request = AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: self.id.clone(),
            v3_and_below_producer_id: self.producer_id,
            v3_and_below_producer_epoch: self.producer_epoch,
            v3_and_below_topics: vec![topic],
            ..Default::default()
        };
        self.at_coordinator(cluster, operation, |link| {
            let version = link.version::<AddPartitionsToTxnRequest>(ADD_PARTITIONS_VERSION)?;
            let topics = link.call_at(&request, version)?.results_by_topic_v3_and_below;
            let result = topics.iter().flat_map(|topic| &topic.results_by_partition).next();
            Ok(result.map_or(ErrorCode::UNKNOWN_SERVER_ERROR.0, |p| p.partition_error_code))
        })
    }

    /// Sends a request with `call`, which returns the response's error code.
    fn at_coordinator(
        &self,
        cluster: &mut Cluster,
        operation: impl Fn() -> String,
        call: impl FnOnce(&mut Connection) -> Result<i16>,
    ) -> Result<()> {
        let node = match self.coordinator.swap(UNKNOWN_NODE, Ordering::Relaxed) {
            UNKNOWN_NODE => find_coordinator(cluster, &self.id, &operation)?,
            node => node,
        };
        check_code(call(cluster.broker(node)?)?, None, operation)?;
        self.coordinator.store(node, Ordering::Relaxed);
        Ok(())
    }
}

fn find_coordinator(
    cluster: &mut Cluster,
    id: &Str,
    operation: impl Fn() -> String,
) -> Result<i32> {
    let request = FindCoordinatorRequest {
        key: id.clone(),
        key_type: TRANSACTION_KEY,
        coordinator_keys: vec![id.clone()],
        ..Default::default()
    };
    let found = cluster.call(&request)?;
    let (code, message, node) = match found.coordinators.first() {
        Some(one) => (one.error_code, &one.error_message, one.node_id),
        None => (found.error_code, &found.error_message, found.node_id),
    };
    check_code(code, message.as_deref(), operation)?;
    Ok(node)
}
