//! The evidence that `sordini store skip` needs.
//!
//! The command is planned, and then polls for its execution. An operator may have put objects back
//! just before, so the execution needs a new search, which also shows that the store works, and
//! then another failed read. Plans are kept by chunk, so concurrent commands share them; only the
//! request itself says reliably that it is not forced.

use super::{Outcome, listed};
use crate::maintenance::tiering::Tiering;
use crate::maintenance::tiering::scrub::Object;
use crate::metadata::remote::{Chunk, ChunkId};
use crate::replicas::Replicas;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::{Mono, Offset};

/// A skip and its plan need a failed read that is at most so old, ms.
const CHECKED_MS: u64 = 2000;

/// The skips that this node has planned.
#[derive(Clone, Debug, Default)]
pub(super) struct Plans {
    /// The chunks that were not known to be lost.
    intact: BTreeSet<ChunkId>,
    lost: BTreeMap<ChunkId, Plan>,
}

#[derive(Clone, Copy, Debug)]
struct Plan {
    /// Whether the operator was told that the store may have more records.
    has_doubt: bool,
    is_executing: bool,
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
    Remnants(Vec<Chunk>),
}

impl Plans {
    /// Returns whether a chunk that is not known to be lost may be skipped. A new controller knows
    /// no losses, and a chunk may be back, so no other skip must be taken for a forced one.
    fn may_force(&mut self, id: ChunkId, is_plan: bool) -> bool {
        if is_plan {
            self.intact.insert(id);
        } else if self.lost.remove(&id).is_some() {
            self.intact.remove(&id);
        }
        self.intact.contains(&id)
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
        is_plan: bool,
        needs_proof: bool,
    ) -> Remains {
        let needs_proof = needs_proof && !is_plan;
        let found = replicas.metadata.topic(topic).and_then(|topic| {
            let manifest = replicas.metadata.manifest((topic.id, index))?;
            let chunk = manifest.chunks_from(Offset(offset)).first().filter(|c| !c.is_gap())?;
            Some(((topic.id, index), *chunk))
        });
        let Some((place, chunk)) = found else { return Remains::Remnants(Vec::new()) };
        let (id, object) = ((place, chunk.name), Object::Chunk(place, chunk));
        let is_lost = self.cuts.schedule(replicas).is_some_and(|own| own.scrub.losses.has(object));
        let plans = &mut self.salvage.plans;
        plans.intact.retain(|id| listed(&replicas.metadata, *id).is_some());
        plans.lost.retain(|id, _| listed(&replicas.metadata, *id).is_some());
        if is_lost {
            plans.intact.remove(&id);
            return match self.owns_store(replicas, now) {
                true => self.remains_of_loss(now, id, chunk, is_plan, needs_proof),
                false => Remains::Unverifiable,
            };
        } else if !plans.may_force(id, is_plan) || needs_proof {
            return Remains::Unplanned;
        }
        match self.salvage.outcomes.get(&id).filter(|outcome| outcome.is_current(now, chunk)) {
            Some(outcome) if outcome.is_rebuilt => Remains::Rebuilt,
            Some(outcome) => Remains::Remnants(outcome.remnants.clone()),
            // Whatever has records of the gap stays in the store, as left over.
            None => Remains::Remnants(Vec::new()),
        }
    }

    fn remains_of_loss(
        &mut self,
        now: Mono,
        id: ChunkId,
        chunk: Chunk,
        is_plan: bool,
        needs_proof: bool,
    ) -> Remains {
        let (own, scrub) = (&mut self.salvage, self.cuts.scrub_mut().expect("it knows the loss"));
        let plan = own.plans.lost.get(&id).copied();
        match plan {
            _ if is_plan => {}
            None => return Remains::Unplanned,
            Some(plan) if plan.is_executing => {}
            Some(plan) => {
                own.plans.lost.insert(id, Plan { is_executing: true, ..plan });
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
        let has_doubt = outcome.doubt.is_some() || scrub.losses.is_unreadable(&key);
        if is_plan {
            own.plans.lost.insert(id, Plan { has_doubt, is_executing: false });
            scrub.losses.plan_skip(&key);
        } else if has_doubt && (needs_proof || plan.is_some_and(|plan| !plan.has_doubt)) {
            return Remains::Unplanned;
        }
        Remains::Remnants(outcome.remnants.clone())
    }
}

impl Outcome {
    fn is_current(&self, now: Mono, chunk: Chunk) -> bool {
        now < self.valid_until && self.end == chunk.next
    }
}
