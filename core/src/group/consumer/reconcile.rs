//! From what a member holds to what it is to hold: first it gives back, then it gets more.
//!
//! A partition is free once its owner has said that it does not read it any more, has gone, or has
//! been given up. Nobody gets one before, so no two members ever read the same.

use super::saved::{Held, HeldParts, Progress, Saved};
use sordini_btree::BTreeSet;
use sordini_mutant::mutant;
use sordini_wire::message::consumer_group_heartbeat::TopicPartitions;

/// What a member holds from now on; `None` if it stays as it is. `owned` are the partitions that it
/// says it reads, if it says so.
pub fn next(saved: &Saved, member: &str, owned: Option<&[TopicPartitions]>) -> Option<Held> {
    let held = saved.held(member);
    let target_epoch = saved.target_epoch();
    let epoch = match held.progress {
        Progress::Stable if held.epoch == target_epoch => return None,
        Progress::Revoking if reads(owned, &held.revoking) => return None,
        Progress::Revoking => (held.epoch + 1).min(target_epoch),
        Progress::Stable | Progress::Waiting => held.epoch,
    };
    let after = |epoch: i32| match epoch == held.epoch {
        true => held.previous_epoch,
        false => held.epoch,
    };
    let target = saved.target(member);
    let (mut assigned, mut revoking) = (HeldParts::new(), HeldParts::new());
    for (topic, parts) in &held.assigned {
        for (part, since) in parts {
            let keeps = target.get(topic).is_some_and(|target| target.contains(part));
            let side = if keeps { &mut assigned } else { &mut revoking };
            side.entry(*topic).or_default().insert(*part, *since);
        }
    }
    if !revoking.is_empty() && reads(owned, &revoking) {
        let (previous_epoch, progress) = (after(epoch), Progress::Revoking);
        return Some(Held { epoch, previous_epoch, progress, assigned, revoking });
    }
    let mut progress = Progress::Stable;
    for (topic, parts) in target {
        for part in parts {
            if held.assigned.get(topic).is_some_and(|parts| parts.contains_key(part)) {
                continue;
            }
            match mutant!(G06, saved.is_free(member, (*topic, *part)), true) {
                true => drop(assigned.entry(*topic).or_default().insert(*part, target_epoch)),
                false => progress = Progress::Waiting,
            }
        }
    }
    let previous_epoch = after(target_epoch);
    let next = Held { epoch: target_epoch, previous_epoch, progress, assigned, ..Held::default() };
    (next != *held).then_some(next)
}

/// Whether a member may still read any of these partitions. Whoever does not say reads them all.
fn reads(owned: Option<&[TopicPartitions]>, parts: &HeldParts) -> bool {
    let Some(owned) = owned else { return true };
    let mut owned = owned.iter().flat_map(|t| t.partitions.iter().map(|part| (t.topic_id, part)));
    owned.any(|(topic, part)| parts.get(&topic).is_some_and(|parts| parts.contains_key(part)))
}

/// Whether each owned partition is in one of these sets.
pub fn reads_only(owned: &[TopicPartitions], sets: &[&HeldParts]) -> bool {
    owned.iter().all(|topic| {
        let given = || sets.iter().filter_map(|set| set.get(&topic.topic_id));
        topic.partitions.iter().all(|part| given().any(|given| given.contains_key(part)))
    })
}

/// Whether all partitions of these sets are owned.
pub fn reads_all(owned: &[TopicPartitions], sets: &[&HeldParts]) -> bool {
    let owned = owned.iter().flat_map(|t| t.partitions.iter().map(|part| (t.topic_id, *part)));
    let owned: BTreeSet<_> = owned.collect();
    let mut topics = sets.iter().flat_map(|set| set.iter());
    topics.all(|(topic, parts)| parts.keys().all(|part| owned.contains(&(*topic, *part))))
}
