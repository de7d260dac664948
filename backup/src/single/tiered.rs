//! A broker can start from a backup, so the backup must not have the source's claim on the store.

use crate::bucket::claim::detached;
use crate::host::Host;
use crate::resting::metadata_of;
use anyhow::Result;
use sordini_core::metadata::remote::offline;
use sordini_core::metadata::{Committed, MetadataRecord};
use sordini_log::checkpoint::Checkpoint;
use sordini_log::format::section;

/// Replaces the claim, and warns that the backup lacks the tiered records.
pub fn detach(host: &dyn Host, checkpoint: &mut Checkpoint) -> Result<()> {
    let metadata = metadata_of(checkpoint)?;
    let Some(owner) = metadata.store_owner() else { return Ok(()) };
    let owner = detached(host, owner)?;
    for saved in checkpoint.sections.iter_mut().filter(|saved| saved.name == section::METADATA) {
        let old = Committed::load(saved.version, &saved.bytes)?;
        let mut state = old.state().clone();
        offline::set_owner(&mut state, owner);
        let mut new = Committed::new(state);
        for (at, record) in old.tail() {
            let is_claim = matches!(record, MetadataRecord::StoreClaimed { .. });
            new.drafted(
                *at,
                if is_claim { MetadataRecord::StoreClaimed { owner } } else { record.clone() },
            );
        }
        *saved = new.section();
    }
    let bytes: u64 = metadata.manifests().map(|(_, manifest)| manifest.bytes()).sum();
    if bytes > 0 {
        host.warn(&format!(
            "sordini: the backup only refers to the {} in the object store, which expire there. \
             Use --broker to copy them too",
            host.show_size(bytes)
        ));
    }
    Ok(())
}
