//! The delivery state of one group in one partition.
//!
//! Everything below the start offset is settled, and nothing beyond the end was delivered yet. In
//! between, adjacent offsets with the same state form one range.
//!
//! Each durable change raises the version. A released record is delivered again only once that
//! version is committed, so its delivery count never falls. Acquisition is not durable.
//!
//! A record that keeps failing is delivered with ever fewer others, and after ever longer pauses if
//! the group has a backoff.

use crate::config::share::Backoff;
use crate::counts::ShareCounts;
use sordini_log::{Mono, Now, Wall};
use sordini_mutant::mutant;
use std::ops::Range;
use std::time::Duration;

/// Offsets.
pub type Span = Range<u64>;

/// Deliveries are reduced only after this many failures, as in Kafka.
const FAILURES_BEFORE_ISOLATION: i16 = 2;

/// The share session that holds a lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Holder(pub i64);

/// The state of an offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// To be delivered.
    Available,
    /// Locked by a member.
    Acquired { holder: Holder, until: Mono },
    /// Available after a pause. Its end is stored as `wall`; `until` is `None` in a decoded window.
    Paused { until: Option<Mono>, wall: Wall },
    /// Accepted or archived.
    Settled,
    /// Nothing to deliver: a gap, a marker, or an aborted or deleted record. It takes no lock.
    Void,
    /// To be copied to the dead letter queue, and then settled.
    Dead(Cause),
}

/// Why a record is given up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    Rejected,
    Exhausted,
}

/// What a range says of each of its offsets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Entry {
    pub state: State,
    /// Deliveries, including the current one.
    pub count: i16,
    /// The number of records in its last delivery. It is not stored.
    pub together: u32,
    /// The version that must be committed before anything more happens to it; 0 if it is.
    needs_commit: u64,
}

impl Entry {
    pub fn new(state: State, count: i16) -> Entry {
        Entry { state, count, together: 0, needs_commit: 0 }
    }

    pub fn is_done(self) -> bool {
        matches!(self.state, State::Settled | State::Void)
    }

    /// Whether it awaits a delivery, now or after a pause.
    pub fn is_waiting(self) -> bool {
        matches!(self.state, State::Available | State::Paused { .. })
    }

    /// The most records in its next delivery, if it has failed often. A record that crashes its
    /// consumer must not use up the attempts of its neighbours.
    fn delivery_max(self, rules: Rules) -> Option<u64> {
        let halves_from = FAILURES_BEFORE_ISOLATION.max((rules.attempts_max + 1) / 2);
        match self.count {
            count if count < halves_from => None,
            count if count + 1 == rules.attempts_max => Some(1),
            _ => mutant!(Q13, Some(u64::from(self.together / 2).max(1)), None),
        }
    }

    fn is_deliverable(self) -> bool {
        self.state == State::Available && self.needs_commit == 0
    }

    fn is_held_by(self, member: Holder) -> bool {
        matches!(self.state, State::Acquired { holder, .. } if holder == member)
    }
}

/// A member's verdict on records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ack {
    /// The client has found no record there.
    Gap,
    Accept,
    Release,
    Reject,
    Renew,
}

/// The group's settings, as far as a window needs them.
#[derive(Clone, Copy, Debug)]
pub struct Rules {
    /// Deliveries after which a record is given up.
    pub attempts_max: i16,
    /// With this many records in the window, no further batch is begun.
    pub locks_max: u64,
    /// The window never has more records, even to complete a batch.
    pub records_max: u64,
    pub has_dead_letter_queue: bool,
    pub backoff: Backoff,
    /// When a pause would begin.
    pub now: Now,
}

impl Rules {
    /// The state of a record that is paused for so long.
    fn paused(self, ms: u64) -> State {
        let wall = Wall(self.now.wall.0.saturating_add(ms as i64));
        match ms {
            0 => State::Available,
            _ => State::Paused { until: Some(self.now.mono.after_ms(ms)), wall },
        }
    }
}

/// What one fetch may still acquire.
#[derive(Clone, Debug)]
pub struct Claim {
    pub holder: Holder,
    /// When its locks expire.
    pub until: Mono,
    pub records_left: u64,
    /// Whether the limits apply inside a batch too (KIP-1206).
    pub is_strict: bool,
    /// Whether it has acquired anything in any partition.
    pub has_records: bool,
    /// What it has acquired in this partition, with the delivery counts.
    pub acquired: Vec<(Span, i16)>,
    /// Once it has records that failed often, it takes only others with this count, and so many.
    reduced: Option<(i16, u64)>,
}

impl Claim {
    pub fn new(holder: Holder, until: Mono, records_left: u64, is_strict: bool) -> Claim {
        let (has_records, acquired, reduced) = Default::default();
        Claim { holder, until, records_left, is_strict, has_records, acquired, reduced }
    }

    /// How many more records of a batch it may take.
    fn allowed(&self) -> u64 {
        if self.is_strict { self.records_left } else { u64::MAX }
    }

    /// The same for records that the window has already.
    fn allowed_again(&mut self, entry: Entry, rules: Rules) -> u64 {
        let most = entry.delivery_max(rules);
        if !self.has_records {
            self.reduced = most.map(|most| (entry.count, most));
        }
        match (self.reduced, most) {
            (None, None) => self.allowed(),
            (Some((count, left)), _) if count == entry.count => left.min(self.allowed()),
            _ => 0,
        }
    }

    fn add(&mut self, span: Span, count: i16) {
        self.records_left = self.records_left.saturating_sub(span.end - span.start);
        self.has_records = true;
        if let Some((_, left)) = &mut self.reduced {
            *left -= span.end - span.start;
            self.records_left = self.records_left.min(*left);
        }
        match self.acquired.last_mut() {
            Some((last, same)) if last.end == span.start && *same == count => last.end = span.end,
            _ => self.acquired.push((span, count)),
        }
    }
}

/// An acknowledgement names a record that the member does not hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NotHeld(pub u64);

/// See the module.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Window {
    start: u64,
    /// The end of each range, ascending. Neighbours differ, and the first is not done.
    ranges: Vec<(u64, Entry)>,
    /// Offsets in the ranges that are not void.
    records: u64,
    version: u64,
    committed: u64,
}

impl Window {
    /// A window of adjacent ranges, each given by its length.
    pub fn new(start: u64, ranges: impl IntoIterator<Item = (u64, Entry)>) -> Window {
        let mut window = Window { start, ..Window::default() };
        for (length, entry) in ranges.into_iter().filter(|(length, _)| *length > 0) {
            window.push(window.end().saturating_add(length), entry);
        }
        window.advance();
        window
    }

    pub fn start(&self) -> u64 {
        self.start
    }

    pub fn end(&self) -> u64 {
        self.ranges.last().map_or(self.start, |(end, _)| *end)
    }

    /// The records between start and end, which the lock limit bounds.
    pub fn records(&self) -> u64 {
        self.records
    }

    pub fn version(&self) -> u64 {
        self.version
    }

    pub fn committed(&self) -> u64 {
        self.committed
    }

    /// All ranges, ascending.
    pub fn ranges(&self) -> impl Iterator<Item = (Span, Entry)> + '_ {
        self.within(self.start..self.end())
    }

    /// The number of offsets whose entry passes a test.
    pub fn count(&self, test: impl Fn(Entry) -> bool) -> u64 {
        self.ranges().filter(|(_, entry)| test(*entry)).map(|(span, _)| span.end - span.start).sum()
    }

    /// The unsettled offsets among those that a log has.
    pub fn lag(&self, log: Span) -> u64 {
        let log = log.start.max(self.start)..log.end;
        let done = self.within(log.clone()).filter(|(_, entry)| entry.is_done());
        log.end.saturating_sub(log.start) - done.map(|(span, _)| span.end - span.start).sum::<u64>()
    }

    /// Asks for a write, and returns the version that it will have.
    pub fn touch(&mut self) -> u64 {
        self.version += 1;
        self.version
    }

    /// A version is committed.
    pub fn commit(&mut self, version: u64) {
        self.committed = version;
        if self.ranges.iter().any(|(_, entry)| entry.needs_commit != 0) {
            self.update(self.start..self.end(), |entry, _| match entry.needs_commit <= version {
                true => Entry { needs_commit: 0, ..entry },
                false => entry,
            });
        }
    }

    /// Forgets the offsets from `end` on, which the log has lost.
    pub fn truncate(&mut self, end: u64) {
        if end < self.end() {
            let kept = self.within(self.start..end).map(|(span, e)| (span.end - span.start, e));
            let (version, committed) = (self.version + 1, self.committed);
            *self = Window { version, committed, ..Window::new(self.start.min(end), kept) };
        }
    }

    /// The first offset from `from` on that may be acquired, if the log has it.
    pub fn next_from(&self, from: u64, rules: Rules) -> Option<u64> {
        let again = self.within(from..self.end()).find(|(_, entry)| entry.is_deliverable());
        let has_room = self.records < rules.locks_max.min(rules.records_max);
        again.map(|(span, _)| span.start).or(has_room.then(|| self.end()))
    }

    /// The log has nothing to deliver in `span`, which must not begin beyond the end.
    pub fn skip(&mut self, span: Span) {
        sordini_log::cross_check!(span.start <= self.end() || span.is_empty());
        let void = Entry::new(State::Void, 0);
        if self.within(span.clone()).any(|(_, entry)| entry.is_waiting()) {
            let change = |entry: Entry, _| match entry.is_waiting() {
                // An acknowledgement may span void offsets, but not a record whose lock has ended.
                true if entry.count > 0 => Entry::new(State::Settled, 0),
                true => void,
                false => entry,
            };
            self.update(span.clone(), change);
            self.touch();
        }
        if !span.is_empty() && span.end > self.end() {
            self.push(span.end, void);
            self.touch();
        }
        self.advance();
    }

    /// Acquires from one batch, which covers `batch` and has deliverable records in `runs`. Returns
    /// whether the claim may go on behind it.
    pub fn acquire(
        &mut self,
        batch: Span,
        runs: &[Span],
        claim: &mut Claim,
        rules: Rules,
        counts: &mut ShareCounts,
    ) -> bool {
        let completes_batch = !claim.is_strict && self.records < rules.locks_max;
        let limit = if completes_batch { u64::MAX } else { rules.locks_max };
        let rules = Rules { records_max: limit.min(rules.records_max), ..rules };
        let mut at = batch.start;
        for run in runs.iter().filter(|run| run.end > batch.start) {
            self.skip(at..run.start);
            if !self.acquire_run(run.start.max(at)..run.end, claim, rules, counts) {
                return false;
            }
            at = run.end;
        }
        self.skip(at..batch.end);
        claim.records_left > 0
    }

    fn acquire_run(
        &mut self,
        run: Span,
        claim: &mut Claim,
        rules: Rules,
        counts: &mut ShareCounts,
    ) -> bool {
        let locked = State::Acquired { holder: claim.holder, until: claim.until };
        let again = self.within(run.clone()).filter(|(_, entry)| entry.is_deliverable());
        for (span, entry) in again.collect::<Vec<_>>() {
            if entry.count >= rules.attempts_max {
                // The limit was lowered after its release.
                let version = self.touch();
                self.update(span, |entry, n| released(entry, n, version, rules, counts));
                self.advance();
                continue;
            }
            let most = claim.allowed_again(entry, rules);
            let taken = span.start..span.start + most.min(span.end - span.start);
            if !taken.is_empty() {
                counts.acquired += taken.end - taken.start;
                counts.redelivered += (taken.end - taken.start) * u64::from(entry.count > 0);
                self.update(taken.clone(), |_, _| Entry::new(locked, entry.count + 1));
                claim.add(taken.clone(), entry.count + 1);
            }
            if taken.end < span.end {
                claim.records_left = 0;
                return false;
            }
        }
        let room = rules.records_max.saturating_sub(self.records);
        let room = if claim.reduced.is_some() { 0 } else { room };
        let fresh = run.end.saturating_sub(self.end()).min(room).min(claim.allowed());
        if fresh > 0 {
            counts.acquired += fresh;
            claim.add(self.end()..self.end() + fresh, 1);
            self.push(self.end() + fresh, Entry::new(locked, 1));
        }
        run.end <= self.end()
    }

    /// Ends a claim in this partition, and returns what it has acquired here.
    pub fn finish(&mut self, claim: &mut Claim) -> Vec<(Span, i16)> {
        let acquired = std::mem::take(&mut claim.acquired);
        let together = acquired.iter().map(|(span, _)| span.end - span.start).sum::<u64>() as u32;
        for (span, _) in &acquired {
            self.update(span.clone(), |entry, _| Entry { together, ..entry });
        }
        if claim.has_records && claim.reduced.is_some() {
            claim.records_left = 0;
        }
        acquired
    }

    /// Applies acknowledgements for disjoint spans: all of them, or none. Renewed locks last
    /// `until` then.
    pub fn acknowledge(
        &mut self,
        (holder, until): (Holder, Mono),
        acks: &[(Span, Ack)],
        rules: Rules,
        counts: &mut ShareCounts,
    ) -> Result<(), NotHeld> {
        for (span, _) in acks.iter().filter(|(_, ack)| *ack != Ack::Gap) {
            if span.start < self.start {
                return Err(NotHeld(span.start));
            }
            let is_foreign = |entry: Entry| entry.state != State::Void && !entry.is_held_by(holder);
            if let Some((foreign, _)) = self.within(span.clone()).find(|(_, e)| is_foreign(*e)) {
                return Err(NotHeld(foreign.start));
            }
            if span.end > self.end() {
                return Err(NotHeld(span.start.max(self.end())));
            }
        }
        let is_durable = acks.iter().any(|(_, ack)| *ack != Ack::Renew);
        let version = if is_durable { self.touch() } else { self.version };
        for (span, ack) in acks {
            self.update(span.clone(), |entry, n| match ack {
                _ if !entry.is_held_by(holder) => entry,
                Ack::Renew => Entry { state: State::Acquired { holder, until }, ..entry },
                Ack::Gap => Entry::new(State::Settled, 0),
                Ack::Accept => {
                    counts.accepted += n;
                    Entry::new(State::Settled, 0)
                }
                Ack::Reject => {
                    counts.rejected += n;
                    given_up(entry, Cause::Rejected, version, rules)
                }
                Ack::Release => {
                    counts.released += n;
                    released(entry, n, version, rules, counts)
                }
            });
        }
        self.advance();
        Ok(())
    }

    /// Releases the records of a session that has ended.
    pub fn release(&mut self, holder: Holder, rules: Rules, counts: &mut ShareCounts) {
        counts.released += self.release_if(|entry| entry.is_held_by(holder), rules, counts);
    }

    /// Whether a session holds any record.
    pub fn has_locks_of(&self, member: Holder) -> bool {
        self.ranges.iter().any(|(_, entry)| entry.is_held_by(member))
    }

    /// Makes the locks of a session last longer.
    pub fn extend_locks(&mut self, member: Holder, by: Duration) {
        if self.has_locks_of(member) {
            self.update(self.start..self.end(), |entry, _| match entry.state {
                State::Acquired { holder, until } if holder == member => {
                    Entry { state: State::Acquired { holder, until: until + by }, ..entry }
                }
                _ => entry,
            });
        }
    }

    /// Ends the pauses that are over, and resumes those of a decoded window. None lasts longer than
    /// if it began now, even if another clock has set it or the backoff was lowered. A shortened
    /// one is stored, or it would begin again with every load.
    fn update_pauses(&mut self, rules: Rules) {
        if !self.ranges.iter().any(|(_, entry)| matches!(entry.state, State::Paused { .. })) {
            return;
        }
        let Now { mono, wall: wall_now, .. } = rules.now;
        let mut is_shortened = false;
        self.update(self.start..self.end(), |entry, _| {
            let State::Paused { until, wall } = entry.state else { return entry };
            let left_ms = mutant!(Q14, wall.0.saturating_sub(wall_now.0).max(0) as u64, 0);
            let state = match until.unwrap_or(mono.after_ms(left_ms)) {
                until if until <= mono => State::Available,
                until => match rules.backoff.pause_ms(entry.count) {
                    most if until > mono.after_ms(most) => {
                        is_shortened = true;
                        rules.paused(most)
                    }
                    _ => State::Paused { until: Some(until), wall },
                },
            };
            Entry { state, ..entry }
        });
        if is_shortened {
            self.touch();
        }
    }

    /// Ends the locks and the pauses that have expired. Returns when the next one does.
    pub fn expire(&mut self, now: Mono, rules: Rules, counts: &mut ShareCounts) -> Option<Mono> {
        let until = |entry: Entry| match entry.state {
            State::Acquired { until, .. } => Some(until),
            _ => None,
        };
        let is_due = |entry: Entry| {
            let has_expired = until(entry).is_some_and(|until| until <= now);
            mutant!(Q03, has_expired, has_expired || entry.state == State::Settled)
        };
        counts.expired += self.release_if(is_due, rules, counts);
        self.update_pauses(rules);
        let next = |(_, entry): &(u64, Entry)| match entry.state {
            State::Paused { until, .. } => until,
            _ => until(*entry),
        };
        self.ranges.iter().filter_map(next).min()
    }

    fn release_if(
        &mut self,
        test: impl Fn(Entry) -> bool,
        rules: Rules,
        counts: &mut ShareCounts,
    ) -> u64 {
        let found = self.count(&test);
        if found > 0 {
            let version = self.touch();
            self.update(self.start..self.end(), |entry, n| match test(entry) {
                true => released(entry, n, version, rules, counts),
                false => entry,
            });
            self.advance();
        }
        found
    }

    /// The ranges that are durably given up and wait for the dead letter queue.
    pub fn dead(&self) -> impl Iterator<Item = (Span, Cause, i16)> + '_ {
        self.ranges().filter_map(|(span, entry)| match entry.state {
            State::Dead(cause) if entry.needs_commit == 0 => Some((span, cause, entry.count)),
            _ => None,
        })
    }

    /// These dead records need not wait any longer.
    pub fn archive(&mut self, spans: &[Span]) {
        for span in spans {
            self.update(span.clone(), |entry, _| match entry.state {
                State::Dead(_) => Entry::new(State::Settled, 0),
                _ => entry,
            });
        }
        self.touch();
        self.advance();
    }

    /// Checks the form of the ranges, and recounts the records.
    pub(crate) fn invariants(&self) {
        let ends = self.ranges.iter().map(|(end, _)| *end);
        assert!([self.start].into_iter().chain(ends).is_sorted_by(|a, b| a < b), "{self:?}: order");
        assert!(self.ranges.is_sorted_by(|a, b| a.1 != b.1), "{self:?}: equal neighbours");
        assert!(self.ranges.first().is_none_or(|(_, e)| !e.is_done()), "{self:?}: start offset");
        assert_eq!(self.records, self.count(|e| e.state != State::Void), "{self:?}: records");
        let uncommitted = self.committed + 1..=self.version;
        let is_awaited = |version: u64| version == 0 || uncommitted.contains(&version);
        assert!(self.ranges.iter().all(|(_, e)| is_awaited(e.needs_commit)), "{self:?}: versions");
    }

    /// The parts of the ranges that lie in `span`.
    fn within(&self, span: Span) -> impl Iterator<Item = (Span, Entry)> + '_ {
        let first = self.ranges.partition_point(|(end, _)| *end <= span.start);
        let mut at = span.start.max(self.start);
        self.ranges[first..].iter().map_while(move |(end, entry)| {
            let part = at..span.end.min(*end);
            at = *end;
            (!part.is_empty()).then_some((part, *entry))
        })
    }

    /// Replaces the entries in `span`. `change` also gets the number of offsets.
    fn update(&mut self, span: Span, mut change: impl FnMut(Entry, u64) -> Entry) {
        // One more range on each side, so that equal neighbours merge.
        let first = self.ranges.partition_point(|(end, _)| *end <= span.start).saturating_sub(1);
        let last = self.ranges.partition_point(|(end, _)| *end < span.end);
        let last = self.ranges.len().min(last + 2);
        let mut at = first.checked_sub(1).map_or(self.start, |before| self.ranges[before].0);
        let mut new = Vec::new();
        for &(end, old) in &self.ranges[first..last] {
            let (from, to) = (span.start.clamp(at, end), span.end.clamp(at, end));
            if at < from {
                merge(&mut new, from, old);
            }
            if from < to {
                let entry = change(old, to - from);
                if old.state != State::Void && entry.state == State::Void {
                    self.records -= to - from;
                }
                merge(&mut new, to, entry);
            }
            if to < end {
                merge(&mut new, end, old);
            }
            at = end;
        }
        self.ranges.splice(first..last, new);
    }

    fn push(&mut self, end: u64, entry: Entry) {
        if entry.state != State::Void {
            self.records += end - self.end();
        }
        merge(&mut self.ranges, end, entry);
    }

    /// Moves the start offset past what is done.
    fn advance(&mut self) {
        let done = self.ranges.iter().take_while(|(_, entry)| entry.is_done()).count();
        for (end, entry) in self.ranges.drain(..done) {
            if entry.state != State::Void {
                self.records -= end - self.start;
            }
            self.start = end;
        }
    }
}

fn merge(ranges: &mut Vec<(u64, Entry)>, end: u64, entry: Entry) {
    match ranges.last_mut() {
        Some(last) if last.1 == entry => last.0 = end,
        _ => ranges.push((end, entry)),
    }
}

/// What becomes of `records` whose delivery has failed.
fn released(
    entry: Entry,
    records: u64,
    version: u64,
    rules: Rules,
    counts: &mut ShareCounts,
) -> Entry {
    if entry.count < rules.attempts_max {
        let state = rules.paused(rules.backoff.pause_ms(entry.count));
        return Entry { state, needs_commit: version, ..entry };
    }
    counts.exhausted += records;
    given_up(entry, Cause::Exhausted, version, rules)
}

fn given_up(entry: Entry, cause: Cause, version: u64, rules: Rules) -> Entry {
    match rules.has_dead_letter_queue {
        true => Entry { state: State::Dead(cause), needs_commit: version, ..entry },
        false => Entry::new(State::Settled, 0),
    }
}
