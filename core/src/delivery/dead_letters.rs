//! Dead letter queues (KIP-1191).
//!
//! A rejected or exhausted record is first committed as dead, then appended to the queue, and only
//! then archived. So it reaches the queue at least once, through any failover. While the queue is
//! unusable, the record keeps its place in the window.

use super::partition::{Retry, SharePartition};
use super::reader::Batches;
use super::{Common, Output};
use crate::base::Needs;
use crate::config::share::{QUEUE_ENABLE, ShareConfig};
use crate::config::topic::TopicConfig;
use crate::context::Context;
use crate::replicas::Replicas;
use crate::seam::Fact;
use crate::share::messages::{Message, Tag};
use crate::share::window::{Cause, Span};
use bytes::Bytes;
use sordini_btree::BTreeMap;
use sordini_log::segment::OPENED_BYTES_MAX;
use sordini_log::{LogId, Mono, Offset, Room};
use sordini_marks::Mark;
use sordini_mutant::mutant;
use sordini_wire::batch::{Batch, BatchBuilder, HEADER_SIZE, NewHeader, Record, RecordHeader};
use sordini_wire::codec::Codec;

/// The first and the longest pause before an append is repeated, ms. A repetition may duplicate.
const RETRY_MS: (u64, u64) = (1000, 4000);
/// The pause before an unusable queue is tried again, and between two warnings, ms.
const BLOCKED_MS: u64 = 500;
const WARNING_MS: u64 = 60_000;
/// Records in one append.
const LETTERS_MAX: usize = 500;
/// An upper bound of a letter's size, without the group ID and what is copied.
const LETTER_BYTES: usize = 600;

/// The dead letters of a share partition.
#[derive(Clone, Debug, Default)]
pub(super) enum Progress {
    #[default]
    Idle,
    /// Their records are being read.
    Reading,
    /// These offsets are being appended to this log.
    Sending(Box<Retry>, LogId, Vec<Span>),
    /// Nothing can be sent before this time.
    Blocked(Mono),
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
            Progress::Sending(retry, ..) => Some(retry.at),
            Progress::Blocked(until) => Some(*until),
        }
    }
}

/// The partition of a queue that takes the letters, and its largest batch.
struct Queue {
    log: LogId,
    bytes_max: usize,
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
        let queue = match self.find_queue(replicas, cx, common, topic) {
            Ok(queue) => queue,
            Err(why) => {
                return self.block(replicas, cx, &format!("its dead letter queue {topic:?} {why}"));
            }
        };
        self.dead_letters.progress = match before {
            Progress::Sending(_, log, _) if log == queue.log => before,
            _ => self.next_letters(replicas, cx, common, config.copies_records, &queue),
        };
        if let Progress::Sending(retry, log, _) = &mut self.dead_letters.progress {
            replicas.store.marks().mark(Mark::DeadLettersSent);
            retry.send(replicas, cx, common, Some(*log));
        }
    }

    /// The queue has committed the letters of a request.
    pub fn on_dead_letters_stored(&mut self, common: &mut Common, sequence: i64) {
        if let Progress::Sending(retry, _, spans) = &self.dead_letters.progress
            && retry.sequence == sequence
        {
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
        let config = TopicConfig::resolve(metadata, &cx.local.config, name);
        if !config.is_dead_letter_queue {
            return Err(format!("lacks {QUEUE_ENABLE}=true"));
        }
        let index = self.key.partition.1 as usize % topic.partitions.len();
        let bytes_max = replicas.record_bytes_max().min(config.message_bytes_max as usize);
        Ok(Queue { log: topic.partitions[index].log, bytes_max })
    }

    fn block(&mut self, replicas: &Replicas, cx: &mut Context<'_, '_>, why: &str) {
        let (now, log) = (cx.now(), replicas.partition(self.key.log));
        self.dead_letters.progress = Progress::Blocked(now.after_ms(BLOCKED_MS));
        // There may be no fetch to notice that the group was reset or deleted.
        self.refresh(now);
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
        let (mut batch, mut spans) = (BatchBuilder::new(Codec::None), Vec::new());
        let mut source = Source::default();
        let fixed = LETTER_BYTES + self.key.group.len();
        for (offset, cause, count) in dead {
            if copies && offset >= source.end {
                match self.read_source(replicas, cx, common, offset) {
                    Ok(read) => source = read,
                    Err(progress) if spans.is_empty() => return progress,
                    Err(_) => break,
                }
            }
            let record = source.records.get(&offset);
            let record =
                record.filter(|r| HEADER_SIZE + fixed + copied_bytes(r) <= queue.bytes_max);
            let bytes = fixed + record.map_or(0, copied_bytes);
            if !spans.is_empty() && batch.size() + bytes > queue.bytes_max {
                break;
            }
            let letter = Letter { offset, cause, count, record, copies };
            letter.push(replicas, cx, self, &mut batch);
            spans.push(offset..offset + 1);
        }
        let tag = Tag { window: self.number, sequence: common.next_number(cx.rng) };
        let message = Message::DeadLetters(tag, queue.log, batch.build_batch().into_bytes());
        Progress::Sending(Box::new(Retry::new(tag.sequence, message, RETRY_MS)), queue.log, spans)
    }

    /// The records of the batch that has `offset`; none if they are gone for good.
    fn read_source(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        common: &mut Common,
        offset: u64,
    ) -> Result<Source, Progress> {
        let log = replicas.partition(self.key.log);
        let (until, is_sole_voter) = (log.high_watermark(), log.is_sole_voter());
        let gone = Source { end: offset + 1, records: BTreeMap::new() };
        if offset < log.log_start().0 {
            return Ok(gone);
        }
        let later = Progress::Blocked(cx.now().after_ms(BLOCKED_MS));
        if Offset(offset) >= until {
            return Err(later);
        }
        match self.read(replicas, cx, common, Offset(offset), until) {
            Batches::Ready(batches) | Batches::Remote(batches, _) => {
                let records = batches[0].records(OPENED_BYTES_MAX).into_iter().flatten().flatten();
                let records = records.map(|record| (record.offset as u64, record)).collect();
                Ok(Source { end: batches[0].next_offset() as u64, records })
            }
            Batches::Later => Err(Progress::Reading),
            Batches::Corrupt if is_sole_voter => Ok(gone),
            Batches::Corrupt | Batches::Unavailable => Err(later),
        }
    }
}

/// The records of one batch of the source partition.
#[derive(Default)]
struct Source {
    end: u64,
    records: BTreeMap<u64, Record>,
}

/// An upper bound of the encoded size of what is copied from a record.
fn copied_bytes(record: &Record) -> usize {
    let len = |bytes: &Option<Bytes>| bytes.as_ref().map_or(0, Bytes::len);
    let headers = record.headers().map(|header| header.key.len() + len(&header.value) + 10);
    len(&record.key) + len(&record.value) + headers.sum::<usize>()
}

struct Letter<'a> {
    offset: u64,
    cause: Cause,
    count: i16,
    /// The original, if it is wanted, still exists and fits.
    record: Option<&'a Record>,
    copies: bool,
}

impl Letter<'_> {
    fn push(
        &self,
        replicas: &Replicas,
        cx: &Context<'_, '_>,
        of: &SharePartition,
        batch: &mut BatchBuilder,
    ) {
        let log = replicas.partition(of.key.log);
        let cause = match self.cause {
            Cause::Rejected => "rejected by a consumer",
            Cause::Exhausted => "the delivery count limit was reached",
        };
        let omission = match self.copies && self.record.is_none() {
            true => "; not copied, because the record is gone or exceeds max.message.bytes",
            false => "",
        };
        let context = [
            ("__dlq.errors.topic", log.name.to_string()),
            ("__dlq.errors.partition", log.index.to_string()),
            ("__dlq.errors.offset", self.offset.to_string()),
            ("__dlq.errors.group", of.key.group.to_string()),
            ("__dlq.errors.delivery.count", self.count.to_string()),
            ("__dlq.errors.message", format!("{cause}{omission}")),
        ];
        let original: Vec<RecordHeader> = self.record.iter().flat_map(|r| r.headers()).collect();
        let original = original.iter().map(|header| (&header.key[..], header.value.as_deref()));
        let context = context.iter().map(|(key, value)| (key.as_bytes(), Some(value.as_bytes())));
        let headers: Vec<NewHeader<'_>> = original.chain(context).collect();
        let key = self.record.and_then(|record| record.key.as_deref());
        let value = self.record.and_then(|record| record.value.as_deref());
        batch.push(cx.turn.now.wall.0, key, value, &headers);
    }
}

/// Appends letters to a queue that this node leads. `None` if the sender must try again.
pub(super) fn append(
    replicas: &mut Replicas,
    cx: &Context<'_, '_>,
    log: LogId,
    batch: Bytes,
) -> Option<Needs> {
    let is_open = replicas.partitions.leads(log)
        && replicas.partition(log).config.is_dead_letter_queue
        && !replicas.transfers.has(log)
        && replicas.storage().room() == Room::Free
        && batch.len() <= replicas.storage().batch_bytes_max();
    let batch = Batch::parse(batch).ok().filter(|batch| is_open && batch.check_crc().is_ok())?;
    Some(replicas.append_own(cx.local, cx.turn.now, log, batch))
}
