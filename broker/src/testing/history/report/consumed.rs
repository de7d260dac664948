//! Findings about consumers: records delivered twice, never or although aborted, and commits.

use super::findings::{Context, Findings};
use super::stored::Status;
use super::{Finding, Report, text, unprocessed};
use crate::testing::history::decode::Partition;
use crate::testing::history::ledger::{Commit, Delivery, What};
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_wire::api::ApiKey;
use sordini_wire::error::ErrorCode;
use std::ops::Range;
use std::sync::Arc;

/// Commits in their order, by group and partition.
pub(super) type Commits<'a> = BTreeMap<(&'a Arc<str>, &'a Partition), Vec<&'a Commit>>;

pub(super) fn analyze(context: &Context<'_>, report: &mut Report) {
    let mut commits = Commits::new();
    for commit in &context.ledger.commits {
        commits.entry((&commit.group, &commit.partition)).or_default().push(commit);
    }
    delivered_twice(context, &commits, report);
    committed_undelivered(context, &commits, report);
    aborted_delivered(context, report);
    rejected_commits(context, &commits, report);
    unprocessed::analyze(context, &commits, report);
}

/// A set of offsets, as the ends of disjoint ranges by their starts.
#[derive(Default)]
pub(super) struct Offsets(BTreeMap<i64, i64>);

impl Offsets {
    /// Adds a range, and returns the parts of it that were there already, in order.
    pub fn insert(&mut self, new: Range<i64>) -> Vec<Range<i64>> {
        let (mut whole, mut overlaps) = (new.clone(), Vec::new());
        while let Some((&start, &end)) = self.0.range(..=new.end).next_back()
            && end >= new.start
        {
            self.0.remove(&start);
            whole = whole.start.min(start)..whole.end.max(end);
            overlaps.push(start.max(new.start)..end.min(new.end));
        }
        self.0.insert(whole.start, whole.end);
        overlaps.into_iter().rev().filter(|overlap| !overlap.is_empty()).collect()
    }

    pub fn contains(&self, offset: i64) -> bool {
        self.0.range(..=offset).next_back().is_some_and(|(_, end)| offset < *end)
    }
}

/// Consumers prefetch, and discard what they hold when they pause, seek or lose a partition. So a
/// second delivery counts only if the group had tried to commit past it, or after a disturbance.
fn delivered_twice(context: &Context<'_>, commits: &Commits<'_>, report: &mut Report) {
    let mut streams = BTreeMap::<_, Vec<&Delivery>>::new();
    let mut shared = BTreeSet::new();
    for delivery in &context.ledger.deliveries {
        let reader = &context.ledger.readers.all[delivery.reader];
        match &reader.group {
            Some(group) => streams.entry((group, &delivery.partition)).or_default().push(delivery),
            None => shared.extend(reader.is_ambiguous.then_some(&reader.client)),
        }
    }
    // Trouble with a producer's request does not make a consumer fetch again.
    let disturbances = context.ledger.disturbances.iter().enumerate();
    let upsetting = disturbances.filter(|(_, one)| match one.what {
        What::Fault { key, .. } => key != ApiKey::PRODUCE,
        What::Event { .. } => true,
    });
    let upsetting = upsetting.filter(|(_, one)| one.tick > context.since);
    let upsetting: Vec<_> = upsetting.map(|(index, one)| (one.tick, index)).collect();
    let mut findings = Findings::new();
    for (key @ (group, partition), deliveries) in streams {
        let mut attempts = commits.get(&key).into_iter().flatten().peekable();
        let (mut delivered, mut processed) = (Offsets::default(), 0);
        for delivery in deliveries {
            // What an aborted transaction processed is meant to be processed again.
            while let Some(commit) = attempts.next_if(|commit| commit.tick < delivery.requested) {
                let is_effective = commit.transaction.is_none() || context.has_committed(commit);
                if is_effective && delivered.contains(commit.offset.saturating_sub(1)) {
                    processed = processed.max(commit.offset);
                }
            }
            let earlier =
                &upsetting[..upsetting.partition_point(|(tick, _)| *tick < delivery.tick)];
            let upset = earlier.last().map(|(_, index)| *index);
            let after = upset.or_else(|| context.before(delivery.tick));
            for again in delivered.insert(delivery.offsets.clone()) {
                let end = if upset.is_some() { again.end } else { again.end.min(processed) };
                for (offset, record) in context.stored.range(partition, again.start..end) {
                    if record.status != Status::Committed
                        || record.is_compacted
                        || delivery.tick <= context.since
                    {
                        continue;
                    }
                    let reason = if offset < processed { "processed" } else { "refetched" };
                    let new = || Finding {
                        group: Some(group.to_string()),
                        reason: Some(reason),
                        ..context.finding(partition, Some(&delivery.origin), after)
                    };
                    let cause = context.identity(after);
                    findings.add((key, &delivery.origin.client, reason, cause), Some(offset), new);
                }
            }
        }
    }
    report.delivered_twice = findings.finish(&mut report.incomplete, text::delivered_twice);
    report.notes.extend(shared.into_iter().take(5).map(|client| {
        let client = text::quoted(client);
        format!("Several groups use the client ID {client}, which can hide repeated deliveries.")
    }));
}

/// A group answers for the records from where it first read or stood, so starting at the latest
/// offset skips nothing. To be safe, a delivery to any of its client IDs counts.
fn committed_undelivered(context: &Context<'_>, commits: &Commits<'_>, report: &mut Report) {
    let ledger = context.ledger;
    let mut deliveries = BTreeMap::<_, Vec<&Delivery>>::new();
    for delivery in &ledger.deliveries {
        deliveries.entry(&delivery.partition).or_default().push(delivery);
    }
    let mut findings = Findings::new();
    for (key @ (group, partition), attempts) in commits {
        let done: Vec<_> = attempts.iter().filter(|c| context.has_committed(c)).collect();
        let (Some(last), Some(clients)) = (done.last(), ledger.members.get(*group)) else {
            continue;
        };
        let lowest = |client: &Arc<str>| {
            ledger.readers.lowest.get(&(client.clone(), (*partition).clone())).copied()
        };
        let fetched = clients.iter().filter_map(lowest).min();
        let start = done.iter().map(|commit| commit.offset).chain(fetched).min().unwrap_or(0);
        let mut delivered = Offsets::default();
        for delivery in deliveries.get(partition).into_iter().flatten() {
            // A transactional producer may commit for a consumer that never names the group.
            if fetched.is_none() || clients.contains(&delivery.origin.client) {
                delivered.insert(delivery.offsets.clone());
            }
        }
        let mut skipping = 0;
        for (offset, record) in context.stored.range(partition, start..last.offset) {
            if record.status != Status::Committed
                || record.is_compacted
                || delivered.contains(offset)
            {
                continue;
            }
            while done[skipping].offset <= offset {
                skipping += 1;
            }
            let (commit, after) = (done[skipping], context.before(done[skipping].tick));
            if commit.tick <= context.since {
                continue;
            }
            let new = || Finding {
                group: Some(group.to_string()),
                ..context.finding(partition, Some(&commit.origin), after)
            };
            findings.add((key, &commit.origin.client, context.identity(after)), Some(offset), new);
        }
    }
    report.committed_undelivered = findings.finish(&mut report.incomplete, text::undelivered);
}

fn aborted_delivered(context: &Context<'_>, report: &mut Report) {
    let (mut findings, mut seen) = (Findings::new(), BTreeMap::<_, Offsets>::new());
    for delivery in
        context.ledger.deliveries.iter().filter(|d| d.read_uncommitted && d.tick > context.since)
    {
        let (partition, client) = (&delivery.partition, &delivery.origin.client);
        let seen = seen.entry((partition, client)).or_default();
        for (offset, record) in context.stored.range(partition, delivery.offsets.clone()) {
            if record.status == Status::Aborted && !record.is_compacted && !seen.contains(offset) {
                findings.add((partition, client), Some(offset), || {
                    let group = context.ledger.readers.all[delivery.reader].group.as_deref();
                    let after = context.before(delivery.tick);
                    let finding = context.finding(partition, Some(&delivery.origin), after);
                    Finding { group: group.map(str::to_owned), ..finding }
                });
            }
        }
        seen.insert(delivery.offsets.clone());
    }
    report.aborted_delivered = findings.finish(&mut report.incomplete, text::aborted_delivered);
}

fn rejected_commits(context: &Context<'_>, commits: &Commits<'_>, report: &mut Report) {
    let mut findings = Findings::new();
    for (key @ (group, partition), attempts) in commits {
        let last_success = attempts.iter().rfind(|commit| commit.told == Some(0));
        for commit in attempts.iter().filter(|commit| commit.tick > context.since) {
            let Some(error) = commit.told.filter(|code| *code != 0).map(ErrorCode) else {
                continue;
            };
            // A healthy cluster also has coordinators that are loading, and clients retry.
            let is_retried = last_success.is_some_and(|later| later.tick > commit.tick);
            if error.is_retriable() && is_retried && commit.hit.is_none() {
                continue;
            }
            let after = commit.hit.or_else(|| context.before(commit.tick));
            let new = || Finding {
                group: Some(group.to_string()),
                reason: Some(error.name()),
                ..context.finding(partition, Some(&commit.origin), after)
            };
            let key = (key, &commit.origin.client, error.0, context.identity(after));
            findings.add(key, Some(commit.offset), new);
        }
    }
    report.rejected_commits = findings.finish(&mut report.incomplete, text::rejected_commit);
}

#[cfg(test)]
mod tests {
    use super::*;
    use sordini_sim_disk::chance::Chance;

    #[test]
    fn a_set_of_ranges_behaves_as_a_set_of_offsets() {
        for seed in 0..200 {
            let (mut chance, mut ranges) = (Chance::new(seed, 0), Offsets::default());
            let mut model = BTreeSet::new();
            for _ in 0..12 {
                let start = chance.below(40) as i64;
                let new = start..start + chance.below(8) as i64;
                let known: Vec<i64> = new.clone().filter(|offset| !model.insert(*offset)).collect();
                assert_eq!(ranges.insert(new).into_iter().flatten().collect::<Vec<_>>(), known);
                assert!((0..50).all(|offset| ranges.contains(offset) == model.contains(&offset)));
            }
        }
    }
}
