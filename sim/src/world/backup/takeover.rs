//! The faults of `[restore]`, and the guards that a restore must keep under them.

use super::audit::Logs;
use super::{Trial, failure, tell};
use crate::failure::Failure;
use crate::heap::{MS, Nanos, SECOND};
use crate::scenario::{OldCluster, RestoreFaults};
use crate::store::objects::{self, Kind};
use crate::world::{Death, World};
use sordini_backup::Remedy;
use sordini_backup::import::Target;
use sordini_backup::restore::{Access, Plan};
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_core::metadata::remote::{CutId, Heartbeat};
use sordini_core::metadata::{PartitionId, is_internal};
use std::ops::Range;

/// A cluster that can write heartbeats writes one within this time.
const HEARTBEAT_WITHIN: Nanos = 10 * SECOND;

/// Plans a restore.
pub(super) type Planner<'a> = dyn Fn(&Target, Access) -> anyhow::Result<Plan> + 'a;

/// What a restore has announced before it changed anything.
#[derive(Clone, Debug, Default)]
pub(super) struct Announced {
    pub point: Option<CutId>,
    pub lost: Vec<(PartitionId, Range<u64>)>,
    notes: Vec<String>,
}

impl Trial<'_> {
    pub(super) fn faults(&self) -> Option<RestoreFaults> {
        self.world(|world| world.scenario.restore.filter(|_| world.ledger.is_tiered))
    }

    /// The cluster goes on working after its directories were copied.
    pub(super) fn age_the_copy(&self, age: Nanos) -> Result<(), Failure> {
        self.world(|world| {
            world.ledger.fleet.operator = Some(u32::MAX); // its restarts are faults
            world.clients.iter_mut().for_each(|client| client.making = true);
            world.pause(age)
        })
    }

    /// The tools get the store as it is now, with the scenario's damage. The world gets its lost
    /// objects back, so that the audit can read what the cluster had.
    pub(super) fn lose_cluster(&mut self) {
        let mut store = self.world(|world| world.store.clone());
        if let Some(RestoreFaults { damage, old_cluster, .. }) = self.faults() {
            let keys = damage.map(|all| store.damage(all, &mut self.machine.chance.borrow_mut()));
            self.world(|world| world.note_losses(&keys.unwrap_or_default()));
            self.old = (old_cluster != OldCluster::Gone).then(|| {
                let old = self.world(|world| World { story: None, ..world.clone() });
                World { store: store.clone(), lively: false, ..old }
            });
        }
        self.machine.store.replace(store);
        self.world(|world| world.store.recover());
    }

    pub(super) fn has_losses(&self) -> bool {
        self.machine.store.borrow().losses.has(Kind::Everything)
    }

    /// What a restore has given up because false listings may have hidden the chunks that have
    /// replaced those in `listed`.
    pub(super) fn hidden_replacements(
        &self,
        place: PartitionId,
        listed: &BTreeSet<String>,
    ) -> Vec<Range<u64>> {
        if self.machine.false_listings.get() == 0 {
            return Vec::new();
        }
        let (store, announced) = (self.machine.store.borrow(), self.announced.borrow());
        let newer = store.listed.1.iter().filter(|key| !listed.contains(*key));
        let newer = newer.filter_map(|key| objects::offsets(key, store.intact(key)?));
        let newer: Vec<_> = newer.filter(|(at, _)| *at == place).collect();
        let lost = announced.lost.iter().filter(|(at, _)| *at == place);
        let both = lost.flat_map(|(_, lost)| {
            newer.iter().map(|(_, new)| lost.start.max(new.start)..lost.end.min(new.end))
        });
        both.filter(|offsets| !offsets.is_empty()).collect()
    }

    /// Whether an error rightly asks for `--force`: a lost claim may have silenced the cluster.
    pub(super) fn needs_confirmation(&self, error: &anyhow::Error) -> bool {
        self.access == Access::TakeOver
            && super::remedy(error) == Some(&Remedy::ConfirmStopped)
            && self.machine.store.borrow().losses.has(Kind::Claim)
    }

    /// Plans a restore, keeps what it announces, and carries it out.
    pub(super) fn execute(&self, plan: &Planner<'_>, target: &Target) -> anyhow::Result<()> {
        let plan = plan(target, self.access)?;
        let (point, lost, notes) = (plan.recovery_point(), plan.lost().into(), plan.notes().into());
        self.announced.replace(Announced { point, lost, notes });
        self.world(|world| plan.notes().iter().for_each(|note| tell(world, || note.clone())));
        plan.execute(&self.machine).map(drop)
    }

    /// The faults of the tool's machine begin. A take-over must then fail while the old cluster runs.
    pub(super) fn begin_restore(&self, plan: &Planner<'_>) -> Result<(), Failure> {
        let (Some(faults), machine) = (self.faults(), &self.machine) else { return Ok(()) };
        machine.detach(faults.ahead_ms);
        machine.false_listings.set(if faults.lies { 50 + 50 * machine.below(2) } else { 0 });
        let is_met = matches!(faults.old_cluster, OldCluster::Runs | OldCluster::Returns);
        let Some(mut old) = self.old.clone().filter(|_| is_met) else { return Ok(()) };
        let before = machine.store.borrow().clone();
        let target = Target { data: "/refused".into(), skip_damaged: true, ..super::target() };
        let (planned, has_beaten);
        if faults.old_cluster == OldCluster::Returns {
            planned = plan(&target, Access::TakeOver);
            restart(&mut old);
            has_beaten = self.await_heartbeat(old);
        } else {
            has_beaten = self.await_heartbeat(old);
            planned = plan(&target, Access::TakeOver);
        }
        let result = has_beaten.then(|| planned.and_then(|plan| plan.execute(machine)));
        machine.failure.take().map_or(Ok(()), Err)?;
        machine.old_cluster.take();
        let after = machine.store.replace(before.clone());
        let is_new = |key: &String| Kind::Claim.has(key) && before.stored(key).is_none();
        let is_claimed = after.bucket.objects.keys().any(is_new);
        match result {
            Some(result) if result.is_ok() || is_claimed && before.owner > 0 => {
                Err(failure("a restore has taken the store from a running cluster without --force"))
            }
            _ => Ok(()),
        }
    }

    /// The old cluster runs beside the tool from now on. False if it has lost the right to write.
    fn await_heartbeat(&self, old: World) -> bool {
        let read = || self.machine.store.borrow().bucket.objects.get(Heartbeat::KEY).cloned();
        let before = read();
        self.machine.old_cluster.replace(Some(old));
        (0..HEARTBEAT_WITHIN / (100 * MS)).any(|_| {
            self.machine.pass_detached(100 * MS);
            read() != before
        })
    }

    /// A cluster that comes back after a take-over changes nothing in the store.
    pub(super) fn check_late_return(&mut self) -> Result<(), Failure> {
        let is_late = self.faults().is_some_and(|f| f.old_cluster == OldCluster::ReturnsLater);
        let old = self.old.take().filter(|_| is_late && self.access != Access::ReadOnly);
        let Some(mut old) = old else { return Ok(()) };
        let bucket = self.machine.store.borrow().bucket.clone();
        restart(&mut old);
        old.store.bucket = bucket.clone();
        old.pause(3 * SECOND).map_err(|found| failure(format!("the old cluster: {found}")))?;
        let (before, after) = (&bucket.objects, &old.store.bucket.objects);
        match before.keys().chain(after.keys()).find(|key| before.get(*key) != after.get(*key)) {
            Some(key) => {
                Err(failure(format!("the old cluster has changed {key} after a take-over")))
            }
            None => Ok(()),
        }
    }

    /// Without `--force`, directories take no store over that has later records.
    pub(super) fn check_nothing_later(
        &self,
        original: &Logs,
        restored: &Logs,
        start_of: &dyn Fn(PartitionId) -> u64,
    ) -> Result<(), Failure> {
        let (store, mut ends) = (self.machine.store.borrow(), BTreeMap::<_, u64>::new());
        for key in store.listed.1.iter().chain(&store.cuts.named) {
            let object = store.intact(key);
            if let Some((place, offsets)) = object.and_then(|bytes| objects::offsets(key, bytes)) {
                let end = ends.entry(place).or_default();
                *end = offsets.end.max(*end);
            }
        }
        for (place, end) in ends {
            // A restore moves committed offsets back.
            let log = original.get(&place).filter(|log| !is_internal(&log.name));
            let Some((log, copy)) = log.zip(restored.get(&place)) else { continue };
            let kept = start_of(place)..end;
            if let Some(offset) = log.lacking(copy).filter(|offset| kept.contains(offset)).last()
                && !log.is_hole(offset)
            {
                return Err(failure(format!(
                    "the store was taken over without --force, but has offset {offset} of {}-{}, \
                     which the result lacks: it has {copy}, and the source {log}",
                    log.name, place.1
                )));
            }
        }
        Ok(())
    }

    /// Each record that a lost object has cost was announced, unless a read of it fails.
    pub(super) fn check_losses_reported(
        &self,
        original: &Logs,
        restored: &Logs,
        promised: &dyn Fn(PartitionId) -> Range<u64>,
    ) -> Result<(), Failure> {
        let Announced { lost, notes, .. } = &*self.announced.borrow();
        for (place, log) in original {
            let Some(copy) = restored.get(place) else { continue };
            let (name, promised) = (format!("{}-{}", log.name, place.1), promised(*place));
            let is_noted = notes.iter().any(|note| note.contains("LOST") && note.contains(&name));
            let is_announced = |offset: &u64| {
                is_noted && lost.iter().any(|(at, offsets)| at == place && offsets.contains(offset))
            };
            let mut lacking =
                log.lacking(copy).filter(|at| promised.contains(at) && log.is_hole(*at));
            if let Some(offset) = lacking.find(|offset| !is_announced(offset)) {
                let what = format!("offset {offset} of {name} is lost without a word");
                return Err(failure(format!(
                    "{what}: the result has {copy}, and the source {log}"
                )));
            }
        }
        Ok(())
    }
}

/// All nodes have been down for long, and start again.
fn restart(world: &mut World) {
    world.store.drop_flights();
    for node in 0..world.scenario.nodes {
        world.down(node, Death::Kill);
        world.boot(node);
    }
}
