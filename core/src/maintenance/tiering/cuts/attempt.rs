//! One attempt to take a cut, up to the put of its object.
//!
//! The end offsets are those that a cluster backup reads (`backup/src/cluster/cut.rs`). No
//! transaction commits meanwhile, so a committed one is wholly within them. Those of
//! `__consumer_offsets` come first, so no committed offset is ahead of the records.
//!
//! From feature level 4 on, it goes on without the partitions that do not respond (`lacking.rs`).

use super::Index;
use super::lacking::{Base, Evidence, old_entry, taken_ms};
use super::requests::Requests;
use super::tail::{Spoilt, Tail, frozen};
use super::writer::Writer;
use crate::base::Need;
use crate::config::topic::TopicConfig;
use crate::context::Context;
use crate::maintenance::tiering::Output;
use crate::maintenance::tiering::scrub::{Losses, Object};
use crate::metadata::remote::{CutEntry, CutHeader, CutId, Position, Stale, StaleCause};
use crate::metadata::{
    FeatureLevel, Metadata, OFFSETS_TOPIC, PartitionId, TRANSACTION_TOPIC, Topic,
};
use crate::peers::frame::{CutBody, CutMessage};
use crate::replicas::Replicas;
use crate::replicas::remote::{CutTask, Purpose};
use crate::seam::store::{StoreRequest, StoreResult};
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::{LogId, Mono, Offset};
use sordini_mutant::mutant;
use std::sync::Arc;

/// An attempt fails after so long without a response, ms.
const RESPONSE_TIMEOUT_MS: u64 = 5000;
/// The same while leaders upload, in timeouts of the store.
const UPLOAD_TIMEOUTS: u64 = 8;

/// In their order. Each ends when all its requests have responses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    /// Shows that all leaders respond, before commits wait for them, and whether anything is new.
    Probe,
    /// Pauses commits, and waits for the markers of those under way.
    Pause,
    Offsets,
    Ends,
    /// Shows that no commit got through, and no coordinator has moved.
    Verify,
    Upload,
    /// A deposed controller may have missed a topic or a compaction, so it must not write.
    Confirm(Need),
    Encode,
    Put,
}

/// How an attempt has ended.
#[derive(Clone, Debug)]
pub(super) enum Outcome {
    Written(CutHeader),
    /// The newest cut still has everything.
    Unchanged,
    /// A transaction committed while the ends were read.
    Overtaken,
    /// This partition was compacted beyond the cut.
    Compacted(PartitionId),
    Failed(String),
}

/// What the controller knows of the earlier cuts.
#[derive(Clone, Copy)]
pub(super) struct Earlier<'a> {
    pub base: Option<Base<'a>>,
    pub losses: &'a Losses,
}

/// What an attempt begins with.
#[derive(Clone, Debug)]
pub(super) struct Plan {
    pub id: CutId,
    pub pause_ms: u64,
    /// The kept cut on which it builds, and whether its index is read.
    pub base: Option<(CutHeader, bool)>,
    /// Whether a new cut is needed even if no partition has changed.
    pub is_forced: bool,
    /// The coordinators that it does not wait for.
    pub silent: Vec<PartitionId>,
}

/// See the module.
#[derive(Clone, Debug)]
pub(super) struct Attempt {
    pub id: CutId,
    /// The end of the metadata when it began.
    pub seen: Offset,
    /// It has all that was committed before this time, on both clocks.
    pub taken: (Mono, i64),
    /// The partitions that are complete.
    pub index: Index,
    pub base: Option<CutHeader>,
    /// The coordinators that have made it fail.
    pub silent: Vec<PartitionId>,
    /// The newest kept cut when it began. Only while that stays do the objects of the base.
    newest: Option<CutHeader>,
    step: Step,
    /// The next partition that this step visits.
    cursor: Option<(Arc<str>, usize)>,
    requests: Requests,
    timeout: Mono,
    pause_ms: u64,
    is_forced: bool,
    has_changes: bool,
    /// Whether the feature level allows traces, and whether it may leave out partitions.
    traces: bool,
    may_lack: bool,
    /// The partitions that it does not ask.
    unavailable: BTreeSet<PartitionId>,
    /// The logs that lack a marker of a committed transaction.
    unmarked: BTreeSet<LogId>,
    evidence: Evidence,
    /// The epoch of each coordinator, and its node's count of commits.
    coordinators: BTreeMap<LogId, (u32, i64)>,
    /// Logs from this one on are newer than the cut's metadata.
    log_next: LogId,
    /// The partitions with `remote.log.copy.disable`.
    frozen: BTreeSet<PartitionId>,
    tails: BTreeMap<PartitionId, Tail>,
    /// The tails that wait for all others, since those decide whether they are stale again. `None`
    /// once they no longer wait.
    deferred: Option<Vec<PartitionId>>,
    writer: Writer,
    outcome: Option<Outcome>,
}

impl Attempt {
    pub fn new(replicas: &Replicas, cx: &Context<'_, '_>, plan: Plan) -> Attempt {
        let metadata = &replicas.metadata;
        let base = plan.base.filter(|(_, is_read)| *is_read).map(|(header, _)| header);
        let newest = metadata.kept_cuts().cuts.last().copied();
        let traces = metadata.feature_level() >= FeatureLevel::STORE_REPAIR;
        // Without the index of its base, it would lose what that has of a stale partition.
        let may_lack = traces && base.is_some() == plan.base.is_some() && mutant!(O22, true, false);
        // The one record is that which has kept the last cut.
        let is_forced = plan.is_forced
            || base.is_none()
            || base != newest
            || metadata.end().0 != metadata.kept_cuts().seen.0 + 1;
        let unavailable: BTreeSet<_> = plan.silent.into_iter().filter(|_| may_lack).collect();
        Attempt {
            id: plan.id,
            seen: metadata.end(),
            taken: (cx.now(), cx.turn.now.wall.0),
            index: Index::new(),
            base,
            silent: Vec::new(),
            newest,
            step: Step::Probe,
            cursor: Some(("".into(), 0)),
            requests: Requests::default(),
            timeout: cx.now().after_ms(RESPONSE_TIMEOUT_MS),
            pause_ms: plan.pause_ms,
            is_forced,
            has_changes: is_forced || !unavailable.is_empty(),
            traces,
            may_lack,
            unavailable,
            unmarked: BTreeSet::new(),
            evidence: Evidence::default(),
            coordinators: BTreeMap::new(),
            log_next: LogId(u64::MAX),
            frozen: BTreeSet::new(),
            tails: BTreeMap::new(),
            deferred: Some(Vec::new()),
            writer: Writer::default(),
            outcome: None,
        }
    }

    pub fn deadline(&self) -> Option<Mono> {
        match self.step {
            _ if self.outcome.is_some() || self.cursor.is_some() => Some(Mono(0)),
            Step::Put => None,
            Step::Confirm(_) => Some(self.timeout),
            _ => Some(self.requests.deadline().unwrap_or_default().min(self.timeout)),
        }
    }

    /// Does a slice of work.
    pub fn flush(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        earlier: Earlier<'_>,
        out: &mut Vec<Output>,
    ) -> Option<Outcome> {
        let was_pausing = self.is_pausing();
        if self.step != Step::Put
            && replicas.metadata.kept_cuts().cuts.last() != self.newest.as_ref()
        {
            self.outcome = Some(Outcome::Failed("an earlier controller has taken one".into()));
        }
        if self.outcome.is_none() && self.cursor.is_none() && self.requests.first().is_none() {
            self.next_step(replicas, cx, earlier);
        }
        if self.outcome.is_none() {
            self.walk(replicas, cx, earlier);
            self.requests.flush(replicas, cx, self.id.number, out);
        }
        if self.timeout <= cx.now() && !matches!(self.step, Step::Encode | Step::Put) {
            self.time_out(&replicas.metadata, cx, earlier);
        }
        if was_pausing && (self.outcome.is_some() || !self.is_pausing()) {
            let (cut, log) = (self.id.number, LogId::METADATA);
            let resume = CutMessage { cut, serial: 0, log, body: CutBody::Resume };
            out.extend(
                cx.peers.nodes().chain([cx.local.me()]).map(|to| Output::Cut(to, resume.clone())),
            );
        }
        self.outcome.take()
    }

    pub fn on_response(
        &mut self,
        replicas: &Replicas,
        cx: &Context<'_, '_>,
        earlier: Earlier<'_>,
        response: CutMessage,
    ) {
        let Some(place) = self.requests.complete(&response) else { return };
        let (metadata, CutMessage { log, body, .. }) = (&replicas.metadata, response);
        let Some(topic) = metadata.topic_by_id(place.0) else { return };
        self.extend_timeout(cx);
        let (mut position, producers) = match (self.step, body) {
            (Step::Pause, CutBody::Traced { epoch, commits, trace }) => {
                self.coordinators.insert(log, (epoch, commits));
                self.unmarked.extend(trace.unmarked.iter().copied());
                self.index.insert(
                    place,
                    CutEntry { decisions: Some(trace.position), ..CutEntry::default() },
                );
                return self.evidence.add(*trace);
            }
            (Step::Pause, CutBody::Quiet { epoch, commits }) => {
                self.coordinators.insert(log, (epoch, commits));
                return;
            }
            (
                Step::Verify,
                CutBody::Quiet { epoch, commits } | CutBody::Traced { epoch, commits, .. },
            ) if self.coordinators.get(&log) == Some(&(epoch, commits)) => return,
            (Step::Pause | Step::Verify, _) => return self.outcome = Some(Outcome::Overtaken),
            (Step::Upload, CutBody::Unable(cause)) => return self.refused(metadata, place, cause),
            (Step::Upload, body) => return self.upload(metadata, log, place, Some(body)),
            (_, CutBody::Located(position)) => (position, None),
            (_, CutBody::Wrote { position, producers }) => (position, Some(producers)),
            _ => return,
        };
        let old = old_entry(earlier.base, place);
        self.has_changes |= old.is_some_and(|old| old.stale.is_some());
        if *topic.name == *TRANSACTION_TOPIC {
            return;
        }
        if self.frozen.remove(&place) {
            let tiered_end = metadata.manifest(place).map_or(Offset(0), |m| m.end);
            position = frozen(position, tiered_end);
        }
        let is_same =
            |old: &CutEntry| Position { epoch: position.epoch, ..old.position } == position;
        self.has_changes |= !old.is_some_and(is_same);
        if let Some(tail) = self.tails.get_mut(&place) {
            tail.entry.position = position;
            self.evidence.writers.extend(producers.map(|producers| (place, producers)));
        }
    }

    /// A partition cannot be part of the cut.
    fn refused(&mut self, metadata: &Metadata, place: PartitionId, cause: StaleCause) {
        if self.may_lack {
            return self.give_up(metadata, place, cause);
        }
        let name = name_of(metadata, place);
        self.outcome = Some(Outcome::Failed(format!("it would lack {name}, because {cause}")));
    }

    /// The put of its object has completed.
    pub fn on_store(&mut self, result: StoreResult) {
        self.outcome = Some(match result {
            Ok(_) => Outcome::Written(self.writer.header),
            Err(error) => Outcome::Failed(format!("cannot write {}: {error}", self.id.key())),
        });
    }

    /// Goes on without the partitions that have not responded, if it may.
    fn time_out(&mut self, metadata: &Metadata, cx: &Context<'_, '_>, earlier: Earlier<'_>) {
        let silent = self.requests.abandon();
        self.extend_timeout(cx);
        match self.step {
            Step::Probe if self.may_lack => {
                let was_stale = |place: &PartitionId| {
                    old_entry(earlier.base, *place).is_some_and(|old| old.stale.is_some())
                };
                self.has_changes |= !silent.iter().all(was_stale);
                self.unavailable.extend(silent);
            }
            Step::Upload if self.may_lack => {
                silent
                    .into_iter()
                    .for_each(|place| self.give_up(metadata, place, StaleCause::NotUploaded));
            }
            step => {
                let name = silent.first().map(|place| name_of(metadata, *place));
                let name = name.unwrap_or_else(|| "the metadata log".into());
                self.outcome.get_or_insert(Outcome::Failed(match step {
                    Step::Upload => format!("{name} was not uploaded; see the log of its leader"),
                    Step::Pause => format!("{name} is loading, or cannot write a commit's markers"),
                    _ => format!("{name} has no leader"),
                }));
                self.silent = if step == Step::Pause { silent } else { Vec::new() };
            }
        }
    }

    /// Marks a partition as stale. Its entry has the manifest from now on, which keeps those chunks.
    fn give_up(&mut self, metadata: &Metadata, place: PartitionId, cause: StaleCause) {
        let located = self.tails.remove(&place).map(|tail| tail.entry.position);
        // If the local log starts after the manifest, all tiered records were deleted.
        let manifest =
            metadata.manifest(place).filter(|m| located.is_none_or(|at| m.end >= at.start));
        let manifest = manifest.cloned().unwrap_or_default();
        let (epoch, end) = (manifest.epoch, manifest.end);
        let position =
            located.unwrap_or(Position { epoch, start: end, stable: end, end, last_epoch: None });
        let (decided, stale) =
            (metadata.compaction_of(place.0, place.1).point, Some(Stale { cause, taken_ms: None }));
        self.index
            .insert(place, CutEntry { position, manifest, decided, stale, ..CutEntry::default() });
    }

    /// Gives up the deferred tails that the cut could not use. Otherwise every attempt would upload
    /// a whole compacted partition, for as long as another one is unavailable.
    fn drop_stale_tails(&mut self, metadata: &Metadata, base: Option<Base<'_>>) {
        let mut index = self.index.clone();
        index.extend(self.tails.iter().map(|(place, tail)| (*place, tail.entry.clone())));
        self.evidence
            .settle(&mut index, base, &|place| metadata.partition_at(place).map(|p| p.log));
        for place in self.deferred.take().unwrap_or_default() {
            if self.tails.contains_key(&place) && index[&place].stale.is_some() {
                self.give_up(metadata, place, StaleCause::Transactions);
            }
        }
    }

    /// Whether the complete index has anything that the newest cut lacks.
    fn has_news(&self, base: Option<Base<'_>>) -> bool {
        let is_same = |(place, new): (&PartitionId, &CutEntry)| {
            old_entry(base, *place).is_some_and(|old| {
                Position { epoch: new.position.epoch, ..old.position } == new.position
                    && (old.stale, &old.rollbacks, &old.tail)
                        == (new.stale, &new.rollbacks, &new.tail)
            })
        };
        self.is_forced || !self.index.iter().all(is_same)
    }

    fn is_pausing(&self) -> bool {
        matches!(self.step, Step::Pause | Step::Offsets | Step::Ends | Step::Verify)
    }

    fn extend_timeout(&mut self, cx: &Context<'_, '_>) {
        let uploads = if self.step == Step::Upload { UPLOAD_TIMEOUTS } else { 0 };
        let ms = RESPONSE_TIMEOUT_MS + uploads * cx.local.limits.store_timeout_ms;
        self.timeout = cx.now().after_ms(ms);
    }

    fn next_step(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        earlier: Earlier<'_>,
    ) {
        let first_topic;
        (self.step, first_topic) = match self.step {
            Step::Probe if !self.has_changes => return self.outcome = Some(Outcome::Unchanged),
            Step::Probe => (Step::Pause, Some(TRANSACTION_TOPIC)),
            Step::Pause => {
                // Only now do the metadata have every topic of a committed transaction.
                let metadata = replicas.metadata.snapshot(&cx.local.limits);
                self.log_next = replicas.metadata.log_next();
                self.is_forced |= replicas.metadata.end() != self.seen;
                self.taken = (cx.now(), cx.turn.now.wall.0);
                self.writer = Writer::new(self.id, self.taken.1, metadata);
                (Step::Offsets, Some(OFFSETS_TOPIC))
            }
            Step::Offsets => (Step::Ends, Some("")),
            Step::Ends => (Step::Verify, Some(TRANSACTION_TOPIC)),
            Step::Verify => (Step::Upload, Some("")),
            Step::Upload if self.deferred.as_ref().is_some_and(|places| !places.is_empty()) => {
                self.drop_stale_tails(&replicas.metadata, earlier.base);
                (Step::Upload, Some(""))
            }
            Step::Upload => {
                let log_of = |place| replicas.metadata.partition_at(place).map(|p| p.log);
                self.evidence.settle(&mut self.index, earlier.base, &log_of);
                if !self.has_news(earlier.base) {
                    return self.outcome = Some(Outcome::Unchanged);
                }
                let need = replicas.confirm_leadership(cx.peers, LogId::METADATA);
                (need.map_or(Step::Encode, Step::Confirm), None)
            }
            Step::Confirm(need) if replicas.partition(LogId::METADATA).holds(need) => {
                (Step::Encode, None)
            }
            Step::Encode => {
                let Some(body) = self.writer.advance(&self.index) else { return };
                let put = StoreRequest::Put { key: self.id.key(), body };
                replicas.store_tasks.submit(put, Purpose::Cut(CutTask::Object(self.id.number)));
                (Step::Put, None)
            }
            Step::Confirm(_) | Step::Put => return,
        };
        self.cursor = first_topic.map(|name| (name.into(), 0));
        self.extend_timeout(cx);
    }

    /// Visits the next slice of this step's partitions.
    fn walk(&mut self, replicas: &Replicas, cx: &Context<'_, '_>, earlier: Earlier<'_>) {
        let Some((name, first)) = self.cursor.take() else { return };
        let has_one_topic = matches!(self.step, Step::Pause | Step::Offsets | Step::Verify);
        let (metadata, mut left) = (&replicas.metadata, cx.local.limits.scan_items_max);
        for topic in metadata.topics_from(&name).take_while(|t| !has_one_topic || t.name == name) {
            let config = metadata.topic_config(&cx.local.config, &topic.name);
            for index in if topic.name == name { first } else { 0 }..topic.partitions.len() {
                if left == 0 {
                    return self.cursor = Some((topic.name.clone(), index));
                }
                left -= 1;
                self.visit(replicas, cx, earlier, (topic, index), &config);
            }
        }
    }

    fn visit(
        &mut self,
        replicas: &Replicas,
        cx: &Context<'_, '_>,
        earlier: Earlier<'_>,
        (topic, index): (&Topic, usize),
        config: &TopicConfig,
    ) {
        let (metadata, partition) = (&replicas.metadata, &topic.partitions[index]);
        let (log, place) = (partition.log, (topic.id, index as i32));
        let is_covered = config.tiering.is_enabled || config.cleanup_compact || topic.internal();
        let (old, is_unavailable) =
            (old_entry(earlier.base, place), self.unavailable.contains(&place));
        let since = old.and_then(|old| old.decisions).unwrap_or_default();
        match self.step {
            Step::Pause if is_unavailable => {
                let (stale, decisions) = (Some(Stale::default()), Some(since));
                self.index.insert(place, CutEntry { stale, decisions, ..CutEntry::default() });
                self.evidence.is_incomplete = true;
            }
            Step::Probe | Step::Verify if is_unavailable => {}
            Step::Pause | Step::Verify => {
                let (ms, since) = (self.pause_ms, (self.step == Step::Pause).then_some(since));
                let pause = match self.traces {
                    true => CutBody::Trace { ms, since, seen: self.seen },
                    false => CutBody::Pause { ms },
                };
                mutant!(O06, self.requests.add(log, place, pause), ())
            }
            Step::Upload => {
                let was_held_back = old.and_then(|old| old.stale).map(|stale| stale.cause)
                    == Some(StaleCause::Transactions);
                if let Some(deferred) = self.deferred.as_mut().filter(|_| was_held_back) {
                    return deferred.push(place);
                }
                if let Some((tail, old)) = self.tails.get_mut(&place).zip(old) {
                    let is_lost = |chunk: &_| earlier.losses.has(Object::Tail(place, *chunk));
                    tail.reuse(old, cx.local.limits.chunk_bytes_max, is_lost);
                }
                self.upload(metadata, log, place, None);
            }
            _ if !is_covered || log >= self.log_next => {}
            // A restore ends all transactions, so it needs no state of their coordinators.
            Step::Ends if matches!(&*topic.name, OFFSETS_TOPIC | TRANSACTION_TOPIC) => {}
            _ if is_unavailable || self.unmarked.contains(&log) => {
                self.refused(metadata, place, StaleCause::Offline);
            }
            step => {
                if config.tiering.is_enabled && config.tiering.is_copy_disabled {
                    self.frozen.insert(place);
                }
                if step != Step::Probe {
                    self.tails.insert(place, Tail::new(partition.compaction.point));
                }
                let from = old.map(|old| old.position.stable).unwrap_or_default();
                let taken_ms = taken_ms(earlier.base, place).unwrap_or(0);
                let writers =
                    self.evidence.is_incomplete.then_some(CutBody::Writers { from, taken_ms });
                self.requests.add(log, place, writers.unwrap_or(CutBody::Locate));
            }
        }
    }

    /// Asks for the next chunk of a tail, or moves it to the index.
    fn upload(
        &mut self,
        metadata: &Metadata,
        log: LogId,
        place: PartitionId,
        response: Option<CutBody>,
    ) {
        let Some(mut tail) = self.tails.remove(&place) else { return };
        let decided = metadata.compaction_of(place.0, place.1).point;
        let taken = response.map_or(Ok(()), |response| tail.on_response(response, decided));
        match taken.and_then(|()| tail.next(metadata.manifest(place))) {
            Ok(Some(request)) => {
                self.requests.add(log, place, request);
                self.tails.insert(place, tail);
            }
            Ok(None) => _ = self.index.insert(place, tail.entry),
            Err(Spoilt::Compacted) => self.outcome = Some(Outcome::Compacted(place)),
            Err(Spoilt::Diverged) => {
                let what = format!("{} has lost committed records", name_of(metadata, place));
                self.outcome = Some(Outcome::Failed(what));
            }
        }
    }
}

pub(crate) fn name_of(metadata: &Metadata, (id, index): PartitionId) -> String {
    let topic = metadata.topic_by_id(id);
    format!("{}-{index}", topic.map_or_else(|| id.to_string(), |topic| topic.name.to_string()))
}
