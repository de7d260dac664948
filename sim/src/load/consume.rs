//! A consumer that assigns its partitions itself: reads each from the beginning and goes on where it was.
//!
//! What it reads must follow without gap or repetition, below the high watermark, and be what anybody read
//! there before. If it is told that its offset is out of range, the log must be able to start beyond it by now; then it asks for
//! the start, and goes on there. An offset that cannot be read, because the simulator damaged it, it passes by.
//!
//! Parameters: `wait` ("5ms"), how long the broker may wait for data.

use super::transactional::fetched;
use super::{Ask, Asked, ClientContext, Load, Outcome, Row, wire};
use crate::chance::Chance;
use crate::failure::Failure;
use crate::heap::{MS, Nanos};
use crate::ledger::{Known, Ledger, Part, Place, TopicNo};
use crate::routing::Destination;
use crate::scenario::{BadInput, Params, keys, rack};
use sordini_wire::message::Message;
use sordini_wire::message::list_offsets::{ListOffsetsRequest, ListOffsetsResponse};
use sordini_wire::primitive::{Reader, Str};
use std::sync::Arc;
use toml::Table;

/// Its row.
pub const ROW: Row = Row {
    name: "consume",
    about: "a consumer with manual assignment; reads every partition from the beginning",
    parameters: &[("wait", "\"5ms\"", "fetch.max.wait.ms")],
    make,
    draw: |chance| draw(chance).to_string(),
};

#[derive(Clone, Debug)]
struct Consume {
    wait_ms: i32,
    /// The fetch that was sampled.
    next: Option<Fetch>,
    /// What was known of the partition when the request was sent that is not answered yet.
    waiting: Option<Known>,
    /// Whether it must ask where the partition starts before it can go on.
    astray: bool,
    /// Where it goes on, by partition.
    positions: Vec<i64>,
}

#[derive(Clone, Copy, Debug)]
struct Fetch {
    partition: i32,
    bytes_max: i32,
    /// The version that it repeats after a follower has found the offset out of range.
    version: Option<i16>,
}

fn make(params: &mut Params<'_>) -> Result<Arc<dyn Load>, BadInput> {
    let wait_ms = params.time("wait")?.unwrap_or(5 * MS) / MS;
    Ok(Arc::new(Consume {
        wait_ms: wait_ms as i32,
        next: None,
        waiting: None,
        astray: false,
        positions: vec![],
    }))
}

fn draw(chance: &mut Chance) -> Table {
    keys!(wait = chance.pick(&["0ms", "5ms", "500ms", "10s"]))
}

impl Load for Consume {
    fn fork(&self) -> Box<dyn Load> {
        Box::new(self.clone())
    }

    fn sample(&mut self, ctx: &mut ClientContext<'_>) {
        if self.next.is_some() {
            return; // slower than the rate that was asked for
        }
        let partitions = ctx.ledger.topics[usize::from(ctx.topic.0)].partitions;
        self.positions.resize(partitions as usize, ctx.ledger.first_offset);
        ctx.ledger.tally.begun += 1;
        self.next = Some(Fetch {
            partition: ctx.chance.below(partitions as u64) as i32,
            bytes_max: *ctx.chance.pick(&[1, 300, 100_000]),
            version: None,
        });
    }

    fn send(&mut self, ctx: &mut ClientContext<'_>) -> Option<Ask> {
        let fetch = self.next.filter(|_| self.waiting.is_none())?;
        let part = Part { topic: ctx.topic, partition: fetch.partition };
        self.waiting = Some(ctx.ledger.known(part));
        let topic = &ctx.ledger.topics[usize::from(ctx.topic.0)];
        if self.astray {
            let request = wire::list_offsets(&topic.name, &[(fetch.partition, -2)]);
            let version = *ctx.chance.pick(&[1, 4, 6, 11]);
            return Some(ctx.ask(&request, version, i64::from(fetch.partition)));
        }
        let version = fetch.version.unwrap_or_else(|| *ctx.chance.pick(&[4, 7, 11, 12]));
        let at = self.positions[fetch.partition as usize];
        let mut request =
            wire::fetch(&topic.name, fetch.partition, at, fetch.bytes_max, self.wait_ms);
        request.rack_id = Str::from(rack(0));
        let mut ask = ctx.ask(&request, version, i64::from(fetch.partition));
        if ctx.ledger.is_cluster && version >= 11 {
            ask.to = read_replica(ctx, part);
        }
        ask.asked.patience = self.wait_ms as u64 * MS;
        Some(ask)
    }

    fn classify(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        answer: &mut Reader,
    ) -> Result<Outcome, Failure> {
        let part = Part { topic: ctx.topic, partition: asked.tag as i32 };
        let known = self.waiting.unwrap_or_default();
        if asked.key == ListOffsetsRequest::API_KEY {
            return self.found(ctx, asked, answer, part, known);
        }
        let position = &mut self.positions[asked.tag as usize];
        let data = fetched(asked, answer)?;
        if let Ok(node) = u32::try_from(data.preferred_read_replica) {
            let to = read_replica(ctx, part);
            ctx.routes.redirect(to, node);
        }
        let view = match wire::brought(&data, part, wire::by_value)? {
            Ok(view) => view,
            Err(56) if ctx.ledger.is_damaged(Place { part, offset: *position }) => {
                ctx.ledger.refuse_read(Place { part, offset: *position });
                *position += 1;
                (self.waiting, self.next) = (None, None);
                return Ok(Outcome::Refused(56));
            }
            Err(code @ (6 | 56)) => return Ok(Outcome::Unknown(code)),
            Err(code) if ctx.is_retriable(asked, code) => return Ok(Outcome::Unknown(code)),
            // A follower may learn of a deletion first, so real clients go back to the leader.
            Err(1) if asked.is_stale_fetch && *position < ctx.ledger.start_max(part) => {
                self.next = self.next.map(|fetch| Fetch { version: Some(asked.version), ..fetch });
                return Ok(Outcome::Unknown(1));
            }
            // Deleted meanwhile.
            Err(1) if *position < ctx.ledger.start_max(part) => {
                (self.astray, self.waiting) = (true, None);
                return Ok(Outcome::Step);
            }
            Err(code) => {
                let what = format!("a fetch of {part:?} at offset {position} returned {code}");
                return Err(Failure::new("legal_answers", what));
            }
        };
        (self.waiting, self.next) = (None, None);
        ctx.ledger.told_end(part, known, view.end)?;
        if asked.version >= 5 {
            ctx.ledger.told_start(part, known, view.start, ctx.wall_ms)?;
        }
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

    fn lost(&mut self, ctx: &mut ClientContext<'_>) {
        ctx.ledger.tally.unknown += u64::from(self.waiting.take().is_some());
    }

    fn change_cluster(&mut self) -> bool {
        true
    }

    fn is_finished(&self) -> bool {
        self.next.is_none()
    }

    fn is_due(&self, ledger: &Ledger, topic: TopicNo, asked: &Asked, now: Nanos) -> bool {
        let part = Part { topic, partition: asked.tag as i32 };
        let has_come =
            !ledger.reads_nearby && self.positions[asked.tag as usize] < ledger.known(part).end;
        has_come || now >= asked.at + 2 * asked.patience
    }
}

fn read_replica(ctx: &ClientContext<'_>, part: Part) -> Destination {
    let topic = &ctx.ledger.topics[usize::from(part.topic.0)];
    Destination::ReadReplica(topic.name.clone(), part.partition)
}

impl Consume {
    /// The partition starts somewhere else: there it goes on.
    fn found(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        answer: &mut Reader,
        part: Part,
        known: Known,
    ) -> Result<Outcome, Failure> {
        let answer: ListOffsetsResponse = wire::decoded(answer, asked.version)?;
        let found = answer.topics.first().and_then(|t| t.partitions.first());
        let found = found.ok_or_else(|| Failure::new("wire", "a response without a partition"))?;
        let position = &mut self.positions[asked.tag as usize];
        match found.error_code {
            0 if found.offset > *position => {}
            code @ (6 | 7 | 56) => return Ok(Outcome::Unknown(code)),
            code if ctx.is_retriable(asked, code) => return Ok(Outcome::Unknown(code)),
            code => {
                let what = format!(
                    "offset {position} of {part:?} is out of range; looking up the log start \
                     offset returned {code}, {}",
                    found.offset
                );
                return Err(Failure::new("consumer_view", what));
            }
        }
        ctx.ledger.told_start(part, known, found.offset, ctx.wall_ms)?;
        *position = found.offset;
        (self.waiting, self.astray) = (None, false);
        Ok(Outcome::Step)
    }
}
