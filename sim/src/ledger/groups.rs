//! What members of consumer groups committed, were told, and were given to read.
//!
//! A committed offset is a register: whoever asks must be told the last one that was committed, or one that was on its way
//! when he asked. Who may write it is the generation's matter: one that has begun ends those before it.

use super::{Ledger, Part};
use crate::failure::Failure;
use crate::heap::Nanos;
use sordini_btree::BTreeMap;

/// Kafka's name of the log that holds groups.
const LOG: &str = "__consumer_offsets";

/// Kafka's name of the log that holds transactions.
const TRANSACTION_LOG: &str = "__transaction_state";

/// With this begins the name of every topic that transactions write to.
pub const TRANSACTIONS: &str = "transactions-";

/// A partition as one group reads it: number of the group, and the partition.
pub type GroupPart = (u32, Part);

/// An offset that somebody wanted to commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Commit {
    /// The offset.
    pub offset: i64,
    /// When it was sent.
    pub sent: Nanos,
    /// When it was acknowledged; none if that is not known.
    pub acked: Option<Nanos>,
    /// Whether it was refused: then it never counts.
    pub refused: bool,
}

/// A question for a committed offset, and its answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CommitRead {
    /// When it was asked.
    pub asked: Nanos,
    /// When it was answered.
    pub answered: Nanos,
    /// The answer; -1: nothing was committed.
    pub offset: i64,
}

/// A member that reads a partition, as the coordinator told it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct PartReader {
    client: u32,
    /// When it was told so.
    since: Nanos,
    /// Nobody may have given it up before then.
    until: Nanos,
}

/// What is known of all groups.
#[derive(Clone, Debug, Default)]
pub struct Groups {
    /// By group and partition, in the order of sending.
    pub commits: BTreeMap<GroupPart, Vec<Commit>>,
    /// By group and partition, in the order of the answers.
    pub reads: BTreeMap<GroupPart, Vec<CommitRead>>,
    /// Who was given a partition in a generation.
    owners: BTreeMap<(u32, i32, Part), String>,
    /// By group: the newest generation that anybody was given a part in, and since when each was known.
    generations: BTreeMap<u32, Vec<(Nanos, i32)>>,
    /// Who reads what in groups whose coordinator assigns the partitions.
    readers: BTreeMap<GroupPart, PartReader>,
    /// By group: how long its slowest member may keep the others waiting.
    pub slowest: BTreeMap<u32, Nanos>,
    /// The simulator damaged their log: what they were told may be gone.
    pub damaged: bool,
}

impl Groups {
    /// An offset is sent; its number.
    pub fn commit(&mut self, part: GroupPart, offset: i64, sent: Nanos) -> usize {
        let commits = self.commits.entry(part).or_default();
        commits.push(Commit { offset, sent, acked: None, refused: false });
        commits.len() - 1
    }

    /// It was refused for good.
    pub fn refused(&mut self, part: GroupPart, number: usize) {
        self.commits.get_mut(&part).expect("it was sent")[number].refused = true;
    }

    /// It was acknowledged at `now`, to a member of `generation`.
    pub fn committed(
        &mut self,
        part: GroupPart,
        number: usize,
        generation: i32,
        now: Nanos,
    ) -> Result<(), Failure> {
        let commit = &mut self.commits.get_mut(&part).expect("it was sent")[number];
        commit.acked = Some(now);
        let known = self.generations.get(&part.0).map(Vec::as_slice).unwrap_or_default();
        let before = known.iter().take_while(|(at, _)| *at < commit.sent).last();
        match before {
            Some((_, newer)) if *newer > generation && !self.damaged => {
                let what = format!(
                    "group {}, {:?}: offset {} of generation {generation} was accepted after \
                     generation {newer} began",
                    part.0, part.1, commit.offset
                );
                Err(Failure::new("groups", what))
            }
            _ => Ok(()),
        }
    }

    /// A member, by its id or its instance, was given these partitions in a generation.
    pub fn owns(
        &mut self,
        (group, generation): (u32, i32),
        member: &str,
        parts: impl Iterator<Item = Part>,
        now: Nanos,
    ) -> Result<(), Failure> {
        for part in parts {
            let owner = self.owners.entry((group, generation, part));
            let owner = owner.or_insert_with(|| member.to_owned());
            if owner != member && !self.damaged {
                let what = format!(
                    "group {group}: {part:?} is assigned to both {owner} and {member} in \
                     generation {generation}"
                );
                return Err(Failure::new("groups", what));
            }
        }
        let known = self.generations.entry(group).or_default();
        if known.last().is_none_or(|(_, newest)| *newest < generation) {
            known.push((now, generation));
        }
        Ok(())
    }

    /// A client reads a partition, and nobody else may before `until`.
    pub fn reads(
        &mut self,
        part: GroupPart,
        client: u32,
        until: Nanos,
        now: Nanos,
    ) -> Result<(), Failure> {
        let new = PartReader { client, since: now, until };
        let known = self.readers.entry(part).or_insert(new);
        if known.client == client {
            known.until = known.until.max(until);
            return Ok(());
        }
        let other = std::mem::replace(known, new);
        match other.until > now && !self.damaged {
            true => {
                let what = format!(
                    "group {}: {:?} is still owned by client {} but was assigned to client \
                     {client}",
                    part.0, part.1, other.client
                );
                Err(Failure::new("groups", what))
            }
            false => Ok(()),
        }
    }

    /// A client does not read a partition any more.
    pub fn stops(&mut self, part: GroupPart, client: u32) {
        if self.readers.get(&part).is_some_and(|reader| reader.client == client) {
            self.readers.remove(&part);
        }
    }

    /// The same as [`Groups::committed`] for a client that was given the partition to read.
    pub fn committed_by_reader(
        &mut self,
        part: GroupPart,
        number: usize,
        client: u32,
        now: Nanos,
    ) -> Result<(), Failure> {
        let commit = &mut self.commits.get_mut(&part).expect("it was sent")[number];
        commit.acked = Some(now);
        let other = self.readers.get(&part).filter(|reader| reader.client != client);
        match other.filter(|other| other.since < commit.sent && !self.damaged) {
            None => Ok(()),
            Some(other) => {
                let what = format!(
                    "group {}, {:?}: offset {} of client {client} was accepted while client {} \
                     owned the partition",
                    part.0, part.1, commit.offset, other.client
                );
                Err(Failure::new("groups", what))
            }
        }
    }

    /// Somebody who asked for a committed offset was told this one; -1 if there is none.
    pub fn read(&mut self, part: GroupPart, offset: i64, asked: Nanos, answered: Nanos) {
        self.reads.entry(part).or_default().push(CommitRead { asked, answered, offset });
    }
}

impl Ledger {
    /// The simulator damaged something of a topic: perhaps what groups were told, or transactions.
    pub(super) fn damage_groups(&mut self, topic: &str) {
        self.groups.damaged |= topic == LOG;
        let has_records = topic.starts_with(TRANSACTIONS);
        self.transactions_unreadable |= has_records;
        self.transactions_damaged |= has_records || topic == TRANSACTION_LOG;
    }
}
