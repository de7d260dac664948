//! A producer: batches to drawn partitions, up to five in flight.
//!
//! An idempotent one sends again what was not answered, in the order of its sequences. A plain one does so only with
//! `retries`, and may then be the author of duplicates itself; without, what was not answered stays unknown.
//!
//! With `stray`, one in so many batches carries a timestamp that the broker must refuse. An idempotent producer then has a gap in
//! its sequences: what it had in flight behind is refused too (45), must not be accepted, and is sent again with sequences that close
//! the gap once nothing is in flight.
//!
//! With `asides`, one in so many batches is followed, on the same connection, by a question that the broker can answer at once and must not
//! before what it was asked first.
//!
//! With `anew`, an application is started again after about so many batches: once everything that it sent is answered, a process with another
//! producer id goes on.
//!
//! The first record of a batch is the latest. With `header`, its header says otherwise, as those of some libraries do: `none`, no
//! largest timestamp at all (Sarama before 1.45.1); `last`, that of the last record (kafkajs).
//!
//! With `sequence`, the sequences of a new producer id begin there, as those of an application that
//! has run for months; they wrap at 2^31.
//!
//! Without `reconnects`, it judges the responses behind an error, retries one batch of a partition
//! at a time, and refreshes its metadata while batches are in flight, as Java's producer does.
//!
//! Parameters: `sequence` (0), `header` ("honest"), `within` ("30s", after which a broker whose
//! disk hangs answers that time is up), `asides` (0), `anew` (0), `stray` (0), `jitter` ("0ms", how
//! far back timestamps lie), `idempotent` (true), `retries` (true), `in_flight` (5), `records`
//! ("1..4" in a batch), `bytes` ("0..100" in a value), `backlog` (64 batches that wait; beyond it
//! operations are not begun).

use super::{Ask, Asked, ClientContext, Load, Outcome, RECONNECTS, Row, wire};
use crate::chance::Chance;
use crate::failure::Failure;
use crate::heap::MS;
use crate::ledger::{Part, Place, RecordId};
use crate::scenario::{BadInput, Params, keys};
use bytes::Bytes;
use sordini_wire::batch::{BatchBuilder, HEADER_SIZE, NO_TIMESTAMP};
use sordini_wire::codec::Codec;
use sordini_wire::message::Message;
use sordini_wire::message::api_versions::{ApiVersionsRequest, ApiVersionsResponse};
use sordini_wire::message::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};
use sordini_wire::primitive::{Reader, Str, Uuid};
use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;
use toml::Table;

/// After so many timeouts a client gives up a short `within`.
const SHORT_TIMEOUTS_MAX: u32 = 50;

/// Its row.
pub const ROW: Row = Row {
    name: "produce",
    about: "a producer, idempotent or plain, with pipelining and retries; acks=all",
    parameters: &[
        ("idempotent", "true", "enable.idempotence"),
        ("retries", "true", "retry a batch whose outcome is unknown"),
        ("in_flight", "5", "max.in.flight.requests.per.connection"),
        ("backlog", "64", "maximum number of queued batches"),
        ("records", "\"1..4\"", "records per batch"),
        ("bytes", "\"0..100\"", "bytes per value"),
        ("within", "\"30s\"", "timeout of the Produce request"),
        ("sequence", "0", "first sequence number"),
        ("jitter", "\"0ms\"", "maximum age of record timestamps"),
        ("header", "\"honest\"", "max timestamp in the batch header: honest, none or last"),
        ("stray", "0", "give one in N batches an invalid timestamp"),
        ("asides", "0", "pipeline another request after one in N batches"),
        ("anew", "0", "get a new producer ID after about N batches"),
        RECONNECTS,
    ],
    make,
    draw: |chance| draw(chance).to_string(),
};

/// How many partitions of a topic a producer writes to.
const PARTITIONS_MAX: usize = 16;

#[derive(Clone, Debug)]
struct Produce {
    idempotent: bool,
    retries: bool,
    in_flight_max: usize,
    backlog_max: usize,
    records: Range<u64>,
    value_bytes: Range<u64>,
    stray: u64,
    jitter_ms: u64,
    header: Header,
    asides: u64,
    within_ms: i32,
    /// Responses with REQUEST_TIMED_OUT so far.
    timeouts: u32,
    /// Whether a question is to be asked next.
    aside: bool,
    anew: u64,
    /// Whether another process goes on once everything that was sent is answered.
    leaving: bool,
    producer: Option<(i64, i16)>,
    /// Whether a producer id was asked for.
    asking: bool,
    /// Batches without an answer, in order; the first `in_flight` are sent over this connection.
    batches: VecDeque<Batch>,
    in_flight: usize,
    /// Refused for the gap in front of them, to be sent again when nothing is in flight.
    held: Vec<Batch>,
    sequences: [i32; PARTITIONS_MAX],
    /// Where they begin.
    sequence: i32,
    /// Where something was acknowledged under this producer id. Elsewhere a broker takes any first sequence, as Kafka does,
    /// and would not notice a gap.
    known: [bool; PARTITIONS_MAX],
    /// Where nothing was acknowledged yet, what was in flight behind a batch that did not arrive whole was taken as the first: only
    /// another producer id helps.
    overtaken: bool,
    keeps_connections: bool,
    /// Where a batch has failed whose successors are still in flight.
    failed: [bool; PARTITIONS_MAX],
    topic_name: Str,
    /// Memory for values.
    value: Vec<u8>,
}

/// What the header of a batch says of its largest timestamp.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Header {
    Honest,
    None,
    Last,
}

const HEADERS: [(&str, Header); 3] =
    [("honest", Header::Honest), ("none", Header::None), ("last", Header::Last)];

#[derive(Clone, Debug)]
struct Batch {
    part: Part,
    first: RecordId,
    sequence: i32,
    codec: Codec,
    wall_ms: i64,
    /// Lengths of the values beyond their numbers.
    lens: Vec<u16>,
    /// As it was sent first.
    bytes: Option<Bytes>,
    /// Whether it was sent before and not answered: that copy may arrive yet, and meet other settings or another clock.
    doubtful: bool,
    /// In flight with a sequence behind a gap: must be refused.
    stale: bool,
    sends: u32,
    /// Whether it was first sent before its partition had acknowledged anything of its producer ID.
    is_early: bool,
    /// Whether it was last sent behind another batch of its partition.
    is_behind: bool,
    /// The leader that it was last sent to, once that is looked up.
    leader: Option<u32>,
    /// Whether a later batch may have gone to another broker in a way that real clients avoid.
    is_misrouted: bool,
    /// Whether a later batch was accepted at sequence 0. Real producers begin there, so no broker
    /// can tell that it has predecessors.
    precedes_wrap: bool,
}

/// What a record of this load has besides the rest of its value: its number, lengths and times. Far more than there is, so that the
/// few bytes are in it by which a codec makes longer what cannot be compressed.
const RECORD_BYTES_MORE: i64 = 64;

impl Batch {
    /// The time of its record `n`, ms.
    fn time(&self, n: usize) -> i64 {
        self.wall_ms - n as i64
    }

    /// The longest that it can be in any codec.
    fn bytes_max(&self) -> i64 {
        let record = |len: &u16| i64::from(*len) + RECORD_BYTES_MORE;
        HEADER_SIZE as i64 + self.lens.iter().map(record).sum::<i64>()
    }
}

/// The sequence number that comes so many records after another, or before it.
fn later(sequence: i32, records: i32) -> i32 {
    sequence.wrapping_add(records) & i32::MAX
}

fn make(params: &mut Params<'_>) -> Result<Arc<dyn Load>, BadInput> {
    let idempotent = params.flag("idempotent")?.unwrap_or(true);
    let sequence = params.number("sequence", 0..1 << 31)?.unwrap_or(0) as i32;
    Ok(Arc::new(Produce {
        idempotent,
        retries: params.flag("retries")?.unwrap_or(true),
        in_flight_max: params.number("in_flight", 1..6)?.unwrap_or(5) as usize,
        backlog_max: params.number("backlog", 1..10_000)?.unwrap_or(64) as usize,
        records: params.count_range("records")?.unwrap_or(1..4),
        value_bytes: params.count_range("bytes")?.unwrap_or(0..100),
        stray: params.number("stray", 0..1 << 20)?.unwrap_or(0),
        jitter_ms: params.time("jitter")?.unwrap_or(0) / MS,
        header: {
            let names = HEADERS.map(|(name, _)| name);
            HEADERS[params.choice("header", &names)?.unwrap_or(0)].1
        },
        asides: params.number("asides", 0..1 << 20)?.unwrap_or(0),
        within_ms: params.time("within")?.map_or(wire::PRODUCE_MS, |time| (time / MS) as i32),
        timeouts: 0,
        aside: false,
        anew: params.number("anew", 0..1 << 20)?.unwrap_or(0),
        leaving: false,
        producer: None,
        asking: false,
        batches: VecDeque::new(),
        in_flight: 0,
        held: Vec::new(),
        sequences: [sequence; PARTITIONS_MAX],
        sequence,
        known: [false; PARTITIONS_MAX],
        overtaken: false,
        keeps_connections: super::keeps_connections(params)?,
        failed: [false; PARTITIONS_MAX],
        topic_name: Str::EMPTY,
        value: Vec::new(),
    }))
}

fn draw(chance: &mut Chance) -> Table {
    let idempotent = chance.odds(3, 4);
    keys!(
        idempotent = idempotent,
        retries = idempotent || chance.odds(1, 2),
        in_flight = chance.pick(&[1, 2, 5, 5]),
        records = chance.pick(&["1..2", "1..4", "1..4", "1..20"]),
        bytes = chance.pick(&["0..50", "0..100", "0..2000", "900..1100"]),
        stray = if chance.odds(1, 4) { *chance.pick(&[5, 30]) } else { 0 },
        jitter = chance.pick(&["0ms", "0ms", "100ms", "20s"]),
        header = HEADERS[chance.index(HEADERS.len())].0,
        asides = chance.pick(&[0, 0, 3]),
        within = chance.pick(&["30s", "30s", "100ms"]),
        anew = chance.pick(&[0, 0, 0, 3, 30]),
        sequence = chance.pick(&[0, 0, (1 << 15) - 5, i32::MAX - 5, i32::MAX - 100]),
        reconnects = chance.odds(1, 2)
    )
}

impl Load for Produce {
    fn fork(&self) -> Box<dyn Load> {
        Box::new(self.clone())
    }

    fn sample(&mut self, ctx: &mut ClientContext<'_>) {
        if self.batches.len() >= self.backlog_max {
            return;
        }
        let topic = &ctx.ledger.topics[usize::from(ctx.topic.0)];
        let partitions = (topic.partitions as usize).min(PARTITIONS_MAX);
        if *self.topic_name != *topic.name {
            self.topic_name = Str::from(topic.name.as_str());
        }
        let partition = ctx.chance.index(partitions);
        let part = Part { topic: ctx.topic, partition: partition as i32 };
        let codec = *ctx.chance.pick(&CODECS);
        let count = ctx.chance.within(self.records.clone()).max(1);
        let lens = (0..count).map(|_| ctx.chance.within(self.value_bytes.clone()) as u16);
        let lens: Vec<u16> = lens.collect();
        let ids: Vec<RecordId> =
            lens.iter().map(|_| ctx.ledger.send(ctx.client, part, self.idempotent)).collect();
        ctx.ledger.tally.begun += 1;
        self.leaving |= self.idempotent && self.anew > 0 && ctx.chance.odds(1, self.anew);
        let sequence = self.sequences[partition];
        self.sequences[partition] = later(sequence, count as i32);
        let wall_ms = match self.stray {
            0 => ctx.wall_ms - ctx.chance.below(self.jitter_ms + 1) as i64,
            n if ctx.chance.odds(1, n) && self.known[partition] => ctx.wall_ms + STRAY_MS,
            _ => ctx.wall_ms - ctx.chance.below(self.jitter_ms + 1) as i64,
        };
        let first = ids[0];
        let batch = Batch {
            part,
            first,
            sequence,
            codec,
            wall_ms,
            lens,
            bytes: None,
            doubtful: false,
            stale: false,
            sends: 0,
            is_early: false,
            is_behind: false,
            leader: None,
            is_misrouted: false,
            precedes_wrap: false,
        };
        for (n, id) in ids.iter().enumerate() {
            ctx.ledger.date(*id, batch.time(n), ctx.wall_ms);
        }
        self.batches.push_back(batch);
    }

    fn send(&mut self, ctx: &mut ClientContext<'_>) -> Option<Ask> {
        self.note_routes(ctx);
        if self.leaving && self.is_answered() {
            self.leaving = false;
            self.begin_anew(ctx, 0, self.sequence);
        }
        if self.idempotent && self.producer.is_none() {
            return (!std::mem::replace(&mut self.asking, true)).then(|| ask_producer_id(ctx));
        }
        if std::mem::take(&mut self.aside) {
            let version = *ctx.chance.pick(&[0, 3, 4]);
            let (name, library) = (Str::of("sim"), Str::of("1"));
            let request = ApiVersionsRequest {
                client_software_name: name,
                client_software_version: library,
                ..Default::default()
            };
            return Some(ctx.ask(&request, version, 0));
        }
        if self.in_flight == 0 {
            self.held.drain(..).rev().for_each(|batch| self.batches.push_front(batch));
        }
        let mut waiting = self.batches.iter().skip(self.in_flight);
        let leaves = self.leaving && waiting.all(|batch| batch.bytes.is_none());
        if self.in_flight >= self.in_flight_max || self.is_draining() || leaves {
            return None;
        }
        let (producer, idempotent, header) = (self.producer, self.idempotent, self.header);
        let part = self.batches.get(self.in_flight)?.part;
        let ahead = self.batches.iter().take(self.in_flight).filter(|batch| batch.part == part);
        let (sends_ahead, is_known) =
            (ahead.map(|batch| batch.sends).max(), self.known[part.partition as usize]);
        if self.keeps_connections
            && idempotent
            && let Some(sends) = sends_ahead
        {
            if sends > 1 {
                return None;
            }
            if ctx.ledger.is_cluster && ctx.chance.odds(1, if is_known { 20 } else { 2 }) {
                ctx.routes.invalidate();
            }
        }
        let batch = &mut self.batches[self.in_flight];
        batch.sends += 1;
        (batch.is_behind, batch.leader) = (sends_ahead.is_some(), None);
        let value = &mut self.value;
        if let Some(bytes) = &batch.bytes {
            ctx.ledger.weigh(batch.first, bytes.len());
        } else {
            let mut builder = BatchBuilder::new(batch.codec);
            if let Some((id, epoch)) = producer.filter(|_| idempotent) {
                builder = builder.producer(id, epoch, batch.sequence);
            }
            for (n, len) in batch.lens.iter().enumerate() {
                value.clear();
                RecordId(batch.first.0 + n as u64).value(usize::from(*len), value);
                builder.push(batch.time(n), None, Some(value), &[]);
            }
            let mut bytes = builder.build();
            let count = batch.lens.len();
            let header_ms = match header {
                Header::Honest => None,
                Header::None => Some(NO_TIMESTAMP),
                Header::Last => Some(batch.time(count - 1)).filter(|_| count > 1),
            };
            if let Some(told) = header_ms {
                bytes = wire::headed(&bytes, told);
            }
            ctx.ledger.head(batch.first, count, header_ms);
            ctx.ledger.weigh(batch.first, bytes.len());
            ctx.ledger.weigh_opened(batch.first, batch.bytes_max());
            (batch.bytes, batch.is_early) = (Some(bytes), !is_known);
        }
        let bytes = batch.bytes.as_ref().expect("made above");
        let (name, partition) = (self.topic_name.clone(), batch.part.partition);
        let mut request = wire::produce(name, Uuid::ZERO, partition, bytes.clone());
        // Without idempotence each retry adds to the queue that made it time out, for ever.
        request.timeout_ms = match self.timeouts < SHORT_TIMEOUTS_MAX {
            true => self.within_ms,
            false => self.within_ms.max(wire::PRODUCE_MS),
        };
        self.in_flight += 1;
        self.aside = self.asides > 0 && ctx.chance.odds(1, self.asides);
        let version = *ctx.chance.pick(&[3, 7, 9, 12]);
        Some(ctx.ask(&request, version, 0))
    }

    fn classify(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        answer: &mut Reader,
    ) -> Result<Outcome, Failure> {
        match asked.key {
            InitProducerIdRequest::API_KEY => self.classify_producer_id(ctx, asked, answer),
            ApiVersionsRequest::API_KEY => {
                let answer: ApiVersionsResponse = wire::decoded(answer, asked.version)?;
                match answer.error_code {
                    0 => Ok(Outcome::Step),
                    code => Err(Failure::new("legal_answers", format!("ApiVersions: {code}"))),
                }
            }
            _ => self.classify_produced(ctx, asked, answer),
        }
    }

    fn lost(&mut self, ctx: &mut ClientContext<'_>) {
        (self.asking, self.aside) = (false, false);
        ctx.ledger.tally.unknown += self.in_flight as u64;
        for batch in self.batches.iter_mut().take(self.in_flight) {
            batch.doubtful = true;
        }
        if !self.retries {
            self.batches.drain(..self.in_flight);
        }
        let gap = self.batches.iter().any(|batch| batch.stale);
        let astray = std::mem::take(&mut self.overtaken) || gap;
        let sent = self.held.len() + self.in_flight;
        self.held.drain(..).rev().for_each(|batch| self.batches.push_front(batch));
        if astray {
            // A new leader has any other first sequence retried, which makes its batch doubtful.
            self.begin_anew(ctx, sent, if ctx.ledger.is_cluster { 0 } else { self.sequence });
        }
        (self.in_flight, self.failed) = (0, [false; PARTITIONS_MAX]);
    }

    fn keeps_connections(&self) -> bool {
        self.keeps_connections
    }

    /// It keeps its ID and its sequences, of which a copy knows nothing.
    fn change_cluster(&mut self) -> bool {
        self.known = [false; PARTITIONS_MAX];
        true
    }

    fn is_finished(&self) -> bool {
        self.batches.is_empty() && self.held.is_empty()
    }
}

impl Produce {
    fn classify_producer_id(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        answer: &mut Reader,
    ) -> Result<Outcome, Failure> {
        self.asking = false;
        let answer: InitProducerIdResponse = wire::decoded(answer, asked.version)?;
        if answer.error_code != 0 {
            return Ok(Outcome::Unknown(answer.error_code));
        }
        ctx.ledger.producer(ctx.topic, answer.producer_id, ctx.client)?;
        self.producer = Some((answer.producer_id, answer.producer_epoch));
        Ok(Outcome::Step)
    }

    fn classify_produced(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        answer: &mut Reader,
    ) -> Result<Outcome, Failure> {
        let answer = wire::produced(answer, asked.version)?;
        self.timeouts += u32::from(answer.error_code == 7);
        let batch = self.batches.front().expect("answers come in order");
        // Its predecessor has failed, or has gone to a broker that was elected later.
        let may_leave_gap = self.failed[batch.part.partition as usize]
            || self.keeps_connections
                && batch.is_behind
                && ctx.ledger.causes.failover_at >= asked.at;
        let is_first = self.keeps_connections && batch.is_early;
        // What was acknowledged before it was durable may be gone, and with it what is known of the producer.
        let forgotten = (batch.stale || answer.error_code == 45)
            && (ctx.ledger.may_have_lost(ctx.client, batch.part)
                || ctx.ledger.may_have_expired_producers(ctx.now));
        let known = self.known[batch.part.partition as usize] && !forgotten;
        if batch.stale && answer.error_code == 0 && !known {
            // The gap was at the very beginning (a broker's clock had gone back), where any first sequence will do.
            return Ok(Outcome::Unknown(0));
        }
        if batch.stale && answer.error_code == 0 {
            let (part, first, sequence) = (batch.part, batch.first, batch.sequence);
            let what =
                format!("{first:?} was accepted in {part:?} after a gap at sequence {sequence}");
            return Err(Failure::new("idempotence", what));
        }
        let sent = ctx.ledger.of(batch.first).expect("its own record");
        let (topic, bytes) = (batch.part.topic, i64::from(sent.bytes));
        let within = (sent.sent_ms, ctx.wall_ms);
        let may_take = ctx.ledger.may_take(topic, bytes, within);
        let may_refuse = ctx.ledger.may_refuse(topic, answer.error_code, bytes, within)
            || answer.error_code == 10 && ctx.ledger.may_outgrow(topic, batch.bytes_max(), within);
        let ids = (0..batch.lens.len() as u64).map(|n| RecordId(batch.first.0 + n));
        let outcome = match answer.error_code {
            0 if answer.index == batch.part.partition && answer.base_offset >= 0 && may_take => {
                ids.zip(answer.base_offset..).for_each(|(id, at)| ctx.ack(asked, id, at));
                let place = Place { part: batch.part, offset: answer.base_offset };
                ctx.ledger.require_copies(place, within);
                let (count, append_ms) = (batch.lens.len() as u64, answer.log_append_time_ms);
                ctx.ledger.stamped(batch.first, count, append_ms, ctx.wall_ms)?;
                self.known[batch.part.partition as usize] = true;
                if batch.sequence == 0 && batch.is_early {
                    let earlier = self.held.iter_mut().filter(|held| held.part == batch.part);
                    earlier.for_each(|held| held.precedes_wrap = true);
                }
                Outcome::Success
            }
            // Behind a gap, as it had to be.
            45 if batch.stale => {
                let mut batch = self.batches.pop_front().expect("looked at above");
                batch.stale = false;
                self.held.push(batch);
                self.in_flight -= 1;
                return Ok(Outcome::Step);
            }
            45 if self.idempotent && may_leave_gap => return Ok(self.retry_later(ctx, 45)),
            // What was in flight came first; or what a batch that is damaged or gone said of its producer's sequences is gone with it. A
            // new producer id is needed.
            45 if self.idempotent && (!known || is_first || ctx.ledger.has_damage(batch.part)) => {
                let Some(cause) = self.gap_cause(ctx, batch, forgotten) else {
                    let what = format!("{:?} was overtaken without a cause", batch.first);
                    return Err(Failure::new("idempotence", what));
                };
                ctx.ledger.tolerates(cause, true);
                self.overtaken = true;
                return Ok(self.retry_later(ctx, 45));
            }
            // Damaged on its way, not leader, timed out, storage error: trying again is harmless to who may try again.
            code @ (2 | 6 | 7 | 56) => return Ok(self.retry_later(ctx, code)),
            code if ctx.is_retriable(asked, code) => return Ok(self.retry_later(ctx, code)),
            // Too large, bad timestamp, bad record, or the topic is not there: never appended.
            code @ (3 | 10 | 32 | 87) if may_refuse => {
                // What refuses this copy says nothing of an earlier one: not even a stray timestamp matters to a topic that
                // dates records itself by the time that one arrives.
                if !batch.doubtful {
                    ids.for_each(|id| ctx.ledger.refuse(id));
                } else if self.idempotent {
                    // The sequence may or may not have a gap there: only another producer id is sure.
                    ids.for_each(|id| ctx.ledger.may_repeat(id));
                    self.take_failed();
                    self.overtaken = true;
                    return Ok(Outcome::Unknown(code));
                }
                Outcome::Refused(code)
            }
            code => {
                let (client, first) = (ctx.client, batch.first);
                let what = format!(
                    "client {client} got {code} for {first:?}, {bytes} bytes, in {:?}: {answer:?}",
                    batch.part
                );
                return Err(Failure::new("legal_answers", what));
            }
        };
        let batch = self.batches.pop_front().expect("looked at above");
        self.in_flight -= 1;
        let known = self.known[batch.part.partition as usize];
        if self.idempotent && known && matches!(outcome, Outcome::Refused(_)) {
            self.close_gap(&batch);
        }
        Ok(outcome)
    }

    /// Takes the oldest batch in flight. What follows it may or may not be behind a gap.
    fn take_failed(&mut self) -> Batch {
        self.batches.iter_mut().take(self.in_flight).for_each(|batch| batch.doubtful = true);
        let batch = self.batches.pop_front().expect("it has a response");
        self.in_flight -= 1;
        self.failed[batch.part.partition as usize] = true;
        batch
    }

    /// The oldest batch in flight has got a retriable error.
    fn retry_later(&mut self, ctx: &mut ClientContext<'_>, code: i16) -> Outcome {
        if self.keeps_connections {
            let batch = self.take_failed();
            ctx.ledger.tally.unknown += 1;
            self.overtaken |= batch.stale;
            self.held.extend(self.retries.then_some(batch));
        }
        Outcome::Unknown(code)
    }

    /// Real clients send nothing without a leader, and no retry before the batches ahead of it have
    /// their responses. This one does the former, and with `reconnects` also the latter.
    fn note_routes(&mut self, ctx: &ClientContext<'_>) {
        let in_flight = if ctx.ledger.is_cluster { self.in_flight } else { 0 };
        for batch in self.batches.iter_mut().take(in_flight).filter(|batch| batch.is_early) {
            let leader = ctx.routes.last_leader(&self.topic_name, batch.part.partition);
            batch.leader = batch.leader.or(leader);
            batch.is_misrouted |=
                leader.is_none() || !self.keeps_connections && batch.leader != leader;
        }
    }

    /// Why a partition may have taken a later batch as its producer's first.
    fn gap_cause(
        &self,
        ctx: &ClientContext<'_>,
        batch: &Batch,
        is_forgotten: bool,
    ) -> Option<&'static str> {
        let (ledger, topic) = (&*ctx.ledger, batch.part.topic);
        let sent = ledger.of(batch.first).expect("its own record");
        let within = (sent.sent_ms, ctx.wall_ms);
        let is_set =
            |key| ledger.configs.within((topic, key), within.0, within.1).any(|v| v.is_some());
        let may_be_rejected = [10, 87]
            .into_iter()
            .any(|code| ledger.may_refuse(topic, code, sent.bytes.into(), within))
            || ledger.may_outgrow(topic, batch.bytes_max(), within)
            || is_set("message.timestamp.before.max.ms")
            || ledger.ahead_ms + ledger.behind_ms > 0;
        if is_forgotten || ledger.has_damage(batch.part) {
            Some("a sequence gap after the loss or expiry of a producer's state")
        } else if ledger.causes.flipped.iter().any(|(client, _)| *client == ctx.client) {
            Some("a first batch that was overtaken after a bit flip")
        } else if !self.retries {
            Some("a sequence gap after a batch that was not retried")
        } else if batch.precedes_wrap {
            Some("a first batch that was overtaken by one at sequence 0")
        } else if batch.is_misrouted {
            Some("a first batch that was overtaken on another route")
        } else {
            (batch.doubtful && may_be_rejected)
                .then_some("a first batch that was overtaken after a rejection that was lost")
        }
    }

    /// A batch will never be there: those behind it move up.
    fn close_gap(&mut self, gone: &Batch) {
        let count = gone.lens.len() as i32;
        let next = &mut self.sequences[gone.part.partition as usize];
        *next = later(*next, -count);
        for (n, batch) in self.batches.iter_mut().enumerate() {
            if batch.part == gone.part {
                batch.sequence = later(batch.sequence, -count);
                batch.stale = n < self.in_flight;
                batch.bytes = None;
            }
        }
    }

    /// Whether nothing was sent that has no answer.
    fn is_answered(&self) -> bool {
        self.in_flight == 0
            && self.held.is_empty()
            && self.batches.iter().all(|batch| batch.bytes.is_none())
    }

    /// Whether nothing may be sent until everything in flight is answered.
    fn is_draining(&self) -> bool {
        !self.held.is_empty() || self.batches.iter().take(self.in_flight).any(|b| b.stale)
    }

    /// The connection broke while sequences with a gap were in flight: what of them arrives when, nobody knows. So a new producer id
    /// is asked for, and what was sent before and is sent again may be there twice.
    fn begin_anew(&mut self, ctx: &mut ClientContext<'_>, sent: usize, sequence: i32) {
        self.producer = None;
        (self.sequences, self.known) = ([sequence; PARTITIONS_MAX], [false; PARTITIONS_MAX]);
        for (n, batch) in self.batches.iter_mut().enumerate() {
            if n < sent || batch.bytes.is_some() {
                let ids = (0..batch.lens.len() as u64).map(|n| RecordId(batch.first.0 + n));
                ids.for_each(|id| ctx.ledger.may_repeat(id));
            }
            if batch.wall_ms > ctx.wall_ms {
                batch.wall_ms = ctx.wall_ms;
                for n in 0..batch.lens.len() {
                    let id = RecordId(batch.first.0 + n as u64);
                    ctx.ledger.date(id, batch.time(n), ctx.wall_ms);
                }
            }
            let next = &mut self.sequences[batch.part.partition as usize];
            batch.sequence = *next;
            *next = later(*next, batch.lens.len() as i32);
            (batch.stale, batch.is_misrouted, batch.bytes) = (false, false, None);
            batch.precedes_wrap = false;
        }
    }
}

/// How far ahead a stray timestamp is: beyond `message.timestamp.after.max.ms`, whatever a broker's clock shows. A topic that dates
/// records itself takes it all the same.
const STRAY_MS: i64 = 1000 * 24 * 3_600_000;

/// Codecs of batches: most are not compressed, as most clients are configured.
const CODECS: [Codec; 8] = [
    Codec::None,
    Codec::None,
    Codec::None,
    Codec::None,
    Codec::None,
    Codec::None,
    Codec::None,
    Codec::Lz4,
];

fn ask_producer_id(ctx: &mut ClientContext<'_>) -> Ask {
    let version = *ctx.chance.pick(&[0, 2, 4]);
    ctx.ask(&wire::producer_id(), version, 0)
}
