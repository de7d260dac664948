//! Decides what becomes of an object.

use super::cuts::Schedule;
use crate::context::Local;
use crate::metadata::remote::{ChunkName, CutId};
use crate::metadata::{Metadata, PartitionId};
use sordini_mutant::mutant;

/// What becomes of a listed object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Keep,
    /// Only a cut may still need this chunk of a manifest.
    Hold(PartitionId),
    Delete,
}

/// Decides on a key that a listing has found.
pub(super) fn judge(metadata: &Metadata, local: &Local, schedule: &Schedule, key: &str) -> Verdict {
    let (owner, kept) = (metadata.store_owner().unwrap_or_default(), &metadata.kept_cuts().cuts);
    // Until a restored cluster has a cut, those of its predecessor are the only ones.
    let is_restored = owner.number > 1 && kept.is_empty() && local.config.remote.cuts_kept > 0;
    let has_ended = |id: CutId| {
        id.owner < owner.number || id.owner == owner.number && schedule.has_ended(id.number)
    };
    let is_garbage = if let Some((place, name)) = ChunkName::parse(key) {
        let is_unlisted = metadata.is_garbage(place, name);
        let is_named = || mutant!(O07, schedule.names(metadata, place, name), false);
        if is_unlisted && (is_restored || is_named()) {
            return Verdict::Hold(place);
        }
        is_unlisted
    } else if let Some((place, name)) = ChunkName::parse_tail(key) {
        has_ended(CutId { owner: name.owner, number: name.seen.0 })
            && !schedule.names(metadata, place, name)
    } else {
        CutId::parse(key).is_some_and(|id| has_ended(id) && kept.iter().all(|cut| cut.id != id))
    };
    if is_garbage && !is_restored { Verdict::Delete } else { Verdict::Keep }
}
