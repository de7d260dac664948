//! The topics that a mirror should have, but that have no copy or lack partitions.
//!
//! A topic is missing until the metadata have it, whether or not a cause is known.

use super::topics::Wanted;
use crate::base::mirror::{Note, Severity};
use crate::metadata::Metadata;
use sordini_btree::BTreeMap;
use sordini_mutant::mutant;

const UNEXPLAINED: &str = "it or its new partitions are not created here yet";

/// By name: the partitions that a topic needs, and why it lacks them.
#[derive(Clone, Debug, Default)]
pub(super) struct Missing(BTreeMap<String, (usize, Option<String>)>);

impl Missing {
    pub fn of(wanted: &[Wanted]) -> Missing {
        let lacking = wanted.iter().filter(|one| one.is_lacking);
        Missing(lacking.map(|one| (one.name.clone(), (one.partitions, None))).collect())
    }

    /// Takes the notes that explain a missing topic, and leaves the others.
    pub fn explain(&mut self, notes: &mut Vec<Note>) {
        notes.retain(|Note { kind, name, why, severity }| {
            let is_cause =
                kind == "topic" && (*severity == Severity::Missing || self.0.contains_key(name));
            if is_cause {
                self.0.entry(name.clone()).or_default().1 = Some(why.clone());
            }
            !is_cause
        });
    }

    /// The names and causes of those that are still missing.
    pub fn remaining<'a>(
        &'a self,
        metadata: &Metadata,
        mirror: &str,
    ) -> BTreeMap<&'a str, &'a str> {
        let finished = metadata.mirrors().mirrors.get(mirror).map(|known| &known.finished);
        let remaining = self.0.iter().filter(|(name, (partitions, _))| {
            let is_missing = match metadata.mirror_topic(name).filter(|(_, e)| e.is_of(mirror)) {
                Some((topic, _)) => topic.partitions.len() < *partitions,
                None => !finished.is_some_and(|all| all.contains(*name)),
            };
            mutant!(Y07, is_missing, false)
        });
        remaining.map(|(name, (_, why))| (&**name, why.as_deref().unwrap_or(UNEXPLAINED))).collect()
    }
}
