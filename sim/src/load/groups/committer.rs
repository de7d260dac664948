//! A member's transactional producer, which commits offsets with its generation (KIP-447).

use crate::failure::Failure;
use crate::ledger::transactions::Key;
use crate::load::tenure::Tenure;
use crate::load::transactional::{PATIENCE, ask_coordinator, is_shut_out, patient};
use crate::load::{Ask, Asked, ClientContext, Outcome, wire};
use sordini_wire::message::end_txn::EndTxnResponse;
use sordini_wire::message::find_coordinator::FindCoordinatorResponse;
use sordini_wire::message::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};
use sordini_wire::message::offset_commit::OffsetCommitRequest;
use sordini_wire::message::txn_offset_commit::{
    TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use sordini_wire::primitive::{Reader, Str};

const TIMEOUT_MS: i32 = 1000;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Step {
    #[default]
    Find,
    Init,
    Commit,
    End {
        commits: bool,
    },
}

/// See the module.
#[derive(Clone, Debug, Default)]
pub struct Committer {
    step: Step,
    tenure: Tenure,
    producer: (i64, i16),
    number: u32,
    /// Whether a request of [`Committer::ask`] is in flight.
    pub is_asking: bool,
}

fn id(ctx: &ClientContext<'_>) -> Str {
    format!("member-{}", ctx.client).into()
}

impl Committer {
    /// Whether a transaction has offsets, and is yet to be ended.
    pub fn must_end(&self) -> bool {
        matches!(self.step, Step::End { .. })
    }

    /// The request that must come before the next commit, if any.
    pub fn ask(&mut self, ctx: &mut ClientContext<'_>) -> Option<Ask> {
        let ((producer_id, producer_epoch), transactional_id) = (self.producer, id(ctx));
        let ask = match self.step {
            Step::Commit => return None,
            Step::Find => ask_coordinator(ctx, transactional_id),
            Step::Init => {
                self.tenure.claim(ctx, &transactional_id, TIMEOUT_MS);
                let request = InitProducerIdRequest {
                    transactional_id: Some(transactional_id),
                    transaction_timeout_ms: TIMEOUT_MS,
                    ..Default::default()
                };
                ctx.ask(&request, 5, 0)
            }
            Step::End { commits } => {
                if commits {
                    ctx.ledger.transactions.committing((ctx.client, self.number), ctx.now);
                }
                let request =
                    wire::end_txn(transactional_id, (producer_id, producer_epoch), commits);
                ctx.ask(&request, 5, 0)
            }
        };
        self.is_asking = true;
        Some(patient(ask, PATIENCE))
    }

    /// The response to that request.
    pub fn classify(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        body: &mut Reader,
    ) -> Result<Outcome, Failure> {
        self.is_asking = false;
        let (code, next) = match self.step {
            Step::Find | Step::Commit => {
                let found: FindCoordinatorResponse = wire::decoded(body, asked.version)?;
                (found.error_code, Step::Init)
            }
            Step::Init => {
                let given: InitProducerIdResponse = wire::decoded(body, asked.version)?;
                self.producer = (given.producer_id, given.producer_epoch);
                self.tenure.claimed(ctx, (given.error_code == 0).then_some(self.producer));
                (given.error_code, Step::Commit)
            }
            Step::End { commits } => {
                let ended: EndTxnResponse = wire::decoded(body, asked.version)?;
                if ended.error_code == 0 {
                    ctx.ledger.ended((ctx.client, self.number), commits, ctx.now)?;
                    self.producer = (ended.producer_id, ended.producer_epoch);
                    self.tenure.ended();
                }
                (ended.error_code, Step::Commit)
            }
        };
        if code != 0 {
            return self.failed(ctx, asked, code);
        }
        self.step = next;
        Ok(Outcome::Step)
    }

    /// Begins a transaction with the offsets of `plain`.
    pub fn commit(
        &mut self,
        ctx: &mut ClientContext<'_>,
        plain: OffsetCommitRequest,
    ) -> (TxnOffsetCommitRequest, Key) {
        self.number += 1;
        self.tenure.begin(ctx, self.number);
        // Unless the response is a success, a new epoch aborts it.
        self.step = Step::Init;
        let topics = plain.topics.into_iter().map(|topic| {
            let partitions = topic.partitions.iter().map(|p| TxnOffsetCommitRequestPartition {
                partition_index: p.partition_index,
                committed_offset: p.committed_offset,
                ..Default::default()
            });
            let partitions = partitions.collect();
            TxnOffsetCommitRequestTopic { name: topic.name, partitions, ..Default::default() }
        });
        let request = TxnOffsetCommitRequest {
            transactional_id: id(ctx),
            group_id: plain.group_id,
            producer_id: self.producer.0,
            producer_epoch: self.producer.1,
            generation_id_or_member_epoch: plain.generation_id_or_member_epoch,
            member_id: plain.member_id,
            group_instance_id: plain.group_instance_id,
            topics: topics.collect(),
            ..Default::default()
        };
        (request, (ctx.client, self.number))
    }

    /// The offsets were accepted.
    pub fn accepted(&mut self, ctx: &mut ClientContext<'_>) {
        self.step = Step::End { commits: ctx.chance.odds(3, 4) };
    }

    /// A request has failed for a reason that has nothing to do with the group.
    pub fn failed(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        code: i16,
    ) -> Result<Outcome, Failure> {
        if is_shut_out(code) {
            self.tenure.fenced(ctx, asked, code)?;
            self.step = Step::Init;
            return Ok(Outcome::Step);
        }
        match ctx.is_passing(asked, code) {
            true => Ok(Outcome::Unknown(code)),
            false => Err(Failure::new("transactions", format!("{asked:?} returned error {code}"))),
        }
    }

    /// The connection is gone.
    pub fn lost(&mut self, ctx: &mut ClientContext<'_>) {
        self.is_asking = false;
        self.tenure.lost(ctx);
    }
}
