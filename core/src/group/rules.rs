//! Rules that share and streams groups have in common.

use super::consumer::Refused;
use super::{Refusal, Turn};
use crate::metadata::Metadata;
use sordini_wire::primitive::Str;

/// An upper bound of a record's size without its value and the IDs in its key.
const RECORD_BYTES: usize = 64;
/// Memory of a member's records without their values.
const MEMBER_MEMORY: usize = 750;

/// A hash that changes with the IDs and partition counts of these topics (FNV-1a).
pub(super) fn topics_hash<'a>(names: impl Iterator<Item = &'a Str>, metadata: &Metadata) -> i64 {
    let mut hash = Fnv::default();
    for topic in names.filter_map(|name| metadata.topic(name)) {
        hash.add(topic.name.as_bytes());
        hash.add(&topic.id.0);
        hash.add(&(topic.partitions.len() as u32).to_be_bytes());
    }
    hash.0 as i64
}

/// A hash that every release computes alike.
pub(super) struct Fnv(pub u64);

impl Default for Fnv {
    fn default() -> Fnv {
        Fnv(0xcbf2_9ce4_8422_2325)
    }
}

impl Fnv {
    pub fn add(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.0 = (self.0 ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
        }
    }
}

pub(super) fn not_found(group: &str) -> Refused {
    Refused::new(Refusal::NotFound, format!("Group {group} not found."))
}

pub(super) fn wrong_type(group: &str, kind: &str) -> Refused {
    Refused::new(Refusal::NotFound, format!("Group {group} is not a {kind} group."))
}

pub(super) fn unknown_member(group: &str, member: &str) -> Refused {
    let why = format!("Member {member} is not a member of group {group}.");
    Refused::new(Refusal::UnknownMember, why)
}

/// Kafka's tests compare the whole message.
pub(super) fn fenced_epoch(kind: &str, sent: i32, known: i32) -> Refused {
    let compared = if sent > known { "greater" } else { "smaller" };
    let why = format!(
        "The {kind} group member has a {compared} member epoch ({sent}) than the one known by the \
         group coordinator ({known}). The member must abandon all its partitions and rejoin."
    );
    Refused::new(Refusal::MemberEpoch, why)
}

/// The epoch after which a loaded group must continue, if corruption has destroyed the newest record
/// of its epoch or target epoch. A member would miss a second assignment with the epoch that it has.
pub(super) fn last_lost_epoch(
    group: i32,
    target: i32,
    members: impl Iterator<Item = i32>,
) -> Option<i32> {
    let reached = members.fold(target, i32::max);
    (reached > group || reached == group && target < group).then_some(reached)
}

pub(super) fn full(members_max: usize) -> Refused {
    Refused::new(Refusal::Full, format!("The group has reached its {members_max} members."))
}

/// Whether a value of `(encoded bytes, memory)` fits one record and the node's cap, in place of
/// one that takes `known`. `ids` is the length of the IDs in its key.
pub(super) fn check_size(
    turn: &mut Turn<'_>,
    ids: usize,
    known: Option<usize>,
    (bytes, memory): (usize, usize),
) -> Result<(), Refused> {
    if RECORD_BYTES + ids + bytes > turn.record_bytes_max {
        let why = "The request exceeds one record: see journal.file.bytes.";
        return Err(Refused::new(Refusal::Invalid, why.into()));
    }
    let total = |memory: usize| (MEMBER_MEMORY + 3 * ids + memory) as u64;
    let capped =
        || Refused::new(Refusal::Capped, "The broker has reached max.group.state.bytes.".into());
    turn.budget.admits_one(known.map(total), total(memory)).then_some(()).ok_or_else(capped)
}

/// The response to a heartbeat, and whether it waits for the commit.
#[derive(Clone, Debug)]
pub struct Beat<R> {
    pub response: R,
    /// False if it tells the member nothing new.
    pub is_news: bool,
}
