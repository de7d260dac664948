//! `inspection_true`: what operators are shown of a node at rest.
//!
//! `sordini check` finds no damage where no fault has caused any, and the rows behind the metrics
//! are the same whether they are read at once or in pages.

use super::{Node, World};
use crate::failure::Failure;
use crate::heap::Nanos;
use crate::platter::Platter;
use bytes::Bytes;
use sordini_btree::BTreeSet;
use sordini_core::report::{Place, Row};
use sordini_core::seam::Now;
use sordini_log::disk::{DirEntry, DiskError, DiskErrorKind, ReadAt};
use sordini_log::storage::check::{Severity, Tree, check};

const CHECK: &str = "inspection_true";

impl World {
    pub(super) fn audit_inspection(&mut self) -> Result<(), Failure> {
        self.audit_dumps()?;
        let node = &self.nodes[(self.seed % self.nodes.len() as u64) as usize];
        if !node.listening || self.scenario.image.is_some() {
            return Ok(());
        }
        self.looks.entry(CHECK).or_default().judge();
        let wrong = false_damage(node).or_else(|| wrong_pages(node, self.now));
        wrong.map_or(Ok(()), |what| Err(Failure::new(CHECK, format!("node {}: {what}", node.id))))
    }
}

fn false_damage(node: &Node) -> Option<String> {
    let (platter, mut found) = (&node.platter, None);
    let is_intact = platter.is_sound() && platter.counts.bites == 0 && !node.has_garbled_journal;
    if is_intact && platter.journal_bytes() <= super::restart_audit::RING_BYTES_MAX {
        check(&Directory(platter), &mut |problem| {
            if problem.severity == Severity::Damage {
                found = Some(format!("its disk is intact, but `check` reports {problem:?}"));
            }
        });
    }
    found
}

fn wrong_pages(node: &Node, at: Nanos) -> Option<String> {
    let (mono, wall) = (node.clock.mono(at), node.clock.wall(at));
    let now = Now { mono, wall, disk_free: node.platter.free() };
    let [whole, paged] = [1 << 20, 2].map(|rows_max| {
        let (mut place, mut rows) = (Place::Start, Vec::new());
        while place != Place::End {
            node.shard.report(now, &mut place, rows_max, &mut rows);
        }
        let listed = rows.iter().filter(|row| !matches!(row, Row::Broker(_)));
        Vec::from_iter(listed.map(|row| format!("{row:?}")))
    });
    let at = (0..=whole.len()).find(|at| whole.get(*at) != paged.get(*at))?;
    Some(format!("row {at} of its report is {:?}, but {:?} in pages", whole.get(at), paged.get(at)))
}

struct Directory<'a>(&'a Platter);

struct File(Bytes);

impl Tree for Directory<'_> {
    fn list(&self, dir: &str) -> Result<Vec<DirEntry>, DiskError> {
        let prefix = if dir.is_empty() { String::new() } else { format!("{dir}/") };
        let entries = self.0.list().into_iter().filter_map(|(path, len)| {
            let rest = path.strip_prefix(&prefix)?;
            Some(match rest.split_once('/') {
                Some((name, _)) => DirEntry { name: name.into(), is_dir: true, len: 0 },
                None => DirEntry { name: rest.into(), is_dir: false, len },
            })
        });
        Ok(BTreeSet::from_iter(entries).into_iter().collect())
    }

    fn open(&self, file: &str) -> Result<Box<dyn ReadAt + '_>, DiskError> {
        Ok(Box::new(File(self.read(file)?)))
    }

    fn read(&self, file: &str) -> Result<Bytes, DiskError> {
        let missing = || DiskError { kind: DiskErrorKind::NotFound, detail: "not found".into() };
        self.0.content(file).map(Bytes::from).ok_or_else(missing)
    }
}

impl ReadAt for File {
    fn read_at(&self, at: u64, buf: &mut [u8]) -> Result<usize, DiskError> {
        let rest = self.0.get(at as usize..).unwrap_or_default();
        let len = rest.len().min(buf.len());
        buf[..len].copy_from_slice(&rest[..len]);
        Ok(len)
    }
}
