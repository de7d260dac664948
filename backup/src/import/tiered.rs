//! Enters what a restored directory has in the object store.

use super::log::{Job, Moved};
use crate::bucket::claim::Succession;
use crate::host::Host;
use anyhow::Result;
use sordini_core::metadata::Metadata;
use sordini_core::metadata::remote::{Chunk, ChunkName, PendingMarker, offline};
use sordini_core::partition::marker_of;
use sordini_mutant::mutant;
use sordini_wire::batch::{Batch, Marker};
use std::collections::BTreeMap;

/// Each producer's first marker in a local log, unless its records provably begin there.
///
/// A manifest that is cut back to the local start no longer knows which transactions are open at
/// its end. These include them all, and a marker that ends no transaction changes nothing.
#[derive(Default)]
pub struct FirstMarkers(BTreeMap<i64, First>);

enum First {
    Awaited,
    Found(PendingMarker),
    Unneeded,
}

impl FirstMarkers {
    /// Takes the next batch of the log. Only a marker needs more than its header.
    pub fn see(&mut self, batch: &Batch) {
        if !batch.attributes().transactional() {
            return;
        }
        let (producer_id, producer_epoch) = (batch.producer_id(), batch.producer_epoch());
        let marker = marker_of(batch).map(|(marker, _)| marker);
        let begins = marker.is_none() && batch.header().base_sequence() == 0;
        let first = if begins { First::Unneeded } else { First::Awaited };
        if let (first @ First::Awaited, Some(marker)) =
            (self.0.entry(producer_id).or_insert(first), marker)
        {
            let is_aborted = marker == Marker::Abort;
            *first = First::Found(PendingMarker {
                producer_id,
                producer_epoch,
                is_aborted,
                is_open: false,
            });
        }
    }

    fn found(&self) -> impl Iterator<Item = PendingMarker> {
        self.0.values().filter_map(|first| match first {
            First::Found(marker) => Some(*marker),
            First::Awaited | First::Unneeded => None,
        })
    }
}

/// The claim comes last, so that a restore that fails before leaves the store as it was.
pub fn enter(
    host: &dyn Host,
    metadata: &mut Metadata,
    store: &Succession,
    (jobs, moved): (&[Job<'_>], &[Moved]),
    notes: &mut Vec<String>,
) -> Result<()> {
    offline::set_owner(metadata, store.owner);
    for (job, Moved { log, markers, .. }) in jobs.iter().zip(moved) {
        let mut manifest = job.from.tiered.clone();
        let Some(last) = manifest.chunks.last().copied() else { continue };
        if mutant!(O40, false, log.start > manifest.end) {
            continue;
        }
        // A broker would take the chunks before a later local start for deleted.
        if log.start > manifest.end {
            let name = ChunkName { base: manifest.end, ..last.name };
            manifest.chunks.push(Chunk { name, next: log.start, ..last.gap() });
            manifest.end = log.start;
        }
        if manifest.markers.is_empty() {
            manifest.markers.extend(markers.iter().flat_map(FirstMarkers::found));
        }
        offline::adopt_manifest(metadata, (job.topic, job.index as i32), manifest);
    }
    if metadata.manifests().any(|(_, manifest)| manifest.gaps().next().is_some()) {
        notes.push(
            "consumers pass over the gaps among the tiered records. Gaps need feature level 4, \
             which the result has, so it cannot run on an earlier release"
                .into(),
        );
    }
    store.claim(host)
}
