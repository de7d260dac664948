//! Looking offsets up by time, segment by segment, where the answer may need the disk.
//!
//! A lookup has one slot per partition. What lies in memory is answered at once; a cold segment is asked where
//! its bytes are, and if nothing there fits, the next one is.

use crate::fetch::ReadError;
use crate::node::{Node, Ticket, TurnContext};
use crate::partition_answers::{Call, PartitionAnswers};
use crate::seam::Fact;
use crate::waits::{Served, Wait};
use sordini_log::disk::{DiskErrorKind, DiskOk, DiskResult, Found};
use sordini_log::{Generation, LogId, Lookup as TimeLookup, Mono, Offset, TimeQuery};

/// A record found by its time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timed {
    /// Its offset.
    pub offset: Offset,
    /// Its timestamp, ms.
    pub timestamp: i64,
}

/// What a slot came to: a record, nothing, or an error.
pub type Answer = Result<Option<Timed>, ReadError>;

/// A search through one log.
#[derive(Clone, Debug)]
pub struct Search {
    /// The log.
    pub log: LogId,
    /// Its generation when the search began.
    pub generation: Generation,
    /// What is looked for, and what was found so far.
    pub query: TimeQuery,
    /// Where the search goes on.
    pub from: Offset,
    /// Where it ends.
    pub until: Offset,
}

/// A ListOffsets whose searches are under way: slot by slot what was asked, and the answers.
#[derive(Clone, Debug)]
pub struct Lookup {
    /// Slots and their answers.
    pub answers: PartitionAnswers<Answer>,
    searches: Vec<Search>,
    /// The request's shape, for the answer.
    pub shape: crate::api::list_offsets::Shape,
    /// When it is answered with what was found by then, if the request says so.
    pub due: Option<Mono>,
}

impl Lookup {
    /// The log of each slot.
    pub fn logs(&self) -> Vec<LogId> {
        self.searches.iter().map(|s| s.log).collect()
    }
}

impl Node {
    /// Starts the searches of a request, one per slot.
    pub fn look_up(
        &mut self,
        ctx: &mut TurnContext<'_>,
        call: Call,
        shape: crate::api::list_offsets::Shape,
        searches: Vec<Search>,
        due: Option<Mono>,
    ) -> Served {
        let answers = PartitionAnswers::new(call, searches.len());
        let mut lookup = Lookup { answers, searches: searches.clone(), shape, due };
        for (slot, search) in searches.into_iter().enumerate() {
            self.search(ctx, &mut lookup, slot, search);
        }
        match lookup.answers.is_complete() {
            true => crate::api::list_offsets::answer(self, lookup),
            false => Served::Waits(Wait::Lookup(Box::new(lookup))),
        }
    }

    /// Takes a search a step further: to its end, or to the next segment that the disk must look through.
    fn search(
        &mut self,
        ctx: &mut TurnContext<'_>,
        lookup: &mut Lookup,
        slot: usize,
        mut search: Search,
    ) {
        let Search { log, query, from, until, .. } = &search;
        if from >= until {
            lookup.answers.fill(slot, Ok(None), None);
            return;
        }
        match self.storage.find_time(*log, query.clone(), *from, *until) {
            TimeLookup::Faulty => lookup.answers.fill(slot, Err(ReadError::Storage), None),
            TimeLookup::Hot(found) => lookup.answers.fill(slot, Ok(timed(&found)), None),
            TimeLookup::Cold { op, query, next } => {
                (search.query, search.from) = (query, next);
                lookup.searches[slot] = search;
                self.read(ctx, op, Ticket::Request { id: lookup.answers.call.id, slot });
            }
        }
    }

    /// The disk has looked through a segment. True once every slot has its answer.
    pub(crate) fn offsets_read(
        &mut self,
        ctx: &mut TurnContext<'_>,
        lookup: &mut Lookup,
        slot: usize,
        result: DiskResult,
    ) -> bool {
        let mut search = lookup.searches[slot].clone();
        let log = search.log;
        let alive = self.storage.contains(log) && self.storage.generation(log) == search.generation;
        match result {
            _ if !alive => lookup.answers.fill(slot, Err(ReadError::NotLeader), None),
            Ok(DiskOk::Found(found)) => {
                let answer = timed(&found);
                if search.query.found(found) {
                    lookup.answers.fill(slot, Ok(answer), None);
                } else {
                    self.search(ctx, lookup, slot, search);
                }
            }
            Err(e) if !matches!(e.kind, DiskErrorKind::NotFound | DiskErrorKind::Stale) => {
                ctx.facts.push(Fact::Warning(e.detail));
                lookup.answers.fill(slot, Err(ReadError::Storage), None);
            }
            // The searched segment ends at `from`, and retention has not removed it.
            Err(e)
                if e.kind == DiskErrorKind::NotFound && search.from > self.storage.start(log) =>
            {
                let searched = self.storage.segments(log).iter().rfind(|s| s.base < search.from);
                if let Some(segment) = searched.map(|segment| segment.name()) {
                    self.verify(ctx, log, segment, 0);
                }
                lookup.answers.fill(slot, Err(ReadError::Storage), None);
            }
            // The segment went away between the two: the client asks again.
            result => {
                if result.is_err_and(|e| e.kind == DiskErrorKind::Stale) {
                    self.storage.doubt(ctx.now, log);
                }
                lookup.answers.fill(slot, Err(ReadError::NotLeader), None);
            }
        }
        lookup.answers.is_complete()
    }
}

fn timed(found: &Found) -> Option<Timed> {
    match *found {
        Found::Record { offset, timestamp, .. } => Some(Timed { offset, timestamp }),
        _ => None,
    }
}
