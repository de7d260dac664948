//! Objects that are lost, emptied or corrupted for good, and what that excuses.

use super::Store;
use crate::chance::Chance;
use crate::heap::Nanos;
use crate::scenario::{BadInput, Params, keys};
use crate::store::objects::{self, Kind};
use crate::world::World;
use bytes::Bytes;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_core::metadata::PartitionId;
use std::ops::Range;
use toml::Table;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Which {
    One,
    Oldest,
    Newest,
    All,
    Merged,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum How {
    Gone,
    Empty,
    Corrupt,
    Unreadable,
}

const WHICH: [(&str, Which); 5] = [
    ("one", Which::One),
    ("oldest", Which::Oldest),
    ("newest", Which::Newest),
    ("all", Which::All),
    ("merged", Which::Merged),
];
const HOW: [(&str, How); 4] = [
    ("gone", How::Gone),
    ("empty", How::Empty),
    ("corrupt", How::Corrupt),
    ("unreadable", How::Unreadable),
];

/// Which objects are lost, and how.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Damage {
    /// Their kind.
    pub what: Kind,
    which: Which,
    how: How,
}

impl Damage {
    /// Reads the keys `which` and `how`.
    pub fn read(params: &Params<'_>, what: Kind) -> Result<Damage, BadInput> {
        let which = WHICH[params.choice("which", &WHICH.map(|(name, _)| name))?.unwrap_or(0)].1;
        let how = HOW[params.choice("how", &HOW.map(|(name, _)| name))?.unwrap_or(0)].1;
        Ok(Damage { what, which, how })
    }

    /// Draws those keys, with the values that suit every kind of object.
    pub fn draw(chance: &mut Chance) -> String {
        Damage::values(chance).to_string()
    }

    pub(crate) fn values(chance: &mut Chance) -> Table {
        let (which, how) = (chance.pick(&WHICH[..4]).0, chance.pick(&HOW[..3]).0);
        keys!(which = which, how = how)
    }
}

/// The records of a chunk or tail that was lost at some time.
#[derive(Clone, Debug)]
struct LostRecords {
    place: PartitionId,
    offsets: Range<u64>,
    /// Until when a node may pass on the failure of its last read.
    fails_until: Option<Nanos>,
}

/// See the module.
#[derive(Clone, Debug, Default)]
pub struct Losses {
    /// What the objects that are lost now would contain.
    originals: BTreeMap<String, Bytes>,
    records: BTreeMap<String, LostRecords>,
    /// The lost objects whose reads by nodes fail. Offline tools find them empty.
    pub(super) failing: BTreeSet<String>,
}

impl Losses {
    /// Whether an object is lost now. A Put or a Delete of its key ends that.
    pub fn is_lost(&self, key: &str) -> bool {
        self.originals.contains_key(key)
    }

    /// The objects that are lost now.
    pub fn keys(&self) -> impl Iterator<Item = &String> {
        self.originals.keys()
    }

    /// Whether an object of this kind is lost now.
    pub fn has(&self, kind: Kind) -> bool {
        self.keys().any(|key| kind.has(key))
    }

    /// Whether all these offsets were in objects that were lost at some time.
    pub fn covers(&self, place: PartitionId, mut offsets: Range<u64>) -> bool {
        while !offsets.is_empty() {
            let has = |r: &&LostRecords| r.place == place && r.offsets.contains(&offsets.start);
            let Some(lost) = self.records.values().find(has) else { return false };
            offsets.start = lost.offsets.end;
        }
        true
    }

    /// The offsets of a partition's objects that were lost at some time.
    pub fn offsets(&self, place: PartitionId) -> Vec<Range<u64>> {
        let own = self.records.values().filter(|lost| lost.place == place);
        own.map(|lost| lost.offsets.clone()).collect()
    }

    /// A restore has given offsets up. Whether it was right to is checked with its result.
    pub(in crate::world) fn inherit(&mut self, place: PartitionId, offsets: Range<u64>) {
        let name = format!("{place:?} {offsets:?}");
        self.records.insert(name, LostRecords { place, offsets, fails_until: None });
    }

    pub(super) fn begin(&mut self, key: &str, original: Bytes) {
        if let Some((place, offsets)) = objects::offsets(key, &original) {
            let records = LostRecords { place, offsets, fails_until: None };
            self.records.entry(key.into()).or_insert(records);
        }
        self.originals.insert(key.into(), original);
    }

    pub(super) fn end(&mut self, key: &str) -> Option<Bytes> {
        self.failing.remove(key);
        self.originals.remove(key)
    }

    /// A node has failed to read an object, and may remember that until then.
    pub(super) fn on_failed_read(&mut self, key: &str, until: Nanos) {
        if let Some(lost) = self.records.get_mut(key) {
            lost.fails_until = Some(until);
        }
    }

    /// A node that was paused since then sees such failures only now.
    pub(super) fn prolong(&mut self, since: Nanos, until: Nanos) {
        for lost in self.records.values_mut().filter(|lost| lost.fails_until >= Some(since)) {
            lost.fails_until = lost.fails_until.max(Some(until));
        }
    }
}

impl Store {
    /// An object as it was stored, even if it has been lost since.
    pub fn stored(&self, key: &str) -> Option<&Bytes> {
        self.losses.originals.get(key).or_else(|| self.bucket.objects.get(key))
    }

    /// An object that exists, and that no fault has changed.
    pub fn intact(&self, key: &str) -> Option<&Bytes> {
        self.bucket.objects.get(key).filter(|_| !self.losses.is_lost(key))
    }

    /// Whether nothing that the cluster needs is left, so that the store may be anybody's.
    pub(super) fn is_unrelated(&self) -> bool {
        !self.listed.1.iter().any(|key| self.bucket.objects.contains_key(key))
    }

    /// Does the damage, and returns the keys that it has hit. Garbage is not worth a single hit.
    pub fn damage(&mut self, damage: Damage, chance: &mut Chance) -> Vec<String> {
        let is_needed = |key: &str| {
            let is_named = self.listed.1.contains(key) || self.cuts.named.contains(key);
            is_named || Kind::Claim.has(key) || Kind::Heartbeat.has(key)
        };
        let is_target = |key: &&String| {
            damage.what.has(key)
                && (damage.which == Which::All || is_needed(key))
                && (damage.which != Which::Merged || self.has_all_parts(key))
                && !self.is_foreign(key)
                && !self.losses.is_lost(key)
        };
        let mut keys: Vec<String> = self.bucket.objects.keys().filter(is_target).cloned().collect();
        // Keys sort by partition first, and then by age.
        if damage.which != Which::All && !keys.is_empty() {
            let one = chance.pick(&keys).clone();
            let directory = |key: &str| key.rsplit_once('/').map(|(path, _)| path.to_owned());
            keys.retain(|key| directory(key) == directory(&one));
            keys = match damage.which {
                Which::Oldest => keys.drain(..1).collect(),
                Which::Newest => keys.split_off(keys.len() - 1),
                Which::One | Which::All | Which::Merged => vec![one],
            };
        }
        for key in &keys {
            let original = self.bucket.objects.remove(key).expect("it was listed");
            let mut left = original.to_vec();
            match damage.how {
                How::Corrupt if !left.is_empty() => {
                    left[chance.index(original.len())] ^= 1 << chance.below(8);
                }
                _ => left.clear(),
            }
            if damage.how != How::Gone {
                self.bucket.objects.insert(key.clone(), left.into());
            }
            self.losses.begin(key, original);
            self.losses.failing.extend((damage.how == How::Unreadable).then(|| key.clone()));
        }
        keys
    }

    /// Copies the intact objects for a strike. False if the cluster has no claim yet.
    pub fn take_snapshot(&mut self, strike: u32) -> bool {
        let mut objects = self.bucket.objects.clone();
        objects.retain(|key, _| !self.losses.is_lost(key));
        self.snapshots.extend((self.owner > 0).then_some((strike, objects)));
        self.owner > 0
    }

    /// Replaces the cluster's objects by that copy. Returns the keys that it lacks.
    pub fn roll_back(&mut self, strike: u32) -> Vec<String> {
        let Some(copy) = self.snapshots.remove(&strike) else { return Vec::new() };
        let is_later = |key: &&String| {
            !copy.contains_key(*key) && !self.is_foreign(key) && !self.losses.is_lost(key)
        };
        let later = Vec::from_iter(self.bucket.objects.keys().filter(is_later).cloned());
        for key in &later {
            let original = self.bucket.objects.remove(key).expect("it was listed");
            self.losses.begin(key, original);
        }
        for (key, object) in copy {
            self.losses.end(&key);
            self.bucket.objects.insert(key, object);
        }
        later
    }

    /// The operator restores an object from an old version, if it is still lost.
    pub fn put_back(&mut self, key: &str) {
        if let Some(original) = self.losses.end(key) {
            self.bucket.objects.insert(key.into(), original);
        }
    }

    /// The offsets that a read which began then may have found unreadable.
    pub(in crate::world) fn unreadable(
        &self,
        since: Nanos,
    ) -> impl Iterator<Item = (PartitionId, &Range<u64>)> {
        let fails = move |(key, lost): &(&String, &LostRecords)| {
            let is_listed = self.losses.is_lost(key) && self.listed.1.contains(*key);
            is_listed || Kind::Chunk.has(key) && lost.fails_until >= Some(since)
        };
        self.losses.records.iter().filter(fails).map(|(_, lost)| (lost.place, &lost.offsets))
    }
}

impl World {
    /// Once faults have ended, clients do without the records of the chunks that are still lost.
    pub(in crate::world) fn give_up_lost_chunks(&mut self) {
        let Store { losses, listed, .. } = &self.store;
        let keys = losses.keys().filter(|key| !self.stormy && listed.1.contains(*key));
        let lost: Vec<_> = keys.filter_map(|key| losses.records.get(key).cloned()).collect();
        lost.into_iter().for_each(|lost| self.give_up_offsets(lost.place, lost.offsets));
    }

    /// Clients may get errors for these offsets, or none of their records.
    pub(in crate::world) fn give_up_offsets(&mut self, place: PartitionId, offsets: Range<u64>) {
        if let Some(log) = self.store.logs.get(&place) {
            self.ledger.give_up(&log.name, place.1, offsets);
        }
    }
}
