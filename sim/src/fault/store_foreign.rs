//! Objects of others appear below the cluster's prefix. They must stay, and harm nothing.
//!
//! Parameters: `what` ("keys"): keys that resemble the cluster's, or a whole other "cluster".

use super::{Fault, Hit, Row};
use crate::chance::Chance;
use crate::scenario::{BadInput, Params, keys};
use crate::store::objects::Kind;
use crate::world::World;
use bytes::Bytes;
use sordini_core::metadata::TopicId;
use sordini_core::metadata::remote::{ChunkName, CutId, Heartbeat, Owner};
use sordini_log::Offset;
use std::sync::Arc;
use toml::Table;

/// Its row.
pub const ROW: Row = Row {
    name: "store_foreign",
    about: "objects of others appear below the cluster's prefix",
    parameters: &[(
        "what",
        "\"keys\"",
        "keys that resemble the cluster's own, or a cluster whose prefix is inside this one's",
    )],
    make,
    draw: |chance| draw(chance).to_string(),
};

const WHAT: [&str; 2] = ["keys", "cluster"];

#[derive(Debug)]
struct StoreForeign {
    is_cluster: bool,
}

fn make(params: &Params<'_>) -> Result<Arc<dyn Fault>, BadInput> {
    Ok(Arc::new(StoreForeign { is_cluster: params.choice("what", &WHAT)? == Some(1) }))
}

fn draw(chance: &mut Chance) -> Table {
    keys!(what = chance.pick(&WHAT))
}

impl Fault for StoreForeign {
    fn strike(&self, world: &mut World, hit: &mut Hit) -> bool {
        let (store, chance) = (&mut world.store, &mut hit.chance);
        let own: Vec<&String> =
            store.bucket.objects.keys().filter(|key| !store.is_foreign(key)).collect();
        // A new cluster rightly refuses a prefix that another one uses.
        if !own.iter().any(|key| Kind::Heartbeat.has(key)) {
            return false;
        }
        let objects = if self.is_cluster { cluster(chance) } else { near_misses(&own, chance) };
        objects.into_iter().for_each(|(key, bytes)| store.put_foreign(key, bytes));
        true
    }

    fn mend(&self, _: &mut World, _: &mut Hit) {}
}

/// Copies that an operator or a tool has made beside the originals.
fn near_misses(own: &[&String], chance: &mut Chance) -> Vec<(String, Bytes)> {
    let near_miss = |_| {
        let key = chance.pick(own);
        let (path, name) = key.rsplit_once('/').expect("every key has a prefix");
        let keys = [
            format!("{key}.bak"),
            format!("{key}/part-1"),
            format!("{path}/0{name}"),
            format!("{path}/old/{name}"),
        ];
        (chance.pick(&keys).clone(), Bytes::from("foreign"))
    };
    (0..8).map(near_miss).collect()
}

fn cluster(chance: &mut Chance) -> Vec<(String, Bytes)> {
    let prefix = *chance.pick(&["cuts", "cuts", "topics", "owner"]);
    let owner = Owner { cluster: chance.bits(), number: 1, bucket: chance.bits() };
    let place = (TopicId(u128::from(chance.bits()).to_le_bytes()), 0);
    let cut = CutId { owner: 1, number: 1 << 32 };
    let mut name = |base: u64, seen| ChunkName {
        base: Offset(base),
        owner: 1,
        seen: Offset(seen),
        attempt: chance.bits(),
    };
    let keys = [
        name(0, 12).key(place),
        name(50, 14).key(place),
        name(100, cut.number).tail_key(place),
        cut.key(),
        Heartbeat::KEY.into(),
    ];
    let objects = keys.into_iter().map(|key| (key, Bytes::from("foreign")));
    let objects = objects.chain([(Owner::key(1), owner.encode())]);
    objects.map(|(key, bytes)| (format!("{prefix}/{key}"), bytes)).collect()
}
