//! Old records are read through now and then: what a disk has lost must be found while others still
//! have it, and long before somebody asks for it.
//!
//! A piece at a time is looked at where the bytes are ([`super::damage`]), and the disk rests
//! between two of them, so that one round through everything takes `log.scrub.interval.ms`.

use super::damage::Suspicion;
use super::{Node, Stage, Ticket, TurnContext};
use crate::config::lookup::Lookup;
use crate::seam::DiskResult;
use sordini_log::disk::{DiskOk, Found};
use sordini_log::{LogId, Mono, Offset};

/// Bytes that are looked at in one go.
const PIECE_BYTES: u32 = 4 << 20;
/// The least rest between two pieces, ms.
const REST_MS: u64 = 50;
/// How often the setting is looked at while it says that nothing is to be done, ms.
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

impl Scrubber {
    /// When [`Node::scrub`] is wanted.
    pub fn deadline(&self) -> Option<Mono> {
        self.at
    }
}

impl Node {
    /// Looks at the next piece if it is time.
    pub(super) fn scrub(&mut self, ctx: &mut TurnContext<'_>) {
        let now = ctx.now.mono;
        if self.stage != Stage::Serving || self.scrubber.is_asked {
            return;
        }
        match self.scrubber.at {
            Some(at) if at <= now => {}
            Some(_) => return,
            // What was written just now is in memory.
            None => return self.scrubber.at = Some(now.after_ms(self.scrub_rest(PIECE_BYTES))),
        }
        if self.scrub_interval_ms() == 0 {
            return self.scrubber.at = Some(now.after_ms(OFF_MS));
        }
        let Scrubber { log, next, .. } = self.scrubber;
        let rest = self.partitions.range(log..).map(|(log, _)| *log);
        let piece = rest.into_iter().find_map(|at| {
            let from = if at == log { next } else { Offset(0) };
            self.storage.old_piece(at, from, PIECE_BYTES)
        });
        let Some((log, segment, (from, until), mut op)) = piece else {
            let at = Some(now.after_ms(self.scrub_rest(PIECE_BYTES)));
            return self.scrubber = Scrubber { at, ..Scrubber::default() };
        };
        self.scrubber = Scrubber { log, next: from, at: None, is_asked: true };
        self.expect_epoch(log, &mut op);
        let log = (log, self.storage.generation(log));
        let bytes = u64::from(u32::MAX);
        self.read(ctx, op, Ticket::Scrub(Suspicion { log, segment, from, until, bytes }));
    }

    /// The disk has said where the piece is.
    pub(super) fn scrub_placed(
        &mut self,
        ctx: &mut TurnContext<'_>,
        piece: Suspicion,
        result: DiskResult,
    ) {
        let (mut next, mut len) = (piece.until, PIECE_BYTES);
        match result {
            Ok(DiskOk::Found(Found::Range { next: until, len: bytes, .. })) => {
                (next, len) = (until.min(piece.until), bytes);
                self.look_again(ctx, Suspicion { until: next, bytes: u64::from(bytes), ..piece });
            }
            Ok(_) => self.look_for_split_batch(ctx, piece.log.0, piece.segment, piece.from),
            Err(error) => self.suspect(ctx, piece, error),
        }
        let at = Some(ctx.now.mono.after_ms(self.scrub_rest(len)));
        self.scrubber = Scrubber { next, at, is_asked: false, ..self.scrubber };
    }

    /// How long the disk rests behind so many bytes, ms.
    fn scrub_rest(&self, len: u32) -> u64 {
        let all: u64 = self.partitions.keys().map(|log| self.storage.size(*log)).sum();
        let share = f64::from(len) / all.max(u64::from(len)) as f64;
        ((self.scrub_interval_ms() as f64 * share) as u64).max(REST_MS)
    }

    fn scrub_interval_ms(&self) -> u64 {
        let lookup = Lookup { metadata: &self.metadata, config: &self.config };
        lookup.number("log.scrub.interval.ms").max(0) as u64
    }
}
