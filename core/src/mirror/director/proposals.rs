//! What the director decides in one pass. The node proposes it.

use super::entries::{of_mirror, of_topic, put_all};
use super::topics::Follow;
use crate::metadata::draft::Admin;
use crate::metadata::mirrors::{Mirror, MirrorTopic};
use crate::metadata::{Metadata, MetadataRecord, Topic, TopicId};
use sordini_btree::BTreeMap;
use std::collections::VecDeque;

/// See the module.
#[derive(Debug, Default)]
pub(crate) struct Proposals {
    pub records: VecDeque<MetadataRecord>,
    /// Copies to create or update, which takes the controller's placement.
    pub topics: Option<Follow>,
    /// Whether to create `__consumer_offsets`.
    pub needs_offsets_topic: bool,
    /// What `records` change, so that a later decision builds on an earlier one.
    entries: BTreeMap<TopicId, MirrorTopic>,
    mirrors: BTreeMap<String, Mirror>,
}

impl Proposals {
    /// Whether the metadata of this pass are still current.
    pub fn is_empty(&self) -> bool {
        self.records.is_empty() && self.topics.is_none()
    }

    /// Moves as many records as fit into a batch. False if none does.
    pub fn fill(&mut self, admin: &mut Admin<'_>) -> bool {
        let before = self.records.len();
        while self.records.front().is_some_and(|one| put_all(admin, vec![one.clone()]).is_ok()) {
            self.records.pop_front();
        }
        self.records.len() < before
    }

    /// The topics of a mirror, with their entries as proposed.
    pub(super) fn mirrored<'a>(
        &'a self,
        metadata: &'a Metadata,
        name: &'a str,
    ) -> impl Iterator<Item = (&'a Topic, &'a MirrorTopic)> {
        let all = metadata.mirrored(name);
        all.map(move |(topic, entry)| (topic, self.entries.get(&topic.id).unwrap_or(entry)))
    }

    pub(super) fn entry<'a>(
        &'a self,
        metadata: &'a Metadata,
        id: TopicId,
    ) -> Option<&'a MirrorTopic> {
        self.entries.get(&id).or(metadata.mirrors().topics.get(&id))
    }

    pub(super) fn replace(&mut self, changes: Vec<(TopicId, MirrorTopic)>) {
        for (id, entry) in changes {
            self.records.push_back(of_topic(id, entry.clone()));
            self.entries.insert(id, entry);
        }
    }

    /// Changes a mirror, if that makes a difference.
    pub(super) fn change_mirror(
        &mut self,
        metadata: &Metadata,
        name: &str,
        change: impl FnOnce(&mut Mirror),
    ) {
        let known = self.mirrors.get(name).or(metadata.mirrors().mirrors.get(name));
        let Some(known) = known else { return };
        let mut mirror = known.clone();
        change(&mut mirror);
        if mirror != *known {
            self.records.push_back(of_mirror(name, mirror.clone()));
            self.mirrors.insert(name.into(), mirror);
        }
    }
}
