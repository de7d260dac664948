//! Check 21: share groups deliver each record until it is settled, and never afterwards.
//!
//! All rules but that of pauses compare the order of requests and responses, so they hold across
//! leader epochs and need no clock. Skipped records show only after the auditor has drained a group
//! (`world/share_audit.rs`).

use super::{Check, Looks};
use crate::heap::{MS, Nanos};
use crate::ledger::shares::{
    Ack, Delivery, History, Progress, Reset, Settings, ShareGroup, Verdict, Window,
};
use crate::ledger::transactions::End;
use crate::ledger::{Ledger, Part, Place, Views};

/// Its row.
pub const ROW: Check = Check {
    number: 21,
    name: "shares",
    demands: "a record is locked by one member at a time, and delivered until it is settled",
    check,
};

/// One group in one partition.
struct Case<'a> {
    ledger: &'a Ledger,
    group: &'a ShareGroup,
    window: &'a Window,
    partition: i32,
    resets: Vec<&'a Reset>,
}

fn check(ledger: &Ledger, _: &Views, looks: &mut Looks) -> Result<(), String> {
    for (name, group) in &ledger.shares.groups {
        for (&(_, partition), window) in &group.windows {
            let topic = &window.topic;
            if looks.excuses(group.met_defaults || ledger.is_share_damaged(name, topic, partition))
            {
                continue;
            }
            let resets = group.resets_of(topic).collect();
            let case = Case { ledger, group, window, partition, resets };
            case.check(looks).map_err(|what| format!("{name}, {topic}-{partition}: {what}"))?;
        }
    }
    Ok(())
}

impl Case<'_> {
    fn check(&self, looks: &mut Looks) -> Result<(), String> {
        for (offset, history) in &self.window.records {
            self.locks(history, looks).map_err(|what| format!("offset {offset} {what}"))?;
        }
        self.start_offsets(looks)?;
        self.isolation()?;
        self.nothing_skipped(looks)?;
        self.letters()
    }

    fn may_be_reset(&self, within: (Nanos, Nanos)) -> bool {
        self.resets.iter().any(|reset| reset.overlaps(within))
    }

    /// Locks exclude each other, counts rise to the limit, and a settled record stays so.
    fn locks(&self, history: &History, looks: &mut Looks) -> Result<(), String> {
        let counts = 1..=self.group.settings.attempts;
        if let Some(delivery) = history.deliveries.iter().find(|d| !counts.contains(&d.count)) {
            return Err(format!("has a count outside {counts:?}: {delivery:?}"));
        }
        for ack in &history.acks {
            let Some(confirmed) = ack.confirmed else { continue };
            // A confirmed acknowledgement shows that the lock was held until it was sent.
            let is_within = |from, to| ack.of.answered < from && to < ack.sent;
            let is_within = |from, to| !ack.of.is_ambiguous && is_within(from, to);
            let fences = |r: &&&Reset| r.is_confirmed && is_within(r.sent, r.ended.unwrap_or(0));
            if let Some(reset) = self.resets.iter().find(fences) {
                return Err(format!("kept its lock through {reset:?}: {ack:?}"));
            }
            for other in &history.deliveries {
                if is_within(other.asked, other.answered) {
                    return Err(format!("was locked twice: {other:?} during {ack:?}"));
                }
                let is_next = ack.verdict == Verdict::Release && other.count > ack.of.count;
                if is_next
                    && self.is_early(ack, other)
                    && !looks.excuses(self.may_be_reset((ack.of.opened, other.answered)))
                {
                    return Err(format!("was delivered during its pause: {other:?} after {ack:?}"));
                }
                if other.asked >= confirmed
                    && !is_next
                    && !looks.excuses(self.may_be_reset((ack.of.opened, other.answered)))
                {
                    return Err(format!("was delivered again: {other:?} after {ack:?}"));
                }
            }
        }
        Ok(())
    }

    /// Whether a released record has returned before the end of its pause. The next leader may take
    /// that from a clock which is ahead.
    fn is_early(&self, ack: &Ack, next: &Delivery) -> bool {
        let pause = self.ledger.soonest(self.group.settings.pause_after(ack.of.count));
        let skew = (self.ledger.ahead_ms + self.ledger.behind_ms) as u64 * MS;
        let early = ack.sent..ack.sent + pause.saturating_sub(skew);
        !ack.of.is_ambiguous && next.asked >= ack.of.asked && early.contains(&next.answered)
    }

    /// The start offset is stored before a delivery, never falls, and passes accepted records.
    fn start_offsets(&self, looks: &mut Looks) -> Result<(), String> {
        let Window { records, progress, first_end, .. } = self.window;
        let deliveries = records.values().flat_map(|history| &history.deliveries);
        let first = deliveries.min_by_key(|delivery| delivery.answered);
        let mut highest: Option<&Progress> = None;
        for seen in progress {
            let mut is_kept = |since| !looks.excuses(self.may_be_reset((since, seen.answered)));
            let earlier = highest.filter(|before| before.answered <= seen.asked);
            if let Some(before) = earlier.filter(|b| b.start > seen.start && is_kept(b.asked)) {
                return Err(format!("the start offset fell from {before:?} to {seen:?}"));
            }
            let delivered = first.filter(|first| first.answered <= seen.asked && seen.start < 0);
            if let Some(first) = delivered.filter(|first| is_kept(first.opened)) {
                return Err(format!("no start offset was stored after {first:?}: {seen:?}"));
            }
            for ack in records.get(&seen.start).iter().flat_map(|history| &history.acks) {
                let is_before = ack.confirmed.is_some_and(|at| at <= seen.asked);
                if ack.verdict == Verdict::Accept && is_before && is_kept(ack.of.opened) {
                    return Err(format!("the start offset has not passed {ack:?}: {seen:?}"));
                }
            }
            highest = if earlier.is_some() { Some(seen) } else { highest.or(Some(seen)) };
        }
        let is_latest = self.group.settings.reset == "latest" && self.resets.is_empty();
        match records.keys().next().filter(|first| is_latest && Some(**first) < *first_end) {
            Some(first) => Err(format!("offset {first} is before the latest, {first_end:?}")),
            None => Ok(()),
        }
    }

    /// `read_committed` delivers nothing that is aborted, or follows an open transaction.
    fn isolation(&self) -> Result<(), String> {
        let Window { records, remains, topic, .. } = self.window;
        let mut hidden = remains.iter().flat_map(|remains| &remains.hidden);
        if let Some(offset) = hidden.find(|offset| records.contains_key(offset))
            && !self.ledger.transactions_damaged
        {
            return Err(format!("the aborted record at offset {offset} was delivered"));
        }
        let known = &self.ledger.transactions;
        let log = known.logs.get(&(topic.clone(), self.partition));
        let Some(log) = log.filter(|_| self.group.settings.read_committed) else { return Ok(()) };
        let (mut written, mut open_until) = (log.records.iter().peekable(), 0);
        for (offset, history) in records {
            while let Some((_, key)) = written.next_if(|(at, _)| *at <= offset) {
                if let Some(End::Committed { asked, .. }) = known.all.get(key).map(|t| t.end)
                    && !self.ledger.is_in_doubt(*key)
                {
                    open_until = open_until.max(asked);
                }
            }
            if let Some(early) = history.deliveries.iter().find(|d| d.answered < open_until) {
                return Err(format!("offset {offset} was beyond the last stable one: {early:?}"));
            }
        }
        Ok(())
    }

    /// Whether the record may have had its last delivery, perhaps in responses that were lost.
    fn may_be_exhausted(&self, history: &History) -> bool {
        let lost = &self.window.lost_fetches;
        let reach = |count: i16, since: Nanos| {
            count as usize + lost.len() - lost.partition_point(|at| *at < since)
        };
        let seen = history.deliveries.iter().map(|delivery| reach(delivery.count, delivery.asked));
        seen.max().unwrap_or(reach(0, 0)) >= self.group.settings.attempts as usize
    }

    /// The first offset that the group owes since the last reset, and from when on settling counts.
    fn origin(&self, calm: Nanos) -> Option<(i64, Nanos)> {
        let last = self.resets.iter().max_by_key(|reset| reset.sent);
        let Some(last) = last else {
            let Settings { reset, growing, .. } = &self.group.settings;
            let is_added = self.partition > 0 && growing.as_ref() == Some(&self.window.topic);
            return if reset == "earliest" || is_added { Some((0, 0)) } else { self.seen(0) };
        };
        let is_alone = self.resets.iter().filter(|r| r.ended >= Some(last.sent)).count() == 1;
        match last.starts.get(self.partition as usize) {
            Some(start) if last.is_confirmed && is_alone => Some((*start, last.sent)),
            _ => self.seen(calm),
        }
    }

    /// The lowest offset that was delivered or described from `since` on.
    fn seen(&self, since: Nanos) -> Option<(i64, Nanos)> {
        let is_new = |history: &History| history.deliveries.iter().any(|d| d.opened >= since);
        let delivered = self.window.records.iter().find(|(_, history)| is_new(history));
        let described = self.window.progress.iter().filter(|p| p.asked >= since && p.start >= 0);
        let lowest = described.map(|seen| seen.start).chain(delivered.map(|(at, _)| *at)).min();
        lowest.map(|offset| (offset, 0))
    }

    /// The start offset passes a record only once it is accepted, given up, or a dead letter.
    fn nothing_skipped(&self, looks: &mut Looks) -> Result<(), String> {
        let Some(remains) = &self.window.remains else { return Ok(()) };
        let calm = self.resets.iter().try_fold(0, |calm, reset| Some(calm.max(reset.ended? + 1)));
        let origin = calm.and_then(|calm| self.origin(calm).map(|origin| (calm, origin)));
        looks.excuses(origin.is_none());
        let Some((calm, (floor, since))) = origin else { return Ok(()) };
        let mut progress = self.window.progress.iter().filter(|p| p.asked >= calm).peekable();
        let (nothing, has_queue) = (History::default(), self.group.settings.queue.is_some());
        for offset in remains.deliverable.iter().filter(|offset| **offset >= floor) {
            while progress.next_if(|seen| seen.start <= *offset).is_some() {}
            let Some(passed) = progress.peek() else { break };
            let history = self.window.records.get(offset).unwrap_or(&nothing);
            let has = |verdict| {
                let mut acks = history.acks.iter().filter(|ack| ack.verdict == verdict);
                acks.any(|ack| {
                    ack.sent < passed.answered && ack.confirmed.is_none_or(|at| at > since)
                })
            };
            let is_given_up = match &self.group.letters {
                _ if has(Verdict::Accept) => true,
                Some(letters) => letters
                    .get(&(self.window.topic.clone(), self.partition, *offset))
                    .is_some_and(|letter| passed.queue_end.is_none_or(|end| letter.at < end)),
                None => has(Verdict::Reject) || self.may_be_exhausted(history),
            };
            looks.judge();
            if !is_given_up {
                let what = if has_queue { "nor a dead letter" } else { "rejected nor exhausted" };
                return Err(format!(
                    "offset {offset} was neither accepted, {what} before {passed:?}: {history:?}"
                ));
            }
        }
        Ok(())
    }

    /// Each confirmed reject has a letter, even if its record is gone, and each letter a reason.
    fn letters(&self) -> Result<(), String> {
        let (Some(letters), Some(_)) = (&self.group.letters, &self.window.remains) else {
            return Ok(());
        };
        let key = |offset| (self.window.topic.clone(), self.partition, offset);
        if let Some((offset, ack)) = self.group.missing_letter(self.window, self.partition) {
            return Err(format!("offset {offset} has no dead letter after {ack:?}"));
        }
        // Letters name a topic, not its ID.
        let Some(topic) = self.ledger.named(&self.window.topic).next() else { return Ok(()) };
        if self.window.topic != self.group.settings.topics[0] {
            return Ok(());
        }
        let nothing = History::default();
        for ((.., offset), letter) in letters.range(key(0)..key(i64::MAX)) {
            let history = self.window.records.get(offset).unwrap_or(&nothing);
            let is_rejected = history.acks.iter().any(|ack| ack.verdict == Verdict::Reject);
            let place = Place { part: Part { topic, partition: self.partition }, offset: *offset };
            let is_copy =
                letter.copy.zip(self.ledger.first_seen(place)).is_none_or(|(a, b)| a == b);
            if !(is_copy && (is_rejected || self.may_be_exhausted(history))) {
                return Err(format!("offset {offset} has the wrong {letter:?}: {history:?}"));
            }
        }
        Ok(())
    }
}
