//! The cuts of one controller epoch: when they are taken, which are kept, and what is garbage.
//!
//! A cut names only chunks that a manifest lists at that time, its own, and those of a
//! kept cut. So garbage stays garbage, and a deposed controller's deletions are harmless.

use super::attempt::{Attempt, Earlier, Outcome, Plan, name_of};
use super::catalog::Catalog;
use super::lacking::Base;
use super::{Index, finding};
use crate::base::store_status::{Finding, FindingKind};
use crate::context::Context;
use crate::maintenance::tiering::salvage::Salvage;
use crate::maintenance::tiering::scrub::{Check, Damage, Object, Part, Scrub, View};
use crate::maintenance::tiering::{Output, PROPOSE_AGAIN_MS, Warning};
use crate::metadata::remote::{Chunk, ChunkName, CutHeader, CutId, Heartbeat, KeptCuts, Owner};
use crate::metadata::{Metadata, MetadataRecord, PartitionId};
use crate::peers::frame::{CutBody, CutMessage};
use crate::replicas::Replicas;
use crate::replicas::remote::{CutTask, Purpose};
use crate::seam::store::{StoreRequest, StoreResult};
use sordini_log::{Epoch, Mono, Offset};
use sordini_marks::Mark;

/// The longest pause of commits at first, and after attempts for which that was too short, ms.
const PAUSE_MS: (u64, u64) = (500, 4000);
/// The least and the most time between two heartbeats, ms.
const HEARTBEAT_MS: (u64, u64) = (1000, 30_000);

/// See the module.
#[derive(Clone, Debug)]
pub(crate) struct Schedule {
    pub epoch: Epoch,
    /// How many cuts are kept.
    count: usize,
    /// The number of the running attempt, or of the next.
    number: u64,
    attempt: Option<Attempt>,
    /// The record that ends the attempt, until it is committed.
    proposal: Option<KeptCuts>,
    /// When the next attempt begins, or the proposal is repeated.
    due: Mono,
    heartbeat_due: Mono,
    catalog: Catalog,
    pub scrub: Scrub,
    /// Whether the next attempt waits for the scrub to look for the objects of the newest cut.
    has_survey: bool,
    /// While that has lost an object that the next can replace: the time of an older one, ms.
    intact_ms: Option<i64>,
    /// The coordinators that have made two attempts fail.
    silent: Vec<PartitionId>,
    /// The wall time up to which the newest cut has everything, ms.
    current_ms: i64,
    /// The age of that at some instant, ms.
    age: (Mono, u64),
    /// How many partitions the newest cut lacks.
    stale_count: usize,
    pause_ms: u64,
    holds_compaction: bool,
    has_failed: bool,
    has_released: bool,
    warning: Warning,
    stale_warning: Warning,
}

impl Schedule {
    /// This process has known the newest cut, or that there is none, since `known_since`.
    pub(super) fn new(
        replicas: &Replicas,
        cx: &Context<'_, '_>,
        epoch: Epoch,
        known_since: Mono,
    ) -> Schedule {
        let (newest, wall_ms) = (replicas.metadata.kept_cuts().cuts.last(), cx.turn.now.wall.0);
        let current_ms = newest.map_or(wall_ms, |cut| cut.taken_ms);
        let age_ms = dated_age_ms(&replicas.metadata, wall_ms).max(cx.now().ms_since(known_since));
        Schedule {
            epoch,
            count: cx.local.config.remote.cuts_kept,
            number: (u64::from(epoch.0) << 32).max(newest.map_or(0, |cut| cut.id.number + 1)),
            attempt: None,
            proposal: None,
            due: retry_at(cx),
            heartbeat_due: cx.now(),
            catalog: Catalog::default(),
            scrub: Scrub::new(epoch),
            has_survey: false,
            intact_ms: None,
            silent: Vec::new(),
            current_ms,
            age: (cx.now(), age_ms),
            stale_count: 0,
            pause_ms: PAUSE_MS.0,
            holds_compaction: false,
            has_failed: false,
            has_released: false,
            warning: Warning::default(),
            stale_warning: Warning::default(),
        }
    }

    pub(super) fn deadline(&self) -> Mono {
        let attempt = self.attempt.as_ref().filter(|_| self.proposal.is_none());
        let waits = self.has_survey && self.scrub.is_surveying();
        let own = attempt.map_or((!waits).then_some(self.due), Attempt::deadline);
        own.into_iter().fold(self.heartbeat_due.min(self.scrub.deadline()), Mono::min)
    }

    pub(super) fn age_ms(&self, now: Mono) -> Option<u64> {
        let (at, age_ms) = self.age;
        let damage_ms = self.intact_ms.map_or(0, |ms| self.current_ms.saturating_sub(ms).max(0));
        (self.count > 0).then(|| age_ms + damage_ms as u64 + now.0.saturating_sub(at.0) / 1_000_000)
    }

    pub(super) fn findings(&self, metadata: &Metadata, salvage: &Salvage) -> Vec<Finding> {
        let index = self.catalog.newest(metadata);
        let stale =
            index.into_iter().flat_map(|index| index.iter()).filter_map(|(place, entry)| {
                let (cause, end) = (entry.stale?.cause, entry.position.end);
                finding(metadata, FindingKind::StalePartition, *place, end..end, cause.to_string())
            });
        let remains = |id| salvage.describe(metadata, id);
        stale.chain(self.scrub.losses.findings(View { metadata, index }, &remains)).collect()
    }

    /// Whether the index of the newest intact cut has not been read yet.
    pub fn awaits_index(&self, metadata: &Metadata) -> bool {
        self.catalog.base(metadata).is_some_and(|cut| self.catalog.get(cut.id).is_none())
    }

    pub(super) fn holds_compaction(&self, place: PartitionId) -> bool {
        self.holds_compaction
            && self.attempt.as_ref().is_some_and(|a| !a.index.contains_key(&place))
    }

    /// Returns whether objects may have become garbage.
    pub(super) fn flush(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        owner: Option<Owner>,
        out: &mut Vec<Output>,
    ) -> bool {
        // The cluster has moved to another store.
        let claim = replicas.metadata.store_owner().unwrap_or_default().number;
        if self.attempt.take_if(|attempt| attempt.id.owner != claim).is_some() {
            (self.proposal, self.number) = (None, self.number + 1);
        }
        if self.heartbeat_due <= cx.now() {
            self.heartbeat(replicas, cx, owner.is_some());
        }
        let is_due = self.attempt.is_none() && self.proposal.is_none() && self.due <= cx.now();
        let index = self.catalog.newest(&replicas.metadata);
        if is_due && !std::mem::replace(&mut self.has_survey, true) && owner.and(index).is_some() {
            self.scrub.survey(View { metadata: &replicas.metadata, index });
        }
        self.scrub.flush(replicas, cx, index, owner.is_some(), out);
        if is_due && !self.scrub.is_surveying() {
            (self.due, self.has_survey) = (retry_at(cx), false);
            owner.into_iter().for_each(|owner| self.begin(replicas, cx, owner));
        }
        if let (Some(attempt), None) = (&mut self.attempt, &self.proposal) {
            let earlier = earlier(&self.catalog, &self.scrub, attempt);
            if let Some(outcome) = attempt.flush(replicas, cx, earlier, out) {
                self.on_outcome(replicas, cx, outcome);
            }
        }
        if self.proposal.take_if(|kept| kept == replicas.metadata.kept_cuts()).is_some() {
            self.has_released = true;
            self.succeed(replicas, cx);
        } else if let Some(kept) = self.proposal.as_ref().filter(|_| self.due <= cx.now()) {
            out.push(Output::Propose(MetadataRecord::CutsKept { kept: kept.clone() }));
            self.due = cx.now().after_ms(PROPOSE_AGAIN_MS);
        }
        std::mem::take(&mut self.has_released)
    }

    pub(super) fn on_response(
        &mut self,
        replicas: &Replicas,
        cx: &mut Context<'_, '_>,
        response: CutMessage,
    ) {
        if let CutBody::Unrepairable(name) = response.body {
            let view = View { metadata: &replicas.metadata, index: None };
            self.scrub.losses.on_unrepairable(view, cx, name);
            // A node also sends this unasked, when a client's read has failed.
            let mut all = replicas.metadata.manifests();
            if let Some(chunk) = all.find_map(|(at, m)| Some(Object::Chunk(at, *m.object(name)?))) {
                self.scrub.suspect(Check::new(chunk, Part::Whole));
            }
        } else if let Some(attempt) = self.attempt.as_mut().filter(|a| a.id.number == response.cut)
        {
            let earlier = earlier(&self.catalog, &self.scrub, attempt);
            attempt.on_response(replicas, cx, earlier, response);
        }
    }

    pub(super) fn on_scrub(
        &mut self,
        metadata: &Metadata,
        cx: &mut Context<'_, '_>,
        number: u64,
        result: StoreResult,
    ) {
        let view = View { metadata, index: self.catalog.newest(metadata) };
        if self.scrub.on_store(view, cx, number, result) {
            // An object that is back releases those that it has replaced.
            self.has_released = true;
            self.assess_losses(metadata);
        }
    }

    pub(super) fn add_loss(
        &mut self,
        metadata: &Metadata,
        cx: &mut Context<'_, '_>,
        check: Check,
        damage: Damage,
    ) {
        let view = View { metadata, index: self.catalog.newest(metadata) };
        if self.scrub.losses.add(view, cx, (0, check), damage) {
            self.assess_losses(metadata);
        }
    }

    /// Asks for a new cut if the newest has lost an object, and lets the age show that meanwhile.
    fn assess_losses(&mut self, metadata: &Metadata) {
        let (view, losses) =
            (View { metadata, index: self.catalog.newest(metadata) }, &self.scrub.losses);
        if !losses.objects().any(|object| object.is_needed(view) && object.is_replaceable(view)) {
            return self.intact_ms = None;
        }
        if self.intact_ms.is_some() {
            return;
        }
        let is_intact = |cut: &&CutHeader| {
            let index = self.catalog.get(cut.id);
            losses.objects().all(|object| match object {
                Object::Point(header) => header != **cut,
                Object::Tail(place, chunk) => index
                    .is_some_and(|all| all.get(&place).is_none_or(|e| !e.tail.contains(&chunk))),
                Object::Chunk(..) => true,
            })
        };
        let kept = &metadata.kept_cuts().cuts;
        self.intact_ms = kept.iter().rfind(is_intact).or(kept.first()).map(|cut| cut.taken_ms);
        if self.proposal.is_none() {
            self.due = Mono(0);
        }
    }

    pub(super) fn on_store(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        task: CutTask,
        result: StoreResult,
    ) {
        match (task, &mut self.attempt) {
            (CutTask::Index(epoch), _) if epoch == self.epoch => {
                self.catalog.on_store(replicas, cx, epoch, result);
                self.has_released |= !self.catalog.is_loading();
            }
            (CutTask::Object(number), Some(attempt)) if number == self.number => {
                attempt.on_store(result);
            }
            _ => {}
        }
    }

    /// Whether an attempt with this number can no longer become a kept cut.
    pub fn has_ended(&self, number: u64) -> bool {
        number < self.number
    }

    /// Whether a kept or running cut may name a chunk. Only the newest keeps a deleted topic: a
    /// restore could not tell its missing objects from damage.
    pub fn names(&self, metadata: &Metadata, place: PartitionId, name: ChunkName) -> bool {
        // A gap has the name of the chunk that it has replaced.
        let has = |chunks: &[Chunk]| {
            chunks.binary_search_by_key(&name, |c| c.name).is_ok_and(|at| !chunks[at].is_gap())
        };
        let names = |index: &Index| {
            index.get(&place).is_some_and(|entry| has(&entry.manifest.chunks) || has(&entry.tail))
        };
        let count = if metadata.topic_by_id(place.0).is_some() { usize::MAX } else { 1 };
        let mut kept = metadata.kept_cuts().cuts.iter().rev().take(count);
        kept.any(|cut| self.catalog.get(cut.id).is_none_or(names))
            || self.attempt.as_ref().is_some_and(|attempt| names(&attempt.index))
    }

    /// A partition's tail in the newest kept cut.
    pub fn newest_tail(&self, metadata: &Metadata, place: PartitionId) -> &[Chunk] {
        let entry = self.catalog.newest(metadata).and_then(|index| index.get(&place));
        entry.map_or(&[], |entry| &entry.tail)
    }

    /// The end of a tail that no cut names any more, if this controller remembers it.
    pub fn end_of_dropped(&self, place: PartitionId, name: ChunkName) -> Option<Offset> {
        self.catalog.end_of_dropped((place, name))
    }

    fn heartbeat(&mut self, replicas: &mut Replicas, cx: &mut Context<'_, '_>, owns_store: bool) {
        let interval_ms = cx.local.config.remote.interval_ms.clamp(HEARTBEAT_MS.0, HEARTBEAT_MS.1);
        if !owns_store {
            return self.heartbeat_due = cx.now().after_ms(HEARTBEAT_MS.0);
        }
        self.heartbeat_due = cx.now().after_ms(interval_ms);
        self.catalog.load(replicas, cx, self.epoch);
        let cut = replicas.metadata.kept_cuts().cuts.last().copied().unwrap_or_default().id;
        let (written_ms, current_ms) = (cx.turn.now.wall.0, self.current_ms);
        let body = vec![Heartbeat { written_ms, interval_ms, cut, current_ms }.encode()];
        let put = StoreRequest::Put { key: Heartbeat::KEY.into(), body };
        replicas.store_tasks.submit(put, Purpose::Cut(CutTask::Heartbeat));
    }

    fn begin(&mut self, replicas: &mut Replicas, cx: &mut Context<'_, '_>, owner: Owner) {
        let metadata = &replicas.metadata;
        if self.count == 0 {
            let none = KeptCuts { cuts: Vec::new(), seen: metadata.end() };
            self.proposal = (!metadata.kept_cuts().cuts.is_empty()).then_some(none);
        } else if !self.catalog.is_loading() {
            self.assess_losses(metadata);
            let base = self.catalog.base(metadata);
            let plan = Plan {
                id: CutId { owner: owner.number, number: self.number },
                pause_ms: self.pause_ms,
                base: base.map(|header| (header, self.catalog.get(header.id).is_some())),
                is_forced: self.intact_ms.is_some(),
                silent: std::mem::take(&mut self.silent),
            };
            self.attempt = Some(Attempt::new(replicas, cx, plan));
            self.catalog.load(replicas, cx, self.epoch);
        }
    }

    fn on_outcome(&mut self, replicas: &mut Replicas, cx: &mut Context<'_, '_>, outcome: Outcome) {
        let kept = &replicas.metadata.kept_cuts().cuts;
        // It may have uploaded tails before it found that it has nothing new.
        let is_unchanged = matches!(outcome, Outcome::Unchanged);
        self.has_released |=
            is_unchanged && self.attempt.as_ref().is_some_and(|a| !a.index.is_empty());
        let why = match outcome {
            Outcome::Written(header) => {
                self.propose([&kept[..], &[header]].concat());
                return replicas.store.marks().mark(Mark::CutTaken);
            }
            // It counts as a cut. Otherwise an idle cluster would keep expired records for ever.
            Outcome::Unchanged if kept.len() > 1 && self.intact_ms.is_none() => {
                return self.propose(kept[1..].to_vec());
            }
            Outcome::Unchanged => return self.succeed(replicas, cx),
            Outcome::Overtaken => {
                self.pause_ms = (2 * self.pause_ms).min(PAUSE_MS.1);
                "a transaction committed, or its coordinator moved, while offsets were read".into()
            }
            Outcome::Compacted(place) => {
                self.holds_compaction = true;
                format!("{} was compacted meanwhile", name_of(&replicas.metadata, place))
            }
            Outcome::Failed(why) => {
                self.holds_compaction = false;
                why
            }
        };
        // Any failover can spoil one attempt.
        if std::mem::replace(&mut self.has_failed, true) {
            let what = format!("cannot take a recovery point, and will try again: {why}");
            self.warning.report(cx.turn, &what);
            self.silent = self.attempt.take().map(|attempt| attempt.silent).unwrap_or_default();
        }
        (self.attempt, self.due, self.has_released) = (None, retry_at(cx), true);
        self.number += 1;
    }

    fn propose(&mut self, mut cuts: Vec<CutHeader>) {
        cuts.drain(..cuts.len().saturating_sub(self.count));
        let seen = self.attempt.as_ref().expect("it has an outcome").seen;
        (self.proposal, self.due) = (Some(KeptCuts { cuts, seen }), Mono(0));
    }

    fn succeed(&mut self, replicas: &Replicas, cx: &mut Context<'_, '_>) {
        let Some(Attempt { id, index, taken: (at, taken_ms), .. }) = self.attempt.take() else {
            return;
        };
        let metadata = &replicas.metadata;
        let lacks_more = self.report_stale(metadata, cx, &index);
        self.catalog.insert(metadata, id, index);
        (self.current_ms, self.age) = (taken_ms, (at, 0));
        (self.pause_ms, self.holds_compaction, self.has_failed) = (PAUSE_MS.0, false, false);
        self.due = at.after_ms(cx.local.config.remote.cut_interval_ms).max(retry_at(cx));
        self.number += 1;
        self.assess_losses(metadata);
        let has_gap = self.catalog.newest(metadata).is_some_and(has_local_gap);
        // Most causes end within seconds.
        if lacks_more || has_gap || self.intact_ms.is_some() {
            self.due = retry_at(cx);
        }
    }

    /// Warns of what a new cut lacks. Returns whether it has only just begun to lack a partition.
    fn report_stale(
        &mut self,
        metadata: &Metadata,
        cx: &mut Context<'_, '_>,
        index: &Index,
    ) -> bool {
        let stale: Vec<_> =
            index.iter().filter_map(|(at, e)| Some((*at, e.stale?.cause))).collect();
        if let Some((place, cause)) = stale.first() {
            let what = format!(
                "the new recovery point lacks the latest records of {}, because {cause}. A restore \
                 would also abort the transactions that wrote there. Partitions that it lacks: {}; \
                 see `sordini store status`",
                name_of(metadata, *place),
                stale.len()
            );
            self.stale_warning.report(cx.turn, &what);
        }
        let (before, count) = (self.stale_count, stale.len());
        self.stale_count = if index.is_empty() { before } else { count };
        count > before
    }
}

/// The age of the newest cut by wall clocks; without one, that of the oldest chunk. This node's
/// clock may be behind, so it is at least as late as the newest chunk says.
fn dated_age_ms(metadata: &Metadata, wall_ms: i64) -> u64 {
    let ends = || {
        let all = metadata.manifests().flat_map(|(_, m)| [m.chunks.first(), m.chunks.last()]);
        all.flatten().filter(|chunk| !chunk.is_gap()).map(|chunk| chunk.appended_ms)
    };
    let now_ms = ends().fold(wall_ms, i64::max);
    let since_ms =
        metadata.kept_cuts().cuts.last().map(|cut| cut.taken_ms).or_else(|| ends().min());
    since_ms.map_or(0, |since_ms| now_ms.saturating_sub(since_ms).max(0) as u64)
}

fn earlier<'a>(catalog: &'a Catalog, scrub: &'a Scrub, attempt: &Attempt) -> Earlier<'a> {
    let base = |header: CutHeader| {
        Some(Base { index: catalog.get(header.id)?, taken_ms: header.taken_ms })
    };
    Earlier { base: attempt.base.and_then(base), losses: &scrub.losses }
}

/// Whether a cut has a gap that a leader is about to fill from its disk.
fn has_local_gap(index: &Index) -> bool {
    index
        .values()
        .filter(|entry| entry.stale.is_none())
        .any(|entry| entry.manifest.chunks_from(entry.position.start).iter().any(Chunk::is_gap))
}

/// The earliest time for the next attempt.
fn retry_at(cx: &Context<'_, '_>) -> Mono {
    let settings = &cx.local.config.remote;
    cx.now().after_ms(settings.interval_ms.min(settings.cut_interval_ms))
}
