//! The groups that have committed offsets for each topic, so that deleting a topic visits no others.

use super::saved::{Change, Saved};
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_wire::primitive::Str;

/// Group ids by topic name.
#[derive(Clone, Debug, Default)]
pub(super) struct ByTopic(BTreeMap<Str, BTreeSet<Str>>);

impl ByTopic {
    /// Applies a change to a group, and keeps the index up to date.
    pub fn apply(&mut self, id: &Str, saved: &mut Saved, change: Change) {
        let Change::Offset { topic, .. } = &change else { return saved.apply(change) };
        let (topic, before) = (topic.clone(), saved.offsets.len());
        saved.apply(change);
        if saved.offsets.len() > before {
            self.0.entry(topic.detached()).or_default().insert(id.detached());
        } else if saved.offsets.len() < before {
            let groups = self.0.get_mut(&topic).expect("the group had offsets for it");
            groups.remove(id);
            if groups.is_empty() {
                self.0.remove(&topic);
            }
        }
    }

    /// The groups that have offsets for a topic.
    pub fn groups(&self, topic: &str) -> impl Iterator<Item = &Str> {
        self.0.get(topic).into_iter().flatten()
    }

    /// The topics for which any group has offsets.
    pub fn topics(&self) -> impl Iterator<Item = &Str> {
        self.0.keys()
    }
}
