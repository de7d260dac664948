//! Copiers: each reads records of one topic, writes them to another, and commits how far it has
//! read, all in one transaction.
//!
//! Whoever copies a partition has its transactional id, and takes it from whoever had it before. So
//! there are copiers that commit, abort, die with an open transaction, and wake when another one is
//! at work. Each copy says which record it is of: a reader of committed records must find the
//! copies of each partition in the order of the originals, none missing and none twice.
//!
//! Parameters: `partitions` (2), `expires` ("3s", after which the broker aborts), `own_epochs`
//! (true): each transaction has an epoch of its own, and the broker adds partitions by itself
//! (KIP-890). Without that, `hangs` (0) percent of the transactions wait after AddOffsetsToTxn
//! until a connection closes, as librdkafka's can. The swarm leaves it off, since its faults can
//! hide a close.

use super::committed::{committed, value};
use super::tenure::Tenure;
use super::transactional::{PATIENCE, STEADY, create_topic, fetched, is_shut_out, patient, step};
use super::{Ask, Asked, ClientContext, Load, Outcome, RECONNECTS, Row, wire};
use crate::chance::Chance;
use crate::failure::Failure;
use crate::heap::{MS, Nanos, SECOND};
use crate::ledger::groups::TRANSACTIONS;
use crate::ledger::transactions::Copying;
use crate::routing::Destination;
use crate::scenario::{BadInput, Params, keys};
use sordini_btree::BTreeMap;
use sordini_wire::batch::BatchBuilder;
use sordini_wire::codec::Codec;
use sordini_wire::message::Message;
use sordini_wire::message::add_offsets_to_txn::{AddOffsetsToTxnRequest, AddOffsetsToTxnResponse};
use sordini_wire::message::add_partitions_to_txn::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnResponse,
};
use sordini_wire::message::api_versions::{ApiVersionsRequest, ApiVersionsResponse};
use sordini_wire::message::create_topics::{CreateTopicsRequest, CreateTopicsResponse};
use sordini_wire::message::end_txn::{EndTxnRequest, EndTxnResponse};
use sordini_wire::message::fetch::PartitionData;
use sordini_wire::message::find_coordinator::{FindCoordinatorRequest, FindCoordinatorResponse};
use sordini_wire::message::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};
use sordini_wire::message::offset_fetch::{
    OffsetFetchRequest, OffsetFetchRequestTopic, OffsetFetchResponse,
};
use sordini_wire::message::produce::ProduceRequest;
use sordini_wire::message::txn_offset_commit::{
    TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
    TxnOffsetCommitResponse,
};
use sordini_wire::primitive::{Reader, Str, Uuid};
use std::ops::Range;
use std::sync::Arc;
use toml::Table;

/// Its row.
pub const ROW: Row = Row {
    name: "exactly_once",
    about: "transactional consume-transform-produce; each record must be copied once",
    parameters: &[
        ("partitions", "2", "number of partitions"),
        ("expires", "\"3s\"", "transaction timeout"),
        ("own_epochs", "true", "use transaction protocol version 2 (KIP-890)"),
        ("hangs", "0", "without own_epochs, percentage of transactions that hang like librdkafka"),
        STEADY,
        RECONNECTS,
    ],
    make,
    draw: |chance| draw(chance).to_string(),
};

/// Error codes of coordinators.
const LOADING: i16 = 14;
const NOT_COORDINATOR: i16 = 16;

/// How long the broker may let a copier hang.
const HANG_MAX: Nanos = 3 * SECOND;

/// A producer that nobody knows.
const STRANGER: (i64, i16) = (1 << 60, 0);

/// What a copier does next with its partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Next {
    /// Read originals.
    Read,
    /// Make some, as there are none.
    Fill,
    /// Name the partition of the copies to the coordinator.
    AddPartition,
    /// Write the copies.
    Write,
    /// Tell the coordinator that it is librdkafka.
    Introduce,
    /// Name the group to the coordinator.
    AddOffsets,
    /// Commit how far it has read.
    Offsets,
    /// Commit through a node that answers for nobody, as who has not heard of a change does. Its
    /// producer is none, so that nothing comes of it.
    Astray,
    /// End the transaction.
    End,
    /// Read the copies, as a consumer of committed records.
    Check,
}

/// A transaction.
#[derive(Clone, Debug)]
struct Work {
    partition: i32,
    /// Records that it copies at most.
    records: i64,
    /// Whether the client wants to commit it; none leaves it behind.
    wish: Option<bool>,
    next: Next,
    /// The originals.
    range: Range<i64>,
}

/// The right to copy a partition, for as long as nobody else takes it.
#[derive(Clone, Debug)]
struct Seat {
    partition: i32,
    producer: (i64, i16),
    /// The next sequence number.
    sequence: i32,
    /// The next original; none: the group knows.
    position: Option<i64>,
}

#[derive(Clone, Debug)]
struct Copier {
    partitions: i32,
    timeout_ms: i32,
    own_epochs: bool,
    is_steady: bool,
    keeps_connections: bool,
    hangs_percent: u64,
    /// When the connection was accepted on which it last introduced itself.
    introduced: Option<Nanos>,
    /// Since when it waits for a connection to close, and how long that took the last time.
    hangs_since: Option<Nanos>,
    last_hang: Nanos,
    /// How many of the preparations are done: two topics and two coordinators.
    prepared: usize,
    /// Whether an answer is waited for.
    asked: bool,
    seat: Option<Seat>,
    tenure: Tenure,
    work: Option<Work>,
    /// With `Some`, nobody is at work: its process died, and the next one comes then.
    asleep_until: Option<Nanos>,
    /// By partition of the copies: what was read, and the original whose copy comes next.
    read: BTreeMap<i32, (i64, i64)>,
}

fn make(params: &mut Params<'_>) -> Result<Arc<dyn Load>, BadInput> {
    Ok(Arc::new(Copier {
        partitions: params.number("partitions", 1..9)?.unwrap_or(2) as i32,
        timeout_ms: (params.time("expires")?.unwrap_or(3 * SECOND) / MS) as i32,
        own_epochs: params.flag("own_epochs")?.unwrap_or(true),
        is_steady: params.flag("steady")?.unwrap_or(false),
        keeps_connections: super::keeps_connections(params)?,
        hangs_percent: params.number("hangs", 0..101)?.unwrap_or(0),
        introduced: None,
        hangs_since: None,
        last_hang: 0,
        prepared: 0,
        asked: false,
        seat: None,
        tenure: Tenure::default(),
        work: None,
        asleep_until: None,
        read: BTreeMap::new(),
    }))
}

fn draw(chance: &mut Chance) -> Table {
    let (partitions, own_epochs) = (chance.pick(&[1, 1, 3]), chance.odds(2, 3));
    let expires = chance.pick(&["200ms", "1s", "3s"]);
    keys!(
        partitions = partitions,
        expires = expires,
        own_epochs = own_epochs,
        reconnects = chance.odds(1, 2)
    )
}

impl Load for Copier {
    fn fork(&self) -> Box<dyn Load> {
        Box::new(self.clone())
    }

    fn sample(&mut self, ctx: &mut ClientContext<'_>) {
        self.asleep_until = self.asleep_until.filter(|until| ctx.now < *until);
        if self.work.is_some() || self.asleep_until.is_some() {
            return; // slower than the rate that was asked for
        }
        ctx.ledger.tally.begun += 1;
        let own = self.seat.as_ref().map(|seat| seat.partition).filter(|_| ctx.chance.odds(7, 8));
        let any = ctx.chance.below(self.partitions as u64) as i32;
        let wish = match ctx.chance.below(12) {
            0 if !self.is_steady => None,
            n => Some(n > 3),
        };
        self.work = Some(Work {
            partition: own.unwrap_or(any),
            records: 1 + ctx.chance.below(4) as i64,
            wish,
            next: Next::Read,
            range: 0..0,
        });
    }

    fn send(&mut self, ctx: &mut ClientContext<'_>) -> Option<Ask> {
        let work = self.work.clone().filter(|_| !self.asked && self.hangs_since.is_none())?;
        let ask = if self.prepared < 4 {
            self.ask_preparation(ctx)
        } else if work.next == Next::Check {
            let first = ctx.ledger.first_offset;
            let (floor, _) = *self.read.entry(work.partition).or_insert((first, first));
            let mut request = wire::fetch(&self.copies(), work.partition, floor, 10_000, 50);
            request.isolation_level = 1;
            ctx.ask(&request, 12, 0)
        } else if work.next == Next::Astray {
            self.ask_commit(ctx, &work, STRANGER)
        } else {
            match self.seat.clone().filter(|seat| seat.partition == work.partition) {
                None => self.ask_seat(ctx, work.partition),
                Some(seat) => {
                    if matches!(work.next, Next::AddPartition | Next::Write) {
                        self.tenure.begin(ctx, 0);
                    }
                    self.ask_next(ctx, &work, &seat)?
                }
            }
        };
        self.asked = true;
        Some(ask)
    }

    fn classify(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        answer: &mut Reader,
    ) -> Result<Outcome, Failure> {
        self.asked = false;
        if self.last_hang > HANG_MAX {
            let ms = self.last_hang / MS;
            return Err(wrong(format!("a producer hung for {ms} ms after AddOffsetsToTxn")));
        }
        if self.prepared < 4 {
            return self.prepare(asked, answer);
        }
        let (code, data) = self.heard(ctx, asked, answer)?;
        if self.is_disturbed(ctx) {
            (self.work, self.seat) = (None, None);
            return Ok(Outcome::Unknown(code));
        }
        let is_astray = self.work.as_ref().is_some_and(|work| work.next == Next::Astray);
        match code {
            0 if !is_astray => {}
            // Clients ask another node only when they are told that there is one.
            LOADING if asked.key == TxnOffsetCommitRequest::API_KEY => return Ok(Outcome::Step),
            NOT_COORDINATOR if !is_astray && ctx.chance.odds(1, 4) => {
                self.work.as_mut().expect("it asked for one").next = Next::Astray;
                return Ok(Outcome::Step);
            }
            0 if is_astray => return Err(wrong("an unknown client committed offsets".into())),
            code if is_astray || ctx.is_passing(asked, code) => {
                self.give_up();
                return Ok(Outcome::Unknown(code));
            }
            // Another copier has taken over, or time was up.
            code if is_shut_out(code) => {
                self.tenure.fenced(ctx, asked, code)?;
                (self.work, self.seat) = (None, None);
                return Ok(Outcome::Refused(code));
            }
            code => return Err(wrong(format!("{:?} was rejected: {code}", self.work))),
        }
        let work = self.work.as_mut().expect("it asked for one");
        work.next = match work.next {
            _ if asked.key == InitProducerIdRequest::API_KEY => Next::Read,
            _ if asked.key == OffsetFetchRequest::API_KEY => Next::Read,
            Next::Read => {
                let from = self.seat.as_ref().and_then(|seat| seat.position).expect("it asked");
                let mut next = from;
                let found = committed(&data.expect("an answer to a fetch"), &mut next)?;
                work.range = from..from + work.records.min(found.len() as i64);
                match (work.range.is_empty(), self.own_epochs) {
                    (true, _) => Next::Fill,
                    (false, true) => Next::Write,
                    (false, false) => Next::AddPartition,
                }
            }
            Next::Fill => Next::Read,
            Next::AddPartition => Next::Write,
            Next::Write if self.own_epochs => Next::Offsets,
            Next::Write if self.hangs_percent > 0 => Next::Introduce,
            Next::Write | Next::Introduce => Next::AddOffsets,
            Next::AddOffsets => {
                if self.introduced == Some(asked.accepted) && ctx.happens(self.hangs_percent) {
                    self.hangs_since = Some(ctx.now);
                }
                Next::Offsets
            }
            Next::Offsets if work.wish.is_none() => {
                // The process dies, and another one comes sooner or later.
                let ms = ctx.chance.below(2 * self.timeout_ms as u64);
                self.asleep_until = Some(ctx.now + ms * MS);
                (self.work, self.seat) = (None, None);
                return Ok(Outcome::Step);
            }
            Next::Offsets => Next::End,
            Next::Astray => unreachable!("it was refused"),
            Next::End if work.wish == Some(true) => Next::Check,
            Next::End => {
                self.work = None;
                return Ok(Outcome::Success);
            }
            Next::Check => return self.check(&data.expect("an answer to a fetch")),
        };
        Ok(Outcome::Step)
    }

    fn lost(&mut self, ctx: &mut ClientContext<'_>) {
        self.tenure.lost(ctx);
        if let Some(since) = self.hangs_since.take() {
            self.last_hang = ctx.now - since;
        }
        if std::mem::take(&mut self.asked) {
            ctx.ledger.tally.unknown += 1;
            self.give_up();
        }
    }

    fn keeps_connections(&self) -> bool {
        self.keeps_connections
    }

    fn is_finished(&self) -> bool {
        self.work.is_none()
    }
}

fn wrong(what: String) -> Failure {
    Failure::new("exactly_once", what)
}

impl Copier {
    fn originals(&self) -> Str {
        Str::from(format!("{TRANSACTIONS}originals-{}", self.partitions))
    }

    fn copies(&self) -> Str {
        Str::from(format!("{TRANSACTIONS}copies-{}", self.partitions))
    }

    fn group(&self) -> Str {
        Str::from(format!("copiers-{}", self.partitions))
    }

    /// Whoever copies a partition has this transactional id.
    fn id(&self, partition: i32) -> Str {
        Str::from(format!("copier-{}-{partition}", self.partitions))
    }

    /// Whether damage or expiry may have taken what the copiers rely on.
    fn is_disturbed(&self, ctx: &mut ClientContext<'_>) -> bool {
        let ledger = &mut *ctx.ledger;
        let is_damaged = (0..self.partitions).any(|index| ledger.is_id_damaged(&self.id(index)))
            || [self.originals(), self.copies()].iter().any(|name| ledger.is_topic_damaged(name))
            || ledger.groups.is_name_damaged(&self.group());
        let may_expire =
            ledger.groups.are_swept && ledger.may_age(ctx.now, ledger.expiry.offsets_ms);
        ledger.tolerates("copiers after corruption or expiry", is_damaged || may_expire)
    }

    /// What became of a request is not known: it begins anew, unless it may have been the end.
    fn give_up(&mut self) {
        if self.work.as_ref().is_some_and(|work| work.next == Next::Check) {
            return; // that needs no right
        }
        self.seat = None;
        self.work = self.work.take().filter(|work| work.next != Next::End);
        if let Some(work) = &mut self.work {
            work.next = Next::Read;
        }
    }

    fn ask_preparation(&self, ctx: &mut ClientContext<'_>) -> Ask {
        let coordinator = |key, key_type| FindCoordinatorRequest {
            key,
            key_type,
            ..FindCoordinatorRequest::default()
        };
        match self.prepared {
            0 => ctx.ask(&create_topic(&self.originals(), self.partitions), 7, 0),
            1 => ctx.ask(&create_topic(&self.copies(), self.partitions), 7, 0),
            2 => ctx.ask(&coordinator(self.group(), 0), 3, 0),
            _ => ctx.ask(&coordinator(self.id(0), 1), 3, 0),
        }
    }

    fn prepare(&mut self, asked: &Asked, answer: &mut Reader) -> Result<Outcome, Failure> {
        let code = match asked.key {
            CreateTopicsRequest::API_KEY => {
                let made: CreateTopicsResponse = wire::decoded(answer, asked.version)?;
                match made.topics.first().map(|topic| topic.error_code) {
                    Some(36) => 0, // another client has made it
                    code => code.unwrap_or(-1),
                }
            }
            _ => wire::decoded::<FindCoordinatorResponse>(answer, asked.version)?.error_code,
        };
        self.prepared += usize::from(code == 0);
        Ok(step(code, code == 0))
    }

    fn ask_seat(&mut self, ctx: &mut ClientContext<'_>, partition: i32) -> Ask {
        self.seat = None;
        self.tenure.claim(ctx, &self.id(partition), self.timeout_ms);
        let request = InitProducerIdRequest {
            transactional_id: Some(self.id(partition)),
            transaction_timeout_ms: self.timeout_ms,
            ..Default::default()
        };
        patient(ctx.ask(&request, 4, i64::from(partition)), PATIENCE)
    }

    /// The next request of a copier that has its place.
    fn ask_next(&self, ctx: &mut ClientContext<'_>, work: &Work, seat: &Seat) -> Option<Ask> {
        let partition = work.partition;
        let (producer_id, producer_epoch) = seat.producer;
        let Some(position) = seat.position else {
            let topic = OffsetFetchRequestTopic {
                name: self.originals(),
                partition_indexes: vec![partition],
                ..Default::default()
            };
            let request = OffsetFetchRequest {
                group_id: self.group(),
                topics: Some(vec![topic]),
                require_stable: true,
                ..Default::default()
            };
            return Some(ctx.ask(&request, 7, 0));
        };
        Some(match work.next {
            Next::Read => {
                let request = wire::fetch(&self.originals(), partition, position, 10_000, 0);
                ctx.ask(&request, 12, 0)
            }
            Next::Fill => {
                let mut builder = BatchBuilder::new(Codec::None);
                for _ in 0..1 + ctx.chance.below(5) {
                    builder.push(ctx.wall_ms, None, Some(&value(ctx.client, 0)), &[]);
                }
                let (topic, batch) = (self.originals(), builder.build());
                ctx.ask(&wire::produce(topic, Uuid::ZERO, partition, batch), 9, 0)
            }
            Next::AddPartition => {
                let topic = (self.copies(), vec![partition]);
                let request = wire::add_partitions(self.id(partition), seat.producer, [topic]);
                patient(ctx.ask(&request, 3, 0), PATIENCE)
            }
            Next::Write => {
                let builder = BatchBuilder::new(Codec::None);
                let builder = builder.producer(producer_id, producer_epoch, seat.sequence);
                let mut builder = builder.transactional();
                for original in work.range.clone() {
                    let value = value(partition as u32, original as u32);
                    builder.push(ctx.wall_ms, None, Some(&value), &[]);
                }
                let (topic, batch) = (self.copies(), builder.build());
                let mut request = wire::produce(topic, Uuid::ZERO, partition, batch);
                request.transactional_id = Some(self.id(partition));
                patient(ctx.ask(&request, if self.own_epochs { 12 } else { 9 }, 0), PATIENCE)
            }
            Next::Introduce => {
                let request = ApiVersionsRequest {
                    client_software_name: Str::of("simulated-librdkafka"),
                    client_software_version: Str::of("2.16.1"),
                    ..Default::default()
                };
                let mut ask = ctx.ask(&request, 3, 0);
                if ctx.ledger.is_cluster {
                    ask.to = Destination::Coordinator(1, self.id(partition).to_string());
                }
                ask
            }
            Next::AddOffsets => {
                let request = AddOffsetsToTxnRequest {
                    transactional_id: self.id(partition),
                    producer_id,
                    producer_epoch,
                    group_id: self.group(),
                    ..Default::default()
                };
                patient(ctx.ask(&request, 3, 0), PATIENCE)
            }
            Next::Offsets => self.ask_commit(ctx, work, seat.producer),
            Next::End => {
                let request = wire::end_txn(self.id(partition), seat.producer, work.wish?);
                patient(ctx.ask(&request, if self.own_epochs { 5 } else { 3 }, 0), PATIENCE)
            }
            Next::Astray | Next::Check => return None,
        })
    }

    /// Commits how far it has read.
    fn ask_commit(&self, ctx: &mut ClientContext<'_>, work: &Work, producer: (i64, i16)) -> Ask {
        let commit = TxnOffsetCommitRequestPartition {
            partition_index: work.partition,
            committed_offset: work.range.end,
            ..Default::default()
        };
        let topic = TxnOffsetCommitRequestTopic {
            name: self.originals(),
            partitions: vec![commit],
            ..Default::default()
        };
        let request = TxnOffsetCommitRequest {
            transactional_id: self.id(work.partition),
            group_id: self.group(),
            producer_id: producer.0,
            producer_epoch: producer.1,
            topics: vec![topic],
            ..Default::default()
        };
        patient(ctx.ask(&request, if self.own_epochs { 5 } else { 3 }, 0), PATIENCE)
    }

    /// Takes an answer: its code, and what a fetch brought.
    fn heard(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        answer: &mut Reader,
    ) -> Result<(i16, Option<PartitionData>), Failure> {
        let missing = || Failure::new("wire", format!("the response to {asked:?} is empty"));
        let (version, first_offset) = (asked.version, ctx.ledger.first_offset);
        let code = match asked.key {
            InitProducerIdRequest::API_KEY => {
                let named: InitProducerIdResponse = wire::decoded(answer, version)?;
                let producer = (named.producer_id, named.producer_epoch);
                self.tenure.claimed(ctx, (named.error_code == 0).then_some(producer));
                if named.error_code == 0 {
                    let partition = asked.tag as i32;
                    self.seat = Some(Seat { partition, producer, sequence: 0, position: None });
                }
                named.error_code
            }
            OffsetFetchRequest::API_KEY => {
                let found: OffsetFetchResponse = wire::decoded(answer, version)?;
                let part = found.topics.first().and_then(|topic| topic.partitions.first());
                match (found.error_code, part) {
                    (0, Some(part)) => {
                        let seat = self.seat.as_mut().expect("it asked");
                        seat.position = Some(part.committed_offset.max(first_offset));
                        part.error_code
                    }
                    (0, None) => return Err(missing()),
                    (code, _) => code,
                }
            }
            AddPartitionsToTxnRequest::API_KEY => {
                let added: AddPartitionsToTxnResponse = wire::decoded(answer, version)?;
                let topic = added.results_by_topic_v3_and_below.first();
                let part = topic.and_then(|topic| topic.results_by_partition.first());
                part.ok_or_else(missing)?.partition_error_code
            }
            ApiVersionsRequest::API_KEY => {
                self.introduced = Some(asked.accepted);
                wire::decoded::<ApiVersionsResponse>(answer, version)?.error_code
            }
            AddOffsetsToTxnRequest::API_KEY => {
                wire::decoded::<AddOffsetsToTxnResponse>(answer, version)?.error_code
            }
            ProduceRequest::API_KEY => {
                let code = wire::produced(answer, version)?.error_code;
                let work = self.work.as_ref().filter(|work| work.next == Next::Write);
                if let (Some(work), Some(seat), 0) = (work, &mut self.seat, code) {
                    seat.sequence += (work.range.end - work.range.start) as i32;
                }
                code
            }
            TxnOffsetCommitRequest::API_KEY => {
                let done: TxnOffsetCommitResponse = wire::decoded(answer, version)?;
                let part = done.topics.first().and_then(|topic| topic.partitions.first());
                part.ok_or_else(missing)?.error_code
            }
            EndTxnRequest::API_KEY => {
                let ended: EndTxnResponse = wire::decoded(answer, version)?;
                if ended.error_code == 0 {
                    self.ended(ctx);
                }
                let (work, seat) = (self.work.as_ref(), self.seat.as_mut());
                if let (Some(work), Some(seat), 0) = (work, seat, ended.error_code) {
                    seat.position = work.wish.and_then(|commits| commits.then_some(work.range.end));
                    if self.own_epochs {
                        seat.producer = (ended.producer_id, ended.producer_epoch);
                        seat.sequence = 0;
                    }
                }
                ended.error_code
            }
            _ => {
                let data = fetched(asked, answer)?;
                return Ok((data.error_code, Some(data)));
            }
        };
        Ok((code, None))
    }

    /// Tells the ledger how far the partition is copied.
    fn ended(&mut self, ctx: &mut ClientContext<'_>) {
        self.tenure.ended();
        let Some(work) = self.work.as_ref().filter(|work| work.wish == Some(true)) else { return };
        let known =
            ctx.ledger.transactions.copies.entry((self.copies().to_string(), work.partition));
        let known = known.or_insert_with(|| Copying {
            id: self.id(work.partition).to_string(),
            group: self.group().to_string(),
            source: self.originals().to_string(),
            committed: 0,
        });
        known.committed = known.committed.max(work.range.end);
    }

    /// Looks at more copies. The transaction is over once its own are among them.
    fn check(&mut self, data: &PartitionData) -> Result<Outcome, Failure> {
        let work = self.work.as_ref().expect("it asked");
        let partition = work.partition;
        let (floor, next) = self.read.entry(partition).or_default();
        for (offset, of, original) in committed(data, floor)? {
            // A copy holds the low 32 bits of its original's offset.
            if (of, original) != (partition as u32, *next as u32) {
                let what = if original < *next as u32 { "twice" } else { "not all" };
                return Err(wrong(format!(
                    "records of partition {partition} were copied {what}: expected {next}, found \
                     {original} at {offset}"
                )));
            }
            *next += 1;
        }
        if *next < work.range.end {
            return Ok(Outcome::Step);
        }
        self.work = None;
        Ok(Outcome::Success)
    }
}
