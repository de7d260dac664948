//! A transactional producer that behaves like Kafka's Java client: up to five requests in flight,
//! several topics per request, and retries inside a transaction instead of a new epoch.
//!
//! Some transactions commit offsets. Some are abandoned, and an operator aborts them in one
//! partition. After some, DeleteRecords moves the log start offset into their records.
//!
//! With `adds_lazily`, AddPartitionsToTxn is pipelined with the batches of the partitions before.

mod batches;
mod requests;

use super::committed::committed;
use super::tenure::Tenure;
use super::transactional::{
    ADDS_LAZILY, Habits, PATIENCE, STALLS, STEADY, fetched, is_shut_out, patient,
};
use super::{Ask, Asked, ClientContext, Load, Outcome, RECONNECTS, Row};
use crate::chance::Chance;
use crate::failure::Failure;
use crate::heap::{MS, Nanos, SECOND};
use crate::ledger::groups::{GroupPart, TRANSACTIONS};
use crate::ledger::transactions::LogName;
use crate::scenario::{BadInput, Keys, Params, keys};
use batches::Batches;
use sordini_wire::message::Message;
use sordini_wire::message::produce::ProduceRequest;
use sordini_wire::primitive::Reader;
use std::collections::VecDeque;
use std::sync::Arc;
use toml::Table;

/// Its row.
pub const ROW: Row = Row {
    name: "pipelined",
    about: "transactions over two topics, with pipelining, retries, offsets and DeleteRecords",
    parameters: &[
        ("expires", "\"3s\"", "transaction timeout"),
        ("own_epochs", "true", "use transaction protocol version 2 (KIP-890)"),
        ("trims", "10", "percentage of transactions that DeleteRecords cuts into"),
        ADDS_LAZILY,
        STALLS,
        STEADY,
        RECONNECTS,
    ],
    make,
    draw: |chance| draw(chance).to_string(),
};

/// Partitions of each of the two topics.
const PARTITIONS: i32 = 2;
const OUT_OF_ORDER_SEQUENCE: i16 = 45;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    CreateTopic(usize),
    FindCoordinator(i8),
    Init,
    AddPartitions,
    Produce,
    AddOffsets,
    CommitOffsets,
    End {
        commits: bool,
    },
    /// The operator looks at the abandoned transaction.
    DescribeProducers,
    /// And aborts it, with this coordinator epoch.
    WriteMarker(i32),
    /// Deletes the records before the transaction's last one in a partition.
    Trim,
    /// Reads from there.
    Read,
}

#[derive(Clone, Debug, Default)]
struct Pipelined {
    timeout_ms: i32,
    own_epochs: bool,
    trims_percent: u64,
    habits: Habits,
    /// For how long it stalls once the transaction's batches are acknowledged, and then until when.
    stall: Option<Nanos>,
    asleep_until: Option<Nanos>,
    /// Whether a request has failed whose successors are still in flight.
    has_failed: bool,
    /// What is left to do; a step stays until it succeeds.
    script: VecDeque<Step>,
    /// Whether a request other than Produce is in flight.
    is_asking: bool,
    tenure: Tenure,
    /// `None` if the next transaction needs InitProducerId.
    producer: Option<(i64, i16)>,
    /// Whether a request of this epoch may still arrive, and join the next transaction.
    has_lost: bool,
    /// The transaction's number.
    number: u32,
    batches: Batches,
    /// Its offset commits, with their numbers in the ledger.
    commits: Vec<(GroupPart, usize)>,
}

fn make(params: &mut Params<'_>) -> Result<Arc<dyn Load>, BadInput> {
    Ok(Arc::new(Pipelined {
        timeout_ms: (params.time("expires")?.unwrap_or(3 * SECOND) / MS) as i32,
        own_epochs: params.flag("own_epochs")?.unwrap_or(true),
        trims_percent: params.number("trims", 0..101)?.unwrap_or(10),
        habits: Habits::read(params)?,
        ..Pipelined::default()
    }))
}

fn draw(chance: &mut Chance) -> Table {
    let (expires, own_epochs) = (chance.pick(&["500ms", "3s", "3s"]), chance.odds(2, 3));
    let trims = chance.pick(&[0, 10, 50]);
    keys!(expires = expires, own_epochs = own_epochs, trims = trims)
        .and(Habits::draw(chance, expires))
}

fn topic(index: usize) -> String {
    format!("{TRANSACTIONS}pipelined-{index}")
}

fn logs() -> impl Iterator<Item = LogName> {
    (0..2).flat_map(|index| (0..PARTITIONS).map(move |partition| (topic(index), partition)))
}

/// The transactional ID, and the group ID.
fn id(ctx: &ClientContext<'_>) -> String {
    format!("pipelined-{}", ctx.client)
}

fn wrong(what: String) -> Failure {
    Failure::new("transactions", what)
}

impl Load for Pipelined {
    fn fork(&self) -> Box<dyn Load> {
        Box::new(self.clone())
    }

    fn sample(&mut self, ctx: &mut ClientContext<'_>) {
        self.asleep_until = self.asleep_until.filter(|until| ctx.now < *until);
        if !self.script.is_empty() {
            return;
        }
        ctx.ledger.tally.begun += 1;
        let script = &mut self.script;
        if self.number == 0 {
            script.extend([0, 1].map(Step::CreateTopic));
            script.extend([0, 1].map(Step::FindCoordinator));
        }
        self.number += 1;
        let adds_lazily = self.habits.adds_lazily && !self.own_epochs;
        self.batches.draw(ctx.chance, adds_lazily);
        self.stall = self.habits.stall(ctx, self.timeout_ms);
        self.commits.clear();
        // Before version 2, only a new epoch fences the delayed requests of the last transaction.
        if self.producer.is_none() || self.has_lost && !self.own_epochs {
            script.push_back(Step::Init);
        }
        script.extend((!adds_lazily).then_some(Step::AddPartitions));
        script.push_back(Step::Produce);
        if ctx.chance.odds(1, 3) {
            script.extend([Step::AddOffsets, Step::CommitOffsets]);
        }
        script.retain(|step| {
            !self.own_epochs || !matches!(step, Step::AddPartitions | Step::AddOffsets)
        });
        script.push_back(match ctx.chance.below(12) {
            0 if !self.habits.is_steady => Step::DescribeProducers,
            n => Step::End { commits: n > 4 },
        });
        if ctx.happens(self.trims_percent) {
            script.extend([Step::Trim, Step::Read]);
        }
    }

    fn send(&mut self, ctx: &mut ClientContext<'_>) -> Option<Ask> {
        let step =
            *self.script.front().filter(|_| !self.is_asking && self.asleep_until.is_none())?;
        self.is_asking = step != Step::Produce;
        Some(patient(self.request(ctx, step)?, PATIENCE))
    }

    fn classify(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        body: &mut Reader,
    ) -> Result<Outcome, Failure> {
        self.is_asking = false;
        let step = *self.script.front().expect("a request was sent");
        let code = match step {
            Step::Produce if asked.key != ProduceRequest::API_KEY => {
                let code = self.response(ctx, Step::AddPartitions, asked, body)?;
                self.batches.on_added(code == 0);
                code
            }
            Step::Produce => self.batches.classify(ctx, self.number, asked, body)?,
            Step::Read => self.read(ctx, asked, body)?,
            _ => self.response(ctx, step, asked, body)?,
        };
        if code != 0 {
            return self.failed(ctx, asked, code);
        }
        if step != Step::Produce || self.batches.are_acked() {
            self.script.pop_front();
            let stall = self.stall.take_if(|_| step == Step::Produce);
            self.asleep_until = stall.map(|time| ctx.now + time);
        }
        Ok(if self.script.is_empty() { Outcome::Success } else { Outcome::Step })
    }

    fn lost(&mut self, ctx: &mut ClientContext<'_>) {
        let in_flight = self.batches.lost() + usize::from(std::mem::take(&mut self.is_asking));
        ctx.ledger.tally.unknown += in_flight as u64;
        (self.has_lost, self.has_failed) = (true, false);
        self.tenure.lost(ctx);
    }

    fn keeps_connections(&self) -> bool {
        self.habits.keeps_connections && !self.script.is_empty()
    }

    fn is_finished(&self) -> bool {
        self.script.is_empty() || self.asleep_until.is_some()
    }
}

impl Pipelined {
    fn is_damaged(&self, ctx: &ClientContext<'_>) -> bool {
        self.tenure.is_damaged(ctx.ledger) || (0..2).any(|n| ctx.ledger.is_topic_damaged(&topic(n)))
    }

    /// Retries the step, or gives the transaction up.
    fn failed(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        code: i16,
    ) -> Result<Outcome, Failure> {
        let step = self.script[0];
        let is_setup = matches!(step, Step::CreateTopic(_) | Step::FindCoordinator(_));
        let is_damaged = self.is_damaged(ctx);
        let is_flipped = ctx.ledger.causes.flipped.iter().any(|(client, _)| *client == ctx.client);
        let may_overtake = is_flipped || self.batches.is_misrouted;
        let is_reordered = code == OUT_OF_ORDER_SEQUENCE
            && (may_overtake && self.batches.may_be_overtaken()
                || ctx.ledger.may_have_expired_producers(ctx.now));
        let follows_failure = std::mem::replace(&mut self.has_failed, true);
        match code {
            _ if is_setup => return Ok(Outcome::Unknown(code)),
            _ if ctx.ledger.tolerates("any error after corruption", is_damaged) => {}
            _ if ctx.is_passing(asked, code) => return Ok(Outcome::Unknown(code)),
            OUT_OF_ORDER_SEQUENCE if follows_failure => return Ok(Outcome::Unknown(code)),
            _ if is_shut_out(code) => self.tenure.fenced(ctx, asked, code)?,
            _ if ctx.ledger.tolerates("a producer's first batch was overtaken", is_reordered) => {}
            _ => return Err(wrong(format!("{step:?} returned error {code}: {self:?}"))),
        }
        self.script.clear();
        self.producer = None;
        // The connections are closed, and with them the requests that are still in flight.
        Ok(Outcome::Unknown(code))
    }

    fn read(
        &self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        body: &mut Reader,
    ) -> Result<i16, Failure> {
        let (data, (log, from)) = (fetched(asked, body)?, self.batches.last_record());
        let trimmed_to = ctx.ledger.transactions.logs[&log].trimmed_to;
        // Another client has trimmed further, or a follower lags.
        if data.error_code == 1 && (trimmed_to > from || asked.is_stale_fetch) {
            return Ok(0);
        }
        let mut floor = from;
        let visible = committed(&data, &mut floor)?;
        ctx.ledger.read_committed(&log, from..floor, &visible, ctx.now)?;
        Ok(data.error_code)
    }
}
