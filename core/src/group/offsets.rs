//! Committed offsets: how far groups have read.

use super::consumer::show;
use super::saved::{Change, ENTRY_BYTES, Saved};
use super::{Group, Groups, Members, Refusal, Turn};
use crate::metadata::Metadata;
use sordini_btree::BTreeSet;
use sordini_wire::primitive::{Str, Uuid};
use sordini_wire::record::group::OffsetCommitValue;

/// Who commits, as the request says.
#[derive(Clone, Copy, Debug)]
pub struct Committer<'a> {
    /// Id of the member; empty if it is none.
    pub member: &'a str,
    /// Instance id of a static member.
    pub instance: Option<&'a str>,
    /// Generation or epoch of the member; negative if it is none.
    pub generation: i32,
    /// Whether the request is new enough to tell an epoch.
    pub knows_epochs: bool,
    /// Whether the offsets belong to a transaction, which a rebalance must not abort.
    pub is_transactional: bool,
}

/// How far one partition was read.
#[derive(Clone, Debug)]
pub struct Commit {
    /// Name of the topic, which exists.
    pub topic: Str,
    /// Its id.
    pub topic_id: Uuid,
    /// Number of the partition.
    pub partition: i32,
    /// The offset of the next record that is to be read.
    pub offset: i64,
    /// Leader epoch of the record before it, or -1.
    pub leader_epoch: i32,
    /// What the client keeps beside it.
    pub metadata: Str,
    /// How long it is to be kept, ms, if the client says so.
    pub kept_ms: Option<i64>,
}

/// What became of an offset that was to be forgotten.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Forgotten {
    /// There is none now.
    Done,
    /// There is no such partition.
    UnknownPartition,
    /// Members are subscribed to the topic.
    Subscribed,
}

impl Groups {
    /// Remembers offsets, if the committer may: all of them or none.
    pub fn commit(
        &mut self,
        turn: &mut Turn<'_>,
        group: &Str,
        who: Committer<'_>,
        commits: Vec<Commit>,
    ) -> Result<(), Refusal> {
        self.may_commit(turn, group, who, &commits)?;
        let changes = self.admit_commits(turn, group, commits, false)?;
        self.with(turn, group, true, |_, draft| changes.into_iter().for_each(|c| draft.put(c)));
        Ok(())
    }

    /// The commits of a client as changes, if all fit the cap.
    pub(super) fn admit_commits(
        &self,
        turn: &mut Turn<'_>,
        group: &str,
        commits: Vec<Commit>,
        are_pending: bool,
    ) -> Result<Vec<Change>, Refusal> {
        let mut changes = self.admit_changes(turn, group, commits, are_pending)?;
        changes.iter_mut().for_each(|change| super::copied::mark_own(turn.topics, change));
        Ok(changes)
    }

    /// The last commit of each partition as a change, if all fit the cap. Pending offsets take
    /// memory beside those that they will replace.
    pub(super) fn admit_changes(
        &self,
        turn: &mut Turn<'_>,
        group: &str,
        mut commits: Vec<Commit>,
        are_pending: bool,
    ) -> Result<Vec<Change>, Refusal> {
        commits.reverse();
        commits.sort_by_key(|commit| (commit.topic_id, commit.partition));
        commits.dedup_by_key(|commit| (commit.topic_id, commit.partition));
        let changes: Vec<Change> = commits.iter().map(|c| c.change(turn.now.wall.0)).collect();
        let (nothing, mut new, mut growth) = (Saved::default(), 0, 0);
        let saved = self.committed(group).unwrap_or(&nothing);
        for change in &changes {
            let (before, after) = saved.sizes(change);
            let (after, entry) = (after.unwrap_or(0), ENTRY_BYTES + group.len());
            match before {
                None => new += entry + after,
                Some(_) if are_pending => growth += entry + after,
                Some(before) => growth += after.saturating_sub(before),
            }
        }
        turn.budget.admits(new as u64, growth as u64).then_some(changes).ok_or(Refusal::Capped)
    }

    /// Whether somebody may commit offsets of a group.
    pub(super) fn may_commit(
        &mut self,
        turn: &mut Turn<'_>,
        group: &Str,
        who: Committer<'_>,
        commits: &[Commit],
    ) -> Result<(), Refusal> {
        let done = self.with(turn, group, false, |members, draft| match members {
            Members::Classic(classic) => classic.may_commit(draft, who),
            Members::Consumer(group) => group.may_commit(&draft.saved.consumer, who, commits),
            Members::Streams(_) => draft.saved.streams.may_commit(who, commits),
            Members::Share(_) => Err(Refusal::NotFound),
        });
        done.unwrap_or(match who.generation {
            // Whoever is in no generation needs no group: one comes to be with its offsets.
            ..0 => Ok(()),
            _ if who.knows_epochs => Err(Refusal::NotFound),
            _ => Err(Refusal::Generation),
        })
    }

    /// Whether somebody who says that he is a member may see what was committed. Classic groups
    /// tell everybody.
    pub fn may_fetch(&self, group: &str, member: &str, epoch: i32) -> Result<(), Refusal> {
        match self.groups.get(group) {
            Some(Group { members: Members::Consumer(group), saved, .. }) => {
                group.may_fetch(&saved.consumer, member, epoch)
            }
            Some(Group { members: Members::Streams(_), saved, .. }) => {
                saved.streams.may_fetch(member, epoch)
            }
            _ => Ok(()),
        }
    }

    /// What was committed by a group; `None` if nothing is known of it.
    pub fn committed(&self, group: &str) -> Option<&Saved> {
        self.groups.get(group).map(|group| &group.saved)
    }

    /// Forgets offsets of some partitions, in the order in which they are named.
    pub fn forget_offsets(
        &mut self,
        turn: &mut Turn<'_>,
        group: &Str,
        asked: &[(Str, i32)],
    ) -> Result<Vec<Forgotten>, Refusal> {
        let topics = turn.topics;
        let done = self.with(turn, group, false, |members, draft| {
            if let Members::Classic(classic) = members
                && classic.has_members()
                && !classic.is_of_consumers()
            {
                return Err(Refusal::NotEmpty);
            }
            let subscribed = members.subscribed(draft.saved);
            let mut forget = |(topic, partition): &(Str, i32)| {
                if topics.topic(topic).is_none_or(|t| t.partition(*partition).is_none()) {
                    return Forgotten::UnknownPartition;
                }
                if subscribed.as_ref().is_none_or(|subscribed| subscribed.contains(topic)) {
                    return Forgotten::Subscribed;
                }
                let known = draft.saved.offsets.get(topic);
                if known.is_some_and(|partitions| partitions.contains_key(partition))
                    || draft.pending.is_unstable(group, topic, *partition)
                {
                    let (topic, partition) = (topic.clone(), *partition);
                    draft.put(Change::Offset { topic, partition, committed: None });
                }
                Forgotten::Done
            };
            Ok(asked.iter().map(&mut forget).collect())
        });
        done.unwrap_or(Err(Refusal::NotFound))
    }

    /// Whether every topic that the groups refer to is in `topics` as they recorded it.
    pub fn agrees_with(&self, topics: &Metadata) -> bool {
        // An offset without a topic id may belong to a later topic of the same name.
        let is_known = |topic: &Str, committed: &OffsetCommitValue| {
            !committed.topic_id.is_zero() && !is_gone(topics, topic, committed)
        };
        self.pending.offsets().all(|(topic, committed)| is_known(topic, committed))
            && self.groups.values().all(|Group { saved, .. }| {
                let mut offsets = saved.offsets.iter();
                saved.consumer.agrees_with(topics)
                    && saved.share.agrees_with(topics)
                    && saved.streams.agrees_with(topics)
                    && offsets.all(|(topic, all)| all.values().all(|c| is_known(topic, c)))
            })
    }

    /// Forgets the offsets of topics that are gone: one of the same name has other records.
    pub fn forget_topics(&mut self, turn: &mut Turn<'_>) {
        let names: Vec<Str> = self.by_topic.topics().cloned().collect();
        self.forget_named_topics(turn, &names);
    }

    /// The same for these topics only.
    pub fn forget_named_topics(&mut self, turn: &mut Turn<'_>, names: &[Str]) {
        self.forget_windows(turn);
        let mut gone = BTreeSet::new();
        for topic in names {
            for id in self.by_topic.groups(topic) {
                let partitions = self.groups[id].saved.offsets[topic].iter();
                let partitions = partitions.filter(|(_, c)| is_gone(turn.topics, topic, c));
                gone.extend(partitions.map(|(p, _)| (id.clone(), topic.clone(), *p)));
            }
        }
        for (id, topic, partition) in gone {
            self.with(turn, &id, false, |_, draft| {
                draft.put(Change::Offset { topic, partition, committed: None });
            });
        }
    }
}

impl Members {
    /// The topics to which they are subscribed; `None` if nobody can tell: then it may be any.
    pub(super) fn subscribed(&self, saved: &Saved) -> Option<BTreeSet<Str>> {
        match self {
            Members::Classic(classic) => classic.subscribed(),
            Members::Consumer(_) => Some(show::subscribed(&saved.consumer)),
            Members::Streams(_) => Some(saved.streams.subscribed()),
            Members::Share(_) => Some(BTreeSet::new()),
        }
    }
}

impl Commit {
    /// What it changes, at this time.
    pub(super) fn change(&self, now_ms: i64) -> Change {
        let committed = OffsetCommitValue {
            offset: self.offset,
            metadata: self.metadata.detached(),
            commit_timestamp: now_ms,
            ..Default::default()
        };
        let committed = match self.kept_ms {
            // The version that knows this time knows neither epoch nor topic id.
            Some(ms) => OffsetCommitValue {
                expire_timestamp: now_ms.saturating_add(ms).max(0),
                ..committed
            },
            None => OffsetCommitValue {
                leader_epoch: self.leader_epoch,
                topic_id: self.topic_id,
                ..committed
            },
        };
        let (topic, partition) = (self.topic.detached(), self.partition);
        Change::Offset { topic, partition, committed: Some(committed) }
    }
}

impl Change {
    /// Whether it is an offset of a topic that was deleted.
    pub(super) fn is_of_gone_topic(&self, topics: &Metadata) -> bool {
        matches!(self, Change::Offset { topic, committed: Some(committed), .. }
            if is_gone(topics, topic, committed))
    }
}

/// Whether the topic of a committed offset was deleted: one of the same name has other records.
fn is_gone(topics: &Metadata, topic: &str, committed: &OffsetCommitValue) -> bool {
    let known = topics.topic(topic).map(|topic| Uuid::from(topic.id));
    !known.is_some_and(|id| committed.topic_id.is_zero() || committed.topic_id == id)
}
