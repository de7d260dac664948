//! The batches of a transaction: their sequence numbers, their requests in flight, and retries.

use super::{id, logs, wrong};
use crate::chance::Chance;
use crate::failure::Failure;
use crate::ledger::transactions::LogName;
use crate::load::committed::value;
use crate::load::{Ask, Asked, ClientContext, wire};
use crate::routing::Destination;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_wire::batch::BatchBuilder;
use sordini_wire::codec::Codec;
use sordini_wire::message::produce::{ProduceRequest, ProduceResponse};
use sordini_wire::primitive::{Reader, Uuid};
use std::collections::VecDeque;

const IN_FLIGHT_MAX: usize = 5;

#[derive(Clone, Debug)]
struct Batch {
    log: LogName,
    records: i32,
    /// Assigned when it is first sent.
    sequence: Option<i32>,
    offset: Option<i64>,
}

/// See the module.
#[derive(Clone, Debug, Default)]
pub(super) struct Batches {
    all: Vec<Batch>,
    /// The batches of each request in flight.
    in_flight: VecDeque<Vec<usize>>,
    sequences: BTreeMap<LogName, i32>,
    /// Partitions that have acknowledged a batch of each producer ID. Others take any sequence.
    known: BTreeSet<(i64, LogName)>,
    producer_id: i64,
    /// The partitions that are yet to be added to the transaction, in the order of their batches.
    unadded: VecDeque<LogName>,
    /// Whether AddPartitionsToTxn for the first of them is in flight.
    is_adding: bool,
    /// Whether a batch of the transaction was sent without a known leader.
    pub is_misrouted: bool,
    /// The batches of the last request, if it has to wait for new routes.
    unrouted: Vec<usize>,
}

impl Batches {
    /// Draws those of the next transaction.
    pub fn draw(&mut self, chance: &mut Chance, adds_lazily: bool) {
        let logs: Vec<LogName> = logs().take(1 + chance.index(4)).collect();
        let batch = |chance: &mut Chance| Batch {
            log: chance.pick(&logs).clone(),
            records: 1 + chance.below(3) as i32,
            sequence: None,
            offset: None,
        };
        self.all = (0..1 + chance.below(8)).map(|_| batch(chance)).collect();
        self.unadded.clear();
        for Batch { log, .. } in self.all.iter().filter(|_| adds_lazily) {
            if !self.unadded.contains(log) {
                self.unadded.push_back(log.clone());
            }
        }
        self.is_misrouted = false;
        self.unrouted.clear();
    }

    /// The partition to add to the transaction now.
    pub fn add_next(&mut self) -> Option<&LogName> {
        let log = self.unadded.front().filter(|_| !self.is_adding)?;
        self.is_adding = true;
        Some(log)
    }

    /// That request has its response.
    pub fn on_added(&mut self, is_added: bool) {
        self.is_adding = false;
        if is_added {
            self.unadded.pop_front();
        }
    }

    /// The producer has a new epoch.
    pub fn restart(&mut self, producer_id: i64) {
        self.sequences.clear();
        self.producer_id = producer_id;
    }

    /// The partitions that they go to.
    pub fn logs(&self) -> BTreeSet<&LogName> {
        self.all.iter().map(|batch| &batch.log).collect()
    }

    pub fn are_acked(&self) -> bool {
        self.all.iter().all(|batch| batch.offset.is_some())
    }

    /// The place of the first record, once all are acknowledged.
    pub fn first_record(&self) -> (LogName, i64) {
        (self.all[0].log.clone(), self.all[0].offset.expect("it is acknowledged"))
    }

    /// The place of the last record.
    pub fn last_record(&self) -> (LogName, i64) {
        let last = self.all.last().expect("a transaction has a batch");
        (last.log.clone(), last.offset.expect("it is acknowledged") + i64::from(last.records) - 1)
    }

    /// Whether a partition that does not know the producer may have taken a later batch first.
    pub fn may_be_overtaken(&self) -> bool {
        let is_new = |log: &LogName| !self.known.contains(&(self.producer_id, log.clone()));
        let sent = || self.all.iter().filter(|batch| batch.sequence.is_some());
        let mut open = sent().filter(|batch| batch.offset.is_none());
        open.any(|batch| is_new(&batch.log) && sent().filter(|b| b.log == batch.log).count() > 1)
    }

    /// The next request: the oldest waiting batch, and the oldest of each partition of its leader.
    pub fn request(
        &mut self,
        ctx: &mut ClientContext<'_>,
        ((producer_id, epoch), number): ((i64, i16), u32),
        version: i16,
    ) -> Option<Ask> {
        let lacks_leader = |index: &usize| {
            let (topic, partition) = &self.all[*index].log;
            ctx.routes.last_leader(topic, *partition).is_none()
        };
        self.is_misrouted |=
            ctx.ledger.is_cluster && self.in_flight.iter().flatten().any(lacks_leader);
        let is_waiting = |index: &usize| {
            let log = &self.all[*index].log;
            // A partition recognizes a retry only among its producer's last five batches.
            let earlier = self.all[..*index].iter().filter(|batch| batch.log == *log);
            self.all[*index].offset.is_none()
                && earlier.skip_while(|batch| batch.offset.is_some()).count() < IN_FLIGHT_MAX
                && !self.unadded.contains(log)
                && !self.in_flight.iter().flatten().any(|n| n == index)
        };
        let mut chosen: Vec<usize> = Vec::new();
        let leader =
            |index: usize| ctx.routes.last_leader(&self.all[index].log.0, self.all[index].log.1);
        // Those routes may have taken some of them to a node that has never led their partition.
        let is_split = self.unrouted.windows(2).any(|pair| leader(pair[0]) != leader(pair[1]));
        for index in (0..self.all.len()).filter(is_waiting) {
            let is_first = chosen.iter().all(|other| self.all[*other].log != self.all[index].log);
            let is_routed = leader(index).is_some() || !ctx.ledger.is_cluster;
            if chosen
                .first()
                .is_none_or(|first| is_first && is_routed && leader(*first) == leader(index))
            {
                chosen.push(index);
            }
        }
        self.is_misrouted |= is_split;
        if chosen.is_empty() || self.in_flight.len() >= IN_FLIGHT_MAX {
            return None;
        }
        let (topic, partition) = self.all[chosen[0]].log.clone();
        let is_routed = ctx.routes.resolve(&Destination::Leader(topic, partition)).is_some();
        self.unrouted = if is_routed { Vec::new() } else { chosen.clone() };
        let (transactional_id, timeout_ms) = (Some(id(ctx).into()), wire::PRODUCE_MS);
        let mut request =
            ProduceRequest { transactional_id, acks: -1, timeout_ms, ..Default::default() };
        for index in &chosen {
            let Batch { log, records, sequence, .. } = &mut self.all[*index];
            let next = self.sequences.entry(log.clone()).or_default();
            let sequence =
                *sequence.get_or_insert_with(|| std::mem::replace(next, *next + *records));
            let builder = BatchBuilder::new(Codec::None).producer(producer_id, epoch, sequence);
            let mut builder = builder.transactional();
            for _ in 0..*records {
                builder.push(ctx.wall_ms, None, Some(&value(ctx.client, number)), &[]);
            }
            let one = wire::produce(log.0.as_str().into(), Uuid::ZERO, log.1, builder.build());
            for topic in one.topic_data {
                match request.topic_data.iter_mut().find(|other| other.name == topic.name) {
                    Some(other) => other.partition_data.extend(topic.partition_data),
                    None => request.topic_data.push(topic),
                }
            }
        }
        self.in_flight.push_back(chosen);
        Some(ctx.ask(&request, version, 0))
    }

    /// Takes the next response, and returns its first error code.
    pub fn classify(
        &mut self,
        ctx: &mut ClientContext<'_>,
        number: u32,
        asked: &Asked,
        body: &mut Reader,
    ) -> Result<i16, Failure> {
        let response: ProduceResponse = wire::decoded(body, asked.version)?;
        let mut code = 0;
        for index in self.in_flight.pop_front().expect("a request was sent") {
            let Batch { log, records, .. } = self.all[index].clone();
            let topics = response.responses.iter().filter(|topic| *topic.name == *log.0);
            let found = topics.flat_map(|t| &t.partition_responses).find(|p| p.index == log.1);
            let found =
                found.ok_or_else(|| Failure::new("wire", format!("no response for {log:?}")))?;
            if found.error_code != 0 {
                code = if code == 0 { found.error_code } else { code };
                continue;
            }
            let before = self.all[..index].iter().rfind(|batch| batch.log == log);
            let after = self.all[index + 1..].iter().filter(|batch| batch.log == log);
            let is_reordered = before.is_some_and(|batch| batch.offset >= Some(found.base_offset))
                || after.filter_map(|batch| batch.offset).any(|at| at <= found.base_offset);
            if is_reordered && !ctx.ledger.is_topic_damaged(&log.0) {
                return Err(wrong(format!("batch {index} overtook another: {found:?}, {self:?}")));
            }
            self.all[index].offset = Some(found.base_offset);
            if self.all[..index].iter().all(|batch| batch.log != log || batch.offset.is_some()) {
                self.known.insert((self.producer_id, log.clone()));
            }
            let offsets = found.base_offset..found.base_offset + i64::from(records);
            ctx.ledger.transactions.wrote((ctx.client, number), log, offsets);
        }
        Ok(code)
    }

    /// The connections are gone, so the requests in flight are sent again. Returns their number.
    pub fn lost(&mut self) -> usize {
        std::mem::take(&mut self.in_flight).len() + usize::from(std::mem::take(&mut self.is_adding))
    }
}
