//! Findings about producers: records stored twice or not at all, and open transactions.

use super::findings::{Context, Findings, extend};
use super::stored::{Record, Status};
use super::{Finding, Report, text};
use crate::testing::history::decode::Fingerprint;
use crate::testing::history::ledger::{Sent, Tick};
use sordini_btree::BTreeMap;
use sordini_wire::error::ErrorCode;
use std::collections::{HashMap, HashSet, VecDeque};

pub(super) fn analyze(context: &Context<'_>, report: &mut Report) {
    stored_twice(context, report);
    never_stored(context, report);
    open_transactions(context, report);
}

/// A committed record that a client sent.
#[derive(Clone, Copy)]
struct Written<'a> {
    sent: &'a Sent,
    offset: i64,
    print: Fingerprint,
}

impl Written<'_> {
    /// Whether a producer may have sent `later` because it never learned that this was stored.
    fn is_retried_as(&self, later: &Written<'_>) -> bool {
        let (first, later) = (self.sent, later.sent);
        // After a delay, the client may have given up on the connection as the response was sent.
        let is_late = first.hit.is_some() && first.connection != later.connection;
        first.tick < later.tick && (first.told != Some(0) || is_late)
    }
}

fn stored_twice(context: &Context<'_>, report: &mut Report) {
    let mut topics = BTreeMap::<_, Vec<Written<'_>>>::new();
    for (partition, contents) in &context.stored.partitions {
        let committed = contents.records.iter().filter(|(_, r)| r.status == Status::Committed);
        let written = committed.filter_map(|(&offset, &Record { sent, print, .. })| {
            Some(Written { sent: &context.ledger.sent[sent?], offset, print })
        });
        let written = written.filter(|written| written.sent.tick > context.since);
        topics.entry((&partition.topic, partition.id)).or_default().extend(written);
    }
    let (mut findings, mut routine) = (Findings::new(), 0);
    for mut records in topics.into_values() {
        records.sort_by_key(|written| (written.sent.tick, written.offset));
        // By key and value: the first record, and whether the application repeats it anyway.
        let mut firsts = HashMap::<u64, (Written<'_>, bool)>::new();
        // A retry has the timestamp of its original; a record that is sent anew has a later one.
        let mut unacknowledged = HashMap::<_, VecDeque<Written<'_>>>::new();
        for record in records {
            let (sent, key) = (record.sent, (&record.sent.origin.client, record.print));
            let earlier = unacknowledged.get_mut(&key);
            let original = earlier.and_then(|all| all.pop_front_if(|e| e.is_retried_as(&record)));
            if sent.expects_response && (sent.told != Some(0) || sent.hit.is_some()) {
                unacknowledged.entry(key).or_default().push_back(record);
            }
            let nearest = context.before(sent.tick);
            let (first, reason, after) = match (original, firsts.get_mut(&record.print.content)) {
                (Some(original), _) => (original, "retry", original.sent.hit.or(nearest)),
                (None, None) => {
                    firsts.insert(record.print.content, (record, false));
                    continue;
                }
                (None, Some((first, is_routine))) => {
                    *is_routine |= nearest.is_none() || first.sent.tick == sent.tick;
                    if *is_routine {
                        routine += 1;
                        continue;
                    }
                    (*first, "sent_again", nearest)
                }
            };
            let first_partition = first.sent.partition.index;
            let cause = context.identity(after);
            let key = (&sent.partition, first_partition, &sent.origin.client, reason, cause);
            let new = || Finding {
                reason: Some(reason),
                first_partition: Some(first_partition),
                ..context.finding(&sent.partition, Some(&sent.origin), after)
            };
            if let Some(finding) = findings.add(key, Some(record.offset), new) {
                finding.truncated |= !extend(&mut finding.first_offsets, first.offset);
            }
        }
    }
    report.stored_twice = findings.finish(&mut report.incomplete, text::stored_twice);
    if routine > 0 {
        report.notes.push(format!(
            "{} had the key and value of an earlier one, without a fault to explain it.",
            text::count(routine, "record")
        ));
    }
}

fn never_stored(context: &Context<'_>, report: &mut Report) {
    // By name, since a producer may write to a topic before it is created.
    let mut known = HashSet::new();
    for (partition, contents) in &context.stored.partitions {
        let is_recent = |index: usize| context.ledger.sent[index].tick > context.since;
        let records = contents.records.values().filter(|r| r.sent.is_none_or(is_recent));
        known.extend(records.map(|r| (&partition.topic, r.print.content)));
    }
    let (mut findings, mut was_read) = (Findings::new(), HashMap::new());
    // Backwards, since the last attempt tells how it ended.
    for sent in context.ledger.sent.iter().rev().take_while(|sent| sent.tick > context.since) {
        let topic = &sent.partition.topic;
        let is_over = sent.completed.is_some_and(|tick| tick <= context.started);
        // A transaction's records are meant to vanish with it. With acks=0 there is no telling
        // whether a batch is still on its way.
        let is_judged = is_over
            && sent.transaction.is_none()
            && (sent.expects_response || sent.hit.is_some())
            && *was_read.entry(topic).or_insert_with(|| context.stored.has_read(topic));
        let reason = match sent.told {
            None => "no_response",
            Some(0) => "acknowledged",
            Some(code) => ErrorCode(code).name(),
        };
        let after = sent.hit.or_else(|| context.before(sent.completed?));
        for print in &sent.records {
            if known.insert((topic, print.content)) && is_judged {
                let finding = || context.finding(&sent.partition, Some(&sent.origin), after);
                let new = || Finding { reason: Some(reason), ..finding() };
                let cause = context.identity(after);
                findings.add((&sent.partition, &sent.origin.client, reason, cause), None, new);
            }
        }
    }
    report.never_stored = findings.finish(&mut report.incomplete, text::never_stored);
}

fn open_transactions(context: &Context<'_>, report: &mut Report) {
    let (ledger, mut findings) = (context.ledger, Findings::new());
    let new = |partition, producer, origin| {
        let id = ledger.transactions.get(&producer).and_then(|known| known.id.as_deref());
        let finding = context.finding(partition, origin, context.before(Tick::MAX));
        Finding { transactional_id: id.map(str::to_owned), ..finding }
    };
    let mut pending = context.stored.pending_offsets.clone();
    for commit in ledger.commits.iter().rev().filter(|commit| ledger.is_unended(commit)) {
        let (group, partition) = (&commit.group, &commit.partition);
        if let Some(producer) = commit.transaction
            && pending.remove(&(group.clone(), partition.clone()))
        {
            findings.add((partition, producer, Some(group)), Some(commit.offset), || Finding {
                group: Some(group.to_string()),
                ..new(partition, producer, Some(&commit.origin))
            });
        }
    }
    for (partition, contents) in &context.stored.partitions {
        for (&offset, record) in &contents.records {
            let Status::Open(producer) = record.status else { continue };
            // Without a look at the partition, an abort by the coordinator goes unnoticed.
            let reason = match &contents.read {
                Some(read) if read.contains(&offset) && !record.is_compacted => None,
                None if !context.stored.has_read(&partition.topic) => Some("unconfirmed"),
                _ => continue,
            };
            findings.add((partition, producer, None), Some(offset), || {
                let origin = record.sent.map(|index| &ledger.sent[index].origin);
                Finding { reason, ..new(partition, producer, origin) }
            });
        }
    }
    report.open_transactions = findings.finish(&mut report.incomplete, text::open_transaction);
}
