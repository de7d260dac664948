//! A cluster is lost, and restored or forked from its object store alone.

use super::audit::{self, Excuses, Logs, Promise};
use super::{TARGET, Trial, failure};
use crate::check::RESTORED;
use crate::failure::Failure;
use crate::heap::MS;
use crate::world::World;
use crate::world::audit::PATIENCE;
use crate::world::cut_audit::Cut;
use crate::world::store::Store;
use sordini_backup::INCOMPLETE;
use sordini_backup::disk::Disk;
use sordini_backup::restore::{self, Access};
use sordini_btree::BTreeMap;
use sordini_core::metadata::remote::{CutId, Owner};
use std::path::Path;

impl Trial<'_> {
    /// The store is as the faults have left it, or as after the next recovery point.
    pub(super) fn restore_bucket(mut self, is_unclean: bool) -> Result<(), Failure> {
        if !self.world(|world| world.may_tier()) {
            self.world(|world| world.looks.entry(RESTORED).or_default().excuses(true));
            return Ok(());
        }
        let has_cut = self.world(|world| !world.store.cuts.all.is_empty());
        if is_unclean {
            self.converge()?;
        }
        let waits = is_unclean || !has_cut || self.machine.odds(1, 3);
        let awaited = waits.then(|| self.await_cut()).transpose()?;
        self.machine.copy_bucket();
        let store = self.world(|world| world.store.clone());
        let cuts = &store.cuts;
        self.converge()?;
        let mut original = self.world(audit::read)?;
        for cut in cuts.all.values().filter(|_| !is_unclean) {
            self.world(|world| is_atomic(world, cut, &original))?;
        }
        let oldest = cuts.all.values().find(|cut| cuts.named.contains(&cut.header.id.key()));
        let goes_back = !waits && self.machine.odds(1, 4);
        let older = oldest.filter(|cut| goes_back && cut.is_within(&cuts.named));
        let cut = self.restore_point(&store, older.map(|cut| cut.header.taken_ms))?;
        let least = older.map(|cut| cut.header.id).or(cuts.all.keys().next_back().copied());
        if Some(cut.header.id) < least {
            return Err(failure(format!("{:?} was restored, not {least:?}", cut.header.id)));
        }
        let earlier = cuts.promises.range(..cut.header.id).next_back().map(|(_, p)| (**p).clone());
        let mut promise = awaited.or(earlier).unwrap_or_default();
        let restored = self.serve()?;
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
        let before = self.machine.bucket.borrow();
        if self.access != Access::ReadOnly {
            return restored.audit_store();
        }
        if !before.objects.contains_key(&Owner::key(1)) {
            return Ok(());
        }
        restored.pause(500 * MS)?;
        let is_same = restored.store.bucket == *before;
        is_same.then_some(()).ok_or_else(|| failure("a copy has changed its source's store"))
    }

    /// Returns what the newest recovery point must have then.
    fn await_cut(&self) -> Result<Promise, Failure> {
        let (promise, since) = self.world(|world| (Promise::of(world), world.now));
        self.world(|world| {
            while !world.has_cut_since(since) {
                if world.now > since + PATIENCE {
                    return Err(failure("no recovery point is taken"));
                }
                world.pause(20 * MS)?;
            }
            Ok(promise)
        })
    }

    /// Restores until the target is complete. Returns the cut that the restore has chosen.
    fn restore_point(&mut self, store: &Store, until_ms: Option<i64>) -> Result<Cut, Failure> {
        let all = [Access::ReadOnly, Access::TakeOver, Access::Force];
        self.access = all[self.machine.below(3) as usize];
        let (target, before) = (super::target(), self.machine.bucket.borrow().clone());
        let tool = || restore::from_store(&self.machine, until_ms, &target, self.access).map(drop);
        let has = |name| self.machine.files.stat(&Path::new(TARGET).join(name)).is_ok();
        let mut mishaps = self.machine.below(3);
        while let Some((error, is_explained)) = self.attempt(mishaps > 0, &tool)? {
            if has("checkpoint/current") && !has(INCOMPLETE) {
                break;
            } else if !is_explained {
                return Err(failure(format!("the restore from the store failed: {error}")));
            }
            mishaps -= 1;
        }
        if self.access == Access::ReadOnly && *self.machine.bucket.borrow() != before {
            return Err(failure("a read-only restore has changed the store"));
        }
        let id: CutId = self.machine.last_cut.get().expect("it has read one");
        Ok(Cut::read(store, id).expect("it was restored"))
    }
}

/// A cut has the markers of a committed transaction in all its partitions, or in none.
fn is_atomic(world: &World, cut: &Cut, original: &Logs) -> Result<(), Failure> {
    let mut seen = BTreeMap::new();
    for (key, entry) in cut.index.iter().filter(|(key, _)| !audit::may_be_frozen(world, cut, **key))
    {
        let Some(log) = original.get(key) else { continue };
        let written = world.ledger.transactions.logs.get(&(log.name.clone(), key.1));
        for (offset, transaction) in written.into_iter().flat_map(|log| &log.records) {
            let Some(marker) = log.commit_marker(*offset as u64) else { continue };
            let is_within = marker < entry.position.end.0;
            if *seen.entry(transaction).or_insert(is_within) != is_within {
                let id = cut.header.id;
                return Err(failure(format!("{id:?} splits the transaction {transaction:?}")));
            }
        }
    }
    Ok(())
}
