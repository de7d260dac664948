//! A group's first position in a partition (`share.auto.offset.reset`).

use super::partition::{Phase, SharePartition};
use crate::config::share::OffsetReset;
use crate::context::{Context, Suspicion, Ticket};
use crate::replicas::Replicas;
use crate::replicas::remote::{Reader, Unavailable};
use crate::seam::DiskResult;
use crate::share::window::Window;
use sordini_log::disk::{DiskOk, Found, OpKind};
use sordini_log::{Lookup, Offset, TimeQuery};
use sordini_mutant::mutant;

/// The progress of a search by timestamp.
#[derive(Clone, Debug, Default)]
pub(super) struct Search {
    /// The timestamp, and where the search goes on.
    next: Option<(i64, Offset)>,
    /// The segment that the disk searches, and the offset behind it.
    reading: Option<(Suspicion, Offset)>,
    /// Whether it has met corrupt records.
    pub is_blocked: bool,
}

impl SharePartition {
    /// Chooses the first position, or takes a step towards it.
    pub fn find_position(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        reset: OffsetReset,
    ) {
        let is_due = matches!(&self.phase, Phase::Positioning(search) if search.reading.is_none());
        if !is_due || self.reread_at.is_some() || self.pause_for_log_start(replicas, cx) {
            return;
        }
        let Phase::Positioning(search) = &mut self.phase else { return };
        let log = self.key.log;
        let partition = replicas.partition(log);
        let (start, until) = (partition.log_start(), partition.high_watermark());
        let age_ms = match reset {
            OffsetReset::Earliest => return self.begin_at(start),
            OffsetReset::Latest => return self.begin_at(until),
            OffsetReset::ByDuration { ms } => ms,
        };
        let timestamp = cx.turn.now.wall.0.saturating_sub(age_ms).max(0);
        let (timestamp, from) = search.next.get_or_insert((timestamp, start));
        let reader = Reader::share(&self.key.group, true);
        let mut remote = replicas.remote_reads(cx.local, cx.now(), log, reader);
        let (timestamp, from) = match remote.find(&mut TimeQuery::At(*timestamp), from) {
            Ok(Some(Found::Record { offset, .. })) => return self.begin_at(offset),
            Ok(_) => (*timestamp, *from),
            Err(why) => {
                search.is_blocked = why == Unavailable::Failed;
                return self.pause_reads(cx);
            }
        };
        if from >= until {
            return self.begin_at(until.max(start));
        }
        search.is_blocked = false;
        let storage = replicas.storage();
        match storage.find_time(log, TimeQuery::At(timestamp), from, until) {
            Lookup::Hot(Found::Record { offset, .. }) => self.begin_at(offset),
            Lookup::Hot(_) => self.begin_at(until),
            Lookup::Faulty => {
                search.is_blocked = true;
                self.pause_reads(cx);
            }
            Lookup::Cold { op, next, .. } => {
                let OpKind::Find { segment, .. } = op else { panic!("a search by {op:?}") };
                let (from, until) = storage.stored_range(log, segment).unwrap_or_default();
                let (of, bytes) = ((log, storage.generation(log)), u64::from(u32::MAX));
                search.reading = Some((Suspicion { log: of, segment, from, until, bytes }, next));
                replicas.cold_reads().read_cold(cx.turn, log, op, Ticket::Share(self.number));
            }
        }
    }

    /// Pauses, and returns true, while the log start offset is not committed. A failover may still
    /// undo the deletion, and a window that had followed it would skip the records for good.
    pub fn pause_for_log_start(&mut self, replicas: &Replicas, cx: &Context<'_, '_>) -> bool {
        let partition = replicas.partition(self.key.log);
        let is_pending = !partition.holds(partition.started()) || !partition.knows_log_start();
        if is_pending && self.reread_at.is_none() {
            self.pause_reads(cx);
        }
        is_pending
    }

    /// The disk has searched a segment.
    pub fn on_search_read(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        result: DiskResult,
    ) {
        let Phase::Positioning(search) = &mut self.phase else { return };
        let Some((range, behind)) = search.reading.take() else { return };
        match result {
            Ok(DiskOk::Found(Found::Record { offset, .. })) => self.begin_at(offset),
            Ok(_) => search.next = search.next.map(|(timestamp, _)| (timestamp, behind)),
            Err(error) => {
                replicas.cold_reads().on_read_error(cx.turn, range, error);
                self.pause_reads(cx);
            }
        }
    }

    fn begin_at(&mut self, offset: Offset) {
        (self.window, self.phase) = (Window::new(offset.0, []), Phase::Open);
        // Another leader would choose a later "latest", and skip what was delivered meanwhile.
        self.ready_at = mutant!(Q04, self.window.touch(), 0);
    }
}
