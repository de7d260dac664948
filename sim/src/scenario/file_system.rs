//! File systems: the `[disk]` table of a scenario, and what the swarm draws about them.
//!
//! It has its own RNG stream and comes late in a scenario, so it changes no other draw of a seed.

use super::draft::{Draft, Keys, keys, own, set};
use super::shape::Shape;
use super::stream::Stream;
use super::{BadInput, Params};
use crate::heap::Nanos;
use crate::platter::{FileSystem, Quota};

/// The faults that are drawn here, and not with the others.
pub(super) const DRAWN_HERE: &[&str] =
    &["cleanup_fails", "foreign_files", "hard_links", "no_inodes"];

/// The file systems of a scenario's nodes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FileSystems {
    /// On the nodes below this number, names ignore case.
    pub case_insensitive_nodes: u32,
    /// See [`FileSystem::reclaims`].
    pub reclaims: bool,
    /// The limits of each node's volume.
    pub quota: Quota,
    /// How long a commit batch may wait for that quota, after the first quarter of the span.
    pub journal_wait: Option<Nanos>,
}

impl FileSystems {
    /// That of one node.
    pub fn of(&self, node: u32) -> FileSystem {
        FileSystem { ignores_case: node < self.case_insensitive_nodes, reclaims: self.reclaims }
    }

    /// Reads `[disk]`.
    pub(super) fn read(root: &Params<'_>) -> Result<FileSystems, BadInput> {
        let Some(table) = root.table("disk")? else { return Ok(FileSystems::default()) };
        let nodes = table.number("case_insensitive_nodes", 0..17)?.unwrap_or(0);
        let reclaims = table.flag("reclaims")?.unwrap_or(false);
        let mut quota = Quota::default();
        quota.operations = table.number("operations_per_s", 10..1 << 30)?.unwrap_or(0);
        quota.bytes = table.number("bytes_per_s", 1 << 16..1 << 40)?.unwrap_or(0);
        let journal_wait = table.time("journal_wait")?;
        table.finish()?;
        Ok(FileSystems { case_insensitive_nodes: nodes as u32, reclaims, quota, journal_wait })
    }
}

/// A third of the runs get some of: names that ignore case, topic names at their limits, other
/// programs' files, failing clean-ups, no inodes, a small disk, and a cloud volume.
pub(super) fn draw(seed: u64, draft: &mut Draft, shape: &Shape) {
    let chance = &mut Stream::FileSystem.of(seed);
    if !chance.odds(1, 3) {
        return;
    }
    let (span_s, nodes) = (shape.span_s, *chance.pick(&[0, 1, shape.nodes]));
    set!(draft.disk, case_insensitive_nodes = nodes, reclaims = true);
    if chance.odds(1, 2) {
        let own = keys!(edge_names = true, names = chance.pick(&[2, 3, 5]));
        draft.load("recreate", own.and(keys!(rate = "30/s", timeout = "500ms", backoff = "20ms")));
        // So that the audit sees whether the caches of deleted logs were released.
        draft.storage.fill(keys!(cache_age_ms_max = 1000));
    }
    for kind in DRAWN_HERE {
        if chance.odds(1, 3) {
            let (times, own) = (1 + chance.below(2 + shape.nodes), own(chance, kind));
            let mend = *chance.pick(&["20ms..500ms", "100ms..3s"]);
            draft.fault(kind, times, (0, span_s), mend, own);
        }
    }
    if chance.odds(1, 6) {
        // A small disk, which fills up and is enlarged later.
        let own = keys!(left = chance.pick(&[100_000, 400_000, 2_000_000]));
        let mend = format!("{}ms..{}ms", span_s * 300, span_s * 600);
        draft.fault("disk_full", 1, (0, 1), &mend, own);
    }
    if chance.odds(1, 3) {
        let (operations, mib) = *chance.pick(&[(3000_u64, 125_u64), (3000, 30), (16_000, 125)]);
        set!(draft.disk, operations_per_s = operations, bytes_per_s = mib << 20);
    }
}
