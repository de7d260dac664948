//! Where the time of a Produce request goes, for the histograms of `sordini_stage_seconds`.
//!
//! The core has no clock within a turn and must not pay for timing every request. So this follows
//! one append and one response per millisecond from outside, and the disk times its own calls.

use sordini_core::Shard;
use sordini_core::counts::Times;
use sordini_core::seam::{ConnId, Event, LogId, Mono, NetOp, Outbox};
use sordini_log::{GroupSeq, Offset};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

/// The least time between two samples.
const INTERVAL_MS: u64 = 1;
/// The most samples that are followed at once, so that a stall does not slow down every turn.
const SAMPLES_MAX: usize = 32;

/// The time spent in each stage, since the start.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Stages {
    /// From an append until its commit batch goes to the disk, including any direct write.
    pub queue: Times,
    /// Writing a commit batch.
    pub write: Times,
    /// Syncing it.
    pub sync: Times,
    /// From the leader's sync until the high watermark has passed the append.
    pub replicate: Times,
    /// From a response being ready until the socket has taken it.
    pub respond: Times,
}

/// The write and sync times, which the disk's threads add to.
#[derive(Clone, Default)]
pub(crate) struct CommitTimes(Arc<Mutex<(Times, Times)>>);

impl CommitTimes {
    pub fn add(&self, write: Duration, sync: Duration) {
        let mut times = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        times.0.add(write.as_nanos() as u64);
        times.1.add(sync.as_nanos() as u64);
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    Queued,
    Syncing,
    Replicating,
}

struct Append {
    log: LogId,
    end: Offset,
    phase: Phase,
    since: Mono,
}

struct Response {
    conn: ConnId,
    unsent: u64,
    since: Mono,
}

/// Follows the samples through the turns of a machine.
#[derive(Default)]
pub(crate) struct Sampler {
    pub commits: CommitTimes,
    stages: Stages,
    appends: Vec<Append>,
    responses: Vec<Response>,
    last_append: Option<(LogId, Offset)>,
    next_append_at: Mono,
    next_response_at: Mono,
}

impl Sampler {
    pub fn stages(&self) -> Stages {
        let (write, sync) = self.commits.0.lock().unwrap_or_else(PoisonError::into_inner).clone();
        Stages { write, sync, ..self.stages.clone() }
    }

    pub fn on_event(&mut self, now: Mono, event: &Event) {
        match *event {
            Event::Closed { conn, .. } => self.responses.retain(|response| response.conn != conn),
            Event::Sent { conn, bytes } => self.responses.retain_mut(|response| {
                if response.conn == conn {
                    response.unsent = response.unsent.saturating_sub(bytes);
                }
                if response.unsent == 0 {
                    self.stages.respond.add((now - response.since).as_nanos() as u64);
                }
                response.unsent > 0
            }),
            _ => {}
        }
    }

    /// End of a turn. `submitted` is the last commit batch that is at the disk, if any is.
    pub fn on_flush(
        &mut self,
        now: Mono,
        shard: &Shard,
        submitted: Option<GroupSeq>,
        out: &Outbox,
    ) {
        self.sample_append(now, shard);
        self.sample_response(now, shard, out);
        let stages = &mut self.stages;
        self.appends.retain_mut(|append| append.advance(now, shard, submitted, stages));
    }

    fn sample_append(&mut self, now: Mono, shard: &Shard) {
        let last = shard.node().storage().last_append();
        if std::mem::replace(&mut self.last_append, last) != last
            && let Some((log, end)) = last.filter(|(log, _)| *log != LogId::METADATA)
            && self.next_append_at <= now
            && self.appends.len() < SAMPLES_MAX
        {
            self.next_append_at = now.after_ms(INTERVAL_MS);
            self.appends.push(Append { log, end, phase: Phase::Queued, since: now });
        }
    }

    fn sample_response(&mut self, now: Mono, shard: &Shard, out: &Outbox) {
        if now < self.next_response_at || self.responses.len() >= SAMPLES_MAX {
            return;
        }
        // One for each connection, or a client that does not read would take all places.
        let is_followed = |conn| self.responses.iter().any(|response| response.conn == conn);
        let found = out.net.iter().find_map(|op| match op {
            NetOp::Send { conn, body } if shard.is_client(*conn) && !is_followed(*conn) => {
                Some(Response { conn: *conn, unsent: body.len(), since: now })
            }
            _ => None,
        });
        if let Some(response) = found {
            self.next_response_at = now.after_ms(INTERVAL_MS);
            self.responses.push(response);
        }
    }
}

impl Append {
    /// Counts the phases that are over. Returns whether there is more to follow.
    fn advance(
        &mut self,
        now: Mono,
        shard: &Shard,
        submitted: Option<GroupSeq>,
        stages: &mut Stages,
    ) -> bool {
        let (node, end) = (shard.node(), self.end);
        let led = node.partitions().get(&self.log).filter(|p| p.leads().is_some());
        let Some(partition) = led.filter(|partition| end <= partition.end()) else { return false };
        let is_synced = end <= node.storage().synced(self.log);
        let is_submitted = || {
            let mut told = node.storage().told(self.log).into_iter();
            told.any(|(group, reached)| end <= reached && Some(group) <= submitted)
        };
        if self.phase == Phase::Queued && (is_synced || is_submitted()) {
            stages.queue.add((now - self.since).as_nanos() as u64);
            self.phase = Phase::Syncing;
        }
        if self.phase == Phase::Syncing && is_synced {
            (self.phase, self.since) = (Phase::Replicating, now);
        }
        let is_over = self.phase == Phase::Replicating && end <= partition.high_watermark();
        if is_over {
            stages.replicate.add((now - self.since).as_nanos() as u64);
        }
        !is_over
    }
}
