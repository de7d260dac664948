//! The chunks that the committed manifests list. Only those that a commit changes are looked up.

use crate::check::TIERS;
use crate::failure::Failure;
use crate::world::store::Store;
use sordini_btree::BTreeMap;
use sordini_core::metadata::remote::Chunk;
use sordini_core::metadata::{Metadata, PartitionId};

/// One commit in so many has all chunks looked up, in case an object was overwritten.
const FULL_CHECK_COMMITS: u64 = 32;

/// The manifests at the last check.
#[derive(Clone, Debug, Default)]
pub(in crate::world) struct Listing {
    chunks: BTreeMap<PartitionId, Vec<Chunk>>,
    commits: u64,
}

impl Listing {
    /// The chunks and gaps that end after an offset.
    pub fn chunks_from(&self, place: PartitionId, offset: u64) -> &[Chunk] {
        let all = self.chunks.get(&place).map_or(&[][..], Vec::as_slice);
        &all[all.partition_point(|chunk| chunk.next.0 <= offset)..]
    }
}

impl Store {
    /// Updates [`Store::listed`], and checks that the bucket has the new chunks.
    pub(super) fn follow_manifests(&mut self, metadata: &Metadata) -> Result<(), Failure> {
        self.listing.commits += 1;
        let checks_all = self.listing.commits.is_multiple_of(FULL_CHECK_COMMITS);
        let deleted = self.listing.chunks.extract_if(.., |at, _| metadata.manifest(*at).is_none());
        for (place, chunks) in deleted {
            chunks.iter().for_each(|chunk| _ = self.listed.1.remove(&chunk.name.key(place)));
        }
        for (place, manifest) in metadata.manifests() {
            let (old, new) = (self.listing.chunks.entry(place).or_default(), &manifest.chunks);
            if !checks_all && old.iter().eq(new.iter()) {
                continue;
            }
            let old = std::mem::replace(old, new.to_vec());
            for chunk in old.iter().filter(|chunk| stored_as(new, chunk).is_none()) {
                self.listed.1.remove(&chunk.name.key(place));
            }
            let is_due = |chunk: &&Chunk| checks_all || stored_as(&old, chunk) != Some(*chunk);
            for chunk in new.iter().filter(|chunk| chunk.bytes > 0).filter(is_due) {
                self.list(place, chunk)?;
            }
        }
        Ok(())
    }

    fn list(&mut self, place: PartitionId, chunk: &Chunk) -> Result<(), Failure> {
        let (key, size) = (chunk.name.key(place), chunk.bytes + u64::from(chunk.footer_bytes));
        if self.stored(&key).map(|object| object.len() as u64) != Some(size) {
            return Err(Failure::new(TIERS, format!("{key} is listed, but not stored")));
        }
        if !self.listed.1.contains(&key) {
            if !(self.is_skipping && self.losses.covers(place, chunk.name.base.0..chunk.next.0)) {
                self.uploads.check_added(place, chunk.name)?;
            }
            self.ever_listed.insert(key.clone());
            self.listed.1.insert(key);
        }
        Ok(())
    }
}

/// The chunk of the same name, unless it is a gap.
fn stored_as<'a>(chunks: &'a [Chunk], chunk: &Chunk) -> Option<&'a Chunk> {
    let at = chunks.binary_search_by_key(&chunk.name.base, |other| other.name.base).ok()?;
    Some(&chunks[at]).filter(|other| other.name == chunk.name && other.bytes > 0)
}
