//! Check 18: once everybody has gone, nothing of them is left, and what is held is within its bounds.
//!
//! No connection, no answer that waits for somebody, no batch without its segment. On the disk lie the journal, the checkpoint, and
//! the files of logs that exist; a file that nobody names is a leak.

use super::{Check, Looks};
use crate::ledger::{Ledger, Leftovers, Views};

/// Its row.
pub const ROW: Check = Check {
    number: 18,
    name: "resources",
    demands: "no memory or files leak after clients disconnect and topics are deleted",
    check,
};

/// A cache drops what is too much when something is added, and the last that was added stays.
const CACHE_BYTES_MORE: u64 = 1 << 20;

/// How many times larger than it should be the journal may be.
const JOURNAL_GROWTH_MAX: u64 = 8;

/// Writes that may be refused before nothing is said of the journal's length any more.
const REFUSED_MAX: u64 = 1000;

/// Smaller rings than this, in the largest groups, are for tests, and grow with every start that finds many logs.
const GROUPS_MIN: u64 = 16;

/// Whether what is left of every broker is what must be.
fn check(ledger: &Ledger, _: &Views, looks: &mut Looks) -> Result<(), String> {
    ledger.remains.iter().try_for_each(|remains| {
        memory(remains)
            .and_then(|()| disk(remains, looks))
            .map_err(|what| format!("node {}: {what}", remains.node))
    })
}

fn memory(remains: &Leftovers) -> Result<(), String> {
    let snapshot = &remains.snapshot;
    for (what, count) in [
        ("connections", snapshot.connections),
        ("connections blocked by backpressure", snapshot.stalled),
        ("response bytes", snapshot.unsent_bytes as usize),
        ("responses awaiting durability", snapshot.parked),
        ("batches queued for workers", snapshot.queued),
        ("bytes of batches for workers", snapshot.queued_bytes as usize),
        ("fetches", snapshot.fetches),
        ("bytes of share sessions and windows", snapshot.share_memory as usize),
        ("lookups", snapshot.lookups),
        ("members awaiting a rebalance", snapshot.members),
        ("reads", snapshot.reads),
        ("bytes not written to segments", snapshot.storage.unwritten_bytes as usize),
        ("directories to be removed", snapshot.storage.removals),
    ] {
        if count > 0 {
            return Err(format!("all clients have disconnected, but {count} {what} remain"));
        }
    }
    let (there, known) = (snapshot.storage.logs, snapshot.logs.len() + snapshot.left_logs);
    if there != known {
        return Err(format!(
            "the storage has {there} logs, and only {known} belong to a replica or were reset"
        ));
    }
    let (held, most) = (snapshot.storage.cached_bytes, remains.sizes.cache_bytes_max);
    if held > most + CACHE_BYTES_MORE {
        return Err(format!("the caches hold {held} bytes, expected {most} at most"));
    }
    Ok(())
}

fn disk(remains: &Leftovers, looks: &mut Looks) -> Result<(), String> {
    let mut journal_bytes = 0;
    for (path, bytes) in &remains.files {
        let known = match path.split_once('/') {
            Some(("journal", _)) => {
                journal_bytes += bytes;
                true
            }
            Some(("checkpoint", name)) => ["current", "next", "previous"].contains(&name),
            Some((dir, name)) => {
                // A throttled cleaning may still be under way.
                let round = remains.snapshot.storage.rewrites.get(dir);
                let files = remains.snapshot.storage.files.get(dir);
                files.is_some_and(|files| files.contains(path))
                    || remains.snapshot.storage.asides.iter().any(|kept| kept == dir)
                    || round.is_some_and(|round| name.contains(&format!(".{round}.")))
            }
            None => false,
        };
        if !known {
            return Err(format!("orphaned file {path}, {bytes} bytes"));
        }
    }
    // What is put without asking for room, such as the hard state of many logs at a start, may find no place while the
    // checkpoint that would make one waits for just that: then the ring grows beyond its size, and stays so.
    let sizes = &remains.sizes.journal;
    // A process that ends before its first checkpoint is there has freed nothing, and the next one writes before it can.
    let lives = u64::from(remains.lives) * sizes.file_bytes;
    let most =
        remains.journal_before + JOURNAL_GROWTH_MAX * (sizes.bytes + sizes.file_bytes) + lives;
    let is_tiny = sizes.bytes < GROUPS_MIN * sizes.group_bytes_max;
    // Nothing of the journal becomes free while no segment can be written, and what is small goes on.
    let is_starved = remains.refused > REFUSED_MAX;
    if !looks.excuses(is_tiny || is_starved) && journal_bytes > most {
        return Err(format!("the journal has {journal_bytes} bytes, expected {most} at most"));
    }
    Ok(())
}
