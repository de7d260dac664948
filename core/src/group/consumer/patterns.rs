//! Regular expressions for the names of topics.
//!
//! An expression must match a whole name. Names are ASCII, and so are the classes of the
//! expressions. A heartbeat does a bounded part of the matching, and the next one continues.

use super::saved::Change;
use super::{Consumers, Member, put};
use crate::acl::{Kind, Operation, Rights};
use crate::group::{Draft, Refusal};
use crate::metadata::Metadata;
use crate::pattern::{Pattern, Work};
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::{Mono, Offset};
use sordini_wire::primitive::Str;
use sordini_wire::record::group::ConsumerGroupRegularExpressionValue;
use std::collections::VecDeque;

/// The longest expression, bytes.
const PATTERN_BYTES_MAX: usize = 4096;
/// Most memory of a compiled one, bytes.
const COMPILED_BYTES_MAX: usize = 1 << 18;
/// The work of finding a topic, and of authorizing and storing one that matches.
const TOPIC_WORK: usize = 20;
const MATCH_WORK: usize = 100;
/// Expressions that are known are looked up again after so long at the earliest, ms: others may
/// create many topics, and each could match.
const LOOKUP_MS_MIN: u64 = 10_000;

/// The expression of a member, if it has one.
pub fn of(said: &Member) -> Option<&Str> {
    said.subscribed_topic_regex.as_ref().filter(|pattern| !pattern.is_empty())
}

/// Whether a text is an expression.
///
/// # Errors
/// What is wrong with it.
pub fn check(pattern: &str) -> Result<(), String> {
    compile(pattern).map(drop)
}

fn compile(pattern: &str) -> Result<Pattern, String> {
    if pattern.len() > PATTERN_BYTES_MAX {
        return Err(format!("it is longer than {PATTERN_BYTES_MAX} bytes"));
    }
    Pattern::new(pattern, false, COMPILED_BYTES_MAX)
}

/// The matching of one expression against the topic names, in their order.
#[derive(Clone, Debug, Default)]
struct Scan {
    pattern: Str,
    /// The name at which it continues.
    next: String,
    found: Vec<Str>,
}

impl Scan {
    /// `None` if the work runs out. Internal topics can be read by name only, and those that the
    /// client may not describe do not match.
    fn finish(&mut self, topics: &Metadata, rights: Rights<'_>, work: &mut Work) -> Option<()> {
        let Ok(mut pattern) = compile(&self.pattern) else { return Some(()) };
        work.spend(pattern.compile_work())?;
        let from = self.next.clone();
        for topic in topics.topics_from(&from).filter(|topic| !topic.internal()) {
            let name = &*topic.name;
            let matches = work.spend(TOPIC_WORK + name.len()).and_then(|()| {
                let matches = pattern.matches(name, work)?;
                work.spend(if matches { MATCH_WORK } else { 0 }).map(|()| matches)
            });
            let Some(matches) = matches else {
                self.next = name.into();
                return None;
            };
            if matches && rights.may(Operation::Describe, Kind::Topic, name) {
                self.found.push(Str::from(name));
            }
        }
        Some(())
    }
}

/// How far the expressions of a group are looked up.
#[derive(Clone, Debug, Default)]
pub(super) struct Lookups {
    /// End of the metadata log when the last round over all of them began.
    at: Option<Offset>,
    /// The earliest time of the next round.
    due: Mono,
    scans: VecDeque<Scan>,
    /// Expressions whose matches could not be stored.
    refused: BTreeMap<Str, Refusal>,
}

impl Lookups {
    /// Whether there is something to look up, even if no member has changed.
    pub fn are_due(&self, draft: &Draft<'_, '_>) -> bool {
        let has_any = !draft.saved.consumer.matches.is_empty() || !self.refused.is_empty();
        !self.scans.is_empty() || has_any && self.are_stale(draft)
    }

    fn are_stale(&self, draft: &Draft<'_, '_>) -> bool {
        self.at != Some(draft.turn.topics.end()) && self.due <= draft.turn.now.mono
    }

    /// Why the member's expression has no effect.
    pub fn refusal(&self, said: &Member) -> Option<Refusal> {
        self.refused.get(of(said)?).copied()
    }

    fn store(&mut self, draft: &mut Draft<'_, '_>, Scan { pattern, found: topics, .. }: Scan) {
        self.refused.remove(&pattern);
        let known = draft.saved.consumer.matches.get(&pattern);
        if known.is_some_and(|known| known.topics == topics) {
            return;
        }
        let found = ConsumerGroupRegularExpressionValue {
            topics,
            version: draft.turn.topics.end().0 as i64,
            timestamp: draft.turn.now.wall.0,
            ..Default::default()
        };
        let change = Change::Matches { pattern: pattern.clone(), found: Some(found) };
        let (before, after) = draft.saved.consumer.sizes(&change);
        let (before, after) = (before.map(|bytes| bytes as u64), after.unwrap_or(0) as u64);
        if change.record(draft.id).bytes() > draft.turn.record_bytes_max {
            self.refused.insert(pattern, Refusal::Full);
        } else if !draft.turn.budget.admits_one(before, after) {
            self.refused.insert(pattern, Refusal::Capped);
            // There may be room by the next round, without any change of the topics.
            self.at = None;
        } else {
            put(draft, change);
        }
    }
}

impl Consumers {
    /// Looks up the expressions that are new, and now and then the others; forgets those that no
    /// member has any more.
    pub(super) fn look_up(&mut self, draft: &mut Draft<'_, '_>) {
        let (saved, lookups) = (&draft.saved.consumer, &mut self.lookups);
        let mut wanted: BTreeSet<Str> = saved.members.values().filter_map(of).cloned().collect();
        let unused = saved.matches.keys().filter(|known| !wanted.contains(*known));
        for pattern in unused.cloned().collect::<Vec<_>>() {
            put(draft, Change::Matches { pattern, found: None });
        }
        lookups.refused.retain(|pattern, _| wanted.contains(pattern));
        lookups.scans.retain(|scan| wanted.remove(&scan.pattern));
        let rights = draft.turn.rights;
        let may_scan = rights.knows(Operation::Describe, Kind::Topic);
        if may_scan && lookups.scans.is_empty() && lookups.are_stale(draft) {
            lookups.at = Some(draft.turn.topics.end());
            lookups.due = draft.turn.now.mono.after_ms(LOOKUP_MS_MIN);
        } else {
            let known = &draft.saved.consumer.matches;
            wanted.retain(|new| !known.contains_key(new) && !lookups.refused.contains_key(new));
        }
        // New expressions go first and a slow one last, so that it delays no other.
        for pattern in wanted.into_iter().rev() {
            lookups.scans.push_front(Scan { pattern, ..Scan::default() });
        }
        let mut work = Work::of_a_request();
        while may_scan && let Some(mut scan) = lookups.scans.pop_front() {
            if scan.finish(draft.turn.topics, rights.quiet(), &mut work).is_none() {
                return lookups.scans.push_back(scan);
            }
            lookups.store(draft, scan);
        }
    }
}
