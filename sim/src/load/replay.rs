//! A consumer that polls all partitions, and now and then starts again from the beginning.
//!
//! In a tiered run it also replays a history of its own after the final audit, where no fault can
//! excuse a stall or a wasted download ([`crate::world`], `replay_audit`). Most parameters describe
//! that replay.

use super::{Ask, Asked, ClientContext, Load, Outcome, Row, poll};
use crate::chance::Chance;
use crate::failure::Failure;
use crate::heap::Nanos;
use crate::ledger::{Ledger, TopicNo};
use crate::scenario::{BadInput, Keys, Params, keys};
use sordini_wire::primitive::Reader;
use std::sync::Arc;
use toml::Table;

/// Its row.
pub const ROW: Row = Row {
    name: "replay",
    about: "a consumer that rereads history; its progress and its downloads are measured",
    parameters: &[
        ("wait", "\"5ms\"", "fetch.max.wait.ms while faults strike"),
        ("session", "true", "use fetch sessions while faults strike"),
        super::RECONNECTS,
        ("partitions", "4", "partitions of the measured history"),
        ("batches", "24", "its batches, of up to 32 kB"),
        ("fetch_bytes", "1048576", "max.partition.fetch.bytes"),
        ("consumers", "1", "connections that divide the partitions"),
        ("pause", "", "the time between the first fetches"),
        ("pauses", "2", "the number of such pauses"),
        ("beside", "false", "each fetch also names a partition with local records"),
        ("link", "", "bytes per second to and from the object store"),
    ],
    make,
    draw: |chance| draw(chance).to_string(),
};

/// The measured replay.
#[derive(Clone, Copy, Debug)]
#[allow(missing_docs)] // the parameters say what its fields are
pub struct ReplayPlan {
    pub partitions: i32,
    pub batches: i32,
    pub fetch_bytes: i32,
    pub consumers: i32,
    pub pause: Option<Nanos>,
    pub pauses: u64,
    pub is_beside_local: bool,
    pub link: Option<u64>,
}

#[derive(Debug)]
struct Replay {
    plan: ReplayPlan,
    /// A consumer that has read nothing, and the current one.
    fresh: Arc<dyn Load>,
    poll: Box<dyn Load>,
}

fn make(params: &mut Params<'_>) -> Result<Arc<dyn Load>, BadInput> {
    let fresh = (poll::ROW.make)(params)?;
    let plan = ReplayPlan {
        partitions: params.number("partitions", 1..2000)?.unwrap_or(4) as i32,
        batches: params.number("batches", 1..100_000)?.unwrap_or(24) as i32,
        fetch_bytes: params.number("fetch_bytes", 1..1 << 30)?.unwrap_or(1 << 20) as i32,
        consumers: params.number("consumers", 1..1000)?.unwrap_or(1) as i32,
        pause: params.time("pause")?,
        pauses: params.number("pauses", 2..1000)?.unwrap_or(2),
        is_beside_local: params.flag("beside")?.unwrap_or(false),
        link: params.number("link", 250_000..1 << 32)?,
    };
    Ok(Arc::new(Replay { plan, poll: fresh.fork(), fresh }))
}

fn draw(chance: &mut Chance) -> Table {
    let mut own = keys!(
        partitions = chance.pick(&[1, 4, 12]),
        fetch_bytes = chance.pick(&[1, 100_000, 1 << 20])
    );
    own.extend(match (chance.odds(1, 2), chance.below(8)) {
        (true, 0) => keys!(link = 250_000, pause = "3s"),
        (true, 1) => keys!(link = 250_000, beside = true),
        (true, _) => keys!(link = 250_000),
        (false, _) => keys!(pause = "12s", beside = true),
    });
    own.and(poll::draw(chance))
}

impl Load for Replay {
    fn fork(&self) -> Box<dyn Load> {
        Box::new(Replay { plan: self.plan, fresh: self.fresh.clone(), poll: self.poll.fork() })
    }

    fn sample(&mut self, ctx: &mut ClientContext<'_>) {
        if self.poll.is_finished() && ctx.chance.odds(1, 8) {
            self.poll = self.fresh.fork();
        }
        self.poll.sample(ctx);
    }

    fn send(&mut self, ctx: &mut ClientContext<'_>) -> Option<Ask> {
        self.poll.send(ctx)
    }

    fn classify(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        answer: &mut Reader,
    ) -> Result<Outcome, Failure> {
        self.poll.classify(ctx, asked, answer)
    }

    fn lost(&mut self, ctx: &mut ClientContext<'_>) {
        self.poll.lost(ctx);
    }

    fn is_finished(&self) -> bool {
        self.poll.is_finished()
    }

    fn is_due(&self, ledger: &Ledger, topic: TopicNo, asked: &Asked, now: Nanos) -> bool {
        self.poll.is_due(ledger, topic, asked, now)
    }

    fn replay(&self) -> Option<ReplayPlan> {
        Some(self.plan)
    }
}
