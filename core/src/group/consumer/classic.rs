//! Members of the classic protocol in a group of the new one.
//!
//! They are told to join again whenever there is something new for them. A JoinGroup says what they
//! want and what they read, and takes them a step further to their target; a SyncGroup gives them
//! what they may read. There is no leader, and nobody waits for others.

use super::heartbeat::{nobody, sorted};
use super::saved::{Progress, detached};
use super::{Consumers, Member, check_size, common_protocols, is_classic, plain};
use crate::base::Call;
use crate::group::classic::{ID_REQUIRED, new_id};
use crate::group::{Client, Draft, Leaves, Refusal, Reply};
use sordini_btree::BTreeSet;
use sordini_wire::message::consumer_group_heartbeat::TopicPartitions;
use sordini_wire::message::heartbeat::HeartbeatRequest;
use sordini_wire::message::join_group::{JoinGroupRequest, JoinGroupResponse};
use sordini_wire::message::leave_group::MemberIdentity;
use sordini_wire::message::sync_group::{SyncGroupRequest, SyncGroupResponse};
use sordini_wire::primitive::{Bytes, Reader, Str};
use sordini_wire::record::group::subscription::{
    self, ConsumerProtocolAssignment, ConsumerProtocolSubscription, TopicPartition,
};
use sordini_wire::record::group::{ClassicMemberMetadata, ClassicProtocol};
use sordini_wire::record::write_versioned;

/// The protocol type of those who read topics.
const CONSUMERS: &str = "consumer";
/// The newest version in which consumers tell each other what they read.
const SUBSCRIPTION_MAX: i16 = 3;

impl Consumers {
    /// A JoinGroup of somebody who is, or wants to be, a member.
    pub fn join(
        &mut self,
        draft: &mut Draft<'_, '_>,
        call: Call,
        client: &Client,
        request: &JoinGroupRequest,
    ) {
        let (member, leaves, done) = match self.joined(draft, call, client, request) {
            Ok(joined) => (joined.member_id.clone(), Leaves::Committed, Ok(joined)),
            Err((member, why)) => (member, Leaves::Now, Err(why)),
        };
        draft.turn.answer(call, leaves, Reply::Join { member, done });
    }

    fn joined(
        &mut self,
        draft: &mut Draft<'_, '_>,
        call: Call,
        client: &Client,
        request: &JoinGroupRequest,
    ) -> Result<JoinGroupResponse, (Str, Refusal)> {
        let told = &request.member_id;
        let refused = |why: Refusal| (Str::EMPTY, why);
        let settings = &draft.turn.settings.consumer;
        if !settings.upgrades && !settings.downgrades {
            return Err(refused(Refusal::Protocol));
        }
        let saved = &draft.saved.consumer;
        let instance = request.group_instance_id.as_ref();
        let twin = instance.and_then(|instance| self.instances.get(instance)).cloned();
        let is_new = !saved.members.contains_key(told) && twin.is_none();
        if is_new && saved.members.len() >= draft.turn.settings.consumer.members_max {
            return Err(refused(Refusal::Full));
        }
        if !supports_protocols(draft, request) {
            return Err(refused(Refusal::Protocol));
        }
        let id = if told.is_empty() { new_id(draft, client, request) } else { told.detached() };
        if told.is_empty() && instance.is_none() && call.version >= ID_REQUIRED {
            return Err((id, Refusal::IdRequired));
        }
        let said = self.said(draft, client, request).ok_or(refused(Refusal::Protocol))?;
        let known = draft.saved.consumer.members.get(twin.as_ref().unwrap_or(&id));
        check_size(draft.turn, (draft.id, &id), known, &said.0).map_err(refused)?;
        match twin {
            Some(twin) if told.is_empty() => self.replace(draft, &twin, &id),
            Some(twin) if twin != id => return Err(refused(Refusal::Fenced)),
            None if instance.is_some() && !told.is_empty() => {
                return Err(refused(Refusal::UnknownMember));
            }
            _ => {}
        }
        let (said, owned) = said;
        let known = draft.saved.consumer.members.get(&id);
        let wishes_changed = known != Some(&said) && self.hear(draft, &id, said);
        self.follow(draft, wishes_changed);
        self.reconcile(draft, &id, Some(&owned));
        self.heard(draft, &id);
        self.settled(draft, &id);
        self.owe(draft, &id);
        let protocol = request.protocols.first().map(|protocol| protocol.name.clone());
        Ok(JoinGroupResponse {
            generation_id: draft.saved.consumer.held(&id).epoch,
            protocol_type: Some(Str::of(CONSUMERS)),
            protocol_name: protocol,
            member_id: id,
            ..Default::default()
        })
    }

    /// What a JoinGroup says of a member, and what it reads. `None` if it is malformed.
    fn said(
        &self,
        draft: &Draft<'_, '_>,
        client: &Client,
        request: &JoinGroupRequest,
    ) -> Option<(Member, Vec<TopicPartitions>)> {
        let metadata = &request.protocols.first()?.metadata;
        let said: ConsumerProtocolSubscription = subscription::read(metadata.clone()).ok()?;
        let protocols = request.protocols.iter().map(|protocol| ClassicProtocol {
            name: protocol.name.clone(),
            metadata: protocol.metadata.clone(),
            ..Default::default()
        });
        let member = Member {
            instance_id: request.group_instance_id.clone(),
            rack_id: said.rack_id,
            client_id: client.id.clone(),
            client_host: client.host(),
            subscribed_topic_names: sorted(&said.topics),
            rebalance_timeout_ms: match request.rebalance_timeout_ms {
                ..0 => request.session_timeout_ms,
                ms => ms,
            },
            classic_member_metadata: Some(ClassicMemberMetadata {
                session_timeout_ms: request.session_timeout_ms,
                supported_protocols: protocols.collect(),
                ..Default::default()
            }),
            ..nobody()
        };
        let owned = said.owned_partitions.into_iter().filter_map(|topic| {
            let topic_id = draft.turn.topics.topic(&topic.topic)?.id.into();
            Some(TopicPartitions { topic_id, partitions: topic.partitions, ..Default::default() })
        });
        Some((detached(member), owned.collect()))
    }

    /// Whether the group has such a member of the classic protocol, in this generation.
    fn check_classic(
        &self,
        draft: &Draft<'_, '_>,
        id: &str,
        instance: Option<&Str>,
        generation: i32,
    ) -> Result<(), Refusal> {
        if let Some(instance) = instance {
            let owner = self.instances.get(instance).ok_or(Refusal::UnknownMember)?;
            if **owner != *id {
                return Err(Refusal::Fenced);
            }
        }
        let saved = &draft.saved.consumer;
        if !saved.members.get(id).is_some_and(is_classic) {
            return Err(Refusal::UnknownMember);
        }
        match generation == saved.held(id).epoch {
            true => Ok(()),
            false => Err(Refusal::Generation),
        }
    }

    /// A SyncGroup: a member wants to know what it may read.
    pub fn sync(
        &mut self,
        draft: &mut Draft<'_, '_>,
        call: Call,
        request: &SyncGroupRequest,
    ) -> Result<(), Refusal> {
        let (id, instance) = (&request.member_id, request.group_instance_id.as_ref());
        self.check_classic(draft, id, instance, request.generation_id)?;
        let saved = &draft.saved.consumer;
        let protocol = saved.members[id].classic_member_metadata.as_ref().expect("just checked");
        let protocol = protocol.supported_protocols.first().expect("it joined with one").clone();
        let differs = |said: &Option<Str>, known: &str| said.as_deref().is_some_and(|s| s != known);
        if differs(&request.protocol_type, CONSUMERS)
            || differs(&request.protocol_name, &protocol.name)
        {
            return Err(Refusal::Protocol);
        }
        let held = saved.held(id);
        if saved.epoch() > held.epoch && held.progress != Progress::Revoking {
            self.owe(draft, id);
            return Err(Refusal::Rebalancing);
        }
        let topics = plain(&held.assigned).filter_map(|(topic, partitions)| {
            let topic = Str::from(&*draft.turn.topics.topic_by_id(topic.into())?.name);
            Some(TopicPartition { topic, partitions, ..Default::default() })
        });
        let assignment = ConsumerProtocolAssignment {
            assigned_partitions: topics.collect(),
            ..Default::default()
        };
        let response = SyncGroupResponse {
            protocol_type: request.protocol_type.clone(),
            protocol_name: request.protocol_name.clone(),
            assignment: write_versioned(&assignment, version_of(&protocol.metadata)),
            ..Default::default()
        };
        self.heard(draft, id);
        self.settled(draft, id);
        self.owe_revocation(draft, id);
        draft.turn.answer(call, Leaves::Committed, Reply::Sync(Ok(response)));
        Ok(())
    }

    /// A Heartbeat: the member is alive, and asks whether it must join again.
    pub fn heartbeat(
        &mut self,
        draft: &mut Draft<'_, '_>,
        request: &HeartbeatRequest,
    ) -> Result<(), Refusal> {
        let (id, instance) = (&request.member_id, request.group_instance_id.as_ref());
        self.check_classic(draft, id, instance, request.generation_id)?;
        self.heard(draft, id);
        let saved = &draft.saved.consumer;
        let held = saved.held(id);
        let is_news = match held.progress {
            Progress::Stable => false,
            Progress::Revoking => true,
            Progress::Waiting => {
                let target = saved.target(id).iter();
                let mut parts = target.flat_map(|(t, parts)| parts.iter().map(move |p| (*t, *p)));
                parts.all(|part| saved.is_free(id, part))
            }
        };
        if !is_news && held.epoch >= saved.epoch() {
            return Ok(());
        }
        self.owe(draft, id);
        Err(Refusal::Rebalancing)
    }

    /// A LeaveGroup: what became of each, in their order.
    pub fn leave_classic(
        &mut self,
        draft: &mut Draft<'_, '_>,
        leaving: &[MemberIdentity],
    ) -> Vec<Result<(), Refusal>> {
        let mut gone: BTreeSet<Str> = BTreeSet::new();
        let mut leave = |member: &MemberIdentity| -> Result<(), Refusal> {
            let instance = member.group_instance_id.as_ref();
            let owner = instance.map(|id| self.instances.get(id).ok_or(Refusal::UnknownMember));
            let id = match (&member.member_id, owner.transpose()?) {
                // An administrator knows static members by their instance alone.
                (id, Some(owner)) if id.is_empty() || id == owner => owner,
                (_, Some(_)) => return Err(Refusal::Fenced),
                (id, None) => id,
            };
            // An administrator may remove members of either protocol.
            let is_member = draft.saved.consumer.members.contains_key(id);
            (is_member && gone.insert(id.detached())).then_some(()).ok_or(Refusal::UnknownMember)
        };
        let left = leaving.iter().map(&mut leave).collect();
        self.remove(draft, &Vec::from_iter(gone));
        left
    }
}

/// Whether a JoinGroup is a consumer's, and names a protocol that all classic members support.
fn supports_protocols(draft: &Draft<'_, '_>, request: &JoinGroupRequest) -> bool {
    let common = common_protocols(draft.saved.consumer.members.values());
    let is_common = |name: &Str| common.as_ref().is_none_or(|common| common.contains(name));
    *request.protocol_type == *CONSUMERS && request.protocols.iter().any(|p| is_common(&p.name))
}

/// The version in which a member said what it wants: it understands an answer in the same.
pub(super) fn version_of(metadata: &Bytes) -> i16 {
    Reader::new(metadata.clone()).i16().unwrap_or(0).clamp(0, SUBSCRIPTION_MAX)
}
