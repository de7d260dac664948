//! Epochs of a group, and who is to read what in each.

use super::assignor::{self, Assignor, Task};
use super::saved::{Change, Saved};
use super::{Consumers, Member, patterns, put};
use crate::group::{Draft, rules};
use crate::metadata::Metadata;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_wire::primitive::{Str, Uuid};
use sordini_wire::record::group::{
    ConsumerGroupMetadataValue, ConsumerGroupTargetAssignmentMetadataValue,
};

impl Consumers {
    /// Begins a new epoch if members want to read other topics, or the topics have changed; and
    /// makes the target of an epoch that has none yet.
    pub(super) fn follow(&mut self, draft: &mut Draft<'_, '_>, wishes_changed: bool) {
        let topics_at = Some(draft.turn.topics.end());
        if wishes_changed || self.lookups.are_due(draft) || self.looked_at != topics_at {
            self.look_up(draft);
            self.looked_at = topics_at;
            let hash = topics_hash(&draft.saved.consumer, draft.turn.topics);
            let known = draft.saved.consumer.group.as_ref().map(|group| group.metadata_hash);
            if wishes_changed || known != Some(hash) {
                self.begin_epoch(draft);
            }
        }
        if draft.saved.consumer.epoch() > draft.saved.consumer.target_epoch() {
            self.assign(draft);
        }
    }

    /// The group has changed: what its members hold is not what they are to hold any more.
    pub(super) fn begin_epoch(&mut self, draft: &mut Draft<'_, '_>) {
        self.begin_epoch_after(draft, draft.saved.consumer.epoch());
    }

    /// Begins an epoch after those whose records were lost.
    pub(super) fn skip_lost_epochs(&mut self, draft: &mut Draft<'_, '_>) {
        let saved = &draft.saved.consumer;
        let members = saved.held.values().map(|held| held.epoch);
        if let Some(last) = rules::last_lost_epoch(saved.epoch(), saved.target_epoch(), members) {
            self.begin_epoch_after(draft, last);
        }
    }

    fn begin_epoch_after(&mut self, draft: &mut Draft<'_, '_>, last: i32) {
        let saved = &draft.saved.consumer;
        // As with Kafka, 1 is the epoch of a group that nobody wants anything of.
        let epoch = last.max(1).saturating_add(1);
        let metadata_hash = topics_hash(saved, draft.turn.topics);
        let group = ConsumerGroupMetadataValue { epoch, metadata_hash, ..Default::default() };
        put(draft, Change::Epoch(Some(group)));
        if !self.has_members() {
            // Offsets are kept for a while from now on.
            let assignment_epoch = draft.saved.consumer.target_epoch();
            self.put_target_epoch(draft, assignment_epoch);
        }
    }

    fn put_target_epoch(&self, draft: &mut Draft<'_, '_>, assignment_epoch: i32) {
        let target = ConsumerGroupTargetAssignmentMetadataValue {
            assignment_epoch,
            assignment_timestamp: draft.turn.now.wall.0,
            ..Default::default()
        };
        put(draft, Change::TargetEpoch(Some(target)));
    }

    /// Makes the target of the present epoch.
    fn assign(&mut self, draft: &mut Draft<'_, '_>) {
        let saved = &draft.saved.consumer;
        let assignor = preferred(saved, &draft.turn.settings.consumer.assignors);
        let parts = assignor.assign(&task(saved, draft.turn.topics));
        let targets = saved.members.keys().cloned().zip(parts);
        let changed = targets.filter(|(member, parts)| saved.target(member) != parts);
        for (member, parts) in changed.collect::<Vec<_>>() {
            put(draft, Change::Target { member, parts: Some(parts) });
        }
        let epoch = draft.saved.consumer.epoch();
        self.put_target_epoch(draft, epoch);
    }
}

impl Saved {
    /// Whether the subscribed topics are as they were when the group's epoch began.
    pub fn agrees_with(&self, metadata: &Metadata) -> bool {
        let hash = self.group.as_ref().map(|group| group.metadata_hash);
        self.members.is_empty() || hash == Some(topics_hash(self, metadata))
    }
}

/// The assignor that most members ask for; where they are equal, the one that the broker names
/// first.
pub(super) fn preferred(saved: &Saved, assignors: &[Assignor]) -> Assignor {
    let votes = |assignor: &Assignor| {
        let asks = |said: &&Member| said.server_assignor.as_deref() == Some(assignor.name());
        saved.members.values().filter(asks).count()
    };
    let best = assignors.iter().rev().max_by_key(|assignor| votes(assignor));
    *best.expect("the broker has an assignor")
}

/// The topics that a member wants to read, by name.
fn wanted<'a>(saved: &'a Saved, said: &'a Member) -> impl Iterator<Item = &'a Str> {
    let matches = patterns::of(said).and_then(|pattern| saved.matches.get(pattern));
    said.subscribed_topic_names.iter().chain(matches.into_iter().flat_map(|found| &found.topics))
}

/// What a member wants to read: names, and a regular expression.
fn wish(said: &Member) -> (&[Str], Option<&Str>) {
    (&said.subscribed_topic_names, patterns::of(said))
}

/// The topics that any member wants to read, by name. Most members want the same, and what an
/// expression matches may be long: that is looked at once.
pub(super) fn wanted_by_any(saved: &Saved) -> BTreeSet<&Str> {
    let mut wishes: Vec<(&[Str], Option<&Str>)> = Vec::new();
    for said in saved.members.values() {
        if wishes.last() != Some(&wish(said)) {
            wishes.push(wish(said));
        }
    }
    wishes.sort_unstable();
    wishes.dedup();
    let patterns: BTreeSet<&Str> = wishes.iter().filter_map(|(_, pattern)| *pattern).collect();
    let found = patterns.into_iter().filter_map(|pattern| saved.matches.get(pattern));
    let found = found.flat_map(|found| &found.topics);
    wishes.iter().flat_map(|(names, _)| *names).chain(found).collect()
}

/// What the assignor has to do. Topics that there are not are wanted in vain.
fn task<'a>(saved: &'a Saved, metadata: &Metadata) -> Task<'a> {
    let mut task = Task::default();
    let mut known = BTreeMap::new();
    for (id, said) in &saved.members {
        let wish = *known.entry(wish(said)).or_insert_with(|| {
            let topics = wanted(saved, said).filter_map(|name| metadata.topic(name));
            let topics = topics.map(|topic| (Uuid::from(topic.id), topic.partitions.len() as i32));
            let topics: BTreeMap<Uuid, i32> = topics.collect();
            task.wishes.push(topics.keys().copied().collect::<BTreeSet<_>>());
            task.topics.extend(topics);
            task.wishes.len() - 1
        });
        let (instance, before) = (said.instance_id.as_ref(), saved.target(id));
        task.members.push(assignor::Member { id, instance, wish, before });
    }
    task
}

/// A number that changes when the topics do that members want to read: their names, ids and numbers
/// of partitions (FNV-1a). It is in the log; if it were another one, one more epoch would follow.
fn topics_hash(saved: &Saved, metadata: &Metadata) -> i64 {
    rules::topics_hash(wanted_by_any(saved).into_iter(), metadata)
}
