//! Every file of every log gets a second name, as with `cp -al`. The links stay, and must keep
//! their bytes.

use super::{Fault, Hit, Row};
use crate::world::World;
use std::sync::Arc;

/// Its row.
pub const ROW: Row = Row {
    name: "hard_links",
    about: "the files of all logs get hard links, which must keep their bytes",
    parameters: &[],
    make: |_| Ok(Arc::new(HardLinks)),
    draw: super::no_parameters,
};

#[derive(Debug)]
struct HardLinks;

impl Fault for HardLinks {
    fn strike(&self, world: &mut World, hit: &mut Hit) -> bool {
        let platter = &mut world.nodes[hit.node as usize].platter;
        let mut files = platter.list();
        files.retain(|(path, _)| !path.starts_with("journal/") && !path.starts_with("checkpoint/"));
        files.iter().filter(|(path, _)| platter.hard_link(path)).count() > 0
    }

    fn mend(&self, _: &mut World, _: &mut Hit) {}
}
