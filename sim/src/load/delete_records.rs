//! Somebody who lets logs start later: DeleteRecords to offsets that were seen, sometimes to the
//! end, sometimes beyond it, for one partition or several at once.
//!
//! What was asked, whatever became of it, may be gone from then on; what was granted is gone for good. Beyond the high watermark
//! nothing can be deleted.
//!
//! Parameters: `most` (20), how many records are deleted at once; `lists` (false), whether requests
//! name several partitions.

use super::single::Single;
use super::{Ask, Asked, ClientContext, Load, Outcome, Row, wire};
use crate::chance::Chance;
use crate::failure::Failure;
use crate::ledger::{Known, Part};
use crate::scenario::{BadInput, Params, keys};
use sordini_wire::message::delete_records::{DeleteRecordsPartitionResult, DeleteRecordsResponse};
use sordini_wire::primitive::Reader;
use std::sync::Arc;
use toml::Table;

/// Its row.
pub const ROW: Row = Row {
    name: "delete_records",
    about: "DeleteRecords at known offsets, at the log end and beyond it",
    parameters: &[
        ("most", "20", "maximum number of records deleted per request"),
        ("lists", "false", "name several partitions per request"),
    ],
    make,
    draw: |chance| draw(chance).to_string(),
};

/// No log of a run reaches this offset.
const BEYOND: i64 = 1 << 62;

#[derive(Clone, Debug)]
struct DeleteRecords {
    most: u64,
    lists: bool,
    /// With what was known of each partition when the wishes were sent.
    at_hand: Single<Vec<Wish>, Vec<Known>>,
}

#[derive(Clone, Copy, Debug)]
struct Wish {
    part: Part,
    /// Where the log shall start; -1 is its end.
    offset: i64,
}

fn make(params: &mut Params<'_>) -> Result<Arc<dyn Load>, BadInput> {
    let most = params.number("most", 1..100_000)?.unwrap_or(20);
    let lists = params.flag("lists")?.unwrap_or(false);
    Ok(Arc::new(DeleteRecords { most, lists, at_hand: Single::default() }))
}

fn draw(chance: &mut Chance) -> Table {
    let (most, lists) = (chance.pick(&[5, 20, 300]), chance.odds(3, 4));
    keys!(most = most, lists = lists)
}

impl Load for DeleteRecords {
    fn fork(&self) -> Box<dyn Load> {
        Box::new(self.clone())
    }

    fn sample(&mut self, ctx: &mut ClientContext<'_>) {
        if !self.at_hand.begins(ctx) {
            return;
        }
        let parts = ctx.wanted_partitions(self.lists);
        let wish = |part| {
            let Known { floor, end } = ctx.ledger.known(part);
            let offset = match ctx.chance.below(16) {
                0 => -1,
                1 => end + BEYOND,
                _ => (floor + ctx.chance.below(self.most) as i64).min(end),
            };
            Wish { part, offset }
        };
        self.at_hand.want(parts.into_iter().map(wish).collect());
    }

    fn send(&mut self, ctx: &mut ClientContext<'_>) -> Option<Ask> {
        let wishes = self.at_hand.due()?;
        self.at_hand.sent(wishes.iter().map(|wish| ctx.ledger.known(wish.part)).collect());
        for Wish { part, offset } in &wishes {
            if !Wish::is_beyond(*offset) {
                ctx.ledger.ask_start(*part, Some(*offset).filter(|offset| *offset >= 0));
            }
        }
        let offsets = wishes.iter().map(|wish| (wish.part.partition, wish.offset));
        let timeout_ms = if self.lists { *ctx.chance.pick(&[30_000, 30_000, 100]) } else { 30_000 };
        let request = wire::delete_records(ctx.topic_name().into(), offsets, timeout_ms);
        let version = *ctx.chance.pick(&[0, 1, 2]);
        Some(ctx.ask(&request, version, 0))
    }

    fn classify(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        answer: &mut Reader,
    ) -> Result<Outcome, Failure> {
        let answer: DeleteRecordsResponse = wire::decoded(answer, asked.version)?;
        let found = answer.topics.first().map_or(&[][..], |topic| &topic.partitions);
        let (wishes, known) = self.at_hand.asked()?;
        // What is not known of one of them must not hide what is known of the others.
        let mut all = Outcome::Success;
        for (wish, known) in wishes.iter().zip(known) {
            let mut its = found.iter().filter(|f| f.partition_index == wish.part.partition);
            let (Some(found), None) = (its.next(), its.next()) else {
                let what = format!("{wishes:?} returned {answer:?}");
                return Err(Failure::new("legal_answers", what));
            };
            match (granted(ctx, asked, *wish, *known, found)?, all) {
                (Outcome::Success, _) | (_, Outcome::Unknown(_)) => {}
                (outcome, _) => all = outcome,
            }
        }
        if !matches!(all, Outcome::Unknown(_)) {
            self.at_hand.done();
        }
        Ok(all)
    }

    fn lost(&mut self, ctx: &mut ClientContext<'_>) {
        self.at_hand.lost(ctx);
    }

    fn is_finished(&self) -> bool {
        self.at_hand.is_finished()
    }
}

/// What one partition's answer says.
fn granted(
    ctx: &mut ClientContext<'_>,
    asked: &Asked,
    Wish { part, offset }: Wish,
    known: Known,
    found: &DeleteRecordsPartitionResult,
) -> Result<Outcome, Failure> {
    let low = found.low_watermark;
    match found.error_code {
        0 if low >= offset && !Wish::is_beyond(offset) => {
            // With everything, nothing that was acknowledged before may be left.
            let floor = if offset < 0 { known.end } else { known.floor };
            ctx.ledger.told_start(part, Known { floor, ..known }, low, ctx.wall_ms)?;
            if offset < 0 {
                ctx.ledger.settle_start(part, low);
            }
            Ok(Outcome::Success)
        }
        // No offset of a log that was shorter than anybody knew: only beyond the end.
        1 if offset >= known.end && offset >= 0 => Ok(Outcome::Refused(1)),
        code @ (6 | 7 | 56) => Ok(Outcome::Unknown(code)),
        code if ctx.is_retriable(asked, code) => Ok(Outcome::Unknown(code)),
        code => {
            let what = format!(
                "deleting {part:?} up to offset {offset} ({known:?}) returned {code}, log start \
                 offset {low}"
            );
            Err(Failure::new("legal_answers", what))
        }
    }
}

impl Wish {
    /// Whether no log of a run is as long.
    fn is_beyond(offset: i64) -> bool {
        offset >= BEYOND
    }
}
