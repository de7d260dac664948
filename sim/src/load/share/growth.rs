//! A topic of a share group that grows while the group reads it.
//!
//! It is created with one partition, and gets more only after a delivery from it. So the group owes
//! every record of the others, whatever `share.auto.offset.reset` says.

use crate::failure::Failure;
use crate::load::transactional::create_topic;
use crate::load::{Ask, Asked, ClientContext, Outcome, wire};
use sordini_wire::batch::BatchBuilder;
use sordini_wire::codec::Codec;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::create_partitions::{
    CreatePartitionsRequest, CreatePartitionsResponse, CreatePartitionsTopic,
};
use sordini_wire::message::create_topics::CreateTopicsResponse;
use sordini_wire::primitive::{Reader, Uuid};

const PARTITIONS_MAX: i32 = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Act {
    Create,
    /// To this many partitions.
    Grow(i32),
    /// To this partition.
    Write(i32),
}

/// What a member does next to the group's growing topic; often nothing.
pub fn plan(ctx: &mut ClientContext<'_>, group: &str) -> Vec<Act> {
    let group = &ctx.ledger.shares.groups[group];
    let Some(topic) = group.settings.growing.as_ref().filter(|_| ctx.chance.odds(1, 5)) else {
        return Vec::new();
    };
    let is_known = group.windows.values().any(|w| w.topic == *topic && !w.records.is_empty());
    match group.grown_to {
        0 => vec![Act::Create],
        count if is_known && count < PARTITIONS_MAX && ctx.chance.odds(1, 2) => {
            let count = PARTITIONS_MAX.min(count + 1 + ctx.chance.below(2) as i32);
            vec![Act::Grow(count), Act::Write(count - 1)]
        }
        count => vec![Act::Write(ctx.chance.below(count as u64) as i32)],
    }
}

pub fn request(ctx: &mut ClientContext<'_>, topic: &str, act: Act) -> Ask {
    match act {
        Act::Create => ctx.ask(&create_topic(topic, 1), 7, 0),
        Act::Grow(count) => {
            let (name, assignments) = (topic.into(), None);
            let topics =
                vec![CreatePartitionsTopic { name, count, assignments, ..Default::default() }];
            let request =
                CreatePartitionsRequest { topics, timeout_ms: 30_000, ..Default::default() };
            ctx.ask(&request, 3, 0)
        }
        Act::Write(partition) => {
            let mut batch = BatchBuilder::new(Codec::None);
            batch.push(ctx.wall_ms, None, Some(b"job"), &[]);
            ctx.ask(&wire::produce(topic.into(), Uuid::ZERO, partition, batch.build()), 9, 0)
        }
    }
}

pub fn on_response(
    ctx: &mut ClientContext<'_>,
    (group, act): (&str, Act),
    asked: &Asked,
    body: &mut Reader,
) -> Result<Outcome, Failure> {
    let (code, known, partitions) = match act {
        Act::Create => {
            let response: CreateTopicsResponse = wire::decoded(body, asked.version)?;
            (response.topics.first().map(|t| t.error_code), ErrorCode::TOPIC_ALREADY_EXISTS, 1)
        }
        Act::Grow(count) => {
            let response: CreatePartitionsResponse = wire::decoded(body, asked.version)?;
            (response.results.first().map(|t| t.error_code), ErrorCode::INVALID_PARTITIONS, count)
        }
        Act::Write(_) => (Some(wire::produced(body, asked.version)?.error_code), ErrorCode(0), 0),
    };
    let code = code.unwrap_or(-1);
    if code != 0 && code != known.0 {
        return Ok(Outcome::Unknown(code));
    }
    let group = ctx.ledger.share_group(group);
    group.grown_to = group.grown_to.max(partitions);
    Ok(Outcome::Success)
}
