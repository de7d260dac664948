//! The durable state of a share group, and its records.

use crate::base::Record;
use crate::group::stored::{Stored, record, set, sizes};
use crate::share::messages::PartitionKey;
use sordini_btree::BTreeMap;
use sordini_wire::primitive::{Bytes, Str};
use sordini_wire::record::group::{
    GroupRecordKey, ShareGroupCurrentMemberAssignmentKey, ShareGroupCurrentMemberAssignmentValue,
    ShareGroupMemberMetadataKey, ShareGroupMemberMetadataValue, ShareGroupMetadataKey,
    ShareGroupMetadataValue, ShareWindowKey, ShareWindowValue,
};

/// A change of a share group; `None` deletes.
#[derive(Clone, Debug, PartialEq)]
pub enum Change {
    Group(Option<Stored<ShareGroupMetadataValue>>),
    Member(Str, Option<Stored<ShareGroupMemberMetadataValue>>),
    Assignment(Str, Option<Stored<ShareGroupCurrentMemberAssignmentValue>>),
    Window(PartitionKey, Option<Stored<ShareWindowValue>>),
}

/// What the log says of a share group.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Saved {
    pub group: Option<Stored<ShareGroupMetadataValue>>,
    pub members: BTreeMap<Str, Stored<ShareGroupMemberMetadataValue>>,
    pub assignments: BTreeMap<Str, Stored<ShareGroupCurrentMemberAssignmentValue>>,
    pub windows: BTreeMap<PartitionKey, Stored<ShareWindowValue>>,
}

impl Saved {
    pub fn epoch(&self) -> i32 {
        self.group.as_ref().map_or(0, |group| group.epoch)
    }

    pub fn is_empty(&self) -> bool {
        self.group.is_none()
            && self.members.is_empty()
            && self.assignments.is_empty()
            && self.windows.is_empty()
    }

    pub fn apply(&mut self, change: Change) {
        match change {
            Change::Group(value) => self.group = value,
            Change::Member(id, value) => set(&mut self.members, id, value),
            Change::Assignment(id, value) => set(&mut self.assignments, id, value),
            Change::Window(key, value) => set(&mut self.windows, key, value),
        }
    }

    /// The memory of what a change replaces, and of what it stores.
    pub fn sizes(&self, change: &Change) -> (Option<usize>, Option<usize>) {
        match change {
            Change::Group(value) => sizes(self.group.as_ref(), value),
            Change::Member(id, value) => sizes(self.members.get(id), value),
            Change::Assignment(id, value) => sizes(self.assignments.get(id), value),
            Change::Window(key, value) => sizes(self.windows.get(key), value),
        }
    }

    /// The changes that would store all of it, or with `keeps` false delete it. Windows come
    /// first, so that a deletion that a crash cuts short leaves none without its group.
    pub fn changes(&self, keeps: bool) -> Vec<Change> {
        let windows =
            self.windows.iter().map(|(k, v)| Change::Window(*k, keeps.then(|| v.clone())));
        let assigned = self.assignments.iter();
        let assigned =
            assigned.map(|(k, v)| Change::Assignment(k.clone(), keeps.then(|| v.clone())));
        // Kafka deletes no member before its assignment, even if it has none.
        let unassigned =
            self.members.keys().filter(|k| !keeps && !self.assignments.contains_key(*k));
        let assigned = assigned.chain(unassigned.map(|k| Change::Assignment(k.clone(), None)));
        let members = self.members.iter();
        let members = members.map(|(k, v)| Change::Member(k.clone(), keeps.then(|| v.clone())));
        let group = self.group.iter().map(|v| Change::Group(keeps.then(|| v.clone())));
        windows.chain(assigned).chain(members).chain(group).collect()
    }
}

impl Change {
    pub fn record(&self, group: &Str) -> Record {
        let (group_id, unknown_tags) = (group.clone(), Default::default());
        match self {
            Change::Group(value) => record(ShareGroupMetadataKey { group_id, unknown_tags }, value),
            Change::Member(id, value) => {
                let member_id = id.clone();
                record(ShareGroupMemberMetadataKey { group_id, member_id, unknown_tags }, value)
            }
            Change::Assignment(id, value) => {
                let member_id = id.clone();
                let key =
                    ShareGroupCurrentMemberAssignmentKey { group_id, member_id, unknown_tags };
                record(key, value)
            }
            &Change::Window((topic_id, partition), ref value) => {
                record(ShareWindowKey { group_id, topic_id, partition, unknown_tags }, value)
            }
        }
    }

    /// The group and the change of a record, if it is one of a share group.
    pub fn read(key: &GroupRecordKey, value: Option<Bytes>) -> Option<(Str, Change)> {
        let (group, change) = match key {
            GroupRecordKey::ShareGroupMetadata(key) => {
                (&key.group_id, Change::Group(Stored::of_record(value)?))
            }
            GroupRecordKey::ShareGroupMemberMetadata(key) => {
                (&key.group_id, Change::Member(key.member_id.detached(), Stored::of_record(value)?))
            }
            GroupRecordKey::ShareGroupCurrentMemberAssignment(key) => {
                let id = key.member_id.detached();
                (&key.group_id, Change::Assignment(id, Stored::of_record(value)?))
            }
            GroupRecordKey::ShareWindow(key) => {
                let partition = (key.topic_id, key.partition);
                (&key.group_id, Change::Window(partition, Stored::of_record(value)?))
            }
            _ => return None,
        };
        Some((group.detached(), change))
    }
}
