//! The durable state of a streams group, and its records.

use crate::base::Record;
use crate::group::stored::{Stored, record, set, sizes};
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_wire::primitive::{Bytes, Str};
use sordini_wire::record::group::{
    GroupRecordKey, StreamsGroupCurrentMemberAssignmentKey as CurrentKey,
    StreamsGroupCurrentMemberAssignmentValue as Current,
    StreamsGroupMemberMetadataKey as MemberKey, StreamsGroupMemberMetadataValue as Member,
    StreamsGroupMetadataKey as GroupKey, StreamsGroupMetadataValue as Group,
    StreamsGroupTargetAssignmentMemberKey as TargetKey,
    StreamsGroupTargetAssignmentMemberValue as Target,
    StreamsGroupTargetAssignmentMetadataKey as TargetEpochKey,
    StreamsGroupTargetAssignmentMetadataValue as TargetEpoch,
    StreamsGroupTopologyKey as TopologyKey, StreamsGroupTopologyValue as Topology,
};

/// A change of a streams group; `None` deletes.
#[derive(Clone, Debug, PartialEq)]
#[allow(clippy::large_enum_variant)] // it is applied at once, and never kept
pub enum Change {
    Group(Option<Stored<Group>>),
    Topology(Option<Stored<Topology>>),
    TargetEpoch(Option<Stored<TargetEpoch>>),
    Member(Str, Option<Stored<Member>>),
    Target(Str, Option<Stored<Target>>),
    Current(Str, Option<Stored<Current>>),
}

/// What the log says of a streams group.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Saved {
    pub group: Option<Stored<Group>>,
    pub topology: Option<Stored<Topology>>,
    /// The epoch of the target and its time; in an empty group, since when it is empty.
    pub target: Option<Stored<TargetEpoch>>,
    pub members: BTreeMap<Str, Stored<Member>>,
    /// What each member is to run in the end.
    pub targets: BTreeMap<Str, Stored<Target>>,
    /// What each may be running now.
    pub current: BTreeMap<Str, Stored<Current>>,
}

impl Saved {
    pub fn epoch(&self) -> i32 {
        self.group.as_ref().map_or(0, |group| group.epoch)
    }

    /// Members have epoch 1 until the first target exists.
    pub fn target_epoch(&self) -> i32 {
        self.target.as_ref().map_or(1, |target| target.assignment_epoch)
    }

    pub fn is_empty(&self) -> bool {
        (self.group.is_none() && self.topology.is_none() && self.target.is_none())
            && (self.members.is_empty() && self.targets.is_empty() && self.current.is_empty())
    }

    pub fn apply(&mut self, change: Change) {
        match change {
            Change::Group(value) => self.group = value,
            Change::Topology(value) => self.topology = value,
            Change::TargetEpoch(value) => self.target = value,
            Change::Member(id, value) => set(&mut self.members, id, value),
            Change::Target(id, value) => set(&mut self.targets, id, value),
            Change::Current(id, value) => set(&mut self.current, id, value),
        }
    }

    /// The memory of what a change replaces, and of what it stores.
    pub fn sizes(&self, change: &Change) -> (Option<usize>, Option<usize>) {
        match change {
            Change::Group(value) => sizes(self.group.as_ref(), value),
            Change::Topology(value) => sizes(self.topology.as_ref(), value),
            Change::TargetEpoch(value) => sizes(self.target.as_ref(), value),
            Change::Member(id, value) => sizes(self.members.get(id), value),
            Change::Target(id, value) => sizes(self.targets.get(id), value),
            Change::Current(id, value) => sizes(self.current.get(id), value),
        }
    }

    /// The changes that would store all of it, or with `keeps` false delete it.
    pub fn changes(&self, keeps: bool) -> Vec<Change> {
        if !keeps {
            return self.ends();
        }
        let mut all = Vec::new();
        all.extend(self.current.iter().map(|(id, v)| Change::Current(id.clone(), Some(v.clone()))));
        all.extend(self.targets.iter().map(|(id, v)| Change::Target(id.clone(), Some(v.clone()))));
        all.extend(self.members.iter().map(|(id, v)| Change::Member(id.clone(), Some(v.clone()))));
        all.extend(self.target.iter().map(|v| Change::TargetEpoch(Some(v.clone()))));
        all.extend(self.topology.iter().map(|v| Change::Topology(Some(v.clone()))));
        all.extend(self.group.iter().map(|v| Change::Group(Some(v.clone()))));
        all
    }

    /// Kafka also wants the tombstones of assignments and of a target epoch that were never stored.
    fn ends(&self) -> Vec<Change> {
        if self.is_empty() {
            return Vec::new();
        }
        let assigned: BTreeSet<&Str> = self.current.keys().chain(self.members.keys()).collect();
        let mut all = Vec::new();
        all.extend(assigned.into_iter().map(|id| Change::Current(id.clone(), None)));
        all.extend(self.targets.keys().map(|id| Change::Target(id.clone(), None)));
        all.extend(self.members.keys().map(|id| Change::Member(id.clone(), None)));
        all.extend([Change::TargetEpoch(None), Change::Topology(None), Change::Group(None)]);
        all
    }
}

impl Change {
    pub fn record(&self, group: &Str) -> Record {
        let (group_id, unknown_tags) = (group.clone(), Default::default());
        match self {
            Change::Group(value) => record(GroupKey { group_id, unknown_tags }, value),
            Change::Topology(value) => record(TopologyKey { group_id, unknown_tags }, value),
            Change::TargetEpoch(value) => record(TargetEpochKey { group_id, unknown_tags }, value),
            Change::Member(id, value) => {
                record(MemberKey { group_id, member_id: id.clone(), unknown_tags }, value)
            }
            Change::Target(id, value) => {
                record(TargetKey { group_id, member_id: id.clone(), unknown_tags }, value)
            }
            Change::Current(id, value) => {
                record(CurrentKey { group_id, member_id: id.clone(), unknown_tags }, value)
            }
        }
    }

    /// The group and the change of a record, if it is one of a streams group.
    pub fn read(key: &GroupRecordKey, value: Option<Bytes>) -> Option<(Str, Change)> {
        use GroupRecordKey as Key;
        let (group, change) = match key {
            Key::StreamsGroupMetadata(key) => {
                (&key.group_id, Change::Group(Stored::of_record(value)?))
            }
            Key::StreamsGroupTopology(key) => {
                (&key.group_id, Change::Topology(Stored::of_record(value)?))
            }
            Key::StreamsGroupTargetAssignmentMetadata(key) => {
                (&key.group_id, Change::TargetEpoch(Stored::of_record(value)?))
            }
            Key::StreamsGroupMemberMetadata(key) => {
                (&key.group_id, Change::Member(key.member_id.detached(), Stored::of_record(value)?))
            }
            Key::StreamsGroupTargetAssignmentMember(key) => {
                (&key.group_id, Change::Target(key.member_id.detached(), Stored::of_record(value)?))
            }
            Key::StreamsGroupCurrentMemberAssignment(key) => {
                let id = key.member_id.detached();
                (&key.group_id, Change::Current(id, Stored::of_record(value)?))
            }
            _ => return None,
        };
        Some((group.detached(), change))
    }
}
