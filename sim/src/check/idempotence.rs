//! Check 8: what an idempotent producer sent is committed once at most, in the order of sending.

use super::{Check, Looks};
use crate::ledger::{Ledger, Views};
use sordini_btree::BTreeMap;

/// Its row.
pub const ROW: Check = Check {
    number: 8,
    name: "idempotence",
    demands: "an idempotent producer's records are stored once and in order",
    check,
};

/// Whether each idempotent client's records rise in each partition. Their numbers rise as they are sent.
fn check(ledger: &Ledger, views: &Views, looks: &mut Looks) -> Result<(), String> {
    // A retry after the expiry of its producer ID is stored again.
    if ledger.expiry.has_hit_producers && looks.excuses(true) {
        return Ok(());
    }
    for (part, view) in views {
        let mut last = BTreeMap::new();
        for (offset, id) in &view.records {
            if !ledger.of(*id).is_some_and(|sent| sent.idempotent) {
                continue;
            }
            looks.judge();
            if let Some((at, before)) = last.insert(id.client(), (offset, id))
                && before >= id
            {
                let client = id.client();
                return Err(format!(
                    "client {client}: {id:?} is at offset {offset} of {part:?}, after {before:?} \
                     at offset {at}"
                ));
            }
        }
    }
    Ok(())
}
