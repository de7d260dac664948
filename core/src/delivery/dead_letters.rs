//! Dead letter queues (KIP-1191).
//!
//! A rejected or exhausted record is first committed as dead, then appended to the queue, and only
//! then archived. So it reaches the queue at least once, through any failover. While the queue is
//! unusable, the record keeps its place in the window.

use super::letters::{Letter, Letters};
use super::partition::{Retry, SharePartition};
use super::reader::{Batches, Demand};
use super::{Common, Output};
use crate::base::Backoff;
use crate::config::share::{QUEUE_ENABLE, ShareConfig};
use crate::config::topic::Compression;
use crate::context::Context;
use crate::replicas::Replicas;
use crate::seam::Fact;
use crate::share::messages::{Message, Tag};
use crate::share::window::Span;
use sordini_btree::BTreeMap;
use sordini_log::segment::OPENED_BYTES_MAX;
use sordini_log::{LogId, Mono, Offset, Room};
use sordini_marks::Mark;
use sordini_mutant::mutant;
use sordini_wire::batch::Record;
use sordini_wire::codec::Codec;

/// The pauses before an append is repeated.
const RETRY: Backoff = Backoff::new(1000, 4000);
/// The pause before an unusable queue is tried again, and between two warnings, ms.
const BLOCKED_MS: u64 = 500;
const WARNING_MS: u64 = 60_000;
/// Records in one append.
const LETTERS_MAX: usize = 500;
/// After so long without a response, the queue counts as unavailable, ms.
const UNAVAILABLE_MS: u64 = 5000;

/// The dead letters of a share partition.
#[derive(Clone, Debug, Default)]
pub(super) enum Progress {
    #[default]
    Idle,
    /// Their records are being read.
    Reading,
    Sending(Box<Request>),
    /// Nothing can be sent before this time.
    Blocked(Mono),
}

/// The letters for some offsets are being appended to a log.
#[derive(Clone, Debug)]
pub(super) struct Request {
    retry: Retry,
    log: LogId,
    spans: Vec<Span>,
    since: Mono,
}

#[derive(Clone, Debug, Default)]
pub(super) struct DeadLetters {
    progress: Progress,
    next_warning: Mono,
}

impl DeadLetters {
    pub fn is_busy(&self) -> bool {
        !matches!(self.progress, Progress::Idle)
    }

    pub fn due(&self) -> Option<Mono> {
        match &self.progress {
            Progress::Idle | Progress::Reading => None,
            Progress::Sending(request) => Some(request.retry.backoff.due()),
            Progress::Blocked(until) => Some(*until),
        }
    }
}

/// The partition of a queue that takes the letters.
struct Queue {
    log: LogId,
    index: usize,
    /// Its largest batch.
    bytes_max: usize,
    compression: Compression,
    /// The in-sync replicas that a write needs.
    isr_min: usize,
}

impl Queue {
    /// Why it does not respond, as far as this node can tell.
    fn obstacle(&self, replicas: &Replicas, cx: &Context<'_, '_>) -> String {
        let Some(leader) = replicas.leader_node(cx.local, self.log) else {
            return "has no leader".into();
        };
        let (is_here, node) = (leader == cx.local.me(), leader.0);
        match replicas.leaders.isr(self.log).map(<[_]>::len) {
            _ if !is_here && !cx.peers.is_reachable(leader) => {
                format!("is led by node {node}, which is unreachable")
            }
            Some(isr) if isr < self.isr_min => {
                format!(
                    "has {isr} in-sync replicas, but min.insync.replicas needs {}",
                    self.isr_min
                )
            }
            _ if is_here && replicas.storage().room() == Room::ReadOnly => {
                "is on this node, whose disk is full".into()
            }
            _ => format!("commits nothing; check the disk of node {node}, and its followers"),
        }
    }
}

impl SharePartition {
    /// Sends the next dead letters, or repeats the last ones.
    pub fn send_dead_letters(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        common: &mut Common,
        config: &ShareConfig,
    ) {
        if self.dead_letters.due().is_some_and(|due| due > cx.now()) {
            return;
        }
        let before = std::mem::take(&mut self.dead_letters.progress);
        if self.window.dead().next().is_none() {
            return;
        }
        let Some(topic) = config.dead_letter_topic.as_ref().filter(|_| mutant!(Q05, true, false))
        else {
            let all: Vec<Span> = self.window.dead().map(|(span, ..)| span).collect();
            return self.window.archive(&all);
        };
        // There may be no fetch to notice that the group was reset or deleted.
        self.refresh(cx.now());
        let queue = match self.find_queue(replicas, cx, common, topic) {
            Ok(queue) => queue,
            Err(why) => {
                self.dead_letters.progress = Progress::Blocked(cx.now().after_ms(BLOCKED_MS));
                return self.warn(replicas, cx, &format!("its dead letter queue {topic:?} {why}"));
            }
        };
        self.dead_letters.progress = match before {
            Progress::Sending(request) if request.log == queue.log => {
                if cx.now().ms_since(request.since) >= UNAVAILABLE_MS {
                    let (index, why) = (queue.index, queue.obstacle(replicas, cx));
                    let why = format!("partition {index} of its dead letter queue {topic:?} {why}");
                    self.warn(replicas, cx, &why);
                }
                Progress::Sending(request)
            }
            _ => self.next_letters(replicas, cx, common, config.copies_records, &queue),
        };
        if let Progress::Sending(request) = &mut self.dead_letters.progress {
            replicas.store.marks().mark(Mark::DeadLettersSent);
            request.retry.send(replicas, cx, common, Some(request.log));
        }
    }

    /// The queue has committed the letters of a request.
    pub fn on_dead_letters_stored(&mut self, common: &mut Common, sequence: i64) {
        if let Progress::Sending(request) = &self.dead_letters.progress
            && request.retry.sequence == sequence
        {
            let spans = &request.spans;
            common.counts.dead_lettered += spans.iter().map(|s| s.end - s.start).sum::<u64>();
            self.window.archive(spans);
            self.dead_letters.progress = Progress::Idle;
        }
    }

    fn find_queue(
        &self,
        replicas: &Replicas,
        cx: &Context<'_, '_>,
        common: &mut Common,
        name: &str,
    ) -> Result<Queue, String> {
        let (metadata, settings) = (&replicas.metadata, &cx.local.config.groups.share);
        if !name.starts_with(&settings.queue_prefix) {
            return Err(format!("does not begin with {:?}", settings.queue_prefix));
        }
        let Some(topic) = metadata.topic(name) else {
            common.output.extend(settings.creates_queues.then(|| Output::CreateQueue(name.into())));
            return Err(match settings.creates_queues {
                true => "is being created".into(),
                false => format!("does not exist; create it with {QUEUE_ENABLE}=true"),
            });
        };
        let config = metadata.topic_config(&cx.local.config, name);
        if !config.is_dead_letter_queue {
            return Err(format!("lacks {QUEUE_ENABLE}=true"));
        }
        if !replicas.metadata.mirrors().is_writable(topic.id) {
            return Err("is read-only, as a mirror's copy or a fenced topic: cut it over".into());
        }
        let index = self.key.partition.1 as usize % topic.partitions.len();
        let bytes_max = replicas.record_bytes_max().min(config.message_bytes_max as usize);
        let partition = &topic.partitions[index];
        let isr_min = partition.replicas.len().min(config.insync_replicas_min as usize);
        Ok(Queue { log: partition.log, index, bytes_max, compression: config.compression, isr_min })
    }

    fn warn(&mut self, replicas: &Replicas, cx: &mut Context<'_, '_>, why: &str) {
        let (now, log) = (cx.now(), replicas.partition(self.key.log));
        if self.dead_letters.next_warning <= now {
            self.dead_letters.next_warning = now.after_ms(WARNING_MS);
            cx.turn.facts.push(Fact::Warning(format!(
                "share group {:?} cannot archive records of {}-{}: {why}",
                &*self.key.group, log.name, log.index
            )));
        }
    }

    /// Builds a batch of letters for the first dead records.
    fn next_letters(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        common: &mut Common,
        copies: bool,
        queue: &Queue,
    ) -> Progress {
        let each = |(span, cause, count): (Span, _, _)| span.map(move |at| (at, cause, count));
        let dead: Vec<_> = self.window.dead().flat_map(each).take(LETTERS_MAX).collect();
        let (group, log) = (self.key.group.clone(), replicas.partition(self.key.log));
        let (topic, partition) = (log.name.clone(), log.index);
        let (compression, bytes_max, now) = (queue.compression, queue.bytes_max, cx.turn.now.wall);
        let format = Letters {
            group: &group,
            topic: &topic,
            partition,
            copies,
            compression,
            bytes_max,
            now,
        };
        let (mut letters, mut bytes, mut source) = (Vec::new(), 0, Source::default());
        for &(offset, cause, count) in &dead {
            if copies && offset >= source.end {
                let wanted = Demand::new((dead.len() - letters.len()) as u64, bytes_max as u64);
                match self.read_source(replicas, cx, common, offset, wanted) {
                    Ok(read) => source = read,
                    Err(progress) if letters.is_empty() => return progress,
                    Err(_) => break,
                }
            }
            let original = source.records.remove(&offset).map(|record| (record, source.codec));
            let letter = Letter { offset, cause, count, original };
            bytes += format.bytes_of(&letter);
            if letters.first().is_some_and(|first| bytes > format.capacity(first)) {
                break;
            }
            letters.push(letter);
        }
        let tag = Tag { window: self.number, sequence: common.next_number(cx.rng) };
        let message = Message::DeadLetters(tag, queue.log, format.build(&mut letters));
        Progress::Sending(Box::new(Request {
            retry: Retry::new(tag.sequence, message, RETRY),
            log: queue.log,
            spans: letters.iter().map(|letter| letter.offset..letter.offset + 1).collect(),
            since: cx.now(),
        }))
    }

    /// The records of the batch that has `offset`; none if they are gone for good.
    fn read_source(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        common: &mut Common,
        offset: u64,
        mut wanted: Demand,
    ) -> Result<Source, Progress> {
        let log = replicas.partition(self.key.log);
        let (until, is_sole_voter) = (log.high_watermark(), log.is_sole_voter());
        let gone = Source { end: offset + 1, ..Source::default() };
        if offset < log.log_start().0 {
            return Ok(gone);
        }
        let later = Progress::Blocked(cx.now().after_ms(BLOCKED_MS));
        if Offset(offset) >= until {
            return Err(later);
        }
        match self.read(replicas, cx, common, Offset(offset)..until, &mut wanted) {
            Batches::Ready(batches) | Batches::Remote(batches, _) => {
                let records = batches[0].records(OPENED_BYTES_MAX).into_iter().flatten().flatten();
                let records = records.map(|record| (record.offset as u64, record)).collect();
                let codec = batches[0].attributes().codec().unwrap_or_default();
                Ok(Source { end: batches[0].next_offset() as u64, codec, records })
            }
            Batches::Later => Err(Progress::Reading),
            Batches::Corrupt if is_sole_voter => Ok(gone),
            Batches::Corrupt | Batches::Unavailable => {
                let why = format!(
                    "offset {offset} cannot be copied to the dead letter queue until it is \
                     repaired, or the object store responds"
                );
                self.warn(replicas, cx, &why);
                Err(later)
            }
        }
    }
}

/// The records of one batch of the source partition.
#[derive(Default)]
struct Source {
    end: u64,
    codec: Codec,
    records: BTreeMap<u64, Record>,
}
