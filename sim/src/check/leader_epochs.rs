//! Check 14: an epoch ended where the first record of a later one is.
//!
//! A consumer compares that with its position after every change of the leader: a wrong answer
//! takes its log for cut, and it goes back, or jumps to the end and misses records. What was
//! deleted changes nothing of it: an epoch of which all is gone ended where the log starts.

use super::{Check, Looks};
use crate::ledger::epochs::EpochEnd;
use crate::ledger::{Ledger, Part, Place, View, Views};
use sordini_btree::BTreeMap;

/// Its row.
pub const ROW: Check = Check {
    number: 14,
    name: "leader_epochs",
    demands: "leader epoch end offsets are correct, also after records are deleted",
    check,
};

/// Whether every answer fits the epochs that the records have.
fn check(ledger: &Ledger, views: &Views, looks: &mut Looks) -> Result<(), String> {
    let mut logs: BTreeMap<Part, Log<'_>> = BTreeMap::new();
    for (part, view) in views {
        // The checksum of a batch does not cover its epoch: what was damaged may show another one.
        let is_whole = |offset| !ledger.is_damaged(Place { part: *part, offset });
        let epochs = view.epochs.iter().copied().filter(|(from, _)| is_whole(*from));
        let log = Log { part: *part, view, epochs: epochs.collect() };
        if let Some(pair) = log.epochs.windows(2).find(|pair| pair[0].1 > pair[1].1) {
            return Err(format!("{part:?}: a later record has an older epoch: {pair:?}"));
        }
        logs.insert(*part, log);
    }
    for end in &ledger.epochs.ends {
        let Some(log) = logs.get(&end.part) else { continue };
        looks.judge();
        log.right(ledger, end).map_err(|what| format!("{end:?}: {what}"))?;
    }
    Ok(())
}

/// A log as it was read, and the epochs of its records, each with the offset from which on it is
/// theirs.
struct Log<'a> {
    part: Part,
    view: &'a View,
    epochs: Vec<(i64, i32)>,
}

impl Log<'_> {
    fn right(&self, ledger: &Ledger, asked: &EpochEnd) -> Result<(), String> {
        let EpochEnd { epoch, led, newest, known, found, .. } = *asked;
        let Some((named, end)) = found else {
            return match epoch >= 0 && epoch <= newest {
                true => {
                    Err(format!("no end offset was returned, although epoch {newest} was known"))
                }
                false => Ok(()),
            };
        };
        // An epoch that committed no record may be missing from its successor's history.
        let led = led && (!ledger.is_cluster || self.epochs.iter().any(|(_, of)| *of == epoch));
        if named > epoch || led && named != epoch {
            return Err("the wrong epoch was returned".to_owned());
        }
        // A batch may begin before the log does.
        let later = self.epochs.iter().find(|(_, of)| *of > epoch);
        let later = later.map(|(from, _)| (*from).max(self.view.start));
        if let Some(later) = later.filter(|later| end > *later) {
            return Err(format!("the record at offset {later} has a later epoch"));
        }
        // Of what came after the question nobody knows whether the answer could tell.
        let until = later.unwrap_or(i64::MAX).min(known.end);
        let before = self.view.records.partition_point(|(offset, _)| *offset < until);
        let before = self.view.records[..before].iter().rev().map(|(offset, _)| *offset);
        // Behind a damaged batch nobody knows the epoch until another one begins.
        let is_older = |offset: &i64| {
            let runs = &self.view.epochs;
            let run = runs[..runs.partition_point(|(from, _)| from <= offset)].last();
            let is_whole = |offset| !ledger.is_damaged(Place { part: self.part, offset });
            is_whole(*offset) && run.is_some_and(|(from, of)| is_whole(*from) && *of <= epoch)
        };
        match before.take_while(|last| end <= *last).find(is_older) {
            Some(last) => Err(format!("the record at offset {last} does not have a later epoch")),
            None => Ok(()),
        }
    }
}
