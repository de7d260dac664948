//! The stored windows of share groups: loads and writes by partition leaders, and resets.
//!
//! Each load and each reset draws a new lease, and only writes under the current lease count. So a
//! leader that has missed either is fenced, whatever the order of messages.
//!
//! A partition that is added to a topic which the group knows starts at offset 0, as in Kafka 4.4.
//! The group knows a topic up to the last partition that has a window. So the first window in a
//! topic brings one without a position for the last partition.

use super::saved::Change;
use super::saved::Saved;
use super::{ShareGroup, put};
use crate::group::consumer::Refused;
use crate::group::saved::ENTRY_BYTES;
use crate::group::stored::Stored;
use crate::group::timers::Timer;
use crate::group::{Draft, Groups, Members, Refusal, Turn, rules};
use crate::metadata::Metadata;
use crate::share::messages::{PartitionKey, StateError, WindowKey};
use crate::share::stored::has_dead_letters;
use rand_core::Rng;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_mutant::mutant;
use sordini_wire::primitive::{Str, Uuid};
use sordini_wire::record::group::ShareWindowValue;

/// The pause between two reminders of dead letters, ms.
const REMINDER_MS: u64 = 1000;

impl Groups {
    /// Gives a window to the leader that asks. `None` if that has sent a later request since.
    pub fn load_window(
        &mut self,
        turn: &mut Turn<'_>,
        key: &WindowKey,
        (owner, sequence): (i64, i64),
    ) -> Result<Option<ShareWindowValue>, StateError> {
        let topic = turn.topics.topic_by_id(key.partition.0.into()).ok_or(StateError::Unknown)?;
        let done = self.with(turn, &key.group, false, |_, draft| {
            let saved = &draft.saved.share;
            let mut subscriptions = saved.members.values().flat_map(|m| &m.subscribed_topic_names);
            if !saved.windows.contains_key(&key.partition) {
                if !subscriptions.any(|name| **name == *topic.name) {
                    return Err(StateError::Unknown);
                }
                let implied = implied_windows(draft, key.partition);
                if !admits(draft, implied.len()) {
                    return Err(StateError::Capped);
                }
                put_starts(draft, &implied);
            }
            let known =
                draft.saved.share.windows.get(&key.partition).map(|known| (**known).clone());
            let known = match known {
                Some(known) if known.owner == owner && known.sequence >= sequence => {
                    return Ok((known.sequence == sequence).then_some(known));
                }
                known => known.unwrap_or_default(),
            };
            let value = ShareWindowValue { lease: new_lease(draft), owner, sequence, ..known };
            store(draft, key.partition, &value).map(|()| Some(value))
        });
        done.unwrap_or(Err(StateError::Unknown))
    }

    /// Replaces a window, unless the write is outdated or changes nothing.
    pub fn write_window(
        &mut self,
        turn: &mut Turn<'_>,
        key: &WindowKey,
        value: ShareWindowValue,
    ) -> Result<(), StateError> {
        let done = self.with(turn, &key.group, false, |members, draft| {
            if let Members::Share(group) = members
                && has_dead_letters(&value)
            {
                group.plan_reminder(draft);
            }
            let known = draft.saved.share.windows.get(&key.partition).ok_or(StateError::Fenced)?;
            if known.lease != value.lease {
                return mutant!(Q02, Err(StateError::Fenced), store(draft, key.partition, &value));
            }
            let is_same =
                (known.start_offset, &known.ranges) == (value.start_offset, &value.ranges);
            match value.sequence <= known.sequence || is_same {
                true => Ok(()),
                false => store(draft, key.partition, &value),
            }
        });
        done.unwrap_or(Err(StateError::Fenced))
    }

    /// Sets start offsets in an empty group, which is created if need be. A negative one leaves the
    /// choice to `share.auto.offset.reset`.
    pub fn reset_windows(
        &mut self,
        turn: &mut Turn<'_>,
        id: &Str,
        starts: &[(PartitionKey, i64)],
    ) -> Result<(), Refused> {
        let done = self.with(turn, id, !starts.is_empty(), |members, draft| {
            let is_new = |(key, _): &&(_, i64)| !draft.saved.share.windows.contains_key(key);
            let highest: BTreeMap<Uuid, i32> =
                starts.iter().map(|(key, _)| *key).collect::<BTreeSet<_>>().into_iter().collect();
            let implied = highest.into_iter().flat_map(|key| implied_windows(draft, key));
            let all: BTreeMap<_, _> = implied.chain(starts.iter().copied()).collect();
            let starts: Vec<_> = all.into_iter().collect();
            let new = starts.iter().filter(is_new).count();
            if !admits(draft, new) {
                let why = "The broker has reached max.group.state.bytes.";
                return Err(Refused::new(Refusal::Capped, why.into()));
            }
            let group = empty_group(members, draft, !starts.is_empty())?;
            if draft.saved.share.group.is_none() {
                group.begin_epoch(draft);
            }
            put_starts(draft, &starts);
            Ok(())
        });
        done.unwrap_or(Ok(()))
    }

    /// Deletes an empty group's windows in these topics. Returns whether each had any.
    pub fn delete_windows(
        &mut self,
        turn: &mut Turn<'_>,
        id: &Str,
        topics: &[Uuid],
    ) -> Result<Vec<bool>, Refused> {
        let done = self.with(turn, id, false, |members, draft| {
            empty_group(members, draft, false)?;
            Ok(topics.iter().map(|topic| delete_topic(draft, *topic)).collect())
        });
        done.unwrap_or_else(|| Err(rules::not_found(id)))
    }

    /// Deletes the windows of deleted topics.
    pub(in crate::group) fn forget_windows(&mut self, turn: &mut Turn<'_>) {
        let mut gone: Vec<(Str, Uuid)> = Vec::new();
        for id in &self.share_groups {
            let topics = self.groups[id].saved.share.windows.keys().map(|(topic, _)| *topic);
            let topics = topics.filter(|topic| turn.topics.topic_by_id((*topic).into()).is_none());
            gone.extend(topics.map(|topic| (id.clone(), topic)));
        }
        gone.dedup();
        for (id, topic) in gone {
            self.with(turn, &id, false, |_, draft| delete_topic(draft, topic));
        }
    }
}

impl ShareGroup {
    pub(super) fn plan_reminder(&mut self, draft: &mut Draft<'_, '_>) {
        if self.reminder.is_none() {
            let at = *self.reminder.insert(draft.turn.now.mono.after_ms(REMINDER_MS));
            draft.set_timer(at, Timer::DeadLetters);
        }
    }

    /// The windows with dead letters. A new leader would not load one until a member fetches.
    pub(in crate::group) fn remind(&mut self, draft: &mut Draft<'_, '_>) -> Vec<WindowKey> {
        if self.reminder.take_if(|at| *at <= draft.turn.now.mono).is_none() {
            return Vec::new();
        }
        let key = |(&partition, _): (&PartitionKey, _)| {
            let log =
                draft.turn.topics.topic_by_id(partition.0.into())?.partition(partition.1)?.log;
            Some(WindowKey { group: draft.id.clone(), partition, log })
        };
        let windows = draft.saved.share.windows.iter();
        let keys: Vec<_> = windows.filter(|(_, w)| has_dead_letters(w)).filter_map(key).collect();
        if !keys.is_empty() {
            self.plan_reminder(draft);
        }
        keys
    }
}

fn empty_group<'a>(
    members: &'a mut Members,
    draft: &Draft<'_, '_>,
    creates: bool,
) -> Result<&'a mut ShareGroup, Refused> {
    match ShareGroup::of(members, draft, creates)? {
        group if group.has_members() => {
            Err(Refused::new(Refusal::NotEmpty, "The group is not empty.".into()))
        }
        group => Ok(group),
    }
}

impl Saved {
    /// The partitions that were added to the group's topics, and have no window yet. They start at
    /// offset 0.
    pub fn added_partitions<'a>(
        &'a self,
        metadata: &'a Metadata,
    ) -> impl Iterator<Item = PartitionKey> + 'a {
        let is_last = |(id, index): &&PartitionKey| {
            self.windows.range((*id, *index)..=(*id, i32::MAX)).nth(1).is_none()
        };
        self.windows.keys().filter(is_last).flat_map(|&(id, last)| {
            let count = metadata.topic_by_id(id.into()).map_or(0, |topic| topic.partitions.len());
            (last + 1..count as i32).map(move |index| (id, index))
        })
    }
}

/// The start offsets to store before a partition gets a window.
fn implied_windows(draft: &Draft<'_, '_>, (id, index): PartitionKey) -> Vec<(PartitionKey, i64)> {
    let known = draft.saved.share.windows.range((id, i32::MIN)..=(id, i32::MAX)).next_back();
    match known {
        Some(((_, last), _)) => {
            (last + 1..=index).map(|added| ((id, added), mutant!(Q09, 0, -1))).collect()
        }
        None => {
            let topic = draft.turn.topics.topic_by_id(id.into());
            topic.iter().map(|topic| ((id, topic.partitions.len() as i32 - 1), -1)).collect()
        }
    }
}

/// Whether `max.group.state.bytes` has room for so many new windows.
fn admits(draft: &mut Draft<'_, '_>, windows: usize) -> bool {
    draft.turn.budget.admits((windows * (2 * ENTRY_BYTES + draft.id.len())) as u64, 0)
}

/// Stores empty windows, which fences their leaders.
fn put_starts(draft: &mut Draft<'_, '_>, starts: &[(PartitionKey, i64)]) {
    for (key, start) in starts {
        let (lease, start_offset) = (new_lease(draft), (*start).max(-1));
        let value = ShareWindowValue { lease, start_offset, ..Default::default() };
        put(draft, Change::Window(*key, Some(Stored::new(&value))));
    }
}

fn delete_topic(draft: &mut Draft<'_, '_>, topic: Uuid) -> bool {
    let windows = draft.saved.share.windows.range((topic, i32::MIN)..=(topic, i32::MAX));
    let keys: Vec<PartitionKey> = windows.map(|(key, _)| *key).collect();
    keys.iter().for_each(|key| put(draft, Change::Window(*key, None)));
    !keys.is_empty()
}

fn new_lease(draft: &mut Draft<'_, '_>) -> i64 {
    draft.turn.chance.next_u64() as i64
}

fn store(
    draft: &mut Draft<'_, '_>,
    key: PartitionKey,
    value: &ShareWindowValue,
) -> Result<(), StateError> {
    let (value, known) = (Stored::new(value), draft.saved.share.windows.get(&key));
    let size = (value.encoded_len(), value.memory());
    rules::check_size(draft.turn, draft.id.len(), known.map(Stored::memory), size)
        .map_err(|_| StateError::Capped)?;
    put(draft, Change::Window(key, Some(value)));
    Ok(())
}
