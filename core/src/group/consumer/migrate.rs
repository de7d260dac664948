//! Groups that move from one protocol to the other, while their members work.
//!
//! A group is of the new protocol as soon as one member is: those who speak the classic one are
//! members like all others, and are told to join again. When the last member of the new protocol
//! has gone, the group is a classic one again. Epochs and generations go on counting: none comes
//! twice.

use super::classic::version_of;
use super::saved::{Change, Held, HeldParts, Parts, Progress};
use super::{Consumers, Refused, common_protocols, is_classic, plain, put};
use crate::group::classic::Classic;
use crate::group::{Change as GroupChange, Draft, Members, Refusal};
use sordini_btree::BTreeSet;
use sordini_wire::primitive::Str;
use sordini_wire::record::group::subscription::{ConsumerProtocolAssignment, TopicPartition};
use sordini_wire::record::group::{
    ConsumerGroupMemberMetadataValue, ConsumerGroupMetadataValue,
    ConsumerGroupTargetAssignmentMetadataValue, GroupMetadataValue, MemberMetadata,
};
use sordini_wire::record::write_versioned;

/// A member of a classic group, as one of the new protocol.
pub struct Mover {
    /// Its id.
    pub id: Str,
    /// What it said of itself.
    pub said: ConsumerGroupMemberMetadataValue,
    /// What it reads.
    pub parts: Parts,
}

impl Consumers {
    /// Makes a group one of the new protocol, for somebody who speaks it and wants to join.
    pub(super) fn take_over(
        members: &mut Members,
        draft: &mut Draft<'_, '_>,
    ) -> Result<(), Refused> {
        let Members::Classic(classic) = members else { return Ok(()) };
        let generation = classic.generation();
        let movers = match classic.has_members() {
            false => Vec::new(),
            true => {
                let settings = &draft.turn.settings.consumer;
                let movers = match () {
                    () if !settings.upgrades => Err("online upgrade is disabled"),
                    () if classic.count() >= settings.members_max => {
                        Err("the group size exceeds the consumer group maximum size")
                    }
                    () => classic.movers(draft.turn.topics),
                };
                movers.map_err(|why| {
                    let id = draft.id;
                    let words = format!(
                        "Cannot upgrade classic group {id} to consumer group because {why}."
                    );
                    Refused::new(Refusal::NotFound, words)
                })?
            }
        };
        classic.end(draft, Refusal::Rebalancing);
        if draft.saved.classic.is_some() {
            draft.put(GroupChange::Classic(None));
        }
        let mut group = Consumers::default();
        if generation > 0 {
            let epoch = ConsumerGroupMetadataValue { epoch: generation, ..Default::default() };
            put(draft, Change::Epoch(Some(epoch)));
            let target = ConsumerGroupTargetAssignmentMetadataValue {
                assignment_epoch: generation,
                assignment_timestamp: draft.turn.now.wall.0,
                ..Default::default()
            };
            put(draft, Change::TargetEpoch(Some(target)));
        }
        let mut taken = BTreeSet::new();
        for Mover { id, said, mut parts } in movers {
            // A custom assignor can give a partition to several members, which Kafka cannot load.
            parts.retain(|topic, parts| {
                parts.retain(|part| taken.insert((*topic, *part)));
                !parts.is_empty()
            });
            let assigned = parts.iter().map(|(topic, parts)| {
                (*topic, parts.iter().map(|part| (*part, generation)).collect())
            });
            let held = Held {
                epoch: generation,
                previous_epoch: generation,
                assigned: assigned.collect::<HeldParts>(),
                ..Held::default()
            };
            put(draft, Change::Member { id: id.clone(), said: Some(said) });
            put(draft, Change::Target { member: id.clone(), parts: Some(parts) });
            put(draft, Change::Held { member: id.clone(), held: Some(held) });
            group.note(draft, &id);
            group.heard(draft, &id);
        }
        *members = Members::Consumer(group);
        Ok(())
    }

    /// Makes a group of the new protocol a classic one, if all who are left speak that.
    pub fn settle(members: &mut Members, draft: &mut Draft<'_, '_>) {
        let Members::Consumer(group) = members else { return };
        let count = group.live.len();
        let fits = count <= draft.turn.settings.members_max;
        if group.classics < count || count == 0 || !fits || !draft.turn.settings.consumer.downgrades
        {
            return;
        }
        let Some(record) = group.as_classic(draft) else { return };
        let change = GroupChange::Classic(Some(record));
        if change.record(draft.id).bytes() > draft.turn.record_bytes_max {
            return;
        }
        // That holds after a static member has restarted with the classic protocol.
        let saved = &draft.saved.consumer;
        let is_current =
            |held: &Held| held.epoch == saved.epoch() && held.progress == Progress::Stable;
        let is_balanced = saved.members.keys().all(|id| is_current(saved.held(id)))
            && saved.agrees_with(draft.turn.topics);
        group.end(draft);
        draft.put(change);
        let mut classic = Classic::restore(draft);
        if !is_balanced {
            classic.rebalance(draft);
        }
        *members = Members::Classic(classic);
    }

    /// Makes an empty group a classic one, for somebody who speaks that and wants to join.
    pub fn give_up(members: &mut Members, draft: &mut Draft<'_, '_>) {
        let Members::Consumer(group) = members else { return };
        let generation = draft.saved.consumer.epoch();
        group.end(draft);
        *members = Members::Classic(Classic::after(draft, generation));
    }

    /// Forgets everything, in the log and beside it.
    pub fn end(&mut self, draft: &mut Draft<'_, '_>) {
        self.live.clear(draft);
        for change in draft.saved.consumer.ends() {
            put(draft, change);
        }
        *self = Consumers::default();
    }

    /// The group as a classic one has it; `None` if its members have no protocol in common.
    fn as_classic(&self, draft: &Draft<'_, '_>) -> Option<GroupMetadataValue> {
        let saved = &draft.saved.consumer;
        let common = common_protocols(saved.members.values())?;
        let first = saved.members.values().find_map(|m| m.classic_member_metadata.as_ref())?;
        let mut names = first.supported_protocols.iter().map(|p| &p.name);
        let protocol = names.find(|name| common.contains(name))?;
        let member = |(id, said): (&Str, &ConsumerGroupMemberMetadataValue)| {
            let classic = said.classic_member_metadata.as_ref()?;
            let spoken = classic.supported_protocols.iter().find(|p| p.name == *protocol)?;
            let topics = plain(&saved.held(id).assigned).filter_map(|(topic, partitions)| {
                let topic = Str::from(&*draft.turn.topics.topic_by_id(topic.into())?.name);
                Some(TopicPartition { topic, partitions, ..Default::default() })
            });
            let assignment = ConsumerProtocolAssignment {
                assigned_partitions: topics.collect(),
                ..Default::default()
            };
            Some(MemberMetadata {
                member_id: id.clone(),
                group_instance_id: said.instance_id.clone(),
                client_id: said.client_id.clone(),
                client_host: said.client_host.clone(),
                rebalance_timeout: said.rebalance_timeout_ms,
                session_timeout: classic.session_timeout_ms,
                subscription: spoken.metadata.clone(),
                assignment: write_versioned(&assignment, version_of(&spoken.metadata)),
                ..Default::default()
            })
        };
        let members: Vec<MemberMetadata> = saved.members.iter().filter_map(member).collect();
        sordini_log::cross_check!(saved.members.values().all(is_classic));
        Some(GroupMetadataValue {
            protocol_type: Str::of("consumer"),
            generation: saved.epoch(),
            protocol: Some(protocol.clone()),
            leader: members.first().map(|member| member.member_id.clone()),
            current_state_timestamp: draft.turn.now.wall.0,
            members,
            ..Default::default()
        })
    }
}
