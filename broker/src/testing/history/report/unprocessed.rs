//! Finds records that a group committed without turning them into output.
//!
//! An output is a record that was sent after the input's delivery and repeats its key or value.
//! An input without one proves nothing, since applications filter and write elsewhere. It is a bug
//! if the group's attempt to write the output failed, or if the group is seen to commit before it
//! writes and was interrupted. Any client's output clears an input; only the group's accuses it.
//! Where keys or values repeat, [`Pairing`] says which inputs no output is left for.

use super::consumed::Commits;
use super::findings::{Context, Findings};
use super::owners::{Owners, TransactionGroups};
use super::repeated::Pairing;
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

/// A record that a group has received.
pub(super) struct Input<'a> {
    offset: i64,
    pub print: Fingerprint,
    /// The first delivery and the second.
    pub delivery: &'a Delivery,
    pub again: Option<&'a Delivery>,
    /// The first commit past it, and when that took effect; `Tick::MAX` without one.
    pub commit: Option<&'a Commit>,
    pub committed: Tick,
    /// Whether a fault, an action or a new connection of the group came after the delivery.
    was_interrupted: bool,
    /// Whether one came between its commit and the next.
    was_cut_off: bool,
}

/// A record that a client sent.
#[derive(Clone, Copy)]
pub(super) struct Output<'a> {
    pub sent: &'a Sent,
    pub print: Fingerprint,
    pub is_stored: bool,
}

/// What clients wrote, by the keys and values in it.
#[derive(Default)]
pub(super) struct Outputs<'a> {
    /// All attempts, in order.
    attempts: HashMap<NonZeroU32, Vec<&'a Sent>>,
    /// The records that took effect, or still may, in order.
    effective: HashMap<NonZeroU32, Vec<Output<'a>>>,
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
    let (mut twice, mut despite_transactions) = (Findings::new(), Findings::new());
    let transactions = TransactionGroups::of(context);
    let sharing = transactions.sharing();
    for (topic, groups) in &topics {
        let owners = Owners::of(context, groups.keys().copied());
        for (&group, inputs) in groups {
            let is_own = |sent: &Sent| {
                *sent.partition.topic != **topic
                    && owners.owns(group, sent)
                    && !transactions.is_for_others(group, sent)
            };
            let pairing = Pairing::new(inputs, &outputs, &is_own);
            // With a second topic or group, a surplus output may be that of another input.
            let has_one_topic = topics.values().filter(|all| all.contains_key(group)).count() == 1;
            let has_one_source = has_one_topic && !sharing.contains(&**group);
            for (at, is_bug) in pairing.output_twice().into_iter().filter(|_| has_one_source) {
                let Input { offset, again: Some(again), .. } = inputs[at] else { continue };
                let (partition, after) = (&again.partition, context.before(again.tick));
                let new = || Finding {
                    group: Some(group.to_string()),
                    reason: Some("output_twice"),
                    ..context.finding(partition, Some(&again.origin), after)
                };
                let key = (group, partition, context.identity(after));
                if is_bug {
                    despite_transactions.add(key, Some(offset), new);
                }
                if after.is_some() {
                    twice.add(key, Some(offset), new);
                }
            }
            let (lost, unexplained) = judge(inputs, (&outputs, &pairing), is_own);
            for (Input { offset, delivery, .. }, commit, reason, tick) in lost {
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
    report.delivered_twice.extend(twice.finish(&mut report.incomplete, text::output_twice));
    let findings = despite_transactions.finish(&mut report.incomplete, text::output_twice);
    report.add_bugs(BugKind::ProcessedTwice, findings);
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
    let with_effect = |commit: &'a Commit| {
        let (tick, is_commit) = match commit.transaction {
            Some(producer) => ledger.ending(producer, commit.tick)?,
            None => (commit.tick, true),
        };
        (commit.is_accepted && is_commit && tick <= context.started).then_some((commit, tick))
    };
    let done: Vec<(&Commit, Tick)> = attempts.iter().copied().filter_map(with_effect).collect();
    let end = done.last().map_or(0, |(commit, _)| commit.offset);
    let is_ours = |delivery: &&Delivery| match &ledger.readers.all[delivery.reader].group {
        Some(known) => known == group,
        None => ledger.members.get(group).is_some_and(|all| all.contains(&delivery.origin.client)),
    };
    let ours: Vec<&Delivery> = deliveries.iter().copied().filter(is_ours).collect();
    let mut first = BTreeMap::<i64, (Fingerprint, &Delivery, Option<&Delivery>)>::new();
    for &delivery in &ours {
        for (offset, record) in context.stored.range(partition, delivery.offsets.clone()) {
            if record.status == Status::Committed && !record.is_compacted {
                let known =
                    first.entry(offset).and_modify(|(.., again)| _ = again.get_or_insert(delivery));
                known.or_insert((record.print, delivery, None));
            }
        }
    }
    // When each disturbance came, and each new connection got its first records.
    let handovers = ours.windows(2).filter(|pair| pair[0].reader != pair[1].reader);
    let disturbances = ledger.disturbances.iter().map(|one| one.tick);
    let breaks: BTreeSet<Tick> = disturbances.chain(handovers.map(|pair| pair[1].tick)).collect();
    let (mut all, mut covering, mut following) = (Vec::new(), 0, 0);
    for (offset, (print, delivery, again)) in first {
        while offset < end && done[covering].0.offset <= offset {
            covering += 1;
        }
        let found = done.get(covering).filter(|(c, _)| offset < end && c.tick > delivery.tick);
        let (commit, committed) = found.map_or((None, Tick::MAX), |(c, tick)| (Some(*c), *tick));
        let was_cut_off = commit.is_some_and(|commit| {
            following = following.max(covering);
            while done.get(following).is_some_and(|(next, _)| next.offset <= commit.offset) {
                following += 1;
            }
            let next = done.get(following).map_or(Tick::MAX, |(next, _)| next.tick);
            breaks.range(commit.tick..).next().is_some_and(|tick| *tick < next)
        });
        let was_interrupted =
            ledger.disturbances.last().is_some_and(|one| one.tick > delivery.tick)
                || ours.last().is_some_and(|last| last.reader != delivery.reader);
        if delivery.tick > context.since {
            all.push(Input {
                offset,
                print,
                delivery,
                again,
                commit,
                committed,
                was_interrupted,
                was_cut_off,
            });
        }
    }
    all
}

/// An input without output, its commit, the reason, and when the output failed or was due.
type Lost<'a> = (&'a Input<'a>, &'a Commit, &'static str, Tick);

/// The inputs that were lost, and how many others lack the output that the rest has.
fn judge<'a>(
    inputs: &'a [Input<'a>],
    (outputs, pairing): (&Outputs<'_>, &Pairing<'_>),
    is_own: impl Fn(&Sent) -> bool,
) -> (Vec<Lost<'a>>, u64) {
    let mut uses = HashMap::<_, u32>::new();
    for link in inputs.iter().flat_map(|input| input.print.links()) {
        *uses.entry(link).or_default() += 1;
    }
    let (mut lost, mut missing) = (Vec::new(), Vec::<(&Input<'_>, &Commit)>::new());
    let (mut writes, mut commits_first, mut filters) = (false, pairing.commits_first(), false);
    let shortfalls = pairing.shortfalls(commits_first);
    for (index, input) in inputs.iter().enumerate() {
        let Some(commit) = input.commit else { continue };
        let attempt = |link| outputs.first_attempt(link, input.delivery.tick, &is_own);
        let attempted = input.print.links().filter_map(attempt).min();
        let has_output = outputs.has_output(input.print, input.delivery);
        let shortfall = shortfalls.get(&index).filter(|_| has_output);
        if has_output && shortfall.is_none() {
            writes |= attempted.is_some();
            // With a repeated key, the write may be the output of a later input.
            let is_late = |link| uses[&link] == 1 && attempt(link) == attempted;
            commits_first |= commit.transaction.is_none()
                && attempted.is_some_and(|tick| tick > commit.tick)
                && input.print.links().any(is_late);
            // An interruption loses the end of a batch, not its middle.
            filters |= missing.last().is_some_and(|(_, gap)| std::ptr::eq(*gap, commit));
        } else if let Some(tick) = shortfall.map_or(attempted, |one| one.attempted) {
            lost.push((input, commit, "output_failed", tick));
        } else {
            let is_guess = shortfall.is_some_and(|one| !one.is_exact);
            filters |= !if is_guess { input.was_cut_off } else { input.was_interrupted };
            missing.push((input, commit));
        }
    }
    if commits_first && !filters {
        let named =
            |(input, commit): (_, &'a Commit)| (input, commit, "committed_first", commit.tick);
        lost.extend(missing.drain(..).map(named));
    }
    (lost, if writes { missing.len() as u64 } else { 0 })
}

impl<'a> Outputs<'a> {
    pub fn of(context: &Context<'a>) -> Outputs<'a> {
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
                    outputs.add(Output { sent, print: *print, is_stored: false });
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
                outputs.add(Output { sent, print: record.print, is_stored: true });
            }
        }
        outputs.effective.values_mut().for_each(|all| all.sort_by_key(|one| one.sent.tick));
        outputs
    }

    fn add(&mut self, output @ Output { sent, print, .. }: Output<'a>) {
        let raise = |latest: &mut Tick| *latest = sent.tick.max(*latest);
        for link in print.links() {
            self.effective.entry(link).or_default().push(output);
            raise(self.written.entry(link).or_default().entry(&sent.partition.topic).or_default());
        }
        raise(self.copies.entry(print.content).or_default());
    }

    pub fn effective(&self, link: NonZeroU32) -> &[Output<'a>] {
        self.effective.get(&link).map_or(&[], Vec::as_slice)
    }

    pub fn attempts(&self, link: NonZeroU32) -> &[&'a Sent] {
        self.attempts.get(&link).map_or(&[], Vec::as_slice)
    }

    /// Whether any output with its key or value followed a record's delivery.
    pub fn has_output(&self, print: Fingerprint, delivery: &Delivery) -> bool {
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
