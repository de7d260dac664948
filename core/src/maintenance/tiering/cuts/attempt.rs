//! One attempt to take a cut, up to the put of its object.
//!
//! The end offsets are those that a cluster backup reads (`backup/src/cluster/cut.rs`). No
//! transaction commits meanwhile, so a committed one is wholly within them. Those of
//! `__consumer_offsets` come first, so no committed offset is ahead of the records.

use super::Index;
use super::requests::Requests;
use super::tail::{Spoilt, Tail, frozen};
use super::writer::Writer;
use crate::base::Need;
use crate::config::topic::TopicConfig;
use crate::context::Context;
use crate::maintenance::tiering::Output;
use crate::metadata::remote::{CutHeader, CutId, Position};
use crate::metadata::{Metadata, OFFSETS_TOPIC, PartitionId, TRANSACTION_TOPIC, Topic};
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
    step: Step,
    /// The next partition that this step visits.
    cursor: Option<(Arc<str>, usize)>,
    requests: Requests,
    timeout: Mono,
    pause_ms: u64,
    has_changes: bool,
    coordinators: BTreeMap<LogId, CutBody>,
    /// Logs from this one on are newer than the cut's metadata.
    log_next: LogId,
    /// The partitions with `remote.log.copy.disable`.
    frozen: BTreeSet<PartitionId>,
    tails: BTreeMap<PartitionId, Tail>,
    writer: Writer,
    outcome: Option<Outcome>,
}

impl Attempt {
    pub fn new(
        replicas: &Replicas,
        cx: &Context<'_, '_>,
        id: CutId,
        pause_ms: u64,
        last: Option<&Index>,
    ) -> Attempt {
        let metadata = &replicas.metadata;
        Attempt {
            id,
            seen: metadata.end(),
            taken: (cx.now(), cx.turn.now.wall.0),
            index: Index::new(),
            step: Step::Probe,
            cursor: Some(("".into(), 0)),
            requests: Requests::default(),
            timeout: cx.now().after_ms(RESPONSE_TIMEOUT_MS),
            pause_ms,
            // The one record is that which has kept the last cut.
            has_changes: last.is_none() || metadata.end().0 != metadata.kept_cuts().seen.0 + 1,
            coordinators: BTreeMap::new(),
            log_next: LogId(u64::MAX),
            frozen: BTreeSet::new(),
            tails: BTreeMap::new(),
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

    /// Does a slice of work. `last` is the index of the newest kept cut.
    pub fn flush(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        last: Option<&Index>,
        out: &mut Vec<Output>,
    ) -> Option<Outcome> {
        let was_pausing = self.is_pausing();
        if self.outcome.is_none() && self.cursor.is_none() && self.requests.first().is_none() {
            self.next_step(replicas, cx);
        }
        if self.outcome.is_none() {
            self.walk(replicas, cx, last);
            self.requests.flush(replicas, cx, self.id.number, out);
        }
        if self.timeout <= cx.now() && !matches!(self.step, Step::Encode | Step::Put) {
            let name = self.requests.first().map(|place| name_of(&replicas.metadata, place));
            let name = name.unwrap_or_else(|| "the metadata log".into());
            self.outcome.get_or_insert(Outcome::Failed(match self.step {
                Step::Upload => format!("{name} was not uploaded; see the log of its leader"),
                Step::Pause => format!("{name} is loading, or cannot write a commit's markers"),
                _ => format!("{name} has no leader, or one without write access to the store"),
            }));
        }
        if was_pausing && (self.outcome.is_some() || !self.is_pausing()) {
            let (cut, log) = (self.id.number, LogId::METADATA);
            let resume = CutMessage { cut, serial: 0, log, body: CutBody::Resume };
            out.extend(cx.peers.nodes().chain([cx.local.me()]).map(|to| Output::Cut(to, resume)));
        }
        self.outcome.take()
    }

    pub fn on_response(
        &mut self,
        replicas: &Replicas,
        cx: &Context<'_, '_>,
        last: Option<&Index>,
        response: CutMessage,
    ) {
        let Some(place) = self.requests.complete(&response) else { return };
        let (metadata, CutMessage { log, body, .. }) = (&replicas.metadata, response);
        let Some(topic) = metadata.topic_by_id(place.0) else { return };
        self.extend_timeout(cx);
        match (self.step, body) {
            (Step::Pause, _) => _ = self.coordinators.insert(log, body),
            (Step::Verify, _) if self.coordinators.get(&log) == Some(&body) => {}
            (Step::Verify, _) => self.outcome = Some(Outcome::Overtaken),
            (Step::Upload, _) => self.upload(metadata, log, place, Some(body)),
            (_, CutBody::Located(mut position)) if *topic.name != *TRANSACTION_TOPIC => {
                if self.frozen.remove(&place) {
                    let tiered_end = metadata.manifest(place).map_or(Offset(0), |m| m.end);
                    position = frozen(position, tiered_end);
                }
                let known = last.and_then(|last| last.get(&place)).map(|entry| entry.position);
                let is_same = |known| Position { epoch: position.epoch, ..known } == position;
                self.has_changes |= !known.is_some_and(is_same);
                if let Some(tail) = self.tails.get_mut(&place) {
                    tail.entry.position = position;
                }
            }
            _ => {}
        }
    }

    /// The put of its object has completed.
    pub fn on_store(&mut self, result: StoreResult) {
        self.outcome = Some(match result {
            Ok(_) => Outcome::Written(self.writer.header),
            Err(error) => Outcome::Failed(format!("cannot write {}: {error}", self.id.key())),
        });
    }

    fn is_pausing(&self) -> bool {
        matches!(self.step, Step::Pause | Step::Offsets | Step::Ends | Step::Verify)
    }

    fn extend_timeout(&mut self, cx: &Context<'_, '_>) {
        let uploads = if self.step == Step::Upload { UPLOAD_TIMEOUTS } else { 0 };
        let ms = RESPONSE_TIMEOUT_MS + uploads * cx.local.limits.store_timeout_ms;
        self.timeout = cx.now().after_ms(ms);
    }

    fn next_step(&mut self, replicas: &mut Replicas, cx: &mut Context<'_, '_>) {
        let first_topic;
        (self.step, first_topic) = match self.step {
            Step::Probe if !self.has_changes => return self.outcome = Some(Outcome::Unchanged),
            Step::Probe => (Step::Pause, Some(TRANSACTION_TOPIC)),
            Step::Pause => {
                // Only now do the metadata have every topic of a committed transaction.
                let metadata = replicas.metadata.snapshot(&cx.local.limits);
                self.log_next = replicas.metadata.log_next();
                self.taken = (cx.now(), cx.turn.now.wall.0);
                self.writer = Writer::new(self.id, self.taken.1, metadata);
                (Step::Offsets, Some(OFFSETS_TOPIC))
            }
            Step::Offsets => (Step::Ends, Some("")),
            Step::Ends => (Step::Verify, Some(TRANSACTION_TOPIC)),
            Step::Verify => (Step::Upload, Some("")),
            Step::Upload => (
                replicas
                    .confirm_leadership(cx.peers, LogId::METADATA)
                    .map_or(Step::Encode, Step::Confirm),
                None,
            ),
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
    fn walk(&mut self, replicas: &Replicas, cx: &Context<'_, '_>, last: Option<&Index>) {
        let Some((name, first)) = self.cursor.take() else { return };
        let has_one_topic = matches!(self.step, Step::Pause | Step::Offsets | Step::Verify);
        let (metadata, mut left) = (&replicas.metadata, cx.local.limits.scan_items_max);
        for topic in metadata.topics_from(&name).take_while(|t| !has_one_topic || t.name == name) {
            let config = TopicConfig::resolve(metadata, &cx.local.config, &topic.name);
            for index in if topic.name == name { first } else { 0 }..topic.partitions.len() {
                if left == 0 {
                    return self.cursor = Some((topic.name.clone(), index));
                }
                left -= 1;
                self.visit(replicas, cx, last, (topic, index), &config);
            }
        }
    }

    fn visit(
        &mut self,
        replicas: &Replicas,
        cx: &Context<'_, '_>,
        last: Option<&Index>,
        (topic, index): (&Topic, usize),
        config: &TopicConfig,
    ) {
        let (metadata, partition) = (&replicas.metadata, &topic.partitions[index]);
        let (log, place) = (partition.log, (topic.id, index as i32));
        let is_covered = config.tiering.is_enabled || config.cleanup_compact || topic.internal();
        match self.step {
            Step::Pause | Step::Verify => {
                mutant!(
                    O06,
                    self.requests.add(log, place, CutBody::Pause { ms: self.pause_ms }),
                    ()
                )
            }
            Step::Upload => {
                let old = last.and_then(|last| last.get(&place));
                if let Some((tail, old)) = self.tails.get_mut(&place).zip(old) {
                    tail.reuse(old, cx.local.limits.chunk_bytes_max);
                }
                self.upload(metadata, log, place, None);
            }
            _ if !is_covered || log >= self.log_next => {}
            // A restore ends all transactions, so it needs no state of their coordinators.
            Step::Ends if matches!(&*topic.name, OFFSETS_TOPIC | TRANSACTION_TOPIC) => {}
            step => {
                if config.tiering.is_enabled && config.tiering.is_copy_disabled {
                    self.frozen.insert(place);
                }
                if step != Step::Probe {
                    self.tails.insert(place, Tail::new(partition.compaction.point));
                }
                self.requests.add(log, place, CutBody::Locate);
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

pub(super) fn name_of(metadata: &Metadata, (id, index): PartitionId) -> String {
    let topic = metadata.topic_by_id(id);
    format!("{}-{index}", topic.map_or_else(|| id.to_string(), |topic| topic.name.to_string()))
}
