//! Decides what becomes of an object. It is deleted only on positive evidence: this cluster has
//! uploaded it and no longer needs it, or a committed record has released it.

use super::cuts::{Cuts, Schedule};
use super::scrub::Losses;
use super::successors::Successors;
use crate::context::Local;
use crate::metadata::remote::{ChunkId, ChunkName, CutId, Fate};
use crate::metadata::{FeatureLevel, Metadata, PartitionId};
use crate::replicas::Replicas;
use sordini_btree::BTreeSet;
use sordini_log::LogId;
use sordini_mutant::mutant;

/// What becomes of a listed object.
#[derive(Clone, Debug)]
pub(super) enum Verdict {
    Keep,
    /// A cut may still need this chunk of a manifest, or its successor is lost.
    Hold(PartitionId),
    /// Nothing needs it, but it may have the only copy of records. An operator decides.
    LeftOver,
    /// It is deleted once these are found intact.
    Garbage(Successors),
}

/// The chunks of earlier claims that this process has seen in manifests at feature level 3, where
/// the metadata do not remember releases.
#[derive(Clone, Debug, Default)]
pub(super) struct Inherited(Option<BTreeSet<ChunkId>>);

impl Inherited {
    /// Only a restore adds such chunks, so one look is enough.
    pub fn fill(&mut self, metadata: &Metadata) {
        let claim = metadata.store_owner().unwrap_or_default().number;
        if self.0.is_none() && claim > 1 && metadata.feature_level() < FeatureLevel::CUSTODY {
            let all = metadata.manifests().flat_map(|(place, manifest)| {
                manifest.objects().map(move |chunk| (place, chunk.name))
            });
            self.0 = Some(all.filter(|(_, name)| name.owner < claim).collect());
        }
    }
}

/// What the controller knows besides the metadata.
#[derive(Clone, Copy)]
pub(super) struct Judge<'a> {
    schedule: &'a Schedule,
    inherited: &'a Inherited,
    /// Whether the cluster takes recovery points.
    takes_cuts: bool,
    chunk_bytes_max: u64,
}

impl<'a> Judge<'a> {
    /// None unless this node is the controller, and no cut that a predecessor has proposed can
    /// still be committed.
    pub fn new(
        cuts: &'a Cuts,
        inherited: &'a Inherited,
        replicas: &Replicas,
        local: &Local,
    ) -> Option<Judge<'a>> {
        let takes_cuts = local.config.remote.cuts_kept > 0;
        let schedule = cuts.schedule(replicas)?;
        let is_final = replicas.partition(LogId::METADATA).is_established();
        let chunk_bytes_max = local.limits.chunk_bytes_max;
        is_final.then_some(Judge { schedule, inherited, takes_cuts, chunk_bytes_max })
    }

    /// Whether the only recovery points may be those of a predecessor.
    pub fn awaits_first_cut(self, metadata: &Metadata) -> bool {
        let claim = metadata.store_owner().unwrap_or_default().number;
        claim > 1 && metadata.kept_cuts().cuts.is_empty() && self.takes_cuts
    }

    /// Whether it is still unknown which partitions the newest recovery point lacks.
    pub fn awaits_index(self, metadata: &Metadata) -> bool {
        self.schedule.awaits_index(metadata)
    }

    /// Whether a kept or running cut may name the chunk or tail with this key.
    pub fn is_named(self, metadata: &Metadata, key: &str) -> bool {
        let id = ChunkName::parse(key).or_else(|| ChunkName::parse_tail(key));
        id.is_some_and(|(place, name)| self.schedule.names(metadata, place, name))
    }

    pub fn losses(self) -> &'a Losses {
        &self.schedule.scrub.losses
    }

    pub fn successors(self, metadata: &Metadata, key: &str) -> Successors {
        Successors::of(metadata, self.schedule, key, self.chunk_bytes_max)
    }

    pub fn verdict(self, metadata: &Metadata, key: &str) -> Verdict {
        let (owner, schedule) = (metadata.store_owner().unwrap_or_default(), self.schedule);
        let (claim, is_garbage) = if let Some((place, name)) = ChunkName::parse(key) {
            return self.of_chunk(metadata, place, name);
        } else if let Some((place, name)) = ChunkName::parse_tail(key) {
            // A cluster at `cuts/` has such keys too, but a cut's number begins with an epoch.
            let is_foreign =
                name.seen.0 >> 32 == 0 || name.owner >= owner.number && !owner.has_written(name);
            if mutant!(O12, is_foreign, false) {
                return Verdict::Keep;
            }
            let has_ended = name.owner == owner.number && schedule.has_ended(name.seen.0);
            (name.owner, has_ended && !schedule.names(metadata, place, name))
        } else if let Some(id) = CutId::parse(key) {
            let is_kept = metadata.kept_cuts().cuts.iter().any(|cut| cut.id == id);
            (id.owner, id.owner == owner.number && schedule.has_ended(id.number) && !is_kept)
        } else {
            return Verdict::Keep;
        };
        match is_garbage {
            _ if claim < owner.number => Verdict::LeftOver,
            true => self.of_unnamed(metadata, key, Verdict::Keep),
            false => Verdict::Keep,
        }
    }

    fn of_chunk(self, metadata: &Metadata, place: PartitionId, name: ChunkName) -> Verdict {
        let owner = metadata.store_owner().unwrap_or_default();
        let was_listed = || self.inherited.0.as_ref().is_some_and(|s| s.contains(&(place, name)));
        match metadata.fate(place, name) {
            Some(Fate::Released) => {}
            Some(Fate::Spared) => return Verdict::LeftOver,
            None if !metadata.is_garbage(place, name) => return Verdict::Keep,
            None if owner.has_written(name) || mutant!(O10, was_listed(), true) => {}
            None if name.owner < owner.number => return Verdict::LeftOver,
            None => return Verdict::Keep,
        }
        let is_named = || mutant!(O07, self.schedule.names(metadata, place, name), false);
        match self.awaits_first_cut(metadata) || is_named() {
            true => Verdict::Hold(place),
            false => self.of_unnamed(metadata, &name.key(place), Verdict::Hold(place)),
        }
    }

    fn of_unnamed(self, metadata: &Metadata, key: &str, held: Verdict) -> Verdict {
        match self.successors(metadata, key) {
            all if all.checks.iter().any(|check| self.losses().has(check.object)) => held,
            all if all.overlaps_gap => Verdict::LeftOver,
            all => Verdict::Garbage(all),
        }
    }
}
