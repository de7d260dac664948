//! Transactions, with the protocol of `transaction.version=2` (KIP-890, Kafka 4.0): a partition
//! joins a transaction with its first batch.

use crate::{Cluster, check_code};
use anyhow::Result;
use sordini_wire::message::end_txn::EndTxnRequest;
use sordini_wire::message::find_coordinator::FindCoordinatorRequest;
use sordini_wire::message::init_producer_id::InitProducerIdRequest;
use sordini_wire::primitive::Str;
use std::time::Duration;

/// The FindCoordinator key type of a transactional ID.
const TRANSACTION_KEY: i8 = 1;

/// One transaction. Write to it through [`ProducerConfig::transaction`](super::ProducerConfig),
/// with one producer per topic. The broker must support `transaction.version=2`.
///
/// A transaction that is not committed is aborted when it times out, or when the next one with the
/// same transactional ID begins.
#[derive(Clone, Debug)]
pub struct Transaction {
    /// The transactional ID.
    pub id: Str,
    /// The producer ID that the coordinator assigned.
    pub producer_id: i64,
    /// The producer epoch; zero on the first use of the transactional ID.
    pub producer_epoch: i16,
    coordinator: i32,
}

impl Transaction {
    /// Fences earlier producers with this transactional ID and begins a transaction. It does not
    /// retry; see [`Cluster::with_retries`].
    pub fn begin(cluster: &mut Cluster, id: &str, timeout: Duration) -> Result<Transaction> {
        let id = Str::from(id);
        let operation = || format!("initialize the transactional ID {id}");
        let request = FindCoordinatorRequest {
            key: id.clone(),
            key_type: TRANSACTION_KEY,
            coordinator_keys: vec![id.clone()],
            ..Default::default()
        };
        let found = cluster.call(&request)?;
        let (code, message, coordinator) = match found.coordinators.first() {
            Some(one) => (one.error_code, &one.error_message, one.node_id),
            None => (found.error_code, &found.error_message, found.node_id),
        };
        check_code(code, message.as_deref(), operation)?;
        let request = InitProducerIdRequest {
            transactional_id: Some(id.clone()),
            transaction_timeout_ms: timeout.as_millis().try_into().unwrap_or(i32::MAX),
            ..Default::default()
        };
        let response = cluster.broker(coordinator)?.call(&request)?;
        check_code(response.error_code, None, operation)?;
        let (producer_id, producer_epoch) = (response.producer_id, response.producer_epoch);
        Ok(Transaction { id, producer_id, producer_epoch, coordinator })
    }

    /// Commits. Flush the transaction's producers first.
    pub fn commit(&self, cluster: &mut Cluster) -> Result<()> {
        let request = EndTxnRequest {
            transactional_id: self.id.clone(),
            producer_id: self.producer_id,
            producer_epoch: self.producer_epoch,
            committed: true,
            ..Default::default()
        };
        let response = cluster.broker(self.coordinator)?.call(&request)?;
        check_code(response.error_code, None, || format!("commit the transaction {}", self.id))
    }
}
