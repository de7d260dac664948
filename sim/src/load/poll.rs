//! A consumer that polls all its partitions at once, as those of real clients do, in a fetch
//! session (KIP-227): it names only what has changed, and is told only what has. Now and then it
//! pauses some partitions, which its session then forgets.
//!
//! What it reads must follow without gap or repetition, as for every consumer. And a session must
//! hide nothing: an answer without records and errors says that there was nothing to read.
//!
//! Parameters: `wait` ("5ms"), how long the broker may wait for data; `session` (true), whether it
//! uses sessions.

use super::{Ask, Asked, ClientContext, Load, Outcome, RECONNECTS, Row, wire};
use crate::chance::Chance;
use crate::failure::Failure;
use crate::heap::{MS, Nanos};
use crate::ledger::{Known, Ledger, Part, Place, TopicNo};
use crate::routing::Destination;
use crate::scenario::{BadInput, Params, keys};
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_wire::message::Message;
use sordini_wire::message::fetch::{
    FetchPartition, FetchRequest, FetchResponse, FetchTopic, ForgottenTopic, PartitionData,
};
use sordini_wire::message::list_offsets::{ListOffsetsRequest, ListOffsetsResponse};
use sordini_wire::primitive::{Reader, Str};
use std::sync::Arc;
use toml::Table;

/// Its row.
pub const ROW: Row = Row {
    name: "poll",
    about: "a consumer that polls all partitions in a fetch session and pauses some",
    parameters: &[
        ("wait", "\"5ms\"", "fetch.max.wait.ms"),
        ("session", "true", "use fetch sessions"),
        RECONNECTS,
    ],
    make,
    draw: |chance| draw(chance).to_string(),
};

/// The broker's leader epoch is newer than the one that the client named.
const FENCED: i16 = 74;
/// It is older: the broker has not heard of an election.
const UNKNOWN_EPOCH: i16 = 75;

#[derive(Clone, Debug)]
struct Poll {
    wait_ms: i32,
    uses_sessions: bool,
    keeps_connections: bool,
    /// Whether it wants to fetch.
    wants: bool,
    /// Where it goes on, by partition.
    positions: BTreeMap<Part, i64>,
    /// Those that it does not want now.
    paused: BTreeSet<Part>,
    /// Those of which it must ask where they start before it can go on.
    astray: BTreeSet<Part>,
    /// In a cluster it polls the leader of this partition, which was that broker last time.
    polled: Option<Part>,
    broker: Option<u32>,
    /// Its session: id, and the epoch of the next request.
    session: (i32, i32),
    /// What the session knows: the offset of each partition.
    told: BTreeMap<Part, i64>,
    /// Whether it names the leader epoch that it knows, and of which partitions the session knows
    /// one.
    names_leader: bool,
    named: BTreeSet<Part>,
    /// What was known of the partitions of the request that is not answered yet, and whether one
    /// byte is enough for it.
    waiting: Option<(BTreeMap<Part, Known>, bool)>,
}

fn make(params: &mut Params<'_>) -> Result<Arc<dyn Load>, BadInput> {
    let wait_ms = params.time("wait")?.unwrap_or(5 * MS) / MS;
    let uses_sessions = params.flag("session")?.unwrap_or(true);
    Ok(Arc::new(Poll {
        wait_ms: wait_ms as i32,
        uses_sessions,
        keeps_connections: super::keeps_connections(params)?,
        wants: false,
        positions: BTreeMap::new(),
        paused: BTreeSet::new(),
        astray: BTreeSet::new(),
        polled: None,
        broker: None,
        session: (0, 0),
        told: BTreeMap::new(),
        names_leader: false,
        named: BTreeSet::new(),
        waiting: None,
    }))
}

pub(super) fn draw(chance: &mut Chance) -> Table {
    let wait = chance.pick(&["0ms", "5ms", "500ms", "10s"]);
    keys!(wait = wait, session = chance.odds(3, 4), reconnects = chance.odds(1, 2))
}

impl Load for Poll {
    fn fork(&self) -> Box<dyn Load> {
        Box::new(self.clone())
    }

    fn sample(&mut self, ctx: &mut ClientContext<'_>) {
        if self.wants {
            return; // slower than the rate that was asked for
        }
        self.wants = true;
        ctx.ledger.tally.begun += 1;
        for part in ctx.partitions() {
            self.positions.entry(part).or_insert(ctx.ledger.first_offset);
        }
        match ctx.chance.below(16) {
            0 => {
                let wanted = ctx.some_partitions();
                self.paused = ctx.partitions().filter(|part| !wanted.contains(part)).collect();
            }
            1 => self.paused.clear(),
            _ => {}
        }
        self.names_leader = ctx.chance.odds(1, 4);
    }

    fn send(&mut self, ctx: &mut ClientContext<'_>) -> Option<Ask> {
        if !self.wants || self.waiting.is_some() {
            return None;
        }
        let name = ctx.ledger.topics[usize::from(ctx.topic.0)].name.clone();
        if !self.astray.is_empty() {
            let known = |part: &Part| (*part, ctx.ledger.known(*part));
            self.waiting = Some((self.astray.iter().map(known).collect(), false));
            let wanted: Vec<_> = self.astray.iter().map(|part| (part.partition, -2)).collect();
            let version = *ctx.chance.pick(&[1, 4, 6, 11]);
            return Some(ctx.ask(&wire::list_offsets(&name, &wanted), version, 0));
        }
        Some(self.fetch(ctx, &name))
    }

    fn classify(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        answer: &mut Reader,
    ) -> Result<Outcome, Failure> {
        let waiting = self.waiting.take();
        let (known, _) = waiting.ok_or_else(|| Failure::new("wire", "an unexpected response"))?;
        if asked.key == ListOffsetsRequest::API_KEY {
            return self.found(ctx, asked, &known, &wire::decoded(answer, asked.version)?);
        }
        let answer: FetchResponse = wire::decoded(answer, asked.version)?;
        if answer.error_code != 0 {
            // It is used by nobody else, and ends with the connection's process at the earliest.
            let what =
                format!("fetch session {:?} was rejected: {}", self.session, answer.error_code);
            return Err(Failure::new("legal_answers", what));
        }
        self.session = match answer.session_id {
            0 => (0, 0),
            id => (id, self.session.1 + 1),
        };
        let (mut outcome, mut is_empty) = (Outcome::Success, true);
        for data in answer.responses.iter().flat_map(|topic| &topic.partitions) {
            let part = Part { topic: ctx.topic, partition: data.partition_index };
            let Some(known) = known.get(&part) else {
                let what = format!("the response contains {part:?}, which was not requested");
                return Err(Failure::new("legal_answers", what));
            };
            is_empty &= data.error_code == 0 && data.records.as_ref().is_none_or(|r| r.is_empty());
            if let Outcome::Unknown(code) = self.read(ctx, asked, (part, *known), data)? {
                outcome = Outcome::Unknown(code);
            }
        }
        if answer.session_id == 0 {
            self.told.clear();
        }
        let hides = is_empty && !ctx.ledger.is_stale_fetch;
        if hides
            && let Some(hidden) = known.iter().find(|(part, known)| self.lacks(part, known))
            && !ctx.may_have_awaited_store(asked)
        {
            let what = format!("the fetch was empty, although {hidden:?} has more records");
            return Err(Failure::new("consumer_view", what));
        }
        self.wants = false;
        Ok(outcome)
    }

    fn lost(&mut self, ctx: &mut ClientContext<'_>) {
        ctx.ledger.tally.unknown += u64::from(self.waiting.take().is_some());
        // Nobody knows which epoch the session is in: another one takes its place.
        self.session.1 = 0;
        self.told.clear();
    }

    fn keeps_connections(&self) -> bool {
        self.keeps_connections
    }

    /// Its session outlives the error of a partition.
    fn retry(&mut self, _: &mut ClientContext<'_>) {}

    fn is_finished(&self) -> bool {
        !self.wants
    }

    fn is_due(&self, ledger: &Ledger, _: TopicNo, asked: &Asked, now: Nanos) -> bool {
        let Some((known, true)) = &self.waiting else { return false };
        let has_come =
            !ledger.reads_nearby && known.keys().any(|part| self.lacks(part, &ledger.known(*part)));
        has_come || now >= asked.at + 2 * asked.patience
    }
}

impl Poll {
    /// Whether a partition has more than was read of it.
    fn lacks(&self, part: &Part, known: &Known) -> bool {
        !self.astray.contains(part) && self.positions[part] < known.end
    }

    /// Picks the broker for the next fetch. A session does not carry over to another one.
    fn choose_broker(&mut self, ctx: &mut ClientContext<'_>, name: &str) -> Destination {
        if !ctx.ledger.is_cluster {
            return Destination::Any;
        }
        let active: Vec<Part> = ctx.partitions().filter(|p| !self.paused.contains(p)).collect();
        let same = self.polled.filter(|part| active.contains(part) && ctx.chance.odds(3, 4));
        let part = *self.polled.insert(same.unwrap_or_else(|| *ctx.chance.pick(&active)));
        let to = Destination::Leader(name.to_owned(), part.partition);
        let broker = ctx.routes.resolve(&to);
        if broker.is_none() || broker != self.broker {
            (self.session, self.broker) = ((0, 0), broker);
        }
        to
    }

    fn fetch(&mut self, ctx: &mut ClientContext<'_>, name: &str) -> Ask {
        let to = self.choose_broker(ctx, name);
        let is_full = !self.uses_sessions || self.session.1 == 0;
        if is_full {
            self.told.clear();
        }
        let wanted = self.positions.iter().filter(|(part, _)| !self.paused.contains(part));
        let wanted = wanted
            .filter(|(part, _)| self.polled.is_none_or(|polled| ctx.share_leader(polled, **part)));
        let wanted: BTreeMap<Part, i64> = wanted.map(|(part, at)| (*part, *at)).collect();
        let forgotten = self.told.keys().filter(|part| !wanted.contains_key(part));
        let forgotten: Vec<i32> = forgotten.map(|part| part.partition).collect();
        let bytes_max = *ctx.chance.pick(&[1, 300, 100_000, 100_000]);
        let partition = |(part, at): (&Part, &i64)| FetchPartition {
            partition: part.partition,
            fetch_offset: *at,
            partition_max_bytes: bytes_max,
            current_leader_epoch: match self.names_leader {
                true => ctx.ledger.epochs.newest(*part),
                false => -1,
            },
            ..Default::default()
        };
        let news = wanted.iter().filter(|(part, at)| self.told.get(part) != Some(at));
        let partitions: Vec<FetchPartition> = news.clone().map(partition).collect();
        let news: Vec<Part> = news.map(|(part, _)| *part).collect();
        self.named.retain(|part| !is_full && !news.contains(part));
        let topic =
            |partitions| FetchTopic { topic: Str::from(name), partitions, ..Default::default() };
        let forget = |partitions| ForgottenTopic {
            topic: Str::from(name),
            partitions,
            ..Default::default()
        };
        let min_bytes = *ctx.chance.pick(&[0, 1, 1, 1, 3000, i32::MAX]);
        let request = FetchRequest {
            max_wait_ms: self.wait_ms,
            min_bytes,
            max_bytes: *ctx.chance.pick(&[1, 5000, i32::MAX]),
            isolation_level: ctx.chance.below(2) as i8,
            session_id: self.session.0,
            session_epoch: if self.uses_sessions { self.session.1 } else { -1 },
            topics: Some(partitions).filter(|p| !p.is_empty()).map(topic).into_iter().collect(),
            forgotten_topics_data: Some(forgotten)
                .filter(|p| !p.is_empty())
                .map(forget)
                .into_iter()
                .collect(),
            rack_id: Str::from(*ctx.chance.pick(&["", "", "rack"])),
            ..Default::default()
        };
        let known = wanted.keys().map(|part| (*part, ctx.ledger.known(*part)));
        self.waiting = Some((known.collect(), min_bytes <= 1));
        self.told = if self.uses_sessions { wanted } else { BTreeMap::new() };
        let version = *ctx.chance.pick(&[7, 9, 11, 12]);
        // The session keeps an epoch for later requests, whatever their version.
        self.named.extend(news.iter().filter(|_| self.names_leader && version >= 9));
        let mut ask = ctx.ask(&request, version, 0);
        ask.to = to;
        ask.asked.patience = self.wait_ms as u64 * MS;
        ask
    }

    /// What an answer says of one partition.
    fn read(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        (part, known): (Part, Known),
        data: &PartitionData,
    ) -> Result<Outcome, Failure> {
        let position = self.positions.get_mut(&part).expect("it was asked for");
        // The request went to the leader of one partition, which may only follow the others.
        let may_be_follower =
            asked.is_stale_fetch || ctx.ledger.reads_nearby && self.polled != Some(part);
        let view = match wire::brought(data, part, wire::by_value)? {
            Ok(view) => view,
            Err(56) if ctx.ledger.is_damaged(Place { part, offset: *position }) => {
                ctx.ledger.refuse_read(Place { part, offset: *position });
                *position += 1;
                return Ok(Outcome::Refused(56));
            }
            Err(code @ (6 | 56)) => return Ok(Outcome::Unknown(code)),
            Err(FENCED) if self.named.contains(&part) => {
                self.told.insert(part, -1); // it is named again, with a newer epoch or none
                return Ok(Outcome::Refused(FENCED));
            }
            Err(code) if ctx.is_retriable(asked, code) => return Ok(Outcome::Unknown(code)),
            Err(UNKNOWN_EPOCH) if ctx.ledger.is_cluster && self.named.contains(&part) => {
                return Ok(Outcome::Unknown(UNKNOWN_EPOCH));
            }
            // A follower may learn of a deletion first.
            Err(1) if may_be_follower && *position < ctx.ledger.start_max(part) => {
                return Ok(Outcome::Unknown(1));
            }
            // Deleted meanwhile.
            Err(1) if *position < ctx.ledger.start_max(part) => {
                self.astray.insert(part);
                return Ok(Outcome::Step);
            }
            Err(code) => {
                let what = format!("a fetch of {part:?} at offset {position} returned {code}");
                return Err(Failure::new("legal_answers", what));
            }
        };
        ctx.ledger.told_end(part, known, view.end)?;
        ctx.ledger.told_start(part, known, view.start, ctx.wall_ms)?;
        ctx.ledger.weigh_read(&view);
        let first = *position;
        for (offset, id) in view.records.into_iter().filter(|(offset, _)| *offset >= first) {
            if !ctx.ledger.is_next(part, *position, offset) || offset >= view.end {
                let what = format!("{part:?}: read {offset}, expected {position}");
                return Err(Failure::new("consumer_view", what));
            }
            ctx.ledger.see(Place { part, offset }, id)?;
            *position = offset + 1;
        }
        Ok(Outcome::Success)
    }

    /// Where the partitions start that it had lost.
    fn found(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        known: &BTreeMap<Part, Known>,
        answer: &ListOffsetsResponse,
    ) -> Result<Outcome, Failure> {
        let mut outcome = Outcome::Step;
        for found in answer.topics.iter().flat_map(|topic| &topic.partitions) {
            let part = Part { topic: ctx.topic, partition: found.partition_index };
            let position = self.positions.get_mut(&part).expect("it was asked for");
            match found.error_code {
                0 if found.offset > *position => {
                    ctx.ledger.told_start(part, known[&part], found.offset, ctx.wall_ms)?;
                    *position = found.offset;
                    self.astray.remove(&part);
                }
                code @ (6 | 7 | 56) => outcome = Outcome::Unknown(code),
                code if ctx.is_retriable(asked, code) => outcome = Outcome::Unknown(code),
                code => {
                    let what = format!(
                        "offset {position} of {part:?} is out of range; looking up the log start \
                         offset returned {code}, {}",
                        found.offset
                    );
                    return Err(Failure::new("consumer_view", what));
                }
            }
        }
        Ok(outcome)
    }
}
