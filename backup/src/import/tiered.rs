//! Enters what a restored directory has in the object store.

use super::log::{Job, Moved};
use crate::bucket::claim::Succession;
use crate::host::Host;
use anyhow::Result;
use sordini_core::metadata::Metadata;
use sordini_core::metadata::remote::{Chunk, ChunkName, offline};
use sordini_mutant::mutant;

/// The claim comes last, so that a restore that fails before leaves the store as it was.
pub fn enter(
    host: &dyn Host,
    metadata: &mut Metadata,
    store: &Succession,
    (jobs, moved): (&[Job<'_>], &[Moved]),
    notes: &mut Vec<String>,
) -> Result<()> {
    offline::set_owner(metadata, store.owner);
    for (job, Moved { log, .. }) in jobs.iter().zip(moved) {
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
