//! Names mistakes of the application. Other findings only say what happened, which a correct
//! application may cause too; these need evidence of a mistake, and stay silent without it.

use super::consumed::Offsets;
use super::findings::{Context, Findings};
use super::stored::Status;
use super::{Finding, Report, text};
use crate::testing::history::ledger::{Sent, Tick, What};
use serde::Serialize;
use sordini_btree::BTreeMap;
use sordini_wire::error::ErrorCode;
use std::collections::{HashMap, HashSet};

/// A mistake that a report can name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum BugKind {
    /// A group committed past records that it never turned into output. The `reason` is
    /// `output_failed` or `committed_first`.
    CommittedUnprocessed,
    /// A producer without idempotence stored a record twice by retrying it.
    NoIdempotence,
    /// A write failed, and its records were not sent again. The `reason` is an error's name or
    /// `no_response`.
    WriteNotRetried,
    /// A `read_uncommitted` consumer got records of transactions. The `reason` is their state:
    /// `aborted`, `open` or `committed`.
    ReadUncommitted,
    /// A group that commits in transactions committed two outputs for one record.
    ProcessedTwice,
    /// A group without a committed offset started at the end of a partition a second time.
    ResetToLatest,
    /// After a fault, a client stayed but sent nothing more. The `reason` is what it left
    /// unfinished: `join`, `member` or `transaction`. The `line` is that of its last request.
    ClientQuiet,
}

/// A likely mistake of the application, and the records that show it.
#[derive(Clone, Debug, Serialize)]
pub struct Bug {
    /// The mistake.
    pub kind: BugKind,
    /// What to change.
    pub remedy: &'static str,
    /// Where it showed.
    #[serde(flatten)]
    pub finding: Finding,
}

impl BugKind {
    pub(super) fn title(self) -> &'static str {
        match self {
            BugKind::CommittedUnprocessed => "offsets committed past unprocessed records",
            BugKind::NoIdempotence => "duplicates from a producer without idempotence",
            BugKind::WriteNotRetried => "a failed write was never retried",
            BugKind::ReadUncommitted => "read_uncommitted on a transactional topic",
            BugKind::ProcessedTwice => "records processed twice despite transactions",
            BugKind::ResetToLatest => "records skipped by auto.offset.reset=latest",
            BugKind::ClientQuiet => "a client went quiet",
        }
    }

    fn remedy(self) -> &'static str {
        match self {
            BugKind::CommittedUnprocessed => {
                "commit offsets only after the output is acknowledged, or in its transaction."
            }
            BugKind::NoIdempotence => "set enable.idempotence=true on the producer.",
            BugKind::WriteNotRetried => {
                "check the result of every send. Send a failed record again, or make sure that \
                 the caller learns of the failure, which the broker cannot see."
            }
            BugKind::ReadUncommitted => "set isolation.level=read_committed on the consumer.",
            BugKind::ProcessedTwice => {
                "drop the buffered records of partitions that are revoked or lost, and commit \
                 offsets in the transaction that has their output."
            }
            BugKind::ResetToLatest => {
                "set auto.offset.reset=earliest, or commit each position when it is assigned."
            }
            BugKind::ClientQuiet => {
                "find where it waits. Some hangs are bugs of the client library; see \"Known \
                 client hangs\" in docs/clients.md."
            }
        }
    }
}

impl Report {
    pub(super) fn add_bugs(&mut self, kind: BugKind, findings: Vec<Finding>) {
        let bug = |finding| Bug { kind, remedy: kind.remedy(), finding };
        self.bugs.extend(findings.into_iter().map(bug));
    }
}

/// Runs after the analysis of producers, whose duplicates it explains.
pub(super) fn analyze(context: &Context<'_>, report: &mut Report) {
    no_idempotence(context, report);
    write_not_retried(context, report);
    read_uncommitted(context, report);
}

fn no_idempotence(context: &Context<'_>, report: &mut Report) {
    let plain = context.ledger.sent.iter().filter(|sent| !sent.is_idempotent);
    let lines: HashSet<u64> = plain.map(|sent| sent.origin.line).collect();
    let retries = report.stored_twice.iter().filter(|finding| {
        finding.line.is_some_and(|line| lines.contains(&line))
            && (finding.reason == Some("retry") || is_restamped_retry(context, finding))
    });
    let findings = retries.cloned().collect();
    report.add_bugs(BugKind::NoIdempotence, findings);
}

/// KafkaJS gives a retry a new timestamp, so that it looks like a record sent again. It is a retry
/// if it is the client's next write after one that was not acknowledged, with no restart between.
fn is_restamped_retry(context: &Context<'_>, finding: &Finding) -> bool {
    let ledger = context.ledger;
    let first = context.stored.partitions.iter().find_map(|(at, contents)| {
        let is_there = *at.topic == *finding.topic && Some(at.index) == finding.first_partition;
        contents.records.get(&finding.first_offsets.first()?[0]).filter(|_| is_there)?.sent
    });
    let Some(index) = first else { return false };
    let first = &ledger.sent[index];
    let next = ledger.sent[index + 1..].iter().find(|sent| {
        sent.origin.client == first.origin.client
            && sent.partition == first.partition
            && sent.offset.is_some()
    });
    let Some(next) = next.filter(|next| Some(next.origin.line) == finding.line) else {
        return false;
    };
    let was_restarted = ledger.disturbances.iter().any(|one| {
        (first.tick..next.tick).contains(&one.tick)
            && matches!(&one.what, What::Event { kind, .. } if kind == "restart")
    });
    first.expects_response
        && first.told.is_none_or(|code| ErrorCode(code).is_retriable())
        && !was_restarted
}

/// Whether a topic's name says that it takes failed records, which it may wrap in an envelope.
fn takes_failures(topic: &str) -> bool {
    let topic = topic.to_ascii_lowercase();
    ["dlq", "dlt", "dead", "retry", "fail", "error"].iter().any(|word| topic.contains(word))
}

/// A record counts as retried if its topic holds it, if it went to another topic afterwards, if its
/// key went to a dead-letter topic, or if the only record with its key came afterwards.
fn write_not_retried(context: &Context<'_>, report: &mut Report) {
    let ledger = context.ledger;
    let (mut settled, mut latest) = (HashSet::new(), HashMap::<u64, Tick>::new());
    let mut keys = HashMap::<_, (u64, Tick)>::new();
    let mut parked = HashMap::<_, Tick>::new();
    for (partition, contents) in &context.stored.partitions {
        let is_dead_letter_topic = takes_failures(&partition.topic);
        for record in contents.records.values().filter(|r| r.status != Status::Aborted) {
            let tick = record.sent.map(|index| ledger.sent[index].tick);
            if tick.is_some_and(|tick| tick <= context.since) {
                continue;
            }
            let (print, tick) = (record.print, tick.unwrap_or(0));
            if is_dead_letter_topic && print.key.is_some() {
                parked.entry(print.key).and_modify(|at| *at = tick.max(*at)).or_insert(tick);
            }
            settled.insert((&partition.topic, print.content));
            latest.entry(print.content).and_modify(|at| *at = tick.max(*at)).or_insert(tick);
            keys.entry((&partition.topic, print.key)).or_insert((0, tick)).0 += 1;
        }
    }
    let mut killed = HashMap::new();
    for one in &ledger.disturbances {
        if let What::Event { kind, details } = &one.what
            && kind == "restart"
        {
            killed.insert(details["client"].as_str().unwrap_or_default(), one.tick);
        }
    }
    let (mut findings, mut was_read) = (Findings::new(), HashMap::new());
    // Backwards, since the last attempt tells how it ended.
    for sent in ledger.sent.iter().rev().take_while(|sent| sent.tick > context.since) {
        let (topic, client) = (&sent.partition.topic, &sent.origin.client);
        // A client that is killed while it retries has ignored nothing.
        let was_killed = killed.get(&**client).is_some_and(|tick| *tick > sent.tick)
            && sent.told.is_none_or(|code| ErrorCode(code).is_retriable());
        let is_judged = has_failed(context, sent)
            && !was_killed
            && *was_read.entry(topic).or_insert_with(|| context.stored.has_read(topic));
        for print in &sent.records {
            let is_moved =
                latest.get(&print.content).max(parked.get(&print.key)) > Some(&sent.tick);
            let is_rewritten = print.key.is_some()
                && matches!(keys.get(&(topic, print.key)), Some(&(1, tick)) if tick > sent.tick);
            if settled.insert((topic, print.content)) && is_judged && !is_moved && !is_rewritten {
                let reason = sent.told.map_or("no_response", |code| ErrorCode(code).name());
                let after = sent.hit.or_else(|| context.before(sent.completed?));
                let new = || Finding {
                    reason: Some(reason),
                    ..context.finding(&sent.partition, Some(&sent.origin), after)
                };
                findings.add((&sent.partition, client, reason, context.identity(after)), None, new);
            }
        }
    }
    let findings = findings.finish(&mut report.incomplete, text::never_stored);
    report.add_bugs(BugKind::WriteNotRetried, findings);
}

/// Whether a write outside a transaction had ended without success when the partitions were read.
fn has_failed(context: &Context<'_>, sent: &Sent) -> bool {
    sent.transaction.is_none()
        && context.ledger.full_at.is_none()
        && sent.completed.is_some_and(|tick| tick <= context.started)
        && sent.told != Some(0)
        && (sent.expects_response || sent.hit.is_some())
}

/// Committed records count too: the same consumer would have got them if they had been aborted.
fn read_uncommitted(context: &Context<'_>, report: &mut Report) {
    let (mut findings, mut seen) = (Findings::new(), BTreeMap::<_, Offsets>::new());
    let deliveries = context.ledger.deliveries.iter();
    for delivery in deliveries.filter(|one| one.read_uncommitted && one.tick > context.since) {
        let (partition, client) = (&delivery.partition, &delivery.origin.client);
        let seen = seen.entry((partition, client)).or_default();
        for (offset, record) in context.stored.range(partition, delivery.offsets.clone()) {
            if !record.is_transactional || seen.contains(offset) {
                continue;
            }
            let reason = match record.status {
                Status::Aborted => "aborted",
                Status::Open(_) => "open",
                Status::Committed => "committed",
            };
            findings.add((partition, client, reason), Some(offset), || Finding {
                group: context.ledger.readers.all[delivery.reader].group.as_deref().map(Into::into),
                reason: Some(reason),
                ..context.finding(partition, Some(&delivery.origin), None)
            });
        }
        seen.insert(delivery.offsets.clone());
    }
    let mut findings = findings.finish(&mut report.incomplete, text::read_uncommitted);
    // The text shows only the first few, and these did harm.
    findings.sort_by_key(|finding| finding.reason != Some("aborted"));
    report.add_bugs(BugKind::ReadUncommitted, findings);
}
