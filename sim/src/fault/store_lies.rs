//! The object store confirms a write or a deletion that has no effect, lists nothing, or ignores
//! the condition of a write.
//!
//! Parameters: `how` ("put"); `what` ("everything"); `percent` (100); `then` ("stays").

use super::{Fault, Hit, Row};
use crate::chance::Chance;
use crate::scenario::{BadInput, Params, keys};
use crate::store::objects::Kind;
use crate::world::World;
use crate::world::store::{Lie, Lying};
use std::sync::Arc;
use toml::Table;

/// Its row.
pub const ROW: Row = Row {
    name: "store_lies",
    about: "the object store reports false successes, to all nodes",
    parameters: &[
        (
            "how",
            "\"put\"",
            "put or delete (no effect), list (empty), create (overwrites) or unreadable (put)",
        ),
        ("what", "\"everything\"", "chunk, tail, point, claim, heartbeat or everything"),
        ("percent", "100", "share of the requests that are affected"),
        ("then", "\"stays\"", "what a put has lost stays so, or is remedied (by `sordini store`)"),
    ],
    make,
    draw: |chance| draw(chance).to_string(),
};

const LIES: [(&str, Lie); 5] = [
    ("put", Lie::Put),
    ("delete", Lie::Delete),
    ("list", Lie::List),
    ("create", Lie::Create),
    ("unreadable", Lie::Unreadable),
];

#[derive(Debug)]
struct StoreLies {
    lying: Lying,
    is_remedied: bool,
}

fn make(params: &Params<'_>) -> Result<Arc<dyn Fault>, BadInput> {
    let lie = LIES[params.choice("how", &LIES.map(|(name, _)| name))?.unwrap_or(0)].1;
    let what = params.choice("what", &Kind::ALL.map(|(name, _)| name))?;
    let lying = Lying {
        lie,
        what: what.map_or(Kind::Everything, |at| Kind::ALL[at].1),
        percent: params.number("percent", 1..101)?.unwrap_or(100),
    };
    let is_remedied = params.choice("then", &["stays", "remedied"])? == Some(1);
    Ok(Arc::new(StoreLies { lying, is_remedied }))
}

fn draw(chance: &mut Chance) -> Table {
    let (how, percent) = (*chance.pick(&["put", "delete", "list"]), *chance.pick(&[20, 50, 100]));
    let what = if how == "put" { chance.pick(&Kind::ALL).0 } else { "everything" };
    keys!(how = how, what = what, percent = percent, then = "remedied")
}

impl Fault for StoreLies {
    fn strike(&self, world: &mut World, hit: &mut Hit) -> bool {
        world.store.lying.insert(hit.n, self.lying);
        world.store.is_remedied |= self.is_remedied;
        world.scenario.broker.remote.is_enabled
    }

    fn mend(&self, world: &mut World, hit: &mut Hit) {
        world.store.lying.remove(&hit.n);
    }
}
