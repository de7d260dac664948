//! Fetches that begin in a compaction gap.
//!
//! Some clients advance only by the records that they receive, not by a batch's last offset. So a
//! response begins with a batch that has a record at or after the fetch offset, if one is readable.

use super::Source;
use bytes::Bytes;
use sordini_log::disk::{OpKind, Query};
use sordini_log::segment::OPENED_BYTES_MAX;
use sordini_log::{Offset, Read};
use sordini_wire::batch::{Batch, BatchView};

/// Calls `read` until it yields a record at or after `offset`, or a disk query that looks for one.
/// `gap_end` tracks how far the log is known to have none.
pub(super) fn skip(
    offset: Offset,
    gap_end: &mut Offset,
    mut read: impl FnMut(Offset) -> Source,
) -> Source {
    loop {
        let from = offset.max(*gap_end);
        let mut found = read(from);
        match &mut found {
            Source::Local(Read::Hot { batches, .. }) | Source::Remote(Ok((batches, _))) => {
                if let Some(next) = batches.iter().map_while(|b| end_if_exhausted(b, from)).last() {
                    *gap_end = next;
                    continue;
                }
            }
            Source::Local(Read::Cold { op: OpKind::Find { query, .. }, .. }) => {
                if let Query::Range { offset, until, bytes_max, epoch } = *query {
                    *query = Query::Records { offset, until, bytes_max, epoch };
                }
            }
            // No record follows yet. The gap's last batch takes other clients to the end offset.
            Source::Local(Read::Empty) if from > offset => return read(Offset(from.0 - 1)),
            Source::Local(_) | Source::Remote(Err(_)) => {}
        }
        return found;
    }
}

/// The end of a batch that has no record at or after `from`.
fn end_if_exhausted(bytes: &Bytes, from: Offset) -> Option<Offset> {
    let view = BatchView::parse(bytes).ok().filter(|view| view.header().is_sparse())?;
    let ends_before = |batch: Batch| batch.records_end(OPENED_BYTES_MAX) <= from.wire();
    let is_exhausted = view.records_count() == 0
        || view.base_offset() < from.wire() && Batch::parse(bytes.clone()).is_ok_and(ends_before);
    is_exhausted.then(|| Offset(view.next_offset() as u64))
}
