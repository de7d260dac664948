//! The table `[restore]`: what goes wrong while a tool restores from the object store, or takes it
//! over.

use super::{BadInput, Params, Tool};
use crate::heap::{MS, Nanos};
use crate::store::objects::Kind;
use crate::world::store::Damage;
use sordini_backup::restore::Access;

/// What the cluster does whose store is taken over.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OldCluster {
    /// Nothing ever again.
    Gone,
    /// It still runs at the first attempt.
    Runs,
    /// It comes back while the first attempt downloads.
    Returns,
    /// It comes back after the take-over.
    ReturnsLater,
}

const ACCESS: [(&str, Access); 3] =
    [("read_only", Access::ReadOnly), ("take_over", Access::TakeOver), ("force", Access::Force)];
const OLD_CLUSTER: [(&str, OldCluster); 4] = [
    ("gone", OldCluster::Gone),
    ("runs", OldCluster::Runs),
    ("returns", OldCluster::Returns),
    ("returns_later", OldCluster::ReturnsLater),
];

/// See the module.
#[derive(Clone, Copy, Debug)]
pub struct RestoreFaults {
    /// What the operator asks for first; drawn if none.
    pub access: Option<Access>,
    /// What the store loses once the cluster has stopped.
    pub damage: Option<Damage>,
    /// Whether the tool gets false empty listings.
    pub lies: bool,
    /// How long the cluster goes on after its directories were copied.
    pub age: Nanos,
    /// See there.
    pub old_cluster: OldCluster,
    /// How far the tool's clock is ahead, ms.
    pub ahead_ms: i64,
    /// Whether the operator runs `sordini store clean` on the result of a take-over.
    pub cleans: bool,
}

impl RestoreFaults {
    pub(super) fn read(
        root: &Params<'_>,
        tool: Option<Tool>,
    ) -> Result<Option<RestoreFaults>, BadInput> {
        let Some(table) = root.table("restore")? else { return Ok(None) };
        if !matches!(tool, Some(Tool::Bucket | Tool::BackupData | Tool::Restore)) {
            return Err(table.bad("it needs tool = \"bucket\", \"backup_data\" or \"restore\""));
        }
        let access = table.choice("access", &ACCESS.map(|(name, _)| name))?;
        let lost = table.choice("loses", &Kind::ALL.map(|(name, _)| name))?;
        let old_cluster = table.choice("old_cluster", &OLD_CLUSTER.map(|(name, _)| name))?;
        let wrong_ms = (table.time("clock")?.unwrap_or(0) / MS) as i64;
        let faults = RestoreFaults {
            access: access.map(|at| ACCESS[at].1),
            damage: lost.map(|at| Damage::read(&table, Kind::ALL[at].1)).transpose()?,
            lies: table.flag("lies")?.unwrap_or(false),
            age: table.time("age")?.unwrap_or(0),
            old_cluster: OLD_CLUSTER[old_cluster.unwrap_or(0)].1,
            ahead_ms: if table.flag("behind")? == Some(true) { -wrong_ms } else { wrong_ms },
            cleans: table.flag("clean")?.unwrap_or(false),
        };
        if faults.age > 0 && tool == Some(Tool::Bucket) {
            return Err(table.bad_at("age", "it needs tool = \"backup_data\" or \"restore\""));
        }
        if faults.access == Some(Access::ReadOnly)
            && (faults.age > 0 || tool == Some(Tool::BackupData))
        {
            let why = "the chunks of a backup may be gone, which only take_over or force finds out";
            return Err(table.bad_at("access", why));
        }
        table.finish()?;
        Ok(Some(faults))
    }
}
