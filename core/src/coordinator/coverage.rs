//! What a ListGroups or ListTransactions response covers.
//!
//! Kafka's fields cannot tell an empty list from one that ACLs have filtered, or from that of a
//! node which has just lost its partitions. A request with an empty [`Tagged`] field gets this too.

use super::Coordinators;
use crate::base::store_status::{Tagged, structs};
use crate::metadata::{OFFSETS_TOPIC, TRANSACTION_TOPIC};
use crate::replicas::Replicas;
use sordini_log::LogId;

/// The part of a coordinators' topic that one response has listed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Coverage {
    /// The topic's partition count; 0 if it does not exist.
    pub partitions: u64,
    /// The partitions whose coordinators were read.
    pub listed: Vec<i32>,
    /// The producers in the request's filter whose open transaction the caller may not describe.
    pub hidden_producers: Vec<i64>,
}

impl Coverage {
    pub(crate) fn of_groups(all: &Coordinators, replicas: &Replicas) -> Coverage {
        Coverage::new(replicas, OFFSETS_TOPIC, all.groups.runtime.loaded().map(|(log, _)| log))
    }

    pub(crate) fn of_transactions(all: &Coordinators, replicas: &Replicas) -> Coverage {
        let logs = all.transactions.runtime.loaded().map(|(log, _)| log);
        Coverage::new(replicas, TRANSACTION_TOPIC, logs)
    }

    fn new(replicas: &Replicas, topic: &str, logs: impl Iterator<Item = LogId>) -> Coverage {
        Coverage {
            partitions: replicas.metadata.topic(topic).map_or(0, |t| t.partitions.len() as u64),
            listed: logs.map(|log| replicas.partition(log).index).collect(),
            hidden_producers: Vec::new(),
        }
    }
}

structs! {
    Coverage { partitions, listed, hidden_producers }
}
