//! What a classic group shows of itself.

use super::{Classic, Member, Phase};
use crate::group::describe::Described;
use sordini_btree::BTreeSet;
use sordini_wire::message::Message;
use sordini_wire::message::describe_groups::DescribedGroupMember;
use sordini_wire::primitive::{Bytes, Reader, Str};
use sordini_wire::record::group::subscription::ConsumerProtocolSubscription;

/// The protocol type of those who read topics.
pub(super) const CONSUMERS: &str = "consumer";

impl Classic {
    /// Its type, as Kafka calls it.
    pub const KIND: &'static str = "classic";

    /// What it is doing, as Kafka calls it.
    pub fn state(&self) -> &'static str {
        match self.phase {
            Phase::Empty => "Empty",
            Phase::Joining(_) => "PreparingRebalance",
            Phase::Assigning => "CompletingRebalance",
            Phase::Stable => "Stable",
        }
    }

    /// What kind of group it is; empty if it has only offsets.
    pub fn protocol_type(&self) -> Str {
        self.protocol_type.clone().unwrap_or_default()
    }

    /// The group with its members. What they speak means something only while they work.
    pub fn describe(&self) -> Described {
        let protocol = self.protocol.as_ref().filter(|_| self.phase == Phase::Stable);
        let member = |(id, member): (&Str, &Member)| DescribedGroupMember {
            member_id: id.clone(),
            group_instance_id: member.instance.clone(),
            client_id: member.client_id.clone(),
            client_host: member.client_host.clone(),
            member_metadata: protocol.map_or(Bytes::new(), |_| member.metadata(protocol)),
            member_assignment: member.assignment.clone(),
            ..Default::default()
        };
        Described {
            state: self.state(),
            protocol_type: self.protocol_type(),
            protocol: protocol.cloned().unwrap_or_default(),
            members: self.members.iter().map(member).collect(),
        }
    }

    /// How many members it has.
    pub fn members_count(&self) -> usize {
        self.members.len()
    }

    /// Whether its members are consumers.
    pub fn is_of_consumers(&self) -> bool {
        self.protocol_type.as_deref() == Some(CONSUMERS)
    }

    /// Whether its members read, and nobody is waited for.
    pub fn is_at_work(&self) -> bool {
        self.is_of_consumers() && self.phase == Phase::Stable
    }

    /// The topics to which members are subscribed; `None` if nobody can tell: then it may be any.
    pub fn subscribed(&self) -> Option<BTreeSet<Str>> {
        let mut topics = BTreeSet::new();
        for member in self.members.values() {
            topics.extend(member.topics(self.protocol.as_ref())?.iter().map(Str::detached));
        }
        Some(topics)
    }

    /// Since when it has had no members, ms since 1970, if it ever had any; else `None`.
    pub fn empty_since(&self) -> Option<i64> {
        let known = self.phase == Phase::Empty && self.protocol_type.is_some();
        Some(self.since).filter(|since| known && *since >= 0)
    }
}

impl super::Member {
    /// The topics of a consumer's subscription; `None` if it is malformed.
    pub(super) fn topics(&self, protocol: Option<&Str>) -> Option<BTreeSet<Str>> {
        // The topics stand where the first version has them, whatever follows.
        let mut metadata = Reader::new(self.metadata(protocol));
        metadata.i16().ok()?;
        let read = ConsumerProtocolSubscription::decode(&mut metadata, 0).ok()?;
        Some(read.topics.into_iter().collect())
    }
}
