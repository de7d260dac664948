//! Finds the records of a lost chunk by their offsets, in objects that no manifest lists.
//!
//! | who | finds | and then |
//! |---|---|---|
//! | the controller | all its batches | writes the same bytes to the same key, so no metadata change |
//! | the controller | some of its parts | keeps them as *remnants*, which `sordini store skip` lists again |
//! | a leader of a read-only copy | a chunk that contains it | lists that one instead |

mod search;
mod skip;

pub(crate) use skip::{Attempt, Remains, Skipper};

use super::scrub::Losses;
use super::{Tiering, Warning};
use crate::base::store_status::UNSAFE_SKIP;
use crate::chunk::{self, Unlisted};
use crate::context::Context;
use crate::metadata::remote::{Chunk, ChunkId, ChunkName, Manifest};
use crate::metadata::{FeatureLevel, Metadata};
use crate::replicas::Replicas;
use crate::replicas::remote::Purpose;
use crate::seam::store::{StoreRequest, StoreResult};
use search::Search;
use sordini_btree::BTreeMap;
use sordini_log::{LogId, Mono, Offset};

/// The result of a search counts for so many task intervals, and for at least so many ms.
const VALID: (u64, u64) = (10, 2000);

/// The searches of a node, one at a time.
#[derive(Clone, Debug, Default)]
pub(super) struct Salvage {
    running: Option<Step>,
    outcomes: BTreeMap<ChunkId, Outcome>,
    /// The chunk for which an operator waits.
    urgent: Option<ChunkId>,
    plans: skip::Plans,
    /// When the next search may begin, and when the next that repeats an earlier one.
    due: Mono,
    repeat_due: Mono,
    warning: Warning,
}

#[derive(Clone, Debug)]
enum Step {
    Search(Box<Search>),
    Put(ChunkId, Outcome),
    /// A search whose result would be outdated.
    Abandoned,
}

#[derive(Clone, Debug)]
struct Outcome {
    valid_until: Mono,
    /// Where the lost chunk ended. It shrinks if its last records are uploaded again.
    end: Offset,
    /// By base offset, the longest first. They may overlap.
    remnants: Vec<Chunk>,
    /// Why the store may have more records than the remnants.
    doubt: Option<String>,
    is_rebuilt: bool,
}

impl Salvage {
    /// End of a turn of a controller that owns the store. The scrub's rounds provide the turns.
    pub fn advance(&mut self, replicas: &mut Replicas, cx: &Context<'_, '_>, losses: &Losses) {
        let now = cx.now();
        if self.running.is_some() || now < self.due && self.urgent.is_none() {
            return;
        }
        self.due = now.after_ms(cx.local.config.remote.interval_ms);
        self.outcomes.retain(|id, old| now < old.valid_until || losses.has_key(&id.1.key(id.0)));
        let searched = |id: &ChunkId| self.outcomes.get(id).map(|old| old.valid_until);
        let next = losses.unrepairable().min_by_key(searched);
        let next = next.filter(|id| searched(id).is_none() || self.repeat_due <= now);
        if let Some(id) = self.urgent.take().or(next) {
            self.repeat_due = valid_until(cx);
            self.begin(replicas, id, true);
        }
    }

    /// A client's read has found no object.
    pub fn on_missing(
        &mut self,
        replicas: &mut Replicas,
        cx: &Context<'_, '_>,
        log: LogId,
        name: ChunkName,
    ) {
        let partition = replicas.partitions.get(&log).filter(|partition| partition.has_claimed());
        if let Some(id) = partition.map(|partition| (partition.place(), name))
            && cx.local.config.remote.is_read_only
            && replicas.metadata.feature_level() >= FeatureLevel::STORE_REPAIR
            && self.running.is_none()
        {
            self.outcomes.retain(|_, old| cx.now() < old.valid_until);
            if !self.outcomes.contains_key(&id) {
                self.begin(replicas, id, false);
            }
        }
    }

    /// What the last search adds to the finding of a lost chunk. `sordini store skip` parses it.
    pub fn describe(&self, metadata: &Metadata, id: ChunkId) -> String {
        let (Some((manifest, lost)), Some(outcome)) =
            (listed(metadata, id), self.outcomes.get(&id))
        else {
            return String::new();
        };
        let pieces = patch(manifest, lost, &outcome.remnants).into_iter().filter(|c| !c.is_gap());
        let left: u64 =
            pieces.map(|chunk| chunk.next.0 - chunk.name.base.max(manifest.start).0).sum();
        let mut text = String::new();
        if left > 0 {
            text += &format!("; older chunks have {left} of its offsets, which a skip keeps");
        }
        if let Some(doubt) = &outcome.doubt {
            text += &format!("; {doubt}, so {UNSAFE_SKIP}");
        }
        text
    }

    /// Has a chunk searched for anew, whatever was found or is being found.
    fn restart(&mut self, id: ChunkId, now: Mono) {
        if let Some(outcome) = self.outcomes.get_mut(&id) {
            outcome.valid_until = now;
        }
        if matches!(&self.running, Some(Step::Search(own)) if (own.place, own.lost.name) == id) {
            self.running = Some(Step::Abandoned);
        }
        self.urgent = Some(id);
    }

    fn begin(&mut self, replicas: &mut Replicas, id: ChunkId, wants_tails: bool) {
        let Some((manifest, lost)) = listed(&replicas.metadata, id) else { return };
        let search = Search::new(id.0, manifest, lost, wants_tails);
        let request = search.request().expect("it begins with a listing");
        self.send(replicas, Step::Search(search.into()), request);
    }

    fn send(&mut self, replicas: &mut Replicas, step: Step, request: StoreRequest) {
        self.running = Some(step);
        replicas.store_tasks.submit(request, Purpose::Salvage);
    }

    fn finish(&mut self, id: ChunkId, outcome: Outcome) {
        self.outcomes.insert(id, outcome);
        self.urgent.take_if(|urgent| *urgent == id);
        self.due = Mono(0);
    }

    pub fn invariants(&self, pending: &[Purpose]) {
        let count = pending.iter().filter(|one| matches!(one, Purpose::Salvage)).count();
        assert_eq!(count, usize::from(self.running.is_some()), "the requests of a salvage");
    }
}

impl Tiering {
    /// A request of a search has completed.
    pub(super) fn on_salvage(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        result: StoreResult,
    ) {
        let own = &mut self.salvage;
        match own.running.take().expect("it has sent the request") {
            Step::Search(mut search) => {
                let id = (search.place, search.lost.name);
                let Some((manifest, _)) = listed(&replicas.metadata, id) else { return };
                match search.on_store(manifest, result).map(|()| search.request()) {
                    Ok(Some(request)) => own.send(replicas, Step::Search(search), request),
                    Ok(None) => self.conclude(replicas, cx, *search),
                    Err(search::Inconclusive) => {}
                }
            }
            Step::Abandoned => {}
            Step::Put(id, outcome) => {
                let key = id.1.key(id.0);
                let what = match result {
                    Ok(_) => format!("{key} was rebuilt from older objects"),
                    Err(error) => format!("cannot write {key} again, and will retry: {error}"),
                };
                own.warning.report(cx.turn, &what);
                own.finish(id, outcome);
                if let Some(scrub) = self.cuts.scrub_mut() {
                    scrub.recheck(&key);
                }
            }
        }
    }

    fn conclude(&mut self, replicas: &mut Replicas, cx: &Context<'_, '_>, mut search: Search) {
        let (metadata, block_bytes) = (&replicas.metadata, cx.local.limits.chunk_block_bytes);
        let id @ (place, name) = (search.place, search.lost.name);
        let (manifest, lost) = listed(metadata, id).expect("the caller has checked that");
        let mut outcome = Outcome {
            valid_until: valid_until(cx),
            end: lost.next,
            remnants: Vec::new(),
            doubt: None,
            is_rebuilt: false,
        };
        if cx.local.config.remote.is_read_only {
            let all = search.chunks.iter().filter_map(|one| one.replacement(manifest, block_bytes));
            let all = all.filter(|new| new.name.base <= name.base && lost.next <= new.next);
            if let Some(newest) = all.max_by_key(|new| (new.name.owner, new.name.seen)) {
                self.follower.adopt(place, newest);
                replicas.tiered_changes.extend(metadata.partition_at(place).map(|one| one.log));
            }
            return self.salvage.finish(id, outcome);
        }
        // Where a chunk was truncated, the one that begins there has the log's records.
        search
            .chunks
            .sort_by_key(|one| (one.chunk.name.owner, one.chunk.name.base, one.chunk.name.seen));
        let chunks = Vec::from_iter(&search.chunks);
        let body = chunk::rebuild(&lost, &chunks, block_bytes).or_else(|| {
            let all = search.tails.iter().rev().chain(&search.chunks);
            chunk::rebuild(&lost, &Vec::from_iter(all), block_bytes)
        });
        outcome.remnants.extend(chunks.iter().filter_map(|one| remnant(metadata, id, one)));
        if search.is_partial {
            outcome.doubt = Some("too many older objects may have its records to read all".into());
        }
        if let Some(key) = search.unread.first() {
            outcome.doubt = Some(format!("{key} may have some of its records, but cannot be read"));
            // An operator may be confirming a skip that was planned with the last result.
            let known = self.salvage.outcomes.get(&id).into_iter().flat_map(|old| &old.remnants);
            outcome.remnants.extend(known.filter(|c| search.unread.contains(&c.name.key(place))));
        }
        outcome.remnants.sort_by_key(|chunk| (chunk.name.base, std::cmp::Reverse(chunk.next)));
        if body.is_some() {
            outcome.doubt = Some("older objects have all its records".into());
        }
        match body.filter(|_| self.owns_store(replicas, cx.now())) {
            Some(body) => {
                let step = Step::Put(id, Outcome { is_rebuilt: true, ..outcome });
                self.salvage.send(replicas, step, StoreRequest::Put { key: name.key(place), body });
            }
            None => self.salvage.finish(id, outcome),
        }
    }
}

/// The remnants and gaps that take the place of a lost chunk, in order.
pub(super) fn patch(manifest: &Manifest, lost: Chunk, remnants: &[Chunk]) -> Vec<Chunk> {
    let gap = |base, next| Chunk { name: ChunkName { base, ..lost.name }, next, ..lost.gap() };
    let (mut pieces, mut at) = (Vec::new(), lost.name.base);
    for remnant in remnants.iter().filter(|one| manifest.start < one.next && one.next <= lost.next)
    {
        let base = remnant.name.base;
        if at <= base {
            pieces.extend((at.max(manifest.start) < base).then(|| gap(at, base)));
            pieces.push(*remnant);
            at = remnant.next;
        }
    }
    pieces.extend((at < lost.next).then(|| gap(at, lost.next)));
    pieces
}

/// The entry for a part of a lost chunk. Within one claim, equal leader epochs prove equal records.
fn remnant(metadata: &Metadata, id: ChunkId, found: &Unlisted) -> Option<Chunk> {
    let ((manifest, lost), owner, name) =
        (listed(metadata, id)?, metadata.store_owner()?, found.chunk.name);
    let last = found.batches.iter().rfind(|batch| batch.next_offset() <= lost.next.wire())?;
    let (next, epoch) = (Offset(last.next_offset() as u64), last.header().partition_leader_epoch());
    let is_same_log = name.owner == lost.name.owner
        && owner.has_written(name) == owner.has_written(lost.name)
        && manifest.epochs.epoch_of(next.0.checked_sub(1)?) == Some(u32::try_from(epoch).ok()?);
    let chunk = Chunk { next, appended_ms: lost.appended_ms, ..found.chunk };
    (is_same_log && name.base < next).then_some(chunk)
}

fn listed(metadata: &Metadata, (place, name): ChunkId) -> Option<(&Manifest, Chunk)> {
    let manifest = metadata.manifest(place)?;
    Some((manifest, *manifest.object(name)?))
}

fn valid_until(cx: &Context<'_, '_>) -> Mono {
    cx.now().after_ms((VALID.0 * cx.local.config.remote.interval_ms).max(VALID.1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_offsets_without_a_remnant_become_gaps() {
        let chunk = |(base, next)| {
            let name = ChunkName { base: Offset(base), ..ChunkName::default() };
            Chunk { name, next: Offset(next), bytes: 1, ..Chunk::default() }
        };
        let remnants = [(5, 12), (12, 15), (12, 13), (14, 16), (17, 19)].map(chunk);
        let pieces = |start, remnants: &[Chunk]| {
            let manifest = Manifest { start: Offset(start), ..Manifest::default() };
            let show =
                |c: &Chunk| format!("{}{}", if c.is_gap() { "-" } else { "+" }, c.name.base.0);
            Vec::from_iter(patch(&manifest, chunk((10, 20)), remnants).iter().map(show)).join(" ")
        };
        assert_eq!(pieces(0, &[]), "-10");
        assert_eq!(pieces(0, &remnants), "-10 +12 -15 +17 -19");
        assert_eq!(pieces(18, &remnants), "+17 -19");
    }
}
