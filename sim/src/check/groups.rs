//! Check 10: an acknowledged commit is what a later fetch returns, until another one takes its place.
//!
//! That a partition has one owner in a generation, and that nobody commits in one that is over, is seen while members are
//! told so. Here every answer to a question for a committed offset is held against all commits: it must be one that was
//! the last when it was asked, or that was on its way then.

use super::{Check, Looks};
use crate::heap::Nanos;
use crate::ledger::groups::{Commit, CommitRead};
use crate::ledger::transactions::End;
use crate::ledger::{Ledger, Views};

/// Its row.
pub const ROW: Check = Check {
    number: 10,
    name: "groups",
    demands: "a partition has one owner per generation, and committed offsets are kept",
    check,
};

/// A commit that may count.
struct Write {
    commit: Commit,
    /// Nobody may see it before then.
    visible: Nanos,
    /// From then on it hides all commits that were acknowledged before it was sent.
    effective: Option<Nanos>,
}

fn check(ledger: &Ledger, _: &Views, looks: &mut Looks) -> Result<(), String> {
    let groups = &ledger.groups;
    for (part @ (group, _), reads) in &groups.reads {
        let commits = groups.commits.get(part).into_iter().flatten();
        let writes: Vec<Write> = commits.filter_map(|commit| write(ledger, *commit)).collect();
        right(ledger, *group, &writes, reads, looks)
            .map_err(|what| format!("group {}, {:?}: {what}", groups.name(*group), part.1))?;
    }
    for listing in groups.members.listings.iter().filter(|l| !groups.is_damaged(l.group)) {
        looks.judge();
        let mut members = groups.members.throughout(listing.group, listing.within);
        if let Some(id) = members.find(|id| !listing.members.iter().any(|listed| listed == id)) {
            return Err(format!("{id} was a member throughout, but is missing: {listing:?}"));
        }
    }
    Ok(())
}

fn write(ledger: &Ledger, commit: Commit) -> Option<Write> {
    let (visible, effective) = match commit.transaction {
        None => (commit.sent, commit.acked),
        Some(key) if ledger.is_in_doubt(key) => (commit.sent, None),
        Some(key) => match ledger.transactions.all[&key].end {
            End::Open | End::Aborted => return None,
            End::Committing(asked) => (asked, None),
            End::Committed { asked, known } => (asked, Some(known)),
        },
    };
    (!commit.refused).then_some(Write { commit, visible, effective })
}

/// Whether each read returned a commit that was the last one at some moment of that read.
fn right(
    ledger: &Ledger,
    group: u32,
    writes: &[Write],
    reads: &[CommitRead],
    looks: &mut Looks,
) -> Result<(), String> {
    let mut by_effect: Vec<&Write> = writes.iter().filter(|w| w.effective.is_some()).collect();
    by_effect.sort_by_key(|write| write.effective);
    let mut by_asking: Vec<&CommitRead> = reads.iter().collect();
    by_asking.sort_by_key(|read| read.asked);
    let mut effective = by_effect.into_iter().peekable();
    // When the newest effective commit was sent: of all, and of those outside transactions, since
    // only `require_stable` waits for a transaction's markers.
    let (mut newest, mut newest_plain) = (None, None);
    for read in by_asking {
        while let Some(Write { commit, .. }) = effective.next_if(|w| w.effective < Some(read.asked))
        {
            newest = newest.max(Some(commit.sent));
            newest_plain = newest_plain.max(commit.transaction.is_none().then_some(commit.sent));
        }
        let newest = if read.is_stable { newest } else { newest_plain };
        let is_current = |write: &&Write| {
            let is_replaced = write.commit.acked.is_some_and(|acked| Some(acked) < newest);
            write.visible <= read.answered && !is_replaced
        };
        let mut current = writes.iter().rev().filter(is_current);
        if current.clone().any(|write| write.commit.offset == read.offset)
            || read.offset == -1 && newest.is_none()
        {
            looks.judge();
            continue;
        }
        // Retention begins with the commit or when the last member has gone, whichever is later.
        let may_expire = |write: &Write| {
            let gap = ledger.groups.members.longest_gap(group, (write.commit.sent, read.answered));
            gap.is_some_and(|gap| ledger.may_age(gap, ledger.expiry.offsets_ms))
        };
        if !looks.excuses(read.is_damaged || read.offset == -1 && current.any(may_expire)) {
            return Err(format!("fetched {read:?}, which is not the last committed offset"));
        }
    }
    Ok(())
}
