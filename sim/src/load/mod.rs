//! Loads: what clients do. One file for each, one row in [`LOADS`].
//!
//! A load is the brain of a client; [`crate::world::client`] is its body, which connects, cuts frames, times out and
//! connects again. A load says four things: **sample** draws the next operation (from a stream that belongs to this
//! one operation, so that leaving it out changes no other); **send** makes the next request of what was sampled and not
//! yet answered; **classify** reads an answer as success, definite failure or unknown; and **predict** is what it then
//! tells the [`Ledger`]: what must be seen from now on, what must never be, what may be. Whether it is seen is
//! for the checks to say.
//!
//! `README.md` in this directory lists the habits of real clients, and the loads that have them.

pub(crate) mod access;
mod backups;
mod balance_admin;
pub(crate) mod committed;
pub(crate) mod configs;
mod consume;
mod consumer_groups;
mod delete_records;
mod epochs;
mod exactly_once;
mod features;
mod group_admin;
mod groups;
mod hostile;
mod login;
mod look;
mod membership;
mod mixed;
mod monitor;
mod moves;
mod new_topics;
pub(crate) mod offsets;
mod old_epochs;
pub(crate) mod operator;
mod pipelined;
mod poll;
mod produce;
mod producer_ids;
mod recreate;
pub mod replay;
mod resubscribe;
pub(crate) mod rights;
mod seek;
pub(crate) mod share;
mod share_admin;
mod single;
mod skewed;
mod spread;
mod stranger;
pub(crate) mod streams;
pub(crate) mod tables;
mod telemetry;
mod tenure;
mod tiering;
mod tokens;
mod topics;
pub(crate) mod transactional;
mod transactions;
pub(crate) mod unclean;
pub mod wire;
mod zombie;

use crate::chance::Chance;
use crate::failure::Failure;
use crate::heap::{MS, Nanos, SECOND};
use crate::ledger::{Ledger, Part, RecordId, TopicNo};
use crate::routing::{Destination, Routes};
use crate::scenario::{BadInput, Parameter, Params};
use crate::world::client::BACKOFF_MAX;
use bytes::BytesMut;
use sordini_core::metadata::FeatureLevel;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::Message;
use sordini_wire::message::find_coordinator::{FindCoordinatorRequest, FindCoordinatorResponse};
use sordini_wire::message::incremental_alter_configs::IncrementalAlterConfigsResponse;
use sordini_wire::primitive::Reader;
use std::fmt;
use std::sync::Arc;

const INVALID_CONFIG: i16 = ErrorCode::INVALID_CONFIG.0;

/// What a client does.
pub trait Load: fmt::Debug + Send + Sync {
    /// Whether it keeps moving replicas or leaderships.
    fn moves_leaders(&self) -> bool {
        false
    }

    /// A copy, for a world that is forked.
    fn fork(&self) -> Box<dyn Load>;
    /// One more operation is wanted; `desk.chance` is this operation's own stream.
    fn sample(&mut self, ctx: &mut ClientContext<'_>);
    /// The next request for the connection, if one is wanted now.
    fn send(&mut self, ctx: &mut ClientContext<'_>) -> Option<Ask>;
    /// An answer came: what it means, after the ledger was told what follows from it.
    fn classify(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        answer: &mut Reader,
    ) -> Result<Outcome, Failure>;
    /// The connection is gone, and with it every answer that was still to come.
    fn lost(&mut self, ctx: &mut ClientContext<'_>);
    /// Whether it keeps its connections after a retriable error, and reads the responses behind it.
    fn keeps_connections(&self) -> bool {
        false
    }
    /// It has kept them, and has every response.
    fn retry(&mut self, ctx: &mut ClientContext<'_>) {
        self.lost(ctx);
    }
    /// Whether nothing that was sampled is still without an answer.
    fn is_finished(&self) -> bool;
    /// It goes on at a mirror's copy, with the state that it has. False if it cannot.
    fn change_cluster(&mut self) -> bool {
        false
    }
    /// Whether it expects that no other workload sets topic configs.
    fn owns_configs(&self) -> bool {
        false
    }
    /// Whom its certificate names, if it has one; else it may do everything.
    fn user(&self) -> Option<&'static str> {
        None
    }
    /// The index of the listener that it connects to.
    fn listener(&self) -> u8 {
        0
    }
    /// Broker settings that it needs; a scenario may override them.
    fn settings(&self) -> &'static [(&'static str, &'static str)] {
        &[]
    }
    /// The replay that it wants measured after the final audit.
    fn replay(&self) -> Option<replay::ReplayPlan> {
        None
    }
    /// Whether it wants to know what comes back. Without, whatever comes is dropped.
    fn listens(&self) -> bool {
        true
    }
    /// Whether the broker has had all that it waited for on purpose before it answers `asked`, by
    /// what clients know.
    fn is_due(&self, _: &Ledger, _: TopicNo, asked: &Asked, now: Nanos) -> bool {
        now >= asked.at + 2 * asked.patience
    }
}

/// What a load is lent while it thinks.
pub struct ClientContext<'a> {
    /// Which client it is.
    pub client: u32,
    /// The topic it works on.
    pub topic: TopicNo,
    /// Virtual time.
    pub now: Nanos,
    /// What the client's wall clock shows, ms.
    pub wall_ms: i64,
    /// Chance.
    pub chance: &'a mut Chance,
    /// The books.
    pub ledger: &'a mut Ledger,
    /// Number of the last request of this client.
    pub correlation: &'a mut i32,
    /// Its metadata cache.
    pub routes: &'a mut Routes,
}

/// A request to be sent.
#[derive(Clone, Debug)]
pub struct Ask {
    /// What the answer will be held against.
    pub asked: Asked,
    /// The whole frame.
    pub frame: BytesMut,
    /// The broker that it is for.
    pub to: Destination,
}

/// A request without an answer.
#[derive(Clone, Copy)]
pub struct Asked {
    /// Key of the API.
    pub key: i16,
    /// Version.
    pub version: i16,
    /// Its number.
    pub correlation: i32,
    /// Whatever the load wants to remember.
    pub tag: i64,
    /// How long the broker may take over it on purpose; comes on top of the client's own timeout.
    pub patience: Nanos,
    /// Whether it has no answer.
    pub is_silent: bool,
    /// When it was sent.
    pub at: Nanos,
    /// When the process that answered it had accepted the connection; live once it is answered.
    pub accepted: Nanos,
    /// A Fetch or DescribeProducers that went to a follower or a deposed leader. As in Kafka, only
    /// committed records are returned, but offsets and the producers' state may be stale.
    pub is_stale_fetch: bool,
}

impl fmt::Debug for Asked {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let api = sordini_core::api::row(self.key).map_or("unknown", |row| row.name);
        write!(f, "{api} v{} #{}", self.version, self.correlation)
    }
}

impl Asked {
    /// A request that is sent at `at`.
    pub fn new(key: i16, version: i16, correlation: i32, tag: i64, at: Nanos) -> Asked {
        Asked {
            key,
            version,
            correlation,
            tag,
            patience: 0,
            is_silent: false,
            at,
            accepted: 0,
            is_stale_fetch: false,
        }
    }
}

/// What an answer means.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// It was done.
    Success,
    /// It was refused and never will have been done; Kafka's error code.
    Refused(i16),
    /// It may have been done or may yet be; Kafka's error code. The client connects anew and asks again if it likes.
    Unknown(i16),
    /// A step on the way, no operation of its own.
    Step,
}

/// What all loads have in common.
#[derive(Clone, Debug)]
pub struct Spec {
    /// Number of its first client in all streams of chance; stays when other loads are removed.
    pub stream: u32,
    /// How many clients do this.
    pub clients: u32,
    /// Which node they connect to.
    pub node: u32,
    /// Name of the topic.
    pub topic: String,
    /// Mean time between operations of one client.
    pub interval: Nanos,
    /// How many operations a client begins at most.
    pub operations_max: u32,
    /// With `Some`, only operations with these numbers, in ascending order, are begun, each at its time.
    pub only: Option<Arc<[u32]>>,
    /// Bytes that may be on their way to a client at once, if not what the scenario's pace says.
    pub window: Option<u64>,
    /// How long a client takes to read a byte, ns.
    pub byte_ns: Nanos,
    /// How long a client waits for an answer before it gives the connection up.
    pub timeout: Nanos,
    /// How long a client waits at most before it connects for the second time; each further time twice as long.
    pub backoff: Nanos,
    /// The load of a client.
    pub load: Arc<dyn Load>,
}

/// A load in the table.
pub struct Row {
    /// What a scenario calls it.
    pub name: &'static str,
    /// What it does, in one line.
    pub about: &'static str,
    /// The keys that `make` reads.
    pub parameters: &'static [Parameter],
    /// Reads its parameters.
    pub make: fn(&mut Params<'_>) -> Result<Arc<dyn Load>, BadInput>,
    /// Draws the lines that follow `kind` in a scenario.
    pub draw: fn(&mut Chance) -> String,
}

/// Every load.
pub const LOADS: &[Row] = &[
    access::ROW,
    backups::ROW,
    balance_admin::ROW,
    configs::ROW,
    consume::ROW,
    consumer_groups::ROW,
    delete_records::ROW,
    epochs::ROW,
    exactly_once::ROW,
    features::ROW,
    group_admin::ROW,
    groups::ROW,
    hostile::ROW,
    login::ROW,
    look::ROW,
    mixed::ROW,
    monitor::ROW,
    moves::ROW,
    new_topics::ROW,
    old_epochs::ROW,
    operator::ROW,
    pipelined::ROW,
    poll::ROW,
    produce::ROW,
    producer_ids::ROW,
    recreate::ROW,
    replay::ROW,
    resubscribe::ROW,
    rights::ROW,
    seek::ROW,
    share::ROW,
    share_admin::ROW,
    skewed::ROW,
    spread::ROW,
    stranger::ROW,
    streams::ROW,
    tables::ROW,
    telemetry::ROW,
    tiering::ROW,
    tokens::ROW,
    topics::ROW,
    transactions::ROW,
    unclean::ROW,
    zombie::ROW,
];

/// The keys that every load has besides `kind`.
pub const COMMON: &[Parameter] = &[
    ("clients", "1", "number of clients, at most 16"),
    ("rate", "\"20/s\"", "operations per client"),
    ("topic", "", "topic name; by default the first topic"),
    ("node", "0", "bootstrap node"),
    ("operations", "", "maximum number of operations per client"),
    ("timeout", "\"5s\"", "request timeout"),
    ("backoff", "\"400ms\"", "initial reconnect backoff, at most 400ms"),
    ("window", "", "receive window in bytes"),
    ("reads", "", "rate at which the client reads, in bytes per second"),
    ("only", "", "numbers of the operations to run; written by sim shrink"),
    ("stream", "", "random number stream; written by sim shrink"),
];

impl Spec {
    /// Reads a `[[load]]`. `number` is its place in the scenario.
    pub fn read(params: &mut Params<'_>, number: usize, topic: &str) -> Result<Spec, BadInput> {
        let kind = params.required("kind")?;
        let row = LOADS.iter().find(|row| row.name == kind);
        let names = || LOADS.iter().map(|row| row.name).collect::<Vec<_>>();
        let row = row.ok_or_else(|| params.wrong_choice("kind", &names()))?;
        Ok(Spec {
            stream: params.number("stream", 0..4000)?.unwrap_or(16 * number as u64) as u32,
            clients: params.number("clients", 1..17)?.unwrap_or(1) as u32,
            node: params.number("node", 0..16)?.unwrap_or(0) as u32,
            topic: params.text("topic")?.unwrap_or_else(|| topic.to_owned()),
            interval: params.rate("rate")?.unwrap_or(SECOND / 20),
            operations_max: params.number("operations", 0..1 << 32)?.unwrap_or(u64::from(u32::MAX))
                as u32,
            only: params.numbers("only")?.map(|mut numbers| {
                numbers.sort_unstable();
                numbers.into_iter().map(|n| n as u32).collect()
            }),
            window: params.number("window", 1..1 << 40)?,
            byte_ns: match params.number("reads", 1..1 << 40)? {
                Some(rate) => SECOND / rate,
                None => 0,
            },
            timeout: params.time("timeout")?.unwrap_or(5 * SECOND),
            backoff: params.time("backoff")?.unwrap_or(BACKOFF_MAX).min(BACKOFF_MAX),
            load: (row.make)(params)?,
        })
    }

    /// Whether the operation number `n` is begun.
    pub fn wants(&self, n: u32) -> bool {
        n < self.operations_max
            && self.only.as_ref().is_none_or(|only| only.binary_search(&n).is_ok())
    }
}

/// The parameter of loads that implement [`Load::keeps_connections`].
const RECONNECTS: Parameter =
    ("reconnects", "true", "close the connections after a retriable error");

fn keeps_connections(params: &Params<'_>) -> Result<bool, BadInput> {
    Ok(params.flag("reconnects")? == Some(false))
}

/// For loads without parameters of their own.
fn no_parameters(_: &mut Chance) -> String {
    String::new()
}

impl ClientContext<'_> {
    /// A request with the next number.
    pub fn ask<M: Message + 'static>(&mut self, request: &M, version: i16, tag: i64) -> Ask {
        *self.correlation = self.correlation.wrapping_add(1);
        let correlation = *self.correlation;
        let frame = wire::framed(request, version, correlation);
        let asked = Asked::new(M::API_KEY, version, correlation, tag, self.now);
        let to = if self.ledger.is_cluster { Destination::of(request) } else { Destination::Any };
        Ask { asked, frame, to }
    }

    /// Whether the client last saw the same leader for both partitions of a topic.
    pub fn share_leader(&self, a: Part, b: Part) -> bool {
        let topic = &self.ledger.topics[usize::from(a.topic.0)].name;
        self.routes.last_leader(topic, a.partition) == self.routes.last_leader(topic, b.partition)
    }

    /// Whether the broker may have answered `asked` from stale metadata.
    pub fn may_be_stale(&self, asked: &Asked) -> bool {
        self.ledger.configs.propagation.lagged(self.asked_ms(asked))
    }

    /// Whether a Fetch may be empty because `remote.fetch.max.wait.ms` has passed. The world then
    /// requires a cause for that.
    pub fn may_have_awaited_store(&mut self, asked: &Asked) -> bool {
        let has_waited = self.ledger.is_tiered && self.now >= asked.at + self.ledger.soonest(500);
        self.ledger.causes.has_awaited_store = has_waited;
        has_waited
    }

    /// Whether `code` is a retriable error that only a cluster may return.
    pub fn is_retriable(&self, asked: &Asked, code: i16) -> bool {
        match ErrorCode(code) {
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION | ErrorCode::UNKNOWN_TOPIC_ID => {
                self.may_be_stale(asked)
            }
            ErrorCode::NOT_LEADER_OR_FOLLOWER
            | ErrorCode::REQUEST_TIMED_OUT
            | ErrorCode::NOT_ENOUGH_REPLICAS
            | ErrorCode::NOT_ENOUGH_REPLICAS_AFTER_APPEND
            | ErrorCode::NOT_CONTROLLER
            | ErrorCode::OFFSET_NOT_AVAILABLE => self.ledger.is_cluster,
            _ => false,
        }
    }

    /// Whether `code` tells a client of a coordinator or a leader to retry, there or elsewhere.
    pub fn is_passing(&self, asked: &Asked, code: i16) -> bool {
        matches!(code, 2 | 5 | 6 | 7 | 14 | 15 | 16 | 19 | 51 | 56 | 88)
            || self.is_retriable(asked, code)
    }

    /// The meaning of a code that must be 0, or ask for a retry.
    pub fn outcome(&self, asked: &Asked, code: i16) -> Result<Outcome, Failure> {
        match code {
            0 => Ok(Outcome::Success),
            _ if self.is_passing(asked, code) => Ok(Outcome::Unknown(code)),
            _ => {
                let what = format!("{asked:?} returned {}", ErrorCode(code));
                Err(Failure::new("legal_answers", what))
            }
        }
    }

    /// The same for a request that needs [`FeatureLevel::QUEUES`].
    pub fn outcome_at_latest_level(
        &mut self,
        asked: &Asked,
        code: i16,
    ) -> Result<Outcome, Failure> {
        let is_early = code == ErrorCode::UNSUPPORTED_VERSION.0
            && self.ledger.releases.may_lack(FeatureLevel::QUEUES, asked.at);
        if self.ledger.tolerates("a request above the feature level", is_early) {
            return Ok(Outcome::Refused(code));
        }
        if code == 0 && self.ledger.releases.drafted < FeatureLevel::QUEUES {
            return Err(Failure::new(
                "levels_kept",
                format!("{asked:?} was served below its level"),
            ));
        }
        self.outcome(asked, code)
    }

    /// The outcome of [`wire::set_configs`] for keys of the latest feature level.
    pub fn configured(&mut self, asked: &Asked, body: &mut Reader) -> Result<Outcome, Failure> {
        let response: IncrementalAlterConfigsResponse = wire::decoded(body, asked.version)?;
        match response.responses.first().map_or(-1, |resource| resource.error_code) {
            0 => Ok(Outcome::Success),
            INVALID_CONFIG if self.ledger.releases.may_lack(FeatureLevel::LATEST, asked.at) => {
                self.ledger.tolerates("a request above the feature level", true);
                Ok(Outcome::Refused(INVALID_CONFIG))
            }
            code => self.outcome(asked, code),
        }
    }

    /// Asks for a group's coordinator, which also has `__consumer_offsets` created.
    pub fn find_coordinator(&mut self, group: &str) -> Ask {
        self.ask(&FindCoordinatorRequest { key: group.into(), ..Default::default() }, 3, 0)
    }

    /// The outcome of that.
    pub fn found_coordinator(&self, asked: &Asked, body: &mut Reader) -> Result<Outcome, Failure> {
        let response: FindCoordinatorResponse = wire::decoded(body, asked.version)?;
        self.outcome(asked, response.error_code)
    }

    /// Draws nothing for 0 percent, so that scenarios without a parameter keep their course.
    pub fn happens(&mut self, percent: u64) -> bool {
        percent > 0 && self.chance.below(100) < percent
    }

    /// The name of its topic.
    pub fn topic_name(&self) -> &str {
        self.ledger.topic_name(self.topic)
    }

    /// Every partition of its topic.
    pub fn partitions(&self) -> impl Iterator<Item = Part> + use<> {
        let (topic, count) = (self.topic, self.ledger.topics[usize::from(self.topic.0)].partitions);
        (0..count).map(move |partition| Part { topic, partition })
    }

    /// One partition; with `lists`, one or more.
    pub fn wanted_partitions(&mut self, lists: bool) -> Vec<Part> {
        if lists {
            return self.some_partitions();
        }
        let all: Vec<Part> = self.partitions().collect();
        vec![*self.chance.pick(&all)]
    }

    /// One or more partitions of one leader, in any order: a request may name them all.
    pub fn some_partitions(&mut self) -> Vec<Part> {
        let mut all: Vec<Part> = self.partitions().collect();
        let count = 1 + self.chance.index(all.len());
        let mut some: Vec<Part> =
            (0..count).map(|_| all.swap_remove(self.chance.index(all.len()))).collect();
        let first = some[0];
        some.retain(|part| self.share_leader(first, *part));
        some
    }

    /// The answer to `asked` says that a record is at `offset`.
    pub fn ack(&mut self, asked: &Asked, id: RecordId, offset: i64) {
        let within = (self.asked_ms(asked), self.wall_ms);
        // A follower's crash counts from the first attempt on, which a retry may only repeat.
        let since = match self.ledger.of(id).filter(|_| self.ledger.is_cluster) {
            Some(sent) => self.now.saturating_sub((self.wall_ms - sent.sent_ms + 1) as u64 * MS),
            None => asked.accepted,
        };
        self.ledger.ack(id, offset, since, within);
    }

    /// What the client's wall clock showed when it asked.
    pub fn asked_ms(&self, asked: &Asked) -> i64 {
        self.wall_ms - (self.now / MS - asked.at / MS) as i64
    }
}
