//! What administrators are shown of groups.

use super::classic::Classic;
use super::consumer::show;
use super::{Group, Groups, Members, Turn, share, streams};
use crate::base::rows::{GroupPlace, GroupRow, OffsetRow, Row};
use crate::metadata::Metadata;
use crate::share::stored;
use sordini_wire::message::consumer_group_describe::DescribedGroup;
use sordini_wire::message::describe_groups::DescribedGroupMember;
use sordini_wire::primitive::Str;
use std::ops::Bound;

/// A group of the classic protocol with its members.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Described {
    /// What it is doing, as Kafka calls it.
    pub state: &'static str,
    /// What kind of group it is; empty if it has only offsets.
    pub protocol_type: Str,
    /// The protocol of its generation; empty while there is none.
    pub protocol: Str,
    /// Its members.
    pub members: Vec<DescribedGroupMember>,
}

/// A group in a list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listed {
    /// Its id.
    pub id: Str,
    /// What kind of group it is; empty if it has only offsets.
    pub protocol_type: Str,
    /// What it is doing, as Kafka calls it.
    pub state: &'static str,
    /// Its type, as Kafka calls it.
    pub kind: &'static str,
}

impl Group {
    fn row(&self, id: &Str) -> GroupRow {
        let (state, members) = match &self.members {
            Members::Classic(classic) => (classic.state(), classic.members_count()),
            Members::Consumer(_) => {
                (show::state(&self.saved.consumer), self.saved.consumer.members.len())
            }
            Members::Share(_) => {
                (share::show::state(&self.saved.share), self.saved.share.members.len())
            }
            Members::Streams(group) => {
                (group.state(&self.saved.streams), self.saved.streams.members.len())
            }
        };
        GroupRow { group: id.clone(), state, members }
    }
}

impl Groups {
    /// A classic group and its members.
    ///
    /// # Errors
    /// In words, if there is no such group.
    pub fn describe(&self, id: &str) -> Result<Described, String> {
        match self.groups.get(id).map(|group| &group.members) {
            Some(Members::Classic(classic)) => Ok(classic.describe()),
            Some(_) => Err(format!("Group {id} is not a classic group.")),
            None => Err(format!("Group {id} not found.")),
        }
    }

    /// A group of the new protocol and its members.
    ///
    /// # Errors
    /// In words, if there is no such group.
    pub fn describe_consumers(&self, turn: &Turn<'_>, id: &Str) -> Result<DescribedGroup, String> {
        match self.groups.get(id) {
            Some(Group { members: Members::Consumer(_), saved, .. }) => {
                let assignors = &turn.settings.consumer.assignors;
                Ok(show::describe(&saved.consumer, id, assignors, turn.topics))
            }
            Some(_) => Err(format!("Group {id} is not a consumer group.")),
            None => Err(format!("Group {id} not found.")),
        }
    }

    /// Adds the next rows of a report, about `rows_max` of them, without any lag; and says where it
    /// goes on, unless that was all.
    pub fn show(
        &self,
        from: Option<GroupPlace>,
        rows_max: usize,
        into: &mut Vec<Row>,
    ) -> Option<GroupPlace> {
        let first = from.as_ref().map_or(Bound::Unbounded, |(id, _)| Bound::Included(id));
        let full = into.len().saturating_add(rows_max);
        for (id, group) in self.groups.range::<Str, _>((first, Bound::Unbounded)) {
            if into.len() >= full {
                return Some((id.clone(), None));
            }
            // The group where this was to go on may be gone.
            let behind = from.as_ref().filter(|(first, _)| first == id);
            let behind = behind.and_then(|(_, behind)| behind.as_ref());
            if behind.is_none() {
                into.push(Row::Group(group.row(id)));
            }
            let first = behind.map_or(Bound::Unbounded, |(topic, _)| Bound::Included(topic));
            for (topic, offsets) in group.saved.offsets.range::<Str, _>((first, Bound::Unbounded)) {
                let last = behind.filter(|(shown, _)| shown == topic).map(|(_, last)| last);
                let first = last.map_or(Bound::Unbounded, Bound::Excluded);
                for (partition, committed) in offsets.range::<i32, _>((first, Bound::Unbounded)) {
                    into.push(Row::Offset(OffsetRow {
                        group: id.clone(),
                        topic: topic.clone(),
                        partition: *partition,
                        committed: committed.offset,
                        lag: None,
                    }));
                    if into.len() >= full {
                        return Some((id.clone(), Some((topic.clone(), *partition))));
                    }
                }
            }
        }
        None
    }

    /// Like [`Groups::show`], with the progress of share groups. Their offset is the start offset
    /// plus what is settled beyond it, so that its distance from the log's end is the lag.
    pub fn show_all(
        &self,
        metadata: &Metadata,
        from: Option<GroupPlace>,
        rows_max: usize,
        into: &mut Vec<Row>,
    ) -> Option<GroupPlace> {
        let mut rows = Vec::new();
        let rest = self.show(from, rows_max, &mut rows);
        for row in rows {
            let id = if let Row::Group(group) = &row { Some(group.group.clone()) } else { None };
            into.push(row);
            let Some(id) = id else { continue };
            for ((topic, partition), value) in &self.groups[&id].saved.share.windows {
                let topic = metadata.topic_by_id((*topic).into());
                let Some((topic, window)) = topic.zip(stored::decode(value)) else { continue };
                let committed = (window.start() + window.count(|entry| entry.is_done())) as i64;
                let (group, topic, partition) = (id.clone(), (&*topic.name).into(), *partition);
                into.push(Row::Offset(OffsetRow { group, topic, partition, committed, lag: None }));
            }
        }
        rest
    }

    /// All groups, sorted by id.
    pub fn list(&self) -> impl Iterator<Item = Listed> {
        self.groups.iter().map(|(id, group)| {
            let (protocol_type, state, kind) = match &group.members {
                Members::Classic(classic) => {
                    (classic.protocol_type(), classic.state(), Classic::KIND)
                }
                Members::Consumer(_) => {
                    (Str::of(show::KIND), show::state(&group.saved.consumer), show::KIND)
                }
                Members::Share(_) => (Str::of(share::KIND), group.row(id).state, share::KIND),
                Members::Streams(_) => (Str::of(streams::KIND), group.row(id).state, streams::KIND),
            };
            Listed { id: id.clone(), protocol_type, state, kind }
        })
    }
}
