//! Check 6: offsets are dense, from the log's start to its high watermark.

use super::{Check, Looks};
use crate::ledger::{Ledger, Views};

/// Its row.
pub const ROW: Check = Check {
    number: 6,
    name: "dense_offsets",
    demands: "offsets from the log start offset to the high watermark have no gaps",
    check,
};

/// Whether each partition's records have every offset once, in order. Those that were damaged may be refused instead.
fn check(_: &Ledger, views: &Views, looks: &mut Looks) -> Result<(), String> {
    for (part, view) in views {
        let mut found: Vec<i64> = view.records.iter().map(|(offset, _)| *offset).collect();
        if !view.refused.is_empty() {
            found.extend(&view.refused);
            found.sort_unstable();
        }
        looks.add(Looks { judged: view.records.len() as u64, excused: view.refused.len() as u64 });
        let found = found.into_iter();
        if !found.clone().eq(view.start..view.end) {
            let (start, end) = (view.start, view.end);
            let wrong = found.clone().zip(start..).find(|(a, b)| a != b);
            return Err(format!(
                "{part:?} spans offsets {start}..{end}, but {} records were read; first wrong \
                 offset: {wrong:?}",
                found.count()
            ));
        }
    }
    Ok(())
}
