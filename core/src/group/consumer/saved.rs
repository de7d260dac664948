//! What of a group of the new protocol outlasts a crash, and the records that say it.
//!
//! It is many small records, and each changes one thing: the group's epoch, what a member said of
//! itself, what it is to read in the end, what it holds now. So a heartbeat writes little, however
//! large the group is.

use crate::base::Record;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_wire::primitive::{Bytes, Str, Uuid};
use sordini_wire::record::RecordKey;
use sordini_wire::record::group::{
    ClassicMemberMetadata, ClassicProtocol, ConsumerGroupCurrentMemberAssignmentKey,
    ConsumerGroupCurrentMemberAssignmentValue, ConsumerGroupMemberMetadataKey,
    ConsumerGroupMemberMetadataValue, ConsumerGroupMetadataKey, ConsumerGroupMetadataValue,
    ConsumerGroupRegularExpressionKey, ConsumerGroupRegularExpressionValue,
    ConsumerGroupTargetAssignmentMemberKey, ConsumerGroupTargetAssignmentMemberValue,
    ConsumerGroupTargetAssignmentMetadataKey, ConsumerGroupTargetAssignmentMetadataValue,
    GroupRecordKey, TopicPartition, TopicPartitions,
};

/// Memory of a name or a partition in a collection, beside the name's bytes.
const ITEM_BYTES: usize = 48;

/// Partitions by their topic; a topic without any is absent.
pub type Parts = BTreeMap<Uuid, BTreeSet<i32>>;

/// Partitions by their topic, each with the epoch of its owner in which it got it; a topic without
/// any is absent.
pub type HeldParts = BTreeMap<Uuid, BTreeMap<i32, i32>>;

/// How far a member is on the way to its target.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Progress {
    /// It holds what the target of its epoch gives it.
    #[default]
    Stable,
    /// It has partitions to give back first.
    Revoking,
    /// It waits for partitions that others hold.
    Waiting,
}

/// What a member holds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Held {
    /// Epoch that it has reached. A static member that is away has [`AWAY`].
    pub epoch: i32,
    /// The epoch before, which it may still tell if it missed an answer.
    pub previous_epoch: i32,
    /// How far it is.
    pub progress: Progress,
    /// What it may read.
    pub assigned: HeldParts,
    /// What it has to give back, and may be reading yet.
    pub revoking: HeldParts,
}

/// Epoch of a static member that has gone for a while.
pub const AWAY: i32 = -2;

impl Held {
    /// Everything that nobody else may have.
    pub(in crate::group) fn parts(&self) -> impl Iterator<Item = (Uuid, i32)> {
        let all = self.assigned.iter().chain(&self.revoking);
        all.flat_map(|(topic, parts)| parts.keys().map(|part| (*topic, *part)))
    }
}

/// A change of a group of the new protocol.
#[derive(Clone, Debug, PartialEq)]
#[allow(missing_docs)] // a variant says what its fields are
#[allow(clippy::large_enum_variant)] // it is applied at once, and never kept
pub enum Change {
    /// The group's epoch; `None`: it is no such group any more.
    Epoch(Option<ConsumerGroupMetadataValue>),
    /// For which epoch the target was made.
    TargetEpoch(Option<ConsumerGroupTargetAssignmentMetadataValue>),
    /// What a member said of itself; `None` forgets it.
    Member { id: Str, said: Option<ConsumerGroupMemberMetadataValue> },
    /// What a member is to read in the end.
    Target { member: Str, parts: Option<Parts> },
    /// What a member holds.
    Held { member: Str, held: Option<Held> },
    /// The topics that a regular expression matches.
    Matches { pattern: Str, found: Option<ConsumerGroupRegularExpressionValue> },
}

/// What the log says of a group of the new protocol.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Saved {
    /// The group's epoch, and a hash of its topics; there if and only if it is such a group.
    pub group: Option<ConsumerGroupMetadataValue>,
    /// For which epoch the target was made, and when. Once the group is empty, since when.
    pub target: Option<ConsumerGroupTargetAssignmentMetadataValue>,
    /// What the members said of themselves.
    pub members: BTreeMap<Str, ConsumerGroupMemberMetadataValue>,
    /// What each is to read in the end; whoever is absent gets nothing.
    pub targets: BTreeMap<Str, Parts>,
    /// What each holds; whoever is absent has joined just now.
    pub held: BTreeMap<Str, Held>,
    /// What regular expressions of members match.
    pub matches: BTreeMap<Str, ConsumerGroupRegularExpressionValue>,
    /// How many members hold each partition, as `held` has it: one, but for odd logs.
    holders: BTreeMap<(Uuid, i32), u32>,
}

impl Saved {
    /// Epoch of the group; 0 before its first.
    pub fn epoch(&self) -> i32 {
        self.group.as_ref().map_or(0, |group| group.epoch)
    }

    /// The epoch for which the target was made.
    pub fn target_epoch(&self) -> i32 {
        self.target.as_ref().map_or(0, |target| target.assignment_epoch)
    }

    /// What a member holds.
    pub fn held(&self, member: &str) -> &Held {
        static NOTHING: Held = Held {
            epoch: 0,
            previous_epoch: 0,
            progress: Progress::Stable,
            assigned: BTreeMap::new(),
            revoking: BTreeMap::new(),
        };
        self.held.get(member).unwrap_or(&NOTHING)
    }

    /// What a member is to read in the end.
    pub fn target(&self, member: &str) -> &Parts {
        static NOTHING: Parts = BTreeMap::new();
        self.targets.get(member).unwrap_or(&NOTHING)
    }

    /// Whether nobody but `member` holds a partition. What it gives back is free for itself.
    pub fn is_free(&self, member: &str, part: (Uuid, i32)) -> bool {
        let own = |held: &HeldParts| held.get(&part.0).is_some_and(|p| p.contains_key(&part.1));
        let held = self.held(member);
        let own = u32::from(own(&held.assigned)) + u32::from(own(&held.revoking));
        self.holders.get(&part).copied().unwrap_or(0) <= own
    }

    /// Whether the log might as well never have heard of the group.
    pub fn is_empty(&self) -> bool {
        let parts = self.members.is_empty() && self.targets.is_empty() && self.held.is_empty();
        self.group.is_none() && self.target.is_none() && parts && self.matches.is_empty()
    }

    /// Takes a change.
    pub fn apply(&mut self, change: Change) {
        match change {
            Change::Epoch(group) => self.group = group,
            Change::TargetEpoch(target) => self.target = target,
            Change::Member { id, said } => put(&mut self.members, id, said),
            Change::Target { member, parts } => put(&mut self.targets, member, parts),
            Change::Matches { pattern, found } => put(&mut self.matches, pattern, found),
            Change::Held { member, held } => {
                if let Some(before) = self.held.get(&member) {
                    for part in before.parts() {
                        let count = self.holders.get_mut(&part).expect("counted when it came");
                        *count -= 1;
                        if *count == 0 {
                            self.holders.remove(&part);
                        }
                    }
                }
                for part in held.iter().flat_map(Held::parts) {
                    *self.holders.entry(part).or_default() += 1;
                }
                put(&mut self.held, member, held);
            }
        }
    }

    /// The variable bytes of what a change replaces and of what it stores; `None` is nothing.
    pub fn sizes(&self, change: &Change) -> (Option<usize>, Option<usize>) {
        fn both<V>(
            before: Option<&V>,
            after: &Option<V>,
            size: impl Fn(&V) -> usize,
        ) -> (Option<usize>, Option<usize>) {
            (before.map(&size), after.as_ref().map(&size))
        }
        match change {
            Change::Epoch(group) => both(self.group.as_ref(), group, |_| 0),
            Change::TargetEpoch(target) => both(self.target.as_ref(), target, |_| 0),
            Change::Member { id, said } => {
                both(self.members.get(id), said, |said| member_size(id, said))
            }
            Change::Target { member, parts } => both(self.targets.get(member), parts, |parts| {
                member.len() + parts.values().map(|all| ITEM_BYTES + 8 * all.len()).sum::<usize>()
            }),
            Change::Held { member, held } => both(self.held.get(member), held, |held| {
                member.len() + ITEM_BYTES * held.parts().count()
            }),
            Change::Matches { pattern, found } => both(self.matches.get(pattern), found, |found| {
                pattern.len() + found.topics.iter().map(|t| ITEM_BYTES + t.len()).sum::<usize>()
            }),
        }
    }

    /// The changes that say all of it.
    pub fn changes(&self) -> impl Iterator<Item = Change> {
        let members = self.members.iter();
        let members = members.map(|(id, s)| Change::Member { id: id.clone(), said: some(s) });
        let matches = self.matches.iter();
        let matches = matches.map(|(p, f)| Change::Matches { pattern: p.clone(), found: some(f) });
        let group = self.group.iter().map(|group| Change::Epoch(some(group)));
        let targets = self.targets.iter();
        let targets = targets.map(|(m, p)| Change::Target { member: m.clone(), parts: some(p) });
        let target = self.target.iter().map(|target| Change::TargetEpoch(some(target)));
        let held = self.held.iter();
        let held = held.map(|(m, h)| Change::Held { member: m.clone(), held: some(h) });
        members.chain(matches).chain(group).chain(targets).chain(target).chain(held)
    }

    /// The changes that forget all of it, in the order that Kafka requires. Kafka also wants the
    /// tombstones of assignments and of a target epoch that were never stored.
    pub fn ends(&self) -> Vec<Change> {
        if self.is_empty() {
            return Vec::new();
        }
        let holders: BTreeSet<&Str> = self.held.keys().chain(self.members.keys()).collect();
        let mut ends = Vec::new();
        ends.extend(holders.into_iter().map(|m| Change::Held { member: m.clone(), held: None }));
        ends.extend(self.targets.keys().map(|m| Change::Target { member: m.clone(), parts: None }));
        ends.push(Change::TargetEpoch(None));
        ends.extend(self.members.keys().map(|id| Change::Member { id: id.clone(), said: None }));
        ends.extend(
            self.matches.keys().map(|p| Change::Matches { pattern: p.clone(), found: None }),
        );
        ends.push(Change::Epoch(None));
        ends
    }
}

/// The variable bytes of a member in memory; more than its record has for them.
pub fn member_size(id: &str, said: &ConsumerGroupMemberMetadataValue) -> usize {
    let optional =
        [&said.instance_id, &said.rack_id, &said.subscribed_topic_regex, &said.server_assignor];
    let texts = optional.into_iter().flatten().chain([&said.client_id, &said.client_host]);
    let texts = texts.chain(&said.subscribed_topic_names).map(|text| text.len());
    let protocols = said.classic_member_metadata.iter().flat_map(|c| &c.supported_protocols);
    let protocols = protocols.map(|protocol| protocol.name.len() + protocol.metadata.len());
    id.len() + texts.chain(protocols).map(|bytes| ITEM_BYTES + bytes).sum::<usize>()
}

fn some<T: Clone>(value: &T) -> Option<T> {
    Some(value.clone())
}

fn put<V>(map: &mut BTreeMap<Str, V>, key: Str, value: Option<V>) {
    match value {
        Some(value) => drop(map.insert(key, value)),
        None => drop(map.remove(&key)),
    }
}

impl Change {
    /// The change as a record of the log of `group`.
    pub fn record(&self, group: &Str) -> Record {
        fn record<K: RecordKey>(key: K, value: Option<&K::Value>) -> Record {
            Record { key: key.to_key(), value: value.map(K::to_value) }
        }
        let group_id = group.clone();
        match self {
            Change::Epoch(value) => {
                record(ConsumerGroupMetadataKey { group_id, ..Default::default() }, value.as_ref())
            }
            Change::TargetEpoch(value) => record(
                ConsumerGroupTargetAssignmentMetadataKey { group_id, ..Default::default() },
                value.as_ref(),
            ),
            Change::Member { id: member_id, said } => {
                let member_id = member_id.clone();
                let key =
                    ConsumerGroupMemberMetadataKey { group_id, member_id, ..Default::default() };
                record(key, said.as_ref())
            }
            Change::Target { member, parts } => {
                let value = parts.as_ref().map(|parts| ConsumerGroupTargetAssignmentMemberValue {
                    topic_partitions: parts.iter().map(topic_partition).collect(),
                    ..Default::default()
                });
                let member_id = member.clone();
                let key = ConsumerGroupTargetAssignmentMemberKey {
                    group_id,
                    member_id,
                    ..Default::default()
                };
                record(key, value.as_ref())
            }
            Change::Held { member, held } => {
                let member_id = member.clone();
                let key = ConsumerGroupCurrentMemberAssignmentKey {
                    group_id,
                    member_id,
                    ..Default::default()
                };
                record(key, held.as_ref().map(held_value).as_ref())
            }
            Change::Matches { pattern, found } => {
                let key = ConsumerGroupRegularExpressionKey {
                    group_id,
                    regular_expression: pattern.clone(),
                    ..Default::default()
                };
                record(key, found.as_ref())
            }
        }
    }

    /// The group and the change that a record speaks of. `None` if it is of another kind, or cannot
    /// be read.
    pub fn read(key: GroupRecordKey, value: Option<Bytes>) -> Option<(Str, Change)> {
        fn value_of<K: RecordKey>(_: &K, value: Option<Bytes>) -> Option<Option<K::Value>> {
            value.map(K::read_value).transpose().ok()
        }
        Some(match key {
            GroupRecordKey::ConsumerGroupMetadata(key) => {
                let group = value_of(&key, value)?;
                let group = group
                    .map(|g| ConsumerGroupMetadataValue { unknown_tags: Default::default(), ..g });
                (key.group_id.detached(), Change::Epoch(group))
            }
            GroupRecordKey::ConsumerGroupTargetAssignmentMetadata(key) => {
                let target = value_of(&key, value)?;
                let target = target.map(|t| ConsumerGroupTargetAssignmentMetadataValue {
                    unknown_tags: Default::default(),
                    ..t
                });
                (key.group_id.detached(), Change::TargetEpoch(target))
            }
            GroupRecordKey::ConsumerGroupMemberMetadata(key) => {
                let said = value_of(&key, value)?.map(detached);
                (key.group_id.detached(), Change::Member { id: key.member_id.detached(), said })
            }
            GroupRecordKey::ConsumerGroupTargetAssignmentMember(key) => {
                let parts = value_of(&key, value)?.map(|target| {
                    let topics = target.topic_partitions.into_iter();
                    topics.map(|t| (t.topic_id, t.partitions.into_iter().collect())).collect()
                });
                let member = key.member_id.detached();
                (key.group_id.detached(), Change::Target { member, parts })
            }
            GroupRecordKey::ConsumerGroupCurrentMemberAssignment(key) => {
                let held = value_of(&key, value)?.map(read_held);
                let member = key.member_id.detached();
                (key.group_id.detached(), Change::Held { member, held })
            }
            GroupRecordKey::ConsumerGroupRegularExpression(key) => {
                let found = value_of(&key, value)?;
                let found = found.map(|found| ConsumerGroupRegularExpressionValue {
                    topics: found.topics.iter().map(Str::detached).collect(),
                    unknown_tags: Default::default(),
                    ..found
                });
                let pattern = key.regular_expression.detached();
                (key.group_id.detached(), Change::Matches { pattern, found })
            }
            _ => return None,
        })
    }
}

fn topic_partition((topic_id, parts): (&Uuid, &BTreeSet<i32>)) -> TopicPartition {
    let (topic_id, partitions) = (*topic_id, parts.iter().copied().collect());
    TopicPartition { topic_id, partitions, ..Default::default() }
}

/// Kafka's numbers of [`Progress`].
const PROGRESS: [Progress; 3] = [Progress::Stable, Progress::Revoking, Progress::Waiting];

fn held_value(held: &Held) -> ConsumerGroupCurrentMemberAssignmentValue {
    let topic = |(topic_id, parts): (&Uuid, &BTreeMap<i32, i32>)| TopicPartitions {
        topic_id: *topic_id,
        partitions: parts.keys().copied().collect(),
        assignment_epochs: Some(parts.values().copied().collect()),
        ..Default::default()
    };
    let state = PROGRESS.iter().position(|progress| *progress == held.progress);
    ConsumerGroupCurrentMemberAssignmentValue {
        member_epoch: held.epoch,
        previous_member_epoch: held.previous_epoch,
        state: state.expect("all are in the table") as i8,
        assigned_partitions: held.assigned.iter().map(topic).collect(),
        partitions_pending_revocation: held.revoking.iter().map(topic).collect(),
        ..Default::default()
    }
}

fn read_held(value: ConsumerGroupCurrentMemberAssignmentValue) -> Held {
    let epoch = value.member_epoch;
    let topic = |topic: TopicPartitions| {
        // Older brokers do not say when a partition was assigned.
        let epochs = topic.assignment_epochs.unwrap_or_default();
        let epochs = epochs.into_iter().chain(std::iter::repeat(epoch));
        (topic.topic_id, topic.partitions.into_iter().zip(epochs).collect())
    };
    // A state that is not known here is looked at again by the next heartbeat.
    let progress = usize::try_from(value.state).ok().and_then(|n| PROGRESS.get(n));
    Held {
        epoch,
        previous_epoch: value.previous_member_epoch,
        progress: progress.copied().unwrap_or(Progress::Waiting),
        assigned: value.assigned_partitions.into_iter().map(topic).collect(),
        revoking: value.partitions_pending_revocation.into_iter().map(topic).collect(),
    }
}

/// A copy that keeps no batch and no request alive.
pub fn detached(member: ConsumerGroupMemberMetadataValue) -> ConsumerGroupMemberMetadataValue {
    let text = |text: Option<Str>| text.map(|text| text.detached());
    let protocol = |protocol: ClassicProtocol| ClassicProtocol {
        name: protocol.name.detached(),
        metadata: Bytes::copy_from_slice(&protocol.metadata),
        ..Default::default()
    };
    let classic = |classic: ClassicMemberMetadata| ClassicMemberMetadata {
        session_timeout_ms: classic.session_timeout_ms,
        supported_protocols: classic.supported_protocols.into_iter().map(protocol).collect(),
        ..Default::default()
    };
    ConsumerGroupMemberMetadataValue {
        instance_id: text(member.instance_id),
        rack_id: text(member.rack_id),
        client_id: member.client_id.detached(),
        client_host: member.client_host.detached(),
        subscribed_topic_names: member.subscribed_topic_names.iter().map(Str::detached).collect(),
        subscribed_topic_regex: text(member.subscribed_topic_regex),
        rebalance_timeout_ms: member.rebalance_timeout_ms,
        server_assignor: text(member.server_assignor),
        classic_member_metadata: member.classic_member_metadata.map(classic),
        unknown_tags: Default::default(),
    }
}
