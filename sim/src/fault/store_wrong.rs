//! A node restarts with a wrong `remote.log.storage.url`, or without any key of tiered storage.
//!
//! Parameters: `finds` ("other"): an empty prefix or another cluster's, a "copy", or "nothing".

use super::{Fault, Hit, Row, no_parameters};
use crate::heap::Nanos;
use crate::scenario::{BadInput, Params};
use crate::store::Bucket;
use crate::world::{Death, World};
use sordini_core::metadata::FeatureLevel;
use sordini_core::metadata::remote::Owner;
use std::sync::Arc;

/// Its row.
pub const ROW: Row = Row {
    name: "store_wrong",
    about: "a node restarts with a wrong bucket, or without any",
    parameters: &[(
        "finds",
        "\"other\"",
        "other (empty, or another cluster's), copy (of the bucket) or nothing (it lacks the keys)",
    )],
    make,
    draw: no_parameters,
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Finds {
    Other,
    Copy,
    Nothing,
}

const FINDS: [(&str, Finds); 3] =
    [("other", Finds::Other), ("copy", Finds::Copy), ("nothing", Finds::Nothing)];

fn make(params: &Params<'_>) -> Result<Arc<dyn Fault>, BadInput> {
    Ok(Arc::new(FINDS[params.choice("finds", &FINDS.map(|(name, _)| name))?.unwrap_or(0)].1))
}

impl Fault for Finds {
    fn strike(&self, world: &mut World, hit: &mut Hit) -> bool {
        // Until the cluster has chosen one, no bucket is wrong.
        let own = world.nodes[hit.node as usize].shard.node().metadata().store_owner();
        let Some(own) = own.filter(|own| own.number > 0) else { return false };
        let is_wrong = world.store.wrong.contains_key(&hit.node) || world.is_keyless(hit.node);
        // A majority on copies has simply moved, and below level 4 nobody can tell a copy.
        let level = world.nodes[hit.node as usize].shard.node().metadata().feature_level();
        let is_minority = world.scenario.cluster && world.store.copies.is_empty();
        let has_moved = *self == Finds::Copy && (!is_minority || level < FeatureLevel::CUSTODY);
        if is_wrong || has_moved || !world.down(hit.node, Death::Kill) {
            return false;
        }
        match self {
            Finds::Other => {
                let mut bucket = Bucket::default();
                if hit.chance.odds(1, 2) {
                    let number = 1 + hit.chance.below(2);
                    let other = Owner { cluster: !own.cluster, number, ..own };
                    bucket = world.store.bucket.clone();
                    bucket.objects.insert(Owner::key(number), other.encode());
                }
                world.store.wrong.insert(hit.node, bucket);
            }
            Finds::Copy => {
                world.store.wrong.insert(hit.node, world.store.bucket.clone());
                world.store.copies.insert(hit.node);
            }
            Finds::Nothing => _ = world.ledger.causes.keyless.insert(hit.node, Nanos::MAX),
        }
        world.boot(hit.node);
        true
    }

    fn mend(&self, world: &mut World, hit: &mut Hit) {
        match self {
            Finds::Other => _ = world.store.wrong.remove(&hit.node),
            Finds::Copy | Finds::Nothing => world.correct_store_settings(hit.node),
        }
    }
}
