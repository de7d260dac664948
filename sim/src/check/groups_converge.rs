//! A member that does all it is asked catches up with its group within a few heartbeats.
//!
//! Progress is counted in successful heartbeats, so no fault has to be excused. Without this check,
//! a member that waits for a lost message until its rebalance timeout would merely be slow.

use super::{Check, Looks};
use crate::heap::{MS, Nanos};
use crate::ledger::members::Heartbeat;
use crate::ledger::{Ledger, Views};
use sordini_btree::BTreeMap;

/// Its row.
pub const ROW: Check = Check {
    number: 10,
    name: "groups_converge",
    demands: "a member catches up with its group within a few heartbeats, whatever was lost",
    check,
};

/// How many heartbeats in a row may leave a member behind.
const BEHIND_MAX: u32 = 2;

/// A member's idle heartbeats in a row.
#[derive(Default)]
struct Streak {
    /// The response before them. The member has been in the group since, so epochs that others
    /// were told later are comparable with its own.
    since: Nanos,
    epoch: i32,
    /// When another member was told a later epoch, and that epoch.
    overtaken: Option<(Nanos, i32)>,
    behind: u32,
}

fn check(ledger: &Ledger, _: &Views, looks: &mut Looks) -> Result<(), String> {
    let (groups, members) = (&ledger.groups, &ledger.groups.members);
    if let Some((group, client, waited)) = members.overdue {
        let (name, ms) = (groups.name(group), waited / MS);
        return Err(format!("client {client} has waited {ms} ms for an assignment in {name}"));
    }
    let mut streaks: BTreeMap<(u32, u32), Streak> = BTreeMap::new();
    for beat in &members.heartbeats {
        let Heartbeat { group, client, within: (sent, answered), epoch, .. } = *beat;
        for (_, other) in streaks.range_mut((group, 0)..(group + 1, 0)) {
            if other.since < sent && other.epoch < epoch {
                other.overtaken.get_or_insert((answered, epoch));
            }
        }
        let streak = streaks.entry((group, client)).or_default();
        if !beat.is_idle || looks.excuses(groups.is_damaged(group)) {
            *streak = Streak { since: answered, epoch, ..Streak::default() };
            continue;
        }
        let later = streak.overtaken.filter(|(at, _)| *at < sent);
        streak.behind += u32::from(later.is_some() || beat.is_uninformed);
        if streak.behind > BEHIND_MAX {
            let why = later.map_or("is not told its whole assignment".into(), |(_, later)| {
                format!("stays in epoch {epoch}, while its group has reached {later}")
            });
            let (name, ms) = (groups.name(group), answered / MS);
            return Err(format!("at {ms} ms, client {client} of {name} owes nothing but {why}"));
        }
    }
    Ok(())
}
