//! The order in which objects are checked. Three classes take turns, so that the few objects which
//! can be uploaded again do not wait for the many which cannot.

use super::View;
use super::check::Object;
use crate::metadata::PartitionId;
use crate::metadata::remote::{Chunk, Manifest};
use sordini_log::Offset;

/// The least rounds between the beginnings of two passes over a class.
const PASS_ROUNDS: u64 = 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Class {
    /// The newest point and its tails.
    Point,
    /// The chunks whose records the replicas still have.
    Local,
    Chunks,
}

const CLASSES: [Class; 3] = [Class::Point, Class::Local, Class::Chunks];

/// See the module.
#[derive(Clone, Debug, Default)]
pub(super) struct Rotation {
    passes: [Pass; CLASSES.len()],
}

#[derive(Clone, Debug, Default)]
struct Pass {
    /// Where it goes on; none between two passes.
    cursor: Option<(PartitionId, Offset)>,
    /// The end of the metadata when it began. It could never catch up with later chunks.
    began: Offset,
    next_round: u64,
}

impl Rotation {
    /// At most `count` objects. It passes over at most `places_max` partitions to find one.
    pub fn next(
        &mut self,
        view: View<'_>,
        round: u64,
        count: usize,
        places_max: usize,
    ) -> Vec<Object> {
        let mut objects = Vec::new();
        for (pass, class) in self.passes.iter_mut().zip(CLASSES) {
            if pass.cursor.is_none() && pass.next_round <= round {
                let (cursor, began) = (Some(Default::default()), view.metadata.end());
                *pass = Pass { cursor, began, next_round: round + PASS_ROUNDS };
                let newest =
                    view.metadata.kept_cuts().cuts.last().filter(|_| class == Class::Point);
                objects.extend(newest.map(|header| Object::Point(*header)));
            }
        }
        for _ in 0..count {
            for (pass, class) in self.passes.iter_mut().zip(CLASSES) {
                if objects.len() < count {
                    objects.extend(pass.next(view, class, places_max));
                }
            }
        }
        objects
    }
}

impl Pass {
    fn next(&mut self, view: View<'_>, class: Class, places_max: usize) -> Option<Object> {
        let (first, from) = self.cursor.take()?;
        let entries = view.index.into_iter().flat_map(|index| index.range(first..));
        let manifests = view.metadata.manifests_from(first);
        let places: Box<dyn Iterator<Item = (PartitionId, &[Chunk])>> = match class {
            Class::Point => Box::new(entries.map(|(place, entry)| (*place, &entry.tail[..]))),
            Class::Local => Box::new(manifests.map(|(place, m)| (place, local(view, place, m)))),
            Class::Chunks => Box::new(manifests.map(|(place, m)| (place, &m.chunks[..]))),
        };
        for (passed, (place, chunks)) in places.enumerate() {
            let from = if place == first { from } else { Offset(0) };
            if passed == places_max {
                self.cursor = Some((place, from));
                return None;
            }
            let rest = &chunks[chunks.partition_point(|chunk| chunk.next <= from)..];
            let is_due = |chunk: &&Chunk| {
                class == Class::Point || !chunk.is_gap() && is_older(view, chunk, self.began)
            };
            if let Some(chunk) = rest.iter().find(is_due) {
                self.cursor = Some((place, chunk.next));
                let object = if class == Class::Point { Object::Tail } else { Object::Chunk };
                return Some(object(place, *chunk));
            }
        }
        None
    }
}

/// The chunks whose records were local at the newest point. Without one, the last is the likeliest.
pub(super) fn local<'a>(view: View<'_>, place: PartitionId, manifest: &'a Manifest) -> &'a [Chunk] {
    let start = view.index.and_then(|index| index.get(&place)).map(|entry| entry.position.start);
    manifest.chunks_from(start.unwrap_or(Offset(manifest.end.0.saturating_sub(1))))
}

/// Whether the upload of a chunk began before the metadata had this end.
pub(super) fn is_older(view: View<'_>, chunk: &Chunk, end: Offset) -> bool {
    chunk.name.seen < end
        || view.metadata.store_owner().is_some_and(|o| o.number != chunk.name.owner)
}
