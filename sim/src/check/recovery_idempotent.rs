//! Check 16: what a process knows, the next one finds, however often and wherever within its recovery one of them ends.
//!
//! When everything has come to rest, each process is killed and another one begins, twice; then one
//! ends within its recovery. What is known of each log must stay the same (its leader epoch alone
//! goes on), and so must every record that is read once more. Of a disk that was damaged under the
//! living process the next one may find more damage, and must know of all that was found.

use super::{Check, Looks};
use crate::ledger::replicas::Derived;
use crate::ledger::{Ledger, Place, REREAD, RestartSnapshots, Views};
use sordini_btree::BTreeMap;
use sordini_core::snapshot::{Knowledge, Snapshot};

/// Its row.
pub const ROW: Check = Check {
    number: 16,
    name: "recovery_idempotent",
    demands: "recovery restores the same state, also after a crash during recovery",
    check,
};

/// Wall clocks that were so far apart may have had producers expire.
const EXPIRY_MS: i64 = 3_600_000;

/// Whether each life knew what the one before knew, and whether what is read then is what was read.
fn check(ledger: &Ledger, views: &Views, looks: &mut Looks) -> Result<(), String> {
    for births in &ledger.births {
        for (n, pair) in births.lives.windows(2).enumerate() {
            let [(before, a), (after, b)] = pair else { unreachable!("windows of two") };
            let live = *before == RestartSnapshots::AT_REST;
            let may_expire = ledger.ahead_ms + ledger.behind_ms >= EXPIRY_MS
                || ledger.expiry.producers_ms.is_some();
            let producers = !births.misread && !may_expire;
            let found =
                match looks.excuses(live && births.harmed) {
                    // What was damaged under a living process may be found by the next one only.
                    true => marked(a, b),
                    false => same(ledger, a, b, (live, producers, births.misread)).and_then(|()| {
                        match births.derived.get(n..n + 2) {
                            Some([a, b]) if !looks.excuses(births.harmed) => derived(a, b),
                            _ => Ok(()),
                        }
                    }),
                };
            found.map_err(|what| {
                format!("node {}, from {before} to {after}: {what}", births.node)
            })?;
        }
    }
    reread(ledger, views)
}

/// Whether transactions, leader epochs and the clean point of each log are as they were.
fn derived(a: &BTreeMap<String, Derived>, b: &BTreeMap<String, Derived>) -> Result<(), String> {
    for (name, a) in a {
        let Some(b) = b.get(name).filter(|b| (a.start, a.end) == (b.start, b.end)) else {
            continue;
        };
        // Compaction removes aborted records, and with them their entries.
        let from = [a.start, a.aborted_from, b.aborted_from, a.clean, b.clean].into_iter().max();
        let from = from.unwrap_or(0);
        let what = match () {
            () if a.open != b.open => "open transactions",
            () if !a.aborted.range(from..).eq(b.aborted.range(from..)) => "aborted transactions",
            () if a.epochs != b.epochs => "leader epochs",
            () if a.clean > b.clean => "clean point",
            () => continue,
        };
        return Err(format!("the {what} of {name} changed: {a:?} became {b:?}"));
    }
    Ok(())
}

/// Whether all that one process knew to be lost is known to the next.
fn marked(a: &Snapshot, b: &Snapshot) -> Result<(), String> {
    for (log, a) in &a.logs {
        let Some(b) = b.logs.get(log) else { continue };
        for span in &a.faulty {
            let from = span.from.max(b.start);
            let is_known = b.faulty.iter().any(|known| known.from <= from && span.to <= known.to);
            if from < span.to && !is_known {
                let (topic, partition) = &a.partition;
                return Err(format!(
                    "{log}, {topic}-{partition}: the unreadable offsets were {span:?} and are now \
                     {:?}",
                    b.faulty
                ));
            }
        }
    }
    Ok(())
}

fn same(
    ledger: &Ledger,
    a: &Snapshot,
    b: &Snapshot,
    (live, producers, misread): (bool, bool, bool),
) -> Result<(), String> {
    if a.metadata != b.metadata {
        return Err("the metadata differs".into());
    }
    // In a cluster, groups move to other coordinators.
    let may_differ = ledger.is_cluster || ledger.groups.damaged || ledger.groups.are_swept;
    if a.groups != b.groups && !may_differ {
        return Err("the consumer group state differs".into());
    }
    if !a.logs.keys().eq(b.logs.keys()) {
        let [a, b] = [a, b].map(|snapshot| snapshot.logs.keys().collect::<Vec<_>>());
        return Err(format!("the logs were {a:?}, and are {b:?}"));
    }
    let pairs = a.logs.iter().zip(b.logs.values());
    pairs.into_iter().try_for_each(|((log, a), b)| {
        known(ledger, a, b, (live, producers, misread)).map_err(|what| {
            let (topic, partition) = &a.partition;
            format!("{log}, {topic}-{partition}: {what}")
        })
    })
}

fn known(
    ledger: &Ledger,
    a: &Knowledge,
    b: &Knowledge,
    (live, producers, misread): (bool, bool, bool),
) -> Result<(), String> {
    // The broker writes its own logs again at their ends, and starts them there.
    let name = &a.partition.0;
    let is_internal = name.starts_with("__");
    // A damaged coordinator may not know of an open transaction, which is ended then.
    let is_ended = a.end != b.end && ledger.transactions_damaged;
    if a.committed > b.end || a.end != b.end && !is_internal && !is_ended {
        return Err(format!("the log end offset changed from {} to {}", a.end, b.end));
    }
    // Time goes on, and retention with it.
    let may_expire = is_internal
        || ledger.expiring.contains_key(name)
        || ledger.named(name).any(|topic| ledger.may_expire(topic));
    if a.durable_start > b.start || a.start < b.start && !may_expire {
        return Err(format!(
            "the log start offset changed from {} to {}",
            a.durable_start, b.start
        ));
    }
    let start = a.start.max(b.start);
    let faulty = |known: &Knowledge| -> Vec<(u64, u64)> {
        let spans = known.faulty.iter().map(|span| (span.from.0.max(start.0), span.to.0));
        spans.filter(|(from, to)| from < to).collect()
    };
    // The broker reads its own logs and those that it compacts, each process as far as it gets: one
    // may find damage that those before it have not come to, or see better how far it goes.
    if faulty(a) != faulty(b) && !misread {
        return Err(format!(
            "the unreadable offsets changed from {:?} to {:?}",
            faulty(a),
            faulty(b)
        ));
    }
    let forgotten = a.producers.iter().find(|(id, window)| b.producers.get(id) != Some(window));
    let invented = b.producers.keys().find(|id| !a.producers.contains_key(id));
    // A living process forgets producers that have been silent for long, and need not write that down.
    if !producers || is_ended {
        return Ok(());
    }
    match (forgotten, invented) {
        (Some((id, _)), _) => Err(format!("the last batches of producer {id} differ")),
        (None, Some(id)) if !live => Err(format!("producer {id} appeared")),
        _ => Ok(()),
    }
}

/// Whether every record that is still there is the one that was there. What was on its way when it was read first may have come behind
/// it, and what could not be read may be readable now.
fn reread(ledger: &Ledger, views: &Views) -> Result<(), String> {
    for (part, again) in &ledger.reread {
        let Some(view) = views.get(part) else { continue };
        if again.end < view.end {
            return Err(format!(
                "the log end offset of {part:?} changed from {} to {}",
                view.end, again.end
            ));
        }
        let from = again.start.max(view.end - REREAD);
        for (at, id) in view.records.iter().filter(|(at, _)| *at >= from) {
            let now = again.at(*at);
            let lost = again.refused.binary_search(at).is_ok()
                && ledger.is_damaged(Place { part: *part, offset: *at });
            if now != Some(*id) && !lost {
                return Err(format!("{part:?} had {id:?} at offset {at}, and now has {now:?}"));
            }
        }
    }
    Ok(())
}
