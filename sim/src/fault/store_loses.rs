//! The object store loses objects for good, or empties or corrupts them.
//!
//! Parameters: `what` ("chunk"); `which` ("one"); `how` ("gone"); `then` ("stays").

use super::{Fault, Hit, Row};
use crate::chance::Chance;
use crate::scenario::{BadInput, Params};
use crate::store::objects::Kind;
use crate::world::World;
use crate::world::store::Damage;
use std::sync::Arc;

/// Its row.
pub const ROW: Row = Row {
    name: "store_loses",
    about: "the object store loses, empties or corrupts objects for good",
    parameters: &[
        ("what", "\"chunk\"", "chunk, tail, point, claim, heartbeat or everything"),
        ("which", "\"one\"", "one, oldest, newest or all"),
        ("how", "\"gone\"", "gone, empty or corrupt"),
        ("then", "\"stays\"", "stays, or put_back: the operator restores the objects at its end"),
    ],
    make,
    draw,
};

#[derive(Debug)]
struct StoreLoses {
    damage: Damage,
    is_put_back: bool,
}

fn make(params: &Params<'_>) -> Result<Arc<dyn Fault>, BadInput> {
    let what = Kind::ALL[params.choice("what", &Kind::ALL.map(|(name, _)| name))?.unwrap_or(0)].1;
    let damage = Damage::read(params, what)?;
    let is_put_back = params.choice("then", &["stays", "put_back"])? == Some(1);
    Ok(Arc::new(StoreLoses { damage, is_put_back }))
}

fn draw(chance: &mut Chance) -> String {
    let (what, then) = (chance.pick(&Kind::ALL).0, *chance.pick(&["stays", "put_back"]));
    format!("what = \"{what}\"\n{}then = \"{then}\"\n", Damage::draw(chance))
}

impl Fault for StoreLoses {
    fn strike(&self, world: &mut World, hit: &mut Hit) -> bool {
        let keys = world.store.damage(self.damage, &mut hit.chance);
        let has_hit = !keys.is_empty();
        world.note_losses(&keys);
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
