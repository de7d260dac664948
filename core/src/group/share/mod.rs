//! Membership of share groups (KIP-932), and their stored windows.
//!
//! Members may read the same partition at once, so an assignment takes effect with the next
//! heartbeat, whatever the others still have. Its target follows from the subscriptions alone, and
//! is not stored.

mod assignor;
pub mod saved;
pub mod show;
mod surplus;
mod windows;

use super::consumer::Refused;
use super::liveness::Liveness;
use super::rules::{self, Beat};
use super::stored::Stored;
use super::timers::Timer;
use super::{Change as GroupChange, Client, Draft, Groups, Members, Turn};
use crate::metadata::Metadata;
use crate::share::stored::has_dead_letters;
use saved::{Change, Saved};
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::{Mono, Offset};
use sordini_mutant::mutant;
use sordini_wire::message::share_group_heartbeat::{
    Assignment, ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse, TopicPartitions,
};
use sordini_wire::primitive::Str;
use sordini_wire::record::group::{
    ShareGroupCurrentMemberAssignmentValue, ShareGroupMemberMetadataValue, ShareGroupMetadataValue,
};

/// The group type, as Kafka calls it.
pub const KIND: &str = "share";
/// The epoch of a member that joins.
const JOINS: i32 = 0;

/// What of a share group ends with its coordinator.
#[derive(Clone, Debug, Default)]
pub(super) struct ShareGroup {
    pub(super) live: Liveness,
    /// When the leaders are next reminded of dead letters.
    reminder: Option<Mono>,
    /// The end of the metadata log when the topics were last compared.
    looked_at: Option<Offset>,
    /// The assignment of the current epoch, once it was needed.
    target: Option<BTreeMap<Str, Vec<TopicPartitions>>>,
    /// By member.
    surplus: BTreeMap<Str, surplus::Surplus>,
}

impl Groups {
    /// Serves a heartbeat whose form was checked.
    pub fn share_heartbeat(
        &mut self,
        turn: &mut Turn<'_>,
        client: &Client,
        request: &ShareGroupHeartbeatRequest,
    ) -> Result<Beat<ShareGroupHeartbeatResponse>, Refused> {
        let (id, joins) = (&request.group_id, request.member_epoch == JOINS);
        let done = self.with(turn, id, joins, |members, draft| {
            let group = ShareGroup::of(members, draft, joins)?;
            let done = group.heartbeat(draft, client, request);
            if draft.saved.share.is_empty() {
                *members = Members::default();
            }
            done
        });
        done.unwrap_or_else(|| Err(rules::not_found(id)))
    }
}

impl ShareGroup {
    /// The share group that `members` are. With `creates`, an unused group ID becomes one.
    fn of<'a>(
        members: &'a mut Members,
        draft: &Draft<'_, '_>,
        creates: bool,
    ) -> Result<&'a mut ShareGroup, Refused> {
        if creates && draft.is_unused(members) {
            *members = Members::Share(ShareGroup::default());
        }
        match members {
            Members::Share(group) => Ok(group),
            _ => Err(rules::wrong_type(draft.id, KIND)),
        }
    }

    /// The group as the log has it. Its members get one session timeout to send a heartbeat.
    pub fn restore(draft: &mut Draft<'_, '_>) -> ShareGroup {
        let (mut group, saved) = (ShareGroup::default(), &draft.saved.share);
        let ids: BTreeSet<Str> =
            saved.members.keys().chain(saved.assignments.keys()).cloned().collect();
        for id in ids {
            group.live.load(&id, draft.turn.now.mono);
            group.extend_session(draft, &id);
        }
        if draft.saved.share.windows.values().any(|window| has_dead_letters(window)) {
            group.plan_reminder(draft);
        }
        group
    }

    pub fn has_members(&self) -> bool {
        !self.live.is_empty()
    }

    pub fn timer(&mut self, draft: &mut Draft<'_, '_>, timer: Timer) {
        if let Some(id) = self.live.on_timer(draft, timer) {
            self.remove(draft, &id);
        }
    }

    fn heartbeat(
        &mut self,
        draft: &mut Draft<'_, '_>,
        client: &Client,
        request: &ShareGroupHeartbeatRequest,
    ) -> Result<Beat<ShareGroupHeartbeatResponse>, Refused> {
        let (id, sent) = (&request.member_id.detached(), request.member_epoch);
        let drafted = draft.turn.records.len();
        // A delayed heartbeat could bring back an old subscription.
        self.live.channel(id).map_or(Ok(()), |channel| channel.check(client.connection, false))?;
        check_member(draft, id, sent)?;
        let mut response =
            ShareGroupHeartbeatResponse { member_id: Some(id.clone()), ..Default::default() };
        if sent < JOINS {
            self.remove(draft, id);
            response.member_epoch = sent;
            return Ok(Beat { response, is_news: true });
        }
        let has_resubscribed = update_member(draft, id, client, request)?;
        self.live.insert(id);
        let arrival =
            self.live.channel(id).expect("just inserted").arrive(client.connection, false);
        self.extend_session(draft, id);
        let looked_at = self.looked_at.replace(draft.turn.topics.end());
        let may_differ = looked_at != self.looked_at;
        if has_resubscribed || may_differ && !draft.saved.share.has_topics_of(draft.turn.topics) {
            self.begin_epoch(draft);
        }
        // An older epoch means that a response was lost, and with it the assignment. If the member
        // moved on, a second loss would leave it two epochs behind, and fence it.
        let own = draft.saved.share.assignments.get(id);
        let has_missed = sent != JOINS && own.is_some_and(|own| own.member_epoch != sent);
        let has_changed = !mutant!(G17, has_missed, false) && self.assign(draft, id);
        let current = &draft.saved.share.assignments[id];
        let tells = sent != current.member_epoch || request.subscribed_topic_names.is_some();
        let tells = tells || has_changed || arrival.has_reconnected;
        response.member_epoch = current.member_epoch;
        response.heartbeat_interval_ms =
            draft.turn.settings.share.heartbeat_ms(draft.turn.topics, draft.id);
        response.assignment = tells.then(|| Assignment {
            topic_partitions: current.assigned_partitions.clone(),
            ..Default::default()
        });
        Ok(Beat { response, is_news: tells || draft.turn.records.len() > drafted })
    }

    /// Brings a member to the group's epoch, and towards its target. Returns whether that has
    /// changed anything.
    fn assign(&mut self, draft: &mut Draft<'_, '_>, id: &Str) -> bool {
        let (saved, topics) = (&draft.saved.share, draft.turn.topics);
        let own = saved.assignments.get(id);
        let present = own.map_or(&[][..], |own| &own.assigned_partitions);
        let is_current = own.is_some_and(|own| own.member_epoch == saved.epoch());
        let target = self.target.get_or_insert_with(|| assignor::assign(saved, topics));
        let target = target.get(id).map_or(&[][..], Vec::as_slice);
        if is_current && present == target {
            return false;
        }
        let target = target.to_vec();
        let kept = self.keep(draft, id, assignor::surplus(&target, present));
        let assigned_partitions = assignor::with_kept(&target, &kept);
        if is_current && present == assigned_partitions {
            return false;
        }
        let previous = own.map(|own| match is_current {
            true => own.previous_member_epoch,
            false => own.member_epoch,
        });
        let current = ShareGroupCurrentMemberAssignmentValue {
            member_epoch: saved.epoch(),
            previous_member_epoch: previous.unwrap_or(0),
            assigned_partitions,
            ..Default::default()
        };
        put(draft, Change::Assignment(id.clone(), Some(Stored::new(&current))));
        true
    }

    fn extend_session(&mut self, draft: &mut Draft<'_, '_>, id: &Str) {
        let ms = draft.turn.settings.share.session_ms(draft.turn.topics, draft.id);
        self.live.expect(draft, id, ms as u64);
    }

    fn remove(&mut self, draft: &mut Draft<'_, '_>, id: &Str) {
        self.live.remove(draft, id);
        self.surplus.remove(id);
        put(draft, Change::Assignment(id.clone(), None));
        put(draft, Change::Member(id.clone(), None));
        self.begin_epoch(draft);
    }

    fn begin_epoch(&mut self, draft: &mut Draft<'_, '_>) {
        let saved = &draft.saved.share;
        // Kafka begins at 1, and uses another epoch to initialize new partitions.
        let step = 1 + i32::from(assignor::has_new_partitions(saved, draft.turn.topics));
        let group = ShareGroupMetadataValue {
            epoch: saved.epoch().max(1).saturating_add(step),
            metadata_hash: saved.topics_hash(draft.turn.topics),
            ..Default::default()
        };
        put(draft, Change::Group(Some(Stored::new(&group))));
        self.target = None;
    }
}

/// Whether a member may join, or go on with the epoch that it sends.
fn check_member(draft: &Draft<'_, '_>, id: &Str, sent: i32) -> Result<(), Refused> {
    let (saved, members_max) = (&draft.saved.share, draft.turn.settings.share.members_max);
    let epochs = saved.assignments.get(id).map(|own| (own.member_epoch, own.previous_member_epoch));
    let (epoch, previous) = epochs.unwrap_or_default();
    match saved.members.contains_key(id) {
        false if sent != JOINS => Err(rules::unknown_member(draft.id, id)),
        false if saved.members.len() >= members_max => Err(rules::full(members_max)),
        true if sent > JOINS && sent != epoch && sent != previous => {
            Err(rules::fenced_epoch(KIND, sent, epoch))
        }
        _ => Ok(()),
    }
}

/// Stores what a member has sent about itself. Returns whether its subscription is new.
fn update_member(
    draft: &mut Draft<'_, '_>,
    id: &Str,
    client: &Client,
    request: &ShareGroupHeartbeatRequest,
) -> Result<bool, Refused> {
    let known = draft.saved.share.members.get(id);
    let names = request.subscribed_topic_names.as_ref();
    let names = names.map(|names| names.iter().cloned().collect::<BTreeSet<Str>>());
    let member = ShareGroupMemberMetadataValue {
        rack_id: request.rack_id.clone().or(known.and_then(|known| known.rack_id.clone())),
        client_id: client.id.clone(),
        client_host: client.host(),
        subscribed_topic_names: match (names, known) {
            (None, Some(known)) => known.subscribed_topic_names.clone(),
            (names, _) => names.into_iter().flatten().collect(),
        },
        ..Default::default()
    };
    if known.is_some_and(|known| **known == member) {
        return Ok(false);
    }
    let is_new =
        known.is_none_or(|known| known.subscribed_topic_names != member.subscribed_topic_names);
    let (member, ids) = (Stored::new(&member), draft.id.len() + id.len());
    let size = (member.encoded_len(), member.memory());
    rules::check_size(draft.turn, ids, known.map(Stored::memory), size)?;
    put(draft, Change::Member(id.clone(), Some(member)));
    Ok(is_new)
}

impl Saved {
    /// The topics that any member is subscribed to.
    pub fn subscribed(&self) -> BTreeSet<&Str> {
        self.members.values().flat_map(|member| &member.subscribed_topic_names).collect()
    }

    fn topics_hash(&self, metadata: &Metadata) -> i64 {
        rules::topics_hash(self.subscribed().into_iter(), metadata)
    }

    /// Whether the subscribed topics are as they were when the epoch began.
    fn has_topics_of(&self, metadata: &Metadata) -> bool {
        self.group.as_ref().is_some_and(|group| group.metadata_hash == self.topics_hash(metadata))
    }

    /// Whether the metadata have every topic as the group knew it.
    pub fn agrees_with(&self, metadata: &Metadata) -> bool {
        self.windows.keys().all(|(topic, _)| metadata.topic_by_id((*topic).into()).is_some())
            && (self.members.is_empty() || self.has_topics_of(metadata))
    }
}

/// Deletes all records of the group.
pub(super) fn end(draft: &mut Draft<'_, '_>) {
    for change in draft.saved.share.changes(false) {
        put(draft, change);
    }
}

fn put(draft: &mut Draft<'_, '_>, change: Change) {
    draft.put(GroupChange::Share(change));
}
