//! Check 9: at rest, and after the restarts, transactions are as their clients were told.
//!
//! Each record's visibility is judged as it is read (`Ledger::read_committed`). Here are the rules
//! that span a whole pass of the audit: log start offsets, copies, and transactional IDs.

use super::{Check, Looks};
use crate::ledger::census::Census;
use crate::ledger::{Ledger, Views};

/// Its row.
pub const ROW: Check = Check {
    number: 9,
    name: "transactions",
    demands: "transactions are atomic, final and copied exactly once, and none stays open",
    check,
};

fn check(ledger: &Ledger, _: &Views, looks: &mut Looks) -> Result<(), String> {
    for census in &ledger.censuses {
        starts(ledger, census, looks)
            .and_then(|()| copies(ledger, census, looks))
            .and_then(|()| identities(ledger, census, looks))
            .map_err(|what| format!("{}, {what}", census.when))?;
    }
    Ok(())
}

/// Whether only requested deletions and `retention.bytes` have moved the log start offsets.
fn starts(ledger: &Ledger, census: &Census, looks: &mut Looks) -> Result<(), String> {
    for (name @ (topic, partition), log) in &census.logs {
        let known = ledger.transactions.logs.get(name);
        let allowed = known.map_or(0, |known| known.trimmed_to).max(ledger.first_offset);
        let table = ledger.table_deletions.get(topic);
        let allowed =
            allowed.max(table.map_or(0, |table| table.requested.max(table.oversized_below)));
        let expires = ledger.expiring.get(topic).is_some_and(|ms| *ms >= 0);
        if !looks.excuses(expires) && log.start > allowed {
            return Err(format!("{topic}-{partition} starts at {}, beyond {allowed}", log.start));
        }
        let last = known.and_then(|known| known.records.keys().next_back());
        if let Some(last) = last.filter(|last| **last >= log.end) {
            return Err(format!("{topic}-{partition} ends at {}, and had offset {last}", log.end));
        }
    }
    Ok(())
}

/// Whether each source record was copied once, in order, up to the committed offset.
fn copies(ledger: &Ledger, census: &Census, looks: &mut Looks) -> Result<(), String> {
    for (name @ (topic, partition), copying) in &ledger.transactions.copies {
        let found = census.logs.get(name).zip(census.copied.get(name));
        let Some((log, offset)) =
            found.filter(|_| !looks.excuses(ledger.is_id_damaged(&copying.id)))
        else {
            continue;
        };
        let end = ledger.first_offset + log.records.len() as i64;
        let expected = (ledger.first_offset..).map(|at| Some((*partition as u32, at as u32)));
        if let Some((record, _)) = log.records.iter().zip(expected).find(|(r, at)| r.value != *at) {
            return Err(format!("{topic}-{partition} has a copy out of order: {record:?}"));
        }
        if end < copying.committed || end != ledger.first_offset.max(*offset) {
            return Err(format!(
                "{topic}-{partition} has copies up to {end}, and their group has offset {offset}; \
                 a commit up to {} was acknowledged",
                copying.committed
            ));
        }
    }
    Ok(())
}

/// Whether the coordinators know each transactional ID in its last client's epoch, or later.
fn identities(ledger: &Ledger, census: &Census, looks: &mut Looks) -> Result<(), String> {
    for (id, found) in &census.ids {
        let told = ledger.transactions.ids.get(id).and_then(|identity| identity.producer);
        let first = ledger.censuses[0].ids.get(id).unwrap_or(found);
        let has_expired = found.is_none() && ledger.expiry.ids_ms.is_some();
        if looks.excuses(has_expired || ledger.is_id_damaged(id)) {
            continue;
        }
        let is_older = |(producer, epoch): (i64, i16)| {
            found.as_ref().is_none_or(|now| now.0 == producer && now.1 < epoch)
        };
        if told.is_some_and(is_older) || first != found {
            return Err(format!("{id} is {found:?}; it was {first:?}, and a client got {told:?}"));
        }
    }
    Ok(())
}
