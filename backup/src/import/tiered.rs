//! Enters what a restored directory has in the object store.

use super::log::{Job, Moved};
use crate::bucket::claim::{self, Access};
use crate::host::Host;
use anyhow::Result;
use sordini_core::metadata::Metadata;
use sordini_core::metadata::remote::{Owner, offline};

/// The claim comes last, so that a restore that fails before leaves the store as it was.
pub fn enter(
    host: &dyn Host,
    metadata: &mut Metadata,
    (owner, access): (Owner, Access),
    (jobs, moved): (&[Job<'_>], &[Moved]),
    notes: &mut Vec<String>,
) -> Result<()> {
    offline::set_owner(metadata, owner);
    for (job, moved) in jobs.iter().zip(moved) {
        let (Job { name, index, .. }, manifest) = (job, &job.from.tiered);
        match manifest.chunks.is_empty() {
            true => {}
            false if moved.log.start <= manifest.end => {
                offline::adopt_manifest(metadata, (job.topic, *index as i32), manifest.clone());
            }
            false => notes.push(format!(
                "LOST: the tiered records of {name}-{index}, which end at offset {}, since its \
                 log only continues at {}",
                manifest.end, moved.log.start
            )),
        }
    }
    if access == Access::ReadOnly { Ok(()) } else { claim::write(host, owner) }
}
