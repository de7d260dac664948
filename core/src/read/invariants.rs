//! No fetch or lookup waits while its client should be redirected.

use super::Reads;
use crate::fetch::TopicKey;
use crate::replicas::Replicas;
use crate::waits::Waits;

impl Reads {
    pub fn invariants(&self, replicas: &Replicas, waits: &Waits) {
        self.fetch_sessions.invariants();
        let partitions = &replicas.partitions;
        for lookup in waits.checked_lookups() {
            let (id, needs) = (lookup.answers.call.id, &lookup.shape.needs);
            let is_ending = needs.iter().any(|need| replicas.is_deposed(need.log()));
            assert!(is_ending || !partitions.is_void(needs), "{id:?} waits at a former leader");
        }
        for fetch in waits.sleeping_fetches().filter(|_| partitions.is_clustered()) {
            let check = |topic: &TopicKey, partition: i32| {
                let Some(log) = replicas.metadata.log_of(&topic.as_ref(), partition) else {
                    return;
                };
                let is_served = partitions.has_leader(log)
                    && (fetch.options.knows_followers || !partitions.follows(log));
                assert!(is_served, "{:?} waits, but {log} is not served here", fetch.call.id);
            };
            fetch.targets.iter().for_each(|target| check(&target.topic, target.partition));
            for (topic, slots) in fetch.layout.iter().flat_map(|layout| layout.topics()) {
                slots.iter().for_each(|slot| check(topic, slot.partition));
            }
        }
    }
}
