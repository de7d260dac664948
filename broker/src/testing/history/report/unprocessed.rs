//! Finds records that a group committed without turning them into output.
//!
//! An output is a record that was sent after the input's delivery and repeats its key or value.
//! An input without one proves nothing, since applications filter and write elsewhere. It is a bug
//! if the group's attempt to write the output failed, or if the group is seen to commit before it
//! writes and was interrupted. Any client's output clears an input; only the group's accuses it.

use super::consumed::Commits;
use super::findings::{Context, Findings};
use super::stored::Status;
use super::{BugKind, Finding, Report, text};
use crate::testing::history::decode::{Fingerprint, Partition};
use crate::testing::history::ledger::{Commit, Delivery, Sent, Tick};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::num::NonZeroU32;
use std::sync::Arc;

/// How many writes of a key are searched for the group's, so that a common key costs no more.
const ATTEMPTS_MAX: usize = 16;
const NOTES_MAX: usize = 5;

/// A record that a group has received and then committed.
struct Input<'a> {
    offset: i64,
    print: Fingerprint,
    /// The first delivery, and the first commit past it.
    delivery: &'a Delivery,
    commit: &'a Commit,
    /// Whether a fault, an action or a new connection of the group came after the delivery.
    was_interrupted: bool,
}

/// What clients wrote, by the keys and values in it.
#[derive(Default)]
struct Outputs<'a> {
    /// All attempts, in order.
    attempts: HashMap<NonZeroU32, Vec<&'a Sent>>,
    /// The latest write to each topic that took effect, or still may.
    written: HashMap<NonZeroU32, BTreeMap<&'a str, Tick>>,
    /// The same by whole contents, in any topic: a retry topic may be its own output.
    copies: HashMap<u64, Tick>,
}

pub(super) fn analyze(context: &Context<'_>, commits: &Commits<'_>, report: &mut Report) {
    // The output may be in what is missing.
    if commits.is_empty() || context.ledger.full_at.is_some() || !context.stored.gaps().is_empty() {
        return;
    }
    let mut deliveries = BTreeMap::<_, Vec<&Delivery>>::new();
    for delivery in &context.ledger.deliveries {
        deliveries.entry(&delivery.partition).or_default().push(delivery);
    }
    let mut topics = BTreeMap::<&str, BTreeMap<&Arc<str>, Vec<Input<'_>>>>::new();
    for (&(group, partition), attempts) in commits {
        let deliveries = deliveries.get(partition).map_or(&[][..], Vec::as_slice);
        let all = topics.entry(&partition.topic).or_default().entry(group).or_default();
        all.extend(inputs(context, (group, partition), deliveries, attempts));
    }
    let (outputs, mut findings, mut notes) = (Outputs::of(context), Findings::new(), Vec::new());
    for (topic, groups) in &topics {
        let owners = Owners::of(context, groups.keys().copied());
        for (&group, inputs) in groups {
            let is_own = |sent: &Sent| *sent.partition.topic != **topic && owners.owns(group, sent);
            let (lost, unexplained) = judge(inputs, &outputs, is_own);
            for (Input { offset, delivery, commit, .. }, reason, tick) in lost {
                let (partition, client) = (&delivery.partition, &commit.origin.client);
                let after = cause(context, delivery.tick, tick);
                let new = || Finding {
                    group: Some(group.to_string()),
                    reason: Some(reason),
                    ..context.finding(partition, Some(&commit.origin), after)
                };
                let key = (group, partition, client, reason, context.identity(after));
                findings.add(key, Some(*offset), new);
            }
            if unexplained > 0 && notes.len() < NOTES_MAX {
                notes.push(format!(
                    "Group {} committed {} of {} without output of the same key or value. It may \
                     filter them.",
                    text::quoted(group),
                    text::count(unexplained, "record"),
                    text::quoted(topic),
                ));
            }
        }
    }
    report.notes.extend(notes);
    let findings = findings.finish(&mut report.incomplete, text::unprocessed);
    report.add_bugs(BugKind::CommittedUnprocessed, findings);
}

/// The first disturbance from `tick` on, or else the last one since the delivery.
fn cause(context: &Context<'_>, delivered: Tick, tick: Tick) -> Option<usize> {
    let all = &context.ledger.disturbances;
    let next = all.partition_point(|one| one.tick < tick);
    let earlier = || context.before(tick).filter(|index| all[*index].tick > delivered);
    (next < all.len()).then_some(next).or_else(earlier)
}

/// A group's inputs in one partition, by offset.
fn inputs<'a>(
    context: &Context<'a>,
    (group, partition): (&Arc<str>, &Partition),
    deliveries: &[&'a Delivery],
    attempts: &[&'a Commit],
) -> Vec<Input<'a>> {
    let ledger = context.ledger;
    // The output of a later commit may not have been read.
    let is_done = |commit: &&Commit| {
        let ending = match commit.transaction {
            Some(producer) => ledger.ending(producer, commit.tick),
            None => Some((commit.tick, true)),
        };
        commit.is_accepted && matches!(ending, Some((tick, true)) if tick <= context.started)
    };
    let done: Vec<&Commit> = attempts.iter().copied().filter(is_done).collect();
    let Some(end) = done.last().map(|commit| commit.offset) else { return Vec::new() };
    let is_ours = |delivery: &&Delivery| match &ledger.readers.all[delivery.reader].group {
        Some(known) => known == group,
        None => ledger.members.get(group).is_some_and(|all| all.contains(&delivery.origin.client)),
    };
    let ours: Vec<&Delivery> = deliveries.iter().copied().filter(is_ours).collect();
    let mut first = BTreeMap::new();
    for &delivery in &ours {
        let offsets = delivery.offsets.start..delivery.offsets.end.min(end);
        for (offset, record) in context.stored.range(partition, offsets) {
            if record.status == Status::Committed && !record.is_compacted {
                first.entry(offset).or_insert((record.print, delivery));
            }
        }
    }
    let disturbed = ledger.disturbances.last().map_or(0, |one| one.tick);
    let (mut all, mut covering) = (Vec::new(), 0);
    for (offset, (print, delivery)) in first {
        while done[covering].offset <= offset {
            covering += 1;
        }
        let commit = done[covering];
        let was_interrupted = disturbed > delivery.tick
            || ours.last().is_some_and(|last| last.reader != delivery.reader);
        if delivery.tick > context.since && commit.tick > delivery.tick {
            all.push(Input { offset, print, delivery, commit, was_interrupted });
        }
    }
    all
}

/// An input without output, the reason, and when the output failed or was due.
type Lost<'a> = (&'a Input<'a>, &'static str, Tick);

/// The inputs that were lost, and how many others lack the output that the rest has.
fn judge<'a>(
    inputs: &'a [Input<'a>],
    outputs: &Outputs<'_>,
    is_own: impl Fn(&Sent) -> bool,
) -> (Vec<Lost<'a>>, u64) {
    let mut uses = HashMap::<_, u32>::new();
    for link in inputs.iter().flat_map(|input| input.print.links()) {
        *uses.entry(link).or_default() += 1;
    }
    let (mut lost, mut missing) = (Vec::new(), Vec::<&Input<'_>>::new());
    let (mut writes, mut commits_first, mut filters) = (false, false, false);
    for input in inputs {
        let attempt = |link| outputs.first_attempt(link, input.delivery.tick, &is_own);
        let attempted = input.print.links().filter_map(attempt).min();
        if outputs.has_output(input) {
            writes |= attempted.is_some();
            // With a repeated key, the write may be the output of a later input.
            let is_late = |link| uses[&link] == 1 && attempt(link) == attempted;
            commits_first |= input.commit.transaction.is_none()
                && attempted.is_some_and(|tick| tick > input.commit.tick)
                && input.print.links().any(is_late);
            // An interruption loses the end of a batch, not its middle.
            filters |= missing.last().is_some_and(|gap| std::ptr::eq(gap.commit, input.commit));
        } else if let Some(tick) = attempted {
            lost.push((input, "output_failed", tick));
        } else {
            filters |= !input.was_interrupted;
            missing.push(input);
        }
    }
    if commits_first && !filters {
        lost.extend(missing.drain(..).map(|input| (input, "committed_first", input.commit.tick)));
    }
    (lost, if writes { missing.len() as u64 } else { 0 })
}

impl<'a> Outputs<'a> {
    fn of(context: &Context<'a>) -> Outputs<'a> {
        let (ledger, mut outputs) = (context.ledger, Outputs::default());
        for sent in ledger.sent.iter().filter(|sent| sent.tick > context.since) {
            let is_pending = sent.completed.is_none_or(|tick| tick > context.started);
            for print in &sent.records {
                for link in print.links() {
                    let attempts = outputs.attempts.entry(link).or_default();
                    if attempts.last().is_none_or(|last| !std::ptr::eq(*last, sent)) {
                        attempts.push(sent);
                    }
                }
                if is_pending {
                    outputs.add(sent, *print);
                }
            }
        }
        for record in context.stored.partitions.values().flat_map(|all| all.records.values()) {
            let Some(sent) = record.sent.map(|index| &ledger.sent[index]) else { continue };
            let is_effective = match record.status {
                Status::Committed => true,
                Status::Aborted => false,
                // Its marker may have been written after the partition was read.
                Status::Open(producer) => ledger.outcome(producer, sent.tick) == Some(true),
            };
            if is_effective {
                outputs.add(sent, record.print);
            }
        }
        outputs
    }

    fn add(&mut self, sent: &'a Sent, print: Fingerprint) {
        let raise = |latest: &mut Tick| *latest = sent.tick.max(*latest);
        for link in print.links() {
            raise(self.written.entry(link).or_default().entry(&sent.partition.topic).or_default());
        }
        raise(self.copies.entry(print.content).or_default());
    }

    fn has_output(&self, Input { print, delivery, .. }: &Input<'_>) -> bool {
        let mut written = print.links().filter_map(|link| self.written.get(&link)).flatten();
        written.any(|(topic, tick)| **topic != *delivery.partition.topic && *tick > delivery.tick)
            || self.copies.get(&print.content).is_some_and(|tick| *tick > delivery.tick)
    }

    /// When the group first tried to write a key or value, after `since`.
    fn first_attempt(
        &self,
        link: NonZeroU32,
        since: Tick,
        is_own: impl Fn(&Sent) -> bool,
    ) -> Option<Tick> {
        let all = self.attempts.get(&link)?;
        let later = &all[all.partition_point(|sent| sent.tick <= since)..];
        later.iter().take(ATTEMPTS_MAX).find(|sent| is_own(sent)).map(|sent| sent.tick)
    }
}

/// Tells which of the groups that read a topic a producer writes for.
struct Owners<'a> {
    /// The groups for which each client ID has acted.
    groups: HashMap<&'a str, BTreeSet<&'a str>>,
    /// The topic's only group, if it has one.
    only: Option<&'a str>,
}

impl<'a> Owners<'a> {
    fn of(context: &Context<'a>, all: impl ExactSizeIterator<Item = &'a Arc<str>>) -> Owners<'a> {
        let (mut owners, count) = (Owners { groups: HashMap::new(), only: None }, all.len());
        for group in all {
            owners.only = (count == 1).then_some(&**group);
            for client in context.ledger.members.get(group).into_iter().flatten() {
                owners.groups.entry(client).or_default().insert(group);
            }
        }
        owners
    }

    fn owns(&self, group: &str, sent: &Sent) -> bool {
        match self.groups.get(&*sent.origin.client) {
            Some(groups) => groups.len() == 1 && groups.contains(group),
            None => self.only == Some(group),
        }
    }
}
