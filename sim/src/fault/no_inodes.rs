//! The file system has no free inodes for a while: files can grow, but none can be created.

use super::{Fault, Hit, Row};
use crate::platter::{self, Harm};
use crate::world::World;
use std::sync::Arc;

/// Its row.
pub const ROW: Row = Row {
    name: "no_inodes",
    about: "no file or directory can be created, although space is free",
    parameters: &[],
    make: |_| Ok(Arc::new(NoInodes)),
    draw: super::no_parameters,
};

#[derive(Debug)]
struct NoInodes;

impl Fault for NoInodes {
    fn strike(&self, world: &mut World, hit: &mut Hit) -> bool {
        let fault = platter::Fault { owner: hit.n, ..platter::Fault::nth(0, Harm::NoInodes) };
        world.nodes[hit.node as usize].platter.faults.push(fault);
        true
    }

    fn mend(&self, world: &mut World, hit: &mut Hit) {
        world.nodes[hit.node as usize].platter.faults.retain(|fault| fault.owner != hit.n);
    }

    fn lies_in_wait(&self) -> bool {
        true
    }
}
