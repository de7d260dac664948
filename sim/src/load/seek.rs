//! A consumer that asks where to begin, in one partition or several at once: at the start, at the
//! end, at the largest timestamp, at a time. Then it reads there, in one of them.
//!
//! What it is told goes into the ledger, and the check of what consumers see holds it against all records. Where it was told that a
//! record is, one must be, unless it was deleted meanwhile.
//!
//! Parameters: `past` ("2s"), how far back times go that it asks for; `lists` (false), whether
//! requests name several partitions.

use super::{Ask, Asked, ClientContext, Load, Outcome, Row, wire};
use crate::chance::Chance;
use crate::failure::Failure;
use crate::heap::{MS, SECOND};
use crate::ledger::{Known, Lookup, Part, Place};
use crate::scenario::{BadInput, Params, keys};
use sordini_wire::message::Message;
use sordini_wire::message::list_offsets::{ListOffsetsRequest, ListOffsetsResponse};
use sordini_wire::primitive::Reader;
use std::sync::Arc;
use toml::Table;

/// Its row.
pub const ROW: Row = Row {
    name: "seek",
    about: "ListOffsets (earliest, latest, max timestamp, by time), then a fetch there",
    parameters: &[
        ("past", "\"2s\"", "maximum age of the timestamps to look up"),
        ("lists", "false", "name several partitions per request"),
    ],
    make,
    draw: |chance| draw(chance).to_string(),
};

/// How many answers of one client are remembered: each is held against a whole log.
const LOOKUPS_MAX: u32 = 200;

const LATEST: i64 = -1;
const EARLIEST: i64 = -2;
const LARGEST: i64 = -3;

#[derive(Clone, Debug)]
struct Seek {
    past_ms: i64,
    lists: bool,
    lookups: u32,
    step: Step,
}

/// An operation has two steps.
#[derive(Clone, Debug)]
enum Step {
    Idle,
    /// Where are these times? `Some` while an answer is waited for: what was known of each
    /// partition before.
    Look {
        wanted: Vec<(Part, i64)>,
        sent: Option<Vec<Known>>,
    },
    /// What is there?
    Read {
        part: Part,
        offset: i64,
        sent: Option<Known>,
    },
}

fn make(params: &mut Params<'_>) -> Result<Arc<dyn Load>, BadInput> {
    let past_ms = (params.time("past")?.unwrap_or(2 * SECOND) / MS) as i64;
    let lists = params.flag("lists")?.unwrap_or(false);
    Ok(Arc::new(Seek { past_ms, lists, lookups: 0, step: Step::Idle }))
}

fn draw(chance: &mut Chance) -> Table {
    let (past, lists) = (chance.pick(&["100ms", "2s", "20s"]), chance.odds(3, 4));
    keys!(past = past, lists = lists)
}

impl Load for Seek {
    fn fork(&self) -> Box<dyn Load> {
        Box::new(self.clone())
    }

    fn sample(&mut self, ctx: &mut ClientContext<'_>) {
        if !matches!(self.step, Step::Idle) {
            return;
        }
        let parts = ctx.wanted_partitions(self.lists);
        let time = |part| {
            let time = ctx.wall_ms - ctx.chance.below(self.past_ms as u64 + 1) as i64;
            (part, *ctx.chance.pick(&[LATEST, EARLIEST, LARGEST, LARGEST, time, time, time, 0]))
        };
        let wanted = parts.into_iter().map(time).collect();
        ctx.ledger.tally.begun += 1;
        self.step = Step::Look { wanted, sent: None };
    }

    fn send(&mut self, ctx: &mut ClientContext<'_>) -> Option<Ask> {
        match &mut self.step {
            Step::Look { wanted, sent: sent @ None } => {
                *sent = Some(wanted.iter().map(|(part, _)| ctx.ledger.known(*part)).collect());
                let name = &ctx.ledger.topics[usize::from(ctx.topic.0)].name;
                let wanted: Vec<(i32, i64)> =
                    wanted.iter().map(|(part, time)| (part.partition, *time)).collect();
                let mut request = wire::list_offsets(name, &wanted);
                if self.lists {
                    request.isolation_level = ctx.chance.below(2) as i8;
                    request.timeout_ms = *ctx.chance.pick(&[5000, 5000, 100]);
                }
                let versions: &[i16] = match wanted.iter().any(|(_, time)| *time == LARGEST) {
                    true => &[7, 8, 9, 10, 11],
                    false => &[1, 2, 4, 5, 6, 7, 11],
                };
                let version = *ctx.chance.pick(versions);
                Some(ctx.ask(&request, version, 0))
            }
            Step::Read { part, offset, sent: sent @ None } => {
                *sent = Some(ctx.ledger.known(*part));
                let name = &ctx.ledger.topics[usize::from(part.topic.0)].name;
                let request = wire::fetch(name, part.partition, *offset, 1, 0);
                let version = *ctx.chance.pick(&[4, 5, 8, 10, 12]);
                Some(ctx.ask(&request, version, 0))
            }
            _ => None,
        }
    }

    fn classify(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        answer: &mut Reader,
    ) -> Result<Outcome, Failure> {
        match (std::mem::replace(&mut self.step, Step::Idle), asked.key) {
            (Step::Look { wanted, sent: Some(known) }, ListOffsetsRequest::API_KEY) => {
                let answer: ListOffsetsResponse = wire::decoded(answer, asked.version)?;
                self.looked(ctx, asked, &wanted, &known, &answer)
            }
            (Step::Read { part, offset, sent: Some(known) }, _) => {
                let answer = wire::fetched(answer, asked.version, part)?;
                read(ctx, asked, part, offset, known, answer)
            }
            _ => Err(Failure::new("wire", "an unexpected response")),
        }
    }

    fn lost(&mut self, ctx: &mut ClientContext<'_>) {
        let was_sent = match &mut self.step {
            Step::Idle => false,
            Step::Look { sent, .. } => sent.take().is_some(),
            Step::Read { sent, .. } => sent.take().is_some(),
        };
        ctx.ledger.tally.unknown += u64::from(was_sent);
    }

    fn is_finished(&self) -> bool {
        matches!(self.step, Step::Idle)
    }
}

impl Seek {
    /// Each partition's answer; then it reads in the first of which one has an offset.
    fn looked(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        wanted: &[(Part, i64)],
        known: &[Known],
        answer: &ListOffsetsResponse,
    ) -> Result<Outcome, Failure> {
        let found = answer.topics.first().map_or(&[][..], |topic| &topic.partitions);
        if found.len() != wanted.len() {
            let what = format!("{wanted:?} returned {answer:?}");
            return Err(Failure::new("legal_answers", what));
        }
        let mut outcome = Outcome::Success;
        for ((&(part, timestamp), known), found) in wanted.iter().zip(known).zip(found) {
            match found.error_code {
                0 if found.partition_index == part.partition => {}
                code if matches!(code, 6 | 7 | 56) || ctx.is_retriable(asked, code) => {
                    outcome = Outcome::Unknown(code);
                    continue;
                }
                code => {
                    let what = format!(
                        "looking up timestamp {timestamp} in {part:?} returned {code}: {found:?}"
                    );
                    return Err(Failure::new("legal_answers", what));
                }
            }
            let (known, offset) = (*known, found.offset);
            match timestamp {
                LATEST => ctx.ledger.told_end(part, known, offset)?,
                EARLIEST => ctx.ledger.told_start(part, known, offset, ctx.wall_ms)?,
                _ if self.lookups < LOOKUPS_MAX => {
                    self.lookups += 1;
                    let start_max = ctx.ledger.start_max(part);
                    let found = (offset >= 0).then_some((offset, found.timestamp));
                    ctx.ledger.lookups.push(Lookup { part, timestamp, known, start_max, found });
                }
                _ => {}
            }
            if offset >= 0 && matches!(outcome, Outcome::Success) {
                self.step = Step::Read { part, offset, sent: None };
                outcome = Outcome::Step;
            }
        }
        if let Outcome::Unknown(_) = outcome {
            self.step = Step::Idle;
        }
        Ok(outcome)
    }
}

/// What is at an offset that was looked up.
fn read(
    ctx: &mut ClientContext<'_>,
    asked: &Asked,
    part: Part,
    offset: i64,
    known: Known,
    answer: Result<crate::ledger::View, i16>,
) -> Result<Outcome, Failure> {
    let view = match answer {
        Ok(view) => view,
        Err(1) if offset < ctx.ledger.start_max(part) => return Ok(Outcome::Refused(1)),
        Err(code @ (6 | 56)) => return Ok(Outcome::Unknown(code)),
        Err(code) if ctx.is_retriable(asked, code) => return Ok(Outcome::Unknown(code)),
        Err(code) => {
            let what = format!("a fetch of {part:?} at offset {offset} returned {code}");
            return Err(Failure::new("legal_answers", what));
        }
    };
    ctx.ledger.told_end(part, known, view.end)?;
    let mut due = offset;
    for (at, id) in view.records.into_iter().filter(|(at, _)| *at >= offset) {
        if !ctx.ledger.is_next(part, due, at) {
            let what = format!("{part:?}: read {at}, expected {due}");
            return Err(Failure::new("consumer_view", what));
        }
        ctx.ledger.see(Place { part, offset: at }, id)?;
        due = at + 1;
    }
    if due == offset
        && ctx.ledger.after_lost(part, offset) < known.end
        && !asked.is_stale_fetch
        && !ctx.may_have_awaited_store(asked)
    {
        let what = format!(
            "{part:?} has no record at offset {offset}, although its end offset was {}",
            known.end
        );
        return Err(Failure::new("consumer_view", what));
    }
    Ok(Outcome::Success)
}
