//! Swizzle-clog: connections stand still one by one, and come back one by one, each when it likes.
//!
//! Parameters: `share` (2), one in so many connections; `api` (none), which instead stalls the next
//! connection that sends such a request, so that it may arrive after its client has given up.

use super::{Fault, Hit, Row};
use crate::chance::Chance;
use crate::scenario::{BadInput, Params, keys};
use crate::world::World;
use std::sync::Arc;
use toml::Table;

/// Its row.
pub const ROW: Row = Row {
    name: "net_hold",
    about: "individual connections stall and resume in any order",
    parameters: &[
        ("share", "2", "stall one in N connections"),
        ("api", "", "instead, stall the next request of this API, such as EndTxn"),
    ],
    make,
    draw: |chance| draw(chance).to_string(),
};

/// The APIs whose late requests could undo or repeat something, with their keys.
const APIS: &[(&str, i16)] = &[
    ("AddPartitionsToTxn", 24),
    ("ConsumerGroupHeartbeat", 68),
    ("EndTxn", 26),
    ("InitProducerId", 22),
    ("LeaveGroup", 13),
    ("OffsetCommit", 8),
    ("Produce", 0),
    ("ShareAcknowledge", 79),
    ("SyncGroup", 14),
    ("TxnOffsetCommit", 28),
];

#[derive(Debug)]
struct NetHold {
    share: u64,
    api: Option<i16>,
}

fn make(params: &Params<'_>) -> Result<Arc<dyn Fault>, BadInput> {
    let share = params.number("share", 1..100)?;
    let names: Vec<&str> = APIS.iter().map(|(name, _)| *name).collect();
    let api = params.choice("api", &names)?.map(|at| APIS[at].1);
    if share.is_some() && api.is_some() {
        return Err(params.bad_at("api", "api stalls one request; remove share"));
    }
    Ok(Arc::new(NetHold { share: share.unwrap_or(2), api }))
}

fn draw(chance: &mut Chance) -> Table {
    match chance.odds(1, 3) {
        true => keys!(api = chance.pick(APIS).0),
        false => keys!(share = chance.pick(&[1, 2, 4])),
    }
}

impl Fault for NetHold {
    fn strike(&self, world: &mut World, hit: &mut Hit) -> bool {
        if let Some(api) = self.api {
            world.nodes[hit.node as usize].late_requests.push((api, hit.until));
            return true;
        }
        let mut harmed = false;
        for conn in world.conns_of(hit.node) {
            if hit.chance.odds(1, self.share) {
                let until = hit.chance.within(world.now..hit.until);
                world.hold(conn, until);
                harmed = true;
            }
        }
        harmed
    }

    // Each connection comes back at its own moment, which lies before this one.
    fn mend(&self, _: &mut World, _: &mut Hit) {}
}
