//! Check 1: every acknowledged record is in the log at its offset.
//!
//! Of a topic with `flush=relaxed` a crash may take what was not durable yet, and nothing else: from the end of what a process
//! had appended, without a hole, nothing that a reader may have been given, and nothing that is older than a few
//! syncs of the journal.

use super::{Check, Looks};
use crate::ledger::relaxed::Relaxed;
use crate::ledger::{Ledger, Part, Place, RecordId, Views};
use sordini_btree::BTreeMap;

/// Its row.
pub const ROW: Check = Check {
    number: 1,
    name: "acked_durability",
    demands: "acknowledged records stay at their offsets, except as the flush policy allows",
    check,
};

/// What one process had acknowledged of a partition before it was durable: by offset, and whether it is there.
type Tail = BTreeMap<i64, (RecordId, Relaxed, bool)>;

/// Whether every acknowledged record is at its offset, unless that lies below the log's start. What becomes of one that the
/// simulator damaged is another check's business.
fn check(ledger: &Ledger, views: &Views, looks: &mut Looks) -> Result<(), String> {
    let mut tails: BTreeMap<(Part, usize), Tail> = BTreeMap::new();
    for (id, sent) in ledger.sent() {
        let (Some(offset), Some(view)) = (sent.acked, views.get(&sent.part)) else { continue };
        let part = sent.part;
        if offset < view.start || looks.excuses(ledger.is_damaged(Place { part, offset })) {
            continue;
        }
        let there = view.at(offset);
        match sent.relaxed {
            // A majority had it in memory: only a crash before its commit can take it.
            Some(_) if ledger.is_cluster => {
                if there != Some(id) && !ledger.may_have_gone(sent) {
                    return Err(format!(
                        "{id:?} was acknowledged at offset {offset} of {part:?} and is lost, \
                         although no node crashed before that offset was committed"
                    ));
                }
            }
            Some(relaxed) => {
                let tail = tails.entry((part, ledger.life_of(part, relaxed.accepted))).or_default();
                if let Some((other, ..)) = tail.insert(offset, (id, relaxed, there == Some(id))) {
                    return Err(format!(
                        "{id:?} and {other:?} were both acknowledged at offset {offset} of {part:?}"
                    ));
                }
            }
            None if there == Some(id) => {}
            None => {
                let there = there.map_or("nothing".into(), |other| format!("{other:?}"));
                return Err(format!(
                    "{id:?} was acknowledged at offset {offset} of {part:?}, which now holds {there}"
                ));
            }
        }
    }
    tails.iter().try_for_each(|((part, _), tail)| may_be_lost(ledger, *part, tail))
}

/// Whether a crash may have taken what is missing.
fn may_be_lost(ledger: &Ledger, part: Part, tail: &Tail) -> Result<(), String> {
    let Some((&offset, (id, relaxed, _))) = tail.iter().find(|(_, (.., there))| !there) else {
        return Ok(());
    };
    let lost =
        |why: String| Err(format!("{id:?} was acknowledged at offset {offset} of {part:?}: {why}"));
    let Some(death) = ledger.end_of(part, relaxed.accepted) else {
        return lost("it was lost without a crash".to_owned());
    };
    if let Some((at, (later, ..))) = tail.range(offset..).find(|(_, (.., there))| *there) {
        return lost(format!("it is lost, but the later {later:?} is at offset {at}"));
    }
    let durable = ledger.durable(part, death);
    if offset < durable {
        return lost(format!("it is lost, although everything below offset {durable} was durable"));
    }
    let syncs = death.syncs - relaxed.syncs.min(death.syncs);
    if syncs > ledger.syncs_max {
        return lost(format!("it was lost after {syncs} journal syncs"));
    }
    Ok(())
}
