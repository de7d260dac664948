//! Makes the state independent of compaction, which removes records that a replay could rely on.

use super::{Place, Set, State, Tree};
use crate::registry::content::LATEST;
use crate::registry::record::{Encoded, Entry, Record};
use crate::registry::subject::context_of;
use anyhow::Result;
use std::collections::BTreeMap;

/// What must be written for that.
#[derive(Clone, Debug, Default)]
pub struct Upkeep {
    /// The [`Record::MaxId`] of each context.
    pub recorded: Tree<String, i32>,
    /// Versions whose record, from an earlier release, references the latest version of a subject.
    pub unpinned: Set<Place>,
    /// The other spellings in which a key occurs. Compaction compares bytes, so each needs its own
    /// tombstone.
    spellings: Tree<Vec<u8>, Set<Vec<u8>>>,
}

impl State {
    /// Decodes and applies a record. Call [`State::settle`] after the last one.
    pub fn replay(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<()> {
        let Some(record) = Record::read(key, value)? else { return Ok(()) };
        let (usual, spellings) = (record.key(), &mut self.upkeep.spellings);
        if usual != key {
            let known = spellings.get(&usual).cloned().unwrap_or_default();
            let known =
                if value.is_some() { known.insert(key.to_vec()) } else { known.remove(key) };
            spellings.insert_mut(usual, known);
        }
        self.apply(record);
        Ok(())
    }

    /// Pins stored references to the latest version at this point of the topic, which is the one
    /// that they meant when they were registered. An ID keeps its first meaning.
    pub(super) fn pin_stored(&mut self, mut entry: Entry) -> Entry {
        let place = (entry.subject.clone(), entry.version);
        if entry.content.references.iter().all(|reference| reference.version != LATEST) {
            self.upkeep.unpinned.remove_mut(&place);
            return entry;
        }
        self.upkeep.unpinned.insert_mut(place);
        let first = self.versions_of_id(&entry.content.context, entry.id).next();
        let mut references = entry.content.references.clone();
        for reference in references.iter_mut().filter(|reference| reference.version == LATEST) {
            let mut earlier = first.iter().flat_map(|first| &first.content.references);
            let earlier = earlier.find(|earlier| earlier.name == reference.name);
            let subject = self.referenced(&entry.content, reference);
            let latest = || self.versions(&subject, false).next_back().map(|found| found.version);
            reference.version = earlier.map(|one| one.version).or_else(latest).unwrap_or(LATEST);
        }
        entry.content.references = references;
        entry
    }

    /// Moves such a pin to the nearest version if its own is gone, as earlier releases allowed.
    pub fn settle(&mut self) {
        for place in &self.upkeep.unpinned.clone() {
            let Some(entry) = self.at(place) else { continue };
            let mut references = entry.content.references.clone();
            for reference in &mut references {
                let subject = self.referenced(&entry.content, reference);
                let all = || self.versions(&subject, true).map(|found| found.version);
                let nearest = all().find(|version| *version >= reference.version);
                reference.version = nearest.or(all().next_back()).unwrap_or(reference.version);
            }
            if references != entry.content.references {
                let mut entry = (**entry).clone();
                entry.content.references = references;
                self.insert(entry);
            }
        }
    }

    /// Encodes the records of a change, after those that keep compaction from altering the state.
    pub fn encode(&self, change: &[Record]) -> Vec<Encoded> {
        let is_pinned =
            |entry: &Entry| entry.content.references.iter().all(|one| one.version != LATEST);
        let pins = self.upkeep.unpinned.iter().filter_map(|place| self.at(place));
        let pins =
            pins.filter(|entry| is_pinned(entry)).map(|entry| (**entry).clone().into_record());
        let mut upkeep: Vec<Record> = pins.collect();
        // For each context, whether the change removes one of its versions.
        let mut contexts = BTreeMap::from([("", false)]);
        for record in change {
            if let Record::Schema { subject, entry, .. } = record {
                *contexts.entry(context_of(subject)).or_default() |= entry.is_none();
            }
        }
        for (context, removes) in contexts {
            match self.id_max.get(context).copied() {
                None if !context.is_empty() => upkeep.push(Record::Context(context.to_owned())),
                Some(id)
                    if self.upkeep.recorded.get(context) != Some(&id)
                        && (removes || self.versions_of_id(context, id).next().is_none()) =>
                {
                    upkeep.push(Record::MaxId { context: context.to_owned(), id });
                }
                _ => {}
            }
        }
        let mut encoded = Vec::new();
        for (key, value) in upkeep.iter().chain(change).map(Record::write) {
            let others = self.upkeep.spellings.get(&key).filter(|_| value.is_none());
            encoded.extend(others.into_iter().flatten().map(|other| (other.clone(), None)));
            encoded.push((key, value));
        }
        encoded
    }
}
