//! Finds the version of a subject that has a submitted schema.

use super::{DEFERRED, Languages, at_version, subject_of};
use crate::error::ApiError;
use crate::registry::content::annotations::{Opaque, is_equivalent, merge};
use crate::registry::content::{Content, Format, LATEST, Reference};
use crate::registry::early_floats::as_stored_early;
use crate::registry::record::Entry;
use crate::registry::resolved::target;
use crate::registry::session::{CheckOptions, Detail};
use crate::registry::state::State;
use crate::registry::state::settings::{METADATA, NORMALIZE, RULES};
use crate::registry::subject::context_of;
use crate::registry::{INVALID_SCHEMA, SCHEMA_UNKNOWN};
use serde::Deserialize;
use serde_json::Value;
use std::sync::Arc;

/// Up to this many versions, a scan shows whether a search needs a worker at all.
const SCAN_MAX: usize = 16;

/// The versions that are searched.
#[derive(Clone, Copy)]
pub(super) enum Among<'a> {
    /// Those of the subject that pass a test, which sees the deleted ones too.
    Subject(&'a dyn Fn(&Entry) -> bool),
    /// One of any subject.
    Only(&'a Arc<Entry>),
}

/// The body of a request that submits a schema.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SchemaRequest {
    /// The schema.
    #[serde(flatten)]
    pub content: Content,
    /// The ID to assign; only in IMPORT mode.
    pub id: Option<i32>,
    /// The version to assign. With -1, only the latest version counts as having the schema.
    pub version: Option<i32>,
    /// The parameter `normalize`.
    #[serde(skip)]
    pub normalize: bool,
    schema_tags_to_add: Option<Vec<Value>>,
    schema_tags_to_remove: Option<Vec<Value>>,
    propagate_schema_tags: Option<bool>,
}

impl SchemaRequest {
    /// A request for the next version, with any ID.
    pub fn new(content: Content) -> SchemaRequest {
        SchemaRequest { content, ..SchemaRequest::default() }
    }

    /// Whether an entry has the ID and the version that were asked for, if any were.
    pub fn accepts(&self, entry: &Entry) -> bool {
        self.version.is_none_or(|version| version <= 0 || version == entry.version)
            && self.id.is_none_or(|id| id < 0 || id == entry.id)
    }
}

/// A schema that is submitted to a subject, with its references pinned.
pub(super) struct Submission<'a> {
    pub languages: &'a dyn Languages,
    pub state: &'a State,
    pub subject: &'a str,
    pub content: Content,
    normalize: bool,
    detail: Detail,
}

impl<'a> Submission<'a> {
    pub fn new(
        languages: &'a dyn Languages,
        state: &'a State,
        subject: &'a str,
        request: &SchemaRequest,
    ) -> Result<Submission<'a>, ApiError> {
        let tags = [&request.schema_tags_to_add, &request.schema_tags_to_remove];
        if tags.into_iter().flatten().any(|tags| !tags.is_empty())
            || request.propagate_schema_tags == Some(true)
        {
            let why = "schemaTagsToAdd, schemaTagsToRemove and propagateSchemaTags are not \
                       supported; write the tags into the schema";
            return Err(ApiError::new(422, why));
        }
        let mut content =
            Content { context: context_of(subject).to_owned(), ..request.content.clone() };
        if content.schema.trim().is_empty() {
            // Changes only the metadata or the rules of the latest version.
            let is_annotated = content.metadata.is_some() || content.rule_set.is_some();
            let latest = state.versions(subject, false).next_back().filter(|_| is_annotated);
            let latest = latest.ok_or_else(|| ApiError::new(INVALID_SCHEMA, "Empty schema"))?;
            let Content { metadata, rule_set, .. } = content;
            content = Content { metadata, rule_set, ..latest.content.clone() };
        }
        let mut references = std::mem::take(&mut content.references);
        for reference in references.iter_mut().filter(|reference| reference.version == LATEST) {
            reference.version = target(state, &content, reference)?.version;
        }
        content.references = references;
        let normalize =
            request.normalize || state.setting(subject, NORMALIZE) == Some(&Value::Bool(true));
        let detail = if request.normalize { Detail::NoEntries } else { Detail::Exact };
        Ok(Submission { languages, state, subject, content, normalize, detail })
    }

    pub fn options(&self, lenient: bool) -> CheckOptions {
        CheckOptions { normalize: self.normalize, lenient, detail: self.detail }
    }

    /// The schema with the metadata and the rules that a new version gets: its own or else those
    /// of the latest version, between the config's defaults and overrides.
    pub fn inheriting(&self) -> Content {
        let latest = self.state.versions(self.subject, false).next_back();
        let merged = |of: fn(&Content) -> Option<&Opaque>, fields: [&str; 2]| {
            let own = of(&self.content).or_else(|| of(&latest?.content));
            let [under, over] = fields.map(|field| self.state.setting(self.subject, field));
            merge([under.cloned(), own.map(Opaque::value), over.cloned()])
        };
        Content {
            metadata: merged(|content| content.metadata.as_ref(), METADATA),
            rule_set: merged(|content| content.rule_set.as_ref(), RULES),
            ..self.content.clone()
        }
    }

    /// The version that a registration returns instead of adding one.
    pub fn registered(&self, among: Among<'_>) -> Result<Option<Arc<Entry>>, ApiError> {
        let is_set = |field: &&str| self.state.setting(self.subject, field).is_some();
        // The config's defaults and overrides also apply to a schema that is there without them.
        if !METADATA.iter().chain(&RULES).any(is_set) {
            let found = self.find(among, |old| is_annotated_alike(&self.content, old))?;
            if found.is_some() {
                return Ok(found);
            }
        }
        let inheriting = self.inheriting();
        self.find(among, |old| is_annotated_alike(&inheriting, old))
    }

    /// The last of these versions that has the schema, in any spelling, and that `fits`. The work
    /// does not grow with the subject's other versions.
    pub fn find(
        &self,
        among: Among<'_>,
        fits: impl Fn(&Content) -> bool,
    ) -> Result<Option<Arc<Entry>>, ApiError> {
        let (state, subject, new) = (self.state, self.subject, &self.content);
        let is_candidate = |old: &Entry| {
            let is_among = match among {
                Among::Subject(accepts) => accepts(old),
                Among::Only(_) => true,
            };
            is_among && self.is_comparable(&old.content) && fits(&old.content)
        };
        let with_text = |text: &str| {
            let all = match among {
                Among::Subject(_) => state.with_text(subject, text),
                Among::Only(one) => vec![one],
            };
            let is_same =
                |old: &Content| old.schema == text && self.has_references(&old.references);
            all.into_iter().rfind(|old| is_same(&old.content) && is_candidate(old)).cloned()
        };
        // The same text has other message indexes once its map entries are omitted.
        let may_shift = self.detail == Detail::NoEntries
            && new.schema_type == Format::Protobuf
            && new.schema.contains("map_entry");
        let found = with_text(&new.schema).filter(|_| !may_shift);
        let may_have_candidates = || match among {
            Among::Subject(_) => {
                let mut all = state.versions(subject, true).rev().enumerate();
                all.any(|(count, old)| count >= SCAN_MAX || is_candidate(old))
            }
            Among::Only(one) => is_candidate(one),
        };
        if found.is_some() || !may_have_candidates() {
            return Ok(found);
        }
        // A stored schema need not pass the checks of a new one.
        let (checked, identity) = self.languages.check(self.state, new, self.options(true))?;
        if let Some(found) = with_text(&checked.schema) {
            return Ok(Some(found));
        }
        let identify = |old: &Entry| match self.languages.identity(state, &old.content) {
            // A version that cannot match must not fail the request.
            Err(why) if why.code != DEFERRED && !is_candidate(old) => Ok(None),
            identity => identity.map_err(|why| at_version(old, why)),
        };
        let with_identity = |identity| -> Result<_, ApiError> {
            let all = match among {
                Among::Subject(_) => state.with_identity(subject, identity, identify)?,
                Among::Only(one) => vec![one],
            };
            for old in all {
                if is_candidate(old) && identify(old)? == Some(identity) {
                    return Ok(Some(Arc::clone(old)));
                }
            }
            Ok(None)
        };
        let found = with_identity(identity)?;
        if found.is_some() || new.schema_type == Format::Protobuf {
            return Ok(found);
        }
        let Some(schema) = as_stored_early(&new.schema) else { return Ok(None) };
        let early = self.languages.identity(self.state, &Content { schema, ..new.clone() })?;
        early.map_or(Ok(None), with_identity)
    }

    /// The last version that early releases would have stored or found for the schema.
    /// It may lack details or have other message indexes, so a registration does not settle for it.
    fn find_early(
        &self,
        deleted: bool,
        fits: impl Fn(&Content) -> bool,
    ) -> Result<Option<Arc<Entry>>, ApiError> {
        let all = self.state.versions(self.subject, deleted).rev();
        let candidates: Vec<_> =
            all.filter(|old| self.is_comparable(&old.content) && fits(&old.content)).collect();
        if candidates.is_empty() || self.content.schema_type == Format::Json {
            return Ok(None);
        }
        let options = CheckOptions { normalize: false, lenient: true, detail: Detail::Early };
        let early = |content: &Content| match self.languages.check(self.state, content, options) {
            Err(error) if error.code == INVALID_SCHEMA => Ok(None),
            checked => checked.map(Some),
        };
        let Some((stored, own)) = early(&self.content)? else { return Ok(None) };
        let stored = early(&stored)?.map(|(_, identity)| identity);
        for old in candidates {
            if early(&old.content)?.is_some_and(|(_, it)| it == own || Some(it) == stored) {
                return Ok(Some(Arc::clone(old)));
            }
        }
        Ok(None)
    }

    /// Whether a stored schema has the right type and references.
    fn is_comparable(&self, old: &Content) -> bool {
        let new = &self.content;
        let is_inlined = new.schema_type == Format::Avro && new.references.is_empty();
        old.schema_type == new.schema_type && (is_inlined || self.has_references(&old.references))
    }

    fn has_references(&self, others: &[Reference]) -> bool {
        let own = &self.content.references;
        let is_permuted = || {
            own.len() == others.len()
                && others.iter().all(|one| own.contains(one))
                && own.iter().all(|one| others.contains(one))
        };
        own == others || (self.normalize && is_permuted())
    }
}

/// Whether two schemas have the same metadata and rules.
pub(super) fn is_annotated_alike(a: &Content, b: &Content) -> bool {
    is_equivalent(a.metadata.as_ref(), b.metadata.as_ref())
        && is_equivalent(a.rule_set.as_ref(), b.rule_set.as_ref())
}

/// The version under which a subject has a schema.
pub fn look_up(
    languages: &dyn Languages,
    state: &State,
    subject: &str,
    request: &SchemaRequest,
    deleted: bool,
) -> Result<Arc<Entry>, ApiError> {
    subject_of(state, subject, deleted)?;
    let submission = Submission::new(languages, state, subject, request)?;
    let is_listed = |old: &Entry| deleted || !old.deleted;
    let (new, all) = (&submission.content, Among::Subject(&is_listed));
    if let Some(found) = submission.registered(all)? {
        return Ok(found);
    }
    // What the request omits, the version may have inherited from an earlier one.
    let fits = |old: &Content| {
        let (metadata, rules) = (old.metadata.as_ref(), old.rule_set.as_ref());
        (new.metadata.is_none() || is_equivalent(new.metadata.as_ref(), metadata))
            && (new.rule_set.is_none() || is_equivalent(new.rule_set.as_ref(), rules))
    };
    if let Some(found) = submission.find(all, fits)? {
        return Ok(found);
    }
    if let Some(found) = submission.find_early(deleted, fits)? {
        return Ok(found);
    }
    languages.check(state, new, submission.options(true))?;
    Err(ApiError::new(SCHEMA_UNKNOWN, "Schema not found"))
}
