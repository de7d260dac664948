//! Check 1 for a run that begins on a real data directory: what that held is still there.
//!
//! Nobody in the run writes to those topics. From the front of a log retention may take records, as the topic's settings want it;
//! nothing else may change, and what the simulator damaged may be refused.

use super::{Check, Looks};
use crate::ledger::{Ledger, Place, View, Views};

/// Its row.
pub const ROW: Check = Check {
    number: 1,
    name: "image_kept",
    demands: "the data of the --image directory survives the run",
    check,
};

/// Whether each log of the directory is what it was, as far as it was read again.
fn check(ledger: &Ledger, _: &Views, looks: &mut Looks) -> Result<(), String> {
    for (&part, was) in &ledger.image {
        let Some(now) = ledger.image_now.get(&part) else { continue };
        let damaged = |offset| ledger.is_damaged(Place { part, offset });
        looks.judge();
        let topic = &ledger.topics[usize::from(part.topic.0)].name;
        kept(was, now, damaged).map_err(|what| format!("{topic}-{}: {what}", part.partition))?;
    }
    Ok(())
}

fn kept(was: &View, now: &View, damaged: impl Fn(i64) -> bool) -> Result<(), String> {
    if now.start < was.start || now.end < was.end {
        let (from, to) = (now.start, now.end);
        return Err(format!(
            "its offsets were {}..{} and are now {from}..{to}",
            was.start, was.end
        ));
    }
    for (offset, id) in was.records.iter().filter(|(offset, _)| *offset >= now.start) {
        let refused = || damaged(*offset) && now.refused.binary_search(offset).is_ok();
        match now.at(*offset) {
            Some(there) if there == *id => {}
            None if refused() => {}
            Some(_) => return Err(format!("the record at offset {offset} changed during the run")),
            None => return Err(format!("the record at offset {offset} was lost during the run")),
        }
    }
    Ok(())
}
