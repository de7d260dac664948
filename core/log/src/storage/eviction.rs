//! Drops batches from the tail cache: when it is full, and when they are old.

use super::Storage;
use crate::id::{LogId, Offset};
use crate::time::Mono;
use sordini_marks::Mark;
use std::collections::VecDeque;

/// The most batches that expire in one turn.
const EXPIRED_MAX: usize = 2048;

/// The cached batches of all logs, oldest first.
#[derive(Clone, Debug, Default)]
pub(super) struct Arrivals {
    /// Each with its end offset, and when it was appended.
    batches: VecDeque<(LogId, Offset, Mono)>,
    /// When old ones are dropped next.
    pub expire_at: Option<Mono>,
}

impl Arrivals {
    pub fn push(&mut self, log: LogId, next: Offset, now: Mono, age_ms_max: u64) {
        self.batches.push_back((log, next, now));
        self.expire_at.get_or_insert(now.after_ms(age_ms_max));
    }

    /// Makes the oldest batch count as the newest.
    fn pass_over(&mut self) {
        let Some(&(.., newest)) = self.batches.back() else { return };
        let oldest = self.batches.pop_front();
        self.batches.extend(oldest.map(|(log, next, _)| (log, next, newest)));
    }
}

impl Storage {
    /// Drops the oldest batches until the rest fits.
    pub(super) fn trim_cache(&mut self) {
        let (mut passes, bytes_max) = (self.cached.batches.len(), self.config.cache_bytes_max);
        while self.cached_bytes > bytes_max {
            // A busy log can make room, where the oldest batch would need a write of its own.
            let may_linger = self.space.unwritten_bytes < bytes_max / 4 * 3;
            if !(passes > 0 && may_linger && self.oldest_lingers()) {
                if self.evict().is_some() {
                    continue;
                }
                // It may wait for a slow journal, which large batches bypass. They must not pile up
                // behind it.
                let written_bytes = self.cached_bytes.saturating_sub(self.space.unwritten_bytes);
                if passes == 0 || written_bytes <= bytes_max.saturating_add(bytes_max / 4) {
                    return;
                }
            }
            passes -= 1;
            self.cached.pass_over();
        }
    }

    /// Whether the oldest batch waits for its segment in a crowd.
    fn oldest_lingers(&self) -> bool {
        self.writes.is_crowded(&self.config)
            && self.cached.batches.front().is_some_and(|(id, next, _)| {
                self.logs.get(id).is_some_and(|log| log.written < log.end.min(*next))
            })
    }

    /// Drops old batches, so that a broker does not keep the memory of a load that is over.
    pub(super) fn expire_cache(&mut self, now: Mono) {
        if self.cached.expire_at.take_if(|at| *at <= now).is_none() {
            return;
        }
        let age_ms = self.config.cache_age_ms_max;
        for _ in 0..EXPIRED_MAX {
            let due = self.cached.batches.front().map(|(.., at)| at.after_ms(age_ms));
            let is_due = due.is_some_and(|due| due <= now) && !self.oldest_lingers();
            let Some(id) = is_due.then(|| self.evict()).flatten() else {
                // A steady trickle must not cost a turn for each batch.
                self.cached.expire_at = due.map(|due| due.max(now.after_ms(age_ms / 32 + 1)));
                let batches = &mut self.cached.batches;
                return batches.shrink_to(4 * batches.len());
            };
            self.logs.get_mut_unmarked(&id).into_iter().for_each(|log| log.cache.shrink());
        }
        self.cached.expire_at = Some(now.after_ms(1));
    }

    /// Drops the oldest batch, and returns its log. One that is not in its segment yet stays, and
    /// is written at once.
    fn evict(&mut self) -> Option<LogId> {
        let &(id, next, _) = self.cached.batches.front()?;
        if let Some(log) = self.logs.get_mut(&id) {
            let forgotten = log.forget(next);
            self.cached_bytes -= forgotten;
            self.marks.mark_if(Mark::CacheTrimmed, forgotten > 0);
            if log.written < next.min(log.end) {
                self.writes.hurry(log);
                self.marks.mark(Mark::CacheHeld);
                return None;
            }
        }
        self.cached.batches.pop_front();
        Some(id)
    }
}
