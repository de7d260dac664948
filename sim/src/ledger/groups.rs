//! What members of consumer groups committed, were told, and were given to read.
//!
//! A committed offset is a register: whoever asks must be told the last one that was committed, or one that was on its way
//! when he asked. Who may write it is the generation's matter: one that has begun ends those before it.

use super::causes::Claims;
use super::members::Members;
use super::transactions::Key;
use super::{Ledger, Part, TopicNo};
use crate::failure::Failure;
use crate::heap::Nanos;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_core::node::coordinators::partition_of;

/// Kafka's name of the log that holds groups.
const LOG: &str = "__consumer_offsets";

/// Kafka's name of the log that holds transactions.
const TRANSACTION_LOG: &str = "__transaction_state";

/// With this begins the name of every topic that transactions write to.
pub const TRANSACTIONS: &str = "transactions-";

/// The first number of the groups that use the consumer protocol. Classic ones come before.
pub const CONSUMER: u32 = 1000;
/// The first number of the groups whose members use either protocol.
pub const MIXED: u32 = 2000;
/// The first number of the groups without members, which [`Groups::number`] assigns.
pub const NAMED: u32 = 3000;
/// The first number of the topics that only groups know, which [`Groups::topic`] assigns.
const FOREIGN: u16 = 1 << 15;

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
    /// The transaction whose commit makes it count.
    pub transaction: Option<Key>,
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
    /// Whether it waited for open transactions (`require_stable`).
    pub is_stable: bool,
    /// Whether the group's log was damaged by then.
    pub is_damaged: bool,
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
    /// The simulator damaged some partition of their log.
    pub damaged: bool,
    /// Which ones: what their groups were told may be gone.
    damaged_coordinators: BTreeSet<i32>,
    /// Partitions of `__consumer_offsets`.
    pub coordinators: usize,
    /// When they had members.
    pub members: Members,
    /// The processes of static members, by group and instance ID.
    pub instances: BTreeMap<(u32, String), Claims>,
    /// Groups for which DeleteGroups was sent. Their generations may start over.
    pub deleted: BTreeSet<u32>,
    /// Streams groups by ID, with their source topic.
    pub streams: BTreeMap<String, TopicNo>,
    /// Those that a classic member has asked to join.
    pub converted: BTreeSet<u32>,
    /// Whether an expiry pass runs, which also removes empty groups without offsets.
    pub are_swept: bool,
    /// How often one of those two explained an old generation.
    pub restarts: u64,
    names: Vec<String>,
    topics: Vec<String>,
}

/// The index of `name`, which is added if it is new.
fn intern(names: &mut Vec<String>, name: &str) -> usize {
    names.iter().position(|known| known == name).unwrap_or_else(|| {
        names.push(name.to_owned());
        names.len() - 1
    })
}

impl Groups {
    /// The ID of a group.
    pub fn name(&self, group: u32) -> String {
        match group {
            ..CONSUMER => format!("group-{group}"),
            CONSUMER..MIXED => format!("consumers-{group}"),
            MIXED..NAMED => format!("mixed-{group}"),
            NAMED.. => self.names[(group - NAMED) as usize].clone(),
        }
    }

    /// The number of a group without members.
    pub fn number(&mut self, name: &str) -> u32 {
        NAMED + intern(&mut self.names, name) as u32
    }

    /// A number for a topic whose records are not in the ledger.
    pub fn topic(&mut self, name: &str) -> TopicNo {
        TopicNo(FOREIGN + intern(&mut self.topics, name) as u16)
    }

    /// Every group that has committed, or tried to.
    pub fn committers(&self) -> Vec<u32> {
        let mut all: Vec<u32> = self.commits.keys().map(|(group, _)| *group).collect();
        all.dedup();
        all
    }

    /// The partitions for which a group has committed, or tried to.
    pub fn parts(&self, group: u32) -> Vec<Part> {
        let all = self.commits.range((group, Part::default())..(group + 1, Part::default()));
        all.map(|((_, part), _)| *part).collect()
    }

    /// Whether corrupt records were read in the log of the coordinator of this group ID.
    pub fn is_name_damaged(&self, name: &str) -> bool {
        self.damaged_coordinators.contains(&partition_of(name, self.coordinators.max(1)))
    }

    /// The same by its number.
    pub fn is_damaged(&self, group: u32) -> bool {
        self.damaged && self.is_name_damaged(&self.name(group))
    }

    /// Whether the group may have been removed and created again.
    pub fn may_restart(&self, group: u32) -> bool {
        self.are_swept || self.deleted.contains(&group)
    }

    /// Whether a conflict between generations is explained.
    fn excuses_generation(&mut self, group: u32) -> bool {
        let is_excused = self.is_damaged(group) || self.may_restart(group);
        self.restarts += u64::from(is_excused);
        is_excused
    }

    /// A clock has sped up, so sessions may end sooner than their members have assumed.
    pub fn end_leases(&mut self) {
        self.readers.values_mut().for_each(|reader| reader.until = 0);
    }

    /// The commit with this number belongs to a transaction.
    pub fn within(&mut self, part: GroupPart, number: usize, transaction: Key) {
        self.commits.get_mut(&part).expect("it was sent")[number].transaction = Some(transaction);
    }

    /// A commit or deletion that needs no membership was acknowledged.
    pub fn acked(&mut self, part: GroupPart, number: usize, now: Nanos) {
        self.commits.get_mut(&part).expect("it was sent")[number].acked = Some(now);
    }

    /// An offset is sent; its number.
    pub fn commit(&mut self, part: GroupPart, offset: i64, sent: Nanos) -> usize {
        let commits = self.commits.entry(part).or_default();
        commits.push(Commit { offset, sent, acked: None, refused: false, transaction: None });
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
        let commit = *commit;
        let known = self.generations.get(&part.0).map(Vec::as_slice).unwrap_or_default();
        let before = known.iter().take_while(|(at, _)| *at < commit.sent).last().copied();
        match before {
            Some((_, newer)) if newer > generation && !self.excuses_generation(part.0) => {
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
            let owner = owner.or_insert_with(|| member.to_owned()).clone();
            if owner != member && !self.excuses_generation(group) {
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
        let other = match self.readers.get_mut(&part) {
            Some(known) if known.client == client => {
                known.until = known.until.max(until);
                return Ok(());
            }
            other => other.copied(),
        };
        // The response may be so late that the assignment is over.
        if until <= now {
            if other.is_some_and(|other| other.until <= now) {
                self.readers.remove(&part);
            }
            return Ok(());
        }
        self.readers.insert(part, new);
        let Some(other) = other else { return Ok(()) };
        match other.until > now && !self.is_damaged(part.0) {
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
        let commit = *commit;
        let other = self.readers.get(&part).filter(|reader| reader.client != client);
        match other.filter(|other| other.since < commit.sent && !self.is_damaged(part.0)) {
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
        self.read_with(false, part, offset, (asked, answered));
    }

    /// The same with or without `require_stable`.
    pub fn read_with(
        &mut self,
        is_stable: bool,
        part: GroupPart,
        offset: i64,
        (asked, answered): (Nanos, Nanos),
    ) {
        let is_damaged = self.is_damaged(part.0);
        let read = CommitRead { asked, answered, offset, is_stable, is_damaged };
        self.reads.entry(part).or_default().push(read);
    }
}

impl Ledger {
    /// The name of a topic for which groups commit.
    pub fn topic_name(&self, TopicNo(number): TopicNo) -> &str {
        match number.checked_sub(FOREIGN) {
            Some(index) => &self.groups.topics[usize::from(index)],
            None => &self.topics[usize::from(number)].name,
        }
    }

    /// Corrupt records were read in a partition, perhaps one of groups or transactions.
    pub(super) fn damage_groups(&mut self, topic: &str, partition: i32) {
        self.causes.damaged.insert((topic.to_owned(), partition));
        if topic == LOG {
            self.groups.damaged = true;
            self.groups.damaged_coordinators.insert(partition);
        }
        self.transactions_damaged |= topic.starts_with(TRANSACTIONS) || topic == TRANSACTION_LOG;
    }
}
