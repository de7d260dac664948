//! Compares derived state with its recomputation, before a client can notice a difference.

use super::Node;
use crate::context::Stage;

impl Node {
    /// Checks indexes, timers and counters between two turns. It visits all state, so only the
    /// simulator calls it.
    ///
    /// # Panics
    /// If one of them differs from its recomputation.
    pub fn invariants(&self) {
        self.metadata().invariants();
        for partition in self.partitions().values() {
            partition.producers.invariants();
            partition.transactions.invariants();
        }
        self.waits.invariants();
        self.replicas.disk_tasks.invariants();
        self.reads.invariants(&self.replicas, &self.waits);
        self.coordinators.invariants();
        self.deliveries.invariants();
        if self.local.stage == Stage::Serving {
            self.replicas.invariants();
            self.maintenance.tiering.invariants(&self.replicas);
        }
        self.controller.invariants();
        self.mirrors.invariants(self.metadata());
    }
}
