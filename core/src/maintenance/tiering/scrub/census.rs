//! A listing of all chunks, or of all objects of cuts, and what it lacks.

use super::View;
use super::check::Object;
use super::rotation::is_older;
use crate::metadata::PartitionId;
use crate::metadata::remote::{CHUNK_PREFIX, CUT_PREFIX, Chunk, ChunkName, CutId};
use crate::seam::store::StoreRequest;
use sordini_btree::BTreeSet;
use sordini_log::Offset;

/// See the module.
#[derive(Clone, Debug)]
pub(super) struct Census {
    is_of_cuts: bool,
    /// The end of the metadata when it began. Later chunks may be missing from it.
    began: Offset,
    /// The base offset and random number of each chunk.
    chunks: BTreeSet<(Offset, u64)>,
    points: BTreeSet<CutId>,
    stage: Stage,
}

#[derive(Clone, Debug)]
enum Stage {
    /// The next page begins after this key.
    Ready(Option<String>),
    Listing,
    /// From this partition on.
    Comparing(PartitionId),
    Done,
}

impl Census {
    pub fn new(view: View<'_>, is_of_cuts: bool) -> Census {
        let (began, chunks, points) = (view.metadata.end(), BTreeSet::new(), BTreeSet::new());
        Census { is_of_cuts, began, chunks, points, stage: Stage::Ready(None) }
    }

    pub fn is_comparing(&self) -> bool {
        matches!(self.stage, Stage::Comparing(_))
    }

    pub fn is_done(&self) -> bool {
        matches!(self.stage, Stage::Done)
    }

    /// The request for the next page, unless it is in flight or there is none.
    pub fn request(&mut self) -> Option<StoreRequest> {
        let Stage::Ready(after) = &mut self.stage else { return None };
        let prefix = if self.is_of_cuts { CUT_PREFIX } else { CHUNK_PREFIX };
        let request = StoreRequest::List { prefix: prefix.into(), after: after.take() };
        self.stage = Stage::Listing;
        Some(request)
    }

    pub fn on_page(&mut self, mut keys: Vec<String>, has_more: bool) {
        let parse = if self.is_of_cuts { ChunkName::parse_tail } else { ChunkName::parse };
        let names = keys.iter().filter_map(|key| parse(key));
        self.chunks.extend(names.map(|(_, name)| (name.base, name.attempt)));
        self.points.extend(keys.iter().filter_map(|key| CutId::parse(key)));
        self.stage =
            if has_more { Stage::Ready(keys.pop()) } else { Stage::Comparing(Default::default()) };
    }

    /// The unlisted objects of the next partitions, once the listing is complete.
    pub fn compare(&mut self, view: View<'_>, count: usize) -> Vec<Object> {
        let Stage::Comparing(first) = self.stage else { return Vec::new() };
        let lacks = |chunk: &&Chunk| !self.chunks.contains(&(chunk.name.base, chunk.name.attempt));
        let mut absent = Vec::new();
        let next = if self.is_of_cuts {
            let mut entries = view.index.into_iter().flat_map(|index| index.range(first..));
            for (place, entry) in entries.by_ref().take(count) {
                absent.extend(entry.tail.iter().filter(lacks).map(|c| Object::Tail(*place, *c)));
            }
            entries.next().map(|(place, _)| *place)
        } else {
            let mut manifests = view.metadata.manifests_from(first);
            for (place, manifest) in manifests.by_ref().take(count) {
                let older = manifest.objects().filter(|chunk| is_older(view, chunk, self.began));
                absent.extend(older.filter(lacks).map(|chunk| Object::Chunk(place, *chunk)));
            }
            manifests.next().map(|(place, _)| place)
        };
        let newest =
            view.metadata.kept_cuts().cuts.last().filter(|_| self.is_of_cuts && next.is_none());
        absent.extend(
            newest.filter(|cut| !self.points.contains(&cut.id)).map(|cut| Object::Point(*cut)),
        );
        self.stage = next.map_or(Stage::Done, Stage::Comparing);
        absent
    }
}
