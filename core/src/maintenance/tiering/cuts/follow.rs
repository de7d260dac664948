//! A read-only copy follows the merges and repairs of the cluster that owns the store.
//!
//! That cluster deletes the chunks that it has replaced. A leader that misses one reads the newest
//! recovery point, and takes over the replacements whose leader epochs prove the same records.

use super::catalog::Loading;
use super::writer::SLICE_BYTES;
use crate::context::Context;
use crate::metadata::remote::{Change, Chunk, CutHeader, CutId, Manifest, POINT_PREFIX};
use crate::metadata::{FeatureLevel, PartitionId};
use crate::replicas::Replicas;
use crate::replicas::remote::Purpose;
use crate::seam::store::{StoreOk, StoreRequest, StoreResult};
use sordini_btree::BTreeMap;
use sordini_log::Mono;

/// The longest time between two searches while reads keep failing, ms.
const SEARCH_MS_MAX: u64 = 5000;

/// See the module.
#[derive(Clone, Debug, Default)]
pub(crate) struct Follower {
    running: Option<Step>,
    next_search: Mono,
    /// The point whose replacements are known.
    followed: Option<CutId>,
    /// Those that are not committed yet, last first.
    replacements: BTreeMap<PartitionId, Vec<Chunk>>,
}

#[derive(Clone, Debug)]
enum Step {
    /// With the newest point so far.
    List(Option<CutId>),
    Header,
    Index(Box<Loading>),
}

impl Follower {
    /// A client's read has found no object.
    pub fn on_missing(&mut self, replicas: &mut Replicas, cx: &Context<'_, '_>) {
        let settings = &cx.local.config.remote;
        if settings.is_read_only
            && self.running.is_none()
            && self.next_search <= cx.now()
            && replicas.metadata.feature_level() >= FeatureLevel::STORE_REPAIR
        {
            self.next_search = cx.now().after_ms(settings.interval_ms.min(SEARCH_MS_MAX));
            self.send(replicas, Step::List(None), list(None));
        }
    }

    /// After any failure, the next missing object begins again.
    pub fn on_store(&mut self, replicas: &mut Replicas, result: StoreResult) {
        let claim = replicas.metadata.store_owner().unwrap_or_default().number;
        match (self.running.take(), result) {
            (Some(Step::List(newest)), Ok(StoreOk::Keys { mut keys, has_more })) => {
                // After a take-over, equal epochs no longer prove equal records.
                let own = keys.iter().map(|key| CutId::parse(key).filter(|id| id.owner == claim));
                match own.fold(newest, Option::max) {
                    newest if has_more => self.send(replicas, Step::List(newest), list(keys.pop())),
                    Some(id) if Some(id) != self.followed => {
                        let get = StoreRequest::Get { key: id.key(), at: 0, len: CutHeader::BYTES };
                        self.send(replicas, Step::Header, get);
                    }
                    _ => {}
                }
            }
            (Some(Step::Header), Ok(StoreOk::Bytes(bytes))) => {
                if let Some(header) = CutHeader::decode(&bytes) {
                    self.proceed(replicas, Loading { header, ..Loading::default() }.into());
                }
            }
            (Some(Step::Index(mut loading)), Ok(StoreOk::Bytes(bytes))) => {
                loading.take(&bytes).then(|| self.proceed(replicas, loading));
            }
            _ => {}
        }
    }

    /// Adds a replacement that no recovery point has to name, since its contents were compared.
    pub fn adopt(&mut self, place: PartitionId, chunk: Chunk) {
        self.replacements.entry(place).or_default().push(chunk);
    }

    /// The next replacement for a manifest that this node has claimed.
    pub fn next_change(&mut self, place: PartitionId, manifest: &Manifest) -> Option<Change> {
        let chunks = self.replacements.get_mut(&place)?;
        while chunks.pop_if(|chunk| !replaces(chunk, manifest)).is_some() {}
        let change = chunks.last().map(|chunk| Change::Replace { chunk: *chunk });
        if change.is_none() {
            self.replacements.remove(&place);
        }
        change
    }

    fn proceed(&mut self, replicas: &mut Replicas, loading: Box<Loading>) {
        let Loading { header, read, .. } = *loading;
        if read.0 < header.index.0 {
            let (at, len) = (read.0, (header.index.0 - read.0).min(SLICE_BYTES as u64));
            let get = StoreRequest::Get { key: header.id.key(), at: CutHeader::BYTES + at, len };
            return self.send(replicas, Step::Index(loading), get);
        } else if read != header.index {
            return;
        }
        self.followed = Some(header.id);
        for (place, entry) in &loading.index {
            let Some(own) = replicas.metadata.manifest(*place) else { continue };
            let chunks = replacements(own, &entry.manifest);
            if let Some(partition) = replicas.metadata.partition_at(*place)
                && !chunks.is_empty()
            {
                replicas.tiered_changes.insert(partition.log);
                self.replacements.entry(*place).or_default().extend(chunks);
            }
        }
    }

    fn send(&mut self, replicas: &mut Replicas, step: Step, request: StoreRequest) {
        self.running = Some(step);
        replicas.store_tasks.submit(request, Purpose::Follow);
    }

    pub fn invariants(&self, pending: &[Purpose]) {
        let count = pending.iter().filter(|one| matches!(one, Purpose::Follow)).count();
        assert_eq!(count, usize::from(self.running.is_some()), "the requests of a search");
    }
}

fn list(after: Option<String>) -> StoreRequest {
    StoreRequest::List { prefix: POINT_PREFIX.into(), after }
}

/// The source's chunks that are later versions of the copy's, last first.
fn replacements(own: &Manifest, source: &Manifest) -> Vec<Chunk> {
    let cut_off = source.objects().map(|chunk| Chunk { next: chunk.next.min(own.end), ..*chunk });
    let is_same_log = |chunk: &Chunk| {
        let epoch = own.epochs.epoch_of(chunk.next.0 - 1);
        epoch.is_some() && epoch == source.epochs.epoch_of(chunk.next.0 - 1)
    };
    let mut all =
        Vec::from_iter(cut_off.filter(|chunk| replaces(chunk, own) && is_same_log(chunk)));
    all.reverse();
    all
}

/// Whether a chunk fits in the place of older ones. A gap stays, since its transactions are settled.
fn replaces(chunk: &Chunk, manifest: &Manifest) -> bool {
    let from = chunk.name.base.max(manifest.start);
    let later = manifest.chunks_from(from);
    let old = &later[..later.partition_point(|old| old.next <= chunk.next)];
    let age = |chunk: &Chunk| (chunk.name.owner, chunk.name.seen);
    from < chunk.next
        && old.last().is_some_and(|last| last.next == chunk.next)
        && old.iter().all(|old| !old.is_gap() && age(old) < age(chunk))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metadata::remote::ChunkName;
    use sordini_log::Offset;

    /// Chunks between these offsets, all of one epoch.
    fn manifest(offsets: &[u64], seen: u64, epoch: u32) -> Manifest {
        let chunk = |ends: &[u64]| {
            let name =
                ChunkName { base: Offset(ends[0]), seen: Offset(seen), ..Default::default() };
            Chunk { name, next: Offset(ends[1]), bytes: 1, ..Chunk::default() }
        };
        let (start, end) = (Offset(offsets[0]), Offset(offsets[offsets.len() - 1]));
        let chunks = offsets.windows(2).map(chunk).collect();
        let mut manifest = Manifest { start, end, chunks, ..Manifest::default() };
        manifest.epochs.begin(epoch, 0);
        manifest
    }

    #[test]
    fn only_later_chunks_of_the_same_log_are_taken_and_no_later_records() {
        let mut own = manifest(&[2, 4, 6, 8, 10], 1, 3);
        let ranges = |own: &Manifest, source: &Manifest| {
            Vec::from_iter(replacements(own, source).iter().map(|c| c.name.base.0..c.next.0))
        };
        let merged = manifest(&[0, 6, 20, 30], 2, 3);
        assert_eq!(ranges(&own, &merged), [6..10, 0..6]);
        assert_eq!(ranges(&own, &own), []);
        assert_eq!(ranges(&own, &manifest(&[0, 6, 20], 2, 4)), [], "another history");
        assert_eq!(ranges(&own, &manifest(&[0, 6, 20], 0, 3)), [], "an older point");
        own.skip(Offset(4));
        assert_eq!(ranges(&own, &merged).last(), Some(&(6..10)));
    }
}
