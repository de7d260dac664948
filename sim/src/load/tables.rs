//! A client that keeps a table in a compacted topic: few keys, written again and again, or deleted.
//!
//! Every second operation or so is a transaction that writes some of its keys and is committed,
//! aborted or left behind. The others read the log from its start, as a consumer of committed
//! records does that builds the table anew. What it comes to goes into the ledger, beside what it
//! should be. Clients of a load write to the same partition, each to keys of its own.
//!
//! Each client also has idempotent producers that overwrite one shared key and go quiet, so that
//! compaction removes their last batches. Later they continue, or retry one of those batches.
//!
//! Parameters: `keys` (5), `expires` ("1s", after which the broker aborts), `tombstones` ("2s", for
//! which they stay), `segment` ("100ms"), `idempotent` (0, percent of the operations),
//! `fetch_bytes` (10000), `by_record` (0, percent of the fetches after which the reader continues
//! behind the last record instead of the last batch, as kafkajs does). With `retention`,
//! `retention_bytes` or `trims`, old records are deleted too ([`Limits`]).

mod limits;

pub use limits::Limits;

use super::committed::committed_records;
use super::tenure::Tenure;
use super::transactional::is_shut_out;
use super::{Ask, Asked, ClientContext, Load, Outcome, Row, wire};
use crate::chance::Chance;
use crate::failure::Failure;
use crate::heap::{MS, Nanos, SECOND};
use crate::ledger::census::CommittedRecord;
use crate::ledger::groups::TRANSACTIONS;
use crate::ledger::tables::{Deletions, KeyRead, Keys, Value};
use crate::scenario::{BadInput, Params, keys};
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_wire::batch::{BatchBuilder, split};
use sordini_wire::codec::Codec;
use sordini_wire::message::Message;
use sordini_wire::message::create_topics::{
    CreatableTopicConfig, CreateTopicsRequest, CreateTopicsResponse,
};
use sordini_wire::message::delete_records::DeleteRecordsRequest;
use sordini_wire::message::end_txn::{EndTxnRequest, EndTxnResponse};
use sordini_wire::message::fetch::{FetchRequest, FetchResponse, PartitionData};
use sordini_wire::message::find_coordinator::{FindCoordinatorRequest, FindCoordinatorResponse};
use sordini_wire::message::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};
use sordini_wire::message::list_offsets::ListOffsetsRequest;
use sordini_wire::message::produce::ProduceRequest;
use sordini_wire::primitive::{Reader, Records, Str, Uuid};
use std::ops::Range;
use std::sync::Arc;

/// Its row.
pub const ROW: Row = Row {
    name: "tables",
    about: "writes a few keys of a compacted topic in transactions, and reads them back",
    parameters: &[
        ("keys", "5", "number of distinct keys"),
        ("expires", "\"1s\"", "transaction timeout"),
        ("tombstones", "\"2s\"", "delete.retention.ms"),
        ("segment", "\"100ms\"", "segment.ms"),
        ("idempotent", "0", "percentage of writes outside transactions"),
        (
            "by_record",
            "0",
            "percentage of fetches that resume after the last record instead of the last \
             batch",
        ),
        ("fetch_bytes", "10000", "maximum bytes per fetch"),
        ("retention", "", "retention.ms, with cleanup.policy=compact,delete"),
        ("retention_bytes", "", "retention.bytes, with cleanup.policy=compact,delete"),
        ("trims", "0", "percentage of operations that are DeleteRecords"),
    ],
    make,
    draw: |chance| draw(chance).to_string(),
};

/// What the client does.
#[derive(Clone, Debug)]
enum Work {
    /// A transaction.
    Write {
        /// Its batches: keys and their new values.
        batches: Vec<Vec<(u8, Value)>>,
        /// How many of them were sent.
        sent: usize,
        /// How it is to end; with none it is left behind.
        wish: Option<bool>,
    },
    /// The log is read from its start.
    Read { floor: i64, until: Option<i64>, begun: Nanos, found: BTreeMap<u8, Value> },
    /// The log start offset is looked up, for a read.
    Locate,
    /// Old records are deleted.
    Trim,
    /// An idempotent producer sends this sequence number until it is acknowledged.
    Idempotent { producer: usize, sequence: usize },
}

/// A producer without transactions. Each of its batches has one record.
#[derive(Clone, Debug, Default)]
struct Idempotent {
    id: Option<(i64, i16)>,
    /// The acknowledged offset of each sequence number.
    offsets: Vec<i64>,
}

/// Batches of a producer that a broker recognises.
const WINDOW: u64 = 5;
/// With clocks this far off, a producer may have expired at a restart, ms.
const EXPIRY_MS: i64 = 3_600_000;

#[derive(Clone, Debug)]
struct Table {
    keys: u8,
    timeout_ms: i32,
    tombstone_ms: i64,
    segment_ms: i64,
    idempotent_percent: u64,
    by_record_percent: u64,
    fetch_bytes: i32,
    limits: Limits,
    /// The offset at which the current read began.
    read_from: i64,
    idempotent: [Idempotent; 3],
    /// Readable offsets of which the last response had batches, but no record.
    gap: Option<Range<i64>>,
    topic_there: bool,
    coordinator_there: bool,
    /// Whether an answer is waited for.
    asked: bool,
    producer: Option<(i64, i16)>,
    sequence: i32,
    /// Number of the last value.
    number: u32,
    tenure: Tenure,
    /// Fetches of the current read so far.
    fetches: u32,
    work: Option<Work>,
}

fn make(params: &mut Params<'_>) -> Result<Arc<dyn Load>, BadInput> {
    let ms = |time: Nanos| (time / MS) as i64;
    Ok(Arc::new(Table {
        keys: params.number("keys", 1..100)?.unwrap_or(5) as u8,
        timeout_ms: ms(params.time("expires")?.unwrap_or(SECOND)) as i32,
        tombstone_ms: ms(params.time("tombstones")?.unwrap_or(2 * SECOND)),
        segment_ms: ms(params.time("segment")?.unwrap_or(100 * MS)).max(1),
        idempotent_percent: params.number("idempotent", 0..101)?.unwrap_or(0),
        by_record_percent: params.number("by_record", 0..101)?.unwrap_or(0),
        fetch_bytes: params.number("fetch_bytes", 1..1 << 30)?.unwrap_or(10_000) as i32,
        limits: Limits::read(params)?,
        read_from: 0,
        idempotent: Default::default(),
        gap: None,
        topic_there: false,
        coordinator_there: false,
        asked: false,
        producer: None,
        sequence: 0,
        number: 0,
        tenure: Tenure::default(),
        fetches: 0,
        work: None,
    }))
}

fn draw(chance: &mut Chance) -> toml::Table {
    keys!(
        keys = chance.pick(&[1, 5, 20]),
        expires = chance.pick(&["200ms", "1s"]),
        tombstones = chance.pick(&["0ms", "0ms", "100ms", "500ms", "2s"]),
        segment = chance.pick(&["1ms", "100ms"]),
        idempotent = chance.pick(&[0, 20, 60]),
        fetch_bytes = chance.pick(&[200, 10_000, 10_000]),
        by_record = 50,
    )
}

fn wrong(what: String) -> Failure {
    Failure::new("compaction", what)
}

/// The broker may hold a request while the last transaction ends.
fn patient(mut ask: Ask) -> Ask {
    ask.asked.patience = 6 * SECOND;
    ask
}

impl Load for Table {
    fn fork(&self) -> Box<dyn Load> {
        Box::new(self.clone())
    }

    fn sample(&mut self, ctx: &mut ClientContext<'_>) {
        if self.work.is_some() {
            return; // slower than the rate that was asked for
        }
        ctx.ledger.tally.begun += 1;
        (self.gap, self.fetches) = (None, 0);
        if ctx.happens(self.idempotent_percent) {
            let producer = *ctx.chance.pick(&[0, 0, 0, 0, 0, 1, 1, 2]);
            let back = if ctx.chance.odds(1, 3) { 1 + ctx.chance.below(WINDOW) } else { 0 };
            let sequence = self.idempotent[producer].offsets.len().saturating_sub(back as usize);
            self.work = Some(Work::Idempotent { producer, sequence });
            return;
        }
        if self.number > 0 && ctx.happens(self.limits.trims) {
            self.work = Some(Work::Trim);
            return;
        }
        if self.number > 0 && ctx.chance.odds(1, 3) {
            match self.limits.deletes() {
                true => self.work = Some(Work::Locate),
                false => self.begin_read(ctx.ledger.first_offset, ctx.now),
            }
            return;
        }
        let batches = (0..1 + ctx.chance.below(2)).map(|_| {
            let pairs = (0..1 + ctx.chance.below(4)).map(|_| {
                self.number += 1;
                let key = ctx.chance.below(self.keys.into()) as u8;
                (key, Some(self.number).filter(|_| !ctx.chance.odds(1, 4)))
            });
            pairs.collect()
        });
        let batches = batches.collect();
        let wish = match ctx.chance.below(12) {
            0 => None,
            n => Some(n > 3),
        };
        self.work = Some(Work::Write { batches, sent: 0, wish });
    }

    fn send(&mut self, ctx: &mut ClientContext<'_>) -> Option<Ask> {
        if self.asked || self.work.is_none() {
            return None;
        }
        self.asked = true;
        if !self.topic_there {
            return Some(self.ask_topic(ctx));
        }
        if let Some(Work::Idempotent { producer, sequence }) = self.work {
            return Some(self.ask_idempotent(ctx, producer, sequence));
        }
        if !self.coordinator_there {
            let request =
                FindCoordinatorRequest { key: id(ctx), key_type: 1, ..Default::default() };
            return Some(ctx.ask(&request, 3, 0));
        }
        if self.producer.is_none() {
            self.tenure.claim(ctx, &id(ctx), self.timeout_ms);
            let request = InitProducerIdRequest {
                transactional_id: Some(id(ctx)),
                transaction_timeout_ms: self.timeout_ms,
                ..Default::default()
            };
            return Some(patient(ctx.ask(&request, 5, 0)));
        }
        let topic = self.topic();
        match self.work.as_mut().expect("just seen") {
            Work::Idempotent { .. } => unreachable!("sent above"),
            Work::Locate => Some(limits::ask_start(ctx, &topic)),
            Work::Trim => Some(patient(limits::ask_trim(ctx, &topic))),
            Work::Read { floor, .. } => {
                let mut request = wire::fetch(&topic, 0, *floor, self.fetch_bytes, 50);
                request.isolation_level = 1;
                Some(ctx.ask(&request, 12, 0))
            }
            Work::Write { batches, sent, .. } if *sent < batches.len() => {
                let (id, epoch) = self.producer.expect("just seen");
                self.tenure.begin(ctx, self.number);
                let codec = *ctx.chance.pick(&[Codec::None, Codec::None, Codec::Lz4]);
                let mut builder =
                    BatchBuilder::new(codec).producer(id, epoch, self.sequence).transactional();
                for (key, value) in &batches[*sent] {
                    let value = value.map(|value| super::committed::value(ctx.client, value));
                    let key = [&ctx.client.to_be_bytes()[..], &[*key]].concat();
                    builder.push(ctx.wall_ms, Some(&key), value.as_ref().map(|v| &v[..]), &[]);
                }
                self.sequence += batches[*sent].len() as i32;
                *sent += 1;
                Some(self.ask_produce(ctx, builder))
            }
            Work::Write { wish: Some(commits), batches, .. } => {
                let (producer_id, producer_epoch) = self.producer.expect("just seen");
                let last: BTreeMap<u8, Value> = batches.iter().flatten().copied().collect();
                let may = keys(ctx, &topic);
                for (key, value) in last.into_iter().filter(|_| *commits) {
                    may.entry(key).or_insert_with(|| BTreeSet::from([None])).insert(value);
                }
                let request = wire::end_txn(id(ctx), (producer_id, producer_epoch), *commits);
                Some(patient(ctx.ask(&request, 5, 0)))
            }
            Work::Write { .. } => {
                // The process dies; the next one shuts out whatever it left behind.
                (self.asked, self.producer, self.work) = (false, None, None);
                None
            }
        }
    }

    fn classify(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        answer: &mut Reader,
    ) -> Result<Outcome, Failure> {
        self.asked = false;
        if let Some(Work::Idempotent { producer, sequence }) = self.work
            && self.topic_there
        {
            let topic = self.topic();
            return self.idempotent[producer]
                .classify(ctx, (&topic, sequence), asked, answer)
                .inspect(|outcome| {
                    self.work
                        .take_if(|_| matches!(outcome, Outcome::Success | Outcome::Refused(_)));
                });
        }
        let code = match asked.key {
            CreateTopicsRequest::API_KEY => {
                let made: CreateTopicsResponse = wire::decoded(answer, asked.version)?;
                let code = made.topics.first().map_or(-1, |topic| topic.error_code);
                self.topic_there = matches!(code, 0 | 36);
                return Ok(if self.topic_there { Outcome::Step } else { Outcome::Unknown(code) });
            }
            FindCoordinatorRequest::API_KEY => {
                let found: FindCoordinatorResponse = wire::decoded(answer, asked.version)?;
                self.coordinator_there = found.error_code == 0;
                found.error_code
            }
            InitProducerIdRequest::API_KEY => {
                let named: InitProducerIdResponse = wire::decoded(answer, asked.version)?;
                let producer = (named.producer_id, named.producer_epoch);
                self.producer = (named.error_code == 0).then_some(producer);
                self.tenure.claimed(ctx, self.producer);
                if named.error_code == 0 {
                    self.sequence = 0;
                    // Whatever the last epoch had begun is over.
                    self.work.take_if(|work| matches!(work, Work::Write { sent: 1.., .. }));
                }
                named.error_code
            }
            ProduceRequest::API_KEY => {
                let produced = wire::produced(answer, asked.version)?;
                if produced.error_code == 0 {
                    self.note_values(ctx, asked, produced.base_offset);
                }
                produced.error_code
            }
            ListOffsetsRequest::API_KEY => return self.located(ctx, asked, answer),
            DeleteRecordsRequest::API_KEY => {
                self.work = None;
                return limits::trimmed(ctx, &self.topic(), asked, answer);
            }
            EndTxnRequest::API_KEY => {
                let ended: EndTxnResponse = wire::decoded(answer, asked.version)?;
                if ended.error_code == 0 {
                    self.producer = Some((ended.producer_id, ended.producer_epoch));
                    self.sequence = 0;
                    self.ended(ctx);
                    return Ok(Outcome::Success);
                }
                ended.error_code
            }
            _ => return self.read(ctx, asked, answer),
        };
        match code {
            0 => Ok(Outcome::Step),
            code => {
                let is_damaged = self.is_damaged(ctx);
                match code {
                    _ if ctx.is_passing(asked, code) => {}
                    _ if ctx.ledger.tolerates("any error after corruption", is_damaged) => {}
                    _ if is_shut_out(code) => self.tenure.fenced(ctx, asked, code)?,
                    _ => return Err(wrong(format!("{asked:?} was rejected: {code}"))),
                }
                self.producer = None;
                Ok(Outcome::Unknown(code))
            }
        }
    }

    fn lost(&mut self, ctx: &mut ClientContext<'_>) {
        self.gap = None;
        self.tenure.lost(ctx);
        if std::mem::take(&mut self.asked) {
            ctx.ledger.tally.unknown += 1;
            // Whatever was under way arrives before the next identity is given out, or is refused.
            self.producer = None;
        }
    }

    fn is_finished(&self) -> bool {
        self.work.is_none()
    }
}

/// The topic of the clients with these parameters.
pub fn topic(segment_ms: i64, tombstone_ms: i64) -> String {
    format!("{TRANSACTIONS}tables-{segment_ms}-{tombstone_ms}")
}

/// The `delete.retention.ms` of such a topic.
pub fn tombstone_ms(topic: &str) -> Option<i64> {
    topic.strip_prefix(TRANSACTIONS)?.strip_prefix("tables-")?.split('-').nth(1)?.parse().ok()
}

fn id(ctx: &ClientContext<'_>) -> Str {
    Str::from(format!("table-{}", ctx.client))
}

/// What the client's keys may have come to.
fn keys<'a>(ctx: &'a mut ClientContext<'_>, topic: &str) -> &'a mut Keys {
    ctx.ledger.table_keys.entry((topic.to_owned(), ctx.client)).or_default()
}

/// The offsets of a response's records from `from` on, markers and aborted records included.
fn record_offsets(data: &PartitionData, from: i64) -> Vec<i64> {
    let bytes = data.records.as_ref().and_then(Records::contiguous).unwrap_or_default();
    let batches = split(bytes).unwrap_or_default();
    let records = batches.iter().flat_map(|batch| batch.records(1 << 20)).flatten().flatten();
    records.map(|record| record.offset).filter(|offset| *offset >= from).collect()
}

impl Idempotent {
    fn classify(
        &mut self,
        ctx: &mut ClientContext<'_>,
        (topic, sequence): (&str, usize),
        asked: &Asked,
        answer: &mut Reader,
    ) -> Result<Outcome, Failure> {
        let Some((id, _)) = self.id else {
            let named: InitProducerIdResponse = wire::decoded(answer, asked.version)?;
            if named.error_code != 0 {
                return Ok(Outcome::Unknown(named.error_code));
            }
            self.id = Some((named.producer_id, named.producer_epoch));
            return Ok(Outcome::Step);
        };
        let produced = wire::produced(answer, asked.version)?;
        let (code, offset) = (produced.error_code, produced.base_offset);
        let first = self.offsets.get(sequence).copied();
        let ledger = &*ctx.ledger;
        let may_forget = ledger.is_topic_damaged(topic)
            || ledger.ahead_ms + ledger.behind_ms >= EXPIRY_MS
            || ledger.may_have_expired_producers(ctx.now);
        match (code, first) {
            (0, None) => self.offsets.push(offset),
            (0, Some(first)) if first == offset => {}
            _ if ctx.is_passing(asked, code) => return Ok(Outcome::Unknown(code)),
            _ if ctx.ledger.tolerates("a producer that expired or was damaged", may_forget) => {
                *self = Idempotent::default();
                return Ok(Outcome::Refused(code));
            }
            _ => {
                return Err(wrong(format!(
                    "sequence {sequence} of producer {id} got error {code} and offset {offset}; \
                     acknowledged before: {first:?}"
                )));
            }
        }
        Ok(Outcome::Success)
    }
}

impl Table {
    fn ask_idempotent(&self, ctx: &mut ClientContext<'_>, producer: usize, sequence: usize) -> Ask {
        let Some((id, epoch)) = self.idempotent[producer].id else {
            return patient(ctx.ask(&wire::producer_id(), 5, 0));
        };
        let mut builder = BatchBuilder::new(Codec::None).producer(id, epoch, sequence as i32);
        let value = super::committed::value(ctx.client, sequence as u32);
        builder.push(ctx.wall_ms, Some(b"shared"), Some(&value), &[]);
        patient(ctx.ask(&wire::produce(self.topic(), Uuid::ZERO, 0, builder.build()), 12, 0))
    }

    fn topic(&self) -> Str {
        Str::from(topic(self.segment_ms, self.tombstone_ms) + &self.limits.suffix())
    }

    fn ask_topic(&self, ctx: &mut ClientContext<'_>) -> Ask {
        let mut request = wire::create_topic(&self.topic(), 1, 30_000);
        let [segment_ms, tombstone_ms] =
            [self.segment_ms, self.tombstone_ms].map(|n| n.to_string());
        request.topics[0].configs = [
            ("cleanup.policy", "compact"),
            ("delete.retention.ms", &tombstone_ms),
            ("flush", "durable"),
            ("max.message.bytes", "1000000"),
            ("message.timestamp.type", "LogAppendTime"),
            ("min.cleanable.dirty.ratio", "0.01"),
            ("segment.ms", &segment_ms),
        ]
        .map(|(name, value)| CreatableTopicConfig {
            name: Str::of(name),
            value: Some(Str::from(value)),
            ..Default::default()
        })
        .into();
        if self.limits.deletes() {
            self.limits.configure(ctx, &self.topic(), &mut request.topics[0].configs);
        }
        ctx.ask(&request, 7, 0)
    }

    fn ask_produce(&self, ctx: &mut ClientContext<'_>, builder: BatchBuilder) -> Ask {
        let mut request = wire::produce(self.topic(), Uuid::ZERO, 0, builder.build());
        request.transactional_id = Some(id(ctx));
        patient(ctx.ask(&request, 12, 0))
    }

    /// Whether corrupt records were read in its topic, or in its coordinator's log.
    fn is_damaged(&self, ctx: &ClientContext<'_>) -> bool {
        self.tenure.is_damaged(ctx.ledger) || ctx.ledger.is_topic_damaged(&self.topic())
    }

    fn begin_read(&mut self, floor: i64, begun: Nanos) {
        (self.read_from, self.fetches) = (floor, 0);
        self.work = Some(Work::Read { floor, until: None, begun, found: BTreeMap::new() });
    }

    /// The read begins at the log start offset in this response.
    fn located(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        answer: &mut Reader,
    ) -> Result<Outcome, Failure> {
        let response = wire::decoded(answer, asked.version)?;
        if self.is_damaged(ctx) {
            self.work = None;
            return Ok(Outcome::Unknown(0));
        }
        let start = self.limits.start(ctx, &self.topic(), asked, &response)?;
        Ok(start.map(|start| self.begin_read(start, ctx.now)).err().unwrap_or(Outcome::Step))
    }

    /// The batch that was sent last is at this offset.
    fn note_values(&self, ctx: &mut ClientContext<'_>, asked: &Asked, base: i64) {
        if let (Some(Work::Write { batches, sent, .. }), true) = (&self.work, self.limits.deletes())
        {
            let (client, placed) = (ctx.client, batches[*sent - 1].iter().zip(base..));
            let values =
                placed.filter_map(|((_, value), at)| Some(((client, (*value)?), (at, asked.at))));
            limits::deletions(ctx, &self.topic()).values.extend(values);
        }
    }

    /// The transaction ended as it was asked to.
    fn ended(&mut self, ctx: &mut ClientContext<'_>) {
        self.tenure.ended();
        if let Some(Work::Write { batches, wish: Some(true), .. }) = self.work.take() {
            let written = batches.into_iter().flatten();
            keys(ctx, &self.topic()).extend(written.map(|(key, v)| (key, BTreeSet::from([v]))));
        }
    }

    /// Records came, as a reader of committed ones gets them.
    fn read(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        answer: &mut Reader,
    ) -> Result<Outcome, Failure> {
        let fetched: FetchResponse = wire::decoded(answer, asked.version)?;
        assert_eq!(asked.key, FetchRequest::API_KEY);
        let topic = fetched.responses.into_iter().next();
        let data = topic.and_then(|topic| topic.partitions.into_iter().next());
        let data =
            data.ok_or_else(|| Failure::new("wire", "a Fetch response without a partition"))?;
        if self.is_damaged(ctx) {
            self.work = None;
            return Ok(Outcome::Unknown(data.error_code));
        }
        if asked.is_stale_fetch {
            return Ok(Outcome::Unknown(6)); // its high watermark does not tell how far to read
        }
        let topic = self.topic();
        let Some(Work::Read { floor, until, begun, found }) = &mut self.work else {
            return Ok(Outcome::Step);
        };
        let (from, gap) = (*floor, self.gap.take());
        match data.error_code {
            0 => {}
            1 if self.limits.deletes() => {
                self.work = Some(Work::Locate);
                return Ok(Outcome::Step);
            }
            code if ctx.is_passing(asked, code) => return Ok(Outcome::Unknown(code)),
            code => return Err(wrong(format!("a fetch from offset {floor} was rejected: {code}"))),
        }
        self.fetches += 1;
        let until = *until.get_or_insert(data.high_watermark);
        for CommittedRecord { key, value, .. } in committed_records(&data, floor)? {
            let key = key.as_deref().and_then(|key| key.split_last_chunk::<1>());
            let (client, [key]) =
                key.ok_or_else(|| wrong("a key that no client produced".to_owned()))?;
            if client == ctx.client.to_be_bytes() {
                found.insert(*key, value.map(|(_, number)| number));
            }
        }
        let offsets = record_offsets(&data, from);
        if let Some((gap, first)) = gap.zip(offsets.first())
            && gap.contains(first)
        {
            let from = gap.start;
            return Err(wrong(format!(
                "a fetch from offset {from} returned no record, although {first} was readable"
            )));
        }
        match offsets.last() {
            Some(last) if ctx.happens(self.by_record_percent) => *floor = last + 1,
            None if *floor > from => self.gap = Some(from..data.last_stable_offset),
            _ => {}
        }
        if *floor < until {
            return Ok(Outcome::Step);
        }
        let took_ms = ((ctx.now - *begun) / MS) as i64;
        // Only a cleaning between two fetches, or a move to a replica that was cleaned further,
        // can take a tombstone away after the value that it deletes was read.
        let causes = &ctx.ledger.causes;
        let was_slow = self.fetches > 1
            && causes.compacted_at.max(Some(causes.failover_at)) >= Some(*begun)
            && took_ms + ctx.ledger.ahead_ms + ctx.ledger.behind_ms >= self.tombstone_ms;
        let (client, mut reads) = (ctx.client, Vec::new());
        let (ledger, none) = (&mut *ctx.ledger, Deletions::default());
        let deletions = ledger.table_deletions.get(&*topic).unwrap_or(&none);
        for (key, may) in ledger.table_keys.entry((topic.to_string(), client)).or_default() {
            let found = found.get(key).copied().flatten();
            let visible = deletions.visible(client, may, self.read_from);
            reads.push(KeyRead { key: (client, *key), may: visible, found, was_slow });
            if !was_slow {
                *may = BTreeSet::from([found]); // nothing else may be found from now on
            }
        }
        ctx.ledger.tables.extend(reads);
        self.work = None;
        Ok(Outcome::Success)
    }
}
