//! The object store loses objects for good, or empties or corrupts them.
//!
//! Parameters: `what` ("chunk"); `which` ("one"); `how` ("gone"); `then` ("stays").

use super::{Fault, Hit, Row};
use crate::chance::Chance;
use crate::scenario::{BadInput, Keys, Params, keys};
use crate::store::objects::Kind;
use crate::world::World;
use crate::world::store::Damage;
use std::sync::Arc;
use toml::Table;

/// Its row.
pub const ROW: Row = Row {
    name: "store_loses",
    about: "the object store loses, empties or corrupts objects for good",
    parameters: &[
        ("what", "\"chunk\"", "chunk, tail, point, claim, heartbeat or everything"),
        ("which", "\"one\"", "one, oldest, newest, all or merged (one whose parts still exist)"),
        ("how", "\"gone\"", "gone, empty, corrupt or unreadable (every read fails)"),
        (
            "then",
            "\"stays\"",
            "stays, put_back (at its end), remedied (by `sordini store`), put_back_late \
             (just before a skip) or returns (just after it)",
        ),
    ],
    make,
    draw: |chance| draw(chance).to_string(),
};

#[derive(Debug)]
struct StoreLoses {
    damage: Damage,
    is_put_back: bool,
    is_remedied: bool,
    is_late: bool,
    returns: bool,
}

fn make(params: &Params<'_>) -> Result<Arc<dyn Fault>, BadInput> {
    let what = Kind::ALL[params.choice("what", &Kind::ALL.map(|(name, _)| name))?.unwrap_or(0)].1;
    let damage = Damage::read(params, what)?;
    let then = ["stays", "put_back", "remedied", "put_back_late", "returns"];
    let then = params.choice("then", &then)?;
    let [is_put_back, is_remedied, is_late, returns] = [1, 2, 3, 4].map(|at| then == Some(at));
    Ok(Arc::new(StoreLoses { damage, is_put_back, is_remedied, is_late, returns }))
}

fn draw(chance: &mut Chance) -> Table {
    let what = if chance.odds(1, 3) { "chunk" } else { chance.pick(&Kind::ALL).0 };
    let then = match chance.below(6) {
        0 | 1 => "put_back",
        2 | 3 => "remedied",
        4 => "returns",
        _ => "put_back_late",
    };
    keys!(what = what, then = then).and(Damage::values(chance))
}

impl Fault for StoreLoses {
    fn strike(&self, world: &mut World, hit: &mut Hit) -> bool {
        let keys = world.store.damage(self.damage, &mut hit.chance);
        let has_hit = !keys.is_empty();
        world.note_losses(&keys);
        world.store.is_remedied |= self.is_remedied || self.is_late || self.returns;
        world.store.returns_after_skip |= self.returns;
        world.store.puts_back_late |= self.is_late;
        if self.is_put_back {
            world.store.to_put_back.insert(hit.n, keys);
        }
        has_hit
    }

    fn mend(&self, world: &mut World, hit: &mut Hit) {
        for key in world.store.to_put_back.remove(&hit.n).unwrap_or_default() {
            world.store.put_back(&key);
        }
    }
}
