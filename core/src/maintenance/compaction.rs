//! Log compaction: which log is cleaned next, and what its cleaning waits for.
//!
//! One log is cleaned at a time. [`Cleaning`] asks for disk operations, worker tasks and a decision,
//! and yields between steps. `log.cleaner.io.max.bytes.per.second` throttles it.
//!
//! How far a log is compacted is committed to the metadata log before any file changes
//! ([`decision`]). A replica or a new process whose files are behind that decision first applies it
//! exactly. [`space`] bounds the disk space that is needed.
//!
//! Only segments that the last checkpoint names are cleaned, and the result takes effect with the
//! next one. So a checkpoint is requested when nothing can proceed without one.

mod decision;
mod space;
mod survey;

use super::Maintenance;
use crate::base::scan::Scan;
use crate::config::lookup::{Layer, Lookup};
use crate::context::{Local, Stage, Suspicion, Ticket, TurnContext};
use crate::metadata::{MetadataRecord, TopicId};
use crate::partition::log_config;
use crate::replicas::Replicas;
use crate::seam::{DiskError, DiskErrorKind, DiskResult, Job};
use sordini_btree::BTreeMap;
use sordini_log::clean::{
    Aborted, CleanPoint, Cleaned, Cleaning, NewestOffsets, Output, Plan, Step,
};
use sordini_log::disk::{DiskOk, FileName, Found, OpKind};
use sordini_log::segment::Segment;
use sordini_log::span::Spans;
use sordini_log::{Epoch, Generation, LogId, Mono, Offset, Room};
use sordini_raft::consensus::ReplicaId;
use space::{Pause, Shortfall, has_room_in_stage};
use survey::{Choice, Survey, segments_to_end};

/// How soon the logs are checked after a coordinator's log has rolled, or on a full disk, ms.
const HURRIED_MS: u64 = 1000;
/// How long a repair waits for a cleaning of its log, and the cleaner then for the repair, ms.
const REPAIR_WAIT_MS: u64 = 1000;
const DEDUPE: &str = "log.cleaner.dedupe.buffer.size";
/// Keys that a replica takes at once to catch up, however small its dedupe buffer is.
const CATCH_UP_KEYS_MIN: usize = 10_000;

/// What is compacted now.
#[derive(Clone, Debug, Default)]
pub struct Compactor {
    work: Option<ActiveCleaning>,
    /// Counts cleanings: what comes back late belongs to none.
    number: u64,
    /// When the logs are checked next.
    look_at: Option<Mono>,
    survey: Survey,
    /// A decision that the node has yet to take and propose.
    proposal: Option<MetadataRecord>,
    logs: BTreeMap<LogId, LogState>,
    /// The entries of `logs` take turns to be pruned.
    pruned: Scan<LogId>,
}

/// What the compactor remembers of a log, in memory only.
#[derive(Clone, Debug, Default)]
struct LogState {
    /// The clean points that other replicas reported last.
    reported: BTreeMap<ReplicaId, CleanPoint>,
    /// The point to which the segments are known to be compacted and no further. An interrupted
    /// cleaning or a repair may leave parts that are ahead of the stored clean point.
    exact: Option<CleanPoint>,
    /// The tombstones and markers that the last cleaning has left for a later one.
    expiring_bytes: u64,
    warned_at: Option<Mono>,
    /// A cleaning has failed on bytes that may lie below the log start. Those are never marked or
    /// repaired, so the next one must not read them.
    skips_trimmed: bool,
    shortfall: Option<Shortfall>,
}

/// A cleaning under way.
#[derive(Clone, Debug)]
struct ActiveCleaning {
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
    /// The clean point that was proposed, and when. The cleaning waits for its commit.
    decision: Option<(Offset, Mono)>,
    /// Since when a repair of the log has been waiting for it.
    blocks_repair_since: Option<Mono>,
    /// How far it is to clean.
    until: Offset,
    /// What it has written, or was about to write, for the current source.
    source_output_bytes: u64,
    /// Whether it has left a stage as it was, for lack of space.
    has_skipped: bool,
}

/// Bytes that the disk was asked to read or write.
#[derive(Clone, Copy, Debug, Default)]
struct Moved {
    since: Mono,
    bytes: u64,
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

    /// When the next check is due, or a throttled cleaning continues.
    pub fn deadline(&self, rolled_at: Option<Mono>) -> Option<Mono> {
        let hurried = rolled_at.map_or(Mono(u64::MAX), |at| at.after_ms(HURRIED_MS));
        match &self.work {
            None => self.survey.scan.deadline().or(self.look_at.map(|at| at.min(hurried))),
            Some(ActiveCleaning { pause: Some(pause), .. }) => Some(pause.poll_at),
            Some(work) => work.held.as_ref().map(|(at, _)| *at).filter(|at| *at < Mono(u64::MAX)),
        }
    }
}

impl Maintenance {
    /// End of a turn: continues a cleaning that waits, or begins one if it is time.
    pub(crate) fn compact(
        &mut self,
        replicas: &mut Replicas,
        local: &Local,
        ctx: &mut TurnContext<'_>,
    ) {
        let is_full = replicas.storage().room() == Room::ReadOnly;
        if let Some(at) = replicas.store.take_rolled_at().or(is_full.then_some(ctx.now.mono)) {
            self.compactor.look_at =
                self.compactor.look_at.map(|next| next.min(at.after_ms(HURRIED_MS)));
        }
        if local.stage != Stage::Serving {
            return;
        }
        if self.is_cleaning(replicas, local, ctx, self.compactor.number) {
            let work = self.compactor.work.as_mut().expect("just seen");
            if let Some((through, at)) = work.decision {
                self.wait_for_decision(replicas, local, ctx, through, at);
            } else if work.pause.is_some() {
                self.resume_cleaning(replicas, local, ctx);
            } else if let Some((_, ops)) = work.held.take() {
                self.submit_cleaning_io(replicas, local, ctx, ops);
            }
            return;
        }
        let is_due = self.compactor.look_at.is_none_or(|at| at <= ctx.now.mono);
        if is_due && !self.compactor.survey.scan.is_running() {
            self.begin_survey(replicas, local, ctx.now.mono);
        }
        self.clean_dirtiest_log(replicas, local, ctx);
    }

    fn begin_survey(&mut self, replicas: &Replicas, local: &Local, now: Mono) {
        let lookup = Lookup { metadata: &replicas.metadata, config: &local.config };
        let enable = lookup.broker("log.cleaner.enable");
        let backoff_ms = u64::try_from(lookup.number("log.cleaner.backoff.ms")).unwrap_or(0);
        self.compactor.look_at = Some(now.after_ms(backoff_ms.max(1)));
        self.prune_clean_points(replicas, local);
        if enable.is_none_or(|(word, _)| !word.eq_ignore_ascii_case("false")) {
            self.compactor.survey.scan.restart(now);
        }
    }

    /// Continues a survey. Once it is complete, begins to clean the log that needs it most.
    fn clean_dirtiest_log(
        &mut self,
        replicas: &mut Replicas,
        local: &Local,
        ctx: &mut TurnContext<'_>,
    ) {
        let Some((logs, others_wait)) = self.survey(replicas, local, ctx.now) else { return };
        let waits = others_wait || replicas.storage().has_cleaned();
        let wall = replicas.store.wall(ctx.now);
        // Where one cannot begin, as in a damaged log, it is the next one's turn.
        let begins = logs.into_iter().any(|log| {
            // It may have changed since its slice was surveyed.
            let Some((_, choice)) = self.assess(replicas, wall, log).choice else {
                return false;
            };
            self.begin_cleaning(replicas, local, ctx, &choice)
        });
        // No cleaning can begin before the next checkpoint.
        replicas.checkpoints.request_if(!begins && waits);
    }

    /// Begins a cleaning. False if that is not possible now.
    fn begin_cleaning(
        &mut self,
        replicas: &mut Replicas,
        local: &Local,
        ctx: &mut TurnContext<'_>,
        choice: &Choice,
    ) -> bool {
        let log = choice.log;
        let segments = segments_to_end(replicas.storage(), log);
        let behind = segments.iter().skip(1).map(|next| next.base);
        let all = segments.iter().copied().zip(behind).take(choice.segments);
        let faulty = replicas.storage().faulty(log);
        let is_whole = |s: &Segment| s.bytes > 0 && !faulty.touches(s.base, s.next);
        let damaged = segments[..choice.segments].iter().find(|s| !is_whole(s));
        let horizon_max = damaged.map_or(Offset(u64::MAX), |s| s.base);
        let sources: Vec<(Segment, Offset)> = all.filter(|(s, _)| is_whole(s)).collect();
        let partition = replicas.partition(log);
        // Skipping a segment would leave this replica with records that the others have dropped.
        let needs_repair = faulty.touches(Offset(0), segments[choice.segments].base)
            || partition.lacks().is_some();
        if needs_repair && partition.replicated.is_shared() {
            let why = "it has corrupt records; waiting for their repair from another replica. \
                If none has them, see \"No intact replica\" in docs/recovery.md";
            self.warn_uncleanable(replicas, ctx, log, why);
            return false;
        }
        let largest = sources.iter().map(|(s, _)| s.bytes).max();
        if !largest.is_some_and(|bytes| self.has_space_to_clean(replicas, ctx, choice, bytes)) {
            return false;
        }
        if !replicas.detach_aborted_index(ctx, log) {
            return false;
        }
        let Some(round) = replicas.store.begin_rewrite(log) else { return false };
        let lookup = Lookup { metadata: &replicas.metadata, config: &local.config };
        let bytes_max = lookup.number(DEDUPE).max(0) as u64;
        let bytes_max = match lookup.broker(DEDUPE) {
            Some((_, Layer::Default)) => bytes_max.min(local.limits.dedupe_bytes_max),
            _ => bytes_max,
        };
        let partition = replicas.partition(log);
        let (start, until) = (partition.start(), choice.until);
        let mut aborted = Aborted::default();
        for one in partition.transactions.aborted.between(start, until) {
            aborted.add(one.producer_id, one.first, one.marker);
        }
        let first = sources[0].0.name();
        let state = self.compactor.logs.entry(log).or_default();
        if let Some(shortfall) = &mut state.shortfall {
            shortfall.until = shortfall.until.max(until);
        }
        let skips = state.skips_trimmed;
        let find_start = skips.then(|| replicas.storage().old_piece(log, start, 1)).flatten();
        let find_start = find_start.filter(|(_, segment, ..)| *segment == first);
        let plan = Plan {
            dir: replicas.storage().dir(log).clone(),
            config: log_config(&partition.config),
            round,
            sources,
            from: replicas.storage().clean_point(log).through.max(start),
            until,
            aborted,
            // A replica that is many decisions behind may need several cleanings.
            keys_max: match choice.decided {
                None => local.limits.compaction_keys_max.min(NewestOffsets::capacity(bytes_max)),
                Some(_) => NewestOffsets::capacity(bytes_max).max(CATCH_UP_KEYS_MIN),
            },
            piece_bytes: local.limits.compaction_piece_bytes,
        };
        let (epoch, partition) = (partition.epoch(), (partition.topic, partition.index));
        let mut cleaning = Cleaning::new(plan);
        let step = find_start.map_or_else(|| cleaning.go_on(), |(.., op)| Step::Disk(vec![op]));
        self.compactor.number += 1;
        self.compactor.work = Some(ActiveCleaning {
            log,
            generation: replicas.storage().generation(log),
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
            blocks_repair_since: None,
            until,
            source_output_bytes: 0,
            has_skipped: false,
        });
        self.continue_cleaning(replicas, local, ctx, step);
        true
    }

    /// Runs a cleaning until it waits for the disk, a worker or the metadata.
    pub(super) fn continue_cleaning(
        &mut self,
        replicas: &mut Replicas,
        local: &Local,
        ctx: &mut TurnContext<'_>,
        mut step: Step,
    ) {
        loop {
            let work = self.compactor.work.as_mut().expect("a cleaning is under way");
            step = match step {
                Step::Disk(ops) if ops.is_empty() => work.cleaning.go_on(),
                Step::Disk(ops) => return self.submit_cleaning_io(replicas, local, ctx, ops),
                Step::Work(task) => {
                    let number = self.compactor.number;
                    return ctx.jobs.push(Job::Compact { number, task });
                }
                Step::Decide { through } => match work.decided {
                    Some(point) => self.apply_decision(replicas, point.horizon),
                    None => return self.decide(replicas, ctx, through),
                },
                Step::Space { bytes, written } => {
                    if has_room_in_stage(replicas.storage(), ctx.now, bytes, written) {
                        work.source_output_bytes = 0;
                        work.cleaning.go_on()
                    } else {
                        work.cleaning.end_stage()
                    }
                }
                Step::Stage { sources, segments } => {
                    let (log, mended) = (work.log, Spans::default());
                    work.pause = Some(Pause::new(ctx.now.mono));
                    self.compactor.partly_rewritten(log);
                    let (round, point) =
                        (replicas.storage().round(log), replicas.storage().clean_point(log));
                    let cleaned = Cleaned { round, sources, segments, point, mended };
                    return replicas.store.finish_rewrite(log, cleaned);
                }
                Step::Done(cleaned) => return self.finish_cleaning(replicas, ctx, cleaned),
            };
        }
    }

    /// Has the last stage replace its sources.
    fn finish_cleaning(
        &mut self,
        replicas: &mut Replicas,
        ctx: &mut TurnContext<'_>,
        mut cleaned: Cleaned,
    ) {
        let work = self.compactor.work.take().expect("a cleaning is under way");
        let (log, storage) = (work.log, replicas.storage());
        // A log's segments must reach its end. Only a replica that has copied its last records
        // after a later cleaning can lose all of them here.
        let shortens_log = storage.segments(log).last().is_some_and(|last| {
            cleaned.sources.contains(&last.name())
                && cleaned.segments.last().is_none_or(|new| new.next < last.next)
        });
        if shortens_log || cleaned.sources.is_empty() {
            let files = cleaned.segments.iter().flat_map(|segment| segment.files());
            let unlink =
                |file| OpKind::Unlink { file: FileName::Log(storage.dir(log).clone(), file) };
            let unlinks = files.map(unlink).collect();
            return replicas.store.abandon_rewrite(log, unlinks, ctx.disk);
        }
        let state = self.compactor.logs.entry(log).or_default();
        state.expiring_bytes = work.cleaning.expiring_bytes();
        if work.has_skipped {
            (cleaned.point, state.exact) = (storage.clean_point(log), None);
        } else {
            let is_complete = work.decided.is_none_or(|d| d.through == cleaned.point.through);
            state.exact = is_complete.then_some(cleaned.point);
            (state.skips_trimmed, state.shortfall) = (false, None);
        }
        self.compactor.look_at = Some(ctx.now.mono);
        replicas.store.finish_rewrite(log, cleaned);
    }

    /// Submits disk operations of a cleaning, or holds them if it is throttled.
    fn submit_cleaning_io(
        &mut self,
        replicas: &mut Replicas,
        local: &Local,
        ctx: &mut TurnContext<'_>,
        ops: Vec<OpKind>,
    ) {
        let (number, now) = (self.compactor.number, ctx.now.mono);
        let lookup = Lookup { metadata: &replicas.metadata, config: &local.config };
        let bytes_per_second = lookup.double("log.cleaner.io.max.bytes.per.second");
        let work = self.compactor.work.as_mut().expect("a cleaning is under way");
        let at = work.moved.follow_at(bytes_per_second);
        if at > now {
            work.held = Some((at, ops));
            return;
        }
        let moved = Moved::new(&ops, now);
        if ops.iter().any(|op| matches!(op, OpKind::Write { .. })) {
            work.source_output_bytes += moved.bytes;
            if moved.bytes > replicas.storage().room_with_reserve(ctx.now) {
                return self.skip_stage(replicas, ctx);
            }
        }
        (work.moved, work.outstanding) = (moved, ops.len());
        for op in ops {
            replicas.disk_tasks.submit(&replicas.partitions, ctx, op, Ticket::Compaction(number));
        }
    }

    /// A disk operation of a cleaning has completed.
    pub(crate) fn on_cleaning_io(
        &mut self,
        replicas: &mut Replicas,
        local: &Local,
        ctx: &mut TurnContext<'_>,
        number: u64,
        result: DiskResult,
    ) {
        if !self.is_cleaning(replicas, local, ctx, number) {
            return;
        }
        let work = self.compactor.work.as_mut().expect("just seen");
        work.outstanding -= 1;
        let step = match result {
            Ok(DiskOk::Bytes(bytes)) => work.cleaning.read(bytes),
            Ok(DiskOk::Found(Found::Range { at, base, .. })) => work.cleaning.skip_to(at, base),
            Ok(_) if work.outstanding > 0 => return,
            Ok(_) => work.cleaning.go_on(),
            Err(error) => return self.fail_cleaning(replicas, ctx, error),
        };
        self.continue_cleaning(replicas, local, ctx, step);
    }

    /// A worker has completed a task of a cleaning.
    pub(crate) fn compacted(
        &mut self,
        replicas: &mut Replicas,
        local: &Local,
        ctx: &mut TurnContext<'_>,
        number: u64,
        output: Result<Output, DiskError>,
    ) {
        if !self.is_cleaning(replicas, local, ctx, number) {
            return;
        }
        let work = self.compactor.work.as_mut().expect("just seen");
        match output.and_then(|output| work.cleaning.worked(output)) {
            Ok(step) => self.continue_cleaning(replicas, local, ctx, step),
            Err(error) => self.fail_cleaning(replicas, ctx, error),
        }
    }

    /// Whether a cleaning still goes on. It ends when its log is deleted, truncated or reset.
    fn is_cleaning(
        &mut self,
        replicas: &mut Replicas,
        local: &Local,
        ctx: &mut TurnContext<'_>,
        number: u64,
    ) -> bool {
        if let Some(ActiveCleaning { log, generation, .. }) = self.compactor.work
            && !(replicas.partitions.contains_key(&log)
                && replicas.storage().generation(log) == generation)
        {
            self.abandon_cleaning(replicas, ctx);
        }
        let is_same = self.compactor.number == number && self.compactor.work.is_some();
        is_same && local.stage == Stage::Serving
    }

    /// A repair waits for the running cleaning, which ends if it takes long: a throttled one may
    /// need hours, while the corrupt records cannot be read.
    pub(super) fn yield_to_repair(&mut self, replicas: &mut Replicas, ctx: &mut TurnContext<'_>) {
        let Some(work) = &mut self.compactor.work else { return };
        let now = ctx.now.mono;
        if work.blocks_repair_since.get_or_insert(now).after_ms(REPAIR_WAIT_MS) <= now {
            self.abandon_cleaning(replicas, ctx);
            self.compactor.look_at = Some(now.after_ms(REPAIR_WAIT_MS));
        }
    }

    /// Ends the cleaning and removes the files of its current stage.
    pub(super) fn abandon_cleaning(&mut self, replicas: &mut Replicas, ctx: &mut TurnContext<'_>) {
        let ActiveCleaning { log, cleaning, .. } =
            self.compactor.work.take().expect("the caller has it");
        replicas.store.abandon_rewrite(log, cleaning.give_up(), ctx.disk);
    }

    /// Ends a cleaning after an error. Its files were never visible, and a later one starts again.
    fn fail_cleaning(
        &mut self,
        replicas: &mut Replicas,
        ctx: &mut TurnContext<'_>,
        error: DiskError,
    ) {
        let ActiveCleaning { log, cleaning, .. } =
            self.compactor.work.take().expect("the caller has it");
        let place = cleaning.place();
        replicas.store.abandon_rewrite(log, cleaning.give_up(), ctx.disk);
        if error.kind == DiskErrorKind::Full {
            self.warn_uncleanable(
                replicas,
                ctx,
                log,
                "the disk is full. Free up space or enlarge the disk",
            );
        } else if let Some((segment, from)) = place
            && let Some(until) = replicas.storage().segment_end(log, segment)
        {
            if from < replicas.storage().start(log) {
                self.compactor.logs.entry(log).or_default().skips_trimmed = true;
            }
            let log = (log, replicas.storage().generation(log));
            let suspicion = Suspicion { log, segment, from, until, bytes: u64::from(u32::MAX) };
            replicas.cold_reads().suspect(ctx, suspicion, error);
        }
    }
}
