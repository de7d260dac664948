//! Check 12: nothing goes before its time, and nothing that is gone comes back.
//!
//! Below its start a log may lack what somebody asked to delete, what is older than the limit, and
//! what lay before as many bytes as the limit wants, when somebody was told that it is gone: what
//! came later excuses nothing. Bytes that cannot be read are in the files all the same, and count.
//! A broker whose clock is ahead believes that a record is older than it is. One without a
//! timestamp is as old as its append, and a broker whose clock was behind then believes that it is
//! older too.

use super::{Check, Looks};
use crate::ledger::{Extent, Ledger, Part, RecordId, Sent, View, Views};
use sordini_btree::BTreeMap;

/// Its row.
pub const ROW: Check = Check {
    number: 12,
    name: "retention",
    demands: "retention deletes only expired records, and deleted records never reappear",
    check,
};

/// Records by offset.
type Records = BTreeMap<i64, RecordId>;

/// Whether every log starts where it may.
fn check(ledger: &Ledger, views: &Views, looks: &mut Looks) -> Result<(), String> {
    let mut cut: BTreeMap<Part, Records> = BTreeMap::new();
    for (&part, view) in views {
        let extent = ledger.extent(part).cloned().unwrap_or_default();
        if view.start < extent.floor {
            let (floor, start) = (extent.floor, view.start);
            return Err(format!(
                "the log start offset of {part:?} went back from {floor} to {start}"
            ));
        }
        // Whoever asks that everything be deleted, and is not answered, explains any start.
        if view.start <= extent.ceiling.max(ledger.first_offset) || looks.excuses(extent.open > 0) {
            continue;
        }
        if !ledger.may_expire(part.topic) {
            let (start, max) = (view.start, extent.ceiling);
            return Err(format!(
                "{part:?} starts at offset {start}, but deletion was requested only up to {max}"
            ));
        }
        cut.insert(part, view.records.iter().copied().collect());
    }
    if cut.is_empty() {
        return Ok(());
    }
    let acked = ledger.sent().filter_map(|(id, sent)| Some((sent.part, sent.sure()?, id)));
    let seen = ledger.seen().map(|(place, id)| (place.part, place.offset, id));
    for (part, offset, id) in acked.chain(seen) {
        if let Some(records) = cut.get_mut(&part) {
            records.entry(offset).or_insert(id);
        }
    }
    cut.iter().try_for_each(|(part, records)| {
        let log = Log::new(ledger, *part, &views[part], records);
        log.check(ledger, looks)
    })
}

/// A log that starts later than anybody asked for.
struct Log<'a> {
    part: Part,
    extent: Extent,
    view: &'a View,
    /// All that anybody knows to be or to have been in it.
    records: &'a Records,
    /// The length of the batch that each of them begins, bytes, 0 if it begins none; in the order
    /// of the records.
    bytes: Vec<i64>,
    /// By the time of sending, ms: how many bytes had been sent that a leader may have had.
    sent: Vec<(i64, i64)>,
    /// The longest batch: of an offset that nobody heard of we know no more.
    longest: i64,
}

impl<'a> Log<'a> {
    fn new(ledger: &Ledger, part: Part, view: &'a View, records: &'a Records) -> Log<'a> {
        // Where the broker compresses anew, only who read a batch knows how long it became.
        let compresses = ledger.configs.is_touched((part.topic, "compression.type"));
        let stored: BTreeMap<i64, u32> =
            view.sizes.iter().map(|(base, bytes)| ((*base).max(view.start), *bytes)).collect();
        let bytes_of = |(offset, id): (&i64, &RecordId)| {
            let is_read = *offset >= view.start && view.refused.binary_search(offset).is_err();
            match is_read && !stored.is_empty() {
                true => stored.get(offset).map_or(0, |bytes| i64::from(*bytes)),
                false => ledger.of(*id).map_or(0, |sent| sent.bytes_stored_max(compresses)),
            }
        };
        let bytes: Vec<i64> = records.iter().map(bytes_of).collect();
        let sent_ms = |id: &RecordId| ledger.of(*id).map_or(i64::MIN, |sent| sent.sent_ms);
        let mut sent: Vec<(i64, i64)> =
            records.values().map(sent_ms).zip(bytes.iter().copied()).collect();
        let of_part = || ledger.sent().map(|(_, sent)| sent).filter(|sent| sent.part == part);
        // A leader also counts batches that its successor truncates. No producer saw those succeed.
        let truncated =
            |s: &Sent| (s.sent_ms, s.unacknowledged_copies() * s.bytes_stored_max(compresses));
        sent.extend(of_part().filter(|_| ledger.is_cluster).map(truncated));
        sent.sort_unstable();
        let mut sum = 0;
        for (_, bytes) in &mut sent {
            sum += *bytes;
            *bytes = sum;
        }
        let longest = of_part().map(|sent| sent.bytes_stored_max(compresses)).max().unwrap_or(0);
        let extent = ledger.extent(part).cloned().unwrap_or_default();
        Log { part, extent, view, records, bytes, sent, longest }
    }

    /// Bytes that had been sent by then.
    fn sent_by(&self, at_ms: i64) -> i64 {
        let count = self.sent.partition_point(|(sent_ms, _)| *sent_ms <= at_ms);
        count.checked_sub(1).map_or(0, |last| self.sent[last].1)
    }

    /// Whether every record that is gone, and that nobody asked to delete, was old or had enough
    /// behind it when somebody was told.
    fn check(&self, ledger: &Ledger, looks: &mut Looks) -> Result<(), String> {
        let part = self.part;
        let (mut starts, mut before) = (self.extent.starts.iter().peekable(), 0);
        let gone = self.records.range(..self.view.start);
        for (n, ((&offset, id), bytes)) in (1..).zip(gone.zip(&self.bytes)) {
            before += bytes;
            let Some(sent) = ledger.of(*id).filter(|_| offset >= self.extent.ceiling.max(0)) else {
                continue;
            };
            while starts.next_if(|(_, start)| *start <= offset).is_some() {}
            let told = starts.peek().map(|(told_ms, _)| *told_ms);
            looks.excuses(told.is_none());
            let Some(told_ms) = told.filter(|_| !looks.excuses(ledger.is_believed(sent))) else {
                continue;
            };
            let unheard = self.view.end - offset - 1 - (self.records.len() as i64 - n);
            let behind = self.sent_by(told_ms) - before + unheard.max(0) * self.longest;
            let limits = ledger.retention(part.topic, sent.sent_ms, told_ms);
            if limits.bytes.is_some_and(|limit| behind >= limit) {
                continue;
            }
            let dated = match ledger.is_dated(sent, offset) {
                true if sent.at_ms >= 0 => sent.at_ms,
                false if sent.created_ms >= 0 => sent.created_ms.min(sent.sent_ms),
                // Its topic may have dated it when it was appended.
                _ => sent.sent_ms,
            };
            let age = told_ms + ledger.ahead_ms + ledger.behind_ms - dated;
            let gone = format!("{id:?} at offset {offset} of {part:?} was deleted by {told_ms} ms");
            match limits.ms {
                None => {
                    return Err(format!(
                        "{gone}, without a retention time and with at most {behind} bytes after it"
                    ));
                }
                Some(limit) if age < limit => {
                    return Err(format!(
                        "{gone}, at age {age} ms (retention.ms {limit}) and with at most {behind} \
                         bytes after it (retention.bytes {:?})",
                        limits.bytes
                    ));
                }
                Some(_) => {}
            }
        }
        Ok(())
    }
}
