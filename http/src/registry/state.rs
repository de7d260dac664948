//! The registry's state, replayed from the records of `_schemas`.
//!
//! Its maps are persistent: a clone is a snapshot that costs nothing, and applying a record takes
//! logarithmic time however many snapshots exist.

mod compaction;
mod identities;
pub mod settings;

use super::content::{Content, Reference};
use super::record::{Entry, Record};
use super::subject::{self, context_of, split};
use compaction::Upkeep;
use rpds::{RedBlackTreeMapSync as Tree, RedBlackTreeSetSync as Set};
use serde_json::{Map, Value};
use std::borrow::Cow;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};
use std::sync::Arc;

/// A subject and one of its versions.
type Place = (String, i32);

/// All subjects, configs and modes.
#[derive(Clone, Debug, Default)]
pub struct State {
    subjects: Tree<String, Tree<i32, Arc<Entry>>>,
    /// By subject or context; `None` is the global one.
    configs: Tree<Option<String>, Map<String, Value>>,
    modes: Tree<Option<String>, String>,
    /// The versions of each context and ID.
    ids: Index<(String, i32)>,
    /// The versions by the hash of their content.
    contents: Index<u64>,
    /// The versions by the hash of their subject and text.
    texts: Index<u64>,
    /// By subject.
    identities: Tree<String, identities::Shared>,
    /// The versions that reference a version.
    referrers: Index<Place>,
    /// The largest ID that each context has had.
    id_max: Tree<String, i32>,
    /// No ID up to this one is assigned, because records that may have used it are lost.
    id_floor: i32,
    upkeep: Upkeep,
}

/// Versions by a key.
#[derive(Clone, Debug, Default)]
struct Index<K: Ord>(Tree<K, Set<Place>>);

impl<K: Ord + Clone> Index<K> {
    fn get(&self, key: &K) -> impl Iterator<Item = &Place> + use<'_, K> {
        self.0.get(key).into_iter().flat_map(Set::iter)
    }

    fn update(&mut self, key: K, place: &Place, is_present: bool) {
        let places = self.0.get(&key).cloned().unwrap_or_default();
        match if is_present { places.insert(place.clone()) } else { places.remove(place) } {
            places if places.is_empty() => _ = self.0.remove_mut(&key),
            places => self.0.insert_mut(key, places),
        }
    }
}

impl State {
    /// The state of a topic whose first `lost` records were deleted. Each took at most one ID.
    pub fn after_losing(lost: i64) -> State {
        State { id_floor: i32::try_from(lost).unwrap_or(0), ..State::default() }
    }

    /// Applies a record.
    pub fn apply(&mut self, record: Record) {
        match record {
            Record::Schema { entry: Some(entry), .. } => {
                let entry = self.pin_stored(entry);
                self.insert(entry);
            }
            Record::Schema { subject, version, entry: None } => self.forget(&subject, version),
            Record::Config { subject, config: Some(config) } => {
                self.configs.insert_mut(subject, config);
            }
            Record::Config { subject, config: None } => _ = self.configs.remove_mut(&subject),
            Record::Mode { subject, mode: Some(mode) } => self.modes.insert_mut(subject, mode),
            Record::Mode { subject, mode: None } => _ = self.modes.remove_mut(&subject),
            Record::DeleteSubject { subject, version } => {
                let meant = self.versions(&subject, false).filter(|one| one.version <= version);
                let meant: Vec<_> = meant.cloned().collect();
                for entry in meant {
                    self.insert(Entry { deleted: true, ..Arc::unwrap_or_clone(entry) });
                }
            }
            Record::ClearSubject { subject } => {
                let is_meant = |name: &&String| {
                    subject
                        .as_deref()
                        .is_none_or(|meant| meant == *name || meant == context_of(name))
                };
                let all = self.subjects(true).filter(is_meant);
                let all = all.flat_map(|name| self.versions(name, true));
                let cleared: Vec<_> = all.filter(|entry| entry.deleted).cloned().collect();
                cleared.iter().for_each(|entry| self.forget(&entry.subject, entry.version));
            }
            Record::MaxId { context, id } => {
                self.raise_id_max(&context, id);
                self.upkeep.recorded.insert_mut(context, id);
            }
            Record::Context(_) => {}
        }
    }

    fn insert(&mut self, entry: Entry) {
        let old = self.version(&entry.subject, entry.version).cloned();
        if old.as_ref().is_none_or(|old| old.content != entry.content) {
            self.reindex(&entry.subject, entry.version, false);
        }
        if let Some(old) = old {
            self.index(&old, false);
        }
        self.raise_id_max(&entry.content.context, entry.id);
        self.index(&entry, true);
        let versions = self.subjects.get(&entry.subject).cloned().unwrap_or_default();
        let subject = entry.subject.clone();
        self.subjects.insert_mut(subject, versions.insert(entry.version, Arc::new(entry)));
    }

    fn forget(&mut self, subject: &str, version: i32) {
        let Some(entry) = self.version(subject, version).cloned() else { return };
        self.index(&entry, false);
        self.upkeep.unpinned.remove_mut(&(subject.to_owned(), version));
        self.reindex(subject, version, true);
        match self.subjects[subject].remove(&version) {
            versions if versions.is_empty() => {
                self.subjects.remove_mut(subject);
                self.identities.remove_mut(subject);
            }
            versions => self.subjects.insert_mut(subject.to_owned(), versions),
        }
    }

    fn index(&mut self, entry: &Entry, is_present: bool) {
        let (place, content) = ((entry.subject.clone(), entry.version), &entry.content);
        self.ids.update((content.context.clone(), entry.id), &place, is_present);
        self.contents.update(hash(content), &place, is_present);
        self.texts.update(hash((&*entry.subject, &*content.schema)), &place, is_present);
        for reference in &content.references {
            let subject = subject::qualify(&content.context, &reference.subject);
            let target = (subject::normalize(&subject).into_owned(), reference.version);
            self.referrers.update(target, &place, is_present);
        }
    }

    fn raise_id_max(&mut self, context: &str, id: i32) {
        if self.id_max.get(context).is_none_or(|max| *max < id) {
            self.id_max.insert_mut(context.to_owned(), id);
        }
    }

    /// The spelling under which a subject is stored. Earlier releases took `:.:` literally.
    pub fn canonical<'a>(&self, subject: &'a str) -> Cow<'a, str> {
        match self.subjects.contains_key(subject) {
            true => subject.into(),
            false => subject::normalize(subject),
        }
    }

    /// The subject that one of the references of `content` names.
    pub fn referenced(&self, content: &Content, reference: &Reference) -> String {
        self.canonical(&subject::qualify(&content.context, &reference.subject)).into_owned()
    }

    /// The subject itself or, if the default context lacks it, its namesake in another context.
    /// That lets a deserializer follow references without knowing the context.
    pub fn locate<'a>(&self, subject: &'a str) -> Cow<'a, str> {
        if self.subjects.contains_key(subject) || !context_of(subject).is_empty() {
            return subject.into();
        }
        let mut others = self.id_max.keys().map(|context| format!("{context}{subject}"));
        others.find(|other| self.subjects.contains_key(other)).map_or(subject.into(), Cow::Owned)
    }

    /// The context in which a client that names `subject` means an ID.
    pub fn context_of_id<'a>(&'a self, id: i32, subject: &'a str) -> &'a str {
        let (context, name) = split(subject);
        if !context.is_empty() || name.is_empty() {
            return context;
        }
        let has_it = |context: &&String| {
            self.versions(&format!("{context}{name}"), true).any(|entry| entry.id == id)
        };
        self.id_max.keys().find(has_it).map_or("", String::as_str)
    }

    /// The subjects that have versions, counting soft-deleted ones if `deleted`.
    pub fn subjects(&self, deleted: bool) -> impl Iterator<Item = &String> {
        self.subjects.keys().filter(move |name| self.versions(name, deleted).next_back().is_some())
    }

    /// Versions of a subject, ascending.
    pub fn versions(
        &self,
        subject: &str,
        deleted: bool,
    ) -> impl DoubleEndedIterator<Item = &Arc<Entry>> + use<'_> {
        let all = self.subjects.get(subject).into_iter().flat_map(Tree::values);
        #[cfg(test)]
        let all = all.inspect(|_| VISITS.set(VISITS.get() + 1));
        all.filter(move |entry| deleted || !entry.deleted)
    }

    /// The versions of a subject that have this very text, deleted ones too, ascending.
    pub fn with_text(&self, subject: &str, text: &str) -> Vec<&Arc<Entry>> {
        let all = self.texts.get(&hash((subject, text))).filter_map(|place| self.at(place));
        all.filter(|entry| entry.subject == subject && entry.content.schema == text).collect()
    }

    /// A version, deleted or not.
    pub fn version(&self, subject: &str, version: i32) -> Option<&Arc<Entry>> {
        self.subjects.get(subject)?.get(&version)
    }

    /// The versions that a schema is registered as, deleted ones too.
    pub fn versions_of_id(
        &self,
        context: &str,
        id: i32,
    ) -> impl Iterator<Item = &Arc<Entry>> + use<'_> {
        self.ids.get(&(context.to_owned(), id)).filter_map(|place| self.at(place))
    }

    /// The ID of a schema that is registered under any subject of its context.
    pub fn id_of(&self, content: &Content) -> Option<i32> {
        let mut all = self.contents.get(&hash(content)).filter_map(|place| self.at(place));
        all.find(|entry| entry.content == *content).map(|entry| entry.id)
    }

    /// The largest ID that a context has had.
    pub fn id_max(&self, context: &str) -> i32 {
        self.id_max.get(context).copied().unwrap_or(0).max(self.id_floor)
    }

    /// The versions that reference a version, counting soft-deleted ones if `deleted`.
    pub fn referrers(
        &self,
        entry: &Entry,
        deleted: bool,
    ) -> impl Iterator<Item = &Arc<Entry>> + use<'_> {
        let target = (subject::normalize(&entry.subject).into_owned(), entry.version);
        let all = self.referrers.get(&target).filter_map(|place| self.at(place));
        all.filter(move |entry| deleted || !entry.deleted)
    }

    fn at(&self, (subject, version): &Place) -> Option<&Arc<Entry>> {
        self.version(subject, *version)
    }
}

fn hash(value: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::new().hash_one(value)
}

#[cfg(test)]
thread_local! {
    /// How many versions this thread has iterated over.
    pub static VISITS: std::cell::Cell<usize> = const { std::cell::Cell::new(0) };
}

#[cfg(test)]
mod tests {
    use super::*;

    fn schema(subject: &str, version: i32, id: i32) -> Record {
        let context = context_of(subject).to_owned();
        let content = Content { schema: id.to_string(), context, ..Content::default() };
        Entry { subject: subject.into(), version, id, content, deleted: false }.into_record()
    }

    #[test]
    fn a_soft_deleted_version_stays_until_it_is_removed() {
        let mut state = State::default();
        let all = [schema("a", 1, 1), schema("a", 2, 2), schema("b", 1, 2)];
        all.into_iter().for_each(|record| state.apply(record));
        let snapshot = state.clone();
        state.apply(Record::DeleteSubject { subject: "a".into(), version: 2 });
        assert_eq!(state.subjects(false).collect::<Vec<_>>(), ["b"]);
        assert_eq!((state.versions("a", false).count(), state.versions("a", true).count()), (0, 2));
        assert_eq!((state.versions_of_id("", 2).count(), state.id_max("")), (2, 2));
        state.apply(schema(":.other:a", 1, 1));
        assert_eq!(state.versions_of_id("", 1).count(), 1, "another context has its own IDs");
        state.apply(schema("a", 3, 3));
        assert_eq!(state.versions("a", false).map(|e| e.version).collect::<Vec<_>>(), [3]);
        state.apply(Record::Schema { subject: "a".into(), version: 1, entry: None });
        assert_eq!((state.version("a", 1), state.versions_of_id("", 1).count()), (None, 0));
        state.apply(Record::ClearSubject { subject: Some("a".into()) });
        assert_eq!(state.versions("a", true).map(|e| e.version).collect::<Vec<_>>(), [3]);
        assert_eq!(snapshot.versions("a", false).count(), 2);
    }

    #[test]
    fn ids_of_lost_records_are_not_assigned_again() {
        let mut state = State::after_losing(8);
        state.apply(schema("a", 1, 3));
        assert_eq!([state.id_max(""), state.id_max(":.x:")], [8, 8]);
        state.apply(schema("a", 2, 9));
        assert_eq!(state.id_max(""), 9);
    }

    #[test]
    fn a_subject_stored_with_the_default_prefix_keeps_its_name() {
        let mut state = State::default();
        state.apply(schema(":.:a", 1, 1));
        assert_eq!([state.canonical(":.:a"), state.canonical(":.:b")], [":.:a", "b"]);
        assert_eq!(state.versions_of_id("", 1).count(), 1);
    }
}
