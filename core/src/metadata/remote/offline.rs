//! What offline tools change without a record, in metadata that no log has yet.

use super::{Manifest, Owner};
use crate::metadata::{Metadata, PartitionId};
use sordini_log::Offset;

/// Replaces the claim on the object store.
pub fn set_owner(metadata: &mut Metadata, owner: Owner) {
    metadata.remote.owner = Some(owner);
}

/// Gives a partition the history that it had in another metadata log.
pub fn adopt_manifest(metadata: &mut Metadata, place: PartitionId, manifest: Manifest) {
    metadata.remote.manifests.insert(place, Manifest { changed_at: Offset(0), ..manifest });
}
