//! Finds the versions of a subject by their identity, so that a registration need not look at all.
//!
//! Only a worker can compute an identity, so requests fill this index as they need it. Each state
//! of a subject has its own, which begins as a copy of the previous one.

use super::{Set, State, Tree};
use crate::registry::record::Entry;
use crate::registry::worker::protocol::Digest;
use std::ops::Bound;
use std::sync::{Arc, Mutex, PoisonError};

/// The index of one state of a subject.
pub type Shared = Arc<Mutex<Identities>>;

/// It may list versions that have changed since, so a match must be confirmed.
#[derive(Clone, Debug, Default)]
pub struct Identities {
    /// Every version up to this one is listed.
    through: Option<i32>,
    /// Under `None` are the versions whose identity could not be computed.
    versions: Tree<Option<Digest>, Set<i32>>,
}

impl State {
    /// The versions of a subject that may have an identity, the last first. `identify` is called
    /// for those that are not indexed yet; what it has found is kept even if it then fails.
    pub fn with_identity<E>(
        &self,
        subject: &str,
        identity: Digest,
        identify: impl Fn(&Entry) -> Result<Option<Digest>, E>,
    ) -> Result<Vec<&Arc<Entry>>, E> {
        let (Some(all), Some(shared)) = (self.subjects.get(subject), self.identities.get(subject))
        else {
            return Ok(Vec::new());
        };
        let lock = || shared.lock().unwrap_or_else(PoisonError::into_inner);
        let mut index = lock().clone();
        let after = index.through.map_or(Bound::Unbounded, Bound::Excluded);
        for (version, entry) in all.range::<i32, _>((after, Bound::Unbounded)) {
            let key = identify(entry)?;
            let listed = index.versions.get(&key).cloned().unwrap_or_default();
            index.versions.insert_mut(key, listed.insert(*version));
            index.through = Some(*version);
            let mut kept = lock();
            if kept.through < index.through {
                *kept = index.clone();
            }
        }
        let listed = [Some(identity), None].map(|key| index.versions.get(&key));
        let mut found: Vec<_> =
            listed.into_iter().flatten().flatten().filter_map(|version| all.get(version)).collect();
        found.sort_by_key(|entry| std::cmp::Reverse(entry.version));
        Ok(found)
    }

    /// Notes that a version is about to be removed, or else to get a new content.
    pub(super) fn reindex(&mut self, subject: &str, version: i32, is_removed: bool) {
        let old = self.identities.get(subject);
        let old = old.map(|shared| shared.lock().unwrap_or_else(PoisonError::into_inner).clone());
        let mut index = old.unwrap_or_default();
        if !is_removed {
            index.through = index.through.min(version.checked_sub(1));
        }
        self.identities.insert_mut(subject.to_owned(), Arc::new(Mutex::new(index)));
        // An identity includes the referenced schemas. Only old or foreign records change those.
        let place = (crate::registry::subject::normalize(subject).into_owned(), version);
        if self.referrers.get(&place).next().is_some() {
            let subjects = self.identities.keys();
            self.identities = subjects.map(|name| (name.clone(), Shared::default())).collect();
        }
    }
}
