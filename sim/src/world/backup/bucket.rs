//! A cluster is lost, and restored or forked from its object store alone.

use super::audit::{self, Excuses, Logs, Promise};
use super::host::Machine;
use super::{Trial, failure};
use crate::check::RESTORED;
use crate::failure::Failure;
use crate::heap::MS;
use crate::world::World;
use crate::world::audit::PATIENCE;
use crate::world::cut_audit::Cut;
use crate::world::store::Store;
use sordini_backup::Remedy;
use sordini_backup::import::Target;
use sordini_backup::restore::{Access, Plan};
use sordini_btree::BTreeMap;
use sordini_core::limits;
use sordini_core::metadata::PartitionId;
use sordini_core::metadata::remote::{CutEntry, Owner};
use std::ops::Range;
use std::sync::Arc;

impl Trial<'_> {
    /// The store is as the faults have left it, or as after the next recovery point.
    pub(super) fn restore_bucket(mut self, is_unclean: bool) -> Result<(), Failure> {
        if !self.world(|world| world.may_tier()) {
            self.world(|world| world.looks.entry(RESTORED).or_default().excuses(true));
            return Ok(());
        }
        let (has_cut, may_take) = self.world(|world| {
            let has_claim = !world.store.losses.is_lost(&Owner::key(world.store.owner.max(1)));
            (!world.store.cuts.all.is_empty(), has_claim)
        });
        if is_unclean {
            self.converge()?;
        }
        let waits = is_unclean || !has_cut || self.machine.odds(1, 3);
        if waits && !may_take {
            self.world(|world| world.store.recover());
        }
        let awaited = waits.then(|| self.await_cut()).transpose()?;
        self.lose_cluster();
        let store = self.machine.store.borrow().clone();
        let cuts = &store.cuts;
        self.converge()?;
        let mut original = self.world(audit::read)?;
        for cut in cuts.all.values().filter(|_| !is_unclean) {
            self.world(|world| is_atomic(world, cut, &original))?;
        }
        let mut kept = cuts.all.values().filter(|cut| cuts.named.contains(&cut.header.id.key()));
        let goes_back = !waits && self.machine.odds(1, 4) && !self.has_losses();
        let older = kept.clone().next().filter(|cut| goes_back && cut.is_within(&cuts.named));
        let until_ms = older.map(|cut| cut.header.taken_ms);
        let is_readable = |cut: &&Arc<Cut>| !store.losses.is_lost(&cut.header.id.key());
        let has_point = kept.clone().any(|cut| is_readable(&cut));
        let Some((cut, skips_damage)) = self.restore_point(&store, until_ms, has_point)? else {
            self.world(|world| world.looks.entry(RESTORED).or_default().excuses(true));
            return Ok(());
        };
        let is_whole = |cut: &Cut| cut.is_within(&cuts.named) && !cut.has_lost(&store);
        let newest = kept.rfind(|cut| is_readable(cut) && (skips_damage || is_whole(cut)));
        let least = older.or(newest).map(|cut| cut.header.id);
        // A tool cannot choose a point that no listing shows.
        if Some(cut.header.id) < least && self.machine.false_listings.get() == 0 {
            return Err(failure(format!("{:?} was restored, not {least:?}", cut.header.id)));
        }
        let is_newest = cuts.all.keys().next_back() <= Some(&cut.header.id);
        if is_unclean && !is_newest {
            // Its records may be of a log that an election has replaced.
            self.world(|world| world.looks.entry(RESTORED).or_default().excuses(true));
            return Ok(());
        }
        let earlier = cuts.promises.range(..cut.header.id).next_back().map(|(_, p)| (**p).clone());
        let mut promise = awaited.filter(|_| is_newest).or(earlier).unwrap_or_default();
        self.check_late_return()?;
        let restored = self.serve()?;
        for (place, entry) in &cut.index {
            if let Some(log) = original.get_mut(place) {
                log.holes = holes(&store, *place, entry);
                log.roll_back(entry);
            }
        }
        let promised = |place| 0..cut.index.get(&place).map_or(0, |entry| entry.position.end.0);
        self.check_losses_reported(&original, &restored, &promised)?;
        self.world(|world| {
            promise.confine(world, &cut, &mut original);
            audit::has_outcomes_of(&cut, &original, &restored)?;
            let looks = world.looks.entry(RESTORED).or_default();
            promise.check((&original, &restored), &Excuses::default(), looks)
        })
    }

    /// A broker that has taken the store over removes what it does not need. Any other changes
    /// nothing in a store that has an owner.
    pub(super) fn check_store(&self, restored: &mut World) -> Result<(), Failure> {
        if self.access != Access::ReadOnly {
            restored.audit_store()?;
            self.check_second_restore(restored)?;
            let cleans = self.faults().is_some_and(|faults| faults.cleans);
            return if cleans { restored.clean_store() } else { Ok(()) };
        }
        let before = self.machine.store.borrow();
        // A first claim that was lost before any other object leaves the store empty.
        let first = Owner::key(1);
        let is_unused = before.owner == 0
            || before
                .bucket
                .objects
                .keys()
                .all(|key| key.starts_with("probes/") || before.is_foreign(key));
        if before.stored(&first).is_none() || is_unused && before.losses.is_lost(&first) {
            return Ok(());
        }
        restored.pause(500 * MS)?;
        let is_same = restored.store.bucket == before.bucket;
        is_same.then_some(()).ok_or_else(|| failure("a copy has changed its source's store"))
    }

    /// Whatever a successor has done to the store, the point that it began with can be restored
    /// again, but for the records that were lost or have expired.
    fn check_second_restore(&self, successor: &World) -> Result<(), Failure> {
        let (machine, point) = (&self.machine, self.announced.borrow().point);
        let first = machine.store.borrow().clone();
        // A tool recognises merged chunks only by blocks of the default size.
        let (usual, limits) =
            (limits::DEFAULT.chunk_block_bytes, self.world(|world| world.scenario.limits.clone()));
        let is_usual = limits.chunk_block_bytes == usual
            || limits.chunk_block_bytes.min(usual) as u64 >= limits.chunk_bytes_max;
        let Some(cut) = point.filter(|_| is_usual).and_then(|id| Cut::read(&first, id)) else {
            return Ok(());
        };
        machine.store.replace(successor.store.clone());
        machine.false_listings.set(0);
        machine.start_clock();
        let target = Target { data: "/second".into(), skip_damaged: true, ..super::target() };
        let plan =
            || Plan::from_store(machine, Some(cut.header.taken_ms), &target, Access::ReadOnly);
        machine.spoil_an_object();
        let plan = match (plan(), machine.unreadable.take().key()) {
            (Err(_), Some(_)) => plan(),
            (Ok(first), Some(key)) if first.recovery_point() != point => match plan() {
                Ok(second) if second.recovery_point() == point => {
                    return Err(failure(format!("a restore takes the unreadable {key} for lost")));
                }
                second => second,
            },
            (planned, _) => planned,
        };
        machine.store.replace(first.clone());
        let plan = plan.map_err(|error| failure(format!("a second restore fails: {error:#}")))?;
        let metadata = successor.nodes[0].shard.node().metadata();
        for (place, lost) in plan.lost().iter().filter(|_| plan.recovery_point() == point) {
            let is_intact = |entry: &CutEntry| {
                entry.manifest.gaps().next().is_none()
                    && entry.objects(*place).all(|(key, _)| first.intact(&key).is_some())
            };
            let is_kept = metadata.manifest(*place).is_some_and(|now| now.start.0 < lost.end);
            if is_kept && cut.index.get(place).is_some_and(is_intact) {
                return Err(failure(format!("a second restore loses {lost:?} of {place:?}")));
            }
        }
        Ok(())
    }

    /// Returns what the newest recovery point must have then.
    fn await_cut(&self) -> Result<Promise, Failure> {
        let (promise, since) = self.world(|world| (Promise::of(world), world.now));
        self.world(|world| {
            let mut end = since + PATIENCE;
            while !world.has_cut_since(since) {
                if world.now > end {
                    if !world.add_requested_space()? && !world.put_back_kept_chunks() {
                        return Err(failure("no recovery point is taken"));
                    }
                    world.ledger.tolerates("a wait for space, or for a lost chunk", true);
                    end = world.now + PATIENCE;
                }
                world.pause(20 * MS)?;
            }
            Ok(promise)
        })
    }

    /// Restores until the target is complete, and does what the errors advise. Returns the cut that
    /// the restore has chosen, and whether it has skipped damage; `None` if every point is lost.
    fn restore_point(
        &mut self,
        store: &Store,
        until_ms: Option<i64>,
        has_point: bool,
    ) -> Result<Option<(Cut, bool)>, Failure> {
        let all = [Access::ReadOnly, Access::TakeOver, Access::Force];
        let drawn = all[self.machine.below(3) as usize];
        self.access = self.faults().and_then(|faults| faults.access).unwrap_or(drawn);
        let plan = |machine: &Machine<'_>, target: &Target, access| {
            Plan::from_store(machine, until_ms, target, access)
        };
        self.begin_restore(&|to, access| plan(&self.machine, to, access))?;
        let (mut target, mut mishaps) = (super::target(), self.machine.below(3));
        loop {
            let tool = || self.execute(&|to, access| plan(&self.machine, to, access), &target);
            let Some(error) = self.fill_target(&mut mishaps, &tool)? else { break };
            if self.needs_confirmation(&error) {
                self.access = Access::Force;
            } else if super::remedy(&error) == Some(&Remedy::SkipDamaged)
                && self.has_losses()
                && !target.skip_damaged
            {
                target.skip_damaged = true;
            } else if !has_point && self.has_losses() {
                return Ok(None);
            } else {
                return Err(failure(format!("the restore from the store failed: {error:#}")));
            }
        }
        if self.access == Access::ReadOnly && self.machine.store.borrow().bucket != store.bucket {
            return Err(failure("a read-only restore has changed the store"));
        }
        let id = self.announced.borrow().point.expect("its source is a store");
        Ok(Some((Cut::read(store, id).expect("it was restored"), target.skip_damaged)))
    }
}

/// The offsets of an entry that a restore cannot take from an intact object.
fn holes(store: &Store, place: PartitionId, entry: &CutEntry) -> Vec<Range<u64>> {
    let (mut holes, mut at) = (Vec::new(), entry.manifest.start.0);
    for (key, chunk) in entry.objects(place) {
        if store.intact(&key).is_some() {
            holes.push(at..chunk.name.base.0);
            at = chunk.next.0.max(at);
        }
    }
    holes.push(at..entry.position.end.0.max(entry.manifest.end.0));
    // What the point does not name at all is not lost by a fault.
    let is_named = |offset: u64| {
        let mut chunks = entry.manifest.chunks.iter().chain(&entry.tail);
        chunks.any(|chunk| (chunk.name.base.0..chunk.next.0).contains(&offset))
    };
    holes.retain(|hole| !hole.is_empty() && (is_named(hole.start) || is_named(hole.end - 1)));
    // A restore does not read tiered history, so no tail replaces a corrupt chunk there.
    let is_corrupt =
        |key: String| store.intact(&key).is_none() && store.bucket.objects.contains_key(&key);
    let history = entry.manifest.objects().filter(|chunk| chunk.next <= entry.settled());
    let corrupt = history.filter(|chunk| is_corrupt(chunk.name.key(place)));
    holes.extend(corrupt.map(|chunk| chunk.name.base.0..chunk.next.0));
    holes
}

/// A cut has the markers of a committed transaction in all its partitions, or in none.
fn is_atomic(world: &World, cut: &Cut, original: &Logs) -> Result<(), Failure> {
    let mut seen = BTreeMap::new();
    // What it has of stale partitions and rolled-back producers is from these.
    let mut bases = vec![cut];
    for (_, earlier) in world.store.cuts.all.range(..cut.header.id).rev() {
        if bases.last().is_some_and(|base| base.is_complete()) {
            break;
        }
        bases.push(earlier);
    }
    let is_covered = |key: &audit::Key| {
        let omits = |base: &Cut| {
            base.metadata.partition_at(*key).is_some() && !base.index.contains_key(key)
        };
        !bases.iter().any(|base| omits(base) || audit::may_be_frozen(world, base, *key))
    };
    for (key, entry) in cut.index.iter().filter(|(key, _)| is_covered(key)) {
        let Some(log) = original.get(key) else { continue };
        let written = world.ledger.transactions.logs.get(&(log.name.clone(), key.1));
        for (offset, transaction) in written.into_iter().flat_map(|log| &log.records) {
            let Some(marker) = log.commit_marker(*offset as u64) else { continue };
            let is_within =
                marker < entry.position.end.0 && !log.is_rolled_back(entry, *offset as u64);
            if *seen.entry(transaction).or_insert(is_within) != is_within {
                let id = cut.header.id;
                return Err(failure(format!("{id:?} splits the transaction {transaction:?}")));
            }
        }
    }
    Ok(())
}
