//! Verifies old segments in the background, so that corruption is found while other replicas can
//! still repair it.
//!
//! One piece is verified at a time. The pauses between pieces make one pass over all logs take
//! `log.scrub.interval.ms`.

use super::Maintenance;
use crate::base::scan::Scan;
use crate::config::lookup::Lookup;
use crate::context::{Local, Stage, Suspicion, Ticket, TurnContext};
use crate::metadata::Metadata;
use crate::replicas::Replicas;
use crate::replicas::reader::Located;
use crate::seam::DiskResult;
use sordini_log::{LogId, Mono, Offset};

/// Bytes that are verified at a time.
const PIECE_BYTES: u32 = 4 << 20;
/// The shortest pause between two pieces, ms.
const PAUSE_MS: u64 = 50;
/// How often the setting is checked while scrubbing is off, ms.
const OFF_MS: u64 = 60_000;

/// How far a round has come.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Scrubber {
    log: LogId,
    next: Offset,
    /// When it goes on; `None` while the disk is asked, and before the first round.
    at: Option<Mono>,
    is_asked: bool,
}

/// The size of all logs. Each estimate measures one more slice of them.
#[derive(Clone, Debug, Default)]
pub(super) struct TotalSize {
    scan: Scan<LogId>,
    /// The logs and bytes of this pass so far.
    partial: (u64, u64),
    /// The result of the last complete pass.
    bytes: Option<u64>,
}

impl TotalSize {
    fn estimate(&mut self, replicas: &Replicas, count: usize) -> u64 {
        for log in self.scan.rotate(&replicas.partitions, count) {
            self.partial = (self.partial.0 + 1, self.partial.1 + replicas.storage().size(log));
        }
        if !self.scan.is_running() {
            self.bytes = Some(std::mem::take(&mut self.partial).1);
        }
        let (logs, bytes) = self.partial;
        self.bytes.unwrap_or(bytes / logs.max(1) * replicas.partitions.len() as u64)
    }
}

impl Scrubber {
    /// When `scrub` is wanted.
    pub fn deadline(&self) -> Option<Mono> {
        self.at
    }
}

impl Maintenance {
    /// Verifies the next piece if it is time.
    pub(super) fn scrub(
        &mut self,
        replicas: &mut Replicas,
        local: &Local,
        ctx: &mut TurnContext<'_>,
    ) {
        let now = ctx.now.mono;
        if local.stage != Stage::Serving || self.scrubber.is_asked {
            return;
        }
        match self.scrubber.at {
            Some(at) if at <= now => {}
            Some(_) => return,
            // What was written just now is in memory.
            None => {
                return self.scrubber.at =
                    Some(now.after_ms(self.scrub_pause(replicas, local, PIECE_BYTES)));
            }
        }
        if scrub_interval_ms(&replicas.metadata, local) == 0 {
            return self.scrubber.at = Some(now.after_ms(OFF_MS));
        }
        let Scrubber { log, next, .. } = self.scrubber;
        let mut rest = replicas.partitions.range(log..).map(|(log, _)| *log);
        let piece = rest.by_ref().take(local.limits.scan_items_max).find_map(|at| {
            let from = if at == log { next } else { Offset(0) };
            replicas.storage().old_piece(at, from, PIECE_BYTES)
        });
        let Some((log, segment, (from, until), op)) = piece else {
            if let Some(log) = rest.next() {
                let at = Some(now.after_ms(1));
                return self.scrubber = Scrubber { log, at, ..Scrubber::default() };
            }
            let at = Some(now.after_ms(self.scrub_pause(replicas, local, PIECE_BYTES)));
            return self.scrubber = Scrubber { at, ..Scrubber::default() };
        };
        self.scrubber = Scrubber { log, next: from, at: None, is_asked: true };
        let (generation, bytes) = (replicas.storage().generation(log), u64::from(u32::MAX));
        let piece = Suspicion { log: (log, generation), segment, from, until, bytes };
        replicas.cold_reads().read_cold(ctx, log, op, Ticket::Scrub(piece));
    }

    /// The disk has located the batches of a piece.
    pub(crate) fn on_scrub_located(
        &mut self,
        replicas: &mut Replicas,
        local: &Local,
        ctx: &mut TurnContext<'_>,
        piece: Suspicion,
        result: DiskResult,
    ) {
        let (mut next, mut len) = (piece.until, PIECE_BYTES);
        if let Ok(Located::Batches(slice)) = replicas.cold_reads().on_located(ctx, piece, result) {
            (next, len) = (slice.next.min(piece.until), slice.len);
            replicas
                .cold_reads()
                .verify_range(ctx, Suspicion { until: next, bytes: u64::from(len), ..piece });
        }
        let at = Some(ctx.now.mono.after_ms(self.scrub_pause(replicas, local, len)));
        self.scrubber = Scrubber { next, at, is_asked: false, ..self.scrubber };
    }

    /// The pause after a piece of this size, ms.
    fn scrub_pause(&mut self, replicas: &Replicas, local: &Local, len: u32) -> u64 {
        let all = self.total_size.estimate(replicas, local.limits.scan_items_max);
        let share = f64::from(len) / all.max(u64::from(len)) as f64;
        ((scrub_interval_ms(&replicas.metadata, local) as f64 * share) as u64).max(PAUSE_MS)
    }
}

fn scrub_interval_ms(metadata: &Metadata, local: &Local) -> u64 {
    let lookup = Lookup { metadata, config: &local.config };
    lookup.number("log.scrub.interval.ms").max(0) as u64
}
