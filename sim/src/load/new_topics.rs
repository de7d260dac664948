//! Topics that are used at once, while some nodes' metadata may still lack them.
//!
//! For each new topic the client commits an offset and one transaction. It then keeps probing:
//! the offset must stay, the transaction must stay ended, and a late batch of it must be refused.
//! If the response to the commit is lost it tries to abort, and then the record must stay hidden.
//!
//! Some topics replace a deleted one of the same name, which lagging nodes may still lead. The
//! client then writes by topic ID.
//!
//! It has no parameters.

use super::committed::{committed, value};
use super::tenure::Tenure;
use super::transactional::{PATIENCE, create_topic, fetched, is_shut_out, patient};
use super::{Ask, Asked, ClientContext, Load, Outcome, Row, no_parameters, wire};
use crate::failure::Failure;
use crate::heap::{MS, Nanos};
use crate::ledger::Part;
use crate::ledger::groups::{GroupPart, TRANSACTIONS};
use sordini_wire::batch::BatchBuilder;
use sordini_wire::codec::Codec;
use sordini_wire::message::add_partitions_to_txn::AddPartitionsToTxnResponse;
use sordini_wire::message::create_topics::CreateTopicsResponse;
use sordini_wire::message::delete_topics::{
    DeleteTopicState, DeleteTopicsRequest, DeleteTopicsResponse,
};
use sordini_wire::message::end_txn::EndTxnResponse;
use sordini_wire::message::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};
use sordini_wire::message::list_offsets::ListOffsetsResponse;
use sordini_wire::message::offset_commit::OffsetCommitResponse;
use sordini_wire::message::offset_fetch::{
    OffsetFetchRequest, OffsetFetchRequestTopic, OffsetFetchResponse,
};
use sordini_wire::primitive::{Reader, Str, Uuid};
use std::sync::Arc;

/// Its row.
pub const ROW: Row = Row {
    name: "new_topics",
    about: "offsets and transactions on topics that were just created, and late batches",
    parameters: &[],
    make: |_| Ok(Arc::new(NewTopics::default())),
    draw: no_parameters,
};

/// Topics of one client.
const TOPICS_MAX: usize = 10;
/// The longest pause between two topics.
const PAUSE: Nanos = 600 * MS;
/// The longest pause before a commit: enough for a failover.
const OPEN: Nanos = 2000 * MS;
/// The offset that is committed.
const OFFSET: i64 = 42;
const TIMEOUT_MS: i32 = 3000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    /// With one replica, which needs no other node to acknowledge a marker.
    CreatePredecessor,
    DeletePredecessor,
    Create,
    /// A record outside the transaction, which tells the topic from its empty predecessor.
    Fill,
    CommitOffset,
    Init,
    AddPartition,
    Produce,
    End,
    /// A repeated EndTxn succeeds only once all markers are written.
    AwaitMarkers,
    Abort,
    ProbeAborted,
    ProbeOffset,
    ProbeStable,
    ProbeLateBatch,
}

#[derive(Clone, Debug, Default)]
struct Topic {
    /// Also the group id and the transactional id.
    name: Str,
    /// The number of its transaction in the ledger.
    number: u32,
    tenure: Tenure,
    /// The number of the last offset commit in the ledger.
    commit: usize,
    own_epochs: bool,
    is_recreated: bool,
    /// The ID from the last creation.
    id: Uuid,
    producer: (i64, i16),
    /// The offset of the transaction's record.
    record: i64,
    /// The steps that remain, last first.
    script: Vec<Step>,
    /// The script goes on then.
    resume_at: Nanos,
}

#[derive(Clone, Debug, Default)]
struct NewTopics {
    topics: Vec<Topic>,
    next_topic_at: Nanos,
    /// What was acknowledged and can be checked, by topic.
    probes: Vec<(usize, Step)>,
    current: Option<(usize, Step)>,
    is_sent: bool,
}

impl Load for NewTopics {
    fn fork(&self) -> Box<dyn Load> {
        Box::new(self.clone())
    }

    fn sample(&mut self, ctx: &mut ClientContext<'_>) {
        if self.current.is_some() {
            return;
        }
        if self.topics.len() < TOPICS_MAX && self.next_topic_at <= ctx.now {
            self.next_topic_at = ctx.now + ctx.chance.below(PAUSE);
            self.topics.push(Topic::new(ctx, self.topics.len()));
        }
        let due = (0..self.topics.len()).filter_map(|index| self.next_step(index, ctx.now));
        let due: Vec<_> = due.collect();
        let choices = if due.is_empty() { &self.probes } else { &due };
        if !choices.is_empty() {
            self.current = Some(*ctx.chance.pick(choices));
            ctx.ledger.tally.begun += 1;
        }
    }

    fn send(&mut self, ctx: &mut ClientContext<'_>) -> Option<Ask> {
        let (index, step) = self.current.filter(|_| !self.is_sent)?;
        self.is_sent = true;
        self.topics[index].note_request(ctx, step);
        Some(patient(self.topics[index].request(ctx, step), PATIENCE))
    }

    fn classify(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        answer: &mut Reader,
    ) -> Result<Outcome, Failure> {
        self.is_sent = false;
        let (index, step) = self.current.expect("a request was sent");
        let topic = &mut self.topics[index];
        let (code, offset) = topic.response(step, asked, answer)?;
        topic.note_response(ctx, (step, asked), (code, offset))?;
        let is_predecessor = matches!(code, 3 | 100)
            || step == Step::ProbeStable && code == 0 && offset < topic.record;
        if ctx.is_passing(asked, code) || topic.is_recreated && is_predecessor {
            // The step is repeated later: one lagging node must not hold up the other topics.
            self.current.take_if(|_| !matches!(step, Step::Abort | Step::AwaitMarkers));
            return Ok(Outcome::Unknown(code));
        }
        self.current = None;
        let is_legal = match step {
            Step::ProbeOffset => code == 0,
            Step::ProbeStable => code == 0 && offset > topic.record,
            Step::ProbeLateBatch => code != 0,
            Step::ProbeAborted => offset < 0,
            // The cluster may have too few nodes, or too many partitions.
            Step::Create | Step::CreatePredecessor => true,
            // The commit whose response was lost has succeeded.
            Step::Abort if code == 48 => true,
            _ if is_shut_out(code) => topic.tenure.fenced(ctx, asked, code).map(|()| true)?,
            _ => code == 0,
        };
        if !is_legal {
            let check = if step == Step::ProbeOffset { "groups" } else { "transactions" };
            let what = format!("{step:?} returned error {code} and offset {offset} for {topic:?}");
            return Err(Failure::new(check, what));
        }
        if topic.script.pop_if(|next| *next == step).is_none() {
            return Ok(Outcome::Success);
        }
        match step {
            // It timed out. InitProducerId succeeds only once the markers are written.
            Step::End | Step::Abort if topic.is_recreated && matches!(code, 47 | 90) => {
                topic.script = vec![Step::ProbeStable, Step::Init];
            }
            _ if code != 0 => topic.script.clear(),
            Step::CommitOffset => self.probes.push((index, Step::ProbeOffset)),
            Step::CreatePredecessor => topic.resume_at = ctx.now + ctx.chance.below(PAUSE),
            Step::Produce => {
                (topic.record, topic.resume_at) = (offset, ctx.now + ctx.chance.below(OPEN));
            }
            Step::Abort => self.probes.push((index, Step::ProbeAborted)),
            Step::AwaitMarkers => {
                self.probes.extend([(index, Step::ProbeStable), (index, Step::ProbeLateBatch)]);
            }
            _ => {}
        }
        self.current = self.next_step(index, ctx.now);
        Ok(if self.current.is_some() { Outcome::Step } else { Outcome::Success })
    }

    fn lost(&mut self, ctx: &mut ClientContext<'_>) {
        self.topics.iter_mut().for_each(|topic| topic.tenure.lost(ctx));
        if std::mem::take(&mut self.is_sent) {
            ctx.ledger.tally.unknown += 1;
            match self.current {
                // It could arrive after the commit, and legally begin another transaction.
                Some((index, Step::AddPartition)) => {
                    self.topics[index].script.clear();
                    self.current = None;
                }
                Some((index, Step::End)) if ctx.chance.odds(2, 3) => {
                    self.topics[index].script = vec![Step::ProbeAborted, Step::Abort];
                    self.current = Some((index, Step::Abort));
                }
                _ => {}
            }
        }
    }

    fn is_finished(&self) -> bool {
        self.current.is_none()
    }
}

impl NewTopics {
    fn next_step(&self, index: usize, now: Nanos) -> Option<(usize, Step)> {
        let topic = &self.topics[index];
        topic.script.last().filter(|_| topic.resume_at <= now).map(|step| (index, *step))
    }
}

impl Topic {
    fn new(ctx: &mut ClientContext<'_>, number: usize) -> Topic {
        use Step::{AddPartition, AwaitMarkers, CommitOffset, Create, End, Init, Produce};
        let own_epochs = ctx.chance.odds(1, 2);
        let mut script = vec![Create, CommitOffset, Init, AddPartition, Produce, End, AwaitMarkers];
        script.retain(|step| *step != AddPartition || !own_epochs);
        // Only the versions with an epoch for each transaction have topic IDs.
        let is_recreated = own_epochs && ctx.chance.odds(1, 2);
        if is_recreated {
            let steps = [Step::CreatePredecessor, Step::DeletePredecessor, Create, Step::Fill];
            script.splice(..2, steps);
        }
        script.push(Step::ProbeStable);
        script.reverse();
        let name = Str::from(format!("{TRANSACTIONS}new-{}-{number}", ctx.client));
        Topic {
            name,
            number: number as u32 + 1,
            own_epochs,
            is_recreated,
            script,
            ..Topic::default()
        }
    }

    fn group_part(&self, ctx: &mut ClientContext<'_>) -> GroupPart {
        let groups = &mut ctx.ledger.groups;
        (groups.number(&self.name), Part { topic: groups.topic(&self.name), partition: 0 })
    }

    /// Tells the ledger of a request.
    fn note_request(&mut self, ctx: &mut ClientContext<'_>, step: Step) {
        match step {
            Step::CommitOffset => {
                let part = self.group_part(ctx);
                self.commit = ctx.ledger.groups.commit(part, OFFSET, ctx.now);
            }
            Step::Init => self.tenure.claim(ctx, &self.name, TIMEOUT_MS),
            Step::AddPartition | Step::Produce => self.tenure.begin(ctx, self.number),
            Step::End => ctx.ledger.transactions.committing((ctx.client, self.number), ctx.now),
            _ => {}
        }
    }

    /// Tells the ledger of a response.
    fn note_response(
        &mut self,
        ctx: &mut ClientContext<'_>,
        (step, asked): (Step, &Asked),
        (code, offset): (i16, i64),
    ) -> Result<(), Failure> {
        let key = (ctx.client, self.number);
        match (step, code) {
            (Step::Init, _) => self.tenure.claimed(ctx, (code == 0).then_some(self.producer)),
            (Step::CommitOffset, 0) => {
                let part = self.group_part(ctx);
                ctx.ledger.groups.acked(part, self.commit, ctx.now);
            }
            (Step::ProbeOffset, 0) => {
                let part = self.group_part(ctx);
                ctx.ledger.groups.read(part, offset, asked.at, ctx.now);
            }
            (Step::Produce, 0) => {
                ctx.ledger.transactions.wrote(key, (self.name.to_string(), 0), offset..offset + 1);
            }
            (Step::End | Step::Abort, 0) => ctx.ledger.ended(key, step == Step::End, ctx.now)?,
            _ => {}
        }
        Ok(())
    }

    fn request(&self, ctx: &mut ClientContext<'_>, step: Step) -> Ask {
        let (name, id) = (self.name.clone(), self.name.clone());
        let (producer_id, producer_epoch) = self.producer;
        match step {
            Step::CreatePredecessor => {
                let mut request = create_topic(&name, 1);
                request.topics[0].replication_factor = 1;
                ctx.ask(&request, 7, 0)
            }
            Step::DeletePredecessor => {
                let topic =
                    DeleteTopicState { name: None, topic_id: self.id, ..Default::default() };
                let (topics, timeout_ms) = (vec![topic], 30_000);
                ctx.ask(&DeleteTopicsRequest { topics, timeout_ms, ..Default::default() }, 6, 0)
            }
            Step::Create => ctx.ask(&create_topic(&name, 1), 7, 0),
            Step::Fill => {
                let mut batch = BatchBuilder::new(Codec::None);
                batch.push(ctx.wall_ms, None, Some(&value(ctx.client, 0)), &[]);
                ctx.ask(&wire::produce(name, self.id, 0, batch.build()), 13, 0)
            }
            Step::CommitOffset => ctx.ask(&wire::commit_offsets(id, name, [(0, OFFSET)]), 8, 0),
            Step::Init => {
                let request = InitProducerIdRequest {
                    transactional_id: Some(id),
                    transaction_timeout_ms: TIMEOUT_MS,
                    ..Default::default()
                };
                ctx.ask(&request, 4, 0)
            }
            Step::AddPartition => {
                let request =
                    wire::add_partitions(id, (producer_id, producer_epoch), [(name, vec![0])]);
                ctx.ask(&request, 3, 0)
            }
            Step::Produce | Step::ProbeLateBatch => {
                let sequence = i32::from(step == Step::ProbeLateBatch);
                let mut batch = BatchBuilder::new(Codec::None)
                    .producer(producer_id, producer_epoch, sequence)
                    .transactional();
                batch.push(ctx.wall_ms, None, Some(&value(ctx.client, self.number)), &[]);
                let mut request = wire::produce(name, self.id, 0, batch.build());
                request.transactional_id = Some(id);
                ctx.ask(&request, 11 + i16::from(self.own_epochs) + i16::from(self.is_recreated), 0)
            }
            Step::End | Step::AwaitMarkers | Step::Abort => {
                let request = wire::end_txn(id, (producer_id, producer_epoch), step != Step::Abort);
                ctx.ask(&request, if self.own_epochs { 5 } else { 4 }, 0)
            }
            Step::ProbeOffset => {
                let topic = OffsetFetchRequestTopic {
                    name,
                    partition_indexes: vec![0],
                    ..Default::default()
                };
                let topics = Some(vec![topic]);
                ctx.ask(&OffsetFetchRequest { group_id: id, topics, ..Default::default() }, 7, 0)
            }
            Step::ProbeAborted => {
                let mut request = wire::fetch(&name, 0, self.record, 10_000, 0);
                (request.isolation_level, request.topics[0].topic_id) = (1, self.id);
                ctx.ask(&request, 12 + i16::from(self.is_recreated), 0)
            }
            Step::ProbeStable => {
                let mut request = wire::list_offsets(&name, &[(0, -1)]);
                request.isolation_level = 1;
                ctx.ask(&request, 7, 0)
            }
        }
    }

    /// The error code of a response, and its offset if it has one.
    fn response(
        &mut self,
        step: Step,
        asked: &Asked,
        body: &mut Reader,
    ) -> Result<(i16, i64), Failure> {
        let version = asked.version;
        let found = match step {
            Step::Create | Step::CreatePredecessor => {
                let response: CreateTopicsResponse = wire::decoded(body, version)?;
                response.topics.first().map(|topic| match topic.error_code {
                    0 if self.is_recreated => {
                        self.id = topic.topic_id;
                        (0, -1)
                    }
                    // TOPIC_ALREADY_EXISTS follows an attempt whose response was lost.
                    36 if !self.is_recreated => (0, -1),
                    code => (code, -1),
                })
            }
            Step::DeletePredecessor => {
                let response: DeleteTopicsResponse = wire::decoded(body, version)?;
                // So does UNKNOWN_TOPIC_ID.
                let code = response.responses.first().map(|topic| topic.error_code);
                code.map(|code| (if code == 100 { 0 } else { code }, -1))
            }
            Step::CommitOffset => {
                let response: OffsetCommitResponse = wire::decoded(body, version)?;
                let partition = response.topics.first().and_then(|t| t.partitions.first());
                partition.map(|p| (p.error_code, -1))
            }
            Step::Init => {
                let response: InitProducerIdResponse = wire::decoded(body, version)?;
                self.producer = (response.producer_id, response.producer_epoch);
                Some((response.error_code, -1))
            }
            Step::AddPartition => {
                let response: AddPartitionsToTxnResponse = wire::decoded(body, version)?;
                let topic = response.results_by_topic_v3_and_below.first();
                let partition = topic.and_then(|t| t.results_by_partition.first());
                partition.map(|p| (p.partition_error_code, -1))
            }
            Step::Fill | Step::Produce | Step::ProbeLateBatch => {
                let partition = wire::produced(body, version)?;
                Some((partition.error_code, partition.base_offset))
            }
            Step::End | Step::AwaitMarkers | Step::Abort => {
                Some((wire::decoded::<EndTxnResponse>(body, version)?.error_code, -1))
            }
            Step::ProbeOffset => {
                let response: OffsetFetchResponse = wire::decoded(body, version)?;
                let partition = response.topics.first().and_then(|t| t.partitions.first());
                match response.error_code {
                    0 => partition.map(|p| (p.error_code, p.committed_offset)),
                    code => Some((code, -1)),
                }
            }
            Step::ProbeAborted => {
                let data = fetched(asked, body)?;
                let offsets = committed(&data, &mut 0)?.into_iter().map(|(offset, ..)| offset);
                // A delayed duplicate of the plain record may follow.
                let visible = offsets.min().filter(|at| !self.is_recreated || *at == self.record);
                Some((data.error_code, visible.unwrap_or(-1)))
            }
            Step::ProbeStable => {
                let response: ListOffsetsResponse = wire::decoded(body, version)?;
                let partition = response.topics.first().and_then(|t| t.partitions.first());
                partition.map(|p| (p.error_code, p.offset))
            }
        };
        found.ok_or_else(|| Failure::new("wire", format!("the response to {step:?} is empty")))
    }
}
