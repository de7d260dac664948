//! Check 20: retention, compaction and expiry proceed. Once a log has been idle for long enough,
//! it is within its limits, and its closed segments hold each key once.

use super::{Check, Looks};
use crate::ledger::census::IdleLog;
use crate::ledger::{Ledger, Retention, Views};
use sordini_btree::BTreeSet;

/// Its row.
pub const ROW: Check = Check {
    number: 20,
    name: "reclaimed",
    demands: "expired segments, superseded records and idle producers are eventually removed",
    check,
};

/// Append times are stored in whole seconds, and a deletion takes a few steps.
const SLACK_MS: i64 = 2500;

/// The cleaner may leave so much of a log dirty, in percent.
const DIRTY_PERCENT: usize = 5;

fn check(ledger: &Ledger, _: &Views, looks: &mut Looks) -> Result<(), String> {
    // A wrong clock dates records in the future, or makes them look young.
    let skew_ms = ledger.ahead_ms + ledger.behind_ms;
    let intervals = ledger.intervals;
    for log in &ledger.idle_logs {
        let (topic, partition) = &log.name;
        if ledger.causes.damaged.contains(&log.name) && looks.excuses(true) {
            continue;
        }

        let (limits, every_ms) = (limits(ledger, log), intervals.retention_ms);
        let rest: u64 = log.segments.iter().skip(1).map(|(_, bytes)| bytes).sum();
        let has_records = !log.segments.is_empty();
        let is_large = limits.bytes.is_some_and(|limit| has_records && rest as i64 >= limit);
        // The previous leader's segments may have had other boundaries.
        let is_unchecked = is_large && looks.excuses(log.led_ms <= every_ms + SLACK_MS);
        let mut is_due = |ms: Option<i64>| {
            let left_ms = ms.map(|ms| log.idle_ms - ms - SLACK_MS).filter(|left| *left > 0);
            left_ms.is_some_and(|left_ms| !looks.excuses(skew_ms >= left_ms))
        };
        let producers_ms = ledger.expiry.producers_ms.map(|ms| ms + intervals.producers_ms);
        let is_table = ledger.table_keys.keys().any(|(name, _)| name == topic);
        let what = if is_due(limits.ms.map(|ms| ms + every_ms)) && has_records {
            "records beyond retention.ms"
        } else if is_due(limits.bytes.map(|_| every_ms)) && is_large && !is_unchecked {
            "segments beyond retention.bytes"
        } else if is_due(producers_ms) && log.producers > 0 {
            "expired producers"
        } else if is_due(intervals.cleaner_ms.filter(|_| is_table)) && is_dirty(ledger, log) {
            "superseded records"
        } else {
            continue;
        };
        return Err(format!("{topic}-{partition} still has {what}: {log:?}, {limits:?}"));
    }
    let ids_ms = ledger.expiry.ids_ms.map(|ms| ms + intervals.ids_ms + SLACK_MS + skew_ms);
    let logs = ledger.idle_logs.iter().filter(|log| log.name.0 == "__transaction_state");
    let idle_ms = logs.map(|log| log.idle_ms).min();
    let ids = ledger.censuses.first().filter(|_| ids_ms.is_some() && ids_ms < idle_ms);
    match ids.into_iter().flat_map(|census| &census.ids).find(|(_, found)| found.is_some()) {
        Some((id, found)) => Err(format!("the transactional ID {id} has not expired: {found:?}")),
        None => Ok(()),
    }
}

/// The limits of a topic, where they are certain.
fn limits(ledger: &Ledger, log: &IdleLog) -> Retention {
    if let Some(ms) = ledger.expiring.get(&log.name.0) {
        return Retention { ms: Some(*ms).filter(|ms| *ms >= 0), bytes: None };
    }
    let has_defaults = |topic: crate::ledger::TopicNo| {
        let known = &ledger.topics[usize::from(topic.0)];
        known.known
            && (ledger.is_cluster || known.node == log.node)
            && ledger.configs.touched().all(|(other, _)| other != topic)
            && ledger.image.keys().all(|part| part.topic != topic)
    };
    match ledger.named(&log.name.0).any(has_defaults) {
        true => ledger.retention,
        false => Retention::default(),
    }
}

/// Whether the closed segments have more superseded records than the dirty ratio allows.
fn is_dirty(ledger: &Ledger, log: &IdleLog) -> bool {
    let Some(read) = ledger.censuses.first().and_then(|census| census.logs.get(&log.name)) else {
        return false;
    };
    let active = log.segments.last().map_or(0, |(base, _)| *base);
    let closed = read.records.iter().filter(|record| record.offset < active);
    let keys: BTreeSet<_> = closed.clone().map(|record| &record.key).collect();
    let superseded = closed.count() - keys.len();
    superseded > 1 + (read.end - read.start) as usize * DIRTY_PERCENT / 100
}
