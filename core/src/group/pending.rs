//! Offsets that count once the transaction is committed that they belong to.
//!
//! They lie in the log as a batch of their producer, and count from its marker on. Until then nobody
//! is told of them, but whoever wants to know of it hears that something is on its way.
//!
//! Of two commits the one counts whose record is the later one, even if its marker is not:
//! compaction leaves no other.

use super::offsets::{Commit, Committer};
use super::saved::{Change, ENTRY_BYTES, Record};
use super::{Groups, Members, Refusal, Turn};
use crate::txn::Producer;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_mutant::mutant;
use sordini_wire::primitive::{Bytes, Str};
use sordini_wire::record::group::OffsetCommitValue;

/// A group, and a partition that it reads.
type Key = (Str, Str, i32);

/// What open transactions want to commit.
#[derive(Clone, Debug, Default)]
pub(super) struct Pending {
    /// In the order of the log.
    all: BTreeMap<Key, Vec<Wanted>>,
    /// The same by the ids of the producers.
    by_producer: BTreeMap<i64, BTreeSet<Key>>,
    /// The sum of [`Wanted::memory`].
    memory: u64,
}

#[derive(Clone, Debug)]
struct Wanted {
    producer_id: i64,
    /// None if a later record says something else already.
    change: Option<Change>,
    /// Whether that record deleted the offset: then nobody need wait for the transaction.
    is_deleted: bool,
    memory: u64,
}

/// Drops what a producer wanted of one partition, and returns the memory that it took.
fn drop_of(all: &mut Vec<Wanted>, producer_id: i64) -> u64 {
    all.extract_if(.., |wanted| wanted.producer_id == producer_id).map(|gone| gone.memory).sum()
}

impl Pending {
    fn add(&mut self, producer_id: i64, group: Str, change: Change) {
        let Change::Offset { topic, partition, committed } = &change else { return };
        let metadata = committed.as_ref().map_or(0, |committed| committed.metadata.len());
        let memory = (2 * ENTRY_BYTES + group.len() + topic.len() + metadata) as u64;
        let key = (group, topic.detached(), *partition);
        self.by_producer.entry(producer_id).or_default().insert(key.clone());
        let all = self.all.entry(key).or_default();
        // Only a producer's last commit of a partition can count.
        self.memory = self.memory + memory - drop_of(all, producer_id);
        all.push(Wanted { producer_id, change: Some(change), is_deleted: false, memory });
    }

    pub fn memory(&self) -> u64 {
        self.memory
    }

    /// See [`Groups::is_unstable`].
    pub fn is_unstable(&self, group: &str, topic: &str, partition: i32) -> bool {
        let all = (!self.all.is_empty()).then(|| (group.into(), topic.into(), partition));
        all.and_then(|key| self.all.get(&key)).is_some_and(|all| all.iter().any(|w| !w.is_deleted))
    }

    /// The partitions of a group for which [`Self::is_unstable`] holds.
    pub fn unstable(&self, group: &Str) -> Vec<(Str, i32)> {
        let from = self.all.range((group.clone(), Str::EMPTY, i32::MIN)..);
        from.take_while(|((of, ..), _)| of == group)
            .filter(|(_, all)| all.iter().any(|wanted| !wanted.is_deleted))
            .map(|((_, topic, partition), _)| (topic.clone(), *partition))
            .collect()
    }

    /// The log says something of a group that counts at once: what was wanted before does not.
    pub fn outdate(&mut self, group: &Str, change: &Change) {
        if let Change::Offset { topic, partition, committed } = change
            && !self.all.is_empty()
            && let Some(all) = self.all.get_mut(&(group.clone(), topic.clone(), *partition))
        {
            for wanted in all {
                wanted.change = None;
                wanted.is_deleted |= committed.is_none();
            }
        }
    }

    /// The transaction of a producer has ended. Returns what counts now.
    fn end(&mut self, producer_id: i64, commits: bool) -> Vec<(Str, Change)> {
        let mut counts = Vec::new();
        for key in self.by_producer.remove(&producer_id).into_iter().flatten() {
            let all = self.all.get_mut(&key).expect("its producer has it");
            let last = all.iter().rposition(|wanted| wanted.producer_id == producer_id);
            if commits
                && let Some(last) = last
                && let Some(change) = all[last].change.take()
            {
                all[..last].iter_mut().for_each(|wanted| wanted.change = None);
                counts.push((key.0.clone(), change));
            }
            self.memory -= drop_of(all, producer_id);
            if all.is_empty() {
                self.all.remove(&key);
            }
        }
        counts
    }

    /// All pending offsets, with their topics.
    pub fn offsets(&self) -> impl Iterator<Item = (&Str, &OffsetCommitValue)> {
        self.all.values().flatten().filter_map(|wanted| match &wanted.change {
            Some(Change::Offset { topic, committed, .. }) => Some((topic, committed.as_ref()?)),
            _ => None,
        })
    }

    /// Whether anything is on its way for a group.
    pub fn has_group(&self, group: &str) -> bool {
        !self.all.is_empty() && {
            let mut from = self.all.range((Str::from(group), Str::EMPTY, i32::MIN)..);
            from.next().is_some_and(|((of, ..), _)| **of == *group)
        }
    }

    /// The offsets that a commit would store.
    fn effective(&self) -> impl Iterator<Item = (&Key, i64, &Change)> {
        let all = self.all.iter().flat_map(|(key, all)| all.iter().map(move |one| (key, one)));
        all.filter_map(|(key, one)| Some((key, one.producer_id, one.change.as_ref()?)))
    }

    /// Recomputes the index and the memory, and loads the offsets as the next coordinator would.
    pub fn invariants(&self) {
        let mut successor = Groups::default();
        for ((group, ..), producer_id, change) in self.effective() {
            let Record { key, value } = change.record(group);
            successor.replay_later(producer_id, Some(key), value);
        }
        for (key @ (group, topic, partition), ..) in self.effective() {
            assert!(self.is_unstable(group, topic, *partition), "{key:?} is pending, but stable");
            assert!(successor.is_unstable(group, topic, *partition), "{key:?} is stable if loaded");
        }
        let (mut by_producer, mut memory) = (BTreeMap::<i64, BTreeSet<Key>>::new(), 0_u64);
        for (key, all) in self.all.iter() {
            for wanted in all {
                by_producer.entry(wanted.producer_id).or_default().insert(key.clone());
                memory += wanted.memory;
            }
        }
        assert_eq!((&self.by_producer, self.memory), (&by_producer, memory), "pending offsets");
    }
}

impl Groups {
    /// Remembers offsets for a transaction, if the committer may: all of them or none.
    pub fn commit_later(
        &mut self,
        turn: &mut Turn<'_>,
        group: &Str,
        who: Committer<'_>,
        producer: Producer,
        commits: Vec<Commit>,
    ) -> Result<(), Refusal> {
        if self.is_share_group(group) {
            return Err(Refusal::NotFound);
        }
        // Who says nothing of itself is known by its transaction alone.
        let is_named = !who.member.is_empty() || who.instance.is_some() || who.generation >= 0;
        if is_named {
            // Offsets that are on their way make a group, of which nobody is a member.
            let is_coming = self.pending.has_group(group);
            self.may_commit(turn, group, who, &commits).map_err(|why| match why {
                Refusal::NotFound if is_coming => Refusal::UnknownMember,
                why => why,
            })?;
        }
        let changes = self.admit_commits(turn, group, commits, true)?;
        turn.producer = Some(producer);
        for change in changes {
            turn.records.push(change.record(group));
            self.pending.add(producer.id, group.detached(), change);
        }
        Ok(())
    }

    /// Whether the ID is that of a share group, which has no committed offsets.
    pub fn is_share_group(&self, group: &str) -> bool {
        self.groups.get(group).is_some_and(|group| matches!(group.members, Members::Share(_)))
    }

    /// Takes a record of a transaction out of the log.
    pub fn replay_later(&mut self, producer_id: i64, key: Option<Bytes>, value: Option<Bytes>) {
        if let Some((group, change)) = key.and_then(|key| Change::read(key, value)) {
            self.pending.add(producer_id, group, change);
            mutant!(
                X04,
                (),
                self.pending.all.values_mut().flatten().for_each(|w| w.is_deleted = true)
            );
        }
    }

    /// The log tells how the transaction of a producer ended.
    pub fn replay_end(&mut self, producer_id: i64, commits: bool) {
        for (group, change) in self.pending.end(producer_id, commits) {
            self.replay_change(group, change);
        }
    }

    /// The transaction of a producer has just ended.
    pub fn transaction_ended(&mut self, turn: &mut Turn<'_>, producer_id: i64, commits: bool) {
        for (group, change) in self.pending.end(producer_id, mutant!(T04, commits, true)) {
            if !change.is_of_gone_topic(turn.topics) {
                self.with(turn, &group, true, |_, draft| draft.apply(change));
            }
        }
    }

    /// Whether a transaction that may still be committed has an offset for this partition.
    pub fn is_unstable(&self, group: &str, topic: &str, partition: i32) -> bool {
        self.pending.is_unstable(group, topic, partition)
    }
}

#[cfg(test)]
mod tests {
    use super::super::saved::Saved;
    use super::*;
    use proptest::prelude::*;

    /// What the log says.
    #[derive(Clone, Copy, Debug)]
    enum Said {
        /// An offset that counts at once.
        Now { partition: i32 },
        /// One that counts if the producer commits.
        Later { producer: i64, partition: i32 },
        /// How the transaction of a producer ended.
        End { producer: i64, commits: bool },
    }

    fn record(partition: i32, offset: usize) -> Record {
        let committed = OffsetCommitValue { offset: offset as i64, ..Default::default() };
        let change = Change::Offset { topic: "t".into(), partition, committed: Some(committed) };
        change.record(&"g".into())
    }

    fn folded(log: &[(usize, Said)]) -> Vec<Saved> {
        let mut groups = Groups::default();
        for (at, said) in log {
            match *said {
                Said::Now { partition } => {
                    let Record { key, value } = record(partition, *at);
                    groups.replay(Some(key), value);
                }
                Said::Later { producer, partition } => {
                    let Record { key, value } = record(partition, *at);
                    groups.replay_later(producer, Some(key), value);
                }
                Said::End { producer, commits } => groups.replay_end(producer, commits),
            }
        }
        assert!(groups.pending.all.is_empty() && groups.pending.by_producer.is_empty());
        assert_eq!(groups.pending.memory(), 0);
        groups.saved().map(|(_, saved)| saved.clone()).collect()
    }

    /// What compaction leaves: of each partition, the last record that counts.
    fn compacted(log: &[(usize, Said)]) -> Vec<(usize, Said)> {
        let counts = |(at, said): &(usize, Said)| match *said {
            Said::Now { partition } => Some(partition),
            Said::Later { producer, partition } => {
                let ends = log[*at..].iter().find_map(|(_, said)| match said {
                    Said::End { producer: of, commits } if *of == producer => Some(*commits),
                    _ => None,
                });
                (ends == Some(true)).then_some(partition)
            }
            Said::End { .. } => None,
        };
        let is_last = |one: &(usize, Said)| match counts(one) {
            Some(partition) => {
                !log[one.0 + 1..].iter().any(|other| counts(other) == Some(partition))
            }
            None => matches!(one.1, Said::End { .. }),
        };
        log.iter().copied().filter(is_last).collect()
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 200, ..ProptestConfig::default() })]

        #[test]
        fn groups_have_the_same_offsets_after_their_log_was_compacted(
            acts in prop::collection::vec((0..4u8, 0..3i64, 0..2i32), 1..40),
        ) {
            let said = |(act, producer, partition)| match act {
                0 => Said::Now { partition },
                1 => Said::Later { producer, partition },
                _ => Said::End { producer, commits: act == 2 },
            };
            let ends = (0..3).map(|producer| Said::End { producer, commits: true });
            let log: Vec<_> = acts.into_iter().map(said).chain(ends).enumerate().collect();
            prop_assert_eq!(folded(&compacted(&log)), folded(&log));
        }
    }
}
