//! The evidence that `sordini store skip` needs.
//!
//! The command is planned, and then polls for its execution. An operator may have put objects back
//! just before, so the execution needs a new search, which also shows that the store works, and
//! then two more failed reads.
//!
//! A format 5 command does not say whether it is forced. It demands `--force` itself unless the
//! store's status names the chunk, so it gets no such status after a plan without proof of a loss.
//! An execution on the connection of that plan must then be forced.

use super::{Outcome, listed};
use crate::base::store_status::Finding;
use crate::group::Connection;
use crate::maintenance::tiering::Tiering;
use crate::maintenance::tiering::scrub::Object;
use crate::metadata::remote::{Chunk, ChunkId};
use crate::replicas::Replicas;
use sordini_btree::BTreeMap;
use sordini_log::{Mono, Offset};

/// A skip and its plan need a failed read that is at most so old, ms.
const CHECKED_MS: u64 = 2000;

/// Who sends a skip.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Skipper {
    Unforced,
    Forced,
    /// A format 5 command on this connection.
    Older(Connection),
}

/// One request of a skip.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Attempt {
    pub skipper: Skipper,
    pub is_plan: bool,
    /// Whether it needs `--force` because its partition has no leader.
    pub lacks_leader: bool,
}

/// The skips that this node has planned.
#[derive(Clone, Debug, Default)]
pub(super) struct Plans {
    /// The chunks whose latest plan had no proof of a loss, and who asked for it.
    unproven: BTreeMap<ChunkId, Skipper>,
    /// The chunks that were lost at their latest plan, and whether its execution has begun.
    lost: BTreeMap<ChunkId, bool>,
}

/// What the store still has of a chunk that an operator wants to skip.
pub(crate) enum Remains {
    /// The search has not ended.
    Unknown,
    /// It was lost, and is being read again.
    Unchecked,
    /// It was lost, and the controller cannot use its store to see whether it still is.
    Unverifiable,
    /// It was lost, and is whole again.
    Rebuilt,
    /// This controller has planned no skip of the chunk in its current state.
    Unplanned,
    /// It is missing or corrupt, and has these remnants. Its object stays, as left over.
    Lost(Vec<Chunk>),
    /// It may be intact, so the skip is forced, and its object is deleted.
    Remnants(Vec<Chunk>),
}

impl Plans {
    /// Even a forced skip gives up no more than its plan has shown.
    fn may_force(&self, id: ChunkId, skipper: Skipper) -> bool {
        skipper != Skipper::Unforced && self.unproven.get(&id) == Some(&skipper)
    }
}

impl Tiering {
    /// On the controller, before the chunk with this offset is skipped. It begins a search or a
    /// read if needed.
    pub fn remains(
        &mut self,
        replicas: &Replicas,
        now: Mono,
        (topic, index, offset): (&str, i32, u64),
        attempt @ Attempt { skipper, is_plan, .. }: Attempt,
    ) -> Remains {
        let found = replicas.metadata.topic(topic).and_then(|topic| {
            let manifest = replicas.metadata.manifest((topic.id, index))?;
            let chunk = manifest.chunks_from(Offset(offset)).first().filter(|c| !c.is_gap())?;
            Some(((topic.id, index), *chunk))
        });
        let Some((place, chunk)) = found else { return Remains::Remnants(Vec::new()) };
        let (id, object) = ((place, chunk.name), Object::Chunk(place, chunk));
        let is_lost = self.cuts.schedule(replicas).is_some_and(|own| own.scrub.losses.has(object));
        let plans = &mut self.salvage.plans;
        plans.unproven.retain(|id, _| listed(&replicas.metadata, *id).is_some());
        plans.lost.retain(|id, _| listed(&replicas.metadata, *id).is_some());
        if is_lost {
            return match self.owns_store(replicas, now) {
                true => self.remains_of_loss(now, id, chunk, attempt),
                false => Remains::Unverifiable,
            };
        } else if is_plan {
            plans.lost.remove(&id);
            plans.unproven.insert(id, skipper);
        } else if plans.lost.contains_key(&id) || !plans.may_force(id, skipper) {
            return Remains::Unplanned;
        }
        match self.salvage.outcomes.get(&id).filter(|outcome| outcome.is_current(now, chunk)) {
            Some(outcome) if outcome.is_rebuilt => Remains::Rebuilt,
            Some(outcome) => Remains::Remnants(outcome.remnants.clone()),
            // Whatever has records of the gap stays in the store, as left over.
            None => Remains::Remnants(Vec::new()),
        }
    }

    /// Takes the keys of unproven losses out of the findings for a format 5 command.
    pub fn hide_unproven(&self, findings: &mut [Finding]) {
        let plans = self.salvage.plans.unproven.iter();
        for ((place, name), _) in plans.filter(|(_, by)| matches!(by, Skipper::Older(_))) {
            let key = name.key(*place);
            for finding in findings.iter_mut().filter(|one| one.detail.contains(&key)) {
                finding.detail = finding.detail.replace(&key, "its chunk");
            }
        }
    }

    fn remains_of_loss(
        &mut self,
        now: Mono,
        id: ChunkId,
        chunk: Chunk,
        Attempt { skipper, is_plan, lacks_leader }: Attempt,
    ) -> Remains {
        let (own, scrub) = (&mut self.salvage, self.cuts.scrub_mut().expect("it knows the loss"));
        if !is_plan {
            let Some(is_executing) = own.plans.lost.get_mut(&id) else { return Remains::Unplanned };
            if !std::mem::replace(is_executing, true) {
                own.restart(id, now);
            }
        }
        let (key, is_checked) =
            (chunk.name.key(id.0), scrub.is_checking(Object::Chunk(id.0, chunk)));
        let outcome = own.outcomes.get(&id).filter(|outcome| outcome.is_current(now, chunk));
        let is_recent =
            scrub.losses.checked_at(&key).is_some_and(|at| now.ms_since(at) <= CHECKED_MS);
        let awaits_read = !is_plan && outcome.is_some() && !scrub.confirms_skip(&key);
        if awaits_read || !is_recent {
            if !is_checked {
                scrub.recheck(&key);
            }
            return Remains::Unchecked;
        }
        let Some(outcome) = outcome else {
            own.urgent = Some(id);
            return Remains::Unknown;
        };
        if outcome.is_rebuilt && is_checked {
            return Remains::Unknown;
        }
        // The operator will try again.
        if outcome.doubt.is_some() {
            own.urgent = Some(id);
        }
        let has_doubt = outcome.doubt.is_some() || scrub.losses.is_unreadable(&key) || lacks_leader;
        if is_plan {
            own.plans.lost.insert(id, false);
            own.plans.unproven.remove(&id);
            own.plans.unproven.extend(has_doubt.then_some((id, skipper)));
            scrub.losses.plan_skip(&key);
        } else if has_doubt && !own.plans.may_force(id, skipper) {
            return Remains::Unplanned;
        }
        // Kept, an unreadable chunk would put every later search near it in doubt.
        match scrub.losses.is_unreadable(&key) {
            true => Remains::Remnants(outcome.remnants.clone()),
            false => Remains::Lost(outcome.remnants.clone()),
        }
    }
}

impl Outcome {
    fn is_current(&self, now: Mono, chunk: Chunk) -> bool {
        now < self.valid_until && self.end == chunk.next
    }
}
