//! Copies the committed offsets of the groups that this node coordinates.
//!
//! One [`Round`] copies all groups periodically. Another one serves groups that ask for their
//! offsets here and have not committed yet: their last commits at the source may be only moments
//! old. A share group waits for the next periodic round instead, because only a list of the groups
//! tells whether the source serves such groups at all.
//!
//! What a group wrote before a commit may be in any topic. So a periodic round raises offsets only
//! once all running copies have caught up with the time at which it read them.

mod findings;
mod listing;
mod round;
#[cfg(test)]
mod tests;

use super::port::{Port, Source};
use crate::base::mirror::Phase;
use crate::base::mirror::messages::{CopiedEnd, MirrorReport};
use crate::group::copied::Copied;
use crate::metadata::{Metadata, TopicId};
use crate::seam::NodeId;
use crate::waits::Need;
use findings::Findings;
use round::{Outcome, Round};
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::{Epoch, LogId, Mono, Offset};
use sordini_wire::primitive::Str;

/// The most groups that wait at a time.
const WANTS_MAX: usize = 10_000;

/// What this node has, as far as a copy of offsets depends on it.
#[derive(Clone, Copy)]
pub(crate) struct Holdings<'a> {
    pub metadata: &'a Metadata,
    /// Whether the disk takes more offsets.
    pub has_room: bool,
    /// Whether they must wait for other writes.
    pub is_congested: bool,
    pub leader_of: &'a dyn Fn(LogId) -> Option<NodeId>,
    /// The partitions of `__consumer_offsets` whose coordinators are loaded.
    pub coordinators: &'a dyn Fn() -> Vec<i32>,
    /// Whether a coordinator's records are committed. None if its leadership has ended.
    pub is_committed: &'a dyn Fn(Need) -> Option<bool>,
    /// The groups that have copied offsets in a topic.
    pub groups_of: &'a dyn Fn(&str) -> Vec<Str>,
    /// The partitions in which a group has them.
    pub copies_of: &'a dyn Fn(&str) -> Vec<(Str, i32)>,
}

/// What a coordinator is to store: offsets, or a share group's start offsets.
#[derive(Clone, Debug)]
pub(crate) struct CopiedGroup {
    pub mirror: String,
    pub group: Str,
    pub offsets: Vec<Copied>,
    pub is_share: bool,
}

/// A request that depends on a group's offsets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Asker {
    /// An OffsetFetch. With `is_last` it fails instead of waiting, and its retry will follow.
    Fetch { is_last: bool },
    /// A member that joins a share group, and retries likewise.
    ShareJoin,
}

/// Such a request, with the mirrored topics to which its group has not moved.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Demand<'a> {
    pub group: &'a str,
    pub topics: &'a [TopicId],
    pub asker: Asker,
    /// When it arrived, if that was in an earlier turn.
    pub held_since: Option<Mono>,
    /// The leader epoch of the group's coordinator.
    pub epoch: Epoch,
}

/// A group that has asked for its offsets.
#[derive(Clone, Debug, Default)]
struct Want {
    topics: BTreeSet<TopicId>,
    is_share: bool,
    /// Whether a share group's last copy lacked its records. Hurrying would not bring them.
    is_lagging: bool,
    /// A copy must have begun at this time or later.
    since: Mono,
    /// When its last complete copy began.
    copied: Option<Mono>,
    /// Its coordinator's leader epoch when it last asked.
    epoch: Option<Epoch>,
    /// A copy that began before this time might not have been stored.
    doubted: Mono,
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
    /// It becomes `covered` once its offsets are committed.
    stored: Option<Covered>,
    covered: Option<Covered>,
    /// By coordinator.
    uncommitted: BTreeMap<i32, Need>,
    urgent: Round,
    urgent_at: Mono,
    wants: BTreeMap<Str, Want>,
    /// Since when the source has not responded.
    failing_since: Option<Mono>,
    /// The state of the mirrors that was last seen, and the revision and time of its last cut-over.
    stopped: (Offset, Option<(u64, i64)>),
    pub findings: Findings,
}

impl OffsetCopier {
    pub fn report(&self, now: Mono) -> MirrorReport {
        let not_copied = self.findings.notes(now);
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

    /// So long ago, all running copies had what their source had.
    pub fn on_synced(&mut self, now: Mono, age_ms: u64) {
        self.periodic.on_synced(now, age_ms);
    }

    /// A coordinator has appended a group's offsets, or has refused to, as during a handover.
    pub fn on_appended(&mut self, now: Mono, group: &str, coordinator: i32, need: Option<Need>) {
        if let Some(need) = need {
            self.uncommitted.insert(coordinator, need);
            return;
        }
        if let Some(want) = self.wants.get_mut(group) {
            want.doubted = now;
        }
        self.uncover(coordinator);
    }

    /// Reports no copy of a coordinator's groups until the next round, which is due soon.
    fn uncover(&mut self, coordinator: i32) {
        for round in [&mut self.running, &mut self.stored, &mut self.covered].into_iter().flatten()
        {
            round.coordinators.retain(|index| *index != coordinator);
        }
        self.next.1 = Offset(0);
    }

    fn await_commits(&mut self, is_committed: &dyn Fn(Need) -> Option<bool>) {
        for (coordinator, need) in std::mem::take(&mut self.uncommitted) {
            match is_committed(need) {
                Some(true) => {}
                Some(false) => _ = self.uncommitted.insert(coordinator, need),
                None => self.uncover(coordinator),
            }
        }
        if self.uncommitted.is_empty() && self.stored.is_some() {
            self.covered = self.stored.take();
        }
    }

    /// The groups of one kind that wait, with their topics.
    fn waiting(&self, is_share: bool) -> BTreeMap<Str, BTreeSet<TopicId>> {
        let all =
            self.wants.iter().filter(|(_, w)| w.is_share == is_share && w.copied < Some(w.since));
        all.map(|(group, want)| (group.clone(), want.topics.clone())).collect()
    }

    /// The revision of a recent cut-over whose final offsets are not copied yet.
    fn unfinished_cutover(&mut self, port: &Port, metadata: &Metadata, name: &str) -> Option<u64> {
        if self.stopped.0 != metadata.mirrors().changed_at {
            let all =
                metadata.mirrored(name).filter(|(_, e)| e.phase == Phase::Stopped && e.is_watched);
            let last = all.map(|(_, entry)| (entry.revision, entry.since_ms)).max();
            self.stopped = (metadata.mirrors().changed_at, last);
        }
        let (revision, since_ms) = self.stopped.1?;
        let is_open = self.covered.as_ref().is_none_or(|covered| covered.from.0 <= revision);
        (is_open && port.wall().abs_diff(since_ms) < port.timing.final_offsets_ms)
            .then_some(revision)
    }

    /// Whether the current request must wait for a copy of this group's offsets that began after
    /// it arrived, and for their records. It does not wait for a source that is unreachable.
    pub fn awaits(&mut self, port: &mut Port, mirror: &str, demand: Demand<'_>) -> bool {
        let Demand { group, topics, asker, held_since, epoch } = demand;
        let (now, timing) = (port.now(), port.timing);
        if self.wants.len() >= WANTS_MAX && !self.wants.contains_key(group) {
            return true;
        }
        let want = self.wants.entry(group.into()).or_default();
        let retried = want.refused.filter(|_| now.ms_since(want.asked) <= timing.client_retry_ms);
        let since = retried.or(held_since).unwrap_or(now);
        (want.asked, want.refused) = (now, None);
        // Between two epochs of its coordinator, a copy may have been truncated.
        if want.epoch.replace(epoch).is_some_and(|last| last != epoch) {
            want.doubted = now;
        }
        let fresh = since.max(want.doubted);
        want.since = want.since.max(fresh);
        want.topics.extend(topics.iter().copied());
        want.is_share = asker == Asker::ShareJoin;
        if want.copied >= Some(fresh) {
            return false;
        }
        let is_down =
            self.failing_since.is_some_and(|at| now.ms_since(at) >= timing.request_timeout_ms);
        if is_down || now.ms_since(since) >= timing.offsets_wait_ms {
            let why = if is_down { "the source is unreachable" } else { "the copy lags" };
            let what = format!("the group {group:?} gets offsets that may be old, because {why}");
            if self.findings.on_stale(group, now, timing.stale_notice_ms) {
                port.warn(mirror, what);
            }
            return false;
        }
        let is_last = asker != Asker::Fetch { is_last: false };
        want.refused = retried.or(is_last.then_some(since));
        if want.is_share && self.periodic.began < fresh {
            (self.next.1, self.periodic.is_hurried) = (Offset(0), true);
        }
        port.after_ms(0);
        true
    }

    /// Returns what is to be stored.
    pub fn advance(
        &mut self,
        port: &mut Port,
        here: Holdings<'_>,
        source: &Source,
    ) -> Vec<CopiedGroup> {
        let mut out = Vec::new();
        if source.mirror.without.offsets {
            *self = OffsetCopier::default();
            return out;
        }
        self.await_commits(here.is_committed);
        let cutover = self.unfinished_cutover(port, here.metadata, &source.name);
        (self.periodic.cutover, self.urgent.cutover) = (cutover, cutover);
        self.advance_urgent(port, here, source, &mut out);
        if self.running.is_none() {
            self.begin_periodic(port, here, source);
        }
        // Until an urgent round has ended, nothing protects its offsets from older ones.
        let here = Holdings { is_congested: here.is_congested || self.urgent.is_storing(), ..here };
        let first = out.len();
        let outcome = self.periodic.advance(port, here, source, &mut out);
        // An urgent round may have overtaken this one.
        let began = Some(self.periodic.began);
        let is_old =
            |one: &mut CopiedGroup| self.wants.get(&one.group).is_some_and(|w| w.copied >= began);
        out.extract_if(first.., is_old).for_each(drop);
        if let Some(outcome) = outcome {
            self.end_periodic(port, &(here.coordinators)(), outcome);
        }
        out
    }

    fn begin_periodic(&mut self, port: &mut Port, here: Holdings<'_>, source: &Source) {
        let changed_at = here.metadata.mirrors().changed_at;
        let soon = self.periodic.began.after_ms(port.timing.retry_ms);
        if !port.is_due(if self.next.1 == changed_at { self.next.0 } else { self.next.0.min(soon) })
        {
            return;
        }
        self.next = (port.after_ms(port.timing.offsets_retry_ms), changed_at);
        let (began, from, shares) = (port.now(), here.metadata.end(), self.waiting(true));
        let is_wanted = !shares.is_empty()
            || here.metadata.mirrored(&source.name).any(|(_, e)| e.takes_offsets());
        let coordinators = (here.coordinators)();
        if is_wanted && !coordinators.is_empty() {
            self.periodic.is_hurried = shares.keys().any(|group| !self.wants[group].is_lagging);
            self.periodic.begin_with_all(port, source, coordinators.clone(), shares);
            self.running = Some(Covered { began, from, coordinators });
        } else {
            self.findings.end_round(true);
        }
    }

    fn end_periodic(&mut self, port: &mut Port, loaded: &[i32], outcome: Outcome) {
        let (timing, is_complete) = (port.timing, outcome.is_complete);
        let mut covered = self.running.take().expect("a round has ended");
        covered.coordinators.retain(|index| loaded.contains(index));
        let is_done = is_complete && outcome.lagging.is_empty();
        let period_ms = if is_done { timing.refresh_ms } else { timing.offsets_retry_ms };
        self.next.0 = covered.began.after_ms(period_ms).max(port.after_ms(timing.poll_ms));
        if is_complete {
            for (group, want) in self.wants.iter_mut().filter(|(_, want)| want.is_share) {
                want.is_lagging = outcome.lagging.contains(group);
                if !want.is_lagging {
                    want.copied = Some(covered.began);
                }
            }
            if let Some(last) = self.covered.as_ref().filter(|_| outcome.is_held) {
                covered.began = last.began;
            }
            // Its last groups are appended after this call.
            self.stored = Some(covered);
            port.after_ms(0);
        }
        self.on_outcome(self.periodic.began, outcome);
        self.findings.end_round(is_complete);
    }

    fn advance_urgent(
        &mut self,
        port: &mut Port,
        here: Holdings<'_>,
        source: &Source,
        out: &mut Vec<CopiedGroup>,
    ) {
        if let Some(mut outcome) = self.urgent.advance(port, here, source, out) {
            for group in std::mem::take(&mut outcome.whole) {
                if let Some(want) = self.wants.get_mut(&group) {
                    want.copied = Some(self.urgent.began);
                }
            }
            self.urgent_at =
                if outcome.is_complete { port.now() } else { port.after_ms(port.timing.poll_ms) };
            self.on_outcome(self.urgent.began, outcome);
        }
        if self.wants.is_empty() || !self.urgent.is_idle() || !port.is_due(self.urgent_at) {
            return;
        }
        let (now, kept_ms) = (port.now(), port.timing.client_retry_ms);
        let periodic = self.running.as_ref().map(|running| running.began);
        // The periodic round must know which groups have a newer copy.
        self.wants.retain(|_, want| {
            now.ms_since(want.asked) <= kept_ms || periodic.is_some() && want.copied >= periodic
        });
        let groups = self.waiting(false);
        if !groups.is_empty() {
            self.urgent.begin_with(port, source, groups);
        }
    }

    fn on_outcome(&mut self, began: Mono, outcome: Outcome) {
        self.failing_since = self.failing_since.or(Some(began)).filter(|_| outcome.is_unreachable);
        outcome.notes.into_iter().for_each(|note| self.findings.add(note));
    }
}
