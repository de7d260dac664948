//! A transactional producer that reads back what it did.
//!
//! Each operation is a transaction over some partitions: it is committed, aborted, or left behind,
//! as by a process that dies or sleeps until the transaction has timed out. Then the client reads
//! the partitions as a consumer of committed records does. It must find all records of a committed
//! transaction, once, and none of an aborted one. Where the answer to the end was lost it may be
//! either, in all partitions alike. Nothing of a transaction may appear after it was judged, or
//! before it is committed: sometimes the client looks before the end.
//!
//! Where each transaction has an epoch of its own, a client may ask again for the end whose answer
//! it lost, and go on. What it asked first may come after that.
//!
//! A client that `stalls` goes on as if nothing had happened. Once the coordinator has aborted its
//! transaction, each request of that epoch must be fenced.
//!
//! Clients of a load write to the same partitions, so that open transactions of one stand before
//! the records of another. No client may read a transaction that another one never meant to commit.
//!
//! Parameters: `partitions` (3), `expires` ("3s", after which the broker aborts), `patience` ("6s",
//! how much longer than for others the client waits for answers that the broker may hold back),
//! `own_epochs` (true): each transaction has its own, and the broker adds partitions (KIP-890);
//! `retention` (none), after which the topic deletes records, those of open transactions too.

mod fencing;
mod state;

use super::committed::{committed, value};
use super::tenure::Tenure;
use super::transactional::{
    ADDS_LAZILY, Habits, PATIENCE, STALLS, STEADY, ask_coordinator, create_topic, fetched,
    is_shut_out, patient, retain_for, step,
};
use super::{Ask, Asked, ClientContext, Load, Outcome, RECONNECTS, Row, wire};
use crate::chance::Chance;
use crate::failure::Failure;
use crate::heap::{MS, Nanos, SECOND};
use crate::ledger::groups::TRANSACTIONS;
use crate::scenario::{BadInput, Keys, Params, keys};
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_wire::batch::BatchBuilder;
use sordini_wire::codec::Codec;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::Message;
use sordini_wire::message::add_partitions_to_txn::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnResponse,
};
use sordini_wire::message::create_topics::{CreateTopicsRequest, CreateTopicsResponse};
use sordini_wire::message::describe_transactions::DescribeTransactionsRequest;
use sordini_wire::message::end_txn::{EndTxnRequest, EndTxnResponse};
use sordini_wire::message::find_coordinator::{FindCoordinatorRequest, FindCoordinatorResponse};
use sordini_wire::message::init_producer_id::InitProducerIdRequest;
use sordini_wire::message::list_offsets::{ListOffsetsRequest, ListOffsetsResponse};
use sordini_wire::message::produce::ProduceRequest;
use sordini_wire::primitive::{Reader, Str, Uuid};
use state::{End, Transaction, Write};
use std::sync::Arc;
use toml::Table;

/// Its row.
pub const ROW: Row = Row {
    name: "transactions",
    about: "multi-partition transactions: committed, aborted, abandoned and read back",
    parameters: &[
        ("partitions", "3", "number of partitions"),
        ("expires", "\"3s\"", "transaction timeout"),
        ("patience", "\"6s\"", "extra timeout for requests that the broker may delay"),
        ("own_epochs", "true", "use transaction protocol version 2 (KIP-890)"),
        ("retention", "", "retention.ms of the topic"),
        ("bumps", "false", "after an error, get a new epoch with the old one (KIP-360)"),
        ADDS_LAZILY,
        STALLS,
        STEADY,
        RECONNECTS,
    ],
    make,
    draw: |chance| draw(chance).to_string(),
};

#[derive(Clone, Debug, Default)]
struct Transactor {
    partitions: i32,
    timeout_ms: i32,
    patience: Nanos,
    own_epochs: bool,
    retention_ms: Option<u64>,
    habits: Habits,
    bumps: bool,
    /// The last producer ID and epoch of its process, and when it had asked for them.
    former: Option<((i64, i16), Nanos)>,
    /// Whether an InitProducerId request may still arrive.
    has_lost_init: bool,
    /// A partition whose log start offset it must look up before it reads on.
    out_of_range: Option<i32>,
    topic_there: bool,
    coordinator_there: bool,
    /// Whether an answer is waited for.
    asked: bool,
    producer: Option<(i64, i16)>,
    /// The next sequence number of each partition.
    sequences: BTreeMap<i32, i32>,
    /// Everything below was read and judged.
    floors: BTreeMap<i32, i64>,
    number: u32,
    transaction: Option<Transaction>,
    /// With `Some`, nobody is at work until then: its process has died or stalls.
    asleep_until: Option<Nanos>,
    tenure: Tenure,
}

fn make(params: &mut Params<'_>) -> Result<Arc<dyn Load>, BadInput> {
    Ok(Arc::new(Transactor {
        partitions: params.number("partitions", 1..9)?.unwrap_or(3) as i32,
        timeout_ms: (params.time("expires")?.unwrap_or(3 * SECOND) / MS) as i32,
        patience: params.time("patience")?.unwrap_or(PATIENCE),
        own_epochs: params.flag("own_epochs")?.unwrap_or(true),
        retention_ms: params.time("retention")?.map(|time| time / MS),
        habits: Habits::read(params)?,
        bumps: params.flag("bumps")?.unwrap_or(false),
        ..Transactor::default()
    }))
}

fn draw(chance: &mut Chance) -> Table {
    let (partitions, own_epochs) = (chance.pick(&[2, 2, 5]), chance.odds(2, 3));
    let (expires, patience) =
        (chance.pick(&["200ms", "1s", "3s"]), chance.pick(&["100ms", "6s", "6s"]));
    keys!(partitions = partitions, own_epochs = own_epochs, expires = expires, patience = patience)
        .maybe("retention", *chance.pick(&[None, None, Some("300ms")]))
        .and(keys!(bumps = chance.odds(1, 2)))
        .and(Habits::draw(chance, expires))
}

impl Load for Transactor {
    fn fork(&self) -> Box<dyn Load> {
        Box::new(self.clone())
    }

    fn sample(&mut self, ctx: &mut ClientContext<'_>) {
        self.asleep_until = self.asleep_until.filter(|until| ctx.now < *until);
        if self.transaction.is_some() {
            return; // slower than the rate that was asked for
        }
        ctx.ledger.tally.begun += 1;
        self.number += 1;
        let writes = (0..1 + ctx.chance.below(4)).map(|_| Write {
            partition: ctx.chance.below(self.partitions as u64) as i32,
            records: 1 + ctx.chance.below(3) as u8,
            sent: false,
        });
        let writes: Vec<Write> = writes.collect();
        let wish = match ctx.chance.below(12) {
            0 if !self.habits.is_steady => None,
            n => Some(n > 3),
        };
        let stall = self.habits.stall(ctx, self.timeout_ms);
        let stall = stall.map(|time| (1 + ctx.chance.index(writes.len()), time));
        self.transaction = Some(Transaction {
            number: self.number,
            writes,
            wish,
            added: self.own_epochs,
            end: End::Open,
            until: BTreeMap::new(),
            seen: BTreeMap::new(),
            look: None,
            again: false,
            is_end_repeated: false,
            stall,
            describes: false,
            is_aborted: false,
            is_trimmed: false,
        });
    }

    fn send(&mut self, ctx: &mut ClientContext<'_>) -> Option<Ask> {
        if self.asked || self.asleep_until.is_some() {
            return None;
        }
        let transaction = self.transaction.as_mut()?;
        self.asked = true;
        if !self.topic_there {
            let mut request = create_topic(&self.topic(), self.partitions);
            if let Some(ms) = self.retention_ms {
                retain_for(&mut request, ms);
                ctx.ledger.expiring.insert(self.topic().to_string(), ms as i64);
            }
            return Some(ctx.ask(&request, 7, 0));
        }
        if !self.coordinator_there {
            return Some(ask_coordinator(ctx, self.id(ctx)));
        }
        if self.producer.is_none() {
            return Some(self.ask_producer(ctx));
        }
        if let End::Asked { commits } = transaction.end
            && std::mem::take(&mut transaction.again)
        {
            transaction.is_end_repeated = true;
            return Some(self.ask_end(ctx, commits));
        }
        if !matches!(transaction.end, End::Open) {
            return Some(self.ask_records(ctx));
        }
        let sent = transaction.split_writes().0.len();
        if let Some((_, time)) = transaction.stall.take_if(|(after, _)| *after <= sent) {
            transaction.describes = ctx.chance.odds(1, 2);
            (self.asked, self.asleep_until) = (false, Some(ctx.now + time));
            return None;
        }
        if std::mem::take(&mut transaction.describes) {
            return Some(self.ask_state(ctx));
        }
        if !transaction.added {
            return Some(self.ask_partitions(ctx));
        }
        match transaction.writes.iter().position(|write| !write.sent) {
            Some(next) => Some(self.ask_produce(ctx, next)),
            None if let Some((partition, at)) = transaction.look.take() => {
                let mut request = wire::fetch(&self.topic(), partition, at, 10_000, 0);
                request.isolation_level = 1;
                Some(ctx.ask(&request, 12, LOOKS))
            }
            None => match transaction.wish {
                Some(commits) => Some(self.ask_end(ctx, commits)),
                None => {
                    // The process dies, and another one comes sooner or later.
                    (self.asked, self.producer, self.former) = (false, None, None);
                    let ms = ctx.chance.below(2 * self.timeout_ms as u64);
                    self.asleep_until = Some(ctx.now + ms * MS);
                    None
                }
            },
        }
    }

    fn classify(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        answer: &mut Reader,
    ) -> Result<Outcome, Failure> {
        self.asked = false;
        match asked.key {
            CreateTopicsRequest::API_KEY => {
                let made: CreateTopicsResponse = wire::decoded(answer, asked.version)?;
                let code = made.topics.first().map_or(-1, |topic| topic.error_code);
                self.topic_there = matches!(code, 0 | 36);
                Ok(step(code, self.topic_there))
            }
            FindCoordinatorRequest::API_KEY => {
                let found: FindCoordinatorResponse = wire::decoded(answer, asked.version)?;
                self.coordinator_there = found.error_code == 0;
                Ok(step(found.error_code, self.coordinator_there))
            }
            InitProducerIdRequest::API_KEY => self.named(ctx, asked, answer),
            AddPartitionsToTxnRequest::API_KEY => self.added(ctx, asked, answer),
            ProduceRequest::API_KEY => self.produced(ctx, asked, answer),
            EndTxnRequest::API_KEY => self.ended(ctx, asked, answer),
            DescribeTransactionsRequest::API_KEY => self.described(ctx, asked, answer),
            ListOffsetsRequest::API_KEY => self.found_start(asked, answer),
            _ if asked.tag == LOOKS => self.looked(ctx, asked, answer),
            _ => self.read(ctx, asked, answer),
        }
    }

    fn lost(&mut self, ctx: &mut ClientContext<'_>) {
        self.tenure.lost(ctx);
        if std::mem::take(&mut self.asked) {
            ctx.ledger.tally.unknown += 1;
            self.has_lost_init |= self.coordinator_there && self.producer.is_none();
            let transaction = self.transaction.as_mut().filter(|_| self.producer.is_some());
            if let Some(transaction) = transaction
                && self.own_epochs
                && matches!(transaction.end, End::Asked { .. })
                && ctx.chance.odds(3, 4)
            {
                transaction.again = true;
                return;
            }
            // Whatever was under way arrives before the next identity is given out, or is refused.
            self.producer = None;
        }
    }

    fn keeps_connections(&self) -> bool {
        self.habits.keeps_connections
    }

    fn is_finished(&self) -> bool {
        self.transaction.is_none() || self.asleep_until.is_some()
    }
}

/// Marks a fetch that looks before the end.
const LOOKS: i64 = -1;

fn wrong(what: String) -> Failure {
    Failure::new("transactions", what)
}

impl Transactor {
    fn topic(&self) -> Str {
        let retention = self.retention_ms.map(|ms| format!("-{ms}ms")).unwrap_or_default();
        Str::from(format!("{TRANSACTIONS}{}{retention}", self.partitions))
    }

    fn id(&self, ctx: &ClientContext<'_>) -> Str {
        Str::from(format!("transactor-{}", ctx.client))
    }

    /// Whether corrupt records were read in its topic, or in its coordinator's log.
    fn is_damaged(&self, ctx: &ClientContext<'_>) -> bool {
        self.tenure.is_damaged(ctx.ledger) || ctx.ledger.is_topic_damaged(&self.topic())
    }

    /// Whether the transaction is given up after this error.
    fn gives_up(&self, ctx: &mut ClientContext<'_>, asked: &Asked, code: i16) -> bool {
        let is_damaged = self.is_damaged(ctx);
        ctx.is_passing(asked, code)
            || ctx.ledger.tolerates("any error after corruption", is_damaged)
    }

    fn ask_partitions(&mut self, ctx: &mut ClientContext<'_>) -> Ask {
        let (topic_name, transactional_id) = (self.topic(), self.id(ctx));
        let transaction = self.transaction.as_mut().expect("the caller has looked");
        self.tenure.begin(ctx, transaction.number);
        let (id, epoch) = self.producer.expect("the caller has looked");
        let writes = match self.habits.adds_lazily {
            true => &transaction.split_writes().1[..1],
            false => &transaction.writes[..],
        };
        let partitions: BTreeSet<i32> = writes.iter().map(|write| write.partition).collect();
        let topic = (topic_name, partitions.into_iter().collect());
        let request = wire::add_partitions(transactional_id, (id, epoch), [topic]);
        let version = *ctx.chance.pick(&[0, 3]);
        patient(ctx.ask(&request, version, 0), self.patience)
    }

    fn ask_produce(&mut self, ctx: &mut ClientContext<'_>, next: usize) -> Ask {
        let (name, transactional_id) = (self.topic(), Some(self.id(ctx)));
        let (id, epoch) = self.producer.expect("the caller has looked");
        let transaction = self.transaction.as_mut().expect("the caller has looked");
        self.tenure.begin(ctx, transaction.number);
        let write = &mut transaction.writes[next];
        write.sent = true;
        let sequence = self.sequences.entry(write.partition).or_default();
        let codec = *ctx.chance.pick(&[Codec::None, Codec::None, Codec::Lz4]);
        let mut builder = BatchBuilder::new(codec).producer(id, epoch, *sequence).transactional();
        for _ in 0..write.records {
            let value = value(ctx.client, transaction.number);
            builder.push(ctx.wall_ms, None, Some(&value), &[]);
        }
        *sequence += i32::from(write.records);
        let mut request = wire::produce(name, Uuid::ZERO, write.partition, builder.build());
        request.transactional_id = transactional_id;
        let version = if self.own_epochs { 12 } else { *ctx.chance.pick(&[3, 9, 11]) };
        patient(ctx.ask(&request, version, 0), self.patience)
    }

    fn ask_end(&mut self, ctx: &mut ClientContext<'_>, commits: bool) -> Ask {
        let producer = self.producer.expect("the caller has looked");
        let request = wire::end_txn(self.id(ctx), producer, commits);
        self.transaction.as_mut().expect("the caller has looked").end = End::Asked { commits };
        if commits {
            ctx.ledger.transactions.committing((ctx.client, self.number), ctx.now);
        }
        let version = if self.own_epochs { 5 } else { *ctx.chance.pick(&[1, 3, 4]) };
        patient(ctx.ask(&request, version, 0), self.patience)
    }

    /// The next partition that is not read as far as it must be.
    fn ask_records(&self, ctx: &mut ClientContext<'_>) -> Ask {
        if let Some(partition) = self.out_of_range {
            return ctx.ask(&wire::list_offsets(&self.topic(), &[(partition, -2)]), 7, 0);
        }
        let transaction = self.transaction.as_ref().expect("the caller has looked");
        let first = ctx.ledger.first_offset;
        let floor = |partition| self.floors.get(&partition).copied().unwrap_or(first);
        let is_behind = |p: &i32| transaction.until.get(p).is_none_or(|until| floor(*p) < *until);
        let mut partitions = transaction.writes.iter().map(|write| write.partition);
        let partition = partitions.find(is_behind).expect("else it would be judged");
        let mut request = wire::fetch(&self.topic(), partition, floor(partition), 10_000, 50);
        request.isolation_level = 1;
        ctx.ask(&request, 12, i64::from(partition))
    }

    fn added(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        answer: &mut Reader,
    ) -> Result<Outcome, Failure> {
        let added: AddPartitionsToTxnResponse = wire::decoded(answer, asked.version)?;
        let partitions = added.results_by_topic_v3_and_below.iter();
        let mut codes =
            partitions.flat_map(|t| &t.results_by_partition).map(|p| p.partition_error_code);
        match codes.find(|code| *code != 0) {
            None => {
                self.require_open(ctx, asked)?;
                self.transaction.as_mut().expect("it asked").added = true;
            }
            Some(code) if is_shut_out(code) => {
                self.shut_out(ctx, asked, code)?;
                return Ok(Outcome::Unknown(code));
            }
            Some(code) if self.gives_up(ctx, asked, code) => {
                self.producer = None;
                return Ok(Outcome::Unknown(code));
            }
            Some(code) => return Err(wrong(format!("AddPartitionsToTxn failed: {code}"))),
        }
        Ok(Outcome::Step)
    }

    fn produced(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        answer: &mut Reader,
    ) -> Result<Outcome, Failure> {
        let produced = wire::produced(answer, asked.version)?;
        match produced.error_code {
            0 => {
                self.require_open(ctx, asked)?;
                let log = (self.topic().to_string(), produced.index);
                let transaction = self.transaction.as_mut().expect("it asked");
                let write = transaction.writes.iter().rfind(|write| write.sent).expect("it asked");
                let offsets = produced.base_offset..produced.base_offset + i64::from(write.records);
                ctx.ledger.transactions.wrote((ctx.client, self.number), log, offsets);
                let (sent, unsent) = transaction.split_writes();
                let is_added = |next: &Write| sent.iter().any(|w| w.partition == next.partition);
                let is_lazy = self.habits.adds_lazily && !self.own_epochs;
                transaction.added = !is_lazy || unsent.first().is_none_or(is_added);
                if ctx.chance.odds(1, 4) {
                    transaction.look = Some((produced.index, produced.base_offset));
                }
                Ok(Outcome::Step)
            }
            code if is_shut_out(code) => {
                self.shut_out(ctx, asked, code)?;
                Ok(Outcome::Unknown(code))
            }
            // Not even a sequence is sure after this: the transaction is given up.
            code if self.gives_up(ctx, asked, code) => {
                self.producer = None;
                Ok(Outcome::Unknown(code))
            }
            code => Err(wrong(format!("a batch was rejected: {produced:?}, {code}"))),
        }
    }

    fn ended(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        answer: &mut Reader,
    ) -> Result<Outcome, Failure> {
        let ended: EndTxnResponse = wire::decoded(answer, asked.version)?;
        let transaction = self.transaction.as_mut().expect("it asked");
        let End::Asked { commits } = transaction.end else {
            return Err(wrong(format!("{:?} was ended", transaction.end)));
        };
        match ended.error_code {
            0 => {
                transaction.end = End::Decided { commits };
                ctx.ledger.ended((ctx.client, self.number), commits, ctx.now)?;
                // With its own epoch, a transaction may be aborted again, which returns the next.
                if commits || !self.own_epochs {
                    self.require_open(ctx, asked)?;
                }
                self.tenure.ended();
                if self.own_epochs {
                    self.producer = Some((ended.producer_id, ended.producer_epoch));
                    self.former = self.producer.map(|producer| (producer, asked.at));
                    self.sequences.clear();
                }
                Ok(Outcome::Step)
            }
            // It has timed out, or its id has expired after a commit whose response was lost.
            code if is_shut_out(code) => {
                let is_forgotten = code == ErrorCode::INVALID_PRODUCER_ID_MAPPING.0
                    && commits
                    && transaction.is_end_repeated;
                ctx.ledger
                    .tolerates("an unknown outcome of a commit whose ID expired", is_forgotten);
                transaction.end =
                    if is_forgotten { End::Unknown } else { End::Decided { commits: false } };
                self.shut_out(ctx, asked, code)?;
                Ok(Outcome::Step)
            }
            code if self.gives_up(ctx, asked, code) => {
                self.producer = None;
                Ok(Outcome::Unknown(code))
            }
            code => Err(wrong(format!("EndTxn failed: {code}"))),
        }
    }

    /// A reader of committed records came while the transaction was open.
    fn looked(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        answer: &mut Reader,
    ) -> Result<Outcome, Failure> {
        let data = fetched(asked, answer)?;
        let number = self.transaction.as_ref().expect("it asked").number;
        let mut seen = committed(&data, &mut 0)?.into_iter();
        match seen.find(|(_, client, of)| (*client, *of) == (ctx.client, number)) {
            Some((offset, ..)) if !self.is_damaged(ctx) => Err(wrong(format!(
                "client {} read its open transaction {number} at offset {offset} with \
                 read_committed",
                ctx.client
            ))),
            _ => Ok(Outcome::Step),
        }
    }

    /// Retention has overtaken the reader, which continues at the log start offset.
    fn found_start(&mut self, asked: &Asked, answer: &mut Reader) -> Result<Outcome, Failure> {
        let response: ListOffsetsResponse = wire::decoded(answer, asked.version)?;
        let found = response.topics.first().and_then(|topic| topic.partitions.first());
        let found = found.ok_or_else(|| Failure::new("wire", "a response without partition"))?;
        if found.error_code == 0 {
            let floor = self.floors.entry(found.partition_index).or_default();
            *floor = found.offset.max(*floor);
            self.out_of_range = None;
            let transaction = self.transaction.as_mut().expect("it asked");
            transaction.is_trimmed = true;
            transaction.until.remove(&found.partition_index);
        }
        Ok(step(found.error_code, found.error_code == 0))
    }

    /// Records came, as a reader of committed ones gets them.
    fn read(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        answer: &mut Reader,
    ) -> Result<Outcome, Failure> {
        let data = fetched(asked, answer)?;
        if ctx.ledger.is_topic_damaged(&self.topic()) {
            self.transaction = None;
            return Ok(Outcome::Unknown(data.error_code));
        }
        if asked.is_stale_fetch {
            return Ok(Outcome::Unknown(6)); // its high watermark does not tell how far to read
        }
        if ctx.is_passing(asked, data.error_code) {
            return Ok(Outcome::Unknown(data.error_code));
        }
        if data.error_code == 1 && self.retention_ms.is_some() {
            self.out_of_range = Some(asked.tag as i32);
            return Ok(Outcome::Step);
        }
        if data.error_code != 0 {
            return Err(wrong(format!("a fetch failed: {}", data.error_code)));
        }
        let partition = asked.tag as i32;
        let (log, is_damaged) = ((self.topic().to_string(), partition), self.is_damaged(ctx));
        let floor = self.floors.entry(partition).or_insert(ctx.ledger.first_offset);
        let transaction = self.transaction.as_mut().expect("it asked");
        transaction.until.entry(partition).or_insert(data.high_watermark);
        let from = *floor;
        let visible = committed(&data, floor)?;
        ctx.ledger.read_committed(&log, from..*floor, &visible, ctx.now)?;
        for (offset, client, number) in visible {
            if client != ctx.client {
                continue;
            }
            if number != transaction.number && !is_damaged {
                return Err(wrong(format!(
                    "client {client} finds its transaction {number} at {offset} of partition {partition} after \
                     {} has begun",
                    transaction.number
                )));
            }
            *transaction.seen.entry(partition).or_default() += 1;
        }
        let is_read = |write: &Write| {
            let floor = self.floors.get(&write.partition);
            transaction.until.get(&write.partition).is_some_and(|until| floor >= Some(until))
        };
        if !transaction.writes.iter().all(is_read) {
            return Ok(Outcome::Step);
        }
        let transaction = self.transaction.take().expect("as above");
        match is_damaged {
            // Its end may be lost, but it must have one: else nobody would read on.
            true => Ok(Outcome::Success),
            false => transaction.judge(ctx.client),
        }
    }
}
