//! The [`Coverage`] of this node's coordinators.

use super::Coordinators;
pub use crate::base::coverage::Coverage;
use crate::metadata::{OFFSETS_TOPIC, TRANSACTION_TOPIC};
use crate::replicas::Replicas;
use sordini_log::LogId;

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
