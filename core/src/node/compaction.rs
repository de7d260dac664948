//! Compaction of the logs that this node has: which comes next, and what it waits for.
//!
//! One log is cleaned at a time. [`Cleaning`] says what it needs; the disk, the workers and the
//! metadata log give it, and between two steps everybody else has their turn. The disk may have to
//! rest in between (`log.cleaner.io.max.bytes.per.second`). How far a log is clean is decided in the
//! metadata log before anything of it changes. Who finds a decision which its files do not show
//! carries it out first, exactly as it was taken: another replica, or a process that has just begun.
//!
//! The partition leader decides ([`decision`]). [`space`] bounds the disk space that is needed.
//!
//! Files may be cleaned as far as the last checkpoint names them, and what is written counts from
//! the next one on. So a checkpoint is asked for when nothing can go on without one.

mod decision;
mod space;

use super::damage::Suspicion;
use super::{Node, Stage, Ticket, TurnContext};
use crate::config::lookup::Lookup;
use crate::metadata::{Compaction, TopicId};
use crate::partition::compaction::{Dirt, Facts, dirt};
use crate::partition::log_config;
use crate::seam::{DiskError, DiskErrorKind, DiskResult, Job};
use sordini_log::clean::{
    Aborted, CleanPoint, Cleaned, Cleaning, NewestOffsets, Output, Plan, Step,
};
use sordini_log::disk::{DiskOk, OpKind};
use sordini_log::segment::Segment;
use sordini_log::span::Spans;
use sordini_log::{Epoch, Generation, LogId, Mono, Now, Offset};
use sordini_mutant::mutant;
use sordini_raft::consensus::ReplicaId;
use space::Pause;
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// How soon the logs are looked at after one that every start reads has grown, ms.
const HURRIED_MS: u64 = 1000;
/// Keys that a replica takes at once to catch up, however small its dedupe buffer is.
const CATCH_UP_KEYS_MIN: usize = 10_000;

/// What is compacted now.
#[derive(Clone, Debug, Default)]
pub struct Compactor {
    work: Option<Work>,
    /// Counts cleanings: what comes back late belongs to none.
    number: u64,
    /// When the logs are looked at next.
    look_at: Option<Mono>,
    logs: BTreeMap<LogId, LogState>,
}

/// What the compactor remembers of a log, in memory only.
#[derive(Clone, Debug, Default)]
struct LogState {
    /// The clean points that other replicas reported last.
    reported: BTreeMap<ReplicaId, CleanPoint>,
    /// The point to which the segments are known to be compacted and no further. An interrupted
    /// cleaning or a repair may leave parts that are ahead of the stored clean point.
    exact: Option<CleanPoint>,
    warned_at: Option<Mono>,
}

/// A cleaning under way.
#[derive(Clone, Debug)]
struct Work {
    log: LogId,
    /// The log's generation and leader epoch when the cleaning began.
    generation: Generation,
    epoch: Epoch,
    pause: Option<Pause>,
    /// Whose the log is.
    partition: (TopicId, i32),
    cleaning: Cleaning,
    /// Operations of the disk that have not come back.
    outstanding: usize,
    /// What was read or written last.
    moved: Moved,
    /// What the disk does when that has taken its time, and when that is.
    held: Option<(Mono, Vec<OpKind>)>,
    /// What was decided already.
    decided: Option<CleanPoint>,
    /// Tombstones from here on stay whatever is decided: something in front of them cannot be read.
    horizon_max: Offset,
    /// How far the log will be clean, and when that was said; what follows waits until the metadata
    /// show it.
    decision: Option<(Offset, Mono)>,
}

/// Bytes that the disk was asked to read or write.
#[derive(Clone, Copy, Debug, Default)]
struct Moved {
    since: Mono,
    bytes: u64,
}

/// What is to be cleaned of a log.
struct Choice {
    log: LogId,
    segments: usize,
    until: Offset,
    decided: Option<CleanPoint>,
}

impl Moved {
    fn new(ops: &[OpKind], since: Mono) -> Moved {
        let bytes = ops.iter().map(|op| match op {
            OpKind::Read { len, .. } => *len,
            OpKind::Write { data, .. } => data.len(),
            _ => 0,
        });
        Moved { since, bytes: bytes.sum() }
    }

    /// When more may follow if so many bytes may be moved in a second. Without any, that is never.
    fn follow_at(self, bytes_per_second: f64) -> Mono {
        let ns = self.bytes as f64 * 1e9 / bytes_per_second;
        Mono(self.since.0.saturating_add(ns as u64))
    }
}

impl Compactor {
    /// Whether it is at work on a log.
    pub fn has(&self, log: LogId) -> bool {
        self.work.as_ref().is_some_and(|work| work.log == log)
    }

    /// Some segments of a log were replaced, and not by a complete cleaning.
    pub fn partly_rewritten(&mut self, log: LogId) {
        self.logs.entry(log).or_default().exact = None;
    }

    /// A log has more to be compacted that every start must read: the next look comes soon.
    pub fn hurry(&mut self, now: Mono) {
        let soon = now.after_ms(HURRIED_MS);
        self.look_at = self.look_at.map(|at| at.min(soon));
    }

    /// When it wants to look at the logs, or goes on after a rest.
    pub fn deadline(&self) -> Option<Mono> {
        match &self.work {
            None => self.look_at,
            Some(Work { pause: Some(pause), .. }) => Some(pause.poll_at),
            Some(work) => work.held.as_ref().map(|(at, _)| *at).filter(|at| *at < Mono(u64::MAX)),
        }
    }
}

impl Node {
    /// Once per turn: goes on where the metadata log was waited for, and looks for work if it is
    /// time.
    pub(super) fn compact(&mut self, ctx: &mut TurnContext<'_>) {
        if self.stage != Stage::Serving {
            return;
        }
        if self.is_cleaning(ctx, self.compactor.number) {
            let work = self.compactor.work.as_mut().expect("just seen");
            if let Some((through, at)) = work.decision {
                self.wait_for_decision(ctx, through, at);
            } else if work.pause.is_some() {
                self.resume_cleaning(ctx);
            } else if let Some((_, ops)) = work.held.take() {
                self.ask_disk(ctx, ops);
            }
            return;
        }
        if self.compactor.look_at.is_none_or(|at| at <= ctx.now.mono) {
            self.look_for_dirt(ctx);
        }
    }

    /// Begins to clean the log that needs it most.
    fn look_for_dirt(&mut self, ctx: &mut TurnContext<'_>) {
        let lookup = Lookup { metadata: &self.metadata, config: &self.config };
        let enable = lookup.broker("log.cleaner.enable");
        let is_on = enable.is_none_or(|(word, _)| !word.eq_ignore_ascii_case("false"));
        let backoff_ms = u64::try_from(lookup.number("log.cleaner.backoff.ms")).unwrap_or(0);
        self.compactor.look_at = Some(ctx.now.mono.after_ms(backoff_ms.max(1)));
        self.prune_clean_points();
        if !is_on {
            return;
        }
        let (choices, others_wait) = self.dirty_logs(ctx.now);
        let waits = others_wait || self.storage.has_cleaned();
        // Where one cannot begin, as in a damaged log, it is the next one's turn.
        let begins = choices.iter().any(|choice| self.begin_cleaning(ctx, choice));
        // What nobody can go on without.
        self.checkpoint_wanted |= !begins && waits;
    }

    /// The logs that can have a cleaning, by how much they need it; and whether others could have
    /// one after a checkpoint. What was decided before comes first.
    fn dirty_logs(&mut self, now: Now) -> (Vec<Choice>, bool) {
        let wall = self.storage.wall(now);
        let (mut all, mut waits) = (Vec::<(Option<Dirt>, Choice)>::new(), false);
        for (log, partition) in &self.partitions {
            let is_ours = partition.config.cleanup_compact && *log != LogId::METADATA;
            if !is_ours || self.storage.needs_checkpoint(*log) || self.repairs.has(*log) {
                continue;
            }
            let segments = self.storage.segments(*log);
            let clean = self.storage.clean_point(*log).through.max(partition.start());
            let checkpointed = self.storage.checkpointed(*log);
            let compaction = self.compaction_of(partition.topic, partition.index);
            let decided = compaction.point;
            let is_named = |count: usize| segments[..count].iter().all(|s| s.next <= checkpointed);
            if decided.through > clean {
                let count = segments.partition_point(|s| s.base < decided.through);
                // A marker may lie far behind the records that it aborts.
                if decided.through > partition.last_stable_offset() {
                    continue;
                }
                let committed = partition.high_watermark();
                let is_ready =
                    |pair: &&[Segment]| pair[0].next <= checkpointed && pair[1].base <= committed;
                let ready = segments.windows(2).take(count).take_while(is_ready).count();
                let until = segments.get(ready).map_or(clean, |s| s.base).min(decided.through);
                // A replica that never catches up with the latest decision must not hold back the
                // horizon forever.
                if until == decided.through || clean < compaction.next && compaction.next <= until {
                    let (log, decided) = (*log, Some(decided));
                    all.push((None, Choice { log, segments: ready, until, decided }));
                }
                waits |= !is_named(count);
                if count == segments.len() {
                    // Where it was decided a new one had begun.
                    self.storage.end_segment(*log);
                }
                continue;
            }
            if !self.leads(*log) {
                continue;
            }
            let stable = mutant!(K07, partition.last_stable_offset(), partition.end());
            // A log that grows all the time always has some that the checkpoint does not name yet.
            let named = segments.partition_point(|s| s.next <= checkpointed);
            let named = &segments[..segments.len().min(named + 1)];
            let facts = Facts { config: &partition.config, segments, clean, stable, now: wall };
            let Some(dirt) = dirt(Facts { segments: named, ..facts }) else {
                waits |= dirt(facts).is_some();
                continue;
            };
            let until = segments[dirt.segments].base;
            let choice = Choice { log: *log, segments: dirt.segments, until, decided: None };
            all.push((Some(dirt), choice));
        }
        all.sort_by_key(|(dirt, _)| dirt.map(Reverse));
        (all.into_iter().map(|(_, choice)| choice).collect(), waits)
    }

    /// What the metadata says of a partition's compaction.
    pub(super) fn compaction_of(&self, topic: TopicId, index: i32) -> Compaction {
        let topic = self.metadata.topic_by_id(topic);
        topic.and_then(|topic| topic.partition(index)).map(|p| p.compaction).unwrap_or_default()
    }

    /// Whether the cleaning could begin.
    fn begin_cleaning(&mut self, ctx: &mut TurnContext<'_>, choice: &Choice) -> bool {
        let log = choice.log;
        let segments = self.storage.segments(log);
        let behind = segments.iter().skip(1).map(|next| next.base);
        let all = segments.iter().copied().zip(behind).take(choice.segments);
        let faulty = self.storage.faulty(log);
        let is_whole = |s: &Segment| s.bytes > 0 && !faulty.touches(s.base, s.next);
        let damaged = segments[..choice.segments].iter().find(|s| !is_whole(s));
        let horizon_max = damaged.map_or(Offset(u64::MAX), |s| s.base);
        let sources: Vec<(Segment, Offset)> = all.filter(|(s, _)| is_whole(s)).collect();
        let partition = self.partition(log);
        // Skipping a segment would leave this replica with records that the others have dropped.
        let needs_repair = faulty.touches(Offset(0), segments[choice.segments].base)
            || partition.lacks().is_some();
        if needs_repair && partition.replicated.is_shared() {
            let why = "it has damaged records; waiting for their repair from another replica";
            self.warn_uncleanable(ctx, log, why);
            return false;
        }
        let largest = sources.iter().map(|(s, _)| s.bytes).max();
        if !largest.is_some_and(|bytes| self.has_space_to_clean(ctx, log, bytes)) {
            return false;
        }
        if !self.knows_aborted(ctx, log) {
            return false;
        }
        let Some(round) = self.storage.begin_cleaning(log) else { return false };
        let lookup = Lookup { metadata: &self.metadata, config: &self.config };
        let bytes_max = lookup.number("log.cleaner.dedupe.buffer.size").max(0) as u64;
        let partition = self.partition(log);
        let (start, until) = (partition.start(), choice.until);
        let mut aborted = Aborted::default();
        for one in partition.transactions.aborted.between(start, until) {
            aborted.add(one.producer_id, one.first, one.marker);
        }
        let plan = Plan {
            dir: self.storage.dir(log).clone(),
            config: log_config(&partition.config),
            round,
            sources,
            from: self.storage.clean_point(log).through.max(start),
            until,
            aborted,
            // A replica that is many decisions behind may need several cleanings.
            keys_max: match choice.decided {
                None => self.limits.compaction_keys_max.min(NewestOffsets::capacity(bytes_max)),
                Some(_) => NewestOffsets::capacity(bytes_max).max(CATCH_UP_KEYS_MIN),
            },
            piece_bytes: self.limits.compaction_piece_bytes,
        };
        let (epoch, partition) = (partition.epoch(), (partition.topic, partition.index));
        let mut cleaning = Cleaning::new(plan);
        let step = cleaning.go_on();
        self.compactor.number += 1;
        self.compactor.work = Some(Work {
            log,
            generation: self.storage.generation(log),
            epoch,
            pause: None,
            partition,
            cleaning,
            outstanding: 0,
            moved: Moved::default(),
            held: None,
            decided: choice.decided,
            horizon_max,
            decision: None,
        });
        self.clean_on(ctx, step);
        true
    }

    /// Gives a cleaning what it needs.
    fn clean_on(&mut self, ctx: &mut TurnContext<'_>, mut step: Step) {
        loop {
            let work = self.compactor.work.as_mut().expect("a cleaning is under way");
            step = match step {
                Step::Disk(ops) if ops.is_empty() => work.cleaning.go_on(),
                Step::Disk(ops) => return self.ask_disk(ctx, ops),
                Step::Work(task) => {
                    let number = self.compactor.number;
                    return ctx.jobs.push(Job::Compact { number, task });
                }
                Step::Decide { through } => match work.decided {
                    Some(point) => self.apply_decision(point.horizon),
                    None => return self.decide(ctx, through),
                },
                // Counting what is written a second time leaves half of the space to producers.
                Step::Space { bytes, written } => {
                    match self.storage.has_room_for(ctx.now, bytes + written) {
                        true => work.cleaning.go_on(),
                        false => work.cleaning.end_stage(),
                    }
                }
                Step::Stage { sources, segments } => {
                    let (log, mended) = (work.log, Spans::default());
                    work.pause = Some(Pause::new(ctx.now.mono));
                    self.compactor.partly_rewritten(log);
                    let (round, point) = (self.storage.round(log), self.storage.clean_point(log));
                    let cleaned = Cleaned { round, sources, segments, point, mended };
                    return self.storage.replace(log, cleaned);
                }
                Step::Done(cleaned) => {
                    let (log, point) = (work.log, cleaned.point);
                    let is_complete = work.decided.is_none_or(|d| d.through == point.through);
                    self.compactor.logs.entry(log).or_default().exact =
                        is_complete.then_some(point);
                    self.compactor.work = None;
                    self.compactor.look_at = Some(ctx.now.mono);
                    return self.storage.replace(log, cleaned);
                }
            };
        }
    }

    /// Has the disk do something for a cleaning, unless it has to rest first.
    fn ask_disk(&mut self, ctx: &mut TurnContext<'_>, ops: Vec<OpKind>) {
        let (number, now) = (self.compactor.number, ctx.now.mono);
        let lookup = Lookup { metadata: &self.metadata, config: &self.config };
        let bytes_per_second = lookup.double("log.cleaner.io.max.bytes.per.second");
        let work = self.compactor.work.as_mut().expect("a cleaning is under way");
        let at = work.moved.follow_at(bytes_per_second);
        if at > now {
            work.held = Some((at, ops));
            return;
        }
        (work.moved, work.outstanding) = (Moved::new(&ops, now), ops.len());
        for op in ops {
            self.read(ctx, op, Ticket::Compaction(number));
        }
    }

    /// The disk has done something for a cleaning.
    pub(super) fn compaction_disk(
        &mut self,
        ctx: &mut TurnContext<'_>,
        number: u64,
        result: DiskResult,
    ) {
        if !self.is_cleaning(ctx, number) {
            return;
        }
        let work = self.compactor.work.as_mut().expect("just seen");
        work.outstanding -= 1;
        let step = match result {
            Ok(DiskOk::Bytes(bytes)) => work.cleaning.read(bytes),
            Ok(_) if work.outstanding > 0 => return,
            Ok(_) => work.cleaning.go_on(),
            Err(error) => return self.give_up_cleaning(ctx, error),
        };
        self.clean_on(ctx, step);
    }

    /// A worker has done something for it.
    pub fn compacted(
        &mut self,
        ctx: &mut TurnContext<'_>,
        number: u64,
        output: Result<Output, DiskError>,
    ) {
        if !self.is_cleaning(ctx, number) {
            return;
        }
        let work = self.compactor.work.as_mut().expect("just seen");
        match output.and_then(|output| work.cleaning.worked(output)) {
            Ok(step) => self.clean_on(ctx, step),
            Err(error) => self.give_up_cleaning(ctx, error),
        }
    }

    /// Whether a cleaning still goes on. It ends when its log is deleted, truncated or reset.
    fn is_cleaning(&mut self, ctx: &mut TurnContext<'_>, number: u64) -> bool {
        if let Some(Work { log, generation, .. }) = self.compactor.work
            && !(self.partitions.contains_key(&log) && self.storage.generation(log) == generation)
        {
            self.abandon_cleaning(ctx);
        }
        let is_same = self.compactor.number == number && self.compactor.work.is_some();
        is_same && self.stage == Stage::Serving
    }

    /// Ends the cleaning and removes the files of its current stage.
    fn abandon_cleaning(&mut self, ctx: &mut TurnContext<'_>) {
        let Work { log, cleaning, .. } = self.compactor.work.take().expect("the caller has it");
        self.storage.give_up_cleaning(log, cleaning.give_up(), ctx.disk);
    }

    /// A cleaning cannot go on. Nothing of it was ever read; another one is tried later.
    fn give_up_cleaning(&mut self, ctx: &mut TurnContext<'_>, error: DiskError) {
        let Work { log, cleaning, .. } = self.compactor.work.take().expect("the caller has it");
        let place = cleaning.place();
        self.storage.give_up_cleaning(log, cleaning.give_up(), ctx.disk);
        if error.kind == DiskErrorKind::Full {
            self.warn_uncleanable(ctx, log, "the disk is full. Free up space or enlarge the disk");
        } else if let Some((segment, from)) = place
            && let Some(until) = self.storage.segment_end(log, segment)
        {
            let log = (log, self.storage.generation(log));
            let suspicion = Suspicion { log, segment, from, until, bytes: u64::from(u32::MAX) };
            self.suspect(ctx, suspicion, error);
        }
    }
}
