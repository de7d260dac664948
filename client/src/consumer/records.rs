//! Decodes the records of one partition in a Fetch response.

use super::{ConsumerRecord, Cursor, Handler};
use anyhow::Result;
use sordini_wire::batch::{BatchView, RecordView, legacy, walk};
use sordini_wire::message::fetch::{AbortedTransaction, PartitionData};
use std::collections::BTreeSet;
use std::ops::ControlFlow;

/// Passes the records at the cursor to `handler` and advances the cursor. Verifies every CRC, and
/// skips control batches and aborted transactions.
pub fn deliver(
    (topic, partition): (&str, i32),
    data: PartitionData,
    cursor: &mut Cursor,
    batch_bytes_max: usize,
    handler: &mut Handler<'_>,
) -> Result<ControlFlow<()>> {
    let bytes = data.records.and_then(|records| records.contiguous()).unwrap_or_default();
    let mut aborted = Aborted::new(data.aborted_transactions.unwrap_or_default());
    let end = cursor.end.unwrap_or(i64::MAX);
    let mut rest = &bytes[..];
    loop {
        let converted;
        let (batch, size) = if legacy::is_legacy(rest) {
            converted = legacy::convert(rest, batch_bytes_max)?;
            let Some((batch, size)) = &converted else { break };
            (batch.view(), *size)
        } else {
            let Some(placed) = walk(rest).next().transpose()? else { break };
            (placed.batch, placed.batch.size())
        };
        rest = &rest[size..];
        batch.check_crc()?;
        let is_aborted = aborted.contains(&batch);
        if !is_aborted && !batch.attributes().control() && batch.next_offset() > cursor.position {
            let mut visit = |record: RecordView<'_>| {
                // A batch may begin before the requested offset.
                if !(cursor.position..end).contains(&record.offset) {
                    return false;
                }
                cursor.position = record.offset + 1;
                handler(ConsumerRecord { topic, partition, record: &record }).is_break()
            };
            let has_stopped = match batch.records_plain() {
                Some(records) => visit_until(records, &mut visit)?,
                None => visit_until(batch.records(batch_bytes_max)?.views(), &mut visit)?,
            };
            if has_stopped {
                return Ok(ControlFlow::Break(()));
            }
        }
        cursor.position = cursor.position.max(batch.next_offset().min(end));
        if cursor.position >= end {
            break;
        }
    }
    Ok(ControlFlow::Continue(()))
}

/// Visits records until `visit` returns true, and returns whether it did.
fn visit_until<'a, E>(
    records: impl Iterator<Item = Result<RecordView<'a>, E>>,
    visit: &mut impl FnMut(RecordView<'_>) -> bool,
) -> Result<bool, E> {
    for record in records {
        if visit(record?) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The aborted transactions listed in a response.
struct Aborted {
    /// Those that have not begun yet, the earliest last.
    is_new: Vec<AbortedTransaction>,
    /// Producer IDs with an aborted transaction in progress.
    open: BTreeSet<i64>,
}

impl Aborted {
    fn new(mut all: Vec<AbortedTransaction>) -> Aborted {
        all.sort_by_key(|one| std::cmp::Reverse(one.first_offset));
        Aborted { is_new: all, open: BTreeSet::new() }
    }

    /// Whether the next batch is aborted. A control batch ends its transaction.
    fn contains(&mut self, batch: &BatchView<'_>) -> bool {
        while let Some(started) = self.is_new.pop_if(|one| one.first_offset <= batch.last_offset())
        {
            self.open.insert(started.producer_id);
        }
        let producer = batch.producer_id();
        if batch.attributes().control() {
            return self.open.remove(&producer);
        }
        batch.attributes().transactional() && self.open.contains(&producer)
    }
}
