//! The process is killed, and files of one log are gone when it restarts.
//!
//! A cluster must repair them. On a single node the operator gives the records up before the
//! restart, by creating the segments empty as the broker's warning advises.
//!
//! Parameter: `what` ("segment"): one segment file; "tail", the end of one; "indexes", the offset,
//! time and transaction indexes of all segments; "directory", the whole partition directory.

use super::{Fault, Hit, Row};
use crate::chance::Chance;
use crate::heap::MS;
use crate::platter::Damaged;
use crate::scenario::{BadInput, Params, keys};
use crate::world::World;
use sordini_log::disk::{FileName, LogFile};
use std::sync::Arc;
use toml::Table;

/// Its row.
pub const ROW: Row = Row {
    name: "segment_missing",
    about: "a segment file, its tail, its indexes or its directory are gone after a restart",
    parameters: &[("what", "\"segment\"", "segment, tail, indexes or directory")],
    make,
    draw: |chance| draw(chance).to_string(),
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Missing {
    Segment,
    Tail,
    Indexes,
    Directory,
}

const NAMES: &[&str] = &["segment", "tail", "indexes", "directory"];

fn make(params: &Params<'_>) -> Result<Arc<dyn Fault>, BadInput> {
    let all = [Missing::Segment, Missing::Tail, Missing::Indexes, Missing::Directory];
    Ok(Arc::new(all[params.choice("what", NAMES)?.unwrap_or(0)]))
}

fn draw(chance: &mut Chance) -> Table {
    keys!(what = chance.pick(NAMES))
}

impl Fault for Missing {
    fn strike(&self, world: &mut World, hit: &mut Hit) -> bool {
        if !world.nodes[hit.node as usize].listening || !world.may_damage(hit.node) {
            return false;
        }
        let is_cluster = world.scenario.cluster;
        let node = &mut world.nodes[hit.node as usize];
        let (broker, platter) = (node.shard.node(), &mut node.platter);
        let storage = &broker.storage();
        let logs = broker.partitions().keys().filter(|log| platter.has_log(storage.dir(**log)));
        let all = logs.flat_map(|log| storage.segments(*log).iter().map(|s| (*log, *s)));
        let all: Vec<_> = all.collect();
        if all.is_empty() {
            return false;
        }
        let (log, chosen) = *hit.chance.pick(&all);
        let (dir, segments) = (storage.dir(log), storage.segments(log));
        let path = |file| FileName::Log(dir.clone(), file).path();
        let file = path(LogFile::Segment(chosen.name()));
        let inside = format!("{}/", dir.name);
        let mut files: Vec<String> = platter.list().into_iter().map(|(path, _)| path).collect();
        files.retain(|path| path.starts_with(&inside));
        let (struck, lost) = match self {
            Missing::Segment => (platter.remove(&file), &[chosen][..]),
            Missing::Tail => (platter.shorten(&file, hit.chance.below(100)), &[chosen][..]),
            Missing::Directory => (platter.remove(&dir.name), segments),
            Missing::Indexes => {
                let indexes = files.iter().filter(|path| path.ends_with("index"));
                (indexes.filter(|path| platter.remove(path)).count() > 0, &[][..])
            }
        };
        if !struck {
            return false;
        }
        if let (Some(first), Some(last)) = (lost.first(), lost.last()) {
            // A replica may mark what it appends behind a hole too, and has that repaired.
            let is_open = is_cluster && last.next >= storage.checkpointed(log);
            let to = if is_open { u64::MAX } else { last.next.0 };
            // A directory also has the files that a cleaning has replaced, for an older checkpoint.
            let from = if matches!(self, Missing::Directory) { 0 } else { first.base.0 };
            platter.lose(Damaged { log, from, to });
        }
        if !is_cluster {
            files.iter().filter(|path| path.ends_with(".log")).for_each(|path| platter.touch(path));
        }
        world.restart(hit.node, MS + hit.chance.below(50 * MS));
        true
    }

    fn mend(&self, _: &mut World, _: &mut Hit) {}
}
