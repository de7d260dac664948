//! Whether the copies fit this cluster's disks.

use super::{Check, broker_config};
use crate::cluster::resize::survey::{log_dirs, sizes};
use crate::mirror::findings::Level;
use crate::output::{count, size};
use anyhow::{Context, Result};
use sordini_core::metadata::NodeId;
use std::collections::BTreeMap;

impl Check {
    pub fn space(&mut self) -> Result<()> {
        let mut largest = BTreeMap::new();
        for node in self.there.nodes()? {
            for (place, bytes) in sizes(&mut self.there.cluster, NodeId(node)) {
                let known = largest.entry(place).or_insert(0);
                *known = bytes.max(*known);
            }
        }
        let (mut one_copy, mut bound) = (0, "");
        for (name, topic) in &mut self.topics {
            let of = |index| largest.get(&(name.as_str().into(), index)).copied();
            topic.bytes = (0..topic.partitions as i32).map(of).sum();
            match topic.bytes {
                _ if topic.is_mirrored => {}
                Some(bytes) => one_copy += bytes,
                None => {
                    bound = "at least ";
                    let why = "the source does not tell the size";
                    self.findings.about(Level::Unknown, "disk", ("topic", name), why);
                }
            }
        }
        let replicas = broker_config(&mut self.here, "default.replication.factor")?;
        let replicas: u64 = replicas.context("the replication factor is hidden")?.parse()?;
        let mut free = Vec::new();
        for node in self.here.nodes()? {
            let dirs = log_dirs(&mut self.here.cluster, NodeId(node));
            let usable =
                dirs.and_then(|dirs| u64::try_from(dirs.results.first()?.usable_bytes).ok());
            free.push(usable.with_context(|| format!("node {node} does not tell its free space"))?);
        }
        let (needed, total) = (size(one_copy * replicas), size(free.iter().sum()));
        let nodes = count(free.len() as u64, "running node");
        let text =
            format!("{bound}{needed} for {}; {total} free on {nodes}", count(replicas, "replica"));
        let level = if fits(one_copy, replicas, &free) { Level::Note } else { Level::Problem };
        self.findings.add(level, "disk", &text);
        Ok(())
    }
}

/// No node takes more than one copy, however large its disk is. Nodes that are down are not judged.
fn fits(one_copy: u64, replicas: u64, free: &[u64]) -> bool {
    let usable: u64 = free.iter().map(|bytes| one_copy.min(*bytes)).sum();
    usable >= one_copy * replicas.min(free.len() as u64)
}

#[cfg(test)]
mod tests {
    use super::fits;

    #[test]
    fn one_large_disk_does_not_make_up_for_small_ones() {
        assert!(fits(10, 3, &[10, 10]) && fits(10, 3, &[10, 10, 5, 5]));
        assert!(!fits(10, 3, &[1000, 10, 9]));
    }
}
