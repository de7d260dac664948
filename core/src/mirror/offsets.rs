//! Copies the committed offsets of the groups that this node coordinates.
//!
//! One [`Round`] copies all groups periodically. Another one serves groups that ask for their
//! offsets here and have not committed yet: their last commits at the source may be only moments
//! old. A share group waits for the next periodic round instead, because only a list of the groups
//! tells whether the source serves such groups at all.

mod round;

use super::Env;
use super::port::Source;
use crate::base::mirror::Note;
use crate::base::mirror::messages::{CopiedEnd, MirrorReport};
use crate::group::copied::Copied;
use crate::share::messages::PartitionKey;
use round::{Outcome, Round};
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::{Mono, Offset};
use sordini_wire::primitive::Str;

const NOTES_MAX: usize = 20;
/// The most groups that wait at a time.
const WANTS_MAX: usize = 10_000;

/// What a coordinator is to store: offsets, or a share group's start offsets.
#[derive(Clone, Debug)]
pub(crate) struct CopiedGroup {
    pub mirror: String,
    pub group: Str,
    pub offsets: Vec<Copied>,
    pub starts: Vec<(PartitionKey, i64)>,
}

/// A request that depends on a group's offsets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Asker {
    /// An OffsetFetch. With `is_last` it fails instead of waiting, and its retry will follow.
    Fetch { is_last: bool },
    /// A member that joins a share group, and retries likewise.
    ShareJoin,
}

/// A group that has asked for its offsets.
#[derive(Clone, Debug, Default)]
struct Want {
    is_share: bool,
    /// A copy must have begun at this time or later.
    since: Mono,
    /// When its last complete copy began.
    copied: Option<Mono>,
    asked: Mono,
    /// The arrival of a request that was told to retry.
    refused: Option<Mono>,
}

/// A complete periodic round.
#[derive(Clone, Debug)]
struct Covered {
    began: Mono,
    from: Offset,
    coordinators: Vec<i32>,
}

/// See the module.
#[derive(Clone, Debug, Default)]
pub(super) struct OffsetCopier {
    periodic: Round,
    /// When it is due, and the state of the mirrors that it saw last. Another one makes it due soon.
    next: (Mono, Offset),
    running: Option<Covered>,
    covered: Option<Covered>,
    urgent: Round,
    urgent_at: Mono,
    wants: BTreeMap<Str, Want>,
    /// Since when the source has not responded.
    failing_since: Option<Mono>,
    /// The groups that were reported to get old offsets since it last did.
    warned: BTreeSet<Str>,
    /// Those of the last periodic round, and of the current one.
    notes: [BTreeSet<Note>; 2],
}

impl OffsetCopier {
    pub fn report(&self, now: Mono) -> MirrorReport {
        let not_copied = self.notes[0].union(&self.notes[1]).cloned().collect();
        let mut report = MirrorReport { not_copied, ..MirrorReport::default() };
        if let Some(Covered { began, from, coordinators }) = &self.covered {
            report.coordinators.clone_from(coordinators);
            (report.offsets_from, report.offsets_age_ms) = (from.0, now.ms_since(*began));
        }
        report
    }

    pub fn on_ends(&mut self, now: Mono, ends: &[CopiedEnd]) {
        self.periodic.on_ends(now, ends);
        self.urgent.on_ends(now, ends);
    }

    pub fn on_refused(&mut self, group: &str, why: &str) {
        self.note(Note::new("group", group, why));
    }

    fn note(&mut self, note: Note) {
        if self.notes[1].len() < NOTES_MAX {
            self.notes[1].insert(note);
        }
    }

    /// Whether the current request must wait for a copy of this group's offsets that began after
    /// it arrived, and for their records. It does not wait for a source that is unreachable.
    pub fn awaits(
        &mut self,
        env: &mut Env<'_, '_>,
        mirror: &str,
        group: &str,
        asker: Asker,
    ) -> bool {
        let (now, interval_ms) = (env.now(), env.interval_ms(1));
        if self.wants.len() >= WANTS_MAX && !self.wants.contains_key(group) {
            return true;
        }
        let want = self.wants.entry(group.into()).or_default();
        let retried = want.refused.filter(|_| now.ms_since(want.asked) <= interval_ms.max(2000));
        let since = retried.or(env.turn.request.held_since).unwrap_or(now);
        (want.since, want.asked, want.refused) = (want.since.max(since), now, None);
        want.is_share = asker == Asker::ShareJoin;
        if want.copied >= Some(since) {
            return false;
        }
        let is_down = self.failing_since.is_some_and(|at| now.ms_since(at) >= 2 * interval_ms);
        if is_down || now.ms_since(since) >= 6 * interval_ms {
            let why = if is_down { "the source is unreachable" } else { "the copy lags" };
            let what = format!("the group {group:?} gets offsets that may be old, because {why}");
            if self.warned.len() < NOTES_MAX && self.warned.insert(group.into()) {
                env.warn(mirror, what);
            }
            return false;
        }
        let is_last = asker != Asker::Fetch { is_last: false };
        want.refused = retried.or(is_last.then_some(since));
        if want.is_share && self.periodic.began < since {
            self.next.1 = Offset(0);
        }
        env.after_ms(0);
        true
    }

    pub fn advance(
        &mut self,
        env: &mut Env<'_, '_>,
        source: &Source,
        coordinators: &dyn Fn() -> Vec<i32>,
        out: &mut Vec<CopiedGroup>,
    ) {
        if source.mirror.without.offsets {
            return;
        }
        self.advance_urgent(env, source, out);
        if self.running.is_none() {
            self.begin_periodic(env, source, coordinators);
        }
        let first = out.len();
        let outcome = self.periodic.advance(env, source, out);
        // An urgent round may have overtaken this one.
        let began = Some(self.periodic.began);
        let is_old =
            |one: &mut CopiedGroup| self.wants.get(&one.group).is_some_and(|w| w.copied >= began);
        out.extract_if(first.., is_old).for_each(drop);
        let Some(outcome) = outcome else { return };
        let mut covered = self.running.take().expect("a round has ended");
        let loaded = coordinators();
        covered.coordinators.retain(|index| loaded.contains(index));
        let divisor = if outcome.is_complete { 1 } else { 5 };
        self.next.0 = covered.began.after_ms(env.interval_ms(divisor)).max(env.after_interval(50));
        if outcome.is_complete {
            let shares = self.wants.values_mut().filter(|want| want.is_share);
            shares.for_each(|want| want.copied = Some(covered.began));
            self.covered = Some(covered);
        }
        self.on_outcome(self.periodic.began, outcome);
        self.notes[0] = std::mem::take(&mut self.notes[1]);
    }

    fn begin_periodic(
        &mut self,
        env: &mut Env<'_, '_>,
        source: &Source,
        coordinators: &dyn Fn() -> Vec<i32>,
    ) {
        let changed_at = env.replicas.metadata.mirrors().changed_at;
        let soon = self.periodic.began.after_ms(env.interval_ms(10));
        if !env.is_due(if self.next.1 == changed_at { self.next.0 } else { self.next.0.min(soon) })
        {
            return;
        }
        self.next = (env.after_interval(5), changed_at);
        let (began, from) = (env.now(), env.replicas.metadata.end());
        let is_wanted =
            env.replicas.metadata.mirrored(&source.name).any(|(_, e)| e.takes_offsets());
        let coordinators = coordinators();
        if is_wanted && !coordinators.is_empty() {
            self.periodic.begin_with_all(env, source, coordinators.clone());
            self.running = Some(Covered { began, from, coordinators });
        }
    }

    fn advance_urgent(
        &mut self,
        env: &mut Env<'_, '_>,
        source: &Source,
        out: &mut Vec<CopiedGroup>,
    ) {
        if let Some(mut outcome) = self.urgent.advance(env, source, out) {
            for group in std::mem::take(&mut outcome.whole) {
                if let Some(want) = self.wants.get_mut(&group) {
                    want.copied = Some(self.urgent.began);
                }
            }
            self.urgent_at = if outcome.is_complete { env.now() } else { env.after_interval(50) };
            self.on_outcome(self.urgent.began, outcome);
        }
        if self.wants.is_empty() || !self.urgent.is_idle() || !env.is_due(self.urgent_at) {
            return;
        }
        let (now, kept_ms) = (env.now(), env.interval_ms(1).max(2000));
        let periodic = self.running.as_ref().map(|running| running.began);
        // The periodic round must know which groups have a newer copy.
        self.wants.retain(|_, want| {
            now.ms_since(want.asked) <= kept_ms || periodic.is_some() && want.copied >= periodic
        });
        let waiting = self.wants.iter().filter(|(_, w)| !w.is_share && w.copied < Some(w.since));
        let groups: Vec<Str> = waiting.map(|(group, _)| group.clone()).collect();
        if !groups.is_empty() {
            self.urgent.begin_with(env, source, groups);
        }
    }

    fn on_outcome(&mut self, began: Mono, outcome: Outcome) {
        self.failing_since = self.failing_since.or(Some(began)).filter(|_| outcome.is_unreachable);
        self.warned.retain(|_| outcome.is_unreachable);
        outcome.notes.into_iter().for_each(|note| self.note(note));
    }
}
