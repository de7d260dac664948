//! The registry's state, replayed from the records of `_schemas`.

use super::content::Content;
use super::record::{Entry, Record};
use serde_json::{Map, Value};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// All subjects, configs and modes.
#[derive(Clone, Debug, Default)]
pub struct State {
    subjects: BTreeMap<String, BTreeMap<i32, Arc<Entry>>>,
    /// By subject; `None` is the global config.
    configs: BTreeMap<Option<String>, Map<String, Value>>,
    modes: BTreeMap<Option<String>, String>,
    /// The subjects and versions of each schema ID.
    ids: BTreeMap<i32, BTreeSet<(String, i32)>>,
    /// The largest id that was ever seen.
    id_max: i32,
}

/// The default compatibility level.
pub const DEFAULT_LEVEL: &str = "BACKWARD";
/// The default mode.
pub const DEFAULT_MODE: &str = "READWRITE";
/// The config field that holds the compatibility level.
pub const LEVEL: &str = "compatibilityLevel";

impl State {
    /// Applies a record.
    pub fn apply(&mut self, record: Record) {
        match record {
            // Another context has its own IDs.
            Record::Schema { subject, .. } if is_in_context(&subject) => {}
            Record::Schema { subject, version, entry } => {
                self.forget(&subject, version);
                if let Some(entry) = entry {
                    self.id_max = self.id_max.max(entry.id);
                    self.ids.entry(entry.id).or_default().insert((subject.clone(), version));
                    self.subjects.entry(subject).or_default().insert(version, Arc::new(entry));
                }
            }
            Record::Config { subject, config: Some(config) } => {
                self.configs.insert(subject, config);
            }
            Record::Config { subject, config: None } => _ = self.configs.remove(&subject),
            Record::Mode { subject, mode: Some(mode) } => _ = self.modes.insert(subject, mode),
            Record::Mode { subject, mode: None } => _ = self.modes.remove(&subject),
            Record::DeleteSubject { subject, version } => {
                let versions = self.subjects.get_mut(&subject).into_iter().flatten();
                for (_, entry) in versions.filter(|(number, _)| **number <= version) {
                    Arc::make_mut(entry).deleted = true;
                }
            }
            Record::ClearSubject { subject } => {
                let is_meant = |entry: &&Arc<Entry>| {
                    entry.deleted
                        && subject.as_ref().is_none_or(|subject| *subject == entry.subject)
                };
                let all = self.subjects.values().flat_map(BTreeMap::values);
                let cleared: Vec<_> = all.filter(is_meant).cloned().collect();
                cleared.iter().for_each(|entry| self.forget(&entry.subject, entry.version));
            }
        }
    }

    fn forget(&mut self, subject: &str, version: i32) {
        let Some(versions) = self.subjects.get_mut(subject) else { return };
        let Some(entry) = versions.remove(&version) else { return };
        if versions.is_empty() {
            self.subjects.remove(subject);
        }
        if let Some(versions_of_id) = self.ids.get_mut(&entry.id) {
            versions_of_id.remove(&(subject.to_owned(), version));
            if versions_of_id.is_empty() {
                self.ids.remove(&entry.id);
            }
        }
    }

    /// The subjects that have versions, counting soft-deleted ones if `deleted`.
    pub fn subjects(&self, deleted: bool) -> impl Iterator<Item = &String> {
        let subjects = self.subjects.iter();
        let is_there = move |all: &BTreeMap<i32, Arc<Entry>>| {
            deleted || all.values().any(|entry| !entry.deleted)
        };
        subjects.filter(move |(_, all)| is_there(all)).map(|(subject, _)| subject)
    }

    /// Versions of a subject, ascending.
    pub fn versions(
        &self,
        subject: &str,
        deleted: bool,
    ) -> impl DoubleEndedIterator<Item = &Arc<Entry>> {
        let all = self.subjects.get(subject).into_iter().flat_map(BTreeMap::values);
        all.filter(move |entry| deleted || !entry.deleted)
    }

    /// A version, deleted or not.
    pub fn version(&self, subject: &str, version: i32) -> Option<&Arc<Entry>> {
        self.subjects.get(subject)?.get(&version)
    }

    /// The versions that a schema is registered as, deleted ones too.
    pub fn versions_of_id(&self, id: i32) -> impl Iterator<Item = &Arc<Entry>> {
        let versions_of_id = self.ids.get(&id).into_iter().flatten();
        versions_of_id.filter_map(|(subject, version)| self.version(subject, *version))
    }

    /// The ID of a schema that is registered under any subject.
    pub fn id_of(&self, content: &Content) -> Option<i32> {
        self.ids.keys().copied().find(|id| {
            self.versions_of_id(*id).next().is_some_and(|entry| entry.content == *content)
        })
    }

    /// The largest id so far.
    pub fn id_max(&self) -> i32 {
        self.id_max
    }

    /// The IDs of the schemas that reference a version.
    pub fn referrers(&self, subject: &str, version: i32, deleted: bool) -> BTreeSet<i32> {
        let uses = |entry: &&Arc<Entry>| {
            let mut references = entry.content.references.iter();
            references.any(|of| of.subject == subject && of.version == version)
        };
        let all = self.subjects.values().flat_map(BTreeMap::values);
        let all = all.filter(|entry| deleted || !entry.deleted);
        all.filter(uses).map(|entry| entry.id).collect()
    }

    /// A subject's own config, or the global one.
    pub fn config(&self, subject: Option<&str>) -> Option<&Map<String, Value>> {
        self.configs.get(&subject.map(str::to_owned))
    }

    /// The effective compatibility level of a subject.
    pub fn level(&self, subject: &str) -> &str {
        let level = |of: Option<&str>| self.config(of)?.get(LEVEL)?.as_str();
        level(Some(subject)).or_else(|| level(None)).unwrap_or(DEFAULT_LEVEL)
    }

    /// A subject's own mode, or the global one.
    pub fn mode(&self, subject: Option<&str>) -> Option<&str> {
        self.modes.get(&subject.map(str::to_owned)).map(String::as_str)
    }

    /// The effective mode of a subject.
    pub fn mode_of(&self, subject: Option<&str>) -> &str {
        let all = self.mode(None).unwrap_or(DEFAULT_MODE);
        match all {
            "READONLY_OVERRIDE" => all,
            _ => subject.and_then(|subject| self.mode(Some(subject))).unwrap_or(all),
        }
    }
}

/// Whether a subject is in one of the contexts that Confluent's registry has: `:.NAME:SUBJECT`.
pub fn is_in_context(subject: &str) -> bool {
    subject.starts_with(":.") && !subject.starts_with(":.:")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn schema(subject: &str, version: i32, id: i32) -> Record {
        let content = Content { schema: id.to_string(), ..Content::default() };
        let entry = Entry { subject: subject.into(), version, id, content, deleted: false };
        Record::Schema { subject: subject.into(), version, entry: Some(entry) }
    }

    #[test]
    fn what_is_deleted_is_there_until_it_is_taken_back() {
        let mut state = State::default();
        let all = [schema("a", 1, 1), schema("a", 2, 2), schema("b", 1, 2)];
        all.into_iter().for_each(|record| state.apply(record));
        state.apply(Record::DeleteSubject { subject: "a".into(), version: 2 });
        assert_eq!(state.subjects(false).collect::<Vec<_>>(), ["b"]);
        assert_eq!((state.versions("a", false).count(), state.versions("a", true).count()), (0, 2));
        assert_eq!((state.versions_of_id(2).count(), state.id_max()), (2, 2));
        state.apply(schema(":.other:a", 1, 1));
        assert_eq!(state.versions_of_id(1).count(), 1, "another context has its own ids");
        state.apply(schema("a", 3, 3));
        assert_eq!(state.versions("a", false).map(|e| e.version).collect::<Vec<_>>(), [3]);
        state.apply(Record::Schema { subject: "a".into(), version: 1, entry: None });
        assert_eq!((state.version("a", 1), state.versions_of_id(1).count()), (None, 0));
        state.apply(Record::ClearSubject { subject: Some("a".into()) });
        assert_eq!(state.versions("a", true).map(|e| e.version).collect::<Vec<_>>(), [3]);
    }

    #[test]
    fn a_subject_follows_what_holds_for_all_unless_it_has_its_own() {
        let mut state = State::default();
        assert_eq!((state.level("a"), state.mode_of(Some("a"))), ("BACKWARD", "READWRITE"));
        let config = |subject: Option<&str>, level: &str| {
            let config = Some(Map::from_iter([(LEVEL.to_owned(), level.into())]));
            Record::Config { subject: subject.map(str::to_owned), config }
        };
        state.apply(config(None, "FULL"));
        state.apply(config(Some("a"), "NONE"));
        assert_eq!((state.level("a"), state.level("b")), ("NONE", "FULL"));
        let mode = |subject: Option<&str>, mode: &str| Record::Mode {
            subject: subject.map(str::to_owned),
            mode: Some(mode.into()),
        };
        state.apply(mode(Some("a"), "IMPORT"));
        assert_eq!(state.mode_of(Some("a")), "IMPORT");
        state.apply(mode(None, "READONLY_OVERRIDE"));
        assert_eq!(state.mode_of(Some("a")), "READONLY_OVERRIDE");
    }
}
