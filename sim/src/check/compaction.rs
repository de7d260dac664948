//! Check 11: whoever reads a compacted log from its start finds the newest committed value of each
//! key. Nothing older comes back, and a key that was deleted stays so for all who read fast enough.

use super::{Check, Looks};
use crate::ledger::{Ledger, Views};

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
    Ok(())
}
