//! A model of how Kafka 4.3 loads a partition of `__consumer_offsets`, for tests and the simulator.

use crate::group::consumer::saved::Change as Consumer;
use crate::group::saved::Change;
use crate::group::streams::saved::Change as Streams;
use bytes::{Buf, Bytes};
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_wire::primitive::Uuid;

/// The groups that Kafka has after the records so far.
#[derive(Clone, Debug, Default)]
pub struct Replay {
    groups: BTreeMap<Bytes, Group>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Type {
    /// A classic group that only has offsets.
    #[default]
    Simple,
    Classic,
    Consumer,
    Share,
    Streams,
}

/// What a record of a consumer, share or streams group is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Subject {
    Group,
    TargetEpoch,
    Member,
    Target,
    Assignment,
    Other,
}

#[derive(Clone, Debug, Default)]
struct Group {
    kind: Type,
    /// Whether each member's assignment was deleted.
    members: BTreeMap<Bytes, bool>,
    targets: BTreeSet<Bytes>,
    /// A new group has a target epoch, even without a record of it.
    is_target_deleted: bool,
    /// The member that holds each partition of a consumer group.
    owners: BTreeMap<(Uuid, i32), Bytes>,
}

impl Replay {
    /// Takes the next record, also if its transaction is aborted. An error says why Kafka stops.
    pub fn take(&mut self, key: Bytes, value: Option<Bytes>) -> Result<(), String> {
        let mut fields = key.clone();
        let kind = fields.try_get_i16().map_err(|_| "a key is too short")?;
        let (group, member) = (string(&mut fields), string(&mut fields));
        let what = if value.is_some() { "record" } else { "tombstone" };
        let change = Change::read(key, value.clone()).map(|(_, change)| change);
        self.apply(kind, (&group, member), value.is_some(), change).map_err(|why| {
            format!("the {what} of kind {kind} of group {}: {why}", String::from_utf8_lossy(&group))
        })
    }

    fn apply(
        &mut self,
        kind: i16,
        (id, member): (&Bytes, Bytes),
        has_value: bool,
        change: Option<Change>,
    ) -> Result<(), String> {
        match &change {
            Some(Change::Offset { committed: Some(_), .. }) => {
                self.groups.entry(id.clone()).or_default();
            }
            Some(Change::Classic(None)) => drop(self.groups.remove(id)),
            Some(Change::Classic(Some(group))) => {
                let instances = group.members.iter().filter_map(|m| m.group_instance_id.as_ref());
                require(are_distinct(instances), "two members have one instance ID")?;
                let is_simple = group.protocol_type.is_empty() && group.members.is_empty();
                let kind = if is_simple { Type::Simple } else { Type::Classic };
                self.groups.insert(id.clone(), Group { kind, ..Group::default() });
            }
            Some(Change::Streams(Streams::Member(_, Some(member)))) => {
                let keys = member.client_tags.iter().map(|tag| &tag.key);
                require(are_distinct(keys), "a client tag occurs twice")?;
            }
            _ => {}
        }
        let Some((kind, subject)) = classify(kind) else { return Ok(()) };
        if !has_value && !self.groups.contains_key(id) {
            return Ok(());
        }
        let group = self.groups.entry(id.clone()).or_insert(Group { kind, ..Group::default() });
        match group.kind {
            Type::Simple if kind != Type::Share => group.kind = kind,
            known if known != kind => return Err(format!("it is a {known:?} group")),
            _ => {}
        }
        if let Some(Change::Consumer(Consumer::Held { held, .. })) = &change {
            group.owners.retain(|_, owner| *owner != member);
            // Kafka lets a higher epoch take a partition over, but we never rely on that.
            for partition in held.iter().flat_map(|held| held.parts()) {
                let previous = group.owners.insert(partition, member.clone());
                require(previous.is_none(), "a partition is held twice")?;
            }
        }
        if has_value {
            group.store(subject, member);
            return Ok(());
        }
        group.delete(subject, &member)?;
        if subject == Subject::Group {
            self.groups.remove(id);
        }
        Ok(())
    }
}

impl Group {
    fn store(&mut self, subject: Subject, member: Bytes) {
        match subject {
            Subject::Member => drop(self.members.entry(member).or_default()),
            Subject::Assignment => drop(self.members.insert(member, false)),
            Subject::Target => drop(self.targets.insert(member)),
            Subject::TargetEpoch => self.is_target_deleted = false,
            Subject::Group | Subject::Other => {}
        }
    }

    fn delete(&mut self, subject: Subject, member: &Bytes) -> Result<(), String> {
        match subject {
            Subject::Assignment => self.members.get_mut(member).into_iter().for_each(|m| *m = true),
            Subject::Target => drop(self.targets.remove(member)),
            Subject::Member => {
                if let Some(is_unassigned) = self.members.remove(member) {
                    require(is_unassigned, "the member's assignment was not deleted")?;
                    require(!self.targets.contains(member), "the member still has a target")?;
                }
            }
            Subject::TargetEpoch => {
                require(self.targets.is_empty(), "members still have targets")?;
                self.is_target_deleted = true;
            }
            Subject::Group => {
                require(self.members.is_empty() && self.targets.is_empty(), "it has members")?;
                require(self.is_target_deleted, "its target epoch was not deleted")?;
            }
            Subject::Other => {}
        }
        Ok(())
    }
}

/// `None` for offsets, classic groups, and the kinds that Kafka skips.
fn classify(kind: i16) -> Option<(Type, Subject)> {
    let group = match kind {
        3..=8 | 16 => Type::Consumer,
        10..=15 => Type::Share,
        17 | 19..=23 => Type::Streams,
        _ => return None,
    };
    let subject = match kind {
        3 | 11 | 17 => Subject::Group,
        6 | 12 | 20 => Subject::TargetEpoch,
        5 | 10 | 19 => Subject::Member,
        7 | 13 | 21 => Subject::Target,
        8 | 14 | 22 => Subject::Assignment,
        _ => Subject::Other,
    };
    Some((group, subject))
}

/// The next string of a key; empty if there is none.
fn string(key: &mut Bytes) -> Bytes {
    let len = key.try_get_u16().map_or(0, usize::from);
    key.split_to(len.min(key.len()))
}

fn are_distinct<T: Ord>(mut all: impl Iterator<Item = T>) -> bool {
    let mut seen = BTreeSet::new();
    all.all(|one| seen.insert(one))
}

fn require(holds: bool, otherwise: &str) -> Result<(), String> {
    holds.then_some(()).ok_or_else(|| otherwise.to_owned())
}
