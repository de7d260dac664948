//! The remedy `restore`, as docs/recovery.md describes it: `sordini restore --skip-damaged` on the
//! directories of all nodes. The result must be readable and healthy, and the partitions that were
//! intact must be complete.

use super::audit::{self, Excuses, Promise};
use super::disk::Files;
use super::host::Machine;
use super::{TARGET, Trial, failure, target, tell};
use crate::chance::{Chance, Entity, Purpose};
use crate::check::RESTORED;
use crate::failure::Failure;
use crate::scenario::Tool;
use crate::store::objects::Kind;
use crate::world::World;
use crate::world::command::describe;
use crate::world::statements::{CHECK, STATEMENTS, items};
use sordini_backup::import::Target;
use sordini_backup::restore::{Access, Plan, Point};
use sordini_log::LogId;
use std::path::PathBuf;

/// The damage of a cluster's disks.
#[derive(Default)]
struct Damage {
    logs: Vec<LogId>,
    /// The files, at their paths on the tool's machine.
    files: Vec<(PathBuf, Vec<u8>)>,
}

impl World {
    /// At rest, in a fork.
    pub(in crate::world) fn restore_without_corruption(&mut self) -> Result<(), Failure> {
        let Some(damage) = self.damage_of_records() else {
            self.looks.entry(RESTORED).or_default().excuses(true);
            return Ok(());
        };
        tell(self, || "the operator restores the cluster without its corrupt records".into());
        let (promise, original) = (Promise::of(self), audit::read_except(self, &damage.logs)?);
        let chance = Chance::of(self.seed, Entity::Fault(u32::MAX), Purpose::Effect);
        let files = Files::new(Vec::new(), self.wall_ms());
        let machine = Machine::new(self, files, chance);
        let dirs = machine.copy_nodes(false).dirs;
        damage.files.into_iter().for_each(|(path, bytes)| machine.files.put(&path, bytes));
        let (kept, old, announced) = Default::default();
        let (tool, access) = (Tool::Restore, Access::ReadOnly);
        let trial = Trial { machine, tool, access, kept, intact: None, old, announced };
        let plan = |target: &Target, access| {
            Plan::from_dirs(&trial.machine, &dirs, &Point::default(), target, access)
        };
        let target = Target { skip_damaged: true, ..target() };
        if let Some((error, _)) = trial.attempt(false, &|| trial.execute(&plan, &target))? {
            return Err(failure(format!("the remedy `restore` fails: {error:#}")));
        }
        let restored = trial.serve_and(TARGET, World::check_no_corruption)?;
        let excuses = Excuses { has_uncommitted: true, ..Excuses::default() };
        trial.world(|world| {
            let looks = world.looks.entry(RESTORED).or_default();
            promise.check((&original, &restored), &excuses, looks)
        })
    }

    /// None unless only partitions' segments and indexes have wrong bytes. The remedy is for
    /// nothing else, and the tool's disk has no unreadable sectors.
    fn damage_of_records(&self) -> Option<Damage> {
        let mut damage = Damage::default();
        if self.store.losses.has(Kind::Everything) {
            return None;
        }
        for node in self.members() {
            let (platter, broker) = (&node.platter, node.shard.node());
            let known = platter.logs();
            for path in platter.damaged_paths().filter(|_| node.listening && !platter.may_lie())? {
                let (dir, _) = path.split_once('/').filter(|_| !path.ends_with(".metadata"))?;
                damage.logs.push(known.iter().find(|(_, name)| name == dir)?.0);
                let copy = PathBuf::from(format!("/node-{}/{path}", node.id));
                damage.files.push((copy, platter.damaged_content(&path)?));
            }
            // A mark outlasts its cause.
            let logs = broker.partitions().keys();
            damage.logs.extend(logs.filter(|log| !broker.storage().faulty(**log).is_empty()));
        }
        (!damage.logs.contains(&LogId::METADATA)).then_some(damage)
    }

    /// On the restored broker, once its records have been read.
    fn check_no_corruption(&mut self) -> Result<(), Failure> {
        // These succeed once all coordinators have loaded their logs.
        for line in ["group list --timeout 2", "transaction list --timeout 2"] {
            self.insist(STATEMENTS, |world| {
                let exit = world.command(line)?;
                Ok((exit.code != 0).then(|| describe(line, &exit)))
            })?;
        }
        self.insist(STATEMENTS, |world| {
            let exit = world.command(CHECK)?;
            let found = exit.json();
            // A copy is not given the object store, so it takes no recovery points either.
            let expected = ["store_unusable", "recovery_point_old"];
            let is_healthy = found["ok"].is_boolean()
                && items(&found["problems"])
                    .iter()
                    .all(|one| expected.iter().any(|kind| one["kind"] == *kind));
            Ok((!is_healthy).then(|| describe(CHECK, &exit)))
        })
    }
}
