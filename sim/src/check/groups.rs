//! Check 10: an acknowledged commit is what a later fetch returns, until another one takes its place.
//!
//! That a partition has one owner in a generation, and that nobody commits in one that is over, is seen while members are
//! told so. Here every answer to a question for a committed offset is held against all commits: it must be one that was
//! the last when it was asked, or that was on its way then.

use super::{Check, Looks};
use crate::ledger::groups::{Commit, CommitRead};
use crate::ledger::{Ledger, Views};

/// Its row.
pub const ROW: Check = Check {
    number: 10,
    name: "groups",
    demands: "a partition has one owner per generation, and committed offsets are kept",
    check,
};

/// Whether every committed offset that was asked for was a right one.
fn check(ledger: &Ledger, _: &Views, looks: &mut Looks) -> Result<(), String> {
    if looks.excuses(ledger.groups.damaged) {
        return Ok(());
    }
    for (part, reads) in &ledger.groups.reads {
        let commits = ledger.groups.commits.get(part).map(Vec::as_slice).unwrap_or_default();
        right(commits, reads)
            .map_err(|what| format!("group {} of {:?}: {what}", part.0, part.1))?;
    }
    Ok(())
}

/// Reads come in the order of their answers, commits in that of their sending; so each is looked at a few times only.
fn right(commits: &[Commit], reads: &[CommitRead]) -> Result<(), String> {
    let mut by_ack: Vec<&Commit> = commits.iter().filter(|c| c.acked.is_some()).collect();
    by_ack.sort_by_key(|commit| commit.acked);
    let mut by_asking: Vec<&CommitRead> = reads.iter().collect();
    by_asking.sort_by_key(|read| read.asked);
    let (mut acked, mut newest) = (by_ack.into_iter().peekable(), None);
    for read in by_asking {
        // Whatever had ended before this one began was overwritten when the question came.
        while let Some(commit) = acked.next_if(|commit| commit.acked < Some(read.asked)) {
            newest = newest.max(Some(commit.sent));
        }
        let may_be = |commit: &&Commit| {
            let overwritten = commit.acked.is_some_and(|acked| Some(acked) < newest);
            commit.offset == read.offset && commit.sent <= read.answered && !overwritten
        };
        let found = commits.iter().rev().filter(|commit| !commit.refused).any(|c| may_be(&c));
        if !found && (read.offset != -1 || newest.is_some()) {
            return Err(format!("fetched {read:?}, which is not the last committed offset"));
        }
    }
    Ok(())
}
