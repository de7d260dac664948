//! Check 15: what consumers see goes forward, and offsets that they look up are the right ones.
//!
//! That nothing is skipped, repeated or taken back, and that nobody is told OFFSET_OUT_OF_RANGE without need, is seen while
//! they read. What they looked up is held here against all records whose offsets are known. A log may have been cut while it
//! was searched, and may have grown: what was deleted before the question must not be the answer, and what was there
//! through all of it must not be passed by.

use super::{Check, Looks};
use crate::ledger::{Ledger, Lookup, Part, Place, Views};
use sordini_btree::BTreeMap;

/// Its row.
pub const ROW: Check = Check {
    number: 15,
    name: "consumer_view",
    demands: "consumers never go backwards, and timestamp lookups return the right offset",
    check,
};

/// Timestamps by offset, as far as they are known.
type Times = BTreeMap<i64, Option<i64>>;

/// Whether every offset that was looked up was right.
fn check(ledger: &Ledger, views: &Views, looks: &mut Looks) -> Result<(), String> {
    if ledger.lookups.is_empty() {
        return Ok(());
    }
    let mut times: BTreeMap<Part, Times> = BTreeMap::new();
    let acked = ledger.sent().filter_map(|(id, sent)| Some((sent.part, sent.sure()?, id)));
    let seen = ledger.seen().map(|(place, id)| (place.part, place.offset, id));
    let read = views.iter().flat_map(|(part, view)| view.records.iter().map(|r| (*part, r.0, r.1)));
    for (part, offset, id) in acked.chain(seen).chain(read) {
        let Some(sent) = ledger.of(id) else { continue };
        if looks.excuses(ledger.is_damaged(Place { part, offset })) {
            continue; // it may be passed by
        }
        let time = Some(sent.at_ms).filter(|_| !looks.excuses(!ledger.is_dated(sent, offset)));
        times.entry(part).or_default().insert(offset, time);
    }
    let none = Times::new();
    for lookup in &ledger.lookups {
        let times = times.get(&lookup.part).unwrap_or(&none);
        right(lookup, times).map_err(|what| format!("{lookup:?}: {what}"))?;
    }
    Ok(())
}

/// Whether an answer was right.
fn right(lookup: &Lookup, times: &Times) -> Result<(), String> {
    let Lookup { timestamp, known, start_max, found, .. } = *lookup;
    if let Some((offset, at_ms)) = found {
        let there = times.get(&offset).copied().flatten();
        if offset < known.floor {
            return Err(format!("the log start offset was already {}", known.floor));
        }
        if there.is_some_and(|there| there != at_ms) {
            return Err(format!("the record there has timestamp {there:?}"));
        }
    }
    // What was there from before the question until after the answer.
    let until = found.filter(|_| timestamp >= 0).map_or(known.end, |f| f.0.min(known.end));
    let mut sure = times.range(start_max..until.max(start_max));
    let bound = if timestamp >= 0 { timestamp } else { found.map_or(i64::MIN, |f| f.1 + 1) };
    match sure.find(|(_, there)| there.is_some_and(|there| there >= bound)) {
        Some((at, time)) => Err(format!("the lookup skipped offset {at} with timestamp {time:?}")),
        None => Ok(()),
    }
}
