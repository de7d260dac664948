//! A node restarts with a wrong `remote.log.storage.url`: an empty prefix, or another cluster's.
//!
//! It has no parameters.

use super::{Fault, Hit, Row, no_parameters};
use crate::scenario::{BadInput, Params};
use crate::store::Bucket;
use crate::world::{Death, World};
use sordini_core::metadata::remote::Owner;
use std::sync::Arc;

/// Its row.
pub const ROW: Row = Row {
    name: "store_wrong",
    about: "a node restarts with an empty bucket, or with that of another cluster",
    parameters: &[],
    make,
    draw: no_parameters,
};

#[derive(Debug)]
struct StoreWrong;

fn make(_: &Params<'_>) -> Result<Arc<dyn Fault>, BadInput> {
    Ok(Arc::new(StoreWrong))
}

impl Fault for StoreWrong {
    fn strike(&self, world: &mut World, hit: &mut Hit) -> bool {
        // Until the cluster has chosen one, no bucket is wrong.
        let own = world.nodes[hit.node as usize].shard.node().metadata().store_owner();
        let Some(own) = own.filter(|own| own.number > 0) else { return false };
        if world.store.wrong.contains_key(&hit.node) || !world.down(hit.node, Death::Kill) {
            return false;
        }
        let mut bucket = Bucket::default();
        if hit.chance.odds(1, 2) {
            let other = Owner { cluster: !own.cluster, number: 1 + hit.chance.below(2), ..own };
            bucket = world.store.bucket.clone();
            bucket.objects.insert(Owner::key(other.number), other.encode());
        }
        world.store.wrong.insert(hit.node, bucket);
        world.boot(hit.node);
        true
    }

    fn mend(&self, world: &mut World, hit: &mut Hit) {
        world.store.wrong.remove(&hit.node);
    }
}
