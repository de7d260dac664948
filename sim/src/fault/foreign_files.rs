//! Other programs create files and directories in the data directory and in those of its logs.
//! They stay, and must survive.

use super::{Fault, Hit, Row};
use crate::world::World;
use std::sync::Arc;

/// Its row.
pub const ROW: Row = Row {
    name: "foreign_files",
    about: "other programs' files appear in the data directory, and must survive",
    parameters: &[],
    make: |_| Ok(Arc::new(ForeignFiles)),
    draw: super::no_parameters,
};

/// Sets of entries for a log's directory. Directories end with a slash.
const IN_LOGS: &[&[&str]] = &[
    &["@eaDir/", "@eaDir/index"],
    &[".snapshot/"],
    &[".DS_Store"],
    &["00000000000000000000.log.bak"],
    &["0.index"],
    &["09000000000000000000.txnindex/"],
];

/// The same for the data directory.
const IN_ROOT: &[&[&str]] = &[
    &["lost+found/"],
    &[".Trash-1000/"],
    &["photos.2024-delete/", "photos.2024-delete/1.jpg"],
    &["journal/.DS_Store"],
    // Partitions that workloads and the probe create later.
    &["shared-0-0", "shared-1-0", "shared-2-0", "availability-probe-0"],
];

#[derive(Debug)]
struct ForeignFiles;

impl Fault for ForeignFiles {
    fn strike(&self, world: &mut World, hit: &mut Hit) -> bool {
        let platter = &mut world.nodes[hit.node as usize].platter;
        let logs = platter.logs().into_iter().map(|(_, dir)| (dir + "/", IN_LOGS));
        let mut created = false;
        for (dir, sets) in logs.chain([(String::new(), IN_ROOT)]) {
            for entry in *hit.chance.pick(sets) {
                let path = format!("{dir}{}", entry.trim_end_matches('/'));
                created |= platter.put_foreign(&path, entry.ends_with('/'));
            }
        }
        created
    }

    fn mend(&self, _: &mut World, _: &mut Hit) {}
}
