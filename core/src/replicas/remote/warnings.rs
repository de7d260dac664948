//! Warns of failed reads, but not of a chunk that has expired.

use super::cache::Failure;
use crate::context::Local;
use crate::metadata::Metadata;
use crate::replicas::health::Health;
use crate::seam::Fact;
use crate::seam::store::StoreErrorKind;
use sordini_log::Mono;

/// The least time between two warnings, ms.
const WARNING_MS: u64 = 60_000;
/// Within so many ticks a node notices that its metadata lag, or that it was deposed.
const NOTICE_TICKS: u64 = 50;

/// Why a fork misses an object.
const EXPIRED: &str = ". If the cluster that owns the store has merged it, this copy follows. \
                       Otherwise its records have probably expired there: read from a later \
                       offset, or start again from a newer recovery point";

#[derive(Clone, Debug, Default)]
pub(crate) struct ReadWarnings {
    /// With the tick of the failure. Another one is reported when its read is repeated.
    pending: Option<(Failure, u64)>,
    next: Mono,
}

impl ReadWarnings {
    pub(super) fn note(&mut self, failure: Failure, health: &Health) {
        self.pending.get_or_insert((failure, health.ticks()));
    }

    /// A missing chunk is reported only once metadata from after the read still list it.
    pub(super) fn take(
        &mut self,
        local: &Local,
        metadata: &Metadata,
        health: &Health,
        now: Mono,
    ) -> Option<Fact> {
        let (Failure { place, chunk, error }, tick) = self.pending.as_ref()?;
        let (is_missing, is_fork) =
            (error.kind == StoreErrorKind::NotFound, local.config.remote.is_read_only);
        let listed = metadata.manifest(*place).and_then(|m| m.chunks_from(chunk.base).first());
        let is_listed = listed.is_some_and(|listed| listed.name == *chunk && !listed.is_gap());
        let is_current = health.ticks() >= tick + NOTICE_TICKS && health.has_current_metadata();
        if is_listed && is_missing && local.is_clustered() && !is_fork && !is_current {
            return None;
        }
        let hint = if is_missing && is_fork { EXPIRED } else { "" };
        let what = format!("tiered storage: cannot read {}: {error}{hint}", chunk.key(*place));
        self.pending = None;
        (is_listed && self.next <= now).then(|| {
            self.next = now.after_ms(WARNING_MS);
            Fact::Warning(what)
        })
    }
}
