//! The bucket is copied when the fault begins, and put back from that copy when it ends.
//!
//! Parameters: `then` ("stays").

use super::{Fault, Hit, Row};
use crate::chance::Chance;
use crate::scenario::{BadInput, Params, keys};
use crate::world::World;
use std::sync::Arc;
use toml::Table;

/// Its row.
pub const ROW: Row = Row {
    name: "store_rollback",
    about: "the bucket is put back from a copy that is as old as the fault's duration",
    parameters: &[(
        "then",
        "\"stays\"",
        "what is lost stays so, or is remedied (by `sordini store`)",
    )],
    make,
    draw: |chance| draw(chance).to_string(),
};

#[derive(Debug)]
struct StoreRollback {
    is_remedied: bool,
}

fn make(params: &Params<'_>) -> Result<Arc<dyn Fault>, BadInput> {
    let is_remedied = params.choice("then", &["stays", "remedied"])? == Some(1);
    Ok(Arc::new(StoreRollback { is_remedied }))
}

fn draw(_: &mut Chance) -> Table {
    keys!(then = "remedied")
}

impl Fault for StoreRollback {
    fn strike(&self, world: &mut World, hit: &mut Hit) -> bool {
        world.store.is_remedied |= self.is_remedied;
        world.store.take_snapshot(hit.n)
    }

    fn mend(&self, world: &mut World, hit: &mut Hit) {
        let lost = world.store.roll_back(hit.n);
        world.note_losses(&lost);
    }
}
