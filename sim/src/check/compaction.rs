//! Check 11: whoever reads a compacted log from its start finds the newest committed value of each
//! key. Nothing older comes back, and a key that was deleted stays so for all who read fast enough.

use super::{Check, Looks};
use crate::ledger::census::Census;
use crate::ledger::tables::Value;
use crate::ledger::{Ledger, Views};
use sordini_btree::BTreeMap;

/// Its row.
pub const ROW: Check = Check {
    number: 11,
    name: "compaction",
    demands: "compaction keeps the latest committed value of each key",
    check,
};

/// Whether every reader found what a key had come to.
fn check(ledger: &Ledger, _: &Views, looks: &mut Looks) -> Result<(), String> {
    for read in &ledger.tables {
        let was_deleted = read.may.contains(&None);
        if looks.excuses(read.was_slow && was_deleted) || read.may.contains(&read.found) {
            continue;
        }
        let ((client, key), found, may) = (read.key, read.found, &read.may);
        return Err(format!(
            "key {key} of client {client}: expected one of {may:?}, got {found:?}"
        ));
    }
    ledger.censuses.iter().try_for_each(|census| at_rest(ledger, census, looks))
}

/// The same for the final audit, which no cleaning can overtake.
fn at_rest(ledger: &Ledger, census: &Census, looks: &mut Looks) -> Result<(), String> {
    for ((topic, client), keys) in &ledger.table_keys {
        let log = census.logs.get(&(topic.clone(), 0));
        let is_excused = log.is_none() || ledger.is_id_damaged(&format!("table-{client}"));
        let Some(log) = log.filter(|_| !looks.excuses(is_excused)) else { continue };
        let mut table: BTreeMap<u8, Value> = keys.keys().map(|key| (*key, None)).collect();
        for record in &log.records {
            let key = record.key.as_ref().and_then(|key| key.strip_prefix(&client.to_be_bytes()));
            if let Some([key]) = key {
                table.insert(*key, record.value.map(|(_, number)| number));
            }
        }
        for (key, found) in table {
            let may = keys.get(&key).map(|may| match ledger.table_deletions.get(topic) {
                Some(deletions) => deletions.visible(*client, may, log.start),
                None => may.clone(),
            });
            if !may.as_ref().map_or(found.is_none(), |may| may.contains(&found)) {
                let when = census.when;
                return Err(format!(
                    "{when}, key {key} of client {client}: expected one of {may:?}, got {found:?}"
                ));
            }
        }
    }
    Ok(())
}
