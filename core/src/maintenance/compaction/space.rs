//! Disk space for a cleaning. It needs room only for the output of one segment, and may use the
//! reserve. If the whole result does not fit, it runs in stages and waits for the replaced files to
//! be deleted in between.
//!
//! The size of the output is known only when it is written. A stage that would fill the disk is
//! skipped, and the later ones free what they can. The cleaning is repeated only once there is more
//! space, or more to clean.

use super::survey::Choice;
use crate::base::Backoff;
use crate::context::{Local, TurnContext};
use crate::maintenance::Maintenance;
use crate::replicas::Replicas;
use crate::seam::Fact;
use sordini_log::{LogId, Mono, Now, Offset, Storage};
use sordini_mutant::mutant;

/// How often a cleaning between two stages checks whether it can continue, ms.
const POLL_MS: u64 = 100;
/// Free space that has not grown for so long includes the deleted files, ms.
const SETTLE_MS: u64 = 1000;
/// How long a stage waits for its log to become ready, ms.
const READY_TIMEOUT_MS: u64 = 10_000;
/// The pause after a cleaning that lacked space.
const RETRY: Backoff = Backoff::new(1000, 64_000);
/// Interval between warnings about the same log, ms.
const WARN_INTERVAL_MS: u64 = 600_000;

/// A cleaning between two stages.
#[derive(Clone, Copy, Debug)]
pub(super) struct Pause {
    pub poll_at: Mono,
    /// When files were last seen to await deletion, or to become free space.
    progress_at: Mono,
    /// The most space that it has seen.
    room_bytes: u64,
}

impl Pause {
    pub fn new(now: Mono) -> Pause {
        Pause { poll_at: now, progress_at: now, room_bytes: 0 }
    }
}

/// The last cleaning of a log has skipped a stage.
#[derive(Clone, Copy, Debug)]
pub(super) struct Shortfall {
    /// The space with which it is worth repeating.
    bytes: u64,
    /// The log start at that time, and how far it was to clean.
    start: Offset,
    pub until: Offset,
    retry_at: Mono,
    retry: Backoff,
}

/// Whether a stage that has `written` bytes takes another source of `bytes`.
pub(super) fn has_room_in_stage(storage: &Storage, now: Now, bytes: u64, written: u64) -> bool {
    let room = storage.room_with_reserve(now);
    // Counting what is written a second time leaves half of the space to producers. A stage takes
    // seconds, so one with little output goes on in the reserve.
    storage.has_room_for(now, bytes + written) || written <= room / 4 && bytes + written <= room
}

impl Maintenance {
    /// Begins the next stage once the files that the last one left are deleted.
    pub(super) fn resume_cleaning(
        &mut self,
        replicas: &mut Replicas,
        local: &Local,
        ctx: &mut TurnContext<'_>,
    ) {
        let now = ctx.now.mono;
        let work = self.compactor.work.as_mut().expect("a cleaning is paused");
        let Some(pause) = work.pause.as_mut().filter(|pause| pause.poll_at <= now) else { return };
        let (log, room) = (work.log, replicas.storage().room_with_reserve(ctx.now));
        pause.poll_at = now.after_ms(POLL_MS);
        if room > pause.room_bytes {
            (pause.room_bytes, pause.progress_at) = (room, now);
        }
        let quiet_ms = now.ms_since(pause.progress_at);
        if replicas.storage().has_replaced(log) {
            pause.progress_at = now;
            let is_due =
                replicas.storage().needs_checkpoint(log) || replicas.storage().has_cleaned();
            replicas.checkpoints.request_if(is_due && !replicas.storage().is_checkpointing());
        } else if (room > work.cleaning.source_bytes() || quiet_ms >= SETTLE_MS)
            && let Some(round) = replicas.store.begin_rewrite(log)
        {
            (work.pause, work.source_output_bytes) = (None, 0);
            let step = work.cleaning.begin_stage(round);
            self.continue_cleaning(replicas, local, ctx, step);
        } else if quiet_ms >= READY_TIMEOUT_MS {
            self.abandon_cleaning(replicas, ctx);
        }
    }

    /// The next write does not fit: removes the files of this stage, and goes on behind it.
    pub(super) fn skip_stage(&mut self, replicas: &mut Replicas, ctx: &mut TurnContext<'_>) {
        let now = ctx.now.mono;
        let work = self.compactor.work.as_mut().expect("a cleaning is under way");
        let (log, written) = (work.log, work.source_output_bytes);
        replicas.store.abandon_rewrite(log, work.cleaning.skip_stage(), ctx.disk);
        work.pause = Some(Pause::new(now.after_ms(POLL_MS)));
        let has_skipped = std::mem::replace(&mut work.has_skipped, true);
        let state = self.compactor.logs.entry(log).or_default();
        let (bytes, retry) = match (state.shortfall, written + written / 8) {
            (Some(last), bytes) if has_skipped => (last.bytes.min(bytes), last.retry),
            (Some(mut last), bytes) => {
                last.retry.grow();
                (bytes, last.retry)
            }
            (None, bytes) => (bytes, RETRY),
        };
        let (start, until) = (replicas.storage().start(log), work.until);
        let retry_at = now.after_ms(retry.pause_ms());
        state.shortfall = Some(Shortfall { bytes, start, until, retry_at, retry });
    }

    /// Whether a cleaning whose largest source has `bytes` can begin. Warns if space is the reason.
    pub(super) fn has_space_to_clean(
        &mut self,
        replicas: &Replicas,
        ctx: &mut TurnContext<'_>,
        &Choice { log, until, .. }: &Choice,
        bytes: u64,
    ) -> bool {
        let (storage, now) = (replicas.storage(), ctx.now);
        let is_ample = storage.has_room_for(now, bytes);
        if !is_ample && mutant!(L01, storage.has_replaced(log), true) {
            return false;
        }
        let shortfall = self.compactor.logs.get(&log).and_then(|state| state.shortfall);
        let is_same = |last: &Shortfall| until <= last.until && storage.start(log) == last.start;
        let needed = shortfall.filter(is_same).map_or(1, |last| last.bytes);
        let room = storage.room_with_reserve(now);
        if room < needed {
            let why = format!(
                "what remains of a segment does not fit in the {room} bytes that it may use, out \
                 of {} free bytes with a reserve of {}. Free up space or enlarge the disk",
                now.disk_free,
                storage.reserve_bytes()
            );
            self.warn_uncleanable(replicas, ctx, log, &why);
            return false;
        }
        is_ample || shortfall.is_none_or(|last| last.retry_at <= now.mono)
    }

    /// Logs, at a limited rate, that a log is due for a cleaning and cannot have it.
    pub(super) fn warn_uncleanable(
        &mut self,
        replicas: &Replicas,
        ctx: &mut TurnContext<'_>,
        log: LogId,
        why: &str,
    ) {
        let warned_at = &mut self.compactor.logs.entry(log).or_default().warned_at;
        if warned_at.is_none_or(|at| ctx.now.mono.ms_since(at) >= WARN_INTERVAL_MS) {
            *warned_at = Some(ctx.now.mono);
            let name = &replicas.storage().dir(log).name;
            ctx.facts.push(Fact::Warning(format!("cannot compact {name}: {why}")));
        }
    }
}
