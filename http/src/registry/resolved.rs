//! A schema together with the texts of those that it references, bounded in size.
//!
//! The checks here are linear and run in the broker. They refuse obvious excess early; the limits
//! of the [worker](super::worker) cover the rest.

use super::INVALID_SCHEMA;
use super::content::{Content, Format, LATEST, Reference};
use super::record::Entry;
use super::state::State;
use crate::error::ApiError;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::sync::Arc;

/// The largest schema.
const BYTES_MAX: usize = 1 << 20;
/// The most direct and indirect references, and their total size.
pub const REFERENCES_MAX: usize = 200;
pub const REFERENCED_BYTES_MAX: usize = 8 << 20;
/// The deepest bracket nesting in one schema, and summed over its references.
const DEPTH_MAX: usize = 100;
const DEPTHS_MAX: usize = 1000;

/// A referenced schema.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct Referenced {
    /// The name under which it is imported.
    pub name: String,
    /// Its text.
    pub text: String,
}

/// Everything that a worker needs to parse a schema.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Source {
    /// Its language.
    pub format: Format,
    /// Its text.
    pub text: String,
    /// Direct and indirect references, each after those that it needs.
    pub references: Vec<Referenced>,
}

impl Source {
    /// Collects the references of a schema and checks the bounds.
    pub fn gather(state: &State, content: &Content) -> Result<Source, ApiError> {
        Source::new(content, resolve(state, content)?)
    }

    /// Checks the bounds of a schema whose references are known.
    pub fn new(content: &Content, references: Vec<Referenced>) -> Result<Source, ApiError> {
        let reject = |why: String| ApiError::new(INVALID_SCHEMA, format!("invalid schema: {why}"));
        let texts = references.iter().map(|one| &one.text).chain([&content.schema]);
        let depths: Vec<usize> = texts.map(|text| depth(text)).collect();
        if content.schema.len() > BYTES_MAX {
            return Err(reject(format!("it has more than {BYTES_MAX} bytes")));
        }
        if depths.iter().any(|depth| *depth > DEPTH_MAX)
            || depths.iter().sum::<usize>() > DEPTHS_MAX
        {
            let why = format!(
                "it is nested more than {DEPTH_MAX} levels deep, or {DEPTHS_MAX} with its \
                 references"
            );
            return Err(reject(why));
        }
        Ok(Source { format: content.schema_type, text: content.schema.clone(), references })
    }
}

/// The version that one of the references of `content` names.
pub fn target<'a>(
    state: &'a State,
    content: &Content,
    reference: &Reference,
) -> Result<&'a Arc<Entry>, ApiError> {
    let (subject, Reference { name, version, .. }) =
        (state.referenced(content, reference), reference);
    let entry = match *version {
        LATEST => state.versions(&subject, false).next_back(),
        version => state.version(&subject, version),
    };
    entry.ok_or_else(|| {
        let why = format!(
            "No schema reference found for subject {subject:?} and version {version}, which is \
             imported as {name:?}; register it first"
        );
        ApiError::new(INVALID_SCHEMA, why)
    })
}

/// All direct and indirect references, dependencies first.
fn resolve(state: &State, content: &Content) -> Result<Vec<Referenced>, ApiError> {
    let mut found = Vec::new();
    let mut bytes = 0;
    add(state, content, &mut BTreeSet::new(), &mut bytes, &mut found)?;
    Ok(found)
}

fn add(
    state: &State,
    content: &Content,
    seen: &mut BTreeSet<(String, String, Option<i32>)>,
    bytes: &mut usize,
    found: &mut Vec<Referenced>,
) -> Result<(), ApiError> {
    let reject = |why: String| ApiError::new(INVALID_SCHEMA, why);
    for reference @ Reference { name, .. } in &content.references {
        let entry = target(state, content, reference)?;
        // A version may be imported under several names. Avro can define a type only once, so as
        // in Confluent's registry, the first version that is imported under a name counts.
        let version = (content.schema_type != Format::Avro).then_some(entry.version);
        if !seen.insert((name.clone(), entry.subject.clone(), version)) {
            continue;
        }
        *bytes += name.len() + entry.content.schema.len();
        if seen.len() > REFERENCES_MAX || *bytes > REFERENCED_BYTES_MAX {
            let why = format!(
                "it references more than {REFERENCES_MAX} schemas or {REFERENCED_BYTES_MAX} bytes"
            );
            return Err(reject(why));
        }
        add(state, &entry.content, seen, bytes, found)?;
        found.push(Referenced { name: name.clone(), text: entry.content.schema.clone() });
    }
    Ok(())
}

/// The deepest bracket nesting outside of strings. Brackets in comments count too.
fn depth(text: &str) -> usize {
    let (mut depth, mut max, mut is_quoted) = (0_usize, 0, false);
    let mut bytes = text.bytes();
    while let Some(byte) = bytes.next() {
        match byte {
            b'"' => is_quoted = !is_quoted,
            // No string spans lines, so a quote in a comment ends with its line.
            b'\n' => is_quoted = false,
            b'\\' if is_quoted => _ = bytes.next(),
            _ if is_quoted => {}
            b'{' | b'[' | b'(' => depth += 1,
            b'}' | b']' | b')' => depth = depth.saturating_sub(1),
            _ => {}
        }
        max = max.max(depth);
    }
    max
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::registry::record::Record;

    fn state(schemas: &[(&str, &str, &[&str])]) -> State {
        let mut state = State::default();
        for (id, (subject, text, uses)) in (1..).zip(schemas) {
            let references = uses.iter().map(|name| reference(name)).collect();
            let content = Content { references, schema: (*text).into(), ..Content::default() };
            let entry =
                Entry { subject: (*subject).into(), version: 1, id, content, deleted: false };
            let subject = entry.subject.clone();
            state.apply(Record::Schema { subject, version: 1, entry: Some(entry) });
        }
        state
    }

    fn reference(name: &str) -> Reference {
        Reference { name: name.into(), subject: name.into(), version: 1 }
    }

    #[test]
    fn what_others_need_comes_first_and_once() {
        let state = state(&[("a", "1", &[]), ("b", "2", &["a"]), ("c", "3", &["a", "b"])]);
        let using = |references| Content { references, ..Content::default() };
        let found =
            resolve(&state, &using(vec![reference("c"), reference("a")])).expect("all are there");
        assert_eq!(found.iter().map(|one| &*one.text).collect::<Vec<_>>(), ["1", "2", "3"]);
        let error = resolve(&state, &using(vec![reference("d")])).expect_err("there is no d");
        assert_eq!(error.code, INVALID_SCHEMA);
    }

    #[test]
    fn a_text_that_is_too_deep_reaches_no_library() {
        let state = State::default();
        let read = |schema: String| {
            Source::gather(&state, &Content { schema, ..Content::default() }).map_err(|e| e.message)
        };
        let deep = |n: usize| r#"{"type":"array","items":"#.repeat(n) + "\"int\"" + &"}".repeat(n);
        assert!(read(deep(90)).is_ok());
        assert!(read(format!(r#"{{"doc":"\"{}"}}"#, "[".repeat(101))).is_ok());
        assert!(read(deep(101)).is_err_and(|why| why.contains("deep")));
        assert!(read(" ".repeat(2 << 20)).is_err_and(|why| why.contains("bytes")));
    }
}
