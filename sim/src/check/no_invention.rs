//! Check 7: nothing is read that was not sent there, and nothing that was refused.

use super::{Check, Looks};
use crate::ledger::{Ledger, Views};

/// Its row.
pub const ROW: Check = Check {
    number: 7,
    name: "no_invention",
    demands: "every record read was produced to that partition and not rejected",
    check,
};

/// Whether every record read was sent to its partition and not refused.
fn check(ledger: &Ledger, views: &Views, looks: &mut Looks) -> Result<(), String> {
    for (part, view) in views {
        for (offset, id) in &view.records {
            looks.judge();
            match ledger.of(*id) {
                Some(sent) if ledger.belongs(sent.part, *part) && !sent.refused => {}
                sent => {
                    return Err(format!(
                        "{id:?} is at offset {offset} of {part:?}, but was sent as {sent:?}"
                    ));
                }
            }
        }
    }
    Ok(())
}
