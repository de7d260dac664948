//! Copies until the backup has a whole cut, however fast producers write.
//!
//! Compacted partitions go first, under a [`Hold`]. Deletions cannot be held, since disks would
//! fill. Where they overtake the copy, the next pass moves the cut forward. If that pass would be
//! about as long as the last, the writers are too fast for any cut: the backup keeps the one that
//! it has, without the records that the cluster has deleted.

use super::copy::{self, Copy, Destination};
use super::cut::{self, Cut, EARLIEST};
use super::hold::Hold;
use super::nodes::{Key, Nodes};
use super::{aim, clean_point, is_whole};
use crate::Remedy;
use crate::owned;
use crate::text::names;
use anyhow::Result;
use sordini_core::metadata::{Metadata, Resource, is_internal};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// So often the cut may become outdated.
const PASSES_MAX: u32 = 20;
/// So many passes try to escape deletions.
const CHASES_MAX: u32 = 10;
/// After a pass that was this quick, another is worth trying even if it has more to copy.
const QUICK: Duration = Duration::from_secs(2);

type Copies = BTreeMap<Key, Copy>;

/// The partitions that do not have what they had at the cut.
#[derive(Default)]
struct Outdated {
    /// Records or the topic were deleted.
    deleted: BTreeSet<Key>,
    compacted: BTreeSet<Key>,
}

/// A cut, and the hold on compaction for as long as that needs it.
struct Pass {
    cut: Cut,
    hold: Option<Hold>,
}

/// Returns the cut that `copies` then have.
pub fn run(nodes: &mut Nodes<'_>, copies: &mut Copies, place: Destination<'_>) -> Result<Cut> {
    let (mut pass, mut outdated) = (Pass::begin(nodes)?, Outdated::default());
    for number in 0..PASSES_MAX {
        aim(copies, &pass.cut, number == 0);
        owned::note(nodes.host.disk(), place.dir, copies.values().map(|c| c.log.dir_name()))?;
        let (size, begun) = (missing(copies, &pass.cut), nodes.host.elapsed());
        outdated = pass.copy(nodes, copies, place)?;
        if outdated.is_empty() {
            return Ok(pass.cut);
        }
        if !outdated.compacted.is_empty() {
            pass = Pass::begin(nodes)?;
            continue;
        }
        let is_quick = nodes.host.elapsed() - begun < QUICK;
        let next = Pass::begin(nodes)?;
        if number < CHASES_MAX && (is_quick || missing(copies, &next.cut) < size - size / 4) {
            pass = next;
            continue;
        }
        pass.hold = next.hold;
        outdated = pass.skip_deleted(nodes, copies, place, outdated)?;
        if outdated.is_empty() {
            return Ok(pass.cut);
        }
        pass = Pass::begin(nodes)?;
    }
    pass.release(nodes);
    Err(Remedy::SlowCompaction.error(format!(
        "records of {} are deleted or compacted faster than they can be copied: upgrade all \
         nodes and wait for a stable controller, or raise min.compaction.lag.ms",
        partition_names(copies, &(&outdated.deleted | &outdated.compacted))
    )))
}

impl Outdated {
    fn is_empty(&self) -> bool {
        self.deleted.is_empty() && self.compacted.is_empty()
    }
}

impl Pass {
    fn begin(nodes: &mut Nodes<'_>) -> Result<Pass> {
        let hold = Some(Hold::take(nodes)?);
        Ok(Pass { cut: nodes.retry(cut::take)?, hold })
    }

    fn release(&mut self, nodes: &mut Nodes<'_>) {
        if let Some(hold) = self.hold.take() {
            hold.release(nodes);
        }
    }

    /// Copies every partition up to the cut, and finds out which are not whole.
    fn copy(
        &mut self,
        nodes: &mut Nodes<'_>,
        copies: &mut Copies,
        place: Destination<'_>,
    ) -> Result<Outdated> {
        let (compacted, others): (Copies, Copies) = std::mem::take(copies)
            .into_iter()
            .partition(|(key, _)| is_compacted(&self.cut.snapshot.metadata, *key));
        let mut outdated = Outdated::default();
        for mut some in [compacted, others] {
            if !some.is_empty() {
                let metadata = &self.cut.snapshot.metadata;
                copy::run(nodes, metadata, &mut some, place, self.hold.as_ref())?;
                judge(&nodes.retry(Nodes::snapshot)?.metadata, &mut some, &mut outdated);
                copies.append(&mut some);
            }
            if outdated.is_empty() {
                self.release(nodes);
            }
        }
        Ok(outdated)
    }

    /// Completes the cut without the records that the cluster no longer has. Each round raises a
    /// start offset towards the cut, so this ends. Returns what needs another pass all the same.
    fn skip_deleted(
        &mut self,
        nodes: &mut Nodes<'_>,
        copies: &mut Copies,
        place: Destination<'_>,
        mut outdated: Outdated,
    ) -> Result<Outdated> {
        while !outdated.deleted.is_empty() && outdated.compacted.is_empty() {
            let starts = nodes.retry(|nodes| {
                // Only the controller can tell that a topic is deleted.
                let metadata = nodes.snapshot()?.metadata;
                let mut leaders = nodes.all_leaders(&metadata)?;
                leaders.retain(|key, _| outdated.deleted.contains(key));
                nodes.offsets(&metadata, &mut leaders, EARLIEST, |_| true)
            })?;
            for (key, copy) in copies.iter_mut().filter(|(key, _)| outdated.deleted.contains(key)) {
                if !copy.skip_to(starts.get(key).map_or(u64::MAX, |(start, _)| *start)) {
                    return Ok(outdated);
                }
            }
            outdated = self.copy(nodes, copies, place)?;
        }
        Ok(outdated)
    }
}

/// Judges partitions by the metadata from `after` their copy.
fn judge(after: &Metadata, copies: &mut Copies, outdated: &mut Outdated) {
    for (key, copy) in copies {
        let point = clean_point(after, *key);
        if is_whole(copy, point) {
            // A later compaction does not concern it.
            copy.read_from = None;
        } else if copy.is_outdated || point.is_none() {
            outdated.deleted.insert(*key);
        } else {
            outdated.compacted.insert(*key);
        }
    }
}

/// The offsets of a cut that the backup lacks.
fn missing(copies: &Copies, cut: &Cut) -> u64 {
    let lacks = |(key, (end, _)): (&Key, &(u64, i32))| {
        let start = cut.starts.get(key).map_or(0, |(start, _)| *start);
        end.saturating_sub(copies.get(key).map_or(0, |copy| copy.log.end).max(start))
    };
    cut.ends.iter().map(lacks).sum()
}

/// If a broker's default makes a partition compacted, this is known from its first compaction on.
fn is_compacted(metadata: &Metadata, key: Key) -> bool {
    let has_policy = |name: &str| {
        let policy = metadata.configs(&Resource::topic(name)).get("cleanup.policy");
        is_internal(name) || policy.is_some_and(|policy| policy.contains("compact"))
    };
    clean_point(metadata, key).is_some_and(|point| point.through.0 > 0)
        || metadata.topic_by_id(key.0).is_some_and(|topic| has_policy(&topic.name))
}

fn partition_names(copies: &Copies, keys: &BTreeSet<Key>) -> String {
    names(keys.iter().map(|key| format!("{}-{}", copies[key].log.topic, key.1)))
}
