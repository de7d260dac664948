//! A consumer that asks, as each does after a change of the leader, whether the log was cut under
//! it: which epoch leads, and where the one of its last record ended (KIP-320). It asks for several
//! partitions at once, also for epochs that are long over, and now and then with a leader epoch
//! that is old or invented.
//!
//! What it is told goes into the ledger, and the check of leader epochs holds it against the
//! records.
//!
//! It has no parameters.

use super::single::Single;
use super::{Ask, Asked, ClientContext, Load, Outcome, Row, no_parameters, wire};
use crate::failure::Failure;
use crate::ledger::epochs::EpochEnd;
use crate::ledger::{Known, Part};
use crate::scenario::{BadInput, Params};
use sordini_wire::message::metadata::MetadataResponse;
use sordini_wire::message::offset_for_leader_epoch::{
    OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse, OffsetForLeaderPartition,
    OffsetForLeaderTopic,
};
use sordini_wire::primitive::{Reader, Str};
use std::sync::Arc;

/// Its row.
pub const ROW: Row = Row {
    name: "epochs",
    about: "looks up current leader epochs and the end offsets of earlier ones",
    parameters: &[],
    make,
    draw: no_parameters,
};

/// How many answers of one client are remembered.
const ENDS_MAX: usize = 2000;

/// The broker's epoch is newer, or older, than the one that the client named.
const FENCED: i16 = 74;
const UNKNOWN: i16 = 75;

#[derive(Clone, Debug, Default)]
struct Epochs {
    /// With what was known of each partition when it was sent: its newest epoch, start and end.
    at_hand: Single<Wish, Vec<(i32, Known)>>,
}

#[derive(Clone, Debug)]
enum Wish {
    /// Who leads?
    Leaders,
    /// Where did these epochs end? With the leader's epoch as the client knows it, or -1.
    Ends(Vec<Question>),
}

#[derive(Clone, Copy, Debug)]
struct Question {
    part: Part,
    leader: i32,
    epoch: i32,
}

fn make(_: &mut Params<'_>) -> Result<Arc<dyn Load>, BadInput> {
    Ok(Arc::new(Epochs::default()))
}

impl Load for Epochs {
    fn fork(&self) -> Box<dyn Load> {
        Box::new(self.clone())
    }

    fn sample(&mut self, ctx: &mut ClientContext<'_>) {
        if !self.at_hand.begins(ctx) {
            return;
        }
        let question = |ctx: &mut ClientContext<'_>, part| {
            let known: Vec<i32> = ctx.ledger.epochs.of(part).collect();
            let newest = ctx.ledger.epochs.newest(part);
            let epoch = match ctx.chance.below(8) {
                0 => newest + 1 + ctx.chance.below(3) as i32,
                1 => ctx.chance.below(newest.max(0) as u64 + 1) as i32,
                2 => -1,
                _ => known[ctx.chance.index(known.len())],
            };
            let leader = *ctx.chance.pick(&[-1, -1, -1, newest, newest, newest - 1, newest + 1]);
            Question { part, leader, epoch }
        };
        let parts = ctx.some_partitions();
        let are_known = parts.iter().all(|part| ctx.ledger.epochs.newest(*part) >= 0);
        self.at_hand.want(match are_known && ctx.chance.odds(3, 4) {
            true => Wish::Ends(parts.into_iter().map(|part| question(ctx, part)).collect()),
            false => Wish::Leaders,
        });
    }

    fn send(&mut self, ctx: &mut ClientContext<'_>) -> Option<Ask> {
        let wish = self.at_hand.due()?;
        let name = ctx.ledger.topics[usize::from(ctx.topic.0)].name.clone();
        let known = |ctx: &ClientContext<'_>, part| {
            (ctx.ledger.epochs.newest(part), ctx.ledger.known(part))
        };
        match wish {
            Wish::Leaders => {
                self.at_hand.sent(ctx.partitions().map(|part| known(ctx, part)).collect());
                let version = *ctx.chance.pick(&[7, 9, 12]);
                Some(ctx.ask(&wire::describe_topic(&name, false), version, 0))
            }
            Wish::Ends(questions) => {
                self.at_hand.sent(questions.iter().map(|q| known(ctx, q.part)).collect());
                let partition = |q: &Question| OffsetForLeaderPartition {
                    partition: q.part.partition,
                    current_leader_epoch: q.leader,
                    leader_epoch: q.epoch,
                    ..Default::default()
                };
                let topic = OffsetForLeaderTopic {
                    topic: Str::from(name),
                    partitions: questions.iter().map(partition).collect(),
                    ..Default::default()
                };
                let request = OffsetForLeaderEpochRequest {
                    replica_id: -1,
                    topics: vec![topic],
                    ..Default::default()
                };
                let version = *ctx.chance.pick(&[2, 3, 4]);
                Some(ctx.ask(&request, version, 0))
            }
        }
    }

    fn classify(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        answer: &mut Reader,
    ) -> Result<Outcome, Failure> {
        let (wish, known) = self.at_hand.asked()?;
        let outcome = match wish {
            Wish::Leaders => leaders(ctx, asked, known, &wire::decoded(answer, asked.version)?)?,
            Wish::Ends(questions) => {
                let answer: OffsetForLeaderEpochResponse = wire::decoded(answer, asked.version)?;
                let told = answer.topics.first().map_or(&[][..], |topic| &topic.partitions);
                if told.len() != questions.len() {
                    let what = format!("{questions:?} returned {answer:?}");
                    return Err(Failure::new("legal_answers", what));
                }
                for ((question, known), told) in questions.iter().zip(known).zip(told) {
                    if ctx.is_retriable(asked, told.error_code) {
                        return Ok(Outcome::Unknown(told.error_code));
                    }
                    let found =
                        (told.end_offset >= 0).then_some((told.leader_epoch, told.end_offset));
                    let is_its = told.partition == question.part.partition;
                    end(ctx, *question, *known, (told.error_code, found))
                        .filter(|()| is_its)
                        .ok_or_else(|| {
                            let what = format!("{question:?} returned {told:?}, {known:?}");
                            Failure::new("legal_answers", what)
                        })?;
                }
                Outcome::Success
            }
        };
        self.at_hand.done();
        Ok(outcome)
    }

    fn lost(&mut self, ctx: &mut ClientContext<'_>) {
        self.at_hand.lost(ctx);
    }

    fn is_finished(&self) -> bool {
        self.at_hand.is_finished()
    }
}

/// Who leads each partition.
fn leaders(
    ctx: &mut ClientContext<'_>,
    asked: &Asked,
    known: &[(i32, Known)],
    answer: &MetadataResponse,
) -> Result<Outcome, Failure> {
    if let Some(topic) = answer.topics.iter().find(|t| ctx.is_retriable(asked, t.error_code)) {
        return Ok(Outcome::Unknown(topic.error_code));
    }
    let topic = answer.topics.first().filter(|topic| topic.error_code == 0);
    let topic = topic.ok_or_else(|| Failure::new("legal_answers", format!("{answer:?}")))?;
    for partition in &topic.partitions {
        let part = Part { topic: ctx.topic, partition: partition.partition_index };
        let (newest, _) = known[part.partition as usize];
        let epoch = if partition.leader_id < 0 { -1 } else { partition.leader_epoch };
        ctx.ledger.told_leader(part, newest, epoch)?;
    }
    Ok(Outcome::Success)
}

/// Where an epoch ended; none if that is no answer to the question.
fn end(
    ctx: &mut ClientContext<'_>,
    question: Question,
    (newest, known): (i32, Known),
    (code, found): (i16, Option<(i32, i64)>),
) -> Option<()> {
    let Question { part, leader, epoch } = question;
    match code {
        // An epoch below what led before is old for certain, and nobody else leads but a later one.
        0 if leader == -1 || leader >= newest => {}
        FENCED if leader != -1 => return Some(()),
        UNKNOWN if leader > newest || ctx.ledger.is_cluster && leader != -1 => return Some(()),
        _ => return None,
    }
    if ctx.ledger.epochs.ends.len() < ENDS_MAX {
        // Of a newer one somebody may have been told after this was answered.
        let led = epoch <= newest && ctx.ledger.epochs.has_led(part, epoch);
        ctx.ledger.epochs.ends.push(EpochEnd { part, epoch, led, newest, known, found });
    }
    Some(())
}
