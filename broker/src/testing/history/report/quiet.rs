//! Finds clients that went quiet in the middle of their work.
//!
//! A client that has finished closes its connections, leaves its group or ends its transaction. One
//! that hangs stays, and sends nothing. The test often closes it before the report is taken, so
//! what counts is how long it was silent while it was still there.

use super::findings::Context;
use super::stored::Status;
use super::{BugKind, Finding, Report, text};
use crate::testing::history::activity::{Client, LastRequest, Link, Side, Stage, Task};
use crate::testing::history::decode::Partition;
use crate::testing::history::ledger::{Tick, What};
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_wire::error::ErrorCode;
use std::sync::Arc;

/// Longer than the default heartbeat interval of the classic protocol.
const SILENCE_MS_MIN: u64 = 5000;
const CLIENTS_MAX: usize = 20;

/// A time in which a client was there, waited for nothing and did no work.
struct Silence<'a> {
    from_ms: u64,
    until_ms: u64,
    last: &'a LastRequest,
}

pub(super) fn analyze(context: &Context<'_>, report: &mut Report) {
    let (activity, mut found) = (&context.ledger.activity, Vec::new());
    // While nodes are down, clients cannot be heard.
    if context.ledger.full_at.is_some() || !context.stored.gaps().is_empty() {
        return;
    }
    let latest = activity.transactions.values().map(|task| task.tick).max();
    for (id, task) in activity.transactions.iter().filter(|(_, task)| task.ended_ms.is_none()) {
        let Some(silence) = silence(context, task, latest > Some(task.tick)) else { continue };
        let mut sent = context.ledger.sent.iter().rev().take_while(|s| s.tick > task.settled);
        let written = sent.find(|s| s.origin.client == task.client && s.transaction.is_some());
        let finding = Finding {
            transactional_id: Some(id.to_string()),
            reason: Some("transaction"),
            count: 1,
            ..finding(context, task, &silence, written.map(|sent| &sent.partition))
        };
        found.push((finding, format!("in the transaction {}", text::quoted(id)), silence));
        if found.len() == CLIENTS_MAX {
            break;
        }
    }
    let mut latest = BTreeMap::<&str, Tick>::new();
    for ((group, _), task) in &activity.memberships {
        latest.entry(group).and_modify(|tick| *tick = task.tick.max(*tick)).or_insert(task.tick);
    }
    for ((group, _), task) in &activity.memberships {
        // A transactional producer looks up the group's coordinator too.
        let is_named = found.iter().any(|(one, ..)| one.client.as_deref() == Some(&*task.client));
        if found.len() == CLIENTS_MAX || is_named {
            continue;
        }
        let Some(silence) = silence(context, task, latest[&**group] > task.tick) else { continue };
        let Some((partition, count)) = backlog(context, group, &task.client) else { continue };
        let (reason, stage) = match task.stage {
            // A member may have finished. A test may well wait for the join before it sends input.
            Stage::Member if count == 0 => continue,
            Stage::Member => ("member", "without leaving"),
            _ => ("join", "before it joined"),
        };
        let finding = Finding {
            group: Some(group.to_string()),
            reason: Some(reason),
            count,
            ..finding(context, task, &silence, Some(partition))
        };
        let words = format!("{stage}, with {} to process", text::count(count, "record"));
        found.push((finding, words, silence));
    }
    for (mut finding, words, Silence { from_ms, until_ms, last }) in found {
        let response = match last.told {
            None => "got no response".to_owned(),
            Some(0) => "succeeded".to_owned(),
            Some(code) => format!("got {}", ErrorCode(code).name()),
        };
        let (who, seconds, api) =
            (text::who(&finding), (until_ms - from_ms) / 1000, last.origin.key);
        let what = format!(
            "{who} was silent for {seconds} s {words}; its last request, {api}, {response}"
        );
        finding.text = text::finding(&finding, &what);
        // Without a fault to recover from, the test may have left it so on purpose.
        match finding.after {
            Some(_) => report.add_bugs(BugKind::ClientQuiet, vec![finding]),
            None => report.notes.push(finding.text),
        }
    }
}

/// The silence at the end of a task, if it is long. `has_successor` says whether another client
/// has worked on a task of its kind since.
fn silence<'a>(context: &Context<'a>, task: &Task, has_successor: bool) -> Option<Silence<'a>> {
    let Client { links, worked, .. } = context.ledger.activity.clients.get(&task.client)?;
    let other_side = match task.stage {
        // It assigns partitions itself, or administers the group.
        Stage::Joining(since) if *worked > since => return None,
        Stage::Committer => return None,
        Stage::Joining(_) | Stage::Member => Side::Producer,
        Stage::Transaction => Side::Consumer,
    };
    if task.tick <= context.since {
        return None;
    }
    let used = links.iter().filter(|link| link.tick >= task.tick && link.side != Some(other_side));
    let used: Vec<&Link> = used.collect();
    let busy_ms = |link: &&Link| match link.end {
        None if link.is_waiting => context.now_ms,
        Some(end) if link.is_waiting || !end.is_by_client => end.ms,
        _ => link.busy_ms,
    };
    let from_ms = used.iter().map(busy_ms).max()?;
    let ends = used.iter().map(|link| link.end.map_or(context.now_ms, |end| end.ms));
    // A client whose connections were all taken from it should have come back.
    let is_cut_off = used.iter().all(|link| link.end.is_some_and(|end| end.ms <= from_ms))
        && used.iter().max_by_key(|link| link.tick)?.end.is_some_and(|end| !end.is_by_client);
    let until_ms = if is_cut_off && !has_successor { context.now_ms } else { ends.max()? };
    let until_ms = until_ms.min(task.ended_ms.unwrap_or(u64::MAX));
    let last = used.iter().filter_map(|link| link.last.as_ref()).max_by_key(|last| last.tick)?;
    (until_ms >= from_ms + SILENCE_MS_MIN).then_some(Silence { from_ms, until_ms, last })
}

/// A finding at the last request, after the last disturbance that the client has not got over.
fn finding(
    context: &Context<'_>,
    task: &Task,
    silence: &Silence<'_>,
    at: Option<&Partition>,
) -> Finding {
    let since = task.settled.max(context.since);
    let after = context.ledger.disturbances.iter().rposition(|one| {
        let concerns_it = match &one.what {
            What::Fault { client, .. } => *client == task.client,
            What::Event { .. } => true,
        };
        concerns_it && one.tick > since && one.ms <= silence.from_ms
    });
    let nowhere = Partition { topic: "".into(), id: [0; 16], index: -1 };
    context.finding(at.unwrap_or(&nowhere), Some(&silence.last.origin), after)
}

/// The partition that the client should be reading in which most records wait, and their number.
fn backlog<'a>(
    context: &Context<'a>,
    group: &Arc<str>,
    client: &Arc<str>,
) -> Option<(&'a Partition, u64)> {
    let ledger = context.ledger;
    let fetched = ledger.readers.lowest.iter().filter(|((reader, _), _)| reader == client);
    let mut positions: BTreeMap<&Partition, i64> = fetched.map(|((_, at), o)| (at, *o)).collect();
    for commit in ledger.commits.iter().filter(|commit| commit.group == *group) {
        if context.has_committed(commit) {
            positions.insert(&commit.partition, commit.offset);
        }
    }
    let mut topics: BTreeSet<&Arc<str>> = positions.keys().map(|at| &at.topic).collect();
    // A consumer that has never joined names its subscription only in Metadata requests.
    if topics.is_empty() {
        topics.extend(&ledger.activity.clients.get(client)?.topics);
    }
    let partitions = context.stored.partitions.keys().filter(|at| topics.contains(&at.topic));
    let waiting = |at: &'a Partition| {
        let records = context.stored.range(at, positions.get(at).copied().unwrap_or(0)..i64::MAX);
        let count = records.filter(|(_, record)| record.status == Status::Committed).count();
        (at, count as u64)
    };
    partitions.map(waiting).max_by_key(|(_, count)| *count)
}

#[cfg(test)]
mod tests;
