//! Groups whose partitions the coordinator assigns: the new protocol (KIP-848).
//!
//! A member says what it wants to read and what it reads, and is told what it may read, all in its
//! heartbeats ([`heartbeat`]). When members, their wishes or the topics change, the group gets a
//! new epoch and a new target ([`target`]): who is to read what in the end. Each member goes there
//! at its own pace ([`reconcile`]), and nobody waits for all others.
//!
//! Everything that decides who may read what is in the log ([`saved`]). Beside it there are timers
//! only: a member that is silent for too long, or does not do in time what it was asked to, is out.
//!
//! Members of the classic protocol may be in such a group too, while it moves from one protocol to
//! the other ([`classic`], [`migrate`]).

pub mod assignor;
mod classic;
mod heartbeat;
mod migrate;
mod patterns;
mod reconcile;
pub mod saved;

pub mod show;
mod target;

#[cfg(test)]
mod tests;

pub use crate::config::consumer_groups as settings;
pub use heartbeat::{Heard, Refused};
pub(super) use migrate::Mover;
pub use patterns::check as check_pattern;

use super::liveness::Liveness;
use super::offsets::{Commit, Committer};
use super::timers::Timer;
use super::{Change as GroupChange, Draft, Refusal, Turn};
use saved::{Change, HeldParts, Saved, member_size};
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::Offset;
use sordini_mutant::mutant;
use sordini_wire::primitive::{Str, Uuid};
use sordini_wire::record::group::ConsumerGroupMemberMetadataValue;

/// Memory of a member beside its strings and partitions, in bytes.
const MEMBER_MEMORY: usize = 750;
/// Room for a member id that the broker has yet to choose.
const CHOSEN_ID_BYTES: usize = 32;

/// What a member said of itself.
type Member = ConsumerGroupMemberMetadataValue;

/// What of a group ends with the process; the rest is in the log.
#[derive(Clone, Debug, Default)]
pub(super) struct Consumers {
    pub(super) live: Liveness,
    /// Ids of static members by their instance ids.
    instances: BTreeMap<Str, Str>,
    /// End of the metadata log when the group's topics were last looked at.
    looked_at: Option<Offset>,
    lookups: patterns::Lookups,
    /// How many members speak the classic protocol.
    classics: usize,
}

impl Consumers {
    /// The group as the log has it. Its members have one session timeout to be heard of.
    pub fn restore(draft: &mut Draft<'_, '_>) -> Consumers {
        let saved = &draft.saved.consumer;
        // A change that took several batches may have been cut in a crash.
        let strays = saved.held.keys().chain(saved.targets.keys());
        let strays = strays.filter(|id| !saved.members.contains_key(*id)).cloned();
        let (strays, ids): (Vec<Str>, Vec<Str>) =
            (strays.collect(), saved.members.keys().cloned().collect());
        for id in strays {
            forget(draft, &id);
        }
        let mut group = Consumers::default();
        for id in ids {
            group.note(draft, &id);
            group.live.load(&id, draft.turn.now.mono);
            let ms = session_ms(draft, &id);
            group.live.expect(draft, &id, mutant!(G07, ms, 0));
            group.owe_revocation(draft, &id);
        }
        group.skip_lost_epochs(draft);
        group
    }

    /// Whether somebody is a member.
    pub fn has_members(&self) -> bool {
        !self.live.is_empty()
    }

    /// Keeps a member's place beside the log.
    fn note(&mut self, draft: &Draft<'_, '_>, id: &Str) {
        let said = &draft.saved.consumer.members[id];
        if let Some(instance) = &said.instance_id {
            self.instances.insert(instance.clone(), id.clone());
        }
        self.classics += usize::from(is_classic(said));
        self.live.insert(id);
    }

    /// A member is alive: its session begins anew. A timer that is set looks again by itself, so
    /// that a heartbeat moves none.
    fn heard(&mut self, draft: &mut Draft<'_, '_>, id: &Str) {
        let ms = session_ms(draft, id);
        self.live.expect(draft, id, ms);
    }

    /// A member must have done what it is asked to within its rebalance timeout.
    fn owe(&mut self, draft: &mut Draft<'_, '_>, id: &Str) {
        let ms = draft.saved.consumer.members[id].rebalance_timeout_ms;
        self.live.owe(draft, id, ms);
    }

    /// A member has done what it was asked to.
    fn settled(&mut self, draft: &mut Draft<'_, '_>, id: &Str) {
        self.live.settled(draft, id);
    }

    /// Something is due.
    pub fn timer(&mut self, draft: &mut Draft<'_, '_>, timer: Timer) {
        if let Some(id) = self.live.on_timer(draft, timer) {
            self.remove(draft, &[id]);
        }
    }

    /// Members are out: the others get their partitions in the next epoch.
    fn remove(&mut self, draft: &mut Draft<'_, '_>, ids: &[Str]) {
        for id in ids {
            self.take_out(draft, id);
        }
        if !ids.is_empty() {
            self.begin_epoch(draft);
        }
    }

    /// Forgets a member, in the log and beside it.
    fn take_out(&mut self, draft: &mut Draft<'_, '_>, id: &Str) {
        self.live.remove(draft, id);
        if let Some(said) = draft.saved.consumer.members.get(id) {
            self.classics -= usize::from(is_classic(said));
            self.release_instance(id, said);
        }
        forget(draft, id);
    }

    /// Format 2 could store one instance id with two members, so the owner is checked.
    fn release_instance(&mut self, id: &Str, said: &Member) {
        if let Some(instance) = &said.instance_id
            && self.instances.get(instance) == Some(id)
        {
            self.instances.remove(instance);
        }
    }

    /// Whether somebody may commit these offsets now. A commit says nothing of being alive: only
    /// heartbeats do.
    pub fn may_commit(
        &self,
        saved: &Saved,
        who: Committer<'_>,
        commits: &[Commit],
    ) -> Result<(), Refusal> {
        if who.generation < 0 && !self.has_members() {
            return Ok(()); // an administrator, or a consumer that assigns its partitions itself
        }
        let said = saved.members.get(who.member).ok_or(Refusal::UnknownMember)?;
        let held = saved.held(who.member);
        if said.classic_member_metadata.is_some() {
            return if who.generation == held.epoch { Ok(()) } else { Err(Refusal::Generation) };
        }
        if !who.knows_epochs {
            return Err(Refusal::Version);
        }
        // It may not have heard of its new epoch: what it had before and still has, it may commit.
        let had = |commit: &Commit| {
            let since = |held: &HeldParts| {
                held.get(&commit.topic_id).and_then(|parts| parts.get(&commit.partition)).copied()
            };
            let since = since(&held.assigned).or_else(|| since(&held.revoking));
            since.is_some_and(|since| since <= who.generation)
        };
        match who.generation == held.epoch || who.generation < held.epoch && commits.iter().all(had)
        {
            true => Ok(()),
            false => Err(Refusal::StaleEpoch),
        }
    }

    /// Whether somebody who says that he is a member in this epoch may see committed offsets.
    pub fn may_fetch(&self, saved: &Saved, member: &str, epoch: i32) -> Result<(), Refusal> {
        let said = saved.members.get(member).ok_or(Refusal::UnknownMember)?;
        match (epoch == saved.held(member).epoch, &said.classic_member_metadata) {
            (true, _) => Ok(()),
            (false, Some(_)) => Err(Refusal::Generation),
            (false, None) => Err(Refusal::StaleEpoch),
        }
    }
}

/// How long a member may be silent, ms.
fn session_ms(draft: &Draft<'_, '_>, id: &Str) -> u64 {
    let ms = match &draft.saved.consumer.members[id].classic_member_metadata {
        Some(classic) => classic.session_timeout_ms,
        None => draft.turn.settings.consumer.session_ms(draft.turn.topics, draft.id),
    };
    ms.max(0) as u64
}

/// Whether a member's record fits the log, and the member the node's cap.
fn check_size(
    turn: &mut Turn<'_>,
    (group, id): (&Str, &Str),
    known: Option<&Member>,
    said: &Member,
) -> Result<(), Refusal> {
    let memory = |said| MEMBER_MEMORY + 3 * group.len() + member_size(id, said);
    // The memory is an upper bound that spares ordinary members the encoding.
    let record = || Change::Member { id: id.clone(), said: Some(said.clone()) }.record(group);
    let max = turn.record_bytes_max;
    if memory(said) > max && record().bytes() + CHOSEN_ID_BYTES > max {
        return Err(Refusal::Full);
    }
    let fits = turn.budget.admits_one(known.map(|known| memory(known) as u64), memory(said) as u64);
    fits.then_some(()).ok_or(Refusal::Capped)
}

/// The protocols that all these members support; `None` if there are no members.
fn common_protocols<'a>(members: impl Iterator<Item = &'a Member>) -> Option<BTreeSet<&'a Str>> {
    let classics = members.filter_map(|said| said.classic_member_metadata.as_ref());
    let names = classics.map(|c| c.supported_protocols.iter().map(|p| &p.name).collect());
    names.reduce(|common: BTreeSet<&Str>, names| common.intersection(&names).copied().collect())
}

/// Forgets what the log says of a member.
fn forget(draft: &mut Draft<'_, '_>, id: &Str) {
    let saved = &draft.saved.consumer;
    let held = saved.held.contains_key(id);
    let (target, said) = (saved.targets.contains_key(id), saved.members.contains_key(id));
    // Kafka deletes no member before its assignment, even if it has none.
    if held || said {
        put(draft, Change::Held { member: id.clone(), held: None });
    }
    if target {
        put(draft, Change::Target { member: id.clone(), parts: None });
    }
    if said {
        put(draft, Change::Member { id: id.clone(), said: None });
    }
}

fn put(draft: &mut Draft<'_, '_>, change: Change) {
    draft.put(GroupChange::Consumer(change));
}

/// Whether a member speaks the classic protocol.
fn is_classic(said: &Member) -> bool {
    said.classic_member_metadata.is_some()
}

/// Partitions by their topic, without the epochs in which they were assigned.
fn plain(held: &HeldParts) -> impl Iterator<Item = (Uuid, Vec<i32>)> {
    held.iter().map(|(topic, parts)| (*topic, parts.keys().copied().collect()))
}
