//! Pairs inputs with outputs by counting, since keys and values may repeat.
//!
//! The inputs that share a *link*, which is their key or their value, each take one of the outputs
//! that have it. That says something only about a group that writes one output for each input, so
//! filters, aggregations and fan-outs must show themselves, and are then left alone.

use super::unprocessed::{Input, Output, Outputs};
use crate::testing::history::decode::{Fingerprint, Link};
use crate::testing::history::ledger::{Sent, Tick};
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::num::NonZeroU32;

/// How many inputs with one delivery and one output show that a group has no fan-out.
const PLAIN_INPUTS_MIN: usize = 3;

/// A group's inputs from one topic, by link.
pub(super) struct Pairing<'a> {
    inputs: &'a [Input<'a>],
    outputs: &'a Outputs<'a>,
    is_own: &'a dyn Fn(&Sent) -> bool,
    /// Indices of `inputs`, in the order of their first delivery.
    links: BTreeMap<NonZeroU32, Vec<usize>>,
    /// The topics that the group writes, without those that had a link before it was delivered.
    topics: BTreeSet<&'a str>,
}

/// A committed input for which no output is left.
#[derive(Clone, Copy)]
pub(super) struct Shortfall {
    /// When the group tried to write its output.
    pub attempted: Option<Tick>,
    /// Whether no other input has its link.
    pub is_exact: bool,
}

impl<'a> Pairing<'a> {
    pub fn new(
        inputs: &'a [Input<'a>],
        outputs: &'a Outputs<'a>,
        is_own: &'a dyn Fn(&Sent) -> bool,
    ) -> Pairing<'a> {
        let (links, topics) = Default::default();
        let mut pairing = Pairing { inputs, outputs, is_own, links, topics };
        let by = |link: fn(&Fingerprint) -> Link| {
            let mut all = BTreeMap::<_, Vec<usize>>::new();
            for (index, input) in inputs.iter().enumerate() {
                link(&input.print)
                    .into_iter()
                    .for_each(|one| all.entry(one).or_default().push(index));
            }
            all.values_mut().for_each(|same| same.sort_by_key(|at| inputs[*at].delivery.tick));
            all
        };
        let both = [by(|print| print.key), by(|print| print.value)];
        // Only what every output repeats can be counted.
        let is_complete = [0, 1].map(|kind| {
            let mut all = both[1 - kind].keys().flat_map(|link| pairing.written(*link));
            all.all(|output| output.print.links().any(|link| both[kind].contains_key(&link)))
        });
        let usable = both.into_iter().zip(is_complete).filter(|(_, is_complete)| *is_complete);
        pairing.links =
            usable.map(|(links, _)| links).max_by_key(BTreeMap::len).unwrap_or_default();
        let (mut own, mut upstream) = (BTreeSet::new(), BTreeSet::new());
        for (link, same) in &pairing.links {
            for Output { sent, .. } in pairing.written(*link) {
                if sent.tick < inputs[same[0]].delivery.tick {
                    upstream.insert(&*sent.partition.topic);
                } else if is_own(sent) {
                    own.insert(&*sent.partition.topic);
                }
            }
        }
        pairing.topics = &own - &upstream;
        pairing
    }

    fn is_input_topic(&self, sent: &Sent) -> bool {
        self.inputs[0].delivery.partition.topic == sent.partition.topic
    }

    /// The outputs with a link in other topics, in order.
    fn written(&self, link: NonZeroU32) -> Vec<Output<'a>> {
        let all = self.outputs.effective(link).iter().copied();
        all.filter(|output| !self.is_input_topic(output.sent)).collect()
    }

    fn is_own_output(&self, sent: &Sent) -> bool {
        self.topics.contains(&*sent.partition.topic) && (self.is_own)(sent)
    }

    /// Whether the group wrote an output when it had committed every input that may have caused it.
    pub fn commits_first(&self) -> bool {
        self.links.iter().any(|(link, same)| {
            let mut inputs = same.iter().map(|at| &self.inputs[*at]).peekable();
            let (mut committed, mut unpaired) = (0, 0_i64);
            self.written(*link).iter().filter(|output| self.is_own_output(output.sent)).any(
                |output| {
                    while let Some(input) = inputs.next_if(|i| i.delivery.tick < output.sent.tick) {
                        (committed, unpaired) = (committed.max(input.committed), unpaired + 1);
                    }
                    // A surplus output comes from a member that has lost the partition.
                    unpaired -= 1;
                    unpaired >= 0 && committed < output.sent.tick
                },
            )
        })
    }

    /// The input that each write takes, if one is left. A write belongs to the batch that is
    /// committed next or, for a group that commits first, to the one that was committed last.
    fn assign(
        &self,
        same: &[usize],
        writes: &[Output<'_>],
        commits_first: bool,
    ) -> Vec<Option<usize>> {
        let (mut later, mut open) = (same.iter().copied().peekable(), BTreeSet::new());
        let take = |write: &Output<'_>| {
            let now = write.sent.tick;
            while let Some(at) = later.next_if(|at| self.inputs[*at].delivery.tick < now) {
                open.insert((self.inputs[at].committed, at));
            }
            let next = open.range((now, 0)..).next().copied();
            let last = open.range(..(now, 0)).next_back();
            let last = last.and_then(|(tick, _)| open.range((*tick, 0)..).next()).copied();
            let taken = if commits_first { last.or(next) } else { next.or(last) }?;
            open.remove(&taken);
            Some(taken.1)
        };
        writes.iter().map(take).collect()
    }

    /// The committed inputs for which no output is left, by index.
    pub fn shortfalls(&self, commits_first: bool) -> HashMap<usize, Shortfall> {
        let (mut all, mut has_pairs) = (HashMap::new(), false);
        for (&link, same) in &self.links {
            // A retry topic may be its own output.
            let copies =
                self.outputs.effective(link).iter().filter(|o| self.is_input_topic(o.sent));
            let copies: HashMap<u64, Tick> =
                copies.map(|o| (o.print.content, o.sent.tick)).collect();
            let left = |taken: &[Option<usize>]| -> Vec<usize> {
                let taken: HashSet<&usize> = taken.iter().flatten().collect();
                let is_left = |at: &usize| {
                    let Input { commit, print, delivery, .. } = &self.inputs[*at];
                    let is_copied = copies.get(&print.content) > Some(&delivery.tick);
                    commit.is_some() && !is_copied && !taken.contains(at)
                };
                same.iter().copied().filter(is_left).collect()
            };
            let written = self.written(link);
            let taken = self.assign(same, &written, commits_first);
            has_pairs |= taken.iter().flatten().count() > 1;
            let (short, is_exact) = (left(&taken), same.len() == 1);
            if short.is_empty() {
                continue;
            }
            let mut failures = self.failures(link, &written);
            failures.retain(|one| one.sent.tick > self.inputs[same[0]].delivery.tick);
            if is_exact {
                let attempted = failures.first().map(|one| one.sent.tick);
                all.insert(short[0], Shortfall { attempted, is_exact });
                continue;
            }
            // Failures explain the shortfall if, with them, each input has exactly one attempt.
            let is_balanced = failures.len() == short.len();
            let mut attempts = [written, failures.clone()].concat();
            attempts.sort_by_key(|one| one.sent.tick);
            let taken = self.assign(same, &attempts, commits_first);
            let failed: HashSet<Fingerprint> = failures.iter().map(|one| one.print).collect();
            let pairs = attempts.iter().zip(&taken).filter(|(one, _)| failed.contains(&one.print));
            let explain = |(one, at): (&Output<'_>, &Option<usize>)| {
                let commit = self.inputs[(*at)?].commit?;
                // Offsets in a transaction are aborted together with its output.
                let is_atomic = commit.transaction.is_some() && one.sent.transaction.is_some();
                (!is_atomic).then_some(((*at)?, Some(one.sent.tick)))
            };
            let explained = pairs.map(explain).collect::<Option<Vec<_>>>();
            let found = explained.filter(|_| is_balanced && left(&taken).is_empty());
            let found = found.unwrap_or_else(|| short.iter().map(|at| (*at, None)).collect());
            all.extend(
                found.into_iter().map(|(at, attempted)| (at, Shortfall { attempted, is_exact })),
            );
        }
        all.retain(|_, one| one.is_exact || has_pairs);
        if all.values().any(|one| !one.is_exact && one.attempted.is_none()) {
            all.values_mut().filter(|one| !one.is_exact).for_each(|one| one.attempted = None);
        }
        all
    }

    /// The group's writes of a link that never took effect, without those that it repeated.
    fn failures(&self, link: NonZeroU32, written: &[Output<'a>]) -> Vec<Output<'a>> {
        let mut seen: HashSet<Fingerprint> = written.iter().map(|one| one.print).collect();
        let mut contents = HashMap::<u64, (usize, Tick)>::new();
        for one in written {
            let (count, latest) = contents.entry(one.print.content).or_default();
            (*count, *latest) = (*count + 1, one.sent.tick);
        }
        let mut all = Vec::new();
        for &sent in self.outputs.attempts(link).iter().filter(|sent| (self.is_own)(sent)) {
            for &print in sent.records.iter().filter(|print| print.links().any(|l| l == link)) {
                // An equal output shows no retry if the group often writes equal ones.
                let later = contents.get(&print.content).filter(|(_, tick)| *tick > sent.tick);
                if later.is_none_or(|(count, _)| *count != 1) && seen.insert(print) {
                    all.push(Output { sent, print, is_stored: false });
                }
            }
        }
        all
    }

    /// The inputs that were delivered again and output twice, each with whether transactions
    /// should have prevented that.
    pub fn output_twice(&self) -> BTreeMap<usize, bool> {
        self.topics.iter().filter_map(|topic| self.twice_in(topic)).flatten().collect()
    }

    /// The same for one output topic; `None` if the group may write several outputs for an input.
    fn twice_in(&self, topic: &str) -> Option<Vec<(usize, bool)>> {
        let (mut named, mut plain) = (Vec::new(), 0);
        let (mut is_equal, mut is_apart, mut is_transactional) = (true, true, true);
        for (&link, same) in &self.links {
            let (mut written, mut unconfirmed) = (self.written(link), HashMap::new());
            written.retain(|&Output { sent, print, is_stored }| {
                // A producer's retry has its own finding.
                let first = unconfirmed.get(&print).copied();
                if sent.told != Some(0) || sent.hit.is_some() {
                    unconfirmed.entry(print).or_insert(sent.tick);
                }
                let is_retry = first.is_some_and(|tick| tick < sent.tick);
                is_stored && !is_retry && *sent.partition.topic == *topic && (self.is_own)(sent)
            });
            let taken = self.assign(same, &written, false);
            let surplus = taken.iter().filter(|at| at.is_none()).count();
            let pairs = taken.iter().zip(&written);
            let when: HashMap<usize, Tick> =
                pairs.filter_map(|(at, one)| Some(((*at)?, one.sent.tick))).collect();
            // Those that had an output before their second delivery come first.
            let again = same.iter().filter_map(|at| {
                let again = self.inputs[*at].again?;
                Some((when.get(at).is_none_or(|tick| *tick > again.tick), *at))
            });
            let again: BTreeSet<(bool, usize)> = again.collect();
            if surplus > again.len() {
                return None;
            }
            plain += if again.is_empty() { when.len() } else { 0 };
            let contents: HashSet<u64> = written.iter().map(|one| one.print.content).collect();
            is_equal &= written.len() - contents.len() >= surplus;
            is_transactional &= written.iter().all(|one| one.sent.transaction.is_some());
            for (is_late, at) in again.into_iter().take(surplus) {
                is_apart &= !is_late;
                named.push(at);
            }
        }
        let is_certain = is_equal || plain >= PLAIN_INPUTS_MIN;
        let is_bug = |at: usize| {
            let commit = self.inputs[at].commit;
            is_transactional && commit.is_some_and(|commit| commit.transaction.is_some())
        };
        let named = named.into_iter().map(|at| (at, is_bug(at)));
        Some(named.filter(|(_, is_bug)| is_certain || is_apart && !is_bug).collect())
    }
}
