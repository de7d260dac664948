//! What loads with transactions have in common.

use super::{Ask, Asked, ClientContext, Outcome, wire};
use crate::chance::Chance;
use crate::failure::Failure;
use crate::heap::{MS, Nanos, SECOND};
use crate::scenario::{BadInput, Parameter, Params, keys};
use sordini_wire::message::create_topics::{CreatableTopicConfig, CreateTopicsRequest};
use sordini_wire::message::fetch::{FetchResponse, PartitionData};
use sordini_wire::message::find_coordinator::FindCoordinatorRequest;
use sordini_wire::primitive::{Reader, Str};
use toml::Table;

/// The parameters of [`Habits`], besides `reconnects`.
pub(super) const ADDS_LAZILY: Parameter =
    ("adds_lazily", "false", "without own_epochs, add each partition when it is first written");
pub(super) const STALLS: Parameter =
    ("stalls", "0", "percentage of transactions that pause for about their timeout, and go on");
pub(super) const STEADY: Parameter = ("steady", "false", "never abandon or stall a transaction");

/// How a transactional producer behaves.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Habits {
    pub adds_lazily: bool,
    pub is_steady: bool,
    pub keeps_connections: bool,
    stalls_percent: u64,
}

impl Habits {
    pub fn read(params: &Params<'_>) -> Result<Habits, BadInput> {
        Ok(Habits {
            adds_lazily: params.flag("adds_lazily")?.unwrap_or(false),
            is_steady: params.flag("steady")?.unwrap_or(false),
            keeps_connections: super::keeps_connections(params)?,
            stalls_percent: params.number("stalls", 0..101)?.unwrap_or(0),
        })
    }

    /// A stall of several seconds would take the rest of the run.
    pub fn draw(chance: &mut Chance, expires: &str) -> Table {
        let stalls = if expires == "3s" { 0 } else { *chance.pick(&[0, 10, 30]) };
        keys!(adds_lazily = chance.odds(2, 3), stalls = stalls, reconnects = chance.odds(1, 2))
    }

    /// For how long the next transaction stalls, if it does.
    pub fn stall(&self, ctx: &mut ClientContext<'_>, timeout_ms: i32) -> Option<Nanos> {
        let timeout = timeout_ms as u64 * MS;
        (!self.is_steady && ctx.happens(self.stalls_percent))
            .then(|| timeout / 2 + ctx.chance.below(timeout + 1))
    }
}

/// A wish for a topic that keeps everything, whatever others do to the broker's defaults.
pub fn create_topic(name: &str, partitions: i32) -> CreateTopicsRequest {
    let mut request = wire::create_topic(name, partitions, 30_000);
    request.topics[0].configs = [
        ("flush", "durable"),
        ("max.message.bytes", "1000000"),
        ("message.timestamp.type", "LogAppendTime"),
        ("retention.bytes", "-1"),
        ("retention.ms", "-1"),
    ]
    .map(|(name, value)| CreatableTopicConfig {
        name: Str::of(name),
        value: Some(Str::of(value)),
        ..Default::default()
    })
    .into();
    request
}

/// Makes the topic of [`create_topic`] delete records after `ms`.
pub fn retain_for(request: &mut CreateTopicsRequest, ms: u64) {
    let configs = &mut request.topics[0].configs;
    configs.retain(|config| &*config.name != "retention.ms");
    configs.extend([("retention.ms", ms), ("segment.ms", ms / 3 + 1)].map(|(name, ms)| {
        let value = Some(Str::from(ms.to_string()));
        CreatableTopicConfig { name: Str::of(name), value, ..Default::default() }
    }));
}

/// Asks who answers for a transactional id.
pub fn ask_coordinator(ctx: &mut ClientContext<'_>, id: Str) -> Ask {
    let request = FindCoordinatorRequest { key: id, key_type: 1, ..Default::default() };
    ctx.ask(&request, 3, 0)
}

/// A step on the way: it goes on, or the client tries again.
pub fn step(code: i16, done: bool) -> Outcome {
    if done { Outcome::Step } else { Outcome::Unknown(code) }
}

/// So long may the broker hold a request while the last transaction ends.
pub const PATIENCE: Nanos = 6 * SECOND;

/// The client waits for so much longer than for other answers.
pub fn patient(mut ask: Ask, patience: Nanos) -> Ask {
    ask.asked.patience = patience;
    ask
}

/// Codes of a producer that somebody has shut out.
pub fn is_shut_out(code: i16) -> bool {
    matches!(code, 47 | 48 | 49 | 90 | 120)
}

/// Those of them that deny the transaction's state, and so imply that the epoch is still valid.
pub(super) fn is_invalid_state(code: i16) -> bool {
    matches!(code, 48 | 120)
}

/// What a fetch of one partition brought.
pub fn fetched(asked: &Asked, answer: &mut Reader) -> Result<PartitionData, Failure> {
    let fetched: FetchResponse = wire::decoded(answer, asked.version)?;
    let topic = fetched.responses.into_iter().next();
    let data = topic.and_then(|topic| topic.partitions.into_iter().next());
    data.ok_or_else(|| Failure::new("wire", "a Fetch response without a partition"))
}
