//! The derived state of the replicas, compared with the partitions and their Raft state.

use super::Replicas;

impl Replicas {
    pub(crate) fn invariants(&self) {
        for (log, partition) in self.partitions.iter() {
            if self.partitions.is_clustered() {
                assert_eq!(self.leading.get(log).copied(), partition.leads(), "{log}: leadership");
            }
            let replica = &partition.replicated.replica;
            if partition.leads().is_some() {
                let mut others = replica.hard().configuration.members();
                others.retain(|id| *id != replica.me());
                let followers = replica.followers().iter().map(|follower| follower.id);
                assert!(followers.eq(others), "{log}: the followers are not the other members");
            }
        }
        assert!(self.leading.keys().all(|log| self.partitions.contains_key(log)), "a deleted log");
        self.storage().all_invariants();
        self.partitions.invariants();
        self.removed_invariants();
        self.validation.invariants(&self.partitions);
        self.send_queue.invariants();
        self.throttle.invariants();
        self.store_tasks.invariants();
        self.remote_cache.invariants();
    }
}
