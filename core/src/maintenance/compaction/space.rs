//! Disk space for a cleaning. It needs room for one segment; if the whole result does not fit, it
//! runs in stages and waits for the replaced files to be deleted in between.

use crate::context::{Local, TurnContext};
use crate::maintenance::Maintenance;
use crate::replicas::Replicas;
use crate::seam::Fact;
use sordini_log::{LogId, Mono};

/// How often a cleaning between two stages checks whether it can continue, ms.
const POLL_MS: u64 = 100;
/// How long deleted files may take to show as free space, ms.
const SPACE_TIMEOUT_MS: u64 = 10_000;
/// Interval between warnings about the same log, ms.
const WARN_INTERVAL_MS: u64 = 600_000;

/// A cleaning between two stages.
#[derive(Clone, Copy, Debug)]
pub(super) struct Pause {
    pub poll_at: Mono,
    /// When replaced files were last seen to await deletion.
    progress_at: Mono,
}

impl Pause {
    pub fn new(now: Mono) -> Pause {
        Pause { poll_at: now, progress_at: now }
    }
}

impl Maintenance {
    /// Begins the next stage once the files that the last one replaced are deleted.
    pub(super) fn resume_cleaning(
        &mut self,
        replicas: &mut Replicas,
        local: &Local,
        ctx: &mut TurnContext<'_>,
    ) {
        let now = ctx.now.mono;
        let work = self.compactor.work.as_mut().expect("a cleaning is paused");
        let Some(pause) = work.pause.as_mut().filter(|pause| pause.poll_at <= now) else { return };
        let (log, bytes) = (work.log, work.cleaning.source_bytes());
        pause.poll_at = now.after_ms(POLL_MS);
        if replicas.storage().has_replaced(log) {
            pause.progress_at = now;
            let is_due =
                replicas.storage().needs_checkpoint(log) || replicas.storage().has_cleaned();
            replicas.checkpoints.request_if(is_due && !replicas.storage().is_checkpointing());
        } else if replicas.storage().has_room_for(ctx.now, bytes)
            && let Some(round) = replicas.store.begin_rewrite(log)
        {
            work.pause = None;
            let step = work.cleaning.begin_stage(round);
            self.continue_cleaning(replicas, local, ctx, step);
        } else if now.ms_since(pause.progress_at) >= SPACE_TIMEOUT_MS {
            self.abandon_cleaning(replicas, ctx); // the next attempt warns
        }
    }

    /// Whether there is room to rewrite a segment of `bytes`. Warns if not.
    pub(super) fn has_space_to_clean(
        &mut self,
        replicas: &Replicas,
        ctx: &mut TurnContext<'_>,
        log: LogId,
        bytes: u64,
    ) -> bool {
        let has_space = replicas.storage().has_room_for(ctx.now, bytes);
        if !has_space && !replicas.storage().has_replaced(log) {
            let why = format!(
                "rewriting its largest segment needs {bytes} bytes of disk space on top of the \
                 reserve, and {} are free. Free up space or enlarge the disk",
                ctx.now.disk_free
            );
            self.warn_uncleanable(replicas, ctx, log, &why);
        }
        has_space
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
